#!/usr/bin/env python3
"""A site that the tools call safe is safe, and an operator's mistake neither stops it nor loses answered writes."""
import re
import threading
import time

from tests.lib import partition
from tests.lib.cluster import expect, key_slot, ok, within
from tests.lib.cluster_cli import AT_RISK, await_run, run
from tests.lib.sites import DURABLE, NODES, SYNC, await_reply, boot, is_primary, run_cases, site

SURVIVES = ["The cluster survives"]


def refused(node, text, *command):
    reply = node.call(*command)
    expect("%r is refused: %r" % (command, reply), text in reply, True)


def firewall():
    """Only the connections of one direction are blocked. The others carry the votes, so the site is still safe."""
    for blocked, peers in (3, [1, 2]), (2, [3]):
        a, b, _ = nodes = site(*DURABLE)
        with partition.dropping("firewall", [([blocked], peers)], "tcp dport 16379"):
            nodes[blocked - 1].kill()
            nodes[blocked - 1].start()
            time.sleep(8)
            run("check", a, shows=SURVIVES)
            ok(a, "SET", "key", "value")
            a.kill()
            await_reply(b, b"value", "GET", "key")
        a.start()
        await_run("check", b, shows=SURVIVES)


def unfit_successor():
    a, b, _ = nodes = site(*DURABLE, creates=False)
    ok(b, "CONFIG", "SET", "min-sync-replicas", 1)
    run("create", *nodes, "--yes", code=AT_RISK, shows=["Lower min-sync-replicas"])
    run("create", *nodes, "--yes", "--force")
    ok(a, "SET", "key", "value")
    for directive in "min-sync-replicas", "min-replicas-to-write", "maxmemory":
        ok(b, "CONFIG", "SET", directive, 1)
        await_run("check", a, code=AT_RISK, shows=["The loss of a", "%r cannot accept writes" % b, "its " + directive])
        ok(b, "CONFIG", "SET", directive, 0)
        await_run("check", a, shows=SURVIVES)


def full_arbiter():
    a, _, arbiter = site(*DURABLE)
    arbiter.lab("fill_disk")
    ok(a, "SET", "key", "value")
    await_run("check", a, code=AT_RISK, shows=["cannot vote: cluster-config-file cannot be written"])
    arbiter.lab("free_disk")
    await_run("check", a, shows=SURVIVES)


def named_dead_arbiter():
    a, _, arbiter = site(*DURABLE)
    arbiter.kill()
    output = run("check", a, "--zone", "%r=third" % arbiter, code=AT_RISK, shows=["counts as failed", "(it is down)"])
    expect("it is not called running", "is running" in output, False)


def second_site():
    first, second = site(*DURABLE), site(*DURABLE, first=3)
    for node, other in (second[0], first[2]), (first[2], second[2]), (first[1], second[0]):
        ok(node, "CLUSTER", "MEET", other.host, other.port)
    time.sleep(5)
    expect("known nodes", {node.info()["cluster_known_nodes"] for node in first + second}, {"3"})
    for nodes in first, second:
        ok(nodes[0], "SET", "key", "value")
    ok(second[0], "CLUSTER", "MEET", first[2].host, 6379, 16379, "FORCE")
    await_reply(first[0], b"cluster_known_nodes:6", "CLUSTER", "INFO")


def restart_across_cut():
    nodes = site(*DURABLE, shards=3)
    restarted, other = (next(filter(is_primary, nodes[side:6:2])) for side in (0, 1))
    with partition.dropping("cut", [([1, 3, 5], [2, 4, 6]), ([2, 4, 6], [1, 3, 5])]):
        expect("FLUSHALL, which removes the replica from the set", restarted.call("FLUSHALL"), b"OK")
        time.sleep(4)
        restarted.kill()
        await_reply(other, b"cluster_state:fail", "CLUSTER", "INFO")
        restarted.start()
        await_reply(other, b"cluster_state:ok", "CLUSTER", "INFO")


def stale_flag():
    """A replica whose FAIL flag no voter shares starts no election."""
    a, b, _ = site(*DURABLE, "cluster-node-timeout 5000")
    b.stop()
    conf = b.file("nodes.conf")
    text = re.sub(r"(%s:\S+ master)" % a.host, r"\1,fail", conf.read_text())
    conf.write_text(re.sub(r" checksum \w+", "", text))
    b.start()
    await_reply(b, b"state:in-sync", "INFO", "replication")
    time.sleep(1)
    expect("the flag, which the voters' records refute", b"fail" in b.call("CLUSTER", "NODES"), False)
    expect("requests for votes", b.info().get("cluster_stats_messages_auth-req_sent"), None)


def reset_arbiter():
    a, b, arbiter = site(*DURABLE)
    b.kill()
    await_reply(arbiter, b"cluster_voters_reachable:2", "CLUSTER", "INFO")
    for mode in "HARD", "SOFT":
        refused(arbiter, b"would stop without it", "CLUSTER", "RESET", mode)
    ok(a, "CLUSTER", "VOTERS", "SET", a.id())
    await_reply(arbiter, b"OK", "CLUSTER", "RESET", "HARD")
    time.sleep(5)
    ok(a, "SET", "key", "value")


