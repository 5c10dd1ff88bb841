#!/usr/bin/env python3
"""scrub.py standalone|cluster|peers|random [SEED]: SCRUB finds and repairs damage, and reports nothing without damage.

RANDOM_ROUNDS sets the number of scrubs under random commands. The part "random" scrubs under a harsher load for
RANDOM_SECONDS; with SLOTWIRE_LONG, "standalone" includes it."""
import collections
import contextlib
import os
import random
import sys
import threading
import time

from tests.conformance import generate
from tests.lib import sync
from tests.lib.cluster import STOCK_IP, Failed, Ours, all_ok, await_link, end_with, expect, key_slot, promote, within
from tests.lib.contents import expect_equal
from tests.lib.documented_writes import DocumentedWrites
from tests.lib.random_load import NOT_LOAD, Load
from tests.lib.resp import Client, Error
from tests.lib.scrubbing import PATIENCE_S, await_replicas, damage, finish, run_all, scrub, start, status
from tests.lib.seed import default_seed
from tests.lib.slot_jobs import Attempts
from tests.lib.stock import Stock, info

SEED = int(sys.argv[2]) if len(sys.argv) > 2 else default_seed()
RANDOM_ROUNDS = int(os.environ.get("RANDOM_ROUNDS", 300 if os.environ.get("SLOTWIRE_LONG") else 5))
RANDOM_SECONDS = int(os.environ.get("RANDOM_SECONDS", 60))
FAR_MS = 4102444800000
ODD_NAME = b"odd\r\n\x00\xff"
LONG_NAME = b"{long}" + b"n" * 9000
LIBRARY = "#!lua name=lib\nredis.register_function('f', function() return %d end)"
PREFIXES = ["%d:" % i for i in range(200)]
TAGGED = 20000  # too many for one digest
OTHER_ENCODINGS = ["hash-max-listpack-entries 0", "zset-max-listpack-entries 0", "set-max-intset-entries 0",
                   "list-max-listpack-size 2", "hll-sparse-max-bytes 0", "stream-node-max-entries 3"]


def restart_with(node, directives):
    node.kill()
    node.append("slotwire.conf", *directives)
    node.start()


def follow(replica, primary):
    expect("REPLICAOF", replica.call("REPLICAOF", primary.host, primary.port)[:2], b"OK")
    await_link(replica)


def verdicts(now):
    return {host: (r["result"].decode(), r["skip-reason"].decode()) for host, r in now["replicas"].items()}


def expect_clean(what, now, replicas):
    expect(what, (now["result"], now["findings"], verdicts(now)), (b"clean", [], {r.host: ("clean", "") for r in replicas}))


def alarm(primary):
    return int(info(primary)["scrub_diverged_replicas"])


def fill_strings(primary, prefix, count):
    run_all(primary, [["MSET", *(word for i in range(first, first + 100) for word in ("%s%d" % (prefix, i), "value"))]
                      for first in range(0, count, 100)])


def fill(primary):
    fill_strings(primary, "key:", 20000)
    fill_strings(primary, "{tag}", TAGGED)
    many = range(20000)
    for name in "abcdefgh":  # with unequal scores, these ranges depend on the shape of each node's tree
        run_all(primary, [["ZADD", "lex:" + name, *(word for i in range(300) for word in (i * 7 % 300, name + str(i)))],
                          ["ZRANGESTORE", "range:" + name, "lex:" + name, "[%s2" % name, "+", "BYLEX"],
                          ["ZREMRANGEBYLEX", "lex:" + name, "-", "[%s2" % name]])
    run_all(primary, [
        ["SET", "ttl", "v", "PXAT", FAR_MS], ["SET", ODD_NAME, "v"], ["SETRANGE", "text", 3000000, "end"],
        ["RPUSH", "list", 1, 2, 3], ["SADD", "set", 1, 2, 3], ["ZADD", "zset", "-0", "a", 1.5, "b"], ["PFADD", "hll", "a", "b"],
        ["HSET", "hash", "a", 1, "b", 2], ["HSET", "timed", "a", 1, "b", 2], ["HPEXPIREAT", "timed", FAR_MS, "FIELDS", 1, "a"],
        ["HSET", "large", *(word for i in many for word in (i, i))], ["SET", "type", 1], ["PFADD", "stray", "a"],
        *(["XADD", name, "1-%d" % i, "f", i] for name in ("stream", "pending") for i in range(1, 9)),
        ["XGROUP", "CREATE", "pending", "g", 0], ["XREADGROUP", "GROUP", "g", "c", "COUNT", 3, "STREAMS", "pending", ">"],
        ["FUNCTION", "LOAD", LIBRARY % 1], ["SELECT", 9], ["MSET", "key:1", "v", "key:2", "v"], ["SELECT", 0]])


