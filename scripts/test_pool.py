"""Runs jobs concurrently, measures them, and removes the processes and labs that they leave."""
import contextlib
import ctypes
import os
import re
import signal
import subprocess
import sys
import time
import traceback
from dataclasses import dataclass
from pathlib import Path
from typing import Callable, Iterable, NamedTuple, NoReturn

from scripts.test_plan import Duration, Durations, Job, may_start

LAB = Path(__file__).resolve().parent / "lab"
PR_SET_CHILD_SUBREAPER = 36
SKIP_STATUS = 77
GRACE_S = 10  # between SIGTERM and SIGKILL


class Result(NamedTuple):
    job: Job
    verdict: str  # OK, SKIP, FAIL or TIMEOUT
    duration: Duration
    log: Path
    node_logs: str


@dataclass
class Process:
    job: Job
    log: Path
    labs: Path  # scripts/lab lists the job's labs here, and appends their logs to this name with ".logs"
    started: float
    terminated: bool = False


def supervise(job: Job, log: Path, env: dict[str, str], cwd: Path) -> int:
    """Runs a job and returns its exit status. This process adopts the job's orphans, so that its CPU time includes
    the nodes of a lab. SIGTERM terminates the job."""
    os.setsid()
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    # The output goes through a pipe, because some tests limit the size of their files.
    with log.open("a") as file:
        copy = subprocess.Popen("cat", stdin=subprocess.PIPE, stdout=file)
    test = subprocess.Popen(job.command + job.extra_args, stdin=subprocess.DEVNULL, stdout=copy.stdin, stderr=copy.stdin,
                            env=env, cwd=cwd, start_new_session=True)

    def terminate(number: int, _: object) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(test.pid, signal.SIGKILL if number == signal.SIGALRM else signal.SIGTERM)
        signal.alarm(GRACE_S)

    signal.signal(signal.SIGTERM, terminate)
    signal.signal(signal.SIGALRM, terminate)
    while (ended := os.wait())[0] != test.pid:
        pass
    try:
        copy.communicate(timeout=GRACE_S)
    except subprocess.TimeoutExpired:  # a process that the test has left still has the pipe
        copy.kill()
    if signal.alarm(0):  # the job was terminated, and some of its processes may have ignored that
        terminate(signal.SIGALRM, None)
    status = os.waitstatus_to_exitcode(ended[1])
    if status not in (0, SKIP_STATUS):
        with log.open("a") as file:
            print(f"exit status {status}" if status > 0 else f"terminated by signal {-status}", file=file)
    return status if status >= 0 else 128 - status


def remove_labs(labs: Path) -> str:
    """Removes the labs that a job has left, and returns the logs of all its nodes."""
    for line in sorted(set(labs.read_text().splitlines())) if labs.exists() else []:
        name, directory = line.split(" ", 1)
        if os.path.exists(f"/run/netns/slotwire-{name}") or os.path.exists(directory):
            settings = {"SLOTWIRE_LABS": str(labs), "SLOTWIRE_LAB": name, "SLOTWIRE_LAB_DIR": directory}
            subprocess.run([LAB, "down"], env={**os.environ, **settings}, check=False, start_new_session=True)
    logs = Path(f"{labs}.logs")
    return logs.read_text(errors="replace") if logs.exists() else ""


class Pool:
    def __init__(self, durations: Durations, directory_of: Callable[[str], Path], logs: Path, work: Path) -> None:
        self.durations, self.directory_of, self.logs, self.work = durations, directory_of, logs, work
        self.running: dict[int, Process] = {}
        self.count = 0

    def child(self, process: Process) -> NoReturn:
        status = 1
        try:
            env = {**os.environ, "SLOTWIRE_LABS": str(process.labs), **process.job.env}
            status = supervise(process.job, process.log, env, self.directory_of(process.job.build))
        except BaseException:
            process.log.write_text(traceback.format_exc())
        finally:
            os._exit(status)

    def start(self, job: Job) -> None:
        self.count += 1
        log = self.logs / job.build / (re.sub(r"[^\w.-]", "_", job.name) + ".log")
        if log.exists():
            log = log.with_suffix(f".{self.count}.log")
        log.parent.mkdir(parents=True, exist_ok=True)
        log.touch()
        if job.compiles or job.build == "script":
            print(f"started {job.key}; its output is in {log}")
        sys.stdout.flush()
        process = Process(job, log, self.work / f"labs-{self.count}", time.monotonic())
        self.running[os.fork() or self.child(process)] = process

    def wait(self) -> Result:
        """Returns the next job that ends, and meanwhile terminates those that exceed their timeout."""
        while True:
            now = time.monotonic()
            for pid, process in self.running.items():
                ended, status, usage = os.wait4(pid, os.WNOHANG)
                if ended:
                    del self.running[pid]
                    verdicts = {0: "OK", SKIP_STATUS: "SKIP"}
                    verdict = "TIMEOUT" if process.terminated else verdicts.get(os.waitstatus_to_exitcode(status), "FAIL")
                    duration = Duration(now - process.started, usage.ru_utime + usage.ru_stime)
                    return Result(process.job, verdict, duration, process.log, remove_labs(process.labs))
                if 0 < process.job.timeout_s < now - process.started:
                    self.terminate(pid)
            time.sleep(0.01)

    def terminate(self, pid: int) -> None:
        if not self.running[pid].terminated:
            self.running[pid].terminated = True
            os.kill(pid, signal.SIGTERM)

    def run(self, jobs: Iterable[Job], on_result: Callable[[Result], None], deadline: float = float("inf")) -> None:
        """Starts each job as soon as it fits, in the given order of preference, but none after the deadline."""
        pending, cores = list(jobs), len(os.sched_getaffinity(0))
        while self.running or (pending and time.monotonic() < deadline):
            running = [process.job for process in self.running.values()]
            index = next((i for i, job in enumerate(pending) if may_start(job, running, self.durations, cores)), None)
            if index is None or (running and time.monotonic() >= deadline):
                on_result(self.wait())
            else:
                self.start(pending.pop(index))

    def stop(self) -> None:
        for pid in self.running:
            self.terminate(pid)
        while self.running:
            self.wait()
