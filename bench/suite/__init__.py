"""Redis's benchmark suite, on kernel sockets and on a DPDK port."""
