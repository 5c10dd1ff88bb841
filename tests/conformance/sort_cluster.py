#!/usr/bin/env python3
"""SORT with BY and GET patterns on a cluster node: against Redis 7.4, with a replica, during a migration, and with ACLs."""
import os
import random
import shutil
import threading

from tests.lib.cluster import SLOTS, STOCK_IP, end_with, expect, key_slot, within
from tests.lib.resp import Client
from tests.lib.seed import default_seed
from tests.lib.stock import Stock

NODE = "10.77.0.1"
CLUSTER = ("--cluster-enabled", "yes")
PATTERNS = "{t}w* {t}w* {t}h*->f {t}none* x{t}* {u}w* w* *{t} {t*} {}{t}* ?{t}* [{t}* \\{t}* {t}? {t} t nosort #".split()
SORT = "SORT {t}l BY {t}w* GET {t}h*->f".split()
TRYAGAIN = b"TRYAGAIN Multiple keys request during rehashing of slot"


def fill(client, rng):
    """The large list makes SORT time-sliced."""
    client.call("CLUSTER", "ADDSLOTSRANGE", 0, SLOTS - 1)
    within(30, "the cluster is up", lambda: b"cluster_state:ok" in client.call("CLUSTER", "INFO"))
    commands = [["RPUSH", "{t}l", 2, 0, 1], ["RPUSH", "{t}large", *range(400)]]
    for i, weight in enumerate(rng.sample(range(9999), 400)):
        commands += [["SET", f"{{t}}w{i}", weight], ["HSET", f"{{t}}h{i}", "f", -weight]]
    client.pipeline(commands)


def compare(node, oracle, replica, rng):
    stored = 0
    for _ in range(500):
        command = [rng.choice(("SORT", "SORT", "SORT_RO")), rng.choice(("{t}l", "{t}l", "{t}large", "{t}none"))]
        for option in rng.choices(("BY", "GET"), k=rng.randint(1, 2)):
            command += [option, rng.choice(PATTERNS[:rng.choice((5, len(PATTERNS)))])]
        command += rng.choice(([], ["DESC"], ["LIMIT", 1, 2])) + rng.choice(([], ["STORE", "{t}out"]))
        reply = node.call(*command)
        expect(command, reply, oracle.call(*command))
        if isinstance(reply, int):
            stored += 1
            expect("WAIT", node.call("WAIT", 1, 30000), 1)
            read = ("LRANGE", "{t}out", 0, -1)
            expect(f"the replica after {command}", replica.call(*read), oracle.call(*read))
    expect("many results were stored", stored > 30, True)


def check_atomic(node):
    """MSET changes both values together, so no SORT on another lcore may see them differ."""
    stop = threading.Event()

    def write():
        writer, n = Client(NODE), 0
        while not stop.is_set():
            n += 1
            writer.pipeline([["MSET", "{t}v0", n + step / 10, "{t}v1", n + step / 10] for step in range(10)])
    writers = [threading.Thread(target=write) for _ in range(3)]
    for thread in writers:
        thread.start()
    try:
        for _ in range(20):
            for first, second, _ in node.pipeline([["SORT_RO", "{t}l", "GET", "{t}v*"]] * 50):
                expect("values of one MSET", first, second)
    finally:
        stop.set()
        for thread in writers:
            thread.join()


def check_acl(node):
    node.call("ACL", "SETUSER", "narrow", "on", "nopass", "+@all", "~{t}l")
    client = Client(NODE)
    client.call("AUTH", "narrow", "any")
    expect("a user with key patterns", client.call(*SORT), b"ERR BY option of SORT denied due to insufficient ACL permissions.")


def check_migration(node, other):
    slot, wanted = key_slot(b"t"), node.call(*SORT)
    other_id = other.call("CLUSTER", "MYID")
    node.call("CLUSTER", "MEET", "10.77.0.2", 6379)
    within(30, "the migration starts", lambda: node.call("CLUSTER", "SETSLOT", slot, "MIGRATING", other_id) == b"OK")
    expect("all keys are still here", node.call(*SORT), wanted)
    node.call("DEL", "{t}h1")
    expect("a key may have moved", node.call(*SORT), TRYAGAIN)
    expect("the same for a long SORT", node.call("SORT", "{t}large", "BY", "{t}h*->f", "STORE", "{t}l"), TRYAGAIN)
    node.call("CLUSTER", "SETSLOT", slot, "STABLE")
    expect("a missing key after the migration", node.call(*SORT).count(None), 1)


def main():
    seed = default_seed()
    print(f"sort_cluster: seed {seed}", flush=True)
    node = Client(NODE)
    with Stock(STOCK_IP, 7400, *CLUSTER) as oracle, \
            Stock(STOCK_IP, 7401, *CLUSTER, program=shutil.which("redis-server", path=os.defpath)) as old:
        replica = old.client
        node.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
        replica.call("CLUSTER", "MEET", NODE, 6379)
        for client in (node, oracle.client):
            fill(client, random.Random(seed))
        within(30, "the replica knows the node", lambda: replica.call("CLUSTER", "REPLICATE", node.call("CLUSTER", "MYID")) == b"OK")
        replica.call("READONLY")
        within(30, "the replica serves reads", lambda: replica.call("LLEN", "{t}l") == 3)
        compare(node, oracle.client, replica, random.Random(seed))
        check_atomic(node)
        check_acl(node)
        check_migration(node, Client("10.77.0.2"))


if __name__ == "__main__":
    end_with(main)
