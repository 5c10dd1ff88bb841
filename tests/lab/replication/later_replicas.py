#!/usr/bin/env python3
"""later_replicas.py [SEED]: Redis 7.4, Redis 8.8 and Valkey 9.1 receive hash field TTLs from node 1: by MIGRATE, as its
replicas, and as replicas of node 2, which follows node 1. Node 3 follows the Valkey replica."""
import contextlib
import glob
import os
import random
import signal
import shutil
import sys
import time

from tests.lib import aof_node
from tests.lib.cluster import STOCK_IP, Failed, end_with, expect, within
from tests.lib.contents import contents, expect_equal
from tests.lib.documented_writes import DocumentedWrites
from tests.lib.resp import Client, Error
from tests.lib.seed import default_seed
from tests.lib.stock import Stock, info

NODES = ["10.77.0.%d" % number for number in (1, 2, 3)]
PROGRAMS = ("valkey-9.1-server", "redis-8.8-server", "redis-7.4-server")
ROUNDS = int(os.environ.get("ROUNDS", 25))
FAR_MS = 4102444800000
# Only Redis 8.8 has these stream features, so they disconnect the other replicas.
ONLY_REDIS_8 = ("IDMP", "IDMPAUTO", "xcfgset", "xidmprecord", "xnack")


def fill(client, prefix=""):
    """Creates a small and a large hash with field TTLs, and other keys between them. Returns the keys."""
    small, large = prefix + "small", prefix + "large"
    fields = ["f%d" % i for i in range(600)]
    client.pipeline([
        ["HSET", small, "a", 1, "b", "two", 3, 4], ["HPEXPIREAT", small, FAR_MS, "FIELDS", 2, "a", 3],
        ["PEXPIREAT", small, FAR_MS], ["HSET", large, *(word for f in fields for word in (f, f * 30))],
        *(["HPEXPIREAT", large, FAR_MS + i % 7, "FIELDS", 50, *fields[i:i + 50]] for i in range(0, 500, 50)),
        ["SET", prefix + "text", "v"], ["SADD", prefix + "members", "a", "b"],
        ["XADD", prefix + "entries", "1-1", "f", "v"]])
    return [prefix + "text", small, prefix + "members", large, prefix + "entries"]


def without_key_ttls(data):
    """MIGRATE sends a key's TTL as a duration, so its expiry time shifts."""
    return {key: value if key == "functions" else (value[0], value[1] > 0, value[2]) for key, value in data.items()}


def migrate(node, server):
    """The second MIGRATE reuses the connection, which then has the target's format."""
    for _ in range(2):
        server.client.call("FLUSHALL")
        keys = fill(node)
        want = without_key_ttls(contents(node))
        expect("MIGRATE to " + server.program, node.call("MIGRATE", STOCK_IP, server.port, "", 0, 20000, "KEYS", *keys), b"OK")
        expect("the data on " + server.program, without_key_ttls(contents(server.client)), want)
        expect("keys left", node.call("DBSIZE"), 0)
    rejected = info(server.client, "errorstats").get("errorstat_ERR")
    expect("rejected payloads", rejected, "count=2" if "valkey" in server.program else None)
    # On a new connection, a key that exists is refused for that reason, and stays here.
    server.client.pipeline([["DEL", *keys[2:]], ["CLIENT", "KILL", "TYPE", "normal"]])
    fill(node)
    reply = node.call("MIGRATE", STOCK_IP, server.port, "", 0, 20000, "KEYS", *keys)
    expect("a busy key", (isinstance(reply, Error) and b"BUSYKEY" in reply, sorted(node.call("KEYS", "*"))), (True, [b"small", b"text"]))
    node.call("FLUSHALL")


def foreign_payloads(node, servers):
    """Returns RESTORE commands with the payloads of each server."""
    commands = []
    for number, client in enumerate([node] + [server.client for server in servers]):
        for key in fill(client, "from%d:" % number):
            commands.append(["RESTORE", key, 10**8 * (number % 2), client.call("DUMP", key), "REPLACE"])
        client.call("FLUSHALL")
    return commands


def all_equal(what, node, replicas, twin=None):
    """twin is the reference for effects that reach no replica."""
    for name, replica in replicas.items():
        expect_equal("%s, %s" % (what, name), node, replica, twin)


def redis_74_needs_the_directive(nodes, server):
    def is_refused():
        with open(os.path.join(os.environ["LAB_DIR"], "node-1", "slotwire.log"), encoding="utf-8") as log:
            return "set repl-assume-field-ttl yes" in log.read()
    within(20, "the log names the directive", is_refused)
    expect("Redis 7.4's link", info(server.client)["master_link_status"], "down")
    for node in nodes[:2]:
        node.call("CONFIG", "SET", "repl-assume-field-ttl", "yes")


