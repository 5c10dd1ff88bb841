#!/usr/bin/env python3
"""Tests "slotwire cluster create" and "check" on Redis servers and on slotwire nodes, and the nodes' own reports.
cluster_tool.py runs the part with Redis."""
import os

from tests.lib.cluster import Ours, Stock, check_clean, end_stock, end_with, expect, within
from tests.lib.cluster_cli import AT_RISK, await_risks, run
from tests.lib.scrape import Metrics, get

QUORUM = "%s would stop the quorum: no majority of the voters."
SHARD = "%s would stop the shard of %r: no replica that can be elected."


def configure(node, *words):
    expect("CONFIG SET %r" % (words,), node.call("CONFIG", "SET", *words), b"OK")


def zones(nodes, letters):
    return [word for node, letter in zip(nodes, letters) for word in ("--zone", "%r=%s" % (node, letter))]


def refusals(nodes):
    first, spread = nodes[0], zones(nodes, "aabbcc")
    run("create", code=2, shows=["needs the addresses"])
    run("create", first, code=2, shows=["needs 2 data node(s)"])
    run("create", first, first, code=1, shows=["are the same node"])
    run("create", first, "%s:1" % first.host, code=1, shows=["Cannot connect"])
    run("create", *nodes, "--zone", "a", code=2, shows=["NODE=ZONE"])
    run("create", *nodes, "--zone", "10.77.0.9:1=a", code=2, shows=["No node matches"])
    run("check", code=2, shows=["needs the address"])
    run("rebalance", *nodes[:2], code=2, shows=["the address of one node"])
    run("check", first, "--force", code=2, shows=["an option of create"])
    run("create", *nodes, "--yes", code=AT_RISK, shows=[QUORUM % first.host, "no availability-zone", "three domains"])
    run("create", *nodes, *spread, "--replicas", 0, code=AT_RISK, shows=[SHARD % ("a", first), "raise --replicas"])
    run("create", *nodes, *spread, code=2, shows=["--yes"])
    run("create", *nodes, *spread, "--dry-run", shows=["primary of slots 10922-16383"])
    first.call("ACL", "SETUSER", "default", "-cluster|addslotsrange")
    run("create", *nodes, *spread, "--dry-run", code=1, shows=["cluster|addslotsrange"])
    first.call("ACL", "SETUSER", "default", "+@all")
    configure(first, "requirepass", "secret")
    run("create", first, "--pass", "secret", code=1, shows=["no masterauth"])
    configure(first, "requirepass", "")
    expect("nodes and slots after the refusals",
           {(node.info()["cluster_known_nodes"], node.info()["cluster_slots_assigned"]) for node in nodes}, {("1", "0")})


def with_redis(nodes):
    spread = zones(nodes, "aabbcc")
    refusals(nodes)
    for _ in range(2):
        run("create", *nodes, *spread, "--yes", shows=["The cluster is ready."])
    check_clean(nodes[0], 120)
    run("create", *nodes[:2], "--force", "--yes", code=1, shows=["knows a node that the command does not list"])
    run("create", *nodes, "--replicas", 2, "--force", "--yes", code=1, shows=["has other slots"])
    await_risks(nodes[1], options=spread)
    # The shards are 0 and 3, 4 and 1, and 2 and 5.
    await_risks(nodes[1], QUORUM % "a", options=zones(nodes, "aaabbb"))
    await_risks(nodes[1], SHARD % ("a", nodes[0]), options=zones(nodes, "aabacc"))
    configure(nodes[5], "cluster-replica-no-failover", "yes")
    await_risks(nodes[5], SHARD % ("b", nodes[2]), options=spread)


def await_reports(node, **risks):
    """risks has stops_quorum and stops_shards for each critical domain."""
    def reported():
        metrics = Metrics(node.host)
        return {labels["domain"]: (quorum, metrics.value("cluster_domain_stops_shards", **labels))
                for labels, quorum in metrics.all("cluster_domain_stops_quorum")}

    within(120, "%r reports %r" % (node, risks), lambda: reported() == risks)


def with_slotwire(nodes):
    a, b, c = nodes
    run("create", *nodes, "--replicas", 0, "--force", "--yes", shows=["The cluster is ready."])
    await_risks(a, *[SHARD % (node.host, node) for node in nodes])
    expect("fields without zones", [name for name in a.info() if "domain" in name], [])
    for node, zone in zip(nodes, "xxy"):
        configure(node, "availability-zone", zone)
    await_risks(c, QUORUM % "x", SHARD % ("x", a), SHARD % ("x", b), SHARD % ("y", c))
    await_reports(c, x=(1, 2), y=(0, 1))
    expect("the counts", (c.info()["cluster_domains"], c.info()["cluster_domains_critical"]), ("2", "2"))
    lines = set(get(c.host, "/nodes")[1].splitlines())
    expect("missing lines of /nodes", {"domain %s x" % a.id(), "risk x quorum",
                                       "risk y %s no replica that can be elected" % c.id()} - lines, set())
    configure(b, "availability-zone", "")
    await_reports(c, x=(0, 1), y=(0, 1), **{b.host: (0, 1)})


def on_redis_servers():
    servers = []
    try:
        for port in range(7001, 7007):
            servers.append(Stock(port, os.environ["TMPDIR"], "--cluster-enabled", "yes", "--repl-diskless-sync-delay", "0",
                                 "--cluster-node-timeout", "60000"))
        with_redis(servers)
    finally:
        end_stock(servers)


if __name__ == "__main__":
    end_with(lambda: with_slotwire([Ours(number) for number in (1, 2, 3)]))
