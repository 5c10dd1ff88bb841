#!/usr/bin/env python3
"""A client without cluster support uses a single shard through a floating IP that follows the primary.
"slotwire cluster create" then extends that shard to a synchronous site with an arbiter."""
import os
import re

from tests.lib.cluster import (Failed, Node, Ours, all_ok, check_clean, end_stock, end_with, expect, ok, promote, stock_nodes,
                               tool_ok, within)
from tests.lib.cluster_cli import AT_RISK, await_risks, run
from tests.lib.partition import dropping
from tests.lib.resp import Client, Closed, Error
from tests.lib.scrape import get
from tests.lib.stock import field

PATIENCE_S = 120
A, B, THIRD = SITE = [Ours(number) for number in (1, 2, 3)]
ADDRESSES = "10.77.0.100", "fd77::100"


def await_holder(holder, *others):
    def has_moved():
        return ([field(node, "floating_ip") for node in (holder, *others)] == [" ".join(ADDRESSES)] + [""] * len(others) and
                all(Node(address).call("CLUSTER", "MYID") == holder.id().encode() for address in ADDRESSES))

    within(PATIENCE_S, "only %r has the addresses" % holder, has_moved)


def several_slots():
    client, waiting = Client(ADDRESSES[0]), Client(ADDRESSES[0])
    many = ["key:%d" % i for i in range(2000)]
    script = "#!lua\nreturn redis.call('COPY', KEYS[1], KEYS[2]) + redis.call('EXISTS', KEYS[1], KEYS[2])"
    waiting.send("BLMOVE", "from", "to", "LEFT", "LEFT", 0)
    for command, reply in ((("MSET", "a", 1, "b", 2), b"OK"), (("RENAME", "b", "c"), b"OK"),
                           (("MGET", "a", "b", "c"), [b"1", None, b"2"]), (("EVAL", script, 2, "a", "d"), 3),
                           (("MSET", *[word for key in many for word in (key, key)]), b"OK"), (("DEL", *many[1:]), 1999),
                           (("WATCH", "a", "b"), b"OK"), (("MULTI",), b"OK"), (("INCR", "a"), b"QUEUED"),
                           (("RPUSH", "from", "x"), b"QUEUED"), (("EXEC",), [2, 1]),
                           (("SELECT", 3), b"OK"), (("MSET", "a", 5, "b", 6), b"OK")):
        expect(repr(command[:3]), client.call(*command), reply)
    expect("BLMOVE", waiting.read(), b"x")
    for command in ("SSUBSCRIBE", "a", "b"), ("MIGRATE", B.host, B.port, "", 0, 1000, "KEYS", "a", "b"):
        expect(command[0], "CROSSSLOT" in str(client.call(*command)), True)
    expect("a replica redirects", "MOVED" in str(B.call("MGET", "a", "b")), True)
    within(PATIENCE_S, "the replica has the data", lambda: A.call("DEBUG", "DIGEST") == B.call("DEBUG", "DIGEST"))


def no_atomic_migration():
    """A command on several slots cannot be forwarded to the target of a migration."""
    expect("MEET", A.call("CLUSTER", "MEET", THIRD.host, THIRD.port), b"OK")
    all_ok([A, B, THIRD], PATIENCE_S)
    reply = A.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 0, "NODE", THIRD.id())
    expect("MIGRATESLOTS: %r" % reply, isinstance(reply, Error), False)
    within(PATIENCE_S, "the job fails", lambda: "cluster-allow-cross-slot" in str(A.call("CLUSTER", "GETSLOTMIGRATIONS")))
    expect("SETSLOT", A.call("CLUSTER", "SETSLOT", 3300, "MIGRATING", THIRD.id()), b"OK")  # the slot of b
    for keys in ("a", "b"), ("b", "a"):
        expect("MGET with an open slot", "CROSSSLOT" in str(A.call("MGET", *keys)), True)
    expect("SETSLOT", A.call("CLUSTER", "SETSLOT", 3300, "STABLE"), b"OK")


