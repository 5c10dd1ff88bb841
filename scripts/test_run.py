#!/usr/bin/env python3
"""Plans, builds and runs tests. scripts/test documents and checks the arguments, and installs the packages."""
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import textwrap
import time
from dataclasses import replace
from pathlib import Path
from typing import Sequence

from scripts import test_builds as builds, test_plan as plan, test_rootless as rootless
from scripts.history import changed_files, git, submitted_files
from scripts.test_builds import ROOT
from scripts.test_plan import Duration, Job, PlanError
from scripts.test_pool import Pool, Result
from scripts.test_results import omissions, report
from tests.table import rows as table

DURATIONS = ROOT / "tests/durations.txt"
DURATIONS_HEADER = """\
# Written by scripts/test --full and --record; see docs/internals/testing.md.
# Rows have wall time and CPU time in seconds. "compile" is for 1 MB of source, and "link" for 100 programs.
"""
LONG_SUITES = "check unit sim nodesim port lab conformance interop race sanitize fuzz debian13 package kubernetes vm".split()
COMMITS_WITHOUT_BASE = 20


def rows(name: str) -> list[list[str]]:
    path = ROOT / "tests" / f"{name}.txt"
    return plan.parse_rows(path.read_text()) if path.exists() else []


def show(title: str, jobs: Sequence[Job]) -> None:
    print(f"{title}: {len(jobs)} tests")
    for line in textwrap.wrap(" ".join(sorted(job.key for job in jobs)), 158, break_on_hyphens=False):
        print("  " + line)


