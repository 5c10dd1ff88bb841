#!/usr/bin/env python3
"""A node as primary of stock redis-servers 7.0.

usage: replicas.py [STORY…] [--seconds N] [--seed N]

Runs inside a laboratory with one node. Each story ends with the same data (DEBUG DIGEST) and the same offset on both
sides."""
import argparse
import os
import random
import signal
import socket
import subprocess
import sys
import tempfile
import time

from tests.lib import random_load
from tests.lib.cases import selected
from tests.lib.cluster import expect
from tests.lib.contents import READ
from tests.lib.resp import Client, Closed, Error, encode
from tests.lib.seed import default_seed
from tests.lib.size import test_size
from tests.lib.stock import Stock, info, prevent_tilt, wait_for

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
NODE = ("10.77.0.1", 6379)
HERE = "10.77.0.254"


def plain(rng):
    """A command that means the same on every replica, as it stands."""
    n, key = rng.randrange(500), rng.randrange(1000)
    value = b"%d" % n if rng.random() < 0.5 else b"v%d" % n * rng.choice((1, 10, 1000))
    return rng.choice((
        [b"SET", b"string:%d" % key, value], [b"INCR", b"counter:%d" % key], [b"APPEND", b"text:%d" % key, b"%d" % n],
        [b"HSET", b"hash:%d" % key, b"f%d" % n, value], [b"HDEL", b"hash:%d" % key, b"f%d" % n],
        [b"RPUSH", b"list:%d" % key, value], [b"LPOP", b"list:%d" % key], [b"SADD", b"set:%d" % key, value],
        [b"SREM", b"set:%d" % key, b"%d" % n], [b"ZADD", b"zset:%d" % key, b"%d" % n, value],
        [b"DEL", b"%s:%d" % (rng.choice((b"string", b"hash", b"list", b"set", b"zset")), key)]))


class Load(random_load.Load):
    everything = True  # else what plain() has

    def __init__(self, seed, address=NODE, but=()):
        super().__init__(address, seed, clients=3, but=but)

    def command(self, generator):
        return super().command(generator) if Load.everything else plain(generator.rng)


class Local:
    """The node, where a Stock is wanted."""

    def __init__(self, client):
        self.client = client


def replica(port, *options):
    return Stock(HERE, port, "--replicaof", NODE[0], str(NODE[1]), *options)


def synced(r):
    return wait_for("the link of a replica", lambda: info(r.client)["master_link_status"] == "up", 60)


def contents(client):
    """A digest for each key of each database, and when it expires."""
    found = {}
    for database in range(16):
        client.call("SELECT", database)
        for key in client.call("KEYS", "*"):
            found[database, key] = client.call("DEBUG", "DIGEST-VALUE", key)[0], client.call("PEXPIRETIME", key)
    client.call("SELECT", 0)
    return found


def described(client, database, key):
    _, kind, encoding, expiry = client.pipeline([("SELECT", database), ("TYPE", key), ("OBJECT", "ENCODING", key),
                                                 ("PEXPIRETIME", key)])
    value = client.call(*READ[kind](key)) if kind in READ else None
    client.call("SELECT", 0)
    return "%.3000r" % ((kind, encoding, expiry, value),)


def different(one, other):
    """The first keys that two servers have otherwise, as text."""
    ours, theirs = contents(one), contents(other)
    keys = [k for k in sorted({*ours, *theirs}) if ours.get(k) != theirs.get(k)]
    return ["%r: %s and %s" % (k, described(one, *k), described(other, *k)) for k in keys[:5]]


def same(node, r, what):
    """Once nothing is written any more: all bytes, and what came of them."""
    def caught_up():
        ours, theirs = info(node), info(r.client)
        return ours["master_repl_offset"] == theirs["slave_repl_offset"] and ours
    ours = wait_for(what + ": the same offset", caught_up)
    expect(what + ": ids", info(r.client)["master_replid"], ours["master_replid"])
    # A key whose time has come is in the replica's digest until its primary has deleted it.
    digests = []
    for _ in range(50):
        digests = [c.call("DEBUG", "DIGEST") for c in (r.client, node)]
        if digests[0] == digests[1]:
            break
        time.sleep(0.1)
    if digests[0] != digests[1]:
        raise SystemExit("%s: other data in %s" % (what, "; ".join(different(r.client, node))))
    return int(ours["master_repl_offset"])


