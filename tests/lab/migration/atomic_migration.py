#!/usr/bin/env python3
"""atomic_migration.py PROGRAM [SEED]: two Redis 8 or Valkey 9 primaries migrate slots atomically. Node 1 is a replica of
the source, and nodes 2 and 3 are replicas of the target. Each primary also has a twin: a replica that runs PROGRAM."""
import contextlib
import random
import sys

from tests.lib.cluster import STOCK_IP, Ours, await_link, end_with, expect, key_slot, within
from tests.lib.contents import caught_up, contents, expect_equal, pairs
from tests.lib.documented_writes import DocumentedWrites
from tests.lib.resp import Client
from tests.lib.seed import default_seed
from tests.lib.stock import Stock, info, stored_keys

# Hash tags. The source starts with all slots except that of OWN.
MOVED, CANCELLED, ABORTED, KEPT, OWN = ("{m1}", "{m2}"), ("{c}",), ("{a}",), "{k}", "{o}"
OPTIONS = ("--cluster-enabled", "yes", "--cluster-node-timeout", "60000", "--repl-diskless-sync-delay", "0", "--hz", "100",
           "--cluster-allow-replica-migration", "no")


def slot_of(tag):
    return key_slot(tag.encode())


def ranges_of(tags):
    """Returns a range around the slot of each tag."""
    return [bound for slot in sorted(map(slot_of, tags)) for bound in (slot - 1, slot + 1)]


class Redis:
    def __init__(self, source, target, source_twin):
        self.source, self.target, self.source_twin = source, target, source_twin

    def start(self, tags):
        """Starts a migration that stops before its handoff."""
        expect("the fail point", self.source.call("DEBUG", "ASM-FAILPOINT", "migrate-main-channel", "handoff-prep"), b"OK")
        expect("the length of the task's ID", len(self.target.call("CLUSTER", "MIGRATION", "IMPORT", *ranges_of(tags))), 40)
        within(30, "the snapshot has arrived",
               lambda: pairs(self.target.call("CLUSTER", "MIGRATION", "STATUS", "ALL")[0])[b"state"] == b"wait-stream-eof")

    def resume(self):
        self.source.call("DEBUG", "ASM-FAILPOINT", "", "")

    def cancel(self):
        expect("cancelled migrations", self.target.call("CLUSTER", "MIGRATION", "CANCEL", "ALL"), 1)
        within(30, "the source has stopped",
               lambda: pairs(self.source.call("CLUSTER", "MIGRATION", "STATUS", "ALL")[0])[b"state"] in (b"failed", b"canceled"))


