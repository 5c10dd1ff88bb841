"""slotwire-benchmark. It may use only the standard library of Python 3.9.

It starts its own file again as each machine's agent, so run the archive in the build directory, not this package."""
