"""A node whose system calls answer as other kernels, file systems and disks do (odd_kernel.c)."""
import errno
import os
import struct
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from cluster import Failed, expect, within  # noqa: E402
from resp import Client, Closed, Error  # noqa: E402

BINARY, SHIM = sys.argv[1:]
HOUR = 3600


class Node:
    """One at a time in its folder; odd() says what is odd from now on."""

    def __init__(self, folder):
        self.folder, self.process = folder, None
        self.socket = os.path.join(folder, "socket")
        self.log, self.page = os.path.join(folder, "node.log"), os.path.join(folder, "odd")
        self.odd()

    def odd(self, clock=0, slept=0, sync=0, read=0, folder=0, nfs=0):
        with open(self.page, "r+b" if os.path.exists(self.page) else "wb") as page:
            page.write(struct.pack("6i", clock, slept, sync, read, folder, nfs))

    def launch(self, *options):
        return subprocess.Popen(
            [BINARY, "--nic", "tap:odd", "--ip", "10.77.0.1/24", "--dir", self.folder, "--logfile", self.log,
             "--unixsocket", self.socket, "--packet-buffers", "8192", *options], stdout=subprocess.DEVNULL,
            env={**os.environ, "LD_PRELOAD": SHIM, "ODD_KERNEL": self.page,
                 "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"})

    def start(self, *options):
        """Its first client; None: it has ended."""
        self.process = self.launch(*options)
        found = []

        def settled():
            if self.process.poll() is not None:
                return True
            try:
                found[:] = [Client(self.socket)]
                return found[0].call("PING") == b"PONG"
            except (OSError, Closed):  # nobody is there yet, or a killed one still is
                return False
        within(60, "the node answers or ends", settled)
        return found[0] if self.process.poll() is None else None

    def end(self):
        self.process.terminate()
        code = self.process.wait(30)
        if "ASAN_OPTIONS" not in os.environ:  # it has an opinion of what EAL leaves behind
            expect("the node's exit code", code, 0)

    def says(self, text):
        with open(self.log, encoding="utf-8") as log:
            return text in log.read()


def clock(node):
    """Set back by an hour: keys, and their times to live, go by the new time."""
    client = node.start("--save", "")
    client.call("SET", "before", "1", "EX", "100")
    node.odd(clock=-HOUR)
    within(10, "the log says so", lambda: node.says("clock was set back by "))
    client.call("SET", "after", "1", "EXAT", int(time.time()) - HOUR + 100)
    expect("a key that expires soon by the new time", client.call("GET", "after"), b"1")
    if not HOUR < client.call("TTL", "before") <= HOUR + 100:
        raise Failed("TTL of a key from before: %s" % client.call("TTL", "before"))
    expect("CLIENT PAUSE", client.call("CLIENT", "PAUSE", "100"), b"OK")
    expect("PING behind it", client.call("PING"), b"PONG")
    node.end()


def idle(node):
    """Without epoll_pwait2 an idle lcore sleeps, too, and not just for moments."""
    client = node.start("--save", "")

    def sleeps():
        return int(client.call("INFO", "slotwire").split(b"lcore_sleeps:")[1].split()[0])
    before = sleeps()
    time.sleep(1)
    if not 0 < sleeps() - before < 1000:
        raise Failed("idle, it fell asleep %d times in a second" % (sleeps() - before))
    node.end()


def suspend(node):
    """The machine was away, and its TSC stood still: the node sees how long, and serves again."""
    client = node.start("--save", "", "--cluster-enabled", "yes")
    expect("CLUSTER ADDSLOTSRANGE", client.call("CLUSTER", "ADDSLOTSRANGE", "0", "16383"), b"OK")
    within(10, "the cluster is up", lambda: client.call("SET", "k", "v") == b"OK")
    node.odd(slept=HOUR)
    within(10, "the log says so", lambda: node.says("TSC has drifted from the system clock"))
    within(10, "writes are taken again", lambda: client.call("SET", "k", "w") == b"OK")
    up = int(client.call("INFO", "server").split(b"uptime_in_seconds:")[1].split()[0])
    if not HOUR <= up < HOUR + 100:
        raise Failed("the node says that it is up for %d s" % up)
    node.end()


