#!/usr/bin/env python3
"""slot_import_round.py [SEED]: slots go back and forth between nodes 1 and 2, whose replicas are nodes 3 and 4.

The nodes have two lcores, an AOF and several databases, and connect as a restricted user. A client writes
meanwhile. It sends the same commands to a slot that never moves, and so every reply and every key can be verified.
Then migrations fail in mid-run, and must leave nothing behind."""
import random
import sys
import threading

from tests.lab.migration.atomic_migration import follow, node_id, slot_of
from tests.lab.migration.slot_import_valkey import await_end, newest_job
from tests.lib.cluster import Failed, Ours, all_ok, await_link, end_with, expect, promote, within
from tests.lib.contents import caught_up, contents
from tests.lib.resp import Client, Error
from tests.lib.seed import default_seed
from tests.lib.slot_jobs import Attempts
from tests.lib.stock import info, stored_keys

DATABASES = (0, 1, 5)
# Each moving tag, and the tag that gets the same commands. Node 1 starts with all these slots.
TWINS = {"{a}": "{A}", "{b}": "{B}", "{c}": "{C}"}
RANGES = [bound for slot in sorted(map(slot_of, TWINS)) for bound in (slot, slot)]
OWN = "{own}"  # node 2's only other slot
LATE_MS = 4 * 10**12
ROUNDS = 4


def random_write(rng, serial):
    """Returns a deterministic command, in which % stands for the hash tag."""
    n, member, when = rng.randrange(8), rng.randrange(200), LATE_MS + serial
    kind = rng.choice(("string", "list", "set", "hash", "zset"))
    return rng.choice((
        ["SET", "%%string%d" % n, serial], ["SET", "%%string%d" % n, serial, "PXAT", when], ["APPEND", "%%string%d" % n, "x"],
        ["INCR", "%%counter%d" % n], ["SET", "%%plain%d" % member, serial], ["DEL", "%%plain%d" % member],
        ["RPUSH", "%%list%d" % n, serial], ["LPOP", "%%list%d" % n], ["LMOVE", "%list0", "%%list%d" % n, "LEFT", "RIGHT"],
        ["SADD", "%%set%d" % n, member], ["SREM", "%%set%d" % n, member], ["SUNIONSTORE", "%union", "%set1", "%set2"],
        ["HINCRBY", "%%hash%d" % n, member, 1], ["HPEXPIREAT", "%%hash%d" % n, when, "FIELDS", 1, member],
        ["ZINCRBY", "%%zset%d" % n, 1.5, member], ["ZPOPMIN", "%%zset%d" % n],
        ["XADD", "%stream", "%d-1" % (serial + 10**4), "f", serial],
        ["XREADGROUP", "GROUP", "g", n, "COUNT", 1, "NOACK", "STREAMS", "%stream", ">"],
        ["PEXPIREAT", "%%%s%d" % (kind, n), when], ["PERSIST", "%%%s%d" % (kind, n)], ["PFADD", "%hll", member],
        ["MOVE", "%%plain%d" % member, 3], ["MSET", "%one", serial, "%two", serial],
        ["EVAL", "redis.call('incr', KEYS[1]) return redis.call('rpush', KEYS[2], ARGV[1])", 2, "%counter0", "%list1", serial]))


def first_data():
    """Values of each type, below and above the size up to which the source sends a value in one piece."""
    commands = [["SET", "%%plain%d" % i, "v" * i] for i in range(200)] + [["SET", "%large", "0123456789" * 30000]]
    for n, count in ((0, 800), (1, 150), (2, 5)):
        members = ["member %d" % i + "." * 120 * (n == 0) for i in range(count)]
        commands += [["RPUSH", "%%list%d" % n, *members], ["SADD", "%%set%d" % n, *members],
                     ["HSET", "%%hash%d" % n, *(word for member in members for word in (member, 1))],
                     ["ZADD", "%%zset%d" % n, *(word for i, member in enumerate(members) for word in (i / 7, member))],
                     ["HPEXPIREAT", "%%hash%d" % n, LATE_MS, "FIELDS", 1, members[1]], ["PEXPIREAT", "%%set%d" % n, LATE_MS]]
    commands += [["XADD", "%stream", "%d-1" % (i + 1), "f", "x" * 1000] for i in range(100)]
    return commands + [["XGROUP", "CREATE", "%stream", "g", 0],
                       ["XREADGROUP", "GROUP", "g", "c", "COUNT", 9, "STREAMS", "%stream", ">"]]


