"""slotwire cluster backup and restore, while the clusters change. The files are on the simulated host of the tool."""
import os
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from cluster import expect, key_slot, ok, promote, within  # noqa: E402
from cluster_cli import run, running  # noqa: E402
from redis_source import LIBRARY, await_values, fill_varied, values  # noqa: E402
from sites import run_cases  # noqa: E402
from standby import await_equal, clusters  # noqa: E402
from stock import info  # noqa: E402


def move(source, target, first, last):
    ok(source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", first, last, "NODE", target.id())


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
        run("restore", a, "/full", "--flush", "--yes", code=1, shows=[cause, "incomplete"])
    ok(a, "CONFIG", "SET", "maxmemory", 0)
    ok(b, "CLIENT", "PAUSE", 5000, "WRITE")
    with running("restore", a, "/full", "--replace", "--yes", code=1, shows=["again with --replace"]):
        time.sleep(2)
        b.kill()
    within(30, "a failover", lambda: len(target.primaries()) == 3)
    time.sleep(1)
    run("restore", a, "/full", "--replace", "--yes")
    await_equal(source, target)


run_cases(other_shape, changing_source, changing_target)
