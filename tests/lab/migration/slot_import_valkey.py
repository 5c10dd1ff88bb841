#!/usr/bin/env python3
"""slot_import_valkey.py valkey|redis [SEED]: Valkey 9.1 migrates slots atomically to node 1.

valkey: the target's replicas are nodes 2 and 3, and two Valkey servers.
redis: they are Redis 7.4 and 8.8, which do not know the protocol."""
import contextlib
import random
import subprocess
import sys

from tests.lab.migration.atomic_migration import (ABORTED, CANCELLED, KEPT, MOVED, OPTIONS, OWN, Valkey,
                                                  acknowledge_deleted_entries, drops_restored_pending_ids, expect_hidden,
                                                  expect_settled, fill, follow, form, keys_of, node_id, ranges_of, serves,
                                                  slot_of)
from tests.lib.cases import variant
from tests.lib.cluster import STOCK_IP, Ours, check_clean, end_with, expect, promote, within
from tests.lib.contents import caught_up, contents, expect_equal, pairs
from tests.lib.seed import default_seed
from tests.lib.slot_jobs import ATTEMPTS, Attempts, timed_out
from tests.lib.stock import Stock, info, stored_keys


def newest_job(node):
    return pairs(node.call("CLUSTER", "GETSLOTMIGRATIONS")[0])


def await_end(node, state):
    """Returns the message of the newest job."""
    within(60, "the job has ended", lambda: newest_job(node)[b"state"] in (b"success", b"failed", b"cancelled"))
    job = newest_job(node)
    expect("the job's state (%r)" % job[b"message"], job[b"state"], state)
    return job[b"message"]


def complete(migration):
    """Lets the held migration of MOVED finish."""
    def again():
        migration.start(MOVED)
        migration.resume()

    migration.resume()
    Attempts(migration.source, migration.target, again).await_state(b"success")
    await_end(migration.target, b"success")


def expect_clean(primary, replicas, before):
    within(30, "the imported keys are gone", lambda: stored_keys(primary) == len(before) - 1)
    expect("the data", contents(primary), before)
    expect("slots in the importing state", b"-<-" in primary.call("CLUSTER", "NODES"), False)
    for replica in replicas:
        expect_settled("after the failure", primary, replica)


def restricted(source, target):
    """The source's user needs no permission but CLUSTER SYNCSLOTS."""
    target.call("ACL", "SETUSER", "mover", "on", ">secret")
    source.call("CONFIG", "SET", "primaryuser", "mover", "primaryauth", "secret")
    source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *ranges_of(MOVED), "NODE", node_id(target))
    expect("the refusal", b"NOPERM" in await_end(source, b"failed"), True)
    target.call("ACL", "SETUSER", "mover", "+cluster|syncslots")


def comparable(client):
    """Returns the moving keys. Valkey does not send all state of consumer groups, such as some consumers,
    so only the group of the long stream and the consumers of the emptied one count."""
    def sent(name, data):
        if b"long" in name:
            return data
        return data[0], [group[3] for group in data[1] if b"emptied" in name]

    return {key: (kind, expiry, sent(key[1], data) if kind == b"stream" else data)
            for key, (kind, expiry, data) in keys_of(client, MOVED).items()}


def completed(migration, early, late, rng):
    """The late replicas do their full resync during the import."""
    source, target = migration.source, migration.target
    fill(source, MOVED, rng)
    source.pipeline([["SELECT", 5], ["SET", MOVED[0] + "counter", 500], ["SELECT", 0]])
    stream = MOVED[0] + "long stream"
    source.pipeline([["XGROUP", "CREATECONSUMER", stream, "g", "idle"],
                     ["XREADGROUP", "GROUP", "g", "noack", "COUNT", 1, "NOACK", "STREAMS", stream, ">"]])
    migration.start(MOVED)
    # Valkey 9.1.0 sends no SELECT before this change, although its snapshot has ended in database 5.
    source.call("INCR", MOVED[0] + "counter")
    for replica in late:
        follow(replica, target)
    for i in range(100):
        tag = rng.choice(MOVED)
        source.pipeline([["SELECT", rng.choice((0, 3))], ["SET", "%snew %d" % (tag, i), i, "EX", 10**5],
                         ["DEL", "%snew %d" % (tag, rng.randrange(100))], ["SELECT", 0], ["SPUBLISH", tag, i], ["MULTI"],
                         ["HSETEX", tag + "small hash", "EX", 10**5, "FIELDS", 1, i, i], ["LSET", tag + "long list", i, "new"],
                         ["EXEC"]])
    expect("the visible keys", target.pipeline([["DBSIZE"], ["KEYS", "*"], ["RANDOMKEY"]]), [1, [OWN.encode()], OWN.encode()])
    for replica in early + late:
        if isinstance(replica, Ours):
            expect_hidden(target, replica, MOVED)
        else:  # Valkey's INFO does not count hidden keys
            expect_equal("during the import", target, replica)
            expect("the job on Valkey", newest_job(replica)[b"state"], b"occurring-on-primary")
    moved = comparable(source)
    complete(migration)
    arrived = comparable(target)
    expect("keys that differ", {key for key in moved.keys() | arrived.keys() if moved.get(key) != arrived.get(key)}, set())
    expect("the counters", [arrived[name, MOVED[0].encode() + b"counter"][2] for name in ("db0", "db5")], [b"1", b"500"])
    expect("a deleted entry's pending ID", target.call("XPENDING", MOVED[0] + "emptied stream", "g")[0], 1)
    for replica in sorted(early + late, key=lambda r: not isinstance(r, Ours)):
        if not isinstance(replica, Ours) and drops_restored_pending_ids(replica):
            acknowledge_deleted_entries(target, MOVED)
        within(30, "the replica serves the slots", lambda r=replica: serves(r, MOVED[0]))
        expect_settled("after the migration", target, replica)


