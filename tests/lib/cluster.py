"""A cluster in the laboratory, for tests: stock nodes beside ours, redis-cli --cluster, and a map of the slots."""
import binascii
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import sys
import time
import traceback

from tests.lib.resp import Client, Closed, Error
from tests.lib.stock import open_bus_options

SLOTS = 16384
JOIN_S = 1.5  # for a linked replica to join the in-sync set
STOCK_IP = "10.77.0.254"
ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
BINARY = os.environ.get("SLOTWIRE_BINARY") or os.path.join(
    os.environ.get("SLOTWIRE_BUILD", os.path.join(ROOT, "build")), "main", "slotwire")


class Failed(Exception):
    """The test has seen what it must not."""


def end_with(main):
    """What a test's file ends with: it has seen nothing that it must not, or says what."""
    try:
        sys.exit(main())
    except Failed as e:
        traceback.print_tb(e.__traceback__)
        sys.exit("FAIL: %s" % e)


def expect(what, got, want):
    if got != want:
        raise Failed("%s: %.500r, not %.500r" % (what, got, want))


def ok(node, *command):
    expect("%r: %r" % (node, command), node.call(*command), b"OK")


def within(seconds, what, done):
    """Until done() is true, which may fail on the way for a connection that is not there yet."""
    end = time.monotonic() + seconds
    while True:
        try:
            if done():
                return
        except (OSError, EOFError, Closed):
            pass
        if time.monotonic() > end:
            raise Failed("not within %d s: %s" % (seconds, what))
        time.sleep(0.05)


def key_slot(key):
    """The slot of a key (bytes), by its hash tag when it has one."""
    begin = key.find(b"{")
    end = key.find(b"}", begin + 1) if begin >= 0 else -1
    if end > begin + 1:
        key = key[begin + 1:end]
    return binascii.crc_hqx(key, 0) % SLOTS


def slot_tags():
    """A hash tag for each slot."""
    tags, n = {}, 0
    while len(tags) < SLOTS:
        tag = b"%x" % n
        tags.setdefault(binascii.crc_hqx(tag, 0) % SLOTS, tag)
        n += 1
    return tags


class Node:
    """One node of either kind: where it is, and a connection that is made when it is needed."""

    def __init__(self, host, port=6379):
        self.host, self.port = host, port
        self.client = None

    def __repr__(self):
        return "%s:%d" % (self.host, self.port)

    def new_client(self):
        return Client(self.host, self.port)

    def call(self, *args):
        if self.client is None:
            self.client = self.new_client()
        try:
            return self.client.call(*args)
        except Exception:
            self.forget()
            raise

    def pipeline(self, commands):
        if self.client is None:
            self.client = self.new_client()
        return self.client.pipeline(commands)

    def forget(self):
        """Its connection is given up."""
        if self.client is not None:
            self.client.close()
        self.client = None

    def id(self):
        return self.call("CLUSTER", "MYID").decode()

    def info(self):
        text = self.call("CLUSTER", "INFO").decode()
        return dict(line.split(":", 1) for line in text.split("\r\n") if ":" in line)

    def answers(self):
        return self.call("PING") == b"PONG"


class Stock(Node):
    """redis-server 7.0 on the lab's own address."""

    def __init__(self, port, directory, *options, host=STOCK_IP):
        super().__init__(host, port)
        self.directory, self.options = os.path.join(directory, str(port)), options
        os.makedirs(self.directory)
        self.start()

    def start(self):
        self.process = subprocess.Popen(
            ["redis-server", "--bind", self.host, "--port", str(self.port), "--protected-mode", "no", "--save", "",
             "--appendonly", "no", "--enable-debug-command", "yes", "--dir", self.directory, "--logfile", "log",
             *open_bus_options("redis-server"), *self.options])
        within(10, "%r answers" % self, self.answers)

    def pid(self):
        return self.process.pid

    def kill(self):
        self.forget()
        self.process.kill()
        self.process.wait()

    def log_end(self):
        with open(os.path.join(self.directory, "log"), encoding="utf-8", errors="replace") as f:
            return "\n".join(f.read().splitlines()[-20:])

    def pause(self):
        self.process.send_signal(signal.SIGSTOP)

    def resume(self):
        self.process.send_signal(signal.SIGCONT)