class Run:
    def __init__(self, kind: str, work: Path) -> None:
        self.work, self.started, self.commit = work, time.monotonic(), "".join(git("rev-parse", "HEAD"))
        self.lists = {name: plan.words(rows(name)) for name in ("quick", "fixed", "long", "unsanitized")}
        self.durations = {row[0]: Duration(*map(float, row[1:])) for row in rows("durations") if len(row) == 3}
        self.full_pass = "".join(row[1] for row in rows("durations") if row[0] == "full-pass")
        self.measured: dict[str, Duration] = {}
        self.skipped: list[Job] = []
        self.omissions: list[str] = []  # the skipped tests and steps of a run without root, with their causes
        self.passed = self.failed = 0
        self.details: list[str] = []
        self.summary: list[str] = []
        self.logs = builds.writable(ROOT / "build-logs") / kind
        shutil.rmtree(self.logs, ignore_errors=True)
        self.logs.mkdir(parents=True)
        self.pool = Pool(self.durations, builds.directory, self.logs, work)

    def catalog(self, build: str) -> list[Job]:
        if build != "script" and build not in builds.BUILDS:
            raise PlanError(f"unknown build '{build}'; the builds are script, {', '.join(builds.BUILDS)}")
        return builds.scripts(self.work) if build == "script" else builds.tests(build)

    def named(self, selector: str) -> list[Job]:
        return plan.select(self.catalog(selector.rpartition(":")[0] or "plain"), [selector])

    def say(self, line: str) -> None:
        print(line)
        with (self.logs / "results.log").open("a") as file:
            print(line, file=file)

    def announce(self, phase: str) -> None:
        self.say(f"== {phase}, after {time.monotonic() - self.started:.0f} s ==")

    def fail(self, *messages: str) -> None:
        self.failed += 1
        for message in messages:
            self.say(f"FAIL: {message}")
        self.summary += [f"FAIL: {message}" for message in messages[:10]]

    def count(self, result: Result) -> None:
        job, (wall_s, cpu_s) = result.job, result.duration
        self.say(f"{result.verdict:7} {job.key:48} {wall_s:6.1f} s, CPU {cpu_s:6.1f} s")
        if rootless.ENABLED:
            self.omissions += omissions(result)
        # The duration of a failure is better than none.
        if result.verdict == "OK" or job.key not in self.durations:
            self.measured[job.key] = result.duration
        if result.verdict == "OK":
            self.passed += 1
        elif result.verdict == "SKIP":
            self.skipped.append(job)
        else:
            self.failed += 1
            details, summary = report(result)
            self.details += details
            self.summary += summary
            with result.log.open("a") as file:
                file.write(result.node_logs)

    def skip(self, job: Job, cause: str) -> None:
        self.say(f"{'SKIP':7} {job.key}")
        self.skipped.append(job)
        self.omissions.append(f"{job.key}: {cause}")

    def report_omissions(self) -> None:
        if self.omissions:
            self.say("Skipped in this run without root:")
            for line in sorted(self.omissions):
                self.say(f"  {line}")
            self.say("scripts/test --root also runs what needs root.")

    def build(self, jobs: Sequence[Job]) -> list[Job]:
        """Builds what the jobs need, and returns those that can run."""
        for build in builds.BUILDS:
            if targets := sorted({target for job in jobs if job.build == build for target in job.targets}):
                self.announce(f"{build} build")
                if not builds.make(build, targets):
                    self.fail(f"the {build} build failed, so its tests did not run")
                    jobs = [job for job in jobs if job.build != build]
        return list(jobs)

    def measure_builds(self, jobs: Sequence[Job]) -> None:
        weights = dict(sample for build in dict.fromkeys(job.build for job in jobs if job.targets) for sample in
                       builds.samples(build, [t for job in jobs if job.build == build for t in job.targets], self.work))

        def scale(result: Result) -> None:
            if result.verdict != "OK":
                return self.fail(f"cannot measure {result.job.key}; see {result.log}")
            self.measured[result.job.key] = Duration(*(seconds / weights[result.job] for seconds in result.duration))

        self.announce("samples of the builds")
        self.pool.run(weights, scale)

    def test(self, jobs: Sequence[Job], measure_builds: bool = False) -> None:
        """Runs the static checks, then all builds, then the other jobs."""
        jobs = list({job.key: job for job in jobs}.values())
        checks = [job for job in jobs if "check" in job.suites]
        self.pool.run(checks, self.count)
        jobs = self.build(plan.without(jobs, checks))
        if measure_builds:
            self.measure_builds(jobs)
        if rootless.ENABLED:
            self.run_rootless(jobs)
        else:
            self.run(jobs, "tests")

    def run(self, jobs: Sequence[Job], description: str) -> None:
        if jobs:
            self.announce(f"{len(jobs)} {description}")
            self.pool.run(plan.start_order(jobs, self.durations), self.count)

    def run_rootless(self, jobs: Sequence[Job]) -> None:
        """Runs the in-process tests as the user, and then the others in a user namespace."""
        labs = [job for job in jobs if job.real_processes]
        self.run(plan.without(jobs, labs), "in-process tests")
        causes = {name: " ".join(cause) for name, *cause in rows("needs_root")}
        default_cause = None if rootless.namespaces_work() else rootless.NO_NAMESPACE
        for job in labs:
            if cause := causes.get(job.name, default_cause):
                self.skip(job, cause)
        if labs := plan.without(labs, self.skipped):
            rootless.download_packages(labs)
            rootless.enter_namespace()
            self.run(labs, "tests in a user namespace")

    def full(self, omitted: Sequence[Job], measure_builds: bool) -> None:
        jobs = plan.full_tier(self.catalog, self.lists)
        self.test(plan.without(jobs, omitted), measure_builds)
        # Every test runs in at least one build, even if the sanitizers skip it and unsanitized.txt lacks it.
        skipped = {job.name for job in self.skipped if job.build == "asan"}
        self.test(plan.without((job for job in self.catalog("plain") if job.name in skipped), jobs))

    def ci_plan(self) -> plan.CiPlan:
        known = self.full_pass and git("rev-parse", "--verify", self.full_pass + "^{commit}")
        since = f"{self.full_pass}..HEAD" if known else f"-{COMMITS_WITHOUT_BASE}"
        submitted = submitted_files()
        changes = plan.Changes(self.commit, submitted, changed_files(since))
        print(f"the submitted change has {len(submitted)} files; {len(set(changes.earlier))} have changed",
              f"since the full pass on {self.full_pass[:8]}" if known else
              f"in the last {COMMITS_WITHOUT_BASE} commits; the history has no recorded full pass")
        full = plan.full_tier(self.catalog, self.lists)
        costs = plan.Costs(self.durations, {build: builds.graph(build) for build in ("plain", "asan", "tsan", "nodesim")})
        covers = rows("covers") + table.covers(table.load().values())
        result = plan.ci_plan(full, plan.fixed_part(full, self.lists), costs, changes, covers)
        show("selected for these changes", result.covering)
        show("selected by rotation", result.rotating)
        show("left out, although they cover the submitted change", result.crowded_out)
        show("left out otherwise", plan.without(result.omitted, result.crowded_out))
        self.say(result.summary)
        if result.problems:
            self.fail(*result.problems)
        else:
            self.passed += 1
        return result

    def soak(self, minutes: float) -> None:
        jobs = self.build([replace(job, extra_args=tuple(row[1:])) for row in rows("soak") for job in self.named(row[0])])

        def seeded(job: Job) -> Job:
            seed = str(random.randrange(2, 10**9))
            return replace(job, env={**job.env, "SLOTWIRE_SEED": seed},
                           extra_args=tuple(word.replace("{seed}", seed) for word in job.extra_args))

        def count(result: Result) -> None:
            self.count(result)
            if result.verdict == "OK":
                result.log.unlink()
            elif result.verdict != "SKIP":
                self.say(self.summary[-1])

        self.say(f"The seeds apply to commit {self.commit[:8]}.")
        deadline = time.monotonic() + 60 * minutes
        while jobs and time.monotonic() < deadline:
            self.announce(f"{len(jobs)} tests with new seeds")
            self.pool.run(map(seeded, random.sample(jobs, len(jobs))), count, deadline)

    def record(self, full_pass: bool) -> None:
        durations = plan.updated(self.durations, plan.normalised(self.durations, self.measured))
        if full_pass:  # drops the rows of removed tests
            durations = {key: durations[key] for key in [*self.measured, *(job.key for job in self.skipped)]}
        commit = self.commit if full_pass else self.full_pass
        DURATIONS.write_text(DURATIONS_HEADER + (f"full-pass {commit}\n" if commit else "") +
                             "".join(f"{key} {wall_s:.1f} {cpu_s:.1f}\n" for key, (wall_s, cpu_s) in sorted(durations.items())))
        print(f"recorded {len(self.measured)} durations{' and the full pass' if full_pass else ''} in {DURATIONS}")


