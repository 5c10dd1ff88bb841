#!/usr/bin/env python3
"""The same random commands to this node and to redis-server: every reply must be equal.

usage: differential.py OURS_HOST THEIRS_PORT [--commands N] [--seed S] [--protocol 2|3] [--only FAMILY...]

Prints the seed first; a difference prints the command, both replies and what led there. Every few thousand
commands DEBUG DIGEST, DBSIZE and the encoding of every key are compared as well; the encodings' thresholds change meanwhile."""
import random
import sys
import time

from tests.conformance import arguments, oracle
from tests.conformance.generate import Generator, KEYS
from tests.conformance.generate_sort import HASHES
from tests.conformance.generate_stream import ENTRIES_READ_MAX, STREAM_KEYS
from tests.conformance.normalise import equal
from tests.lib.resp import Client, Error, Map

BATCH = 40
CHECK_EVERY = 100  # batches
LIMIT_EVERY = 10
# Thresholds of the compact encodings, changed as the test goes on. generate_zset.MIXED_KEYS must stay listpacks.
LIMITS = {b"hash-max-listpack-entries": (1, 3, 512), b"hash-max-listpack-value": (5, 64), b"set-max-intset-entries": (3, 512),
          b"zset-max-listpack-entries": (20, 128), b"hll-sparse-max-bytes": (100, 3000)}


class Difference(Exception):
    pass


def lag_as_redis_8(ours, theirs):
    """Redis 8 limits ENTRIESREAD to the entries added so far. Redis 7 keeps the excess, and subtracts it from every later lag."""
    lag, our_read, their_read = theirs[b"lag"], ours[b"entries-read"], theirs[b"entries-read"]
    if not isinstance(lag, int):
        return lag
    if isinstance(our_read, int) and isinstance(their_read, int) and 0 < their_read - our_read <= ENTRIES_READ_MAX:
        lag += their_read - our_read
    return max(lag, 0)


class Pair:
    """Both servers, and the transaction state that tells which command an EXEC element answers."""

    def __init__(self, ours, theirs, protocol):
        self.clients = [ours, theirs]
        self.queued = None
        self.recent = []
        self.apart_ms = 0  # at most, so far
        if protocol == 3:
            for c in self.clients:
                c.call("HELLO", "3")

    def run(self, commands):
        begin = time.monotonic()
        ours, theirs = (c.pipeline(commands) for c in self.clients)
        self.apart_ms = max(self.apart_ms, 1000 * (time.monotonic() - begin))
        for command, a, b in zip(commands, ours, theirs):
            self.recent = self.recent[-30:] + [command]
            self.compare(command, a, b)

    def compare(self, command, a, b):
        name = command[0].upper()
        inside = self.queued is not None
        if name == b"EXEC" and inside and isinstance(a, list) and isinstance(b, list) and len(a) == len(b):
            for c, x, y in zip(self.queued, a, b):
                self.check(c, x, y)
        else:
            self.check(command, a, b)
        if name == b"MULTI" and a == b"OK":
            self.queued = []
        elif name in (b"EXEC", b"DISCARD") and not (isinstance(a, Error) and a.startswith(b"ERR wrong number")):
            self.queued = None
        elif inside and a == b"QUEUED":
            self.queued.append(command)

    def check(self, command, a, b):
        if not equal(command, a, b, self.apart_ms):
            keys = [set(c.call("KEYS", "*") or ()) for c in self.clients] if self.queued is None else [set(), set()]
            raise Difference("command %r\n  ours   %r\n  theirs %r\n  keys only here %r, only there %r" %
                             (command, a, b, keys[0] - keys[1], keys[1] - keys[0]))

    def check_lags(self):
        """How much groups have to read: as many entries as there are behind the last one, or what Redis says."""
        for key in STREAM_KEYS:
            ours, theirs = (c.call("XINFO", "GROUPS", key) for c in self.clients)
            for a, b in zip(ours, theirs) if isinstance(ours, list) and isinstance(theirs, list) else ():
                a, b = (dict(x if isinstance(x, Map) else zip(x[::2], x[1::2])) for x in (a, b))
                behind = self.clients[0].call("XRANGE", key, b"(" + a[b"last-delivered-id"], "+")
                left = len(behind) if isinstance(behind, list) else 0  # there is no id behind it
                if a[b"lag"] not in (left, lag_as_redis_8(a, b)):
                    raise Difference("lag of %r in %r: %r, %d entries are left, theirs %r" % (a, key, a[b"lag"], left, b[b"lag"]))

    def deep_check(self):
        digests = [c.call("DEBUG", "DIGEST") for c in self.clients]
        commands = [[b"DBSIZE"]] + [[b"TYPE", k] for k in KEYS] + [[b"OBJECT", b"ENCODING", k] for k in KEYS]
        self.run(commands)
        if digests[0] != digests[1] and not oracle.same_data(*self.clients):
            culprits = [k for k in KEYS if self.clients[0].call("DEBUG", "DIGEST-VALUE", k) != self.clients[1].call("DEBUG", "DIGEST-VALUE", k)]
            raise Difference("DEBUG DIGEST differs: %r %r; keys %r" % (digests[0], digests[1], culprits))


def expiry_round(pair, rng):
    """Real time passes: what was given a short life must be gone on both sides."""
    keys = rng.sample(KEYS, 6)
    pair.run([[b"PEXPIRE", k, b"%d" % rng.choice((1, 20, 60))] for k in keys])
    time.sleep(0.15)
    pair.run([[rng.choice((b"EXISTS", b"TTL", b"GET", b"TYPE", b"PERSIST")), k] for k in keys] + [[b"DBSIZE"]])


def change_a_limit(pair, rng):
    """What was made or changed under the last limits has the right encodings, too."""
    name = rng.choice(sorted(LIMITS))
    pair.run([[b"DISCARD"]] + [[b"OBJECT", b"ENCODING", k] for k in KEYS + HASHES] +
             [[b"CONFIG", b"SET", name, b"%d" % rng.choice(LIMITS[name])]])


def main():
    p = arguments.parser()
    p.add_argument("--commands", type=int, default=200000)
    p.add_argument("--protocol", type=int, default=2)
    p.add_argument("--only", nargs="*", help="families of commands: string generic bits …")
    a = p.parse_args()
    seed = a.seed
    print("differential: seed %d, %d commands, RESP%d" % (seed, a.commands, a.protocol), flush=True)
    rng = random.Random(seed)
    generator = Generator(rng, a.only)
    pair = Pair(Client(a.ours, a.ours_port), Client("127.0.0.1", a.theirs_port), a.protocol)
    for c in pair.clients:
        c.call("FLUSHALL")
        c.call("DEBUG", "SET-ACTIVE-EXPIRE", "1")
    done = batches = 0
    try:
        while done < a.commands:
            commands = generator.batch(BATCH)
            pair.run(commands)
            done += len(commands)
            batches += 1
            if batches % LIMIT_EVERY == 0:
                change_a_limit(pair, rng)
                pair.check_lags()
            if batches % CHECK_EVERY == 0:
                pair.run([[b"DISCARD"], [b"UNWATCH"]])
                pair.deep_check()
                expiry_round(pair, rng)
            if batches % 1000 == 0:
                pair.run([[b"FLUSHALL"]])
    except Difference as e:
        print("DIFFERENCE after %d commands (--seed %d --protocol %d)\n%s" % (done, seed, a.protocol, e))
        print("before it:\n  " + "\n  ".join(repr(c)[:300] for c in pair.recent))
        return 1
    print("differential: %d commands, no difference" % done)
    return 0


if __name__ == "__main__":
    sys.exit(main())
