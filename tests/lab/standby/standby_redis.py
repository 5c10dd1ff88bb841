"""Migrates Redis or Valkey to a cluster of another shape, by files and while it serves writes."""
import os
import pathlib
import random
import subprocess
import tempfile
import time

from tests.lib.cluster import all_agree, await_link, expect, key_slot, ok, within
from tests.lib.cluster_cli import ENVIRONMENT, run
from tests.lib.contents import caught_up
from tests.lib.documented_writes import DocumentedWrites
from tests.lib.redis_source import (LIBRARY, RedisCluster, Writer, await_current, await_values, fill_varied, full_resyncs,
                                    servers, values)
from tests.lib.seed import default_seed
from tests.lib.sites import run_cases
from tests.lib.standby import clusters
from tests.lib.stock import info

SERVER = os.environ["SOURCE_SERVER"]
FIELD_TTLS = SERVER != "redis-7.0"
DATABASES = 3 if SERVER.startswith("valkey") else 1
CLUSTER = ("--cluster-enabled", "yes", "--cluster-node-timeout", "2000", "--cluster-allow-replica-migration", "no",
           *(("--cluster-databases", "3") if DATABASES > 1 else ()))


def files():
    target, = clusters((2, 0, "cluster-databases 3"))
    node = target.nodes[0]
    with servers(3, *CLUSTER) as source, tempfile.TemporaryDirectory() as directory:
        fill_varied(source.form(3), FIELD_TTLS, DATABASES)
        source.nodes[1].call("CONFIG", "SET", "repl-diskless-sync", "no")
        run("backup", source.nodes[0], directory)
        manifest, first, _, last = sorted(pathlib.Path(directory).iterdir())
        good = last.read_bytes()
        target.call("SET", "kept", 1)
        for path, damaged, cause in ((last, good[:-100], "unexpected end of file"), (last, first.read_bytes(), "SHA-256"),
                                     (last, good.replace(b"key:", b"kez:", 1), "checksum"), (last, good + b"*", "follows"),
                                     (manifest, manifest.read_bytes().rpartition(b"#")[0], "all slots")):
            original = path.read_bytes()
            path.write_bytes(damaged)
            run("restore", node, directory, "--flush", "--yes", code=1, shows=[path.name, cause])
            path.write_bytes(original)
        expect("keys", list(target.data()), [("db0", b"kept")])
        want = values(source)
        run("restore", source.nodes[0], directory, "--flush", "--yes", code=1, shows=["not a slotwire node"])
        run("follow", source.nodes[0], "--source", node, code=1, shows=["not a slotwire node"])
        run("backup", node, directory + "/no/parent", "--dry-run", code=1, shows=["Cannot create"])
        manifest.write_bytes(b"\xef\xbb\xbf" + manifest.read_bytes().replace(b"\n", b" \r\n"))
        run("restore", node, directory, "--flush", "--yes")
        await_values(target, want, 0)
        source.each("SAVE")
        dumps = [server.directory + "/dump.rdb" for server in source.nodes]
        run("restore", node, *dumps, dumps[0], "--flush", "--yes", shows=["both have keys"])
        await_values(target, want, 0)


