"""Lab tests of the network stack: addresses, routes, TCP and kernel sockets."""
