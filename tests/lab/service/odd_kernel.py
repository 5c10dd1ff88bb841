"""Runs a node whose system calls behave like those of unusual kernels, file systems and disks (odd_kernel.c)."""
import errno
import os
import shutil
import struct
import subprocess
import sys
import tempfile
import time

from tests.lib.cluster import Failed, end_with, expect, within
from tests.lib.resp import Client, Closed, Error

BINARY, SHIM = sys.argv[1:]
HOUR = 3600
PATIENCE_S = 60  # the files are on the disk, and an AOF rewrite needs several fsyncs


class Node:
    """Runs one node at a time in a directory. odd() sets the injected faults."""

    def __init__(self, directory):
        self.directory, self.process = directory, None
        self.socket = os.path.join(directory, "socket")
        self.log, self.page = os.path.join(directory, "node.log"), os.path.join(directory, "odd")
        self.odd()

    def odd(self, clock=0, slept=0, sync=0, read=0, directory=0, nfs=0):
        with open(self.page, "r+b" if os.path.exists(self.page) else "wb") as page:
            page.write(struct.pack("6i", clock, slept, sync, read, directory, nfs))

    def launch(self, *options):
        return subprocess.Popen(
            [BINARY, "--nic", "tap:odd", "--ip", "10.77.0.1/24", "--dir", self.directory, "--logfile", self.log,
             "--unixsocket", self.socket, "--packet-buffers", "8192", "--appendonly", "no", "--appendfsync", "everysec",
             "--aof-write-before-reply", "no", *options], stdout=subprocess.DEVNULL,
            env={**os.environ, "LD_PRELOAD": SHIM, "ODD_KERNEL": self.page,
                 "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"})

    def start(self, *options):
        """Starts the node and returns a client, or None if the node exited."""
        self.process = self.launch(*options)
        found = []

        def settled():
            if self.process.poll() is not None:
                return True
            try:
                found[:] = [Client(self.socket)]
                return found[0].call("PING") == b"PONG"
            except (OSError, Closed):  # not listening yet, or the killed node's socket remains
                return False
        within(60, "the node answers or ends", settled)
        return found[0] if self.process.poll() is None else None

    def end(self):
        self.process.terminate()
        expect("the node's exit code", self.process.wait(30), 0)

    def has_logged(self, text):
        with open(self.log, encoding="utf-8") as log:
            return text in log.read()


def clock(node):
    """The clock is set back by an hour: expiry and TTLs follow the new time."""
    client = node.start("--save", "")
    client.call("SET", "before", "1", "EX", "100")
    node.odd(clock=-HOUR)
    within(PATIENCE_S, "the event is logged", lambda: node.has_logged("clock was set back by "))
    client.call("SET", "after", "1", "EXAT", int(time.time()) - HOUR + 100)
    expect("a key that expires soon by the new time", client.call("GET", "after"), b"1")
    if not HOUR < client.call("TTL", "before") <= HOUR + 100:
        raise Failed("TTL of a key from before: %s" % client.call("TTL", "before"))
    expect("CLIENT PAUSE", client.call("CLIENT", "PAUSE", "100"), b"OK")
    expect("PING after the pause", client.call("PING"), b"PONG")
    node.end()


def idle(node):
    """An idle lcore also sleeps without epoll_pwait2, and does not wake up constantly."""
    client = node.start("--save", "")

    def sleeps():
        return int(client.call("INFO", "slotwire").split(b"lcore_sleeps:")[1].split()[0])
    before = sleeps()
    time.sleep(1)
    if not 0 < sleeps() - before < 1000:
        raise Failed("idle, it fell asleep %d times in a second" % (sleeps() - before))
    node.end()


def suspend(node):
    """The machine is suspended and its TSC stops: the node detects the gap and serves again."""
    client = node.start("--save", "", "--cluster-enabled", "yes")
    expect("CLUSTER ADDSLOTSRANGE", client.call("CLUSTER", "ADDSLOTSRANGE", "0", "16383"), b"OK")
    within(PATIENCE_S, "the cluster is up", lambda: client.call("SET", "k", "v") == b"OK")
    node.odd(slept=HOUR)
    within(PATIENCE_S, "the event is logged", lambda: node.has_logged("TSC has drifted from the system clock"))
    within(PATIENCE_S, "writes are taken again", lambda: client.call("SET", "k", "w") == b"OK")
    up = int(client.call("INFO", "server").split(b"uptime_in_seconds:")[1].split()[0])
    if not HOUR <= up < HOUR + 100:
        raise Failed("the node reports an uptime of %d s" % up)
    node.end()