class Valkey(Redis):
    def start(self, tags):
        self.source.call("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 1)
        expect("MIGRATESLOTS", self.source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *ranges_of(tags), "NODE", node_id(self.target)), b"OK")
        within(30, "the snapshot has arrived",
               lambda: pairs(self.source.call("CLUSTER", "GETSLOTMIGRATIONS")[0])[b"state"] == b"waiting-to-pause")

    def resume(self):
        self.source.call("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 0)

    def cancel(self):
        expect("CANCELSLOTMIGRATIONS", self.source.call("CLUSTER", "CANCELSLOTMIGRATIONS"), b"OK")


def node_id(client):
    return client.call("CLUSTER", "MYID")


def visible_keys(client):
    return len(contents(client)) - 1


def serves(client, tag):
    return isinstance(client.call("EXISTS", tag), int)


def follow(replica, primary):
    within(30, "CLUSTER REPLICATE", lambda: replica.call("CLUSTER", "REPLICATE", node_id(primary)) == b"OK")
    replica.call("READONLY")


def form(source, target, others):
    own = slot_of(OWN)
    source.pipeline([["CLUSTER", "SET-CONFIG-EPOCH", 1], ["CLUSTER", "ADDSLOTSRANGE", 0, own - 1, own + 1, 16383]])
    target.pipeline([["CLUSTER", "SET-CONFIG-EPOCH", 2], ["CLUSTER", "ADDSLOTS", own]])
    members = [source, target] + others
    for number, client in enumerate(members):
        for other in members[:number]:
            client.call("CLUSTER", "MEET", *other.sock.getpeername())
    for client in members:
        within(30, "the cluster is up", lambda c=client: b"cluster_state:ok" in c.call("CLUSTER", "INFO"))


def fill(source, tags, rng):
    """Redis sends values of more than 512 elements as commands, and smaller ones with RESTORE."""
    for tag in tags:
        elements = range(600)
        source.pipeline([["RPUSH", tag + "long list", *elements], ["SADD", tag + "large set", *elements],
                         ["HSET", tag + "large hash", *range(1200)], ["HEXPIRE", tag + "large hash", 10**5, "FIELDS", 2, 0, 8],
                         ["HSET", tag + "small hash", "a", 1], ["HEXPIRE", tag + "small hash", 10**5, "FIELDS", 1, "a"],
                         *(["XADD", tag + "long stream", "*", "f", i] for i in elements),
                         ["XGROUP", "CREATE", tag + "long stream", "g", 0],
                         ["XREADGROUP", "GROUP", "g", "c", "COUNT", 5, "STREAMS", tag + "long stream", ">"]])
        emptied = tag + "emptied stream"  # its consumer has only a deleted entry
        source.pipeline([["XADD", emptied, "1-1", "f", 1], ["XGROUP", "CREATE", emptied, "g", 0],
                         ["XREADGROUP", "GROUP", "g", "c", "STREAMS", emptied, ">"], ["XDEL", emptied, "1-1"]])
    # A flush cancels the migration. SORT with a pattern is not allowed in a cluster.
    without = ("flushall", "flushdb", "BY", "GET")
    writes = DocumentedWrites(source, rng, without, tags)
    for _ in range(6):
        writes.run(60)


def keys_of(client, tags):
    return {key: value for key, value in contents(client).items() if key[1][:1] == b"{" and key[1].decode().startswith(tags)}


def expect_hidden(target, replica, tags):
    within(30, "the imported keys are on the replica", lambda: caught_up(target, replica) and stored_keys(replica) > visible_keys(target))
    expect_equal("during the import", target, replica)
    slot = slot_of(tags[0])
    expect("DBSIZE, SCAN and the slot's keys",
           replica.pipeline([["DBSIZE"], ["SCAN", 0, "COUNT", 10**6, "MATCH", tags[0] + "*"], ["CLUSTER", "COUNTKEYSINSLOT", slot],
                             ["CLUSTER", "GETKEYSINSLOT", slot, 10]]), [target.call("DBSIZE"), [b"0", []], 0, []])


def expect_settled(what, primary, replica, twin=None):
    expect_equal(what, primary, replica, twin)
    within(30, what + ": no hidden keys are left", lambda: stored_keys(replica) == visible_keys(primary))


def drops_restored_pending_ids(server):
    """Before 9.1.5, Valkey drops the pending ID of a deleted entry when it imports a stream. It still forwards the command
    that restores the ID, which later versions and the node apply."""
    version = info(server, "server").get("valkey_version")
    return version is not None and tuple(map(int, version.split("."))) < (9, 1, 5)


def acknowledge_deleted_entries(server, tags):
    for (database, key), (kind, _, value) in keys_of(server, tags).items():
        if kind == b"stream":
            (entries, *_), groups = value
            stored = {entry[0] for entry in entries}
            acks = [["XACK", key, name, entry] for name, _, pending, _ in groups for entry, *_ in pending if entry not in stored]
            server.pipeline([["SELECT", database[2:]], *acks, ["SELECT", 0]])


def completed(migration, nodes, twin, rng):
    """Node 3 does its full resync during the import."""
    source, target = migration.source, migration.target
    fill(source, MOVED, rng)
    if isinstance(migration, Valkey):
        source.pipeline([["SELECT", 2], ["SET", MOVED[0] + "in database 2", 1], ["SELECT", 0]])
    migration.start(MOVED)
    follow(nodes[2], target)
    if isinstance(migration, Valkey):  # Valkey 9.1.0 omits the SELECT before a first change in database 0
        source.pipeline([["SELECT", 2], ["INCR", MOVED[0] + "in database 2"], ["SELECT", 0]])
    if drops_restored_pending_ids(target):
        acknowledge_deleted_entries(source, MOVED)
    # These writes are not random, because the target aborts the migration if one fails there.
    for i in range(100):
        tag = rng.choice(MOVED)
        source.pipeline([["SET", "%snew %d" % (tag, i), i, "EX", 10**5], ["DEL", "%snew %d" % (tag, rng.randrange(100))],
                         ["HSETEX", tag + "small hash", "EX", 10**5, "FIELDS", 1, i, i], ["LSET", tag + "long list", i, "new"]])
    for replica in nodes[1:]:
        expect_hidden(target, replica, MOVED)
    migration.resume()
    within(30, "the target serves the slots", lambda: serves(target, MOVED[0]) and not serves(source, MOVED[0]))
    within(30, "the source has deleted the keys", lambda: not keys_of(source, MOVED))
    expect_settled("the source's replica", source, nodes[0], migration.source_twin)
    for replica in nodes[1:]:
        expect_settled("the target's replica", target, replica, twin)
        within(30, "the replica serves the slots", lambda r=replica: serves(r, MOVED[0]))
        expect("the length of a moved list", replica.call("LLEN", MOVED[0] + "long list"), 600)


def cancelled(migration, nodes, twin, rng):
    fill(migration.source, CANCELLED, rng)
    migration.start(CANCELLED)
    expect_hidden(migration.target, nodes[1], CANCELLED)
    migration.cancel()
    for replica in nodes[1:]:
        expect_settled("after the cancellation", migration.target, replica, twin)
    expect("the length of a list that stays", nodes[0].call("LLEN", CANCELLED[0] + "long list"), 600)


def digests(node):
    found = {node.call("DEBUG", "DIGEST")}
    for name in info(node, "keyspace"):
        node.call("SELECT", name[2:])
        keys = node.call("KEYS", "*")
        found.update(zip([name] * len(keys), keys, node.call("DEBUG", "DIGEST-VALUE", *keys)))
    return found


def restarted(node):
    """No primary answers, so the node keeps what it loads from its AOF, which has the commands of the migrations."""
    within(30, "the AOF is complete", lambda: info(node, "persistence")["aof_has_dataset"] == "1")
    before = digests(node)
    node.stop()
    node.start()
    within(30, "the AOF is loaded", lambda: info(node, "persistence")["loading"] == "0")
    expect("keys that differ after the restart", digests(node) ^ before, set())


def promoted(migration, server, nodes, twin, rng):
    """Node 3 replaces the target during an import. Its replicas delete the imported keys too, and stop hiding the slot."""
    fill(migration.source, ABORTED, rng)
    migration.start(ABORTED)
    for replica in nodes[1:]:
        expect_hidden(migration.target, replica, ABORTED)
    within(30, "the twin has caught up", lambda: caught_up(migration.target, twin))
    before, heir = contents(nodes[2]), nodes[2]
    for replica in (nodes[1], twin):
        within(60, "the other replicas know node 3's role",
               lambda r=replica: any(node_id(heir) in line for line in r.call("CLUSTER", "REPLICAS", node_id(migration.target))))
    server.end()
    expect("CLUSTER FAILOVER", heir.call("CLUSTER", "FAILOVER", "TAKEOVER"), b"OK")
    within(30, "the imported keys are gone", lambda: stored_keys(heir) == len(before) - 1)
    expect("the data after the promotion", contents(heir), before)
    expect_settled("after the promotion", heir, nodes[1])
    slot = slot_of(ABORTED[0])
    expect("SETSLOT", heir.call("CLUSTER", "SETSLOT", slot, "IMPORTING", node_id(migration.source)), b"OK")

    def shows_a_new_key(replica):
        """The key is written repeatedly, because the deletion of the slot's keys may still be running."""
        heir.pipeline([["ASKING"], ["SET", ABORTED[0], 1, "NX"]])
        return replica.call("CLUSTER", "GETKEYSINSLOT", slot, 10) == [ABORTED[0].encode()]

    within(30, "the twin follows", lambda: caught_up(heir, twin))
    expect("failed commands on the twin", info(twin, "stats")["unexpected_error_replies"], "0")
    # A Redis replica never shows a slot that its primary does not serve.
    for replica in [nodes[1]] + [twin] * isinstance(migration, Valkey):
        within(30, "the replica shows a key of the slot", lambda r=replica: shows_a_new_key(r))


def main():
    program, seed = sys.argv[1], int(sys.argv[2]) if len(sys.argv) > 2 else default_seed()
    print("seed %d" % seed, flush=True)
    rng, nodes = random.Random(seed), [Client("10.77.0.%d" % number) for number in (1, 2, 3)]
    options = OPTIONS + ("--cluster-databases", "6") * program.startswith("valkey")
    with contextlib.ExitStack() as stack:
        servers = [stack.enter_context(Stock(STOCK_IP, 7500 + i, *options, program=program)) for i in range(4)]
        source, target, twin, source_twin = (server.client for server in servers)
        form(source, target, [twin, source_twin] + nodes)
        source.call("SET", KEPT, 1)
        target.call("SET", OWN, 1)
        for replica, primary in ((nodes[0], source), (nodes[1], target), (twin, target), (source_twin, source)):
            follow(replica, primary)
            expect_equal("the first full resync", primary, replica)
        migration = (Valkey if program.startswith("valkey") else Redis)(source, target, source_twin)
        completed(migration, nodes, twin, rng)
        cancelled(migration, nodes, twin, rng)
        for node in nodes:
            state = info(node, "everything")
            expect("alarms and failed commands", (state["replication_alarms"], state["primary_commands_refused"]), ("0", "0"))
        expect("full resyncs", [info(primary, "stats")["sync_full"] for primary in (source, target)], ["2", "3"])
        promoted(migration, servers[1], nodes, twin, rng)
    heir = Ours(3)
    heir.pause()  # a full resync would replace node 2's data during the comparison
    for number in (1, 2):
        restarted(Ours(number))
    heir.resume()
    await_link(Ours(2))


if __name__ == "__main__":
    end_with(main)
