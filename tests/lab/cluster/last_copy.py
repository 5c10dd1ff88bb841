#!/usr/bin/env python3
"""last_copy.py slotwire|redis [SCENARIO...]

A primary restarts without its data while a replica holds the last copy: the primary must not serve, and the copy
must survive. Runs in a lab with three nodes; each scenario restarts them with the directives that it needs."""
import os
import shutil
import sys
import tempfile
import time

from tests.lib.cases import selected
from tests.lib.cluster import STOCK_IP, Failed, Ours, Stock, end_stock, end_with, expect, within
from tests.lib.resp import Closed
from tests.lib.stock import ask, info

KEYS = 100
CLUSTER = "cluster-enabled yes"
SERVE = "empty-primary-restart serve"
AOF = ("appendonly yes", "appendfsync always")


class Member(Ours):
    """A lab node whose files and directives the test controls."""

    def __init__(self, number):
        super().__init__(number)
        self.directory = os.path.join(os.environ["LAB_DIR"], "node-%d" % number)
        with open(self.path("slotwire.conf"), encoding="utf-8") as f:
            self.base_config = f.read()
        self.starter = None

    def path(self, name):
        return os.path.join(self.directory, name)

    def configure(self, *directives):
        with open(self.path("slotwire.conf"), "w", encoding="utf-8") as f:
            f.write(self.base_config + "".join(line + "\n" for line in directives))

    def fresh(self, *directives):
        self.kill()
        self.remove("appendonlydir", "dump.rdb", "dump.rdb.replicas", "nodes.conf")
        self.configure(*directives)
        self.start()
        within(60, "%r has loaded" % self, lambda: call(self, "PING") == b"PONG")

    def remove(self, *names):
        for path in map(self.path, names):
            if os.path.isdir(path):
                shutil.rmtree(path)
            elif os.path.exists(path):
                os.remove(path)

    def start(self):
        self.starter = self.launch()

    def kill(self):
        super().kill()
        if self.starter:
            self.starter.wait()

    def log(self):
        with open(self.path("slotwire.log"), encoding="utf-8", errors="replace") as f:
            return f.read()


def call(node, *words):
    """Runs a command on a new connection, because a change of role may close connections."""
    return ask((node.host, node.port), *words)


def field(node, section, name):
    try:
        return info(node, section).get(name)
    except Closed:
        return None


def fill(primary, replicas):
    within(20, "%r serves" % primary, lambda: call(primary, "SET", "{b}0", "value") == b"OK")
    # After a stall of half the node timeout, the primary replies CLUSTERDOWN for a while.
    within(20, "%r has the keys" % primary,
           lambda: set(primary.pipeline([("SET", "{b}%d" % i, "value") for i in range(KEYS)])) == {b"OK"})
    for replica in replicas:
        within(30, "%r has the keys" % replica, lambda r=replica: call(r, "DBSIZE") == KEYS)
        within(30, "%r has written its AOF" % replica,
               lambda r=replica: field(r, "persistence", "aof_rewrite_in_progress") == "0" ==
               field(r, "persistence", "aof_rewrite_scheduled"))


def saved_line(node, other_id):
    """The line of another node in this one's nodes.conf, as words."""
    with open(node.path("nodes.conf"), encoding="utf-8") as f:
        return next((line.split() for line in f if line.startswith(other_id)), [""] * 4)


def meet(primary, node):
    """Repeats CLUSTER MEET, because a handshake expires after the node timeout of one second."""
    name = node.id().encode()

    def is_known():
        known = primary.call("CLUSTER", "NODES")
        if name not in known and b"handshake" not in known:
            expect("MEET", primary.call("CLUSTER", "MEET", node.host, node.port), b"OK")
        return name in known
    within(30, "%r knows %r" % (primary, node), is_known)


def shard(primary, replicas, voters=()):
    """Each voter serves one slot, and the primary serves the others."""
    expect("ADDSLOTSRANGE", primary.call("CLUSTER", "ADDSLOTSRANGE", len(voters), 16383), b"OK")
    for slot, voter in enumerate(voters):
        expect("ADDSLOTS", voter.call("CLUSTER", "ADDSLOTS", slot), b"OK")
    nodes = [primary, *replicas, *voters]
    for node in nodes[1:]:
        meet(primary, node)
    for replica in replicas:
        within(20, "REPLICATE", lambda r=replica: r.call("CLUSTER", "REPLICATE", primary.id()) == b"OK")
        for node in nodes:
            within(20, "%r knows the replica" % node,
                   lambda n=node, r=replica: r.id().encode() in call(n, "CLUSTER", "NODES") and
                   len(call(n, "CLUSTER", "REPLICAS", primary.id())) > replicas.index(r))
        within(20, "the replica is saved", lambda r=replica: saved_line(primary, r.id())[3] == primary.id())
    fill(primary, replicas)


