#!/usr/bin/env python3
"""Restarts in a shard with synchronous replication: which ones keep a node in the in-sync set, and what happens when
none is left. The shard has two nodes, whose files never say sync-replication yes. Two more primaries are witnesses."""
import os
import pathlib
import shutil
import signal
import subprocess
import time

from tests.lib.cluster import Failed, Ours, all_ok, end_with, expect, ok, within
from tests.lib.cluster_cli import run
from tests.lib.resp import Closed, Error
from tests.lib.scrape import get
from tests.lib.stock import info_fields
from tests.nodesim.lab.nodes import nodes as simulated

LAB = pathlib.Path(os.environ["LAB_DIR"])
NODES = [Ours(number) for number in range(1, 5)]
SHARD = [NODES[0], NODES[3]]
WITNESS = NODES[1]
KEY = "{b}counter"  # in a slot of the first node
PATIENCE_S = 90


def refused(node, word, *command):
    reply = node.call(*command)
    if not isinstance(reply, Error) or word not in repr(reply):
        raise Failed("%r: %r: %r is not an error with %r" % (node, command, reply, word))


def status(node):
    reply = node.call("CLUSTER", "SYNC", "STATUS")
    return {name.decode(): value for name, value in zip(reply[::2], reply[1::2])}


def await_state(node, state):
    within(PATIENCE_S, "%r is %s" % (node, state), lambda: status(node)["state"] == state.encode())


def await_info(node, line):
    within(PATIENCE_S, "%r has %s" % (node, line), lambda: line.encode() in node.call("INFO", "replication").split())


def await_ready(node, code, body):
    within(PATIENCE_S, "/readyz of %r: %s" % (node, body), lambda: get(node.host, "/readyz") == (code, body + "\n"))


def await_directive(node, value):
    within(PATIENCE_S, "%r has sync-replication %s" % (node, value),
           lambda: node.call("CONFIG", "GET", "sync-replication")[1] == value.encode())


def await_shard():
    """Returns the primary and the replica, once both are in the set."""
    roles = {}

    def is_complete():
        roles.clear()
        roles.update({status(node)["state"]: node for node in SHARD})
        return roles.keys() == {b"serving", b"in-sync"} and roles[b"serving"].info().get("cluster_state") == "ok"

    within(PATIENCE_S, "both nodes are in the set", is_complete)
    return roles[b"serving"], roles[b"in-sync"]


def answer(node, *command):
    """Repeats the command while the node rejects it without running it."""
    replies = []
    within(PATIENCE_S, "%r answers %r" % (node, command),
           lambda: replies.append(node.call(*command)) or not isinstance(replies[-1], Error))
    return replies[-1]


def write(primary):
    value = b"%d" % time.monotonic_ns()
    expect("SET", answer(primary, "SET", KEY, value), b"OK")
    return value


def shut_down(node, *options):
    pid = node.pid()
    try:
        node.call("SHUTDOWN", *options)
    except (Closed, OSError):
        pass
    node.await_exit(pid)


def freeze(*nodes):
    """Stops the processes together, so that none reacts to the absence of another."""
    for pid in [node.pid() for node in nodes]:
        os.kill(pid, signal.SIGSTOP)


def crash_both():
    freeze(*SHARD)
    for node in SHARD:
        node.kill()


def configure_file(node, directive, value):
    node.append("slotwire.conf", "%s %s" % (directive, value))


def configure(node, directive, value):
    ok(node, "CONFIG", "SET", directive, value)
    configure_file(node, directive, value)


def switch_on():
    primary, replica = SHARD
    refused(primary, "at least 3 primaries", "CONFIG", "SET", "sync-replication", "yes")
    run("create", *NODES[:3], "--replicas", 0, "--force", "--yes")
    for node in NODES[:3]:
        ok(replica, "CLUSTER", "MEET", node.host, node.port)
    all_ok(NODES, PATIENCE_S)
    ok(replica, "CLUSTER", "REPLICATE", primary.id())
    ok(primary, "CONFIG", "SET", "maxmemory", "1gb", "maxmemory-policy", "allkeys-lru")
    refused(primary, "noeviction", "CONFIG", "SET", "sync-replication", "yes")
    ok(primary, "CONFIG", "SET", "maxmemory", 0, "sync-replication", "yes")
    primary, replica = await_shard()
    expect("the members", sorted(status(primary)["members"]), sorted(node.id().encode() for node in SHARD))
    await_directive(replica, "yes")
    refused(primary, "noeviction", "CONFIG", "SET", "maxmemory", "1gb")
    refused(replica, "still on", "CONFIG", "SET", "sync-replication", "no", "replica-read-only", "no")
    refused(primary, "sync-replication", "DEBUG", "RELOAD", "NOSAVE")
    refused(primary, "sync-replication", "DEBUG", "LOADAOF")
    refused(replica, "sync-replication", "DEBUG", "RELOAD")
    refused(primary, "", "CLUSTER", "SYNC", "ACCEPT-LOSS")


