"""Runs lab tests on simulated nodes."""
