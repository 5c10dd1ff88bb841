"""The wording of results, for the terminal and for the report. No I/O."""
import textwrap
from typing import Any

from tools.benchmark.options import WORKLOADS
from tools.benchmark.search import GENERATOR, IMBALANCE, LCORES, RSS, SERIAL, UNDETERMINED, WIRE

Point = dict[str, Any]
TERMINAL_COLUMNS = 100
LIMIT_PHRASES = {GENERATOR: "limited by the generator", WIRE: "limited by the link", LCORES: "limited by the server",
                 RSS: "limited by uneven RSS", IMBALANCE: "limited by uneven load", SERIAL: "limited by a serial stage",
                 UNDETERMINED: "limit undetermined"}


def counted(count: int, noun: str) -> str:
    return f"{count} {noun}" + "s" * (count != 1)


def short_rate(rate: float) -> str:
    rate = float(f"{rate:.3g}")
    return f"{rate / 1e6:g} M" if rate >= 1e6 else f"{rate / 1e3:g} k" if rate >= 1e3 else f"{rate:g}"


def spread(rates: list[float]) -> str:
    return f"{short_rate(min(rates))} to {short_rate(max(rates))}"


def median_and_spread(median: float, rates: list[float]) -> str:
    text = short_rate(median) if median else "p99 not met"
    return f"{text} ({spread(rates)})" if len(rates) > 1 and any(rates) else text


def cores_and_limit(point: Point) -> str:
    return f"{counted(point['lcores'], 'core' if point['peer'] else 'lcore')}, {LIMIT_PHRASES[point['limit']]}"


def by_workload(points: list[Point]) -> dict[str, list[Point]]:
    groups: dict[str, list[Point]] = {}
    for point in points:
        groups.setdefault(point["workload"], []).append(point)
    return groups


def comparison_scope(points: list[Point]) -> list[str]:
    """Returns paragraphs on what a comparison of these points does and does not show."""
    node_paths, peer_paths = ({point["path"] for point in points if point["peer"] == peer} for peer in (False, True))
    paragraphs = []
    if "DPDK, vhost" in node_paths:
        paragraphs.append("Over vhost, the node and its client exchange TCP packets through shared memory, and both "
                          "bypass the kernel. Those rows show what the node can serve when the kernel is not in its path. "
                          "They do not show the cost of a NIC or a network, or the rate of an application on kernel sockets.")
    if node_paths & peer_paths:
        paragraphs.append("The rows on kernel sockets have the same path and the same client, so they compare the servers "
                          "alone. Without pipelining, most of their time is spent in the kernel.")
    if peer_paths and node_paths - peer_paths:
        paragraphs.append("Valkey and Redis cannot use a DPDK port. A comparison of their rows with one on DPDK therefore "
                          "includes the difference between the paths, and any between the clients.")
    return paragraphs + ["The client is slotwire-loadgen. A row that is limited by the generator is a lower bound for its "
                         "server, and rows whose ranges overlap show no difference."]


def results_text(points: list[Point], p99_ms: float) -> str:
    """Returns the table of results and its explanation, for a terminal."""
    head = ("Server", "Path", "Client", f"p99 within {p99_ms:g} ms", "Closed loop", "")
    tables = {WORKLOADS[name].title: [(p["series"], p["path"], p["client"], median_and_spread(p["rate"], p["rates"]),
                                       median_and_spread(p["peak_rate"], p["peak_rates"]), cores_and_limit(p)) for p in group]
              for name, group in by_workload(points).items()}
    widths = [max(map(len, column)) for column in zip(head, *(row for rows in tables.values() for row in rows))]

    def line(row: tuple[str, ...]) -> str:
        return ("  " + "  ".join(map(str.ljust, row, widths))).rstrip()
    lines = ["Requests per second, as the median and (the range) of the repeats:", "", line(head)]
    for title, rows in tables.items():
        lines += [title, *map(line, rows)]
    return "\n\n".join(["\n".join(lines), *(textwrap.fill(text, TERMINAL_COLUMNS) for text in comparison_scope(points))])
