#!/usr/bin/env python3
"""Ends outages with the commands that "slotwire cluster diagnose" prints, and stops nodes after drain or by SIGTERM."""
import re
import time

from tests.lib import partition
from tests.lib.cluster import Node, expect, ok
from tests.lib.cluster_cli import AT_RISK, await_run, run
from tests.lib.sites import DURABLE, EPOCHS_ONLY, NODES, SYNC, await_reply, boot, is_primary, run_cases, site
from tests.lib.standby import clusters


def filled(*directives):
    nodes = site(*directives)
    ok(nodes[0], "SET", "key", "kept")
    expect("WAIT", nodes[0].call("WAIT", 1, 0), 1)
    time.sleep(2)
    return nodes


def recover(survivor, *texts):
    time.sleep(8)  # no automatic failover ends these outages
    output = run("diagnose", survivor, code=AT_RISK, shows=texts, timeout=())
    for host, port, command in re.findall(r"redis-cli -h (\S+) -p (\d+)(?: -e)? (.*)", output):
        expect(command, Node(host, int(port)).call(*command.split())[:2], b"OK")
    await_run("diagnose", survivor, shows=["Every shard serves"])
    expect("the data", survivor.call("GETSET", "key", "new"), b"kept")


def no_quorum():
    a, b, arbiter = filled(*DURABLE)
    a.kill()
    arbiter.kill()
    recover(b, "no majority of the voters", "Next:  start %r" % arbiter, "VOTERS ACCEPT-LOSS\n")


def no_member():
    a, b, _ = filled(*SYNC)
    ok(b, "SAVE")
    for action in a.kill, b.kill, a.start, b.start:
        action()
    recover(b, "primary, 0 keys", "replica, 1 keys", "SYNC ACCEPT-LOSS")


def last_member_down():
    a, b, _ = filled(*DURABLE)
    b.stop()
    a.kill()
    b.start()
    recover(b, "Next:  start %r" % a, "Else:  redis-cli", "SYNC ACCEPT-LOSS")


def no_candidate():
    a, b, _ = filled(*DURABLE, "cluster-replica-no-failover yes")
    a.kill()
    recover(b, "replica-no-failover is set", "FAILOVER FORCE", "Loses: nothing")


def few_replicas():
    a, b, _ = filled(*DURABLE, "min-sync-replicas 1")
    b.kill()
    recover(a, "Next:  start %r" % b, "min-sync-replicas 0")


def empty_primary():
    a, b, _ = filled("cluster-replica-no-failover yes")
    a.kill()
    starter = a.launch()
    recover(b, "primary, 0 keys", "replica, 1 keys", "FAILOVER FORCE")
    starter.wait()


def stranger_at_an_address():
    """The primary is empty, and its replica has restarted without any files."""
    a, b = NODES[:2]
    for node in a, b:
        boot(node)
    run("create", a, b, "--yes", "--force")
    ok(a, "SET", "key", "lost")
    expect("WAIT", a.call("WAIT", 1, 0), 1)
    time.sleep(2)
    a.kill()
    boot(b)
    starter = a.launch()
    run("diagnose", a, code=AT_RISK, shows=["%r, replica, unreachable" % b, "empty-primary-restart serve"])
    ok(a, "CONFIG", "SET", "empty-primary-restart", "serve")
    starter.wait()


def empty_primary_with_a_standby():
    """The nodes exchange the site's record on each new link, which must not make the silent primary look alive."""
    active, standby = clusters((3, 0, "cluster-node-timeout 1000", EPOCHS_ONLY), (1, 0))
    empty, voter, _ = active.nodes
    replica = NODES[4]
    boot(replica, "cluster-node-timeout 1000", EPOCHS_ONLY)
    ok(replica, "CLUSTER", "MEET", empty.host, empty.port)
    await_reply(replica, b"OK", "CLUSTER", "REPLICATE", empty.id())
    active.fill(30)
    expect("WAIT", empty.call("WAIT", 1, 0), 1)
    run("follow", standby.nodes[0], "--source", empty, "--yes")
    replica.kill()
    empty.kill()
    voter.kill()
    starter = empty.launch()
    for pause in 2.5, 0.3, 0.6, 0.9:
        voter.kill()
        time.sleep(pause)
        voter.start()
        await_reply(voter, b"%s:6379@16379 master,fail" % empty.host.encode(), "CLUSTER", "NODES")
    ok(empty, "CONFIG", "SET", "empty-primary-restart", "serve")
    starter.wait()