# (database, key, difference, commands)
DAMAGE = [
    (0, b"key:7", "value", [["SETBIT", "key:7", 7, 1]]),
    (0, b"key:8", "missing", [["DEL", "key:8"]]),
    (0, b"extra", "extra", [["SET", "extra", "v"]]),
    (0, b"ttl", "ttl", [["PEXPIREAT", "ttl", FAR_MS + 1]]),
    (0, b"{tag}7", "value", [["SETBIT", "{tag}7", 7, 1]]),
    (0, b"{tag}8", "missing", [["DEL", "{tag}8"]]),
    (0, b"{tag}extra", "extra", [["SET", "{tag}extra", "v"]]),
    (0, b"{tag}9", "ttl", [["PEXPIREAT", "{tag}9", FAR_MS]]),
    (0, ODD_NAME, "value", [["APPEND", ODD_NAME, "v"]]),
    (0, b"text", "value", [["SETBIT", "text", 9999999, 1]]),
    (0, b"list", "value", [["LMOVE", "list", "list", "LEFT", "RIGHT"]]),
    (0, b"set", "value", [["SREM", "set", 1], ["SADD", "set", 4]]),
    (0, b"zset", "value", [["ZINCRBY", "zset", "1e-15", "b"]]),
    (0, b"hll", "value", [["PFADD", "hll", "c"]]),
    (0, b"stray", "value", [["APPEND", "stray", "A"]]),
    (0, b"hash", "value", [["HSET", "hash", "a", 2, "b", 1]]),
    (0, b"timed", "value", [["HPEXPIREAT", "timed", FAR_MS + 1, "FIELDS", 1, "a"]]),
    (0, b"large", "value", [["HINCRBY", "large", 12345, 1]]),
    (0, b"type", "type", [["DEL", "type"], ["SADD", "type", 1]]),
    (0, b"stream", "value", [["XSETID", "stream", "2-0"]]),
    (0, b"pending", "value", [["XACK", "pending", "g", "1-2"]]),
    (9, b"key:1", "missing", [["DEL", "key:1"]]),
    (10, b"key:1", "extra", [["SET", "key:1", "v"]]),
    (0, b"", "functions", [["FUNCTION", "LOAD", "REPLACE", LIBRARY % 2]]),
]


def inflict(replica, rows):
    """Returns the findings that a scrub must have."""
    damage(replica, [command for database, _, _, commands in rows for command in [["SELECT", database], *commands]])
    return [(replica.host, database, key, difference) for database, key, difference, _ in rows]


@contextlib.contextmanager
def background(node, prepare):
    """Repeats the function that prepare(client) returns, on a connection and a thread of its own."""
    stop, errors = threading.Event(), []

    def run():
        try:
            with contextlib.closing(Client(node.host, timeout=PATIENCE_S)) as client:
                step = prepare(client)
                while not stop.is_set():
                    step()
        except Exception as error:
            errors.append(error)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
    expect("the background client", errors, [])


