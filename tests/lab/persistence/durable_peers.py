#!/usr/bin/env python3
"""A real primary among Redis nodes. With aof-write-before-reply, SIGKILL loses no acknowledged write. When its AOF cannot
grow, the Redis nodes elect its replica, although it stays reachable."""
import os
import resource
import signal
import tempfile

from tests.lib.cluster import Ours, all_ok, await_link, end_stock, end_with, expect, form, ok, stock_nodes, within
from tests.lib.held import CLOSED, reply, send

NODE = Ours(1)
KEY = "b"  # in the first third of the slots


def killed():
    for _ in range(3):
        pid = NODE.pid()
        acknowledged = [NODE.call("INCR", KEY) for _ in range(200)][-1]
        os.kill(pid, signal.SIGKILL)
        NODE.await_exit(pid)
        NODE.start()
        within(30, "the node serves", lambda: NODE.call("EXISTS", KEY) == 1)
        expect("the counter after SIGKILL", int(NODE.call("GET", KEY)), acknowledged)


def replaced(replica, nodes):
    ok(replica, "CLUSTER", "MEET", NODE.host, NODE.port)
    all_ok(nodes, 60)
    ok(replica, "CLUSTER", "REPLICATE", NODE.id())
    await_link(replica)
    within(60, "all know the replica", lambda: all(n.call("CLUSTER", "REPLICAS", NODE.id()) for n in nodes))
    ok(NODE, "CONFIG", "SET", "appendfsync", "always")
    expect("WAIT", NODE.pipeline([("SET", KEY, "old"), ("WAIT", 1, 0)]), [b"OK", 1])
    limits = resource.prlimit(NODE.pid(), resource.RLIMIT_FSIZE)
    resource.prlimit(NODE.pid(), resource.RLIMIT_FSIZE, (1, limits[1]))
    expect("the reply to the unwritten SET", reply(send(NODE, ("SET", KEY, "new")), 40), CLOSED)
    within(30, "the successor serves", lambda: replica.call("GET", KEY) == b"old")
    resource.prlimit(NODE.pid(), resource.RLIMIT_FSIZE, limits)
    ok(replica, "CONFIG", "SET", "repl-diskless-sync-delay", 0)
    await_link(NODE)


def main():
    with tempfile.TemporaryDirectory() as directory:
        peers = stock_nodes((7001, 7002, 7003), directory, 60000)
        try:
            form([NODE, *peers[:2]])
            killed()
            replaced(peers[2], [NODE, *peers])
        finally:
            end_stock(peers)


end_with(main)
