#!/usr/bin/env python3
"""curves.py JSON SVG: draws modelled throughput over the number of lcores from the output of sweep.py, and
prints the figures. docs/performance/contention.md explains the formula."""
from __future__ import annotations

import json
import math
import sys
from pathlib import Path
from typing import Any

from bench.memory.hit_ratio.plot import HEIGHT, LEFT, STYLES, TOP, line, text

WIDTH, GAP = 270, 55
LINE_M_PER_S = 10  # transfers of one cache line
PORT_M_BYTES_PER_S = 25e3 / 8
SEGMENT_BYTES, PACKET_OVERHEAD_BYTES = 1448, 90
PIPELINE = 32
# The title, and the bytes of a request, of its reply and of its part of the log. An insert also logs an eviction.
PANELS = {"set": ("SET", 73, 5, 73), "inserts-s3fifo": ("Inserts into a full cache, S3-FIFO", 260, 5, 306),
          "script": ("A short script", 92, 5, 35)}
COLOUR = STYLES[0][0]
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


def dot(x: float, y: float, colour: str) -> str:
    return f'<circle cx="{x:.1f}" cy="{y:.1f}" r="4" fill="#fff" stroke="{colour}" stroke-width="2"/>'


def panel(left: int, workload: str, data: dict[str, Any]) -> list[str]:
    title, *sizes = PANELS[workload]

    def place(lcores: int, rate: float) -> tuple[float, float]:
        return (left + WIDTH * math.log(lcores) / math.log(62),
                TOP + HEIGHT * math.log(RATES[-1] / rate) / math.log(RATES[-1] / RATES[0]))

    parts = [text(left + WIDTH / 2, TOP - 14, title), text(left + WIDTH / 2, TOP + HEIGHT + 36, "lcores")]
    for rate in RATES:
        parts += [line([place(1, rate), place(62, rate)], "#ddd", width=1),
                  text(left - 8, place(1, rate)[1] + 4, str(rate), "end")]
    parts += [text(place(int(n), 1)[0], TOP + HEIGHT + 18, n) for n in data["modelled"]]
    port = wire_limit(*sizes)
    parts.append(line([place(1, port), place(62, port)], "#000", "6 4", 1))
    curve = throughput(data)
    parts.append(line([place(n, rate) for n, rate in curve.items()], COLOUR))
    parts += [dot(*place(int(n), rate), COLOUR) for n, rate in data["measured"].items()]
    print(f"{workload:<24}" + "".join(f"{rate:>7.1f}" for rate in curve.values())
          + f"{port:>7.1f}{lcores_for(curve, port) or '-':>12}")
    return parts


def legend() -> list[str]:
    y = TOP + HEIGHT + 58
    parts = [text(LEFT - 35, y + 4, "Million requests per second:", "start"),
             dot(LEFT + 752, y, "#000"), text(LEFT + 764, y + 4, "measured", "start")]
    for x, label, colour, dashes in ((360, "modelled", COLOUR, ""), (530, "25G port, with one replica", "#000", "6 4")):
        parts += [line([(LEFT + x, y), (LEFT + x + 24, y)], colour, dashes, 1 if dashes else 2),
                  text(LEFT + x + 30, y + 4, label, "start")]
    return parts


def main() -> None:
    source, output = map(Path, sys.argv[1:])
    workloads = json.loads(source.read_text(encoding="ascii"))
    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{LEFT + len(PANELS) * (WIDTH + GAP)}" '
             f'height="{TOP + HEIGHT + 75}" font-family="sans-serif" font-size="12">',
             '<rect width="100%" height="100%" fill="#fff"/>']
    print(f"{'modelled M/s by lcores':<24}" + "".join(f"{n:>7}" for n in workloads["set"]["modelled"])
          + f"{'25G':>7}{'to fill it':>12}")
    for i, workload in enumerate(PANELS):
        parts += panel(LEFT + i * (WIDTH + GAP), workload, workloads[workload])
    output.write_text("\n".join([*parts, *legend(), "</svg>", ""]), encoding="ascii")
    print(f"The plot is {output}")


if __name__ == "__main__":
    main()