def slot_move(source, key, atomic):
    slot, old = key_slot(key), source.owner(key)
    new = next(node for node in source.primaries() if node is not old)
    if atomic and SERVER.startswith("valkey"):
        ok(old, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", new.id())
    elif atomic:
        new.call("CLUSTER", "MIGRATION", "IMPORT", slot, slot)
    else:
        ok(new, "CLUSTER", "SETSLOT", slot, "IMPORTING", old.id())
        ok(old, "CLUSTER", "SETSLOT", slot, "MIGRATING", new.id())
        while keys := old.call("CLUSTER", "GETKEYSINSLOT", slot, 100):
            ok(old, "MIGRATE", new.host, new.port, "", 0, 10000, "KEYS", *keys)
        for node in new, old:
            ok(node, "CLUSTER", "SETSLOT", slot, "NODE", new.id())
    within(30, "the slot has moved", lambda: source.owner(key) is new)
    all_agree(source.nodes)


def live_cluster():
    standby, = clusters((2, 0, "cluster-databases 3"))
    with servers(6, *CLUSTER) as source:
        fill_varied(source.form(3), FIELD_TTLS, DATABASES)
        with Writer(source) as writer:
            run("follow", standby.nodes[0], "--source", source.nodes[0])
            await_current(source, standby)
            for key, atomic in (b"{1}", False), (b"{2}", SERVER != "redis-7.0"):
                slot_move(source, key, atomic)
                writer.proceed()
                run("switchover", standby.nodes[0], "--dry-run")
            for node in source.primaries():
                node.call("FUNCTION", "LOAD", LIBRARY % ("second", "second"))

            source.nodes[0].kill()
            copies = full_resyncs(source)
            within(30, "a failover", lambda: len(source.primaries()) == 3)
            writer.proceed()
            await_current(source, standby)
            source.each("CLIENT", "KILL", "TYPE", "replica")
            writer.proceed()
            await_current(source, standby)
            expect("full resyncs after a failover and broken links", full_resyncs(source), copies)

            run("switchover", standby.nodes[0], "--yes")
            within(30, "the writer is refused", lambda: writer.fenced > 50)
        await_values(standby, values(source), 0)
        ok(standby, "SET", "written", "afterwards")


def lost_shard():
    """The standby saves the keys and the library of a shard whose slots a survivor has adopted."""
    standby, = clusters((1, 0, "rdbcompression no"))
    node = standby.nodes[0]
    with servers(2, *CLUSTER) as source:
        heir, lost = source.form(2).nodes
        source.load([("SET", "a", "only in the copy"), ("SET", "b", 2)])
        lost.call("FUNCTION", "LOAD", LIBRARY % ("second", "second"))
        run("follow", node, "--source", heir)
        name = lost.id()
        lost.kill()
        within(30, "the feed ends", lambda: info(node, "site")["site_link_up"] == "0")
        ok(heir, "CLUSTER", "FORGET", name)
        ok(heir, "CLUSTER", "ADDSLOTSRANGE", 8192, 16383)
        within(30, "the standby follows", lambda: node.call("GET", "a") is None and len(node.call("FUNCTION", "LIST")) == 0)
        path, = node.file("").glob("diverged-*.rdb")
        expect("its copy", [text in path.read_bytes() for text in (b"only in the copy", b"name=second")], [True, True])
        report = subprocess.run(["redis-check-rdb", path], stdout=subprocess.PIPE, errors="replace", check=True).stdout
        expect("Redis reads only the lost key", ["Checksum OK" in report, " 1 keys read" in report], [True, True])
        run("promote", node, "--detach", "--yes")
        run("restore", node, path, "--flush", "--yes", code=1, shows=["is a partial copy"])
        run("restore", node, path, "--replace", "--yes", shows=["is a partial copy"])
        expect("the restored data", [node.call("GET", key) for key in "ab"], [b"only in the copy", b"2"])


def scale_in(reset=False):
    """The polled node is drained, removed and stopped at once. That is not a loss."""
    standby, = clusters((1, 0))
    with servers(2, *CLUSTER, "--cluster-allow-replica-migration", "no") as source:
        heir, drained = source.nodes
        ok(heir, "CLUSTER", "ADDSLOTSRANGE", 0, 15494, 15496, 16383)
        ok(drained, "CLUSTER", "ADDSLOTS", 15495)
        ok(heir, "CLUSTER", "MEET", drained.host, drained.port)
        within(30, "the cluster is up", lambda: all(b"state:ok" in n.call("CLUSTER", "INFO") for n in source.nodes))
        ok(drained, "SET", "a", 1)
        run("follow", standby.nodes[0], "--source", drained)
        name = drained.id()
        ok(heir, "CLUSTER", "SETSLOT", 15495, "IMPORTING", name)
        ok(drained, "CLUSTER", "SETSLOT", 15495, "MIGRATING", heir.id())
        ok(drained, "MIGRATE", heir.host, heir.port, "a", 0, 5000, "COPY")
        ok(heir, "CLUSTER", "SETSLOT", 15495, "NODE", heir.id())
        ok(heir, "CLUSTER", "FORGET", name)
        if reset:
            drained.pipeline([("FLUSHALL",), ("CLUSTER", "RESET", "SOFT")])
            time.sleep(1)
        drained.kill()
        ok(heir, "SET", "a", 2)
        within(30, "the standby follows", lambda: standby.nodes[0].call("GET", "a") == b"2")


def scale_in_with_reset():
    scale_in(reset=True)


def live_standalone():
    standby, = clusters((2, 0, "cluster-databases 3", "site-user link", "site-password secret"))
    one, two = standby.nodes
    with servers(1, "--repl-diskless-sync", "no") as source:
        server = source.nodes[0]
        fill_varied(source, FIELD_TTLS, 3)
        ok(server, "ACL", "SETUSER", "link", "on", ">secret", "+info", "+cluster|nodes", "+replconf", "+psync")
        run("follow", one, "--source", server)
        await_current(source, standby)
        run("promote", one, "--force", "--yes", code=1, shows=["cannot fence Redis"])
        run("promote", one, "--force", "--accept-loss", "--dry-run", shows=["cannot be fenced"])
        server.pipeline([("MSET", "a", 1, "b", 2, "c", 3, "d", 4), ("DEL", "c", "d"), ("RENAME", "b", "c"),
                         ("MULTI",), ("INCR", "a"), ("INCR", "b"), ("EXEC",), ("PFADD", "hll", 1), ("PFCOUNT", "hll")])
        expect("replicas that WAIT counts", server.call("WAIT", 1, 600), 0)
        await_values(standby, values(source))
        ok(server, "RENAME", "a", "b")
        for node in standby.nodes:
            within(30, "the feed reports RENAME", lambda: "one shard" in info(node, "site")["site_error"])
        run("switchover", one, "--yes", code=1, shows=["one shard"], timeout=("--wait", "2"))

        run("reshard", one, "--from", two, "--to", one, "--batch", 16384, "--yes")
        await_current(source, standby)
        copies = full_resyncs(source)
        server.pipeline([("RENAME", "b", "a"), ("SUNIONSTORE", "b", "integers", "s:3"), ("LMOVE", "l:3", "d", "LEFT", "LEFT"),
                         ("MSET", "w1", 9, "w2", 8), ("MOVE", "w1", 2), ("COPY", "w2", "w3", "DB", 1),
                         ("SORT", "integers", "GET", "no-star", "GET", "#", "STORE", "sorted")])
        await_values(standby, values(source))
        expect("full resyncs", full_resyncs(source), copies)
        expect("SORT", server.call("SORT", "integers", "BY", "w*", "STORE", "sorted"), 2)
        ok(server, "CONFIG", "SET", "requirepass", "admin")
        ENVIRONMENT["SLOTWIRE_SOURCE_PASSWORD"] = "admin"
        run("switchover", one, "--yes")
        await_values(standby, values(source), 0)


def standalone_recovery():
    """The standby resumes at a promoted replica, and --replace gets past a command that has stopped its feeds."""
    standby, = clusters((2, 0))
    with servers(2) as both:
        old, new = both.nodes
        source = RedisCluster([new])
        ok(old, "MSET", "a", 1, "b", 2)
        ok(new, "REPLICAOF", old.host, old.port)
        await_link(new)
        run("follow", standby.nodes[0], "--source", old)
        ok(old, "CONFIG", "SET", "repl-ping-replica-period", 3600)
        within(30, "the replica has caught up", lambda: caught_up(old, new))
        ok(new, "REPLICAOF", "NO", "ONE")
        new.call("INCR", "a")
        run("follow", standby.nodes[0], "--source", new)
        await_values(standby, values(source))
        expect("full resyncs", full_resyncs(source), 0)
        ok(new, "RENAME", "a", "b")
        for node in standby.nodes:
            within(30, "the feed reports RENAME", lambda: "one shard" in info(node, "site")["site_error"])
        run("follow", standby.nodes[0], "--source", new, "--replace", "--yes")
        await_values(standby, values(source))


def every_write():
    """A command that failed on the standby would cause a second copy."""
    standby, = clusters((1, 0, "cluster-databases 4"))
    with servers(2) as both:
        server, twin = both.nodes
        source = RedisCluster([server])
        writes = DocumentedWrites(server.client, random.Random(default_seed()), without=["swapdb"])
        writes.run(300)
        ok(twin, "REPLICAOF", server.host, server.port)
        run("follow", standby.nodes[0], "--source", server)
        await_link(twin)
        for _ in range(60):
            writes.run(60)
            within(30, "the replica has caught up", lambda: caught_up(server, twin))
            await_values(standby, values(source), 10, values(RedisCluster([twin])))
        ok(server, "CONFIG", "SET", "zset-max-listpack-value", 64)
        server.call("ZADD", "skiplist", 0, "a", 0, "b" * 100)
        server.call("ZRANGESTORE", "last", "skiplist", 0, 0, "BYSCORE", "LIMIT", -1, 1)  # only Valkey stores a member
        within(30, "the replica has caught up", lambda: caught_up(server, twin))
        await_values(standby, values(source), 10, values(RedisCluster([twin])))
        expect("full resyncs", full_resyncs(source), 2)


run_cases(files, live_cluster, lost_shard, scale_in, scale_in_with_reset, live_standalone, standalone_recovery, every_write)
