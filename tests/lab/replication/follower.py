#!/usr/bin/env python3
"""A node as replica of a stock redis-server 7.0.

usage: follower.py [STORY…] [--seconds N] [--seed N]

Runs inside a laboratory with one node. Each story ends with the same data (DEBUG DIGEST), the same offset and the same
replication id on both sides."""
import argparse
import os
import random
import socket
import subprocess
import threading
import time

from tests.lib import random_load
from tests.lib.cases import selected
from tests.lib.cluster import expect
from tests.lib.resp import Client, Error
from tests.lib.size import test_size
from tests.lib.stock import Stock, info, wait_for

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
NODE, SECOND = ("10.77.0.1", 6379), ("10.77.0.2", 6379)
HERE = "10.77.0.254"


class Load(random_load.Load):
    """In one database, and without a change of roles."""

    def __init__(self, address, seed, clients=2):
        super().__init__(address, seed, clients, but=(b"SELECT", b"SWAPDB", b"MOVE", b"REPLICAOF", b"SLAVEOF"))


def follow(node, primary):
    expect("REPLICAOF", node.call("REPLICAOF", primary.host, primary.port), b"OK")


def up(node, seconds=60):
    return wait_for("the link to the primary", lambda: info(node)["master_link_status"] == "up", seconds)


def show(a, b):
    """Two values from shortly before they begin to differ."""
    at = len(os.path.commonprefix([a or b"", b or b""]))
    return at, (a or b"")[max(at - 20, 0):at + 40], (b or b"")[max(at - 20, 0):at + 40]


def differences(primary, replica):
    """The keys that are not the same, with their database and what they hold."""
    def digests(client):
        keys = client.call("KEYS", "*")
        return dict(zip(keys, client.call("DEBUG", "DIGEST-VALUE", *keys))) if keys else {}
    found = []
    for database in range(16):
        for client in (primary, replica):
            client.call("SELECT", database)
        ours, theirs = digests(primary), digests(replica)
        found += [(database, key, *show(primary.call("DUMP", key), replica.call("DUMP", key)),
                   *show(primary.call("GET", key), replica.call("GET", key)),
                   primary.call("PEXPIRETIME", key), replica.call("PEXPIRETIME", key))
                  for key in sorted({*ours, *theirs}) if ours.get(key) != theirs.get(key)]
    return found


def repoint(node, *target):
    """Sends REPLICAOF to a server that may be loading a full resync, during which it rejects the command."""
    def accepted():
        reply = node.call("REPLICAOF", *target)
        if reply.startswith(b"LOADING "):
            return False
        expect("REPLICAOF: %r" % reply, reply[:2], b"OK")
        return True
    wait_for("the end of loading", accepted, 60)


def alone(node):
    """A node that is loading a data set says so until it has."""
    wait_for("REPLICAOF NO ONE", lambda: node.call("REPLICAOF", "NO", "ONE") == b"OK")


def same(primary, replica, what):
    """Once nothing is written any more: all bytes, and what came of them."""
    def caught_up():
        ours, theirs = info(primary), info(replica)
        return ours["master_repl_offset"] == theirs["slave_repl_offset"] and ours
    # A key that has just expired counts for Redis until it deletes it, soon; a replica hides it at once.
    for pause in (0, 0.5, 1):
        time.sleep(pause)
        ours = wait_for(what + ": the same offset", caught_up)
        expect(what + ": ids", info(replica)["master_replid"], ours["master_replid"])
        if replica.call("DEBUG", "DIGEST") == primary.call("DEBUG", "DIGEST"):
            return int(ours["master_repl_offset"])
    raise SystemExit("%s: DEBUG DIGEST, of these keys: %s" % (what, differences(primary, replica)))


