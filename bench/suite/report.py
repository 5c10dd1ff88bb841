"""Judges the rounds of a case, and plots the ratios of all cases."""
import math
import statistics
from dataclasses import dataclass
from html import escape
from typing import Any

from hit_ratio.plot import STYLES, line, text

PEERS = "valkey", "redis"
SERVERS = "slotwire", *PEERS
ERROR_TOLERANCE = 0.01  # errors per request; some cases get errors from every server
SIZE_TOLERANCE = 0.2
LEFT, TOP, WIDTH, HEIGHT = 50, 35, 790, 280
HEADING = f"{'case, and ns of user time per request':<76}{''.join(f'{name:>11}' for name in SERVERS)}  ratio"
Round = dict[str, dict[str, Any]]  # the results of measure(), by server


@dataclass
class Verdict:
    ratio: float = 0  # the better peer's time, divided by slotwire's; 0: there is none
    note: str = ""
    failed: bool = False


def judge(results: Round) -> Verdict:
    """Compares slotwire with the peers that have done the same work."""
    own, peers = results["slotwire"], [results[name] for name in PEERS if "ns" in results[name]]
    notes = [f"{name}: {results[name].get('failed') or results[name]['unsupported']}" for name in SERVERS if "ns" not in results[name]]
    if "ns" not in own or not peers:
        return Verdict(0, "; ".join(notes), any("failed" in result for result in results.values()) and "unsupported" not in own)
    fewest = min(peer["errors"] for peer in peers)
    if abs(own["errors"] - fewest) > ERROR_TOLERANCE or fewest > 0.5:
        return Verdict(0, f"errors for {own['errors']:.0%} of the requests on slotwire, and {fewest:.0%} on the better peer", True)
    # A peer that refuses only a rare command may still skip most of the work.
    tolerance = ERROR_TOLERANCE if fewest > 0 else 0
    best = min((peer for peer in peers if peer["errors"] <= fewest + tolerance), key=lambda peer: peer["ns"])
    if own["errors"] > ERROR_TOLERANCE:
        notes.append(f"errors for {own['errors']:.0%} of the requests, as on the peer")
    for field, label in ("bytes", "bytes per reply"), ("keys", "keys"):
        if not math.isclose(own[field], best[field], rel_tol=SIZE_TOLERANCE):
            notes.append(f"{own[field]:.0f} {label}, but {best[field]:.0f} on the peer")
    return Verdict(best["ns"] / own["ns"], "; ".join(notes))


def judge_all(rounds: list[Round]) -> Verdict:
    verdicts = sorted(map(judge, rounds), key=lambda verdict: verdict.ratio)
    return Verdict(statistics.median(v.ratio for v in verdicts), verdicts[0].note) if verdicts[0].ratio else verdicts[0]


def row(name: str, rounds: list[Round]) -> str:
    verdict = judge_all(rounds)
    if not verdict.ratio:
        return f"{name}: {'FAILED' if verdict.failed else 'skipped'}: {verdict.note}"
    times = [[r[server]["ns"] for r in rounds if "ns" in r[server]] for server in SERVERS]
    cells = "".join(f"{round(statistics.median(ns)) if ns else '-':>11}" for ns in times)
    return f"{name:<76}{cells} {verdict.ratio:6.2f}  {verdict.note}".rstrip()


def svg(ratios: dict[str, float]) -> str:
    """Draws a bar for each case, in ascending order on a logarithmic axis. A bar's tooltip names its case."""
    names = sorted(ratios, key=ratios.__getitem__)
    low, high = min(-1, math.floor(math.log2(ratios[names[0]]))), max(1, math.ceil(math.log2(ratios[names[-1]])))
    mean, step = statistics.geometric_mean(ratios.values()), WIDTH / len(names)

    def y_of(ratio: float) -> float:
        return TOP + HEIGHT * (high - math.log2(ratio)) / (high - low)

    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{LEFT + WIDTH + 20}" height="{TOP + HEIGHT + 35}" '
             'font-family="sans-serif" font-size="12">', '<rect width="100%" height="100%" fill="#fff"/>',
             text(LEFT + WIDTH / 2, TOP - 14, "Requests per second of user CPU time, relative to the better of Valkey and Redis"),
             text(LEFT + WIDTH / 2, TOP + HEIGHT + 22, f"{len(names)} cases of redis/redis-benchmarks-specification, in ascending order")]
    for power in range(low, high + 1):
        y = y_of(2 ** power)
        parts += [line([(LEFT, y), (LEFT + WIDTH, y)], "#ddd" if power else "#000", width=1), text(LEFT - 8, y + 4, f"{2 ** power:g}", "end")]
    for i, name in enumerate(names):
        top, bottom = sorted((y_of(1), y_of(ratios[name])))
        parts.append(f'<rect x="{LEFT + i * step:.1f}" y="{top:.1f}" width="{step * 0.8:.1f}" height="{bottom - top:.1f}" '
                     f'fill="{STYLES[0 if ratios[name] >= 1 else 3][0]}"><title>{escape(name)} {ratios[name]:.2f}</title></rect>')
    parts += [line([(LEFT, y_of(mean)), (LEFT + WIDTH, y_of(mean))], "#000", "6 4", 1),
              text(LEFT + 4, y_of(mean) - 5, f"geometric mean {mean:.2f}", "start")]
    return "\n".join([*parts, "</svg>\n"])
