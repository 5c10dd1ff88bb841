#!/usr/bin/env python3
"""A start from the files has every acknowledged write, also while the files are being replaced, repaired or moved."""
import re
import shutil
import time

from tests.lib.cluster import expect, ok, within
from tests.lib.held import CLOSED, all_held, disk, field, reply, send
from tests.lib.sites import NODES, boot, run_cases

NODE, OTHER = NODES[:2]
PLAIN = "cluster-enabled no", "lcores 2", "repl-diskless-sync-delay 0", "enable-protected-configs yes"
ALWAYS = *PLAIN, "appendonly yes", "appendfsync always"
WRITTEN = *PLAIN, "appendonly yes", "aof-write-before-reply yes"


def restart(action):
    NODE.lab(action)
    NODE.forget()
    NODE.start()


def persistence(name):
    return field(NODE, "persistence", name)


def rewrite(command="BGREWRITEAOF"):
    """Increments n throughout a rewrite, and returns its value."""
    before = persistence("aof_rewrites")
    NODE.call(*command.split())
    for _ in range(5000):
        if persistence("aof_rewrites") != before:
            break
        NODE.call("INCR", "n")
    expect("the rewrite", (int(persistence("aof_rewrites")), persistence("aof_last_bgrewrite_status")), (int(before) + 1, "ok"))
    return b"%d" % NODE.call("INCR", "n")


def promoted_without_base():
    """A promoted replica acknowledges no write before its files have the data of its full resync."""
    for mode in ALWAYS, WRITTEN:
        boot(OTHER, *PLAIN)
        boot(NODE, *mode)
        ok(OTHER, "SET", "old", 1)
        with disk(NODE, "hang_syncs"):
            ok(NODE, "REPLICAOF", OTHER.host, 6379)
            within(5, "the resync ends", lambda: field(NODE, "replication", "master_link_status") == "up")
            ok(NODE, "REPLICAOF", "NO", "ONE")
            held = {"the first SET": send(NODE, "SET a 1")}
            time.sleep(0.3)
            held["a later SET"] = send(NODE, "SET b 1")
            all_held(held)
            expect("a read", NODE.call("MGET", "old", "a"), [b"1", None])
        expect("the replies", [reply(client, 2) for client in held.values()], [b"OK"] * 2)
        restart("power_cut" if mode is ALWAYS else "kill")
        expect("after the crash", NODE.call("MGET", "old", "a", "b"), [b"1"] * 3)


def failover_without_base():
    """FAILOVER waits for the replica's base, because a crash of the new primary would otherwise restore its former data."""
    for mode in ALWAYS, WRITTEN:
        boot(OTHER, *mode)
        boot(NODE, *mode)
        ok(NODE, "SET", "old", 0)
        ok(OTHER, "SET", "old", 1)
        with disk(NODE, "hang_syncs"):
            ok(NODE, "REPLICAOF", OTHER.host, 6379)
            within(5, "the resync ends", lambda: b"state=online" in OTHER.call("INFO", "replication"))
            ok(OTHER, "FAILOVER", "TIMEOUT", 2500)
            within(5, "FAILOVER ends", lambda: field(OTHER, "replication", "master_failover_state") == "no-failover")
            expect("the role after the timeout", field(OTHER, "replication", "role"), "master")
            ok(OTHER, "FAILOVER")
        within(5, "the replica takes over", lambda: field(NODE, "replication", "role") == "master")
        restart("kill")
        expect("after the crash", NODE.call("GET", "old"), b"1")


def reloaded():
    """A write that follows DEBUG RELOAD NOSAVE is not replayed on the replaced data."""
    boot(NODE, *ALWAYS)
    NODE.pipeline([("SET", "n", 1), ("SAVE",), ("SET", "n", 10)])
    expect("INCR", NODE.pipeline([("DEBUG", "RELOAD", "NOSAVE"), ("INCR", "n")]), [b"OK", 2])
    restart("power_cut")
    expect("after the power cut", NODE.call("GET", "n"), b"2")