def tagged(command, tag):
    return [tag + word[1:] if isinstance(word, str) and word.startswith("%") else word for word in command]


class Writer(threading.Thread):
    """Follows MOVED. Any other error, such as ASK or TRYAGAIN, fails the test."""

    def __init__(self, rng):
        super().__init__(daemon=True)
        self.rng, self.clients, self.owners = rng, {}, {}
        self.writes = self.redirects = 0
        self.stopped, self.failure = False, None

    def call(self, tag, database, command):
        for _ in range(1000):
            host = self.owners.get(tag, "10.77.0.1")
            if (host, database) not in self.clients:
                self.clients[host, database] = Client(host, timeout=60)
                self.clients[host, database].call("SELECT", database)
            reply = self.clients[host, database].call(*tagged(command, tag))
            if not isinstance(reply, Error):
                return reply
            if not reply.startswith(b"MOVED "):
                break
            self.owners[tag] = reply.split()[2].split(b":")[0].decode()
            self.redirects += 1
        raise Failed("%r: %r" % (command, reply))

    def run(self):
        try:
            while not self.stopped:
                tag, database = self.rng.choice(sorted(TWINS)), self.rng.choice(DATABASES)
                command = random_write(self.rng, self.writes)
                got, want = (repr(self.call(t, database, command)).replace(t, "%") for t in (tag, TWINS[tag]))
                expect("the reply to %r" % command, got, want)
                self.writes += 1
        except Exception as e:  # the main thread reports it
            self.failure = e

    def await_writes(self, count):
        goal = self.writes + count
        within(60, "the client writes", lambda: self.failure or self.writes >= goal)
        if self.failure:
            raise self.failure


def form(nodes):
    own = slot_of(OWN)
    nodes[0].pipeline([["CLUSTER", "SET-CONFIG-EPOCH", 1], ["CLUSTER", "ADDSLOTSRANGE", 0, own - 1, own + 1, 16383]])
    nodes[1].pipeline([["CLUSTER", "SET-CONFIG-EPOCH", 2], ["CLUSTER", "ADDSLOTS", own]])
    for node in nodes:
        node.call("ACL", "SETUSER", "mover", "on", ">secret", "+cluster|syncslots", "+psync", "+replconf", "+ping")
        node.call("CONFIG", "SET", "masteruser", "mover", "masterauth", "secret")
        for other in nodes[:node.number - 1]:
            node.call("CLUSTER", "MEET", other.host, other.port)
    all_ok(nodes, 60)
    for primary, replica in zip(nodes, nodes[2:]):
        follow(replica, primary)
        await_link(replica)
    for node in nodes:
        within(60, "%r knows both replicas" % node, lambda n=node: n.call("CLUSTER", "NODES").count(b"slave") == 2)


def start(source, target):
    expect("MIGRATESLOTS", source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *RANGES, "NODE", node_id(target)), b"OK")


def migrate(source, target):
    start(source, target)
    Attempts(source, target, lambda: start(source, target)).await_state(b"success")
    await_end(target, b"success")


def values(data, tag):
    return {(key[0], key[1][len(tag):]): value for key, value in data.items() if key[1][:len(tag)] == tag.encode()}


def verify(first, owner):
    """The owner has the same keys as the twin slots on node 1."""
    twins = contents(first)
    moved = twins if owner is first else contents(owner)
    for tag, twin in TWINS.items():
        got, want = values(moved, tag), values(twins, twin)
        expect("keys of %s that differ" % tag, [key for key in got.keys() | want.keys() if got.get(key) != want.get(key)], [])
        expect("there are keys", len(want) > 400, True)


def expect_same_digest(primary, replica):
    within(60, "%r has caught up" % replica, lambda: caught_up(primary, replica))
    expect("the digest of %r" % replica, replica.call("DEBUG", "DIGEST"), primary.call("DEBUG", "DIGEST"))