def counters(node):
    stats = info(node, "stats")
    return [int(stats["sync_" + name]) for name in ("full", "partial_ok", "partial_err")]


# ---- stories ----
def follow(node, args):
    """A full synchronisation while clients write, then the stream. The first replica loads the payload as it comes."""
    node.call("ACL", "SETUSER", "copy", "on", ">secret", "+psync", "+replconf", "+ping")
    for diskless, load_by in (("yes", "swapdb"), ("no", "disabled")):
        node.call("CONFIG", "SET", "repl-diskless-sync", diskless)
        with Load(args.seed) as load:
            time.sleep(1)
            with replica(7500, "--repl-diskless-load", load_by, "--masteruser", "copy", "--masterauth", "secret") as r:
                synced(r)
                time.sleep(args.seconds)
                load.__exit__()
                offset = same(node, r, "follow, diskless " + diskless)
                print("follow: diskless %s, %d commands, offset %d" % (diskless, load.written, offset), flush=True)
    node.call("CONFIG", "SET", "repl-diskless-sync", "yes")


def cut(node, args):
    """Links end at random moments: the log has what was missed, so nothing is sent anew."""
    node.call("CONFIG", "SET", "repl-backlog-size", "200mb")
    rng = random.Random(args.seed)
    with replica(7501) as r, Load(args.seed + 1) as load:
        synced(r)
        full, partial, _ = counters(node)
        cuts = 20
        for _ in range(cuts):
            time.sleep(rng.random() * 0.3)
            if rng.random() < 0.5:
                node.call("CLIENT", "KILL", "TYPE", "replica")
            else:
                r.client.call("CLIENT", "KILL", "TYPE", "master")
            wait_for("the link's end", lambda: counters(node)[1] > partial)
            partial = counters(node)[1]
            synced(r)
        load.__exit__()
        same(node, r, "cut")
        expect("full synchronisations", counters(node)[0], full)
        print("cut: %d links cut, %d commands, no full synchronisation" % (cuts, load.written), flush=True)
    node.call("CONFIG", "SET", "repl-backlog-size", "1mb")


def damage(rng, value):
    """Returns value with bytes appended, removed or overwritten."""
    at = rng.randrange(len(value))
    return rng.choice((value + rng.randbytes(1), value + rng.randbytes(rng.randint(2, 9)), value[:-rng.randint(1, 3)],
                       value[:at] + rng.randbytes(1) + value[at + 1:]))


def damaged(node, args):
    """Redis skips a replicated command that fails, so the node must not accept a HyperLogLog that Redis rejects."""
    rng, rounds, rejected = random.Random(args.seed), 1000, 0

    def elements(*counts):
        return [rng.getrandbits(32) for _ in range(rng.choice(counts))]

    with replica(7511) as r:
        synced(r)
        for i in range(rounds):
            key = "damaged:%d" % i
            node.call("PFADD", key, *elements(0, 3, 300, 1600))
            node.call("SET", key, damage(rng, node.call("GET", key)))
            reply = node.call(*rng.choice((["PFMERGE", key + ":union", key], ["PFMERGE", key], ["PFCOUNT", key],
                                           ["PFDEBUG", "TODENSE", key], ["PFADD", key, *elements(1, 5, 300)])))
            rejected += isinstance(reply, Error)
        same(node, r, "damaged")
    expect("some commands were rejected, and some were not", 0 < rejected < rounds, True)
    node.call("FLUSHALL")
    print("damaged: %d of %d commands on damaged HyperLogLogs were rejected" % (rejected, rounds), flush=True)


