"""Judges the rounds of each case, and publishes the medians with their ranges as a table and a plot. As a program, it does
so for a results file of suite or suite-dpdk, without measuring.

usage: scripts/bench suite-report RESULTS PLOT"""
import collections
import json
import math
import statistics
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bench.suite import plot
from bench.suite.plot import Spread

KERNEL, DPDK = "suite", "suite-dpdk"  # the benchmarks
PEERS = "valkey", "redis"
SERVERS = "slotwire", *PEERS
ERROR_TOLERANCE = 0.01  # errors per request; some cases get errors from every server
MISS_TOLERANCE = 0.03  # misses per request
SIZE_TOLERANCE = 0.2
SATURATED = 0.9  # the busy share of a CPU that limits a run
UNITS = {KERNEL: "ns of user time per request", DPDK: "thousands of requests per second"}
TITLES = {KERNEL: "Requests per second of user CPU time, relative to the better of Valkey and Redis",
          DPDK: "Requests per second of one core: slotwire on vhost, relative to the better of Valkey and Redis on the loopback"}
NAME_WIDTH, CELL_WIDTH = 76, 23
Round = dict[str, dict[str, Any]]  # the results of measure(), by server


@dataclass
class Verdict:
    ratio: float = 0  # the better peer's time, divided by slotwire's; 0: there is none
    note: str = ""
    failed: bool = False
    shares_differ: bool = False  # it has failed because slotwire's share of errors or misses is not the peer's
    peer: str = ""  # the better one


def has_failure(results: Round) -> bool:
    return any("failed" in result for result in results.values())


def judge(results: Round) -> Verdict:
    """Compares slotwire with the peers that have done the same work."""
    own, peers = results["slotwire"], {name: results[name] for name in PEERS if "ns" in results[name]}
    notes = [f"{name}: {results[name][field]}" for name in SERVERS for field in ("failed", "unsupported", "differs") if field in results[name]]
    if "ns" not in own or not peers:
        return Verdict(0, "; ".join(notes), has_failure(results) and "unsupported" not in own)
    fewest = min(peer["errors"] for peer in peers.values())
    errors_differ = abs(own["errors"] - fewest) > ERROR_TOLERANCE
    if errors_differ or fewest > 0.5:
        return Verdict(0, f"errors for {own['errors']:.0%} of the requests on slotwire, and {fewest:.0%} on the better peer", True, errors_differ)
    # A peer that refuses only a rare command may still skip most of the work.
    tolerance = ERROR_TOLERANCE if fewest > 0 else 0
    better = min((name for name in peers if peers[name]["errors"] <= fewest + tolerance), key=lambda name: peers[name]["ns"])
    best = peers[better]
    if "misses" in own and abs(own["misses"] - best["misses"]) > MISS_TOLERANCE:
        return Verdict(0, f"misses for {own['misses']:.0%} of the requests on slotwire, and {best['misses']:.0%} on the better peer", True, True)
    if own["errors"] > ERROR_TOLERANCE:
        notes.append(f"errors for {own['errors']:.0%} of the requests, as on the peer")
    for field, label in ("bytes", "bytes per reply"), ("keys", "keys"):
        if not math.isclose(own[field], best[field], rel_tol=SIZE_TOLERANCE):
            notes.append(f"{own[field]:.0f} {label}, but {best[field]:.0f} on the peer")
    return Verdict(best["ns"] / own["ns"], "; ".join(notes), peer=better)


def needs_equal_counts(results: Round) -> bool:
    """If the requests change the data, a faster server reaches another state in the same time. Its replies need not show that:
    HEXPIRE has the same reply, but far less work, once the fields have a deadline."""
    return judge(results).shares_differ or any(results[name].get("writes") for name in PEERS)


def judge_all(rounds: list[Round]) -> Verdict:
    verdicts = sorted(map(judge, rounds), key=lambda verdict: verdict.ratio)
    return Verdict(statistics.median(v.ratio for v in verdicts), verdicts[0].note) if verdicts[0].ratio else verdicts[0]


def spread(values: list[float]) -> Spread:
    return Spread(statistics.median(values), min(values), max(values))


def ratio_spread(rounds: list[Round]) -> Spread:
    return spread([judge(results).ratio for results in rounds])


def mean_spread(ratios: list[Spread]) -> Spread:
    """Returns the geometric means of the cases' medians, of their lowest ratios, and of their highest."""
    return Spread(*map(statistics.geometric_mean, zip(*ratios)))


def limit(runs: list[dict[str, Any]]) -> str:
    """Names what has limited one server's runs. If neither CPU was saturated, each side has waited for the other."""
    server, generator = (statistics.median(run[field] for run in runs) for field in ("server_busy", "generator_busy"))
    if server >= SATURATED:
        return "server"
    return "generator" if generator >= SATURATED else "round trip"


def limits(rounds: list[Round]) -> tuple[str, str]:
    """Returns the limits of slotwire and of the better peer."""
    return limit([results["slotwire"] for results in rounds]), limit([results[judge(results).peer] for results in rounds])


def busy_ratio(results: Round) -> float:
    """Returns the ratio without the time in which a server has waited for the generator."""
    verdict = judge(results)
    return verdict.ratio * float(results[verdict.peer]["server_busy"] / results["slotwire"]["server_busy"])