def synchronise(node, args):
    """All types under write load, by way of a file and without."""
    for diskless in ("yes", "no"):
        with Stock(HERE, 7500, "--repl-diskless-sync", diskless, "--repl-diskless-sync-delay", "0") as primary:
            with Load((HERE, 7500), args.seed) as load:
                time.sleep(1)
                follow(node, primary)
                up(node)
                time.sleep(args.seconds)
            offset = same(primary.client, node, "synchronise, diskless " + diskless)
            print("synchronise: diskless %s, %d commands, %d keys, offset %d" % (
                diskless, load.written, node.call("DBSIZE"), offset), flush=True)
        alone(node)


def counters(server):
    stats = info(server, "stats")
    return [int(stats["sync_" + name]) for name in ("full", "partial_ok", "partial_err")]


def cut(node, args):
    """Links end at random moments, also inside transactions and long commands: the rest is asked for, nothing anew."""
    rng = random.Random(args.seed)
    with Stock(HERE, 7501, "--repl-diskless-sync-delay", "0", "--repl-backlog-size", "200mb") as primary:
        with Load((HERE, 7501), args.seed + 1) as load:
            follow(node, primary)
            up(node)
            before, cuts = counters(primary.client), 0
            until = time.monotonic() + 2 * args.seconds
            while time.monotonic() < until:
                time.sleep(0.1 + rng.random() * 0.3)
                cuts += primary.client.call("CLIENT", "KILL", "TYPE", "replica")
                up(node)
        offset = same(primary.client, node, "cut")
        after = counters(primary.client)
        full, partial, errors = [b - a for a, b in zip(before, after)]
        expect("cut: full and refused synchronisations", (full, errors), (0, 0))
        if not 0 < partial <= cuts:
            raise SystemExit("cut: %d partial synchronisations after %d cuts" % (partial, cuts))
        print("cut: %d times, %d commands, offset %d" % (cuts, load.written, offset), flush=True)
    alone(node)


def chain(node, args):
    """Stock, ours, stock: the same bytes all the way. Then ours takes over, and the old primary follows it without a
    full synchronisation."""
    with Stock(HERE, 7502, "--repl-diskless-sync-delay", "0") as first, \
            Stock(HERE, 7503, "--replicaof", NODE[0], str(NODE[1])) as last:
        node.call("CONFIG", "SET", "repl-diskless-sync-delay", "0")
        # A PING that the old primary appends just after a promotion would force a full resync.
        for c in (first.client, node):
            expect("CONFIG SET", c.call("CONFIG", "SET", "repl-ping-replica-period", "3600"), b"OK")
        with Load((HERE, 7502), args.seed + 2):
            follow(node, first)
            up(node)
            up(last.client)
            time.sleep(args.seconds)
        same(first.client, node, "chain: first and node")
        same(first.client, last.client, "chain: first and last")
        full = counters(node)[0]
        alone(node)
        expect("a write to the new primary", node.call("SET", "after", "promotion"), b"OK")
        up(last.client)
        follow(first.client, Stock(*NODE))
        up(first.client)
        with Load(NODE, args.seed + 3):
            time.sleep(args.seconds)
        same(node, first.client, "chain: node and the old primary")
        offset = same(node, last.client, "chain: node and last")
        expect("chain: full synchronisations after the promotion", counters(node)[0] - full, 0)
        print("chain: offset %d" % offset, flush=True)
        # And back again: what was the node's own is the other's now.
        alone(first.client)
        follow(node, first)
        up(node)
        with Load((HERE, 7502), args.seed + 4):
            time.sleep(args.seconds)
        same(first.client, node, "chain: back again")
        up(last.client)
        same(first.client, last.client, "chain: back again, last")
        expect("chain: full synchronisations of the node", counters(first.client)[0], 1)
    alone(node)
    expect("CONFIG SET", node.call("CONFIG", "SET", "repl-ping-replica-period", "10"), b"OK")