def orderly_shutdown():
    """The replica leaves the set, so the primary is its last member."""
    primary, replica = await_shard()
    value, incarnation = write(primary), status(primary)["incarnation"]
    shut_down(replica, "SAVE")
    await_state(primary, "few-replicas")
    within(PATIENCE_S, "the witness has the smaller set", lambda: has_members(WITNESS, 1))
    refused(WITNESS, "last member", "CLUSTER", "FORGET", primary.id())
    shut_down(primary, "SAVE")
    primary.start()
    await_state(primary, "few-replicas")
    expect("the incarnation", status(primary)["incarnation"], incarnation)
    expect("the value after the restart", answer(primary, "GET", KEY), value)
    replica.start()


def replicas_joined(node):
    return info_fields(node.call("INFO", "everything"))["sync_replicas_joined"]


def shutdown_with_failover():
    """The former primary must not join its successor's set, whose writes would wait for it after its exit."""
    primary, replica = await_shard()
    value, joined = write(primary), replicas_joined(replica)
    shut_down(primary, "SAVE", "FAILOVER")
    await_state(replica, "few-replicas")
    expect("the replicas that have joined", replicas_joined(replica), joined)
    expect("the value on the successor", answer(replica, "GET", KEY), value)
    primary.start()


def failed_shutdown():
    """A replica that cannot save keeps running, and joins the set again."""
    _, replica = await_shard()
    file = data_dir(replica) / "dump.rdb"
    file.unlink(missing_ok=True)
    file.mkdir()
    refused(replica, "Errors trying to SHUTDOWN", "SHUTDOWN", "SAVE")
    file.rmdir()
    await_shard()


def has_members(node, count):
    text = (LAB / ("node-%d/nodes.conf" % node.number)).read_text()
    return [line.split(":")[7].count("/") for line in text.splitlines() if "sync-register" in line and ":on:" in line] == [count]


def primary_loses_writes(damage):
    """The replica is stopped meanwhile, so the primary is back before a failover."""
    primary, replica = await_shard()
    value = write(primary)
    sha = answer(primary, "SCRIPT", "LOAD", b"return '%s'" % value)
    expect("SCRIPT FLUSH on the replica", replica.call("SCRIPT", "FLUSH"), b"OK")
    freeze(primary, replica)
    primary.kill()
    damage(primary)
    primary.start()
    await_state(primary, "not-member")
    refused(primary, "CLUSTERDOWN", "GET", KEY)
    replica.resume()
    expect("the roles", await_shard(), (replica, primary))
    expect("the value on the successor", answer(replica, "GET", KEY), value)
    expect("the script on the successor, and after a full resync",
           [node.call("EVALSHA", sha, 0) for node in (replica, primary)], [value, value])
    expect("the inherited mode", replica.call("CONFIG", "GET", "sync-replication")[1], b"yes")


def crash_with_older_file():
    """The primary loads the file of its last shutdown again, which no longer proves anything."""
    primary_loses_writes(lambda node: None)


def crash_without_data():
    primary_loses_writes(lambda node: (LAB / ("node-%d/dump.rdb" % node.number)).unlink())


def restart_with_eviction():
    """The file does not have the mode, so the node starts. It cannot be a member, and must not block the shard."""
    primary, replica = await_shard()
    value = write(primary)
    for directive, setting in ("maxmemory", "1gb"), ("maxmemory-policy", "allkeys-lru"):
        configure_file(primary, directive, setting)
    freeze(primary, replica)
    primary.kill()
    primary.start()
    await_state(primary, "not-member")
    replica.resume()
    await_state(replica, "few-replicas")
    await_state(primary, "out-of-sync")
    expect("the reason", b"noeviction" in status(primary)["reason"], True)
    expect("the value on the successor", answer(replica, "GET", KEY), value)
    configure(primary, "maxmemory", 0)


def half_applied_transaction():
    """A key of the wrong type makes the second command fail on the replica only."""
    primary, replica = await_shard()
    incarnation = status(replica)["incarnation"]
    ok(replica, "DEBUG", "POPULATE", 1, "{b}planted")
    try:
        primary.call("EVAL", "redis.call('SET', KEYS[1], 1) redis.call('LPUSH', KEYS[2], 1)", 2, KEY, "{b}planted:0")
    except (Closed, OSError):
        pass  # the set has fallen below its minimum
    within(PATIENCE_S, "the replica has another incarnation",
           lambda: status(replica)["incarnation"] not in (incarnation, b"0"))
    await_state(primary, "few-replicas")
    ok(replica, "CLUSTER", "REPLICATE", primary.id())
    await_shard()
    expect("the digest", replica.call("DEBUG", "DIGEST"), primary.call("DEBUG", "DIGEST"))


def set_timeout(nodes, timeout_ms):
    for node in nodes:
        ok(node, "CONFIG", "SET", "cluster-node-timeout", timeout_ms)


