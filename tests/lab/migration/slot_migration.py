#!/usr/bin/env python3
"""slot_migration.py [valkey-cli]

Atomic slot migration between two slotwire shards, each with a replica: under writes, interrupted in mid-run, and
interrupted in the handover. With the argument, valkey-cli moves the slots instead.

The node timeout is longer than the test, so only a requested failover can promote a replica."""
import contextlib
import os
import subprocess
import sys
import threading

from tests.lib.cases import variant
from tests.lib.cluster import (Failed, Ours, all_agree, all_ok, await_link, check_clean, end_with, expect, key_slot, promote,
                               within)
from tests.lib.contents import pairs
from tests.lib.partition import BUS, dropping
from tests.lib.resp import Client, Error
from tests.lib.slot_jobs import ATTEMPTS, Attempts, timed_out
from tests.lib.stock import info, stored_keys

MOVING, STAYING = "{moving}", "{staying}"
SLOT = key_slot(MOVING.encode())
KEYS = 2000
OWN = 0  # the second shard's only other slot


class Shard:
    def __init__(self, primary, replica):
        self.primary, self.replica = primary, replica
        self.nodes = (primary, replica)

    def promote(self, *options):
        promote(self.replica, *options)
        self.primary, self.replica = self.replica, self.primary

    def await_replica(self):
        within(60, "the former primary is a replica", lambda: self.replica.call("ROLE")[0] == b"slave")
        await_link(self.replica)


def job(node):
    """Returns the newest job."""
    jobs = node.call("CLUSTER", "GETSLOTMIGRATIONS")
    return pairs(jobs[0]) if isinstance(jobs, list) and jobs else {}


def await_state(node, state):
    try:
        within(60, "the job of %r is in state %s" % (node, state), lambda: job(node).get(b"state") == state.encode())
    except Failed as e:
        raise Failed("%s: %r" % (e, job(node))) from None


def start(source, target):
    return source.primary.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", target.primary.id())


def migrate(source, target, state):
    """Returns when the source's job is in this state, and the target has taken the slot."""
    def begin():
        expect("MIGRATESLOTS", start(source, target), b"OK")

    begin()
    Attempts(source.primary, target.primary, begin).await_state(state.encode())
    await_state(target.primary, "success")


def fill(shard):
    expect("SET", set(shard.primary.pipeline([("SET", MOVING + str(i), i) for i in range(KEYS)])), {b"OK"})


def has_record(node):
    with open(os.path.join(node.lab("dir").decode().strip(), "nodes.conf"), encoding="ascii") as file:
        return "slot-handover" in file.read()


def expect_settled(owner, other, keys=KEYS):
    """The owner and its replica have the keys, and nothing is left anywhere else."""
    all_agree(owner.nodes + other.nodes, 60)
    within(60, "the owner serves the slot", lambda: owner.primary.call("EXISTS", MOVING) == 0)
    expect("the values", owner.primary.call("MGET", *(MOVING + str(i) for i in range(KEYS))),
           [b"%d" % i if keys else None for i in range(KEYS)])
    for node in owner.nodes + other.nodes:
        within(60, "%r has the right keys" % node, lambda n=node: stored_keys(n) == (keys if n in owner.nodes else 0))
        within(60, "%r has no handover record" % node, lambda n=node: not has_record(n))
    all_agree(owner.nodes + other.nodes, 60)


@contextlib.contextmanager
def held_in_mid_run(source, target):
    """The target does not ask for the write pause while its replica lacks the keys."""
    replica = target.replica
    replica.pause()
    try:
        expect("MIGRATESLOTS", start(source, target), b"OK")
        await_state(target.primary, "waiting-for-replicas")
        await_state(source.primary, "replicating")
        yield
    finally:
        replica.resume()


@contextlib.contextmanager
def held_in_handover(source, target):
    """With the bus between the shards cut, the target claims the slot, but the source does not hear of it."""
    a, b = ([node.number for node in shard.nodes] for shard in (source, target))
    with dropping("bus", [(a, b), (b, a)], *BUS):
        migrate(source, target, "failover-granted")
        yield


