#!/usr/bin/env python3
"""Prometheus scrapes a cluster of two primaries and a replica, with the configuration and the queries of the
manual, and promtool accepts the metrics. Runs in a lab of three cluster nodes."""
import os
import re
import subprocess

from tests.lib.cluster import ROOT, Ours, all_ok, end_with, expect, within
from tests.lib.scrape import Metrics, Prometheus, get

NODES = [Ours(1), Ours(2), Ours(3)]
PATIENCE_S = 60
with open(os.path.join(ROOT, "docs", "operations", "monitoring.md")) as page:
    GUIDE = page.read()
with open(os.path.join(ROOT, "docs", "operations", "deploying.md")) as page:
    CONFIG = re.search(r"```yaml\n(.*?)```", page.read(), re.S)[1]


def await_ready(node, status, body):
    within(PATIENCE_S, "/readyz of %s: %s" % (node, body), lambda: get(node.host, "/readyz") == (status, body + "\n"))


def cluster_form():
    first, second, replica = NODES
    await_ready(first, 503, "cluster: the cluster is down")
    expect("ADDSLOTSRANGE", [first.call("CLUSTER", "ADDSLOTSRANGE", 0, 16000),
                             second.call("CLUSTER", "ADDSLOTSRANGE", 16001, 16383)], [b"OK", b"OK"])
    for node in (second, replica):
        node.call("CLUSTER", "MEET", first.host, first.port)
    second.call("CLUSTER", "MEET", replica.host, replica.port)
    within(PATIENCE_S, "REPLICATE", lambda: replica.call("CLUSTER", "REPLICATE", first.id()) == b"OK")
    all_ok(NODES, PATIENCE_S)
    within(PATIENCE_S, "the replica is online", lambda: Metrics(replica.host).value("master_link_up") == 1)
    for node in NODES:
        await_ready(node, 200, "ok")


def traffic():
    NODES[0].pipeline([("SET", "a", "1"), ("GET", "a"), ("GET", "b")])


def main():
    # The page's configuration, for three nodes and with the rules of the source tree.
    config = re.sub(r', "10.77.0.[456]:9121"', "", CONFIG).replace("15s", "500ms")
    config = config.replace("/etc/prometheus/slotwire-alerts.yml", os.path.join(ROOT, "configs/monitoring/alerts.yml"))
    queries = re.findall(r"^\|[^|]*\| `(.*(?:rate|time)\(.*)` \|$", GUIDE, re.M)
    expect("the guide has queries", len(queries) >= 4, True)
    with Prometheus(os.environ["LAB_DIR"], config) as prometheus:
        def await_values(expression, wanted):
            within(PATIENCE_S, "%s is %s" % (expression, wanted),
                   lambda: [value for _, value in prometheus.query(expression)] == wanted)

        cluster_form()
        traffic()
        NODES[0].call("EVAL", "return {err = ARGV[1] .. ' text'}", 0, b'"\\\xff')
        for node in NODES:
            done = subprocess.run(["promtool", "check", "metrics"], input=Metrics(node.host).text, text=True,
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
            expect("promtool on the metrics of %s" % node, (done.returncode, done.stdout), (0, ""))
        await_values("slotwire_cluster_ok * up", [1, 1, 1])
        await_values('count(slotwire_role_info{role="master"})', [2])
        await_values('slotwire_db_keys{db="0"}', [1, 1])
        await_values(r'slotwire_errors_total{code="\"\\%FF"}', [1])
        for query in queries:
            within(PATIENCE_S, "data for " + query,
                   lambda: traffic() or any(value > 0 for _, value in prometheus.query(query)))

        expect("DELSLOTS", NODES[1].call("CLUSTER", "DELSLOTS", 16383), b"OK")
        await_ready(NODES[1], 503, "cluster: the cluster is down")
        within(PATIENCE_S, "/healthz of a node whose cluster is down", lambda: get(NODES[1].host, "/healthz")[0] == 200)
        await_values('slotwire_check_ok{check="cluster", instance="10.77.0.2:9121"}', [0])


end_with(main)