class Plain(Load):
    """Commands that mean the same on every data set, also while roles change: who may not write is told so."""

    def command(self, generator):
        rng, key = generator.rng, b"p%d" % generator.rng.randrange(200)
        value = b"%d" % rng.randrange(1 << 30)
        return rng.choice(([b"SET", b"s" + key, value], [b"INCR", b"i" + key], [b"RPUSH", b"l" + key, value, value],
                           [b"LPOP", b"l" + key], [b"HSET", b"h" + key, value[:2], value], [b"SADD", b"t" + key, value[:3]],
                           [b"ZADD", b"z" + key, value, value[:2]], [b"DEL", b"s" + key, b"l" + key],
                           [b"APPEND", b"s" + key, value], [b"SETRANGE", b"b" + key, b"%d" % rng.randrange(70000), value]))


class Everywhere(Load):
    """Random commands of all families in all databases, plus SELECT, MOVE, COPY, SWAPDB and FLUSHDB."""

    def command(self, generator):
        rng, key = generator.rng, generator.key
        def database():
            return b"%d" % rng.randrange(16)
        if rng.random() < 0.7:
            return super().command(generator)
        return rng.choice((
            [b"SELECT", database()], [b"SELECT", database()], [b"SELECT", database()], [b"MOVE", key(), database()],
            [b"COPY", key(), key(), b"DB", database(), b"REPLACE"], [b"SWAPDB", database(), database()],
            [b"FLUSHDB"] if rng.random() < 0.2 else [b"DBSIZE"]))


def wait_until_synced(source, replicas):
    """Checks the replication ID too: the link of a chained replica may still be up from its primary's earlier history."""
    def synced(replica):
        state = info(replica)
        return state["master_link_status"] == "up" and state["master_replid"] == info(source)["master_replid"]
    for replica in replicas:
        wait_for("a replica with the primary's history", lambda r=replica: synced(r), 60)


def disconnect_replicas(clients, replicas, args):
    """Disconnects replicas at random times; each must recover by partial resync. Returns the number of disconnects."""
    rng, cuts = random.Random(args.seed), 0
    before = [counters(c)[0] for c in clients]
    until = time.monotonic() + 3 * args.seconds
    while time.monotonic() < until:
        time.sleep(rng.random() * 0.3)
        cuts += rng.choice(clients).call("CLIENT", "KILL", "TYPE", "replica")
        for replica in replicas:
            up(replica)
    expect("full synchronisations after links were cut", [counters(c)[0] for c in clients], before)
    return cuts


def relay(node, args):
    """A chain of Redis, slotwire, slotwire and Redis replicates all databases while its links are disconnected. Then the
    first slotwire node is promoted in mid-stream."""
    second = Client(*SECOND)
    with Stock(HERE, 7505, "--repl-diskless-sync-delay", "0", "--repl-backlog-size", "200mb") as first, \
            Stock(HERE, 7506, "--replicaof", SECOND[0], str(SECOND[1])) as last:
        for c in (node, second):
            c.call("CONFIG", "SET", "repl-diskless-sync-delay", "0", "repl-backlog-size", "200mb")
        replicas = [node, second, last.client]
        with Everywhere((HERE, 7505), args.seed + 5):
            follow(node, first)
            expect("REPLICAOF", second.call("REPLICAOF", *NODE), b"OK")
            wait_until_synced(first.client, replicas)
            cuts = disconnect_replicas([first.client, node, second], replicas, args)
        for what, c in zip(("node", "second", "last"), replicas):
            same(first.client, c, "relay: " + what)
        first.client.pipeline([["SELECT", "7"], ["SET", "last", "word"], ["SELECT", "0"]])
        same(first.client, node, "relay: before the promotion")
        full = counters(node)[0]
        alone(node)
        with Everywhere(NODE, args.seed + 1):
            wait_until_synced(node, replicas[1:])
            cuts += disconnect_replicas([node, second], replicas[1:], args)
        same(node, second, "relay: promoted, second")
        offset = same(node, last.client, "relay: promoted, last")
        expect("relay: full resyncs after the promotion", counters(node)[0], full)
        print("relay: %d disconnects, offset %d" % (cuts, offset), flush=True)
    for c in (second, node):
        alone(c)
        c.call("CONFIG", "SET", "repl-backlog-size", "1mb")
    second.close()