def folder(node):
    """Folders cannot be synced, and locks want a descriptor for writing: all the same to a node."""
    node.odd(folder=errno.EINVAL, nfs=1)
    client = node.start("--appendonly", "yes", "--cluster-enabled", "yes")
    expect("SAVE", client.call("SAVE"), b"OK")
    expect("BGREWRITEAOF", client.call("BGREWRITEAOF"), b"Background append only file rewriting started")
    within(10, "a new base", lambda: b"aof_rewrites:1\r\n" in client.call("INFO", "persistence"))
    if b"aof_last_bgrewrite_status:ok" not in client.call("INFO", "persistence"):
        raise Failed("the rewrite has failed")
    node.end()


def sync(node):
    """A sync fails: the node ends, and the next one writes the file anew."""
    aof, mark = os.path.join(node.folder, "appendonlydir"), "appendonly.aof.unsynced"
    client = node.start("--appendonly", "yes")
    node.odd(sync=errno.EIO)
    client.call("SET", "k", "v")
    expect("the node's exit code", node.process.wait(10), 1)
    if mark not in os.listdir(aof):
        raise Failed("no mark in %s" % os.listdir(aof))
    node.odd()
    client = node.start("--appendonly", "yes")
    expect("GET", client.call("GET", "k"), b"v")
    within(10, "a new base", lambda: mark not in os.listdir(aof))
    expect("the log says why", node.says("An AOF rewrite is scheduled"), True)
    client.call("SET", "k", "w")
    node.end()
    node.odd(read=errno.EIO)
    expect("a client of a node that cannot read its file", node.start("--appendonly", "yes"), None)
    expect("the log says why", node.says("incr.aof: Input/output error"), True)


def full(node):
    """That the disk is full shows in a sync alone, and what it has not taken is lost: it is written again."""
    aof, mark = os.path.join(node.folder, "appendonlydir"), "appendonly.aof.unsynced"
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
        within(10, "writes are refused", refused)
        expect("a mark", mark in os.listdir(aof), True)
        expect("GET", client.call("GET", "before"), b"1")
        node.odd()
        within(10, "writes are taken again", lambda: client.call("SET", "last", "1") == b"OK")
        expect("a mark", mark in os.listdir(aof), False)
    node.process.kill()
    node.process.wait()
    client = node.start("--appendonly", "yes")
    expect("keys", client.call("EXISTS", *keys), len(keys))
    # Without the file it serves, whatever the disk says.
    node.odd(sync=errno.ENOSPC)
    within(10, "writes are refused", lambda: isinstance(client.call("SET", "k", "1"), Error))
    expect("CONFIG SET", client.call("CONFIG", "SET", "appendonly", "no"), b"OK")
    within(10, "writes are taken again", lambda: client.call("SET", "k", "2") == b"OK")
    expect("a mark", mark in os.listdir(aof), True)
    node.odd()
    expect("CONFIG SET", client.call("CONFIG", "SET", "appendonly", "yes"), b"OK")
    within(10, "a new base", lambda: mark not in os.listdir(aof))
    node.end()


def killed(node):
    """It is started again at once, while the kernel still takes apart what the killed one had."""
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
    """Started twice by mistake: the second one gives up, and the first one has lost nothing."""
    pidfile = os.path.join(node.folder, "pid")
    client = node.start("--pidfile", pidfile)
    expect("the second one's exit code", node.launch("--pidfile", pidfile).wait(30), 1)
    expect("the log says why", node.says("another process is listening on it"), True)
    with open(pidfile, encoding="utf-8") as file:
        expect("the pid file", int(file.read()), node.process.pid)
    expect("PING", client.call("PING"), b"PONG")
    expect("PING", Client(node.socket).call("PING"), b"PONG")
    node.end()


def main():
    for story in (clock, idle, suspend, folder, sync, full, killed, second):
        with tempfile.TemporaryDirectory(prefix="slotwire-odd-") as place:
            node = Node(place)
            try:
                story(node)
            except BaseException:
                if os.path.exists(node.log):
                    with open(node.log, encoding="utf-8") as log:
                        print(log.read()[-3000:])
                raise
            finally:
                if node.process and node.process.poll() is None:
                    node.process.kill()
                    node.process.wait()
        print("%s: good" % story.__name__, flush=True)


if __name__ == "__main__":
    try:
        main()
    except Failed as failure:
        sys.exit("odd_kernel: %s" % failure)
