#!/usr/bin/env python3
"""sync-replication auto: each situation of the guide, in a cluster of six without a directive about replication.

The arguments select cases by name. Those that assert times or cut the power need a simulated lab."""
import contextlib
import time

from tests.lib import partition
from tests.lib.cluster import expect, key_slot, ok, within
from tests.lib.sites import EPOCHS_ONLY, await_reply, is_primary, run_cases
from tests.lib.standby import clusters
from tests.lib.stock import info_fields
from tests.lib.sync import await_in_sync, await_status, status

KEY = "b"  # in the first shard
EVERYSEC = "appendonly yes", "appendfsync everysec"
LONGEST_WAIT_S = 0.5


def shard(*directives):
    """Returns the cluster, and the primary and the replica of its first shard."""
    cluster, = clusters((3, 1, *directives))
    for primary in cluster.nodes[:3]:
        await_in_sync(primary, 1)
    return cluster, cluster.nodes[0], cluster.nodes[3]


def increment(primary, count):
    """Returns the last value, and the seconds that each INCR took."""
    waits = []
    for _ in range(count):
        start = time.monotonic()
        value = primary.call("INCR", KEY)
        waits.append(time.monotonic() - start)
        expect("INCR is not rejected: %r" % value, isinstance(value, int), True)
        time.sleep(0.01)
    return value, waits


def await_value(nodes, value):
    """Returns the node that serves the value."""
    def serving():
        return [node for node in nodes if node.call("GET", KEY) == b"%d" % value]

    within(60, "a node serves %d" % value, serving)
    return serving()[0]


def resumes(node):
    return int(info_fields(node.call("INFO", "replication"))["sync_resumes"])


def cut(one, other):
    return partition.dropping("cut", [([one.number], [other.number]), ([other.number], [one.number])])


def power_cut(*nodes):
    for node in nodes:
        node.lab("power_cut")
        node.forget()


def outdated_replica():
    """The replica is not elected without the writes that only the crashed primary has."""
    _, primary, replica = shard(*EVERYSEC, "aof-write-before-reply yes")
    with cut(primary, replica):
        value, _ = increment(primary, 20)
        primary.kill()
    await_reply(replica, b"master,fail", "CLUSTER", "NODES")
    await_reply(replica, b"an unreachable node of the shard may have more", "INFO", "replication")
    primary.start()
    await_value([primary], value)
    await_in_sync(primary, 1)


def all_processes_crash():
    cluster, primary, replica = shard(*EVERYSEC, "aof-write-before-reply yes")
    value, _ = increment(primary, 20)
    for node in cluster.nodes:
        node.kill()
    for node in cluster.nodes:
        node.start()
    expect("the report", resumes(await_value([primary, replica], value)), 1)


def failed_replica():
    for timeout_ms in 2000, 15000:
        for fault in "kill", "pause", "power_cut", "cut":
            _, primary, replica = shard("cluster-node-timeout %d" % timeout_ms)
            increment(primary, 7)
            with contextlib.ExitStack() as faults:
                if fault == "cut":
                    faults.enter_context(cut(primary, replica))
                else:
                    replica.lab(fault)
                wait = max(increment(primary, 200)[1])
            print("%s, node timeout %d ms: the longest write took %.3f simulated s" % (fault, timeout_ms, wait))
            expect("the longest write after " + fault, wait <= LONGEST_WAIT_S, True)
            if fault == "pause":
                replica.resume()


def flapping_replica():
    """The replica stalls whenever it has rejoined."""
    _, primary, replica = shard()
    waits, end = [], time.monotonic() + 60
    while time.monotonic() < end:
        is_member = status(primary)["replicas"] == "1"
        if is_member:
            replica.pause()
        waits += increment(primary, 20)[1]
        if is_member:
            replica.resume()
    expect("the share of the time in stalls", sum(wait for wait in waits if wait > 0.1) / 60 < 0.07, True)


def unelectable_replica():
    _, primary, replica = shard()
    ok(replica, "CONFIG", "SET", "cluster-replica-no-failover", "yes")
    await_in_sync(primary, 0)
    replica.pause()
    expect("no write waits", max(increment(primary, 100)[1]) < 0.05, True)
    replica.resume()


