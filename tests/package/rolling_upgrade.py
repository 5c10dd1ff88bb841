#!/usr/bin/env python3
"""rolling_upgrade.py OLD NEW SHAPE: follows docs/operations/upgrading.md from one executable to the other and back,
while a client writes to every shard. After each step, every copy must have all acknowledged writes.

Runs inside a lab in cluster mode, whose nodes were started from OLD. They get the data of upgrade_data.py, and except in
the first shape an ACL file and a cluster secret. The shapes are:
  packaged three shards of two nodes with the file of OLD's package, which PACKAGED_FILE names. They take the upgrade steps
           of CHANGELOG.md, with the password REDISCLI_AUTH, and the client must get no error.
  shards   three shards of two nodes
  arbiter  one shard of two nodes, and an arbiter
  standby  one shard of two nodes, and a standby of that size
  sites    the same; while their versions differ, each site follows the other one and reconciles with it"""
import collections
import contextlib
import itertools
import os
import pathlib
import re
import shutil
import subprocess
import sys
import threading
import time

from tests.lib.cluster import SLOTS, Ours, all_ok, end_with, expect, ok, promote, slot_owners, key_slot, within
from tests.lib.resp import Client, Closed, Error
from tests.package import upgrade_data

KEYS = [b"{b}numbers", b"{c}numbers", b"{a}numbers"]  # one in each third of the slots
PATIENCE_S = 60
SECRET = "0123456789abcdef" * 2
PASSWORD = os.environ.get("REDISCLI_AUTH")


class Member(Ours):
    """With the user's name, the login also succeeds while the node has no password yet."""

    def new_client(self):
        client = super().new_client()
        if PASSWORD:
            ok(client, "AUTH", "default", PASSWORD)
        return client


def member_at(host):
    return Member(int(host.rpartition(".")[2]))


class Writer(threading.Thread):
    """Adds consecutive numbers to a set. It follows redirects, and repeats a write that was not acknowledged."""

    def __init__(self, key, hosts):
        super().__init__(daemon=True)
        self.key, self.hosts, self.acknowledged = key, hosts, 0
        self.errors, self.longest_write_s = collections.Counter(), 0.0

    def run(self):
        node, attempts, start = member_at(self.hosts[0]), itertools.count(1), time.monotonic()
        while True:
            try:
                reply = node.call("SADD", self.key, self.acknowledged)
            except (OSError, Closed):
                reply = Error(b"disconnected")
            if not isinstance(reply, Error):
                self.acknowledged += 1
                self.longest_write_s, start = max(self.longest_write_s, time.monotonic() - start), time.monotonic()
            elif reply.startswith(b"MOVED"):
                node.forget()
                node = member_at(reply.split()[2].decode().split(":")[0])
            else:
                self.errors[reply] += 1
                node.forget()
                node = member_at(self.hosts[next(attempts) % len(self.hosts)])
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


def info(node):
    return dict(line.split(":", 1) for line in node.call("INFO").decode().splitlines() if ":" in line)


def await_in_sync(replica, primary):
    """With the default mode, a shard becomes synchronous during the upgrade, and asynchronous on the way back."""
    within(PATIENCE_S, "%r is in sync" % replica, lambda: info(primary).get("sync_replication_enabled") != "1"
           or info(replica)["sync_replication_state"] == "in-sync")


def await_rewrite(node):
    idle = {"aof_rewrite_in_progress": "0", "aof_rewrite_scheduled": "0"}
    within(PATIENCE_S, "%r has rewritten its AOF" % node, lambda: idle.items() <= info(node).items())


def scrub(primary):
    """The versions of the primary and its replica differ, and must find their data equal."""
    def result():
        reply = primary.call("SCRUB", "STATUS")
        return reply[reply.index(b"result") + 1]

    ok(primary, "SCRUB", "START")
    within(PATIENCE_S, "the scrub of %r ends" % primary, lambda: result() != b"running")
    expect("the scrub of %r" % primary, result(), b"clean")


def cluster_tool(binary, *words):
    return subprocess.run([binary, "cluster", *map(str, words)], stdin=subprocess.DEVNULL, check=False).returncode == 0


