"""report.py PLOT: reads the output of measure.py, prints a table and one line per figure, and draws the SVG file PLOT."""
import json
import sys
from pathlib import Path
from statistics import median
from typing import NamedTuple

from bench.lib import chart

DASHES = {"always": chart.SOLID, "everysec": chart.DASHED}
LOADS = {"p16": "depth 16", "deep": "deep pipelines"}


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


def panel(title: str, quantity: str, disks: list[Figures]) -> chart.Panel:
    """Draws a thousandth of the quantity, for each server and policy."""
    curves = {(server, policy): sorted((f["sync"].value / 1000, f[f"{server}_{policy}_{quantity}"].value / 1000)
                                       for f in disks) for server in chart.SERVER_COLOURS for policy in DASHES}
    syncs, values = zip(*(point for curve in curves.values() for point in curve))
    result = chart.Panel(title, chart.linear([0, *syncs], "duration of a small sync (ms)"), chart.linear([0, *values]))
    for (server, policy), curve in curves.items():
        result.line(curve, chart.Style(chart.SERVER_COLOURS[server], DASHES[policy]), f"{server}, {policy}")
    return result


def plot(disks: list[Figures]) -> str:
    panels = []
    for load, label in LOADS.items():
        panels += [panel(f"Thousand SET/s, {label}", f"{load}_set", disks),
                   panel("p99 of GET during those writes (ms)", f"{load}_get_p99", disks)]
    return chart.svg(panels, columns=2)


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