def configure(nodes, *words):
    for node in nodes:
        within(PATIENCE_S, "CONFIG SET %r" % (words,), lambda n=node: n.call("CONFIG", "SET", *words) == b"OK")


def redis_prevents_voters(redis):
    ok(A, "CLUSTER", "MEET", redis.host, redis.port)
    all_ok([*SITE, redis], PATIENCE_S)
    within(PATIENCE_S, "the voters are refused",
           lambda: b"does not support explicit voters" in A.call("CLUSTER", "VOTERS", "SET", *map(Ours.id, SITE)))
    ok(A, "CLUSTER", "FORGET", redis.id())
    ok(redis, "CLUSTER", "RESET", "HARD")
    all_ok(SITE, PATIENCE_S)


def redis_is_rejected(redis):
    rejection = "Rejecting node " + redis.id()
    within(PATIENCE_S, "Redis is rejected",
           lambda: ok(redis, "CLUSTER", "MEET", A.host, A.port) or rejection in A.file("slotwire.log").read_text())
    if A.id().encode() in redis.call("CLUSTER", "NODES") or redis.id().encode() in A.call("CLUSTER", "NODES"):
        raise Failed("Redis has joined")


def site_create(redis):
    """The third node becomes the arbiter, and the shard keeps its data."""
    THIRD.stop()
    THIRD.append("slotwire.conf", "cluster-arbiter yes", "availability-zone a")
    THIRD.start()
    redis_prevents_voters(redis)
    configure([A], "availability-zone", "a")
    configure([B], "availability-zone", "b")
    run("create", *SITE, "--yes", code=AT_RISK, shows=["The loss of a would stop the quorum", "three domains"])
    configure([THIRD], "availability-zone", "c")
    run("create", *SITE, "--yes", shows=["arbiter", "The cluster is ready."])
    configure([A, B], "sync-replication", "yes")
    run("create", *SITE, "--yes", code=AT_RISK, shows=["Lower min-sync-replicas"])
    configure([A, B], "min-sync-replicas", 0)
    run("create", *SITE, "--yes", shows=["The cluster is ready."])
    expect("a write", Node(ADDRESSES[0]).call("INCR", "a"), 3)


def await_risks_everywhere(*risks):
    await_risks(THIRD, *risks)
    critical = {"cluster_domain_" + risk.split()[0] for risk in risks}
    for node in SITE:
        within(PATIENCE_S, "%r reports %r" % (node, critical),
               lambda n=node: {name for name in n.info() if name.startswith("cluster_domain_")} == critical)


def site_check():
    await_risks_everywhere()
    configure([A], "min-sync-replicas", 1)
    await_risks_everywhere(*["%s would stop the shard of %r: too few in-sync replicas for min-sync-replicas, so writes fail."
                             % (zone, A) for zone in "ab"])
    configure([A], "min-sync-replicas", 0)
    # The check fails while an lcore is stalled.
    within(PATIENCE_S, "the arbiter is ready", lambda: get(THIRD.host, "/readyz") == (200, "ok\n"))
    expect("the voters and arbiters of /nodes", set(re.findall(r"^(?:voter|arbiter) .*", get(A.host, "/nodes")[1], re.M)),
           {"arbiter " + THIRD.id()} | {"voter " + node.id() for node in SITE})
    for seed in A, THIRD:
        check_clean(seed, PATIENCE_S)
        run("rebalance", seed, "--fill-empty", "--yes", shows=["Nothing to move."])
        run("reshard", seed, "--to", THIRD, "--total", 1, "--yes", code=2, shows=["is an arbiter"])
    expect("redis-cli lists the arbiter", THIRD.id() in tool_ok("check", A), False)


