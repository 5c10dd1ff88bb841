"""The size of a random or repetitive test: small enough for CI, and larger with scripts/test --long."""
import os


def test_size(usual, long_run):
    return long_run if os.environ.get("SLOTWIRE_LONG") else usual