def open_move():
    _, target, source = nodes = NODES[:3]
    slot = key_slot(b"key")
    for node in nodes:
        boot(node, "min-sync-replicas 0")
    run("create", *nodes, "--replicas", 0, "--yes", "--force")

    def switch(value, state):
        for node in nodes:
            ok(node, "CONFIG", "SET", "sync-replication", value)
            await_reply(node, b"sync_replication_state:" + state, "INFO", "replication")

    ok(target, "CLUSTER", "SETSLOT", slot, "IMPORTING", source.id())
    ok(source, "CLUSTER", "SETSLOT", slot, "MIGRATING", target.id())
    switch("yes", b"serving")
    expect("SET through ASK", target.pipeline([["ASKING"], ["SET", "key", "answered"]]), [b"OK", b"OK"])
    for node, state, peer in (source, "MIGRATING", target), (target, "IMPORTING", source):
        for words in ["STABLE"], [state, node.id()], ["NODE", source.id()]:
            refused(node, b"could hide answered writes", "CLUSTER", "SETSLOT", slot, *words)
        refused(node, b"could hide answered writes", "CLUSTER", "FORGET", peer.id())
    switch("no", b"off")
    for node in target, source:
        await_reply(node, b"OK", "CLUSTER", "SETSLOT", slot, "NODE", target.id())
    expect("GET", target.call("GET", "key"), b"answered")


def three_copies(*directives):
    """Returns a site and a third member of its shard, which has the directives and is no voter."""
    primary, replica, arbiter = site(*DURABLE)
    third = NODES[3]
    boot(third, *DURABLE, *directives)
    ok(third, "CLUSTER", "MEET", primary.host, primary.port)
    await_reply(third, b"OK", "CLUSTER", "REPLICATE", primary.id())
    await_reply(third, b"sync_replication_replicas:2", "INFO", "replication")
    ok(primary, "SET", "key", "old")
    time.sleep(2)
    return primary, replica, arbiter, third


def both_removed():
    """Neither survivor learns that it has left the in-sync set, but one still receives the next write."""
    forbidden = "cluster-replica-no-failover yes"
    for ending, directive in ("kill", ""), ("stop", ""), ("kill", forbidden), (None, forbidden):
        primary, stale, arbiter, survivor = three_copies(directive)
        with partition.dropping("bus", [([1, 3], [4])], *partition.BUS), partition.dropping("cut", [([1, 3], [2])]):
            ok(primary, "SET", "key", "answered")
            primary.kill()
            arbiter.kill()
            if ending:
                getattr(survivor, ending)()
                survivor.start()
            time.sleep(4)
            await_reply(stale, b"OK", "CLUSTER", "VOTERS", "ACCEPT-LOSS")
            await_reply(survivor, b"answered", "GET", "key")
        survivor.kill()


def missed_removal():
    """The survivor's bus is cut while the primary removes another replica, and it crashes after the next write."""
    primary, stale, arbiter, survivor = three_copies()
    writer = threading.Thread(target=ok, args=(primary, "SET", "key", "answered"))
    with partition.dropping("bus", [([1, 3], [4])], *partition.BUS):
        stale.kill()
        writer.start()
        writer.join(0.15)
    writer.join()
    for node in survivor, primary, arbiter:
        node.kill()
    stale.start()
    survivor.start()
    ok(survivor, "CONFIG", "SET", "cluster-replica-no-failover", "yes")  # so that the stale copy asks first
    time.sleep(8)
    await_reply(survivor, b"OK", "CLUSTER", "VOTERS", "ACCEPT-LOSS")
    time.sleep(3)
    ok(survivor, "CONFIG", "SET", "cluster-replica-no-failover", "no")
    await_reply(survivor, b"answered", "GET", "key")


def simultaneous_commands():
    nodes = site(*SYNC, "cluster-replica-no-failover yes", shards=3)
    survivors = nodes[1:6:2]
    for node in nodes[::2]:
        node.kill()
    for node in survivors:
        await_reply(node, b"cluster_voters_quorum:0", "CLUSTER", "INFO")
    time.sleep(2)
    threads = [threading.Thread(target=node.call, args=("CLUSTER", "VOTERS", "ACCEPT-LOSS")) for node in survivors]
    for action in threading.Thread.start, threading.Thread.join:
        for thread in threads:
            action(thread)
    within(30, "every shard serves", lambda: all(b"serving" in node.call("CLUSTER", "SYNC", "STATUS") for node in survivors))


def repeated_command():
    """The only survivor of a shard is down during the first command."""
    nodes = site(*DURABLE, "cluster-replica-no-failover yes", shards=2)
    late, first = sorted(nodes[1:4:2], key=is_primary)
    time.sleep(2)
    for node in late, *nodes[::2]:
        node.kill()
    await_reply(first, b"Shards that stay down: 1", "CLUSTER", "VOTERS", "ACCEPT-LOSS")
    late.start()
    time.sleep(5)
    await_reply(first, b"OK", "CLUSTER", "VOTERS", "ACCEPT-LOSS")
    await_reply(late, b"serving", "CLUSTER", "SYNC", "STATUS")


run_cases(firewall, unfit_successor, full_arbiter, named_dead_arbiter, second_site, restart_across_cut, stale_flag,
          reset_arbiter, open_move, both_removed, missed_removal, simultaneous_commands, repeated_command)
