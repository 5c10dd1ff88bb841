#!/usr/bin/env python3
"""later_primaries.py PROGRAM [SEED]: node 1 follows a Redis 8 or Valkey 9 primary through all of its write commands and
options, with equal data and no alarm. Node 2 repeatedly does a full resync from the same primary. Finally, a server of
the primary's kind follows node 1."""
import itertools
import os
import random
import sys

from tests.conformance.generate import Generator
from tests.lib.cluster import STOCK_IP, Failed, end_with, expect, within
from tests.lib.contents import caught_up, contents, expect_equal
from tests.lib.documented_writes import DocumentedWrites
from tests.lib.random_load import NOT_LOAD
from tests.lib.resp import Client
from tests.lib.seed import default_seed
from tests.lib.stock import Stock, info

PORT = 7500
ROUNDS, ROUNDS_MAX, WRITES = int(os.environ.get("ROUNDS", 60)), 2000, 60
OPTIONS = ("--repl-diskless-sync-delay", "0", "--hz", "100")


def odd_writes(primary, generator):
    """Runs commands of the conformance tests, which have unusual arguments and large values."""
    commands = [family() for _, family in generator.families for _ in range(2)]
    commands = [c for c in commands if c and c[0].upper() not in NOT_LOAD]
    primary.pipeline(commands + [["SELECT", 0]])
    return commands


def restore_some(primary, rng):
    """Runs RESTORE with payloads of the primary's own version."""
    keys = sorted(primary.call("KEYS", "*"))
    for key in rng.sample(keys, min(2, len(keys))):
        payload = primary.call("DUMP", key)
        if payload:
            primary.call("RESTORE", key, rng.choice((0, 10**8)), payload, "REPLACE")
    primary.call("FUNCTION", "RESTORE", primary.call("FUNCTION", "DUMP"), "REPLACE")


def change_encodings(primary, rng):
    """With low limits, the primary's small values use the RDB types of large ones."""
    for name in ("hash-max-listpack-entries", "set-max-listpack-entries", "set-max-intset-entries", "zset-max-listpack-entries",
                 "list-max-listpack-size", "stream-node-max-entries"):
        expect(name, primary.call("CONFIG", "SET", name, rng.choice((2, 100))), b"OK")


def full_resync(primary, node, twin):
    before = int(info(primary, "stats")["sync_full"])
    node.pipeline([["REPLICAOF", "NO", "ONE"], ["FLUSHALL"], ["REPLICAOF", STOCK_IP, PORT]])
    expect_equal("after a full resync", primary, node, twin)
    expect("full resyncs", int(info(primary, "stats")["sync_full"]), before + 1)


def random_writes(primary, twin, nodes, rng):
    writes, generator = DocumentedWrites(primary, rng), Generator(rng)
    writes.values["milliseconds"] += (1, 3)
    for number in range(ROUNDS_MAX):
        commands = writes.run(WRITES) + (odd_writes(primary, generator) if number % 4 == 3 else [])
        restore_some(primary, rng)
        try:
            expect_equal("round %d" % number, primary, nodes[0], twin)
        except Failed:
            print("\n".join("%.300r" % command for command in commands))
            raise
        if number % 15 == 5 and number < ROUNDS:
            full_resync(primary, nodes[1], twin)
            change_encodings(primary, rng)
        if number >= ROUNDS and not writes.unused:
            break
    expect("commands and options that never succeeded", sorted(writes.unused), [])
    writes.values["milliseconds"] = (10**8,)
    twin.pipeline([["REPLICAOF", "NO", "ONE"], ["FLUSHALL"], ["REPLICAOF", "10.77.0.1", 6379]])
    for what in ("the full resync of node 1's replica", "the stream to node 1's replica"):
        expect_equal(what, primary, twin, nodes[0])
        writes.run(WRITES)
    print("%d rounds over %d write commands" % (number + 1, len(writes.commands)))


def far_field_ttl(primary, node):
    """Valkey accepts later expiry times than Redis and slotwire do. The replica stores its own maximum."""
    primary.call("HSET", "far", "a", 1)
    if primary.pipeline([["HPEXPIREAT", "far", 2**62, "FIELDS", 1, "a"], ["HSETEX", "far", "PXAT", 2**62, "FIELDS", 1, "b", 2]]) == [[1], 1]:
        within(20, "the replica has caught up", lambda: caught_up(primary, node))
        expect("expiry times", node.call("HPEXPIRETIME", "far", "FIELDS", 2, "a", "b"), [2**46 - 1] * 2)
    primary.call("DEL", "far")


