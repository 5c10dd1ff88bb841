"""report.py BINARY [OPTION...]: prints the modelled cache line transfers of workloads. See scripts/bench contention."""
from __future__ import annotations

import argparse

from bench.contention import model


def columns(r: model.Run, lcores: int, offered: bool) -> dict[str, str]:
    shared = {"lcores": str(lcores), "transfers": f"{r.transfers / r.requests:.2f}", "contended": f"{r.contended:.2f}",
              "hottest line": f"{r.hottest:.3f}"}
    if not offered:
        return {**shared, "ns on an lcore": f"{r.nanoseconds * lcores / r.requests:.0f}"}
    return {**shared, "million/s": f"{r.per_second(r.requests) / 1e6:.1f}", "per batch": f"{r.requests / r.batches:.2f}",
            "grace periods/s": f"{r.per_second(r.grace_periods):.0f}", "latency us": f"{r.waited_ns / r.requests / 1000:.1f}",
            "log lag us": f"{r.unmerged_ns / max(r.bundles, 1) / 1000:.1f}"}


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/bench contention", allow_abbrev=False)
    parser.add_argument("binary")
    parser.add_argument("--workload", default=",".join(model.WORKLOADS))
    parser.add_argument("--lcores", default="32", type=lambda text: [int(word) for word in text.split(",")])
    parser.add_argument("--lines", default=0, type=int)
    parser.add_argument("--rate", default=0, type=float)
    args, options = parser.parse_known_args()
    if not set(args.workload.split(",")) <= set(model.WORKLOADS):
        parser.error("--workload accepts " + ", ".join(model.WORKLOADS))
    has_heading = False
    for workload in args.workload.split(","):
        for lcores in args.lcores:
            r = model.run(args.binary, workload, lcores, options, args.rate)
            row = columns(r, lcores, args.rate > 0)
            if not has_heading:
                print(f"{'modelled':<15}", *row, sep="  ")
                has_heading = True
            print(f"{workload:<15}", *(text.rjust(len(name)) for name, text in row.items()), sep="  ", flush=True)
            if args.lines > 0:
                print(*model.describe(args.binary, r, args.lines), "", sep="\n", flush=True)


if __name__ == "__main__":
    main()
