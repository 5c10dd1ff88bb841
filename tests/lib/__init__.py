"""The library that the tests and the benchmarks share."""
