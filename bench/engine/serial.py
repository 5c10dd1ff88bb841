#!/usr/bin/env python3
"""Times the stages of a write that only one thread at a time can run, each at saturation.

serial.py ROUNDS BINARY [ROW...]

Prints a table, then one line per figure."""
from __future__ import annotations

import os
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from bench.engine import engine, goals

GOAL_NS = 28  # 35 million SETs per second fill a 25G port that also feeds a replica
REQUESTS = 50000  # per lcore and sample
DD_MEGABYTES = 64
STAGES = ("sequencer", "sender", "sender_tso", "receiver", "writer")
UNITS = {"bytes": "B", **dict.fromkeys(STAGES, "ns"), "writer_kernel": "%", "dd_cpu": "ns", "dd_synced": "ns"}
ROWS = goals.GOAL_ROWS | {name: ["--workload", name, *goals.UNREACHED] for name in ("hot-incr", "ycsb-a", "ycsb-b")}
ROWS["memtier"] = ["--workload", "memtier", "--keys", "300000", *goals.UNREACHED]


def dd_ns(path: Path, *options: str) -> tuple[float, float]:
    """Returns the CPU time and the elapsed time that dd needs for a byte of a new file."""
    def clocks() -> tuple[float, float]:
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return usage.ru_utime + usage.ru_stime, time.monotonic()

    before = clocks()
    subprocess.run(["dd", "if=/dev/zero", f"of={path}", "bs=1M", f"count={DD_MEGABYTES}", "status=none", *options], check=True)
    cpu, elapsed = ((end - start) * 1e9 / (DD_MEGABYTES << 20) for start, end in zip(before, clocks()))
    path.unlink()
    return cpu, elapsed


def receiver_ns(binary: str, aof: Path, start: int) -> float:
    """Sends the AOF from that offset on to a replica, which must not fall back to serial apply on a busy machine."""
    with aof.open("rb") as file, tempfile.TemporaryFile(dir=aof.parent) as stream:
        file.seek(start)
        # A replication stream has no annotations.
        stream.writelines(line for line in file if not line.startswith((b"#SUM:", b"#HISTORY", b"#RESUME:")))
        stream.seek(0)
        lines = subprocess.check_output([binary, "--cluster", "--lcores", "2", "--primary"], stdin=stream, text=True,
                                        env={**os.environ, "SLOTWIRE_APPLY_FORCE": "1"})
    if not lines:
        raise SystemExit("The log is too short to time the replica: use more --rounds")
    return engine.serial_ns([engine.sample_read(line) for line in lines.splitlines()], "receiver")


def measure(rounds: int, binary: str, row: str, directory: Path) -> dict[str, float]:
    """Returns the figures of UNITS for a logged command. Each stage has its own node. That of the AOF writer has one
    lcore, which leaves a CPU for the writer."""
    command = [binary, *goals.COMMON, *ROWS[row], "--step", "--rounds", str(rounds + 1), "--requests", str(REQUESTS)]
    nodes = {"sequencer": goals.TWO.commands(command), "sender": goals.TWO.commands([*command, "--replica"]),
             "sender_tso": goals.TWO.commands([*command, "--replica", "--tso"]),
             "writer": goals.ONE.commands([*command, "--aof", str(directory)])}
    engines = []
    for node in nodes.values():
        engines.append(engine.engine_start(node))
        engine.step(engines[-1])  # fills the node and warms it up
    aof = next(directory.glob("*/*.incr.aof"))
    filled = aof.stat().st_size
    found = {stage: next(iter(kinds.values())) for stage, kinds in zip(nodes, engine.measure(rounds, engines))}
    size = statistics.median(sample.log["bytes"] for sample in found["sequencer"])
    return {"bytes": size, **{stage: engine.serial_ns(samples, stage.removesuffix("_tso")) for stage, samples in found.items()},
            "writer_kernel": found["writer"][-1].log["writer_kernel"],
            "dd_cpu": size * statistics.median(dd_ns(directory / "buffered")[0] for _ in range(3)),
            "dd_synced": size * dd_ns(directory / "synced", "conv=fdatasync")[1], "receiver": receiver_ns(binary, aof, filled)}


def main() -> None:
    rounds, binary, *rows = sys.argv[1:]
    if not set(rows) <= set(ROWS):
        raise SystemExit("--serial accepts some of " + ", ".join(ROWS))
    engine.cpus_check([goals.TWO])
    print(f"\n{'':<20}", *(f"{name:>13}" for name in UNITS))
    print(f"{'per logged command':<20}", *(f"{unit:>13}" for unit in UNITS.values()))
    lines = []
    for row in rows or ROWS:
        with tempfile.TemporaryDirectory(prefix="slotwire-engine.") as directory:
            f = measure(int(rounds), binary, row, Path(directory))
        slow = ", ".join(stage for stage in STAGES if f[stage] > GOAL_NS)
        print(f"{row:<20}", *(f"{f[name]:>13.1f}" for name in UNITS), slow and f" above {GOAL_NS}: {slow}", flush=True)
        lines += [f"engine {name}_{row} {f[name]:.1f} {unit}" for name, unit in UNITS.items()]
    print("", *lines, sep="\n")


if __name__ == "__main__":
    main()
