"""Random commands under seeded combinations of features."""
