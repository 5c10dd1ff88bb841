#!/usr/bin/env python3
"""report.py PLOT: reads the output of measure.py, prints a table and one line per figure, and draws the SVG file PLOT."""
import itertools
import json
import math
import sys
from pathlib import Path
from statistics import median
from typing import NamedTuple

from bench.memory.hit_ratio.plot import GAP, HEIGHT, LEFT, STYLES, TOP, WIDTH, line, text

COLOURS = {"slotwire": STYLES[0][0], "valkey": STYLES[3][0]}
DASHES = {"always": "", "everysec": "6 4"}
LOADS = {"p16": "depth 16", "deep": "deep pipelines"}
ROW_HEIGHT = TOP + HEIGHT + 50


class Figure(NamedTuple):
    value: float
    unit: str
    goal: str = ""

    def __str__(self) -> str:
        return f"{self.value:.{2 if self.unit == 'x' else 0}f}"


Figures = dict[str, Figure]


def figures_of(values: dict[str, list[float]]) -> Figures:
    """Returns the figures of one disk: medians of the rounds, and percentiles of the GETs of all rounds."""
    def ratio(top: str, bottom: str, goal: str) -> Figure:
        return Figure(median(a / b for a, b in zip(values[top], values[bottom])), "x", goal)

    f: Figures = {}
    for name, found in values.items():
        if name.endswith("_get"):
            f |= {f"{name}_p{p}": Figure(sorted(found)[len(found) * p // 100], "us") for p in (50, 99)}
        else:
            f[name] = Figure(median(found), "/s" if name.endswith("_set") or name.startswith("write_first") else "us")
    f["always_to_everysec"] = ratio("slotwire_always_deep_set", "slotwire_everysec_deep_set", "at least 0.8")
    f["always_to_valkey"] = ratio("slotwire_always_p16_set", "valkey_always_p16_set", "at least 3 at +0 ms")
    for load in LOADS:
        always, everysec = (f[f"slotwire_{policy}_{load}_get_p99"].value for policy in ("always", "everysec"))
        f[f"get_p99_ratio_{load}"] = Figure(always / everysec, "x", "at most 1.5")
    rounds = zip(values["replicated_write"], values["round_trip"], values["sync"])
    f["replicated_write_syncs"] = Figure(median((write - trip) / sync for write, trip, sync in rounds), "x",
                                         "at most 1.3 at +5 ms")
    for load in ("p1", "p16"):
        if f"write_first_yes_{load}" in values:
            f[f"write_first_ratio_{load}"] = ratio(f"write_first_yes_{load}", f"write_first_no_{load}", "")
    return f


def ticks(most: float) -> list[float]:
    """Returns up to seven round values from 0 to at least `most`."""
    power = 10.0 ** math.floor(math.log10(most / 6))
    step = next(factor * power for factor in (1, 2, 5, 10) if 6 * factor * power >= most)
    return [i * step for i in range(math.ceil(most / step) + 1)]


def panel(left: int, top: int, title: str, quantity: str, disks: list[Figures]) -> list[str]:
    """Draws a thousandth of the quantity, for each server and policy."""
    curves = {(server, policy): sorted((f["sync"].value / 1000, f[f"{server}_{policy}_{quantity}"].value / 1000)
                                       for f in disks) for server in COLOURS for policy in DASHES}
    xs, ys = (ticks(max(point[axis] for curve in curves.values() for point in curve)) for axis in (0, 1))

    def place(x: float, y: float) -> tuple[float, float]:
        return left + WIDTH * x / xs[-1], top + HEIGHT * (1 - y / ys[-1])

    parts = [text(left + WIDTH / 2, top - 14, title), text(left + WIDTH / 2, top + HEIGHT + 36, "duration of a small sync (ms)")]
    for y in ys:
        parts += [line([place(0, y), place(xs[-1], y)], "#ddd", width=1), text(left - 8, place(0, y)[1] + 4, f"{y:g}", "end")]
    parts += [text(place(x, 0)[0], top + HEIGHT + 18, f"{x:g}") for x in xs]
    return parts + [line([place(*point) for point in curve], COLOURS[server], DASHES[policy])
                    for (server, policy), curve in curves.items()]


def plot(disks: list[Figures]) -> str:
    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{LEFT + 2 * (WIDTH + GAP)}" height="{2 * ROW_HEIGHT + 30}" '
             'font-family="sans-serif" font-size="12">', '<rect width="100%" height="100%" fill="#fff"/>']
    for row, (load, label) in enumerate(LOADS.items()):
        top = TOP + row * ROW_HEIGHT
        parts += panel(LEFT, top, f"Thousand SET/s, {label}", f"{load}_set", disks)
        parts += panel(LEFT + WIDTH + GAP, top, "p99 of GET during those writes (ms)", f"{load}_get_p99", disks)
    for i, (server, policy) in enumerate(itertools.product(COLOURS, DASHES)):
        x, y = LEFT + 190 * i, 2 * ROW_HEIGHT + 10
        parts += [line([(x, y), (x + 24, y)], COLOURS[server], DASHES[policy]),
                  text(x + 30, y + 4, f"{server}, {policy}", "start")]
    return "\n".join([*parts, "</svg>\n"])


def main() -> None:
    disks = {ms: figures_of(values) for ms, values in json.load(sys.stdin).items()}
    print(f"\n{'time added to a sync':<38}", *(f"{f'+{ms} ms':>9}" for ms in disks), "  goal")
    for name, figure in disks["0"].items():
        print(f"{f'{name}, {figure.unit}':<38}", *(f"{f.get(name, '')!s:>9}" for f in disks.values()), " ", figure.goal)
    Path(sys.argv[1]).write_text(plot(list(disks.values())), encoding="ascii")
    print(f"\nThe plot is in {sys.argv[1]}.\n")
    for ms, figures in disks.items():
        print(*(f"aof {name}_{ms}ms {figure} x" for name, figure in figures.items() if figure.unit == "x"), sep="\n")


if __name__ == "__main__":
    main()
