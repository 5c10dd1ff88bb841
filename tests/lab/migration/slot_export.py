#!/usr/bin/env python3
"""slot_export.py [SEED]: node 1 migrates slots atomically to Valkey and to node 2, under writes, with TLS and an ACL user.

Node 3 is a cluster of its own. It gets every command that node 1 has accepted, so it has the data that the target must
end with. A second Valkey is a replica of node 1. The first slots also make a round trip from Valkey through nodes 2 and 1."""
import functools
import os
import random
import signal
import subprocess
import sys
import tempfile
import threading

from tests.conformance.dump_restore import FOOTER_BYTES, seal
from tests.lib import tls
from tests.lib.cluster import (Failed, Ours, Stock, all_ok, await_link, check_clean, end_stock, end_with, expect, key_slot,
                               slot_owners, slot_tags, within)
from tests.lib.contents import contents, pairs
from tests.lib.documented_writes import FAR_S, DocumentedWrites
from tests.lib.resp import Client, Error, Push
from tests.lib.seed import default_seed
from tests.lib.slot_jobs import Attempts
from tests.lib.stock import info, stored_keys

TAGS = {slot: "{%s}" % tag.decode() for slot, tag in slot_tags().items()}
DATABASES = (0, 1, 5)
# The result of these depends on the time or on chance, or they end the migration.
NOT_REPEATABLE = ("spop", "expire", "pexpire", "setex", "psetex", "hexpire", "hpexpire", "EX", "PX", "*", "CLAIM", "IDMPAUTO",
                  "flushall", "flushdb", "swapdb", "BY", "GET", "function|load", "function|delete", "function|flush")
NOT_IN_VALKEY = ("xnack", "xcfgset", "xidmprecord", "IDMP")


class Moved(Exception):
    """The source no longer serves the slot."""


class Tee:
    """A client of the source that repeats every accepted command on the model."""

    def __init__(self, source, model):
        self.source, self.model = Client(source.host, timeout=60), Client(model.host, timeout=60)

    def pipeline(self, commands):
        replies = self.source.pipeline(commands)
        moved = [isinstance(r, Error) and r.startswith(b"MOVED") for r in replies]
        if not (any(moved) and commands[0] == ["MULTI"]):
            self.model.pipeline([c for c, refused in zip(commands, moved) if not refused])
        if any(moved):
            raise Moved()
        return replies

    def call(self, *words):
        return self.pipeline([words])[0]


class Counter(threading.Thread):
    """Appends 1, 2, 3 ... to a list in each of some slots, and follows redirections."""

    def __init__(self, source, slots):
        super().__init__(daemon=True)
        self.keys = [TAGS[slot] + "counter" for slot in slots]
        self.clients = dict.fromkeys(self.keys, Client(source.host, source.port, timeout=60))
        self.stopping, self.count, self.errors, self.finished = threading.Event(), 0, [], False
        self.start()

    def run(self):
        last = False
        while not last:
            last = self.stopping.is_set()
            self.count += 1
            for key in self.keys:
                while isinstance(reply := self.clients[key].call("RPUSH", key, self.count), Error):
                    self.errors.append((key, reply.split()[0]))
                    host, port = reply.split()[2].decode().rsplit(":", 1)
                    self.clients[key] = Client(host, int(port), timeout=60)
        self.finished = True

    def verify(self):
        self.stopping.set()
        self.join(60)
        expect("the writer's errors", (self.finished, sorted(self.errors)), (True, [(key, b"MOVED") for key in sorted(self.keys)]))
        for key, client in self.clients.items():
            expect(key, client.call("LRANGE", key, 0, -1), [b"%d" % i for i in range(1, self.count + 1)])
            client.call("DEL", key)


def large_values(tag):
    """Values that are sent as several commands. The stream has pending entries that were deleted and trimmed."""
    words, far, stream = ["%060d" % i for i in range(1500)], FAR_S * 1000, tag + "long stream"
    return [["RPUSH", tag + "long list", *words, 7, "x" * 300000], ["SADD", tag + "large set", *words, ""],
            ["ZADD", tag + "large zset", *(w for i, word in enumerate(words) for w in (i / 7, word)), "-inf", "a", 1e300, "b"],
            ["HSET", tag + "large hash", *words], ["HPEXPIREAT", tag + "large hash", far, "FIELDS", 2, words[0], words[8]],
            ["HSET", tag + "small hash", "a", 1, "b", 2], ["HPEXPIREAT", tag + "small hash", far + 1, "FIELDS", 1, "a"],
            ["SETRANGE", tag + "long string", 700000, "end"], ["SET", tag + "empty", "", "PXAT", far],
            *(["XADD", stream, i + 1, "f", word] for i, word in enumerate(words)),
            ["XGROUP", "CREATE", stream, "g", 0], ["XGROUP", "CREATECONSUMER", stream, "g", "idle"],
            ["XREADGROUP", "GROUP", "g", "c", "COUNT", 30, "STREAMS", stream, ">"], ["XTRIM", stream, "MINID", 5],
            ["XDEL", stream, 20], ["XSETID", stream, 1500, "ENTRIESADDED", 1495],
            *(["PEXPIREAT", tag + name, far] for name in ("long list", "long string", "long stream"))]


