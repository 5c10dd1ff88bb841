#!/usr/bin/env python3
"""One synchronous shard with an arbiter on `nic kernel`: what clients and Redis see, a failover, and the survivor."""
import os
import pathlib
import re
import shutil
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import sync  # noqa: E402
from cluster import (ROOT, Failed, Ours, all_ok, await_link, check_clean, end_stock, end_with, expect,  # noqa: E402
                     stock_nodes, tool_ok, within)
from cluster_cli import AT_RISK, await_risks, await_run  # noqa: E402
from kernel_node import NOBODY, Host, Kernel, run as execute  # noqa: E402
from partition import dropping  # noqa: E402
from resp import Client, Error  # noqa: E402

LAB = pathlib.Path(os.environ["LAB_DIR"])
FIRST, SECOND = Ours(1), Ours(2)
ARBITER = Kernel(Host(33), "cluster-enabled yes", "cluster-arbiter yes", "cluster-node-timeout 20000", "protected-mode no",
                 "availability-zone third-site")
NODES = [FIRST, SECOND, ARBITER]
PATIENCE_S = 90
MONITOR = "--user", "monitor", "--pass", "secret"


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


def monitor_can_only_check():
    manual = pathlib.Path(ROOT, "docs/reference/command-line.md").read_text()
    for node in NODES:
        ok(node, "ACL", "SETUSER", "monitor", "on", ">secret", *re.search(r"`check` needs `(.*?)`", manual)[1].split())
    await_risks(SECOND, options=MONITOR)
    monitor = Client(FIRST.host)
    ok(monitor, "AUTH", "monitor", "secret")
    for words in ("VOTERS", "SET", FIRST.id()), ("VOTERS", "ACCEPT-LOSS"), ("SYNC", "ACCEPT-LOSS"):
        expect(words, monitor.call("CLUSTER", *words)[:6], b"NOPERM")
    witnesses = re.search(r"sync_replication_witnesses:(.*)\r", monitor.call("INFO", "replication").decode())[1]
    expect("the witnesses", sorted(witnesses.split(",")), sorted(node.id() for node in NODES))


def check_with_a_cut_link():
    """Only the replica and the arbiter suspect each other, but the loss of the primary would now stop the site."""
    unseen = "%r does not see %s:" % (SECOND, ARBITER.host)
    with dropping("cut", [([2], [33]), ([33], [2])]):
        ok(SECOND, "CONFIG", "SET", "cluster-node-timeout", 2000)
        for seed in FIRST, SECOND:
            output = await_run("check", seed, "--timeout", 120, *MONITOR, code=AT_RISK, shows=[unseen])
            expect("a domain is down", "it is down" in output, False)
        ok(SECOND, "CONFIG", "SET", "cluster-node-timeout", 20000)
    await_risks(FIRST, options=MONITOR)


def check_without_the_arbiter():
    """The first node has failed, and the arbiter's link goes down before any node suspects it."""
    execute("ip", "link", "set", "sw33", "down")
    output = await_run("check", SECOND, *MONITOR, code=AT_RISK, shows=["no quorum now"])
    expect("the arbiter's domain", bool(re.search(r"^third-site .*it is down", output, re.M)), True)
    execute("ip", "link", "set", "sw33", "up")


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
    monitor_can_only_check()
    check_with_a_cut_link()
    FIRST.kill()
    await_ok(SECOND, "SET", "other", 2)
    expect("the acknowledged write", SECOND.call("GET", "key"), b"1")

    check_without_the_arbiter()
    ARBITER.kill()
    ok(SECOND, "CONFIG", "SET", "cluster-node-timeout", 1000)
    await_error(SECOND, b"a majority of the voters is unreachable", "GET", "key")
    ok(SECOND, "CONFIG", "SET", "cluster-node-timeout", 20000)
    expect("the reply", SECOND.call("CLUSTER", "VOTERS", "ACCEPT-LOSS")[:3], b"OK ")
    await_ok(SECOND, "SET", "key", 3)
    await_run("check", SECOND, code=AT_RISK, shows=["Run CLUSTER VOTERS SET"])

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