def churn(node, prefixes=("key:", "{tag}")):
    """Writes, deletes and expires keys that DAMAGE does not use."""
    rng = random.Random(SEED)

    def command():
        key = "%s%d" % (rng.choice(prefixes), rng.randrange(100, 20000))
        return rng.choice((["SET", key, rng.random()], ["APPEND", key, "x"], ["DEL", key], ["SET", key, "v", "PX", 20]))

    return background(node, lambda client: lambda: client.pipeline([command() for _ in range(50)]))


@contextlib.contextmanager
def stalled_round(primary, replica, *options):
    """The round cannot end inside the block, because the replica is stopped."""
    replica.pause()
    try:
        start(primary, *options)
        yield
    finally:
        replica.resume()


# ---- standalone ----

def refusals(primary, replica):
    expect("before any round", status(primary)["result"], b"none")
    for words, error in ((["START"], b"ERR No replica is online"), (["CANCEL"], b"ERR No scrub is running"),
                         (["START", "NOW"], b"ERR syntax error"), (["START", "REPAIR", "NOW"], b"ERR syntax error")):
        expect(words, primary.call("SCRUB", *words), Error(error))
    expect("HELP", b"START [REPAIR]" in primary.call("SCRUB", "HELP"), True)
    follow(replica, primary)
    expect("on a replica", b"send SCRUB START to its primary" in replica.call("SCRUB", "START"), True)


def find_and_repair(primary, first, second):
    fill(primary)
    await_replicas(primary, 2)
    now = scrub(primary)
    expect_clean("equal data", now, [first, second])
    expect("progress", (now["keys-compared"], now["progress-percent"]), (primary.call("DBSIZE") + 2, 100))
    full_syncs = info(primary, "stats")["sync_full"]
    findings = sorted(inflict(first, DAMAGE[:4]) + inflict(second, DAMAGE))
    with churn(primary):
        now = scrub(primary)
        expect("findings", now["findings"], findings)
        expect("the alarm", (now["result"], alarm(primary)), (b"diverged", 2))
        now = scrub(primary, "REPAIR")
        expect("findings of the repair", now["findings"], findings)
        expect("the repair", (now["result"], alarm(primary), now["replicas"][second.host]["repaired"]), (b"repaired", 0, len(DAMAGE)))
        expect_clean("after the repair", scrub(primary), [first, second])
    for replica in first, second:
        within(PATIENCE_S, "equal digests", lambda r=replica: r.call("DEBUG", "DIGEST") == primary.call("DEBUG", "DIGEST"))
        expect("TTLs", (replica.call("PEXPIRETIME", "ttl"), replica.call("HPEXPIRETIME", "timed", "FIELDS", 2, "a", "b"),
                        replica.call("FUNCTION", "DUMP")), (FAR_MS, [FAR_MS, -1], primary.call("FUNCTION", "DUMP")))
    expect("full resyncs", info(primary, "stats")["sync_full"], full_syncs)
    expect("counters", [info(primary)["total_scrub_" + name] for name in ("rounds", "differences", "repairs")],
           ["4", str(2 * len(findings)), str(len(findings))])
    within(PATIENCE_S, "the escaped name in the log", lambda: rb"key 'odd\x0d\x0a\x00\xff' in database 0" in primary.lab("log"))


def long_names(primary, first, second):
    """The names are in a small and in a large slot. A report of the last one is larger than a short command."""
    names = [LONG_NAME, b"{tag}" + LONG_NAME, b"{tag}" + b"m" * 300000]
    run_all(primary, [["SET", name, "v"] for name in names])
    await_replicas(primary, 2)
    rows = [(0, name[:256], difference, [command]) for name in names for difference, command in (
        ("value", ["SET", name, "w"]), ("extra", ["SET", name + b"x", "v"]))]
    findings = sorted(inflict(first, rows) + inflict(second, [(0, names[0][:256], "missing", [["DEL", names[0]]])]))
    now = scrub(primary, "REPAIR")
    expect("long names", (now["result"], now["findings"], now["keys-omitted"]), (b"repaired", findings, 0))
    for replica in first, second:
        expect("their values", replica.call("MGET", *names, *(name + b"x" for name in names)), [b"v"] * 3 + [None] * 3)
    run_all(primary, [["DEL", *names]])


