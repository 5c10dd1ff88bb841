#!/usr/bin/env python3
"""check.py BINARY [--update]: fails if a short run of the model finds more contention than limits.json allows.
--update rewrites the limits from this run, with a margin for other compilers and instruction sets."""
from __future__ import annotations

import json
import sys
from pathlib import Path

from bench.contention import model

LIMITS = Path(__file__).with_name("limits.json")
LCORES = 4
SHORT = ["--requests", "1500"]
CACHE = ["--keys", "30000", "--maxmemory", "6mb"]
WORKLOADS: dict[str, list[str]] = {
    "get": ["--keys", "8000"], "set": ["--keys", "8000"], "incr": ["--keys", "8000"],
    "sessions": ["--keys", "4000"], "inserts-lru": CACHE, "inserts-s3fifo": CACHE, "script": ["--keys", "8000"],
    "hot-hget": [], "big-zset": ["--keys", "1000"], "spublish": [],
    # Short iterations on more lcores, for the lines that each iteration accesses, such as those of RCU.
    "set unpipelined": ["--keys", "8000", "--lcores", "12", "--pipeline", "1", "--requests", "1000"],
    # Batches of one or two requests, for the lines that each batch accesses, such as those of the log.
    "set at a rate": ["--keys", "8000", "--lcores", "16", "--requests", "800"]}
RATES = {"set at a rate": 14}  # million requests per second
MARGIN, SLACK = 1.3, 0.1
HOT_SPEEDUP = 1.4


def figures(result: model.Run) -> dict[str, float]:
    found = {"hottest": result.hottest, "contended": result.contended}
    if result.waited_ns:
        found["grace periods per 100 requests"] = 100 * result.grace_periods / result.requests
        found["log lag in 100 us"] = result.unmerged_ns / result.bundles / 100_000
    return found


def exceeded(result: model.Run, limits: dict[str, float]) -> list[str]:
    return [f"{name} is {value:.3f}, above the limit of {limits[name]}"
            for name, value in figures(result).items() if value > limits[name]]


def main() -> int:
    binary, *flags = sys.argv[1:]
    if flags not in ([], ["--update"]):
        raise SystemExit(__doc__)
    results = {name: model.run(binary, name.split()[0], LCORES, SHORT + options, RATES.get(name, 0))
               for name, options in WORKLOADS.items()}
    if flags:
        rows = [f' "{name}": ' + json.dumps({k: round(v * MARGIN + SLACK, 2) for k, v in figures(result).items()})
                for name, result in results.items()]
        LIMITS.write_text("{\n" + ",\n".join(rows) + "\n}\n", encoding="ascii")
    limits = json.loads(LIMITS.read_text(encoding="ascii"))
    failed = False
    for name, result in results.items():
        print(f"{name:<16}" + "".join(f"  {k} {v:.3f} (limit {limits[name][k]:.2f})" for k, v in figures(result).items()))
        if faults := exceeded(result, limits[name]):
            failed = True
            print(*(f"FAIL: {name}: {fault}" for fault in faults), *model.describe(binary, result, 4), sep="\n")
    # A counter that all lcores increment must be found, or the instrumentation has stopped working.
    shared = model.run(binary, "hot-incr", LCORES, ["--requests", "300", "--pipeline", "1", "--connections", "1"])
    if shared.hottest <= limits["incr"]["hottest"]:
        print(f"FAIL: the hottest line of INCR on one key has only {shared.hottest:.3f} transfers per request")
        return 1
    one, several = (model.run(binary, "hot-incr", lcores, SHORT) for lcores in (1, LCORES))
    speedup = one.nanoseconds / one.requests * several.requests / several.nanoseconds
    print(f"{'hot-incr':<16}  speedup {speedup:.2f} (at least {HOT_SPEEDUP})")
    if speedup < HOT_SPEEDUP:
        print(f"FAIL: INCR on one key does not scale to {LCORES} lcores")
        return 1
    if failed:
        print("If the new contention is intended, run scripts/bench contention --check --update")
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
