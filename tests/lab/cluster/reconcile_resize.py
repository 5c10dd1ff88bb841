"""slotwire cluster reconcile adds members while a client writes."""
import time

from tests.lib import partition
from tests.lib.cluster import expect, ok, within
from tests.lib.cluster_cli import run
from tests.lib.reconciling import (BRIEFLY, DONE, FAILED, Copies, Run, Writer, created, eventually, expect_cluster,
                                   expect_members, fresh, lose_volume, reconcile, refusal, shards_of, view, voters)
from tests.lib.sites import DURABLE, NODES, run_cases, site
from tests.lib.standby import await_equal, clusters
from tests.lib.stock import info

LIBRARY = "#!lua name=greetings\nredis.register_function('hello', function() return 'hello' end)"


def replicas_before_shards():
    """Of three new members, one replaces a missing replica, and two become a shard, which gets the functions too."""
    members = created(6, "abcabc", Copies.SLOW_RESYNC)
    shards = shards_of(members[0])
    for primary, _ in shards:
        primary.call("FUNCTION", "LOAD", LIBRARY)
    lost = shards[0][1]
    members.remove(lost)
    name = lost.id()
    lost.kill()
    for node in members:
        ok(node, "CLUSTER", "FORGET", name)
    members += fresh(NODES[6:9], "abc", Copies.SLOW_RESYNC)
    with Writer(members):
        Run(members, "--dry-run").finish(DONE).expect_no_change()
        reconcile(members)
        run("check", members[0])  # one zone has two of the four primaries
        for primary, _ in expect_cluster(members, [2, 2, 2, 2]):
            expect("the function on %r" % primary, primary.call("FCALL", "hello", 0), b"hello")


def too_few_for_a_shard():
    members = created(6, "abcabc") + fresh(NODES[6:7], "a")
    with Writer(members):
        reconcile(members)
        expect_cluster(members, [2, 2, 3])


def no_slots_for_a_single_copy():
    """The smallest shard has lost its replica, and no node is spare."""
    members = created(6, "abcabc")
    (short, lost), (other, _), _ = shards_of(members[0])
    run("reshard", short, "--from", short, "--to", other, "--total", 8000, "--yes")
    members.remove(lost)
    name, slots = lost.id(), view(short)[short.id()].slots
    lost.kill()
    for node in members:
        ok(node, "CLUSTER", "FORGET", name)
    Run(members, "--yes", *BRIEFLY).finish(DONE, FAILED)
    expect("the slots with one copy", view(short)[short.id()].slots, slots)


def receiver_loses_its_replica():
    """The remaining slots must keep their two copies."""
    members = created(6, "abcabc") + fresh(NODES[6:8], "ab")
    batch = 16
    grower = Run(members, "--yes", "--batch", str(batch), *BRIEFLY)
    within(60, "the new shard has slots", lambda: len(shards_of(members[0])) == 4)
    with grower.paused():
        time.sleep(1)
        receiver, replica = shards_of(members[0])[-1]
        replica.kill()
        slots = view(receiver)[receiver.id()].slots
    grower.finish(FAILED)
    expect("at most one more batch has moved", view(receiver)[receiver.id()].slots <= slots + batch, True)


def handover_is_in_doubt():
    """The new shard dies after its primary has claimed a slot, which the source has not learned. Only a shard without a
    record can claim a slot without a majority."""
    members = created(6, "abcabc")
    source, extra = shards_of(members[0])[0][0], fresh(NODES[6:8], "ab", "debug-cluster-epochs-only yes")
    for node in extra:
        ok(source, "CLUSTER", "MEET", node.host, 6379)
    eventually(expect_members, members + extra)
    old, new = [node.number for node in members], [node.number for node in extra]
    with partition.dropping("bus", [(old, new), (new, old)], *partition.BUS):
        ok(source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 0, "NODE", extra[0].id())
        within(30, "the target claims the slot", lambda: view(extra[0])[extra[0].id()].slots)
        for node in extra:
            node.kill()
        within(60, "the handover is in doubt", lambda: source.info()["cluster_slots_in_doubt"] == "1")
        refusal(members + extra, shows=["migration is in doubt"]).expect_only_meetings(members)


def resync_never_ends():
    """A load that outlasts --wait is progress. The same load, interrupted again and again, is not."""
    members = created(3, "abc", replicas=0)
    primary = shards_of(members[0])[0][0]
    primary.pipeline([("SET", "{b}%d" % number, bytes(4096)) for number in range(200)])
    slow = "key-load-delay 50000"
    members += fresh(NODES[3:6], "bca", slow)
    reconcile(members, *BRIEFLY)
    replica = shards_of(members[0])[0][1]
    lose_volume(replica)
    repairer = Run(members, "--yes", *BRIEFLY)
    repairer.await_change("CLUSTER REPLICATE")
    for _ in range(20):
        if not repairer.process.await_exit(2):
            replica.kill()
            replica.start()
    repairer.require(not repairer.process.runs(), "--wait has not expired")
    repairer.finish(FAILED)