def stream_state(primary, replica):
    """These streams would disconnect a Valkey replica, so they are not in DAMAGE."""
    def deliver(key, time_ms, count):
        return ["XCLAIM", key, "g", "c", 0, "1-1", "TIME", time_ms, "RETRYCOUNT", count, "FORCE"]

    keys = ["count", "time", "record", "settings"]
    run_all(primary, [command for key in keys for command in (
        ["XADD", key, "1-1", "f", "v"], ["XGROUP", "CREATE", key, "g", 0], deliver(key, 5, 1), ["XCFGSET", key, "IDMP-DURATION", 86400],
        ["XADD", key, "IDMP", "p", "i", "*", "f", "v"])])
    await_replicas(primary, 2)
    last = primary.call("XREVRANGE", "record", "+", "-", "COUNT", 1)[0][0]
    commands = deliver("count", 5, 2), deliver("time", 6, 1), ["XIDMPRECORD", "record", "p", "j", last], ["XCFGSET", "settings", "IDMP-MAXSIZE", 7]
    findings = inflict(replica, [(0, key.encode(), "value", [command]) for key, command in zip(keys, commands)])
    now = scrub(primary, "REPAIR")
    expect("the state of streams", (now["result"], now["findings"]), (b"repaired", sorted(findings)))


def extra_keys_only(primary, first, second):
    """In a large slot only the count shows an extra key. A name that cannot be listed shows in its slot's digest."""
    name = b"{long}" + b"n" * 2**20
    run_all(primary, [["SET", name, "v"], ["CONFIG", "SET", "proto-max-bulk-len", 2**20]])
    await_replicas(primary, 2)
    findings = inflict(first, [DAMAGE[6]])
    damage(second, [["SET", name, "w"]])
    now = scrub(primary, "REPAIR")
    run_all(primary, [["CONFIG", "SET", "proto-max-bulk-len", 2**29]])
    expect("findings", (now["findings"], now["keys-omitted"], verdicts(now)),
           (findings, 1, {first.host: ("repaired", ""), second.host: ("diverged", "")}))
    run_all(second, [["CONFIG", "SET", "replica-read-only", "no"]])
    now = scrub(primary)
    expect("a skipped replica keeps its alarm", (verdicts(now)[second.host], alarm(primary)), (("skipped", "writable"), 1))
    run_all(second, [["CONFIG", "SET", "replica-read-only", "yes"]])
    run_all(primary, [["DEL", name], ["CONFIG", "SET", "scrub-interval", 1]])
    within(PATIENCE_S, "a scheduled round ends the alarm", lambda: alarm(primary) == 0)
    run_all(primary, [["CONFIG", "SET", "scrub-interval", 0]])
    primary.call("SCRUB", "CANCEL")


def restart_from_aof(primary, replica):
    """The replica's AOF has all marks and repairs so far."""
    digest = primary.call("DEBUG", "DIGEST")
    await_replicas(primary, 2)
    replica.stop()
    replica.start()
    within(PATIENCE_S, "the data from the AOF", lambda: replica.call("DEBUG", "DIGEST") == digest)
    run_all(primary, [["SWAPDB", 0, 3]])  # the full resync lays the databases out differently
    follow(replica, primary)
    await_replicas(primary, 2)
    findings = inflict(replica, [(3, *row[1:]) for row in DAMAGE[:8]])
    expect("findings in a swapped database", scrub(primary, "REPAIR")["findings"], sorted(findings))