def shard_of(key, nodes):
    primary = slot_owners(nodes[0], nodes)[key_slot(key)]
    within(PATIENCE_S, "%r has a replica" % primary, lambda: any(replicates(n, primary) for n in nodes))
    return primary, next(n for n in nodes if replicates(n, primary))


def write_secret(node, *lines):
    node.file("secret").touch(0o600)
    node.file("secret").write_text("".join(line + "\n" for line in lines))


def check_config(binary, node):
    return subprocess.run([binary, "--test-config", node.file("slotwire.conf")], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, check=False)


def expect_valid_config(binary, node):
    done = check_config(binary, node)
    expect("--test-config for %r, which prints %r" % (node, done.stdout), done.returncode, 0)


def enable_features(node):
    node.stop()
    node.append("users.acl", "user default on nopass ~* &* +@all", "user reader on >password %R~* +@read -keys")
    node.append("slotwire.conf", "aclfile %s" % node.file("users.acl"), "cluster-databases 2", "list-compress-depth 1",
                "repl-backlog-size 16mb")
    write_secret(node, SECRET)
    node.append("slotwire.conf", "cluster-secret-file %s" % node.file("secret"))
    node.start()


def verify_user(node):
    with contextlib.closing(Client(node.host)) as client:
        ok(client, "AUTH", "reader", "password")
        expect("the type of DBSIZE for the user", type(client.call("DBSIZE")), int)
        expect("KEYS for the user", client.call("KEYS", "*")[:6], b"NOPERM")


