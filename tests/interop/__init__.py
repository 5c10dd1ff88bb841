"""Tests with client libraries, tools and other servers."""
