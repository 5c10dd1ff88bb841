#!/usr/bin/env python3
"""Compares client-side caching with redis-server.

Clients in each CLIENT TRACKING mode cache what they read, and the same random commands run on both servers. After each
batch the clients must have received the same invalidations and hold the same keys, none of them stale. Redis may also
invalidate keys that a command left unchanged, such as an LTRIM that removes nothing. Only slotwire invalidates a
stream whose groups or last ID have changed.

usage: tracking.py OURS_HOST THEIRS_PORT [--commands N] [--seed S] [--only FAMILY...]"""
import random
import sys

from tests.conformance import arguments
from tests.conformance.corrected import STREAM_STATE_WRITES
from tests.conformance.events import left_out
from tests.conformance.generate import Generator, KEYS
from tests.lib.resp import Client, Push

BATCH = 10
MARKER = b"{t}marker"
FAMILIES = ["string", "generic", "hash", "list", "set", "odd", "bits", "geo", "stream", "zset", "sort"]
# Redis invalidates a key name when it changes in any database. slotwire does so only for the database that the client
# read, and also on SWAPDB.
OTHER_DATABASES = (b"SELECT", b"SWAPDB", b"MOVE")
# For each mode: the options of CLIENT TRACKING ON, and the command that precedes each read.
MODES = {
    "plain": ([], None),
    "optin": ([b"OPTIN"], (b"CLIENT", b"CACHING", b"yes")),
    "optout": ([b"OPTOUT"], None),
    "bcast": ([b"BCAST", b"PREFIX", b"k1", b"PREFIX", b"{t}"], None),
    "redirect": ([], None),
    "writes": ([], None),  # this client also writes
}


class Cache:
    """A tracking client and its cached keys."""

    def __init__(self, host, port, mode):
        self.mode = mode
        options, self.announce = MODES[mode]
        self.client = Client(host, port)
        self.listener = None
        self.client.call("HELLO", "3")
        if mode == "redirect":
            self.listener = Client(host, port)
            options = [b"REDIRECT", b"%d" % self.listener.call("CLIENT", "ID")]
            self.listener.call("SUBSCRIBE", "__redis__:invalidate")
        if self.client.call("CLIENT", "TRACKING", "ON", *options) != b"OK":
            raise SystemExit("CLIENT TRACKING is refused: " + mode)
        self.kept = set()
        self.invalidated = set()
        self.longer = set()  # still cached here, but invalidated needlessly by Redis

    def invalidate(self, keys):
        if keys is None:
            self.kept.clear()
            self.invalidated.add(None)
        for key in keys or ():
            self.kept.discard(key)
            self.invalidated.add(key)

    def call(self, *args):
        self.client.send(*args)
        while True:
            reply = self.client.read()
            if not isinstance(reply, Push):
                return reply
            self.invalidate(reply[1])

    def keep(self, key):
        if self.mode == "bcast" and not key.startswith((b"k1", b"{t}")):
            return
        if self.announce:
            self.call(*self.announce)
        self.call("DUMP", key)
        self.kept.add(key)

    def catch_up(self, writer, number):
        """Reads all pending invalidations, up to that of a marker key. Returns the keys invalidated since the last
        call."""
        self.invalidated.discard(MARKER)
        self.keep(MARKER)
        writer.call("SET", MARKER, b"%d" % number)
        while MARKER not in self.invalidated:
            self.invalidate(self.listener.read()[2] if self.listener else self.client.read()[1])
        invalidated = self.invalidated - {MARKER}
        self.invalidated = set()
        return invalidated


class Side:
    def __init__(self, host, port):
        self.writer = Client(host, port)
        self.writer.call("FLUSHALL")
        self.caches = [Cache(host, port, mode) for mode in MODES]

    def values(self):
        keys = self.writer.call("KEYS", "*")
        return dict(zip(keys, self.writer.call("DEBUG", "DIGEST-VALUE", *keys)))


def differences(sides, number, before, commands):
    """Yields the differences after a batch of commands."""
    flushed = commands[-1][0].startswith(b"FLUSH")
    named = {word for c in commands if c[0].upper() in STREAM_STATE_WRITES for word in c[1:]}
    streams = {key for key in named if flushed or sides[0].writer.call("TYPE", key) == b"stream"}
    now = sides[0].values()
    changed = {k for k in before.keys() | now.keys() if before.get(k) != now.get(k)}
    for caches in zip(*(s.caches for s in sides)):
        mode = caches[0].mode
        invalidated = [c.catch_up(s.writer, number) for c, s in zip(caches, sides)]
        invalidated[0] -= streams - invalidated[1]
        for key in streams & (caches[1].kept - caches[0].kept):
            caches[0].keep(key)
        left = [c.kept - {MARKER} for c in caches]
        here, there = invalidated[0] - invalidated[1] - caches[0].longer, set() if flushed else (invalidated[1] - invalidated[0]) & changed
        # A client that reads and changes a key in one transaction must read it again to get further invalidations.
        if mode != "writes" and (here or there):
            yield "%s: invalidated only here %r, only there %r" % (mode, here, there)
        caches[0].longer = left[0] - left[1]
        here, there = caches[0].longer & changed, left[1] - left[0]
        if here or there:
            yield "%s: kept only here %r, only there %r" % (mode, here, there)
        if left[0] & changed:
            yield "%s: an old value of %r is kept" % (mode, left[0] & changed)


def step(sides, rng, generator):
    """The clients read some keys, then one of them or a separate writer runs a batch. Returns its commands."""
    for i, mode in enumerate(MODES):
        for key in rng.sample(KEYS, rng.randint(0, 6)):
            for s in sides:
                s.caches[i].keep(key)
    commands = [c for c in generator.batch(BATCH) if not left_out(c) and c[0].upper() not in OTHER_DATABASES]
    commands.append([b"DISCARD"])
    if rng.random() < 0.02:
        commands.append([rng.choice((b"FLUSHALL", b"FLUSHDB"))])
    by_itself = rng.random() < 0.3
    for s in sides:
        if by_itself:
            for c in commands:
                s.caches[-1].call(*c)
        else:
            s.writer.pipeline(commands)
    return commands


def main():
    p = arguments.parser()
    p.add_argument("--commands", type=int, default=20000)
    p.add_argument("--only", nargs="*", default=FAMILIES)
    a = p.parse_args()
    print("tracking: seed %d, %d commands" % (a.seed, a.commands), flush=True)
    rng = random.Random(a.seed)
    generator = Generator(rng, a.only)
    sides = [Side(a.ours, a.ours_port), Side("127.0.0.1", a.theirs_port)]
    done = 0
    while done < a.commands:
        before = sides[0].values()
        commands = step(sides, rng, generator)
        found = list(differences(sides, done, before, commands))
        if found:
            print("DIFFERENCE after %d commands (--seed %d)\n  %s" % (done, a.seed, "\n  ".join(found)))
            for c in commands:
                print("  %r" % b" ".join(c)[:200])
            return 1
        done += len(commands)
    print("tracking: %d commands, no difference" % done)
    return 0


if __name__ == "__main__":
    sys.exit(main())
