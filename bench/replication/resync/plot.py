"""plot.py SERIES...: draws the write rate around a full resync as SVG, with one panel for each data size.
The files come from measure.py and are named MEGABYTES-SERVER.json."""
import json
import sys
from pathlib import Path
from typing import Any

from bench.lib import chart


def panel(megabytes: str, servers: dict[str, Any]) -> chart.Panel:
    """Time 0 is REPLICAOF. A dashed line marks where the replica has caught up."""
    curves = {name: [((i - len(s["before"])) / s["per_second"], rate / 1000)
                     for i, rate in enumerate(s["before"] + s["during"] + s["after"])] for name, s in servers.items()}
    times, rates = zip(*(point for curve in curves.values() for point in curve))
    result = chart.Panel(f"Thousand SET/s during a resync of {megabytes} MB", chart.linear(times, "seconds after REPLICAOF"),
                         chart.linear([0, *rates]))
    for name, series in servers.items():
        colour = chart.SERVER_COLOURS[name]
        result.line(curves[name], chart.Style(colour), name)
        result.upright(len(series["during"]) / series["per_second"], chart.Style(colour, chart.DASHED, 1))
    return result


def main() -> None:
    sizes: dict[str, dict[str, Any]] = {}
    for path in map(Path, sys.argv[1:]):
        size, server = path.stem.split("-")
        sizes.setdefault(size, {})[server] = json.loads(path.read_text(encoding="ascii"))
    print(chart.svg([panel(size, sizes[size]) for size in sorted(sizes, key=int)]), end="")


main()
