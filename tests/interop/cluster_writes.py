#!/usr/bin/env python3
"""Slots go round between our nodes and a stock one while clients write what is known, through redirections: ioredis
in its cluster mode, and a client that follows MOVED, ASK and TRYAGAIN by hand. Afterwards every key has exactly the
value that was acknowledged, and nobody saw an error that was not a redirection. So does a C program over hiredis, if
HIREDIS_CLUSTER names it. Beside them, PUBLISH and SPUBLISH.

Runs inside a laboratory with three nodes in cluster mode."""
import itertools
import os
import select
import subprocess
import tempfile
import threading

from tests.interop.redirect_client import RedirectClient
from tests.lib.cluster import (Failed, Ours, all_ok, check_clean, end_stock, end_with, expect, form, on_owners, slot_owners,
                               slot_tags, stock_nodes, tool_ok, within)
from tests.lib.resp import Client, Error

MOVING = 16  # slots: the lowest ones, which redis-cli takes first, whoever has them
FILLERS = 40  # keys in each, so that a slot takes several MIGRATEs
TAGS = slot_tags()
FIRST = "10.77.0.1"


class Worker(threading.Thread):
    """Runs step() until it is told to end; what it raises is raised by finish()."""

    def __init__(self):
        super().__init__(daemon=True)
        self.stop, self.error = threading.Event(), None
        self.client = RedirectClient(FIRST)
        self.steps = 0

    def run(self):
        try:
            while not self.stop.is_set():
                self.step()
                self.steps += 1
        except Exception as e:  # handed to finish()
            self.error = e

    def finish(self):
        self.stop.set()
        self.join(30)
        if self.error is not None or self.is_alive():
            raise Failed("%s after %d steps: %r" % (type(self).__name__, self.steps, self.error or "hangs"))
        expect("%s wrote" % type(self).__name__, self.steps > 0, True)


class Singles(Worker):
    """SET, INCR, RPUSH, one after the other, of every slot that moves."""

    def step(self):
        n = self.steps + 1
        for slot in range(0, MOVING, 3):
            tag = TAGS[slot]
            expect("SET", self.client.call(tag, "SET", b"set:{%s}" % tag, n), b"OK")
            expect("INCR", self.client.call(tag, "INCR", b"incr:{%s}" % tag), n)
            expect("RPUSH", self.client.call(tag, "RPUSH", b"list:{%s}" % tag, n), n)
            expect("SET", self.client.call(tag, "SET", b"new:%d:{%s}" % (n % 50, tag), n), b"OK")

    def verify(self):
        n = self.steps
        for slot in range(0, MOVING, 3):
            tag = TAGS[slot]
            expect("the string", self.client.call(tag, "GET", b"set:{%s}" % tag), b"%d" % n)
            expect("the number", self.client.call(tag, "GET", b"incr:{%s}" % tag), b"%d" % n)
            expect("the list", self.client.call(tag, "LRANGE", b"list:{%s}" % tag, 0, -1),
                   [b"%d" % i for i in range(1, n + 1)])
            for i in range(max(1, n - 49), n + 1):
                expect("a new key", self.client.call(tag, "GET", b"new:%d:{%s}" % (i % 50, tag)), b"%d" % i)


class Pipelines(Worker):
    DEPTH = 30

    def step(self):
        tag = TAGS[self.steps % MOVING]
        commands = [("RPUSH", b"piped:{%s}" % tag, i) for i in range(self.DEPTH)]
        replies = self.client.pipeline(tag, commands)
        turn = self.steps // MOVING
        expect("a pipeline of RPUSH", replies, [turn * self.DEPTH + i + 1 for i in range(self.DEPTH)])

    def verify(self):
        for slot in range(MOVING):
            turns = (self.steps + MOVING - 1 - slot) // MOVING
            expect("what pipelines wrote", self.client.call(TAGS[slot], "LRANGE", b"piped:{%s}" % TAGS[slot], 0, -1),
                   [b"%d" % i for i in range(self.DEPTH)] * turns)


class Transactions(Worker):
    """Two keys of one slot change together or not at all."""

    def step(self):
        tag = TAGS[1 + self.steps % 3]
        a, b = b"multi:a:{%s}" % tag, b"multi:b:{%s}" % tag
        turn = self.steps // 3
        replies = self.client.block(tag, [("MULTI",), ("INCR", a), ("RPUSH", b, turn), ("EXEC",)])
        expect("EXEC", replies[-1], [turn + 1, turn + 1])

    def verify(self):
        for i in range(3):
            tag, turns = TAGS[1 + i], (self.steps + 2 - i) // 3
            expect("INCR in MULTI", self.client.call(tag, "GET", b"multi:a:{%s}" % tag), b"%d" % turns)
            expect("RPUSH in MULTI", self.client.call(tag, "LRANGE", b"multi:b:{%s}" % tag, 0, -1),
                   [b"%d" % n for n in range(turns)])


