"""Copies on different servers have the same data after writes that those servers would evaluate differently.

Node 1 is the primary of Redis 7.0, Redis 8 and Valkey. Node 2 then replicates from Redis 8 and from Valkey.
usage: mixed_servers.py [COMMANDS [SEED]], in a lab of two nodes"""
import contextlib
import os
import random
import shutil
import sys

from tests.conformance.effects import LEFT_OUT
from tests.conformance.generate import Generator
from tests.conformance.streams import expect_equal, fields, follow, stream_state
from tests.lib import aof_node
from tests.lib.cluster import STOCK_IP, end_with, expect, within
from tests.lib.resp import Client, Error
from tests.lib.seed import default_seed
from tests.lib.size import test_size
from tests.lib.stock import Stock, info

PROGRAMS = {"Redis 7.0": shutil.which("redis-server", path=os.defpath), "Redis 8": "redis-8.8-server",
            "Valkey": "valkey-9.1-server"}
READERS = {b"string": ["GET"], b"list": ["LRANGE", 0, -1], b"set": ["SMEMBERS"], b"hash": ["HGETALL"],
           b"zset": ["ZRANGE", 0, -1, "WITHSCORES"]}
FAR = 4102444800000
# The servers disagree on the back-length of a listpack element with a string of this size.
DISPUTED = "x" * 16378
RAISED_LIMITS = "CONFIG SET list-max-listpack-size -5 hash-max-listpack-value 20000 zset-max-listpack-value 20000"
DISPUTED_VALUES = f"RPUSH list a {DISPUTED} b; HSET hash a {DISPUTED} b c; ZADD zset 1 {DISPUTED} 2 b; SADD set {DISPUTED} b"
LIBRARY = "#!lua name=library\nredis.register_function('one', function() return 1 end)"
MANY = " ".join(f"m{i}" for i in range(40))
NUMBERS = ("+1", "1.", ".5", "-.5e1", "1E+2", "007", "+inf", "Infinity", "-INF", "1e-310", "4.9e-324", "0x1p3", "0." + "3" * 400)

# Each is a series of commands that must succeed on the node.
WRITES = (
    "ZADD a 5 m; ZADD b inf m 1 n; ZINTERSTORE sum 2 a b WEIGHTS 1 0; ZINTERSTORE min 2 a b WEIGHTS 1 0 AGGREGATE MIN",
    "ZADD a -5 m; ZADD b 0 m 1 n; ZINTERSTORE max 2 a b WEIGHTS 1 inf AGGREGATE MAX",
    f"RPUSH l {MANY}; SORT l BY w* ALPHA LIMIT 3 9 STORE d; SORT l BY w* ALPHA DESC STORE e",
    "".join(f"GEOADD g 13 38 m{i}; " for i in range(40)) + "GEOSEARCHSTORE d g FROMLONLAT 13 38.01 BYRADIUS 9 km COUNT 7",
    "".join(f"GEOADD g 13 {30 + i / 7} m{i}; " for i in range(40)) + "GEORADIUSBYMEMBER g m3 900 km STOREDIST d",
    "XADD s 1 f v; XGROUP CREATE s g 0 ENTRIESREAD 9; XGROUP CREATE s h 0; XGROUP SETID s h 1 ENTRIESREAD 9",
    "XADD s 1 f v; XADD s 2 f v; XGROUP CREATE s g $ ENTRIESREAD 2; XTRIM s MAXLEN 0; XSETID s 2 ENTRIESADDED 1",
    "XADD s 1 f v; XADD s MAXLEN ~ 0 LIMIT 5 * f v; XADD s MINID ~ 1 LIMIT 5 * f v",
    f"SET k old; MOVE k 1; RPUSH k new; PEXPIREAT k {FAR}; MOVE k 1 REPLACE; SET j 1; MOVE j 1 REPLACE; SET after 1",
    *(f"ZADD z {n} m; ZINCRBY y {n} m; ZUNIONSTORE u 1 z WEIGHTS {n}; ZRANGESTORE r z {n} inf BYSCORE; "
      f"ZREMRANGEBYSCORE y {n} inf" for n in NUMBERS),
    *(f"RPUSH l 3 {n} 1; SORT l STORE d" for n in NUMBERS if "e-3" not in n),
)
# What only that server accepts, and propagates unchanged. Not every version has each, so errors are allowed.
PEER_WRITES = {
    "Redis 8": ("SET k a; SET k b IFEQ x IFEQ a; SET k c IFEQ b XX; SET j d IFNE x NX",),
    "Valkey": (
        f"SET k old; MOVE k 1; RPUSH k new; PEXPIREAT k {FAR}; MOVE k 1 REPLACE",
        f"HSET h a 1 b 2; HPEXPIREAT h {FAR} FIELDS 1 a; HPEXPIREAT h {FAR + 1} XX GT FIELDS 2 a b; HSET h c 3",
        f"HSET h a 1 b 2; HPEXPIREAT h {FAR} FIELDS 1 a; HPEXPIREAT h {FAR - 1} LT XX LT FIELDS 2 a b",
        f"HSETEX h PXAT {FAR} PXAT {FAR + 1} FIELDS 1 a 1; HSETEX h KEEPTTL KEEPTTL FIELDS 1 a 2",
    ),
}