def cell(benchmark: str, times_ns: list[float]) -> str:
    if not times_ns:
        return "-"
    figures = spread(times_ns if benchmark == KERNEL else [1e6 / ns for ns in times_ns])
    return figures.format(".0f" if figures.median >= 100 else ".3g")


def heading(benchmark: str) -> str:
    columns = "".join(f"{name:>{CELL_WIDTH}}" for name in (*SERVERS, "ratio"))
    return f"{f'case; median (range) of {UNITS[benchmark]}':<{NAME_WIDTH}}{columns}" + ("  limit of slotwire/peer" if benchmark == DPDK else "")


def row(benchmark: str, name: str, rounds: list[Round]) -> str:
    verdict = judge_all(rounds)
    if not verdict.ratio:
        return f"{name}: {'FAILED' if verdict.failed else 'skipped'}: {verdict.note}"
    cells = [cell(benchmark, [r[server]["ns"] for r in rounds if "ns" in r[server]]) for server in SERVERS]
    cells.append(ratio_spread(rounds).format(".2f"))
    notes = ["/".join(limits(rounds))] if benchmark == DPDK else []
    if any(results["slotwire"].get("equal_count") for results in rounds):
        notes.append("equal request counts")
    if verdict.note:
        notes.append(verdict.note)
    return f"{name:<{NAME_WIDTH}}{''.join(f' {text:>{CELL_WIDTH - 1}}' for text in cells)}  {'; '.join(notes)}".rstrip()


def figures(benchmark: str, measured: dict[str, list[Round]]) -> Iterator[str]:
    """Yields "metric value unit" for the cases that have a ratio."""
    ratios = {name: ratio_spread(rounds) for name, rounds in measured.items()}
    mean = mean_spread(list(ratios.values()))
    yield f"geometric_mean {mean.median:.2f} x"
    yield f"geometric_mean_of_lowest {mean.low:.2f} x"
    yield f"geometric_mean_of_highest {mean.high:.2f} x"
    for number, round_of_all in enumerate(zip(*measured.values()), 1):
        yield f"geometric_mean_of_round_{number} {statistics.geometric_mean(judge(results).ratio for results in round_of_all):.2f} x"
    yield f"least {min(ratio.median for ratio in ratios.values()):.2f} x"
    if benchmark != DPDK:
        return
    busy_ratios = [statistics.median(map(busy_ratio, rounds)) for rounds in measured.values()]
    yield f"geometric_mean_per_busy_second {statistics.geometric_mean(busy_ratios):.2f} x"
    limited = {name: limits(rounds) for name, rounds in measured.items()}
    for side, label in enumerate(("slotwire", "peer")):
        yield f"generator_limits_{label} {sum(pair[side] == 'generator' for pair in limited.values())} cases"
    if others := [ratios[name].median for name, pair in limited.items() if "generator" not in pair]:
        yield f"geometric_mean_without_generator_limit {statistics.geometric_mean(others):.2f} x"


def publish(benchmark: str, rounds: dict[str, list[Round]], plot_path: Path) -> int:
    """Prints the table and the figures, and writes the plot. Returns the exit code."""
    verdicts = {name: judge_all(results) for name, results in rounds.items()}
    print(f"\n{heading(benchmark)}")
    for name in sorted(verdicts, key=lambda name: verdicts[name].ratio):
        print(row(benchmark, name, rounds[name]))
    failed = sum(verdict.failed for verdict in verdicts.values())
    measured = {name: rounds[name] for name, verdict in verdicts.items() if verdict.ratio}
    print(f"\n{benchmark} measured {len(measured)} cases\n{benchmark} failed {failed} cases")
    if measured:
        for figure in figures(benchmark, measured):
            print(benchmark, figure)
        ratios = {name: ratio_spread(results) for name, results in measured.items()}
        plot_path.write_text(plot.svg(TITLES[benchmark], ratios, mean_spread(list(ratios.values()))))
        print(f"The plot is {plot_path}.")
    return int(failed > 0 or not measured)


def read_records(path: Path) -> Iterator[dict[str, Any]]:
    for line in path.read_text().splitlines():
        try:
            yield json.loads(line)
        except ValueError:  # an interrupted write
            continue


def latest_rounds(records: list[dict[str, Any]]) -> dict[str, list[Round]]:
    """Returns each case's rounds with its last programs and settings. A failed round counts unless a resumed run has replaced it."""
    identity = {record["case"]: record["identity"] for record in records}
    every, good = collections.defaultdict(list), collections.defaultdict(list)
    for record in records:
        if record["identity"] == identity[record["case"]]:
            every[record["case"]].append(record["results"])
            if not has_failure(record["results"]):
                good[record["case"]].append(record["results"])
    complete = max(map(len, good.values()), default=1)
    return {name: good[name] if len(good[name]) == complete else every[name] for name in every}


def main(results_path: str, plot_path: str) -> int:
    if not (records := list(read_records(Path(results_path)))):
        sys.exit(f"suite-report: {results_path} has no results")
    benchmark = records[-1].get("benchmark", KERNEL)
    records = [record for record in records if record.get("benchmark", KERNEL) == benchmark]
    return publish(benchmark, latest_rounds(records), Path(plot_path))


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit("usage: scripts/bench suite-report RESULTS PLOT")
    try:
        sys.exit(main(*sys.argv[1:]))
    except OSError as error:
        sys.exit(f"suite-report: {error}")
