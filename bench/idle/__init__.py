"""Benchmarks of what an idle node costs."""
