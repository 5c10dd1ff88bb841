#!/usr/bin/env python3
"""sync-replication auto: each situation of the guide, in a cluster of six without a directive about replication.

The arguments select cases by name. Those that assert times or cut the power need a simulated lab."""
import contextlib
import time

from tests.lib import partition
from tests.lib.cluster import all_agree, expect, key_slot, ok, promote, slot_owners, slot_tags, within
from tests.lib.cluster_cli import run
from tests.lib.resp import Client, Error
from tests.lib.sites import EPOCHS_ONLY, NODES, await_reply, boot, is_primary, run_cases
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
    run("diagnose", primary)  # it fails for an impaired shard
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
        value, _ = increment(primary, 20)
        time.sleep(2.5)
        power_cut(*cluster.nodes)
        log = max(cluster.nodes[behind].file("appendonlydir").glob("*.incr.aof"))
        content = log.read_bytes()
        log.write_bytes(content[:content.rindex(b"*2\r\n$4\r\nINCR")])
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


def interrupted_resync():
    """A replica's old data counts until the new data has arrived."""
    _, primary, replica = shard("repl-backlog-size 16kb", "repl-diskless-load swapdb", "repl-sync-by-slot no")
    increment(primary, 1)
    ok(primary, "SAVE")
    value, _ = increment(primary, 20)
    with cut(primary, replica):
        replica.call("CLIENT", "KILL", "TYPE", "master")
        primary.call("CLIENT", "KILL", "TYPE", "replica")
        primary.pipeline([["SET", "{b}%d" % n, "x" * 10000] for n in range(300)])
        ok(primary, "CONFIG", "SET", "rdb-key-save-delay", 100000)
    await_reply(replica, b"master_sync_in_progress:1", "INFO", "replication")
    power_cut(primary)
    primary.start()
    expect("the copy that resumes", await_value([primary, replica], value), replica)


def foreign_file():
    """A file that the operator has placed is preferred to a copy without keys."""
    for shards in 1, 3:  # only the larger cluster has records, so that its file has a position
        donor = clusters((shards, 0))[0].nodes[0]
        if shards > 1:
            await_in_sync(donor, 0)
        ok(donor, "SET", KEY, 7)
        time.sleep(1)
        ok(donor, "SAVE")
        content = donor.file("dump.rdb").read_bytes()
        cluster, primary, _ = shard("save 3600 1")
        for node in cluster.nodes:
            node.stop()
        primary.file("dump.rdb").write_bytes(content)
        for node in cluster.nodes:
            node.start()
        await_value([primary], 7)


def restore_with_restart():
    cluster, primary, _ = shard("save 3600 1")
    value, _ = increment(primary, 5)
    ok(primary, "SAVE")
    backup = primary.file("dump.rdb").read_bytes()
    increment(primary, 5)
    for node in cluster.nodes:
        node.stop()
    primary.file("dump.rdb.restore").write_bytes(backup)
    primary.start()
    time.sleep(1)
    primary.stop()
    for node in cluster.nodes:
        node.start()
    await_value([primary], value)


def reassigned_slot():
    """The other slots of a failed shard stay protected."""
    cluster, primary, replica = shard(*EVERYSEC, "aof-write-before-reply yes")
    other, primary_id = cluster.nodes[1], primary.id()
    with cut(primary, replica):
        value, _ = increment(primary, 20)
        power_cut(replica)
        primary.kill()
    await_reply(other, b"master,fail", "CLUSTER", "NODES")
    await_reply(other, b"slave,fail", "CLUSTER", "NODES")
    ok(other, "CLUSTER", "SETSLOT", 7, "IMPORTING", primary_id)
    ok(other, "CLUSTER", "SETSLOT", 7, "NODE", other.id())
    replica.start()
    time.sleep(10)
    primary.start()
    await_value([primary], value)
    all_agree(cluster.nodes)
    expect("the slot's owner", slot_owners(primary, cluster.nodes)[7], other)


def reassigned_with_old_record():
    """The primary that takes a slot has missed the removal of the failed shard's replica."""
    directives = "appendonly yes", "appendfsync always", "cluster-require-full-coverage no"
    cluster, = clusters((5, 0, *directives))
    other, primary, replica = *cluster.nodes[:2], NODES[5]
    primary_id, slot = primary.id(), key_slot(KEY.encode()) + 1
    boot(replica, *directives)
    ok(replica, "CLUSTER", "MEET", primary.host, primary.port)
    await_reply(replica, b"OK", "CLUSTER", "REPLICATE", primary_id)
    await_in_sync(primary, 1)
    time.sleep(2)
    other.kill()
    replica.kill()
    value, _ = increment(primary, 20)
    primary.kill()
    other.start()
    await_reply(other, b"master,fail", "CLUSTER", "NODES")
    await_reply(other, b"cluster_state:ok", "CLUSTER", "INFO")
    time.sleep(5)
    ok(other, "CLUSTER", "SETSLOT", slot, "IMPORTING", primary_id)
    ok(other, "CLUSTER", "SETSLOT", slot, "NODE", other.id())
    replica.start()
    time.sleep(15)
    primary.start()
    await_value([primary], value)
    all_agree(NODES)
    expect("the slot's owner", slot_owners(primary, NODES)[slot], other)