class Deployment:
    """The nodes, and the data that they must have."""

    def __init__(self, old, shape):
        self.old, self.shape, self.steps = old, shape, 0
        self.nodes = [Member(1 + i) for i in range({"arbiter": 3, "standby": 4, "sites": 4}.get(shape, 6))]
        self.sites = [self.nodes[:2], self.nodes[2:]] if len(self.nodes) == 4 else [self.nodes]  # the active one first
        self.synchronous = b"yes" in self.nodes[0].call("CONFIG", "GET", "sync-replication")
        self.saved_files, self.data = {}, {}
        self.create()
        keys = KEYS if len(self.nodes) == 6 else KEYS[:1]
        expect("shards with a writer", len({shard_of(key, self.sites[0])[0] for key in keys}), len(keys))
        self.writers = [Writer(key, [node.host for node in self.sites[0]]) for key in keys]
        for writer in self.writers:
            writer.start()
            writer.await_progress()
            primary = shard_of(writer.key, self.sites[0])[0]
            upgrade_data.fill(primary, writer.key)
            self.data[writer.key] = upgrade_data.read(primary, writer.key)

    def create(self):
        for node in self.nodes:
            enable_features(node)
        for site in self.sites:
            expect("create", cluster_tool(self.old, "create", *site, "--yes", "--force"), True)
            all_ok(site, PATIENCE_S)
        for site in self.sites[1:]:
            expect("follow", cluster_tool(self.old, "follow", site[0], "--source", self.nodes[0], "--yes"), True)

    def prepare(self, _new):
        for node in self.nodes:
            ok(node, "ACL", "SAVE")
        self.save_files("slotwire.conf", "users.acl")

    def save_files(self, *names):
        for node in self.nodes:
            ok(node, "CONFIG", "REWRITE")
            self.saved_files[node] = {name: node.file(name).read_bytes() for name in names}

    def verify_access(self, node):
        verify_user(node)

    def restart(self, node, binary, empty=False):
        if binary == self.old:
            for name, content in self.saved_files[node].items():
                node.file(name).write_bytes(content)
            await_rewrite(node)
        expect_valid_config(binary, node)
        node.stop()
        if empty:
            shutil.rmtree(node.file("appendonlydir"))
            node.file("dump.rdb").unlink(missing_ok=True)
        node.lab("start", SLOTWIRE_BINARY=binary)
        expect("the executable of %r" % node, os.readlink("/proc/%d/exe" % node.pid()), os.path.realpath(binary))

    def verify(self, writer):
        wanted = {b"%d" % number for number in range(writer.acknowledged)}
        copies = [node for site in self.sites for node in shard_of(writer.key, site)]
        expect("lost writes on %r" % copies[0], wanted - set(copies[0].call("SMEMBERS", writer.key)), set())
        # A copy with a later write of the same slot also has the changes to the other keys.
        later = writer.acknowledged + 1
        for node in copies:
            node.call("READONLY")
            within(PATIENCE_S, "%r has caught up" % node, lambda n=node: n.call("SISMEMBER", writer.key, later) == 1)
            expect("lost writes on %r" % node, wanted - set(node.call("SMEMBERS", writer.key)), set())
            self.verify_access(node)
            for what, reply in upgrade_data.read(node, writer.key).items():
                expect("%r on %r" % (what, node), reply, self.data[writer.key][what])

    def settle(self, writer, replica, primary, site):
        await_replica(replica, primary, site)
        if self.synchronous:
            within(PATIENCE_S, "%r is in sync" % replica, lambda: info(replica)["sync_replication_state"] == "in-sync")
        await_in_sync(replica, primary)
        writer.await_progress()
        self.verify(writer)
        self.steps += 1
        source = shard_of(writer.key, self.sites[0])[0]
        upgrade_data.change(source, writer.key, self.steps)
        self.data[writer.key] = upgrade_data.read(source, writer.key)
        self.verify(writer)

    def change_shard(self, writer, site, binary):
        primary, replica = shard_of(writer.key, site)
        # One replica starts empty, so that the versions also exchange a full resync by slot.
        self.restart(replica, binary, empty=self.shape == "shards" and writer is self.writers[0])
        self.settle(writer, replica, primary, site)
        scrub(primary)
        promote(replica)
        self.settle(writer, primary, replica, site)
        scrub(replica)
        # The other version also has to load a base with the data.
        within(PATIENCE_S, "a rewrite starts", lambda: not isinstance(primary.call("BGREWRITEAOF"), Error))
        await_rewrite(primary)
        self.restart(primary, binary)
        self.settle(writer, primary, replica, site)

    def switch_over(self, tool):
        expect("switchover", cluster_tool(tool, "switchover", self.sites[1][0], "--yes"), True)
        self.sites.reverse()
        for writer in self.writers:
            writer.hosts = [node.host for node in self.sites[0]]
            writer.await_progress()
            self.verify(writer)

    def restart_history(self, writer):
        """The active primary restarts with all its data but a new replication ID, so the standby must reconcile."""
        primary, replica = shard_of(writer.key, self.sites[0])
        binary, follower = os.readlink("/proc/%d/exe" % primary.pid()), shard_of(writer.key, self.sites[1])[0]
        reconciled = int(info(follower)["site_reconciled_slots"])
        await_rewrite(primary)
        primary.stop()
        primary.file("appendonlydir/appendonly.aof.resume").unlink()
        primary.lab("start", SLOTWIRE_BINARY=binary)
        within(PATIENCE_S, "the standby reconciles", lambda: int(info(follower)["site_reconciled_slots"]) >= reconciled + SLOTS)
        self.settle(writer, replica, primary, self.sites[0])

    def mix_sites(self, binary):
        """Ends with the same roles. Each version's tool does one of the switchovers."""
        for tool in binary, os.readlink("/proc/%d/exe" % self.sites[0][0].pid()):
            self.restart_history(self.writers[0])
            self.switch_over(tool)

    def change_to(self, binary):
        for site in self.sites[::-1]:
            if self.shape == "sites" and site is self.sites[0]:
                self.mix_sites(binary)
            for writer in self.writers:
                self.change_shard(writer, site, binary)
        if self.shape == "arbiter":
            self.restart(self.nodes[2], binary)
            all_ok(self.nodes, PATIENCE_S)
        command = "site-status" if len(self.sites) > 1 else "check"
        within(PATIENCE_S, "%s succeeds" % command, lambda: cluster_tool(binary, command, self.sites[-1][0]))
        for writer in self.writers:
            self.verify(writer)


def install_packaged_file(node):
    """Changes only what a machine of its own would have, and what the cluster and the test's data need."""
    node.stop()
    lab_lines = re.findall(r"^(?:nic|ip|pidfile) .*", node.file("slotwire.conf").read_text(), re.M)
    text = pathlib.Path(os.environ["PACKAGED_FILE"]).read_text()
    node.file("slotwire.conf").write_text(re.sub("@data@|@log@", str(node.file("")), text))
    node.append("slotwire.conf", *lab_lines, "bind 127.0.0.%d" % node.number, "cluster-enabled yes", "cluster-databases 2")
    node.start()