class Counter(threading.Thread):
    """Increments a key and reads it back, following MOVED."""

    def __init__(self, node, key):
        super().__init__(daemon=True)
        self.host, self.key = node.host, key
        self.count, self.redirects, self.problem, self.running = 0, 0, None, True

    def run(self):
        try:
            self.increment()
        except (OSError, EOFError) as e:
            self.problem = repr(e)

    def increment(self):
        client = Client(self.host, 6379, timeout=60)
        while self.running and self.problem is None:
            reply = client.call("INCR", self.key)
            if isinstance(reply, Error) and reply.startswith(b"MOVED"):
                self.redirects += 1
                client.close()
                client = Client(reply.decode().split()[-1].split(":")[0], 6379, timeout=60)
            elif reply == self.count + 1:
                self.count += 1
            else:
                self.problem = "INCR after %d: %r" % (self.count, reply)
        client.close()

    def await_progress(self):
        count = self.count
        within(60, "the client continues", lambda: self.problem or self.count > count + 10)
        expect("the client's problem", self.problem, None)


def under_writes(a, b):
    counters = [Counter(a.primary, MOVING + "counter"), Counter(a.primary, STAYING)]
    for counter in counters:
        counter.start()
    for source, target in [(a, b), (b, a)] * 3:
        counters[0].await_progress()
        migrate(source, target, "success")
    for counter in counters:
        counter.await_progress()
        counter.running = False
        counter.join()
        expect("the final count", a.primary.call("GETDEL", counter.key), b"%d" % counter.count)
    expect("redirects", [counter.redirects for counter in counters], [6, 0])
    last = job(b.primary)
    expect("the job", [last[field] for field in (b"operation", b"slot_ranges", b"target_node", b"sent_keys")],
           [b"EXPORT", b"%d-%d" % (SLOT, SLOT), a.primary.id().encode(), KEYS + 1])
    expect_settled(a, b)


def interrupted(a, b):
    with held_in_mid_run(a, b):
        expect("a write meanwhile", a.primary.call("SET", MOVING + "0", 0), b"OK")
        expect("an overlapping job", "already migrating" in repr(start(a, b)), True)
        expect("SETSLOT", "Slot import in progress" in repr(b.primary.call("CLUSTER", "SETSLOT", 1, "STABLE")), True)
        expect("CANCELSLOTMIGRATIONS", a.primary.call("CLUSTER", "CANCELSLOTMIGRATIONS"), b"OK")
        await_state(a.primary, "cancelled")
        await_state(b.primary, "failed")
    expect_settled(a, b)

    with held_in_mid_run(a, b):
        a.promote()
        await_state(a.replica, "failed")
        await_state(b.primary, "failed")
    a.await_replica()
    expect_settled(a, b)

    with held_in_mid_run(a, b):
        b.primary.kill()
        await_state(a.primary, "failed")
        b.primary.start()
    b.await_replica()
    expect_settled(a, b)

    with held_in_mid_run(a, b):
        expect("FLUSHALL", a.primary.call("FLUSHALL"), b"OK")
        await_state(a.primary, "failed")
        await_state(b.primary, "failed")
    expect_settled(a, b, 0)
    fill(a)


def expect_in_doubt(node):
    await_state(node, "in-doubt")
    within(60, "the cluster is up", lambda: node.info()["cluster_state"] == "ok")
    expect("a read", "CLUSTERDOWN Hash slot not served" in repr(node.call("GET", MOVING + "1")), True)
    expect("CLUSTER INFO", node.info()["cluster_slots_in_doubt"], "1")


def source_restarts(source, target):
    """The source's shard is a majority of the voters, because a restarted primary serves nothing without one."""
    voters = [node.id() for node in (*source.nodes, target.primary)]
    # These voters give the shard a record, and an in-sync replica would replace the crashed primary.
    expect("CONFIG SET", source.replica.call("CONFIG", "SET", "cluster-replica-no-failover", "yes"), b"OK")
    within(60, "the primary knows that", lambda: b"nofailover" in source.primary.call("CLUSTER", "NODES"))
    expect("CLUSTER VOTERS SET", source.primary.call("CLUSTER", "VOTERS", "SET", *voters), b"OK")
    for shard in source, target:  # a primary refuses a migration until it has its first term
        within(60, "the shard has a record",
               lambda: b"sync_replication_state:serving" in shard.primary.call("INFO", "replication"))
    with held_in_handover(source, target):
        source.primary.kill()
        source.primary.start()
        expect_in_doubt(source.primary)
    await_state(source.primary, "success")
    source.await_replica()
    expect_settled(target, source)


