#!/usr/bin/env python3
"""A node without a directive about persistence keeps each acknowledged write, and never serves damaged or older data.

The arguments select cases by name. Those that cut the power need a simulated lab."""
import contextlib
import shutil
import time

from tests.lib.cluster import await_link, expect, ok, within
from tests.lib.resp import encode
from tests.lib.sites import NODES, await_reply, boot, run_cases
from tests.lib.standby import clusters
from tests.lib.stock import field
from tests.lib.sync import await_in_sync

NODE = NODES[0]
MAGIC = b"#SUM:"


def increment(node=NODE):
    return max(node.file("appendonlydir").glob("*.incr.aof"), key=lambda path: int(path.name.split(".")[2]))


def log(node=NODE):
    return node.file("slotwire.log").read_text(errors="replace")


def expect_refused(text, node=NODE):
    seen = len(log(node))
    node.refusal()
    expect("%r in %r" % (text, log(node)[seen:]), text in log(node)[seen:], True)


def flip(path, at, bit=3):
    data = bytearray(path.read_bytes())
    data[at] ^= 1 << bit
    path.write_bytes(data)


def rewrite(node=NODE):
    node.call("BGREWRITEAOF")
    within(30, "the rewrite ends", lambda: all(
        line in node.call("INFO", "persistence") for line in (b"aof_rewrite_in_progress:0", b"aof_rewrite_scheduled:0")))


def crash():
    boot(NODE)
    expect("the log's promise", "neither a crash nor a power cut loses an acknowledged write" in log(), True)
    for value in range(1, 4):
        expect("INCR", NODE.call("INCR", "n"), value)
        NODE.kill()
        NODE.start()


def power_cut():
    boot(NODE)
    for value in range(1, 20):
        expect("INCR", NODE.call("INCR", "n"), value)
        NODE.lab("power_cut")
        NODE.forget()
        NODE.start()


def cache():
    """An empty save turns the AOF off, but only at a start."""
    boot(NODE, 'save ""')
    expect("the AOF of a cache", NODE.file("appendonlydir").exists(), False)
    boot(NODE)
    ok(NODE, "CONFIG", "SET", "save", "")
    ok(NODE, "CONFIG", "REWRITE")
    ok(NODE, "SET", "a", 1)
    NODE.kill()
    NODE.start()
    expect("the key", NODE.call("GET", "a"), b"1")
    ok(NODE, "CONFIG", "SET", "appendonly", "no")
    ok(NODE, "CONFIG", "REWRITE")
    NODE.stop()
    NODE.start()
    expect("the keys of the cache", NODE.call("DBSIZE"), 0)


def write_three():
    boot(NODE)
    ok(NODE, "SET", "account", "balance=1000")
    NODE.pipeline([("MULTI",), ("SET", "b", 1), ("SET", "c", 1), ("EXEC",)])
    NODE.kill()
    return increment(), increment().read_bytes()


def changed_bits():
    """Only a header that has become another annotation leaves the file usable."""
    path, good = write_three()
    harmless = {at + i for at in range(len(good)) if good.startswith(MAGIC, at) for i in range(1, len(MAGIC))}
    for at in sorted(set(range(len(good))) - harmless):
        flip(path, at, at % 8)
        damaged = path.read_bytes()
        NODE.refusal()
        expect("the file after the refusal", path.read_bytes(), damaged)
        path.write_bytes(good)
    flip(path, good.index(b"1000"))
    expect_refused("wrong checksum between the offsets %d and" % good.rindex(MAGIC, 0, good.index(b"1000")))


def changed_length():
    boot(NODE)
    ok(NODE, "SET", "large", "x" * 10000)
    ok(NODE, "SET", "later", 1)
    NODE.stop()
    flip(increment(), increment().read_bytes().index(b"$10000") + 1)
    expect_refused("wrong checksum")


def torn_writes():
    """After any truncation the node starts, and continues the file so that the next start accepts it."""
    path, good = write_three()
    first_end = good.index(b"1000\r\n") + len(b"1000\r\n")
    for length in range(len(good)):
        path.write_bytes(good[:length] + bytes(length % 3 * 40))
        NODE.start()
        ok(NODE, "SET", "later", 1)
        NODE.kill()
        NODE.start()
        expect("the keys with %d bytes" % length, NODE.call("DBSIZE"), 1 + (length >= first_end))
        NODE.kill()


