#!/usr/bin/env python3
"""Summarises and plots latency against offered load.

usage: report.py MAX_RATE PLOT < lines that each have a command's name and slotwire-loadgen's JSON

MAX_RATE is the node's maximum GET throughput in requests per second. Prints the median of each percentile over the
rounds, as a table and as one line per figure, and writes an SVG plot to the file PLOT."""
from __future__ import annotations

import json
import math
import statistics
import sys
from typing import NamedTuple

PERCENTILES = ("p50", "p99", "p99.9")
COLOURS = {"get": "#2471a3", "set": "#c0392b", "ping": "#7f8c8d"}
DASHES = {"p50": "", "p99": "6 3", "p99.9": "2 3"}
WIDTH, HEIGHT, LEFT, BOTTOM, TOP, RIGHT = 640, 380, 60, 46, 20, 130


class Sample(NamedTuple):
    rate: float
    answered: float
    us: tuple[float, ...]  # latencies, in the order of PERCENTILES
    retransmissions: int


def read() -> dict[str, dict[float, list[Sample]]]:
    """Returns the samples on standard input, grouped by mix and offered rate, in round order."""
    found: dict[str, dict[float, list[Sample]]] = {}
    for line in sys.stdin:
        mix, text = line.split(maxsplit=1)
        run = json.loads(text)
        sample = Sample(run["offered_rate"], run["rate"], tuple(run["latency_us"][p] for p in PERCENTILES),
                        run["generator"]["retransmissions"])
        found.setdefault(mix, {}).setdefault(sample.rate, []).append(sample)
    return found


def medians(samples: list[Sample]) -> list[float]:
    return [statistics.median(sample.us[i] for sample in samples) for i in range(len(PERCENTILES))]


def place(load: float, us: float, low: int, high: int) -> str:
    x = LEFT + load * (WIDTH - LEFT - RIGHT)
    y = HEIGHT - BOTTOM - (math.log10(us) - low) / (high - low) * (HEIGHT - BOTTOM - TOP)
    return f"{x:.1f},{y:.1f}"


def time_text(us: float) -> str:
    return f"{us / 1000:g} ms" if us >= 1000 else f"{us:g} µs"


def draw(path: str, curves: dict[tuple[str, str], list[tuple[float, float]]]) -> None:
    values = [us for points in curves.values() for _, us in points]
    low, high = math.floor(math.log10(min(values))), math.ceil(math.log10(max(values)))
    out = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{HEIGHT}" font-family="sans-serif" '
           f'font-size="11"><rect width="{WIDTH}" height="{HEIGHT}" fill="white"/>']
    for power in range(low, high + 1):
        x, y = place(0, 10.0 ** power, low, high).split(",")
        out.append(f'<path d="M{x} {y}H{WIDTH - RIGHT}" stroke="#ddd"/>'
                   f'<text x="{LEFT - 6}" y="{float(y) + 4}" text-anchor="end">{time_text(10.0 ** power)}</text>')
    for tenth in range(0, 11, 2):
        x, y = place(tenth / 10, 10.0 ** low, low, high).split(",")
        out.append(f'<text x="{x}" y="{float(y) + 16}" text-anchor="middle">{tenth * 10} %</text>')
    out.append(f'<text x="{(LEFT + WIDTH - RIGHT) / 2}" y="{HEIGHT - 8}" text-anchor="middle">'
               'Offered load (% of maximum GET throughput)</text>')
    out.append(f'<text x="{LEFT}" y="{TOP - 8}">Latency</text>')
    for i, ((mix, percentile), points) in enumerate(curves.items()):
        style = f'stroke="{COLOURS.get(mix, "black")}" stroke-dasharray="{DASHES[percentile]}" stroke-width="1.5"'
        line = " ".join(place(load, us, low, high) for load, us in points)
        row = TOP + 12 + 18 * i
        out.append(f'<polyline points="{line}" fill="none" {style}/>'
                   f'<path d="M{WIDTH - RIGHT + 10} {row - 4}h26" {style}/>'
                   f'<text x="{WIDTH - RIGHT + 42}" y="{row}">{mix.upper()} {percentile}</text>')
    with open(path, "w", encoding="utf-8") as file:
        file.write("\n".join([*out, "</svg>"]) + "\n")


def main() -> None:
    max_rate, plot, found = float(sys.argv[1]), sys.argv[2], read()
    curves: dict[tuple[str, str], list[tuple[float, float]]] = {}
    lines = []
    print(f"\n{'median latency, µs':<24}{'load':>6}{'M/s':>8}" + "".join(f"{p:>9}" for p in PERCENTILES))
    for mix, rates in found.items():
        for rate, samples in rates.items():
            if rate == 0:
                continue
            load, us = rate / max_rate, medians(samples)
            answered = statistics.median(sample.answered for sample in samples)
            overload = "  overloaded" if answered < 0.98 * rate else ""
            lost = sum(sample.retransmissions for sample in samples)
            print(f"{mix:<24}{load * 100:>4.0f} %{rate / 1e6:>8.2f}" + "".join(f"{value:>9.1f}" for value in us) + overload
                  + (f"  {lost} retransmissions" if lost else ""))
            for percentile, value in zip(PERCENTILES, us):
                curves.setdefault((mix, percentile), []).append((load, max(value, 0.01)))
                lines.append(f"latency {mix}_{load * 100:.0f}_{percentile} {value:.1f} us")
    if "get" in found and "ping" in found:
        half = min(found["get"], key=lambda rate: abs(rate / max_rate - 0.5))
        ratios = [get.us[2] / ping.us[2] for get, ping in zip(found["get"][half], found["ping"][half]) if ping.us[2]]
        lines.append(f"latency ratio_p99.9_get_ping_{half / max_rate * 100:.0f} {statistics.median(ratios):.2f} x")
    print("", *lines, sep="\n")
    draw(plot, curves)


if __name__ == "__main__":
    main()
