"""The subcommand diagnose reports each kind of write pause, and its end."""
from tests.lib import partition
from tests.lib.cluster import expect, ok, within
from tests.lib.cluster_cli import AT_RISK, await_run, run
from tests.lib.resp import Client
from tests.lib.sites import run_cases
from tests.lib.standby import clusters
from tests.lib.stock import info

SHAPE = 3, 1, "cluster-node-timeout 60000", "shutdown-timeout 60"


def expect_paused(primary, reason, cause):
    within(10, "writes are paused", lambda: info(primary, "clients")["paused_reason"] == reason)
    output = run("diagnose", primary, code=AT_RISK, shows=["The shard of %r has paused writes" % primary, cause])
    expect("the paused shards", output.count("has paused writes"), 1)
    expect("advice that loses data", "Loses:" in output, False)


def expect_serves(node):
    await_run("diagnose", node, shows=["Every shard serves"])


def hold_back(primary, replica):
    """The replica lacks a write, so a handover or a shutdown waits for it."""
    ok(replica, "CLIENT", "PAUSE", 60000, "WRITE")
    ok(primary, "SET", "{b}key", 1)


def client_pause():
    cluster, = clusters(SHAPE)
    primary, _, _, replica, _, _ = cluster.nodes
    ok(replica, "CLIENT", "PAUSE", 60000, "WRITE")
    expect_serves(primary)
    ok(primary, "CLIENT", "PAUSE", 60000, "WRITE")
    expect_paused(primary, "client_pause", "CLIENT UNPAUSE")
    fields = info(primary, "clients")
    expect("INFO", (fields["paused_actions"], 0 < int(fields["paused_timeout_milliseconds"]) <= 60000), ("write", True))
    cluster.each("CLIENT", "UNPAUSE")
    expect_serves(primary)


def handover():
    cluster, = clusters(SHAPE)
    primary, _, _, replica, _, _ = cluster.nodes
    hold_back(primary, replica)
    ok(replica, "CLUSTER", "FAILOVER")
    expect_paused(primary, "failover_in_progress", "handing over to a replica")
    ok(replica, "CLIENT", "UNPAUSE")
    expect_serves(primary)


def shutdown():
    cluster, = clusters(SHAPE)
    primary, _, _, replica, _, _ = cluster.nodes
    hold_back(primary, replica)
    waiting = Client(primary.host, primary.port)
    waiting.send("SHUTDOWN")
    expect_paused(primary, "shutdown_in_progress", "SHUTDOWN ABORT")
    ok(primary, "SHUTDOWN", "ABORT")
    ok(replica, "CLIENT", "UNPAUSE")
    expect_serves(primary)


def slot_handover():
    """The source does not receive the target's claim."""
    cluster, = clusters((3, 0, "cluster-node-timeout 60000"))
    source, target, third = cluster.nodes
    others = [source.number, third.number]
    with partition.dropping("paused_writes", [([target.number], others)], *partition.BUS):
        ok(source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 0, "NODE", target.id())
        expect_paused(source, "slot_migration_in_progress", "handing some slots over")
    expect_serves(source)


run_cases(client_pause, handover, shutdown, slot_handover)
