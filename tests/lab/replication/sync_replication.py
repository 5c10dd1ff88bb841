#!/usr/bin/env python3
"""The promise of synchronous replication, as clients and operators see it.

Nodes 1 to 3 are primaries. Node 4 is the replica of node 1; the other two shards have none. Nodes 5 and 6 become a
fourth shard. The test withholds the replica's acknowledgements with a packet filter, which leaves the bus and thus the
lease intact. The filter stays until the test has seen that the replies are held, so no check depends on timing."""
import os
import select
import socket
import struct
import subprocess
import time
from contextlib import contextmanager

from tests.lib import sync, tls
from tests.lib.cluster import Failed, Ours, all_ok, await_link, end_with, expect, key_slot, promote, slot_owners, within
from tests.lib.partition import dropping
from tests.lib.resp import Client, Closed, Error, encode
from tests.lib.shard_writer import ShardWriter, tag_in
from tests.lib.slot_jobs import SYNC_START_LIMITS, TIME_LIMITS, Attempts
from tests.lib.stock import info_fields

TLS_PORT = 7000
RANGES = ((0, 5460), (5461, 10922), (10923, 16383))
NODES = [Ours(number) for number in range(1, 7)]
PRIMARY, REPLICA = NODES[0], NODES[3]
LOAD_TAG = tag_in(0, 100)
LOAD_SLOT = key_slot(LOAD_TAG)
OBSERVE_SECONDS = 0.2  # a longer stall can only hide a defect
started = time.monotonic()


def key(number, name="key"):
    """Returns a key of the first shard. Each number has a slot of its own."""
    return b"{%s}%s" % (tag_in(200 + 50 * number, 249 + 50 * number), name.encode())


def ok(node, *words):
    expect("%r: %s" % (node, words[:4]), node.call(*words), b"OK")


def refused(reply, prefix, *words):
    if not isinstance(reply, Error) or not reply.startswith(prefix) or not all(word in reply for word in words):
        raise Failed("%r is not an error %r that mentions %s" % (reply, prefix, words))


def configure(nodes, *words):
    for node in nodes:
        ok(node, "CONFIG", "SET", *words)


def calls(command):
    stats = info_fields(PRIMARY.call("INFO", "commandstats")).get("cmdstat_" + command.lower(), "calls=0")
    return int(stats.split(",")[0].split("=")[1])


def run(*commands, client=None):
    """Sends the commands to the primary, and returns the connection once the last of them has run."""
    client = client or Client(PRIMARY.host, timeout=60)
    name = commands[-1][0]
    count = calls(name) + sum(command[0] == name for command in commands)
    client.send_raw(b"".join(map(encode, commands)))
    within(20, "%s runs although its reply is held" % name, lambda: calls(name) >= count)
    return client


def connect(*commands, host=PRIMARY.host, **options):
    """Returns a connection to the primary that has received the replies to these commands."""
    client = Client(host, TLS_PORT if "tls" in options else 6379, timeout=60, **options)
    expect(commands, [reply for reply in client.pipeline(commands) if isinstance(reply, Error)], [])
    return client


def expect_silence(clients):
    time.sleep(OBSERVE_SECONDS)
    early = [name for name, client in clients.items() if select.select([client.sock], [], [], 0)[0]]
    expect("replies that came before the replica's acknowledgement", early, [])


def without_acknowledgements():
    return dropping("acks", [([REPLICA.number], [PRIMARY.number])], "tcp dport %d" % TLS_PORT)


@contextmanager
def holding():
    """Yields a function that takes a name, a connection and the replies that it must get afterwards, and no earlier."""
    clients, replies = {}, {}

    def held(name, client, *wanted):
        clients[name], replies[name] = client, list(wanted)

    with without_acknowledgements():
        yield held
        expect_silence(clients)
    for name, client in clients.items():
        expect(name, [client.read() for _ in replies[name]], replies[name])
        client.close()


def await_progress(writer):
    count = len(writer.acked)
    within(60, "the writer makes progress", lambda: len(writer.acked) > count + 20)


