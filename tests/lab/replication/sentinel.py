#!/usr/bin/env python3
"""Three nodes outside of a cluster, watched by a stock Sentinel: their primary is killed, another one leads, and is asked
to give the role back. Clients find the primary by Sentinel, and no write that a replica had is lost."""
import os
import subprocess
import tempfile
import time

from tests.lib.cluster import Ours
from tests.lib.resp import Client
from tests.lib.stock import ask, prevent_tilt, standing, wait_for

NODES = ["10.77.0.%d" % i for i in (1, 2, 3)]
HERE, PORT = "10.77.0.254", 26401


def watch(folder):
    path = os.path.join(folder, "sentinel.conf")
    with open(path, "w", encoding="ascii") as f:
        f.write("port %d\nbind %s\nprotected-mode no\ndir %s\nlogfile sentinel.log\nsentinel monitor lab %s 6379 1\n"
                "sentinel down-after-milliseconds lab 3000\nsentinel failover-timeout lab 3000\n"
                "sentinel parallel-syncs lab 2\n" % (PORT, HERE, folder, NODES[0]))
    return subprocess.Popen(["redis-server", path, "--sentinel"])


def leader(watcher):
    return watcher.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "lab")[0].decode()


def settled(watcher, but):
    """Another one than but leads, and the two others follow it."""
    def all_follow():
        host = leader(watcher)
        others = [standing(n) for n in NODES if n != host]
        good = host != but and standing(host).get("role") == "master" and \
            all(o.get("master_host") == host and o.get("master_link_status") == "up" for o in others)
        return host if good else None
    return wait_for("one primary with two replicas", all_follow, 60)


def write(host, name):
    client = Client(host)
    client.pipeline([[b"SET", b"%s:%d" % (name, i), b"%d" % i] for i in range(1000)])
    if client.call("WAIT", 2, 5000) != 2:
        raise SystemExit("two replicas do not acknowledge")
    client.close()


def same():
    wait_for("the same data everywhere", lambda: len({ask(n, "DEBUG", "DIGEST") for n in NODES}) == 1)


def main():
    for host in NODES[1:]:
        ask(host, "REPLICAOF", NODES[0], 6379)
    with tempfile.TemporaryDirectory() as folder:
        process = watch(folder)
        try:
            watcher = wait_for("Sentinel", lambda: connected())
            prevent_tilt(watcher)
            first = settled(watcher, None)
            wait_for("Sentinel to know two replicas", lambda: len(watcher.call("SENTINEL", "REPLICAS", "lab")) == 2)
            write(first, b"before")
            at = time.monotonic()
            node = Ours(NODES.index(first) + 1)
            node.kill()
            wait_for("another primary", lambda: leader(watcher) != first)
            took = time.monotonic() - at
            node.start()
            second = settled(watcher, first)
            write(second, b"between")
            wait_for("Sentinel to fail over again",
                     lambda: watcher.call("SENTINEL", "FAILOVER", "lab") == b"OK")
            third = settled(watcher, second)
            write(third, b"after")
            same()
            if ask(third, "DBSIZE") != 3000:
                raise SystemExit("%r keys, not 3000" % ask(third, "DBSIZE"))
        finally:
            process.kill()
            process.wait()
    for host in NODES:
        ask(host, "REPLICAOF", "NO", "ONE")
    print("sentinel: %s, after %.1f s %s, then %s" % (first, took, second, third), flush=True)


def connected():
    try:
        return Client(HERE, PORT)
    except OSError:
        return None


if __name__ == "__main__":
    main()
