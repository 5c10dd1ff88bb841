"""Benchmarks of requests per second and bandwidth."""