@contextmanager
def writing(nodes=NODES):
    """Yields a client that sends SET without WAIT. Each of its acknowledged writes must exist afterwards."""
    writer = ShardWriter([(node.host, node.port) for node in nodes], LOAD_TAG)
    writer.start()
    await_progress(writer)
    yield writer
    await_progress(writer)
    writer.finish()
    expect("lost writes", writer.lost(slot_owners(PRIMARY, NODES)[LOAD_SLOT]), [])


def replicate(replica, primary):
    within(60, "%r replicates" % replica, lambda: replica.call("CLUSTER", "REPLICATE", primary.id()) == b"OK")
    await_link(replica)


def meet(nodes):
    for index, node in enumerate(nodes):
        for other in nodes[:index]:
            ok(node, "CLUSTER", "MEET", other.host, TLS_PORT)
    all_ok(nodes, 60)


def form():
    for epoch, (node, slots) in enumerate(zip(NODES, RANGES), 1):
        ok(node, "CLUSTER", "SET-CONFIG-EPOCH", epoch)
        ok(node, "CLUSTER", "ADDSLOTSRANGE", *slots)
    refused(PRIMARY.call("CONFIG", "SET", "sync-replication", "yes"), b"ERR", b"primaries")
    meet(NODES[:4])
    replicate(REPLICA, PRIMARY)
    configure(NODES[1:3], "min-sync-replicas", 0)


def switching_under_load():
    # After a slow reply the writer tries its next node, and any other node would answer MOVED.
    with writing([PRIMARY]) as writer:
        for on in (True, False, True):
            sync.switch(PRIMARY, on, 1)
            sync.await_status(REPLICA, state="in-sync" if on else "off")
            await_progress(writer)
            if not on:
                with without_acknowledgements():
                    ok(PRIMARY, "SET", key(0), "asynchronous")
    expect("errors", {error.split()[0] for _, error in writer.errors} - {b"NOSYNCREPLICAS", b"CLUSTERDOWN"}, set())
    for node in NODES[1:3]:
        sync.switch(node, True, 0)
    expect("the members", set(sync.status(PRIMARY)["members"].split(",")), {PRIMARY.id(), REPLICA.id()})


def writes_and_reads():
    ok(PRIMARY, "SET", key(2), "deleted")
    secure = connect(("PING",), tls=tls.context())
    restricted = connect(("AUTH", "application", "secret"))
    with holding() as held:
        held("SET", run(("SET", key(1), "new")), b"OK")
        held("GET of a pending write", run(("GET", key(1))), b"new")
        held("SET NX that fails", run(("SET", key(1), "other", "NX")), None)
        held("WRONGTYPE", run(("LLEN", key(1))), b"WRONGTYPE Operation against a key holding the wrong kind of value")
        held("DEL", run(("DEL", key(2))), 1)
        held("EXISTS after a pending DEL", run(("EXISTS", key(2))), 0)
        held("KEYS", run(("KEYS", key(1))), [key(1)])
        held("a pipeline", run(("INCR", key(3)), ("PING",), ("INCR", key(3))), 1, b"PONG", 2)
        held("TLS", run(("SET", key(4), "secure"), client=secure), b"OK")
        held("a restricted user", run(("SET", key(5), "restricted"), client=restricted), b"OK")


def transports():
    """A reply of several blocks and TLS records is held behind one that was sent, also after QUIT."""
    large = b"0123456789" * 30000
    ok(PRIMARY, "SET", key(30), large)
    ways = {"the Unix socket": {"host": os.path.join(PRIMARY.lab("dir").decode().strip(), "socket")},
            "the loopback": {"host": "127.0.0.1"},
            "TLS on the loopback": {"host": "127.0.0.1", "tls": tls.context()},
            "TLS": {"tls": tls.context()},
            "TCP": {}}
    clients = {name: connect(("PING",), **options) for name, options in ways.items()}
    with holding() as held:
        for count, (name, client) in enumerate(clients.items(), 1):
            client.send_raw(b"".join(map(encode, [("GET", key(30)), ("INCR", key(31)), ("GET", key(30)), ("QUIT",)])))
            expect("%s: a read before a write" % name, client.read() == large, True)
            within(20, "%s: the write runs" % name,
                   lambda c=count: info_fields(PRIMARY.call("INFO", "replication"))["sync_held_clients"] == str(c))
            expect("%s: bytes after that reply" % name, client.buffer[client.at:], b"")
            held(name, client, count, large, b"OK")


