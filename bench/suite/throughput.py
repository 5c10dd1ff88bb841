"""Measures the rounds of one case of suite-dpdk. The three servers start once and get the same data, and their replies to
a sample of the requests are compared. They then take turns on one CPU, while the other two are suspended."""
import argparse
import contextlib
import json
import math
import os
import signal
import subprocess
import tempfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, Any

from bench.suite import replies, report
from bench.suite.cases import Unsupported
from bench.suite.measure import (FIRST_PORT, HOST, PROBLEMS, STEP_SECONDS, Failure, await_start, finish_loading, problem_result,
                                 require_commands, running, stopping, turns)
from bench.suite.translate import Case, Load
from tests.lib.resp import Client, Parsed
from tests.lib.stock import info

SERVER_CPU, GENERATOR_CPU = 0, 1
NODE_IP, GENERATOR_IP = "10.99.0.1", "10.99.0.2"
SAMPLE_REQUESTS, SAMPLE_TIMEOUT_SECONDS = 16, 10
PRELOAD_SEED, SAMPLE_SEED, FIRST_ROUND_SEED = 1, 2, 3
PRELOAD_MEMORY_SHARE = 1 / 8  # the requests and the three servers' data are in memory together


@dataclass
class Server:
    name: str
    port: int
    process: subprocess.Popen[str]
    log: Path
    client: Client = field(init=False)  # on the loopback, also for slotwire
    facts: dict[str, Any] = field(default_factory=dict)  # part of each round's result
    problem: dict[str, Any] | None = None  # replaces the result of all further rounds

    def busy_seconds(self) -> float:
        """Returns the time that the thread which serves the clients has worked, without slotwire's polling."""
        if self.name != "slotwire":
            return int(Path(f"/proc/{self.process.pid}/schedstat").read_text().split()[0]) / 1e9
        fields = info(self.client, "slotwire")
        return int(fields["lcore_busy_cycles"]) / int(fields["tsc_hz"])

    def changes(self) -> int:
        return int(info(self.client, "persistence")["rdb_changes_since_last_save"])


def print_requests(generator: str, load: Load, counts: tuple[int, int], seed: int, to: IO[bytes]) -> None:
    """Writes the requests as RESP. The counts are the connections, and the requests of each."""
    command = [generator, *load.templates, "--connections", str(counts[0]), "--requests", str(counts[1]), "--seed", str(seed), "--print"]
    process = subprocess.run(command, stdout=to, stderr=subprocess.PIPE, text=True)
    if process.returncode != 0:
        raise Unsupported(" ".join(process.stderr.splitlines()))


def sample(generator: str, load: Load) -> list[replies.Request]:
    """Returns whole cycles of the load's requests, so that no transaction stays open."""
    with tempfile.TemporaryFile() as file:
        print_requests(generator, load, (1, math.ceil(SAMPLE_REQUESTS / load.cycle_length) * load.cycle_length), SAMPLE_SEED, file)
        file.seek(0)
        return Parsed(file.read()).all()


def check(options: argparse.Namespace, case: Case) -> None:
    """Raises Unsupported if the generator rejects the translation, or if the machine is too small for the case."""
    sample(options.client, case.client)
    if case.preload:
        with open(os.devnull, "wb") as nowhere:
            print_requests(options.client, case.preload, (1, 1), PRELOAD_SEED, nowhere)
        size = case.preload.connections * case.preload.requests * case.preload.request_bytes
        if size > os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") * PRELOAD_MEMORY_SHARE:
            raise Unsupported(f"its preload of {size / 1e9:.1f} GB is too large for three servers on this machine")


