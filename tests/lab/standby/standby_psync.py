"""The PSYNC adapter and the cut-over under faults. A standalone slotwire node takes the place of Redis."""
import random
import time

from tests.lib.cluster import await_link, expect, ok, promote, within
from tests.lib.cluster_cli import run, running
from tests.lib.redis_source import (RedisCluster, Writer, await_current, await_values, fill_modules, fill_varied, full_resyncs,
                                    values)
from tests.lib.seed import default_seed
from tests.lib.sites import NODES, boot, run_cases
from tests.lib.standby import await_equal, await_site, clusters, link_delay, link_down
from tests.lib.stock import info


def start(*shape):
    standby, = clusters(shape, directives=["cluster-databases 3"])
    boot(NODES[-1], "cluster-enabled no", "repl-diskless-sync-delay 0")
    return NODES[-1], RedisCluster(NODES[-1:]), standby


def faults():
    server, source, standby = start(2, 1, "lcores 2", "appendonly yes")
    rng = random.Random(default_seed())
    fill_varied(source, databases=3)

    def disconnect():
        server.call("CLIENT", "KILL", "TYPE", "replica")

    def restart():
        node = rng.choice(standby.nodes)
        node.kill()
        node.start()

    def fail_over():
        replica = rng.choice(standby.replicas())
        await_link(replica)
        promote(replica)

    with Writer(source) as writer:
        standby.configure("site-copy-rate", 100000)
        standby.follow(source)
        time.sleep(2)
        expect("a read during the copy", standby.owner("a").call("GET", "a")[:8], b"TRYAGAIN")
        run("backup", standby.nodes[0], "/early", code=1, shows=["without a complete copy"], timeout=("--timeout", "1"))
        standby.nodes[0].stop()
        standby.nodes[0].start()
        standby.configure("site-copy-rate", 0)
        await_current(source, standby)
        time.sleep(3)
        copies = full_resyncs(source)
        for fault in rng.sample([disconnect, restart, fail_over] * 2, 6):
            fault()
            writer.proceed()
            await_current(source, standby)
        expect("full resyncs", full_resyncs(source), copies)
    await_equal(source, standby)
    for _ in range(3):
        time.sleep(2)
        expect("an idle source causes no lag", standby.total("site_lag_ms") < 1500, True)
    link_delay(source, standby, 1000)
    with Writer(source):
        time.sleep(6)
        expect("the lag includes the link's delay", standby.total("site_lag_ms") > 1500, True)
    link_delay(source, standby, 0)
    await_equal(source, standby)
    with link_down(source, standby):
        disconnect()
        ok(server, "CONFIG", "SET", "repl-backlog-size", 16384)
        source.load([("DEL", "l:6000")] + [("SET", "filler", "x" * 50000)] * 40)
        time.sleep(1)
    await_values(standby, values(source), 90)
    await_current(source, standby)  # those changes are all in one shard
    expect("full resyncs after a backlog overrun", full_resyncs(source), copies + 2)


def expiry_during_copy():
    """The TTLs in the snapshot have passed when it is applied, but later commands remove them."""
    server, source, standby = start(2, 1, "site-copy-rate 100000")
    fill_varied(source)
    fill_modules(source)
    keys, hashes = server.call("KEYS", "*"), ("h:3", "h:6000")
    source.load([*(("EXPIRE", key, 4) for key in keys), *(("HEXPIRE", key, 4, "FIELDS", 1, 0.25) for key in hashes)])
    standby.follow(source)
    within(3, "both snapshots have begun", lambda: full_resyncs(source) == 2)
    time.sleep(0.5)
    source.load([*(("PERSIST", key) for key in keys if key != b"l:3"), *(("HPERSIST", key, "FIELDS", 1, 0.25) for key in hashes)])
    time.sleep(4)
    expect("the copy is complete", info(standby.nodes[0], "site")["site_promotable"], "0")
    await_equal(source, standby, 60)
    expect("keys and full resyncs", (len(standby.data()), full_resyncs(source)), (len(keys) - 1, 2))
    run("backup", standby.nodes[0], "/standby")
    run("restore", standby.nodes[0], "/standby", "--flush", "--yes", code=1, shows=["at the active site"])
    run("switchover", standby.nodes[0], "--yes")
    run("restore", standby.nodes[0], "/standby", "--flush", "--yes")
    await_equal(source, standby)


