"""Benchmarks of collections, JSON documents and Bloom filters."""
