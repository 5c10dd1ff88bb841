#!/usr/bin/env python3
"""WAITAOF replies only when the write is on the disks of both nodes.

usage: waitaof.py [REDIS_SERVER]
REDIS_SERVER is a Redis 7.2 or later binary, which is also tested as replica and as primary.

Runs in a lab with two nodes."""
import socket
import subprocess
import sys
import tempfile

from tests.lib.cluster import expect
from tests.lib.resp import Client, Closed
from tests.lib.stock import info, wait_for

PRIMARY, REPLICA, HERE = ("10.77.0.1", 6379), ("10.77.0.2", 6379), ("10.77.0.254", 7530)
PATIENCE_S = 90  # the first WAITAOF waits for a rewrite, with several fsyncs


def follow(node, primary):
    expect("REPLICAOF", node.call("REPLICAOF", primary[0], primary[1]), b"OK")
    wait_for("the link", lambda: info(node).get("master_link_status") == "up")


def waits(client, replicas):
    """Checks that writes reach the local disk and those of the replicas."""
    for i in range(3):
        expect("SET", client.call("SET", "key", i), b"OK")
        expect("WAITAOF", client.call("WAITAOF", 1, replicas, 1000 * (PATIENCE_S - 10)), [1, replicas])
    expect("WAITAOF for one too many", client.call("WAITAOF", 0, replicas + 1, 50), [1, replicas])


def connected(address):
    try:
        return Client(*address, timeout=PATIENCE_S)
    except (OSError, Closed):
        return None


def stock(server, primary, replica):
    """Tests a redis-server as slotwire's replica, then as its primary."""
    with tempfile.TemporaryDirectory() as directory:
        process = subprocess.Popen([server, "--bind", HERE[0], "--port", str(HERE[1]), "--dir", directory, "--appendonly", "yes",
                                    "--save", "", "--protected-mode", "no"], stdout=subprocess.DEVNULL)
        try:
            client = wait_for("the stock server", lambda: connected(HERE))
            follow(client, PRIMARY)
            waits(primary, 2)
            expect("REPLICAOF", client.call("REPLICAOF", "NO", "ONE"), b"OK")
            follow(replica, HERE)
            waits(client, 1)
        finally:
            process.kill()
            process.wait()


def unloaded_replica_does_not_count(primary):
    """The primary's only write is older than its replication log, so it is at offset 0."""
    with socket.create_connection(PRIMARY, timeout=60) as link:
        link.sendall(b"REPLCONF capa eof capa psync2\r\n")
        expect("REPLCONF", link.recv(5), b"+OK\r\n")
        link.sendall(b"PSYNC ? -1\r\n")
        wait_for("the end of the transfer", lambda: "state=online" in info(primary).get("slave0", ""))
        expect("WAIT while the replica loads", primary.call("WAIT", 1, 100), 0)
        link.sendall(b"REPLCONF ACK 0\r\n")
        expect("WAIT after its first acknowledgement", primary.call("WAIT", 1, 20000), 1)
    wait_for("the replica to go", lambda: "slave0" not in info(primary))


def main():
    primary, replica = Client(*PRIMARY, timeout=PATIENCE_S), Client(*REPLICA, timeout=PATIENCE_S)
    expect("SET", primary.call("SET", "key", "before"), b"OK")
    expect("CONFIG SET", primary.call("CONFIG", "SET", "repl-diskless-sync-delay", 0), b"OK")
    unloaded_replica_does_not_count(primary)
    follow(replica, PRIMARY)
    expect("WAITAOF without a file", primary.call("WAITAOF", 0, 1, 50), [0, 0])
    for node in primary, replica:
        expect("CONFIG SET", node.call("CONFIG", "SET", "appendonly", "yes"), b"OK")
    waits(primary, 1)
    if len(sys.argv) > 1:
        stock(sys.argv[1], primary, replica)
    expect("REPLICAOF", replica.call("REPLICAOF", "NO", "ONE"), b"OK")
    print("WAITAOF: on both disks")


if __name__ == "__main__":
    main()
