#!/usr/bin/env python3
"""A member of the in-sync set boots from a disk snapshot that is too young for the shard's record to refute it. The
other member has the later writes, and must lead. Arguments: the steps to run instead of all."""
import os
import time

from tests.lib.cases import selected
from tests.lib.cluster import end_with, expect, promote, within
from tests.lib.cluster_cli import AT_RISK, run
from tests.lib.server_pair import ARBITER, SERVERS, SYNCHRONOUS, await_roles, create
from tests.lib.stock import field


def roll_back(primary, victim, crashing):
    """Kills the nodes, and removes the last writes from the victim's disk. Returns the last acknowledged value.

    The arbiter's record is updated about once per second, and the snapshot follows such an update."""
    record = ARBITER.file("nodes.conf").read_bytes()
    within(10, "the record is updated",
           lambda: primary.call("INCR", "counter") and ARBITER.file("nodes.conf").read_bytes() != record)
    paths = [victim.file("nodes.conf.aof-position"), *victim.file("appendonlydir").glob("*.incr.aof")]
    snapshot = {path: path.read_bytes() for path in paths}
    value = primary.call("INCR", "counter")
    for node in crashing:
        node.kill()
    for path, data in snapshot.items():
        path.write_bytes(data)
    return value


def expect_leader(node, value):
    within(30, "a node serves", lambda: any(field(server, "sync_replication_state") == "serving" for server in SERVERS))
    primary, _ = await_roles()
    within(30, "the cluster is up", lambda: primary.info()["cluster_state"] == "ok")
    expect("the primary and its value", (primary, primary.call("GET", "counter")), (node, b"%d" % value))


def running_replica(primary, replica):
    value = roll_back(primary, primary, [primary])
    primary.start()
    expect_leader(replica, value)


def both_restart(primary, replica):
    value = roll_back(primary, primary, SERVERS)
    primary.start()
    time.sleep(3)
    replica.start()
    expect_leader(replica, value)


def both_restart_after_rewrite(primary, replica):
    for node in SERVERS:
        node.call("BGREWRITEAOF")
    time.sleep(2)
    both_restart(primary, replica)


def rolled_back_replica(primary, replica):
    """The primary's files look like copies, so it offers the lead to the replica."""
    value = roll_back(primary, replica, SERVERS)
    path = primary.file("nodes.conf.aof-position")
    os.utime(path, ns=(primary.file("appendonlydir/appendonly.aof.manifest").stat().st_mtime_ns,) * 2)
    for node in replica, primary:
        node.start()
    expect_leader(primary, value)


def no_failover(primary, replica):
    replica.call("CONFIG", "SET", "cluster-replica-no-failover", "yes")
    value = roll_back(primary, primary, [primary])
    primary.start()
    time.sleep(20)
    expect("the primary's state", field(primary, "sync_replication_state"), "not-member")
    run("diagnose", primary, code=AT_RISK, shows=["Next:  redis-cli -h %s -p 6379 CLUSTER FAILOVER FORCE" % replica.host])
    promote(replica, "FORCE")
    replica.call("CONFIG", "SET", "cluster-replica-no-failover", "no")
    expect_leader(replica, value)


def intact_primary(primary, replica):
    """A crash alone causes no failover, even if it is repeated before the next write."""
    value = primary.call("INCR", "counter")
    for _ in range(2):
        primary.kill()
        primary.start()
        time.sleep(0.3)
    expect_leader(primary, value)


def absent_replica(primary, replica):
    value = primary.call("INCR", "counter")
    for node in SERVERS:
        node.kill()
    primary.start()
    within(10, "the primary serves alone", lambda: primary.call("GET", "counter") == b"%d" % value)
    replica.start()


def main():
    create(*SYNCHRONOUS)
    for step in selected([running_replica, both_restart, both_restart_after_rewrite, rolled_back_replica, no_failover,
                          intact_primary, intact_primary, absent_replica]):
        print(step.__name__, flush=True)
        roles = await_roles()
        time.sleep(3)
        step(*roles)


end_with(main)
