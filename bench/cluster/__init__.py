"""Benchmarks of failover, slot migration and the cluster bus."""
