#!/usr/bin/env python3
"""A client without cluster support uses a single shard through a floating IP that follows the primary."""
import os
import re
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from cluster import Node, Ours, all_ok, end_with, expect, promote, within  # noqa: E402
from cluster_cli import run  # noqa: E402
from resp import Client, Error  # noqa: E402

PATIENCE_S = 120
A, B, THIRD = (Ours(number) for number in (1, 2, 3))
ADDRESSES = "10.77.0.100", "fd77::100"


def field(node, name):
    return re.search(r"^%s:(.*)\r" % name, node.call("INFO", "everything").decode(), re.M)[1]


def await_holder(holder, *others):
    def has_moved():
        return ([field(node, "floating_ip") for node in (holder, *others)] == [" ".join(ADDRESSES)] + [""] * len(others) and
                all(Node(address).call("CLUSTER", "MYID") == holder.id().encode() for address in ADDRESSES))

    within(PATIENCE_S, "only %r has the addresses" % holder, has_moved)


def several_slots():
    client, waiting = Client(ADDRESSES[0]), Client(ADDRESSES[0])
    many = ["key:%d" % i for i in range(2000)]
    script = "#!lua\nreturn redis.call('COPY', KEYS[1], KEYS[2]) + redis.call('EXISTS', KEYS[1], KEYS[2])"
    waiting.send("BLMOVE", "from", "to", "LEFT", "LEFT", 0)
    for command, reply in ((("MSET", "a", 1, "b", 2), b"OK"), (("RENAME", "b", "c"), b"OK"),
                           (("MGET", "a", "b", "c"), [b"1", None, b"2"]), (("EVAL", script, 2, "a", "d"), 3),
                           (("MSET", *[word for key in many for word in (key, key)]), b"OK"), (("DEL", *many[1:]), 1999),
                           (("WATCH", "a", "b"), b"OK"), (("MULTI",), b"OK"), (("INCR", "a"), b"QUEUED"),
                           (("RPUSH", "from", "x"), b"QUEUED"), (("EXEC",), [2, 1]),
                           (("SELECT", 3), b"OK"), (("MSET", "a", 5, "b", 6), b"OK")):
        expect(repr(command[:3]), client.call(*command), reply)
    expect("BLMOVE", waiting.read(), b"x")
    for command in ("SSUBSCRIBE", "a", "b"), ("MIGRATE", B.host, B.port, "", 0, 1000, "KEYS", "a", "b"):
        expect(command[0], "CROSSSLOT" in str(client.call(*command)), True)
    expect("a replica redirects", "MOVED" in str(B.call("MGET", "a", "b")), True)
    within(PATIENCE_S, "the replica has the data", lambda: A.call("DEBUG", "DIGEST") == B.call("DEBUG", "DIGEST"))


def no_atomic_migration():
    """A command on several slots cannot be forwarded to the target of a migration."""
    expect("MEET", A.call("CLUSTER", "MEET", THIRD.host, THIRD.port), b"OK")
    all_ok([A, B, THIRD], PATIENCE_S)
    reply = A.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 0, "NODE", THIRD.id())
    expect("MIGRATESLOTS: %r" % reply, isinstance(reply, Error), False)
    within(PATIENCE_S, "the job fails", lambda: "cluster-allow-cross-slot" in str(A.call("CLUSTER", "GETSLOTMIGRATIONS")))
    expect("SETSLOT", A.call("CLUSTER", "SETSLOT", 3300, "MIGRATING", THIRD.id()), b"OK")  # the slot of b
    for keys in ("a", "b"), ("b", "a"):
        expect("MGET with an open slot", "CROSSSLOT" in str(A.call("MGET", *keys)), True)
    expect("SETSLOT", A.call("CLUSTER", "SETSLOT", 3300, "STABLE"), b"OK")


def main():
    expect("addresses without slots", [field(node, "floating_ip") for node in (A, B, THIRD)], [""] * 3)
    run("create", A, B, "--force", "--yes")
    await_holder(A, B, THIRD)
    several_slots()
    no_atomic_migration()
    promote(B)
    await_holder(B, A, THIRD)
    expect("the data", Node(ADDRESSES[0]).call("MGET", "a", "c"), [b"2", b"2"])


end_with(main)
