#!/usr/bin/env python3
"""The health checks as a rolling restart uses them, and metrics-bind. Runs in a lab of three cluster nodes."""
from tests.lib import sync
from tests.lib.cluster import STOCK_IP, Ours, all_ok, end_with, ok, within
from tests.lib.resp import Error
from tests.lib.scrape import get

PRIMARY, REPLICA, SPARE = NODES = [Ours(1), Ours(2), Ours(3)]
PATIENCE_S = 60
NO_SLOTS = "shard: the node's shard has no slots"
UNSYNCHRONISED = "shard: the replica is not synchronised with its primary"
CLUSTER_DOWN = "cluster: the cluster is down"


def await_page(host, path, *failures):
    wanted = (503, "".join(line + "\n" for line in failures)) if failures else (200, "ok\n")
    within(PATIENCE_S, "%s of %s is %s" % (path, host, wanted), lambda: get(host, path) == wanted)


def await_accepted(node, *command):
    within(PATIENCE_S, "%r accepts %r" % (node, command), lambda: not isinstance(node.call(*command), Error))


def new_node(node):
    await_page(node.host, "/healthz")
    await_page(node.host, "/readyz/local")
    await_page(node.host, "/readyz/shard", NO_SLOTS, CLUSTER_DOWN)


def shard_without_slots():
    ok(PRIMARY, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    for node, peer in (REPLICA, PRIMARY), (SPARE, PRIMARY), (SPARE, REPLICA):
        ok(node, "CLUSTER", "MEET", peer.host, peer.port)
    all_ok(NODES, PATIENCE_S)
    await_page(PRIMARY.host, "/readyz/shard")
    await_accepted(REPLICA, "CLUSTER", "REPLICATE", SPARE.id())
    for node in SPARE, REPLICA:
        await_page(node.host, "/readyz/shard", NO_SLOTS)
        await_page(node.host, "/readyz")


def replica_in_resync():
    ok(PRIMARY, "CONFIG", "SET", "repl-diskless-sync-delay", 1000)
    ok(REPLICA, "CLUSTER", "REPLICATE", PRIMARY.id())
    await_page(REPLICA.host, "/readyz/shard", UNSYNCHRONISED)
    await_page(REPLICA.host, "/readyz")
    ok(PRIMARY, "CONFIG", "SET", "repl-diskless-sync-delay", 0)
    await_page(REPLICA.host, "/readyz/shard")


def replica_that_cannot_be_elected():
    """Under the default mode it leaves the in-sync set, and must not hold up a rolling restart."""
    await_accepted(PRIMARY, "CLUSTER", "VOTERS", "SET", SPARE.id())
    sync.await_status(REPLICA, mode="auto", state="in-sync")
    ok(REPLICA, "CONFIG", "SET", "cluster-replica-no-failover", "yes")
    sync.await_status(REPLICA, state="out-of-sync")
    await_page(REPLICA.host, "/readyz/shard")
    ok(REPLICA, "CONFIG", "SET", "cluster-replica-no-failover", "no")


def replica_outside_the_in_sync_set():
    """The replica has its link, but cannot join the set while the only witness is stopped."""
    ok(REPLICA, "CLUSTER", "REPLICATE", SPARE.id())
    await_accepted(PRIMARY, "CONFIG", "SET", "sync-replication", "yes")
    within(PATIENCE_S, "the primary has a term", lambda: b"few-replicas" in PRIMARY.call("CLUSTER", "SYNC", "STATUS"))
    SPARE.pause()
    ok(REPLICA, "CLUSTER", "REPLICATE", PRIMARY.id())
    await_page(REPLICA.host, "/readyz/shard", "shard: the replica is not in the in-sync set")
    SPARE.resume()
    await_page(REPLICA.host, "/readyz/shard")


def host_address():
    """A node on a DPDK port answers on an address of the kernel, as a probe of its pod needs."""
    SPARE.kill()
    SPARE.append("slotwire.conf", "metrics-bind " + STOCK_IP, "protected-mode yes")
    SPARE.start()
    within(PATIENCE_S, "protected mode rejects the probe", lambda: get(STOCK_IP, "/healthz")[0] == 403)
    ok(SPARE, "CONFIG", "SET", "metrics-allow", "0.0.0.0/0")
    await_page(STOCK_IP, "/healthz")


def main():
    new_node(PRIMARY)
    shard_without_slots()
    replica_in_resync()
    replica_that_cannot_be_elected()
    replica_outside_the_in_sync_set()
    host_address()


end_with(main)
