#!/usr/bin/env python3
"""Every copy must equal the primary, while keys and fields expire within milliseconds next to concurrent claims.

Node 1 is the primary, with four lcores and an AOF. Node 2 and a Valkey server replicate it, and node 3 replicates
node 2. In each round, clients send random commands and scripts that are rolled back, and one copy may resynchronise.
Some rounds end with a restart of the primary from its AOF."""
import argparse
import concurrent.futures
import itertools
import random
import threading
import time

from tests.conformance import generate
from tests.lib.cluster import STOCK_IP, Failed, Ours, end_with, expect, within
from tests.lib.contents import caught_up, contents
from tests.lib.resp import Client
from tests.lib.seed import default_seed
from tests.lib.size import test_size
from tests.lib.stock import Stock, info, makes_minus_0

WRITERS = 4
BATCHES = 12  # of each writer in a round
TTL_MS_MAX = 4
FAMILIES = ("string", "generic", "expiry", "hash", "list", "set", "zset", "stream", "sort", "bits", "geo")
# Its arguments are commands, each after the number of its words. The comment makes it a new script.
SCRIPT = ("local i = 1 while ARGV[i] do redis.pcall(unpack(ARGV, i + 1, i + ARGV[i])) i = i + ARGV[i] + 1 end "
          "return 1 -- %d")
READS_UNDECLARED = ("EVAL", "return redis.call('GET', 'undeclared')", 0)


def scripted(rng, keys, commands):
    """The first call shows that the script stays within its keys. The second starts under their locks, and is rolled
    back if it then touches another key."""
    head = ["EVAL", SCRIPT % rng.randrange(1 << 30), len(keys), *keys]
    if rng.random() < 0.6:
        commands = commands + [["EXISTS", "undeclared"]]
    return [head, head + [word for command in commands for word in (len(command), *command)]]


class Writer:
    """Uses the conformance suite's commands on its keys, which all writers share and overwrite often. A difference
    would not last there, so the writer also derives keys from them that are written only once."""

    def __init__(self, rng, name):
        self.rng, self.generator = rng, generate.Generator(rng, FAMILIES)
        self.names = (b"%s-%d" % (name, i) for i in itertools.count())

    def command(self):
        command = self.generator.command()
        return self.command() if makes_minus_0(command) or command[0].upper().startswith(b"FLUSH") else command

    def expiring(self):
        rng, ttl = self.rng, self.rng.randint(1, TTL_MS_MAX)
        key, other, kept = self.generator.key(), self.generator.key(), next(self.names)
        members = range(rng.choice((3, 3, 200, 700)))
        pairs = [word for i in members for word in (i, i)]
        return rng.choice((
            [["PEXPIRE", key, ttl]],
            [["COPY", key, kept]],
            [["SET", key, 100, "PX", ttl], ["INCR", other], ["COPY", other, kept]],
            [["DEL", key], ["SADD", key, *members], ["PEXPIRE", key, ttl], ["SUNIONSTORE", kept, key, other]],
            [["SUNIONSTORE", kept, key, other], ["PTTL", key], ["SINTERSTORE", other, key]],
            [["DEL", key], ["ZADD", key, *pairs], ["PEXPIRE", key, ttl], ["ZUNIONSTORE", kept, 2, key, other]],
            [["DEL", key], ["HSET", key, *pairs], ["HPEXPIRE", key, ttl, "FIELDS", 2, 1, 2]],
            [["HINCRBY", key, 1, 5], ["HSETNX", key, 2, 7], ["COPY", key, kept]],
            [["RPUSH", kept, key, other], ["SORT", kept, "BY", "nosort", "GET", "*->1", "GET", "*", "STORE", kept]],
            [["SUNION", key, other], ["BITOP", "OR", kept, key, other]],
        )), [key, other, kept]

    def batch(self):
        rng, batch = self.rng, []
        for _ in range(30):
            commands, keys = self.expiring()
            commands = commands + [self.command() for _ in range(rng.randrange(3))]
            batch += rng.choice((commands, commands, [["MULTI"], *commands, ["EXEC"]], scripted(rng, keys, commands)))
        return batch

    def run(self, host):
        client = Client(host)
        for _ in range(BATCHES):
            client.pipeline(self.batch())
        client.close()


def increment_expired(host, rng):
    client, keys = Client(host), ["counter%d" % i for i in range(500)]
    client.pipeline([["SET", key, 100, "PX", 1] for key in keys])
    time.sleep(rng.choice((1, 2, 3)) / 1000)
    client.pipeline([["INCR", key] for key in keys])
    client.close()