def eviction():
    """An invalidation survives a failover in a full cache."""
    _, primary, replica = shard("maxmemory 4mb", "maxmemory-policy allkeys-lru")
    expect("the writes", set(primary.pipeline([["SET", "{b}%d" % n, "x" * 10000] for n in range(800)])), {b"OK"})
    expect("keys were evicted", int(info_fields(primary.call("INFO", "stats"))["evicted_keys"]) > 0, True)
    await_in_sync(primary, 1)
    ok(primary, "SET", KEY, "outdated")
    expect("DEL", primary.call("DEL", KEY), 1)
    primary.kill()
    await_reply(replica, b"OK", "SET", "{b}new", 1)
    expect("the invalidated key", replica.call("GET", KEY), None)


def site_loses_power():
    """Each copy in turn is the more complete one, and returns last."""
    for behind in 0, 3:
        cluster, primary, replica = shard(*EVERYSEC)
        ahead = cluster.nodes[3 - behind]
        cluster.nodes[behind].lab("hang_syncs")
        value, _ = increment(primary, 20)
        time.sleep(2.5)
        power_cut(*cluster.nodes)
        cluster.nodes[behind].lab("free_disk")
        for node in cluster.nodes:
            if node is not ahead:
                node.start()
        time.sleep(20)
        expect("the incomplete copy waits", b"CLUSTERDOWN" in cluster.nodes[behind].call("GET", KEY), True)
        ahead.start()
        expect("the copy that resumes", await_value([primary, replica], value), ahead)
        expect("the report", resumes(ahead), 1)
        await_in_sync(ahead, 1)


def no_files():
    cluster, primary, replica = shard()
    power_cut(*cluster.nodes)
    for node in cluster.nodes:
        node.start()
    await_reply(primary, b"OK", "SET", KEY, 1)
    await_in_sync(primary, 1)


def bounded_wait():
    _, primary, replica = shard("sync-resume-timeout 30")
    value, _ = increment(primary, 5)
    with cut(primary, replica):
        increment(primary, 5)
        power_cut(primary)
    time.sleep(25)
    expect("the replica waits", is_primary(replica), False)
    await_value([replica], value)
    expect("the report", resumes(replica), 1)


def upgrade_and_rollback():
    cluster, = clusters((3, 1, *EVERYSEC, EPOCHS_ONLY))
    value, _ = increment(cluster.nodes[0], 5)

    def restart(node, is_old):
        node.stop()
        node.append("slotwire.conf", "debug-cluster-epochs-only " + ("yes" if is_old else "no"))
        node.start()
        return await_value(cluster.nodes[::3], value)

    for node in reversed(cluster.nodes):
        leader = restart(node, is_old=False)
    await_in_sync(leader, 1)
    follower, = set(cluster.nodes[::3]) - {leader}
    restart(follower, is_old=True)
    await_status(leader, enabled=0, unavailable=1, reason="a node of this shard runs Redis, Valkey or slotwire 0.6.0")
    await_reply(follower, b"master_link_status:up", "INFO", "replication")
    leader.kill()
    await_value([follower], value)


def target_without_replicas():
    """A migration does not reduce two copies to one."""
    cluster, source, _ = shard()
    target, slot = cluster.nodes[1], key_slot(KEY.encode())
    value, _ = increment(source, 1)
    cluster.nodes[4].kill()
    await_reply(target, b"slave,fail", "CLUSTER", "NODES")
    ok(source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", target.id())
    within(30, "the job fails",
           lambda: b"All replicas of the target have failed" in repr(source.call("CLUSTER", "GETSLOTMIGRATIONS")).encode())
    await_value([source], value)


def forced_failover():
    for way in "FORCE", "TAKEOVER":
        _, primary, replica = shard()
        value, _ = increment(primary, 5)
        with cut(primary, replica):
            increment(primary, 5)
            power_cut(primary)
        ok(replica, "CLUSTER", "FAILOVER", way)
        await_value([replica], value)


run_cases(outdated_replica, all_processes_crash, failed_replica, flapping_replica, unelectable_replica, eviction,
          site_loses_power, no_files, bounded_wait, upgrade_and_rollback, target_without_replicas, forced_failover)
