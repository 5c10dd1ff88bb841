#!/usr/bin/env python3
"""Synchronous replication in a cluster with Redis or Valkey members.

Nodes 1 to 3 and one other server are primaries. Node 1 has node 4 and a second other server as replicas, and node 5
replicates from the first. The other servers must never become members, and never receive what they do not know."""
import os
import re
import tempfile

from tests.lib import sync
from tests.lib.cluster import Ours, all_ok, await_link, end_stock, end_with, expect, promote, slot_owners, stock_nodes, within
from tests.lib.shard_writer import ShardWriter, tag_in

OURS = [Ours(number) for number in range(1, 6)]


def form(their_primary, their_replica):
    nodes = [*OURS, their_primary, their_replica]
    for index, node in enumerate([*OURS[:3], their_primary]):
        node.call("CLUSTER", "SET-CONFIG-EPOCH", 1 + index)
        expect("ADDSLOTSRANGE", node.call("CLUSTER", "ADDSLOTSRANGE", 4096 * index, 4096 * index + 4095), b"OK")
    for index, node in enumerate(nodes):
        for other in nodes[:index]:
            node.call("CLUSTER", "MEET", other.host, other.port)
    all_ok(nodes, 60)
    their_primary.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    their_replica.call("CONFIG", "SET", "cluster-replica-no-failover", "yes")
    pairs = ((OURS[3], OURS[0]), (their_replica, OURS[0]), (OURS[4], their_primary))
    for replica, primary in pairs:
        expect("REPLICATE", replica.call("CLUSTER", "REPLICATE", primary.id()), b"OK")
    for replica, _ in pairs:
        await_link(replica)
    return nodes


def await_progress(writers):
    for writer in writers:
        count = len(writer.acked)
        within(60, "a writer makes progress", lambda w=writer, c=count: len(w.acked) > c + 20)


def votes_requested(node):
    return int(node.info().get("cluster_stats_messages_auth-req_received", 0))


def votes_granted():
    for node in OURS[:3]:
        node.call("CLUSTER", "SAVECONFIG")  # a vote is sent once it is on disk
    return [node.info().get("cluster_stats_messages_auth-ack_sent") for node in OURS[:3]]


def outsider_is_not_elected(their_replica):
    """Their primary grants its vote, but the slotwire majority does not."""
    granted = votes_granted()
    before = [votes_requested(node) for node in OURS[1:3]]

    def has_asked():
        their_replica.call("CLUSTER", "FAILOVER", "FORCE")
        return all(votes_requested(node) > count for node, count in zip(OURS[1:3], before))

    within(60, "%r requests votes" % their_replica, has_asked)
    expect("votes granted", votes_granted(), granted)
    expect("the role of %r" % their_replica, their_replica.call("ROLE")[0], b"slave")


def expect_nothing_unknown(node):
    with open(os.path.join(node.directory, "log"), encoding="utf-8", errors="replace") as log:
        complaints = [line for line in log if re.search(r"(?i)unknown (packet|extension)|invalid|unrecognized|CRITICAL", line)]
    expect("the log of %r" % node, complaints, [])
    # They would drop a module message without logging it.
    expect("module messages to %r" % node, node.info().get("cluster_stats_messages_module_received"), None)


def story(their_primary, their_replica):
    nodes = form(their_primary, their_replica)
    writers = [ShardWriter([(node.host, node.port) for node in nodes], tag_in(first, first + 4095))
               for first in (0, 12288)]
    for writer in writers:
        writer.start()
    for node, replicas in zip(OURS, (1, 0, 0)):
        sync.switch(node, True, replicas)
    expect("CONFIG SET", OURS[4].call("CONFIG", "SET", "sync-replication", "yes"), b"OK")
    await_progress(writers)

    their_replica.pause()
    await_progress(writers)
    their_replica.resume()
    expect("the members", set(sync.status(OURS[0])["members"].split(",")), {OURS[0].id(), OURS[3].id()})

    promote(OURS[3])
    sync.await_in_sync(OURS[3], 1)
    within(60, "%r follows the new primary" % their_replica,
           lambda: their_replica.call("ROLE")[:4] == [b"slave", OURS[3].host.encode(), 6379, b"connected"])
    await_progress(writers)
    outsider_is_not_elected(their_replica)

    expect("CONFIG SET", OURS[3].call("CONFIG", "SET", "min-sync-replicas", 2), b"OK")
    within(60, "their replica does not count", lambda: any(e.startswith(b"NOSYNCREPLICAS") for _, e in writers[0].errors))
    sync.switch(OURS[3], False, 0)
    await_progress(writers)

    owners = slot_owners(OURS[1], nodes)
    for writer, first in zip(writers, (0, 12288)):
        writer.finish()
        expect("lost writes", writer.lost(owners[first]), [])
    for primary, replica in ((OURS[3], their_replica), (their_primary, OURS[4])):
        within(60, "%r has all keys" % replica, lambda r=replica, p=primary: r.call("DBSIZE") == p.call("DBSIZE"))
    expect("the mode of their shard", sync.status(OURS[4])["state"], "off")
    expect_nothing_unknown(their_primary)
    expect_nothing_unknown(their_replica)


def main():
    with tempfile.TemporaryDirectory() as directory:
        theirs = stock_nodes((7001, 7002), directory, 20000)
        try:
            story(*theirs)
        finally:
            end_stock(theirs)


end_with(main)
