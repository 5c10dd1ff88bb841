"""Decides which tests scripts/test runs, and which of them run concurrently (ADR 40).

This module reads no file and no clock, so equal inputs give equal plans. tests/plan_test.py tests it.

A selector has the form [BUILD:]PATTERN, where PATTERN is a suite, a test's name or a shell pattern of names. With a
leading "-" it omits the tests that it matches."""
import hashlib
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from itertools import accumulate
from posixpath import dirname, splitext
from typing import Callable, Iterable, Mapping, NamedTuple, Sequence

CORES = 2  # of the machine that the budgets apply to
FIXED_BUDGET_S = 18 * 60
SELECTED_BUDGET_S = 12 * 60
CONFIGURE_S = 40  # meson setup, for the four builds
HEADER_BYTES = 10_000  # the headers of a source file take as long to compile as this much code
MIN_LOAD = 1 / 3  # a test that mostly waits still has bursts of work
HEADROOM = 4 / 3  # real nodes miss their deadlines on saturated cores
YARDSTICK = "compile:plain"  # its CPU time measures the speed of a machine
IN_PROCESS_SUITES = {"unit", "sim", "nodesim", "race", "race-tsan", "fuzz"}


class PlanError(Exception):
    pass


@dataclass(frozen=True)
class Job:
    """One test in one build."""
    build: str
    name: str
    suites: tuple[str, ...] = ()
    command: tuple[str, ...] = ()
    env: Mapping[str, str] = field(default_factory=dict, compare=False)
    timeout_s: float = 0  # 0: none
    alone: bool = False
    compiles: bool = False
    targets: tuple[str, ...] = ()  # of ninja
    sources: tuple[str, ...] = ()  # the test's own files
    extra_args: tuple[str, ...] = ()

    @property
    def key(self) -> str:
        return f"{self.build}:{self.name}"

    @property
    def real_processes(self) -> bool:
        return not self.compiles and IN_PROCESS_SUITES.isdisjoint(self.suites)


class Duration(NamedTuple):
    wall_s: float
    cpu_s: float


class Step(NamedTuple):
    """How ninja makes one file. The duration "KIND:BUILD" is recorded for one unit of the weight."""
    kind: str  # "compile" or "link"; empty if its time is negligible
    weight: float
    inputs: Sequence[str]


Catalog = Callable[[str], list[Job]]  # returns all tests of a build
Durations = Mapping[str, Duration]
Graph = Mapping[str, Step]
Rows = Sequence[Sequence[str]]  # the words in each line of a list in tests/


def parse_rows(text: str) -> list[list[str]]:
    return [words for line in text.splitlines() if (words := line.partition("#")[0].split())]


def words(rows: Rows) -> list[str]:
    return [word for row in rows for word in row]


def matches(job: Job, selector: str) -> bool:
    build, _, pattern = selector.rpartition(":")
    return build in ("", job.build) and (pattern in job.suites or fnmatchcase(job.name, pattern))


def select(jobs: Sequence[Job], selectors: Sequence[str]) -> list[Job]:
    """A selector that adds nothing is an error, because a renamed test would otherwise silently leave its tier."""
    added = [s for s in selectors if not s.startswith("-")]
    omitted = [s[1:] for s in selectors if s.startswith("-")]
    for selector in added:
        if not any(matches(job, selector) for job in jobs):
            raise PlanError(f"no test or suite matches '{selector}'")
    return [job for job in jobs if any(matches(job, s) for s in added) and not any(matches(job, s) for s in omitted)]


def without(jobs: Iterable[Job], others: Iterable[Job]) -> list[Job]:
    keys = {job.key for job in others}
    return [job for job in jobs if job.key not in keys]


# Tiers. `lists` has the words of tests/NAME.txt.

