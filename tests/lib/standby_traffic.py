"""Transactions at the active site, and reads that check them on every node of a standby."""
import contextlib
import random
import threading
import time

from tests.lib.cluster import Failed, Node
from tests.lib.resp import Closed, Error
from tests.lib.standby import Cluster

TAGS = ["{t%d}" % n for n in range(24)]


def own_connections(cluster):
    return Cluster([Node(node.host, node.port) for node in cluster.nodes])


def write(cluster, rng):
    """None of these commands is idempotent. The set's name changes, so the standby must also delete keys."""
    ranges = cluster.ranges()
    for tag in rng.sample(TAGS, 8):
        node = cluster.owner(tag, ranges)
        if node:
            first, second = (tag + "set%d" % n for n in rng.sample(range(4), 2))
            node.pipeline([("MULTI",), ("INCR", tag + "count"), ("RPUSH", tag + "list", "x" * 100),
                           ("APPEND", tag + "text", "x"), ("EXEC",),
                           ("SADD", first, rng.randrange(1000)), ("RENAME", first, second)])


def read(node, rng):
    """Returns the number of transactions that the node has answered."""
    answered = 0
    for tag in rng.sample(TAGS, 8):
        reply = node.pipeline([("READONLY",), ("MULTI",), ("GET", tag + "count"), ("LLEN", tag + "list"),
                               ("STRLEN", tag + "text"), ("EXEC",)])[-1]
        if not isinstance(reply, Error):
            answered += 1
            if not int(reply[0] or 0) == reply[1] == reply[2]:
                raise Failed("%r shows a part of a transaction in %s: %r" % (node, tag, reply))
    return answered


@contextlib.contextmanager
def traffic(active, standby):
    stopped, failures, reads = [], [], []
    writers, readers = own_connections(active), own_connections(standby)

    def repeat(step, seed):
        rng = random.Random(seed)
        while not stopped:
            try:
                step(rng)
            except (OSError, Closed):
                for node in (writers if seed == 0 else readers).nodes:
                    node.forget()
            except Exception as error:
                return failures.append(error)
            time.sleep(0.02)

    steps = lambda rng: write(writers, rng), lambda rng: reads.append(read(rng.choice(readers.nodes), rng))
    threads = [threading.Thread(target=repeat, args=(step, seed)) for seed, step in enumerate(steps)]
    for thread in threads:
        thread.start()
    try:
        time.sleep(0.3)
        yield
        time.sleep(0.3)
    finally:
        stopped.append(True)
        for thread in threads:
            thread.join()
    if failures:
        raise failures[0]
    if not any(reads):
        raise Failed("the standby has answered no read")