def negative_offsets(primary, node):
    """Valkey counts a negative offset from the end of the range, but only in a skiplist. Redis stores nothing."""
    ranges = (["[b", "[d", "BYLEX"], ["[d", "[b", "BYLEX", "REV"], [0, 0, "BYSCORE"], [0, 0, "BYSCORE", "REV"])
    limits = ((-1, -1), (-2, 1), (-3, -1), (-4, 2), (-2**63, -1))
    primary.pipeline([["CONFIG", "SET", "zset-max-listpack-entries", 128], ["FLUSHALL"]])
    for source, last_member in (("listpack", "e"), ("skiplist", "e" * 100)):
        primary.call("ZADD", source, 0, "a", 0, "b", 0, "c", 0, "d", 0, last_member)
        expect("the encoding", primary.call("OBJECT", "ENCODING", source), source.encode())
        for number, (bounds, limit) in enumerate(itertools.product(ranges, limits)):
            stored = "%s-%d" % (source, number)
            primary.call("ZADD", stored, 1, "old")
            primary.call("ZRANGESTORE", stored, source, *bounds, "LIMIT", *limit)
    expect_equal("negative offsets", primary, node)


def node_log(number):
    with open(os.path.join(os.environ["LAB_DIR"], "node-%d" % number, "slotwire.log"), encoding="utf-8", errors="replace") as f:
        return f.read()


def unsupported_types(primary, nodes):
    """An array or a vector set stops the replica with an alarm, and its full resync is rejected. It keeps its data."""
    cases = ((["ARSET", "array", 0, "v"], "an array"), (["VADD", "vectors", "VALUES", 2, 1, 2, "e"], "a module value (vectorset)"))
    for number, (node, (command, what)) in enumerate(zip(nodes, cases), 1):
        primary.pipeline([["FLUSHALL"], ["SET", "kept", 1]])
        nodes[1].pipeline([["REPLICAOF", "NO", "ONE"], ["FLUSHALL"]])
        node.call("REPLICAOF", STOCK_IP, PORT)
        expect_equal("before " + command[0], primary, node)
        before = contents(node)
        primary.call(*command)
        within(20, "the alarm", lambda n=node: info(n, "everything")["replication_alarms"] != "0")
        within(20, "the log names the command", lambda n=number, c=command: "unknown command '%s'" % c[0] in node_log(n))
        node.pipeline([["REPLICAOF", "NO", "ONE"], ["SET", "kept", 1], ["REPLICAOF", STOCK_IP, PORT]])
        within(20, "the log names the type", lambda n=number, w=what: "contains " + w in node_log(n))
        # The replica may still be loading, or loading again in its next attempt.
        within(20, "REPLICAOF NO ONE", lambda n=node: n.call("REPLICAOF", "NO", "ONE") == b"OK")
        within(20, "the load has ended", lambda n=node: info(n, "persistence")["loading"] == "0")
        expect("the replica's data", contents(node), before)


def main():
    program, seed = sys.argv[1], int(sys.argv[2]) if len(sys.argv) > 2 else default_seed()
    print("seed %d" % seed, flush=True)
    nodes = [Client("10.77.0.1"), Client("10.77.0.2")]
    with Stock(STOCK_IP, PORT, *OPTIONS, program=program) as server, \
            Stock(STOCK_IP, PORT + 1, "--replicaof", STOCK_IP, str(PORT), program=program) as twin:
        primary = server.client
        nodes[0].pipeline([["CONFIG", "SET", "repl-diskless-sync-delay", 0], ["REPLICAOF", STOCK_IP, PORT]])
        for replica in (nodes[0], twin.client):
            within(20, "the first full resync", lambda r=replica: caught_up(primary, r))
        random_writes(primary, twin.client, nodes, random.Random(seed))
        far_field_ttl(primary, nodes[0])
        negative_offsets(primary, nodes[0])
        for node in nodes:
            state = info(node, "everything")
            expect("alarms and failed commands", (state["replication_alarms"], state["primary_commands_refused"]), ("0", "0"))
        if program.startswith("redis"):
            unsupported_types(primary, nodes)
        for node in nodes:
            node.call("REPLICAOF", "NO", "ONE")


if __name__ == "__main__":
    end_with(main)