def unconfirmed_delivery():
    """XREADGROUP changes the group of a stream in its second slot. No reply may reveal that early."""
    reader, observer = Client(A.host, timeout=PATIENCE_S), Client(A.host, timeout=PATIENCE_S)
    reader.pipeline([("XGROUP", "CREATE", key, "group", 0, "MKSTREAM") for key in ("s1", "s2")] +
                    [("XADD", "s2", "*", "field", "value")] * 5000)
    B.pause()
    reader.send("XREADGROUP", "GROUP", "group", "consumer", "STREAMS", "s1", "s2", ">", ">")
    within(PATIENCE_S, "the delivery waits", lambda: field(A, "sync_held_clients") == "1")
    observer.send("XPENDING", "s2", "group")
    within(PATIENCE_S, "XPENDING waits too", lambda: field(A, "sync_held_clients") == "2")
    B.resume()
    expect("the delivery", (len(reader.read()[0][1]), observer.read()[0]), (5000, 5000))


def await_member(node):
    """A former primary still reports in-sync by its old record, until it has a link and the new record."""
    configure(SITE, "cluster-node-timeout", 60000)
    within(PATIENCE_S, "%r is in sync" % node, lambda: (
        field(node, "role") == "slave" and field(node, "master_link_status") == "up" and
        field(A, "sync_replication_term") == field(B, "sync_replication_term") and
        field(node, "sync_replication_state") == "in-sync"))


def cut_off_primary():
    """The clients still reach it. The timeout is short only during a fault, so that a stall causes no failover."""
    client = Client(ADDRESSES[0], timeout=PATIENCE_S)
    expect("a write", client.call("INCR", "a"), 4)
    with dropping("cut", [([1], [2, 3]), ([2, 3], [1])]):
        configure(SITE, "cluster-node-timeout", 2000)
        await_holder(B, A, THIRD)
        await_risks(B, *["%s would stop the quorum: no majority of the voters." % zone for zone in "bc"],
                    "b would stop the shard of %r: no replica that can be elected." % B)
        expect("the failed node's domain", bool(re.search(r"^a .*it is down", run("check", B, code=AT_RISK), re.M)), True)
    try:
        raise Failed("the old connection got %r" % client.call("PING"))
    except (ConnectionError, Closed):
        pass
    await_member(A)
    await_holder(B, A, THIRD)


def paused_primary():
    B.pause()
    configure([A, THIRD], "cluster-node-timeout", 2000)
    await_holder(A, THIRD)
    B.resume()
    await_member(B)
    await_holder(A, B, THIRD)


def lost_nodes_conf():
    """The node then claims the slots of its keys, but must leave the addresses alone."""
    within(PATIENCE_S, "SAVE", lambda: A.call("DEBUG", "DIGEST") == B.call("DEBUG", "DIGEST") and A.call("SAVE") == b"OK")
    A.kill()
    A.file("nodes.conf").unlink()
    A.append("slotwire.conf", "cluster-require-full-coverage no")
    A.start()
    within(PATIENCE_S, "it serves its old data", lambda: A.call("GET", "a") == b"4")
    configure([A], "floating-ip-follows-primary", "yes")  # updates the addresses immediately
    expect("its addresses", field(A, "floating_ip"), "")


def main():
    expect("addresses without slots", [field(node, "floating_ip") for node in SITE], [""] * 3)
    run("create", A, B, "--force", "--yes")
    await_holder(A, B, THIRD)
    several_slots()
    no_atomic_migration()
    redis, = stock_nodes([7001], os.environ["TMPDIR"])
    try:
        site_create(redis)
        redis_is_rejected(redis)
    finally:
        end_stock([redis])
    site_check()
    unconfirmed_delivery()
    cut_off_primary()
    paused_primary()
    promote(B)
    await_holder(B, A, THIRD)
    within(PATIENCE_S, "the data", lambda: Node(ADDRESSES[0]).call("MGET", "a", "c") == [b"4", b"2"])
    lost_nodes_conf()


end_with(main)
