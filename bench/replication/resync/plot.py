#!/usr/bin/env python3
"""plot.py SERIES...: draws the write rate around a full resync as SVG, with one panel for each data size.
The files come from measure.py and are named MEGABYTES-SERVER.json."""
import json
import sys
from pathlib import Path
from typing import Any

from bench.memory.hit_ratio.plot import GAP, HEIGHT, LEFT, STYLES, TOP, WIDTH, line, text

COLOURS = {"slotwire": STYLES[0][0], "valkey": STYLES[3][0]}


def panel(left: int, title: str, servers: dict[str, Any]) -> list[str]:
    """Time 0 is REPLICAOF. A dashed line marks where the replica has caught up."""
    curves = {name: [((i - len(s["before"])) / s["per_second"], rate)
                     for i, rate in enumerate(s["before"] + s["during"] + s["after"])] for name, s in servers.items()}
    times = [t for curve in curves.values() for t, _ in curve]
    first, last = min(times), max(times)
    top = (int(max(rate for curve in curves.values() for _, rate in curve)) // 200_000 + 1) * 200_000

    def place(t: float, rate: float) -> tuple[float, float]:
        return left + WIDTH * (t - first) / (last - first), TOP + HEIGHT * (1 - rate / top)

    parts = [text(left + WIDTH / 2, TOP - 14, f"Thousand SET/s during a resync of {title} MB"),
             text(left + WIDTH / 2, TOP + HEIGHT + 36, "seconds after REPLICAOF")]
    for rate in range(0, top + 1, 200_000):
        parts += [line([place(first, rate), place(last, rate)], "#ddd", width=1),
                  text(left - 8, place(first, rate)[1] + 4, f"{rate // 1000:,}", "end")]
    parts += [text(place(t, 0)[0], TOP + HEIGHT + 18, str(t)) for t in range(0, int(last) + 1, 5 * (int(last) // 40 + 1))]
    for i, (name, series) in enumerate(servers.items()):
        end, x, y = len(series["during"]) / series["per_second"], left + 110 * i, TOP + HEIGHT + 58
        parts += [line([place(*point) for point in curves[name]], COLOURS[name]),
                  line([place(end, 0), place(end, top)], COLOURS[name], "6 4", 1),
                  line([(x, y), (x + 24, y)], COLOURS[name]), text(x + 30, y + 4, name, "start")]
    return parts


def main() -> None:
    sizes: dict[str, dict[str, Any]] = {}
    for path in map(Path, sys.argv[1:]):
        size, server = path.stem.split("-")
        sizes.setdefault(size, {})[server] = json.loads(path.read_text(encoding="ascii"))
    print(f'<svg xmlns="http://www.w3.org/2000/svg" width="{LEFT + len(sizes) * (WIDTH + GAP)}" '
          f'height="{TOP + HEIGHT + 75}" font-family="sans-serif" font-size="12">')
    print('<rect width="100%" height="100%" fill="#fff"/>')
    for i, size in enumerate(sorted(sizes, key=int)):
        print("\n".join(panel(LEFT + i * (WIDTH + GAP), size, sizes[size])))
    print("</svg>")


main()
