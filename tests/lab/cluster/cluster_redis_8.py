#!/usr/bin/env python3
"""A cluster with Redis 8.8, whose bus extension 4 is a secret where Valkey's is a client address. slotwire nodes
exchange Valkey's extensions among themselves, but not with Redis. Also: failover on SIGTERM, and some cluster
replies that Redis 7.0 does not have."""
import os
import signal
import tempfile

from tests.lib.cluster import SLOTS, Ours, Stock, all_ok, await_link, end_stock, end_with, expect, within
from tests.lib.resp import Error


def first_owner(node):
    entry = min(node.call("CLUSTER", "SLOTS"))[2]
    return entry[:2] + entry[3]


def shard_sizes(node):
    return sorted(len(shard[3]) for shard in node.call("CLUSTER", "SHARDS"))


def announcements(primary, others, redis):
    secret = redis.call("DEBUG", "INTERNAL_SECRET")
    expect("the secret's checksum", isinstance(secret, int), True)
    for name, value in (("cluster-announce-client-ipv4", "::1"), ("cluster-announce-client-ipv6", "10.77.0.9"),
                        ("availability-zone", "a b"), ("cluster-announce-human-nodename", "a,b")):
        expect("an invalid " + name, isinstance(primary.call("CONFIG", "SET", name, value), Error), True)
    # The address sorts before any secret that Redis is likely to have, and Redis adopts the smaller one.
    expect("CONFIG SET", primary.call("CONFIG", "SET", "cluster-announce-client-ipv4", "0.0.0.9", "availability-zone", "a",
                                      "cluster-announce-client-port", 1111, "cluster-announce-human-nodename", "alice"), b"OK")
    for node in (primary, *others):
        within(30, "%r has the announcement" % node,
               lambda n=node: first_owner(n) == [b"0.0.0.9", 1111, b"availability-zone", b"a"])
        expect("Redis's address", max(node.call("CLUSTER", "SLOTS"))[2][:2], [redis.host.encode(), redis.port])

    def has_name():
        redis.call("CLUSTER", "SAVECONFIG")
        with open(os.path.join(redis.directory, "nodes.conf"), encoding="utf-8") as file:
            return "nodename=alice" in file.read()

    within(30, "Redis has the human name", has_name)
    expect("Redis's secret", redis.call("DEBUG", "INTERNAL_SECRET"), secret)
    expect("the address that Redis shows", first_owner(redis), [primary.host.encode(), primary.port])
    with open(os.path.join(redis.directory, "log"), encoding="utf-8") as log:
        expect("Redis's log", [line for line in log if "unknown extension" in line], [])


def later_replies(node, redis):
    """The node takes over while its primary is down, which therefore remains a primary without slots."""
    expect("TAKEOVER", node.call("CLUSTER", "FAILOVER", "TAKEOVER"), b"OK")
    within(30, "CLUSTER SHARDS", lambda: shard_sizes(node) == shard_sizes(redis) == [1, 3])
    for words in (("CLUSTER", "MEET", redis.host, "x"), ("CLUSTER", "MEET", redis.host, 1, "x")):
        expect(" ".join(map(str, words)), node.call(*words), redis.call(*words))
    expect("COPY", node.call("COPY", "b", "b", "DB", 1), redis.call("COPY", "a", "a", "DB", 1))


def run(primary, replicas, redis):
    nodes = [primary, *replicas, redis]
    for epoch, node in enumerate(nodes, 1):
        node.call("CLUSTER", "SET-CONFIG-EPOCH", epoch)
    primary.call("CLUSTER", "ADDSLOTSRANGE", 0, 9999)
    redis.call("CLUSTER", "ADDSLOTSRANGE", 10000, SLOTS - 1)
    for i, node in enumerate(nodes):
        for other in nodes[i + 1:]:
            node.call("CLUSTER", "MEET", other.host, other.port)
    all_ok(nodes, 30)
    for replica in replicas:
        expect("REPLICATE", replica.call("CLUSTER", "REPLICATE", primary.id()), b"OK")
    for replica in replicas:
        await_link(replica)
    announcements(primary, replicas, redis)

    successor, bystander = replicas
    bystander.call("CONFIG", "SET", "cluster-replica-no-failover", "yes")
    for node in (primary, redis):
        within(30, "%r knows the replicas" % node, lambda n=node: n.call("CLUSTER", "NODES").count(b"slave") == 2
               and b"nofailover" in n.call("CLUSTER", "NODES"))
    expect("CONFIG SET", primary.call("CONFIG", "SET", "shutdown-on-sigterm", "failover safe"), b"OK")
    expect("SET", primary.call("SET", "b", "last"), b"OK")
    pid = primary.pid()
    os.kill(pid, signal.SIGTERM)
    within(30, "the replica has taken over", lambda: successor.call("GET", "b") == b"last")
    primary.await_exit(pid)


def main():
    with tempfile.TemporaryDirectory() as directory:
        redis = Stock(7001, directory, "--cluster-enabled", "yes", "--cluster-node-timeout", "60000",
                      "--cluster-ping-interval", "100", "--loglevel", "verbose")
        try:
            primary, successor, bystander = Ours(1), Ours(2), Ours(3)
            run(primary, (successor, bystander), redis)
            primary.start()
            for node in (bystander, redis):
                within(30, "%r knows the new roles" % node,
                       lambda n=node: len(n.call("CLUSTER", "REPLICAS", successor.id())) == 2)
            await_link(bystander)
            for node in (primary, successor):
                node.kill()
            later_replies(bystander, redis)
            for node in (primary, successor):
                node.start()  # the lab expects all its nodes at the end
        finally:
            end_stock([redis])


end_with(main)
