"""Runs one case on a new server. The server and the client share one CPU as batch tasks, which do not preempt each
other. The server therefore receives full batches of requests, and rarely polls."""
import argparse
import contextlib
import re
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from bench.suite import report
from bench.suite.cases import Case, Unsupported
from tests.lib.resp import Client, Closed, Error
from tests.lib.stock import ask, info

HOST, FIRST_PORT = "127.0.0.1", 7000
START_SECONDS, STEP_SECONDS = 30, 600
NODE_ARGUMENTS = "--nic", "kernel", "--lcores", "1", "--redis-compatibility", "7.4", "--aof-write-before-reply", "no"
stopping = threading.Event()


class Failure(Exception):
    pass


PROBLEMS = Unsupported, Failure, Closed, OSError


def problem_result(cause: Exception) -> dict[str, Any]:
    """Returns a server's result for one of the PROBLEMS."""
    return {"unsupported" if isinstance(cause, Unsupported) else "failed": str(cause) or "it has closed the connection"}


@contextlib.contextmanager
def running(command: list[str], **options: Any) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen(command, text=True, **options) as process:
        try:
            yield process
        finally:
            process.kill()


def last_line(log: Path) -> str:
    with log.open("rb") as file:
        file.seek(max(0, log.stat().st_size - 300))
        return file.read().decode(errors="replace").strip().rpartition("\n")[2]


def memtier(command: list[str], log: Path) -> None:
    deadline = time.monotonic() + STEP_SECONDS
    with log.open("w") as errors, running(command, stdout=subprocess.DEVNULL, stderr=errors, cwd=log.parent) as process:
        while process.poll() is None:
            if stopping.wait(0.02) or time.monotonic() > deadline:
                raise Failure(f"memtier_benchmark has not finished within {STEP_SECONDS} s")
    if process.returncode != 0:
        raise Failure(f"memtier_benchmark has exited with status {process.returncode}: {last_line(log)}")


def counters(client: Client, case: Case) -> dict[str, int]:
    """The server counts the requests, because memtier omits those that are in flight at the end."""
    stats, requests = info(client, "stats"), 0
    for name, fields in info(client, "commandstats").items():
        if name.removeprefix("cmdstat_").partition("|")[0] in case.commands:
            requests += sum(map(int, re.findall(r"\b(?:rejected_)?calls=(\d+)", fields)))
    return {"requests": requests, "errors": int(stats["total_error_replies"]), "bytes": int(stats["total_net_output_bytes"])}


def user_ns(sampler: subprocess.Popen[str]) -> int:
    assert sampler.stdin and sampler.stdout
    print(file=sampler.stdin, flush=True)
    if not (line := sampler.stdout.readline()):
        raise Failure("cannot sample the server's user time")
    return int(line)


def await_start(process: subprocess.Popen[str], port: int, log: Path) -> None:
    deadline = time.monotonic() + START_SECONDS
    while ask((HOST, port), "PING") != b"PONG":
        if process.poll() is not None or stopping.wait(0.02) or time.monotonic() > deadline:
            raise Failure(f"it does not start: {last_line(log)}")


def require_commands(client: Client, names: Iterable[str]) -> None:
    for name in names:
        if client.call("COMMAND", "INFO", name) == [None]:
            raise Unsupported(f"it has no command {name.upper()}")


def finish_loading(client: Client, setup: list[list[str]]) -> None:
    if errors := info(client, "errorstats"):
        raise Failure(f"errors while loading the data: {errors}")
    for words in setup:
        if isinstance(reply := client.call(*words), Error):
            raise Failure(f"{words[0]} has failed during the setup: {reply.decode(errors='replace')}")


def prepare(client: Client, case: Case, load: list[str], log: Path) -> None:
    require_commands(client, case.commands)
    if case.preload:
        memtier(load + case.preload, log)
    finish_loading(client, case.setup)


def run(options: argparse.Namespace, server: str, case: Case, cpu: int, directory: Path) -> dict[str, Any]:
    port, placed = FIRST_PORT + cpu, ["taskset", "-c", str(cpu), "chrt", "-b", "0"]
    command = [*placed, getattr(options, server), *(NODE_ARGUMENTS if server == "slotwire" else ()), "--save", "",
               *case.directives, "--bind", HOST, "--port", str(port), "--dir", str(directory)]
    load = [*placed, options.client, "--server", HOST, "--port", str(port)]
    with (directory / "server").open("w") as log, running(command, stdout=log, stderr=log) as process:
        await_start(process, port, directory / "server")
        with contextlib.closing(Client(HOST, port, timeout=STEP_SECONDS)) as client:
            prepare(client, case, load, directory / "client")
            keys, before = client.call("DBSIZE"), counters(client, case)
            with running([options.user_time, str(process.pid)], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as sampler:
                first_ns = user_ns(sampler)
                memtier(load + case.client, directory / "client")
                after, ns = counters(client, case), user_ns(sampler) - first_ns
    requests = after["requests"] - before["requests"]
    if requests <= 0 or ns == 0:
        raise Failure("the run is too short to measure")
    return {"ns": ns / requests, "keys": keys, **{name: (after[name] - before[name]) / requests for name in ("errors", "bytes")}}


def measure(options: argparse.Namespace, server: str, case: Case, cpu: int) -> dict[str, Any]:
    """Returns "ns", "errors" and "bytes" per request and the initial "keys", or else "unsupported" or "failed" with a cause."""
    try:
        with tempfile.TemporaryDirectory() as directory:
            return run(options, server, case, cpu, Path(directory))
    except PROBLEMS as cause:
        return problem_result(cause)


def turns(number: int) -> tuple[str, ...]:
    """Returns the servers in the order of a round. The order rotates, because the machine's speed drifts."""
    first = number % len(report.SERVERS)
    return report.SERVERS[first:] + report.SERVERS[:first]


def measure_rounds(options: argparse.Namespace, case: Case, numbers: range, cpu: int) -> list[report.Round]:
    return [{server: measure(options, server, case, cpu) for server in turns(number)} for number in numbers]