def edited_file():
    boot(NODE)
    ok(NODE, "SET", "a", 1)
    expect("DEL", NODE.call("DEL", "a"), 1)
    ok(NODE, "SET", "b", 1)
    NODE.kill()
    path = increment()
    path.write_bytes(path.read_bytes().replace(encode(("DEL", "a")), b""))
    expect_refused("insert #edited as its first line")
    path.write_bytes(b"#edited\r\n" + path.read_bytes())
    NODE.start()
    ok(NODE, "SET", "c", "checked")
    expect("the keys", NODE.call("DBSIZE"), 3)
    NODE.kill()
    flip(path, path.read_bytes().index(b"checked"))
    expect_refused("wrong checksum")


def repair(node, primary, pattern):
    """Damages the node's file. It must then get the value from the primary."""
    path = max(node.file("appendonlydir").glob(pattern), key=lambda path: path.stat().st_size)
    flip(path, path.read_bytes().index(b"1000"))
    damaged = path.read_bytes()
    expect_refused("The next start fetches the data", node)
    expect("the kept file", [kept.read_bytes() for kept in node.file("appendonlydir").glob("damaged-*/" + path.name)], [damaged])
    expect("the older RDB file", node.file("dump.rdb").exists(), False)
    node.start()
    await_link(node)
    await_reply(primary, b"balance=1000", "GET", "b")
    expect("the digest", node.call("DEBUG", "DIGEST"), primary.call("DEBUG", "DIGEST"))


def damaged_replica():
    for pattern in "*.incr.aof", "*.base.rdb":
        replica = NODES[1]
        boot(NODE, "repl-diskless-sync-delay 0")
        boot(replica, "replicaof %s %d" % (NODE.host, NODE.port), "rdbcompression no")
        await_link(replica)
        rewrite(replica)
        ok(NODE, "SET", "b", "balance=1000")
        await_reply(replica, b"balance", "GET", "b")
        if "base" in pattern:
            rewrite(replica)
        replica.stop()
        repair(replica, NODE, pattern)


def replica_without_data():
    """A replica does not deny keys that it has never received. Once it has them, it serves without its link."""
    replica = NODES[1]
    boot(NODE, "repl-diskless-sync-delay 0")
    ok(NODE, "SET", "key", "value")
    NODE.stop()
    boot(replica, "replicaof %s %d" % (NODE.host, NODE.port))
    for command in ("GET", "key"), ("EXISTS", "key"), ("SCAN", 0), ("EVAL", "return redis.call('GET', 'key')", 0):
        expect(repr(command), b"has not received its primary's data" in replica.call(*command), True)
    NODE.start()
    await_link(replica)
    await_reply(replica, b"aof_has_dataset:1", "INFO", "persistence")
    NODE.stop()
    replica.kill()
    replica.start()
    expect("the key", replica.call("GET", "key"), b"value")


def damaged_primary():
    cluster, = clusters((3, 1, "cluster-enabled yes", "cluster-node-timeout 2000", "repl-diskless-sync-delay 0"))
    primary, replica = cluster.nodes[0], cluster.nodes[3]
    await_in_sync(primary, 1)
    ok(primary, "SET", "b", "balance=1000")
    primary.kill()
    await_reply(replica, b"role:master", "INFO", "replication")
    repair(primary, replica, "*.incr.aof")
    await_in_sync(replica, 1)
    ok(replica, "SET", "b", "balance=2000")
    primary.kill()
    replica.kill()  # a primary that has not been replaced keeps its files, because the other copy may be damaged too
    flip(increment(replica), increment(replica).read_bytes().index(b"=2000"))
    expect_refused("The files were not changed", replica)