def chain(node, args):
    """A stock primary, the node as its replica, and a stock replica of that: all have the same bytes."""
    with Stock(HERE, 7506, "--repl-diskless-sync-delay", "0") as first, replica(7507) as last:
        synced(last)
        node.call("REPLICAOF", HERE, 7506)
        with Load(args.seed + 2, address=(HERE, 7506)) as load:
            wait_for("the node's link", lambda: info(node)["master_link_status"] == "up")
            synced(last)
            time.sleep(args.seconds)
        same(first.client, last, "chain, last")
        same(first.client, Local(node), "chain, the node")
        said = info(node)
        expect("the backlog of a replica", said["repl_backlog_active"], "1")
        begin, length = (int(said["repl_backlog_" + field]) for field in ("first_byte_offset", "histlen"))
        expect("the end of its backlog", begin + length - 1, int(said["master_repl_offset"]))
        full = counters(node)[0]
        node.call("REPLICAOF", "NO", "ONE")
        node.call("SET", "mine", "now")
        wait_for("a write of the promoted one", lambda: last.client.call("GET", "mine") == b"now")
        expect("full synchronisations", counters(node)[0], full)
        same(node, last, "chain, promoted")
        print("chain: %d commands through the node, then it was promoted" % load.written, flush=True)


def handover(node, args):
    """FAILOVER hands the role to a stock replica, and back, under writes and without a full synchronisation."""
    expect("nobody there", node.call("FAILOVER"), Error(b"ERR FAILOVER requires connected replicas."))
    with replica(7508) as r:
        synced(r)
        full = counters(node)[0]
        expect("another one", node.call("FAILOVER", "TO", HERE, 1),
               Error(b"ERR FAILOVER target HOST and PORT is not a replica."))
        expect("nothing to end", node.call("FAILOVER", "ABORT"), Error(b"ERR No failover in progress."))
        # Asked of a replica, which each of them is for a moment, it changes the cached count there.
        but = [b"PFCOUNT"]
        for _ in range(3):
            with Load(args.seed + 3, but=but):
                time.sleep(0.5)
                expect("FAILOVER", node.call("FAILOVER", "TO", HERE, 7508, "TIMEOUT", 10000), b"OK")
                wait_for("the replica's new role", lambda: info(r.client)["role"] == "master")
                wait_for("the node's new role", lambda: info(node).get("master_link_status") == "up")
            same(r.client, Local(node), "failover, there")
            with Load(args.seed + 4, address=(HERE, 7508), but=but):
                time.sleep(0.5)
                expect("FAILOVER", r.client.call("FAILOVER", "TO", NODE[0], NODE[1], "TIMEOUT", 10000), b"OK")
                wait_for("the node's old role", lambda: info(node)["role"] == "master")
                wait_for("the replica's old role", lambda: info(r.client).get("master_link_status") == "up")
            same(node, r, "failover, back")
        expect("full synchronisations", [counters(node)[0], counters(r.client)[0]], [full, 0])
        expect("writes", node.call("SET", "a", 1), b"OK")
        r.process.send_signal(signal.SIGSTOP)
        node.call("SET", "a", 2)
        expect("FAILOVER", node.call("FAILOVER", "TIMEOUT", 2000), b"OK")
        expect("its state", info(node)["master_failover_state"], "waiting-for-sync")
        expect("a write behind it", node.call("SET", "a", 3), b"OK")
        expect("its state", info(node)["master_failover_state"], "no-failover")
        r.process.send_signal(signal.SIGCONT)
        same(node, r, "failover, given up")
    print("handover: three times there and back", flush=True)


LIBRARY = "#!lua name=lib\nredis.register_function('f', function(keys) return redis.call('INCR', keys[1]) end)"
SPENDS = "redis.call('SET', KEYS[1], 'spent') local t = {} while true do t[#t + 1] = ('x'):rep(1e6) .. #t end"
TWICE = "redis.call('INCR', KEYS[1]) for i = 1, 1e8 do end return redis.call('INCR', KEYS[2])"