def nfs_directory(node):
    """The node tolerates directories that cannot be synced, and locks that need a writable descriptor (NFS)."""
    node.odd(directory=errno.EINVAL, nfs=1)
    client = node.start("--appendonly", "yes", "--cluster-enabled", "yes")
    expect("SAVE", client.call("SAVE"), b"OK")
    expect("BGREWRITEAOF", client.call("BGREWRITEAOF"), b"Background append only file rewriting started")
    within(PATIENCE_S, "a new base", lambda: b"aof_rewrites:1\r\n" in client.call("INFO", "persistence"))
    if b"aof_last_bgrewrite_status:ok" not in client.call("INFO", "persistence"):
        raise Failed("the rewrite has failed")
    node.end()


def sync(node):
    """fdatasync fails: the node exits, and rewrites the AOF after the restart."""
    aof, mark = os.path.join(node.directory, "appendonlydir"), "appendonly.aof.unsynced"
    client = node.start("--appendonly", "yes")
    node.odd(sync=errno.EIO)
    client.send("SET", "k", "v")  # the node may exit before it has replied
    expect("the node's exit code", node.process.wait(PATIENCE_S), 1)
    if mark not in os.listdir(aof):
        raise Failed("no mark in %s" % os.listdir(aof))
    node.odd()
    client = node.start("--appendonly", "yes")
    expect("GET", client.call("GET", "k"), b"v")
    within(PATIENCE_S, "a new base", lambda: mark not in os.listdir(aof))
    expect("the cause is logged", node.has_logged("An AOF rewrite is scheduled"), True)
    client.call("SET", "k", "w")
    node.end()
    node.odd(read=errno.EIO)
    expect("a client of a node that cannot read its file", node.start("--appendonly", "yes"), None)
    expect("the cause is logged", node.has_logged("incr.aof: Input/output error"), True)


