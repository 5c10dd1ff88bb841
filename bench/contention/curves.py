"""curves.py JSON SVG: draws modelled throughput over the number of lcores from the output of sweep.py, and
prints the figures. docs/performance/contention.md explains the formula."""
from __future__ import annotations

import json
import math
import sys
from pathlib import Path
from typing import Any

from bench.lib import chart

LINE_M_PER_S = 10  # transfers of one cache line
PORT_M_BYTES_PER_S = 25e3 / 8
SEGMENT_BYTES, PACKET_OVERHEAD_BYTES = 1448, 90
PIPELINE = 32
# The title, and the bytes of a request, of its reply and of its part of the log. An insert also logs an eviction.
PANELS = {"set": ("SET", 73, 5, 73), "inserts-s3fifo": ("Inserts into a full cache, S3-FIFO", 260, 5, 306),
          "script": ("A short script", 92, 5, 35)}
RATES = (0.2, 0.5, 1, 2, 5, 10, 20, 50, 100, 200)

Curve = dict[int, float]  # million requests per second by the number of lcores


def throughput(data: dict[str, Any]) -> Curve:
    """Adds the time that the model loses to other lcores to the measured time of one lcore."""
    alone_ns = 1000 / data["measured"]["1"] - data["modelled"]["1"]["lcore_ns"]
    serial = 1000 / data["sequencer_ns"] if data.get("sequencer_ns") else math.inf
    return {int(n): min(int(n) * 1000 / (alone_ns + m["lcore_ns"]), LINE_M_PER_S / max(m["hottest"], 1e-9), serial)
            for n, m in data["modelled"].items()}


def wire_limit(request_bytes: int, reply_bytes: int, log_bytes: int) -> float:
    """Returns the million requests per second that fill either direction of a port that also feeds one replica."""
    def pipelined(size: int) -> float:
        return size + math.ceil(PIPELINE * size / SEGMENT_BYTES) * PACKET_OVERHEAD_BYTES / PIPELINE

    stream = log_bytes * (1 + PACKET_OVERHEAD_BYTES / SEGMENT_BYTES)
    return PORT_M_BYTES_PER_S / max(pipelined(request_bytes), pipelined(reply_bytes) + stream)


def lcores_for(curve: Curve, rate: float) -> int | None:
    """Returns the number of lcores that reach the rate, by linear interpolation."""
    points = list(curve.items())
    return next((math.ceil(n + (m - n) * (rate - low) / (high - low))
                 for (n, low), (m, high) in zip(points, points[1:]) if low < rate <= high), None)


def panel(workload: str, data: dict[str, Any]) -> chart.Panel:
    title, *sizes = PANELS[workload]
    port, curve = wire_limit(*sizes), throughput(data)
    result = chart.Panel(title, chart.logarithmic_at(list(curve), "lcores"), chart.logarithmic_at(RATES), width=270)
    result.level(port, chart.Style(chart.BLACK, chart.DASHED, 1), "25G port, with one replica")
    result.line(curve.items(), chart.Style(chart.BLUE), "modelled")
    result.dots([(int(n), rate) for n, rate in data["measured"].items()], chart.BLUE, "measured")
    print(f"{workload:<24}" + "".join(f"{rate:>7.1f}" for rate in curve.values())
          + f"{port:>7.1f}{lcores_for(curve, port) or '-':>12}")
    return result


def main() -> None:
    source, output = map(Path, sys.argv[1:])
    workloads = json.loads(source.read_text(encoding="ascii"))
    print(f"{'modelled M/s by lcores':<24}" + "".join(f"{n:>7}" for n in workloads["set"]["modelled"])
          + f"{'25G':>7}{'to fill it':>12}")
    panels = [panel(workload, workloads[workload]) for workload in PANELS]
    output.write_text(chart.svg(panels, "Million requests per second"), encoding="ascii")
    print(f"The plot is {output}")


if __name__ == "__main__":
    main()
