"""Runs clang-tidy for scripts/check."""
