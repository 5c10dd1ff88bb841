#!/usr/bin/env python3
"""A TLS cluster with Valkey 9.1 and 16 databases: commands, resharding, replication, CLUSTERSCAN, the announced client
addresses and SHUTDOWN FAILOVER. Each kind of node has one shard, with a replica of the other kind.

The node timeout is longer than the test, so only a requested failover can promote a replica."""
import subprocess
import tempfile
import time

from tests.lib import tls
from tests.lib.cluster import (SLOTS, Failed, Ours, Stock, all_ok, end_stock, end_with, expect, key_slot, slot_owners,
                               slot_tags, within)
from tests.lib.resp import Client, Closed, Error

DATABASES = (0, 1, 15)
TAGS = slot_tags()
HALF = SLOTS // 2
# Outside database 0, slots that are 2,048 apart share a keyspace slot.
FILLED = [base + i for base in (0, 2048, HALF, HALF + 2048) for i in range(6)]
started = time.monotonic()


def report(what):
    print("%6.1f s  ok   %s" % (time.monotonic() - started, what), flush=True)


def tls_port(node):
    return 7000 if isinstance(node, Ours) else node.port + 100


def by_tls(node, *words):
    client = Client(node.host, tls_port(node), tls=tls.context())
    try:
        return client.call(*words)
    finally:
        client.close()


def key(slot, name):
    return b"{%s}%s" % (TAGS[slot], str(name).encode())


def in_database(node, database, *commands):
    return node.pipeline([("SELECT", database), *commands, ("SELECT", 0)])[1:-1]


class Data:
    """The cluster's nodes, and the keys that each database should have."""

    def __init__(self, nodes):
        self.nodes = nodes
        self.keys = {database: set() for database in DATABASES}

    def fill(self, names):
        owners = slot_owners(self.nodes[0], self.nodes)
        for database in DATABASES:
            for slot in FILLED:
                keys = [key(slot, "%d:%d" % (database, name)) for name in names]
                replies = in_database(owners[slot], database, *[("SET", k, k) for k in keys])
                expect("SET in slot %d" % slot, set(replies), {b"OK"})
                self.keys[database].update(keys)

    def drop(self, slot):
        for keys in self.keys.values():
            keys -= {k for k in keys if key_slot(k) == slot}

    def is_on(self, node, primary):
        """Returns true if the node has exactly the keys of the primary's slots, by every command that lists keys."""
        owners = slot_owners(primary, self.nodes)
        for database, keys in self.keys.items():
            want = {slot: [] for slot in FILLED}
            for k in sorted(keys):
                if owners[key_slot(k)] is primary:
                    want[key_slot(k)].append(k)
            size, = in_database(node, database, ("DBSIZE",))
            if size != sum(map(len, want.values())):
                return False
            counts = in_database(node, database, *[("CLUSTER", "COUNTKEYSINSLOT", s) for s in FILLED])
            lists = in_database(node, database, *[("CLUSTER", "GETKEYSINSLOT", s, 1000) for s in FILLED])
            if counts != [len(want[s]) for s in FILLED] or [sorted(found) for found in lists] != list(want.values()):
                return False
        return True

    def verify(self, shards, what):
        for primary, replica in shards:
            for node in (primary, replica):
                within(30, "%s: the keys of %r" % (what, node), lambda n=node, p=primary: self.is_on(n, p))
        report(what)


