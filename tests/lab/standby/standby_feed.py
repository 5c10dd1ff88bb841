"""The data path of a standby cluster, in a simulated lab."""
import contextlib
import random
import time

from tests.lib.cluster import Failed, Node, all_agree, await_link, expect, key_slot, ok, promote, within
from tests.lib.cluster_cli import run
from tests.lib.resp import Closed, Error
from tests.lib.sites import is_primary, run_cases
from tests.lib.standby import Cluster, await_equal, await_site, clusters, link_delay, link_down, site_status
from tests.lib.standby_traffic import TAGS, traffic
from tests.lib.stock import info

AOF = "appendonly yes", "appendfsync always"
LIBRARY = "#!lua name=%s\nredis.register_function{function_name='%s', callback=function() return 7 end, flags={'no-writes'}}"


def settle(active, standby):
    """Waits until every slot of the standby has all writes so far."""
    now_ms = time.time() * 1000
    within(40, "all slots are current", lambda: standby.total("site_slots_following") == 16384 and all(
        int(info(node, "site")["site_data_time_ms"]) > now_ms for node in standby.primaries()))
    await_equal(active, standby, 5)


def following(*shapes, directives=(), keys=300):
    active, *standbys = clusters(*shapes, directives=("lcores 2", *directives))
    active.fill(keys)
    for standby in standbys:
        standby.follow(active)
        settle(active, standby)
    return active, *standbys


def reconciled(node):
    return int(site_status(node)["site_reconciled_slots"])


def await_error(node, text):
    within(30, "%r reports %r" % (node, text), lambda: text in info(node, "site")["site_error"])


def in_database(cluster, database, *command):
    reply = cluster.owner(command[1]).pipeline([("SELECT", database), command, ("SELECT", 0)])[1]
    if isinstance(reply, Error):
        raise Failed("%r: %r" % (command, reply))


def large_values(active, prefix):
    numbers = range(3000)
    active.load([("SET", prefix + "string", "abc" * 200000), ("RPUSH", prefix + "list", *numbers),
                 ("SADD", prefix + "set", *numbers), ("ZADD", prefix + "zset", *numbers), ("HSET", prefix + "hash", *numbers),
                 ("HEXPIRE", prefix + "hash", 9999, "FIELDS", 1, 2), ("EXPIRE", prefix + "list", 9999),
                 ("PFADD", prefix + "hll", *numbers), ("PFCOUNT", prefix + "hll"),
                 ("JSON.SET", prefix + "json", "$", str([[n, n] for n in range(9000)])),
                 ("JSON.NUMINCRBY", prefix + "json", "$[7][1]", 2), ("BF.RESERVE", prefix + "bloom", 0.001, 200000),
                 ("BF.MADD", prefix + "bloom", *numbers),
                 *(("XADD", prefix + "stream", "*", "field", "x" * 100) for _ in range(300))])


def overrun(active, standby):
    """Makes the positions useless. The link must be down."""
    for node in active.primaries():
        node.call("CONFIG", "SET", "repl-backlog-size", "16kb")
        node.call("CLIENT", "KILL", "TYPE", "normal")
    for node in standby.primaries():
        node.call("CLIENT", "KILL", "TYPE", "master")
    active.load(command for tag in TAGS for command in (("SET", tag, "x" * 50000), ("DEL", tag)))


def values():
    """Every kind of data arrives, in the first copy and as a change, at two standbys."""
    active, standby, second = clusters((3, 0), (2, 1), (1, 0, "site-compression no", "lcores 1"),
                                       directives=("cluster-databases 8", "lcores 2"))
    for prefix in "{t1}before", "after":
        active.fill(500, prefix)
        large_values(active, prefix)
        in_database(active, 5, "RPUSH", prefix, 1)
        in_database(active, 5, "COPY", prefix, prefix, "DB", 6)
        active.each("FUNCTION", "LOAD", LIBRARY % (prefix[-5:], prefix[-5:]))
        active.call("EVAL", "for i = 1, 3000 do redis.call('INCR', KEYS[1] .. i % 600) end", 1, "{t2}", key="{t2}")
        with traffic(active, standby):
            for cluster in (standby, second) * (prefix != "after"):
                cluster.follow(active)
            time.sleep(2)
        for cluster in standby, second:
            settle(active, cluster)
            expect("the function", set(cluster.each("FCALL_RO", prefix[-5:], 0).values()), {7})
    expect("each slot was copied once", standby.total("site_reconciled_slots"), 16384)