def receiver_keeps_restarting():
    """A node with a host name gets no slots until it has run for --wait seconds, which this one never does."""
    members = created(3, "abc", replicas=0) + fresh(NODES[3:4], "d", "cluster-announce-hostname node4.test")
    grower = Run(members, "--yes", "--wait", "10", replicas=0)
    for _ in range(10):
        if not grower.process.await_exit(5):
            members[-1].stop()
            members[-1].start()
    grower.require(not grower.process.runs(), "--wait has not expired")
    grower.finish(FAILED, shows=["cached DNS records"])


def dry_run_checks_permissions():
    """It fails for each command that the real run would need, and not for the others."""
    def expect_needs(listed, options, needed, unneeded):
        for command in *needed, unneeded:
            for node in large:
                ok(node, "ACL", "SETUSER", "default", "+@all", "-" + command)
            preview = Run(listed, "--dry-run", *options)
            if command in needed:
                preview.finish(FAILED, shows=["(?i)NOPERM.*" + command.replace("|", r"\|")])
            else:
                preview.finish(DONE)
            preview.expect_no_change()
        reconcile(listed, *options)

    small = created(6, "abcabc")
    large = small + fresh(NODES[6:8], "ab")
    for primary, _ in shards_of(small[0]):
        primary.call("FUNCTION", "LOAD", LIBRARY)
    migration = "cluster|migrateslots", "cluster|getslotmigrations", "function|list", "function|load"
    expect_needs(large, [], ["cluster|meet", "cluster|replicate", "cluster|voters", *migration], "cluster|forget")
    expect_needs(small, ["--prune"], ["cluster|replicate", "cluster|forget"], "cluster|reset")
    for node in small:
        ok(node, "ACL", "SETUSER", "default", "-cluster|meet")
    Run(large, "--dry-run", "--readmit", "--connect-only").finish(FAILED, shows=["NOPERM"]).expect_no_change()


def deposed_primary_returns():
    """A synchronous primary is down while its shard is pruned. Once readmitted, it still has that shard's ID."""
    members = created(8, "abcabcab", *DURABLE, "cluster-allow-replica-migration no")
    primary, replica = shards_of(members[0])[-1]
    listed = [node for node in members if node not in (primary, replica)]
    primary.kill()
    within(60, "the replica takes over", lambda: replica.call("ROLE")[0] == b"master")
    reconcile(listed, "--prune")
    primary.start()
    reconcile(members, "--readmit", "--connect-only")
    within(60, "the primary has lost its slots", lambda: view(primary)[primary.id()].slots == 0)
    expect("its state", info(primary)["sync_replication_state"], "not-member")
    ok(replica, "CLUSTER", "REPLICATE", primary.id())
    reconcile(members)
    expect_cluster(members, [2, 2, 2, 2])


def site_resizes():
    """A pruned voter must not leave the site unable to survive the loss of a server."""
    small = site(*DURABLE)
    large = small + fresh(NODES[3:5], "ab", *DURABLE)
    with Writer(large):
        for listed, sizes in (large, [2, 2]), (large[2:], [2]):
            reconcile(listed, "--prune")
            expect_cluster(listed, sizes)
            expect("the voters that are not listed", voters(listed[0]) - {node.id() for node in listed}, set())
            expect("the arbiter votes", small[-1].id() in voters(listed[0]), True)
            run("check", listed[0])


def standby_resizes():
    """Both sites gain a shard, and the standby loses it again. It keeps following, and stays read-only."""
    active, standby = clusters((3, 0), (3, 0), directives=["repl-backlog-size 16mb"])
    standby.follow(active)
    with Writer(active.nodes):
        for cluster, node in (standby, NODES[6]), (active, NODES[7]):
            cluster.nodes += fresh([node], "a", "repl-backlog-size 16mb")
            reconcile(cluster.nodes, replicas=0)
            expect_cluster(cluster.nodes, [1, 1, 1, 1])
        standby.nodes.pop(0)
        reconcile(standby.nodes, "--prune", replicas=0)
        expect_cluster(standby.nodes, [1, 1, 1])
    await_equal(active, standby)
    expect("a write at the standby", standby.call("SET", "key", "value").split()[0], b"READONLY")


run_cases(replicas_before_shards, too_few_for_a_shard, no_slots_for_a_single_copy, receiver_loses_its_replica,
          handover_is_in_doubt, resync_never_ends, receiver_keeps_restarting, dry_run_checks_permissions,
          deposed_primary_returns, site_resizes, standby_resizes)