def replies_to_script(node, slot, other):
    """Runs commands on an empty slot of the node. Returns the replies, without what identifies the slot or a node."""
    a, b, foreign, neighbour = key(slot, "a"), key(slot, "b"), key(slot ^ HALF, "a"), key(slot + 2048, "a")
    select_and_set = "#!lua\nredis.call('SELECT', 2) return redis.call('SET', ARGV[1], 'x')"
    commands = [
        ("SELECT", 16), ("SELECT", 1), ("SET", a, 1), ("GET", a), ("SET", a, 2), ("GET", a), ("SWAPDB", 0, 1),
        ("GET", foreign), ("SET", foreign, 1), ("MGET", a, neighbour), ("MSET", a, 1, neighbour, 1),
        ("BLPOP", foreign, 1), ("MOVE", a, 16), ("MOVE", a, 1), ("MOVE", a, 2), ("GET", a), ("SELECT", 2), ("GET", a),
        ("COPY", a, b, "DB", 16), ("COPY", a, a, "DB", 1), ("COPY", a, neighbour, "DB", 1), ("SELECT", 1),
        ("EVAL", select_and_set, 1, a, b), ("EVAL", select_and_set, 1, a, neighbour),
        ("MULTI",), ("GET", a), ("SELECT", 2), ("GET", b), ("SELECT", 1), ("EXEC",),
        ("MULTI",), ("GET", a), ("GET", neighbour), ("EXEC",),
        ("CLUSTER", "COUNTKEYSINSLOT", slot), ("CLUSTER", "COUNTKEYSINSLOT", slot + 2048),
        ("CLUSTER", "SLOT-STATS", "SLOTSRANGE", slot, slot),
        ("SELECT", 0), ("CLUSTER", "COUNTKEYSINSLOT", slot), ("CLUSTER", "SETSLOT", slot, "NODE", other.id()),
        ("CLUSTER", "SETSLOT", slot, "MIGRATING", other.id()), ("GET", a), ("SELECT", 1), ("GET", a), ("GET", b),
        ("MGET", a, b), ("MOVE", a, 3), ("COPY", a, a, "DB", 3), ("SELECT", 2), ("MGET", a, b), ("SELECT", 1),
        ("COPY", a, a, "DB", 1),
        ("MULTI",), ("GET", a), ("SELECT", 3), ("GET", a), ("EXEC",),
        ("CLUSTER", "SETSLOT", slot, "STABLE"), ("SELECT", 2), ("FLUSHDB",), ("CLUSTER", "COUNTKEYSINSLOT", slot),
        ("SELECT", 1), ("GET", a), ("SELECT", 0), ("CLUSTER", "FLUSHSLOT", slot), ("SELECT", 1), ("GET", a),
        ("SELECT", 0),
    ]
    replies = []
    for command, reply in zip(commands, [node.call(*command) for command in commands]):
        if isinstance(reply, Error):
            reply = b" ".join(reply.split()[:1 if reply.startswith((b"MOVED", b"ASK")) else 3])
        replies.append((command[:2] if command[0] == "CLUSTER" else command[0],
                        reply[0][1] if "SLOT-STATS" in command else reply))
    return replies


def commands_agree(ours, valkey):
    for i, pair in enumerate(zip(replies_to_script(ours, 100, valkey), replies_to_script(valkey, HALF + 100, ours))):
        expect("command %d" % i, *pair)
    report("commands on several databases get Valkey's replies")


def agree_on(nodes, slot, owner):
    within(30, "%r owns slot %d" % (owner, slot), lambda: all(slot_owners(n, nodes)[slot] is owner for n in nodes))


def reshard(nodes, source, target):
    first = slot_owners(source, nodes).index(source)
    done = subprocess.run(["valkey-9.1-cli", *tls.cli(), "--cluster", "reshard", "%s:%d" % (source.host, tls_port(source)),
                           "--cluster-from", source.id(), "--cluster-to", target.id(), "--cluster-slots", "3",
                           "--cluster-yes"], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          timeout=120, check=False)
    if done.returncode != 0:
        raise Failed("reshard from %r to %r:\n%s" % (source, target, done.stdout.decode()[-2000:]))
    agree_on(nodes, first + 2, target)


def cluster_scan(nodes, database, *options):
    """Follows the cursor from node to node, as a client does. Returns the keys."""
    owners, cursor, keys = slot_owners(nodes[0], nodes), b"0", []
    while True:
        reply, = in_database(owners[key_slot(cursor)], database, ("CLUSTERSCAN", cursor, *options))
        expect("CLUSTERSCAN %r fails" % cursor, isinstance(reply, Error) and reply, False)
        cursor = reply[0]
        keys += reply[1]
        if cursor == b"0":
            return sorted(keys)