def refuses(primary):
    """DBSIZE has no key, so the state of the cluster does not hide the reply."""
    expect("DBSIZE of the empty primary", str(call(primary, "DBSIZE")).count("LOADING"), 1)


def takes_over(replica, old):
    def led():
        if field(replica, "replication", "role") == "master":
            return True
        if call(old, "DBSIZE") == 0 and field(old, "replication", "role") == "master":
            raise Failed("the empty primary serves")
        return False
    within(60, "%r takes over" % replica, led)
    within(20, "it serves the data", lambda: call(replica, "GET", "{b}1") == b"value")
    within(30, "the old primary has the data again", lambda: call(old, "DBSIZE") == KEYS)


def both_restart(primary, replica, replica_first):
    primary.kill()
    replica.kill()
    primary.remove("appendonlydir")
    for node in (replica, primary) if replica_first else (primary, replica):
        node.start()
    takes_over(replica, primary)


def stock_node(port, workdir, *options):
    return Stock(port, workdir, "--cluster-enabled", "yes", "--cluster-node-timeout", "1000", *options)


# ---- cluster scenarios ----

def from_aof(nodes, workdir):
    """The replica starts first, from its AOF; the primary has an empty RDB file left. Both use a restricted user."""
    primary, replica, _ = nodes
    user = ("user copy on >secret +psync +replconf +ping +info +cluster|failover", "masteruser copy", "masterauth secret")
    primary.fresh(CLUSTER, *AOF, *user)
    replica.fresh(CLUSTER, *AOF, *user)
    expect("SAVE", primary.call("SAVE"), b"OK")
    shard(primary, [replica])
    both_restart(primary, replica, replica_first=True)


def from_rdb(nodes, workdir):
    """The primary starts first; the replica is slow to load its RDB file."""
    primary, replica, _ = nodes
    primary.fresh(CLUSTER)
    replica.fresh(CLUSTER)
    shard(primary, [replica])
    expect("SAVE", replica.call("SAVE"), b"OK")
    replica.configure(CLUSTER, "key-load-delay 15000")
    both_restart(primary, replica, replica_first=False)


def stock_replica(nodes, workdir):
    """Redis announces offset 0 after a restart from its AOF, and would follow any primary."""
    primary = nodes[0]
    primary.fresh(CLUSTER, *AOF)
    replica = stock_node(7001, workdir, "--appendonly", "yes", "--appendfsync", "always")
    try:
        shard(primary, [replica])
        both_restart(primary, replica, replica_first=True)
    finally:
        end_stock([replica])


def failed_replica(nodes, workdir):
    """The replica is flagged FAIL when the primary restarts, and comes back later."""
    primary, replica, _ = nodes
    primary.fresh(CLUSTER)
    replica.fresh(CLUSTER)
    # Their timeout is long until the replica is paused, so that a stall of the primary causes no failover.
    voters = [stock_node(port, workdir, "--cluster-node-timeout", "60000") for port in (7002, 7003)]
    try:
        shard(primary, [replica], voters)
        name = replica.id()
        replica.pause()
        for voter in voters:
            expect("CONFIG SET", voter.call("CONFIG", "SET", "cluster-node-timeout", 1000), b"OK")
        within(30, "the replica is saved as failed", lambda: "fail" in saved_line(primary, name)[2].split(","))
        primary.kill()
        primary.start()
        refuses(primary)
        replica.resume()
        takes_over(replica, primary)
    finally:
        end_stock(voters)


def two_copies(nodes, workdir):
    """Two restarted replicas cannot be ranked, so the operator chooses."""
    primary, *replicas = nodes
    for node in nodes:
        node.fresh(CLUSTER, *AOF)
    shard(primary, replicas)
    names = [replica.id() for replica in replicas]
    for node in nodes:
        node.kill()
    primary.remove("appendonlydir")
    for node in nodes:
        node.start()
    within(30, "both copies are logged", lambda: all("%s has %d keys" % (n, KEYS) in primary.log() for n in names))
    refuses(primary)
    expect("TAKEOVER", call(replicas[1], "CLUSTER", "FAILOVER", "TAKEOVER"), b"OK")
    takes_over(replicas[1], primary)


