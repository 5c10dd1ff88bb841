"""States in which slotwire cluster reconcile may only reconnect nodes and print a diagnosis."""
import time

from tests.lib.cluster import expect, ok, within
from tests.lib.reconciling import (BRIEFLY, FAILED, Run, Writer, await_failure, created, eventually, expect_cluster,
                                   expect_members, fresh, lose_volume, refusal, shards_of, view, watching)
from tests.lib.sites import DURABLE, NODES, run_cases, site
from tests.lib.standby import await_equal, clusters
from tests.lib.stock import info
from tests.nodesim.lab.library import c

TOOL_HOST = -1


def expect_refusals(listed, known, shows, replicas=1):
    """Neither a single run nor --watch does more than reconnect the known nodes."""
    refusal(listed, "--prune", replicas=replicas, shows=shows).expect_only_meetings(known)
    with watching(listed, "--prune", replicas=replicas) as watcher:
        time.sleep(10)
    watcher.expect_only_meetings(known)


def shard_without_copy():
    """Both nodes of a shard return empty. There are new members too, which must wait."""
    members = created(6, "abcabc")
    lost, *others = shards_of(members[0])
    old, known = lost[0].id(), others[0] + others[1]
    lose_volume(*lost)
    await_failure(known[0], old)
    expect_refusals(members + fresh(NODES[6:8], "ab"), known, shows=["(?i)shard"])
    expect("the lost primary keeps its slots", view(known[0])[old].slots > 0, True)


def last_copy_is_absent():
    """The primary returns empty while its replica is down. That copy must be used when it returns."""
    members = created(6, "abcabc", "appendonly yes", "appendfsync always", "cluster-replica-validity-factor 0")
    primary, replica = shards_of(members[0])[0]
    with Writer(members) as writer:
        with writer.replicated():
            replica.stop()
            lose_volume(primary)
        expect_refusals(members, [node for node in members if node is not primary], shows=["(?i)shard"])
        with watching(members):
            replica.start()
            eventually(expect_cluster, members, [2, 2, 2])


def unlisted_shard_is_down():
    """It cannot be drained, and forgetting it would give up its keys."""
    members = created(8, "abcabcab", "appendonly yes", "appendfsync always")
    shard = shards_of(members[0])[-1]
    listed = [node for node in members if node not in shard]
    with Writer(members) as writer:
        with writer.replicated():
            for node in shard:
                node.kill()
        expect_refusals(listed, listed, shows=["(?i)shard"])
        for node in shard:
            node.start()
        eventually(expect_members, members)


def without_majority():
    """Two of three primaries return empty. Their replicas have the data, but only a forced failover could promote them."""
    members = created(6, "abcabc")
    shards = shards_of(members[0])
    lost = [shards[0][0], shards[1][0]]
    with Writer(members):
        pass
    keys = {node: node.call("DBSIZE") for node in members if node not in lost}
    lose_volume(*lost)
    expect_refusals(members, list(keys), shows=["(?i)majority|quorum"])
    expect("the keys", {node: node.call("DBSIZE") for node in keys}, keys)


def site_without_majority():
    primary, replica, arbiter = members = site(*DURABLE)
    lose_volume(primary, arbiter)
    expect_refusals(members, [replica], shows=["(?i)majority|quorum"])
    expect("the survivor's role", replica.call("ROLE")[0], b"slave")


def another_cluster():
    """One name leads to a primary or to a replica of another cluster, and that name may be the first."""
    ours, theirs = clusters((3, 1), (2, 1))
    with Writer(ours.nodes), Writer(theirs.nodes):
        for listed in ours.nodes[:-1] + theirs.nodes[:1], theirs.nodes[-1:] + ours.nodes[1:]:
            expect_refusals(listed, ours.nodes, shows=["(?i)(another|different|two) cluster"])
        expect_members(ours.nodes)
        expect_members(theirs.nodes)


def its_standby():
    """The standby has the same keys, but is another cluster."""
    active, standby = clusters((3, 0), (3, 0))
    active.fill(100)
    standby.follow(active)
    await_equal(active, standby)
    expect_refusals(active.nodes + standby.nodes, [], shows=["(?i)(another|different|two) cluster"], replicas=0)
    await_equal(active, standby)


def writes_need_the_replicas():
    """A lower --replicas would make a new shard of them."""
    for directives in ["min-replicas-to-write 2"], [*DURABLE, "min-sync-replicas 2"]:
        members = created(6, "abcabc", *directives, replicas=2)
        refusal(members, shows=["Raise --replicas"]).expect_no_change()


def last_copy_is_not_detached():
    """The primary dies after a run has planned to detach its replica, so the replica itself must refuse."""
    members = created(6, "abcabc")
    primary, replica = shards_of(members[0])[0]
    ok(replica, "CONFIG", "SET", "cluster-replica-no-failover", "yes")
    with Writer(members):
        pass
    name, keys = primary.id(), replica.call("DBSIZE")

    def expect_refusal():
        expect("the refusal", b"last copy" in replica.call("CLUSTER", "REPLICATE", "NO", "ONE"), True)
        expect("the replica's role and keys", (replica.call("ROLE")[0], replica.call("DBSIZE")), (b"slave", keys))

    primary.kill()
    within(30, "the link is down", lambda: info(replica)["master_link_status"] == "down")
    time.sleep(0.5)  # for the report to the control thread
    expect_refusal()
    await_failure(replica, name)
    expect_refusal()


def last_copy_is_not_moved():
    """The same for a spare replica that a run is about to give to another shard. An operator can still move it."""
    members = created(6, "abcdef", "cluster-allow-replica-migration no", "cluster-replica-no-failover yes")
    (primary, replica), (needy, other), _ = shards_of(members[0])
    ok(other, "CLUSTER", "REPLICATE", primary.id())
    eventually(expect_cluster, members, [1, 2, 3])
    with Writer(members):
        pass
    spares, keys = (replica, other), primary.call("DBSIZE")
    for node in spares:
        c.lab_delay(TOOL_HOST, node.number - 1, 20)  # the run stops while it connects
    run = Run(members, "--yes", *BRIEFLY)
    while "a replica of" not in run.output():
        run.require(run.process.runs(), "the tool has moved no replica")
        time.sleep(0.001)
    with run.paused():
        name = primary.id()
        primary.kill()
        for node in spares:
            await_failure(node, name)
    run.finish(FAILED, shows=["last copy"])
    expect("the keys of the replicas", [node.call("DBSIZE") for node in spares], [keys, keys])
    ok(other, "CLUSTER", "REPLICATE", needy.id())
    for node in spares:
        c.lab_delay(TOOL_HOST, node.number - 1, 0)


run_cases(shard_without_copy, last_copy_is_absent, unlisted_shard_is_down, without_majority, site_without_majority,
          another_cluster, its_standby, writes_need_the_replicas, last_copy_is_not_detached, last_copy_is_not_moved)