def whole_databases():
    server, source, standby = start(2, 1)
    standby.follow(source)
    await_current(source, standby)
    fill = [command for n in range(3) for command in (("SELECT", n), ("INCRBY", "a", n), ("RPUSH", "b", n))]
    for commands, copies in (([("FLUSHDB",)], 2), ([("FLUSHALL",)], 2), ([("SELECT", 9), ("FLUSHDB",), ("PUBLISH", "c", 1)], 2),
                             ([("MULTI",), *fill, ("FLUSHDB",), *fill, ("EXEC",)], 2), ([("SWAPDB", 0, 1)], 4)):
        server.pipeline([*fill, *commands, *fill, ("SELECT", 0)])
        await_equal(source, standby)
        expect("full resyncs", full_resyncs(source), copies)
    server.pipeline([("SELECT", 9), ("SET", "a", 1), ("SELECT", 0)])
    within(30, "the error names the remedy", lambda: "cluster-databases" in info(standby.owner("a"), "site")["site_error"])


def older_snapshot():
    """Replication IDs cannot tell this restart from a failover, so each primary saves its copy. An empty restart halts."""
    server, source, standby = start(2, 0)
    source.load(("SET", "key:%d" % n, n) for n in range(100))
    standby.follow(source)
    await_current(source, standby)
    ok(server, "SAVE")
    ok(server, "MSET", "a", "only in the copy", "b", "only in the copy")
    await_equal(source, standby)
    server.kill()
    server.start()
    await_equal(source, standby)
    for node in standby.nodes:
        expect("the files", [b"only in the copy" in path.read_bytes() for path in node.file("").glob("diverged-*.rdb")], [True])
    data = standby.data()
    boot(server, "cluster-enabled no")
    await_site(standby, "lost_slots", "0-16383")
    expect("the copy", standby.data(), data)


def interruptions_without_copies():
    """Neither a restart during a full resync nor a migration within the standby forgets the source's history."""
    server, source, standby = start(2, 0, "appendonly yes", "site-copy-rate 100000")
    first, second = standby.nodes
    ok(server, "CONFIG", "SET", "rdbcompression", "no")
    source.load(("SET", "key:%d" % n, "x" * 1000) for n in range(1000))
    standby.follow(source)
    within(30, "a part is copied", lambda: first.call("DBSIZE") > 0)
    expect("a read during the copy", first.call("GET", "b")[:8], b"TRYAGAIN")
    first.stop()
    first.start()
    standby.configure("site-copy-rate", 0)
    await_current(source, standby)
    ok(first, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 7999, "NODE", second.id())
    within(30, "the slots have moved", lambda: standby.owner(0) is second)
    source.load(("SET", "later:%d" % n, n) for n in range(20))
    await_equal(source, standby)
    expect("saved copies", standby.total("site_saved_copies"), 0)


def cutover():
    server, source, standby = start(2, 1)
    node, short = standby.nodes[0], ("--wait", "3")
    with Writer(source) as writer:
        standby.follow(source)
        await_current(source, standby)
        with link_down(source, standby):
            writer.proceed()
            run("switchover", node, "--yes", code=1, shows=["behind the source"], timeout=short)
        expect("refused writes", writer.fenced, 0)
        ok(server, "CONFIG", "SET", "min-replicas-to-write", 1000001)  # as a killed run leaves it
        run("switchover", node, "--abort")
        expect("the old value", server.call("CONFIG", "GET", "min-replicas-to-write")[1], b"1")
        writer.proceed()
        await_current(source, standby)
        link_delay(source, standby, 300)
        with running("switchover", node, "--yes", code=1, shows=["The source accepts writes"], timeout=("--wait", "10")):
            within(30, "the fence", lambda: server.call("CONFIG", "GET", "min-replicas-to-write")[1] == b"1000001")
            standby.nodes[3].kill()
        standby.nodes[3].start()
        writer.proceed()
        await_link(standby.nodes[3])
        run("switchover", node, "--yes")
        time.sleep(1)
    await_equal(source, standby, 0)
    ok(standby, "SET", "a", 1)
    run("switchover", node, "--yes")
    run("switchover", node, "--abort", code=1)
    expect("a write to the source", server.call("SET", "a", 1)[:10], b"NOREPLICAS")


run_cases(faults, expiry_during_copy, whole_databases, older_snapshot, interruptions_without_copies, cutover)
