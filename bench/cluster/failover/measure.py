"""Repeatedly kills one of three primaries and measures the time until its replica accepts a write.

It alternates between three clusters: six slotwire nodes, six Redis nodes, and a mixed one. In the mixed cluster the
killed primary and its replica are slotwire nodes, and the two Redis primaries must detect the failure and vote.
run.sh runs it in a lab.

Prints one line per kill: KIND TIMEOUT_MS TOTAL_MS. For slotwire nodes it adds, from their logs, the milliseconds until
FAIL, until the vote request and until the election is won."""
import datetime
import os
import re
import signal
import sys
import tempfile
import time

from tests.lib.cluster import Failed, Ours, all_ok, end_with, stock_nodes, tool_ok, within
from tests.lib.resp import Client, Error
from tests.lib.shard_writer import tag_in

TAGS = [tag_in(0, 5000), tag_in(5600, 10800), tag_in(11000, 16383)]
PHASES = (r"FAIL message received|Marking node .* as failing", r"Starting a failover election", r"election won")


class Cluster:
    """Three shards; only the first `replicas` of them have one."""

    def __init__(self, kind, nodes, replicas=3):
        self.kind, self.nodes, self.replicas = kind, nodes, replicas
        tool_ok("create", *nodes[:3], "--cluster-yes")
        all_ok(nodes[:3])
        for primary, replica in zip(nodes, nodes[3:]):
            tool_ok("add-node", replica, primary, "--cluster-slave", "--cluster-master-id", primary.id())
        all_ok(nodes)

    def timeout_set(self, ms):
        for node in self.nodes:
            node.call("CONFIG", "SET", "cluster-node-timeout", ms)

    def pairs(self):
        """(primary, replica) of each shard, by slots; None while a replica has not all of its primary's data."""
        by_place = {(n.host.encode(), n.port): n for n in self.nodes}
        found = []
        for node in self.nodes:
            answer = node.call("ROLE")
            if answer[0] == b"slave" and answer[3] == b"connected":
                primary = by_place[(answer[1], answer[2])]
                found.append((min(s[0] for s in primary.call("CLUSTER", "SLOTS") if
                                  (s[2][0], s[2][1]) == (answer[1], answer[2])), primary, node))
        return [pair[1:] for pair in sorted(found, key=lambda f: f[0])] if len(found) == self.replicas else None

    def whole(self):
        """Everybody is there, and everybody knows."""
        for node in self.nodes:
            text = node.call("CLUSTER", "NODES")
            if b"fail" in text or b"disconnected" in text or node.info()["cluster_state"] != "ok":
                return False
        return self.pairs() is not None


def first_write(replica, tag, seconds):
    """Asks the replica without a pause worth the name; when it accepted."""
    client, until = Client(replica.host, replica.port), time.time() + seconds
    while time.time() < until:
        if not isinstance(client.call("SET", b"{%s}" % tag, "x"), Error):
            client.close()
            return time.time()
        time.sleep(0.001)
    raise Failed("%r was not elected within %d s" % (replica, seconds))


def phases(node, since):
    """Of our own log: milliseconds from then until each step."""
    with open("%s/node-%d/slotwire.log" % (os.environ["LAB_DIR"], node.number), encoding="utf-8") as log:
        lines = log.readlines()[-60:]
    result = []
    for phase in PHASES:
        found = None
        for line in lines:
            stamp = re.match(r"\d+:\S+ (\d+ \w+ \d+ \d+:\d+:\d+\.\d+) ", line)
            if stamp and found is None and re.search(phase, line):
                when = datetime.datetime.strptime(stamp.group(1), "%d %b %Y %H:%M:%S.%f").timestamp()
                found = (when - since) * 1000 if when > since - 0.002 else None
        result.append("%.0f" % found if found is not None else "-")
    return result


def kill_one(cluster, turn, timeout_ms):
    within(90, "the %s cluster is whole" % cluster.kind, cluster.whole)
    time.sleep(0.3 + 0.1 * (turn % 7))  # not always at the same moment of its rounds
    shard = turn % cluster.replicas
    primary, replica = cluster.pairs()[shard]
    pid = primary.pid()
    primary.forget()
    at = time.time()
    os.kill(pid, signal.SIGKILL)
    took = first_write(replica, TAGS[shard], 60) - at
    steps = phases(replica, at) if isinstance(replica, Ours) else []
    print(cluster.kind, timeout_ms, "%.0f" % (took * 1000), *steps, flush=True)
    primary.kill()  # what is left of it
    primary.start()
    primary.call("CONFIG", "SET", "cluster-node-timeout", timeout_ms)  # it has begun with its file's


def main():
    count, timeouts = int(sys.argv[1]), [int(t) for t in sys.argv[2:]]
    with tempfile.TemporaryDirectory() as folder:
        stock = stock_nodes(range(7001, 7009), folder, timeouts[0])
        try:
            for node in stock:
                node.call("CONFIG", "SET", "repl-diskless-sync-delay", "0")
            ours = [Ours(i) for i in range(1, 9)]
            clusters = [Cluster("node", ours[:6]), Cluster("redis", stock[:6]),
                        Cluster("mixed", [ours[6], *stock[6:], ours[7]], 1)]
            for timeout_ms in timeouts:
                for cluster in clusters:
                    within(60, "the %s cluster is whole" % cluster.kind, cluster.whole)
                    cluster.timeout_set(timeout_ms)
                for turn in range(count):
                    for cluster in clusters:
                        kill_one(cluster, turn, timeout_ms)
        finally:
            for node in stock:
                node.kill()


if __name__ == "__main__":
    end_with(main)
