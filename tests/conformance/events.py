#!/usr/bin/env python3
"""The same random commands to this node and to redis-server, with a subscriber on each: the keyspace events
must be the same, in the same order.

usage: events.py OURS_HOST THEIRS_PORT [--commands N] [--seed S] [--only FAMILY...]"""
import random
import sys

from tests.conformance import arguments
from tests.conformance.generate import Generator
from tests.conformance.normalise import equal
from tests.lib.resp import Client

BATCH = 20
# What is new is said, too, which A does not contain. Misses (m) are told of where commands read: see notify_test.c.
CLASSES = ("KEA", "KEAn")
# Their order within a command, or their number, is this node's own: see docs/reference/compatibility.md.
OWN_ORDER = (b"SMOVE",)
# They choose at random what goes.
AT_RANDOM = (b"SPOP", b"RANDOMKEY")


def left_out(command):
    name = command[0].upper()
    stores = name == b"SORT" and b"STORE" in [w.upper() for w in command]
    fails = name == b"BITFIELD" and b"FAIL" in [w.upper() for w in command]
    return name in AT_RANDOM + OWN_ORDER or stores or fails


class Listener:
    def __init__(self, host, port):
        self.client = Client(host, port)
        self.client.send("PSUBSCRIBE", "__key*__:*", "marker")
        for _ in range(2):
            self.client.read()

    def until(self, marker):
        heard = []
        while True:
            message = self.client.read()
            if message[2] == b"marker" and message[3] == marker:
                return heard
            heard.append((message[2], message[3]))


def comparable(heard):
    """Without expiry: who comes first, the command that looks or the cycle that deletes, is a matter of time. And without
    PFADD, which here tells of what it has changed before it found the rest to be corrupt."""
    return [h for h in heard if not any(h[0].endswith(b":" + e) or h[1] == e for e in (b"expired", b"pfadd"))]


def main():
    p = arguments.parser()
    p.add_argument("--commands", type=int, default=20000)
    p.add_argument("--only", nargs="*")
    a = p.parse_args()
    seed = a.seed
    print("events: seed %d, %d commands" % (seed, a.commands), flush=True)
    rng = random.Random(seed)
    generator = Generator(rng, a.only)
    hosts = ((a.ours, a.ours_port), ("127.0.0.1", a.theirs_port))
    clients = [Client(*h) for h in hosts]
    listeners = [Listener(*h) for h in hosts]
    done = 0
    total = 0
    for c in clients:
        c.call("FLUSHALL")
    while done < a.commands:
        if done % (50 * BATCH) == 0:
            for c in clients:
                c.call("CONFIG", "SET", "notify-keyspace-events", CLASSES[done // (50 * BATCH) % 2])
        commands = [c for c in generator.batch(BATCH) if not left_out(c)]
        # What is queued or refused says nothing of events by itself; a batch ends outside of MULTI.
        replies = [c.pipeline(commands + [[b"DISCARD"]]) for c in clients]
        marker = b"%d" % done
        for c in clients:
            c.call("PUBLISH", "marker", marker)
        ours, theirs = (comparable(l.until(marker)) for l in listeners)
        if ours != theirs:
            at = next((i for i, (x, y) in enumerate(zip(ours, theirs)) if x != y), min(len(ours), len(theirs)))
            print("DIFFERENCE after %d commands (--seed %d)\n  ours   %r\n  theirs %r" %
                  (done, seed, ours[at:at + 4], theirs[at:at + 4]))
            for command, x, y in zip(commands, *replies):
                print("  %r -> %r%s" % (b" ".join(command)[:200], x, "" if equal(command, x, y) else "   THEIRS %r" % (y,)))
            return 1
        done += BATCH
        total += len(ours)
    if total == 0:
        print("nothing was heard at all")
        return 1
    print("events: %d events, no difference" % total)
    return 0


if __name__ == "__main__":
    sys.exit(main())