def reloaded_replica():
    """DEBUG RELOAD on a replica keeps a write that the replica has confirmed during the save."""
    boot(OTHER, *PLAIN)
    boot(NODE, *PLAIN)
    ok(NODE, "REPLICAOF", OTHER.host, 6379)
    within(5, "the resync ends", lambda: field(NODE, "replication", "master_link_status") == "up")
    with disk(NODE, "hang_syncs"):
        reload = send(NODE, "DEBUG RELOAD")
        time.sleep(0.3)
        expect("WAIT", OTHER.pipeline([("SET", "a", 1), ("WAIT", 1, 0)]), [b"OK", 1])
        OTHER.lab("pause")
    expect("DEBUG RELOAD", reply(reload, 2), b"OK")
    expect("the write", NODE.call("GET", "a"), b"1")
    OTHER.lab("resume")


def payload_as_base():
    """Each kind of payload is a base before any rewrite, which hz 1 delays."""
    for by_slot, has_keys in ("yes", False), ("no", False), ("no", True):
        boot(OTHER, *PLAIN, "repl-sync-by-slot " + by_slot)
        boot(NODE, *ALWAYS, "hz 1")
        OTHER.pipeline([("SELECT", 3), ("RPUSH", "large", *range(5000)), ("SET", "ttl", 1, "EX", 1000)])
        if has_keys:
            ok(NODE, "SET", "stale", 1)
        ok(NODE, "REPLICAOF", OTHER.host, 6379)
        within(10, "the base is in place", lambda: OTHER.call("INCR", "n") and
               field(NODE, "replication", "master_link_status") == "up" and persistence("aof_has_dataset") == "1")
        ok(NODE, "REPLICAOF", "NO", "ONE")
        ok(NODE, "SET", "new", 1)
        expect("rewrites", persistence("aof_rewrites"), "0")
        digest = NODE.call("DEBUG", "DIGEST")
        restart("power_cut")
        expect("after the power cut", NODE.call("DEBUG", "DIGEST"), digest)
        if by_slot == "yes":
            within(5, "a base for other programs", lambda: persistence("aof_rewrites") == "1")


def failed_sync():
    """The next process makes the page cache's data durable, also if the marker is missing."""
    for mode, marked in (ALWAYS, True), (WRITTEN, True), (WRITTEN, False):
        boot(NODE, *mode)
        with disk(NODE, "fail_syncs"):
            expect("SET", reply(send(NODE, ("SET", "unsynced", "u" * 20000)), 3), CLOSED if mode is ALWAYS else b"OK")
            time.sleep(3)
        if not marked:
            NODE.file("appendonlydir/appendonly.aof.unsynced").unlink()
        NODE.file("appendonlydir/appendonly.aof.1.base.rdb").mkdir()  # no rewrite can succeed
        restart("kill")
        seen = NODE.pipeline([("CONFIG", "SET", "appendfsync", "always"), ("SET", "late", 1), ("GET", "unsynced")])[2]
        expect("the value", seen, None if mode is ALWAYS else b"u" * 20000)
        expect("the base", persistence("aof_base_size"), "0")
        restart("power_cut")
        expect("after the power cut", NODE.call("MGET", "late", "unsynced"), [b"1", seen])


def moved():
    """The configuration file names the old directory at first, and then the new one."""
    boot(NODE, *ALWAYS)
    for name in "b", "c":
        NODE.file(name).mkdir()
        ok(NODE, "CONFIG", "SET", "dir", "/" + name)
        value = rewrite()
    restart("power_cut")
    expect("in the old directory", NODE.call("GET", "n"), value)
    within(5, "the files move to dir", lambda: persistence("aof_rewrites") == "1")
    shutil.rmtree(NODE.file("c"))
    restart("power_cut")
    ok(NODE, "CONFIG", "SET", "dir", "/b")
    ok(NODE, "DEBUG", "LOADAOF")
    expect("after moving back", NODE.call("GET", "n"), value)
    value = rewrite("CONFIG REWRITE")
    shutil.rmtree(NODE.file("appendonlydir"))
    restart("power_cut")
    expect("in the new directory", NODE.call("GET", "n"), value)


