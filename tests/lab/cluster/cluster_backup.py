"""slotwire cluster backup and restore, while the clusters change. The files are on the simulated host of the tool."""
import pathlib
import time

from tests.lib.cluster import ROOT, expect, key_slot, ok, promote, within
from tests.lib.cluster_cli import run, running
from tests.lib.redis_source import LIBRARY, await_values, fill_varied, values
from tests.lib.sites import run_cases
from tests.lib.standby import await_equal, await_site, clusters, link_down, site_field
from tests.lib.stock import info
from tests.nodesim.lab.files import copy_to_tool_host


def move(source, target, first, last):
    ok(source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", first, last, "NODE", target.id())


def refused(cluster, path, cause):
    before = cluster.data(), cluster.each("FUNCTION", "DUMP")
    for mode in "--dry-run", "--yes":
        run("restore", cluster.nodes[0], path, "--flush", mode, code=1, shows=[cause, "Nothing was changed"])
    expect("the data", (cluster.data(), cluster.each("FUNCTION", "DUMP")), before)


def other_shape():
    source, target, small = clusters((3, 0, "cluster-databases 3"), (2, 1, "cluster-databases 3"), (1, 0))
    fill_varied(source, databases=3)
    want, node = values(source), target.nodes[0]
    run("backup", source.nodes[0], "/shape", shows=["complete: %d keys" % (len(want) - 1)])
    run("backup", source.nodes[0], "/shape", code=1, shows=["not empty"])
    run("restore", small.nodes[0], "/shape", code=1, shows=["cluster-databases 3"])
    run("restore", node, "/shape", "--flush", "--dry-run")
    expect("keys", (small.data(), target.data()), ({}, {}))
    run("restore", node, "/shape")
    await_values(target, want, 0)

    target.load([("SET", "extra", 1), ("SET", "{a}extra", 1), ("SET", "h:6000", "another type"), ("EXPIRE", "l:6000", 999)])
    node.call("FUNCTION", "LOAD", LIBRARY % ("extra", "extra"))
    run("restore", node, "/shape", code=1, shows=["already has keys"])
    run("restore", node, "/shape", "--flush", code=2, shows=["--yes"])
    count = sum(key_slot(key) == key_slot(b"a") for _, key in source.data())
    run("restore", node, "/shape", "--flush", "--slots", key_slot(b"a"), "--yes", shows=["have %d keys" % count])
    expect("keys", [target.call("GET", key) for key in ("{a}extra", "h:6000")], [None, b"another type"])
    run("restore", node, "/shape", "--replace", "--yes")
    expect("the other key was kept", target.call("DEL", "extra"), 1)
    await_equal(source, target)
    run("restore", node, "/shape", "--flush", "--yes")
    await_values(target, want, 0)


def changing_source():
    source, target = clusters((3, 1), (1, 0))
    a, b, c, _, replica_b, _ = source.nodes
    source.fill(600)
    source.configure("repl-diskless-sync-delay", 3)

    def await_request(node, replicas=1):
        within(30, "the tool waits for a snapshot", lambda: int(info(node)["connected_slaves"]) > replicas)

    for name, node, fault in (("leave", a, lambda: move(a, b, 0, 999)), ("arrive", a, lambda: move(c, a, 16000, 16383)),
                              ("switch", b, lambda: promote(replica_b)), ("crash", c, c.kill)):
        with running("backup", a, "/" + name, shows=["Trying them again", "complete: 600 keys"]):
            await_request(node)
            fault()
        run("restore", target.nodes[0], "/" + name, "--flush", "--yes")
        await_equal(source, target, 0)
    with running("backup", a, "/lost", code=1, shows=["backup has failed"]):
        await_request(source.nodes[5], 0)
        source.nodes[5].kill()
    run("restore", target.nodes[0], "/lost", "--flush", "--yes", code=1, shows=["not a complete backup"])
    expect("keys", len(target.data()), 600)


def changing_target():
    source, target = clusters((1, 0), (3, 1))
    a, b = target.nodes[:2]
    source.load(("SET", "key:%d" % n, "x" * 5000) for n in range(600))
    run("backup", source.nodes[0], "/full")
    for policy, cause in ("noeviction", "OOM"), ("allkeys-lru", "evicted keys"):
        ok(a, "FLUSHALL")
        time.sleep(1)
        memory = info(a, "memory")
        ok(a, "CONFIG", "SET", "maxmemory-policy", policy,
           "maxmemory", int(memory["used_memory"]) - int(memory["mem_not_counted_for_evict"]) + 500000)
        refused(target, "/full", "its maxmemory")
        run("restore", a, "/full", "--flush", "--force", "--yes", code=1, shows=[cause, "incomplete", "Warning: the previous data is deleted"])
    ok(a, "CONFIG", "SET", "maxmemory", 0)
    target.each("FLUSHALL")
    ok(b, "CLIENT", "PAUSE", 5000, "WRITE")
    with running("restore", a, "/full", code=1, shows=["again with --replace"]):
        time.sleep(2)
        b.kill()
    within(30, "a failover", lambda: len(target.primaries()) == 3)
    time.sleep(1)
    run("restore", a, "/full", "--replace", "--yes")
    await_equal(source, target)


def refusals():
    source, target, renamed = clusters((1, 0), (2, 0), (1, 0, "rename-command FLUSHALL hidden"))
    a, b = source.nodes[0], target.owner("large")
    source.fill(50)
    for cluster in target, renamed:
        cluster.fill(20, "live")
        cluster.each("FUNCTION", "LOAD", LIBRARY % ("live", "live"))
    a.call("FUNCTION", "LOAD", LIBRARY % ("one", "same"))
    run("backup", a, "/small")
    for rule in "+multi", "-multi":
        renamed.each("ACL", "SETUSER", "default", rule)
        refused(renamed, "/small", "unknown command")
    for rules in "-flushall", "-restore", "-function|load", "-wait":
        for rule in rules, "-multi":
            ok(b, "ACL", "SETUSER", "default", rule)
            refused(target, "/small", "'%s'" % rules[1:])
        ok(b, "ACL", "SETUSER", "default", "+@all")
    target.each("ACL", "SETUSER", "default", "resetkeys", "~live*", "~key:?")
    refused(target, "/small", "NOPERM")
    target.each("ACL", "SETUSER", "default", "allkeys")
    ok(b, "CONFIG", "SET", "min-replicas-to-write", 1)
    refused(target, "/small", "NOREPLICAS")
    ok(b, "CONFIG", "SET", "min-replicas-to-write", 0)

    ok(a, "FUNCTION", "FLUSH")
    run("restore", a, "/small", "--slots", "0-99", "--flush", "--dry-run", shows=["has no function libraries"])
    a.call("FUNCTION", "LOAD", LIBRARY % ("two", "same"))
    run("backup", a, "/conflict")
    a.call("FUNCTION", "LOAD", "REPLACE", LIBRARY % ("two", "changed"))
    run("backup", a, "/changed")
    for first, differs in ("/conflict", True), ("/changed", False):
        expect("a warning", "name=two" in run("restore", b, first, "/changed", "--flush", "--dry-run"), differs)
    before = target.data(), target.each("FUNCTION", "DUMP")
    run("restore", b, "/small", "/conflict", "--flush", "--yes", code=1, shows=["already exists", "Nothing was changed"])
    expect("the data", (target.data(), target.each("FUNCTION", "DUMP")), before)

    text = '"%s"' % ("x" * 1200000)
    for command, limit in ((("SET", "large"), "proto-max-bulk-len"), (("RPUSH", "large"), "client-query-buffer-limit"),
                           (("JSON.SET", "large", "$"), "proto-max-bulk-len")):
        source.load([("DEL", "large"), (*command, text)])
        run("backup", a, "/" + command[0])
        ok(b, "CONFIG", "SET", limit, "1mb")
        refused(target, "/" + command[0], limit)
        ok(b, "CONFIG", "SET", limit, "512mb")
    # A full node accepts a restore that fits after the flush.
    b.call("SETRANGE", "large", 0, "x" * 3000000)
    ok(b, "CONFIG", "SET", "maxmemory", "2mb", "json-max-document-size", 1000)
    run("restore", b, "/JSON.SET", "--flush", "--yes")
    await_equal(source, target, 0)


def own_backup():
    """A nearly full node accepts its own backup, also from a restricted user."""
    cluster, = clusters((1, 0))
    node = cluster.nodes[0]

    def backup(path, commands):
        ok(node, "CONFIG", "SET", "maxmemory", 0)
        cluster.load(commands)
        run("backup", node, path)
        memory = info(node, "memory")
        ok(node, "CONFIG", "SET", "maxmemory", int(memory["used_memory"]) - int(memory["mem_not_counted_for_evict"]) + 200000)

    backup("/sets", (("SADD", "{b}%d" % n, 1, 2) for n in range(30000)))
    run("restore", node, "/sets", "--flush", "--dry-run")
    ok(node, "FLUSHALL", "SYNC")
    backup("/uneven", [("SET", "a", "x" * 4000000), *(("SET", "{b}%d" % n, n) for n in range(100))])
    for words in ["--slots", key_slot(b"a")], ["/uneven"]:
        run("restore", node, "/uneven", *words, "--flush", "--dry-run", shows=["may need up to"])
    data = cluster.data()
    ok(node, "CONFIG", "SET", "maxmemory", 0)
    ok(node, "ACL", "SETUSER", "default", "-multi", "-config", "-acl")
    for mode in "--dry-run", "--yes":
        run("restore", node, "/uneven", "--flush", mode, shows=["Only the main commands", "proto-max-bulk-len"])
        expect("the data", cluster.data(), data)


def encodings():
    """Each primary is judged by its own encodings, whichever node the command names."""
    cluster, = clusters((2, 0, "set-max-listpack-entries 500"))
    other, node = cluster.nodes

    def limit_memory():
        memory = info(node, "memory")
        ok(node, "CONFIG", "SET", "maxmemory", int(memory["used_memory"]) - int(memory["mem_not_counted_for_evict"]) + 300000)

    for directive, compact, large, commands in (
            ("list-compress-depth", 1, 0, [("RPUSH", "{a}list", *["x" * 500] * 100)] * 40),
            ("list-max-listpack-size", -2, 1, [("RPUSH", "{a}list", *range(1000))] * 60),
            ("stream-node-max-entries", 100, 1, [("XADD", "{a}stream", "*", "f" * 100, "v" * 20)] * 6000),
            ("zset-max-listpack-entries", 200, 0, [("ZADD", "{a}%d" % n, *range(400)) for n in range(150)]),
            ("set-max-listpack-entries", 500, 0, [("SADD", "{a}%d" % n, *("m%d" % i for i in range(500))) for n in range(250)])):
        path = "/" + directive
        ok(node, "FLUSHALL", "SYNC")
        ok(node, "CONFIG", "SET", "maxmemory", 0, directive, compact)
        cluster.load(commands)
        data = cluster.data()
        run("backup", node, path)
        limit_memory()
        for seed in node, other:
            run("restore", seed, path, "--flush", "--dry-run")
        ok(node, "ACL", "SETUSER", "default", "-config")
        run("restore", node, path, "--flush", "--yes", shows=["cannot check that the data fits"])
        ok(node, "ACL", "SETUSER", "default", "+config")
        expect("the data", cluster.data(), data)
        ok(node, "CONFIG", "SET", directive, large)
        ok(other, "CONFIG", "SET", directive, compact)
        refused(cluster, path, "%s would need at least" % node)


def expired_keys():
    cluster, = clusters((1, 0))
    keys = "string", "list", "fields", "partly"
    cluster.load([("SET", "string", 1, "EX", 20), ("RPUSH", "list", "x" * 200000), ("EXPIRE", "list", 20),
                  ("HSET", "fields", "a", 1), ("HSET", "partly", "a", 1, "b", 2),
                  *(("HEXPIRE", key, 20, "FIELDS", 1, "a") for key in keys[2:])])
    run("backup", cluster.nodes[0], "/expired", shows=["4 keys"])
    cluster.load(("SET", key, "live") for key in keys)
    time.sleep(21)
    run("restore", cluster.nodes[0], "/expired", "--replace", "--yes", shows=["have 1 keys"])
    expect("live keys", [cluster.call("GET", key) for key in keys[:3]], [b"live"] * 3)
    expect("fields", cluster.call("HKEYS", "partly"), [b"b"])


def outdated_sites():
    active, standby = clusters((1, 0), (1, 0))
    a, b = active.nodes[0], standby.nodes[0]
    active.fill(10)
    run("follow", b, "--source", a)
    await_site(standby, "current", 1)
    expect("a warning", "Warning" in run("backup", b, "/current"), False)
    with link_down(active, standby):
        await_site(standby, "link_up", 0)
        when = time.strftime("%FT%TZ", time.gmtime(int(site_field(b, "data_time_ms")) // 1000))
        for mode in ["--dry-run"], []:
            run("backup", b, "/stale", *mode, shows=["Warning", when])
        run("promote", b, "--force", "--yes")
    await_site(active, "role", "fenced")
    run("backup", a, "/fenced", shows=["Warning", "role: fenced", "complete: 10 keys"])
    run("restore", b, "/stale", "--flush", "--dry-run", shows=["Warning", when])


def exit_status():
    cluster, = clusters((3, 1))
    a, b, _, replica_a, replica_b, _ = cluster.nodes
    cluster.fill(100)
    for node, command, words in ((b, "sync", ("backup", a, "/named")),
                                 (a, "cluster|migrateslots", ("reshard", a, "--to", b, "--slots", 0)),
                                 (replica_a, "cluster|failover", ("drain", a, "--node", a))):
        run(*words, "--dry-run")
        ok(node, "ACL", "SETUSER", "default", "-" + command)
        run(*words, "--dry-run", code=1, shows=[command])
        ok(node, "ACL", "SETUSER", "default", "+@all")
    run("reshard", a, "--to", b, "--slots", 0, "--yes")
    expect("owners", {min(slots)[2][0].decode() for slots in cluster.each("CLUSTER", "SLOTS").values()}, {b.host})

    ok(a, "CONFIG", "SET", "repl-diskless-sync-delay", 3)
    with running("backup", a, "/named", shows=["complete: 100 keys"]):
        within(30, "the tool waits for a snapshot", lambda: int(info(a)["connected_slaves"]) > 1)
        a.kill()
    run("backup", b, "/named", "--dry-run", code=1, shows=["not empty"])
    run("check", b, code=4, shows=["%s is flagged as failing" % a])

    restore = "restore", b, "/named", "--flush", "--yes"
    ok(b, "ACL", "SETUSER", "default", "-psync", "-sync")
    b.call("CLIENT", "KILL", "TYPE", "replica")
    run(*restore, code=1, shows=["%s is behind" % replica_b, "replication continues"], timeout=("--timeout", "4"))
    replica_b.kill()
    run(*restore, shows=[str(replica_b), "is complete"], timeout=("--timeout", "4"))


def released():
    """The backups of three shards that the releases since 0.4.0 have written."""
    for version in "9390eec", "3343fe8", "1b376f4":
        target, = clusters((2, 0))
        copy_to_tool_host(pathlib.Path(ROOT, "tests/released", version, "backup"), "/" + version)
        run("restore", target.nodes[0], "/" + version)
        expect("keys", len(target.data()), 30)
        for n in range(1, 31):
            expect("saved:%d" % n, target.call("GET", "saved:%d" % n), b"%d" % n)


run_cases(other_shape, changing_source, changing_target, refusals, own_backup, encodings, expired_keys, outdated_sites,
          exit_status, released)
