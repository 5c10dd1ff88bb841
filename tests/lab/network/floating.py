#!/usr/bin/python3
"""Moves an IPv4 and an IPv6 floating IP between two nodes under load, with the commands that keepalived would run.

usage: floating.py [--rounds N]

Kernel clients continuously query which node serves them: with short connections, with a persistent one, and with
redis-py and redis-cli, which reconnect automatically. The addresses move in both orders (added first, removed first),
then after a kill and a shutdown. Finally a node starts with a stale configuration while the other holds them. Prints
how long the clients had no reply."""
import argparse
import os
import select
import signal
import socket
import subprocess
import threading
import time

import redis

from tests.lib.cluster import Failed, end_with, expect, within
from tests.lib.resp import Client, Closed
from tests.lib.stock import info

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
FLOATING = ["10.77.0.100", "fd77::100"]
NODES = ["1", "2"]
BOUND_S = 20  # allows for a busy machine


def node_directory(node):
    return os.path.join(os.environ["LAB_DIR"], "node-" + node)


def log(node):
    with open(os.path.join(node_directory(node), "slotwire.log"), encoding="utf-8", errors="replace") as f:
        return f.read()


def lab(node, action):
    done = subprocess.run([os.path.join(ROOT, "..", "scripts", "lab"), "node", node, action], check=True, timeout=100,
                          stdout=subprocess.PIPE)
    return done.stdout.decode().strip()


