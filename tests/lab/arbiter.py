#!/usr/bin/env python3
"""One synchronous shard with an arbiter on `nic kernel`: what clients and Redis see, a failover, and the survivor."""
import os
import pathlib
import shutil
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import sync  # noqa: E402
from cluster import (Failed, Ours, all_ok, await_link, check_clean, end_stock, end_with, expect,  # noqa: E402
                     stock_nodes, tool_ok, within)
from kernel_node import NOBODY, Host, Kernel  # noqa: E402
from resp import Error  # noqa: E402

LAB = pathlib.Path(os.environ["LAB_DIR"])
FIRST, SECOND = Ours(1), Ours(2)
ARBITER = Kernel(Host(33), "cluster-enabled yes", "cluster-arbiter yes", "cluster-node-timeout 20000", "protected-mode no")
NODES = [FIRST, SECOND, ARBITER]
PATIENCE_S = 90


def ok(node, *command):
    expect("%r: %r" % (node, command), node.call(*command), b"OK")


def await_error(node, text, *command):
    def is_refused():
        reply = node.call(*command)
        return isinstance(reply, Error) and text in reply

    within(PATIENCE_S, "%r answers %r with %r" % (node, command, text), is_refused)


def await_ok(node, *command):
    within(PATIENCE_S, "%r accepts %r" % (node, command), lambda: node.call(*command) == b"OK")


def form():
    ok(FIRST, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    for node in SECOND, ARBITER:
        ok(node, "CLUSTER", "MEET", FIRST.host, FIRST.port)
    all_ok(NODES, PATIENCE_S)
    ok(SECOND, "CLUSTER", "REPLICATE", FIRST.id())
    await_link(SECOND)


def redis_is_no_member(redis, voters):
    ok(FIRST, "CLUSTER", "MEET", redis.host, redis.port)
    all_ok([*NODES, redis], PATIENCE_S)
    await_error(FIRST, b"does not support explicit voters", "CLUSTER", "VOTERS", "SET", *voters)
    ok(FIRST, "CLUSTER", "FORGET", redis.id())
    ok(redis, "CLUSTER", "RESET", "HARD")
    all_ok(NODES, PATIENCE_S)
    await_ok(FIRST, "CLUSTER", "VOTERS", "SET", *voters)
    ok(redis, "CLUSTER", "MEET", FIRST.host, FIRST.port)
    rejection = "Rejecting node %s" % redis.id()
    within(PATIENCE_S, "Redis is rejected", lambda: ok(redis, "CLUSTER", "MEET", FIRST.host, FIRST.port) or
           rejection in (LAB / "node-1" / "slotwire.log").read_text())
    if FIRST.id().encode() in redis.call("CLUSTER", "NODES") or redis.id().encode() in FIRST.call("CLUSTER", "NODES"):
        raise Failed("Redis has joined")


def clients_avoid_the_arbiter():
    check_clean(FIRST, PATIENCE_S)
    check_clean(ARBITER, PATIENCE_S)
    for listing in tool_ok("check", FIRST), repr(FIRST.call("CLUSTER", "SLOTS")), repr(FIRST.call("CLUSTER", "SHARDS")):
        expect("the arbiter in " + listing, ARBITER.id() in listing, False)
    await_error(ARBITER, b"MOVED 12539 %s:" % FIRST.host.encode(), "SET", "key", 0)
    await_error(ARBITER, b"arbiter", "SUBSCRIBE", "channel")


def data_node_is_no_arbiter():
    ARBITER.stop()
    shutil.copy(LAB / "node-2" / "nodes.conf", os.path.join(ARBITER.directory, "other.conf"))
    os.chown(os.path.join(ARBITER.directory, "other.conf"), NOBODY, NOBODY)
    expect("the exit status", ARBITER.launch("--cluster-config-file", "other.conf").process.wait(120), 1)
    expect("the reason", ARBITER.has_logged("gives this node slots, a primary or replicas"), True)


def site_run():
    form()
    voters = [node.id() for node in NODES]
    with tempfile.TemporaryDirectory() as temporary:
        redis = stock_nodes([7001], temporary)
        try:
            redis_is_no_member(redis[0], voters)
        finally:
            end_stock(redis)
    clients_avoid_the_arbiter()

    sync.switch(FIRST, True, 1)
    await_ok(FIRST, "SET", "key", 1)
    FIRST.kill()
    await_ok(SECOND, "SET", "other", 2)
    expect("the acknowledged write", SECOND.call("GET", "key"), b"1")

    ARBITER.kill()
    ok(SECOND, "CONFIG", "SET", "cluster-node-timeout", 1000)
    await_error(SECOND, b"a majority of the voters is unreachable", "GET", "key")
    ok(SECOND, "CONFIG", "SET", "cluster-node-timeout", 20000)
    expect("the reply", SECOND.call("CLUSTER", "VOTERS", "ACCEPT-LOSS")[:3], b"OK ")
    await_ok(SECOND, "SET", "key", 3)

    ARBITER.start()
    FIRST.start()
    await_ok(SECOND, "CLUSTER", "VOTERS", "SET", *voters)
    sync.await_in_sync(SECOND, 1)
    within(PATIENCE_S, "the set is stable",
           lambda: all(node.info().get("cluster_voters_state") == "stable" for node in NODES))


def main():
    with ARBITER:
        site_run()
        data_node_is_no_arbiter()


end_with(main)
