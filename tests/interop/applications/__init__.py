"""Tests with real applications."""