def no_copy(nodes, workdir):
    """A cache whose nodes all restart serves again; the operator gives up a replica that never returns."""
    primary, replica, _ = nodes
    primary.fresh(CLUSTER)
    replica.fresh(CLUSTER)
    shard(primary, [replica])
    primary.kill()
    replica.kill()
    primary.start()
    replica.start()
    fill(primary, [replica])
    primary.kill()
    replica.kill()
    primary.start()
    refuses(primary)
    expect("CONFIG SET", call(primary, "CONFIG", "SET", "empty-primary-restart", "serve"), b"OK")
    within(20, "the primary serves", lambda: call(primary, "SET", "{b}1", "new") == b"OK")


def deleted_key(nodes, workdir):
    """A file that records the deletion of the last key is no loss of data, but one that is older than the next key is."""
    primary, replica, _ = nodes

    def waits_for_operator():
        primary.start()
        time.sleep(3)
        refuses(primary)
        expect("keys of the replica", call(replica, "DBSIZE"), KEYS)

    for persistence in ("save 3600 1",), AOF:
        primary.fresh(CLUSTER, *persistence)
        replica.fresh(CLUSTER, "cluster-replica-no-failover yes", *persistence)
        shard(primary, [replica])
        expect("DEL", primary.call("DEL", *("{b}%d" % i for i in range(KEYS))), KEYS)
        within(30, "the replica is empty", lambda: call(replica, "DBSIZE") == 0)
        primary.stop()
        primary.start()
        fill(primary, [replica])
        primary.kill()
        if persistence != AOF:
            waits_for_operator()
            primary.kill()
        primary.remove("appendonlydir", "dump.rdb")
        waits_for_operator()
        expect("CONFIG SET", call(primary, "CONFIG", "SET", "empty-primary-restart", "serve"), b"OK")
        within(20, "the primary serves", lambda: call(primary, "DBSIZE") == 0)


def restart_empty(primary, replicas):
    """The replicas drop their keys and follow. The filler makes the old offset larger than the new one."""
    expect("SET", call(primary, "SET", "{b}0", "x" * 100000), b"OK")
    for replica in replicas:
        within(30, "%r has the filler" % replica,
               lambda r=replica: int(field(r, "replication", "master_repl_offset")) > 100000)
    primary.kill()
    primary.start()
    within(20, "the primary serves", lambda: call(primary, "SET", "{b}new", "value") == b"OK")
    for replica in replicas:
        within(30, "%r follows" % replica, lambda r=replica: call(r, "DBSIZE") == 1)


def cache(nodes, workdir):
    """With empty-primary-restart serve on every node, a chain of replicas follows a primary that restarts empty."""
    for node, source in zip(nodes, [None, *nodes]):
        node.fresh(SERVE, *(["replicaof %s %d" % (source.host, source.port)] if source else []))
    fill(nodes[0], nodes[1:])
    restart_empty(nodes[0], nodes[1:])


def cache_cluster(nodes, workdir):
    """The same in a cluster, where no failover comes first."""
    primary, replica, _ = nodes
    primary.fresh(CLUSTER, SERVE)
    replica.fresh(CLUSTER, SERVE)
    shard(primary, [replica])
    restart_empty(primary, [replica])


def hidden(nodes, workdir):
    """During a full resync a replica is left out of CLUSTER SLOTS only while it answers -LOADING."""
    primary, replica, _ = nodes
    primary.fresh(CLUSTER)
    replica.fresh(CLUSTER)
    shard(primary, [replica])

    def is_listed():
        return len(primary.call("CLUSTER", "SLOTS")[0]) == 4
    within(20, "the replica is listed", is_listed)
    expect("CONFIG SET", replica.call("CONFIG", "SET", "key-load-delay", 20000), b"OK")
    expect("CONFIG SET", replica.call("CONFIG", "SET", "masterauth", "wrong"), b"OK")
    expect("CLIENT KILL", primary.call("CLIENT", "KILL", "TYPE", "replica"), 1)
    within(20, "the link is down", lambda: field(replica, "replication", "master_link_status") == "down")
    offset = int(field(replica, "replication", "slave_repl_offset"))
    within(20, "the backlog has moved on", lambda: primary.call("SET", "{b}0", "x" * 100000) and
           int(field(primary, "replication", "repl_backlog_first_byte_offset")) > offset + 1)
    expect("SET", primary.call("SET", "{b}0", "value"), b"OK")
    expect("CONFIG SET", replica.call("CONFIG", "SET", "masterauth", ""), b"OK")
    within(20, "the replica is hidden", lambda: not is_listed())
    state = info(replica, "everything")
    expect("the hidden replica loads, or has finished",
           state["loading"] == "1" or state["master_sync_in_progress"] == "0", True)
    within(60, "the replica is listed again", is_listed)