def interruptions(primary, first, second):
    with stalled_round(primary, second):
        expect("a second round", primary.call("SCRUB", "START"), Error(b"ERR A scrub is already running"))
        run_all(primary, [["SCRUB", "CANCEL"]])
        expect("cancelled", (status(primary)["result"], verdicts(status(primary))[first.host]), (b"cancelled", ("incomplete", "")))
        start(primary)
        run_all(primary, [["FLUSHALL"]])
    expect_clean("after a cancellation and a flush", finish(primary), [first, second])

    with stalled_round(primary, second):
        rows = [dict(word.split("=", 1) for word in line.split()) for line in primary.call("CLIENT", "LIST").decode().splitlines()]
        run_all(primary, [["CLIENT", "KILL", "ID", row["id"]] for row in rows if row["addr"].startswith(second.host + ":")])
        now = finish(primary)
    expect("a lost replica", (now["result"], verdicts(now)), (b"clean", {first.host: ("clean", ""), second.host: ("skipped", "disconnected")}))
    await_replicas(primary, 2)


def role_change(primary, first, second):
    with stalled_round(primary, second, "REPAIR"):
        run_all(first, [["REPLICAOF", "NO", "ONE"]])
        follow(primary, first)
        now = finish(primary)
    expect("a demoted primary", (now["result"], now["findings"], alarm(primary)), (b"aborted", [], 0))
    await_replicas(first, 1)
    expect_clean("a chain", scrub(first), [primary])
    run_all(first, [["CONFIG", "SET", "shutdown-timeout", 0]])
    with stalled_round(first, primary):
        first.stop()  # during a round
    first.start()


class AllCommands(Load):
    """Unlike Load, includes rare flushes and the commands that Redis replicates inexactly. The keys change often, so that
    a difference lasts until a scrub sees it."""
    keys, rng = list(generate.KEYS), random.Random(SEED)

    def command(self, generator):
        if self.rng.random() < 0.003:
            prefix = self.rng.choice(PREFIXES).encode()
            generate.KEYS[:] = [prefix + key for key in self.keys]
        while True:
            words = generator.command()
            name = words[0].upper() if words else b"QUIT"
            if name not in NOT_LOAD or (name.startswith(b"FLUSH") and self.rng.random() < 0.02):
                return words


@contextlib.contextmanager
def random_writes(primary):
    def documented(client):
        writes = DocumentedWrites(client, random.Random(SEED), ("flushall", "flushdb"), PREFIXES)
        return lambda: writes.run(30)

    def group_reads(client):
        """XREADGROUP does not block in a transaction."""
        generator = generate.Generator(random.Random(SEED))

        def step():
            commands = [generator.command() for _ in range(200)]
            client.pipeline([["MULTI"], *(words for words in commands if words and words[0][:1] in b"Xx"), ["EXEC"]])
        return step

    with AllCommands((primary.host, primary.port, PATIENCE_S), SEED) as load, background(primary, documented), background(primary, group_reads):
        within(PATIENCE_S, "the load runs", lambda: load.written > 0)
        yield load


def print_findings(now, nodes):
    for _, database, key, _ in now["findings"]:
        for node in nodes:
            print(node, key, node.pipeline([["SELECT", database], ["DUMP", key], ["PEXPIRETIME", key], ["SELECT", 0]]))


def random_commands(primary, replicas):
    with random_writes(primary) as load:
        for _ in range(RANDOM_ROUNDS):
            now = scrub(primary)
            print_findings(now, [primary, *replicas])
            expect_clean("random commands, seed %d" % SEED, now, replicas)
    print("%d rounds during %d random commands" % (RANDOM_ROUNDS, load.written))


