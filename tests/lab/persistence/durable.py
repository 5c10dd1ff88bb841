#!/usr/bin/env python3
"""Standalone nodes on a simulated disk that hangs, fills up or loses power: nothing shows a write before the AOF has it,
and everything else continues."""
import time

from tests.lib.cluster import Failed, expect, ok, within
from tests.lib.held import CLOSED, HELD, all_answered, all_held, disk, field, prepared, reply, send
from tests.lib.sites import NODES, boot, run_cases

NODE, OTHER = NODES[:2]
PLAIN = "cluster-enabled no", "lcores 4", "repl-diskless-sync-delay 0", "notify-keyspace-events EA"
ALWAYS = *PLAIN, "appendonly yes", "appendfsync always"
LIBRARY = "#!lua name=l\nredis.register_function('f', function() return 1 end)"


def script_get(key):
    return "EVAL", "return redis.call('GET', ARGV[1])", 0, key


def declared_get(key):
    return "EVAL_RO", "return redis.call('GET', KEYS[1])", 1, key


def follow(*directives):
    boot(OTHER, *directives, "replicaof %s 6379" % NODE.host)
    within(20, "the replica is in sync", lambda: field(OTHER, "replication", "master_link_status") == "up")
    within(20, "its AOF is whole", lambda: field(OTHER, "persistence", "aof_has_dataset") != "0")


def observers():
    boot(NODE, *ALWAYS)
    follow(*PLAIN)
    ok(NODE, "MSET", "k", "old", "calm", "1", "quiet", "2")
    NODE.call(*declared_get("calm"))  # its first run on an lcore claims the whole keyspace
    watcher = prepared(NODE, "WATCH k")
    held = {"an event": prepared(NODE, "SUBSCRIBE __keyevent@0__:set"), "a message": prepared(NODE, "SUBSCRIBE done"),
            "BLPOP": send(NODE, "BLPOP list 0"), "XREAD": send(NODE, "XREAD BLOCK 0 STREAMS stream $")}
    time.sleep(0.02)
    with disk(NODE, "hang_syncs"):
        held["SET"] = send(NODE, "SET k new", "RPUSH list x", "XADD stream * f v", "PUBLISH done 1")
        time.sleep(0.02)
        reads = "GET k", "STRLEN k", "MGET calm k", "SETNX k x", "LLEN k", "DBSIZE", "SCAN 0", "SORT none GET k*", \
            script_get("k"), declared_get("k"), "MIGRATE %s 6379 k 0 5000 COPY" % OTHER.host
        held.update({read: send(NODE, read) for read in reads})
        held["EXEC"] = prepared(NODE, "MULTI", "GET k", "EXEC")
        watcher.call("MULTI")
        watcher.send("EXEC")
        held["an aborted EXEC"] = watcher
        all_held(held)
        expect("on the replica", OTHER.call("GET", "k"), b"old")
        expect("RESTORE on MIGRATE's target", field(OTHER, "commandstats", "cmdstat_restore"), None)
        for read, value in ("GET calm", b"1"), ("MGET calm quiet", [b"1", b"2"]), (declared_get("calm"), b"1"), ("PING", b"PONG"):
            expect(read, NODE.call(*(read.split() if isinstance(read, str) else read)), value)
        expect("EXEC in another slot", reply(prepared(NODE, "MULTI", "GET calm", "EXEC"), 0.1), [b"1"])
    all_answered(held)
    within(1, "the replica has the write", lambda: OTHER.call("GET", "k") == b"new")