def forced_failover():
    """Only the former primary of a failover that can lose acknowledged writes saves a file."""
    cluster, = clusters((3, 1, "cluster-enabled yes", "cluster-node-timeout 2000", "repl-diskless-sync-delay 0"))
    primary, replica = cluster.nodes[0], cluster.nodes[3]
    for forced in False, True:
        await_in_sync(primary, 1)
        replica.pause()
        if forced:
            replica.kill()
            ok(primary, "SET", "b", "acknowledged")
        else:
            with contextlib.closing(primary.new_client()) as client:
                client.send("SET", "b", "unacknowledged")
                time.sleep(0.05)
        primary.kill()
        if forced:
            replica.start()
            within(30, "TAKEOVER", lambda replica=replica: replica.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK")
        else:
            replica.resume()
        await_reply(replica, b"role:master", "INFO", "replication")
        primary.start()
        await_in_sync(replica, 1)
        expect("a file", primary.file("discarded-1.rdb").exists(), forced)
        primary, replica = replica, primary


def idle_cluster():
    """It writes nothing to its disks, and keeps its links. A replica's own replica still gets its PINGs."""
    cluster, = clusters((3, 1, "cluster-enabled yes", "repl-diskless-sync-delay 0", "repl-ping-replica-period 1",
                         "repl-timeout 4"))
    primary, replica = cluster.nodes[0], cluster.nodes[3]

    def files():
        return {path: path.read_bytes() for node in cluster.nodes for path in [increment(node), node.file("nodes.conf")]}

    await_in_sync(primary, 1)
    for value in 1, 2:
        expect("INCR", primary.call("INCR", "b"), value)
        time.sleep(15)
        before = files()
        time.sleep(10)
        expect("changed files", [path for path, data in files().items() if data != before[path]], [])
    expect("resyncs", [field(primary, name) for name in ("sync_full", "sync_partial_ok")], ["1", "0"])
    offset = field(primary, "master_repl_offset")
    expect("the replica's offset", field(replica, "master_repl_offset"), offset)
    with contextlib.closing(replica.new_client()) as chained:
        chained.call("PSYNC", field(primary, "master_replid"), int(offset) + 1)
        within(5, "the stream has a PING", lambda: field(replica, "master_repl_offset") != offset)


def backup():
    """Returns an RDB file in which the key has the value 'backup'."""
    boot(NODE)
    ok(NODE, "SET", "key", "backup")
    ok(NODE, "SAVE")
    content = NODE.file("dump.rdb").read_bytes()
    ok(NODE, "SET", "key", "current")
    time.sleep(1.1)
    ok(NODE, "SAVE")
    return content


def placed_while_stopped():
    content = backup()
    NODE.stop()
    own = NODE.file("dump.rdb").read_bytes()
    time.sleep(0.1)
    NODE.file("dump.rdb").write_bytes(own)  # as after cp -r or chown -R
    NODE.start()
    NODE.stop()
    time.sleep(0.1)
    NODE.file("dump.rdb").write_bytes(content)
    expect_refused("rename it to dump.rdb.restore")
    NODE.file("dump.rdb").rename(NODE.file("dump.rdb.restore"))
    NODE.start()
    expect("the key", NODE.call("GET", "key"), b"backup")


def placed_while_running():
    content = backup()
    NODE.file("dump.rdb").write_bytes(content)
    NODE.stop()
    expect("the kept files", [path.read_bytes() for path in NODE.file("").glob("dump.rdb.foreign-*")], [content])
    NODE.start()
    expect("the key", NODE.call("GET", "key"), b"current")


def newer_aof():
    backup()
    time.sleep(0.1)
    ok(NODE, "SET", "key", "latest")
    NODE.kill()
    for directive in "appendonly no", 'save ""':
        before = NODE.file("slotwire.conf").read_text()
        NODE.append("slotwire.conf", directive)
        expect_refused("The append-only file has writes that dump.rdb lacks")
        NODE.file("slotwire.conf").write_text(before)
    NODE.start()
    time.sleep(0.1)
    NODE.stop()
    NODE.append("slotwire.conf", "appendonly no")
    NODE.start()
    expect("the key", NODE.call("GET", "key"), b"latest")


def shortened_aof():
    """The file ends at a checksum, or is empty, so only the RDB file of the shutdown shows the loss."""
    for is_emptied in False, True:
        boot(NODE)
        for value in range(1, 6):
            rewrite()
            expect("INCR", NODE.call("INCR", "n"), value)
        NODE.stop()
        data = increment().read_bytes()
        increment().write_bytes(b"" if is_emptied else data[:data.rindex(MAGIC, 0, data.upper().rindex(b"INCR"))])
        expect_refused("The append-only file has lost its end")
        NODE.file("dump.rdb").rename(NODE.file("dump.rdb.restore"))
        NODE.start()
        expect("the counter", NODE.call("GET", "n"), b"5")


def older_aof():
    """The AOF is left over from an earlier time, also from a release that recorded nothing about the RDB file."""
    for from_earlier_release in False, True:
        backup()
        ok(NODE, "CONFIG", "SET", "appendonly", "no")
        time.sleep(1.1)
        ok(NODE, "SET", "key", "latest")
        NODE.stop()
        if from_earlier_release:
            NODE.file("appendonlydir/appendonly.aof.covers").unlink()
        expect_refused("dump.rdb is newer than the append-only file")
        shutil.rmtree(NODE.file("appendonlydir"))
        NODE.start()
        expect("the key", NODE.call("GET", "key"), b"latest")


run_cases(crash, power_cut, cache, changed_bits, changed_length, torn_writes, edited_file, damaged_replica, replica_without_data,
          damaged_primary, forced_failover, idle_cluster, placed_while_stopped, placed_while_running, newer_aof,
          shortened_aof, older_aof)