def has_written(node, runs):
    """The probe kills a script that has yet to reach its first write, which then starts again."""
    answer = node.call("SCRIPT", "KILL")
    if answer == b"OK":
        runs.read()
        runs.send("EVAL", TWICE, 2, "first", "second")
    return answer[:10] == b"UNKILLABLE"


def scripts(node, args):
    """Scripts that are ended by force, and a FAILOVER in the middle of one: both sides have all that it did. Libraries of
    functions go where the data goes."""
    with replica(7525) as r:
        synced(r)
        expect("FUNCTION LOAD", node.call("FUNCTION", "LOAD", "REPLACE", LIBRARY), b"lib")
        spent = node.call("EVAL", SPENDS, 1, "budget")
        expect("a script without memory: %r" % spent[:200], isinstance(spent, Error) and b"not enough memory" in spent, True)
        runs = Client(*NODE, timeout=60)
        runs.send("EVAL", "redis.call('GET', KEYS[1]) while true do end", 1, "budget")
        wait_for("SCRIPT KILL", lambda: node.call("SCRIPT", "KILL") == b"OK")
        expect("what was killed", runs.read()[:28], b"ERR Script killed by user wi")
        same(node, r, "scripts, ended")
        full = counters(node)[0]
        for count in range(1, 4):
            runs.send("EVAL", TWICE, 2, "first", "second")
            wait_for("a script that has written", lambda: has_written(node, runs))
            expect("FAILOVER", node.call("FAILOVER", "TO", HERE, 7525), b"OK")
            expect("the script's reply", runs.read(), count)
            wait_for("the replica's new role", lambda: info(r.client)["role"] == "master")
            wait_for("the node's new role", lambda: info(node).get("master_link_status") == "up")
            expect("both counters", r.client.call("MGET", "first", "second"), [b"%d" % count] * 2)
            expect("FCALL", r.client.call("FCALL", "f", 1, "calls"), 2 * count - 1)
            same(r.client, Local(node), "scripts, failover there")
            expect("FAILOVER", r.client.call("FAILOVER", "TO", NODE[0], NODE[1]), b"OK")
            wait_for("the node's old role", lambda: info(node)["role"] == "master")
            wait_for("the replica's old role", lambda: info(r.client).get("master_link_status") == "up")
            expect("FCALL", node.call("FCALL", "f", 1, "calls"), 2 * count)
            same(node, r, "scripts, failover back")
        expect("full synchronisations", counters(node)[0], full)
        runs.close()
    print("scripts: ended by force; three failovers in the middle of one", flush=True)


def end_of_catch_up(node):
    """Waits until the primary considers the full resync complete. Until then it spills the backlog and keeps the link.
    The link's lcore checks that at most once per millisecond, so the second write makes it run after the first ACK."""
    for _ in range(2):
        node.call("SET", "big", "")
        expect("WAIT", node.call("WAIT", 1, 30000), 1)
        time.sleep(0.01)


def slow(node, args):
    """A replica that takes nothing is let go at its limit, and begins anew."""
    node.call("CONFIG", "SET", "client-output-buffer-limit", "replica 8mb 0 0")
    with replica(7502) as r:
        synced(r)
        end_of_catch_up(node)
        full = counters(node)[0]
        r.process.send_signal(signal.SIGSTOP)
        value = b"x" * 100000
        for _ in range(400):
            node.call("SET", "big", value)
        wait_for("its end", lambda: info(node)["connected_slaves"] == "0")
        r.process.send_signal(signal.SIGCONT)
        wait_for("another full synchronisation", lambda: counters(node)[0] == full + 1)
        synced(r)
        same(node, r, "slow")
    node.call("CONFIG", "SET", "client-output-buffer-limit", "replica 256mb 64mb 60")
    print("slow: cut at its limit, synchronised anew", flush=True)


