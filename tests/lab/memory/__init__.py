"""Lab tests of memory limits, failed allocations and defragmentation."""
