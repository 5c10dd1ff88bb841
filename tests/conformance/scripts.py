#!/usr/bin/env python3
"""Random scripts (generate_scripts.py) on this node and on redis-server: replies and data must be the same.

usage: scripts.py OURS_HOST THEIRS_PORT [--scripts N] [--seed S] [--protocol 2|3] [--differences N]"""
import random
import sys
import time

from tests.conformance import arguments, oracle
from tests.conformance.generate_scripts import Generator
from tests.lib.resp import Client, encode

BATCH = 40  # scripts
DIGEST_EVERY = 20  # batches
FLUSH_EVERY = 100


class Pair:
    def __init__(self, ours, theirs, protocol):
        self.clients = [ours, theirs]
        self.apart_ms = 0  # upper bound of the time skew between the servers
        for c in self.clients:
            c.call("FLUSHALL")
            c.call("SCRIPT", "FLUSH")
            c.call("FUNCTION", "FLUSH")
            c.call("HELLO", str(protocol))

    def replies(self, requests):
        """Sends the requests to both servers concurrently. Returns (request, our reply, their reply) for each."""
        data = b"".join(encode(request.words) for request in requests)
        begin = time.monotonic()
        for c in self.clients:
            c.send_raw(data)
        both = [[c.read() for _ in requests] for c in self.clients]
        self.apart_ms = max(self.apart_ms, 1000 * (time.monotonic() - begin))
        return zip(requests, *both)

    def differences(self, requests):
        """Returns a description of each difference, with the preceding requests, which define its function or SHA1."""
        return ["  after   %s\n  request %r\n    ours   %r\n    theirs %r" %
                ("\n          ".join(repr(r.words) for r in requests[max(0, i - 4):i]), request.words, a, b)
                for i, (request, a, b) in enumerate(self.replies(requests)) if not request.same(a, b, self.apart_ms)]

    def digests_differ(self):
        return not oracle.same_data(*self.clients)


def main():
    p = arguments.parser()
    p.add_argument("--scripts", type=int, default=25000)
    p.add_argument("--protocol", type=int, default=2)
    p.add_argument("--differences", type=int, default=1, help="end after so many")
    a = p.parse_args()
    seed = a.seed
    print("scripts: seed %d, %d scripts, RESP%d" % (seed, a.scripts, a.protocol), flush=True)
    sys.setrecursionlimit(20000)
    generator = Generator(random.Random(seed))
    pair = Pair(Client(a.ours, a.ours_port), Client("127.0.0.1", a.theirs_port), a.protocol)
    found = 0
    for batch in range((a.scripts + BATCH - 1) // BATCH):
        requests = [request for _ in range(BATCH) for request in generator.requests()]
        different = pair.differences(requests)
        print("\n".join(different), end="\n" if different else "")
        if not different and batch % DIGEST_EVERY == 0 and pair.digests_differ():
            print("DEBUG DIGEST differs; since it was last the same, the last requests were\n  %s" % "\n  ".join(repr(r.words) for r in requests))
            different = [None]
        found += len(different)
        if found >= a.differences:
            print("DIFFERENCE after %d scripts (--seed %d --protocol %d)" % (batch * BATCH, seed, a.protocol))
            return 1
        if batch % FLUSH_EVERY == FLUSH_EVERY - 1:
            pair.differences([])
            for c in pair.clients:
                c.call("FLUSHALL")
    print("scripts: %d, no difference" % a.scripts)
    return found != 0


if __name__ == "__main__":
    sys.exit(main())