def pressed(node, args):
    """More is written during a full synchronisation than may be kept for it: writers go slower, or the
    writes are spilled to disk, and it ends."""
    node.call("CONFIG", "SET", "client-output-buffer-limit", "replica 8mb 0 0")
    node.call("DEBUG", "POPULATE", 300000, "pressed", 100)
    full = counters(node)[0]
    writers = subprocess.Popen(["redis-benchmark", "-h", NODE[0], "-t", "set", "-d", "100", "-P", "16", "-r", "1000",
                                "-n", "1000000000"], stdout=subprocess.DEVNULL)
    try:
        for mode, spill in ("yes", "0"), ("no", "0"), ("yes", "64gb"):
            expect("CONFIG SET", node.call("CONFIG", "SET", "repl-diskless-sync", mode, "repl-spill-limit", spill), b"OK")
            # How much the writers manage during one synchronisation depends on the machine: repeat until it is enough.
            for _ in range(10):
                before = int(info(node)["master_repl_offset"])
                full += 1
                with replica(7524) as r:
                    synced(r)
                    written = int(info(node)["master_repl_offset"]) - before
                if written > 4 << 20:
                    break
            expect("pressed: written meanwhile: %d" % written, written > 4 << 20, True)
    finally:
        writers.kill()
        writers.wait()
    expect("pressed: full synchronisations", counters(node)[0], full)
    node.call("CONFIG", "SET", "client-output-buffer-limit", "replica 256mb 64mb 60", "repl-diskless-sync", "yes")
    node.call("FLUSHALL")
    print("pressed: synchronised at once, though writers were fast", flush=True)


def waiting(node, args):
    """WAIT, ROLE and min-replicas-to-write."""
    expect("WAIT without replicas", node.call("WAIT", 1, 50), 0)
    with replica(7503) as r, replica(7504) as other:
        synced(r)
        synced(other)
        wait_for("both online", lambda: len(node.call("ROLE")[2]) == 2)
        for i in range(200):
            node.call("SET", "counted", i)
            expect("WAIT 2", node.call("WAIT", 2, 5000), 2)
            expect("what is there", r.client.call("GET", "counted"), b"%d" % i)
        expect("ROLE", sorted(n[1] for n in node.call("ROLE")[2]), [b"7503", b"7504"])
        node.call("CONFIG", "SET", "min-replicas-max-lag", 2, "min-replicas-to-write", 2)
        wait_for("writes with two", lambda: node.call("SET", "a", 1) == b"OK")
        other.process.send_signal(signal.SIGSTOP)
        node.call("SET", "a", 2)
        expect("WAIT for the one that runs", node.call("WAIT", 1, 20000), 1)
        expect("WAIT for one that is stopped", node.call("WAIT", 2, 100), 1)
        wait_for("writes with one", lambda: node.call("SET", "a", 1) == Error(
            b"NOREPLICAS Not enough good replicas to write."))
        other.process.send_signal(signal.SIGCONT)
        wait_for("writes with two again", lambda: node.call("SET", "a", 3) == b"OK")
        node.call("CONFIG", "SET", "min-replicas-to-write", 0)
        same(node, r, "waiting")
    print("waiting: WAIT, ROLE, min-replicas-to-write", flush=True)


def fetch(option, path):
    subprocess.run(["redis-cli", "-h", NODE[0], option, path], check=True, timeout=60, stdout=subprocess.DEVNULL,
                   stderr=subprocess.DEVNULL)


def tools(node, args):
    """redis-cli --rdb takes a file that redis-server loads, --replica shows the stream."""
    node.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    with tempfile.TemporaryDirectory() as folder:
        path = os.path.join(folder, "dump.rdb")
        fetch("--rdb", path)
        subprocess.run(["redis-check-rdb", path], check=True, timeout=60, stdout=subprocess.DEVNULL)
        with Stock(HERE, 7505, "--dbfilename", "dump.rdb", "--dir", folder) as loaded:
            wait_for("its data", lambda: info(loaded.client, "persistence").get("loading") == "0")
            expect("digest of the file", loaded.client.call("DEBUG", "DIGEST"), node.call("DEBUG", "DIGEST"))
        empty = os.path.join(folder, "functions.rdb")
        fetch("--functions-rdb", empty)
        subprocess.run(["redis-check-rdb", empty], check=True, timeout=60, stdout=subprocess.DEVNULL)
    follower = subprocess.Popen(["redis-cli", "-h", NODE[0], "--replica"], stdout=subprocess.PIPE,
                                stderr=subprocess.DEVNULL, text=True)
    wait_for("redis-cli --replica", lambda: b"S" in node.call("CLIENT", "LIST", "TYPE", "replica"))
    wait_for("it is online", lambda: "state=online" in info(node).get("slave0", ""))
    node.call("SET", "seen", "by redis-cli")
    for line in follower.stdout:
        if "by redis-cli" in line:
            break
    follower.kill()
    follower.wait()
    print("tools: redis-cli --rdb and --replica", flush=True)


