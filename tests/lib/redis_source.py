"""Redis and Valkey clusters as the source of a migration, with data of every kind."""
import contextlib
import itertools
import random
import tempfile
import threading
import time

from tests.lib.cluster import Failed, Node, Stock, end_stock, ok, within
from tests.lib.contents import contents
from tests.lib.resp import Closed, Error
from tests.lib.standby import Cluster
from tests.lib.stock import info_fields

LIBRARY = "#!lua name=%s\nredis.register_function('%s', function() return 7 end)"
FAR_MS = 4102444800000


class RedisCluster(Cluster):
    """Its nodes share one address."""

    def ranges(self):
        return [(first, last, node) for node, reply in self.each("CLUSTER", "SLOTS").items()
                for first, last, owner, *_ in ([(0, 16383, (0, node.port))] if isinstance(reply, Error) else reply)
                if owner[1] == node.port]


@contextlib.contextmanager
def servers(count, *options):
    with tempfile.TemporaryDirectory() as directory:
        nodes = []
        try:
            nodes.extend(Stock(7000 + i, directory, "--repl-diskless-sync-delay", "0", "--repl-backlog-size", "64mb",
                               "--repl-ping-replica-period", "1", *options) for i in range(count))
            yield RedisCluster(nodes)
        finally:
            end_stock(nodes)


def fill_varied(cluster, field_ttls=True, databases=1):
    """Writes small and large values of each type, with and without TTLs, and a function library."""
    cluster.fill(700)
    for count in 3, 6000:
        words = [b"%030d" % n for n in range(count)]
        pairs = [word for n, name in enumerate(words) for word in (n / 4, name)]
        keys = text, items, members, scores, fields, stream = ["%s:%d" % (name, count) for name in "tlszhx"]
        cluster.load([("SET", text, random.Random(1).randbytes(50 * count) + bytes(count)), ("RPUSH", items, *words),
                      ("SADD", members, *words), ("ZADD", scores, *pairs), ("HSET", fields, *pairs),
                      *(("XADD", stream, n + 1, "f", words[n] * 20) for n in range(min(count, 400))),
                      *(("PEXPIREAT", key, FAR_MS + count) for key in keys[::2])])
        ok(cluster.owner(stream), "XGROUP", "CREATE", stream, "group", 0)
        cluster.owner(stream).call("XREADGROUP", "GROUP", "group", "reader", "COUNT", 2, "STREAMS", stream, ">")
        cluster.load([("XDEL", stream, 1)] + [("HPEXPIREAT", fields, FAR_MS, "FIELDS", 2, 0.25, 0.5)] * field_ttls)
    cluster.load([("SET", "", ""), ("SET", b"\r\n\0", bytes(40000)), ("SADD", "integers", 1, 2)])
    for database in range(1, databases):
        for key in "abc":
            assert cluster.owner(key).pipeline([("SELECT", database), ("SET", key, database), ("SELECT", 0)]) == [b"OK"] * 3
    for node in cluster.primaries():
        assert node.call("FUNCTION", "LOAD", LIBRARY % ("first", "first")) == b"first"


def fill_modules(cluster):
    for count in 3, 30000:
        cluster.load([("JSON.SET", "json:%d" % count, "$", str(list(range(count)))),
                      ("BF.RESERVE", "bloom:%d" % count, 0.0001, 5 * count), ("BF.MADD", "bloom:%d" % count, *range(100))])


class WithFieldTtls:
    """Answers HPEXPIRETIME in place of a server that lacks it."""

    def __init__(self, node):
        self.node, self.pipeline = node, node.pipeline

    def call(self, *words):
        reply = self.node.call(*words)
        return [-1] * words[3] if words[0] == "HPEXPIRETIME" and isinstance(reply, Error) else reply


def values(cluster):
    """Returns the contents of all primaries. Differing function libraries are kept apart."""
    found = {}
    for node in cluster.primaries():
        own = contents(WithFieldTtls(node))
        found["functions", *own.pop("functions")] = True
        found.update({key: "on two primaries" if key in found else value for key, value in own.items()})
    return found


def await_values(cluster, want, seconds=30, twin=None):
    """twin has the values of a Redis replica, which are also accepted: Redis does not replicate every effect."""
    differences = []

    def is_equal():
        try:
            got = values(cluster)
        except (TypeError, KeyError, ValueError) as error:  # an error reply, from a slot that is being copied
            got = {"unreadable": error}
        differences[:] = [(key, want.get(key), got.get(key)) for key in want | got
                          if got.get(key) not in (want.get(key), (twin or want).get(key))]
        return not differences

    try:
        within(seconds, "equal values", is_equal)
    except Failed:
        raise Failed("%d keys differ; %r must be %.900r, not %.900r" % (len(differences), *differences[0])) from None


class Writer(contextlib.AbstractContextManager):
    """Sends writes that must be applied exactly once to every node, each of which accepts those for its own slots."""

    def __init__(self, cluster):
        self.nodes = [Node(node.host, node.port) for node in cluster.nodes]
        self.accepted = self.fenced = 0
        self.running, self.thread = True, threading.Thread(target=self.run)
        self.thread.start()

    def run(self):
        for n in itertools.takewhile(lambda _: self.running, itertools.count()):
            tag = "{%d}" % (n % 50)
            for node in self.nodes:
                with contextlib.suppress(OSError, Closed):
                    reply = node.call("APPEND", tag + "text", n)
                    self.fenced += isinstance(reply, Error) and reply.startswith(b"NOREPLICAS")
                    if isinstance(reply, int):
                        self.accepted += 1
                        node.pipeline([("MULTI",), ("INCR", tag + "count"), ("RPUSH", tag + "list", n), ("EXEC",),
                                       ("EVAL", "redis.call('HINCRBY', KEYS[1], 'f', 1)", 1, tag + "hash"),
                                       ("XADD", tag + "stream", "MAXLEN", 5, "*", "n", n), ("EXPIRE", tag + "text", 9999)])
            time.sleep(0.01)

    def proceed(self):
        goal = self.accepted + 50
        within(30, "the source accepts writes", lambda: self.accepted > goal)

    def __exit__(self, *_):
        self.running = False
        self.thread.join()
        for node in self.nodes:
            node.forget()


def await_current(source, standby):
    """Waits until a new write in each of many slots has arrived."""
    for n in range(20):
        key = "probe:%d" % n
        count = source.call("INCR", key)
        within(60, "the standby has " + key, lambda: standby.call("GET", key) == b"%d" % count)


def full_resyncs(source):
    return sum(int(info_fields(reply)["sync_full"]) for reply in source.each("INFO", "stats").values())