class PackagedDeployment(Deployment):
    """Starts without a password and without a cluster secret, which the package's file of 0.6.0 allows."""

    def create(self):
        for node in self.nodes:
            install_packaged_file(node)
        without_password = {name: value for name, value in os.environ.items() if name != "REDISCLI_AUTH"}
        subprocess.run(["redis-cli", "--cluster", "create", *map(str, self.nodes), "--cluster-replicas", "1", "--cluster-yes"],
                       env=without_password, stdout=subprocess.DEVNULL, check=True)
        all_ok(self.nodes, PATIENCE_S)

    def verify_access(self, node):
        with contextlib.closing(Client(node.host)) as client:
            expect("PING without the password on %r" % node, client.call("PING")[:6], b"NOAUTH")
        expect("%r requires the secret" % node, info(node)["cluster_secret_required"], "1")

    def set_everywhere(self, name, value):
        for node in self.nodes:
            ok(node, "CONFIG", "SET", name, value)

    def switch_secret_on(self):
        epochs = [node.info()["cluster_current_epoch"] for node in self.nodes]
        for lines in ("none", SECRET), (SECRET, "none"), (SECRET,):
            for node in self.nodes:
                write_secret(node, *lines)
                ok(node, "CONFIG", "SET", "cluster-secret-file", str(node.file("secret")))
            for writer in self.writers:
                writer.await_progress()
        for node in self.nodes:
            within(PATIENCE_S, "%r has its bus links" % node, lambda n=node: b"disconnected" not in n.call("CLUSTER", "NODES"))
        expect("the epochs, which a failover raises", [node.info()["cluster_current_epoch"] for node in self.nodes], epochs)

    def prepare(self, new):
        """Takes the changelog's steps, and then those of "Before you start"."""
        for node in self.nodes:
            done = check_config(new, node)
            expect("--test-config without a secret, which prints %r" % done.stdout,
                   (done.returncode, "cluster-secret-file" in done.stdout), (1, True))
        self.set_everywhere("masterauth", PASSWORD)
        self.set_everywhere("requirepass", PASSWORD)
        self.switch_secret_on()
        self.save_files("slotwire.conf")
        for node in self.nodes:
            ok(node, "SAVE")  # the backup, which leaves an RDB file beside the AOF
            subprocess.run(["chmod", "-R", "go=", node.file("")], check=True)
            text, changes = re.subn("^appendfsync everysec$", "appendfsync always", node.file("slotwire.conf").read_text(),
                                    flags=re.M)
            expect("the lines with everysec", changes, 1)
            node.file("slotwire.conf").write_text(text)
            expect_valid_config(new, node)

    def change_to(self, binary):
        super().change_to(binary)
        is_upgrade = binary != self.old
        for writer in self.writers:
            primary, replica = shard_of(writer.key, self.nodes)
            within(PATIENCE_S, "the shard of %r has changed its mode" % primary,
                   lambda n=primary: (info(n).get("sync_replication_enabled") == "1") == is_upgrade)
            self.settle(writer, replica, primary, self.nodes)
            expect("the errors of the client of %r" % writer.key, dict(writer.errors), {})
        for node in self.nodes:
            expect("appendfsync on %r" % node, node.call("CONFIG", "GET", "appendfsync")[1], b"always" if is_upgrade else b"everysec")


def main():
    old, new, shape = sys.argv[1:]
    deployment = (PackagedDeployment if shape == "packaged" else Deployment)(old, shape)
    deployment.prepare(new)
    for name, binary in ("upgrade", new), ("rollback", old):
        deployment.change_to(binary)
        writers = deployment.writers
        print("%s: %d acknowledged writes, none lost, %d errors, the longest took %.2f s" % (
            name, sum(w.acknowledged for w in writers), sum(w.errors.total() for w in writers),
            max(w.longest_write_s for w in writers)), flush=True)


end_with(main)
