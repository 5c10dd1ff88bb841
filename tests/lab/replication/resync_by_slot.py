#!/usr/bin/env python3
"""Node 2 resynchronises with node 1 through a relay, which stops at a chosen byte so that a fault can follow."""
import contextlib
import itertools
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

from tests.lib.cluster import STOCK_IP, Ours, await_link, end_with, expect, within
from tests.lib.contents import caught_up
from tests.lib.resp import Client, Closed
from tests.lib.size import test_size
from tests.lib.stock import info

PRIMARY, REPLICA, THIRD = Ours(1), Ours(2), Ours(3)
RELAY = (STOCK_IP, 7600)
KEYS = 20000
BY_SLOT = b"slotwire-commands"
# Each step is the text before which the relay stops.
STEPS = {"the reply to PSYNC": b"+FULLRESYNC", "the first key": BY_SLOT, "the middle": b"key:777", "the offset": b"repl-offset"}


class Relay(threading.Thread):
    """Forwards one connection, and refuses further ones."""

    def __init__(self, stop_before):
        super().__init__(daemon=True)
        self.stop_before, self.seen, self.ends = stop_before, b"", []
        self.stopped, self.resumed = threading.Event(), threading.Event()
        self.listener = socket.create_server(RELAY)
        self.start()

    def forward(self, source, to, stop_before):
        with contextlib.suppress(OSError):
            tail = b""
            while data := source.recv(65536):
                if stop_before and len(self.seen) < 1000:
                    self.seen += data
                if stop_before and stop_before in tail + data and not self.stopped.is_set():
                    self.stopped.set()
                    self.resumed.wait()
                tail = (tail + data)[-32:]
                to.sendall(data)
        self.cut()

    def run(self):
        with self.listener:
            replica = self.listener.accept()[0]
        with replica, socket.create_connection((PRIMARY.host, 6379)) as primary:
            self.ends = [replica, primary]
            back = threading.Thread(target=self.forward, args=(replica, primary, None))
            back.start()
            self.forward(primary, replica, self.stop_before)
            back.join()

    def cut(self):
        for end in self.ends:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def close(self):
        self.cut()
        self.resumed.set()
        self.join()


@contextlib.contextmanager
def writes():
    """A command that is lost or repeated changes the digest. The primary may go away."""
    stop = threading.Event()

    def run():
        with contextlib.suppress(OSError, EOFError, Closed):
            client = Client(PRIMARY.host, 6379)
            for i in itertools.count(step=37):
                a, b = "key:%d" % (i % KEYS), "key:%d" % (i * 3 % KEYS)
                client.pipeline([["APPEND", a, "x"], ["MSET", a + "m", i, b + "m", i], ["COPY", a, b + "c", "REPLACE"],
                                 ["HINCRBY", "large", i % 5000, 1], ["LMOVE", "left", "right", "LEFT", "RIGHT"]])
                if stop.wait(0.002):
                    return client.close()

    with ThreadPoolExecutor() as pool:
        writer = pool.submit(run)
        try:
            yield
        finally:
            stop.set()
        writer.result()


def fill():
    PRIMARY.call("DEBUG", "POPULATE", KEYS, "key", 100)
    PRIMARY.call("HSET", "large", *(word for i in range(5000) for word in (i, i)))
    PRIMARY.call("RPUSH", "left", *range(20000))
    PRIMARY.call("COPY", "large", "large", "DB", 5)
    PRIMARY.call("FUNCTION", "LOAD", "REPLACE", "#!lua name=l\nredis.register_function('f', function() return 1 end)")
    rewrite(PRIMARY)  # the AOF does not record DEBUG POPULATE


def rewrite(node):
    def is_idle():
        state = info(node, "persistence")
        return state["aof_rewrite_in_progress"] == state["aof_rewrite_scheduled"] == "0"

    within(60, "no AOF rewrite runs", is_idle)
    node.call("BGREWRITEAOF")
    within(60, "the AOF is rewritten", is_idle)


def expect_same(what, replica=REPLICA):
    within(60, what + ": the replica catches up", lambda: caught_up(PRIMARY, replica))
    for query in (("DEBUG", "DIGEST"), ("FUNCTION", "LIST")):
        expect("%s: %s" % (what, query[0]), replica.call(*query), PRIMARY.call(*query))