def value_of(client, key, with_field_ttls):
    kind = client.call("TYPE", key)
    if kind == b"stream":
        state = stream_state(client.call("XINFO", "STREAM", key, "FULL", "COUNT", 0))
        # The lag is an estimate that each server derives in its own way.
        return state[b"entries"], state[b"last-generated-id"], state[b"entries-added"], \
            [group | {b"lag": None} for group in state[b"groups"]]
    name, *options = READERS[kind]
    reply = client.call(name, key, *options)
    if kind == b"zset":
        return reply[::2], [float(score) for score in reply[1::2]]
    if kind == b"hash" and with_field_ttls:
        return {f: (v, client.call("HPEXPIRETIME", key, "FIELDS", 1, f)) for f, v in fields(reply).items()}
    return fields(reply) if kind == b"hash" else sorted(reply) if kind == b"set" else reply


def contents(client, with_field_ttls=False):
    found = {}
    for db in info(client, "keyspace"):
        client.call("SELECT", db[2:])
        for key in client.call("KEYS", "*"):
            found[db, key] = client.call("PEXPIRETIME", key), value_of(client, key, with_field_ttls)
    client.call("SELECT", 0)
    return found


def expect_copies(what, primary, replicas, with_field_ttls=False):
    offset = int(info(primary)["master_repl_offset"])
    wanted = contents(primary, with_field_ttls)
    for name, replica in replicas.items():
        within(30, f"{name} applies {what[:200]}", lambda r=replica: int(info(r)["slave_repl_offset"]) >= offset)
        expect_equal(f"{name} after {what[:200]}", contents(replica, with_field_ttls), wanted)


def run(client, text):
    """Returns the commands that have failed."""
    commands = [command.split() for command in text.split(";")]
    return [command for command in commands if isinstance(client.call(*command), Error)]


def check_function_restore(node, peers):
    """Redis 7.0 rejects the payloads of both later servers, and each of those rejects the other's."""
    expect("FUNCTION LOAD", node.call("FUNCTION", "LOAD", LIBRARY), b"library")
    expect_copies("FUNCTION LOAD", node, peers)
    for payload in [peers[name].call("FUNCTION", "DUMP") for name in PEER_WRITES]:
        expect("FUNCTION RESTORE", node.pipeline([("FUNCTION", "FLUSH"), ("FUNCTION", "RESTORE", payload)]), [b"OK"] * 2)
        expect_copies("FUNCTION RESTORE", node, peers)
        for name, peer in peers.items():
            expect(f"the libraries of {name}", len(peer.call("FUNCTION", "LIST")), 1)


