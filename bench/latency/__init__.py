"""Benchmarks of latency under load and during long commands."""
