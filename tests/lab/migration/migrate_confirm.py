#!/usr/bin/env python3
"""Node 1 moves keys to node 2, whose replica is node 3. It may delete them only when node 3 has them.
Finally, node 3 is promoted while a slot moves back."""
from tests.lib.cluster import SLOTS, Ours, all_ok, await_link, end_with, expect, key_slot, slot_owners, within

KEY_COUNT = 100
LOGIN = ("AUTH2", "mover", "secret")


def open_slot(source, target, tag):
    """Fills the tag's slot and starts to move it. Returns its keys."""
    keys = ["%s%d" % (tag, i) for i in range(KEY_COUNT)]
    slot = key_slot(tag.encode())
    expect("SET", set(source.pipeline([["SET", key, key] for key in keys])), {b"OK"})
    expect("IMPORTING", target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id()), b"OK")
    expect("MIGRATING", source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target.id()), b"OK")
    return keys


def migrate(source, target, keys, *options):
    return source.call("MIGRATE", target.host, target.port, "", 0, 60000, *options, "KEYS", *keys)


def counts(keys, *nodes):
    return [node.call("CLUSTER", "COUNTKEYSINSLOT", key_slot(keys[0].encode())) for node in nodes]


def with_stalled_replica(source, target, replica):
    keys = open_slot(source, target, "{stalled}")
    replica.pause()
    target.call("CONFIG", "SET", "migrate-replica-timeout", 100)
    expect("the error", migrate(source, target, keys, *LOGIN).split()[:7],
           b"ERR Target instance replied with error: NOREPLICAS".split())
    expect("keys on the source and the target", counts(keys, source, target), [KEY_COUNT, 0])
    target.call("CONFIG", "SET", "migrate-replica-timeout", 0)
    expect("MIGRATE without a wait", migrate(source, target, keys[:1], *LOGIN), b"OK")
    target.call("CONFIG", "SET", "migrate-replica-timeout", 60000)
    replica.resume()
    expect("the retry, without REPLACE", migrate(source, target, keys, *LOGIN), b"OK")
    expect("keys after the retry", counts(keys, source, target, replica), [0, KEY_COUNT, KEY_COUNT])


def with_failover(first, second, replica):
    """Moves a slot back from the second node, whose replica replaces it halfway."""
    for tag in (b"{alone}", b"{stalled}"):
        for node in (second, first):
            expect("NODE", node.call("CLUSTER", "SETSLOT", key_slot(tag), "NODE", second.id()), b"OK")
    keys = open_slot(second, first, "{stalled}")
    slot, half = key_slot(b"{stalled}"), KEY_COUNT // 2
    expect("MIGRATE of one half", migrate(second, first, keys[:half]), b"OK")
    within(60, "the replica has the deletions", lambda: counts(keys, replica) == [half])
    within(60, "the replica knows that its primary has the slot", lambda: slot_owners(replica, [first, second])[slot] is second)
    expect("FAILOVER", replica.call("CLUSTER", "FAILOVER", "TAKEOVER"), b"OK")
    within(60, "the replica serves", lambda: replica.call("GET", keys[-1]) == keys[-1].encode())
    expect("creating a moved key again", replica.call("SET", keys[0], "again", "NX"),
           b"ASK %d %s:%d" % (slot, first.host.encode(), first.port))
    mark = "[%d-<-%s]" % (slot, replica.id())
    within(60, "the target follows", lambda: mark in first.call("CLUSTER", "NODES").decode())
    expect("MIGRATE of the rest", migrate(replica, first, keys[half:]), b"OK")
    expect("NODE", first.call("CLUSTER", "SETSLOT", slot, "NODE", first.id()), b"OK")
    expect("the values", first.call("MGET", *keys), [key.encode() for key in keys])


def main():
    source, target, replica = nodes = [Ours(number) for number in (1, 2, 3)]
    source.call("CLUSTER", "ADDSLOTSRANGE", 0, SLOTS - 1)
    for number, node in enumerate(nodes):
        # A collision of epochs that is resolved late could outbid SETSLOT NODE or the takeover.
        expect("SET-CONFIG-EPOCH", node.call("CLUSTER", "SET-CONFIG-EPOCH", number + 1), b"OK")
        for other in nodes[:number]:
            node.call("CLUSTER", "MEET", other.host, other.port)
    all_ok(nodes, 60)
    target.call("ACL", "SETUSER", "mover", "on", ">secret", "~*", "+select", "+restore-asking")

    keys = open_slot(source, target, "{alone}")
    expect("MIGRATE without replicas", migrate(source, target, keys, *LOGIN), b"OK")
    expect("keys without replicas", counts(keys, source, target), [0, KEY_COUNT])

    expect("REPLICATE", replica.call("CLUSTER", "REPLICATE", target.id()), b"OK")
    await_link(replica)
    within(60, "the target knows its replica", lambda: target.call("CLUSTER", "REPLICAS", target.id()))
    with_stalled_replica(source, target, replica)
    expect("ACL LOG", target.call("ACL", "LOG"), [])

    with_failover(source, target, replica)


end_with(main)
