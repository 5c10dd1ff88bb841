"""JSON documents and Bloom filters in the features that handle keys of any type."""
import contextlib
import itertools
import json
import random
import threading
import time

from tests.lib.cluster import Ours, all_ok, await_link, expect, key_slot, ok, within
from tests.lib.cluster_cli import run
from tests.lib.resp import Client, Error
from tests.lib.scrubbing import await_replicas, run_all, scrub
from tests.lib.sites import SYNC, is_primary, run_cases, site
from tests.lib.size import test_size
from tests.lib.slot_jobs import Attempts
from tests.lib.standby import await_equal, clusters, data_of, link_down
from tests.lib.stock import info

SIZES = 100, 3000, 20000, 200000  # in bytes; each is stored or sent in another way
SLOT = key_slot(b"t")
numbers = itertools.count()


class Json:
    name, category, event = b"ReJSON-RL", "json", b"json.arrappend"

    @staticmethod
    def create(key, size):
        return "JSON.SET", key, "$", json.dumps({"added": [], "rows": [{"id": "%090d" % i} for i in range(size // 100)]})

    @staticmethod
    def add(key, number):
        return "JSON.ARRAPPEND", key, "$.added", number

    @staticmethod
    def has(node, key, added):
        return node.call("JSON.GET", key, ".added") == json.dumps(added, separators=(",", ":")).encode()


class Bloom:
    name, category, event = b"MBbloom--", "bloom", b"bf.add"

    @staticmethod
    def create(key, size):
        return "BF.RESERVE", key, 1e-9, size // 5

    @staticmethod
    def add(key, number):
        return "BF.ADD", key, number

    @staticmethod
    def has(node, key, added):
        """An item that was a false positive when it was added is not counted."""
        count, found = node.pipeline([("BF.CARD", key), ("BF.MEXISTS", key, "x", *added)])
        return 0.95 * len(added) <= count <= len(added) and found == [0] + [1] * len(added)


KINDS = Json, Bloom
KEYS = {b"{t}%s:%d" % (kind.name, size): (kind, size) for kind in KINDS for size in SIZES}


class Data:
    """The keys of KEYS, and the numbers that have been added to each of them."""

    def __init__(self, node):
        self.added = []
        run_all(node, [c for key, (kind, size) in KEYS.items() for c in (kind.create(key, size), ("EXPIRE", key, 10**6))])
        self.write(node)

    def write(self, node):
        number = next(numbers)
        replies = node.pipeline([["MULTI"], *(kind.add(key, number) for key, (kind, _) in KEYS.items()), ["EXEC"]])
        if not any(isinstance(reply, Error) and reply.startswith(b"MOVED") for reply in replies):
            self.added.append(number)

    @contextlib.contextmanager
    def changing(self, node):
        def write():
            while not done:
                self.write(client)
                time.sleep(0.005)

        done, client, thread = False, Ours(node.number), threading.Thread(target=write)
        thread.start()
        try:
            yield
        finally:
            done = True
            thread.join()

    def check(self, node):
        node.call("READONLY")
        for key, (kind, _) in KEYS.items():
            expect("%r on %r" % (key, node), (kind.has(node, key, self.added), node.call("TTL", key) > 0), (True, True))


def single(*directives):
    return clusters((1, 0, *directives))[0].nodes[0]


def generic_commands():
    node = single("lcores 2")
    data = Data(node)
    for key, (kind, size) in KEYS.items():
        expect("the names", node.pipeline([("TYPE", key), ("OBJECT", "ENCODING", key)]), [kind.name, b"raw"])
        expect("SCAN", sorted(node.call("SCAN", 0, "TYPE", kind.name, "COUNT", 10**5)[1]),
               sorted(k for k in KEYS if kind.name in k))
        expect("MEMORY USAGE of %r" % key, size <= node.call("MEMORY", "USAGE", key) < 1.5 * size + 300, True)
        for command in "GET", "HGETALL", "LLEN", "SORT", "PFCOUNT":
            expect(command, node.call(command, key)[:9], b"WRONGTYPE")
        for copy in ("COPY", key, "{t}c"), ("RESTORE", "{t}c", 0, node.call("DUMP", key)):
            run_all(node, [copy, ("RENAME", "{t}c", "{t}d"), ("PEXPIRE", "{t}d", 500), kind.add("{t}d", -1)])
            expect(copy[0], kind.has(node, "{t}d", data.added + [-1]), True)
            within(10, "the copy expires", lambda: node.call("DBSIZE") == len(KEYS))
    data.check(node)


def observers():
    node = single("notify-keyspace-events Kd")
    data = Data(node)
    for key, (kind, _) in KEYS.items():
        subscriber, tracker, watcher = (Client(node.host) for _ in range(3))
        subscriber.call("SUBSCRIBE", b"__keyspace@0__:" + key)
        run_all(tracker, [("HELLO", 3), ("CLIENT", "TRACKING", "ON")])
        expect("the tracked read", kind.has(tracker, key, data.added), True)
        ok(watcher, "WATCH", key)
        data.write(node)
        expect("the event", subscriber.read()[2], kind.event)
        expect("the invalidation", tracker.read(), [b"invalidate", [key]])
        expect("EXEC", watcher.pipeline([["MULTI"], ["EXEC"]])[1], None)


def permissions():
    node = single()
    for rules, allowed in (("-@all +@json", [Json]), ("+@all -@json", [Bloom]), ("-@all +@bloom", [Bloom]),
                           ("-@all +@read", []), ("-@all +@write", KINDS), ("+@all -@write", []), ("-@all +@hash", []),
                           ("-@all +@read +@write -@dangerous", KINDS)):
        ok(node, "ACL", "SETUSER", "u", "~*", *rules.split())
        expect(rules, [k for k in KINDS if node.call("ACL", "DRYRUN", "u", *k.add("k", 1)) == b"OK"], list(allowed))
        expect("the printed rules", node.call("ACL", "GETUSER", "u")[5], rules.encode())


def memory_limit():
    node = single("maxmemory 2mb")
    for kind in KINDS:
        run_all(node, [["FLUSHALL"], ("CONFIG", "SET", "maxmemory-policy", "noeviction")])
        replies = [node.call(*kind.create(i, 100000)) for i in range(30)]
        expect("keys that fit", (12 < replies.count(b"OK") < 23, replies[-1][:3]), (True, b"OOM"))
        expect("a write and a read", (node.call(*kind.add(0, 1))[:3], kind.has(node, 0, [])), (b"OOM", True))
        ok(node, "CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        run_all(node, [kind.create(i, 100000) for i in range(30, 60)])
        expect("keys after eviction", 12 < node.call("DBSIZE") < 23, True)


def await_aof(node):
    def is_idle():
        state = info(node, "persistence")
        return state["aof_rewrite_in_progress"] == state["aof_rewrite_scheduled"] == "0"

    within(30, "the AOF is written", is_idle)


def persistence():
    node = single("appendonly yes", "appendfsync always", "lcores 2")
    data = Data(node)
    for command in ["PING"], ["BGREWRITEAOF"], ["DEBUG", "RELOAD"]:
        with data.changing(node) if command[0] != "DEBUG" else contextlib.nullcontext():
            run_all(node, [command])
            await_aof(node)
        data.check(node)
        before = data_of(node)
        node.kill()
        node.start()
        all_ok([node])
        expect("the data after %s and a restart" % command[-1], data_of(node), before)


def resync_and_scrub():
    primary, replica = clusters((1, 1, "repl-diskless-sync-delay 0", "scrub-cpu-percent 100", "lcores 2"))[0].nodes
    data = Data(primary)
    for by_slot in "yes", "no":
        ok(primary, "CONFIG", "SET", "repl-sync-by-slot", by_slot)
        replica.kill()
        replica.file("dump.rdb").unlink(missing_ok=True)
        resyncs = int(info(primary, "stats")["sync_full"])
        with data.changing(primary):
            replica.start()
            await_link(replica)
        await_replicas(primary, 1)
        expect("full resyncs", int(info(primary, "stats")["sync_full"]), resyncs + 1)
        all_ok([primary, replica])
        data.check(replica)
        expect("the replica's data", data_of(replica), data_of(primary))
    ok(replica, "CONFIG", "SET", "bf-initial-size", 7, "bf-error-rate", 0.2, "json-max-document-size", 1)
    run_all(primary, [Bloom.add("defaults", 1), Json.create("limit", 100)])
    expect("the first scrub", scrub(primary)["result"], b"clean")
    unreplicated = "redis.set_repl(redis.REPL_NONE) return redis.call(unpack(ARGV))"
    run_all(primary, [("EVAL", unreplicated, 1, key, *kind.add(key, -1)) for key, (kind, _) in KEYS.items()])
    data.added.append(-1)
    now = scrub(primary, "REPAIR")
    expect("the repair", (now["result"], [finding[2] for finding in now["findings"]]), (b"repaired", sorted(KEYS)))
    data.check(replica)


def slot_migrate(source, target):
    def start():
        ok(source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", target.id())

    start()
    Attempts(source, target, start).await_state(b"success")


def migration():
    cluster, other = clusters((2, 1), (1, 0))
    target, source, replica, _ = cluster.nodes
    data = Data(source)
    with data.changing(source):
        slot_migrate(source, target)
    data.check(target)
    await_replicas(target, 1)
    within(30, "the target's replica is equal", lambda: replica.call("DEBUG", "DIGEST") == target.call("DEBUG", "DIGEST"))
    ok(target, "MIGRATE", other.nodes[0].host, 6379, "", 0, 10000, "KEYS", *KEYS)
    data.check(other.nodes[0])


def synchronous_failover():
    primary, replica, _ = site(*SYNC)
    data = Data(primary)
    primary.kill()
    within(30, "the replica serves", lambda: is_primary(replica) and replica.call("SET", "k", 1) == b"OK")
    data.check(replica)


def backup_and_restore():
    source, target = clusters((2, 0), (3, 0))
    data = Data(source.owner(SLOT))
    run("backup", source.nodes[0], "/types")
    run("restore", target.nodes[0], "/types")
    data.check(target.owner(SLOT))
    await_equal(source, target)


def standby_site():
    active, standby = clusters((2, 0), (1, 1))
    node = active.owner(SLOT)
    data = Data(node)
    with data.changing(node):
        standby.follow(active)
        within(30, "the keys are copied", lambda: standby.nodes[0].call("DBSIZE") == len(KEYS))
    await_equal(active, standby)
    with link_down(active, standby):
        data.write(node)
        active.load(kind.create("new" + kind.category, 20000) for kind in KINDS)
        time.sleep(5)
    await_equal(active, standby)
    data.check(standby.nodes[0])


def document_above_the_bulk_limit():
    def check(what, node):
        within(60, what, lambda: node.pipeline([["READONLY"], ("DEBUG", "DIGEST-VALUE", "t")])[1] == digest)

    active, standby = clusters((2, 1), (1, 0), directives=("proto-max-bulk-len 1mb", "client-query-buffer-limit 1mb",
                                                          "repl-diskless-sync-delay 0", "repl-sync-by-slot yes"))
    target, source, replica, _ = active.nodes
    ok(source, "JSON.SET", "t", "$", "[]")
    for i in range(test_size(6, 60)):
        expect("the length", source.call("JSON.ARRAPPEND", "t", ".", '"%s"' % random.Random(i).randbytes(1 << 18).hex()), i + 1)
    digest = source.call("DEBUG", "DIGEST-VALUE", "t")
    slot_migrate(source, target)
    check("the target has the document", target)
    check("its replica has it", replica)
    replica.kill()
    replica.file("dump.rdb").unlink(missing_ok=True)
    replica.start()
    await_link(replica)
    check("the replica has it after a resync", replica)
    standby.follow(active)
    check("the standby has it", standby.nodes[0])
    ok(target, "CONFIG", "SET", "appendonly", "yes")
    await_aof(target)
    ok(target, "DEBUG", "LOADAOF")
    check("the AOF has it", target)


run_cases(document_above_the_bulk_limit, generic_commands, observers, permissions, memory_limit, persistence,
          resync_and_scrub, migration, synchronous_failover, backup_and_restore, standby_site)
