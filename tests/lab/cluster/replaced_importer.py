#!/usr/bin/env python3
"""A primary that is cut off completes the import of a slot, and so takes the epoch in which its replica is elected.
When the links return, the elected node must keep the shard and its writes.

Node IDs decide an ordinary epoch collision, so each case runs twice, with the roles exchanged.
Runs in a lab with four nodes in cluster mode. The arguments select cases by name."""

from tests.lib import partition
from tests.lib.cases import selected
from tests.lib.cluster import Ours, all_agree, all_ok, await_link, end_with, expect, key_slot, ok, slot_owners, within
from tests.lib.cluster_cli import run
from tests.lib.lasting_cuts import follows, is_primary
from tests.lib.shard_writer import tag_in
from tests.lib.sync import await_in_sync, status

NODES = FIRST, SOURCE, THIRD, SPARE = [Ours(i) for i in (1, 2, 3, 4)]
KEY = b"{%s}" % tag_in(0, 5000)
SLOT = 8000  # of the source, and empty
PATIENCE_S = 60


def epoch(node):
    return int(node.info()["cluster_my_epoch"])


def cut(one, others):
    numbers = [node.number for node in others]
    return partition.dropping("cut_%d" % len(others), (([one.number], numbers), (numbers, [one.number])))


def move_slot(source, target):
    ok(target, "CLUSTER", "SETSLOT", SLOT, "IMPORTING", source.id())
    ok(source, "CLUSTER", "SETSLOT", SLOT, "MIGRATING", target.id())
    ok(target, "CLUSTER", "SETSLOT", SLOT, "NODE", target.id())
    source.call("CLUSTER", "SETSLOT", SLOT, "NODE", target.id())  # fails if the loss of its last slot has demoted it


def replace_during_import(old, new):
    """The old primary must be cut off. Returns the value that only its successor has."""
    value = b"written on %r" % new
    move_slot(SOURCE, old)
    within(PATIENCE_S, "the successor serves", lambda: new.call("SET", KEY, value) == b"OK")
    expect("the epoch of the import", epoch(old), epoch(new))
    return value


def importer(old, new):
    """With a record, the replaced primary leaves the imported slot to its successor."""
    return new if status(new)["enabled"] == "1" else old


def await_successor(old, new, value):
    def agree():
        return all(slot_owners(node, NODES)[key_slot(KEY)] is new for node in NODES)

    within(PATIENCE_S, "all nodes name the successor", agree)
    within(PATIENCE_S, "the successor has kept its write", lambda: new.call("GET", KEY) == value)


def healed(old, new):
    with cut(old, set(NODES) - {old}):
        value = replace_during_import(old, new)
    await_successor(old, new, value)


def restarted(old, new):
    with cut(old, set(NODES) - {old}):
        value = replace_during_import(old, new)
        old.kill()
    old.start()
    all_ok(NODES, PATIENCE_S)
    await_successor(old, new, value)
    # A node that loses a slot while it is loading keeps the keys, and opens the slot for an import.
    if importer(old, new) is old:
        ok(old, "CLUSTER", "SETSLOT", key_slot(KEY), "STABLE")


def relayed(old, new):
    """The two primaries hear of each other only through the other nodes."""
    with cut(old, [new]):
        with cut(old, [SOURCE, THIRD]):
            value = replace_during_import(old, new)
        await_successor(old, new, value)


def prepare(primary, replica):
    """Leaves the greatest epoch with the source, so that the import needs a new one."""
    replica.call("FLUSHALL")  # in case it is still a primary
    ok(replica, "CLUSTER", "REPLICATE", primary.id())
    within(PATIENCE_S, "the replica has the data", lambda: follows(replica, primary)
           and primary.call("SET", KEY, "old") == b"OK" and primary.call("WAIT", 1, 1000) == 1)
    within(PATIENCE_S, "all nodes know the replica",
           lambda: all(len(node.call("CLUSTER", "REPLICAS", primary.id())) == 1 for node in NODES))
    await_link(replica)
    SOURCE.call("CLUSTER", "BUMPEPOCH")
    within(PATIENCE_S, "all nodes know the epoch",
           lambda: all(int(node.info()["cluster_current_epoch"]) == epoch(SOURCE) for node in NODES))


def synchronous_outsider(primary, replica):
    """A replica that has left the in-sync set lacks writes, so its TAKEOVER must not win the tie."""
    prepare(primary, replica)
    ok(primary, "CONFIG", "SET", "cluster-replica-no-failover", "yes")  # no election could repair a wrong result
    for node in NODES:
        ok(node, "CONFIG", "SET", "min-sync-replicas", 0, "sync-replication", "yes")
    await_in_sync(primary, 1)
    with cut(replica, set(NODES) - {replica}):
        ok(primary, "SET", KEY, "acknowledged")
        ok(replica, "CLUSTER", "FAILOVER", "TAKEOVER")
        primary.call("CLUSTER", "BUMPEPOCH")
        expect("the epoch of the takeover", epoch(replica), epoch(primary))
    within(PATIENCE_S, "the outsider follows again", lambda: follows(replica, primary))
    within(PATIENCE_S, "the primary serves", lambda: primary.call("GET", KEY) == b"acknowledged")


def main():
    cases = selected([healed, restarted, relayed, synchronous_outsider])
    run("create", FIRST, SOURCE, THIRD, "--replicas", 0, "--force", "--yes")
    for node in FIRST, SOURCE, THIRD:
        ok(SPARE, "CLUSTER", "MEET", node.host, node.port)
    all_ok(NODES, PATIENCE_S)
    old, new = FIRST, SPARE
    for case in healed, restarted, relayed:
        if case not in cases:
            continue
        for _ in range(2):
            prepare(old, new)
            case(old, new)
            within(PATIENCE_S, "the imported slot has its owner",
                   lambda: all(slot_owners(node, NODES)[SLOT] is importer(old, new) for node in NODES))
            all_agree(NODES, PATIENCE_S)
            move_slot(importer(old, new), SOURCE)
            all_agree(NODES, PATIENCE_S)
            expect("the successor's role", is_primary(new), True)
            old, new = new, old
        print("ok   %s" % case.__name__, flush=True)
    if synchronous_outsider in cases:
        synchronous_outsider(old, new)


end_with(main)
