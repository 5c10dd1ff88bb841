"""Summarises and plots the results of run.sh.

usage: report.py PLOT < results

Prints a table and one line per figure. If Valkey was measured, writes an SVG plot of the ratios to the file PLOT."""
import sys
from typing import Iterable, NamedTuple

from bench.lib import chart

COLOURS = {"plain": chart.BLUE, "production": chart.RED}
ROW_PIXELS, BAR = 32, 0.4  # a bar's share of its row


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
    panel = chart.Panel("Requests per second of user-space CPU time", chart.linear([0, 1, *ratios.values()], "Valkey = 1"),
                        chart.Axis(len(rows) - 0.5, -0.5, dict(enumerate(rows))), 470, ROW_PIXELS * len(rows))
    for (config, row), ratio in ratios.items():
        top = rows.index(row) + BAR * (list(COLOURS).index(config) - 1)
        panel.bar(((0, top), (ratio, top + BAR)), COLOURS[config], config)
        panel.note((ratio, top + BAR / 2), f"{ratio:.1f}")
    panel.upright(1, chart.Style(chart.BLACK, width=1))
    with open(path, "w", encoding="utf-8") as file:
        file.write(chart.svg([panel]))


def main() -> None:
    results = read(sys.stdin)
    print_table(results)
    print_figures(results)
    draw(sys.argv[1], results)


if __name__ == "__main__":
    main()
