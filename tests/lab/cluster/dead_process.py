#!/usr/bin/env python3
"""Stops and kills a primary in a cluster of three primaries and one replica. The test never waits for a full node
timeout. The primary is replaced before that timeout only if it was killed and does not restart.

Runs in a lab with four nodes in cluster mode."""
import os

from tests.lib.cluster import Ours, all_ok, await_link, end_with, expect, ok, within
from tests.lib.cluster_cli import run
from tests.lib.shard_writer import tag_in

TIMEOUT_MS = 100000  # for the last case: a dead process has 10 s to restart
KEY = b"{%s}" % tag_in(0, 5000)


def role(node):
    return node.call("ROLE")[0]


def deaths_logged(node):
    """Counts the node's log lines that report another node's dead process."""
    with open("%s/node-%d/slotwire.log" % (os.environ["LAB_DIR"], node.number), encoding="utf-8") as log:
        return log.read().count("The process of node ")


def await_links(primary, replica, nodes):
    """Only a node with a bus link to the primary learns of its death, and only a synchronised replica replaces it."""
    def is_linked(node):
        table = node.call("CLUSTER", "NODES")  # an error while the node is loading
        return b"myself" in table and b"disconnected" not in table

    for node in nodes:
        within(60, "%r has its bus links" % node, lambda n=node: is_linked(n))
    await_link(replica)
    within(60, "the replica is online", lambda: b"state=online" in primary.call("INFO", "replication"))


def write_replicated(primary):
    expect("SET", primary.call("SET", KEY, "value"), b"OK")
    within(30, "the replica has it", lambda: primary.call("WAIT", 1, 1000) == 1)


def restart_without_failover(primary, replica, nodes):
    """Restarts the primary and checks that no election took place."""
    primary.start()
    await_links(primary, replica, nodes)
    all_ok(nodes, 60)
    expect("role", role(primary), b"master")
    expect("its replica's role", role(replica), b"slave")
    expect("elections", replica.info().get("cluster_stats_messages_auth-req_sent"), None)
    expect("GET", primary.call("GET", KEY), b"value")


def main():
    nodes = [Ours(i) for i in (1, 2, 3, 4)]
    primary, replica = nodes[0], nodes[3]
    run("create", *nodes[:3], "--replicas", 0, "--force", "--yes")
    for node in nodes[:3]:
        ok(replica, "CLUSTER", "MEET", node.host, node.port)
    all_ok(nodes)
    ok(replica, "CLUSTER", "REPLICATE", primary.id())
    write_replicated(primary)

    primary.stop()
    restart_without_failover(primary, replica, nodes)
    expect("deaths after an end by command", [deaths_logged(n) for n in nodes[1:]], [0, 0, 0])
    print("ok   stopped, and back", flush=True)

    primary.kill()
    for node in nodes[1:]:
        within(30, "%r knows of the death" % node, lambda n=node: deaths_logged(n) == 1)
    restart_without_failover(primary, replica, nodes)
    print("ok   killed, and back", flush=True)

    for node in nodes:
        expect("CONFIG SET", node.call("CONFIG", "SET", "cluster-node-timeout", TIMEOUT_MS), b"OK")
    # A restart can reset the offsets. A replica at offset 0 is no successor once its primary has logged a PING.
    write_replicated(primary)
    primary.kill()
    within(TIMEOUT_MS / 2000, "the replica leads", lambda: role(replica) == b"master")
    within(30, "it serves", lambda: replica.call("SET", KEY, "other") == b"OK")
    primary.start()
    within(60, "the old primary follows", lambda: role(primary) == b"slave")
    all_ok(nodes, 60)
    print("ok   killed, and replaced", flush=True)


end_with(main)
