"""Several clusters of any shape in one lab, real or simulated, for the tests of standby sites.

    def first_copy():
        active, standby = clusters((3, 1), (2, 1))    # shards, and replicas per shard
        active.fill(1000)
        standby.follow(active)
        await_equal(active, standby)

    run_cases(first_copy)                             # from sites.py
"""
import itertools
import time

from tests.lib import partition
from tests.lib.cluster import SLOTS, Failed, all_ok, await_link, key_slot, ok, within
from tests.lib.resp import Closed, Error
from tests.lib.stock import info, info_fields

TRANSIENT = b"MOVED", b"TRYAGAIN", b"CLUSTERDOWN", b"LOADING"
tables = itertools.count()


class Cluster:
    """After form(), nodes[:shards] are the primaries in the order of their slots, and node I is in shard I % shards.
    The methods skip a killed node, but wait for a paused one."""

    def __init__(self, nodes):
        self.nodes = nodes

    def __repr__(self):
        return "the cluster of %r" % self.nodes[0]

    def form(self, shards):
        for index, node in enumerate(self.nodes[:shards]):
            ok(node, "CLUSTER", "SET-CONFIG-EPOCH", index + 1)
            ok(node, "CLUSTER", "ADDSLOTSRANGE", index * SLOTS // shards, (index + 1) * SLOTS // shards - 1)
        for node, other in itertools.combinations(self.nodes, 2):
            ok(node, "CLUSTER", "MEET", other.host, other.port)
        all_ok(self.nodes)
        for index, node in enumerate(self.nodes[shards:]):
            ok(node, "CLUSTER", "REPLICATE", self.nodes[index % shards].id())
        for node in self.nodes[shards:]:
            await_link(node)
        within(30, "all nodes know the replicas", lambda: all(
            node.call("CLUSTER", "NODES").count(b"slave") == len(self.nodes) - shards for node in self.nodes))
        return self

    def each(self, *command):
        """Returns {node: reply} for the nodes that are running."""
        replies = {}
        for node in self.nodes:
            try:
                replies[node] = node.call(*command)
            except (OSError, Closed):
                pass
        return replies

    def configure(self, *pairs):
        for node in self.nodes:
            ok(node, "CONFIG", "SET", *pairs)

    def ranges(self):
        """Returns (first slot, last slot, primary) for the slots that running nodes claim for themselves."""
        return sorted(((first, last, node) for node, reply in self.each("CLUSTER", "SLOTS").items()
                       if not isinstance(reply, Error)
                       for first, last, owner, *_ in reply if owner[0].decode() in (node.host, "")),
                      key=lambda found: found[0])

    def primaries(self):
        return list(dict.fromkeys(node for _, _, node in self.ranges()))

    def replicas(self, primary=None):
        return [node for node, role in self.each("ROLE").items()
                if role[0] == b"slave" and (primary is None or role[1].decode() == primary.host)]

    def owner(self, key, ranges=None):
        """Returns the primary of a key or a slot number, or None."""
        slot = key if isinstance(key, int) else key_slot(key.encode() if isinstance(key, str) else key)
        return next((node for first, last, node in ranges or self.ranges() if first <= slot <= last), None)

    def call(self, *command, key=None):
        """Sends a command to the owner of its first argument, and repeats it after a transient error."""
        end = time.monotonic() + 30
        while True:
            node = self.owner(command[1] if key is None else key)
            reply = node.call(*command) if node else Error(b"CLUSTERDOWN no node has the slot")
            if not isinstance(reply, Error) or not reply.startswith(TRANSIENT) or time.monotonic() > end:
                return reply
            time.sleep(0.05)

    def load(self, commands):
        """Pipelines commands whose first argument is the key. None may fail."""
        ranges, queues = self.ranges(), {}
        for command in commands:
            queues.setdefault(self.owner(command[1], ranges), []).append(command)
        for node, queue in queues.items():
            for at in range(0, len(queue), 500):
                for reply in node.pipeline(queue[at:at + 500]):
                    if isinstance(reply, Error):
                        raise Failed("%r: %r" % (node, reply))

    def fill(self, count, prefix="key"):
        """Writes keys of all core types, some with a long TTL."""
        forms = [("SET",), ("RPUSH", "a"), ("HSET", "field"), ("SADD", "a"), ("ZADD", 1.5), ("XADD", "*", "field"),
                 ("SETEX", 100000)]
        self.load((form[0], "%s:%d" % (prefix, n), *form[1:], n) for n, form in zip(range(count), itertools.cycle(forms)))

    def follow(self, source, *options):
        seeds = [word for node in source.nodes[:3] for word in (node.host, node.port)]
        ok(self.primaries()[0], "CLUSTER", "SITE", "FOLLOW", *seeds, *options)

    def total(self, field):
        """Returns the sum of a field of INFO site over the primaries."""
        return sum(int(site_status(node)[field]) for node in self.primaries())

    def data(self):
        """Returns {(database, key): (expiry time, digest)}. Raises Failed for an error or a key on two primaries."""
        found = {}
        for node in self.primaries():
            own = data_of(node)
            if own.keys() & found.keys():
                raise Failed("%r and another primary have %r" % (node, min(own.keys() & found.keys())))
            found.update(own)
        return found


def data_of(node):
    found = {}
    for name in info(node, "keyspace"):
        keys = node.pipeline([("SELECT", name[2:]), ("KEYS", "*"), ("SELECT", 0)])[1]
        if isinstance(keys, Error):
            raise Failed("%r answers KEYS with %r" % (node, keys))
        for at in range(0, len(keys), 500):
            part = keys[at:at + 500]
            _, digests, *times, _ = replies = node.pipeline([("SELECT", name[2:]), ("DEBUG", "DIGEST-VALUE", *part),
                                                             *(("PEXPIRETIME", key) for key in part), ("SELECT", 0)])
            for reply in replies:
                if isinstance(reply, Error):
                    raise Failed("%r answers %r" % (node, reply))
            found.update(((name, key), pair) for key, pair in zip(part, zip(times, digests)))
    return found


def clusters(*shapes, directives=()):
    """Returns a new cluster for each shape: (shards, replicas per shard, directives of this cluster...)."""
    from tests.lib.sites import NODES, boot  # it reads the lab's files
    free, made = iter(NODES), []
    for shards, replicas, *own in shapes:
        nodes = [next(free) for _ in range(shards * (1 + replicas))]
        for node in nodes:
            boot(node, *directives, *own)
        made.append(Cluster(nodes))
    return [cluster.form(shape[0]) for cluster, shape in zip(made, shapes)]


def expect_equal(active, standby):
    want, got = active.data(), standby.data()
    keys = sorted(key for key in want.keys() | got.keys() if want.get(key) != got.get(key))
    if keys:
        raise Failed("%d of %d keys differ: %r in slot %d is %r in %r, but %r in %r" % (
            len(keys), len(want), keys[0], key_slot(keys[0][1]), want.get(keys[0]), active, got.get(keys[0]), standby))
    digests = standby.each("DEBUG", "DIGEST")
    for primary in standby.primaries():
        for replica in standby.replicas(primary):
            if digests.get(replica) != digests.get(primary):
                raise Failed("%r differs from its primary %r" % (replica, primary))


def await_equal(active, standby, seconds=30):
    """Waits until the standby and its running replicas have the active cluster's keys, values and expiry times."""
    end, pause = time.monotonic() + seconds, 0.05
    while True:
        try:
            return expect_equal(active, standby)
        except (Failed, OSError, Closed) as error:
            if time.monotonic() > end:
                raise Failed("not equal within %d s: %s" % (seconds, error)) from error
        time.sleep(pause)
        pause = min(2 * pause, 2)


def site_status(node):
    """Returns the fields of INFO site with current counters. INFO itself returns a snapshot that can be 100 ms old."""
    return info_fields(node.call("CLUSTER", "SITE", "STATUS"))


def site_field(node, name):
    return info(node, "site").get("site_" + name)


def await_site(cluster, name, value):
    """Waits until every node shows this value in a field of INFO site."""
    try:
        within(60, "site_%s is %s" % (name, value), lambda: all(site_field(node, name) == str(value) for node in cluster.nodes))
    except Failed as error:
        raise Failed("%s: %r" % (error, cluster.each("CLUSTER", "SITE", "STATUS"))) from None


def link_down(one, other):
    """Returns a context in which all packets between two clusters are lost. The test still reaches both."""
    sides = [[node.number for node in cluster.nodes] for cluster in (one, other)]
    return partition.dropping("wan%d" % next(tables), [sides, sides[::-1]])


def link_delay(one, other, ms):
    """Sets the mean one-way delay between two clusters. Only a simulated lab has the module `library`."""
    from tests.nodesim.lab.library import c
    for a, b in itertools.product(one.nodes, other.nodes):
        c.lab_delay(a.number - 1, b.number - 1, ms)
        c.lab_delay(b.number - 1, a.number - 1, ms)
