"""Runs contention-model, and resolves the addresses in its output to source locations and symbols."""
from __future__ import annotations

import bisect
import re
import subprocess
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path

COMMON = ["--cluster", "--log"]
UNREACHED = ["--maxmemory", "4gb"]
WORKLOADS = {
    "get": ["--workload", "get", *UNREACHED],
    "set": ["--workload", "set", *UNREACHED],
    "incr": ["--workload", "incr", *UNREACHED],
    "sessions": ["--workload", "sessions", *UNREACHED],
    "cache-aside": ["--workload", "cache-aside"],
    "inserts-lru": ["--workload", "inserts"],
    "inserts-s3fifo": ["--workload", "inserts", "--policy", "allkeys-s3fifo"],
    **{name: ["--workload", name, *UNREACHED] for name in (
        "script", "hot-get", "hot-hget", "hot-zscore", "hot-zrange", "hot-incr", "publish", "spublish",
        "hot-set", "hot-lpush", "hot-zadd", "hot-xadd", "big-hash", "big-hash-mixed", "big-zset", "big-zset-mixed")},
}
OPEN_LOOP = ["--pipeline", "1", "--connections", "64"]  # the defaults with an offered rate
CONTENDED = 0.01  # transfers per request above which a line counts as contended

Access = tuple[int, str]  # the address of the code, and "read" or "write"


@dataclass
class Line:
    address: int
    transfers: int = 0
    allocation: int = 0  # address of the code that allocated it; 0 if unknown
    offset: int = 0
    accesses: Counter[Access] = field(default_factory=Counter)


@dataclass
class Run:
    requests: int = 0
    nanoseconds: int = 0
    transfers: int = 0
    batches: int = 0
    grace_periods: int = 0
    waited_ns: int = 0  # from arrival to reply, summed over the requests; only with an offered rate
    bundles: int = 0
    unmerged_ns: int = 0  # from opening to merging, summed over the bundles
    lines: list[Line] = field(default_factory=list)  # hottest first
    sites: Counter[Access] = field(default_factory=Counter)

    @property
    def hottest(self) -> float:
        """Transfers of the hottest line per request."""
        return self.lines[0].transfers / self.requests if self.lines else 0

    def per_second(self, count: float) -> float:
        return count * 1e9 / self.nanoseconds

    @property
    def contended(self) -> float:
        """Transfers per request above CONTENDED, summed over the lines. It does not jump when a line crosses that level."""
        return sum(max(0, line.transfers / self.requests - CONTENDED) for line in self.lines)


def parse(output: str) -> Run:
    result = Run()
    lines: dict[int, Line] = {}
    for kind, *words in map(str.split, output.splitlines()):
        if kind == "requests":
            result.requests, result.nanoseconds = map(int, words)
        elif kind == "load":
            result.batches, result.grace_periods, result.waited_ns = map(int, words)
        elif kind == "log":
            result.bundles, result.unmerged_ns = map(int, words)
        elif kind == "transfers":
            result.transfers = int(words[0])
        elif kind == "site":
            result.sites[int(words[0], 16), words[1]] = int(words[2])
        elif kind in ("line", "access"):
            line = lines.setdefault(int(words[0], 16), Line(int(words[0], 16)))
            if kind == "line":
                line.transfers, line.allocation, line.offset = int(words[1]), int(words[2], 16), int(words[3])
            else:
                line.accesses[int(words[1], 16), words[2]] = int(words[3])
    result.lines = sorted(lines.values(), key=lambda line: (-line.transfers, line.address))
    return result


def run(binary: str, workload: str, lcores: int, options: list[str], rate: float = 0) -> Run:
    """Later options override earlier ones. Few lcores get more requests each, so that the counts are as exact.
    A rate offers that many million requests per second to the node, instead of saturating it."""
    offered = ["--rate", str(rate), *OPEN_LOOP] if rate else []
    command = [binary, *offered, *COMMON, *WORKLOADS[workload], "--lcores", str(lcores),
               "--requests", str(max(2500, 40000 // lcores)), *options]
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode != 0:
        raise SystemExit(f"{' '.join(command)} exited with status {done.returncode}")
    result = parse(done.stdout)
    if workload == "script":  # the program counts commands, including the script's INCR
        result.requests //= 2
    return result


def locations(binary: str, addresses: Iterable[int]) -> dict[int, str]:
    """Maps return addresses to "file:line function". Inlined code from a header is followed by its caller."""
    wanted = sorted(set(addresses))
    output = subprocess.run(["addr2line", "-afi", "-e", binary], input="".join(f"{a - 1:x}\n" for a in wanted),
                            stdout=subprocess.PIPE, text=True, check=True).stdout
    names = {}
    for address, block in zip(wanted, re.split(r"^0x[0-9a-f]+\n", output, flags=re.M)[1:]):
        rows = block.splitlines()
        frames = [(Path(place.split(" ")[0]).name, function) for function, place in zip(rows[::2], rows[1::2])]
        caller = next((place for place, _ in frames if ".c:" in place), frames[0][0])
        names[address] = " ".join(frames[0]) + (f" in {caller}" if caller != frames[0][0] else "")
    return names


class Symbols:
    """The program's static variables."""

    def __init__(self, binary: str) -> None:
        table = subprocess.run(["nm", "-S", binary], stdout=subprocess.PIPE, text=True, check=True).stdout
        self.symbols = sorted((int(start, 16), int(size, 16), name)
                              for start, size, name in re.findall(r"^(\w+) (\w+) [bBdD] (\S+)$", table, re.M))

    def in_line(self, address: int) -> list[str]:
        end = bisect.bisect_left(self.symbols, (address + 64,))
        return [name + (f"+{address - start}" if address > start else "")
                for start, size, name in self.symbols[max(0, end - 64):end] if start + size > address]


def groups(result: Run) -> list[list[Line]]:
    """Groups the lines by their most frequent writer, so that the instances of one structure appear once."""
    found: dict[int, list[Line]] = {}
    for line in result.lines:
        writer = next((site for (site, kind), _ in line.accesses.most_common() if kind == "write"), 0)
        found.setdefault(writer, []).append(line)
    return list(found.values())


def describe(binary: str, result: Run, most: int) -> list[str]:
    """Returns the text of a report on the hottest lines, and on the code that causes most transfers."""
    shown, sites = groups(result)[:most], result.sites.most_common(most)
    names = locations(binary, [site for site, _ in result.sites] + [g[0].allocation for g in shown if g[0].allocation])
    symbols = Symbols(binary)
    text = ["  hottest lines, in transfers per request:"]
    for line, *others in shown:
        what = ", ".join(symbols.in_line(line.address)) or (
            f"byte {line.offset} of the allocation at {names[line.allocation]}" if line.allocation else "heap")
        if others:
            what += f"; {len(others)} similar lines have {sum(o.transfers for o in others) / result.requests:.3f}"
        text.append(f"  {line.transfers / result.requests:7.3f}  {what}")
        for wanted in ("write", "read"):
            top = [(site, count) for (site, kind), count in line.accesses.most_common() if kind == wanted][:2]
            text += [f"    {count / result.requests:12.3f} {wanted:<6}{names[site]}" for site, count in top]
    text.append("  code with the most transfers per request, of any line:")
    return text + [f"    {count / result.requests:12.3f} {kind:<6}{names[site]}" for (site, kind), count in sites]