def reassigned_concurrently():
    """Two primaries each take a slot of a failed shard, before they learn of each other's change."""
    cluster, = clusters((3, 0, *EVERYSEC))
    lost, *others = cluster.nodes
    await_in_sync(lost, 0)
    lost_id, tags = lost.id(), slot_tags()
    lost.kill()
    for node in others:
        await_reply(node, b"master,fail", "CLUSTER", "NODES")
    clients = [Client(node.host, node.port) for node in others]
    for slot, node in enumerate(others):
        ok(node, "CLUSTER", "SETSLOT", slot, "IMPORTING", lost_id)
    for slot, (client, node_id) in enumerate(zip(clients, [node.id() for node in others])):
        client.send("CLUSTER", "SETSLOT", slot, "NODE", node_id)
    expect("the replies", [client.read() for client in clients], [b"OK"] * 2)
    lost.start()
    all_agree(cluster.nodes)
    await_in_sync(lost, 0)
    for slot, node in enumerate(others):
        await_reply(node, b"OK", "SET", tags[slot], 1)


def reassigned_in_vain():
    """SETSLOT fails, and changes nothing, in a minority and while a replica waits for its primary."""
    for in_minority in True, False:
        cluster, primary, replica = shard(*EVERYSEC, "aof-write-before-reply yes")
        other, slot, primary_id = cluster.nodes[1], key_slot(KEY.encode()), primary.id()
        value, _ = increment(primary, 5)
        primary.kill()
        replica.kill()
        if not in_minority:
            replica.start()
        await_reply(other, b"master,fail", "CLUSTER", "NODES")
        rest = [node.number for node in cluster.nodes if node != other]
        isolation = partition.dropping("cut", [([other.number], rest), (rest, [other.number])])
        with isolation if in_minority else contextlib.nullcontext():
            time.sleep(5)
            ok(other, "CLUSTER", "SETSLOT", slot, "IMPORTING", primary_id)
            reply = other.call("CLUSTER", "SETSLOT", slot, "NODE", other.id())
            expect("SETSLOT fails: %r" % reply, isinstance(reply, Error), True)
            time.sleep(1)
            expect("the slot's owner", slot_owners(other, cluster.nodes)[slot], primary)
        primary.start()
        if in_minority:
            replica.start()
        await_value([primary, replica], value)


def reset_in_transaction():
    """Redis's test suite resets its nodes in this way."""
    _, primary, _ = shard()
    ok(primary, "FLUSHALL")
    for command in ("MULTI",), ("CLUSTER", "RESET", "HARD"), ("CLUSTER", "SET-CONFIG-EPOCH", 1):
        primary.call(*command)
    expect("EXEC", primary.call("EXEC"), [b"OK", b"OK"])


def replaced_shard():
    """The new primary gets the slots before it knows the cluster."""
    cluster, = clusters((3, 0))
    lost, *others = cluster.nodes
    await_in_sync(lost, 0)
    lost_id, new = lost.id(), NODES[3]
    lost.kill()
    for node in others:
        await_reply(node, b"master,fail", "CLUSTER", "NODES")
    for node in others:
        node.call("CLUSTER", "FORGET", lost_id)  # it may have heard that from the other one
    boot(new)
    ok(new, "CLUSTER", "ADDSLOTSRANGE", 0, 5460)
    time.sleep(5)
    ok(new, "CLUSTER", "MEET", others[0].host, others[0].port)
    await_reply(new, b"OK", "SET", KEY, 1)
    await_in_sync(new, 0)


def reads_when_down():
    cluster, primary, _ = shard("cluster-allow-reads-when-down yes")
    value, _ = increment(primary, 5)
    others = [node.number for node in cluster.nodes[1:]]
    with partition.dropping("cut", [([primary.number], others), (others, [primary.number])]):
        await_reply(primary, b"cluster_state:fail", "CLUSTER", "INFO")
        time.sleep(0.5)
        await_value([primary], value)
        for write in ("INCR", KEY), ("FLUSHALL",):
            expect("%s is rejected" % write[0], isinstance(primary.call(*write), Error), True)
    await_value(cluster.nodes[::3], value)


def change_version(nodes, is_old):
    for node in nodes:
        node.stop()
        node.append("slotwire.conf", "debug-cluster-epochs-only " + ("yes" if is_old else "no"))
    for node in nodes:
        node.start()


def record_from_before_a_rollback():
    cluster, first, second = shard(*EVERYSEC)
    for node in second, first:  # more terms than the shard will have afterwards
        promote(node)
        await_in_sync(node, 1)
    value, _ = increment(first, 1)
    second.stop()
    for is_old in True, False:
        change_version([node for node in cluster.nodes if node is not second], is_old)
        await_value([first], value)
        value, _ = increment(first, 5)
    second.start()
    await_in_sync(first, 1)
    await_value([first], value)


def witnesses_roll_back():
    cluster, primary, replica = shard(*EVERYSEC)
    value, _ = increment(primary, 5)
    change_version([*cluster.nodes[1:3], *cluster.nodes[4:], replica], is_old=True)
    await_status(primary, enabled=0, unavailable=1)
    await_value([primary], value)


def upgrade_and_rollback():
    cluster, = clusters((3, 1, *EVERYSEC, EPOCHS_ONLY))
    value, _ = increment(cluster.nodes[0], 5)

    def restart(node, is_old):
        change_version([node], is_old)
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
          site_loses_power, no_files, bounded_wait, interrupted_resync, foreign_file, restore_with_restart,
          reassigned_slot, reassigned_with_old_record, reassigned_concurrently, reassigned_in_vain, reset_in_transaction,
          replaced_shard, reads_when_down, record_from_before_a_rollback, witnesses_roll_back, upgrade_and_rollback,
          target_without_replicas, forced_failover)