def claim_keyspace(host, done):
    client = Client(host)
    while not done.wait(0.0005):
        client.pipeline([READS_UNDECLARED] * 10)
    client.close()


def resynchronise(rng, copy, source):
    """A copy that has led has another history, and needs a full resync."""
    time.sleep(rng.random() * 0.2)
    client, leader = Client(copy.host, copy.port), Client(source.host)
    if rng.random() < 0.3:
        client.call("CLIENT", "KILL", "TYPE", "master")
    else:
        leader.call("CONFIG", "SET", "repl-sync-by-slot", rng.choice(("yes", "no")))
        client.pipeline([["REPLICAOF", "NO", "ONE"], ["FLUSHALL"], ["REPLICAOF", source.host, 6379]])
    client.close()
    leader.close()


def load(rng, primary, links):
    done = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(WRITERS + 4) as pool:
        def fork():
            return random.Random(rng.random())
        tasks = [pool.submit(Writer(fork(), b"w%d" % i).run, primary.host) for i in range(WRITERS)]
        tasks.append(pool.submit(increment_expired, primary.host, fork()))
        if rng.random() < 0.7:
            tasks.append(pool.submit(resynchronise, fork(), *rng.choice(links)))
        if rng.random() < 0.3:
            primary.call("BGREWRITEAOF")
        claims = pool.submit(claim_keyspace, primary.host, done)
        concurrent.futures.wait(tasks)
        done.set()
        for task in tasks + [claims]:
            task.result()


def settled(primary):
    """Returns the primary's data once the short TTLs have passed."""
    before = None
    while True:
        time.sleep(5 * TTL_MS_MAX / 1000)
        now = comparable(primary)
        if now == before:
            return now
        before = now


def comparable(server):
    """A hash whose fields have all expired exists until the primary has deleted them."""
    return {key: value for key, value in contents(server).items() if key == "functions" or value[2]}


def expect_same(what, got, want):
    keys = [key for key in want.keys() | got.keys() if want.get(key) != got.get(key)]
    if keys:
        raise Failed("%s: %d of %d keys differ. %r is\n  %.1000r, but on the primary\n  %.1000r"
                     % (what, len(keys), len(want), keys[0], got.get(keys[0]), want.get(keys[0])))


def check_copies(primary, copies):
    for copy in copies:
        within(120, "%s catches up" % copy.host, lambda: caught_up(primary, copy))
    want = settled(primary)
    for copy in copies:
        within(120, "%s catches up" % copy.host, lambda: caught_up(primary, copy))
        expect_same(copy.host, comparable(copy), want)
    return want


def check_restart(primary, want):
    within(120, "the AOF is current", lambda: info(primary, "persistence")["aof_rewrite_in_progress"] == "0")
    primary.forget()
    primary.lab("stop")
    primary.lab("start")
    within(120, "the primary has loaded its AOF", primary.answers)
    expect_same("a restart from the AOF", comparable(primary), want)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=default_seed())
    parser.add_argument("--minutes", type=float, help="run for this long, instead of a fixed number of rounds")
    options = parser.parse_args()
    primary, replica, chained = Ours(1), Ours(2), Ours(3)
    with Stock(STOCK_IP, 7400, "--replicaof", primary.host, "6379") as stock:
        valkey = stock.client
        valkey.host, valkey.port = stock.host, stock.port
        links = [(replica, primary), (chained, replica), (valkey, primary)]
        for copy, source in links[:2]:
            expect("REPLICAOF", copy.call("REPLICAOF", source.host, 6379), b"OK")
        end, compared = time.monotonic() + 60 * (options.minutes or 0), 0
        for number in itertools.count(1):
            rng = random.Random("%d %d" % (options.seed, number))
            print("seed %d, round %d" % (options.seed, number), flush=True)
            primary.call("FLUSHALL")
            load(rng, primary, links)
            want = check_copies(primary, [replica, chained, valkey])
            compared += len(want)
            last = time.monotonic() > end if options.minutes else number == test_size(4, 40)
            if last or number % 5 == 0:
                check_restart(primary, want)
                # They would take the next FLUSHALL for a loss of the primary's data.
                check_copies(primary, [replica, chained, valkey])
            if last:
                break
    for copy in replica, chained:
        copy.call("REPLICAOF", "NO", "ONE")  # the lab checks that no connection is left
    print("%d rounds, %d keys compared on each copy" % (number, compared))


if __name__ == "__main__":
    end_with(main)
