#!/usr/bin/env python3
"""Times the stages of a write that only one thread at a time can run: the log's sequencer, the sender and the AOF writer.

serial.py ROUNDS BINARY [ROW...]

Prints a table, then one line per figure."""
from __future__ import annotations

import statistics
import sys
import tempfile

import engine
import goals

GOAL_NS = 25
STAGES = ("sequencer", "sender", "writer")
ROWS = goals.GOAL_ROWS | {name: ["--workload", name, *goals.UNREACHED] for name in ("hot-incr", "ycsb-a", "ycsb-b")}
ROWS["memtier"] = ["--workload", "memtier", "--keys", "300000", *goals.UNREACHED]


def measure(rounds: int, binary: str, row: str) -> dict[str, float]:
    """Returns the bytes of a logged command, and the nanoseconds of each stage for it. Each stage has its own node. That
    of the AOF writer has one lcore, which leaves a CPU for the writer."""
    command = [binary, *goals.COMMON, *ROWS[row], "--step", "--rounds", str(rounds)]
    with tempfile.TemporaryDirectory(prefix="slotwire-engine.") as directory:
        nodes = [goals.TWO.commands(command), goals.TWO.commands([*command, "--replica"]),
                 goals.ONE.commands([*command, "--aof", directory])]
        found = [next(iter(kinds.values())) for kinds in engine.measure(rounds, [engine.engine_start(n) for n in nodes])]
    return {"bytes": statistics.median(sample.log["bytes"] for sample in found[0]),
            **{stage: engine.serial_ns(samples, stage) for stage, samples in zip(STAGES, found)}}


def main() -> None:
    rounds, binary, *rows = sys.argv[1:]
    if not set(rows) <= set(ROWS):
        raise SystemExit("--serial accepts some of " + ", ".join(ROWS))
    engine.cpus_check([goals.TWO])
    print(f"\n{'per logged command':<20}{'bytes':>15}{'sequencer, ns':>15}{'sender, ns':>15}{'AOF writer, ns':>15}")
    lines = []
    for row in rows or ROWS:
        f = measure(int(rounds), binary, row)
        slow = ", ".join(stage for stage in STAGES if f[stage] > GOAL_NS)
        print(f"{row:<20}", *(f"{value:>14.1f}" for value in f.values()), slow and f" above {GOAL_NS}: {slow}", flush=True)
        lines += [f"engine {stage}_{row} {f[stage]:.1f} ns" for stage in STAGES]
    print("", *lines, sep="\n")


if __name__ == "__main__":
    main()