class Contest:
    """The servers of one case. The exit stack ends them."""

    def __init__(self, options: argparse.Namespace, case: Case, stack: contextlib.ExitStack) -> None:
        self.options, self.case, self.stack = options, case, stack
        self.directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.preload = stack.enter_context(open(os.memfd_create("preload"), "w+b"))
        self.servers = {name: self.start(name, FIRST_PORT + i) for i, name in enumerate(report.SERVERS)}
        self.used = False  # requests of the case have followed the last load
        self.equal_count = 0  # if set, each connection sends this many requests to each server

    def start(self, name: str, port: int) -> Server:
        directory = self.directory / name
        directory.mkdir()
        command = ["taskset", "-c", str(SERVER_CPU), getattr(self.options, name), "--save", "", *self.case.directives,
                   "--bind", HOST, "--port", str(port), "--dir", str(directory)]
        if name == "slotwire":
            command += ["--nic", f"vhost:{self.directory}/vhost", "--ip", f"{NODE_IP}/24", "--lcores", f"{SERVER_CPU}-{SERVER_CPU}",
                        "--hugepages", "yes", "--protected-mode", "no", "--redis-compatibility", "7.4"]
        log = self.stack.enter_context((directory / "log").open("w"))
        return Server(name, port, self.stack.enter_context(running(command, stdout=log, stderr=log)), directory / "log")

    def healthy(self) -> list[Server]:
        """Returns the servers without a problem, or none if no ratio is possible any more."""
        servers = [server for server in self.servers.values() if not server.problem]
        return servers if len(servers) > 1 and not self.servers["slotwire"].problem else []

    def attempt(self, server: Server, action: Callable[[Server], Any]) -> Any:
        try:
            if stopping.is_set():
                raise Failure("the run was interrupted")
            return action(server)
        except PROBLEMS as cause:
            server.problem = problem_result(cause)
            return None

    def on_all(self, action: Callable[[Server], Any]) -> dict[str, Any]:
        """Runs the action concurrently on the healthy servers. Returns its results by name."""
        with ThreadPoolExecutor() as pool:
            futures = {server.name: pool.submit(self.attempt, server, action) for server in self.healthy()}
        return {name: future.result() for name, future in futures.items()}

    def connect(self, server: Server) -> None:
        await_start(server.process, server.port, server.log)
        server.client = self.stack.enter_context(contextlib.closing(Client(HOST, server.port, timeout=STEP_SECONDS)))
        require_commands(server.client, self.case.client.commands)

    def load(self, server: Server) -> None:
        """One connection sends the whole preload, so that every server executes it in the same order."""
        server.process.send_signal(signal.SIGCONT)
        affinity = os.sched_getaffinity(server.process.pid)
        if server.name != "slotwire":
            os.sched_setaffinity(server.process.pid, {SERVER_CPU, GENERATOR_CPU})
        server.client.pipeline([("FLUSHALL", "SYNC"), ("CONFIG", "RESETSTAT")])
        with contextlib.closing(Client(HOST, server.port, timeout=STEP_SECONDS)) as loader:
            loader.send("CLIENT", "REPLY", "OFF")
            with open(f"/proc/self/fd/{self.preload.fileno()}", "rb") as requests:  # with its own position
                loader.sock.sendfile(requests)
            loader.call("CLIENT", "REPLY", "ON")
        finish_loading(server.client, self.case.setup)
        server.facts["keys"] = server.client.call("DBSIZE")
        os.sched_setaffinity(server.process.pid, affinity)

    def load_all(self) -> None:
        self.on_all(self.load)
        self.used = False

    def compare_replies(self) -> None:
        """Fails slotwire unless a peer has the same replies. The peers differ in details, so one is enough."""
        requests = sample(self.options.client, self.case.client)

        def ask(server: Server) -> list[Any]:
            with contextlib.closing(Client(HOST, server.port, timeout=SAMPLE_TIMEOUT_SECONDS)) as client:
                return [client.call(*request) for request in requests]

        answers, own = self.on_all(ask), self.servers["slotwire"]
        self.used = True
        peers = [server for server in self.healthy() if server is not own]
        for peer in peers:
            if peer.facts["keys"] != own.facts["keys"]:
                peer.facts["differs"] = f"{peer.facts['keys']} keys after loading, and {own.facts['keys']} on slotwire"
            elif difference := replies.difference(requests, answers[own.name], answers[peer.name]):
                peer.facts["differs"] = difference
        if peers and all("differs" in peer.facts for peer in peers):
            own.problem = {"failed": "mismatch with " + "; ".join(f"{peer.name}: {peer.facts['differs']}" for peer in peers)}

    def prepare(self) -> None:
        if preload := self.case.preload:
            print_requests(self.options.client, preload, (preload.connections, preload.requests), PRELOAD_SEED, self.preload)
        self.on_all(self.connect)
        self.load_all()
        self.compare_replies()

    def generator_command(self, server: Server, number: int) -> list[str]:
        load = self.case.client
        command = ["taskset", "-c", str(GENERATOR_CPU), self.options.client, "--lcores", f"{GENERATOR_CPU}-{GENERATOR_CPU}",
                   "--port", str(server.port), *load.templates, "--connections", str(load.connections), "--pipeline", str(load.pipeline),
                   "--seed", str(FIRST_ROUND_SEED + number), "--seconds", str(STEP_SECONDS if self.equal_count else self.case.seconds),
                   "--await-replies", "--json", "-"]
        if count := self.equal_count or load.requests:
            command += ["--requests", str(count)]
        if "multi" not in load.commands:
            command.append("--stagger")
        if server.name == "slotwire":
            # The node maps the generator's buffers anew in each run. With small pages, the faults would dominate a short run.
            return [*command, "--huge", "--nic", f"virtio-user:{self.directory}/vhost", "--ip", f"{GENERATOR_IP}/24", "--server", NODE_IP]
        return [*command, "--nic", "kernel", "--server", HOST]

    def run(self, server: Server, number: int) -> dict[str, Any]:
        for other in self.servers.values():
            other.process.send_signal(signal.SIGCONT if other is server else signal.SIGSTOP)
        changes_before, busy_before = server.changes(), server.busy_seconds()
        process = subprocess.run(self.generator_command(server, number), capture_output=True, text=True)
        figures = json.loads(process.stdout or "{}")
        # Error replies also give the exit code 1. The report compares their shares.
        exited_normally = process.returncode == int(figures.get("errors", 0) > 0)
        if not exited_normally or not figures.get("replies") or figures["unanswered"] or figures["lost_connections"]:
            raise Failure("the generator has failed: " + " ".join(process.stderr.splitlines()[-2:]))
        count, seconds = figures["replies"], figures["seconds"]
        return {"ns": seconds * 1e9 / count, "requests": count, "errors": figures["errors"] / count, "misses": figures["misses"] / count,
                "bytes": figures["received_bytes"] / count, "server_busy": min(1, (server.busy_seconds() - busy_before) / seconds),
                "generator_busy": figures["generator"]["utilisation"], "equal_count": bool(self.equal_count),
                "writes": server.changes() > changes_before, **server.facts}

    def run_all(self, number: int) -> report.Round:
        # A case with a request count consumes its data, and a case without data measures its creation.
        starts_afresh = self.case.client.requests > 0 or not (self.case.preload or self.case.setup)
        if self.used and starts_afresh:
            self.load_all()
        self.used = True
        results = {}
        for name in turns(number + 1):  # slotwire is last at first, because DPDK accepts no vhost peer in its first second
            if self.servers[name] in self.healthy():
                results[name] = self.attempt(self.servers[name], lambda server: self.run(server, number))
        return {name: server.problem or results.get(name) or {} for name, server in self.servers.items()}

    def round(self, number: int) -> report.Round:
        """Starts the case again with the same number of requests for all servers, if equal times are not comparable."""
        results = self.run_all(number)
        if self.equal_count or not self.healthy() or not report.needs_equal_counts(results):
            return results
        self.equal_count = math.ceil(max(results[name].get("requests", 0) for name in report.PEERS) / self.case.client.connections)
        self.load_all()
        return self.run_all(number)


def measure_rounds(options: argparse.Namespace, case: Case, numbers: range, cpu: int) -> list[report.Round]:
    """A server's result has the fields of measure.measure() with "ns" as elapsed time, and those that report.py reads."""
    with contextlib.ExitStack() as stack:
        contest = Contest(options, case, stack)
        contest.prepare()
        rounds = [contest.round(number) for number in numbers]
    return rounds
