"""Renders the report as one HTML file, without scripts or external resources. No I/O."""
import json
import math
from html import escape
from typing import Any, Iterable, Sequence

from tools.benchmark.options import WORKLOADS
from tools.benchmark.search import GENERATOR, IMBALANCE, LCORES, RSS, SERIAL, UNDETERMINED, WIRE
from tools.benchmark.text import (LIMIT_PHRASES, Point, by_workload, comparison_scope, cores_and_limit, counted,
                                  short_rate, spread)

COLOURS = "#0b62c4", "#c8500a", "#12805c", "#9446b0", "#8a6d00", "#c2255c", "#495867"
LIMITS = {  # the letter in a plot, and the advice
    GENERATOR: ("G", "The server may be faster. Give the generator more idle CPUs, or a DPDK port."),
    WIRE: ("W", "The link is full or loses packets. More lcores do not help."),
    LCORES: ("L", "All of the server's cores are busy. Add lcores."),
    RSS: ("R", "The flow hash gave one lcore more than its share. Raise --connections."),
    IMBALANCE: ("U", "One shard, or one lcore on kernel sockets, has more than its share of the commands."),
    SERIAL: ("S", "A stage that runs on one thread is saturated. More shards help; more lcores do not."),
    UNDETERMINED: ("?", "No single limit is evident. Check for other load; try --link-mbits, --connections or --p99."),
}
STYLE = """body{font:15px/1.45 system-ui,sans-serif;color:#1c2530;background:#fff;max-width:1120px;margin:24px auto;
padding:0 16px}h2{margin:36px 0 8px}table{border-collapse:collapse;width:100%;font-size:14px}.table{overflow-x:auto}
th,td{text-align:left;vertical-align:top;padding:4px 14px 4px 0;border-bottom:1px solid #dde2e8}
td:not(:last-child){white-space:nowrap}th small{font-weight:400}svg{width:550px;max-width:100%;font-size:12px}small{color:#586574}
pre{background:#f4f6f8;padding:10px;white-space:pre-wrap;overflow-wrap:anywhere}summary{cursor:pointer;margin:6px 0}
.note{background:#fff6dd;padding:6px 10px;margin:6px 0;white-space:pre-wrap}.key{margin-right:18px}a{color:#0b62c4}"""


def linear_ticks(top: float) -> list[float]:
    top = max(top, 5)
    unit = 10 ** math.floor(math.log10(top / 5))
    step = next(unit * factor for factor in (1, 2, 5, 10) if unit * factor * 6 >= top)
    return [step * index for index in range(math.ceil(top / step) + 1)]


class Plot:
    def __init__(self, title: str, x_title: str, xs: dict[float, str], ys: dict[float, str]) -> None:
        """xs and ys map the ticks, which span the axes, to their labels."""
        self.xs, self.ys = xs, ys
        self.parts = [f'<svg viewBox="0 0 550 300" role="img" aria-label="{title}"><text x="60" y="18" font-weight="600">'
                      f'{title}</text><text x="290" y="294" text-anchor="middle">{x_title}</text>']
        for x, label in xs.items():
            self.parts.append(f'<text x="{self.at(x, 0)[0]}" y="276" text-anchor="middle">{label}</text>')
        for y, label in ys.items():
            self.line([(min(xs), y), (max(xs), y)], "#dde2e8", 1)
            self.parts.append(f'<text x="52" y="{self.at(0, y)[1] + 4}" text-anchor="end">{label}</text>')

    def at(self, x: float, y: float) -> tuple[int, int]:
        return (round(60 + 460 * (x - min(self.xs)) / (max(self.xs) - min(self.xs))),
                round(256 - 220 * (y - min(self.ys)) / (max(self.ys) - min(self.ys))))

    def line(self, points: Iterable[tuple[float, float]], colour: str, width: int = 2, dash: int = 0) -> None:
        path = " ".join("%d,%d" % self.at(*point) for point in points)
        self.parts.append(f'<polyline points="{path}" fill="none" stroke="{colour}" stroke-width="{width}" '
                          f'stroke-dasharray="{dash}"/>')

    def level(self, y: float, label: str, colour: str = "#586574", right: bool = False) -> None:
        self.line([(min(self.xs), y), (max(self.xs), y)], colour, 1, 5)
        self.parts.append(f'<text x="{518 if right else 64}" y="{self.at(0, y)[1] - 4}" fill="{colour}" '
                          f'text-anchor="{"end" if right else "start"}">{label}</text>')

    def mark(self, point: tuple[float, float], colour: str, tip: str, letter: str = "") -> None:
        x, y = self.at(*point)
        self.parts.append(f'<g><title>{escape(tip)}</title><circle cx="{x}" cy="{y}" r="{8 if letter else 3}" '
                          f'fill="{colour}"/><text x="{x}" y="{y + 4}" text-anchor="middle" fill="#fff" font-size="11">'
                          f'{letter}</text></g>')

    def svg(self) -> str:
        return "".join(self.parts) + "</svg>"


