#!/usr/bin/env python3
"""CLUSTER commands that change something, said to one of our nodes and to redis-server 7.0 while each is alone, then
while both are replicas of one primary: replies and what comes of them are equal.

Runs inside a laboratory with two nodes in cluster mode."""
import tempfile

from tests.conformance import oracle
from tests.conformance.cluster_replies import Side, compare, differences, link_list, node_lines, run, shard_list, tables
from tests.lib.cluster import Failed, Ours, all_ok, end_stock, end_with, expect, stock_nodes, tool_ok, within

# What is shown is what the lines before it made.
ALONE = """
CLUSTER SLOTS
CLUSTER SHARDS
CLUSTER LINKS
CLUSTER COUNT-FAILURE-REPORTS $me
CLUSTER REPLICAS $me
GET k
CLUSTER ADDSLOTS 1 2 3 1
CLUSTER ADDSLOTS 1 2 3
CLUSTER ADDSLOTS 4 3
CLUSTER ADDSLOTSRANGE 10 20 15 25
CLUSTER ADDSLOTSRANGE 10 20 22 25
CLUSTER SLOTS
CLUSTER DELSLOTS 4
CLUSTER DELSLOTS 1 2
CLUSTER DELSLOTSRANGE 10 21
CLUSTER DELSLOTSRANGE 10 12 14 14
CLUSTER SLOTS
CLUSTER SETSLOT 5 NODE $me
MULTI
CLUSTER DELSLOTS 5
CLUSTER SETSLOT 5 NODE $me
EXEC
CLUSTER SETSLOT 5 IMPORTING $me
CLUSTER SETSLOT 3 MIGRATING $me
CLUSTER SET-CONFIG-EPOCH 7
CLUSTER SET-CONFIG-EPOCH 8
CLUSTER BUMPEPOCH
CLUSTER FLUSHSLOTS
CLUSTER SLOTS
CLUSTER RESET
CLUSTER INFO
CLUSTER RESET HARD
CLUSTER INFO
""".strip().split("\n")

# Its id is another one now. In the end all slots are served.
RENAMED = """
CLUSTER BUMPEPOCH
CLUSTER BUMPEPOCH
MULTI
CLUSTER ADDSLOTSRANGE 0 16383
CLUSTER DELSLOTS 7
CLUSTER ADDSLOTS 7
CLUSTER SLOTS
EXEC
MULTI
CLUSTER ADDSLOTS 7
CLUSTER DELSLOTS 7
CLUSTER SLOTS
CLUSTER ADDSLOTS 7
CLUSTER COUNTKEYSINSLOT 7
EXEC
CLUSTER SLOTS
CLUSTER SAVECONFIG
""".strip().split("\n")

WITH_KEYS = """
SET k v
CLUSTER FLUSHSLOTS
CLUSTER RESET
CLUSTER REPLICATE $nobody
CLUSTER GETKEYSINSLOT 7629 10
CLUSTER COUNTKEYSINSLOT 7629
CLUSTER DELSLOTS 7629
GET k
CLUSTER ADDSLOTS 7629
""".strip().split("\n")

WITHOUT = """
DEL k
CLUSTER FLUSHSLOTS
CLUSTER RESET HARD
""".strip().split("\n")

# $third is the primary, $peer the other replica; k is there.
REPLICA = """
GET k
READONLY
GET k
SET k 1
MULTI
GET k
EXEC
MULTI
SET k 1
EXEC
READWRITE
GET k
CLUSTER COUNTKEYSINSLOT 7629
CLUSTER GETKEYSINSLOT 7629 10
CLUSTER REPLICAS $me
CLUSTER REPLICAS $peer
CLUSTER REPLICATE $me
CLUSTER REPLICATE $peer
CLUSTER REPLICATE $nobody
CLUSTER REPLICATE $third
CLUSTER FORGET $third
CLUSTER FORGET $me
CLUSTER SETSLOT 1 MIGRATING $peer
CLUSTER SETSLOT 1 STABLE
CLUSTER SET-CONFIG-EPOCH 9
CLUSTER FLUSHSLOTS
CLUSTER COUNT-FAILURE-REPORTS $third
CLUSTER SAVECONFIG
REPLICAOF NO ONE
REPLICAOF 10.77.0.254 7001
""".strip().split("\n")

LEAVING = """
CLUSTER RESET
DBSIZE
CLUSTER REPLICAS $third
CLUSTER SLOTS
""".strip().split("\n")


class Place(Side):
    """Its own address is a word, too."""

    def __init__(self, node, peer, third):
        super().__init__(node, peer, third, {"$mine": 1, "$own2": 2, "$theirs": 3})
        self.names.append((node.host.encode(), b"HERE"))

    def comparable(self, reply):
        return "PORT" if reply == self.node.port else super().comparable(reply)


