"""Benchmarks of TCP on bad links, and of TLS."""
