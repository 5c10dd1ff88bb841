"""Tests of how a command's work grows with its input."""