def turmoil(node, args):
    """Four servers, two of them ours, change whom they follow at random moments while clients write to all of them.
    In the end three follow the fourth and are the same."""
    rng = random.Random(args.seed)
    with Stock(HERE, 7507, "--repl-diskless-sync-delay", "0") as a, Stock(HERE, 7508, "--repl-diskless-sync-delay", "0") as b:
        places = [NODE, SECOND, (HERE, 7507), (HERE, 7508)]
        second = Client(*SECOND)
        clients = [node, second, a.client, b.client]
        for c in clients[:2]:
            c.call("CONFIG", "SET", "repl-diskless-sync-delay", "0")
        loads = [Plain(place, args.seed + i, 1) for i, place in enumerate(places)]
        changes = 0
        for load in loads:
            load.__enter__()
        until = time.monotonic() + 3 * args.seconds
        while time.monotonic() < until:
            who, whom = rng.sample(range(4), 2)
            target = ("NO", "ONE") if rng.random() < 0.3 else places[whom]
            clients[who].call("REPLICAOF", *target)
            changes += 1
            time.sleep(rng.random() ** 3)
        for last in range(4):  # each has its turn as the one whom the others follow
            repoint(clients[last], "NO", "ONE")
            for i in range(4):
                if i != last:
                    repoint(clients[i], *places[last])
            for i in range(4):
                if i != last:
                    up(clients[i])
            time.sleep(args.seconds / 4)
        for load in loads:
            load.__exit__()
        for i in range(3):
            offset = same(clients[3], clients[i], "turmoil: %s:%d" % places[i])
        print("turmoil: %d changes, offset %d" % (changes, offset), flush=True)
    for c in (second, node):
        alone(c)
    second.close()


def modes(node, args):
    """repl-diskless-load: what clients see meanwhile, also when the link is cut in the middle. The old data set serves
    until the new one is there; with a file, until that is loaded."""
    seen = set()
    with Stock(HERE, 7512, "--repl-diskless-sync-delay", "0", "--rdb-key-save-delay", "10") as primary:
        primary.client.call("DEBUG", "POPULATE", 20000, "key", 100)
        for mode, diskless in (("disabled", "yes"), ("on-empty-db", "yes"), ("swapdb", "yes"), ("swapdb", "no")):
            node.call("FLUSHALL")
            node.call("SET", "mine", "value")
            node.call("CONFIG", "SET", "repl-diskless-load", mode)
            primary.client.call("CONFIG", "SET", "repl-diskless-sync", diskless)
            follow(node, primary)
            cut = 0
            while info(node)["master_link_status"] != "up":
                aside, got = info(node, "persistence")["async_loading"], node.call("MGET", "mine", "key:1")
                got = "loading" if isinstance(got, Error) else "old" if got[0] else "new" if got[1] else "none"
                seen.add((mode, aside, got))
                if aside == "1" and not cut:
                    cut = primary.client.call("CLIENT", "KILL", "TYPE", "replica")
                time.sleep(0.002)
            same(primary.client, node, "modes: " + mode)
            alone(node)
    node.call("CONFIG", "SET", "repl-diskless-load", "disabled")
    for mode, aside, got in seen:
        expect("modes: %s in %s" % (got, mode), got == "none" or (mode == "swapdb" and got == "loading"), False)
        expect("modes: async_loading in %s" % mode, aside == "1" and mode != "swapdb", False)
    expect("modes: an old data set that serves", ("swapdb", "1", "old") in seen, True)
    print("modes: the old data set serves until the new one is there", flush=True)