SUITES = {
    "check": {"script": ["check"]},
    "race": {"plain": ["race"], "tsan": ["race-tsan"]},
    "sanitize": {"asan": ["unit", "port", "lab"]},
    "nodesim": {"nodesim": ["nodesim"]},
    "fuzz": {"fuzz": ["fuzz"]},
    "debian13": {"script": ["debian13"]},
    "platforms": {"script": ["platforms"]},
    "vm": {"script": ["vm"]},
}


def suite(catalog: Catalog, name: str) -> list[Job]:
    builds = SUITES.get(name, {"plain": [name]})
    return [job for build, selectors in builds.items() for job in select(catalog(build), selectors)]


def full_tier(catalog: Catalog, lists: Mapping[str, list[str]]) -> list[Job]:
    sanitized = select(suite(catalog, "sanitize"), ["*", *(s for s in lists["unsanitized"] if s.startswith("-"))])
    names = {job.name for job in sanitized}
    unsanitized = [job.name for job in select(catalog("plain"), ["port", "lab"]) if job.name not in names]
    plain = select(catalog("plain"), ["unit", "sim", "race", "conformance", "interop", "programs", *unsanitized,
                                      *lists["quick"], *(s.lstrip("-") for s in lists["unsanitized"])])
    scripts = select(catalog("script"), ["check", "debian13"])
    return select(scripts + plain + sanitized + select(catalog("tsan"), ["race-tsan"]) + suite(catalog, "nodesim"),
                  ["*", *("-" + s for s in lists["long"])])


def after_full(catalog: Catalog, lists: Mapping[str, list[str]]) -> list[Job]:
    """Returns the tests of tests/long.txt, in the builds in which the full tier would otherwise run them."""
    return select(full_tier(catalog, {**lists, "long": []}), lists["long"])


def fixed_part(full: Sequence[Job], lists: Mapping[str, list[str]]) -> list[Job]:
    always = select(full, ["script:check", *("plain:" + s for s in lists["quick"])])
    return always + without(select(full, lists["fixed"]), always)


# Scheduling

def load(job: Job, durations: Durations) -> float:
    """Returns the number of cores that a running job reserves."""
    if job.key not in durations:
        return MIN_LOAD if job.real_processes else 2 * MIN_LOAD
    wall_s, cpu_s = durations[job.key]
    return min(CORES, max(MIN_LOAD, cpu_s / max(wall_s, 0.1) * (HEADROOM if job.real_processes else 1)))


def may_start(job: Job, running: Sequence[Job], durations: Durations, cores: int) -> bool:
    for other in running:
        # One test may use the same files or names in two builds.
        if job.alone or other.alone or job.name == other.name:
            return False
        if (job.compiles and other.real_processes) or (job.real_processes and other.compiles):
            return False
    return not running or sum(load(j, durations) for j in (job, *running)) <= cores + 1e-6


def start_order(jobs: Iterable[Job], durations: Durations) -> list[Job]:
    """Long jobs come first, so that short ones fill the end. In-process tests fill the time while a job compiles."""
    return sorted(jobs, key=lambda job: (job.alone, not job.compiles, not job.real_processes,
                                         -durations.get(job.key, Duration(0, 0)).wall_s))


# Costs, in seconds on CORES cores without a compiler cache

def parse_graph(manifest: str, size_of: Callable[[str], int]) -> Graph:
    """Parses build.ninja. The weight of a compilation is its source in MB, and that of a link is 1/100."""
    graph = {}
    for line in manifest.replace("$ ", "\0").splitlines():
        if line.startswith("build "):
            outputs, (rule, *inputs) = ([word.replace("\0", " ") for word in part.split()]
                                        for part in line[len("build "):].split(": ", 1))
            step = Step("", 0, inputs)
            if rule.startswith("c_COMPILER"):
                step = Step("compile", (size_of(inputs[0]) + HEADER_BYTES) / 1e6, inputs)
            elif rule.startswith("c_LINKER"):
                step = Step("link", 1 / 100, inputs)
            graph.update(dict.fromkeys(outputs, step))
    return graph


