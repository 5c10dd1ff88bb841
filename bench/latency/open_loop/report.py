"""Summarises and plots latency against offered load.

usage: report.py MAX_RATE PLOT < lines that each have a command's name and slotwire-loadgen's JSON

MAX_RATE is the node's maximum GET throughput in requests per second. Prints the median of each percentile over the
rounds, as a table and as one line per figure, and writes an SVG plot to the file PLOT."""
from __future__ import annotations

import json
import statistics
import sys
from typing import NamedTuple

from bench.lib import chart

PERCENTILES = ("p50", "p99", "p99.9")
COLOURS = {"get": chart.BLUE, "set": chart.RED, "ping": chart.GREY}
DASHES = {"p50": chart.SOLID, "p99": chart.DASHED, "p99.9": chart.DOTTED}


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


def draw(path: str, curves: dict[tuple[str, str], list[tuple[float, float]]]) -> None:
    loads, latencies = zip(*(point for points in curves.values() for point in points))
    panel = chart.Panel("Latency (µs)", chart.linear([0, 100, *loads], "Offered load (% of maximum GET throughput)"),
                        chart.logarithmic(latencies), 520, 300)
    for (mix, percentile), points in curves.items():
        panel.line(points, chart.Style(COLOURS[mix], DASHES[percentile]), f"{mix.upper()} {percentile}")
    with open(path, "w", encoding="utf-8") as file:
        file.write(chart.svg([panel]))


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
                curves.setdefault((mix, percentile), []).append((load * 100, max(value, 0.01)))
                lines.append(f"latency {mix}_{load * 100:.0f}_{percentile} {value:.1f} us")
    if "get" in found and "ping" in found:
        half = min(found["get"], key=lambda rate: abs(rate / max_rate - 0.5))
        ratios = [get.us[2] / ping.us[2] for get, ping in zip(found["get"][half], found["ping"][half]) if ping.us[2]]
        lines.append(f"latency ratio_p99.9_get_ping_{half / max_rate * 100:.0f} {statistics.median(ratios):.2f} x")
    print("", *lines, sep="\n")
    draw(plot, curves)


if __name__ == "__main__":
    main()