def kinds_of_writes():
    """Each is hidden from its reader and from MONITOR: on the primary, and on a replica whose own disk hangs."""
    boot(NODE, *ALWAYS)
    follow(*ALWAYS)
    for node in NODE, OTHER:
        for write, read in (("SET k 2", "GET k"), ("DEL k", "EXISTS k"), ("RENAME k r", "GET r"), ("MOVE k 1", "GET k"),
                            ("FLUSHALL", "GET k"), ("FLUSHDB", "MGET k r"), ("SWAPDB 0 1", "GET k"),
                            ("XGROUP CREATE s g 0", "XINFO GROUPS s"), ("SADD big " + " ".join(map(str, range(3000))), "SCARD big"),
                            (("EVAL", "redis.call('SET', 'k', 2); redis.call('SET', 'r', 2)", 0), "GET r"),
                            (("FUNCTION", "LOAD", "REPLACE", LIBRARY), "FCALL_RO f 0")):
            NODE.pipeline([c.split() for c in ("FLUSHALL", "MSET k 1 calm 1", "XADD s * f v", "WAIT 1 0")])
            time.sleep(0.02)
            held = {"MONITOR": prepared(node, "MONITOR")} if node is NODE or write[0] != "FUNCTION" else {}
            with disk(node, "hang_syncs"):
                writer = send(NODE, write, "WAIT 1 0")
                if node is OTHER:
                    writer.read()
                time.sleep(0.05)
                held.update({"%.30s on %r" % (write, node): writer, read: send(node, read)})
                all_held(held)
                if write == "SET k 2":
                    expect("another slot", reply(send(node, "GET calm"), 0.1), b"1")
            all_answered(held)


def full_resync():
    for directives in ["repl-diskless-sync no"], ["repl-sync-by-slot no"], ["repl-sync-by-slot yes"]:
        boot(NODE, *ALWAYS, *directives)
        boot(OTHER, *PLAIN)
        with disk(NODE, "hang_syncs"):
            writer = send(NODE, "SET k new")
            ok(OTHER, "REPLICAOF", NODE.host, 6379)
            time.sleep(2)
            expect("the snapshot shows an unsynced write", OTHER.call("GET", "k") == b"new", False)
        expect("SET", reply(writer, 1), b"OK")
        within(5, "the resync ends", lambda: OTHER.call("GET", "k") == b"new")


def stalled():
    for fault in "hang_disk", "fill_disk":
        boot(NODE, *ALWAYS, "sync-reply-buffer-limit 64kb")
        NODE.pipeline([("SET", "calm", 1), ("SET", "{calm}ttl", 1, "PX", 1200), ("SET", "{k}large", "v" * 10000)])
        sentinel = prepared(NODE, "CLIENT SETNAME sentinel-01234567-cmd")
        with disk(NODE, fault):
            writer = send(NODE, "SET k 1", *["GETRANGE {k}large 0 -1"] * 500)
            send(NODE, "SET gone 1").close()
            time.sleep(2)
            expect("aof_stalled", field(NODE, "persistence", "aof_stalled"), "1")
            later = send(NODE, "SET calm 2")
            expect("a later write", reply(later, 0.1)[:7], HELD if fault == "hang_disk" else b"MISCONF")
            expect("reads", NODE.call("MGET", "calm", "{calm}ttl"), [b"1", None])
            expect("Sentinel's PING", sentinel.call("PING")[:7], b"MISCONF")
            expect("held bytes are bounded", 0 < int(field(NODE, "replication", "sync_held_bytes")) < 128 << 10, True)
            expect("SET", reply(writer), HELD)
        expect("the held replies", [len(reply(writer, 2)) for _ in range(501)], [2] + [10000] * 500)
        within(2, "the stall ends", lambda: sentinel.call("PING") == b"PONG")
        expect("the later write", reply(later, 0.5), b"OK" if fault == "hang_disk" else HELD)


def undeclared_writes():
    """During a stall, writes without the write flag wait too, and run once. Scripts that only read are answered."""
    incr = "if ARGV[1] then for i = 1, ARGV[1] do end; redis.call('PUBLISH', 'c', 1); return redis.pcall('INCR', KEYS[1]) end; return 0"
    boot(NODE, *ALWAYS, "lcores 1")
    sha = NODE.call("SCRIPT", "LOAD", incr)
    NODE.pipeline([("SET", "calm", 1), ("PFADD", "{calm}hll", "a"), ("EVAL", incr, 1, "{calm}n")])
    subscriber = prepared(NODE, "SUBSCRIBE c")
    with disk(NODE, "hang_syncs"):
        held = {"SET": send(NODE, "SET k 1")}
        time.sleep(1)
        for name, commands in {"EVAL": [("EVAL", incr, 1, "{calm}n", 0)], "EVALSHA": [("EVALSHA", sha, 1, "{calm}n", 0)],
                               "time-sliced": [("EVAL", incr, 1, "{calm}n", 100000)],
                               "first run": [("EVAL", incr + " ", 1, "{calm}n", 0)],
                               "EXEC": ["MULTI", ("EVAL", incr, 1, "{calm}n", 0), "EXEC"]}.items():
            held[name] = send(NODE, *commands)
            if name == "EXEC":
                held[name].read()
            all_held(held)
            expect("GET after " + name, reply(send(NODE, "GET calm"), 0.1), b"1")
        for read, value in (("EVAL", incr, 1, "{calm}n"), 0), ("PFCOUNT {calm}hll", 1), ("GET calm", b"1"):
            expect(read, reply(send(NODE, read), 0.1), value)
    all_answered(held)
    expect("the runs", NODE.call("GET", "{calm}n"), b"5")
    expect("their messages", [reply(subscriber, 0.1) != HELD for _ in range(6)], [True] * 5 + [False])


