#!/usr/bin/env python3
"""Fills a redis-server with values of every type, by the random commands of generate.py over many keys.

usage: rdb_fill.py PORT SEED COMMANDS"""
import random
import sys

from tests.conformance import generate
from tests.lib.resp import Client

# What would stop the server, hold the connection up, or undo the work.
LEFT_OUT = (b"SHUTDOWN", b"FLUSHALL", b"FLUSHDB", b"MULTI", b"EXEC", b"DISCARD", b"QUIT", b"RESET", b"HELLO", b"CLIENT",
            b"SUBSCRIBE", b"PSUBSCRIBE", b"SSUBSCRIBE", b"MONITOR", b"DEBUG", b"CONFIG", b"WAIT", b"SELECT")


def main():
    port, seed, count = (int(a) for a in sys.argv[1:])
    generate.KEYS[:] = [b"key:%d" % i for i in range(400)] + [b"", b"\x00bin\xff\r\n", b"k" * 300]
    commands = generate.Generator(random.Random(seed))
    client = Client("127.0.0.1", port)
    while count > 0:
        batch = [commands.command() for _ in range(50)]
        batch = [c for c in batch if c and c[0].upper() not in LEFT_OUT and not c[0].upper().startswith(b"B")]
        client.pipeline(batch)
        count -= len(batch)
    # Larger than what a loader reads at a time.
    rng = random.Random(seed)
    client.call("SET", "large", rng.randbytes(1500000))
    client.call("HSET", "many", *(b"%d" % rng.getrandbits(99) for _ in range(20000)))
    client.call("RPUSH", "long", *(rng.randbytes(9000) for _ in range(100)))


main()
