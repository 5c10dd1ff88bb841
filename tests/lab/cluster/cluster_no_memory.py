#!/usr/bin/env python3
"""Every n-th allocation fails in a primary and in its replica while they serve the commands of the control thread.

A command may return an error or lose its connection, but it never hangs; both nodes survive, and recover afterwards.
Runs inside a lab with three nodes in cluster mode. The argument is the module built from failing_allocator.c, or
"none" in a simulated lab."""
import sys

from tests.lib.cluster import Failed, Ours, all_ok, end_with, expect, key_slot, within
from tests.lib.failing_allocator import allocator_of
from tests.lib.resp import Closed, Error

PERIODS = (2, 3, 5, 7, 11, 17, 29)
KEY = b"key"
SPARE_SLOT = 1


def commands(node, other_id):
    return [
        *[("CLUSTER", word) for word in ("NODES", "INFO", "SLOTS", "SHARDS", "LINKS", "MYID", "SAVECONFIG", "BUMPEPOCH")],
        ("CLUSTER", "REPLICAS", other_id),
        ("CLUSTER", "MEET", "10.77.0.3", 6379),
        ("CLUSTER", "SETSLOT", SPARE_SLOT, "MIGRATING", other_id),
        ("CLUSTER", "SETSLOT", SPARE_SLOT, "STABLE"),
        ("PUBLISH", "channel", "x" * 100000),
        ("CONFIG", "SET", "cluster-announce-hostname", "node-%d" % node.number),
        ("CONFIG", "SET", "cluster-announce-hostname", ""),
        ("CONFIG", "REWRITE"),
        ("ACL", "SETUSER", "guest", "on", ">secret", "+get"),
        ("ACL", "DELUSER", "guest"),
        ("CAPTURE", "STATUS"),
        ("CLIENT", "KILL", "TYPE", "replica"),
        ("CLUSTER", "FAILOVER"),
    ]


def attempt(node, command):
    """Returns whether the command succeeded."""
    try:
        reply = node.call(*command)
    except (Closed, ConnectionError):
        return False
    except TimeoutError:
        raise Failed("%r does not answer %s" % (node, command[:2])) from None
    if command == ("CLUSTER", "NODES") and not isinstance(reply, Error):
        expect("the end of CLUSTER NODES", (reply.count(b"myself"), reply[-1:]), (1, b"\n"))
    return not isinstance(reply, Error)


def form(shard, other):
    primary, replica = shard
    expect("ADDSLOTS", primary.call("CLUSTER", "ADDSLOTSRANGE", 0, key_slot(KEY)), b"OK")
    expect("ADDSLOTS", other.call("CLUSTER", "ADDSLOTSRANGE", key_slot(KEY) + 1, 16383), b"OK")
    for node in shard:
        expect("MEET", other.call("CLUSTER", "MEET", node.host, 6379), b"OK")
    all_ok(shard + [other])
    within(20, "REPLICATE", lambda: replica.call("CLUSTER", "REPLICATE", primary.id()) == b"OK")
    # A load retries its first few allocations together, so it cannot begin while every second one fails.
    within(30, "the full resync", lambda: b"master_link_status:up" in replica.call("INFO", "replication"))


def replicates(shard, value):
    return any(node.call("SET", KEY, value) == b"OK" and node.call("WAIT", 1, 500) == 1 for node in shard)


def main():
    shard, other = [Ours(1), Ours(2)], Ours(3)
    allocators = [allocator_of(node, sys.argv[1]) for node in shard]
    form(shard, other)
    within(30, "the shard replicates", lambda: replicates(shard, "before"))
    succeeded = []
    for period in PERIODS:
        for allocator in allocators:
            allocator.fail(1, every=period)
        succeeded += [attempt(node, command) for node in shard for command in commands(node, other.id())]
    for node, allocator in zip(shard, allocators):
        allocator.stop()
        node.forget()
        expect("%r runs" % node, bool(node.lab("pid").strip()), True)
        expect("many allocations of %r have failed" % node, allocator.failures > 100, True)
    expect("some commands succeed", any(succeeded), True)
    all_ok(shard + [other], 60)
    within(60, "the shard replicates again", lambda: replicates(shard, "after"))
    print("ok   %d allocations failed, %d of %d commands succeeded"
          % (sum(a.failures for a in allocators), sum(succeeded), len(succeeded)))


end_with(main)