def impatient_clients():
    """Readers and writers that time out and reconnect leave connections for others."""
    boot(NODE, *ALWAYS, "maxclients 20")
    with disk(NODE, "hang_disk"):
        writer = send(NODE, "SET k 1")
        expect("SET", reply(writer, 0.2), HELD)  # so that it precedes the first read
        for command in ("GET k", "SET k 2") * 30:
            client = send(NODE, command)
            expect(command, reply(client, 0.2), HELD)
            client.close()
    expect("the patient client", reply(writer, 1), b"OK")


def operator():
    """Weakening the setting releases the replies, a rewrite does not, and a shutdown sends those that are synced in time."""
    for command in "CONFIG SET appendfsync everysec", "CONFIG SET appendonly no", "BGREWRITEAOF", "DEBUG LOADAOF", "SHUTDOWN":
        boot(NODE, *ALWAYS)
        with disk(NODE, "hang_syncs"):
            writer = send(NODE, "SET k 1")
            time.sleep(0.02)
            admin = send(NODE, command)
            expect(command, reply(writer, 0.3), b"OK" if "CONFIG" in command else HELD)
        if "CONFIG" not in command:
            expect(command, reply(writer, 1), b"OK")
        admin.close()


def muted():
    boot(NODE, *ALWAYS)
    with disk(NODE, "hang_syncs"):
        held = {"OFF": send(NODE, "CLIENT REPLY OFF", "SET a 1"), "SKIP": send(NODE, "CLIENT REPLY SKIP", "SET b 1"),
                "time-sliced": send(NODE, "CLIENT REPLY OFF", ("SADD", "c", *range(3000)))}
        time.sleep(0.1)
        for client in held.values():
            client.send("CLIENT", "REPLY", "ON")
        all_held(held)
    all_answered(held)


def migrated():
    boot(NODE, *ALWAYS)
    boot(OTHER, *PLAIN)
    ok(NODE, "MSET", "a", 1, "b", 2)
    held = {"the event": prepared(NODE, "SUBSCRIBE __keyevent@0__:del")}
    with disk(NODE, "hang_syncs"):
        held["MIGRATE"] = send(NODE, ("MIGRATE", OTHER.host, 6379, "", 0, 5000, "KEYS", "a", "b"))
        time.sleep(0.1)
        held["GET"] = send(NODE, "GET b")
        all_held(held)
    all_answered(held)


def demoted():
    """A full resync replaces the write before the disk counts as stalled."""
    boot(NODE, *ALWAYS, "repl-diskless-load swapdb")
    boot(OTHER, *PLAIN)
    subscriber = prepared(NODE, "SUBSCRIBE __keyevent@0__:set")
    with disk(NODE, "hang_syncs"):
        writer = send(NODE, "SET k 1")
        time.sleep(0.01)
        ok(NODE, "REPLICAOF", OTHER.host, 6379)
        expect("SET", reply(writer, 2), CLOSED)
    expect("its event", reply(subscriber, 1), HELD)


