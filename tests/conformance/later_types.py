#!/usr/bin/env python3
"""Compares the data type options of a later server with that server: replies, events, encodings and replication.

usage: later_types.py redis-7.4|redis-8.8|valkey-9.1 [--commands N] [--seed S]

Node 1 gets the same random commands as the oracle. Node 2 replicates from the oracle, and the distribution's redis-server
from node 1. All four must have the same data."""
import argparse
import os
import random
import re
import shutil

from tests.conformance import generate_later as g
from tests.conformance.events import Listener
from tests.conformance.normalise import normalise
from tests.lib.cluster import STOCK_IP, Failed, end_with, expect
from tests.lib.resp import Client, Error
from tests.lib.seed import default_seed
from tests.lib.stock import Stock, info, wait_for

PORT = 7400
# The event classes, and the generators. Hash field TTLs come last, because a Redis 7.0 replica ignores them.
PLANS = {
    "redis-7.4": ("EAn", (g.sets, g.lists, g.zsets, g.hashes)),
    "redis-8.8": ("EAnoc", (g.increx, g.aggregate_count, g.overwrites)),
    "valkey-9.1": ("EAn", (g.polygons, g.noscores, g.hsetex)),
}
READERS = {b"string": ["GET"], b"list": ["LRANGE", 0, -1], b"set": ["SMEMBERS"], b"hash": ["HGETALL"],
           b"zset": ["ZRANGE", 0, -1, "WITHSCORES"]}
REPLICAS_EVERY = 20  # commands


def contents(client, with_field_ttls):
    found = {}
    for key, kind, expiry in zip(g.KEYS, *(client.pipeline([[name, k] for k in g.KEYS]) for name in ("TYPE", "PEXPIRETIME"))):
        if kind == b"none":
            continue
        name, *options = READERS[kind]
        value = normalise([name.encode()], client.call(name, key, *options))
        if kind == b"zset":
            value = value[::2], [float(score) for score in value[1::2]]
        if kind == b"hash" and with_field_ttls:
            value = value, client.call("HPEXPIRETIME", key, "FIELDS", 2, "p", "q")
        found[key] = kind, expiry, value
    return found


def encodings(client):
    """Returns each key's encoding, with the members in their order for a listpack set."""
    names = client.pipeline([["OBJECT", "ENCODING", key] for key in g.KEYS])
    members = client.pipeline([["SMEMBERS", key] for key in g.KEYS])
    return [(name, listed if name == b"listpack" else None) for name, listed in zip(names, members)]


def has_caught_up(primary, replica):
    state = info(replica)
    return state["master_link_status"] == "up" and state["master_repl_offset"] == info(primary)["master_repl_offset"]


def synchronise(primary, replica):
    # WAIT ends early when the replica acknowledges; the offsets then cover a replica that has not yet connected.
    primary.call("WAIT", 1, 1000)
    wait_for("the replica catches up", lambda: has_caught_up(primary, replica))


class Comparison:
    def __init__(self, name, oracle, old_replica):
        self.name = name
        self.ours, self.theirs = Client("10.77.0.1"), oracle
        self.follower, self.old_replica = Client("10.77.0.2"), old_replica
        self.listeners = [Listener("10.77.0.1", 6379), Listener(STOCK_IP, PORT)]
        self.recent = []
        self.successes = 0
        expect("REPLICAOF", self.follower.call("REPLICAOF", STOCK_IP, PORT), b"OK")
        self.run("CONFIG SET notify-keyspace-events " + PLANS[name][0] + " repl-diskless-sync-delay 0")
        old_replica.call("REPLICAOF", "10.77.0.1", 6379)

    def depends_on_table_order(self, words):
        """The encoding and order of a stored set can depend on the order of a hash table, which is random."""
        return words[0] in ("SINTERSTORE", "SUNIONSTORE", "SDIFFSTORE") and any(
            self.theirs.call("OBJECT", "ENCODING", key) == b"hashtable" for key in words[2:]) or \
            "DUMPED" in words and self.theirs.call("OBJECT", "ENCODING", "a") == b"hashtable"

    def run(self, text):
        words = re.sub(r"x\*(\d+)", lambda m: "x" * int(m[1]), text).split()
        if self.depends_on_table_order(words):
            return
        # Redis 7.0 cannot read a later payload, so the payload is the node's unless encodings are compared.
        source = self.theirs if self.name == "redis-7.4" else self.ours
        command = [source.call("DUMP", "a") or b"" if word == "DUMPED" else word.encode() for word in words]
        self.recent = self.recent[-15:] + [text]
        ours, theirs = (client.call(*command) for client in (self.ours, self.theirs))
        for client in (self.ours, self.theirs):
            client.call("PUBLISH", "marker", "x")
        expect("reply", (type(ours), normalise(command, ours)), (type(theirs), normalise(command, theirs)))
        self.successes += not isinstance(ours, Error)
        events = [listener.until(b"x") for listener in self.listeners]
        if words[0] != "SMOVE":  # its events have another order
            expect("events", *events)
        if self.name == "redis-7.4":
            expect("encodings", encodings(self.ours), encodings(self.theirs))

    def check_data(self, generator):
        timed = generator is g.hsetex
        wanted = contents(self.theirs, timed)
        expect("the node's data", contents(self.ours, timed), wanted)
        synchronise(self.theirs, self.follower)
        expect("the data of the oracle's replica", contents(self.follower, timed), wanted)
        if not timed and self.name != "redis-7.4":
            synchronise(self.ours, self.old_replica)
            expect("the data of the node's replica", contents(self.old_replica, timed), wanted)

    def check_reload(self):
        """A listpack set keeps its encoding and order, although it is saved as a plain set."""
        for text in ("FLUSHALL", "CONFIG SET set-max-listpack-entries 128 set-max-listpack-value 64 list-max-listpack-size 4",
                     "SADD a p 3 1 q", "SREM a p", "SADD b p x*65", "RPUSH c 1 2 3 4", "RPUSH d 1 2 3 4 5", "SREM b x*65",
                     "DEBUG RELOAD"):
            self.run(text)

    def run_all(self, rng, count):
        for generator in PLANS[self.name][1]:
            self.run("FLUSHALL")
            self.successes = 0
            for done in range(1, count + 1):
                for text in generator(rng):
                    self.run(text)
                if done % REPLICAS_EVERY == 0:
                    self.check_data(generator)
            print(f"{generator.__name__}: {self.successes} of {count} commands succeeded", flush=True)
            expect("many commands succeed", self.successes > count // 4, True)
        if self.name == "redis-7.4":
            self.check_reload()


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("oracle", choices=PLANS)
    parser.add_argument("--commands", type=int, default=20000 if os.environ.get("SLOTWIRE_LONG") else 500)
    parser.add_argument("--seed", type=int, default=default_seed())
    a = parser.parse_args()
    print(f"later_types: {a.oracle}, seed {a.seed}", flush=True)
    with Stock(STOCK_IP, PORT, program=a.oracle + "-server") as oracle, \
            Stock(STOCK_IP, PORT + 1, program=shutil.which("redis-server", path=os.defpath)) as old_replica:
        comparison = Comparison(a.oracle, oracle.client, old_replica.client)
        try:
            comparison.run_all(random.Random(a.seed), a.commands)
        except Failed:
            print("last commands:", *(text[:300] for text in comparison.recent), sep="\n  ")
            raise
        comparison.follower.call("REPLICAOF", "NO", "ONE")


if __name__ == "__main__":
    end_with(main)
