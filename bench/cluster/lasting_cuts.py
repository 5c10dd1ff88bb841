#!/usr/bin/env python3
"""Outages of slotwire, Valkey and Redis clusters while links stay cut.

Each sequence of faults in tests/lib/lasting_cuts.py strikes a new cluster of each server concurrently. From its last event,
a client of each shard writes for WINDOW seconds. An outage is the longest time without an acknowledged write, in the
struck shard or in either of the others; ">" marks one that has not ended. "failovers" counts those of the whole sequence,
and "stale" the nodes that have a wrong role for another node at the end.

TIMEOUT_MS is the node timeout, and ONLY a pattern that selects sequences."""
import concurrent.futures
import contextlib
import itertools
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

from bench.suite.measure import NODE_ARGUMENTS
from tests.lib.cluster import Failed, Node, within
from tests.lib.lasting_cuts import KEYS, SEQUENCES, Cluster, is_primary
from tests.lib.partition import BUS, nft
from tests.lib.resp import Client, Closed, Error
from tests.lib.stock import open_bus_options

TIMEOUT_MS, WINDOW_S = int(os.environ["TIMEOUT_MS"]), float(os.environ["WINDOW"])
LONG_TIMEOUT_MS = 15000  # the default, for the sequence that depends on a handover
PATIENCE_S = 20
WARM_UP_S = 2.5  # a primary that has just started neither serves nor votes
CLIENT_TIMEOUT_S = 0.1
WRITE_PAUSE_S = 0.02
RETRY_S = 0.5  # enough to try every node of a shard


class Server(Node):
    def __init__(self, program: list[str], host: str, stack: contextlib.ExitStack) -> None:
        super().__init__(host)
        directory = stack.enter_context(tempfile.TemporaryDirectory())
        self.log = Path(directory, "log")
        self.command = [*program, "--bind", host, "--bind-source-addr", host, "--dir", directory, "--logfile", str(self.log),
                        "--save", "", "--protected-mode", "no", "--repl-diskless-sync-delay", "0", "--cluster-enabled", "yes",
                        "--cluster-node-timeout", str(TIMEOUT_MS), "--cluster-migration-barrier", "9",
                        *open_bus_options(program[0])]
        stack.callback(self.kill)
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen(self.command, stdout=subprocess.DEVNULL)
        within(PATIENCE_S, f"{self} answers", self.answers)

    def pid(self) -> int:
        return self.process.pid

    def kill(self) -> None:
        self.forget()
        self.process.kill()
        self.process.wait()

    def pause(self) -> None:
        self.process.send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        self.process.send_signal(signal.SIGCONT)


class Outage(NamedTuple):
    seconds: float
    continues: bool  # beyond the window

    def __str__(self) -> str:
        return f"{'>' * self.continues}{self.seconds:.1f}"


class Result(NamedTuple):
    struck: Outage
    others: Outage
    failovers: int
    stale: int


@contextlib.contextmanager
def dropping(one: Server, other: Server, only_bus: bool) -> Iterator[None]:
    table = "cut_" + f"{one.host}_{other.host}".replace(".", "_")
    rules = "".join(f"ip saddr {sender.host} ip daddr {receiver.host} {match} drop\n"
                    for sender, receiver in ((one, other), (other, one)) for match in (BUS if only_bus else [""]))
    nft(f"table ip {table} {{\nchain cut {{\ntype filter hook input priority 0\n{rules}}}\n}}\n")
    yield
    nft(f"delete table ip {table}\n")


def outage(shard: list[Server], key: bytes, began: float) -> Outage:
    """Writes until the window ends, and tries the shard's next node after any failure."""
    nodes = itertools.cycle([Node(server.host) for server in shard])
    node, times = next(nodes), [began]
    while time.monotonic() < began + WINDOW_S:
        with contextlib.suppress(OSError, Closed):
            node.client = node.client or Client(node.host, timeout=CLIENT_TIMEOUT_S)
            if not isinstance(node.call("INCR", key), Error):
                times.append(time.monotonic())
                time.sleep(WRITE_PAUSE_S)
                continue
        node = next(nodes)
        time.sleep(WRITE_PAUSE_S / len(shard))
    last_s = began + WINDOW_S - times[-1]
    return max([Outage(last_s, last_s > RETRY_S), *(Outage(b - a, False) for a, b in itertools.pairwise(times))])


def misinformed(cluster: Any) -> int:
    """Counts the running nodes that have a wrong role for another running node."""
    running = [node for node in cluster.nodes if node not in cluster.down]
    roles = {node: "master" if is_primary(node) else "slave" for node in running}
    return sum(any(role not in cluster.flags(observer, node) for node, role in roles.items()) for observer in running)


def strike(sequence: Callable[[Any], Server], cluster: Any) -> Result:
    successor, began = sequence(cluster), time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(len(KEYS)) as clients:
        outages = list(clients.map(outage, cluster.shards, KEYS, itertools.repeat(began)))
    struck = outages.pop(next(i for i, shard in enumerate(cluster.shards) if successor in shard))
    failovers = sum(server.log.read_text(errors="replace").count("election won") for server in cluster.nodes)
    return Result(struck, max(outages), failovers, misinformed(cluster))


def measure(sequence: Callable[[Any], Server], network: str, name: str, program: str) -> Result | None:
    """Returns None if the cluster does not get as far as the last event."""
    result = None
    with contextlib.ExitStack() as stack:
        command = [program, *(NODE_ARGUMENTS if name == "slotwire" else ())]
        cluster = Cluster([Server(command, f"{network}.{i}", stack) for i in range(1, 7)], dropping, PATIENCE_S, LONG_TIMEOUT_MS)
        cluster.has_shutdown_failover = not name.startswith("redis")
        cluster.form()
        time.sleep(WARM_UP_S)
        try:
            result = strike(sequence, cluster)
        except Failed as error:
            print(f"{name}, {sequence.__name__}: {error}", file=sys.stderr)
    return result


def main() -> None:
    programs = dict(word.split("=", 1) for word in sys.argv[1:])
    columns = "{!s:>11}{!s:>7}{:>10}{:>6}".format
    figures = []
    print(f"{'':22}" + "".join(f"{name:>34}" for name in programs))
    print(f"{'outage in seconds':22}" + columns(*Result._fields) * len(programs))
    for number, sequence in enumerate(SEQUENCES, 1):
        if not re.search(os.environ["ONLY"], sequence.__name__):
            continue
        networks = [f"127.{number}.{i}" for i in range(len(programs))]
        with concurrent.futures.ThreadPoolExecutor(len(programs)) as pool:
            results = list(pool.map(measure, itertools.repeat(sequence), networks, programs, programs.values()))
        print(f"{sequence.__name__:22}" + "".join(columns(*result or "----") for result in results), flush=True)
        figures += [f"lasting-cuts {sequence.__name__}_{name} {max(result.struck, result.others).seconds:.1f} s"
                    for name, result in zip(programs, results) if result]
    print("", *figures, sep="\n")


main()