def libraries():
    """A standby node has the libraries of all its source shards, and is not current while they conflict."""
    active, standby = following((2, 0), (1, 1))
    one, two = active.nodes

    def await_libraries(cluster, *names):
        within(30, "the libraries are %r" % (names,), lambda: all(
            sorted(library[1].decode() for library in reply) == list(names) for reply in cluster.each("FUNCTION", "LIST").values()))

    active.each("FUNCTION", "LOAD", LIBRARY % ("both", "both"))
    two.call("FUNCTION", "LOAD", LIBRARY % ("second", "second"))
    ok(one, "FUNCTION", "FLUSH")
    settle(active, standby)
    await_libraries(standby, "both", "second")
    for name, function in ("second", "other"), ("other", "second"):
        one.call("FUNCTION", "LOAD", LIBRARY % (name, function))
        await_error(standby.nodes[0], "libraries")
        await_site(standby, "current", 0)
        active.fill(20, name)
        settle(active, standby)
        ok(one, "FUNCTION", "DELETE", name)
        await_site(standby, "current", 1)
        within(30, "the function works", lambda: set(standby.each("FCALL_RO", "second", 0).values()) == {7})
    expect("reconciled slots", standby.total("site_reconciled_slots"), 16384)
    with link_down(Cluster([two]), standby):
        promote(standby.nodes[1])
        one.call("FUNCTION", "LOAD", LIBRARY % ("first", "first"))
        ok(two, "FUNCTION", "DELETE", "both")
        await_libraries(standby, "both", "first", "second")
    await_libraries(standby, "first", "second")
    run("switchover", standby.nodes[0], "--yes")
    await_libraries(active, "first", "second")


def failovers():
    """No failover at either site causes a reconciliation, which would hide a write that was applied twice."""
    active, standby = following((3, 1), (1, 1))
    link_delay(active, standby, 10)
    with traffic(active, standby):
        promote(standby.nodes[1])
        time.sleep(1)
        promote(active.nodes[3])
        active.nodes[1].kill()
        within(30, "the election", lambda: is_primary(active.nodes[4]))
        active.nodes[1].start()
        await_link(standby.nodes[0])
        time.sleep(2)
        expect("reconciled slots", reconciled(standby.nodes[1]), 0)
        standby.nodes[1].kill()
        promote(standby.nodes[0], "TAKEOVER")
        standby.nodes[1].start()
    settle(active, standby)
    expect("reconciled slots", reconciled(standby.nodes[0]), 16384)


def restarts():
    """The position matches the data in an AOF that a power cut has truncated, and in an RDB file."""
    active, standby = following((1, 0), (2, 0))
    with_aof, with_rdb = standby.nodes
    ok(with_aof, "CONFIG", "SET", "appendonly", "yes")
    with_aof.append("slotwire.conf", "appendonly yes")
    with traffic(active, standby):
        for _ in range(2):
            active.load(("SET", tag + "ttl", 1, "PX", 700) for tag in TAGS)
            time.sleep(0.2)
            ok(with_rdb, "SAVE")
            active.load(("PERSIST", tag + "ttl") for tag in TAGS)
            time.sleep(1.5)
            with_aof.lab("power_cut")
            with_rdb.kill()
            for node in standby.nodes:
                node.start()
            within(30, "the feeds resume", lambda: standby.total("site_link_up") == 2)
    settle(active, standby)
    expect("reconciled slots", standby.total("site_reconciled_slots"), 0)


