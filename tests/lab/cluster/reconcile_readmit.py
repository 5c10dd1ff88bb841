"""slotwire cluster reconcile must not take the outdated view of a pruned node for that of the cluster."""
import time

from tests.lib import partition
from tests.lib.cluster import promote, within
from tests.lib.reconciling import created, expect_cluster, expect_members, fresh, reconcile, refusal, shards_of, zones
from tests.lib.sites import DURABLE, NODES, run_cases

FORGET_LASTS_S = 70


def prune_failed_shard(members):
    """Kills a primary, and prunes its shard after the failover. Returns the two nodes."""
    primary, replica = shards_of(members[0])[0]
    primary.kill()
    within(60, "the replica takes over", lambda: replica.call("ROLE")[0] == b"master")
    reconcile([node for node in members if node not in (primary, replica)], "--prune")
    replica.stop()
    time.sleep(FORGET_LASTS_S)
    return primary, replica


def still_claims_slots():
    """A synchronous primary that was pruned while it was down keeps its slots in its own view."""
    members = created(8, "abcabcab", *DURABLE)
    pruned = prune_failed_shard(members)
    for node in pruned:
        node.start()
    time.sleep(30)
    refusal(members, shows=["was pruned"]).expect_only_meetings(pruned)
    expect_members([node for node in members if node not in pruned])
    reconcile(members, "--readmit")
    expect_cluster(members, [2, 2, 2, 2])


def has_lost_its_data():
    """Without persistence, such a primary returns empty."""
    members = created(8, "abcabcab")
    primary, replica = prune_failed_shard(members)
    primary.launch()
    members.remove(replica)
    reconcile(members, "--readmit")
    expect_members(members)


def has_lost_its_data_without_a_record():
    """It then waits for its former replicas, and cannot be readmitted."""
    members = created(8, "abcabcab", "debug-cluster-epochs-only yes")
    primary, replica = prune_failed_shard(members)
    primary.launch()
    refusal([node for node in members if node is not replica], "--readmit", shows=["with an empty dir"])


def strangers():
    """The pruned node and a newer member do not know each other. The member must not forget another newer one."""
    pruned, *kept = created(7, "abcabca")
    reconcile(kept, "--prune")
    pruned.stop()
    replaced = [shard[1] for shard in shards_of(kept[0])[:2]]
    listed, unlisted = fresh(NODES[7:9], [zones[node] for node in replaced])
    members = [node for node in kept if node not in replaced] + [listed, unlisted]
    reconcile(members, "--prune")
    for node in replaced:
        node.kill()
    if listed.call("ROLE")[0] == b"master":
        promote(next(shard for shard in shards_of(listed) if shard[0] is listed)[1])
    others = [node.number for node in members]
    with partition.dropping("bus", [(others, [pruned.number]), ([pruned.number], others)], *partition.BUS):
        pruned.start()
        time.sleep(3)
        refusal([pruned, listed], "--readmit").expect_no_change()


run_cases(still_claims_slots, has_lost_its_data, has_lost_its_data_without_a_record, strangers)
