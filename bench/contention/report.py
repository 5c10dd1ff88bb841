"""report.py BINARY [OPTION...]: prints the modelled cache line transfers of workloads. See scripts/bench contention."""
from __future__ import annotations

import argparse

from bench.contention import model


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/bench contention", allow_abbrev=False)
    parser.add_argument("binary")
    parser.add_argument("--workload", default=",".join(model.WORKLOADS))
    parser.add_argument("--lcores", default="32", type=lambda text: [int(word) for word in text.split(",")])
    parser.add_argument("--lines", default=0, type=int)
    args, options = parser.parse_known_args()
    if not set(args.workload.split(",")) <= set(model.WORKLOADS):
        parser.error("--workload accepts " + ", ".join(model.WORKLOADS))
    print(f"{'modelled':<16}{'lcores':>7}{'transfers':>11}{'contended':>11}{'hottest line':>14}{'ns on an lcore':>16}")
    for workload in args.workload.split(","):
        for lcores in args.lcores:
            r = model.run(args.binary, workload, lcores, options)
            print(f"{workload:<16}{lcores:>7}{r.transfers / r.requests:>11.2f}{r.contended:>11.2f}{r.hottest:>14.3f}"
                  f"{r.nanoseconds * lcores / r.requests:>16.0f}", flush=True)
            if args.lines > 0:
                print(*model.describe(args.binary, r, args.lines), "", sep="\n", flush=True)


if __name__ == "__main__":
    main()