def differences():
    """A reconciliation transfers only the keys that differ, also among large ones and in other databases."""
    active, standby = following((2, 0), (1, 1), directives=["cluster-databases 8"], keys=2000)
    large_values(active, "same")
    large_values(active, "other")
    in_database(active, 5, "SET", "moves", 1)
    settle(active, standby)
    before = standby.total("site_keys_copied")
    with link_down(active, standby):
        overrun(active, standby)
        active.load([("DEL", "key:1"), ("SET", "key:2", "type"), ("EXPIRE", "key:3", 9999), ("SET", "new", 1),
                     ("DEL", "otherzset"), ("LSET", "otherlist", 1500, "x")])
        in_database(active, 5, "MOVE", "moves", 6)
    settle(active, standby)
    expect("reconciled slots", standby.total("site_reconciled_slots"), 2 * 16384)
    copied = standby.total("site_keys_copied") - before
    expect("%d commands are few" % copied, 5 <= copied < 40, True)


def similar_databases():
    """Keys of one name with similar values are not mistaken for each other in a reconciliation."""
    active, standby = following((1, 0), (1, 0), directives=["cluster-databases 4"], keys=0)
    for databases, value in ((1, 2), lambda n: 100 + n % 10), ((0, 3), lambda n: 100 + n // 10):
        with link_down(active, standby):
            overrun(active, standby)
            for database in databases:
                active.nodes[0].pipeline([("SELECT", database), *(("SET", n, value(n)) for n in range(100)), ("SELECT", 0)])
        settle(active, standby)
    expect("copied keys", standby.total("site_keys_copied"), 400)


def interrupted_copy():
    """A replica that is promoted during a slow reconciliation continues it, under writes to the same keys."""
    active, standby = following((1, 0), (1, 1, "site-copy-rate 300kb"))
    with traffic(active, standby):
        with link_down(active, standby):
            overrun(active, standby)
            active.load(("SET", "%s%d" % (tag, n), "x" * 1000) for tag in TAGS for n in range(50))
            large_values(active, TAGS[0] + "large")
        active.configure("repl-backlog-size", "16mb")
        start = time.monotonic()
        within(40, "a part is reconciled", lambda: reconciled(standby.nodes[0]) > 16384 + 4000)
        standby.nodes[0].kill()
        promote(standby.nodes[1], "TAKEOVER")
        standby.nodes[0].start()
        within(40, "a slot is hidden", lambda: any(
            str(standby.nodes[1].call("GET", tag)).count("TRYAGAIN") for tag in TAGS))
        time.sleep(3)
    settle(active, standby)
    expect("the rate was limited", time.monotonic() - start > 5, True)
    expect("only the rest was reconciled", 0 < reconciled(standby.nodes[1]) < 13000, True)


# K is a key of the command's own type, and N a small number.
CHANGES = {"s": ["APPEND K N", "MSET K N K N", "SETRANGE K 40000 N", "SET K N PX 30", "BITOP XOR K K K"],
           "l": ["RPUSH K N N N", "LMOVE K K LEFT RIGHT", "LPUSH K " + "x" * 9000, "SORT K ALPHA LIMIT 0 5 STORE K"],
           "e": ["SADD K N N N", "SPOP K", "SMOVE K K N", "SUNIONSTORE K K K"],
           "h": ["HINCRBY K N N", "HINCRBYFLOAT K N 0.1", "HPEXPIRE K N FIELDS 1 N", "HEXPIRE K 999 FIELDS 1 N"],
           "x": ["XADD K * f N", "XGROUP CREATE K g 0", "XREADGROUP GROUP g N STREAMS K >", "XTRIM K MAXLEN N"],
           "p": ["PFADD K N", "PFCOUNT K", "PFMERGE K K"], "b": ["BF.ADD K N"],
           "j": ["JSON.SET K $ [N] NX", "JSON.ARRAPPEND K $ N"]}
ANY_TYPE = ["DEL K K", "RENAME K K", "COPY K K REPLACE", "MOVE K 5", "MOVE K 0", "PEXPIRE K N", "SELECT 5", "SELECT 0"]


def random_change(rng):
    kind, tag = rng.choice(list(CHANGES)), rng.choice(TAGS[:2])
    words = {"K": lambda: "%s%s%d" % (tag, kind, rng.randrange(25)), "N": lambda: rng.randrange(1, 20), "[N]": lambda: "[1]"}
    return [words[word]() if word in words else word
            for word in rng.choice(CHANGES[kind] if rng.random() < 0.8 else ANY_TYPE).split()]


def busy_slots():
    """Two large slots change all the time while they are reconciled slowly."""
    active, standby = following((1, 0), (1, 1, "site-copy-rate 2mb"), directives=["cluster-databases 8"], keys=0)
    writer, rng = Node(active.nodes[0].host), random.Random(active.nodes[0].id())
    for turn in range(2, 5):
        with link_down(active, standby):
            writer.forget()
            overrun(active, standby)
            active.load(("SET", "%s%d" % (tag, n), str(turn) * 1000) for tag in TAGS[:2] for n in range(400))
            writer.pipeline([random_change(rng) for _ in range(1000)])
        end = time.monotonic() + 40
        while reconciled(standby.nodes[0]) < turn * 16384:
            expect("the reconciliation ends", time.monotonic() < end, True)
            writer.pipeline([random_change(rng) for _ in range(20)])
            time.sleep(0.01)
        writer.pipeline([random_change(rng) for _ in range(500)])
        settle(active, standby)
        expect("no command has failed", reconciled(standby.nodes[0]), turn * 16384)


def new_replica():
    """A full resync carries the positions."""
    active, standby = following((1, 0), (1, 1))
    replica = standby.nodes[1]
    with traffic(active, standby):
        replica.kill()
        replica.start()
        await_link(replica)
    with link_down(active, standby):
        active.call("INCR", "counter")
        replica.kill()
        replica.start()
        await_link(replica)
        promote(replica, "TAKEOVER")
    settle(active, standby)
    expect("reconciled slots", reconciled(replica), 0)


def move_by_key(cluster, slot, source, target):
    ok(target, "CLUSTER", "SETSLOT", slot, "IMPORTING", source.id())
    ok(source, "CLUSTER", "SETSLOT", slot, "MIGRATING", target.id())
    while keys := source.call("CLUSTER", "GETKEYSINSLOT", slot, 1):
        expect("MIGRATE", source.call("MIGRATE", target.host, target.port, keys[0], 0, 5000) in (b"OK", b"NOKEY"), True)
        time.sleep(0.05)
    for node in target, source:
        ok(node, "CLUSTER", "SETSLOT", slot, "NODE", target.id())


def move_atomically(cluster, slot, source, target):
    ok(source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot + 2000, "NODE", target.id())
    within(30, "the slots move", lambda: [node for first, last, node in cluster.ranges() if first <= slot <= last] == [target])


def migrations():
    """Slots move away and back at both sites. A standby refuses to move them key by key."""
    active, standby = following((2, 0), (2, 1))
    slot = min(key_slot(tag.encode()) for tag in TAGS)
    for cluster, move in (active, move_by_key), (active, move_atomically), (standby, move_atomically):
        with traffic(active, standby):
            for source, target in cluster.nodes[:2], cluster.nodes[1::-1]:
                move(cluster, slot, source, target)
                all_agree(cluster.nodes)
                time.sleep(0.5)
        settle(active, standby)
    expect("other slots were not reconciled", standby.total("site_reconciled_slots") <= 16384 + 4 * 2002, True)


def flushes():
    """A flush at one source shard deletes only that shard's keys."""
    active, standby = following((2, 0), (1, 1), directives=["cluster-databases 2"])
    for keys, slots, *commands in ((100, 0, ("CLUSTER", "FLUSHSLOT", key_slot(b"b"))), (100, 0, ("FLUSHDB",)),
                                   (9000, 0, ("FLUSHALL",)),
                                   (100, 8192, ("MULTI",), ("INCR", "b"), ("FLUSHALL",), ("INCR", "{b}after"), ("EXEC",))):
        before = reconciled(standby.nodes[0])
        active.fill(keys)
        for database in 0, 1:
            in_database(active, database, "INCR", "b")
        with traffic(active, standby):
            active.nodes[0].pipeline(commands)
        expect("the flushed key", active.call("GET", "b"), None)
        settle(active, standby)
        expect("reconciled slots", reconciled(standby.nodes[0]) - before, slots)


def cross_slot():
    """A command may span the standby's shards."""
    active, standby = following((1, 0, "cluster-allow-cross-slot yes"), (2, 0))
    active.load([("MSET", "a", 1, "b", 2, "c", 3, "d", 4), ("DEL", "c", "d")])
    settle(active, standby)
    expect("reconciled slots", standby.total("site_reconciled_slots"), 16384)
    active.load([("RENAME", "a", "b"), ("INCR", "b"), ("INCR", "a")])
    settle(active, standby)


def expiry():
    """Only the source ends a key or a field, so a late PERSIST still finds it."""
    active, standby = following((1, 0), (1, 1))
    active.load([("SET", "stays", 1, "PX", 1000), ("SET", "goes", 1, "PX", 1000), ("HSET", "hash", "stays", 1, "goes", 1),
                 ("HPEXPIRE", "hash", 1000, "FIELDS", 2, "stays", "goes")])
    time.sleep(0.2)
    with link_down(active, standby):
        active.load([("INCR", "stays"), ("PERSIST", "stays"), ("HINCRBY", "hash", "stays", 1),
                     ("HPERSIST", "hash", "FIELDS", 1, "stays"), ("SET", "late", 1, "PX", 500), ("PERSIST", "late"),
                     ("HSET", "hash", "late", 1), ("HPEXPIRE", "hash", 500, "FIELDS", 1, "late"),
                     ("HPERSIST", "hash", "FIELDS", 1, "late")])
        time.sleep(2)
        expect("expired data", [standby.call("GET", "stays"), standby.call("HGET", "hash", "stays")], [None, None])
    settle(active, standby)
    expect("persisted data", [standby.call("GET", "stays"), standby.call("HGET", "hash", "stays")], [b"2", b"2"])
    expect("reconciled slots", standby.total("site_reconciled_slots"), 16384)


def limits():
    """A standby stops at maxmemory and at a missing database, and says why."""
    active, standby = following((1, 0, "cluster-databases 2"), (1, 0, "maxmemory-policy allkeys-lru"))
    standby.configure("maxmemory", "2mb")
    active.load(("APPEND", "large%d" % n, "x" * 50000) for n in range(100))
    await_error(standby.nodes[0], "maxmemory")
    standby.configure("maxmemory", 0)
    settle(active, standby)
    expect("reconciled slots", standby.total("site_reconciled_slots"), 16384)
    in_database(active, 1, "SET", "key", 1)
    await_error(standby.nodes[0], "cluster-databases")


def cache():
    """With equal limits, the standby of a full cache keeps following in both directions."""
    active, standby = following((1, 0), (1, 0), directives=["maxmemory 6mb", "maxmemory-policy allkeys-lru"], keys=0)
    for turn in range(2):
        for batch in range(20):
            active.load(("SET", "%d:%d:%d" % (turn, batch, n), "x" * (100 + n * 37)) for n in range(200))
            time.sleep(0.05)
        settle(active, standby)
        expect("the source evicts", int(info(active.nodes[0], "stats")["evicted_keys"]) > 0, True)
        expect("reconciled slots", reconciled(standby.nodes[0]), 0 if turn else 16384)
        run("switchover", standby.nodes[0], "--yes")
        active, standby = standby, active


def shrinking_source():
    """A full standby without positions recovers once the data fits again."""
    active, standby = following((1, 0), (1, 0, "maxmemory 6mb"))
    active.load(("SET", "{a}%d" % n, "x" * 10000) for n in range(700))
    await_error(standby.nodes[0], "maxmemory")
    with link_down(active, standby):
        active.load([("DEL", *("{a}%d" % n for n in range(700))), ("SET", "b", "in a lower slot")])
        overrun(active, standby)
    settle(active, standby)


def full_importer():
    """A slot migration at the standby fails instead of evicting."""
    active, standby = following((1, 0), (2, 0, "maxmemory-policy allkeys-lru"))
    source, target = standby.nodes
    active.load(("SET", "{b}%d" % n, "x" * 50000) for n in range(100))
    settle(active, standby)
    ok(target, "CONFIG", "SET", "maxmemory", "2mb")
    ok(source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", key_slot(b"b"), key_slot(b"b"), "NODE", target.id())
    within(30, "the migration fails", lambda: "do not fit" in str(target.call("CLUSTER", "GETSLOTMIGRATIONS")))
    settle(active, standby)


def expect_withheld(active, standby, hold, release):
    writer = Node(active.owner("b").host)
    writer.call("PING")
    hold()
    writer.client.send("SET", "b", "uncommitted")
    time.sleep(0.8)
    expect("the uncommitted write", standby.call("GET", "b"), None)
    release()
    expect("its reply", writer.client.read(), b"OK")
    settle(active, standby)


def committed_on_replicas():
    active, standby = following((3, 1, "sync-replication yes", "sync-replica-timeout 5000"), (1, 0), keys=0)
    within(30, "the replica is in sync", lambda: active.call("SET", "{b}first", 1) == b"OK")
    expect_withheld(active, standby, active.nodes[3].pause, active.nodes[3].resume)


def committed_on_disk():
    active, standby = following((1, 0, *AOF), (1, 0))
    expect_withheld(active, standby, lambda: active.nodes[0].lab("hang_syncs"), lambda: active.nodes[0].lab("free_disk"))


def stalled():
    """A standby that stops reading neither delays writers nor counts as a replica, and is disconnected."""
    active, standby = following((1, 0, "repl-backlog-size 1mb", "slot-migration-buffer-limit 1mb"), (1, 0, "site-compression no"))
    source = active.nodes[0]
    expect("WAIT", source.pipeline([("SET", "key", 1), ("WAIT", 1, 200)])[1], 0)
    standby.nodes[0].pause()
    for _ in range(200):
        start = time.monotonic()
        ok(source, "SET", "key", "x" * 100000)
        expect("the write did not wait", time.monotonic() - start < 0.2, True)
    expect("the feed has ended", b"sitefeed" in source.call("CLIENT", "LIST"), False)
    standby.nodes[0].resume()
    settle(active, standby)


def link_user():
    """The link needs no permission to write, and ends with its user."""
    active, standby = clusters((1, 0), (1, 0, "site-user link", "site-password secret"))
    source = active.nodes[0]
    active.fill(100)
    ok(source, "ACL", "SETUSER", "link", "on", ">secret", "%R~some:*", "+info", "+cluster|nodes", "+cluster|siteinfo",
       "+cluster|sitefeed")
    standby.follow(active)
    await_error(standby.nodes[0], "read all keys")
    ok(source, "ACL", "SETUSER", "link", "%R~*")
    settle(active, standby)
    source.call("ACL", "DELUSER", "link")
    time.sleep(0.2)
    ok(source, "SET", "later", 1)
    time.sleep(1)
    expect("a later write", standby.call("GET", "later"), None)


def reversal():
    """After a switchover, the old site and a third one resume without a comparison."""
    active, standby, third = following((2, 1), (3, 0), (1, 0))
    blocked = Node(active.owner("queue").host)
    blocked.call("PING")
    blocked.client.send("BLPOP", "queue", 0)
    with traffic(active, standby):
        ok(active.nodes[0], "CLUSTER", "SITE", "DEMOTE", standby.nodes[0].host, standby.nodes[0].port)
    within(30, "the switchover", lambda: all(info(node, "site")["site_role"] == "active" for node in standby.nodes))
    with traffic(standby, active):
        third.follow(standby)
        standby.call("RPUSH", "queue", "not for a client of the old site")
    settle(standby, active)
    settle(standby, third)
    expect("reconciled slots", [active.total("site_reconciled_slots"), third.total("site_reconciled_slots")], [0, 16384])


def huge_key():
    """The writes during the copy of a value exceed the sender's limits. The value is too large to be compared."""
    active, standby = clusters((1, 0, "repl-backlog-size 1mb", "slot-migration-buffer-limit 1mb"), (1, 0, "site-compression no"))
    source, target = active.nodes[0], standby.nodes[0]
    active.load(("RPUSH", "huge", *["x" * 60] * 1000) for _ in range(270))
    link_delay(active, standby, 10)
    standby.follow(active)
    written, end = 0, time.monotonic() + 60
    while (site := info(target, "site"))["site_slots_following"] != "16384":
        received = int(site["site_input_bytes"])
        expect("the first attempt succeeds", received < 40e6 and time.monotonic() < end, True)
        while written < received * 0.4:
            ok(source, "LSET", "huge", 0, "%050000d" % written)
            written += 50000
        time.sleep(0.005)
    expect("the writes exceeded the limits", written > 6 << 20, True)
    link_delay(active, standby, 0)
    settle(active, standby)
    with link_down(active, standby):
        overrun(active, standby)
        ok(source, "LSET", "huge", 135000, "y" * 60)
    settle(active, standby)
    with link_down(active, standby):
        overrun(active, standby)
        source.call("DEL", "huge")
    settle(active, standby)


def shrinking_in_backlog():
    """A full standby recovers although the deletions follow writes that do not fit. Until then it stays readable."""
    active, standby = following((1, 0), (1, 0, "maxmemory 6mb"), keys=0)

    def strings(prefix, count):
        return [("SET", "%s%d" % (prefix, n), "x" * 10000) for n in range(count)]

    # The new keys are in any slot, in a lower slot, and in the same slot.
    for old, new in ("old", "new"), ("{a}", "{b}"), ("{a}", "{a}new"):
        before = reconciled(standby.nodes[0])
        active.load(strings(old, 700))
        await_error(standby.nodes[0], "maxmemory")
        active.load(strings(new, 150))
        time.sleep(3)
        expect("the full standby", [standby.call("STRLEN", old + "0"), reconciled(standby.nodes[0])], [10000, before])
        active.load(("DEL", key) for _, key, _ in strings(old, 700))
        settle(active, standby)
        active.each("FLUSHALL")
    active.load(("RPUSH", "queue", "x" * 10000) for _ in range(700))
    await_error(standby.nodes[0], "maxmemory")
    active.call("LTRIM", "queue", 0, 9)
    settle(active, standby)


def shrinking_shards():
    """The same under writes, with several feeds for each node."""
    active, standby = following((3, 0), (2, 1, "maxmemory 6mb"), keys=0)
    with traffic(active, standby):
        active.load(("SET", "old%d" % n, "x" * 10000) for n in range(1400))
        for node in standby.primaries():
            await_error(node, "maxmemory")
        active.load(("DEL", "old%d" % n) for n in range(1400) if n % 3)
        time.sleep(2)
    settle(active, standby)


def cross_slot_queues():
    """LMOVE between the standby's shards never shows a wrong list, does not delay other slots, and ends with equal data."""
    active, standby = following((1, 0, "cluster-allow-cross-slot yes"), (2, 0))
    active.call("RPUSH", "a", *range(200))
    for n in range(200):
        active.nodes[0].pipeline([("LMOVE", "a", "b", "LEFT", "RIGHT"), ("INCR", "c")])
        time.sleep(0.005)
        moved = standby.nodes[0].call("LRANGE", "b", 0, -1)
        if not isinstance(moved, Error):
            expect("the list", moved, [b"%d" % i for i in range(len(moved))])
        expect("another slot follows", int(standby.nodes[0].call("GET", "c") or 0) > n - 50, True)
    settle(active, standby)


def raw_feed(source, ranges):
    """Returns a connection that acts as a standby without data."""
    node = Node(source.host)
    refusal = node.call("CLUSTER", "SITEFEED", 1, "no")
    expect("the refusal of an old standby", b"to 0.6.0 first" in refusal, True)
    ok(node, "CLUSTER", "SITEFEED", 2, "no")
    node.client.send("SITE", "START", ranges, 1, 0, 0)
    read_until(node.client, b"NEED")
    return node.client


def read_until(feed, word):
    """Returns the second word of each message before the one in which it is `word`."""
    words, end = [], time.monotonic() + 30
    while (found := feed.read()[1]) != word:
        if time.monotonic() > end:
            raise Failed("the source has not sent %r" % word)
        words.append(found)
    return words


def input_limit():
    """The long messages of all standbys share one limit, which does not affect short ones."""
    active, standby = clusters((1, 0, "slot-migration-buffer-limit 1mb"), (1, 0))
    source = active.nodes[0]
    digests = (150000).to_bytes(8, "little") + bytes(8 * 150000)
    message = b"*4\r\n$4\r\nSITE\r\n$7\r\nDIGESTS\r\n$3\r\n0-0\r\n$%d\r\n%s" % (len(digests), digests)
    feeds = [raw_feed(source, "0-0") for _ in range(4)]
    for feed in feeds[:3]:
        with contextlib.suppress(OSError, Closed):
            feed.sock.sendall(message)
        time.sleep(0.5)
    expect("the remaining feeds", source.call("CLIENT", "LIST").count(b"sitefeed"), 2)
    standby.follow(active)
    settle(active, standby)
    for feed, rest in (feeds[0], b""), (feeds[3], message):
        feed.sock.sendall(rest + b"\r\n")
        read_until(feed, b"LIVE")


def rotation():
    """A slot whose copy always fails does not keep the higher slots from being copied."""
    active, standby = clusters((1, 0, "cluster-databases 2"), (1, 0))
    in_database(active, 1, "SET", "b", "in a database that the standby lacks")
    standby.follow(active)
    await_error(standby.nodes[0], "cluster-databases")
    within(6, "most slots are copied", lambda: reconciled(standby.nodes[0]) > 15000)
    in_database(active, 1, "DEL", "b")
    settle(active, standby)


def minority():
    """A primary that may have been deposed does not replace a standby's data."""
    active, = clusters((3, 0))
    feed = raw_feed(active.nodes[0], "0-0")
    with link_down(Cluster(active.nodes[:1]), Cluster(active.nodes[1:])):
        within(30, "the cluster is down", lambda: b"cluster_state:fail" in active.nodes[0].call("CLUSTER", "INFO"))
        feed.send("SITE", "DIGESTS", "0-0", "")
        end = time.monotonic() + 1
        while time.monotonic() < end:
            expect("the message", feed.read()[1], b"MARK")
    read_until(feed, b"LIVE")


def return_during_stall():
    """A stalled sender ends its feed, and does not forward the deletion and the import of a slot that has left and returned."""
    active, = clusters((2, 0, "repl-backlog-size 32mb"))
    source, slot = active.nodes[0], key_slot(b"b")
    ok(source, "SET", "b", 1)
    feed = raw_feed(source, "0-8191")
    feed.send("SITE", "DIGESTS", "0-8191", "")
    read_until(feed, b"LIVE")
    active.load(("SET", "c", "x" * 100000) for _ in range(140))
    for pair in active.nodes, active.nodes[::-1]:
        move_by_key(active, slot, *pair)
        all_agree(active.nodes)
    ok(source, "SET", "{c}end", 1)
    words = []
    with contextlib.suppress(Closed):
        while b"{c}end" not in words:
            words.append(feed.read()[1])
    expect("the slot's keys, and later writes", [b"b" in words, b"{c}end" in words], [False, False])
    expect("the sender had stalled", 0 < words.count(b"c") < 140, True)


def failed_command():
    """A command that fails on the standby hides the feed's slots, including one that has become stale in the same unit."""
    active, standby = following((1, 0, "cluster-allow-cross-slot yes"), (2, 0), keys=0)
    source, target = active.nodes[0], standby.nodes[0]
    ok(target, "DEBUG", "POPULATE", 1, "{b}")
    ok(source, "ACL", "SETUSER", "default", "-cluster|sitefeed")
    # An idle feed ends a unit after the first command.
    source.pipeline([("SET", "c", 1), ("MSET", "a", 1, "c", 2), ("RPUSH", "{b}:0", 1), ("RENAME", "a", "b")])
    time.sleep(1)
    for key in "b", "c":
        expect("the slot of %s is hidden" % key, "TRYAGAIN" in str(target.call("GET", key)), True)
    ok(source, "ACL", "SETUSER", "default", "+@all")
    settle(active, standby)


run_cases(values, failovers, restarts, differences, interrupted_copy, migrations, flushes, cross_slot, expiry, limits,
          committed_on_replicas, committed_on_disk, stalled, link_user, reversal, busy_slots, new_replica, full_importer,
          shrinking_source, huge_key, shrinking_in_backlog, cross_slot_queues, input_limit, rotation, minority,
          return_during_stall, failed_command, shrinking_shards, similar_databases, libraries, cache)