def independent_reads():
    """Some keys may share their record of the last write with the pending key, but not all of them."""
    readers = [connect(("SET", key(number, "clean"), "clean")) for number in range(8)]
    with holding() as held:
        held("SET", run(("SET", key(10), "new")), b"OK")
        for number, reader in enumerate(readers):
            reader.send("GET", key(number, "clean"))
        if not select.select([reader.sock for reader in readers], [], [], 20)[0]:
            raise Failed("a pending write delays the reads of all other keys")
    expect("the reads", {reader.read() for reader in readers}, {b"clean"})


def transactions_and_scripts():
    library = "#!lua name=held\nredis.register_function('bump', function(keys) return redis.call('INCR', keys[1]) end)"
    writer = connect(("MULTI",), ("INCR", key(11)), ("INCR", key(11)))
    reader = connect(("MULTI",), ("GET", key(11)))
    watcher = connect(("WATCH", key(11)), ("MULTI",), ("PING",))
    with holding() as held:
        held("EXEC", run(("EXEC",), client=writer), [1, 2])
        held("EXEC that only reads", run(("EXEC",), client=reader), [b"2"])
        held("EXEC that WATCH aborts", run(("EXEC",), client=watcher), None)
        held("EVAL", run(("EVAL", "return redis.call('INCR', KEYS[1])", 1, key(12))), 1)
        held("EVAL_RO", run(("EVAL_RO", "return redis.call('GET', KEYS[1])", 1, key(12))), b"1")
        held("FUNCTION LOAD", run(("FUNCTION", "LOAD", library), ("ECHO", "loaded")), b"held", b"loaded")
        held("FCALL", run(("FCALL", "bump", 1, key(13))), 1)
    unreplicated = "redis.set_repl(redis.REPL_NONE) return redis.call('SET', KEYS[1], 'local')"
    refused(PRIMARY.call("EVAL", unreplicated, 1, key(14)), b"")
    expect("a write that a script hides from the replicas", PRIMARY.call("EXISTS", key(14)), 0)


def blocking_commands():
    popper, follower = connect(), connect()
    popper.send("BLPOP", key(15), 0)
    follower.send("XREAD", "BLOCK", 0, "STREAMS", key(16), "0")
    within(20, "two clients block", lambda: info_fields(PRIMARY.call("INFO", "clients"))["blocked_clients"] == "2")
    with holding() as held:
        held("RPUSH", run(("RPUSH", key(15), "job")), 1)
        held("XADD", run(("XADD", key(16), "1-1", "field", "value")), b"1-1")
        held("BLPOP", popper, [key(15), b"job"])
        held("XREAD", follower, [[key(16), [[b"1-1", [b"field", b"value"]]]]])


def expiry():
    ok(PRIMARY, "DEBUG", "SET-ACTIVE-EXPIRE", 0)
    ok(PRIMARY, "SET", key(17), "short", "PX", 10)
    expect("HSET", PRIMARY.call("HSET", key(18), "short", 1, "long", 1), 2)
    expect("HPEXPIRE", PRIMARY.call("HPEXPIRE", key(18), 10, "FIELDS", 1, "short"), [1])
    time.sleep(0.05)
    with holding() as held:
        held("GET of an expired key", run(("GET", key(17))), None)
        held("HGET of an expired field", run(("HGET", key(18), "short")), None)
    ok(PRIMARY, "DEBUG", "SET-ACTIVE-EXPIRE", 1)