def lost_majority(restarts=False):
    """Primaries that return with older files would overwrite their replicas."""
    nodes = NODES[:6]
    for node in nodes:
        boot(node, "cluster-replica-no-failover yes")  # an empty primary's own request sometimes wins
    run("create", *nodes, "--yes", "--force")
    first, *lost = filter(is_primary, nodes)
    for node, key in zip(lost, "ca"):
        ok(node, "SET", key, "kept")
        expect("WAIT", node.call("WAIT", 1, 0), 1)
    time.sleep(2)
    for node in lost:
        node.kill()
    starters = [node.launch() for node in lost if restarts]
    time.sleep(8)
    output = run("diagnose", first, code=AT_RISK, timeout=())
    expect("a start is the safest step", "Next:  start" in output, False)
    way = "FORCE" if restarts else "TAKEOVER"  # an empty primary still votes
    heirs = [Node(host) for host in re.findall(r"Next:  redis-cli -h (\S+) -p 6379 CLUSTER FAILOVER " + way, output)]
    for heir in heirs:
        ok(heir, "CLUSTER", "FAILOVER", way)
    await_run("diagnose", first, shows=["Every shard serves"])
    expect("the keys", [heir.call("DBSIZE") for heir in heirs], [1, 1])
    for starter in starters:
        starter.wait()


def empty_majority():
    lost_majority(restarts=True)


def split_brain():
    a, b, _ = filled(*DURABLE)
    with partition.dropping("cut", [([1], [2, 3]), ([2, 3], [1])]):
        await_reply(b, b"kept", "GET", "key")
        await_reply(a, b"OK", "CLUSTER", "VOTERS", "ACCEPT-LOSS")
        for node in a, b:
            await_run("diagnose", node, code=AT_RISK, shows=["SPLIT BRAIN"])


def drained_server():
    nodes = site(*DURABLE, shards=3)
    a, b, arbiter = nodes[0:6:2], nodes[1:6:2], nodes[6]
    run("drain", a[0], code=2, shows=["needs --node"])
    run("drain", a[0], "--domain", "a", "--domain", "b", code=2, shows=["only one --domain"])
    run("drain", a[0], "--domain", "c", code=2, shows=["No node is in the domain"])
    run("drain", a[0], "--domain", "a", "--node", arbiter, "--wait", 1, code=AT_RISK, shows=["would stop the quorum"])
    run("drain", a[0], "--domain", "a", "--dry-run", shows=["would take over"])
    expect("primaries on a", sum(map(is_primary, a)), 2)
    run("drain", a[0], "--domain", "a", shows=["%r can be stopped" % node for node in a])
    for node in a:
        node.kill()
    run("diagnose", b[0], shows=["Every shard serves"])
    run("drain", b[0], "--node", b[0], "--wait", 1, code=AT_RISK, shows=["no connected replica"])
    for node in a:
        node.start()
    run("drain", b[0], "--domain", "b")
    expect("primaries on a", sum(map(is_primary, a)), 3)


def drained_voters():
    """Without explicit voters, the votes move with the failovers."""
    nodes = NODES[:6]
    for node in nodes:
        boot(node, *SYNC)
    run("create", *nodes, "--yes")
    first, second, third = filter(is_primary, nodes)
    run("drain", first, "--node", first, "--node", second)
    first.kill()
    second.kill()
    time.sleep(5)
    run("diagnose", third, shows=["Every shard serves"])


def restricted_handover():
    a, b, _ = filled(*DURABLE, "shutdown-on-sigterm failover", "cluster-node-timeout 60000", "masteruser replicator",
                     "masterauth secret", "user replicator on >secret +psync +replconf +ping")
    a.stop()
    expect("the replica has taken over", is_primary(b), True)
    await_reply(b, b"kept", "GET", "key")


run_cases(no_quorum, no_member, last_member_down, no_candidate, few_replicas, empty_primary, stranger_at_an_address,
          empty_primary_with_a_standby, lost_majority, empty_majority, split_brain, drained_server, drained_voters,
          restricted_handover)