def settings(node, args):
    """Passwords, users, what a replica refuses, REPLICAOF inside MULTI as Sentinel says it."""
    readonly = b"READONLY You can't write against a read only replica."
    with Stock(HERE, 7509, "--repl-diskless-sync-delay", "0") as primary:
        client = primary.client
        client.call("SET", "from", "primary")
        client.call("ACL", "SETUSER", "copy", "on", ">word", "+psync", "+replconf", "+ping")
        client.call("CONFIG", "SET", "requirepass", "secret")
        node.call("CONFIG", "SET", "masterauth", "wrong")
        results = node.pipeline([["MULTI"], ["SLAVEOF", HERE, "7509"], ["CONFIG", "GET", "replicaof"], ["EXEC"]])
        expect("SLAVEOF in MULTI", results[-1][0], b"OK")
        expect("CONFIG GET replicaof", node.call("CONFIG", "GET", "replicaof")[1], b"%s 7509" % HERE.encode())
        expect("REPLICAOF twice", node.call("REPLICAOF", HERE, 7509), b"OK Already connected to specified master")
        time.sleep(0.5)
        expect("settings: link with a wrong password", info(node)["master_link_status"], "down")
        node.call("CONFIG", "SET", "replica-serve-stale-data", "no")
        expect("GET of stale data", node.call("GET", "from"),
               b"MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.")
        expect("ROLE of a stale replica", node.call("ROLE")[0], b"slave")
        node.call("CONFIG", "SET", "masterauth", "secret")
        up(node)
        expect("GET", node.call("GET", "from"), b"primary")
        expect("SET on a replica", node.call("SET", "a", "b"), readonly)
        node.call("CONFIG", "SET", "masterauth", "word", "masteruser", "copy", "replica-announce-port", "1234")
        client.call("CLIENT", "KILL", "TYPE", "replica")
        wait_for("a replica with the announced port", lambda: "port=1234" in info(client).get("slave0", ""))
        up(node)  # the primary lists a replica before that has read the reply to PSYNC
        expect("ROLE", node.call("ROLE")[:4], [b"slave", HERE.encode(), 7509, b"connected"])
        wait_for("flags of the primary's client", lambda: b" flags=M " in node.call("CLIENT", "LIST", "TYPE", "master"))
        code = "#!lua name=lib\nredis.register_function('f', function() return 1 end)"
        expect("FUNCTION LOAD", client.call("FUNCTION", "LOAD", code), b"lib")
        # A key that has expired is hidden, and there until the primary says otherwise.
        client.call("DEBUG", "SET-ACTIVE-EXPIRE", "0")
        client.call("SET", "short", "x", "PX", "1")
        time.sleep(0.05)
        expect("WAIT", client.call("WAIT", "1", "5000"), 1)
        expect("GET of an expired key", node.call("GET", "short"), None)
        expect("DBSIZE with an expired key", node.call("DBSIZE"), client.call("DBSIZE"))
        node.call("CONFIG", "SET", "masterauth", "", "masteruser", "", "replica-announce-port", "0",
                  "replica-serve-stale-data", "yes")
        expect("REPLICAOF with no name", node.call("REPLICAOF", "a host", "1"), b"ERR Invalid master host")
        alone(node)
        expect("SET on a primary", node.call("SET", "a", "b"), b"OK")
        print("settings: as Redis", flush=True)


def reloaded(node, args):
    """DEBUG RELOAD goes on from what was saved: the stream that came meanwhile is no continuation of that."""
    with Stock(HERE, 7512, "--repl-diskless-sync-delay", "0") as primary:
        expect("DEBUG POPULATE", primary.client.call("DEBUG", "POPULATE", 50000, "reloaded", 200), b"OK")
        with Load((HERE, 7512), args.seed + 7) as load:
            follow(node, primary)
            up(node)
            for words in (["RELOAD"], ["RELOAD"], ["RELOAD", "NOSAVE"]):
                expect("DEBUG RELOAD", node.call("DEBUG", *words), b"OK")
                up(node)
        offset = same(primary.client, node, "reloaded")
        print("reloaded: %d commands, offset %d" % (load.written, offset), flush=True)
    alone(node)


