#!/usr/bin/env python3
"""appendfsync always in a cluster, on simulated disks: overlapping syncs, handovers, and slots that move."""
import shutil
import time

from tests.lib.cluster import expect, key_slot, ok, within
from tests.lib.cluster_cli import AT_RISK, run
from tests.lib.held import CLOSED, HELD, all_answered, all_held, disk, field, prepared, reply, send
from tests.lib.sites import DURABLE, EPOCHS_ONLY, await_reply, is_primary, run_cases, site

ALWAYS = "appendonly yes", "appendfsync always"
NODE_TIMEOUT = 2


def pair(*directives):
    primary, replica, _ = site("lcores 2", "repl-diskless-sync-delay 0", *directives)
    await_reply(primary, b"OK", "SET", "k", "old")
    ok(primary, "SET", "calm", "1")
    within(30, "the replica has synced", lambda: primary.call("WAITAOF", 1, 1, 100) == [1, 1])
    time.sleep(3)  # for it to join the in-sync set
    return primary, replica


def read_copy(replica):
    return reply(prepared(replica, "READONLY", "GET k"), 0.05)


def overlap():
    primary, replica = pair(*DURABLE)
    with disk(primary, "hang_syncs"):
        held = {"SET": send(primary, "SET k new")}
        all_held(held)
        expect("the replica has synced before its primary", read_copy(replica), b"new")
    all_answered(held)
    with disk(replica, "hang_syncs"):
        held = {n: send(primary, "SET key%d 1" % n) for n in range(10)}
        all_held(held)
        expect("the replica applies during its sync", field(replica, "keyspace", "db0")[:8], "keys=12,")
    all_answered(held)


def replica_is_ahead():
    """The shard resumes by itself after a power cut that only the primary's copy of a write has not survived."""
    for directive in "cluster-replica-no-failover no", "cluster-replica-no-failover yes":
        primary, replica = pair(*DURABLE, directive)
        with disk(primary, "hang_disk"):
            all_held({"SET": send(primary, "SET k new")})
            seen = read_copy(replica)
            for node in primary, replica:
                node.lab("power_cut")
                node.forget()
        primary.start()
        replica.start()
        within(20, "the shard serves", lambda: seen in (primary.call("GET", "k"), replica.call("GET", "k")))


def handover():
    for directives in DURABLE, ALWAYS, ("appendonly yes", "aof-write-before-reply yes"):
        for fault, seconds in ("hang_disk", NODE_TIMEOUT), ("fill_disk", 1.3):
            primary, replica = pair(*directives)
            with disk(primary, fault):
                writer, start = send(primary, "SET k new"), time.monotonic()
                if fault == "hang_disk":
                    time.sleep(0.75)
                    expect("a read", primary.call("GET", "calm"), b"1")
                    later = send(primary, "SET calm 2")
                await_reply(replica, b"OK", "SET", "calm", "3")
                print(directives[-1], fault, "%.2f simulated s" % (time.monotonic() - start))
                expect("the handover is in time", time.monotonic() - start < seconds, True)
                expect("the held write", reply(writer, 3), CLOSED)
                if fault == "hang_disk":
                    expect("the postponed write is refused", reply(later, 3).split()[0] in (b"MOVED", b"CLUSTERDOWN"), True)
            ok(replica, "SET", "k", "last")
            within(30, "the former primary follows", lambda: read_copy(primary) == b"last")


def no_successor():
    """A replica whose disk is full too does not replace its primary, which keeps serving reads."""
    primary, replica = pair(*ALWAYS)
    with disk(replica, "fill_disk"):
        ok(primary, "SET", "k", "new")
        await_reply(primary, b"nofailover", "CLUSTER", "NODES")
        with disk(primary, "fill_disk"):
            writer = send(primary, "SET k last")
            expect("SET", reply(writer, 3 * NODE_TIMEOUT), HELD)
            expect("a read", (primary.call("GET", "calm"), replica.info()["cluster_state"]), (b"1", "ok"))
    expect("SET", reply(writer, 2), b"OK")
    within(10, "the replica can be elected again", lambda: b"nofailover" not in primary.call("CLUSTER", "NODES"))


def empty_successor():
    """Nor does one that has yet to finish its first resync."""
    primary, replica = pair(*ALWAYS)
    replica.kill()
    shutil.rmtree(replica.file("appendonlydir"))
    ok(primary, "CONFIG", "SET", "repl-diskless-sync-delay", 60)
    replica.start()
    time.sleep(NODE_TIMEOUT)
    with disk(primary, "fill_disk"):
        writer = send(primary, "SET k new")
        expect("SET", reply(writer, NODE_TIMEOUT), HELD)
        expect("the primary is flagged", b"master,fail" in replica.call("CLUSTER", "NODES"), False)
    expect("SET", reply(writer, 2), b"OK")


