"""slotwire cluster reconcile reconnects nodes, replaces those that have lost their files, and spreads the shards."""
import time

from tests.lib.cluster import await_link, expect, ok, promote, within
from tests.lib.cluster_cli import run
from tests.lib.reconciling import (DONE, FAILED, Copies, Run, Writer, await_failure, created, eventually,
                                   expect_cluster, expect_spread, fresh, interrupted, lose_volume, reconcile, refusal,
                                   shards_of, view, voters, watching, zones)
from tests.lib.sites import DURABLE, NODES, run_cases, site
from tests.lib.standby import Cluster
from tests.lib.stock import info


def files_move(sources, targets):
    """Gives each target the files of a stopped source, as when a pod restarts with another address."""
    def files_of(node):
        root = node.file("")
        return [path.relative_to(root) for path in root.rglob("*") if path.is_file() and path.name != "slotwire.log"]

    volumes = [(zones[node], {path: node.file(path).read_bytes() for path in files_of(node)}) for node in sources]
    for node, (zones[node], files) in zip(targets, volumes):
        for path in files_of(node):
            node.file(path).unlink()
        for path, content in files.items():
            node.file(path).parent.mkdir(exist_ok=True)
            node.file(path).write_bytes(content)
        node.start()


def all_addresses_change():
    """The new addresses are partly those of other members."""
    members, moved = created(6, "abcabc", "appendonly yes"), NODES[4:10]
    identities = [node.id() for node in members]
    with Writer(members) as writer:
        with writer.replicated():
            for node in members:
                node.stop()
            files_move(members, moved)
            writer.nodes = moved
        Run(moved, "--dry-run").finish(DONE, FAILED).expect_no_change()
        with watching(moved):
            expect_spread(eventually(expect_cluster, moved, [2, 2, 2]))
    expect("the identities", [node.id() for node in moved], identities)


def reconnects_without_majority():
    members = created(6, "abcabc", "appendonly yes")
    shard, moved = shards_of(members[0])[0], NODES[6:8]
    with Writer(members):
        pass  # a primary without keys would not answer after its restart
    for node in members:
        node.stop()
    files_move(shard, moved)
    absent = [node for node in members if node not in shard]
    refusal(moved + absent).expect_only_meetings(moved)
    for node, other in moved, moved[::-1]:
        within(10, "%r has a link to %r" % (node, other), lambda: view(node)[other.id()][::3] == (other.host, True))
        expect("the number of nodes that %r knows" % node, len(view(node)), 6)


def returns_empty():
    """First a replica, and then a primary. The old identity of that one still owns its slots when the tool starts."""
    members = created(6, "abcabc")
    with Writer(members) as writer:
        for rank in 1, 0:
            node = shards_of(members[0])[1][rank]
            with writer.replicated():
                lose_volume(node)
            Run(members, "--dry-run").finish(DONE, FAILED).expect_no_change()
            with watching(members):
                eventually(lambda: expect_spread(expect_cluster(members, [2, 2, 2])))


def old_identity_owns_slots():
    """Its replica may not be elected, so the slots stay with the old identity, which must not be forgotten."""
    members = created(6, "abcabc")
    primary, replica = shards_of(members[0])[0]
    old = primary.id()
    ok(replica, "CONFIG", "SET", "cluster-replica-no-failover", "yes")
    with Writer(members) as writer:
        with writer.replicated():
            lose_volume(primary)
        with watching(members, "--prune"):
            await_failure(replica, old)
            refusal(members, "--prune-only")
            time.sleep(15)
            for node in members:
                if node is not primary:
                    expect("%r gives slots to the old identity" % node, view(node)[old].slots > 0, True)
            # The replica has left the in-sync set, so it waits for the old identity.
            ok(replica, "CONFIG", "SET", "cluster-replica-no-failover", "no")
            refusal(members, "--prune-only", shows=["waits to resume"])
            ok(replica, "CONFIG", "SET", "sync-resume-timeout", 1)
            eventually(expect_cluster, members, [2, 2, 2])


def absent_is_not_forgotten():
    """A listed member that does not answer may still have its files."""
    members = created(6, "abcabc", "appendonly yes")
    primary, replica = shards_of(members[0])[0]
    name = replica.id()
    with Writer(members):
        replica.stop()
        await_failure(primary, name)
        Run(members, "--prune").finish(FAILED).expect_no_change()
        with watching(members, "--prune") as watcher:
            time.sleep(15)
            watcher.expect_no_change()
        replica.start()
        eventually(expect_cluster, members, [2, 2, 2])