class Ours(Node):
    """Node `number` of the laboratory."""

    def __init__(self, number):
        super().__init__("10.77.0.%d" % number)
        self.number = number

    def lab(self, action, **variables):
        timeout = int(os.environ.get("SLOTWIRE_START_SECONDS", 60))  # the lab's own limit
        done = subprocess.run([os.path.join(ROOT, "scripts", "lab"), "node", str(self.number), action],
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=timeout, check=False,
                              env=dict(os.environ, **variables))
        if done.returncode != 0:
            raise Failed("lab node %d %s: %s" % (self.number, action, done.stdout.decode()))
        return done.stdout

    def pid(self):
        return int(self.lab("pid"))

    def start(self):
        self.lab("start")

    def kill(self):
        self.forget()
        self.lab("kill")

    def stop(self):
        self.forget()
        self.lab("stop")

    def refusal(self, action="start"):
        """Returns the output of a start that must fail."""
        try:
            self.lab(action)
        except Failed as error:
            return str(error)
        raise Failed("%r has started" % self)

    def file(self, name):
        return pathlib.Path(os.environ["LAB_DIR"], "node-%d" % self.number, name)

    def append(self, name, *lines):
        with open(self.file(name), "a", encoding="utf-8") as file:
            file.writelines(line + "\n" for line in lines)

    def launch(self):
        """Unlike start(), returns while the node answers -LOADING. The returned process ends when it serves."""
        def has_answered():
            with contextlib.closing(Client(self.host, timeout=0.3)) as client:
                return client.call("PING")

        starter = subprocess.Popen([os.path.join(ROOT, "scripts", "lab"), "node", str(self.number), "start"],
                                   stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        within(90, "%r answers" % self, has_answered)
        return starter

    def await_exit(self, pid):
        """Waits until the process has exited by itself. A zombie has no command line."""
        def has_exited():
            try:
                with open("/proc/%d/cmdline" % pid, "rb") as file:
                    return not file.read()
            except OSError:
                return True

        self.forget()
        within(30, "%r has exited" % self, has_exited)

    def pause(self):
        self.lab("pause")

    def resume(self):
        self.lab("resume")


def stock_nodes(ports, directory, timeout_ms=5000, host=STOCK_IP):
    """A primary that gave its last slot away stays one: else it would become a replica, as stock nodes do by default."""
    return [Stock(p, directory, "--cluster-enabled", "yes", "--cluster-node-timeout", str(timeout_ms),
                  "--cluster-allow-replica-migration", "no", host=host) for p in ports]


def end_stock(nodes):
    """For a finally: what they have logged is told when the test fails."""
    for node in nodes:
        node.kill()
        if sys.exc_info()[0]:
            print("--- redis-server %d\n%s" % (node.port, node.log_end()), flush=True)


def tool(*args, timeout=120):
    """redis-cli --cluster ARGS: its exit code and output."""
    done = subprocess.run(["redis-cli", "--cluster", *map(str, args)], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, timeout=timeout, check=False)
    return done.returncode, done.stdout.decode("utf-8", "replace")


def tool_ok(*args, timeout=120):
    code, output = tool(*args, timeout=timeout)
    if code != 0 or "[ERR]" in output:
        raise Failed("redis-cli --cluster %s: exit code %d\n%s" % (" ".join(map(str, args)), code, output[-3000:]))
    return output


def check_clean(node, seconds=20):
    """redis-cli --cluster check finds nothing to say."""
    last = [""]

    def clean():
        code, last[0] = tool("check", node)
        return (code == 0 and "All nodes agree about slots configuration" in last[0]
                and "All 16384 slots covered" in last[0] and "[WARNING]" not in last[0] and "[ERR]" not in last[0])

    try:
        within(seconds, "check is clean", clean)
    except Failed as e:
        raise Failed("%s\n%s" % (e, last[0])) from None


def all_agree(nodes, seconds=20):
    """Every node is ok, has no open slot, and gives each slot the same owner."""
    def agree():
        owners = [slot_owners(node, nodes) for node in nodes]
        return (all(others == owners[0] for others in owners) and None not in owners[0]
                and not any(b"[" in node.call("CLUSTER", "NODES") for node in nodes))

    all_ok(nodes, seconds)
    within(seconds, "the nodes agree about the slots", agree)


def all_ok(nodes, seconds=20):
    def is_ok(node):
        info = node.info()  # empty while it is loading
        # cluster_known_nodes also counts nodes in handshake, whose ids are not known yet.
        return (info.get("cluster_state") == "ok" and info.get("cluster_known_nodes") == str(len(nodes))
                and b"handshake" not in node.call("CLUSTER", "NODES"))

    for node in nodes:
        within(seconds, "%r is ok and knows %d" % (node, len(nodes)), lambda n=node: is_ok(n))


def await_link(replica):
    """Waits for the end of a resync. While a replica loads, it rejects most commands, including CLUSTER FAILOVER.

    By default it can be elected only a moment later, when it has joined the in-sync set. Some replicas never do, so that
    wait is short and cannot fail."""
    def info():
        return replica.call("INFO", "replication")

    within(60, "%r is linked to its primary" % replica, lambda: b"master_link_status:up" in info())
    deadline = time.monotonic() + JOIN_S
    while re.search(rb"sync_replication_mode:auto.*_state:out-of-sync", info(), re.S) and time.monotonic() < deadline:
        time.sleep(0.02)


def promote(replica, *options):
    """Repeats CLUSTER FAILOVER until it has succeeded, because a manual failover times out after five seconds.

    ROLE changes before nodes.conf is saved. The node serves its slots only after that, and becomes a replica again if
    the save takes too long."""
    asked = None

    def is_promoted():
        nonlocal asked
        if asked is None or time.monotonic() > asked + 6:
            asked = time.monotonic()
            replica.call("CLUSTER", "FAILOVER", *options)
        return (replica.call("ROLE")[0] == b"master" and replica.call("CLUSTER", "SAVECONFIG") == b"OK"
                and b"myself,master" in replica.call("CLUSTER", "NODES"))

    within(60, "%r is promoted" % replica, is_promoted)


def form(nodes):
    """A cluster of these nodes, each with its share of the slots."""
    tool_ok("create", *nodes, "--cluster-yes")
    all_ok(nodes)


def slot_owners(node, nodes):
    """A list: the node of each slot, as `node` sees it."""
    known = {(n.host, n.port): n for n in nodes}
    owners = [None] * SLOTS
    for first, last, primary, *_ in node.call("CLUSTER", "SLOTS"):
        owners[first:last + 1] = [known[primary[0].decode(), primary[1]]] * (last + 1 - first)
    return owners


def on_owners(nodes, commands):
    """Replies to (key, arguments…) pairs, each asked of the node that has the slot, in the order of the commands."""
    owners = slot_owners(nodes[0], nodes)
    at, replies = {}, [None] * len(commands)
    for i, (key, *_) in enumerate(commands):
        at.setdefault(owners[key_slot(key)], []).append(i)
    for node, indexes in at.items():
        for i, reply in zip(indexes, node.pipeline([commands[i][1:] for i in indexes])):
            if isinstance(reply, Error):
                raise Failed("%r: %r: %r" % (node, commands[i][1:3], reply))
            replies[i] = reply
    return replies
