"""Benchmarks of the AOF and of snapshots."""
