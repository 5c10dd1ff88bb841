"""One synchronous shard with an arbiter: what clients see, a failover, and the survivor. floating_primary.py tests a site
with real processes, Redis and redis-cli."""
import pathlib
import re

from tests.lib import sync
from tests.lib.cluster import ROOT, Ours, all_ok, await_link, end_with, expect, ok, within
from tests.lib.cluster_cli import AT_RISK, await_risks, await_run
from tests.lib.partition import dropping
from tests.lib.resp import Client, Error

NODES = FIRST, SECOND, ARBITER = Ours(1), Ours(2), Ours(3)
PATIENCE_S = 90
MONITOR = "--user", "monitor", "--pass", "secret"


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


def clients_avoid_the_arbiter():
    for listing in repr(FIRST.call("CLUSTER", "SLOTS")), repr(FIRST.call("CLUSTER", "SHARDS")):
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
    with dropping("cut", [([2], [3]), ([3], [2])]):
        ok(SECOND, "CONFIG", "SET", "cluster-node-timeout", 2000)
        for seed in FIRST, SECOND:
            output = await_run("check", seed, "--timeout", 120, *MONITOR, code=AT_RISK, shows=[unseen])
            expect("a domain is down", "it is down" in output, False)
        ok(SECOND, "CONFIG", "SET", "cluster-node-timeout", 20000)
    await_risks(FIRST, options=MONITOR)


def check_without_the_arbiter():
    """The first node has failed, and the arbiter's link goes down before any node suspects it."""
    with dropping("cut", [([3], [1, 2, 254]), ([1, 2, 254], [3])]):
        output = await_run("check", SECOND, *MONITOR, code=AT_RISK, shows=["no quorum now"])
    expect("the arbiter's domain", bool(re.search(r"^third-site .*it is down", output, re.M)), True)


def data_node_is_no_arbiter():
    ARBITER.stop()
    file = ARBITER.file("nodes.conf")
    own = file.read_bytes()
    file.write_bytes(SECOND.file("nodes.conf").read_bytes())
    output = ARBITER.refusal()
    assert "gives this node slots, a primary or replicas" in output and "(status 1)" in output, output
    file.write_bytes(own)
    ARBITER.start()


def site_run():
    form()
    voters = [node.id() for node in NODES]
    await_ok(FIRST, "CLUSTER", "VOTERS", "SET", *voters)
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
    site_run()
    data_node_is_no_arbiter()


end_with(main)
