#!/usr/bin/env python3
"""rolling_upgrade.py OLD NEW: follows docs/operations/upgrading.md from one executable to the other and back, while a
client writes to every shard. Every acknowledged write must be on the primary and on its replica after each pass.

Runs inside a lab of six nodes in cluster mode, which were started from OLD."""
import os
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from cluster import Node, Ours, all_ok, end_with, expect, slot_owners, key_slot, tool_ok, within  # noqa: E402
from resp import Closed, Error  # noqa: E402

KEYS = [b"{b}numbers", b"{c}numbers", b"{a}numbers"]  # one in each third of the slots
PATIENCE_S = 60


class Writer(threading.Thread):
    """Adds consecutive numbers to a set. It follows redirects, and repeats a write that was not acknowledged."""

    def __init__(self, key, hosts):
        super().__init__(daemon=True)
        self.key, self.hosts, self.acknowledged = key, hosts, 0

    def run(self):
        node = Node(self.hosts[0])
        while True:
            try:
                reply = node.call("SADD", self.key, self.acknowledged)
            except (OSError, Closed):
                reply = Error(b"disconnected")
            if not isinstance(reply, Error):
                self.acknowledged += 1
            elif reply.startswith(b"MOVED"):
                node.forget()
                node = Node(reply.split()[2].decode().split(":")[0])
            else:
                node.forget()
                node = Node(self.hosts[(self.hosts.index(node.host) + 1) % len(self.hosts)])
            time.sleep(0.002)

    def await_progress(self):
        wanted = self.acknowledged + 20
        within(PATIENCE_S, "writes to %r succeed" % self.key, lambda: self.acknowledged >= wanted)


def replicates(replica, primary):
    text = replica.call("INFO", "replication")
    return b"master_link_status:up" in text and b"master_host:%s\r" % primary.host.encode() in text


def await_replica(replica, primary, nodes):
    within(PATIENCE_S, "%r replicates %r" % (replica, primary), lambda: replicates(replica, primary))
    all_ok(nodes, PATIENCE_S)
    for node in nodes:
        listed = b"%s:6379@16379 %sslave " % (replica.host.encode(), b"myself," if node is replica else b"")
        within(PATIENCE_S, "%r lists the replica" % node, lambda n=node, want=listed: want in n.call("CLUSTER", "NODES"))


def restart(node, binary):
    node.forget()
    node.lab("stop")
    os.environ["SLOTWIRE_BINARY"] = binary
    node.start()
    expect("the executable of %r" % node, os.readlink("/proc/%d/exe" % node.pid()), os.path.realpath(binary))


def promote(replica):
    def is_primary():
        if replica.call("ROLE")[0] == b"master":
            return True
        replica.call("CLUSTER", "FAILOVER")  # again, if an attempt has timed out
        deadline = time.monotonic() + 6
        while replica.call("ROLE")[0] != b"master" and time.monotonic() < deadline:
            time.sleep(0.05)
        return False

    within(PATIENCE_S, "%r becomes a primary" % replica, is_primary)


def shard_of(key, nodes):
    primary = slot_owners(nodes[0], nodes)[key_slot(key)]
    within(PATIENCE_S, "%r has a replica" % primary, lambda: any(replicates(n, primary) for n in nodes))
    return primary, next(n for n in nodes if replicates(n, primary))


def change_shard(writer, nodes, binary):
    primary, replica = shard_of(writer.key, nodes)
    restart(replica, binary)
    await_replica(replica, primary, nodes)
    writer.await_progress()
    promote(replica)
    await_replica(primary, replica, nodes)
    writer.await_progress()
    restart(primary, binary)
    await_replica(primary, replica, nodes)
    writer.await_progress()


def verify(writer, nodes):
    count = writer.acknowledged
    wanted = {b"%d" % number for number in range(count)}
    primary, replica = shard_of(writer.key, nodes)
    expect("lost writes on %r" % primary, wanted - set(primary.call("SMEMBERS", writer.key)), set())
    replica.call("READONLY")
    within(PATIENCE_S, "%r has all writes" % replica, lambda: wanted <= set(replica.call("SMEMBERS", writer.key)))
    return count


def main():
    old, new = sys.argv[1:]
    nodes = [Ours(number) for number in range(1, 7)]
    tool_ok("create", *nodes, "--cluster-replicas", 1, "--cluster-yes")
    all_ok(nodes, PATIENCE_S)
    expect("shards with a writer", len({shard_of(key, nodes)[0] for key in KEYS}), 3)
    writers = [Writer(key, [node.host for node in nodes]) for key in KEYS]
    for writer in writers:
        writer.start()
    for name, binary in ("upgrade", new), ("rollback", old):
        for writer in writers:
            change_shard(writer, nodes, binary)
        print("%s: %d acknowledged writes, none lost" % (name, sum(verify(w, nodes) for w in writers)), flush=True)


end_with(main)
