#!/usr/bin/env python3
"""Compares the text of random doubles with Redis 7.4's, as scores and as Lua numbers, and prints how often it differs.

usage: doubles.py OURS_HOST THEIRS_PORT [--doubles N] [--seed S]"""
import math
import random
import struct

from tests.conformance import arguments, oracle
from tests.lib.resp import Client

BATCH = 100  # so that the sorted set is a listpack
ECHO_NUMBERS = "local r = {} for i, text in ipairs(ARGV) do r[i] = redis.call('ECHO', tonumber(text)) end return r"
KINDS = {
    "prices": lambda rng: rng.randrange(10**8) / 100,
    "timestamps in seconds": lambda rng: rng.randrange(10**15, 2 * 10**15) / 1e6,
    "1 to 15 digits": lambda rng: float("%de%d" % (rng.randrange(10**rng.randint(1, 15)), rng.randint(-25, 25))),
    "fractions": lambda rng: rng.random(),
    "powers of two": lambda rng: rng.choice((-1, 1)) * 2.0**rng.randint(-1074, 1023),
    "bit patterns": lambda rng: struct.unpack("d", rng.randbytes(8))[0],
}


def texts(client, values):
    """Returns the values as ZRANGE, ZSCAN and a script print them, each in a list."""
    pairs = [word for member, value in enumerate(values) for word in (value, member)]
    _, _, ranged, scanned, echoed = client.pipeline([
        ["DEL", "z"], ["ZADD", "z", *pairs], ["ZRANGE", "z", 0, -1, "WITHSCORES"], ["ZSCAN", "z", 0],
        ["EVAL", ECHO_NUMBERS, 0, *values]])
    return ranged[1::2], scanned[1][1::2], echoed


def main():
    p = arguments.parser()
    p.add_argument("--doubles", type=int, default=5000, help="of each kind")
    a = p.parse_args()
    rng = random.Random(a.seed)
    clients = Client(a.ours, a.ours_port), Client("127.0.0.1", a.theirs_port)
    for kind, draw in KINDS.items():
        total = different = 0
        while total < a.doubles:
            values = [value for value in (draw(rng) for _ in range(BATCH)) if math.isfinite(value)]
            ours, theirs = (texts(client, values) for client in clients)
            for mine, yours in zip(ours, theirs):
                assert [float(text) for text in mine] == [float(text) for text in yours], (a.seed, mine, yours)
                wrong = [(x, y) for x, y in zip(mine, yours) if x != y and x != oracle.with_our_shortest(x, y)]
                assert not wrong, (a.seed, wrong)
            total += len(values)
            different += sum(x != y for x, y in zip(ours[0], theirs[0]))
        print("%s: %d of %d texts differ (%.3f%%)" % (kind, different, total, 100 * different / total))


if __name__ == "__main__":
    main()