def fill(tee, slots, writes):
    for database in DATABASES:
        tee.call("SELECT", database)
        tee.pipeline([["MSET", *(w for i in range(40) for w in ("%s%d" % (TAGS[slot], i), "%0900d" % i))] for slot in slots[::3]])
        expect("errors", [r for r in tee.pipeline(large_values(writes.tags[database % 3])) if isinstance(r, Error)], [])
        for _ in range(4):
            writes.run(40)


def start(source, target, slots):
    expect("MIGRATESLOTS", source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slots[0], slots[-1], "NODE", target.id()), b"OK")


def job(source):
    return pairs(source.call("CLUSTER", "GETSLOTMIGRATIONS")[0])


def outcome(source):
    within(120, "the migration has ended", lambda: job(source)[b"state"] in (b"success", b"failed", b"cancelled"))
    return job(source)[b"state"], job(source)[b"message"]


def keys_in(node, slots):
    return {key: value for key, value in contents(node).items() if key != "functions" and key_slot(key[1]) in slots}


def expect_copied(model, target, slots):
    want, got = keys_in(model, slots), keys_in(target, slots)
    for key in want.keys() | got.keys():
        expect("%r on the target" % (key,), got.get(key), want.get(key))
    return len(want)


def waiting_clients(source, tag):
    """Returns a function that checks that blocked, tracking and subscribed clients have learnt of the move."""
    popper, reader, tracker, subscriber = (Client(source.host) for _ in range(4))
    source.call("XGROUP", "CREATE", tag + "awaited stream", "g", 0, "MKSTREAM")
    popper.send("BLPOP", tag + "awaited list", 0)
    reader.send("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", tag + "awaited stream", ">")
    tracker.pipeline([["HELLO", 3], ["CLIENT", "TRACKING", "ON"], ["GET", tag + "0"], ["GET", tag + "absent"]])
    subscriber.call("SSUBSCRIBE", tag + "channel")
    within(30, "two clients are blocked", lambda: info(source, "clients")["blocked_clients"] == "2")

    def check(target):
        moved = b"MOVED %d %s" % (key_slot(tag.encode()), repr(target).encode())
        expect("the blocked clients' replies", [popper.read(), reader.read()], [moved, moved])
        expect("the subscriber's message", subscriber.read(), [b"sunsubscribe", tag.encode() + b"channel", 0])
        tracked = {tag.encode() + b"0", tag.encode() + b"absent"}
        while tracked:
            message = tracker.read()
            expect("the tracking client's message", (type(message), message[0]), (Push, b"invalidate"))
            tracked -= set(message[1])
        expect("the awaited stream", target.call("DEL", tag + "awaited stream"), 1)
    return check


