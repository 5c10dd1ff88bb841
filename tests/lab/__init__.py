"""Tests of whole nodes in a lab, by subject."""
