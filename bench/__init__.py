"""The benchmarks, by subject. benchmarks.txt declares them, and scripts/bench runs them."""
