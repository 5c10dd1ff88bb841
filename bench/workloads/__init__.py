"""The cache workloads and their client."""
