#!/usr/bin/env python3
"""A restart from the AOF needs only a partial resync, unless the files may not match the recorded offset."""
import os
import shutil
import sys
import time

from tests.lib.cluster import end_with, expect, within
from tests.lib.cluster_cli import await_run
from tests.lib.server_pair import SERVERS, SYNCHRONOUS, await_roles, create, restart_with
from tests.lib.shard_writer import ShardWriter
from tests.lib.stock import field


def aof_dir(node):
    return node.file("appendonlydir")


def resume_file(node):
    return aof_dir(node) / "appendonly.aof.resume"


def last_file(node):
    return max(aof_dir(node).glob("*.incr.aof"), key=lambda path: int(path.name.split(".")[2]))


def await_equal():
    within(30, "the copies are equal", lambda: len({node.call("DEBUG", "DIGEST") for node in SERVERS}) == 1)


def write(primary):
    """Only the first of these transactions puts a SELECT into the replication stream."""
    primary.pipeline([("SELECT", 5), ("MULTI",), ("INCR", "counter"), ("RPUSH", "list", "element"), ("EXEC",)])


def edit(node, path_of, change):
    node.stop()
    path = path_of(node)
    status = path.stat()
    path.write_bytes(change(path.read_bytes()))
    os.utime(path, ns=(status.st_atime_ns, status.st_mtime_ns))
    node.start()


# ---- partial resyncs ----

def replica_restarts(primary, replica):
    for _ in range(2):
        replica.stop()
        write(primary)
        replica.start()
        await_equal()


def replica_restarts_after_rewrite(primary, replica):
    replica.call("BGREWRITEAOF")
    time.sleep(1)
    replica_restarts(primary, replica)


def primary_restarts_twice(primary, replica):
    replica.stop()
    for _ in range(2):
        restart_with(primary)
    replica.start()


def ttls_pass_on_replica(primary, replica):
    """The replica must load the expired keys and fields, from the base and from the commands."""
    for name in "base", "incremental":
        primary.pipeline([("SET", name, 1, "EX", 5), ("HSET", "hash", name, 1), ("HEXPIRE", "hash", 5, "FIELDS", 1, name)])
        await_equal()
        if name == "base":
            replica.call("BGREWRITEAOF")
            time.sleep(1)
    replica.stop()
    for name in "base", "incremental":
        expect("PERSIST", primary.pipeline([("PERSIST", name), ("HPERSIST", "hash", "FIELDS", 1, name)]), [1, [1]])
    time.sleep(6)
    replica.start()


def ttl_passes_on_primary(primary, replica):
    primary.call("SET", "brief", 1, "EX", 2)
    primary.stop()
    time.sleep(3)
    primary.start()
    within(30, "the replica has deleted the key", lambda: ",expires=0," in field(replica, "db5"))


def former_primary(primary, replica):
    primary.stop()
    restart_with(replica, "replicaof no one")
    write(replica)
    restart_with(primary, "replicaof %s 6379" % replica.host)


def half_transaction(primary, replica):
    edit(replica, last_file, lambda data: data[:data.upper().rindex(b"*1\r\n$4\r\nEXEC")])


def crash_after_restart(primary, replica):
    """The resume point is still there, as after a run of a version that does not know it."""
    replica.stop()
    point = resume_file(replica).read_bytes()
    replica.start()
    write(primary)
    await_equal()
    time.sleep(1)
    replica.kill()
    resume_file(replica).write_bytes(point)
    replica.start()


# ---- full resyncs ----

def edited_value(primary, replica):
    edit(replica, last_file, lambda data: b"#edited\r\n" + data.replace(b"element", b"changed"))


def truncated_primary(primary, replica):
    edit(primary, last_file, lambda data: data[:data.upper().rindex(b"*1\r\n$5\r\nMULTI")])
    within(30, "the replica refuses the older copy", lambda: field(replica, "replication_alarms") == "1")
    primary.call("CONFIG", "RESETSTAT")
    replica.call("REPLICAOF", primary.host, primary.port)


def shorter_manifest(primary, replica):
    edit(replica, lambda node: aof_dir(node) / "appendonly.aof.manifest", lambda data: data.splitlines(True)[0])


def edited_resume_point(primary, replica):
    edit(replica, resume_file, lambda data: data.replace(b" 5 ", b" 4 "))


def torn_resume_point(primary, replica):
    edit(replica, resume_file, lambda data: data[:40])


def restored_backup(primary, replica):
    replica.call("SAVE")
    write(primary)
    await_equal()
    replica.stop()
    shutil.move(replica.file("dump.rdb"), replica.file("dump.rdb.restore"))
    replica.start()


def writable_replica(primary, replica):
    replica.pipeline([("CONFIG", "SET", "replica-read-only", "no"), ("SET", "local", 1),
                      ("CONFIG", "SET", "replica-read-only", "yes"), ("BGREWRITEAOF",)])
    time.sleep(1)
    restart_with(replica)


def unlogged_keys(primary, replica):
    replica.pipeline([("DEBUG", "POPULATE", 1), ("BGREWRITEAOF",)])
    time.sleep(1)
    restart_with(replica)


def unlogged_script(primary, replica):
    primary.pipeline([("EVAL", "redis.set_repl(redis.REPL_NONE) redis.call('SET', 'local', 1)", 0), ("BGREWRITEAOF",)])
    time.sleep(1)
    restart_with(primary)


def incomplete_aof(primary, replica):
    replica.call("CONFIG", "SET", "appendonly", "no")
    time.sleep(1)
    write(primary)
    await_equal()
    restart_with(replica)


PARTIAL = [replica_restarts, replica_restarts_after_rewrite, primary_restarts_twice, ttls_pass_on_replica,
           ttl_passes_on_primary, former_primary, half_transaction, crash_after_restart]
FULL = [edited_value, truncated_primary, shorter_manifest, edited_resume_point, torn_resume_point,
        restored_backup, writable_replica, unlogged_keys, unlogged_script, incomplete_aof]


def standalone():
    restart_with(SERVERS[0], "appendonly yes", "repl-ping-replica-period 50")
    restart_with(SERVERS[1], "appendonly yes", "repl-ping-replica-period 50", "replicaof %s 6379" % SERVERS[0].host)
    for step in PARTIAL + FULL:
        print(step.__name__, flush=True)
        primary, replica = await_roles()
        write(primary)
        await_equal()
        primary.call("CONFIG", "RESETSTAT")
        step(primary, replica)
        primary, _ = await_roles()
        write(primary)
        await_equal()
        expect("full resyncs", int(field(primary, "sync_full")), int(step in FULL))


def rolling_restart(*directives):
    create("shutdown-on-sigterm failover", *directives)
    primary, replica = await_roles()
    primary.call("CONFIG", "RESETSTAT")
    writer = ShardWriter([(node.host, node.port) for node in SERVERS], b"tag", pause=0.02)
    writer.start()
    for node in replica, primary, replica:
        await_run("check", *SERVERS)
        node.stop()
        before = len(writer.acked)
        within(4, "writes continue", lambda: len(writer.acked) > before + 20)
        node.start()
        expect("the replica", await_roles()[1], node)
        expect("full resyncs", [field(server, "sync_full") for server in SERVERS], ["0", "0"])
    writer.finish()
    expect("lost writes", writer.lost(primary), [])
    await_equal()


end_with({"standalone": standalone, "site": lambda: rolling_restart(*SYNCHRONOUS), "site_async": rolling_restart}[sys.argv[1]])
