"""Checks the shape of a cluster. The machines are those that Kubernetes reports, not those that the nodes announce."""
import collections
from typing import NamedTuple

import redis

from tests.kubernetes.fixture import eventually
from tests.kubernetes.installation import NAME
from tests.lib.cluster import SLOTS, Failed, expect

BALANCE = 0.03  # the fraction by which a shard's slots may differ from an equal share


class Node(NamedTuple):
    pod: dict
    id: str
    shard: str  # the ID of its primary, or its own
    slots: int
    known: frozenset  # the IDs of the nodes that it knows, including its own
    replication: dict  # INFO replication

    @property
    def name(self):
        return self.pod["metadata"]["name"]

    @property
    def machine(self):
        return self.pod["spec"]["nodeName"]

    @property
    def offset(self):
        return int(self.replication["master_repl_offset"])

    @property
    def is_primary(self):
        return self.shard == self.id


def call(site, pod, *command, options=None):
    """Sends a command to one pod, and returns the reply without redis-py's conversions. `options` replace the site's."""
    if options is None:
        options = site.client_options
    name = pod["metadata"]["name"]
    try:
        with redis.Redis(site.host(f"{name}.{NAME}"), socket_timeout=5, socket_connect_timeout=5, retry=None,
                         decode_responses=True, **options) as client:
            client.response_callbacks.clear()
            return client.execute_command(*command)
    except redis.RedisError as error:
        raise Failed(f"{name}: {' '.join(command)}: {error}") from None


def read_node(site, pod):
    rows = [line.split() for line in call(site, pod, "CLUSTER", "NODES").splitlines()]
    own_id, _, _, primary, _, _, _, _, *ranges = next(row for row in rows if "myself" in row[2])
    expect(f"the open slots of {pod['metadata']['name']}", [word for word in ranges if word.startswith("[")], [])
    bounds = [word.split("-") for word in ranges]
    info = call(site, pod, "INFO", "replication")
    return Node(pod, own_id, own_id if primary == "-" else primary, sum(int(b[-1]) - int(b[0]) + 1 for b in bounds),
                frozenset(row[0] for row in rows), dict(line.split(":", 1) for line in info.splitlines() if ":" in line))


def is_ready(pod):
    conditions = {condition["type"]: condition["status"] for condition in pod["status"].get("conditions", [])}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]


def read_nodes(site):
    pods = site.pods()
    expect("the pods that are not ready", [pod["metadata"]["name"] for pod in pods if not is_ready(pod)], [])
    return [read_node(site, pod) for pod in pods]


def by_shard(nodes):
    shards = collections.defaultdict(list)
    for node in nodes:
        shards[node.shard].append(node)
    return list(shards.values())


def check_complete(nodes, shards, replicas):
    """Every pod is a member, no other node is remembered, and the shards have equal shares of the slots."""
    expect("the sizes of the shards", [len(shard) for shard in by_shard(nodes)], [1 + replicas] * shards)
    for node in nodes:
        expect(f"the nodes that {node.name} knows", node.known, {other.id for other in nodes})
        if not node.is_primary:
            expect(f"the link of {node.name}", node.replication.get("master_link_status"), "up")
        elif abs(node.slots * shards / SLOTS - 1) > BALANCE:
            raise Failed(f"{node.name} is one of {shards} primaries, but has {node.slots} slots")


def check_separated(nodes):
    confined = [[node.name for node in shard] for shard in by_shard(nodes) if len({node.machine for node in shard}) == 1]
    expect("the shards that are on one machine", confined, [])


def check_spread(nodes):
    primaries = {node.machine: 0 for node in nodes}
    for node in nodes:
        primaries[node.machine] += node.is_primary
    if max(primaries.values()) - min(primaries.values()) > 1:
        raise Failed(f"the primaries are spread unevenly: {primaries}")


# The checks of the placement. The keeper waits for a minute before it spreads the primaries.
ANYWHERE, SEPARATED, SPREAD = (), (check_separated,), (check_separated, check_spread)


def settle(site, placement=SEPARATED):
    """Waits until the cluster has the shape that the installation's values ask for. Returns the nodes."""
    shards, replicas = site.shards, site.replicas

    def settled():
        nodes = read_nodes(site)
        check_complete(nodes, shards, replicas)
        for check in placement:
            check(nodes)
        return nodes
    return eventually(f"{shards} shards with {replicas} replicas each", settled)


def await_replication(site):
    """Waits until the replicas have every write that was acknowledged before this call."""
    nodes = settle(site)
    latest = {node.id: max(other.offset for other in nodes if other.shard == node.shard) for node in nodes}
    eventually("the replicas have caught up", lambda: expect("the replicas that lag", [
        node.name for node in read_nodes(site) if node.offset < latest[node.id]], []))
