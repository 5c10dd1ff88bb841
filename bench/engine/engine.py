"""Runs engine-bench and reports the cost per request.

engine.py time ROUNDS BINARY [OTHER] [-- OPTION...]
engine.py count BINARY [OTHER] [-- OPTION...]

time interleaves the samples of all processes, so that a change in the machine's speed affects them equally; a process
blocks between its samples. count runs each process once under callgrind. --lcores, --keys and --connections accept
lists, and each combination is a separate process. --apart compares a node of N lcores with N concurrent nodes of one.
Prints a table, then one line per figure."""
from __future__ import annotations

import itertools
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

SIZES = {"lcores": "1", "keys": "500000", "connections": "50"}  # with engine-bench's defaults
WORKLOAD_SIZES = {**SIZES, "keys": "0", "connections": "16"}  # 0 keys: the workload's own number


class Sample(NamedTuple):
    kind: str  # "get_p1"
    requests: int
    cycles: float  # of the node, per request
    port: float  # cycles per request of the port, not included in cycles
    hertz: float
    stages: dict[str, float]  # cycles per request, if they were counted
    log: dict[str, float]  # per logged command: its bytes, and the cycles of each serial stage


class Size(NamedTuple):
    lcores: int
    keys: int
    connections: int
    apart: bool = False  # one single-lcore node per lcore, running concurrently on separate CPUs

    def commands(self, command: list[str]) -> list[list[str]]:
        """Returns the command lines of the processes that are measured together."""
        if not self.apart:
            return [[*command, "--lcores", str(self.lcores), *(["--keys", str(self.keys)] if self.keys else []),
                     "--connections", str(self.connections)]]
        one = self._replace(lcores=1, apart=False).commands(command)[0]
        cpus = itertools.cycle(sorted(os.sched_getaffinity(0)))
        return [["taskset", "--cpu-list", str(cpu), *one] for cpu in itertools.islice(cpus, self.lcores)]


Samples = dict[str, list[Sample]]  # by kind, in order


def sample_read(line: str) -> Sample:
    words = line.split()
    if len(words) < 7 or words[0] != "engine":
        raise SystemExit("scripts/bench engine --help lists the options")
    port = float(words[5])
    stages = {name: float(cycles) for name, _, cycles in (word.partition("=") for word in words[7:])}
    log = {name.removeprefix("log_"): stages.pop(name) for name in list(stages) if name.startswith("log_")}
    return Sample(f"{words[1]}_p{words[2]}", int(words[3]), float(words[4]) - port, port, float(words[6]) * 1e6, stages,
                  log)


def serial_ns(samples: list[Sample], stage: str) -> float:
    """Returns the median nanoseconds of a serial stage per logged command, or 0 if nothing was logged."""
    return statistics.median(sample.log.get(stage, 0) / sample.hertz * 1e9 for sample in samples)


def sizes_take(options: list[str]) -> tuple[list[Size], list[str]]:
    """Returns all combinations of sizes, and the remaining options."""
    lists, left = dict(WORKLOAD_SIZES if any(word.startswith("--workload") for word in options) else SIZES), []
    words = iter([part for word in options for part in word.split("=", 1) if word != "--apart"])
    for word in words:
        if word.removeprefix("--") in lists and word.startswith("--"):
            lists[word[2:]] = next(words, "")
        else:
            left.append(word)
    try:
        numbers = [[int(value) for value in text.split(",")] for text in lists.values()]
    except ValueError:
        raise SystemExit("engine.py: " + ", ".join(f"--{name}" for name in SIZES) + " require integers, such as 1,2") from None
    sizes = [Size(*combination) for combination in itertools.product(*numbers)]
    if "--apart" in options:
        sizes = [one for size in sizes for one in ([size, size._replace(apart=True)] if size.lcores > 1 else [size])]
    return sizes, left


def size_name(size: Size, sizes: list[Size]) -> str:
    """Returns a suffix with the dimensions that vary, such as "_2lcores"."""
    names = [name for name in SIZES if len({getattr(s, name) for s in sizes}) > 1]
    return "".join(f"_{getattr(size, name)}{name}" for name in names) + "_apart" * size.apart


# ---- time ----

PROGRESS_S = 10


class Progress:
    """Reports the progress of a long run on stderr."""

    def __init__(self, rounds: int) -> None:
        self.rounds, self.next = rounds, time.monotonic() + PROGRESS_S

    def report(self, done: int) -> None:
        if time.monotonic() >= self.next:
            self.next += PROGRESS_S
            print(f"round {done} of {self.rounds}", file=sys.stderr, flush=True)


