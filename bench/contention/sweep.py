"""sweep.py MODEL ENGINE_BENCH: prints the data for curves.py as JSON: the model from 1 to 62 lcores, and the measured
rates of one and two."""
from __future__ import annotations

import json
import sys

from bench.contention import model
from bench.engine import goals

WORKLOADS = ("set", "inserts-s3fifo", "script")
LCORES = (1, 2, 4, 8, 16, 32, 62)
ROUNDS = 15


def measured(binary: str, workload: str) -> dict[str, object]:
    """Returns million requests per second by the number of lcores, and the sequencer's time for a command."""
    figures = goals.measure(ROUNDS, binary, workload)
    return {"measured": {1: round(figures["one"], 3), 2: round(figures["one"] * figures["two_to_one"], 3)},
            "sequencer_ns": round(figures["sequencer"], 1)}


def modelled(binary: str, workload: str, lcores: int) -> dict[str, float]:
    print(f"{workload} on {lcores} lcores", file=sys.stderr, flush=True)
    r = model.run(binary, workload, lcores, ["--requests", str(max(1500, 16000 // lcores))])
    return {"lcore_ns": round(r.nanoseconds * lcores / r.requests), "hottest": round(r.hottest, 4)}


def main() -> None:
    model_binary, engine_binary = sys.argv[1:]
    json.dump({workload: {**measured(engine_binary, workload),
                          "modelled": {n: modelled(model_binary, workload, n) for n in LCORES}}
               for workload in WORKLOADS}, sys.stdout, indent=1)
    print()


if __name__ == "__main__":
    main()
