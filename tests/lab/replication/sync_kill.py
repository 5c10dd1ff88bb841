#!/usr/bin/env python3
"""kill -9 of either side at random moments of full synchronisations and saves.

usage: sync_kill.py [--kills N] [--keys N] [--seed N]

Node 1 is the primary of nodes 2 and 3, under writes; it saves its data at random moments and comes
back from the last file. In the end all three have the same data, no value is one that was never written, and the file is
whole."""
import argparse
import os
import random
import subprocess
import threading
import time

from tests.lib.cluster import Ours
from tests.lib.resp import Client, Closed, Error
from tests.lib.seed import default_seed
from tests.lib.size import test_size
from tests.lib.stock import info, standing, wait_for

PRIMARY, REPLICAS = "10.77.0.1", ("10.77.0.2", "10.77.0.3")


def value(key, version):
    """Says whose it is, and is long enough to be torn."""
    return b"%d:%d;" % (key, version) * 20


class Writer(threading.Thread):
    """Writes to the primary, whenever it is there."""

    def __init__(self, keys, seed):
        super().__init__(daemon=True)
        self.keys, self.rng, self.stop, self.written = keys, random.Random(seed), threading.Event(), 0

    def run(self):
        client = None
        while not self.stop.is_set():
            try:
                client = client or Client(PRIMARY, timeout=2)
                keys = [self.rng.randrange(self.keys) for _ in range(50)]
                client.pipeline([[b"SET", b"k:%d" % k, value(k, self.written)] for k in keys] +
                                [[b"HSET", b"hash", b"%d" % keys[0], b"%d" % self.written], [b"INCR", b"count"]])
                self.written += len(keys)
                time.sleep(0.005)
            except (OSError, Closed):
                client = None
                time.sleep(0.02)


def lead():
    """The primary's client, once it serves."""
    def serves():
        try:
            client = Client(PRIMARY)
            return client if client.call("PING") == b"PONG" else None
        except (OSError, Closed):
            return None
    return wait_for("the primary", serves)


def follow(host):
    client = Client(host)
    if client.call("REPLICAOF", PRIMARY, 6379) != b"OK":
        raise SystemExit("REPLICAOF is refused")
    client.close()


def kill_one(rng, saved):
    """True: it was the primary."""
    who = rng.randrange(3)
    if who == 0:
        if rng.random() < 0.5:
            saved.call("BGSAVE")
            time.sleep(rng.random() * 0.2)
        Ours(1).kill()
        Ours(1).start()
    else:
        Ours(who + 1).kill()
        Ours(who + 1).start()
        follow(REPLICAS[who - 1])
    return who == 0


def same(primary, replica, what):
    def caught_up():
        ours, theirs = info(primary), info(replica)
        return theirs.get("master_link_status") == "up" and \
            ours["master_repl_offset"] == theirs["slave_repl_offset"]
    wait_for(what + ": the same offset", caught_up, 60)
    digests = [c.call("DEBUG", "DIGEST") for c in (primary, replica)]
    if isinstance(digests[0], Error) or digests[0] != digests[1]:
        raise SystemExit("%s: digests %r" % (what, digests))


def whole(client, keys):
    """Each value is one of those that its key was given."""
    for first in range(0, keys, 1000):
        names = [b"k:%d" % k for k in range(first, min(first + 1000, keys))]
        for name, got in zip(names, client.call("MGET", *names)):
            version = int(got.split(b";")[0].split(b":")[1])
            if got != value(int(name[2:]), version):
                raise SystemExit("%r has the value %r" % (name, got[:80]))


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--kills", type=int, default=test_size(6, 200))
    parser.add_argument("--keys", type=int, default=50000)
    parser.add_argument("--seed", type=int, default=default_seed())
    args = parser.parse_args()
    rng = random.Random(args.seed)
    primary = lead()
    for first in range(0, args.keys, 1000):
        primary.pipeline([[b"SET", b"k:%d" % k, value(k, 0)] for k in range(first, first + 1000)])
    primary.call("SAVE")
    writer, primaries, resyncs = Writer(args.keys, args.seed), 0, 0
    writer.start()
    for host in REPLICAS:
        follow(host)
    for _ in range(args.kills):
        primary = lead()
        primary.call("CONFIG", "SET", "repl-diskless-sync-delay", 0, "repl-diskless-sync", rng.choice(("yes", "no")))
        time.sleep(rng.random() * 0.6)
        resyncs += any(standing(host).get("master_sync_in_progress") == "1" for host in REPLICAS)
        primaries += kill_one(rng, primary)
    writer.stop.set()
    writer.join(10)
    primary, replicas = lead(), [Client(host) for host in REPLICAS]
    primary.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    for host, replica in zip(REPLICAS, replicas):
        same(primary, replica, host)
    for client in (primary, *replicas):
        whole(client, args.keys)
    path = os.path.join(os.environ["LAB_DIR"], "node-1", "dump.rdb")
    subprocess.run(["redis-check-rdb", path], check=True, timeout=60, stdout=subprocess.DEVNULL)
    print("%d kills, %d of the primary, %d during a full resync; %d writes" % (args.kills, primaries, resyncs, writer.written))


if __name__ == "__main__":
    main()