def needed_files(graph: Graph, targets: Iterable[str], built: set[str]) -> set[str]:
    found, pending = set(), list(targets)
    while pending:
        name = pending.pop()
        if name in graph and name not in found and name not in built:
            found.add(name)
            pending += graph[name].inputs
    return found


class Costs:
    """Adds up jobs, and counts each file that they need once. What has no recorded duration costs nothing."""

    def __init__(self, durations: Durations, graphs: Mapping[str, Graph]) -> None:
        self.durations, self.graphs = durations, graphs
        self.built: dict[str, set[str]] = {build: set() for build in graphs}
        self.build_s = self.test_s = 0.0

    @property
    def total_s(self) -> float:
        return self.build_s + self.test_s

    def run_s(self, job: Job) -> float:
        share = 1 if job.alone else load(job, self.durations) / CORES
        return share * self.durations.get(job.key, Duration(0, 0)).wall_s

    def add(self, job: Job, limit_s: float = float("inf")) -> bool:
        """Returns False, and adds nothing, if the total would exceed the limit."""
        graph, built = self.graphs.get(job.build, {}), self.built.get(job.build, set())
        files = needed_files(graph, job.targets, built)
        build_s = sum(graph[name].weight * self.durations.get(f"{graph[name].kind}:{job.build}", Duration(0, 0)).cpu_s
                      for name in sorted(files)) / CORES
        if self.total_s + build_s + self.run_s(job) > limit_s:
            return False
        built |= files
        self.build_s += build_s
        self.test_s += self.run_s(job)
        return True


def normalised(durations: Durations, measured: Durations) -> dict[str, Duration]:
    """Converts measurements to the speed of the machine that recorded the others. Waiting takes as long on both."""
    if YARDSTICK not in durations or YARDSTICK not in measured:
        return dict(measured)
    factor = durations[YARDSTICK].cpu_s / measured[YARDSTICK].cpu_s
    return {key: Duration(wall_s - min(wall_s, cpu_s) * (1 - factor), cpu_s * factor) for key, (wall_s, cpu_s) in measured.items()}


def updated(durations: Durations, measured: Durations) -> dict[str, Duration]:
    """Keeps a row that differs by no more than noise, so that a new recording is a small diff."""
    def differs(old: Duration, new: Duration) -> bool:
        # A measurement replaces a row only if it differs by more than 15% and 0.3 s, so that noise changes no row.
        return any(abs(a - b) > max(0.3, 0.15 * a) for a, b in zip(old, new))

    return {**durations, **{key: new for key, new in measured.items()
                            if key not in durations or differs(durations[key], new)}}


# CI

def covering(jobs: Sequence[Job], changed: Sequence[str], covers: Rows) -> list[list[Job]]:
    """Returns queues of jobs: the changed tests, and for each changed directory the tests that `covers` lists for it
    or a parent, and the tests that are stored in it."""
    def stem(path: str) -> str:
        return splitext(path)[0].removesuffix("_test")

    def module(path: str) -> str:
        return dirname(path).removesuffix("/testing")

    stems = {stem(path) for path in changed}
    queues = [[job for job in jobs if not stems.isdisjoint(map(stem, job.sources))]]
    for directory in dict.fromkeys(map(module, changed)):
        rows = sorted((row for row in covers if (directory + "/").startswith(row[0] + "/")), key=lambda r: -len(r[0]))
        queues.append([job for row in rows for selector in row[1:] for job in jobs if matches(job, selector)])
        queues.append([job for job in jobs if directory in map(module, job.sources)])
    return queues


def rotation(jobs: Sequence[Job], commit: str, costs: Costs) -> list[Job]:
    """Rotates the jobs to a point in their total time that depends on the commit. Neighbours share their build."""
    ring = sorted(jobs, key=lambda job: job.key)
    ends = list(accumulate(map(costs.run_s, ring)))
    fraction = int(hashlib.sha256(commit.encode()).hexdigest(), 16) / 2**256
    first = next((i for i, end in enumerate(ends) if end > fraction * ends[-1]), 0)
    return ring[first:] + ring[:first]


