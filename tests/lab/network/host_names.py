#!/usr/bin/env python3
"""Tests hostnames: a primary whose address changes, MIGRATE to a hostname, names that do not resolve, an unresponsive
resolver, and a Sentinel that knows all servers by name.

Runs in a lab with two nodes and a private /etc/hosts. The test is its own DNS server."""
import contextlib
import os
import socket
import subprocess
import tempfile
import threading

from tests.lib.cluster import Ours, expect
from tests.lib.resp import Client
from tests.lib.stock import Stock, ask, info, prevent_tilt, standing, wait_for

HERE, SENTINEL = "10.77.0.254", 26401
NAMES = {"10.77.0.1": "one.lab", "10.77.0.2": "two.lab", HERE: "redis.lab"}


class NameServer:
    """Answers every query with NXDOMAIN, except that it ignores queries for mute.lab."""

    def __init__(self):
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind((HERE, 53))
        self.unanswered = 0
        threading.Thread(target=self.run, daemon=True).start()

    def run(self):
        while True:
            question, client = self.socket.recvfrom(512)
            if b"\4mute" in question:
                self.unanswered += 1
            else:
                self.socket.sendto(question[:2] + b"\x81\x83" + question[4:6] + bytes(6) + question[12:], client)


def point(name, address):
    """Maps name to address in /etc/hosts. The file is a bind mount, so it is changed in place."""
    with open("/etc/hosts", "r+", encoding="ascii") as f:
        lines = [line for line in f.read().splitlines() if not line.endswith(" " + name)]
        f.seek(0)
        f.write("\n".join([*lines, "%s %s" % (address, name)]) + "\n")
        f.truncate()


def follows(client, name, port):
    """Waits until the server replicates from that hostname and the link is up."""
    def good():
        got = info(client)
        return got["master_host"] == name and got["master_port"] == str(port) and got["master_link_status"] == "up"
    wait_for("a replica of %s:%d" % (name, port), good, 60)


def primary_that_moves(one, two):
    with Stock(HERE, 6379, "--repl-diskless-sync-delay", "0") as redis:
        redis.client.call("SET", "from", "redis")
        one.call("SET", "from", "one")
        point("moves.lab", HERE)
        expect("REPLICAOF", two.call("REPLICAOF", "moves.lab", 6379), b"OK")
        follows(two, "moves.lab", 6379)
        expect("REPLICAOF again", two.call("REPLICAOF", "MOVES.lab", 6379), b"OK Already connected to specified master")
        expect("data", two.call("GET", "from"), b"redis")
        expect("ROLE", two.call("ROLE")[1], b"moves.lab")
        point("moves.lab", "10.77.0.1")
        redis.client.call("CLIENT", "KILL", "TYPE", "replica")
        wait_for("data of the new address", lambda: two.call("GET", "from") == b"one")
        follows(two, "moves.lab", 6379)
        expect("CONFIG REWRITE", two.call("CONFIG", "REWRITE"), b"OK")
    Ours(2).stop()
    Ours(2).start()
    two = Client("10.77.0.2")
    follows(two, "moves.lab", 6379)
    expect("CONFIG GET", two.call("CONFIG", "GET", "replicaof")[1], b"moves.lab 6379")
    two.call("REPLICAOF", "NO", "ONE")
    two.call("CONFIG", "REWRITE")
    print("host_names: a primary moved", flush=True)
    return two


def same_as_stock(one, two):
    """Compares replies and INFO with a redis-server."""
    with Stock(HERE, 7530) as redis:
        for client in (one, redis.client):
            client.call("FLUSHALL")
            client.call("MSET", "a", 1, "b", 2)
        for port, key in ((6379, "a"), (6379, "b"), (6379, "c")):
            words = ["MIGRATE", "two.lab", port, key, 0, 5000, "REPLACE"]
            expect("%r" % words, one.call(*words), redis.client.call(*words))
        expect("keys that went", two.call("EXISTS", "a", "b"), 2)
        for client in (one, redis.client):
            client.call("SET", "a", 1)
        got, want = [], []
        for client, results in ((one, got), (redis.client, want)):
            results += [client.call("MIGRATE", "none.lab", 6379, "a", 0, 5000), client.call("REPLICAOF", "none.lab", 6379)]
            seen = info(client)
            results += [seen[k] for k in ("role", "master_host", "master_port", "master_link_status")]
            client.call("REPLICAOF", "NO", "ONE")
        expect("a name without an address", got, want)
    print("host_names: same as Redis: %r" % got, flush=True)


