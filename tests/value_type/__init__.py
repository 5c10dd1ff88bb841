"""Tests that add a value type to the node."""