def expiring(client):
    """Writes keys and hash fields that expire within a round, and serves the clients of blocking()."""
    rng = random.Random(SEED)

    def commands():
        number, field, ms = rng.randrange(20), rng.randrange(300), rng.choice((1, 5, 50, 500))
        fields, stream = "fields:%d" % number, "events:%d" % (number % 2)
        return rng.choice((
            [["SET", "brief:%d" % field, "x" * rng.choice((1, 5000)), "PX", ms]], [["INCRBYFLOAT", "brief:%d" % field, 0.1]],
            [["HINCRBYFLOAT", fields, field, 0.1], ["HPEXPIRE", fields, ms, "FIELDS", 1, field]],
            [["HSETEX", fields, "FNX", "PX", ms, "FIELDS", 1, field, 1]], [["HGETEX", fields, "PERSIST", "FIELDS", 1, field]],
            [["COPY", fields, "copy:%d" % number, "REPLACE"], ["PEXPIRE", fields, 10 * ms]],
            [["RPUSH", "queue", field], ["ZADD", "ranks", rng.random(), field]],
            [["XGROUP", "CREATE", stream, "g", "$", "MKSTREAM"], ["XADD", stream, "MAXLEN", "~", 20, "*", "f", field]],
            [["XAUTOCLAIM", stream, "g", "claimer%d" % number, ms, 0, "COUNT", 3]]))

    return lambda: client.pipeline([words for _ in range(5) for words in commands()])


def blocking(client):
    rng = random.Random(SEED)

    def step():
        read = ["XREADGROUP", "GROUP", "g", rng.randrange(50), "BLOCK", 5, *rng.choice(([], ["NOACK"], ["CLAIM", 20]))]
        client.call(*rng.choice((["BLMOVE", "queue", "taken", "LEFT", "RIGHT", 0.005], ["BLMPOP", 0.005, 2, "queue", "taken", "LEFT", "COUNT", 99],
                                 ["BZMPOP", 0.005, 1, "ranks", "MIN", "COUNT", 99], [*read, "STREAMS", "events:0", "events:1", ">", ">"])))
    return step


def disturb(rng, primary, first, second):
    """Returns the name of the disturbance. The first replica always stays connected."""
    used = int(info(primary, "memory")["used_memory_dataset"])
    name, node, commands = rng.choice((
        ("eviction", primary, [["CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxmemory", max(used, 1)]]),
        ("partial resync", second, [["CLIENT", "KILL", "TYPE", "master"]]),
        ("full resync", second, [["REPLICAOF", "NO", "ONE"], ["REPLICAOF", primary.host, primary.port]]),
        ("snapshot", primary, [["BGSAVE"]]), ("rewrite", first, [["BGREWRITEAOF"]]),
        ("pause", rng.choice((primary, first)), [["CLIENT", "PAUSE", 20, "WRITE"]])))
    node.pipeline(commands)
    return name


def harsh_commands(primary, first, second):
    """Adds expiry, blocked clients, readers on a replica, and disturbances in the middle of rounds."""
    rng, counts, end = random.Random(SEED), collections.Counter(), time.monotonic() + RANDOM_SECONDS
    with random_writes(primary) as load, background(primary, expiring), background(primary, blocking), \
            Load((first.host, first.port, PATIENCE_S), SEED, clients=1):
        while time.monotonic() < end:
            start(primary, *rng.choice(([], ["REPAIR"])))
            if rng.random() < 0.2:
                counts[disturb(rng, primary, first, second)] += 1
            now = finish(primary)
            run_all(primary, [["CONFIG", "SET", "maxmemory", 0]])
            print_findings(now, [primary, first, second])
            expect("seed %d" % SEED, (now["result"], now["findings"], verdicts(now)[first.host]), (b"clean", [], ("clean", "")))
            counts.update({"rounds": 1, "keys compared": now["keys-compared"],
                           "rounds with both replicas": verdicts(now).get(second.host) == ("clean", "")})
    stats = info(primary, "stats")
    counts.update({"random commands": load.written, **{name: int(stats[name]) for name in ("expired_keys", "evicted_keys")}})
    print("seed %d: %s" % (SEED, ", ".join("%s %d" % pair for pair in sorted(counts.items()))))
    await_replicas(primary, 2)