def late_replicas(node, servers):
    """The replicas apply these commands after the expiry time, and must not delete the fields themselves."""
    for server in servers:
        server.process.send_signal(signal.SIGSTOP)
    replies = node.pipeline([["MULTI"], ["HSET", "late", "a", 1, "b", 2, "c", 3], ["HPEXPIRE", "late", 50, "FIELDS", 3, "a", "b", "c"],
                             ["HINCRBY", "late", "a", 5], ["HINCRBYFLOAT", "late", "b", 0.5],
                             ["HPEXPIREAT", "late", FAR_MS, "FIELDS", 2, "a", "b"], ["EXEC"]])
    expect("HPEXPIREAT", replies[-1][-1], [1, 1])
    time.sleep(0.1)
    for server in servers:
        server.process.send_signal(signal.SIGCONT)


def replicate(nodes, servers, chained, rng):
    node = nodes[0]
    restores = foreign_payloads(node, servers)
    fill(node)
    nodes[1].call("REPLICAOF", NODES[0], 6379)
    for server in servers:
        server.client.call("REPLICAOF", NODES[0], 6379)
    redis_74_needs_the_directive(nodes, servers[2])
    replicas = {"node 2": nodes[1], **{server.program: server.client for server in servers}}
    all_equal("full resync", node, replicas)
    nodes[1].call("CONFIG", "SET", "repl-diskless-sync", "no")
    for server in chained:
        server.client.call("REPLICAOF", NODES[1], 6379)
    nodes[2].call("REPLICAOF", STOCK_IP, servers[0].port)
    replicas.update({"node 3": nodes[2], **{"chained " + server.program: server.client for server in chained}})
    all_equal("chained full resync", node, replicas)
    resyncs = [info(n, "stats")["sync_full"] for n in nodes[:2]]

    expect("RESTORE", set(node.pipeline(restores)), {b"OK"})
    late_replicas(node, servers)
    all_equal("RESTORE and late commands", node, replicas)
    node.call("FLUSHALL")
    writes = DocumentedWrites(node, rng, ONLY_REDIS_8)
    for number in range(ROUNDS):
        commands = writes.run(100)
        try:
            all_equal("round %d" % number, node, {server.program: server.client for server in servers}, nodes[1])
        except Failed:
            print("\n".join("%.300r" % command for command in commands))
            raise
    node.pipeline([["CLIENT", "KILL", "TYPE", "replica"], ["HSETEX", "last", "PXAT", FAR_MS, "FIELDS", 1, "a", 1]])
    all_equal("partial resync", node, replicas, nodes[1])
    expect("full resyncs", [info(n, "stats")["sync_full"] for n in nodes[:2]], resyncs)
    for server in servers + chained:
        expect("failed commands on " + server.program, info(server.client, "stats")["unexpected_error_replies"], "0")


def loaded_by(program, directory):
    server = Stock("127.0.0.1", 7404, "--appendonly", "yes", program=program)
    shutil.copytree(directory, os.path.join(server.folder.name, "appendonlydir"))
    with server:
        within(30, "the server has loaded", lambda: server.client.call("PING") == b"PONG")
        return server.client.call("GET", "k")


def detached_aof():
    """The servers load the files of BGREWRITEAOF with appendonly no, and the AOF that those have replaced."""
    node = aof_node.connect()
    expect("CONFIG SET", node.call("CONFIG", "SET", "appendonly", "yes", "appendfsync", "always"), b"OK")
    aof_node.rewritten(node)
    expect("SET", node.call("SET", "k", "appended"), b"OK")
    expect("SAVE", node.call("SAVE"), b"OK")  # the node does not start without the AOF's newer data
    node = aof_node.restart("stop")
    expect("SET", node.call("SET", "k", "rewritten"), b"OK")
    aof_node.rewrite(node)
    [replaced] = glob.glob(os.path.join(aof_node.FOLDER, "before-rewrite-*"))
    for program in PROGRAMS:
        expect(program, [loaded_by(program, files) for files in (aof_node.FOLDER, replaced)], [b"rewritten", b"appended"])
    expect("DEL", node.call("DEL", "k"), 1)


def main():
    seed = int(sys.argv[1]) if len(sys.argv) > 1 else default_seed()
    print("seed %d" % seed, flush=True)
    detached_aof()
    nodes = [Client(host) for host in NODES]
    with contextlib.ExitStack() as stack:
        servers = [stack.enter_context(Stock(STOCK_IP, 7500 + i, "--repl-diskless-sync-delay", "0", program=program))
                   for i, program in enumerate(PROGRAMS * 2)]
        for server in servers[:3]:
            migrate(nodes[0], server)
        replicate(nodes, servers[:3], servers[3:], random.Random(seed))
        for node in nodes:
            node.call("REPLICAOF", "NO", "ONE")


if __name__ == "__main__":
    end_with(main)
