"""A cluster of real servers in a network namespace of its own, so that the loopback's counters show its traffic.

Commands use Unix sockets, and therefore do not count."""
import contextlib
import ctypes
import os
import secrets
import subprocess
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

from bench.suite.measure import NODE_ARGUMENTS
from tests.lib.cluster import SLOTS, Node, ok, within
from tests.lib.stock import open_bus_options

HOST, FIRST_PORT = "127.0.0.1", 7000
CLONE_NEWNET = 0x40000000
PATIENCE_S = 180
OWN, WITH_SECRET = "slotwire", "slotwire-secret"
SECRET_GROUP = 10


class Kind(NamedTuple):
    server: str
    program: str
    size: int


class Counters(NamedTuple):
    bytes: float
    packets: float
    cpu_ns: float
    time_s: float


def namespace_enter_new() -> None:
    """Moves this thread to a new network namespace. The previous one lasts as long as its servers."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise OSError(f"cannot create a network namespace: {os.strerror(ctypes.get_errno())}")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


class Server(Node):
    def __init__(self, program: list[str], port: int, stack: contextlib.ExitStack) -> None:
        directory = stack.enter_context(tempfile.TemporaryDirectory())
        super().__init__(f"{directory}/socket", port)
        self.process = subprocess.Popen([*program, "--port", str(port), "--dir", directory, "--unixsocket", self.host],
                                        stdout=subprocess.DEVNULL)
        stack.callback(self.kill)

    def kill(self) -> None:
        self.forget()
        self.process.kill()
        self.process.wait()

    def cpu_ns(self) -> int:
        return sum(int(path.read_text().split()[0]) for path in Path(f"/proc/{self.process.pid}/task").glob("*/schedstat"))

    def flags(self) -> list[set[str]]:
        """Returns the flags of each node that this server knows."""
        return [set(line.split()[2].split(",")) for line in self.call("CLUSTER", "NODES").decode().splitlines()]

    def link_count(self) -> int:
        """Returns the number of other nodes to which this server has opened a bus link."""
        return self.call("CLUSTER", "NODES").count(b" connected") - 1

    def replicates(self) -> bool:
        return b"master_link_status:up" in self.call("INFO", "replication")


class Cluster:
    """Starts nodes that do not know each other yet. The first half of them own the slots."""

    def __init__(self, kind: Kind, timeout_ms: int, stack: contextlib.ExitStack) -> None:
        self.kind = kind
        program = [kind.program, *(NODE_ARGUMENTS if kind.server in (OWN, WITH_SECRET) else ()), "--bind", HOST, "--save", "",
                   "--repl-diskless-sync-delay", "0", "--cluster-enabled", "yes", "--cluster-node-timeout", str(timeout_ms),
                   *open_bus_options(kind.program)]
        if kind.server == WITH_SECRET:
            secret = stack.enter_context(tempfile.NamedTemporaryFile("w"))
            print(secrets.token_hex(32), file=secret, flush=True)
            program += ["--cluster-secret-file", secret.name]
        namespace_enter_new()
        self.nodes = [Server(program, FIRST_PORT + i, stack) for i in range(kind.size)]
        shards = kind.size // 2
        self.primaries, self.replicas = self.nodes[:shards], self.nodes[shards:]
        for node in self.nodes:
            within(PATIENCE_S, f"a node of {self} answers", node.answers)
        for i, node in enumerate(self.primaries):
            ok(node, "CLUSTER", "SET-CONFIG-EPOCH", i + 1)
            ok(node, "CLUSTER", "ADDSLOTSRANGE", SLOTS * i // shards, SLOTS * (i + 1) // shards - 1)

    def __str__(self) -> str:
        return f"{self.kind.server} with {self.kind.size} nodes"

    def meet(self) -> None:
        """With a secret, the nodes join in groups. Two CPUs cannot complete the 9,900 handshakes of 100 nodes in time."""
        for count, node in enumerate(self.nodes[1:], start=2):
            ok(node, "CLUSTER", "MEET", HOST, FIRST_PORT)
            if self.kind.server == WITH_SECRET and count % SECRET_GROUP == 0:
                for member in self.nodes[:count]:
                    within(PATIENCE_S, f"{count} nodes of {self} have their links", lambda: member.link_count() >= count - 1)

    def _knows_all(self, node: Server, replicas: int) -> bool:
        known = node.flags()
        is_unsettled = any(flags & {"handshake", "fail?", "fail"} for flags in known)
        return len(known) == len(self.nodes) and not is_unsettled and sum("slave" in flags for flags in known) == replicas

    def wait_known(self, replicas: int) -> None:
        """Waits until each node knows all the others, suspects none, and counts that many replicas."""
        for node in self.nodes:
            within(PATIENCE_S, f"the nodes of {self} know each other", lambda: self._knows_all(node, replicas))

    def replicate(self) -> None:
        for primary, replica in zip(self.primaries, self.replicas):
            ok(replica, "CLUSTER", "REPLICATE", primary.id())

    def wait_healthy(self) -> None:
        self.wait_known(len(self.replicas))
        for replica in self.replicas:
            within(PATIENCE_S, f"a replica of {self} has its data", replica.replicates)

    def is_healthy(self) -> bool:
        return all(self._knows_all(node, len(self.replicas)) for node in self.nodes) and all(map(Server.replicates, self.replicas))

    def move(self, slot: int) -> None:
        """Migrates an empty slot from the first primary to the second."""
        source, target = self.primaries[:2]
        ok(target, "CLUSTER", "SETSLOT", slot, "IMPORTING", source.id())
        ok(source, "CLUSTER", "SETSLOT", slot, "MIGRATING", target.id())
        for node in target, source:
            ok(node, "CLUSTER", "SETSLOT", slot, "NODE", target.id())

    def counters(self) -> Counters:
        devices = Path(f"/proc/{self.nodes[0].process.pid}/net/dev").read_text()
        received_bytes, packets = map(int, devices.partition(" lo:")[2].split()[:2])
        return Counters(received_bytes, packets, sum(node.cpu_ns() for node in self.nodes), time.monotonic())
