"""Memory per element and user CPU time per request of large collections: slotwire, Valkey and Redis

ONLY, a regular expression, selects among memory_{zset,hash,hash_ttl,set}_{1000,600000}, memory_list and speed_{zset,hash,set}.
Names and values have 10 to 30 random bytes, and scores are fractional."""
import argparse
import collections
import json
import random
from collections.abc import Callable, Iterator

from bench.lib.side_by_side import Command, Server, batches, memory, options_parse, report, run_all, serving, user_times

MEMORY_ELEMENTS, SPEED_ELEMENTS, REQUESTS, JOBS = 600_000, 1_000_000, 50_000, 200_000
PER_COMMAND = 50
REMOVE = {"zset": "ZREM", "hash": "HDEL", "hash_ttl": "HDEL", "set": "SREM"}
rng = random.Random(1)


def text() -> bytes:
    return b"m" + rng.randbytes(9 + int(rng.random() * 21))


def score() -> str:
    return f"{rng.random() * 1e6:.3f}"


def add(kind: str, key: int, names: list[bytes]) -> Command:
    if kind == "set":
        return "SADD", key, *names
    if kind == "zset":
        return "ZADD", key, *(word for name in names for word in (score(), name))
    pairs = [word for name in names for word in (name, text())]
    return ("HSET", key, *pairs) if kind == "hash" else ("HSETEX", key, "EX", rng.randrange(3600, 86400), "FIELDS", len(names), *pairs)


def parts(values: list[list[bytes]], count: int) -> Iterator[tuple[int, slice]]:
    """Divides the first `count` names of each value among commands, after shuffling them."""
    for key, names in enumerate(values):
        rng.shuffle(names)
        yield from ((key, slice(i, min(i + PER_COMMAND, count))) for i in range(0, count, PER_COMMAND))


def memory_report(label: str, servers: list[Server], empty: list[tuple[int, int]], elements: int) -> None:
    now = memory(servers)
    for i, what in enumerate(("resident", "allocated")):
        report(f"collections {label}_{what}", "bytes/element", servers, [[(b[i] - a[i]) / elements for a, b in zip(empty, now)]])


def sizes(options: argparse.Namespace, label: str, kind: str, size: int) -> None:
    values, most = [[text() for _ in range(size)] for _ in range(MEMORY_ELEMENTS // size)], size * 9 // 10

    def replace() -> Iterator[Command]:
        for key, part in parts(values, most):
            yield REMOVE[kind], key, *values[key][part]
            values[key][part] = [text() for _ in values[key][part]]
            yield add(kind, key, values[key][part])

    with serving(options) as servers:
        empty = memory(servers)
        run_all(servers, (add(kind, key, values[key][part]) for key, part in parts(values, size)))
        memory_report(label, servers, empty, MEMORY_ELEMENTS)
        run_all(servers, replace())
        memory_report(label + "_replaced", servers, empty, MEMORY_ELEMENTS)
        run_all(servers, ((REMOVE[kind], key, *values[key][part]) for key, part in parts(values, most)))
        memory_report(label + "_removed", servers, empty, MEMORY_ELEMENTS // 10)


def queue_size(options: argparse.Namespace, label: str) -> None:
    with serving(options, "--list-compress-depth", "1") as servers:
        empty = memory(servers)
        run_all(servers, (("RPUSH", "jobs", json.dumps({"id": i, "class": "SendEmail", "queue": "default", "retry": True,
                                                        "args": [f"user{rng.randrange(10 ** 6)}@example.com"]})) for i in range(JOBS)))
        memory_report(label, servers, empty, JOBS)


def speeds(options: argparse.Namespace, kind: str) -> None:
    names, rounds = [text() for _ in range(SPEED_ELEMENTS)], collections.defaultdict(list)

    def measure(label: str, command: Callable[[bytes], Command], chosen: list[bytes]) -> None:
        requests = batches(map(command, chosen))
        rounds[label].append(user_times(options, servers, lambda _: requests, len(chosen)))

    with serving(options) as servers:
        run_all(servers, (add(kind, 0, names[part]) for _, part in parts([names], len(names))))
        for _ in range(options.rounds):
            for read in {"zset": ("ZSCORE", "ZRANK"), "hash": ("HGET",), "set": ("SISMEMBER",)}[kind]:
                measure(read, lambda name: (read, 0, name), rng.sample(names, REQUESTS))
            write, chosen = str(add(kind, 0, [])[0]), rng.sample(names, REQUESTS)
            measure(REMOVE[kind], lambda name: (REMOVE[kind], 0, name), chosen)
            rng.shuffle(chosen)
            measure(write + "_new", lambda name: add(kind, 0, [name]), chosen)
            if kind != "set":
                measure(write + "_update", lambda name: add(kind, 0, [name]), rng.sample(names, REQUESTS))
        for _ in range(options.rounds if kind == "zset" else 0):
            measure("ZPOPMIN", lambda _: ("ZPOPMIN", 0), names[:REQUESTS])
            run_all(servers, (add(kind, 0, [text() for _ in range(PER_COMMAND)]) for _ in range(REQUESTS // PER_COMMAND)))
    for label, times in rounds.items():
        report(f"collections {label.lower()}", "ns", servers, times)


def main() -> None:
    options = options_parse()
    for kind in REMOVE:
        for size in 1000, MEMORY_ELEMENTS:
            if options.only.search(label := f"memory_{kind}_{size}"):
                sizes(options, label, kind, size)
    if options.only.search("memory_list"):
        queue_size(options, "memory_list")
    for kind in "zset", "hash", "set":
        if options.only.search(f"speed_{kind}"):
            speeds(options, kind)


if __name__ == "__main__":
    main()