def mute_resolver(one, two, server):
    """An unresponsive resolver delays neither clients nor a change of role."""
    one.call("SET", "a", 1)
    before = server.unanswered
    expect("REPLICAOF", two.call("REPLICAOF", "mute.lab", 6379), b"OK")
    wait_for("the question", lambda: server.unanswered > before)
    expect("MIGRATE", one.call("MIGRATE", "mute.lab", 6379, "a", 0, 200),
           b"IOERR error or timeout connecting to the client")
    expect("another name", two.call("REPLICAOF", "one.lab", 6379), b"OK")
    follows(two, "one.lab", 6379)
    expect("data", two.call("GET", "a"), b"1")
    two.call("REPLICAOF", "NO", "ONE")
    print("host_names: an unresponsive resolver blocks nothing", flush=True)


def sentinel(servers):
    """servers is a list of addresses, the primary first. The primary is stopped and returns as a replica."""
    with tempfile.TemporaryDirectory() as directory, Stock(
            *servers[0], "--replica-announce-ip", NAMES[servers[0][0]], "--repl-diskless-sync-delay", "0") as redis:
        for server in servers[1:]:
            ask(server, "CONFIG", "SET", "replica-announce-ip", NAMES[server[0]])
            ask(server, "REPLICAOF", NAMES[servers[0][0]], servers[0][1])
        path = os.path.join(directory, "sentinel.conf")
        with open(path, "w", encoding="ascii") as f:
            f.write("port %d\nbind %s\nprotected-mode no\ndir %s\nlogfile sentinel.log\n"
                    "sentinel resolve-hostnames yes\nsentinel announce-hostnames yes\n"
                    "sentinel monitor lab %s %d 1\nsentinel down-after-milliseconds lab 5000\n"
                    "sentinel failover-timeout lab 3000\n"
                    % (SENTINEL, HERE, directory, NAMES[servers[0][0]], servers[0][1]))
        process = subprocess.Popen(["redis-server", path, "--sentinel"])
        try:
            wait_for("Sentinel", lambda: ask((HERE, SENTINEL), "PING"))
            with contextlib.closing(Client(HERE, SENTINEL)) as watcher:
                prevent_tilt(watcher)
            settled(servers, None)
            redis.end()
            settled(servers[1:], NAMES[servers[0][0]])
            redis.start()
            leader = settled(servers, None)
            wait_for("Sentinel to fail over", lambda: ask((HERE, SENTINEL), "SENTINEL", "FAILOVER", "lab") == b"OK")
            last = settled(servers, leader)
        finally:
            process.kill()
            process.wait()
        for server in servers:
            ask(server, "REPLICAOF", "NO", "ONE")
    print("host_names: Sentinel: %s, then %s, then %s" % (NAMES[servers[0][0]], leader, last), flush=True)


def settled(servers, but):
    """Waits until a server other than `but` is the primary, the others replicate from its hostname, and Sentinel knows
    them all. Returns the primary's name."""
    ports = {NAMES[host]: str(port) for host, port in servers}

    def good():
        reply = ask((HERE, SENTINEL), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "lab")
        name = reply[0].decode()
        rows = ask((HERE, SENTINEL), "SENTINEL", "REPLICAS", "lab") or []
        known = {row[row.index(b"ip") + 1].decode() for row in rows}
        others = [standing(s) for s in servers if NAMES[s[0]] != name]
        follow = all((o.get("master_host"), o.get("master_port"), o.get("master_link_status")) ==
                     (name, ports.get(name), "up") for o in others)
        leads = [standing(s).get("role") for s in servers if NAMES[s[0]] == name] == ["master"]
        return name if leads and follow and name != but and known >= set(ports) - {name} else None
    return wait_for("one leader that all know by name", good, 60)


def main():
    server = NameServer()
    one, two = Client("10.77.0.1"), Client("10.77.0.2")
    one.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    two.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    two = primary_that_moves(one, two)
    same_as_stock(one, two)
    mute_resolver(one, two, server)
    one.close()
    two.close()
    sentinel([(HERE, 7531), ("10.77.0.1", 6379), ("10.77.0.2", 6379)])


if __name__ == "__main__":
    main()