def silent(node, args):
    """A hundred connections that ask for everything and never read."""
    before = int(info(node, "memory")["used_memory"])
    node.call("CONFIG", "SET", "repl-timeout", 3)
    value = os.urandom(1000000)
    for i in range(30):
        node.call("SET", "large:%d" % i, value)
    connections, full = [], counters(node)[0]
    for _ in range(100):
        s = socket.create_connection(NODE)
        s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        s.sendall(encode(["REPLCONF", "capa", "eof"]) + encode(["SYNC"]))
        connections.append(s)
    wait_for("their full resync", lambda: counters(node)[0] > full)
    peak, until = 0, time.monotonic() + 60
    while time.monotonic() < until and (peak == 0 or info(node)["connected_slaves"] != "0"):
        peak = max(peak, int(info(node, "memory")["used_memory"]) - before)
        node.call("SET", "still", "there")
        time.sleep(0.05)
    expect("replicas that never read", info(node)["connected_slaves"], "0")
    for s in connections:
        s.close()
    node.call("CONFIG", "SET", "repl-timeout", 60)
    expect("memory: %d MB for 30 MB of data" % (peak >> 20), peak < 400 << 20, True)
    node.call("FLUSHALL")
    print("silent: 100 replicas that never read took %d MB" % (peak >> 20), flush=True)


def odd(node, args):
    """Ids and offsets that nobody has."""
    own = info(node)["master_replid"]
    rng = random.Random(args.seed)
    valid = 5  # of the offsets: with another one it is no replica
    words = [b"?", b"", b"x", b"0" * 40, own.encode(), own.upper().encode(), own.encode() + b"0", b"\xff" * 40]
    offsets = [b"-1", b"0", b"1", b"-9223372036854775808", b"9223372036854775807", b"9223372036854775808", b"abc", b""]
    for _ in range(200):
        c = Client(*NODE)
        c.send(b"REPLCONF", rng.choice((b"capa", b"listening-port", b"ip-address", b"rdb-only", b"ack", b"nonsense")),
               rng.choice(words + offsets))
        offset = rng.randrange(len(offsets))
        c.send(b"PSYNC", rng.choice(words), offsets[offset])
        for _ in range(rng.randrange(3)):
            c.send(b"REPLCONF", b"ACK", rng.choice(offsets))
            c.send(b"SET" if offset < valid else b"GET", b"by a replica", *[b"1"][:offset < valid])
        c.sock.settimeout(0.02)
        try:
            c.sock.recv(1000)
        except (OSError, Closed):
            pass
        c.close()
    expect("a replica's own writes", node.call("EXISTS", "by a replica"), 0)
    wait_for("their end", lambda: info(node)["connected_slaves"] == "0")
    print("odd: 200 replicas with odd words", flush=True)


def node_starts_anew(end="kill"):
    """Killed or stopped, and there again at once."""
    for action in (end, "start"):
        subprocess.run([os.path.join(ROOT, "..", "scripts", "lab"), "node", "1", action], check=True, timeout=60,
                       stdout=subprocess.DEVNULL)
    return Client(*NODE, timeout=60)