def moved(node):
    """After CONFIG SET dir and a rewrite, a cluster node restarts with its keys and its identity in either directory."""
    options = "--appendonly", "yes", "--appendfsync", "always", "--cluster-enabled", "yes", "--save", ""
    client, new = node.start(*options, "--enable-protected-configs", "yes"), os.path.join(node.directory, "new")
    os.mkdir(new)
    identity = client.call("CLUSTER", "MYID")
    client.call("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
    within(PATIENCE_S, "the cluster is up", lambda: client.call("INCR", "n") == 1)
    expect("CONFIG SET", client.call("CONFIG", "SET", "dir", new), b"OK")
    client.call("BGREWRITEAOF")
    within(PATIENCE_S, "the files move", lambda: node.has_logged("has moved to") and "nodes.conf" in os.listdir(new))
    copy = os.path.join(node.directory, "copy")
    shutil.copytree(os.path.join(node.directory, "appendonlydir"), os.path.join(copy, "appendonlydir"))
    for directory in new, node.directory:
        value = b"%d" % client.call("INCR", "n")
        node.process.kill()
        node.process.wait()
        client = node.start(*options, "--dir", directory)
        expect("the identity", client.call("CLUSTER", "MYID"), identity)
        within(PATIENCE_S, "the last write is there", lambda: client.call("GET", "n") == value)
    node.end()
    expect("a start from a copied reference", node.start(*options, "--dir", copy), None)
    expect("the cause is logged", node.has_logged("names another directory"), True)


def full(node):
    """Only fdatasync reports the full disk, and the unsynced data is lost: the node writes it again."""
    aof, mark = os.path.join(node.directory, "appendonlydir"), "appendonly.aof.unsynced"
    client = node.start("--appendonly", "yes")
    keys = ["before"]
    client.call("SET", "before", "1")
    time.sleep(1.5)
    for round_number, fault in enumerate((errno.ENOSPC, errno.EDQUOT)):
        node.odd(sync=fault)

        def refused():
            key = "%d:%d" % (round_number, len(keys))
            answer = client.call("SET", key, "1")
            if answer == b"OK":
                keys.append(key)
            return isinstance(answer, Error) and answer.startswith(b"MISCONF")
        within(PATIENCE_S, "writes are refused", refused)
        expect("a mark", mark in os.listdir(aof), True)
        expect("GET", client.call("GET", "before"), b"1")
        node.odd()
        within(PATIENCE_S, "writes are taken again", lambda: client.call("SET", "last", "1") == b"OK")
        expect("a mark", mark in os.listdir(aof), False)
    # A write that was accepted just before the refusals began is appended only now.
    within(PATIENCE_S, "the file has every write",
           lambda: b"aof_buffer_length:0\r\n" in client.call("INFO", "persistence"))
    node.process.kill()
    node.process.wait()
    client = node.start("--appendonly", "yes")
    expect("keys", client.call("EXISTS", *keys), len(keys))
    # With appendonly off, the node accepts writes although the disk is still full.
    node.odd(sync=errno.ENOSPC)
    within(PATIENCE_S, "writes are refused", lambda: isinstance(client.call("SET", "k", "1"), Error))
    expect("CONFIG SET", client.call("CONFIG", "SET", "appendonly", "no"), b"OK")
    within(PATIENCE_S, "writes are taken again", lambda: client.call("SET", "k", "2") == b"OK")
    expect("a mark", mark in os.listdir(aof), True)
    node.odd()
    expect("CONFIG SET", client.call("CONFIG", "SET", "appendonly", "yes"), b"OK")
    within(PATIENCE_S, "a new base", lambda: mark not in os.listdir(aof))
    node.end()


def killed(node):
    """The node restarts immediately after SIGKILL, while the kernel is still releasing the old process's resources."""
    options = ["--appendonly", "yes", "--cluster-enabled", "yes", "--enable-debug-command", "yes"]
    client = node.start(*options)
    expect("CLUSTER ADDSLOTSRANGE", client.call("CLUSTER", "ADDSLOTSRANGE", "0", "16383"), b"OK")
    for _ in range(5):
        old = node.process
        old.kill()
        client = node.start(*options)
        old.wait()
        if client is None:
            raise Failed("it did not start")
    node.end()


def second(node):
    """A second node with the same files exits without disturbing the first."""
    pidfile = os.path.join(node.directory, "pid")
    client = node.start("--pidfile", pidfile)
    expect("the second one's exit code", node.launch("--pidfile", pidfile).wait(30), 1)
    expect("the cause is logged", node.has_logged("another process is listening on it"), True)
    with open(pidfile, encoding="utf-8") as file:
        expect("the pid file", int(file.read()), node.process.pid)
    expect("PING", client.call("PING"), b"PONG")
    expect("PING", Client(node.socket).call("PING"), b"PONG")
    node.end()


def abandoned(node):
    """A signal during startup deletes the node's socket, but no file that has taken its place."""
    users, writers = os.path.join(node.directory, "users.acl"), []
    os.mkfifo(users)

    def held():
        """Lets the configuration's check read an empty file, and holds the read that follows the socket's creation."""
        writer = os.open(users, os.O_WRONLY | os.O_NONBLOCK)
        if os.path.exists(node.socket):
            writers.append(writer)
        else:
            os.close(writer)
        return bool(writers)
    for replaced in False, True:
        node.process = node.launch("--aclfile", users)
        within(PATIENCE_S, "the start waits for aclfile", held)
        if replaced:
            os.replace(node.page, node.socket)
        node.end()
        os.close(writers.pop())
        expect("a file at the socket's path", os.path.exists(node.socket), replaced)
    expect("the cause is logged", node.has_logged("while starting"), True)


def main():
    for scenario in (clock, idle, suspend, nfs_directory, sync, moved, full, killed, second, abandoned):
        with tempfile.TemporaryDirectory(prefix="slotwire-odd-") as place:
            node = Node(place)
            try:
                scenario(node)
            except BaseException:
                if os.path.exists(node.log):
                    with open(node.log, encoding="utf-8") as log:
                        print(log.read()[-3000:])
                raise
            finally:
                if node.process and node.process.poll() is None:
                    node.process.kill()
                    node.process.wait()
        print("%s: good" % scenario.__name__, flush=True)


if __name__ == "__main__":
    end_with(main)
