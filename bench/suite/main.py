"""The program of kernel.sh and dpdk.sh: selects the cases, runs the rounds that the results file lacks, and reports."""
import argparse
import dataclasses
import hashlib
import json
import queue
import re
import shutil
import signal
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path
from typing import Any

import yaml  # type: ignore

from bench.suite import cases as memtier_cases, measure, report, throughput, translate
from bench.suite.cases import TOOL, Unsupported

Cases = dict[str, Any]  # by name; the Case of cases.py, or that of translate.py
YAML_LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)


def read_case(options: argparse.Namespace, spec: dict[str, Any]) -> Any:
    if options.benchmark == report.KERNEL:
        return memtier_cases.parse(spec, options.seconds)
    case = translate.parse(spec, options.seconds)
    throughput.check(options, case)
    return case


def select(options: argparse.Namespace) -> tuple[Cases, dict[str, str]]:
    """Returns the selected cases that can run, and the reason for each of the others."""
    wanted = {word.removeprefix(TOOL + "-").removesuffix(".yml")
              for word in re.split(r"[\s<>]+", Path(options.cases).read_text())} if options.cases else None
    cases, skipped, groups = {}, {}, set(options.groups.split())
    for path in sorted(Path(options.suite).rglob(TOOL + "-*.yml")):
        name = path.stem.removeprefix(TOOL + "-")
        if path.parent.name != "test-suites" or not re.search(options.only, name) or (wanted is not None and name not in wanted):
            continue
        try:
            spec = yaml.load(path.read_bytes(), YAML_LOADER)
            if not groups or groups & set(spec["tested-groups"]):
                cases[name] = read_case(options, spec)
        except Unsupported as cause:
            skipped[name] = str(cause)
        except (yaml.YAMLError, LookupError, TypeError, ValueError, AttributeError, StopIteration) as cause:
            skipped[name] = f"cannot read its file: {cause!r}"
    return cases, skipped


def identities(options: argparse.Namespace, cases: Cases) -> dict[str, str]:
    """Returns for each case a digest of everything that its result depends on, except the machine."""
    programs = [hashlib.sha256(Path(getattr(options, name)).read_bytes()).hexdigest() for name in (*report.SERVERS, "client")]
    return {name: hashlib.sha256(json.dumps([programs, name, dataclasses.asdict(case)], default=sorted).encode()).hexdigest()[:16]
            for name, case in cases.items()}


def earlier_rounds(path: Path, identity: dict[str, str]) -> dict[str, list[report.Round]]:
    rounds: dict[str, list[report.Round]] = {name: [] for name in identity}
    for record in report.read_records(path) if path.exists() else ():
        if identity.get(record["case"]) == record["identity"] and not report.has_failure(record["results"]):
            rounds[record["case"]].append(record["results"])
    return rounds


def missing_jobs(options: argparse.Namespace, rounds: dict[str, list[report.Round]]) -> list[tuple[str, range]]:
    """Returns the cases with the numbers of the rounds that share one start of the servers."""
    if options.benchmark == report.KERNEL:
        return [(name, range(number, number + 1)) for number in range(options.rounds) for name in rounds if number >= len(rounds[name])]
    return [(name, range(len(done), options.rounds)) for name, done in rounds.items() if len(done) < options.rounds]


def run_missing(options: argparse.Namespace, cases: Cases) -> dict[str, list[report.Round]]:
    identity = identities(options, cases)
    rounds = earlier_rounds(Path(options.results), identity)
    missing = missing_jobs(options, rounds)
    measure_rounds: Callable[..., list[report.Round]] = throughput.measure_rounds
    if options.benchmark == report.KERNEL:
        measure_rounds = measure.measure_rounds
    cpus: queue.SimpleQueue[int] = queue.SimpleQueue()
    for word in set(options.cpus.replace(",", " ").split()):
        cpus.put(int(word))

    def run_job(name: str, numbers: range) -> tuple[str, list[report.Round]]:
        cpu = cpus.get()
        try:
            return name, measure_rounds(options, cases[name], numbers, cpu)
        finally:
            cpus.put(cpu)

    print(f"{len(cases)} cases, {sum(len(numbers) for _, numbers in missing)} rounds to run. The results are in {options.results}.")
    with ThreadPoolExecutor(cpus.qsize()) as pool, open(options.results, "a") as file:
        try:
            for done, future in enumerate(as_completed([pool.submit(run_job, *job) for job in missing]), 1):
                name, new_rounds = future.result()
                rounds[name] += new_rounds
                for results in new_rounds:
                    record = {"case": name, "identity": identity[name], "benchmark": options.benchmark, "results": results}
                    print(json.dumps(record), file=file, flush=True)
                print(f"{done:3}/{len(missing)} {report.row(options.benchmark, name, new_rounds)}", file=sys.stderr)
        finally:
            measure.stopping.set()
            pool.shutdown(cancel_futures=True)
    return rounds


def program(name: str) -> str:
    if not (path := shutil.which(name)):
        raise argparse.ArgumentTypeError(f"{name} is not an executable file")
    return str(Path(path).absolute())


def main() -> int:
    parser = argparse.ArgumentParser(usage="scripts/bench suite|suite-dpdk [--help]")
    for kind, names in ((program, (*report.SERVERS, "client")), (float, ("seconds",)), (int, ("rounds",)),
                        (str, ("benchmark", "suite", "only", "groups", "cases", "results", "plot"))):
        for name in names:
            parser.add_argument("--" + name, type=kind, required=True)  # type: ignore
    parser.add_argument("--user-time", type=program)
    parser.add_argument("--cpus", default=str(throughput.SERVER_CPU))
    options = parser.parse_args()
    if options.benchmark == report.KERNEL and not options.seconds.is_integer():
        sys.exit("SECONDS_PER_RUN must be a whole number for memtier_benchmark")
    cases, skipped = select(options)
    rounds = run_missing(options, cases) if cases and options.rounds > 0 else {}
    for name, reason in skipped.items():
        print(f"{name}: skipped: {reason}")
    if not cases:
        sys.exit(f"no supported case in {options.suite} matches ONLY, GROUP and CASES")
    print(f"{options.benchmark} supported {len(cases)} cases\n{options.benchmark} unsupported {len(skipped)} cases")
    return report.publish(options.benchmark, rounds, Path(options.plot)) if rounds else 0


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("Interrupted. The same command resumes the run.")
    except (OSError, ValueError, re.error) as error:
        sys.exit(f"suite: {error}")