def rebuild(primary, emptied, sound):
    """Repairs every key that the random commands have left. Both replicas must accept each of those values."""
    await_replicas(primary, 2)
    damage(emptied, [["FLUSHALL"], ["FUNCTION", "FLUSH"]])
    now = scrub(primary, "REPAIR")
    print("%d keys repaired" % now["replicas"][emptied.host]["repaired"])
    expect("the repair of all keys", verdicts(now)[sound.host], ("clean", ""))
    expect_clean("after the repair of all keys", scrub(primary), [emptied, sound])


def standalone_nodes():
    nodes = Ours(1), Ours(2), Ours(3)
    directives = ["lcores 2"], ["lcores 2", "appendonly yes", "appendfsync no"], ["databases 100", *OTHER_ENCODINGS]
    for node, lines in zip(nodes, directives):
        restart_with(node, lines)
    return nodes


def align_hll_encoding(primary, replica):
    """String commands on a HyperLogLog have other results if its encoding differs."""
    run_all(replica, [["CONFIG", "SET", *primary.call("CONFIG", "GET", "hll-sparse-max-bytes")]])


def random_only():
    primary, first, second = standalone_nodes()
    align_hll_encoding(primary, second)
    follow(first, primary)
    follow(second, primary)
    await_replicas(primary, 2)
    harsh_commands(primary, first, second)


def standalone():
    primary, first, second = standalone_nodes()
    refusals(primary, first)
    follow(second, primary)
    find_and_repair(primary, first, second)
    long_names(primary, first, second)
    stream_state(primary, second)
    extra_keys_only(primary, first, second)
    restart_from_aof(primary, first)
    interruptions(primary, first, second)
    align_hll_encoding(primary, second)
    random_commands(primary, [first, second])
    if os.environ.get("SLOTWIRE_LONG"):
        harsh_commands(primary, first, second)
    rebuild(primary, second, first)
    role_change(primary, first, second)


# ---- a cluster ----

def unreplicated(*words):
    """A cluster's replica redirects writes, so tests damage it with a write that the primary does not propagate."""
    return ["EVAL", "redis.set_repl(redis.REPL_NONE) redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))", 1, words[1], words[0], *words[2:]]


def synchronous(primary, replica):
    """The mode refuses every way to damage a replica, so the damage comes first."""
    run_all(primary, [["HSET", "{tag}large", *(word for i in range(20000) for word in (i, i))],
                      ["HPEXPIREAT", "{tag}large", FAR_MS, "FIELDS", 1, 7]])
    rows = [("value", "HDEL", b"{tag}large", 8), ("value", "APPEND", b"{tag}1", "x"), ("extra", "DEL", b"{tag}2"),
            ("missing", "SET", b"{tag}new", "v"), ("ttl", "PEXPIREAT", b"{tag}3", FAR_MS)]
    run_all(primary, [unreplicated(*row[1:]) for row in rows])
    findings = sorted((replica.host, 0, row[2], row[0]) for row in rows)
    sync.switch(primary, True, 1)

    def events():
        return info(primary, "stats")["sync_full"], info(primary, "everything")["sync_replicas_removed"]

    before = events()
    run_all(primary, [["SCRIPT", "LOAD", "return 1"]])
    run_all(replica, [["SCRIPT", "LOAD", "return 2"]])  # the replica's own, which is no difference
    with churn(primary, ["{tag}"]):
        now = scrub(primary)
        expect("findings with synchronous replication", (now["result"], now["findings"]), (b"diverged", findings))
        sync.await_status(replica, state="in-sync")  # the manual warns of this
        now = scrub(primary, "REPAIR")
        expect("the repair with synchronous replication", (now["result"], now["findings"]), (b"repaired", findings))
        expect_clean("after that repair", scrub(primary), [replica])
    expect("full resyncs and removals from the in-sync set", events(), before)