def under_writes(nodes, rng):
    first, second = nodes[:2]
    second.call("SET", OWN, 1)
    for database in DATABASES:
        first.call("SELECT", database)
        for tag in [*TWINS, *TWINS.values()]:
            replies = first.pipeline([tagged(command, tag) for command in first_data()])
            expect("errors", [reply for reply in replies if isinstance(reply, Error)], [])
    first.call("SELECT", 0)
    writer = Writer(rng)
    writer.start()
    for source, target in [(first, second), (second, first)] * (ROUNDS // 2) + [(first, second)]:
        writer.await_writes(50)
        migrate(source, target)
    writer.await_writes(50)
    writer.stopped = True
    writer.join()
    writer.await_writes(0)
    print("%d writes, %d redirects" % (writer.writes, writer.redirects), flush=True)
    verify(first, second)
    within(60, "the source has deleted the keys", lambda: stored_keys(first) == stored_keys(second) - 1)
    for primary, replica in zip(nodes, nodes[2:]):
        expect_same_digest(primary, replica)
        expect("full resyncs", info(primary, "stats")["sync_full"], "1")


class Stalled:
    """A migration that stops before the pause, because the source's replica does not confirm the handover."""

    def __init__(self, source, target, source_replica):
        self.source, self.target, self.source_replica = source, target, source_replica
        self.keys, self.digest = stored_keys(target), target.call("DEBUG", "DIGEST")

    def __enter__(self):
        self.source_replica.pause()
        start(self.source, self.target)
        within(60, "the snapshot has arrived", lambda: newest_job(self.target)[b"state"] == b"waiting-for-paused")
        expect("the target has hidden keys", stored_keys(self.target) > self.keys, True)
        return self

    def __exit__(self, *failure):
        self.source_replica.resume()


def expect_unchanged(primary, replica, keys, digest):
    within(60, "the imported keys are gone", lambda: stored_keys(primary) == keys)
    expect("the digest", primary.call("DEBUG", "DIGEST"), digest)
    expect("slots in the importing state", b"-<-" in primary.call("CLUSTER", "NODES"), False)
    expect_same_digest(primary, replica)


def failures(nodes):
    """Node 2 has the slots."""
    target, source, replica, source_replica = nodes
    before = stored_keys(target), target.call("DEBUG", "DIGEST")

    target.call("CONFIG", "SET", "maxmemory", int(info(target, "memory")["used_memory_dataset"]) * 5 // 4)
    start(source, target)
    await_end(source, b"failed")
    expect("the target's message", b"out of memory" in await_end(target, b"failed"), True)
    expect_unchanged(target, replica, *before)
    target.call("CONFIG", "SET", "maxmemory", 0)

    with Stalled(source, target, source_replica):
        source.call("CLUSTER", "CANCELSLOTMIGRATIONS")
        await_end(source, b"cancelled")
        await_end(target, b"failed")
    expect_unchanged(target, replica, *before)

    target.call("ACL", "SETUSER", "visitor", "on", ">secret", "+cluster|syncslots")
    source.call("CONFIG", "SET", "masteruser", "visitor")
    with Stalled(source, target, source_replica):
        expect("ACL DELUSER", target.call("ACL", "DELUSER", "visitor"), 1)
        await_end(source, b"failed")
        await_end(target, b"failed")
    source.call("CONFIG", "SET", "masteruser", "mover")
    expect_unchanged(target, replica, *before)

    with Stalled(source, target, source_replica):
        expect("FLUSHDB", target.pipeline([["SELECT", 4], ["FLUSHDB"], ["SELECT", 0]]), [b"OK"] * 3)
        await_end(source, b"failed")
        expect("the target's message", b"flushed" in await_end(target, b"failed"), True)
    expect_unchanged(target, replica, *before)

    with Stalled(source, target, source_replica):
        promote(replica)
        await_end(source, b"failed")
    expect_unchanged(replica, target, *before)

    within(60, "the source knows the new primary",
           lambda: not isinstance(source.call("CLUSTER", "REPLICAS", node_id(replica)), Error))
    migrate(source, replica)
    verify(replica, replica)
    expect_same_digest(replica, target)
    within(60, "the source has deleted the keys", lambda: stored_keys(source) == 1)
    for node in (replica, source):
        digest = node.call("DEBUG", "DIGEST")
        expect("DEBUG LOADAOF", node.call("DEBUG", "LOADAOF"), b"OK")
        expect("the digest of the AOF", node.call("DEBUG", "DIGEST"), digest)


def main():
    seed = int(sys.argv[1]) if len(sys.argv) > 1 else default_seed()
    print("seed %d" % seed, flush=True)
    nodes = [Ours(number) for number in (1, 2, 3, 4)]
    form(nodes)
    under_writes(nodes, random.Random(seed))
    failures(nodes)


if __name__ == "__main__":
    end_with(main)