def ended(node, args):
    """SIGTERM while FAILOVER waits for a replica, and a client for writes to go on: the data is saved first."""
    with replica(7509) as r:
        synced(r)
        node.call("CONFIG", "SET", "save", "3600 1", "shutdown-timeout", "1")
        r.process.send_signal(signal.SIGSTOP)
        node.call("SET", "kept", "in the file")
        expect("FAILOVER", node.call("FAILOVER"), b"OK")
        wait_for("writes to stand still", lambda: info(node)["master_failover_state"] == "waiting-for-sync")
        waits = Client(*NODE)
        waits.send_raw(b"".join(encode(c) for c in (["MULTI"], ["DEBUG", "OBJECT", "kept"], ["EXEC"])))
        time.sleep(0.3)
        node = node_starts_anew("stop")
        wait_for("the node to serve", lambda: node.call("PING") == b"PONG")
        expect("what was saved", node.call("GET", "kept"), b"in the file")
        node.call("FLUSHALL")
        os.remove(os.path.join(os.environ["LAB_DIR"], "node-1", "dump.rdb"))
    print("ended: saved in the middle of a FAILOVER", flush=True)


def aborted(node, _):
    """SHUTDOWN waits for a replica that stands still, and INFO says for how long at most, until it is given up."""
    with replica(7510) as r:
        synced(r)
        node.call("CONFIG", "SET", "shutdown-timeout", "60")
        r.process.send_signal(signal.SIGSTOP)
        node.call("SET", "late", "x")
        ends = Client(*NODE)
        ends.send("SHUTDOWN")
        wait_for("INFO to tell of it", lambda: 0 < int(info(node, "server").get("shutdown_in_milliseconds", 0)) <= 60000)
        expect("SHUTDOWN ABORT", node.call("SHUTDOWN", "ABORT"), b"OK")
        expect("SHUTDOWN", ends.read(), b"ERR Errors trying to SHUTDOWN. Check logs.")
        expect("that it ends", "shutdown_in_milliseconds" in info(node, "server"), False)
        ends.close()
        r.process.send_signal(signal.SIGCONT)
        node.call("CONFIG", "SET", "shutdown-timeout", "10")
    print("aborted: INFO told of the end, and of none", flush=True)


def connected(host, port):
    try:
        return Client(host, port)
    except OSError:
        return None


def anew(host, port):
    """INFO replication by a connection of its own: Sentinel ends those of whom it gives a new role."""
    try:
        client = Client(host, port)
        try:
            return info(client)
        finally:
            client.close()
    except (Closed, OSError):
        return {"role": "unknown"}


def handed(new, address, old, digest):
    """By REPLICAOF: old, which may be without data, follows new."""
    expect("REPLICAOF NO ONE", new.call("REPLICAOF", "NO", "ONE"), b"OK")
    expect("REPLICAOF", old.call("REPLICAOF", *address), b"OK")
    wait_for("the link of a replica", lambda: info(old)["master_link_status"] == "up", 60)
    expect("DEBUG DIGEST", old.call("DEBUG", "DIGEST"), digest)


def sentinel(folder, port):
    """Watches the node."""
    path = os.path.join(folder, "sentinel.conf")
    with open(path, "w", encoding="ascii") as f:
        f.write("port %d\nbind %s\nprotected-mode no\ndir %s\nlogfile sentinel.log\nsentinel monitor lab %s %d 1\n"
                "sentinel down-after-milliseconds lab 1000\nsentinel failover-timeout lab 5000\n"
                % (port, HERE, folder, *NODE))
    return subprocess.Popen(["redis-server", path, "--sentinel"])


def wait_for_marker():
    """The node records on disk that its replicas have data. The pause lets it remove an earlier marker first."""
    time.sleep(1)
    wait_for("the marker file", lambda: os.path.exists(os.path.join(os.environ["LAB_DIR"], "node-1", "dump.rdb.replicas")))