def brief_change():
    """An automatic rewrite moves nothing, and the files return with dir."""
    boot(NODE, *ALWAYS)
    NODE.file("b").mkdir()
    ok(NODE, "CONFIG", "SET", "dir", "/b")
    rewrite("CONFIG SET auto-aof-rewrite-min-size 100")
    ok(NODE, "CONFIG", "SET", "auto-aof-rewrite-percentage", 0)
    expect("the other directory", list(NODE.file("b").iterdir()), [])
    time.sleep(1)
    rewrite()
    value = rewrite("CONFIG SET dir /")
    shutil.rmtree(NODE.file("b"))
    restart("power_cut")
    expect("after the return", NODE.call("GET", "n"), value)


def foreign_files():
    """Another node's AOF, and its reference, are neither saved as dir nor replaced unasked."""
    boot(NODE, *ALWAYS)
    ok(NODE, "SET", "n", 1)
    for name in "other", "other/appendonlydir", "vacated", "vacated/appendonlydir":
        NODE.file(name).mkdir()
    NODE.file("other/appendonlydir/appendonly.aof.manifest").write_text("file appendonly.aof.1.incr.aof seq 1 type i\n")
    NODE.file("vacated/appendonlydir/appendonly.aof.moved").write_text("/other/appendonlydir\n")
    # An unfinished move has left this one, which a start would ignore.
    NODE.file("other/appendonlydir/appendonly.aof.moved").write_text("/appendonlydir\n")
    for name in "/other", "/vacated":
        ok(NODE, "CONFIG", "SET", "dir", name)
        expect("CONFIG REWRITE", b"it has another AOF" in NODE.call("CONFIG", "REWRITE"), True)
        time.sleep(1)
        expect("rewrites", persistence("aof_rewrites"), "0")
    for value in "no", "yes":
        ok(NODE, "CONFIG", "SET", "appendonly", value)
        time.sleep(1)
    expect("the other AOF", {path.suffix for path in NODE.file("other/appendonlydir").iterdir()}, {".manifest", ".moved"})


def interrupted_move():
    """Cuts the power at each step of a move."""
    outcomes = set()
    for writes in range(0, 60, 2):
        boot(NODE, *ALWAYS, "hz 500")
        NODE.file("new").mkdir()
        NODE.pipeline([("SET", "n", 0), ("CONFIG", "SET", "dir", "/new"), ("BGREWRITEAOF",) if writes % 4 else ("CONFIG", "REWRITE")])
        for _ in range(writes):
            NODE.call("INCR", "n")
        time.sleep(writes % 8 / 2000)
        outcomes.add(NODE.file("appendonlydir/appendonly.aof.manifest").exists())
        restart("power_cut")
        expect("after %d writes" % writes, NODE.call("GET", "n"), b"%d" % writes)
    expect("the outcomes", outcomes, {False, True})


def timestamps():
    """A truncation at any timestamp removes all later transactions, and leaves the others whole."""
    boot(NODE, *ALWAYS, "aof-load-truncated no")
    ok(NODE, "SET", "n", 0)
    ok(NODE, "CONFIG", "SET", "aof-timestamp-enabled", "yes")
    spans = []
    for _ in range(12):
        replies = NODE.pipeline([("TIME",), ("MULTI",), ("INCR", "n"), ("SET", "large", "v" * 600000), ("EXEC",)])
        spans.append((int(replies[0][0]), int(NODE.call("TIME")[0])))
        time.sleep(0.33)
    incr = "appendonlydir/appendonly.aof.1.incr.aof"
    data = NODE.file(incr).read_bytes()
    stamps = list(re.finditer(rb"#TS:(\d+)\r\n", data))
    expect("one timestamp for each second", len(stamps) in (4, 5), True)
    for stamp in stamps:
        NODE.kill()
        NODE.file(incr).write_bytes(data[:stamp.start()])
        NODE.start()
        begun, ended = (sum(second < int(stamp[1]) for second in seconds) for seconds in zip(*spans))
        expect("the transactions before %s" % stamp[1], ended <= int(NODE.call("GET", "n")) <= begun, True)


run_cases(promoted_without_base, failover_without_base, reloaded, reloaded_replica, payload_as_base, failed_sync, moved,
          brief_change, foreign_files, interrupted_move, timestamps)
