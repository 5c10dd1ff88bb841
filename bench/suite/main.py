"""The program of suite.sh: selects the cases, runs the rounds that the results file lacks, and reports."""
import argparse
import collections
import hashlib
import json
import queue
import re
import shutil
import signal
import statistics
import sys
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path

import yaml  # type: ignore

from suite import report
from suite.cases import TOOL, Case, Unsupported, parse
from suite.measure import measure, stopping


def select(options: argparse.Namespace) -> dict[str, Case]:
    wanted = {word.removeprefix(TOOL + "-").removesuffix(".yml")
              for word in re.split(r"[\s<>]+", Path(options.cases).read_text())} if options.cases else None
    cases, groups = {}, set(options.groups.split())
    for path in sorted(Path(options.suite).rglob(TOOL + "-*.yml")):
        name = path.stem.removeprefix(TOOL + "-")
        if path.parent.name != "test-suites" or not re.search(options.only, name) or (wanted is not None and name not in wanted):
            continue
        try:
            spec = yaml.safe_load(path.read_bytes())
            if not groups or groups & set(spec["tested-groups"]):
                cases[name] = parse(spec, options.seconds)
        except Unsupported as cause:
            print(f"{name}: skipped: {cause}")
        except (yaml.YAMLError, LookupError, TypeError, ValueError, AttributeError) as cause:
            print(f"{name}: skipped: cannot read its file: {cause!r}")
    return cases


def identities(options: argparse.Namespace, cases: dict[str, Case]) -> dict[str, str]:
    """Returns for each case a digest of everything that its result depends on, except the machine."""
    programs = [hashlib.sha256(Path(getattr(options, name)).read_bytes()).hexdigest() for name in (*report.SERVERS, "memtier")]
    return {name: hashlib.sha256(json.dumps([programs, name, vars(case)], default=sorted).encode()).hexdigest()[:16]
            for name, case in cases.items()}


def earlier_rounds(path: Path, identity: dict[str, str]) -> dict[str, list[report.Round]]:
    rounds = collections.defaultdict(list)
    for line in path.read_text().splitlines() if path.exists() else ():
        try:
            record = json.loads(line)
        except ValueError:  # an interrupted write
            continue
        if identity.get(record["case"]) == record["identity"] and not any("failed" in r for r in record["results"].values()):
            rounds[record["case"]].append(record["results"])
    return rounds


def run_missing(options: argparse.Namespace, cases: dict[str, Case]) -> dict[str, list[report.Round]]:
    identity = identities(options, cases)
    rounds = earlier_rounds(Path(options.results), identity)
    missing = [(name, number) for number in range(options.rounds) for name in cases if number >= len(rounds[name])]
    cpus: queue.SimpleQueue[int] = queue.SimpleQueue()
    for word in set(options.cpus.replace(",", " ").split()):
        cpus.put(int(word))

    def run_round(name: str, number: int) -> tuple[str, report.Round]:
        cpu, first = cpus.get(), number % len(report.SERVERS)
        try:
            return name, {server: measure(options, server, cases[name], cpu) for server in report.SERVERS[first:] + report.SERVERS[:first]}
        finally:
            cpus.put(cpu)

    print(f"{len(cases)} cases, {len(missing)} rounds to run. The results are in {options.results}.")
    with ThreadPoolExecutor(cpus.qsize()) as pool, open(options.results, "a") as file:
        try:
            for done, future in enumerate(as_completed([pool.submit(run_round, *job) for job in missing]), 1):
                name, results = future.result()
                rounds[name].append(results)
                print(json.dumps({"case": name, "identity": identity[name], "results": results}), file=file, flush=True)
                print(f"{done:3}/{len(missing)} {report.row(name, [results])}", file=sys.stderr)
        finally:
            stopping.set()
            pool.shutdown(cancel_futures=True)
    return rounds


def program(name: str) -> str:
    if not (path := shutil.which(name)):
        raise argparse.ArgumentTypeError(f"{name} is not an executable file")
    return str(Path(path).absolute())


def main() -> int:
    parser = argparse.ArgumentParser(usage="scripts/bench suite [--help]")
    for kind, names in ((program, (*report.SERVERS, "memtier", "user-time")), (int, ("seconds", "rounds")),
                        (str, ("suite", "only", "groups", "cases", "cpus", "results", "plot"))):
        for name in names:
            parser.add_argument("--" + name, type=kind, required=True)  # type: ignore
    options = parser.parse_args()
    if not (cases := select(options)):
        sys.exit(f"no case in {options.suite} matches ONLY, GROUP and CASES")
    rounds = run_missing(options, cases)
    verdicts = {name: report.judge_all(results) for name, results in rounds.items()}
    print(f"\n{report.HEADING}")
    for name in sorted(verdicts, key=lambda name: verdicts[name].ratio):
        print(report.row(name, rounds[name]))
    failed = sum(verdict.failed for verdict in verdicts.values())
    ratios = {name: verdict.ratio for name, verdict in verdicts.items() if verdict.ratio}
    print(f"\nsuite measured {len(ratios)} cases\nsuite failed {failed} cases")
    if ratios:
        Path(options.plot).write_text(report.svg(ratios))
        print(f"suite geometric_mean {statistics.geometric_mean(ratios.values()):.2f} x\nsuite least {min(ratios.values()):.2f} x")
        print(f"The plot is {options.plot}.")
    return int(failed > 0 or not ratios)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("Interrupted. The same command resumes the run.")
    except (OSError, ValueError, re.error) as error:
        sys.exit(f"suite: {error}")
