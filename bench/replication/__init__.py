"""Benchmarks of resyncs, synchronous replication, scrubs and standbys."""