def restart(node, args):
    """A replica that starts with its file asks for what it has missed, no more."""
    with Stock(HERE, 7511, "--repl-diskless-sync-delay", "0", "--repl-backlog-size", "200mb") as primary:
        with Load((HERE, 7511), args.seed + 6):
            follow(node, primary)
            up(node)
            time.sleep(1)
            expect("CONFIG REWRITE", node.call("CONFIG", "REWRITE"), b"OK")
            expect("SAVE", node.call("SAVE"), b"OK")
            before = counters(primary.client)
            for action in ("kill", "start"):
                subprocess.run([os.path.join(ROOT, "..", "scripts", "lab"), "node", "1", action], check=True, timeout=60,
                               stdout=subprocess.DEVNULL)
            node = Client(*NODE)
            up(node)
            time.sleep(1)
        offset = same(primary.client, node, "restart")
        expect("restart: full synchronisations", counters(primary.client)[0] - before[0], 0)
        print("restart: offset %d" % offset, flush=True)
    alone(node)
    expect("CONFIG REWRITE", node.call("CONFIG", "REWRITE"), b"OK")
    node.close()


def emptied(node, args):
    """A primary that comes back without its data does not take the copy along, unless it is asked for."""
    with Stock(HERE, 7510, "--repl-diskless-sync-delay", "0") as primary:
        follow(node, primary)
        up(node)
        for i in range(100):
            primary.client.call("SET", "key%d" % i, "value")
        same(primary.client, node, "emptied")
    alarms = int(info(node, "slotwire")["replication_alarms"])
    with Stock(HERE, 7510, "--repl-diskless-sync-delay", "0") as primary:
        wait_for("an alarm about an empty primary", lambda: int(info(node, "slotwire")["replication_alarms"]) > alarms)
        expect("emptied: keys that stay", node.call("DBSIZE"), 100)
        follow(node, primary)
        up(node)
        expect("emptied: keys once that was asked for", node.call("DBSIZE"), 0)
    alone(node)
    print("emptied: refused, then taken", flush=True)


def boot(node, args):
    """replicaof in the configuration, and a primary that comes later."""
    expect("SET on a replica without a primary", node.call("SET", "a", "b")[:8], b"READONLY")
    with Stock(HERE, 7500, "--repl-diskless-sync-delay", "0") as primary:
        primary.client.call("SET", "from", "primary")
        up(node)
        same(primary.client, node, "boot")
        print("boot: followed", flush=True)


ID = b"0123456789abcdef0123456789abcdef01234567"
FULL = b"+FULLRESYNC " + ID + b" 100\r\n"
EMPTY = bytes.fromhex("524544495330303130ff") + bytes(8)  # a file without a checksum
MISBEHAVIOUR = {
    "no answer of a primary": b"HTTP/1.1 400 Bad Request\r\n\r\n",
    "a line without an end": b"+" + b"x" * (1 << 20),
    "a bad id": b"+FULLRESYNC " + ID[:39] + b" 100\r\n",
    "a bad offset": b"+FULLRESYNC " + ID + b" -100\r\n",
    "a negative length": FULL + b"$-1\r\n",
    "a huge length": FULL + b"$99999999999999999999\r\n",
    "no RDB": FULL + b"$10\r\n0123456789",
    "a payload that ends early": FULL + b"$%d\r\n" % (len(EMPTY) - 1) + EMPTY[:-1],
    "a payload that is too long": FULL + b"$%d\r\n" % (len(EMPTY) + 4) + EMPTY + b"more",
    "a damaged RDB": FULL + b"$%d\r\n" % (len(EMPTY) + 2) + EMPTY[:9] + b"\x00\x01a\xff" + bytes(7),
    "a mark that never comes": FULL + b"$EOF:" + ID + b"\r\n" + EMPTY + ID[:-1] + b"x",
}
THEN_STREAM = {
    "a foreign database": b"*2\r\n$6\r\nSELECT\r\n$2\r\n99\r\n*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\nb\r\n",
    "an unknown command": b"*2\r\n$6\r\nFOOSET\r\n$1\r\na\r\n",
    "no command": b"*1\r\n$-5\r\n",
}