def scans(data, ours, valkey):
    nodes = data.nodes
    for database in DATABASES:
        expect("all keys", cluster_scan(nodes, database, "COUNT", 7), sorted(data.keys[database]))
    in_slot = sorted(k for k in data.keys[1] if key_slot(k) == 2049)
    expect("a large COUNT", cluster_scan(nodes, 15, "COUNT", 100000), sorted(data.keys[15]))
    expect("SLOT", cluster_scan(nodes, 1, "SLOT", 2049, "COUNT", 1), in_slot)
    expect("MATCH with a tag", cluster_scan(nodes, 1, "MATCH", key(2049, "*")), in_slot)
    expect("MATCH", cluster_scan(nodes, 1, "MATCH", "*:7"), sorted(k for k in data.keys[1] if k.endswith(b":7")))
    expect("TYPE", cluster_scan(nodes, 1, "TYPE", "hash", "COUNT", 1000), [])
    cursors = ours.pipeline([("CLUSTERSCAN", 0, "SLOT", slot) for slot in range(SLOTS)])
    expect("the slots of the cursors", [key_slot(cursor) for cursor, _ in cursors], list(range(SLOTS)))
    cursor = b"other-{%s}-12345" % TAGS[2049]
    (_, keys), = in_database(ours, 1, ("CLUSTERSCAN", cursor, "SLOT", 2049, "COUNT", 1000))
    expect("another node's cursor restarts the slot", sorted(keys), in_slot)
    expect("the wrong node", ours.call("CLUSTERSCAN", b"0-{%s}-0" % TAGS[SLOTS - 1]), b"MOVED %d %r" % (SLOTS - 1, valkey))
    ours.call("CLUSTER", "SETSLOT", 2049, "MIGRATING", valkey.id())
    expect("a migrating slot", ours.call("CLUSTERSCAN", cursor).split()[0], b"TRYAGAIN")
    expect("the scan stops before it", key_slot(ours.call("CLUSTERSCAN", b"0-{%s}-0" % TAGS[2048], "COUNT", 999)[0]), 2049)
    ours.call("CLUSTER", "SETSLOT", 2049, "STABLE")
    for words in ("x", "0 SLOT", "0 SLOT 16384", "0 SLOT 1 SLOT 1", "0 TYPE x", "0 COUNT 0", "0 x", "0-{a}", "0-{a}-",
                  "0-{a}-0-0", "0-{a}-0 SLOT 1", "0 SLOT 1 MATCH {a}*", "0-{a}-0 MATCH {b}*"):
        if words.endswith("{b}*"):
            words, theirs = words.replace("{a}", "{c}"), words  # each node needs a cursor in its own slots
        else:
            theirs = words
        expect("CLUSTERSCAN " + words, ours.call("CLUSTERSCAN", *words.split()), valkey.call("CLUSTERSCAN", *theirs.split()))
    report("CLUSTERSCAN passes between both kinds of node")


def shown(query, node_id):
    """Returns how CLUSTER SLOTS, SHARDS and NODES and a redirection describe a primary."""
    first, _, in_slots = next(r[:3] for r in query("CLUSTER", "SLOTS") if r[2][2] == node_id)
    members = [dict(zip(n[::2], n[1::2])) for shard in query("CLUSTER", "SHARDS") for n in shard[3]]
    in_shards = next(m for m in members if m[b"id"] == node_id)
    line = next(line for line in query("CLUSTER", "NODES").splitlines() if line.startswith(node_id))
    redirect = query("EXISTS", key(first, ""))
    return (in_slots[:2] + in_slots[3], [in_shards.get(f) for f in (b"ip", b"port", b"tls-port", b"availability-zone")],
            line.split()[1].split(b"@")[0], redirect.split()[2] if isinstance(redirect, Error) else None)


def all_show(nodes, node, ip, ports, zone):
    """ports: the plain and the TLS port."""
    node_id = node.id().encode()
    for asked in nodes:
        for query, port in zip((asked.call, lambda *words, n=asked: by_tls(n, *words)), ports):
            address = b"%s:%d" % (ip, port)
            want = ([ip, port] + ([b"availability-zone", zone] if zone else []), [ip, *ports, zone], address,
                    None if asked is node else address)
            try:
                within(30, "announced", lambda q=query, w=want: shown(q, node_id) == w)
            except Failed:
                expect("%r about %r" % (asked, node), shown(query, node_id), want)


def announce(node, **values):
    words = [w for name, value in values.items() for w in (name.replace("_", "-"), value)]
    expect("CONFIG SET", node.call("CONFIG", "SET", *words), b"OK")


def announcements(nodes, primaries, replica):
    for node in primaries:
        host = node.host.encode()
        announce(node, cluster_announce_client_port=1111)
        all_show(nodes, node, host, (1111, tls_port(node)), None)
        announce(node, cluster_announce_client_tls_port=2222, cluster_announce_client_ipv4="10.77.0.99",
                 cluster_announce_client_ipv6="fd77::99", availability_zone="zone-a",
                 cluster_announce_human_nodename="alice")
        all_show(nodes, node, b"10.77.0.99", (1111, 2222), b"zone-a")
    # With the other nodes stopped, a restarted node has only its nodes.conf.
    ids = [node.id().encode() for node in primaries]
    expect("SAVECONFIG", replica.call("CLUSTER", "SAVECONFIG"), b"OK")
    replica.kill()
    others = [node for node in nodes if node is not replica]
    for node in others:
        node.pause()
    try:
        replica.start()
        for node_id in ids:
            expect("from nodes.conf", shown(replica.call, node_id)[1], [b"10.77.0.99", 1111, 2222, b"zone-a"])
        lines = replica.call("CLUSTER", "NODES").decode()
        expect("the plain port from nodes.conf", " %r@" % others[-1] in lines, True)
    finally:
        for node in others:
            node.resume()
    for node in primaries:
        announce(node, cluster_announce_client_port=0, cluster_announce_client_tls_port=0, availability_zone="",
                 cluster_announce_client_ipv4="", cluster_announce_client_ipv6="")
        all_show(nodes, node, node.host.encode(), (node.port, tls_port(node)), None)
    report("announced addresses, ports and zones reach plain and TLS clients")


