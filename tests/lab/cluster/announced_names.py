#!/usr/bin/env python3
"""A cluster whose nodes have host names in cluster-announce-ip. The simulator resolves node_I.test to 10.77.0.I."""
import contextlib

from tests.lib.cluster import Ours, all_ok, await_link, end_with, expect, key_slot, ok, within
from tests.lib.cluster_cli import run
from tests.lib.resp import Closed

NODES = [Ours(number) for number in range(1, 5)]
NAMES = [b"node_%d.test" % node.number for node in NODES]
SLOT = key_slot(b"b")  # of the first node


def await_names():
    def linked(node):
        rows = [line.split() for line in node.call("CLUSTER", "NODES").splitlines()]
        return sorted(row[1].split(b":")[0] for row in rows if row[7] == b"connected")
    within(60, "all nodes are linked by name", lambda: all(linked(node) == NAMES for node in NODES))
    all_ok(NODES, 60)


def main():
    source, target, _, replica = NODES
    for node, name in zip(NODES, NAMES):
        ok(node, "CONFIG", "SET", "cluster-announce-ip", name)
        ok(node, "CONFIG", "REWRITE")
    refusal = source.call("CONFIG", "SET", "cluster-bus-allow", "10.0.0.0/8")
    expect("a name with cluster-bus-allow", b"needs an IP address" in refusal, True)
    run("create", *NODES[:3], "--replicas", 0, "--force", "--yes")
    ok(replica, "CLUSTER", "MEET", source.host, source.port)
    await_names()
    ok(replica, "CLUSTER", "REPLICATE", target.id())
    await_link(replica)
    ok(source, "SET", "b", "kept")
    expect("the redirect", bytes(target.call("GET", "b")), b"MOVED %d %s:6379" % (SLOT, NAMES[0]))

    ok(source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", target.id())
    within(60, "the slot has moved", lambda: target.call("GET", "b") == b"kept")
    pid = target.pid()
    with contextlib.suppress(Closed, OSError):
        target.call("SHUTDOWN", "FAILOVER")
    target.await_exit(pid)
    expect("the role after the handover", replica.call("ROLE")[0], b"master")
    target.start()
    await_names()
    await_link(target)
    replica.kill()
    within(120, "the failover", lambda: target.call("GET", "b") == b"kept")
    replica.start()
    await_names()


end_with(main)
