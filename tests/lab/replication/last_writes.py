#!/usr/bin/env python3
"""A primary that is told to end, while its replica lacks some of what was acknowledged.
It waits until the replica has everything (shutdown-timeout).

Runs inside a laboratory with two nodes."""
import os
import signal
import subprocess
import threading
import time

from tests.lib.cluster import Ours, expect
from tests.lib.resp import Client, Closed
from tests.lib.stock import info, wait_for

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
NODE = "10.77.0.1"
KEYS = 400
STANDS_S = 1.0


def lab(*words):
    return subprocess.run([os.path.join(ROOT, "..", "scripts", "lab"), *words], check=True, timeout=60,
                          stdout=subprocess.PIPE).stdout.strip()


def node_begins(*settings):
    if not lab("node", "1", "pid"):
        lab("node", "1", "start")
    node = Client(NODE, timeout=30)
    for name, value in (("repl-diskless-sync-delay", "0"), *settings):
        expect("CONFIG SET", node.call("CONFIG", "SET", name, value), b"OK")
    return node


def ends(order, replica, stands_s):
    """Seconds until the node has gone, after writes that the replica, which stands still, has not read yet. The replica
    resumes after stands_s; with None, only when the node has gone."""
    wait_for("the replica", lambda: info(replica)["master_link_status"] == "up")
    node = Client(NODE, timeout=30)
    replica.pause()
    for reply in node.pipeline([("SET", "%s %d" % (order, i), "v" * 10000) for i in range(KEYS)]):
        expect("SET", reply, b"OK")
    begun = time.monotonic()
    if stands_s is not None:
        threading.Timer(stands_s, replica.resume).start()
    if order == "SIGTERM":
        os.kill(int(lab("node", "1", "pid")), signal.SIGTERM)
    else:
        try:
            node.send(*order.split())
            node.read()
        except (Closed, OSError):
            pass
    try:
        wait_for("the node's end", lambda: not lab("node", "1", "pid"))
    finally:
        replica.resume()
    took = time.monotonic() - begun
    wait_for("the end of the stream", lambda: info(replica)["master_link_status"] == "down")
    return took


def has_all(replica, order):
    return all(replica.pipeline([("EXISTS", "%s %d" % (order, i)) for i in range(KEYS)]))


def resync_at_exit(replica):
    """A full resync waits behind the final save until the node exits. A simulated lab would report its leak."""
    replica.kill()
    replica.start()
    node_begins().pipeline([("FLUSHALL",), ("DEBUG", "POPULATE", 10), ("CONFIG", "SET", "repl-sync-by-slot", "no")])
    replica.pipeline([("DEBUG", "POPULATE", 150000), ("CONFIG", "SET", "key-load-delay", 2000), ("REPLICAOF", NODE, 6379)])
    time.sleep(0.01)  # the replica checks the payload
    expect("CONFIG SET", replica.call("CONFIG", "SET", "save", "3600 1"), b"OK")
    replica.lab("stop")
    replica.start()


def main():
    node_begins(("save", ""))
    replica = Ours(2)
    expect("REPLICAOF", replica.call("REPLICAOF", NODE, 6379), b"OK")
    took = ends("SHUTDOWN NOSAVE", replica, STANDS_S)
    expect("no write is lost", has_all(replica, "SHUTDOWN NOSAVE"), True)
    expect("it has waited", took >= STANDS_S, True)

    node_begins(("save", "3600 1"))
    ends("SIGTERM", replica, STANDS_S)
    expect("nor by a signal", has_all(replica, "SIGTERM"), True)
    node = node_begins(("save", ""), ("shutdown-timeout", "600"))
    wait_for("the replica", lambda: info(replica)["master_link_status"] == "up")
    expect("the file has what replicas have", info(node, "stats")["sync_full"], "0")

    ends("SHUTDOWN NOW NOSAVE", replica, None)  # times out if the node waits for the replica
    node_begins(("save", ""), ("shutdown-timeout", "1"))
    took = ends("SHUTDOWN NOSAVE", replica, None)
    expect("it waits for shutdown-timeout, not for the default of 10 s", 1 <= took < 10, True)
    resync_at_exit(replica)
    print("nothing that was acknowledged is lost")


main()