def emptied(_, args):
    """A primary without a file is killed and starts at once. Redis takes its replica's data along. The node serves
    nobody until Sentinel has put the replica in its place, or until it is told to."""
    keys = 1000
    with Stock(HERE, 7520, "--repl-diskless-sync-delay", "0") as theirs, \
            Stock(HERE, 7521, "--replicaof", HERE, "7520") as copy:
        synced(copy)
        theirs.client.pipeline([[b"SET", b"key:%d" % i, b"value"] for i in range(keys)])
        wait_for("the copy", lambda: copy.client.call("DBSIZE") == keys)
        theirs.end()
        theirs.start()
        wait_for("Redis's replica to lose its data", lambda: copy.client.call("DBSIZE") == 0)
    node = node_starts_anew()  # replicas of other stories may have data, too
    node.call("CONFIG", "SET", "empty-primary-restart", "serve", "repl-diskless-sync-delay", 0)
    wait_for("the node to serve", lambda: node.call("PING") == b"PONG")
    node.call("CONFIG", "SET", "empty-primary-restart", "yield")
    with replica(7522) as r, tempfile.TemporaryDirectory() as folder:
        synced(r)
        node.pipeline([[b"SET", b"key:%d" % i, b"value"] for i in range(keys)])
        same(node, r, "emptied")
        digest = r.client.call("DEBUG", "DIGEST")
        wait_for_marker()
        node = node_starts_anew()
        expect("PING", node.call("PING")[:8], b"ERR This")
        expect("GET", node.call("GET", "key:1")[:8], b"LOADING ")
        expect("PSYNC", node.call("PSYNC", "?", "-1")[:8], b"LOADING ")
        time.sleep(3)
        expect("keys of the replica", r.client.call("DBSIZE"), keys)
        handed(r.client, (HERE, 7522), node, digest)
        handed(node, NODE, r.client, digest)
        watch = sentinel(folder, 26400)
        try:
            watcher = wait_for("Sentinel", lambda: connected(HERE, 26400))
            prevent_tilt(watcher)
            wait_for("Sentinel to know the replica", lambda: watcher.call("SENTINEL", "REPLICAS", "lab"))
            wait_for_marker()
            node = node_starts_anew()
            wait_for("Sentinel to make the replica the primary", lambda: anew(HERE, 7522)["role"] == "master")
            wait_for("the node to follow it", lambda: anew(*NODE).get("master_link_status") == "up", 60)
            expect("PING of Sentinel, which ends at a reply too many", watcher.call("PING"), b"PONG")
        finally:
            watch.kill()
            watch.wait()
        node = Client(*NODE, timeout=60)
        expect("DEBUG DIGEST of the node", node.call("DEBUG", "DIGEST"), digest)
        expect("PING", node.call("PING"), b"PONG")
        expect("REPLICAOF NO ONE", node.call("REPLICAOF", "NO", "ONE"), b"OK")
        expect("CONFIG REWRITE, as Sentinel did", node.call("CONFIG", "REWRITE"), b"OK")
    with replica(7523) as r:
        synced(r)
        wait_for_marker()
        node = node_starts_anew()
        expect("PING", node.call("PING")[:8], b"ERR This")
        node.call("CONFIG", "SET", "empty-primary-restart", "serve", "repl-diskless-sync-delay", 0)
        wait_for("the node to serve", lambda: node.call("PING") == b"PONG")
        wait_for("the replica to follow", lambda: r.client.call("DBSIZE") == 0)
    print("emptied: Redis's replica has no keys, ours %d" % keys, flush=True)


STORIES = (follow, cut, damaged, chain, handover, scripts, slow, pressed, waiting, tools, silent, odd, aborted, ended,
           emptied)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("stories", nargs="*", default=[s.__name__ for s in STORIES])
    parser.add_argument("--seconds", type=float, default=test_size(1.5, 5))
    parser.add_argument("--plain", action="store_true", help="only commands that mean the same wherever they run")
    parser.add_argument("--seed", type=int, default=default_seed())
    args = parser.parse_args()
    print("replicas: seed", args.seed, flush=True)
    Load.everything = not args.plain
    node = Client(*NODE, timeout=60)
    node.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    for story in selected(STORIES, args.stories):
        # The node hears of the end of an earlier story's replicas a moment after it.
        wait_for("a node without replicas", lambda: anew(*NODE).get("connected_slaves") == "0")
        story(node, args)
    return 0


if __name__ == "__main__":
    sys.exit(main())