def take_turns(wanted: Sequence[Sequence[Job]], taken: dict[str, Job], costs: Costs, limit_s: float) -> None:
    """Adds the jobs that fit to `taken`. The queue that has used the least time is next, so that each gets its share."""
    queues = {i: iter(queue) for i, queue in enumerate(wanted)}
    used_s = dict.fromkeys(queues, 0.0)
    while queues:
        turn = min(queues, key=used_s.__getitem__)
        candidate = next(queues[turn], None)
        if candidate is None:
            del queues[turn]
        elif candidate.key not in taken and costs.add(candidate, limit_s):
            taken[candidate.key] = candidate
            used_s[turn] += costs.run_s(candidate)


class Changes(NamedTuple):
    """The lists have changed files, newest first."""
    commit: str
    submitted: Sequence[str]
    earlier: Sequence[str] = ()  # since the last full pass


class CiPlan(NamedTuple):
    fixed: list[Job]
    covering: list[Job]
    rotating: list[Job]
    omitted: list[Job]
    crowded_out: list[Job]  # the omitted tests that cover the submitted change
    summary: str
    problems: list[str]  # the budget check fails if there are any


def ci_plan(full: Sequence[Job], fixed: list[Job], costs: Costs, changes: Changes, covers: Rows) -> CiPlan:
    listed = select(full, [selector for row in covers for selector in row[1:]])  # rejects the names of removed tests
    for job in fixed:
        costs.add(job)
    fixed_build_s, fixed_test_s = costs.build_s, costs.test_s
    limit_s = costs.total_s + SELECTED_BUDGET_S
    optional = sorted(without(full, fixed), key=lambda job: (costs.run_s(job), job.key))

    first: dict[str, Job] = {}
    wanted = covering(optional, changes.submitted, covers)
    take_turns(wanted, first, costs, limit_s)
    take_turns(covering(optional, changes.earlier, covers), first, costs, limit_s)
    rotating = [job for job in rotation(optional, changes.commit, costs) if job.key not in first and costs.add(job, limit_s)]

    fixed_s = CONFIGURE_S + fixed_build_s + fixed_test_s
    required = [job.key for job in full] + [f"{kind}:{build}" for build in costs.graphs for kind in ("compile", "link")]
    problems = [f"{key} has no recorded duration; run scripts/test --record" for key in required if key not in costs.durations]
    problems += [f"no change to the code selects {job.key}; add 'covers DIRECTORY' to its row, or list it in tests/covers.txt"
                 for job in without(optional, listed)
                 if job.real_processes and any(path.startswith("tests/") for path in job.sources)]
    if fixed_s > FIXED_BUDGET_S:
        longest = ", ".join(job.key for job in sorted(fixed, key=costs.run_s, reverse=True)[:3])
        problems.append(f"the fixed part takes {fixed_s:.0f} s of {FIXED_BUDGET_S}; omit tests in tests/fixed.txt, or remove "
                        f"them from tests/quick.txt if it lists them. The longest are {longest}")
    summary = (f"fixed part: {fixed_s:.0f} s of {FIXED_BUDGET_S}, with {fixed_build_s:.0f} s of builds; "
               f"selected part: {costs.total_s - fixed_build_s - fixed_test_s:.0f} s of {SELECTED_BUDGET_S}, "
               f"with {costs.build_s - fixed_build_s:.0f} s of builds")
    omitted = without(optional, [*first.values(), *rotating])
    crowded_out = without(omitted, without(omitted, (job for queue in wanted for job in queue)))
    return CiPlan(fixed, list(first.values()), rotating, omitted, crowded_out, summary, problems)
