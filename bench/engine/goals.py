#!/usr/bin/env python3
"""Compares two lcores with one, and with two separate nodes, in cluster mode with the log and maxmemory.

goals.py ROUNDS BINARY [ROW... | all]

Each separate node has the configuration and the data set of the one-lcore node, and so the same hit ratio and the same
working set per CPU as the node with two lcores. Prints a table, then one line per figure."""
from __future__ import annotations

import statistics
import sys

from bench.engine import engine

COMMON = ["--cluster", "--log"]
UNREACHED = ["--maxmemory", "4gb"]
GOAL = 0.9
UNITS = {"one": "M/s", "two": "M/s", "sequencer": "ns"}
GOAL_ROWS = {
    "set": ["--workload", "set", *UNREACHED],
    "incr": ["--workload", "incr", *UNREACHED],
    "sessions": ["--workload", "sessions", *UNREACHED],
    "cache-aside": ["--workload", "cache-aside"],
    "inserts-lru": ["--workload", "inserts"],
    "inserts-s3fifo": ["--workload", "inserts", "--policy", "allkeys-s3fifo"],
    "script": ["--workload", "script", *UNREACHED],
}
ROWS = GOAL_ROWS | {name: ["--workload", name, *UNREACHED] for name in (
    "get", "hot-get", "hot-hget", "hot-zscore", "hot-zrange", "hot-incr", "publish", "spublish",
    "hot-set", "hot-lpush", "hot-zadd", "hot-xadd", "big-hash", "big-hash-mixed", "big-zset", "big-zset-mixed")}
ONE, TWO, APART = SIZES = [engine.Size(1, 0, 16), engine.Size(2, 0, 16), engine.Size(2, 0, 16, apart=True)]


def measure(rounds: int, binary: str, row: str) -> dict[str, float]:
    """Returns a row's figures: rates in million requests per second, their ratios, and the nanoseconds of the log's
    sequencer for each logged command with two lcores."""
    command = [binary, *COMMON, *ROWS[row], "--step", "--rounds", str(rounds)]
    found = engine.measure(rounds, [engine.engine_start(size.commands(command)) for size in SIZES])
    one, two, apart = (next(iter(samples.values())) for samples in found)
    return {"one": statistics.median(engine.rate(sample, ONE) for sample in one),
            "two": statistics.median(engine.rate(sample, TWO) for sample in two),
            "two_to_one": engine.ratio_of(two, TWO, one, ONE),
            "control_to_one": engine.ratio_of(apart, APART, one, ONE),
            "two_to_control": engine.ratio_of(two, TWO, apart, APART),
            "sequencer": engine.serial_ns(two, "sequencer")}


def main() -> None:
    rounds, binary, *names = sys.argv[1:]
    rows = list(ROWS) if names == ["all"] else names or list(GOAL_ROWS)
    if not set(rows) <= set(ROWS):
        raise SystemExit("--goals accepts all, or some of " + ", ".join(ROWS))
    engine.cpus_check(SIZES)
    print(f"\n{'measured':<16}{'1 lcore, M/s':>14}{'2 lcores, M/s':>15}{'2 to 1':>8}{'control to 1':>14}{'2 to control':>14}"
          f"{'sequencer, ns':>15}")
    lines = []
    for row in rows:
        f = measure(int(rounds), binary, row)
        verdict = f"  below {GOAL}" if row in GOAL_ROWS and f["two_to_control"] < GOAL else ""
        print(f"{row:<16}{f['one']:>14.2f}{f['two']:>15.2f}{f['two_to_one']:>8.2f}{f['control_to_one']:>14.2f}"
              f"{f['two_to_control']:>14.2f}{f['sequencer']:>15.1f}{verdict}", flush=True)
        lines += [f"engine {name}_{row} {value:.3f} {UNITS.get(name, 'x')}" for name, value in f.items()]
    print("", *lines, sep="\n")


if __name__ == "__main__":
    main()