class Impostor:
    """Listens as a primary and says what it is told once it is asked for data."""

    def __init__(self, says):
        self.says, self.asked = says, 0
        self.socket = socket.create_server((HERE, 7504), reuse_port=True)
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        while True:
            try:
                link, _ = self.socket.accept()
            except OSError:
                return
            with link:
                self.serve(link)

    def serve(self, link):
        heard = b""
        link.settimeout(5)
        try:
            while b"PSYNC" not in heard:
                piece = link.recv(4096)
                if not piece:
                    return
                heard += piece
                link.sendall(b"+OK\r\n" * (piece.count(b"*") - piece.count(b"PSYNC")))
            self.asked += 1
            link.sendall(self.says)
            while link.recv(4096):
                pass
        except OSError:
            pass

    def close(self):
        self.socket.shutdown(socket.SHUT_RDWR)
        self.socket.close()
        self.thread.join(10)


def misbehave(node, args):
    """What no primary says ends the link; the data stays, and the node tries again, or says why not."""
    expect("SET", node.call("SET", "mine", "value"), b"OK")
    node.call("CONFIG", "SET", "repl-timeout", "2")
    ways = [(what, says, "disabled") for what, says in MISBEHAVIOUR.items()]
    ways += [(what, says, "swapdb") for what, says in MISBEHAVIOUR.items() if says.startswith(FULL)]
    for what, says, mode in ways:
        node.call("CONFIG", "SET", "repl-diskless-load", mode)
        what = "%s, repl-diskless-load %s" % (what, mode)
        alarms = int(info(node, "slotwire")["replication_alarms"])
        primary = Impostor(says)
        expect("REPLICAOF", node.call("REPLICAOF", HERE, 7504), b"OK")
        wait_for("misbehave, %s: another attempt" % what, lambda p=primary: p.asked >= 2)
        if says.startswith(FULL) and "never comes" not in what:  # it would come again, and cost the primary a fork each time
            wait_for("misbehave, %s: an alarm" % what,
                     lambda n=alarms: int(info(node, "slotwire")["replication_alarms"]) == n + 1)
            expect("misbehave, %s: attempts" % what, primary.asked, 2)
        expect("misbehave, %s: data" % what, node.call("GET", "mine"), b"value")
        expect("misbehave, %s: link" % what, info(node)["master_link_status"], "down")
        alone(node)
        primary.close()
    for what, says in THEN_STREAM.items():
        alarms = int(info(node, "slotwire")["replication_alarms"])
        primary = Impostor(FULL + b"$%d\r\n" % len(EMPTY) + EMPTY + says)
        expect("REPLICAOF", node.call("REPLICAOF", HERE, 7504), b"OK")
        if what == "no command":
            wait_for("misbehave, %s: another attempt" % what, lambda p=primary: p.asked >= 2)
        else:
            wait_for("misbehave, %s: an alarm" % what,
                     lambda n=alarms: int(info(node, "slotwire")["replication_alarms"]) > n)
        alone(node)
        primary.close()
    node.call("CONFIG", "SET", "repl-timeout", "60", "repl-diskless-load", "disabled")
    print("misbehave: %d ways" % (len(ways) + len(THEN_STREAM)), flush=True)


STORIES = [synchronise, cut, chain, relay, turmoil, modes, settings, emptied, reloaded, restart]


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("stories", nargs="*")
    parser.add_argument("--seconds", type=float, default=test_size(1, 3))
    parser.add_argument("--seed", type=int, default=1)
    args = parser.parse_args()
    for story in selected([*STORIES, boot, misbehave], args.stories) if args.stories else STORIES:
        node = Client(*NODE)
        story(node, args)
        node.close()


if __name__ == "__main__":
    main()
