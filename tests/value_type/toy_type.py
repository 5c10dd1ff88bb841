#!/usr/bin/env python3
"""Values of toy_type.c survive every path that stores, sends or compares a value."""
import os

from tests.lib.cluster import Ours, all_ok, await_link, end_with, expect, key_slot, within
from tests.lib.scrubbing import await_replicas, run_all, scrub
from tests.lib.slot_jobs import Attempts
from tests.lib.stock import info

NODES = SOURCE, REPLICA, TARGET = Ours(1), Ours(2), Ours(3)
SLOT = key_slot(b"{t}")
EXPIRY_MS = 4102444800000
FOOTER = b"\x0c\x00" + bytes(8)  # RDB version 12 needs no checksum


def encoded(count, prefix=b"w"):
    length = (bytes([count]) if count < 64 else (0x4000 | count).to_bytes(2, "big") if count < 16384
              else b"\x80" + count.to_bytes(4, "big"))
    return b"\xc8" + length + b"".join(b"\x08%s%07d" % (prefix, i) for i in range(count))


# Snapshots and migrations treat values differently above a few KB, and again above 32 KB.
VALUES = {b"{t}small": encoded(3), b"{t}medium": encoded(2000), b"{t}large": encoded(20000)}


def expect_values(node, what):
    node.call("READONLY")
    for key, value in VALUES.items():
        expect("%s: the value of %r" % (what, key), node.call("DUMP", key)[:-len(FOOTER)], value)
        expect("%s: the TTL of %r" % (what, key), node.call("PEXPIRETIME", key), EXPIRY_MS)


def generic_commands():
    key = b"{t}large"
    expect("the names", SOURCE.pipeline([["TYPE", key], ["OBJECT", "ENCODING", key]]), [b"toy", b"words"])
    expect("SCAN", sorted(SOURCE.call("SCAN", 0, "TYPE", "toy", "COUNT", 100000)[1]), sorted(VALUES))
    expect("MEMORY USAGE", SOURCE.call("MEMORY", "USAGE", key) > 160000, True)
    for command in ("HGETALL", "SMEMBERS", "LLEN", "ZCARD", "XLEN", "GET", "SORT"):
        expect(command, SOURCE.call(command, key)[:9], b"WRONGTYPE")
    run_all(SOURCE, [["COPY", key, "{t}copy"], ["UNLINK", key], ["RENAME", "{t}copy", key]])
    expect_values(SOURCE, "COPY and RENAME")


def persistence():
    def is_idle():
        state = info(SOURCE, "persistence")
        return state["aof_rewrite_in_progress"] == state["aof_rewrite_scheduled"] == "0"

    digest = SOURCE.call("DEBUG", "DIGEST")
    run_all(SOURCE, [["DEBUG", "RELOAD"]])
    expect_values(SOURCE, "the RDB file")
    within(60, "no AOF rewrite runs", is_idle)
    run_all(SOURCE, [["BGREWRITEAOF"]])
    within(60, "the AOF is rewritten", is_idle)
    expect("the rewrite", info(SOURCE, "persistence")["aof_last_bgrewrite_status"], "ok")
    SOURCE.kill()
    SOURCE.start()
    all_ok(NODES, 60)
    expect_values(SOURCE, "the rewritten AOF")
    expect("DEBUG DIGEST", SOURCE.call("DEBUG", "DIGEST"), digest)


def resync(primary, by_slot):
    run_all(primary, [["CONFIG", "SET", "repl-sync-by-slot", by_slot]])
    run_all(REPLICA, [["CLUSTER", "REPLICATE", primary.id()]])
    await_replicas(primary, 1)
    await_link(REPLICA)
    expect_values(REPLICA, "repl-sync-by-slot " + by_slot)
    with open("%s/node-%d/slotwire.log" % (os.environ["LAB_DIR"], primary.number), encoding="utf-8") as file:
        log = file.read()
    expect("the kind of resync", ("Starting a resync by slot" in log, "Starting a snapshot for replicas" in log),
           (by_slot == "yes", by_slot == "no"))


def repair():
    """The primary changes a value without replicating that, and keeps its length."""
    expect("the first scrub", scrub(SOURCE)["result"], b"clean")
    key = b"{t}large"
    VALUES[key] = encoded(20000, b"x")
    script = "redis.set_repl(redis.REPL_NONE) return redis.call('RESTORE', KEYS[1], ARGV[1], ARGV[2], 'REPLACE', 'ABSTTL')"
    run_all(SOURCE, [["EVAL", script, 1, key, EXPIRY_MS, VALUES[key] + FOOTER]])
    now = scrub(SOURCE, "REPAIR")
    expect("the repair", (now["result"], now["findings"]), (b"repaired", [(REPLICA.host, 0, key, "value")]))
    expect_values(REPLICA, "the repair")


def migration():
    def start():
        run_all(SOURCE, [["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", TARGET.id()]])

    start()
    Attempts(SOURCE, TARGET, start).await_state(b"success")
    expect_values(TARGET, "the slot migration")
    within(60, "the replica knows the new owner", lambda: any(
        row[:2] == [SLOT, SLOT] and row[2][0] == TARGET.host.encode() for row in REPLICA.call("CLUSTER", "SLOTS")))


def main():
    run_all(TARGET, [["CLUSTER", "ADDSLOTS", 0]])
    run_all(SOURCE, [["CLUSTER", "ADDSLOTSRANGE", 1, 16383], *(["CLUSTER", "MEET", n.host, n.port] for n in NODES[1:])])
    all_ok(NODES, 60)
    run_all(SOURCE, [["CLUSTER", "SAVECONFIG"], ["SET", "{t}string", "v"]])
    run_all(SOURCE, [["RESTORE", key, EXPIRY_MS, value + FOOTER, "ABSTTL"] for key, value in VALUES.items()])
    generic_commands()
    persistence()
    resync(SOURCE, "yes")
    repair()
    migration()
    resync(TARGET, "no")


end_with(main)
