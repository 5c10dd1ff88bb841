#!/usr/bin/env python3
"""Replicates several databases between redis-server 7.0 and slotwire, in both directions and in chains, while clients
write to, swap and flush databases and replication links are disconnected.

usage: databases.py [SCENARIO...] [--seconds N] [--seed N]

Runs in a lab with two nodes. After each scenario all servers must have the same DEBUG DIGEST, replication offset and
replication ID."""
import argparse
import os
import random
import subprocess
import time

from follower import HERE, NODE, ROOT, SECOND, Load, alone, counters, expect, follow, same, up
from resp import Client
from stock import Stock, info, wait_for

COUNT = 16
OPTIONS = ("--repl-diskless-sync-delay", "0", "--repl-backlog-size", "200mb")


class Everywhere(Load):
    """Random commands of all families in all databases, plus SELECT, MOVE, COPY, SWAPDB and FLUSHDB."""

    def command(self, generator):
        rng, key = generator.rng, generator.key
        def database():
            return b"%d" % rng.randrange(COUNT)
        if rng.random() < 0.7:
            return super().command(generator)
        return rng.choice((
            [b"SELECT", database()], [b"SELECT", database()], [b"SELECT", database()], [b"MOVE", key(), database()],
            [b"COPY", key(), key(), b"DB", database(), b"REPLACE"], [b"SWAPDB", database(), database()],
            [b"FLUSHDB"] if rng.random() < 0.2 else [b"DBSIZE"]))


def used(client):
    """Returns the number of databases that have keys."""
    return sum(name.startswith("db") for name in info(client, "keyspace"))


def wait_until_synced(source, replicas):
    """Checks the replication ID too: the link of a chained replica may still be up from its primary's earlier history."""
    def synced(replica):
        state = info(replica)
        return state["master_link_status"] == "up" and state["master_replid"] == info(source)["master_replid"]
    for replica in replicas:
        wait_for("a replica with the primary's history", lambda r=replica: synced(r), 60)


def disconnect_replicas(clients, replicas, args):
    """Disconnects replicas at random times; each must recover by partial resync. Returns the number of disconnects."""
    rng, cuts = random.Random(args.seed), 0
    before = [counters(c)[0] for c in clients]
    until = time.monotonic() + args.seconds
    while time.monotonic() < until:
        time.sleep(rng.random() * 0.3)
        cuts += rng.choice(clients).call("CLIENT", "KILL", "TYPE", "replica")
        for replica in replicas:
            up(replica)
    expect("full synchronisations after links were cut", [counters(c)[0] for c in clients], before)
    return cuts


def chain(node, second, args):
    """A chain of Redis, slotwire, slotwire, Redis. Then the first slotwire node is promoted in mid-stream."""
    with Stock(HERE, 7520, *OPTIONS) as first, Stock(HERE, 7521, "--replicaof", SECOND[0], str(SECOND[1])) as last:
        with Everywhere((HERE, 7520), args.seed) as load:
            follow(node, first)
            expect("REPLICAOF", second.call("REPLICAOF", *NODE), b"OK")
            replicas = [node, second, last.client]
            wait_until_synced(first.client, replicas)
            cuts = disconnect_replicas([first.client, node, second], replicas, args)
        for what, c in zip(("node", "second", "last"), replicas):
            offset = same(first.client, c, "chain: " + what)
        print("chain: %d commands, %d cuts, %d databases, offset %d" % (load.written, cuts, used(node), offset), flush=True)
        first.client.pipeline([["SELECT", "7"], ["SET", "last", "word"], ["SELECT", "0"]])
        same(first.client, node, "chain: before the promotion")
        full = counters(node)[0]
        alone(node)
        with Everywhere(NODE, args.seed + 1):
            time.sleep(args.seconds / 3)
        same(node, second, "chain: promoted, second")
        same(node, last.client, "chain: promoted, last")
        expect("chain: full synchronisations after the promotion", counters(node)[0], full)
        print("chain: promoted", flush=True)
    for c in (second, node):
        alone(c)


def primary(node, second, args):
    """A slotwire primary with a Redis replica and a slotwire replica, which has its own Redis replica."""
    with Stock(HERE, 7522, "--replicaof", NODE[0], str(NODE[1])) as redis_replica, \
            Stock(HERE, 7523, "--replicaof", SECOND[0], str(SECOND[1])) as last:
        with Everywhere(NODE, args.seed + 2) as load:
            expect("REPLICAOF", second.call("REPLICAOF", *NODE), b"OK")
            replicas = [redis_replica.client, second, last.client]
            wait_until_synced(node, replicas)
            cuts = disconnect_replicas([node, second], replicas, args)
        for what, c in zip(("stock", "second", "last"), replicas):
            offset = same(node, c, "primary: " + what)
        print("primary: %d commands, %d cuts, %d databases, offset %d" % (load.written, cuts, used(node), offset), flush=True)
    alone(second)


def lab(*words):
    subprocess.run([os.path.join(ROOT, "..", "scripts", "lab"), *words], check=True, timeout=60, stdout=subprocess.DEVNULL)


def restart(node, second, args):
    """A partial resync sends no SELECT, so the RDB file records the stream's database (repl-stream-db). A file without
    that field requires a full resync."""
    file = os.path.join(os.environ["LAB_DIR"], "node-1", "dump.rdb")
    with Stock(HERE, 7524, *OPTIONS) as first:
        first.client.call("SELECT", "5")
        first.client.call("SET", "a", "1")
        follow(node, first)
        up(node)
        first.client.call("SET", "b", "2")
        same(first.client, node, "restart: before")
        expect("CONFIG REWRITE", node.call("CONFIG", "REWRITE"), b"OK")
        for named in (True, False):
            expect("SAVE", node.call("SAVE"), b"OK")
            before = counters(first.client)
            lab("node", "1", "kill")
            first.client.call("SET", "missed", str(named))
            if not named:
                with open(file, "rb") as f:
                    data = f.read()
                expect("restart: the database's name in the file", data.count(b"repl-stream-db"), 1)
                with open(file, "wb") as f:
                    f.write(data.replace(b"repl-stream-db", b"repl-stream-xx"))
            lab("node", "1", "start")
            node = Client(*NODE)
            up(node)
            same(first.client, node, "restart: file that %s the database" % ("names" if named else "does not name"))
            full, partial, _ = [b - a for a, b in zip(before, counters(first.client))]
            expect("restart: full and partial synchronisations", (full, partial), (0, 1) if named else (1, 0))
        print("restart: resumes in database 5", flush=True)
    alone(node)
    expect("CONFIG REWRITE", node.call("CONFIG", "REWRITE"), b"OK")
    node.close()


SCENARIOS = [chain, primary, restart]


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("scenarios", nargs="*")
    parser.add_argument("--seconds", type=float, default=6)
    parser.add_argument("--seed", type=int, default=1)
    args = parser.parse_args()
    for scenario in SCENARIOS:
        if scenario.__name__ in args.scenarios or not args.scenarios:
            node, second = Client(*NODE), Client(*SECOND)
            for c in (node, second):
                c.call("CONFIG", "SET", "repl-diskless-sync-delay", "0", "repl-backlog-size", "200mb")
            scenario(node, second, args)
            node.close()
            second.close()


if __name__ == "__main__":
    main()