def replicas_of(node, primary, name="REPLICAS"):
    """CLUSTER REPLICAS without what is each observer's own."""
    lines = [line.decode().split() for line in node.call("CLUSTER", name, primary.id())]
    return sorted((w[0], w[1], w[2].replace("myself,", ""), w[3], *w[6:]) for w in lines)


def config_epoch(observer, node):
    return node_lines(observer)[node.id()][3]


def as_replicas(ours, second, stock):
    """stock[0] is the primary of stock[1], of ours, and of our second."""
    primary = stock[0]
    primary.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    nodes = [primary, ours, stock[1], second]
    for node in nodes[1:]:
        tool_ok("add-node", node, primary, "--cluster-slave", "--cluster-master-id", primary.id())
    all_ok(nodes)
    expect("SET", primary.call("SET", "k", "v"), b"OK")
    for node in nodes[1:]:
        within(20, "%r is synchronised" % node, lambda n=node: n.call("DBSIZE") == 1)
        for other in nodes:
            within(20, "%r knows it" % other, lambda o=other: len(replicas_of(o, primary)) == 3)
        within(20, "%r sees all online" % node,
               lambda n=node: all(f[b"health"] == b"online" for shard in shard_list(n).values() for f in shard))
        within(20, "%r has its links" % node, lambda n=node: len(link_list(n)) == 6)
        # A collision with the epoch of a node that has just joined may have raised it.
        within(20, "%r knows the primary's epoch" % node,
               lambda n=node: config_epoch(n, primary) == config_epoch(primary, primary))
    tables(ours, stock[1])
    for name in ("REPLICAS", "SLAVES"):
        compare("CLUSTER " + name, replicas_of(ours, primary, name), replicas_of(stock[1], primary, name))
    run("replica", REPLICA, [Place(ours, stock[1], primary), Place(stock[1], ours, primary)])
    # Only in Redis 7.2, so between two of ours.
    expect("FAILOVER", second.call("CLUSTER", "FAILOVER", "TAKEOVER"), b"OK")
    shard = second.call("CLUSTER", "MYSHARDID")
    expect("the length of a shard's name", len(shard), 40)
    within(20, "its replica has the same", lambda: ours.call("CLUSTER", "MYSHARDID") == shard)
    within(20, "the stock node follows it, too", lambda: len(replicas_of(stock[1], second)) == 3)
    for node in ours, stock[1]:  # CLUSTER RESET is refused while a full resync is being loaded
        within(30, "%r replicates from it" % node,
               lambda n=node: n.call("ROLE")[:4] == [b"slave", second.host.encode(), second.port, b"connected"])
    run("leaving", LEAVING, [Place(ours, stock[1], second), Place(stock[1], ours, second)])


def syntax(node):
    """CLUSTER HELP without the explanations, which are each server's own."""
    return sorted(line for line in node.call("CLUSTER", "HELP") if not line.startswith(b" "))


def alone(nodes):
    ours, stock = nodes
    later = (b"FLUSHSLOT ", b"SLOT-STATS ", b"MIGRATESLOTS ", b"GETSLOTMIGRATIONS", b"CANCELSLOTMIGRATIONS",
             b"SETSECRET ", b"SITE ", b"SITEFEED ", b"SITEINFO ", b"SYNCSLOTS ", b"SYNC ", b"VOTERS ",
             b"REPLICATE NO ONE")  # than Redis 7.4
    if oracle.differs("CLUSTER MYSHARDID"):
        later += (b"MYSHARDID",)
    compare("CLUSTER HELP", [line for line in syntax(ours) if not line.startswith(later)], syntax(stock))
    # Else it would not know its address before another node tells it.
    expect("CONFIG SET", stock.call("CONFIG", "SET", "cluster-announce-ip", stock.host), b"OK")
    within(10, "the size is counted", lambda: stock.info()["cluster_size"] == "0")
    for title, lines in (("alone", ALONE), ("renamed", RENAMED), ("with keys", WITH_KEYS), ("without", WITHOUT)):
        run(title, lines, [Place(n, n, n) for n in nodes])
        if lines in (RENAMED, WITH_KEYS):  # which leave it with all slots
            for node in nodes:
                within(10, "%r is ok" % node, lambda n=node: n.info()["cluster_state"] == "ok")


def main():
    with tempfile.TemporaryDirectory() as directory:
        ours, second = Ours(1), Ours(2)
        stock = stock_nodes((7001, 7002), directory)
        try:
            alone((ours, stock[1]))
            as_replicas(ours, second, stock)
        finally:
            end_stock(stock)
    if differences:
        raise Failed("%d differences\n%s" % (len(differences), "\n".join(differences)))
    print("cluster changes: %d commands are equal" % len(ALONE + RENAMED + WITH_KEYS + WITHOUT + REPLICA + LEAVING))
    return 0


if __name__ == "__main__":
    end_with(main)
