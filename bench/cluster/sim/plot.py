"""Plots convergence time, bus traffic and CPU use per node against cluster size.

usage: plot.py PLOT.svg < output of cluster-sim-bench"""
import sys
from pathlib import Path

from bench.lib import chart

PANELS = [('Convergence time (ms)', 3), ('Bus traffic per node (bytes/s)', 4), ('CPU use per node (% of a core)', 8)]
COLOURS = {'rumour': chart.RED, 'ring': chart.BLUE, 'both': chart.GREEN}
LEGEND = {'rumour': 'broadcast', 'ring': 'anti-entropy', 'both': 'both'}


def panel(rows: list[list[str]], title: str, column: int) -> chart.Panel:
    points = [(float(r[0]), max(float(r[column]), 1e-4), r[1]) for r in rows]
    sizes, values, _ = zip(*points)
    result = chart.Panel(title, chart.logarithmic_at(sizes, 'nodes'), chart.logarithmic(values), 320, 200)
    for mode, colour in COLOURS.items():
        if curve := [(x, y) for x, y, of in points if of == mode]:
            result.line(curve, chart.Style(colour), LEGEND[mode])
    return result


def main() -> None:
    rows = [line.split() for line in sys.stdin if line.strip()]
    Path(sys.argv[1]).write_text(chart.svg([panel(rows, title, column) for title, column in PANELS]))


main()