def admin(node, *words):
    """Runs redis-cli through the unix socket, as the notify scripts do."""
    done = subprocess.run(["redis-cli", "-e", "-s", os.path.join(node_directory(node), "socket"), *words], timeout=20,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    return done.returncode, done.stdout.decode().strip()


def notify(node, state):
    """Runs the command of keepalived's notify_master or notify_backup script."""
    sign = "+" if state == "master" else "-"
    expect("notify_" + state, admin(node, "CONFIG", "SET", "floating-ip", " ".join(sign + a for a in FLOATING)), (0, "OK"))


def held(node):
    client = Client(os.path.join(node_directory(node), "socket"))
    value = client.call("CONFIG", "GET", "floating-ip")[1].decode()
    client.close()
    return value.split()


class Watcher(threading.Thread):
    """Repeatedly queries which node serves an address, and records the longest gap between replies."""

    def __init__(self, address):
        super().__init__(daemon=True)
        self.address = address
        self.over = threading.Event()
        self.gap_s = 0.0
        self.last_reply_s = time.monotonic()
        self.server = None
        self.answers = 0

    def answered(self, server):
        now = time.monotonic()
        self.gap_s = max(self.gap_s, now - self.last_reply_s)
        self.last_reply_s = now
        self.server = server.decode()
        self.answers += 1

    def run(self):
        while not self.over.is_set():
            try:
                self.query()
            except (OSError, Closed, redis.RedisError):
                time.sleep(0.001)


class Short(Watcher):
    """One connection per request."""

    def query(self):
        client = Client(self.address, timeout=BOUND_S)
        self.answered(client.call("GET", "name"))
        client.close()


class Staying(Watcher):
    """One connection, for as long as it lasts."""

    def query(self):
        client = Client(self.address, timeout=BOUND_S)
        while not self.over.is_set():
            self.answered(client.call("GET", "name"))


class Library(Watcher):
    """One long-lived redis-py object, which reconnects automatically."""

    def __init__(self, address):
        super().__init__(address)
        self.redis = redis.Redis(address, socket_timeout=BOUND_S)

    def query(self):
        self.answered(self.redis.get("name"))


class Cli(Watcher):
    """redis-cli -r, which reconnects automatically unless the connection is refused."""

    def query(self):
        with subprocess.Popen(["redis-cli", "-h", self.address, "-r", "-1", "-i", "0.01", "GET", "name"],
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as cli:
            for line in cli.stdout:
                if line.startswith(b"node"):
                    self.answered(line.strip())
                if self.over.is_set():
                    cli.kill()


class Load:
    def __enter__(self):
        self.watchers = [kind(a) for a in FLOATING for kind in (Short, Staying, Library, Cli)]
        for w in self.watchers:
            w.start()
        self.on("1")
        return self

    def __exit__(self, *_):
        for w in self.watchers:
            w.over.set()
        for w in self.watchers:
            w.join(BOUND_S)

    def on(self, node):
        """Waits until every watcher has new replies from that node."""
        before = [w.answers for w in self.watchers]

        def there():
            return all(w.server == "node " + node and w.answers > n + 1 for w, n in zip(self.watchers, before))
        within(BOUND_S, "everybody is served by node " + node, there)

    def gap_ms(self, what, move):
        """Runs move() and prints the longest gap between replies for each kind of client."""
        for w in self.watchers:
            w.gap_s = 0.0
        to = move()
        self.on(to)
        gaps = {}
        for w in self.watchers:
            name = type(w).__name__.lower()
            gaps[name] = max(gaps.get(name, 0), 1000 * w.gap_s)
        print("%-28s %s" % (what, ", ".join("%s %.0f ms" % g for g in gaps.items())), flush=True)


def idle_clients():
    """Returns subscribers, which send nothing and so notice a move only by a reset."""
    clients = [Client(a) for a in FLOATING for _ in range(100)]
    for c in clients:
        expect("SUBSCRIBE", c.call("SUBSCRIBE", "news"), [b"subscribe", b"news", 1])
    return clients


def expect_resets(clients, what, end):
    """Calls end() and expects every client's connection to be closed."""
    begin = time.monotonic()
    end()
    waiting = {c.sock for c in clients}
    while waiting:
        ready = select.select(list(waiting), [], [], max(0, begin + BOUND_S - time.monotonic()))[0]
        if not ready:
            raise Failed("%d of %d idle clients were not disconnected" % (len(waiting), len(clients)))
        for s in ready:
            try:
                got = s.recv(100)
            except ConnectionResetError:
                got = b""
            expect("the end", got, b"")
            waiting.remove(s)
            s.close()
    print("%-28s %d idle clients disconnected within %.0f ms" % (what, len(clients), 1000 * (time.monotonic() - begin)),
          flush=True)


def mac_of(address):
    """Returns the MAC address that the kernel resolves for the address, or None."""
    subprocess.run(["ip", "neigh", "flush", "to", address], check=True)
    try:
        socket.create_connection((address, 6379), 1).close()
    except OSError:
        pass
    out = subprocess.run(["ip", "neigh", "show", "to", address], check=True, stdout=subprocess.PIPE).stdout.decode()
    return out.split("lladdr ")[1].split()[0] if "lladdr" in out else None


def refusals():
    for value, why in [("10.77.0.1", "own address"), ("10.77.0.100/24", "prefix"), ("10.77.0.255", "broadcast"),
                       ("10.77.0.9 10.77.0.9", "twice"), ("224.0.0.18", "cannot be a floating IP"), ("x", "not an address")]:
        code, text = admin("1", "CONFIG", "SET", "floating-ip", value)
        if code == 0 or why not in text:
            raise Failed("floating-ip %s: %s" % (value, text))
    expect("nothing has come", held("1"), [])


def move(to, order):
    away = NODES[to == "1"]
    steps = [(to, "master"), (away, "backup")]
    for step in steps if order == "new holder first" else reversed(steps):
        notify(*step)
    return to


def kill_and_take():
    """Kills node 1, which holds the addresses, and adds them to node 2."""
    expect_resets(idle_clients(), "killed", lambda: os.kill(int(lab("1", "pid")), signal.SIGKILL))
    notify("2", "master")
    return "2"


def take_away_and_take():
    """Removes the addresses from node 1, then adds them to node 2."""
    expect_resets(idle_clients(), "taken away", lambda: notify("1", "backup"))
    notify("2", "master")
    return "2"


def shut_down_and_take():
    """Shuts down node 2, which holds the addresses, and adds them to node 1."""
    lab("2", "stop")
    notify("1", "master")
    return "1"


def name_nodes(*nodes):
    for n in nodes:
        expect("SET", Client("10.77.0." + n).call("SET", "name", "node " + n), b"OK")


def taken_through_itself():
    """A client that removes the address that it is connected to receives the reply before the reset."""
    for a in FLOATING:
        done = subprocess.run(["redis-cli", "-e", "-h", a, "CONFIG", "SET", "floating-ip", "-" + a], timeout=20,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        expect("taken away through " + a, (done.returncode, done.stdout), (0, b"OK\n"))
    notify("1", "master")
    clients = [Client(a) for a in FLOATING]
    for a, c in zip(FLOATING, clients):
        expect("CONFIG SET", c.call("CONFIG", "SET", "floating-ip", "-" + a), b"OK")
    expect_resets(clients, "removed through itself", lambda: None)
    expect("both have gone", held("1"), [])


def attach_tap(node):
    """Creates a stopped node's TAP device on the bridge. The lab attaches a new device only after the node has started,
    which can be too late for its probes."""
    create = ["ip", "tuntap", "add", "sw" + node, "mode", "tap", "multi_queue"]
    within(BOUND_S, "the TAP device is created again", lambda: subprocess.run(create, check=False).returncode == 0)
    subprocess.run(["ip", "link", "set", "sw" + node, "master", "br0", "up"], check=True)


def old_file():
    """Node 1 saves the addresses in its configuration. They move to node 2 while it is down, and must stay there."""
    expect("REWRITE", admin("1", "CONFIG", "REWRITE"), (0, "OK"))
    lab("1", "stop")
    attach_tap("1")
    notify("2", "master")
    lab("1", "start")
    name_nodes("1")
    within(BOUND_S, "node 1 leaves them to node 2", lambda: held("1") == [])
    expect("node 2 has them", held("2"), FLOATING)


def own_file():
    """A restarted node takes its configured addresses if they are free. Its guard answers only for its own address."""
    expect("REWRITE", admin("2", "CONFIG", "REWRITE"), (0, "OK"))
    client = Client("10.77.0.2")
    lab("2", "kill")
    within(BOUND_S, "a dead node's own address has a MAC", lambda: mac_of("10.77.0.2") is not None)
    expect("those that float", [mac_of(a) for a in FLOATING], [None, None])
    client.close()
    lab("2", "start")
    name_nodes("2")
    for a in FLOATING:
        within(BOUND_S, "node 2 has taken " + a, lambda: mac_of(a) is not None)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--rounds", type=int, default=3)
    rounds = parser.parse_args().rounds
    name_nodes(*NODES)
    refusals()
    expect("no node has the address", mac_of(FLOATING[0]), None)
    notify("1", "master")
    notify("1", "master")  # keepalived may repeat a notification
    within(BOUND_S, "the addresses are logged", lambda: log("1").count("Floating IPs of this node: " + " ".join(FLOATING)) == 1)
    taken_through_itself()
    notify("1", "master")
    with Load() as load:
        for order in ("new holder first", "old holder first"):
            for _ in range(rounds):
                load.gap_ms(order, lambda: move("2", order))
                load.gap_ms(order, lambda: move("1", order))
        load.gap_ms("taken away", take_away_and_take)
        load.gap_ms("taken back", lambda: move("1", order))
        load.gap_ms("killed", kill_and_take)
        lab("1", "start")
        name_nodes("1")
        expect("node 1 begins without", held("1"), [])
        load.gap_ms("shut down", shut_down_and_take)
        lab("2", "start")
        name_nodes("2")
        old_file()
        load.on("2")
    own_file()
    conflicts = log("2").count("address conflict with")
    notify("1", "master")
    within(BOUND_S, "the address conflict is logged", lambda: log("2").count("address conflict with") > conflicts)
    notify("1", "backup")
    notify("2", "backup")
    expect("no node has the address", [mac_of(a) for a in FLOATING], [None, None])
    client = Client("10.77.0.2")
    within(BOUND_S, "no other connection remains", lambda: info(client, "clients")["connected_clients"] == "1")


end_with(main)