def throughput_bars(points: list[Point], colours: dict[str, str]) -> str:
    """Draws a bar for each of the points, which have one lcore count. A whisker spans the repeats."""
    title = f"Requests per second within the latency limit, on {counted(points[0]['lcores'], 'core')}"
    scale = 440 / max(1, *(max(point["rates"]) for point in points))  # leaves space for the figure
    pitch = min(80, 264 // len(points))
    thickness = min(28, pitch - 24)
    parts = [f'<svg viewBox="0 0 550 300" role="img" aria-label="{title}"><text y="18" font-weight="600">{title}</text>']
    for index, point in enumerate(points):
        top = 52 + index * pitch
        middle = top + thickness // 2
        low, median, high = (round(scale * rate) for rate in (min(point["rates"]), point["rate"], max(point["rates"])))
        parts.append(f'<g><title>{escape(point["evidence"])}</title><text y="{top - 5}">{escape(point["series"])} '
                     f'({escape(point["path"])})</text><rect y="{top}" width="{median}" height="{thickness}" '
                     f'fill="{colours[point["series"]]}"/><path d="M{low} {middle - 4}v8m0 -4H{high}m0 -4v8" fill="none" '
                     f'stroke="#1c2530"/><text x="{high + 6}" y="{middle + 4}">{rate_label(point)}</text></g>')
    return "".join(parts) + "</svg>"


def throughput_plot(points: list[Point], colours: dict[str, str]) -> str:
    top = max(max(point["rates"]) for point in points)
    wires: dict[str, float] = {}  # one for each distinct limit; a distant one would flatten the curves
    for series, wire in {point["series"]: point["wire_rate"] for point in points}.items():
        if 0 < wire <= 5 * top and all(abs(wire / other - 1) > 0.03 for other in wires.values()):
            wires[series] = wire
    xs = {point["lcores"]: str(point["lcores"]) for point in points}
    plot = Plot("Requests per second within the latency limit", "lcores", {0.5: "", max(xs) + 0.5: "", **xs},
                {y: short_rate(y) for y in linear_ticks(1.05 * max([top, *wires.values()]))})
    for index, (series, wire) in enumerate(wires.items()):
        plot.level(wire, f"wire: {short_rate(wire)}", colours[series], index % 2 == 1)
    for index, (series, colour) in enumerate(colours.items()):
        shift = (index - (len(colours) - 1) / 2) * max(xs) / 70  # keeps equal results visible
        own = [(point["lcores"] + shift, point) for point in points if point["series"] == series]
        plot.line([(x, point["rate"]) for x, point in own], colour)
        for x, point in own:
            plot.line([(x, min(point["rates"])), (x, max(point["rates"]))], colour + "70", 4)
            plot.mark((x, point["rate"]), colour, f"{series}: {short_rate(point['rate'])}; {point['evidence']}",
                      LIMITS[point["limit"]][0])
    return plot.svg()


def latency_plot(points: list[Point], colours: dict[str, str], p99_us: float) -> str:
    """Plots the open-loop trials of points with one lcore count. The line joins the median at each load."""
    def height(microseconds: float) -> float:
        return math.log10(max(microseconds, 1))
    trials = [(point["series"], trial) for point in points for trial in point["trials"] if trial["offered"]]
    heights = [height(p99_us), *(height(trial["p99_us"]) for _, trial in trials)]
    plot = Plot(f"p99 latency against load, on {counted(points[0]['lcores'], 'core')}", "offered requests per second",
                {x: short_rate(x) for x in linear_ticks(max(trial["offered"] for _, trial in trials))},
                {y: f"{10 ** (y % 3)} {('µs', 'ms', 's', 'ks')[y // 3]}"
                 for y in range(int(min(heights)), int(max(heights)) + 2)})
    plot.level(height(p99_us), "limit")
    for series, colour in colours.items():
        loads: dict[float, list[float]] = {}
        for trial in (trial for name, trial in trials if name == series):
            loads.setdefault(trial["offered"], []).append(height(trial["p99_us"]))
            plot.mark((trial["offered"], height(trial["p99_us"])), colour,
                      f"{series}: {trial['p99_us']:.0f} µs at {short_rate(trial['offered'])}")
        plot.line([(x, sorted(ys)[len(ys) // 2]) for x, ys in sorted(loads.items())], colour)
    return plot.svg()


def html_table(head: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    """The cells are HTML."""
    return ('<div class="table"><table><tr>' + "".join(f"<th>{cell}" for cell in head) +
            "".join("<tr>" + "".join(f"<td>{cell}" for cell in row) for row in rows) + "</table></div>")


def rate_label(point: Point) -> str:
    return short_rate(point["rate"]) if point["rate"] else "p99 not met"


def rate_cell(label: str, rates: list[float]) -> str:
    return f"<b>{label}</b>" + (f" <small>{spread(rates)}</small>" if len(rates) > 1 and any(rates) else "")


def result_row(point: Point) -> list[str]:
    wire = f" The link allows {short_rate(point['wire_rate'])}." if point["wire_rate"] else ""
    return [escape(point["series"]), f"{escape(point['path'])}<br><small>client: {escape(point['client'])}</small>",
            rate_cell(rate_label(point), point["rates"]),
            f"{rate_cell(short_rate(point['peak_rate']), point['peak_rates'])}<br><small>"
            f"{LIMIT_PHRASES[point['peak_limit']]}</small>",
            f"<b>{cores_and_limit(point)}</b>: {escape(point['evidence'])}.{wire}"]


def workload_section(name: str, points: list[Point], colours: dict[str, str], p99_us: float) -> str:
    colours = {series: colour for series, colour in colours.items() if any(p["series"] == series for p in points)}
    *fewer, most = (latency_plot([point for point in points if point["lcores"] == count], colours, p99_us)
                    for count in sorted({point["lcores"] for point in points}))
    keys = "".join(f'<span class="key" style="color:{colour}">● {escape(series)}</span> ' for series, colour in colours.items())
    throughput = throughput_plot(points, colours) if fewer else throughput_bars(points, colours)
    return (f'<h2 id="{name}">{WORKLOADS[name].title}</h2><p>{keys}</p>' + throughput + most +
            html_table(("Server", "Path and client", "Requests/s", "Closed loop", "Cores and limit"), map(result_row, points)) +
            (f"<details><summary>Latency with fewer lcores</summary>{''.join(fewer)}</details>" if fewer else ""))


def summary_table(groups: dict[str, list[Point]], series: list[str]) -> str:
    def cell(points: list[Point]) -> str:
        best = max(points, key=lambda point: point["rate"], default=None)
        return f"{rate_cell(rate_label(best), best['rates'])}<br><small>{cores_and_limit(best)}</small>" if best else ""

    def heading(name: str) -> str:
        point = next(point for points in groups.values() for point in points if point["series"] == name)
        client = point["client"].rpartition(", ")[0]  # without its CPUs, which can vary with the lcores
        return f"{escape(name)}<br><small>{escape(point['path'])}<br>client: {escape(client)}</small>"
    return html_table(["Best rate, in requests/s", *map(heading, series)],
                      [[f'<a href="#{name}">{WORKLOADS[name].title}</a>',
                        *(cell([point for point in points if point["series"] == one]) for one in series)]
                       for name, points in groups.items()])


def render_page(data: dict[str, Any]) -> str:
    settings, machines = data["settings"], data["machines"]
    series = list(dict.fromkeys(point["series"] for point in data["points"]))
    colours = {name: COLOURS[index % len(COLOURS)] for index, name in enumerate(series)}
    groups = by_workload(data["points"])
    notes = list(data["notes"])
    if len(data["points"]) < data["planned"]:
        notes.append(f"This report is incomplete: it has {len(data['points'])} of {data['planned']} points.")
    facts = dict.fromkeys(name for machine in machines.values() for name, value in machine.items() if value)
    return "\n".join([
        '<!DOCTYPE html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">',
        f"<title>slotwire benchmark, {data['date']}</title><style>{STYLE}</style><h1>slotwire benchmark</h1>",
        f"<p>{data['date']}. Each point is the highest rate with a <b>p99 latency of at most {settings['p99']:g} ms</b>, "
        f"measured from the time at which each request was due. It is the median of the searches ({settings['repeats']} "
        f"for each point, in trials of {settings['seconds']:g} s), and is shown with their range and "
        '<a href="#limits">its limit</a>. The closed loop has no latency limit.</p>',
        *(f'<p class="note">{escape(note)}</p>' for note in notes), summary_table(groups, series),
        "<h2>What the comparison shows</h2>", *(f"<p>{text}</p>" for text in comparison_scope(data["points"])),
        *(workload_section(name, points, colours, settings["p99"] * 1000) for name, points in groups.items()),
        '<h2 id="limits">Limits</h2>',
        html_table(("Letter in a curve", "Result", "Meaning"),
                   [(letter, LIMIT_PHRASES[name], text) for name, (letter, text) in LIMITS.items()]),
        "<h2>Hardware</h2>",
        html_table(["", *map(str.title, machines)], [[name, *(escape(m.get(name, "")) for m in machines.values())] for name in facts]),
        *(f"<details><summary>{escape(title)}</summary><pre>{escape(text)}</pre></details>"
          for title, text in data["logs"].items()),
        f"<h2>Raw data</h2><pre>{escape(data['command'])}</pre><details><summary>All trials, as JSON</summary>",
        '<pre id="data">', json.dumps(data).replace("<", "\\u003c").replace("&", "\\u0026"), "</pre></details></html>\n"])
