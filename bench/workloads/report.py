"""Summarises and plots the results of run.sh.

usage: report.py PLOT < results

Prints a table and one line per figure. If Valkey was measured, writes an SVG plot of the ratios to the file PLOT."""
import math
import sys
from typing import Iterable, NamedTuple

COLOURS = {"plain": "#2471a3", "production": "#c0392b"}
WIDTH, LEFT, RIGHT, TOP, BOTTOM, ROW, BAR = 640, 130, 40, 30, 46, 28, 10


class Result(NamedTuple):
    ns: float
    polling_ns: float
    rate: float
    hits: str


Results = dict[tuple[str, str, str], Result]  # by configuration, row and server


def read(lines: Iterable[str]) -> Results:
    """Returns each figure from the round with the median CPU time."""
    rounds: dict[tuple[str, str, str], list[Result]] = {}
    for config, row, server, ns, polling, rate, hits in map(str.split, lines):
        rounds.setdefault((config, row, server), []).append(Result(float(ns), float(polling), float(rate), hits))
    return {key: sorted(found)[len(found) // 2] for key, found in rounds.items()}


def print_table(results: Results) -> None:
    print(f"\n{'workload':19}{'config':11}{'server':9}{'ns/request':>11}{'(polling)':>10}{'requests/s':>11}{'hits':>7}"
          f"{'ratio':>7}{'of plain':>9}")
    for (config, row, server), ours in results.items():
        if server != "slotwire":
            continue
        for name in ("slotwire", "against", "valkey", "other"):
            r = results.get((config, row, name))
            if r is None:
                continue
            plain = results.get(("plain", row, name)) if config != "plain" else None
            ratio = f"{r.ns / ours.ns:.2f}" if r is not ours else ""
            share = f"{plain.ns / r.ns:.2f}" if plain else ""
            print(f"{row:19}{config:11}{name:9}{r.ns:11.0f}{r.polling_ns:10.0f}{r.rate:11.0f}{r.hits:>7}{ratio:>7}"
                  f"{share:>9}".rstrip())


def print_figures(results: Results) -> None:
    print()
    for (config, row, server), r in results.items():
        print(f"workloads {server}_{row}_{config} {r.ns:.0f} ns")
        valkey = results.get((config, row, "valkey"))
        if server == "slotwire" and valkey:
            print(f"workloads ratio_{row}_{config} {valkey.ns / r.ns:.2f} x")
        other = results.get((config, row, "other"))
        if server == "slotwire" and other:
            print(f"workloads other_ratio_{row}_{config} {other.ns / r.ns:.2f} x")


def draw(path: str, results: Results) -> None:
    ratios = {(config, row): valkey.ns / r.ns for (config, row, server), r in results.items()
              if server == "slotwire" and (valkey := results.get((config, row, "valkey")))}
    if not ratios:
        return
    rows = list(dict.fromkeys(row for _, row in ratios))
    most, end = math.ceil(max(ratios.values())), TOP + ROW * len(rows)
    unit = (WIDTH - LEFT - RIGHT) / most
    out = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{end + BOTTOM}" font-family="sans-serif" '
           f'font-size="11"><rect width="{WIDTH}" height="{end + BOTTOM}" fill="white"/>']
    for tick in range(most + 1):
        x = LEFT + tick * unit
        out.append(f'<path d="M{x:.1f} {TOP}V{end}" stroke="{"#888" if tick == 1 else "#ddd"}"/>'
                   f'<text x="{x:.1f}" y="{end + 16}" text-anchor="middle">{tick}</text>')
    out.append(f'<text x="{(LEFT + WIDTH - RIGHT) / 2}" y="{end + BOTTOM - 8}" text-anchor="middle">'
               'Requests per second of user-space CPU time (Valkey = 1)</text>')
    for i, row in enumerate(rows):
        out.append(f'<text x="{LEFT - 6}" y="{TOP + ROW * i + ROW // 2 + 4}" text-anchor="end">{row}</text>')
    for k, (config, colour) in enumerate(COLOURS.items()):
        out.append(f'<rect x="{LEFT + 90 * k}" y="10" width="{BAR}" height="{BAR}" fill="{colour}"/>'
                   f'<text x="{LEFT + 90 * k + BAR + 5}" y="19">{config}</text>')
        for i, row in enumerate(rows):
            if (config, row) in ratios:
                y, ratio = TOP + ROW * i + 3 + (BAR + 1) * k, ratios[config, row]
                out.append(f'<rect x="{LEFT}" y="{y}" width="{ratio * unit:.1f}" height="{BAR}" fill="{colour}"/>'
                           f'<text x="{LEFT + ratio * unit + 4:.1f}" y="{y + BAR - 1}">{ratio:.1f}</text>')
    with open(path, "w", encoding="utf-8") as file:
        file.write("\n".join([*out, "</svg>"]) + "\n")


def main() -> None:
    results = read(sys.stdin)
    print_table(results)
    print_figures(results)
    draw(sys.argv[1], results)


if __name__ == "__main__":
    main()