# ---- standalone scenarios ----

def restarted_replica(nodes, workdir):
    """Our replica restarts from either kind of file, and keeps its copy from an empty Redis primary."""
    replica = nodes[1]
    follow = "replicaof %s 7004" % STOCK_IP
    primary = Stock(7004, workdir, "--repl-diskless-sync-delay", "0")
    try:
        for persistence in AOF, ():
            replica.fresh(follow, *persistence)
            fill(primary, [replica])
            expect("SAVE", replica.call("SAVE"), b"OK")
            replica.kill()
            primary.kill()
            primary.start()
            replica.start()
            within(20, "an alarm", lambda: field(replica, "slotwire", "replication_alarms") == "1")
            expect("keys of the replica", replica.call("DBSIZE"), KEYS)
            expect("REPLICAOF", replica.call("REPLICAOF", STOCK_IP, 7004), b"OK")
            within(20, "the replica follows on request", lambda: call(replica, "DBSIZE") == 0)
        # A FLUSHALL that the replica has missed is no loss of data.
        replica.fresh(follow, *AOF)
        fill(primary, [replica])
        replica.kill()
        expect("FLUSHALL", primary.call("FLUSHALL"), b"OK")
        replica.start()
        within(20, "the replica follows FLUSHALL", lambda: call(replica, "DBSIZE") == 0)
    finally:
        end_stock([primary])


def expired_copy(nodes, workdir):
    """Keys that expired while both nodes were down are no reason to refuse the primary."""
    replica = nodes[1]
    primary = Stock(7006, workdir, "--repl-diskless-sync-delay", "0")
    try:
        replica.fresh("replicaof %s 7006" % STOCK_IP, *AOF)
        fill(primary, [replica])
        expect("DEBUG", primary.call("DEBUG", "SET-ACTIVE-EXPIRE", 0), b"OK")
        primary.pipeline([("PEXPIRE", "{b}%d" % i, 100) for i in range(KEYS)])
        within(20, "the keys have expired", lambda: call(replica, "GET", "{b}%d" % (KEYS - 1)) is None)
        replica.kill()
        primary.kill()
        primary.start()
        replica.start()
        within(20, "the replica follows", lambda: field(replica, "replication", "master_link_status") == "up")
        expect("alarms", field(replica, "slotwire", "replication_alarms"), "0")
    finally:
        end_stock([primary])


def empty_file(nodes, workdir):
    """An RDB file without keys counts as no file if the replicas got keys after it was saved."""
    primary = nodes[0]
    primary.fresh()
    expect("SAVE", primary.call("SAVE"), b"OK")
    replica = Stock(7005, workdir, "--replicaof", primary.host, "6379")
    try:
        for flushed in True, False:
            fill(primary, [replica])
            within(20, "the marker", lambda: os.path.exists(primary.path("dump.rdb.replicas")))
            if flushed:
                primary.pipeline([("FLUSHALL",), ("SAVE",)])
                within(20, "no marker", lambda: not os.path.exists(primary.path("dump.rdb.replicas")))
            primary.kill()
            primary.start()
        within(20, "the alarm", lambda: field(primary, "slotwire", "replication_alarms") == "1")
        refuses(primary)
        expect("keys of the replica", replica.call("DBSIZE"), KEYS)
    finally:
        end_stock([replica])


GROUPS = {"slotwire": (from_aof, from_rdb, two_copies, no_copy, deleted_key, cache, cache_cluster, hidden),
          "redis": (stock_replica, failed_replica, restarted_replica, expired_copy, empty_file)}


def main():
    nodes = [Member(i) for i in (1, 2, 3)]
    with tempfile.TemporaryDirectory() as workdir:
        for scenario in selected(GROUPS[sys.argv[1]], sys.argv[2:]):
            for node in nodes:
                node.kill()
            scenario(nodes, workdir)
            print("ok", scenario.__name__, flush=True)
    for node in nodes:  # with_lab expects running nodes
        node.fresh()
        node.starter.wait()


if __name__ == "__main__":
    end_with(main)