def moving_slot():
    """ASK reveals that the source has deleted the key."""
    primaries = [node for node in site(*ALWAYS, shards=2)[:-1] if is_primary(node)]
    source, target = sorted(primaries, key=lambda node: node.call("SET", "k", 1) != b"OK")
    ok(target, "CLUSTER", "SETSLOT", key_slot(b"k"), "IMPORTING", source.id())
    ok(source, "CLUSTER", "SETSLOT", key_slot(b"k"), "MIGRATING", target.id())
    with disk(source, "hang_syncs"):
        held = {"DEL": send(source, "DEL k")}
        time.sleep(0.02)
        held.update(ASK=send(source, "SET k 2"), keys=send(source, "CLUSTER GETKEYSINSLOT %d 1" % key_slot(b"k")))
        all_held(held)
    all_answered(held)


def successor_without_base():
    """A replica whose AOF lacks its full resync reports that, and a manual failover waits for the base."""
    primary, replica = pair(*ALWAYS, "repl-backlog-size 16kb", EPOCHS_ONLY)  # a member would sync before the resync
    replica.kill()
    ok(primary, "SET", "k", "new")
    primary.lab("pause")
    replica.start()
    with disk(replica, "hang_syncs"):
        primary.lab("resume")
        within(10, "the resync ends", lambda: field(replica, "replication", "master_link_status") == "up")
        expect("CLUSTER INFO", b"cluster_write_obstacle:its AOF lacks" in replica.call("CLUSTER", "INFO"), True)
        epoch = replica.call("CLUSTER", "INFO").split(b"cluster_current_epoch:")[1].split()[0]
        failover = send(replica, "CLUSTER FAILOVER")
        time.sleep(0.5)
        expect("no election", b"cluster_current_epoch:%s\r" % epoch in replica.call("CLUSTER", "INFO"), True)
    expect("CLUSTER FAILOVER", reply(failover, 2), b"OK")
    await_reply(replica, b"OK", "SET", "k", "newer")


def table_requests(rows, key):
    """Yields the name, the flags, whether it has keys, and a request of the least length for each row of COMMAND."""
    for name, arity, flags, first_key, *_, subcommands in rows:
        words = name.decode().split("|")
        words += [key if i == first_key else 1 for i in range(len(words), abs(arity))]
        yield from table_requests(subcommands, key)
        if not subcommands:
            yield name.decode(), set(flags), first_key > 0 or b"movablekeys" in flags, words


def command_table():
    """During a stall, no command stops the reads of another slot, and only those that show data wait."""
    primary, replica = pair(*ALWAYS, "cluster-replica-no-failover yes", "sync-replication no")
    requests = list(table_requests(primary.call("COMMAND"), "calm"))
    waiting = set()
    with disk(primary, "hang_syncs"):
        held = {"DEL": send(primary, "DEL k")}
        time.sleep(1)
        for name, flags, has_keys, words in requests:
            if b"admin" in flags or name in ("exec", "lolwut", "wait", "waitaof"):
                continue
            client = send(primary, words)
            if reply(client, 0.02) == HELD and not has_keys and b"write" not in flags:
                waiting.add(name)
            expect("GET after " + name, reply(send(primary, "GET calm"), 0.1), b"1")
            client.close()
        expect("commands without keys that wait", waiting,
               {"dbsize", "keys", "scan", "randomkey", "cluster|countkeysinslot", "cluster|getkeysinslot",
                "cluster|slot-stats", "function|list", "function|dump", "function|stats", "memory|stats"})
        for command in ("CONFIG GET hz", "CONFIG SET hz 10", "CLUSTER FAILOVER", "FAILOVER ABORT", "REPLICAOF NO ONE", "ROLE",
                        "REPLCONF capa eof", "CLIENT LIST", "CLUSTER VOTERS", "CLUSTER SYNC STATUS", "SLOWLOG GET",
                        "LATENCY LATEST", "DEBUG SLEEP 0"):
            expect(command + " is held", reply(send(primary, command), 0.1) == HELD, False)
        run("check", replica, code=AT_RISK, shows=["replica-no-failover"])
        held.update({command: send(primary, command) for command in ("DEBUG DIGEST", "DEBUG OBJECT k")})
        all_held(held)
    all_answered(held)


run_cases(command_table, overlap, replica_is_ahead, handover, no_successor, empty_successor, successor_without_base,
          moving_slot)
