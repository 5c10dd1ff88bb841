#!/usr/bin/env python3
"""Tests the progress lines of a full resync and of loading an AOF.

Node 2 replicates from node 1 through a relay that stalls. Meanwhile node 3 loads an AOF slowly.
"""
import contextlib
import os
import random
import re
import socket
import subprocess
import threading

from tests.lib.aof_node import LAB, rewritten
from tests.lib.resp import Client
from tests.lib.stock import info, wait_for

RELAY = "10.77.0.254", 7410
MB = 1 << 20
VALUES = 24


def path(node, name):
    return os.path.join(os.environ["LAB_DIR"], "node-%d" % node, name)


def await_log(node, pattern):
    def search():
        with open(path(node, "slotwire.log"), encoding="latin1") as log:
            return re.search(pattern, log.read())
    return wait_for("node %d logs %s" % (node, pattern), search, 60)


def forward(source, target, resume):
    """Stalls after 2 MB until resume is set."""
    total = 0
    with contextlib.suppress(ConnectionError):
        while data := source.recv(65536):
            target.sendall(data)
            total += len(data)
            if total >= 2 * MB:
                resume.wait()


def start_resync(primary, replica, resume):
    rng = random.Random(1)
    for i in range(VALUES):
        primary.call("SET", i, rng.randbytes(MB))
    primary.call("CONFIG", "SET", "repl-diskless-sync-delay", 0, "repl-timeout", 600)
    replica.call("CONFIG", "SET", "repl-timeout", 600)
    with socket.create_server(RELAY) as listener:
        listener.settimeout(60)
        assert replica.call("REPLICAOF", *RELAY) == b"OK"
        downstream, _ = listener.accept()
    upstream = socket.socket()
    upstream.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
    upstream.connect(("10.77.0.1", 6379))
    for source, target in (upstream, downstream), (downstream, upstream):
        threading.Thread(target=forward, args=(source, target, resume), daemon=True).start()


def load_aof():
    """The base takes longer than the interval, so the first chunk of commands is logged."""
    client = Client("10.77.0.3")
    client.call("SET", "k", "v")
    client.call("CONFIG", "SET", "appendonly", "yes")
    rewritten(client)
    client.call("SET", "k", "w")
    client.call("CONFIG", "SET", "key-load-delay", 5_100_000)
    assert client.call("CONFIG", "REWRITE") == b"OK"
    for action in "stop", "start":
        subprocess.run([LAB, "node", "3", action], check=True, stdout=subprocess.DEVNULL)
    await_log(3, r"Loading appendonly\.aof\.\d+\.incr\.aof, file 2 of 2: 0 MB, 0 %")


def main():
    primary, replica, resume = Client("10.77.0.1"), Client("10.77.0.2"), threading.Event()
    start_resync(primary, replica, resume)
    load_aof()
    await_log(1, r":M .* Sending the snapshot to replica \S+: [1-9][\d.]*( of 24\.0)? MB in \d+ s")
    await_log(2, r":S .* Receiving the snapshot of primary 10\.77\.0\.254:7410: 2\.[01] MB in \d+ s, now [\d.]+ MB/s")
    resume.set()
    wait_for("the resync completes", lambda: info(replica)["master_link_status"] == "up", 60)
    assert replica.call("DBSIZE") == VALUES
    replica.call("REPLICAOF", "NO", "ONE")


main()
