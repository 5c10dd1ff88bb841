"""Cluster clients that append unique numbers to keys and read the keys, and record every operation."""
import itertools
import random
import threading
import time
from dataclasses import dataclass
from typing import Callable

from tests.lab.nemesis.history import APPEND, FAILED, OK, READ, UNKNOWN, History, Operation
from tests.lab.nemesis.shards import address, eventually, require
from tests.lib.cluster import Failed, key_slot
from tests.lib.resp import Client, Closed, Error

TAGS_PER_SHARD = 3
APPENDS_PER_KEY = 20  # attempts; lists stay short, so a long run costs linear time and memory
TIMEOUT_SECONDS = 0.3
REDIRECTS_MAX = 4
# Errors that a node returns instead of running the command. Any other error leaves the outcome unknown.
REJECTIONS = {"MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "LOADING", "READONLY", "MASTERDOWN", "NOREPLICAS",
              "NOSYNCREPLICAS"}


@dataclass(frozen=True)
class Layout:
    """How a key stores its numbers."""
    append: Callable  # returns the command for a key and a number
    read: Callable  # returns the command for a key
    split: Callable  # returns the items in the reply to that command
    capacity: int


LIST = Layout(lambda key, n: ("RPUSH", key, n), lambda key: ("LRANGE", key, 0, -1), list, APPENDS_PER_KEY)
# GET and SET have fast paths of their own. A key that is set only once is a list of at most one number.
STRING = Layout(lambda key, n: ("APPEND", key, "%d " % n), lambda key: ("GET", key),
                lambda reply: (reply or b"").split(), APPENDS_PER_KEY)
ONCE = Layout(lambda key, n: ("SET", key, n), STRING.read, STRING.split, 1)


def plain(command):
    return [command]


def in_transaction(command):
    return [("MULTI",), command, ("EXEC",)]


def in_script(command):
    return [("EVAL", "return redis.call(unpack(ARGV))", 1, command[1], *command)]


@dataclass(frozen=True)
class Habit:
    """The behaviour of one client."""
    appends: float  # their share of its operations
    waits: float  # the share of its operations that are appends followed by WAIT
    timeout: float = TIMEOUT_SECONDS
    form: Callable = plain


@dataclass(frozen=True)
class Population:
    habits: tuple
    layouts: tuple  # the tags use them in turn


UNIFORM = Population((Habit(0.5, 0.15),) * 4, (LIST,))
# A patient client receives the replies that a primary has held throughout a fault. A client that only reads never
# waits for a write of its own, so it stays with a deposed primary for as long as that node answers.
VARIED = Population((Habit(0.6, 0), Habit(0.6, 0), Habit(0.6, 0, form=in_transaction), Habit(0.6, 0, form=in_script),
                     Habit(0.6, 0, 5), Habit(0.6, 0, 5), Habit(0, 0), Habit(0, 0, 0.1), Habit(0, 0, 5)),
                    (LIST, STRING, ONCE))


def tags_in(slots, count):
    tags = ("{%d}" % n for n in itertools.count())
    return list(itertools.islice((tag for tag in tags if key_slot(tag.encode()) in slots), count))


def numbers(reply):
    return [int(value) if value.isdigit() else repr(value) for value in reply]


class ClusterClient:
    """Has its own slot map, so it stays with a deposed primary for as long as that node answers. It sends a command
    again only after a redirect."""

    def __init__(self, shards, rng, habit=Habit(0, 0)):
        self.shards, self.rng, self.habit = shards, rng, habit
        self.connections, self.owners = {}, {}

    def close(self):
        for connection in self.connections.values():
            connection.close()
        self.connections = {}

    def _exchange(self, node, *commands):
        """Returns the outcome, and the last command's reply or the first error's text."""
        try:
            if node not in self.connections:
                self.connections[node] = Client(address(node), timeout=self.habit.timeout)
        except OSError as error:
            return FAILED, repr(error)
        try:
            replies = self.connections[node].pipeline(commands)
        except (OSError, Closed) as error:
            self.connections.pop(node).close()
            return UNKNOWN, repr(error)
        reply = next((reply for reply in replies if isinstance(reply, Error)), replies[-1])
        if commands[-1] == ("EXEC",) and not isinstance(reply, Error) and len(reply) == 1:
            reply, = reply
        if isinstance(reply, Error):
            return FAILED if reply.decode().split()[0] in REJECTIONS else UNKNOWN, reply.decode()
        return OK, reply

    def _route(self, key, command):
        """Follows redirects. Returns the last node, the outcome and the reply."""
        slot = key_slot(key.encode())
        target, asking = self.owners.get(slot) or self.rng.choice(self.shards.nodes), []
        for _ in range(REDIRECTS_MAX):
            node = target
            outcome, reply = self._exchange(node, *asking, *self.habit.form(command))
            # As in Redis, a primary has no address from when a node with another ID answers there until its failover.
            if outcome != FAILED or not reply.startswith(("MOVED ", "ASK ")) or reply.endswith(" :0"):
                break
            target = {address(n) + ":6379": n for n in self.shards.nodes}[reply.split()[2]]
            asking = [("ASKING",)] if reply.startswith("ASK ") else []
        if outcome != OK:
            self.owners.pop(slot, None)
        elif not asking:
            self.owners[slot] = node
        return node, outcome, reply

    def _run(self, kind, key, *command):
        start = time.monotonic()
        node, outcome, reply = self._route(key, command)
        error = "" if outcome == OK else reply
        return Operation(kind, key, start, time.monotonic(), outcome, [], node=node, error=error), reply

    def append(self, layout, key, value, wait):
        operation, _ = self._run(APPEND, key, *layout.append(key, value))
        operation.values = [value]
        if wait and operation.outcome == OK:
            replicas = self.shards.replicas
            operation.confirmed = self._exchange(operation.node, ("WAIT", replicas, 100)) == (OK, replicas)
        return operation

    def read(self, layout, key):
        operation, reply = self._run(READ, key, *layout.read(key))
        if operation.outcome == OK:
            operation.values = numbers(layout.split(reply))
        return operation


