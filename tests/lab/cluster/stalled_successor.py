#!/usr/bin/env python3
"""SHUTDOWN FAILOVER while the only replica stalls. When the replica resumes, it must take over if its primary is still
waiting for that, and must not disturb a primary that has restarted since.

Runs in a simulated lab with four nodes in cluster mode."""
import time

from tests.lib.cluster import Ours, all_ok, await_link, end_with, expect, ok, promote, within
from tests.lib.cluster_cli import run
from tests.lib.lasting_cuts import follows, is_primary
from tests.lib.shard_writer import tag_in

NODES = [Ours(i) for i in (1, 2, 3, 4)]
PRIMARY, REPLICA = NODES[0], NODES[3]
KEY = b"{%s}" % tag_in(0, 5000)
PATIENCE_S = 60


def prepare(timeout_s):
    for node in NODES:
        ok(node, "CONFIG", "SET", "cluster-node-timeout", timeout_s * 1000)
    within(PATIENCE_S, "the replica has the data", lambda: follows(REPLICA, PRIMARY)
           and PRIMARY.call("SET", KEY, "kept") == b"OK" and PRIMARY.call("WAIT", 1, 1000) == 1)
    within(PATIENCE_S, "all nodes know the replica",
           lambda: all(len(node.call("CLUSTER", "REPLICAS", PRIMARY.id())) == 1 for node in NODES))


def outdated_request():
    """The stall outlasts the primary's wait, but is shorter than half the node timeout."""
    prepare(timeout_s=120)
    pid = PRIMARY.pid()
    REPLICA.pause()
    PRIMARY.client.send("SHUTDOWN", "NOW", "FAILOVER")
    PRIMARY.await_exit(pid)
    PRIMARY.start()
    within(PATIENCE_S, "the primary serves again", lambda: PRIMARY.call("GET", KEY) == b"kept")
    REPLICA.resume()
    time.sleep(10)
    expect("the requests for a write pause", REPLICA.info().get("cluster_stats_messages_mfstart_sent"), None)
    expect("the primary has kept its role", is_primary(PRIMARY), True)


def awaited_request(before_s, after_s):
    """The stall begins before the request, and ends after it, while the primary still waits."""
    prepare(timeout_s=15)
    pid = PRIMARY.pid()
    REPLICA.pause()
    time.sleep(before_s)
    PRIMARY.client.send("SHUTDOWN", "NOW", "FAILOVER")
    time.sleep(after_s)
    REPLICA.resume()
    PRIMARY.await_exit(pid)
    expect("the replica has taken over", is_primary(REPLICA), True)
    expect("its data", REPLICA.call("GET", KEY), b"kept")
    PRIMARY.start()
    await_link(PRIMARY)
    promote(PRIMARY)


def main():
    run("create", *NODES[:3], "--replicas", 0, "--force", "--yes")
    for node in NODES[:3]:
        ok(REPLICA, "CLUSTER", "MEET", node.host, node.port)
    all_ok(NODES, PATIENCE_S)
    ok(REPLICA, "CLUSTER", "REPLICATE", PRIMARY.id())
    outdated_request()
    awaited_request(before_s=7, after_s=2)  # over half the node timeout, so only a repeated request is followed
    awaited_request(before_s=0, after_s=5.4)  # after the last repetition, so the first request must be followed


end_with(main)
