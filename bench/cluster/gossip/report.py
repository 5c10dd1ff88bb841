"""The table and the plot of the gossip benchmark."""
from pathlib import Path
from typing import NamedTuple

from bench.cluster.gossip.cluster import OWN, WITH_SECRET
from bench.lib import chart

Figures = dict[tuple[str, int, str], float]  # by metric, cluster size and server
LARGE = 100  # nodes
# Columns in the output of cluster-sim-bench.
SIM_NODES, SIM_MODE, SIM_CONVERGED_MS, SIM_BYTES = 0, 1, 3, 4


class Metric(NamedTuple):
    unit: str
    decimals: int
    goal: float | None = None  # the highest ratio to the other server
    goal_from_size: int = 0


METRICS = {
    "idle_bytes": Metric("B/s", 0, 0.25),
    "idle_packets": Metric("1/s", 1),
    "idle_cpu": Metric("%", 3, 1.5, LARGE),
    "replica_bytes": Metric("B/s", 0, 1),
    "primary_bytes": Metric("B/s", 0, 1),
    "migrating_bytes": Metric("B/s", 0, 1),
    "short_bytes": Metric("B/s", 0, 1),
    "failover": Metric("s", 2),
    "loaded_elections": Metric("count", 0),
    "loaded_clients_failed": Metric("count", 0),
    "join": Metric("s", 2, 0.5, LARGE),
}


def verdict(metric: Metric, size: int, ratio: float) -> str:
    if metric.goal is None or size < metric.goal_from_size:
        return ""
    return f"{metric.goal:>6} {'met' if ratio <= metric.goal else 'MISSED'}"


def table_print(figures: Figures, peer: str) -> None:
    lines = []
    print(f"{'for each node':29}{'nodes':>6}  {'server':16}{'value':>10}{peer:>12}{'ratio':>7}{'goal':>6}")
    for name, metric in METRICS.items():
        for size, server in sorted(key[1:] for key in figures if key[0] == name):
            value, other = figures[name, size, server], figures.get((name, size, peer))
            lines.append(f"gossip {name}_{size}_{server} {value:.{metric.decimals}f} {metric.unit}")
            if server == peer:
                continue
            row = f"{f'{name}, {metric.unit}':29}{size:6}  {server:16}{value:10.{metric.decimals}f}"
            if other is not None:
                row += f"{other:12.{metric.decimals}f}"
            if other:
                row += f"{value / other:7.2f}{verdict(metric, size, value / other)}"
                lines.append(f"gossip {name}_{size}_{server}_ratio {value / other:.2f} x")
            print(row)
    print("", *lines, sep="\n")


def panel(title: str, curves: dict[str, list[chart.Point]]) -> chart.Panel:
    styles = {OWN: chart.Style(chart.BLUE), WITH_SECRET: chart.Style(chart.SKY), "slotwire, modelled": chart.Style(chart.BLUE, chart.DASHED)}
    sizes, values = zip(*(point for points in curves.values() for point in points))
    result = chart.Panel(title, chart.logarithmic_at(sizes, "nodes"), chart.logarithmic(values), 280, 200)
    for label, points in curves.items():
        result.line(sorted(points), styles.get(label, chart.Style(chart.RED if label.startswith("valkey") else chart.ORANGE)), label)
    return result


def plot(figures: Figures, simulated: Path) -> str:
    def measured(metric: str, scale: float) -> dict[str, list[chart.Point]]:
        curves: dict[str, list[chart.Point]] = {}
        for (name, size, server), value in figures.items():
            if name == metric:
                curves.setdefault(server, []).append((size, value * scale))
        return curves

    def modelled(column: int) -> dict[str, list[chart.Point]]:
        points = [(float(row[SIM_NODES]), float(row[column]) / 1000) for row in rows if row[SIM_MODE] == "ring"]
        return {"slotwire, modelled": points} if points else {}

    rows = [line.split() for line in simulated.read_text().splitlines()] if simulated.exists() else []
    panels = {"Idle traffic per node (KB/s)": measured("idle_bytes", 1 / 1000) | modelled(SIM_BYTES),
              "New nodes all know each other (s)": measured("join", 1),
              "Agreement without the broadcast (s)": modelled(SIM_CONVERGED_MS)}
    caption = "Node timeout 15 s; half of the nodes are replicas. Solid lines are real clusters, and dashed lines are simulated."
    return chart.svg([panel(title, curves) for title, curves in panels.items() if curves], caption)