def crash_with_aof():
    """The replica alone restarts the shard from its AOF."""
    for node in SHARD:
        configure(node, "appendfsync", "always")
        configure(node, "appendonly", "yes")
    for node in SHARD:
        await_info(node, "sync_replication_survives_crash:1")
    primary, replica = await_shard()
    value = write(primary)
    sha = answer(primary, "SCRIPT", "LOAD", b"return '%s'" % value)
    crash_both()
    replica.start()
    running = [node for node in NODES if node is not primary]
    timeout_ms = WITNESS.call("CONFIG", "GET", "cluster-node-timeout")[1]
    set_timeout(running, 1000)
    await_state(replica, "few-replicas")
    # A stall may have flagged another primary FAIL. That lasts two node timeouts, so it must end under the short one.
    within(PATIENCE_S, "the cluster is up", lambda: all(node.info().get("cluster_state") == "ok" for node in running))
    set_timeout(running, timeout_ms)
    expect("the value from the AOF", answer(replica, "GET", KEY), value)
    expect("the script from the AOF", answer(replica, "EVALSHA", sha, 0), value)
    primary.start()


def data_dir(node):
    return LAB / ("node-%d" % node.number)


def await_durable_shard():
    roles = await_shard()
    for node in SHARD:
        await_info(node, "sync_replication_survives_crash:1")
    return roles


def older_aof():
    """The primary starts first, with an older copy of its AOF beside the unchanged file that vouches for it."""
    primary, replica = await_durable_shard()
    backup = LAB / "backup"
    shutil.copytree(data_dir(primary) / "appendonlydir", backup, ignore=shutil.ignore_patterns("*.incarnation"))
    value = write(primary)
    crash_both()
    shutil.copytree(backup, data_dir(primary) / "appendonlydir", dirs_exist_ok=True)
    primary.start()
    await_state(primary, "not-member")
    expect("the primary is a member", status(primary)["member"], 0)
    replica.start()
    expect("the roles", await_shard(), (replica, primary))
    expect("the value of the intact replica", answer(replica, "GET", KEY), value)


def renamed_aof():
    """The proof follows the AOF into a renamed directory, and back to the configured one."""
    def rewrite(node):
        assert "started" in str(node.call("BGREWRITEAOF"))

    def switch_off_and_on(node):
        ok(node, "CONFIG", "SET", "appendonly", "no")
        time.sleep(1)  # otherwise the files stay open
        ok(node, "CONFIG", "SET", "appendonly", "yes")

    roles = await_durable_shard()
    for node, bring_back in zip(roles, (rewrite, switch_off_and_on)):
        home, renamed = data_dir(node) / "appendonlydir", data_dir(node) / "renamed"
        simulated[node.number].rename_directory("/appendonlydir", "/renamed")
        within(PATIENCE_S, "the node notices the new name", home.with_suffix(".renamed-to").exists)
        bring_back(node)
        within(PATIENCE_S, "the proof is beside the AOF", lambda: any(home.glob("*.incarnation")))
        expect("the proofs in the renamed directory", list(renamed.glob("*.incarnation")), [])
    value = write(roles[0])
    crash_both()
    for node in SHARD:
        node.start()
    expect("the value from the AOF", answer(await_shard()[0], "GET", KEY), value)


def changed_owner():
    primary, _ = await_durable_shard()
    value = write(primary)
    crash_both()
    for node in SHARD:
        subprocess.run(["chown", "-R", str(os.getuid()), data_dir(node)], check=True)
        node.start()
    expect("the value after chown", answer(await_shard()[0], "GET", KEY), value)


def accept_loss():
    """With everysec a crash may lose writes, so the shard stops although both nodes have an AOF."""
    primary, replica = await_shard()
    value = write(primary)
    for node in SHARD:
        ok(node, "CONFIG", "SET", "appendfsync", "everysec")
    crash_both()
    for node in SHARD:
        node.start()
    await_state(primary, "not-member")
    await_info(primary, "sync_replication_stopped:1")
    await_ready(primary, 503, "cluster: the shard has stopped; see CLUSTER SYNC STATUS")
    await_state(replica, "out-of-sync")
    refused(primary, "CLUSTERDOWN", "GET", KEY)
    refused(replica, "in-sync", "CLUSTER", "FAILOVER", "TAKEOVER")
    ok(primary, "CLUSTER", "SYNC", "ACCEPT-LOSS")
    expect("the roles", await_shard(), (primary, replica))
    expect("the value that the AOF had", answer(primary, "GET", KEY), value)
    await_ready(primary, 200, "ok")


def switch_off():
    primary, replica = await_shard()
    ok(replica, "CONFIG", "SET", "sync-replication", "no")
    for node in SHARD:
        expect("the inherited mode", node.call("CONFIG", "GET", "sync-replication")[1], b"yes")
    ok(primary, "CONFIG", "SET", "sync-replication", "no")
    for node in SHARD:
        await_state(node, "off")
        await_directive(node, "no")
    replica.pause()
    write(primary)
    replica.resume()


def main():
    for step in (switch_on, orderly_shutdown, crash_with_older_file, crash_without_data, shutdown_with_failover,
                 failed_shutdown, restart_with_eviction, half_applied_transaction, crash_with_aof, older_aof,
                 renamed_aof, changed_owner, accept_loss, switch_off):
        start = time.monotonic()
        step()
        print("%4.1f s %s" % (time.monotonic() - start, step.__name__), flush=True)


end_with(main)
