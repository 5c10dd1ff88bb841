#!/usr/bin/env python3
"""Four ways to lose data in a cluster: a Redis replica of a primary that has several databases, resharding with
redis-cli, which moves only database 0, closing a slot that has stray keys, and an AOF that contains Valkey's order to fail over.

The node timeout is longer than the test, so only a requested failover can promote a replica."""
import glob
import os
import subprocess
import tempfile

from tests.lib.cluster import SLOTS, Ours, Stock, all_ok, check_clean, end_stock, end_with, expect, slot_tags, tool, within
from tests.lib.cluster_cli import run
from tests.lib.stock import info

TAGS = slot_tags()


def set_in(node, database, slot, value):
    replies = node.pipeline([("SELECT", database), ("SET", TAGS[slot], value), ("SELECT", 0)])
    expect("SET in database %d" % database, replies, [b"OK"] * 3)


def is_synced(replica):
    return info(replica).get("master_link_status") == "up"


def redis_replica(primary, redis):
    refusal = b"cluster-databases is above 1"
    set_in(primary, 0, 100, "zero")
    expect("REPLICATE", redis.call("CLUSTER", "REPLICATE", primary.id()), b"OK")
    within(30, "the primary has answered", lambda: is_synced(redis) or refusal in primary.lab("log"))
    set_in(primary, 1, 100, "one")
    primary.call("WAIT", info(primary)["connected_slaves"], 30000)
    redis.call("READONLY")
    expect("the key in Redis's database 0", redis.call("GET", TAGS[100]), None)
    expect("the logged reason", refusal in primary.lab("log"), True)
    backup = os.path.join(redis.directory, "backup.rdb")
    subprocess.run(["redis-cli", "-h", primary.host, "--rdb", backup], capture_output=True, timeout=60, check=True)
    with open(backup, "rb") as file:
        expect("a backup still has the other database", b"\x03one" in file.read(), True)


def reshard(source, target):
    set_in(source, 0, 0, "moved")
    set_in(source, 0, 1, "moved")
    set_in(source, 1, 1, "kept")
    set_in(source, 15, 1, "kept")
    check_clean(source)
    source.forget()  # the next connection has sent no SELECT
    code, output = tool("reshard", source, "--cluster-from", source.id(), "--cluster-to", target.id(), "--cluster-slots", 2,
                        "--cluster-yes")
    expect("the tool fails with the cause: " + output[-300:], (code, "keys outside database 0" in output), (1, True))
    expect("the slot that has only database 0", target.call("GET", TAGS[0]), b"moved")
    expect("the other slot's keys", [source.pipeline([("SELECT", database), ("GET", TAGS[1])])[1] for database in (1, 15, 0)],
           [b"kept", b"kept", b"moved"])
    expect("a client that has sent SELECT", source.call("CLUSTER", "GETKEYSINSLOT", 1, 10), [TAGS[1]])
    for node in source, target:
        expect("STABLE", node.call("CLUSTER", "SETSLOT", 1, "STABLE"), b"OK")
    check_clean(source)


def stray_keys(owner, importer, directory):
    """Runs the commands that diagnose prints for them in a real shell."""
    slots = 300, 301, 302, 400
    for slot in slots:
        set_in(owner, 0, slot, "current")
        expect("IMPORTING", importer.call("CLUSTER", "SETSLOT", slot, "IMPORTING", owner.id()), b"OK")
        expect("SET", importer.pipeline([("ASKING",), ("SET", TAGS[slot], "stray-%d" % slot)]), [b"OK"] * 2)
    output = run("diagnose", owner, shows=["%r is importing the slots 300-302,400-400" % importer])
    with open(os.path.join(directory, "password"), "w") as file:
        file.write("any\n")
    run("diagnose", owner, "--user", "default", "--pass-file", file.name, shows=["Add your options for TLS and authentication"])
    script = "\n".join(line for line in output.splitlines() if line.startswith("    "))
    set_user = "ACL", "SETUSER", "default"
    expect("ACL SETUSER", importer.call(*set_user, "-cluster|flushslot"), b"OK")
    expect("the script fails", subprocess.run(["sh", "-ec", script], cwd=directory, timeout=60, check=False).returncode > 0, True)
    expect("ACL SETUSER", importer.call(*set_user, "+@all"), b"OK")
    expect("the slots stay open", importer.call("CLUSTER", "NODES").count(b"-<-"), len(slots))
    subprocess.run(["sh", "-ec", script], cwd=directory, timeout=60, check=True)
    check_clean(owner)
    path, = glob.glob(os.path.join(directory, "BACKUP-*.rdb"))
    with open(path, "rb") as file:
        saved = file.read()
    for slot in slots:
        expect("stray keys in slot %d" % slot, importer.call("CLUSTER", "COUNTKEYSINSLOT", slot), 0)
        expect("the file has its key", b"stray-%d" % slot in saved, True)
        expect("the owner's key", owner.call("GET", TAGS[slot]), b"current")


def replayed_order(primary, replica):
    expect("REPLICATE", replica.call("CLUSTER", "REPLICATE", primary.id()), b"OK")
    within(30, "the replica is in sync", lambda: is_synced(replica))
    set_in(primary, 0, 200, "old")
    expect("WAITAOF", primary.call("WAITAOF", 0, 1, 30000)[1], 1)
    words = [b"CLUSTER", b"FAILOVER", b"FORCE", b"REPLICAID", replica.id().encode()]
    replica.stop()
    files = glob.glob(os.path.join(replica.lab("dir").decode().strip(), "appendonlydir", "*.incr.aof"))
    with open(max(files, key=os.path.getmtime), "ab") as file:
        file.write(b"*5\r\n" + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words))
    set_in(primary, 0, 200, "new")
    primary.kill()
    replica.start()
    within(30, "the replica has loaded its AOF", lambda: info(replica, "persistence")["loading"] == "0")
    expect("the replica has keys", replica.call("DBSIZE") > 0, True)
    for _ in range(3):  # each takes an iteration of the control loop, which would act on the order
        replica.call("CLUSTER", "SAVECONFIG")
    expect("the replica obeys its AOF", b"as its successor" in replica.lab("log"), False)
    expect("the replica's role", replica.call("ROLE")[0], b"slave")
    primary.start()


def main():
    with tempfile.TemporaryDirectory() as directory:
        redis = Stock(7001, directory, "--cluster-enabled", "yes", "--cluster-node-timeout", "60000",
                      "--cluster-ping-interval", "100")
        try:
            primary, other, replica = Ours(1), Ours(2), Ours(3)
            nodes = [primary, other, replica, redis]
            for epoch, node in enumerate(nodes, 1):
                node.call("CLUSTER", "SET-CONFIG-EPOCH", epoch)
            primary.call("CLUSTER", "ADDSLOTSRANGE", 0, 9999)
            other.call("CLUSTER", "ADDSLOTSRANGE", 10000, SLOTS - 1)
            for i, node in enumerate(nodes):
                for peer in nodes[i + 1:]:
                    node.call("CLUSTER", "MEET", peer.host, peer.port)
            all_ok(nodes, 30)
            reshard(primary, other)
            stray_keys(primary, other, directory)
            redis_replica(primary, redis)
            replayed_order(primary, replica)
        finally:
            end_stock([redis])


end_with(main)