Engine = list[subprocess.Popen[str]]  # processes that measure a sample at the same time


def engine_start(commands: list[list[str]]) -> Engine:
    return [subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) for command in commands]


def merge(samples: list[Sample]) -> Sample:
    """Merges the samples as if they came from the lcores of one node."""
    requests = sum(p.requests for p in samples)

    def mean(values: Iterable[float]) -> float:
        return sum(value * sample.requests for value, sample in zip(values, samples)) / requests

    return samples[0]._replace(requests=requests, cycles=mean(p.cycles for p in samples), port=mean(p.port for p in samples),
                              stages={name: mean(p.stages[name] for p in samples) for name in samples[0].stages})


def step(engine: Engine) -> Sample | None:
    """Runs the next sample and returns it, or None if all processes have finished."""
    for process in engine:
        assert process.stdin
        try:
            process.stdin.write("\n")
            process.stdin.flush()
        except BrokenPipeError:
            pass
    lines = [process.stdout.readline() for process in engine if process.stdout]
    ended = not any(lines) and all(process.wait() == 0 for process in engine)
    return None if ended else merge([sample_read(line) for line in lines])


def measure(rounds: int, engines: list[Engine]) -> list[Samples]:
    """Returns each engine's samples by kind. An engine blocks on its standard input until it is its turn."""
    found: list[Samples] = [{} for _ in engines]
    forward, progress = True, Progress(rounds)
    while True:
        order = list(range(len(engines)))
        samples = [(i, step(engines[i])) for i in (order if forward else reversed(order))]
        forward = not forward
        for i, sample in samples:
            if sample is None:
                return found
            found[i].setdefault(sample.kind, []).append(sample)
        progress.report(len(next(iter(found[0].values()))))


def spread(values: list[float]) -> str:
    """Formats the interquartile range as a percentage of the median."""
    if len(values) < 2:
        return ""
    low, middle, high = statistics.quantiles(values, n=4)
    return f"{(high - low) / middle * 100:.1f} %"


def rate(sample: Sample, size: Size) -> float:
    """Returns million requests per second of CPU time, summed over the lcores."""
    return size.lcores * sample.hertz / sample.cycles / 1e6


def ratio_of(mine: list[Sample], size: Size, others: list[Sample], other_size: Size) -> float:
    """Returns the median ratio of the rates. Pairing samples of the same round cancels changes in machine speed."""
    return statistics.median(rate(a, size) / rate(b, other_size) for a, b in zip(mine, others))


def time_print(sizes: list[Size], found: list[Samples]) -> None:
    width = max(len(kind + size_name(size, sizes)) for size in sizes for kind in found[0]) + 2
    peers = {"first": {size: sizes[0] for size in sizes[1:]},
             "apart": {size: size._replace(apart=True) for size in sizes if not size.apart and size.lcores > 1}}
    peers = {name: {size: peer for size, peer in of.items() if peer in sizes} for name, of in peers.items()}
    print(f"\n{'median cycles':<{width}}{'node':>8}{'spread':>9}{'port':>7}{'M/s of CPU':>12}"
          + "".join(f"{'to ' + name:>10}" for name, of in peers.items() if of))
    lines = []
    for kind in found[0]:
        for size, samples in zip(sizes, found):
            name = kind + size_name(size, sizes)
            cycles = statistics.median(p.cycles for p in samples[kind])
            print(f"{name:<{width}}{cycles:>8.0f}{spread([p.cycles for p in samples[kind]]):>9}"
                  f"{statistics.median(p.port for p in samples[kind]):>7.0f}"
                  f"{statistics.median(rate(p, size) for p in samples[kind]):>12.2f}", end="")
            lines.append(f"engine {name} {cycles:.0f} cycles")
            for to, of in peers.items():
                if size not in of:
                    print(" " * 10 * (len(of) > 0), end="")
                    continue
                ratio = ratio_of(samples[kind], size, found[sizes.index(of[size])][kind], of[size])
                print(f"{ratio:>10.2f}", end="")
                lines.append(f"engine rate_to_{to}_{name} {ratio:.3f} x")
            print()
    stages_print(sizes, found, width)
    print("", *lines, sep="\n")


def lower_quartile(values: list[float]) -> float:
    """Returns the lower quartile, because the TSC keeps counting while a thread is preempted."""
    return statistics.quantiles(values, n=4)[0] if len(values) > 1 else values[0]


def stages_print(sizes: list[Size], found: list[Samples], width: int) -> None:
    names = list(next(iter(found[0].values()))[0].stages)
    if not names:
        return
    print(f"\n{'by stage':<{width}}" + "".join(f"{name:>9}" for name in names))
    for kind in found[0]:
        for size, samples in zip(sizes, found):
            cycles = [lower_quartile([sample.stages[name] for sample in samples[kind]]) for name in names]
            print(f"{kind + size_name(size, sizes):<{width}}" + "".join(f"{value:>9.0f}" for value in cycles))