def shut_down(data, primary, replica):
    within(30, "%r is in sync" % replica, lambda: b"state=online" in primary.call("INFO", "replication")
           and b"master_link_status:up" in replica.call("INFO", "replication"))
    try:
        reply = primary.call("SHUTDOWN", "NOSAVE", "FAILOVER")
        raise Failed("SHUTDOWN FAILOVER on %r: %r" % (primary, reply))
    except (OSError, Closed):
        pass
    within(30, "%r has taken over" % replica, lambda: replica.call("ROLE")[0] == b"master")
    expect("the keys of %r" % replica, data.is_on(replica, replica), True)
    report("SHUTDOWN FAILOVER on %r promotes %r" % (primary, replica))


def run(ours, our_replica, voter, valkey, valkey_replica):
    nodes = [ours, our_replica, voter, valkey, valkey_replica]
    shards = [(ours, valkey_replica), (valkey, our_replica)]
    for epoch, node in enumerate(nodes, 1):
        node.call("CLUSTER", "SET-CONFIG-EPOCH", epoch)
    ours.call("CLUSTER", "ADDSLOTSRANGE", 0, HALF - 1)
    valkey.call("CLUSTER", "ADDSLOTSRANGE", HALF, SLOTS - 3, SLOTS - 1, SLOTS - 1)
    voter.call("CLUSTER", "ADDSLOTS", SLOTS - 2)  # Valkey exits before the election, which then needs two other votes
    for i, node in enumerate(nodes):
        for other in nodes[i + 1:]:
            node.call("CLUSTER", "MEET", other.host, tls_port(other))
    all_ok(nodes, 30)
    commands_agree(ours, valkey)
    data = Data(nodes)
    data.fill(range(15))
    for primary, replica in shards:
        expect("REPLICATE", replica.call("CLUSTER", "REPLICATE", primary.id()), b"OK")
    data.verify(shards, "a full resync carries all databases")
    data.fill(range(15, 25))
    expect("DEBUG RELOAD", ours.call("DEBUG", "RELOAD"), b"OK")
    data.verify(shards, "so do the command stream and the RDB file")
    reshard(nodes, valkey, ours)
    reshard(nodes, ours, valkey)
    data.verify(shards, "valkey-cli moves the keys of all databases in both directions")
    for primary, slot in ((ours, 4), (valkey, HALF + 4)):
        expect("FLUSHSLOT", primary.call("CLUSTER", "FLUSHSLOT", slot), b"OK")
        data.drop(slot)
    valkey.call("CLUSTER", "SETSLOT", 5, "IMPORTING", ours.id())
    valkey.call("CLUSTER", "SETSLOT", 5, "NODE", valkey.id())
    agree_on(nodes, 5, valkey)
    data.drop(5)
    data.verify(shards, "a flushed or lost slot is emptied in all databases, and its neighbours stay")
    scans(data, ours, valkey)
    announcements(nodes, (ours, valkey), our_replica)
    data.verify(shards, "the restarted replica has all databases")
    expect("SHUTDOWN SAFE", ours.call("SHUTDOWN", "SAFE"), b"ERR Errors trying to SHUTDOWN. Check logs.")
    pid = ours.pid()
    shut_down(data, ours, valkey_replica)
    ours.await_exit(pid)
    ours.start()
    agree_on(nodes, 100, valkey_replica)
    shut_down(data, valkey, our_replica)


def main():
    with tempfile.TemporaryDirectory() as directory:
        valkeys = [Stock(port, directory, "--cluster-enabled", "yes", "--cluster-databases", "16",
                         "--cluster-node-timeout", "60000", "--cluster-ping-interval", "100",
                         "--cluster-allow-replica-migration", "no", "--repl-diskless-sync-delay", "0",
                         *tls.server(port + 100)) for port in (7001, 7002)]
        try:
            run(Ours(1), Ours(2), Ours(3), *valkeys)
        finally:
            end_stock(valkeys)


end_with(main)