def migrate_under_writes(nodes, target, slots, rng):
    source, model = nodes
    tee = Tee(source, model)
    writes = DocumentedWrites(tee, rng, NOT_REPEATABLE + NOT_IN_VALKEY * isinstance(target, Stock),
                              [TAGS[slots[i]] for i in (1, len(slots) // 2, -1)])
    fill(tee, slots, writes)
    check_clients = waiting_clients(source, TAGS[slots[3]])
    counter = Counter(source, [slots[2], slots[-2], slots[-1]])
    pid = target.pid()
    start(source, target, slots)
    while job(source)[b"sent_keys"] == 0 and job(source)[b"state"] not in (b"success", b"failed"):
        pass
    # A stopped target keeps the migration in its snapshot for some hundred writes.
    resumer = threading.Timer(0.7, os.kill, (pid, signal.SIGCONT))
    os.kill(pid, signal.SIGSTOP)
    resumer.start()
    count, attempts = 0, Attempts(source, target, lambda: start(source, target, slots))
    try:
        while attempts.state() != b"failed":
            tee.call("SELECT", rng.choice(DATABASES))
            count += len(writes.run(20))
    except Moved:
        pass
    resumer.join()
    expect("the outcome", outcome(source), (b"success", b""))
    counter.verify()
    check_clients(target)
    print("%r has %d keys, after %d random writes during the migration" % (target, expect_copied(model, target, slots), count))
    within(60, "the source has deleted the keys", lambda: stored_keys(source) == 0)


def sent_by_valkey(keys):
    """Omits the pending entries whose messages are deleted, which Valkey does not send."""
    def stream(data, groups):
        ids = {entry[0] for entry in data[0]}
        return data, [(name, last, [p for p in pending if p[0] in ids], consumers) for name, last, pending, consumers in groups]

    return {key: (kind, expiry, stream(*data) if kind == b"stream" else data) for key, (kind, expiry, data) in keys.items()}


def round_trip(ring, model, slots):
    """Moves the slots from the first node through the others and back, under writes."""
    want = sent_by_valkey(keys_in(model, slots))
    for source, target in zip(ring, ring[1:] + ring[:1]):
        within(60, "%r knows the owner" % target, lambda s=source, t=target: slot_owners(t, ring)[slots[0]] is s)
        counter = Counter(source, [slots[2], slots[-1]])
        within(60, "the client writes", lambda c=counter: c.count > 1)
        begin = functools.partial(start, source, target, slots)
        begin()
        Attempts(source, target, begin).await_state(b"success")
        counter.verify()
        got = sent_by_valkey(keys_in(target, slots))
        for key in want.keys() | got.keys():
            expect("%r on %r" % (key, target), got.get(key), want.get(key))
        within(60, "%r has deleted the keys" % source, lambda s=source: stored_keys(s) == 0)


def expect_failure(source, target, slots, part):
    keys = stored_keys(source)
    start(source, target, slots)
    state, message = outcome(source)
    expect("the outcome: %r" % message, (state, part in message), (b"failed", True))
    expect("the source's keys", stored_keys(source), keys)
    within(30, "the target has no import left", lambda: all(pairs(j)[b"state"] in (b"success", b"failed")
                                                            for j in target.call("CLUSTER", "GETSLOTMIGRATIONS")))


def with_lower_last_id(payload, count):
    """Returns the DUMP payload of a stream with the IDs 1 to count, of which the last is deleted, with the last ID
    count - 1. Redis 7.0 and slotwire 0.6.0 store such streams."""
    def ids(last):  # the last, the first and the highest deleted ID, as RDB lengths
        return b"".join(bytes([n]) if n < 64 else (0x4000 + n).to_bytes(2, "big") for n in (last, 0, 1, 0, count, 0))
    before, found, after = payload[:-FOOTER_BYTES].rpartition(ids(count))
    expect("the IDs in the payload", found, ids(count))
    return seal(before + ids(count - 1) + after)


def lower_last_ids(source, valkey, replica, slot):
    """Valkey rejects an XSETID below the last deleted ID. As a source, it sends one nevertheless."""
    keys = [TAGS[slot] + "small", TAGS[slot] + "large"]
    for key, count in zip(keys, (3, 900)):
        source.pipeline([["XADD", key, i + 1, "f", "%060d" % i] for i in range(count)])
        expect("XDEL", source.call("XDEL", key, count), 1)
        expect("RESTORE", source.call("RESTORE", key, 0, with_lower_last_id(source.call("DUMP", key), count), "REPLACE"), b"OK")
    want = keys_in(source, [slot])
    replica.call("READONLY")
    for sender, target in ((source, valkey), (valkey, source), (source, valkey)):
        if sender is source:
            within(60, "the Valkey replica has the last IDs",
                   lambda: slot_owners(replica, [source, valkey])[slot] is source and keys_in(replica, [slot]) == want)
        begin = functools.partial(start, sender, target, [slot])
        begin()
        Attempts(sender, target, begin).await_state(b"success")
        expect("the streams on %r" % target, keys_in(target, [slot]), want)
        within(60, "%r has deleted the keys" % sender, lambda s=sender: stored_keys(s) == 0)
    expect("XADD", [valkey.call("XADD", key, count, "f", "v") for key, count in zip(keys, (3, 900))], [b"3-0", b"900-0"])
    valkey.call("DEL", *keys)


def valkey_cli(*words):
    done = subprocess.run(["valkey-9.1-cli", "--cluster", *map(str, words), "--cluster-use-atomic-slot-migration", "--cluster-yes"],
                          stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=300, check=False)
    if done.returncode != 0 or "failed" in done.stdout + done.stderr:  # a failed migration leaves the exit code 0
        raise Failed("valkey-cli --cluster %s: %s" % (words[0], (done.stdout + done.stderr)[-2000:]))


def with_tools(source, valkey, other):
    """The default user may not run MIGRATE, so the tool cannot move the keys in another way."""
    slots = range(2000, 16384, 50)
    source.pipeline([["SELECT", 5], *(["SET", TAGS[slot], slot] for slot in slots), ["SELECT", 0]])
    exports = len(source.call("CLUSTER", "GETSLOTMIGRATIONS"))
    check_clean(source, 60)  # the tool refuses to start while the nodes disagree
    valkey_cli("reshard", source, "--cluster-from", source.id(), "--cluster-to", valkey.id(), "--cluster-slots", 3000)
    check_clean(source)
    valkey_cli("rebalance", source, "--cluster-use-empty-primaries")
    check_clean(source)
    states = [pairs(j)[b"state"] for j in source.call("CLUSTER", "GETSLOTMIGRATIONS")]
    expect("the tool's migrations", states[:len(states) - exports], [b"success"] * 3)
    replies = [n.pipeline([["SELECT", 5], *(["GET", TAGS[slot]] for slot in slots), ["SELECT", 0]])[1:-1] for n in (source, valkey, other)]
    for slot, values in zip(slots, zip(*replies)):
        expect("the key of slot %d" % slot, [v for v in values if not isinstance(v, Error)], [b"%d" % slot])


def form(source, other, valkey, replica, model):
    model.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    source.pipeline([["CLUSTER", "SET-CONFIG-EPOCH", 1], ["CLUSTER", "ADDSLOTSRANGE", 0, 16383]])
    members = [source, other, valkey, replica]
    for number, node in enumerate(members):
        node.call("ACL", "SETUSER", "mover", "on", ">secret", "~*", "&*", "+@all")
        expect("ACL SETUSER", node.call("ACL", "SETUSER", "default", "-migrate", "-cluster|syncslots"), b"OK")
        for known in members[:number]:
            node.call("CLUSTER", "MEET", known.host, 7000 if isinstance(known, Ours) else known.port + 100)
    all_ok(members, 60)
    all_ok([model], 60)
    replica.call("CLUSTER", "REPLICATE", source.id())
    await_link(replica)


def run(valkey, replica, rng):
    source, other, model = Ours(1), Ours(2), Ours(3)
    form(source, other, valkey, replica, model)
    source.call("CONFIG", "SET", "appendonly", "yes", "masteruser", "mover", "masterauth", "wrong")
    expect_failure(source, valkey, [0], b"WRONGPASS")
    for node in (source, valkey, other):
        node.call("CONFIG", "SET", "masteruser", "mover", "masterauth", "secret")
    lower_last_ids(source, valkey, replica, 300)
    migrate_under_writes((source, model), valkey, range(300), rng)
    round_trip([valkey, other, source], model, range(300))
    within(60, "the replica has deleted the keys", lambda: stored_keys(replica) == 0)
    within(60, "the AOF is open", lambda: info(source, "persistence")["aof_rewrite_in_progress"] == "0")
    expect("the keys in the AOF", (source.call("DEBUG", "LOADAOF"), stored_keys(source)), (b"OK", 0))
    await_link(replica)
    with_tools(source, valkey, other)

    # Extended streams would make the source disconnect a Valkey replica.
    replica.call("CLUSTER", "RESET")
    source.call("FLUSHALL")
    first = next(r[0] for r in source.call("CLUSTER", "SLOTS") if r[2][0].decode() == source.host and r[1] - r[0] >= 300)
    source.call("XADD", TAGS[first], "IDMP", "producer", "id", "*", "f", "v")
    expect_failure(source, valkey, [first], b"uses XADD IDMP")
    source.call("DEL", TAGS[first])
    other.call("FLUSHALL")
    migrate_under_writes((source, model), other, range(first, first + 300), rng)


def main():
    seed = int(sys.argv[1]) if len(sys.argv) > 1 else default_seed()
    print("seed %d" % seed, flush=True)
    with tempfile.TemporaryDirectory() as directory:
        servers = [Stock(port, directory, "--cluster-enabled", "yes", "--cluster-node-timeout", "60000", "--cluster-databases", "6",
                         "--cluster-allow-replica-migration", "no", *tls.server(port + 100)) for port in (7500, 7501)]
        try:
            run(*servers, random.Random(seed))
        finally:
            end_stock(servers)


if __name__ == "__main__":
    end_with(main)