class Workload:
    def __init__(self, shards, seed, population, pause_seconds):
        self.shards, self.seed, self.pause_seconds = shards, seed, pause_seconds
        self.history = History()
        self.tags, self.baseline_keys = [], []
        for shard in range(shards.count):
            fixed, *movable = tags_in(shards.first_slots(shard), 1 + TAGS_PER_SHARD)
            self.baseline_keys.append(fixed + "baseline")
            self.tags += movable
        self.layouts = dict(zip(self.tags, itertools.cycle(population.layouts)))
        self.attempts = dict.fromkeys(self.tags, 0)
        self.values = itertools.count(1)
        self.lock = threading.Lock()
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=self._client, args=entry, daemon=True)
                        for entry in enumerate(population.habits)]
        self.own = ClusterClient(shards, random.Random(seed))

    def slots(self):
        """Returns the slots that resharding may move: all that are in use, except those of the baseline."""
        return [key_slot(tag.encode()) for tag in self.tags]

    def _layout(self, key):
        return self.layouts.get(key[:key.index("}") + 1], LIST)

    def _key(self, tag, appends):
        with self.lock:
            self.attempts[tag] += appends
            return "%s%d" % (tag, self.attempts[tag] // self.layouts[tag].capacity)

    def _append(self, client, key, wait):
        with self.lock:
            value = next(self.values)
        return self._record(client.append(self._layout(key), key, value, wait))

    def _record(self, operation):
        self.history.operations.append(operation)
        return operation

    def _client(self, number, habit):
        rng = random.Random("%d/%d" % (self.seed, number))
        client = ClusterClient(self.shards, rng, habit)
        while not self.stopping.wait(rng.uniform(0, self.pause_seconds)):
            choice, tag = rng.random(), rng.choice(self.tags)
            if choice < habit.appends:
                self._append(client, self._key(tag, 1), wait=choice < habit.waits)
            else:
                key = self._key(tag, 0) if choice < 0.9 else rng.choice(self.baseline_keys)
                self._record(client.read(self._layout(key), key))
        client.close()

    def _confirmed_append(self, next_key):
        def attempt():
            operation = self._append(self.own, next_key(), wait=True)
            require(operation.confirmed, operation)
            return operation

        return eventually("every replica confirms an append", attempt)

    def start(self):
        for key in self.baseline_keys:
            self._confirmed_append(lambda k=key: k).baseline = True
        for thread in self.threads:
            thread.start()

    def expect_progress(self):
        """Waits until every slot in use has accepted and replicated a write."""
        if not all(thread.is_alive() for thread in self.threads):
            raise Failed("a client has ended with an exception")
        for tag in self.tags:
            self._confirmed_append(lambda t=tag: self._key(t, 1)).checkpoint = True

    def probe(self, tag, lost):
        """Raises unless a node other than the lost ones accepts a write with this tag and answers a read."""
        key = self._key(tag, 1)
        for run in lambda: self._append(self.own, key, False), lambda: self._record(self.own.read(self._layout(key), key)):
            operation = run()
            require(operation.outcome == OK and operation.node not in lost, operation)

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def read_final(self):
        def attempt(key):
            operation = self.own.read(self._layout(key), key)
            require(operation.outcome == OK, operation)
            return operation.values

        for key in {operation.key for operation in self.history.operations}:
            self.history.final[key] = eventually("the final read of " + key, lambda k=key: attempt(k))
        self.own.close()