def events():
    configure([PRIMARY], "notify-keyspace-events", "E$")
    subscriber, listener = connect(("SUBSCRIBE", "__keyevent@0__:set")), connect(("SUBSCRIBE", "news"))
    remote = Client(NODES[1].host, timeout=60)
    remote.call("SUBSCRIBE", "news")
    publisher = connect(("MULTI",), ("INCR", key(20)), ("PUBLISH", "news", "done"))
    with holding() as held:
        held("SET", run(("SET", key(19), "new")), b"OK")
        held("a keyspace event", subscriber, [b"message", b"__keyevent@0__:set", key(19)])
        held("EXEC", run(("EXEC",), client=publisher), [1, 1])
        held("PUBLISH in a transaction", listener, [b"message", b"news", b"done"])
        held("PUBLISH in a transaction, on another node", remote, [b"message", b"news", b"done"])
    configure([PRIMARY], "notify-keyspace-events", "")


def disconnects_and_backpressure():
    value, count = b"v" * 100000, 200
    with holding() as held:
        run(("INCR", key(21))).close()
        reset = run(("INCR", key(21)))
        reset.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        reset.close()
        killed = run(("INCR", key(21)), client=connect(("CLIENT", "SETNAME", "killed")))
        ok(PRIMARY, "CLIENT", "KILL", "%s:%d" % killed.sock.getsockname())
        quitting = run(("INCR", key(21)))
        quitting.send("QUIT")
        held("a write before QUIT", quitting, 4, b"OK")

        before = calls("GET")
        greedy = run(("SET", key(22), value))
        greedy.send_raw(encode(("GET", key(22))) * count)
        held("a pipeline above sync-reply-buffer-limit", greedy, b"OK", *[value] * count)
        time.sleep(OBSERVE_SECONDS)
        if calls("GET") - before > count // 2:
            raise Failed("%d replies of 100 kB are held for one client" % (calls("GET") - before))
    try:
        raise Failed("a killed client got the reply %r" % killed.read())
    except (Closed, ConnectionResetError):
        pass
    expect("the replica", REPLICA.pipeline([("READONLY",), ("GET", key(21))]), [b"OK", b"4"])


def refusals():
    refused(PRIMARY.call("CONFIG", "SET", "maxmemory", "1gb", "maxmemory-policy", "allkeys-lru"), b"ERR", b"sync-replication")
    refused(PRIMARY.call("CLUSTER", "SETSLOT", 0, "MIGRATING", NODES[1].id()), b"ERR", b"MIGRATESLOTS")
    configure([PRIMARY], "min-sync-replicas", 2)
    sync.await_status(PRIMARY, state="few-replicas", rejects_writes=1, stopped=0, min_replicas=2)
    client = connect()
    within(20, "writes are rejected", lambda: isinstance(client.call("DEL", key(23)), Error))
    refused(client.call("SET", key(23), 1), b"NOSYNCREPLICAS")
    refused(client.call("EVAL", "return redis.call('SET', KEYS[1], 1)", 1, key(23)), b"NOSYNCREPLICAS")
    _, queued, executed = client.pipeline([("MULTI",), ("SET", key(23), 1), ("EXEC",)])
    refused(queued, b"NOSYNCREPLICAS")
    refused(executed, b"EXECABORT")
    expect("a read", client.call("GET", key(23)), None)
    configure([PRIMARY], "min-sync-replicas", 1)
    sync.await_in_sync(PRIMARY, 1)


