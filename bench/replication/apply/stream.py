#!/usr/bin/env python3
"""Writes a command stream for run.sh to standard output, and its number of commands to standard error.

stream.py KIND COMMANDS

Keys have 16 bytes and values 32. The keys are random, but the same in every run."""
import random
import sys
from typing import Callable

KEYS = 1_000_000
VALUE = b"v" * 32
rng = random.Random(1)


def command(*words: bytes) -> bytes:
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


def key(count: int = KEYS) -> bytes:
    return b"key:%012d" % rng.randrange(count)


def set_of(name: bytes) -> bytes:
    return b"*3\r\n$3\r\nSET\r\n$16\r\n%s\r\n$32\r\n%s\r\n" % (name, VALUE)


# Each function returns the commands of step i.
KINDS: dict[str, Callable[[int], list[bytes]]] = {
    "set": lambda i: [set_of(key())],
    "insert": lambda i: [set_of(b"key:%012d" % i)],
    "hset": lambda i: [command(b"HSET", key(KEYS // 10), b"field:%d" % rng.randrange(10), VALUE)],
    "multi": lambda i: [command(b"MULTI"), set_of(key()), set_of(key()), command(b"EXEC")],
    "setbit": lambda i: [command(b"SETBIT", key(1000), b"%d" % rng.randrange(1_000_000), b"1")],
    "flushdb": lambda i: [set_of(key()) for _ in range(9)] + [command(b"FLUSHDB")],
}


def main() -> None:
    step, wanted, count, i = KINDS[sys.argv[1]], int(sys.argv[2]), 0, 0
    while count < wanted:
        commands = step(i)
        sys.stdout.buffer.writelines(commands)
        count += len(commands)
        i += 1
    sys.stdout.buffer.write(command(b"SET", b"end", b"reached"))
    print(count, file=sys.stderr)


if __name__ == "__main__":
    main()