def start_import(migration, tags, replicas):
    """Returns the target's data."""
    before = contents(migration.target)
    migration.start(tags)
    within(30, "the target has keys", lambda: stored_keys(migration.target) > len(before) + 2)
    for replica in replicas:
        within(30, "the replica has them", lambda r=replica: caught_up(migration.target, r))
    return before


def cancelled(migration, replicas):
    before = start_import(migration, CANCELLED, replicas)
    migration.cancel()
    await_end(migration.target, b"failed")
    expect_clean(migration.target, replicas, before)


def restarted(migration, replicas, rewrite):
    """The AOF tells of the import either by a command, or by a field of its base file."""
    target = migration.target
    before = start_import(migration, CANCELLED, replicas)
    if rewrite:
        rewrites = int(info(target, "persistence")["aof_rewrites"])
        target.call("BGREWRITEAOF")
        within(30, "the AOF is rewritten", lambda: [info(target, "persistence")[name] for name in (
            "aof_rewrites", "aof_rewrite_in_progress")] == [str(rewrites + 1), "0"])
    target.pipeline([["CONFIG", "SET", "appendfsync", "always"], ["SET", OWN, 1]])
    target.kill()
    target.start()
    within(60, "the target serves", lambda: serves(target, OWN))
    await_end(migration.source, b"failed")
    expect_clean(target, replicas, before)


def promoted(migration, heir, replicas):
    """The former target becomes a replica, with keys that the new primary must delete."""
    before = start_import(migration, ABORTED, [heir] + replicas)
    promote(heir)
    await_end(migration.source, b"failed")
    migration.target.call("READONLY")
    expect_clean(heir, [migration.target] + replicas, before)


def resharded(source, target):
    slot = slot_of(KEPT)
    check_clean(target, 60)  # the tool refuses to start while the nodes disagree
    for _ in range(ATTEMPTS):
        done = subprocess.run(["valkey-9.1-cli", "--cluster", "reshard", "%s:%d" % source.sock.getpeername(), "--cluster-from",
                               node_id(source), "--cluster-to", node_id(target), "--cluster-slots", str(slot + 1), "--cluster-yes",
                               "--cluster-use-atomic-slot-migration"], capture_output=True, timeout=120, check=False)
        if not timed_out(source, target):
            break
    expect("valkey-cli: %r" % (done.stdout[-300:] + done.stderr[-300:]), done.returncode, 0)
    await_end(target, b"success")
    expect("a key that valkey-cli has moved", target.call("GET", KEPT), b"1")


def with_redis_replicas():
    target = Ours(1)
    with contextlib.ExitStack() as stack:
        source, *replicas = (stack.enter_context(Stock(STOCK_IP, 7500 + i, *OPTIONS, program=name + "-server")).client
                             for i, name in enumerate(("valkey-9.1", "redis-7.4", "redis-8.8")))
        target.answers()
        form(source, target.client, replicas)
        target.call("SET", OWN, 1)
        for tag in MOVED + CANCELLED:
            source.pipeline([["SET", tag, 1, "EX", 10**5], ["RPUSH", tag + "list", *range(600)], ["HSET", tag + "hash", 1, 2],
                             ["ZADD", tag + "zset", 1, 2], ["XADD", tag + "stream", "*", "f", 1]])
        for replica in replicas:
            follow(replica, target)
            expect_equal("the first full resync", target, replica)
        migration = Valkey(source, target, None)
        cancelled(migration, replicas)
        moved = keys_of(source, MOVED)
        migration.start(MOVED)
        complete(migration)
        for replica in replicas:
            within(30, "the replica has the keys", lambda r=replica: keys_of(r, MOVED) == moved)
            expect("failed commands on Redis", info(replica, "stats")["unexpected_error_replies"], "0")
        expect("full resyncs", info(target, "stats")["sync_full"], "2")


def with_valkey_replicas(rng):
    target, second, third = map(Ours, (1, 2, 3))
    with contextlib.ExitStack() as stack:
        source, early, late = (stack.enter_context(Stock(STOCK_IP, 7500 + i, *OPTIONS, "--cluster-databases", "6",
                                                         program="valkey-9.1-server")).client for i in range(3))
        for node in (target, second, third):
            node.answers()
        form(source, target.client, [early, late, second.client, third.client])
        source.call("SET", KEPT, 1)
        target.call("SET", OWN, 1)
        for replica in (second, early):
            follow(replica, target)
            expect_equal("the first full resync", target, replica)
        migration, replicas = Valkey(source, target, None), [second, third, early, late]
        restricted(source, target)
        completed(migration, [second, early], [third, late], rng)
        source.call("CONFIG", "SET", "primaryuser", "", "primaryauth", "")
        fill(source, CANCELLED + ABORTED, rng)
        cancelled(migration, replicas)
        expect("full resyncs", info(target, "stats")["sync_full"], "4")
        for replica in (early, late):
            expect("failed commands on Valkey", info(replica, "stats")["unexpected_error_replies"], "0")
        for rewrite in (False, True):
            restarted(migration, [second, early], rewrite)
        promoted(migration, second, [third, early, late])
        migration.resume()
        resharded(source, second)


def main():
    seed = int(sys.argv[2]) if len(sys.argv) > 2 else default_seed()
    print("seed %d" % seed, flush=True)
    if variant(sys.argv[1:2], "redis", "valkey") == "redis":
        with_redis_replicas()
    else:
        with_valkey_replicas(random.Random(seed))


if __name__ == "__main__":
    end_with(main)
