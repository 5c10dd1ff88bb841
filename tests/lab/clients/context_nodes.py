"""The kinds of node for contexts.py. Each function of KINDS starts the nodes, calls `fill` with the primary that
accepts the data, and returns the node to test."""
from tests.lib import sites, standby, sync
from tests.lib.cluster import await_link, ok, within
from tests.lib.sites import NODES, boot

STANDALONE = "cluster-enabled no"
TARGET = NODES[-1]  # a standalone node for MIGRATE


def await_copy(primary, replica):
    within(30, "%r has the data" % replica, lambda: replica.call("DEBUG", "DIGEST") == primary.call("DEBUG", "DIGEST"))


def standalone_pair(fill):
    primary, replica = NODES[:2]
    boot(primary, STANDALONE, "appendonly yes")
    boot(replica, STANDALONE, "replicaof %s %d" % (primary.host, primary.port))
    fill(primary)
    await_link(replica)
    await_copy(primary, replica)
    return primary, replica


def cluster(fill):
    primary, _, replica = nodes = NODES[:3]
    for node in nodes:
        boot(node, "cluster-require-full-coverage no", "cluster-allow-replica-migration no")
    standby.Cluster(nodes).form(shards=2)
    fill(primary)
    await_copy(primary, replica)
    return primary, replica


def synchronous_site(fill):
    primary, replica, third = sites.site(*sites.DURABLE, "cluster-require-full-coverage no")
    sync.await_in_sync(primary, 1)
    fill(primary)
    await_copy(primary, replica)
    return primary, replica, third


def primary(fill):
    return standalone_pair(fill)[0]


def replica(fill):
    return standalone_pair(fill)[1]


def stale_replica(fill):
    source, node = standalone_pair(fill)
    ok(node, "CONFIG", "SET", "replica-serve-stale-data", "no")
    source.kill()
    within(30, "the link is down", lambda: b"master_link_status:down" in node.call("INFO", "replication"))
    return node


def new_member(_):
    boot(NODES[0])
    return NODES[0]


def cluster_primary(fill):
    return cluster(fill)[0]


def cluster_replica(fill):
    return cluster(fill)[1]


def sync_primary(fill):
    return synchronous_site(fill)[0]


def sync_replica(fill):
    return synchronous_site(fill)[1]


def arbiter(fill):
    return synchronous_site(fill)[2]


def standby_primary(fill):
    active, follower = standby.clusters((1, 0), (1, 0))
    fill(active.nodes[0])
    follower.follow(active)
    standby.await_equal(active, follower)
    return follower.nodes[0]


WRITABLE = primary, cluster_primary, sync_primary
KINDS = *WRITABLE, replica, stale_replica, new_member, cluster_replica, sync_replica, arbiter, standby_primary
