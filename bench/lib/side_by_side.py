"""Starts slotwire and its peers on loopback, and gives them the same pipelined requests in alternating rounds."""
import argparse
import contextlib
import re
import selectors
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path

from bench.suite.measure import FIRST_PORT, HOST, NODE_ARGUMENTS, START_SECONDS, STEP_SECONDS, running, user_ns
from tests.lib.resp import Client, encode
from tests.lib.stock import ask, info, open_bus_options

Command = Sequence[object]
END = b"the end of the batch"
WINDOW = 1000  # requests in flight on one connection
RELEASE_SECONDS = 1.5  # for deferred freeing


def options_parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser()
    parser.add_argument("--only", type=lambda pattern: re.compile(pattern), required=True)
    parser.add_argument("--rounds", type=int, required=True)
    parser.add_argument("--user-time", required=True)
    parser.add_argument("servers", nargs="+", metavar="NAME=PROGRAM")
    return parser.parse_args()


def batches(commands: Iterable[Command]) -> list[bytes]:
    requests = [encode(command) for command in commands]
    return [b"".join([*requests[i:i + WINDOW], encode(("ECHO", END))]) for i in range(0, len(requests), WINDOW)]


class Server:
    def __init__(self, name: str, port: int, pid: int, stack: contextlib.ExitStack) -> None:
        self.name, self.port, self.pid, self.stack = name, port, pid, stack
        self.listeners = stack.enter_context(selectors.DefaultSelector())  # connections whose input is discarded
        self.senders = [self.connect()]

    def connect(self, *commands: Command) -> Client:
        client = self.stack.enter_context(contextlib.closing(Client(HOST, self.port, timeout=STEP_SECONDS)))
        client.pipeline(commands)
        return client

    def run(self, requests: list[bytes]) -> None:
        """Sends the batches on each connection in `senders`. Exits after an error reply."""
        for batch in requests:
            for client in self.senders:
                client.send_raw(batch)
            for client in self.senders:
                tail = b""
                while not tail.endswith(END + b"\r\n"):
                    tail = tail[-len(END) - 2:] + (client.sock.recv(1 << 16) or sys.exit(f"{self.name} has closed a connection"))
            while ready := self.listeners.select(0):
                for key, _ in ready:
                    if not key.data.sock.recv(1 << 16):
                        sys.exit(f"{self.name} has closed a connection")
        if errors := info(self.senders[0], "errorstats"):
            sys.exit(f"{self.name} has replied with errors: {errors}")

    def status_bytes(self, field: str) -> int:
        return int(re.findall(field + r":\s*(\d+)", Path(f"/proc/{self.pid}/status").read_text())[0]) * 1024


@contextlib.contextmanager
def serving(options: argparse.Namespace, *directives: str) -> Iterator[list[Server]]:
    with contextlib.ExitStack() as stack:
        servers = []
        for port, (name, _, program) in enumerate((word.partition("=") for word in options.servers), FIRST_PORT):
            command = [program, *(NODE_ARGUMENTS if name == "slotwire" else ()), "--save", "", *directives, "--bind", HOST,
                       "--port", str(port), "--dir", stack.enter_context(tempfile.TemporaryDirectory()), *open_bus_options(program)]
            process = stack.enter_context(running(command, stdout=subprocess.DEVNULL))
            deadline = time.monotonic() + START_SECONDS
            while ask((HOST, port), "CONFIG", "RESETSTAT") != b"OK" or ask((HOST, port), "PING") != b"PONG":
                if process.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"{program} does not start")
                time.sleep(0.02)
            servers.append(Server(name, port, process.pid, stack))
        yield servers


def run_all(servers: list[Server], commands: Iterable[Command]) -> None:
    requests = batches(commands)
    for server in servers:
        server.run(requests)


def memory(servers: list[Server]) -> list[tuple[int, int]]:
    """Returns the resident and the allocated bytes of each server, after its allocator has released its unused pages."""
    time.sleep(RELEASE_SECONDS)
    run_all(servers, [("MEMORY", "PURGE")])
    return [(server.status_bytes("VmRSS"), int(info(server.senders[0], "memory")["used_memory"])) for server in servers]


def user_times(options: argparse.Namespace, servers: list[Server], requests: Callable[[Server], list[bytes]], count: int) -> list[float]:
    """Runs one round. Returns each server's user time in ns, divided by count."""
    times = []
    for server in servers:
        prepared = requests(server)
        with running([options.user_time, str(server.pid)], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as sampler:
            before = user_ns(sampler)
            server.run(prepared)
            times.append((user_ns(sampler) - before) / count)
    return times


def report(label: str, unit: str, servers: list[Server], rounds: list[list[float]]) -> None:
    """Prints the medians. The ratio is the least cost among the other servers, divided by that of the first."""
    for server, values in zip(servers, zip(*rounds)):
        print(f"{label}_{server.name} {statistics.median(values):.1f} {unit}")
    if len(servers) > 1 and all(own > 0 for own, *_ in rounds):
        print(f"{label}_ratio {statistics.median(min(others) / own for own, *others in rounds):.2f} x")