def member_misses_forget():
    """It is down for longer than the other nodes pass CLUSTER FORGET on, and must still lose the old identity."""
    members = created(6, "abcabc", "appendonly yes")
    (_, absent), (_, emptied), _ = shards_of(members[0])
    old = emptied.id()
    absent.stop()
    lose_volume(emptied)
    for node in members:
        if node not in (absent, emptied):
            ok(node, "CLUSTER", "FORGET", old)
    time.sleep(62)
    absent.start()
    with watching(members):
        eventually(expect_cluster, members, [2, 2, 2])


def synchronous_shard():
    """The primary loses its files under writes, and the repair is interrupted at each step."""
    members = created(9, "abcabcabc", "sync-replication yes", "appendonly yes", "appendfsync always", replicas=2)
    with Writer(members):
        primary, replica, _ = shards_of(members[0])[0]
        old = primary.id()
        lose_volume(primary)
        within(60, "the shard has a new primary", lambda: view(replica)[old].slots == 0)
        interrupted(members, replicas=2)
        for shard in expect_cluster(members, [3, 3, 3]):
            for node in shard[1:]:
                expect("the state of %r" % node, info(node)["sync_replication_state"], "in-sync")


def voters_return_empty():
    """Each machine of a site in turn. Its new identity must get the vote of the old one."""
    members = site(*DURABLE)
    with Writer(members), watching(members):
        for node in members:
            lose_volume(node)
            eventually(expect_cluster, members, [2])
            eventually(lambda: expect("the voters", voters(node), {member.id() for member in members}))
            eventually(run, "check", node)
            expect("the arbiter's role and keys", (members[-1].call("ROLE")[0], info(members[-1], "keyspace")), (b"master", {}))


def uneven_primaries():
    members = created(6, "abcabc", Copies.SLOW_RESYNC)
    shards = shards_of(members[0])
    promote(shards[0][1])
    eventually(expect_cluster, members, [2, 2, 2])
    with Writer(members), Copies(members, 1):
        Run(members, "--dry-run").finish(DONE).expect_no_change()
        reconcile(members)
        expect_spread(expect_cluster(members, [2, 2, 2]))
        reconcile(members).expect_no_change()


def colocated(spare_zones):
    """Returns a cluster whose first shard is in one zone. Each spare node is a second replica of the last shard."""
    members = fresh(NODES[:6 + len(spare_zones)], "abcacb" + spare_zones, Copies.SLOW_RESYNC)
    Cluster(members[:6]).form(3)
    for node in members[6:]:
        for other in members[:6]:
            ok(node, "CLUSTER", "MEET", other.host, other.port)
        within(30, "%r is a replica" % node, lambda: node.call("CLUSTER", "REPLICATE", members[2].id()) == b"OK")
        await_link(node)
    eventually(expect_cluster, members, [2, 2, 2 + len(spare_zones)])
    return members


def shard_in_one_domain():
    members = colocated("b")
    with Writer(members), Copies(members, 1):
        reconcile(members)
        for shard in expect_cluster(members, [2, 2, 3]):
            expect("%r spans zones" % shard, len({zones[node] for node in shard}) > 1, True)
        reconcile(members).expect_no_change()


def no_spare_replica():
    """A plain exchange of two replicas would leave a shard with one copy."""
    members = colocated("")
    with Writer(members), Copies(members, 1):
        reconcile(members)
        expect_spread(expect_cluster(members, [2, 2, 2]))


def forgets_only_after_the_verdict():
    """A node that has lost its address may be running at another one."""
    members = created(6, "abcabc")
    primary, replica = shards_of(members[0])[0]
    old = replica.id()
    for node in members:
        ok(node, "CONFIG", "SET", "cluster-node-timeout", 60000)
    lose_volume(replica)
    refusal(members)
    expect("the flags of the old identity", view(primary)[old].flags, {"slave", "noaddr"})


run_cases(all_addresses_change, reconnects_without_majority, returns_empty, old_identity_owns_slots, absent_is_not_forgotten,
          member_misses_forget, synchronous_shard, voters_return_empty, uneven_primaries, shard_in_one_domain, no_spare_replica,
          forgets_only_after_the_verdict)