def dead_replica():
    """Below the minimum, a held write must not be acknowledged. With a minimum of 0, it is."""
    for minimum in (1, 0):
        configure([PRIMARY], "min-sync-replicas", minimum)
        sync.await_status(PRIMARY, state="serving", replicas=1, min_replicas=minimum)
        REPLICA.pause()
        client = run(("SET", key(24), minimum))
        expect_silence({"SET": client})
        configure([PRIMARY], "sync-replica-timeout", 100)
        try:
            reply = client.read()
        except (Closed, ConnectionResetError):
            reply = "closed"
        expect("a held write with min-sync-replicas %d" % minimum, reply, "closed" if minimum else b"OK")
        sync.await_status(PRIMARY, state="few-replicas" if minimum else "serving", replicas=0)
        expect("a read without the replica", PRIMARY.call("GET", key(1)), b"new")
        if minimum:
            refused(PRIMARY.call("SET", key(24), "alone"), b"NOSYNCREPLICAS")
        configure([PRIMARY], "sync-replica-timeout", 0)
        REPLICA.kill()
        with without_acknowledgements():
            REPLICA.start()
            refused(REPLICA.call("CLUSTER", "FAILOVER", "FORCE"), b"ERR")
            refused(REPLICA.call("CLUSTER", "FAILOVER", "TAKEOVER"), b"ERR", b"in-sync")
        sync.await_in_sync(PRIMARY, 1)
        sync.await_status(REPLICA, state="in-sync")
    configure([PRIMARY], "min-sync-replicas", 1)


def manual_failover():
    """The replica's own configuration has the mode off, so it must inherit the mode."""
    with writing() as writer:
        for node in (REPLICA, PRIMARY):
            promote(node)
            sync.await_in_sync(node, 1)
            await_progress(writer)
            await_link(PRIMARY if node is REPLICA else REPLICA)


def move_slots(source, target, limits=TIME_LIMITS):
    def start():
        """The source refuses until it has learnt the target's shard and its in-sync set."""
        replies = []

        def is_started():
            replies.append(source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 100, "NODE", target.id()))
            return not any(words in replies[-1] for words in (b"try again", b"has only just switched it on"))

        within(60, "%r knows the shard of %r" % (source, target), is_started)
        expect("MIGRATESLOTS", replies[-1], b"OK")

    start()
    Attempts(source, target, start, limits).await_state(b"success")
    within(60, "all nodes know that %r has the slots" % target,
           lambda: all(slot_owners(node, NODES)[LOAD_SLOT] is target for node in NODES))


def await_witnesses(voters):
    def witnesses(node):
        reply = node.call("CLUSTER", "SYNC", "STATUS")
        return {name.decode() for name in dict(zip(reply[::2], reply[1::2]))[b"witnesses"]}

    for node in voters:
        within(60, "the witnesses of %r are %s" % (node, voters), lambda n=node: witnesses(n) == {v.id() for v in voters})


def adding_and_removing_a_shard():
    primary, replica = NODES[4:]
    meet(NODES)
    configure(NODES[4:], "sync-replication", "yes")
    replicate(replica, primary)
    with writing() as writer:
        move_slots(PRIMARY, primary, TIME_LIMITS + SYNC_START_LIMITS)
        sync.await_in_sync(primary, 1)
        await_witnesses([*NODES[:3], primary])
        await_progress(writer)
        promote(replica)
        sync.await_in_sync(replica, 1)
        within(60, "node 1 knows the new primary", lambda: slot_owners(PRIMARY, NODES)[LOAD_SLOT] is replica)
        move_slots(replica, PRIMARY)
        await_witnesses(NODES[:3])
        within(60, "%r has deleted the keys, so that it can be reset" % replica,
               lambda: all(line.startswith("keys=0,") for line in info_fields(replica.call("INFO", "keyspace")).values()))
        for node in (primary, replica):
            done = subprocess.run(["redis-cli", "--cluster", "del-node", repr(PRIMARY), node.id()], check=False,
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=60)
            expect("del-node: %s" % done.stdout, done.returncode, 0)
    all_ok(NODES[:4], 60)
    with holding() as held:
        held("SET", run(("SET", key(25), "new")), b"OK")


def main():
    for step in (form, switching_under_load, writes_and_reads, transports, independent_reads, transactions_and_scripts,
                 blocking_commands, expiry, events, disconnects_and_backpressure, refusals, dead_replica, manual_failover,
                 adding_and_removing_a_shard):
        step()
        print("%6.1f s  ok   %s" % (time.monotonic() - started, step.__name__.replace("_", " ")), flush=True)


end_with(main)