def full_replica():
    """The replica reports its disk even though a full resync has replaced the log that it could not write."""
    boot(NODE, *ALWAYS, "repl-diskless-load swapdb")
    boot(OTHER, *PLAIN)
    with disk(NODE, "fill_disk"):
        all_held({"SET": send(NODE, "SET k 1")})
        ok(NODE, "REPLICAOF", OTHER.host, 6379)
        time.sleep(2)
        expect("its keys, which it cannot save", field(NODE, "keyspace", "db0")[:7], "keys=1,")
        ok(NODE, "CONFIG", "SET", "empty-primary-restart", "serve")
        within(5, "the resync ends", lambda: field(NODE, "replication", "master_link_status") == "up")
        time.sleep(1)
        expect("aof_stalled", field(NODE, "persistence", "aof_stalled"), "1")
    within(10, "the stall ends", lambda: field(NODE, "persistence", "aof_stalled") == "0")


def endless_script():
    boot(NODE, *ALWAYS, "busy-reply-threshold 20", "hz 100")
    script = send(NODE, ("EVAL", "redis.call('FLUSHALL'); while true do end", 0))
    time.sleep(0.005)
    expect("a write during the script", reply(send(NODE, "SET k 1"), 0.3)[:4], b"BUSY")
    expect("FUNCTION STATS is held", reply(send(NODE, "FUNCTION STATS"), 0.05) == HELD, False)
    NODE.kill()
    script.close()


def greatest(client):
    """Returns the greatest number at the end of the client's replies."""
    found = 0
    while (answer := reply(client, 0.002)) not in (HELD, CLOSED):
        word = answer[-1] if isinstance(answer, list) else answer
        digits = str(word).strip("'\"").rsplit(":", 1)[-1].strip("b'")
        found = max(found, int(digits) if digits.isdigit() else 0)
    return found


def crashes(action, directives, observes, warm_up=0):
    """Crashes at every 100 us of the life of three writes. One is large enough for a sync on the second thread."""
    boot(NODE, *directives)
    outcomes = set()
    for step in range(60):
        first = int(NODE.call("GET", "n") or 0) + 1
        for _ in range(warm_up):
            ok(NODE, "SET", "warm", 1)
        # MONITOR switches the GET fast path off.
        listeners = [prepared(NODE, "MONITOR" if step % 2 else "SUBSCRIBE __keyevent@0__:sadd")] * observes
        writer, reader = prepared(NODE, "PING"), prepared(NODE, "PING")
        for tick in range(step + 1):
            if tick in (0, 5, 10):
                name = "mark:%d" % (first + tick // 5)
                writer.send("EVAL", "redis.call('SETRANGE', 'pad', 0, string.rep('x', ARGV[1])); redis.call('SADD', ARGV[2], ARGV[2]);"
                            "return redis.call('INCR', 'n')", 0, 140000 if tick == 0 and step % 8 == 0 else 1, name)
            reader.send("GET", "n")
            time.sleep(0.0001)
        NODE.lab(action)
        NODE.forget()
        seen = max(map(greatest, [writer, *listeners, *[reader] * observes]))
        NODE.start()
        stored = int(NODE.call("GET", "n") or 0)
        if seen > stored:
            raise Failed("%s after %d steps: a client has seen write %d, but only %d are left" % (action, step, seen, stored))
        outcomes |= {"seen" if seen >= first else "unseen", "kept" if stored >= first else "lost"}
    expect("the outcomes", outcomes, {"seen", "unseen", "kept", "lost"})


def power_cuts():
    crashes("power_cut", ALWAYS, True)


def overlapping_syncs():
    """They overlap once the node has measured some, and may finish in any order."""
    with disk(NODE, "slow_syncs"):
        crashes("power_cut", ALWAYS, True, warm_up=16)


def write_before_reply():
    crashes("kill", (*PLAIN, "appendonly yes", "aof-write-before-reply yes"), False)
    with disk(NODE, "hang_syncs"):
        for _ in range(30):
            expect("SET during a sync", reply(send(NODE, "SET k 1"), 0.1), b"OK")
            time.sleep(0.1)
    with disk(NODE, "hang_disk"):
        held = {"SET": send(NODE, "SET k 2"), "MSET": send(NODE, "MSET a 1 b 2")}
        all_held(held)
        expect("reads do not wait", NODE.pipeline([("GET", "k"), ("KEYS", "k")]), [b"2", [b"k"]])
    all_answered(held)


run_cases(observers, kinds_of_writes, full_resync, stalled, undeclared_writes, impatient_clients, operator, muted,
          migrated, demoted, full_replica, endless_script, power_cuts, overlapping_syncs, write_before_reply)