def time_compare(sizes: list[Size], mine: list[Samples], others: list[Samples]) -> None:
    width = max(len(kind + size_name(size, sizes)) for size in sizes for kind in mine[0]) + 2
    print(f"\n{'median cycles':<{width}}{'this':>8}{'other':>8}{'ratio':>8}{'spread':>9}")
    lines = []
    for kind in mine[0]:
        for size, my_samples, other_samples in zip(sizes, mine, others):
            name = kind + size_name(size, sizes)
            cycles, other = [p.cycles for p in my_samples[kind]], [p.cycles for p in other_samples[kind]]
            ratios = [a / b for a, b in zip(cycles, other)]
            ratio = statistics.median(ratios)
            print(f"{name:<{width}}{statistics.median(cycles):>8.0f}{statistics.median(other):>8.0f}{ratio:>8.3f}"
                  f"{spread(ratios):>9}")
            lines.append(f"engine ratio_{name} {ratio:.3f} x")
    print("", *lines, sep="\n")


# ---- instructions ----

def total(part: Path) -> int:
    for line in part.read_text().splitlines():
        if line.startswith("totals:"):
            return int(line.split()[1])
    raise SystemExit(f"engine.py: {part} has no total")


def count(command: list[str], suffix: str) -> dict[str, float]:
    """Returns the instructions per request in the lcore loop, excluding the port. callgrind starts a new dump at the
    start and at the end of each sample, so every second dump is a sample."""
    with tempfile.TemporaryDirectory(prefix="slotwire-engine.") as directory:
        out = Path(directory) / "out"
        run = subprocess.run(
            ["valgrind", "--tool=callgrind", f"--callgrind-out-file={out}", "--collect-atstart=no",
             "--toggle-collect=lcore_run", "--toggle-collect=engine_port_rx*", "--toggle-collect=engine_port_tx*",
             "--dump-before=engine_mark", *command, "--rounds", "1"],
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, check=False)
        if run.returncode != 0:
            raise SystemExit(run.stderr)
        samples = [sample_read(line) for line in run.stdout.splitlines()]
        return {sample.kind + suffix: total(Path(f"{out}.{2 * i + 2}")) / sample.requests
                for i, sample in enumerate(samples)}


def count_print(found: list[dict[str, float]]) -> None:
    heads = ["this", "other", "ratio"] if len(found) == 2 else ["this"]
    width = max(len(kind) for kind in found[0]) + 2
    print(f"\n{'instructions':<{width}}" + "".join(f"{head:>9}" for head in heads))
    lines = []
    for kind, mine in found[0].items():
        values = [f"{one[kind]:>9.1f}" for one in found]
        lines.append(f"engine {kind} {mine:.1f} instructions")
        if len(found) == 2:
            values.append(f"{mine / found[1][kind]:>9.4f}")
            lines.append(f"engine ratio_{kind} {mine / found[1][kind]:.4f} x")
        print(f"{kind:<{width}}" + "".join(values))
    print("", *lines, sep="\n")


def cpus_check(sizes: list[Size]) -> None:
    most, cpus = max(size.lcores for size in sizes), len(os.sched_getaffinity(0))
    if most > cpus:
        print(f"warning: {most} lcores share {cpus} CPUs, so the rates do not represent {most} CPUs", file=sys.stderr)


def main() -> None:
    words = sys.argv[1:]
    options = words[words.index("--") + 1:] if "--" in words else []
    words = words[:len(words) - len(options) - ("--" in words)]
    sizes, options = sizes_take(options)
    if words[0] == "count":
        if any(size.lcores > 1 for size in sizes):
            raise SystemExit("engine.py: --callgrind supports only one lcore")
        counts: list[dict[str, float]] = [{} for _ in words[1:]]
        for into, binary in zip(counts, words[1:]):
            for size in sizes:
                into.update(count(size.commands([binary, *options])[0], size_name(size, sizes)))
        count_print(counts)
        return
    cpus_check(sizes)
    binaries = words[2:]
    rounds = words[1]
    found = measure(int(rounds), [engine_start(size.commands([binary, *options, "--step", "--rounds", rounds]))
                                  for binary in binaries for size in sizes])
    if len(binaries) == 1:
        time_print(sizes, found)
    else:
        time_compare(sizes, found[:len(sizes)], found[len(sizes):])


if __name__ == "__main__":
    main()