def check_node_as_primary(node, peers, count, rng):
    expect("failed commands", run(node, f"CONFIG SET repl-diskless-sync-delay 0; {RAISED_LIMITS}; {DISPUTED_VALUES}"), [])
    for peer in peers.values():
        follow(peer, node, "10.77.0.1", 6379)
    expect_copies("a full resync", node, peers)
    for text in WRITES:
        expect("failed commands", run(node, "FLUSHALL; " + text), [])
        expect_copies(text, node, peers)
    check_function_restore(node, peers)
    generator = Generator(rng)
    for _ in range(0, count, 50):
        commands = [c for c in (generator.command() for _ in range(50)) if c and c[0].upper() not in LEFT_OUT]
        node.pipeline(commands)
        expect_copies("random commands", node, peers)
    for peer in peers.values():
        expect("REPLICAOF", peer.call("REPLICAOF", "NO", "ONE"), b"OK")


def check_peer_as_primary(name, peer, replica):
    stream = f"XADD stream 1 {DISPUTED} {DISPUTED} f v; XADD stream 2 f {'y' * 2097146}"
    setup = f"FLUSHALL; CONFIG SET repl-diskless-sync-delay 0; {RAISED_LIMITS}; {DISPUTED_VALUES}; {stream}"
    expect("failed commands", run(peer.client, setup), [])
    follow(replica, peer.client, peer.host, peer.port)
    expect_copies(f"a full resync from {name}", peer.client, {"the node": replica})
    for key in peer.client.call("KEYS", "*"):
        payload = peer.client.call("DUMP", key)
        expect("RESTORE", peer.client.call("RESTORE", b"copy of " + key, 0, payload), b"OK")
    expect_copies(f"RESTORE on {name}", peer.client, {"the node": replica})
    for text in PEER_WRITES[name]:
        for command in run(peer.client, "FLUSHALL; " + text):
            print(f"this version of {name} refuses {' '.join(command)}")
        expect_copies(text, peer.client, {"the node": replica}, with_field_ttls=True)


def check_pending_of_deleted_entry(valkey, replica):
    """An AOF without a preamble recreates pending entries with XCLAIM."""
    expect("failed commands", run(valkey.client, "FLUSHALL; XADD s 1 f v; XADD s 2 f v; XGROUP CREATE s g 0; "
                                  "XREADGROUP GROUP g c STREAMS s >; XDEL s 1; CONFIG SET aof-use-rdb-preamble no; "
                                  "CONFIG SET appendonly yes"), [])
    within(30, "Valkey has written its AOF", lambda: info(valkey.client, "persistence")["aof_rewrite_in_progress"] == "0")
    aof_node.lab("stop")
    shutil.rmtree(aof_node.FOLDER)
    shutil.copytree(os.path.join(valkey.folder.name, "appendonlydir"), aof_node.FOLDER)
    aof_node.lab("start")
    node = aof_node.connect()
    expect_equal("Valkey's AOF", contents(node), contents(valkey.client))
    expect("a client cannot create one", node.call("XCLAIM", "s", "g", "c", 0, "0-5", "FORCE", "JUSTID"), [])
    expect("CONFIG SET", node.call("CONFIG", "SET", "repl-diskless-sync-delay", 0), b"OK")
    follow(replica, node, aof_node.HOST, 6379)
    expect("XCLAIM drops it", node.call("XCLAIM", "s", "g", "c", 0, 1), [])
    expect_copies("XCLAIM of a deleted entry", node, {"the replica": replica})
    expect("REPLICAOF", replica.call("REPLICAOF", "NO", "ONE"), b"OK")


def main():
    count = int(sys.argv[1]) if len(sys.argv) > 1 else test_size(2000, 100000)
    seed = int(sys.argv[2]) if len(sys.argv) > 2 else default_seed()
    print("seed", seed, flush=True)
    node, replica = aof_node.connect(), Client("10.77.0.2")
    with contextlib.ExitStack() as stack:
        peers = {name: stack.enter_context(Stock(STOCK_IP, 7400 + i, program=program))
                 for i, (name, program) in enumerate(PROGRAMS.items())}
        check_node_as_primary(node, {name: peer.client for name, peer in peers.items()}, count, random.Random(seed))
        for name in PEER_WRITES:
            check_peer_as_primary(name, peers[name], replica)
        check_pending_of_deleted_entry(peers["Valkey"], replica)


if __name__ == "__main__":
    end_with(main)