def cluster():
    nodes = source, target, source_replica, target_replica, witness = [Ours(number) for number in range(1, 6)]
    run_all(witness, [["CLUSTER", "ADDSLOTS", 16382]])  # synchronous replication needs three primaries
    run_all(source, [["CLUSTER", "ADDSLOTSRANGE", 0, 16381], *(["CLUSTER", "MEET", n.host, n.port] for n in nodes[1:])])
    run_all(target, [["CLUSTER", "ADDSLOTS", 16383]])
    all_ok(nodes, PATIENCE_S)
    shards = (source, source_replica), (target, target_replica)
    for primary, replica in shards:
        run_all(replica, [["CLUSTER", "REPLICATE", primary.id()]])
        await_link(replica)
        await_replicas(primary, 1)
    fill_strings(source, "{tag}", TAGGED)
    run_all(source, [["SELECT", 5], ["SET", "{tag}other", "v"], ["SELECT", 0]])

    def migrate():
        run_all(source, [["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", key_slot(b"{tag}"), key_slot(b"{tag}"), "NODE", target.id()]])

    with churn(source, ["{tag}"]):
        start(source, "REPAIR")
        migrate()
        job, moved = Attempts(source, target, migrate), False
        while not moved:
            moved = job.state() in (b"success", b"failed", b"cancelled")
            start(target, "REPAIR")
            for primary, replica in shards:
                expect_clean("during a slot migration", finish(primary), [replica])
            start(source, "REPAIR")
        job.await_state(b"success")
        finish(source)

    await_replicas(target, 1)
    run_all(target, [["SELECT", 5], unreplicated("APPEND", "{tag}other", "x"), ["SELECT", 0]])
    now = scrub(target, "REPAIR")
    expect("the repair", (now["result"], now["findings"]), (b"repaired", [(target_replica.host, 5, b"{tag}other", "value")]))
    start(target)
    promote(target_replica)
    now = finish(target)
    expect("a failover", (now["result"] in (b"clean", b"aborted"), now["findings"]), (True, []))
    await_replicas(target_replica, 1)
    expect_clean("after the failover", scrub(target_replica), [target])
    synchronous(target_replica, target)


# ---- Redis and Valkey ----

def peers():
    """Node 3 follows the Redis replica, and so answers marks to a primary that does not know them."""
    primary, replica, chained = Ours(1), Ours(2), Ours(3)
    follow(replica, primary)
    with contextlib.ExitStack() as stack:
        servers = [stack.enter_context(Stock(STOCK_IP, 7600 + i, "--replicaof", primary.host, "6379", "--appendonly", "yes",
                                             "--repl-diskless-sync-delay", "0", program=program))
                   for i, program in enumerate(("redis-8.8-server", "valkey-9.1-server"))]
        await_replicas(primary, 3)
        follow(chained, servers[0])
        fill(primary)
        await_replicas(primary, 3)

        def syncs():
            return [info(client, "stats")[name] for client in (primary, servers[0].client) for name in ("sync_full", "sync_partial_ok")]

        before, findings = syncs(), inflict(replica, DAMAGE)
        now = scrub(primary, "REPAIR")
        expect("the repair", (now["result"], now["findings"]), (b"repaired", sorted(findings)))
        expect("skipped replicas", sorted(r["skip-reason"] for r in now["replica-list"]), [b"", b"unsupported", b"unsupported"])
        # Comparing the contents of all keys would take long.
        run_all(primary, [["DEL", *("%s%d" % (prefix, i) for i in range(10, 20000))] for prefix in ("key:", "{tag}")])
        for client in [server.client for server in servers] + [chained]:
            expect_equal("after the marks and repairs", primary, client, seconds=PATIENCE_S)
        expect("resyncs", syncs(), before)
        for server in servers:
            if "CRITICAL" in server.log() or "generated a reply" in server.log():
                raise Failed("%s has logged an error" % server.program)
        run_all(replica, [["REPLICAOF", "NO", "ONE"]])
        await_replicas(primary, 2)
        now = scrub(primary)
        expect("no replica takes part", (now["result"], now["abort-reason"]), (b"aborted", b"no replica is left to compare"))


if __name__ == "__main__":
    end_with({"standalone": standalone, "cluster": cluster, "peers": peers, "random": random_only}[sys.argv[1]])
