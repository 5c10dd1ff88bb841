#!/usr/bin/python3
"""Thousands of clients each send a write while CLIENT PAUSE blocks them all.

They outnumber the node's packet buffers. No request may be lost, and new clients are served."""
import resource

from tests.lib.cluster import expect
from tests.lib.resp import Client
from tests.lib.stock import info

CLIENTS = 3000  # requests may occupy only half of the 2,048 packet buffers


def main():
    resource.setrlimit(resource.RLIMIT_NOFILE, (CLIENTS + 100, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
    admin = Client("10.77.0.1", timeout=60)
    clients = [Client("10.77.0.1", timeout=60) for _ in range(CLIENTS)]
    for c in clients:
        expect("PING", c.call("PING"), b"PONG")
    expect("CLIENT PAUSE", admin.call("CLIENT", "PAUSE", "100000", "WRITE"), b"OK")
    for i, c in enumerate(clients):
        c.send("INCRBY", "key%d" % i, str(i))
    late = Client("10.77.0.1", timeout=60)  # one more can still connect, and read
    expect("a read", late.call("GET", "key0"), None)
    expect("CLIENT UNPAUSE", admin.call("CLIENT", "UNPAUSE"), b"OK")
    for i, c in enumerate(clients):
        expect("reply", c.read(), i)
    expect("requests dropped", info(admin, "slotwire")["tcp_rx_memory_drops"], "0")
    for c in [*clients, late, admin]:
        c.close()
    print("ok   %d requests have waited" % CLIENTS)


main()
