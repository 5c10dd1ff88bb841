#!/usr/bin/env python3
"""A shard with synchronous replication gives all its slots to a new shard while a client writes. The new primary is then
killed, and its replica must have every answered write. Moves that would end the promise are refused."""
from tests.lab.cluster.cluster_tool import TAGS, Writer, join, tool
from tests.lib.cluster import SLOTS, Failed, Ours, await_link, end_with, expect, promote, slot_owners, within
from tests.lib.contents import pairs

FIRST = 2  # nodes 1 and 2 have one slot each, and only vote


def status(node):
    return pairs(node.call("CLUSTER", "SYNC", "STATUS"))


def await_member(primary, replica):
    def is_member():
        now = status(primary)
        return now[b"state"] == b"serving" and replica.id().encode() in now[b"members"]

    within(60, "%r is in sync" % replica, is_member)


def refusals(source, other, target):
    def refused(node, reason, *words):
        reply = node.call(*words)
        expect("%r in the reply %r" % (reason, reply), reason in reply, True)

    refused(source, b"key by key", "CLUSTER", "SETSLOT", FIRST, "MIGRATING", other.id())
    refused(source, b"needs the option COPY", "MIGRATE", other.host, other.port, TAGS[FIRST], 0, 1000)
    for node in (other, target):
        tool("reshard", source, "--to", node, "--slots", FIRST, "--dry-run", code=1, shows="it has sync-replication auto")
        tool("reshard", source, "--to", node, "--slots", FIRST, "--yes", "--allow-mismatch", code=1,
             shows="Set sync-replication yes on the target")


def drain(source, target, nodes):
    try:
        tool("reshard", nodes[0], "--from", source, "--to", target, "--batch", 4096, "--yes")
    except Failed as e:
        print(e, flush=True)
    return source not in slot_owners(nodes[0], nodes)


def main():
    nodes = [Ours(number) for number in range(1, 7)]
    source, source_replica, target, target_replica = nodes[2:]
    for slot in range(FIRST):
        nodes[slot].call("CLUSTER", "ADDSLOTS", slot)
    source.call("CLUSTER", "ADDSLOTSRANGE", FIRST, SLOTS - 1)
    join(nodes[0], nodes[1:])
    for primary, replica in ((source, source_replica), (target, target_replica)):
        expect("REPLICATE", replica.call("CLUSTER", "REPLICATE", primary.id()), b"OK")
        await_link(replica)
    expect("CONFIG SET", source.call("CONFIG", "SET", "sync-replication", "yes"), b"OK")
    await_member(source, source_replica)
    writer = Writer(source)
    refusals(source, nodes[0], target)

    expect("CONFIG SET", target.call("CONFIG", "SET", "sync-replication", "yes", "min-sync-replicas", 1), b"OK")
    # A job fails if the target's replica does not join within seconds, which a stalled machine can cause.
    within(120, "the slots have moved", lambda: drain(source, target, nodes))
    writer.verify()
    within(60, "the source has joined the target's shard", lambda: source.call("ROLE")[0] == b"slave")
    await_member(target, target_replica)

    target.kill()
    promote(target_replica, "FORCE")
    expected = [b"%d" % count for count in writer.counts.values()]
    within(60, "the successor serves", lambda: status(target_replica)[b"state"] in (b"serving", b"few-replicas"))
    expect("the counters", target_replica.pipeline([["GET", key] for key in writer.counts]), expected)
    target.start()
    await_member(target_replica, target)


end_with(main)
