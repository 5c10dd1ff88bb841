"""Workload and report of run.sh.

workload.py data N     print the data set as RESP: N small values of each type, and one large value of some types
workload.py list       print FAMILY and a command per line, for slotwire-loadgen; each '#' is a number from 1000000 up
workload.py table      print the report from tab-separated lines: family, command, slotwire's rate, Redis's rate"""
import hashlib
import math
import statistics
import sys
from collections.abc import Iterable, Iterator, Sequence

FIRST = 1000000
VALUE = "v" * 32
SCRIPTS = {
    # They change a few elements of a large value.
    "field": "return redis.call('HSET', KEYS[1], ARGV[1], ARGV[2])",
    "window": """redis.call('ZADD', KEYS[1], ARGV[1], ARGV[1])
redis.call('ZREM', KEYS[1], ARGV[1])
return redis.call('ZCARD', KEYS[1])""",
    # As a job queue's: half of what it writes it has not declared.
    "undeclared": """redis.call('SET', KEYS[1], ARGV[1])
return redis.call('INCR', KEYS[1] .. ':changes')""",
}
SHA = {name: hashlib.sha1(text.encode()).hexdigest() for name, text in SCRIPTS.items()}
COMMANDS = (
    ("keys", "TYPE hash:#", "OBJECT ENCODING hash:#"),
    ("lists", "LMOVE list:# list:# LEFT RIGHT"),
    ("geo", "GEOADD large:geo #e-5 #e-5 place#", "GEODIST large:geo place# place#",
     "GEOSEARCH large:geo FROMLONLAT #e-5 #e-5 BYRADIUS 500 m ASC COUNT 10"),
    ("streams", "XRANGE stream:# - + COUNT 10", "XLEN stream:#"),
    ("sort", "SORT list:# BY nosort GET key:1000*", "SORT set:# LIMIT 0 3 DESC"),
    ("scripts", f"EVALSHA {SHA['field']} 1 large:hash field# {VALUE}", f"EVALSHA {SHA['window']} 1 large:zset #",
     f"EVALSHA {SHA['undeclared']} 1 key:# {VALUE}"),
)


def encode(words: Sequence[object]) -> bytes:
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in (str(w).encode() for w in words))


def data(keys: int) -> Iterator[Sequence[object]]:
    for text in SCRIPTS.values():
        yield "SCRIPT", "LOAD", text
    for i in range(FIRST, FIRST + keys):
        yield "SET", f"key:{i}", VALUE
        yield "RPUSH", f"list:{i}", *range(109, 99, -1)
        yield "HSET", f"hash:{i}", *(w for f in range(10) for w in (f"field{f}", VALUE))
        yield "SADD", f"set:{i}", *range(100, 110)
        yield "HSET", "large:hash", f"field{i}", VALUE
        yield "ZADD", "large:zset", i, f"member{i}"
        yield "GEOADD", "large:geo", f"{(i - FIRST) * 7 % keys + FIRST}e-5", f"{i}e-5", f"place{i}"
        for e in range(1, 11):
            yield "XADD", f"stream:{i}", f"{e}-1", "field", VALUE


def table(lines: Iterable[str]) -> None:
    rates: dict[str, dict[str, list[tuple[float, float]]]] = {}
    for line in lines:
        family, command, node, redis = line.rstrip("\n").split("\t")
        rates.setdefault(family, {}).setdefault(command, []).append((float(node), float(redis)))
    print(f"\n{'operations per second, one core':<72} {'slotwire':>10} {'Redis':>10} {'ratio':>6}")
    families: dict[str, list[float]] = {}
    for family, commands in rates.items():
        for command, runs in commands.items():
            ours, theirs = (statistics.median(r[i] for r in runs) for i in (0, 1))
            ratio = statistics.median(n / r for n, r in runs)
            families.setdefault(family, []).append(ratio)
            print(f"{command if len(command) < 72 else command[:69] + '...':<72} {ours:>10.0f} {theirs:>10.0f} {ratio:>6.2f}")
    print()
    for family, ratios in families.items():
        print(f"commands ratio_{family} {math.exp(statistics.fmean(map(math.log, ratios))):.2f} x")
        print(f"commands least_{family} {min(ratios):.2f} x")


def main() -> None:
    if sys.argv[1] == "list":
        for family, *commands in COMMANDS:
            for command in commands:
                print(f"{family.replace(' ', '_')} {command}")
        return
    if sys.argv[1] == "table":
        table(sys.stdin)
        return
    batch = []
    for words in data(int(sys.argv[2])):
        batch.append(encode(words))
        if len(batch) == 1000:
            sys.stdout.buffer.write(b"".join(batch))
            batch.clear()
    sys.stdout.buffer.write(b"".join(batch))


if __name__ == "__main__":
    main()