def dispatch(run: Run, options: set[str], names: Sequence[str], extra_args: Sequence[str]) -> None:
    def quick() -> list[Job]:
        return plan.select(run.catalog("plain"), run.lists["quick"])

    omitted = quick() if "--after-quick" in options else []
    if "--record" in options and not options & {"--full", "--after-quick"}:
        run.measure_builds(run.build(run.named("plain:main/version")))  # for plan.YARDSTICK
        run.measured.pop("link:plain", None)  # one program is no sample
    if "--soak" in options:
        run.soak(float(names[0]))
    elif "--plan" in options:
        show("fixed part", run.ci_plan().fixed)
    elif "--ci" in options:
        parts = run.ci_plan()
        run.test(plan.without(parts.fixed, plan.suite(run.catalog, "check") + quick()) + parts.covering + parts.rotating)
    elif names or builds.LONG:
        jobs = [replace(job, extra_args=tuple(extra_args)) for name in names or LONG_SUITES
                for job in (run.named(name) if "/" in name or ":" in name else plan.suite(run.catalog, name))]
        if rootless.ENABLED and any(job.real_processes for job in jobs) and not rootless.namespaces_work():
            raise PlanError(f"a test with real processes {rootless.NO_NAMESPACE}; add --root")
        run.test(plan.without(jobs if names else jobs + run.named("programs"), omitted))
    elif options & {"--full", "--after-quick"}:
        run.full(omitted, measure_builds="--record" in options)
    elif "--after-full" in options:
        run.test(plan.after_full(run.catalog, run.lists))
    elif "--record" in options:
        full = plan.full_tier(run.catalog, run.lists)
        unmeasured = {job.build for job in full if job.targets and f"compile:{job.build}" not in run.durations}
        if unmeasured:
            run.measure_builds(run.build([job for job in full if job.build in unmeasured]))
        run.test([job for job in full if job.key not in run.durations])
    else:
        run.test(quick())


def main(arguments: list[str]) -> int:
    end = arguments.index("--") if "--" in arguments else len(arguments)
    options = {word for word in arguments[:end] if word.startswith("--")}
    names = [word for word in arguments[:end] if word not in options]
    options.discard("--root")  # scripts/test has handled it
    is_full = options - {"--record"} == {"--full"} and not names and not builds.LONG
    if is_full and not os.environ.get("SLOTWIRE_NIC"):
        options.add("--record")
    # Each kind of run keeps its logs until the next one of that kind.
    kind = "full" if is_full else "-".join(sorted(option[2:] for option in options)) or ("named" if names else "quick")
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # respects nohup
            signal.signal(number, signal.default_int_handler)
    work = Path(tempfile.mkdtemp(prefix="slotwire-run.", dir="/tmp"))
    run, interrupted, completed = Run(kind, work), False, False
    try:
        dispatch(run, options, names, arguments[end + 1:])
        completed = True
    except PlanError as error:
        run.fail(str(error))
    except KeyboardInterrupt:
        interrupted = True
        run.fail("interrupted")
    finally:  # no test keeps running, no lab is left, no measurement is lost, and the last line gives the result
        for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
            signal.signal(number, signal.SIG_IGN)
        if "--record" in options and run.measured:
            run.record(full_pass=is_full and completed and not run.failed)
        run.pool.stop()
        subprocess.run(["rm", "-rf", "--one-file-system", work], check=False)
        run.announce(f"finished, with {len(run.skipped)} tests skipped and logs in {run.logs}")
        run.report_omissions()
        # Only the end of a long log may be kept, so the failed tests and their causes come last.
        for line in *run.details, *run.summary, f"{run.passed} passed, {run.failed or int(not completed)} failed":
            run.say(line)
    return 130 if interrupted else int(run.failed > 0)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
