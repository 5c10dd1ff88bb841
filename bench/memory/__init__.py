"""Benchmarks of memory use, eviction, expiry and defragmentation."""