class Scripts(Worker):
    """The same by scripts, some of which take long: slots go to another node meanwhile."""
    CODE = ("local n = redis.call('INCR', KEYS[1]) if n % 3 == 0 then for i = 1, 1e6 do end end "
            "return {n, redis.call('RPUSH', KEYS[2], ARGV[1])}")

    def step(self):
        tag = TAGS[4 + self.steps % 3]
        turn = self.steps // 3
        reply = self.client.call(tag, "EVAL", self.CODE, 2, b"script:a:{%s}" % tag, b"script:b:{%s}" % tag, turn)
        expect("EVAL", reply, [turn + 1, turn + 1])

    def verify(self):
        for i in range(3):
            tag, turns = TAGS[4 + i], (self.steps + 2 - i) // 3
            expect("INCR in a script", self.client.call(tag, "GET", b"script:a:{%s}" % tag), b"%d" % turns)
            expect("RPUSH in a script", self.client.call(tag, "LRANGE", b"script:b:{%s}" % tag, 0, -1),
                   [b"%d" % n for n in range(turns)])


class Publisher(Worker):
    """PUBLISH at one node after the other; each node's messages must come in order at a subscriber of another."""

    def __init__(self, nodes):
        super().__init__()
        self.nodes = [Client(n.host, n.port) for n in nodes]

    def step(self):
        i = self.steps % len(self.nodes)
        reply = self.nodes[i].call("PUBLISH", "news", "%d:%d" % (i, self.steps // len(self.nodes)))
        if isinstance(reply, Error):
            raise Failed("PUBLISH: %r" % reply)
        self.stop.wait(0.002)


class Listener:
    """A plain subscriber at one node."""

    def __init__(self, node):
        self.client = Client(node.host, node.port)
        expect("SUBSCRIBE", self.client.call("SUBSCRIBE", "news"), [b"subscribe", b"news", 1])

    def verify(self, publishers, steps):
        got = [[] for _ in range(publishers)]
        for _ in range(steps):
            i, n = self.client.read()[2].split(b":")
            got[int(i)].append(int(n))
        for i, numbers in enumerate(got):
            expect("messages of node %d" % i, numbers, list(range((steps + publishers - 1 - i) // publishers)))


class ShardPublisher(Worker):
    """SPUBLISH of numbers; `heard` are those that somebody received, says the node."""

    def __init__(self, channel):
        super().__init__()
        self.channel, self.heard = channel, []

    def step(self):
        if self.client.call(self.channel, "SPUBLISH", self.channel, self.steps) > 0:
            self.heard.append(self.steps)
        self.stop.wait(0.002)


class ShardListener(Worker):
    """SSUBSCRIBE where the slot is; told that it left, it follows."""

    def __init__(self, publisher):
        super().__init__()
        self.channel, self.got, self.followed = publisher.channel, [], 0
        # SPUBLISH need not count the messages that it sent before the subscription was confirmed.
        self.publisher, self.confirmed_at, self.early = publisher, 0, set()
        self.connection = None

    def subscribe(self):
        # redis-cli tells the new owner before the old one, so for a moment each may point to the other.
        within(20, "SSUBSCRIBE", self.try_subscribe)

    def try_subscribe(self):
        c = Client(*(self.client.owners.get(0) or self.client.first))
        reply = c.call("SSUBSCRIBE", self.channel)
        if isinstance(reply, Error):
            c.close()
            self.client._where(reply, 0)
            return False
        expect("SSUBSCRIBE", reply, [b"ssubscribe", self.channel, 1])
        self.confirmed_at = self.publisher.steps
        self.connection = c
        return True

    def step(self):
        if self.connection is None:
            self.subscribe()
        # A socket timeout could expire in the middle of a message, which would then be lost.
        c = self.connection
        if c.at == len(c.buffer) and not select.select([c.sock], [], [], 0.2)[0]:
            return
        kind, _, payload = c.read()
        if kind == b"smessage":
            self.got.append(int(payload))
            if int(payload) <= self.confirmed_at:
                self.early.add(int(payload))
            return
        expect("what ends it", kind, b"sunsubscribe")
        self.connection.close()
        self.connection = None
        self.followed += 1


def go_round(nodes, rounds, listener):
    """The lowest slots from node to node. The listener must follow each move."""
    for source, target in itertools.islice(itertools.cycle(zip(nodes, nodes[1:] + nodes[:1])), rounds * len(nodes)):
        expect("slot 0 is at", slot_owners(nodes[0], nodes)[0], source)
        followed = listener.followed
        tool_ok("reshard", nodes[0], "--cluster-from", source.id(), "--cluster-to", target.id(), "--cluster-slots",
                MOVING, "--cluster-yes", "--cluster-pipeline", 10)
        within(20, "everybody knows", lambda t=target: all(
            slot_owners(n, nodes)[:MOVING] == [t] * MOVING for n in nodes))
        within(30, "the subscriber follows", lambda f=followed: listener.followed > f and listener.connection)


def start_clients():
    """Programs that write until their input ends, and then verify."""
    tags = [TAGS[s].decode() for s in (0, 5, MOVING - 1)]
    commands = [["node", os.path.join(os.environ["NODE_MODULES"], "ioredis_cluster.mjs")]]
    if "HIREDIS_CLUSTER" in os.environ:
        commands.append([os.environ["HIREDIS_CLUSTER"]])
    return [subprocess.Popen([*c, FIRST, *tags], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                             stderr=subprocess.STDOUT) for c in commands]


def finish_client(process):
    output = process.communicate(timeout=60)[0].decode()
    print(output.strip())
    expect("exit code of %s" % process.args[0], process.returncode, 0)


def run(nodes):
    form(nodes)
    fillers = [b"filler:%d:{%s}" % (i, TAGS[s]) for s in range(MOVING) for i in range(FILLERS)]
    on_owners(nodes, [(k, "SET", k, k) for k in fillers])
    channel = b"shard:{%s}" % TAGS[0]
    listeners = [Listener(n) for n in nodes]
    publisher, shard_publisher = Publisher(nodes), ShardPublisher(channel)
    shard_listener = ShardListener(shard_publisher)
    writers = [Singles(), Pipelines(), Transactions(), Scripts()]
    workers = writers + [publisher, shard_publisher, shard_listener]
    for w in workers:
        w.start()
    within(30, "the first SSUBSCRIBE", lambda: shard_listener.connection)
    clients = start_clients()
    counters = [b"%s:incr:{%s}" % (prefix, TAGS[0]) for prefix in (b"io", b"hi")[:len(clients)]]
    try:
        within(30, "the client libraries write", lambda: all(on_owners(nodes, [(k, "EXISTS", k) for k in counters])))
        go_round(nodes, 3 if os.environ.get("SLOTWIRE_LONG") else 1, shard_listener)
        for client in clients:
            finish_client(client)
    except Failed:
        print("errors of the others:", [w.error for w in workers])
        raise
    finally:
        for client in clients:
            client.kill()
    for w in writers + [publisher, shard_publisher]:
        w.finish()
    # What is under way is read before the end.
    within(30, "the last message", lambda: shard_publisher.heard[-1] in shard_listener.got)
    shard_listener.finish()
    expect("sharded messages", shard_listener.got, sorted(shard_listener.early.union(shard_publisher.heard)))
    for listener in listeners:
        listener.verify(len(nodes), publisher.steps)
    for w in writers:
        w.verify()
        print("%s: %d steps, %s" % (type(w).__name__, w.steps, w.client.seen))
        expect("%s was redirected" % type(w).__name__, w.client.seen[b"MOVED"] > 0, True)
    expect("somebody saw ASK", sum(w.client.seen[b"ASK"] for w in writers) > 0, True)
    expect("fillers", on_owners(nodes, [(k, "GET", k) for k in fillers]), fillers)
    all_ok(nodes)
    check_clean(nodes[0])
    print("pub/sub: %d messages to %d subscribers; %d of %d sharded ones heard, %d times elsewhere" % (
        publisher.steps, len(listeners), len(shard_listener.got), shard_publisher.steps, shard_listener.followed))


def main():
    stock = []
    with tempfile.TemporaryDirectory() as directory:
        try:
            stock += stock_nodes((7001, 7002), directory, 15000)
            ours = [Ours(i) for i in (1, 2, 3)]
            # Ours to ours, ours to stock, stock to stock, stock to ours.
            run(ours + stock)
        finally:
            end_stock(stock)
    return 0


if __name__ == "__main__":
    end_with(main)