@contextlib.contextmanager
def stopped_at(step):
    """The replica has one old key, and still serves it."""
    within(60, "REPLICAOF NO ONE", lambda: REPLICA.call("REPLICAOF", "NO", "ONE") == b"OK")
    REPLICA.pipeline([["FLUSHALL"], ["SET", "old", 1]])
    rewrite(REPLICA)
    relay = Relay(STEPS[step])
    with writes():
        REPLICA.call("REPLICAOF", *RELAY)
        expect("the relay reaches " + step, relay.stopped.wait(60), True)
        expect("the old data at " + step, REPLICA.pipeline([["GET", "old"], ["DBSIZE"]]), [b"1", 1])
        yield relay
    relay.close()


def restart(node):
    node.kill()
    node.start()
    within(60, "%r has loaded its AOF" % node, lambda: info(node, "persistence")["loading"] == "0")


def primary_changes_role(relay):
    PRIMARY.call("REPLICAOF", STOCK_IP, 1)
    relay.cut()
    within(60, "REPLICAOF NO ONE", lambda: PRIMARY.call("REPLICAOF", "NO", "ONE") == b"OK")


def primary_shuts_down(relay):
    pid = PRIMARY.pid()
    with contextlib.suppress(OSError, EOFError, Closed):
        PRIMARY.call("SHUTDOWN", "NOW")
    PRIMARY.await_exit(pid)
    PRIMARY.start()
    within(60, "the primary has loaded its AOF", lambda: info(PRIMARY, "persistence")["loading"] == "0")


FAULTS = {"a lost connection": Relay.cut, "a promotion": lambda _: REPLICA.call("REPLICAOF", "NO", "ONE"),
          "the primary's crash": lambda _: restart(PRIMARY), "the replica's crash": lambda _: restart(REPLICA),
          "the primary's new role": primary_changes_role, "the primary's shutdown": primary_shuts_down}


def faults():
    """By default every fault comes at one step, and every step has a fault."""
    steps = list(STEPS)
    for number, (name, fault) in enumerate(FAULTS.items()):
        for step in (steps * 3)[number:number + test_size(1, len(steps))]:
            with stopped_at(step) as relay:
                fault(relay)
            expect("the old data after %s at %s" % (name, step), REPLICA.pipeline([["GET", "old"], ["DBSIZE"]]), [b"1", 1])


def stats():
    return [int(info(PRIMARY, "stats")[name]) for name in ("sync_full", "sync_partial_ok")]


def completes():
    """The offset is exact: a partial resync and a chained replica continue from it."""
    full, partial = stats()
    with stopped_at("the middle") as relay:
        expect("the payload's kind", BY_SLOT in relay.seen, True)
        expect("BGSAVE meanwhile", PRIMARY.call("BGSAVE", "SCHEDULE")[:10], b"Background")
        relay.resumed.set()
        await_link(REPLICA)
    with writes():
        REPLICA.call("REPLICAOF", PRIMARY.host, 6379)
        THIRD.call("REPLICAOF", REPLICA.host, 6379)
        await_link(THIRD)
    expect_same("after a partial resync")
    expect_same("in a chain", THIRD)
    expect("full and partial resyncs", stats(), [full + 1, partial + 1])
    digest = REPLICA.call("DEBUG", "DIGEST")
    REPLICA.call("REPLICAOF", "NO", "ONE")
    rewrite(REPLICA)
    restart(REPLICA)
    expect("the replica's AOF", REPLICA.call("DEBUG", "DIGEST"), digest)


def two_replicas():
    """They share one resync. SWAPDB may fail it, and they then get a snapshot."""
    PRIMARY.call("CONFIG", "SET", "repl-diskless-sync-delay", 60, "repl-diskless-sync-max-replicas", 2)
    for swaps in (False, True):
        for node in (REPLICA, THIRD):
            within(60, "REPLICAOF NO ONE", lambda n=node: n.call("REPLICAOF", "NO", "ONE") == b"OK")
            node.call("FLUSHALL")
        with writes():
            for node in (REPLICA, THIRD):
                node.call("REPLICAOF", PRIMARY.host, 6379)
            within(60, "both are linked", lambda s=swaps: (not s or PRIMARY.call("SWAPDB", 5, 6)) and
                   all(info(node)["master_link_status"] == "up" for node in (REPLICA, THIRD)))
        for node in (REPLICA, THIRD):
            expect_same("two replicas", node)


def main():
    fill()
    faults()
    completes()
    two_replicas()


end_with(main)
