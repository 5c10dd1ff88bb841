"""Sequences of faults for a cluster of six real processes, shared by a lab test and a benchmark.

Each sequence ends with its decisive event, leaves its faults in place, and returns the node that must then lead the
shard that it has struck."""
import contextlib
import itertools
import time

from tests.lib.cluster import SLOTS, all_ok, await_link, ok, promote, within
from tests.lib.resp import Error
from tests.lib.shard_writer import tag_in
from tests.lib.stock import info_fields

REPLICAS = 2, 1, 0  # of each shard
FIRST_SLOTS = [SLOTS * shard // len(REPLICAS) for shard in range(len(REPLICAS) + 1)]
KEYS = [b"{%s}" % tag_in(first, end - 1) for first, end in itertools.pairwise(FIRST_SLOTS)]


def replication(node):
    return info_fields(node.call("INFO", "replication"))


def is_primary(node):
    return replication(node)["role"] == "master"


def follows(replica, primary):
    fields = replication(replica)
    return fields.get("master_host") == primary.host and fields["master_link_status"] == "up"


class Cluster:
    """`dropping(one, other, only_bus)` returns a context in which two nodes are cut from each other. A step of a
    sequence may take `patience` seconds."""
    has_shutdown_failover = True

    def __init__(self, nodes, dropping, patience, long_timeout_ms):
        self.nodes, self.dropping, self.patience, self.long_timeout_ms = nodes, dropping, patience, long_timeout_ms
        spare = iter(nodes[len(REPLICAS):])
        self.shards = [[primary, *itertools.islice(spare, count)] for primary, count in zip(nodes, REPLICAS)]
        self.ids = {node: node.id() for node in nodes}
        self.faults = contextlib.ExitStack()  # closing it ends them
        self.down = set()

    def wait(self, what, done):
        within(self.patience, what, done)

    def form(self):
        for shard, (primary, *_) in enumerate(self.shards):
            ok(primary, "CLUSTER", "SET-CONFIG-EPOCH", shard + 1)
            ok(primary, "CLUSTER", "ADDSLOTSRANGE", FIRST_SLOTS[shard], FIRST_SLOTS[shard + 1] - 1)
        for one, other in itertools.combinations(self.nodes, 2):
            ok(one, "CLUSTER", "MEET", other.host, other.port)
        all_ok(self.nodes, self.patience)
        for primary, *replicas in self.shards:
            for replica in replicas:
                ok(replica, "CLUSTER", "REPLICATE", self.ids[primary])
        self.settle()

    def flags(self, observer, node):
        table = observer.call("CLUSTER", "NODES").decode()  # an error while the observer is loading
        return next((line.split()[2].split(",") for line in table.splitlines() if line.startswith(self.ids[node])), [])

    def is_whole(self):
        """Also moves each shard's primary to the front."""
        for key, shard in zip(KEYS, self.shards):
            shard.sort(key=lambda node: not is_primary(node))
            primary, *replicas = shard
            if not all(follows(replica, primary) for replica in replicas) or isinstance(primary.call("INCR", key), Error):
                return False
            if primary.call("WAIT", len(replicas), 1000) != len(replicas):
                return False
        return all(set(self.flags(observer, node)) - {"myself"} == {"slave" if place else "master"}
                   for observer in self.nodes for shard in self.shards for place, node in enumerate(shard))

    def settle(self):
        self.wait("the cluster is whole", self.is_whole)

    def cut(self, one, other, only_bus=False):
        self.faults.enter_context(self.dropping(one, other, only_bus))

    def take_down(self, node, strike, remedy):
        strike()
        self.down.add(node)
        self.faults.callback(self.down.remove, node)
        self.faults.callback(remedy)

    def fail_over(self, new, *followers):
        promote(new)
        self.wait("%r follow %r" % (followers, new), lambda: all(follows(node, new) for node in followers))


def hang_after_failover(cluster):
    """The new primary of an idle shard hangs."""
    old, new = cluster.shards[1]
    cluster.fail_over(new, old)
    cluster.wait("all nodes know", lambda: all("slave" in cluster.flags(node, old) for node in cluster.nodes))
    cluster.take_down(new, new.pause, new.resume)
    return old


def failover_behind_cut(cluster):
    """A manual failover, to a replica that is cut from another primary."""
    _, (_, new), (third,) = cluster.shards
    cluster.cut(new, third)
    promote(new)
    return new


def crash_beside_cut(cluster):
    """Two primaries are cut from each other, and the third is killed."""
    (first, *_), (victim, replica), (third,) = cluster.shards
    cluster.cut(first, third)
    cluster.wait("they suspect each other",
                 lambda: "fail?" in cluster.flags(first, third) and "fail?" in cluster.flags(third, first))
    cluster.take_down(victim, victim.kill, victim.start)
    return replica


def stalls_across_cut(cluster):
    """The bus between a primary and its replica is cut, and each stalls until the other has replaced it."""
    one, other = cluster.shards[1]
    cluster.cut(one, other, only_bus=True)
    one.pause()
    cluster.wait("the replica leads", lambda: is_primary(other))
    one.resume()
    cluster.wait("the old primary replicates", lambda: follows(one, other)
                 and not isinstance(other.call("INCR", KEYS[1]), Error) and other.call("WAIT", 1, 1000) == 1)
    await_link(one)
    other.pause()
    cluster.wait("the old primary leads", lambda: is_primary(one))
    other.resume()
    return one


def stale_flag(cluster):
    """Two replicas are cut from each other. One restarts, and is then promoted."""
    old, new, sibling = cluster.shards[0]
    cluster.cut(new, sibling, only_bus=True)
    new.kill()
    cluster.wait("the sibling flags it", lambda: "fail" in cluster.flags(sibling, new))
    new.start()
    cluster.wait("it has returned", lambda: follows(new, old) and all(
        cluster.flags(primary, new) == ["slave"] for primary, *_ in cluster.shards))
    with cluster.dropping(old, sibling, True):  # the sibling learns of the failover from another shard
        promote(new)
        time.sleep(0.5)
    return new


def two_failovers(cluster):
    """Two manual failovers in a shard whose first and last primary are cut from each other."""
    first, middle, last = cluster.shards[0]
    cluster.cut(first, last, only_bus=True)
    cluster.fail_over(middle, first, last)
    promote(last)
    return last


def shutdown_beside_stall(cluster):
    """SHUTDOWN FAILOVER while one of two replicas stalls. The node timeout is long from here on."""
    primary, *replicas = cluster.shards[0]
    stalled, running = sorted(replicas, key=cluster.ids.get)  # at equal offsets, the smaller ID ranks first
    for node in cluster.nodes:
        ok(node, "CONFIG", "SET", "cluster-node-timeout", cluster.long_timeout_ms)
    cluster.take_down(stalled, stalled.pause, stalled.resume)
    cluster.wait("a write reaches the other replica", lambda: not isinstance(primary.call("INCR", KEYS[0]), Error)
                 and primary.call("WAIT", 1, 1000) == 1)
    pid, options = primary.pid(), ["FAILOVER"] if cluster.has_shutdown_failover else []

    def restart():
        primary.await_exit(pid)
        primary.start()

    cluster.take_down(primary, lambda: primary.client.send("SHUTDOWN", "NOSAVE", *options), restart)
    return running


SEQUENCES = (hang_after_failover, failover_behind_cut, crash_beside_cut, stalls_across_cut, stale_flag, two_failovers,
             shutdown_beside_stall)
