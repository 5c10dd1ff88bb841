"""A lab of two servers and an arbiter, as in docs/guide/two-servers.md."""
from tests.lib.cluster import Ours, within
from tests.lib.cluster_cli import run
from tests.lib.stock import field

SERVERS = [Ours(1), Ours(2)]
ARBITER = Ours(3)
SYNCHRONOUS = ["sync-replication yes", "min-sync-replicas 0", "appendfsync always"]


def restart_with(node, *directives):
    node.stop()
    node.append("slotwire.conf", *directives)
    node.start()


def create(*directives):
    for node in SERVERS:
        restart_with(node, "appendonly yes", "availability-zone server-%d" % node.number, *directives)
    restart_with(ARBITER, "cluster-arbiter yes", "availability-zone third-site")
    run("create", *SERVERS, ARBITER, "--yes")


def await_roles():
    """Returns the primary and the replica, once the replica is online, has a complete AOF and is in any in-sync set."""
    def is_ready(node):
        return (field(node, "master_link_status") == "up" and field(node, "aof_has_dataset") == "1"
                and field(node, "sync_replication_state") in (None, "off", "in-sync"))

    within(60, "a replica is ready", lambda: any(map(is_ready, SERVERS)))
    return sorted(SERVERS, key=lambda node: field(node, "role"))
