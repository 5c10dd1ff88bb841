#!/usr/bin/env python3
"""What the cluster-* directives do, in one of our nodes and in redis-server 7.0, members of one cluster that was made
by IPv6: values that are refused, how nodes are named, what clients hear when a slot leaves them, and when the cluster is
down.

Runs inside a laboratory with one node in cluster mode."""
import tempfile

from tests.conformance.cluster_replies import TAGS, Side, compare, differences, linked, node_lines, run, tables
from tests.lib.cluster import Failed, Ours, end_stock, end_with, expect, form, slot_owners, stock_nodes, within
from tests.lib.resp import Client

VALUES = {
    "cluster-announce-hostname": ["a b", "a_b", "a,b", "x/y", "\u00fc", "a" * 256, "..", "1.2.3.4", "A-b.C", ""],
    "cluster-announce-port": ["-1", "65536", "x", "0"],
    "cluster-announce-bus-port": ["-1", "65536", "0"],
    "cluster-migration-barrier": ["-1", "0", "1"],
    "cluster-replica-validity-factor": ["-1", "0", "10"],
    "cluster-link-sendbuf-limit": ["-1", "1kb", "0"],
    "cluster-preferred-endpoint-type": ["x", "HOSTNAME", "ip"],
    "cluster-require-full-coverage": ["maybe", "YES"],
    "cluster-enabled": ["no"],
    "cluster-config-file": ["x"],
    "cluster-port": ["1"],
}

# {m}: the tag of a slot of the node itself, {o}: of another one, {t}: of the third node, which is dead.
DOWN = """
GET k{m}
SET k{m} v
GET k{t}
SET k{t} v
EXISTS k{m}
MGET k{m} k{t}
SPUBLISH c{m} x
SPUBLISH c{t} x
PUBLISH c x
MULTI
GET k{m}
SET k{m} v
EXEC
""".strip().split("\n")

# Each is added to those before it.
WHEN_DOWN = [("cluster-allow-reads-when-down", "yes"), ("cluster-allow-pubsubshard-when-down", "no"),
             ("cluster-require-full-coverage", "no")]


def set_all(nodes, name, value):
    for node in nodes:
        expect("CONFIG SET %s %s" % (name, value), node.call("CONFIG", "SET", name, value), b"OK")


def values(nodes):
    for name, tries in VALUES.items():
        for value in tries:
            for command in (("CONFIG", "SET", name, value), ("CONFIG", "GET", name)):
                compare(" ".join(command), *(node.call(*command) for node in nodes))


def names(ours, stock, third, slot):
    """Which of an address and a hostname clients are given, and by which command."""
    nodes = [ours, stock, third]

    def all_see(word):
        for node in nodes:
            within(10, "%r sees %s" % (node, word),
                   lambda n=node: any(word in line[0] for line in node_lines(n).values()))

    for name, node in (("one.example", ours), ("three.example", third)):
        set_all([node], "cluster-announce-hostname", name)
        all_see(name)
    for kind in ("hostname", "unknown-endpoint", "ip"):
        set_all(nodes, "cluster-preferred-endpoint-type", kind)
        tables(ours, stock)
        compare("MOVED with %s" % kind, *(n.call("GET", b"{%s}" % TAGS[slot]) for n in (ours, stock)))
    for node, port in ((ours, 7777), (stock, 7778)):
        set_all([node], "cluster-announce-port", port)
        all_see("%s:%d@" % (node.host, port))
    linked(ours, [stock, third])
    tables(ours, stock)
    for node, address in ((ours, "fd77::98"), (stock, "fd77::99")):  # which nobody has
        set_all([node], "cluster-announce-ip", address)
        all_see(address + ":")
        set_all([node], "cluster-announce-ip", "")
        set_all([node], "cluster-announce-port", 0)
        all_see("%r@" % node)
    linked(ours, [stock, third])


def slot_leaves(node, third, slot):
    """What clients hear that wait for something in it."""
    tag = TAGS[slot]
    waiting = [("SSUBSCRIBE", b"c{%s}" % tag), ("BLPOP", b"l{%s}" % tag, 0), ("BZPOPMIN", b"z{%s}" % tag, 0),
               ("XREAD", "BLOCK", 0, "STREAMS", b"x{%s}" % tag, "$")]
    clients = [Client(node.host, node.port) for _ in waiting]
    for client, command in zip(clients, waiting):
        client.send(*command)
    expect("SSUBSCRIBE", clients[0].read()[::2], [b"ssubscribe", 1])
    within(10, "they wait", lambda: b"blocked_clients:%d\r\n" % (len(waiting) - 1) in node.call("INFO", "clients"))
    for at in (third, node):
        expect("SETSLOT", at.call("CLUSTER", "SETSLOT", slot, "NODE", third.id()), b"OK")
    return [client.read()[::2] if client is clients[0] else client.read() for client in clients]


def down(sides):
    nodes = [side.node for side in sides]
    for node in nodes:
        within(20, "%r sees the cluster down" % node, lambda n=node: n.info()["cluster_state"] == "fail")
    run("down", DOWN, sides)
    for name, value in WHEN_DOWN:
        set_all(nodes, name, value)
        state = "ok" if name == "cluster-require-full-coverage" else "fail"
        for node in nodes:
            within(10, "%r is %s" % (node, state), lambda n=node: n.info()["cluster_state"] == state)
        run("down, %s %s" % (name, value), DOWN, sides)


def main():
    with tempfile.TemporaryDirectory() as directory:
        ours, stock = Ours(1), []
        ours.host = "fd77::1"
        try:
            stock += stock_nodes((7001, 7002), directory, 2000, "fd77::254")
            nodes = [ours, *stock]
            form(nodes)
            linked(ours, stock)
            tables(ours, stock[0])
            values(nodes[:2])
            owners = slot_owners(ours, nodes)
            first = [owners.index(n) for n in nodes]
            names(*nodes, first[2])
            slots = [{"$mine": first[i] + 1, "$own2": first[i] + 2, "$theirs": first[2] + 1} for i in (0, 1)]
            sides = [Side(n, p, stock[1], s) for n, p, s in ((ours, stock[0], slots[0]), (stock[0], ours, slots[1]))]
            compare("a slot leaves", *(s.comparable(slot_leaves(s.node, stock[1], s.slots["$own2"])) for s in sides))
            stock.pop().kill()
            down(sides)
        finally:
            end_stock(stock)
    if differences:
        raise Failed("%d differences\n%s" % (len(differences), "\n".join(differences)))
    print("cluster settings: %d values and %d commands are equal" %
          (sum(map(len, VALUES.values())), len(DOWN) * (1 + len(WHEN_DOWN))))
    return 0


if __name__ == "__main__":
    end_with(main)