def source_is_replaced(source, target):
    """The new primary announces the slot with a greater epoch than the target's."""
    with held_in_handover(source, target):
        expect("a write on the target", target.primary.call("SET", MOVING + "new", 1), b"OK")
        source.promote("TAKEOVER")
        epoch = int(target.primary.info()["cluster_my_epoch"])
        while int(source.primary.info()["cluster_my_epoch"]) <= epoch:
            source.await_replica()
            source.promote("TAKEOVER")
        expect_in_doubt(source.primary)
    await_state(source.primary, "success")
    source.await_replica()
    # The target's cluster is down if it has heard of the demotion, and not yet of the promotion.
    all_agree(source.nodes + target.nodes, 60)
    expect("the new key", target.primary.call("GETDEL", MOVING + "new"), b"1")
    expect_settled(target, source)


def target_is_replaced(source, target):
    with held_in_handover(source, target):
        target.primary.kill()
        target.promote("TAKEOVER")
    await_state(source.primary, "success")
    target.replica.start()
    target.await_replica()
    expect_settled(target, source)


def valkey_cli(command, source, target, *options):
    for _ in range(ATTEMPTS):
        done = subprocess.run(["valkey-9.1-cli", "--cluster", command, repr(source), *map(str, options), "--cluster-yes",
                               "--cluster-use-atomic-slot-migration"], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, timeout=120, check=False)
        if not timed_out(source, target):
            break
    if done.returncode != 0 or b"migration failed" in done.stdout:
        raise Failed("valkey-cli --cluster %s: %s" % (command, done.stdout[-2000:].decode()))


def with_valkey_cli(a, b):
    valkey_cli("rebalance", a.primary, b.primary)
    await_state(b.primary, "success")
    expect("the slots", job(b.primary)[b"slot_ranges"], b"1-8191")
    expect_settled(a, b)
    # The source gives away its last slot, and becomes a replica while the tool polls it.
    for node in a.nodes:
        node.call("CONFIG", "SET", "cluster-allow-replica-migration", "yes")
    valkey_cli("reshard", a.primary, b.primary, "--cluster-from", a.primary.id(), "--cluster-to", b.primary.id(),
               "--cluster-slots", 8192)
    for node in a.nodes + b.nodes:
        within(60, "%r has the keys" % node, lambda n=node: stored_keys(n) == KEYS and not has_record(n))
    within(60, "the source's shard has joined the target's", lambda: info(b.primary)["connected_slaves"] == "3")
    expect("a value", b.primary.call("GET", MOVING + "7"), b"7")
    check_clean(b.primary, 60)


def main():
    nodes = [Ours(number) for number in (1, 2, 3, 4)]
    a, b = Shard(*nodes[:2]), Shard(*nodes[2:])
    a.primary.pipeline([("CLUSTER", "SET-CONFIG-EPOCH", 1), ("CLUSTER", "ADDSLOTSRANGE", OWN + 1, 16383)])
    b.primary.pipeline([("CLUSTER", "SET-CONFIG-EPOCH", 2), ("CLUSTER", "ADDSLOTS", OWN)])
    for number, node in enumerate(nodes):
        for other in nodes[:number]:
            node.call("CLUSTER", "MEET", other.host, other.port)
    all_ok(nodes, 60)
    for shard in (a, b):
        expect("REPLICATE", shard.replica.call("CLUSTER", "REPLICATE", shard.primary.id()), b"OK")
        shard.await_replica()
    all_agree(nodes, 60)
    fill(a)
    if variant(sys.argv[1:], "valkey-cli"):
        with_valkey_cli(a, b)
        return
    under_writes(a, b)
    interrupted(a, b)
    source_is_replaced(a, b)
    target_is_replaced(b, a)
    source_restarts(a, b)


end_with(main)
