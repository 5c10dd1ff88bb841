#!/usr/bin/env python3
"""Strikes a slotwire site and Redis with Sentinel with the same faults, while a client of each adds numbers to a set.

A run takes about a minute for each of COUNT rounds. TIMEOUT_MS is the node timeout, and that of the Sentinels.

The outage is the longest time without a write that was acknowledged and kept. A write is lost if it was acknowledged and
the final primary lacks it. The clients reach every machine that runs. The Redis client follows +switch-master
immediately, and Sentinel's failover-timeout is three timeouts instead of three minutes; both favour Redis."""
import contextlib
import os
import random
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from typing import NamedTuple

from bench.lib.lab_site import KEY, Cluster
from tests.lib.cluster import Node, end_with, within
from tests.lib.kernel_node import Host
from tests.lib.partition import dropping
from tests.lib.resp import Client, Closed

PRIMARY, REPLICA, THIRD = range(3)
REDIS_HOSTS = (11, 12, 13)
SENTINEL_PORT = 26379
CLIENT_TIMEOUT_S = 0.1
WRITE_PAUSE_S = 0.005
HOLD_TIMEOUTS = 3  # a fault lasts at least this long, and until both systems serve again


class Fault(NamedTuple):
    name: str
    machine: int
    cut_from: tuple[int, ...] = ()  # the machines that it can no longer reach
    signal: int = 0  # for its processes


FAULTS = (Fault("primary_lost", PRIMARY, (REPLICA, THIRD), signal.SIGKILL),
          Fault("primary_killed", PRIMARY, (), signal.SIGKILL),
          Fault("primary_paused", PRIMARY, (), signal.SIGSTOP),
          Fault("primary_cut_off", PRIMARY, (REPLICA, THIRD)),
          Fault("replica_lost", REPLICA, (PRIMARY, THIRD), signal.SIGKILL),
          Fault("third_lost", THIRD, (PRIMARY, REPLICA), signal.SIGKILL),
          Fault("link_to_replica", PRIMARY, (REPLICA,)),
          Fault("link_to_third", PRIMARY, (THIRD,)))


class Writer(threading.Thread):
    """Adds numbers to a set. A cluster client tries the other server after a failure; Sentinel directs the other kind."""

    def __init__(self, servers: list[str], alternates: bool) -> None:
        super().__init__(daemon=True)
        self.servers, self.alternates, self.target = servers, alternates, PRIMARY
        self.acknowledged: list[tuple[float, int, int]] = []  # time, number, server
        self.stopping = threading.Event()

    def run(self) -> None:
        nodes, number = [Node(host) for host in self.servers], 0
        while not self.stopping.wait(WRITE_PAUSE_S):
            number, target = number + 1, self.target
            node = nodes[target]
            with contextlib.suppress(OSError, Closed):
                node.client = node.client or Client(node.host, timeout=CLIENT_TIMEOUT_S)
                if node.call("SADD", KEY, number) == 1:
                    self.acknowledged.append((time.monotonic(), number, target))
                    continue
            if self.alternates:
                self.target = 1 - target
        for node in nodes:
            node.forget()

    def is_served(self, since: float, fault: Fault) -> bool:
        """Returns true if a server that the fault has left with a majority has acknowledged a write since then."""
        failed = fault.machine if fault.signal or len(fault.cut_from) == 2 else None
        return any(at > since and server != failed for at, _, server in self.acknowledged[-1:])

    def result(self, primary: Node) -> tuple[float, int]:
        """Returns the outage in milliseconds, and the number of lost writes."""
        primary.forget()  # Sentinel disconnects the clients of a server that it promotes
        stored = set(map(int, primary.call("SMEMBERS", KEY)))
        kept = [at for at, number, _ in self.acknowledged if number in stored]
        return 1000 * max(b - a for a, b in zip([self.acknowledged[0][0], *kept], kept)), len(self.acknowledged) - len(kept)


class Sentinels(contextlib.ExitStack):
    """A new primary, replica and three Sentinels for each fault, so that no earlier failover delays the next."""

    def __init__(self, hosts: list[Host], timeout_ms: int) -> None:
        super().__init__()
        self.hosts, self.timeout_ms = hosts, timeout_ms
        self.directory = self.enter_context(tempfile.TemporaryDirectory())
        self.pids: list[list[int]] = [[], [], []]
        self.servers = [Node(host.ip) for host in hosts[:THIRD]]
        self.writer = Writer([server.host for server in self.servers], False)

    def launch(self, machine: int, lines: list[str], *options: str) -> None:
        directory = tempfile.mkdtemp(dir=self.directory)
        path = os.path.join(directory, "conf")
        with open(path, "w", encoding="ascii") as file:
            print(f"bind {self.hosts[machine].ip}", "protected-mode no", f"dir {directory}", "logfile log", *lines,
                  sep="\n", file=file)
        with self.hosts[machine].inside():
            process = self.enter_context(subprocess.Popen(["redis-server", path, *options]))
        self.callback(process.kill)
        self.pids[machine].append(process.pid)

    def start(self) -> None:
        primary, replica = self.servers
        self.launch(PRIMARY, ['save ""', "repl-diskless-sync-delay 0"])
        within(10, "Redis answers", primary.answers)
        self.launch(REPLICA, ['save ""', f"replicaof {primary.host} 6379"])
        within(10, "Redis replicates", lambda: replica.call("ROLE")[3] == b"connected")
        # The stream starts only with the replica's first acknowledgement, up to a second later.
        primary.call("SET", "streamed", 1)
        within(10, "the stream has started", lambda: replica.call("GET", "streamed") == b"1")
        for machine, host in enumerate(self.hosts):
            peers = [f"sentinel known-sentinel site {peer.ip} {SENTINEL_PORT} {str(place) * 40}"
                     for place, peer in enumerate(self.hosts) if peer is not host]
            self.launch(machine, [f"port {SENTINEL_PORT}", f"sentinel myid {str(machine) * 40}",
                                  f"sentinel monitor site {primary.host} 6379 2",
                                  f"sentinel down-after-milliseconds site {self.timeout_ms}",
                                  f"sentinel failover-timeout site {3 * self.timeout_ms}",
                                  f"sentinel known-replica site {replica.host} 6379", *peers], "--sentinel")
        for host in self.hosts:
            sentinel = Node(host.ip, SENTINEL_PORT)
            within(10, "the Sentinel is connected", lambda: self.is_connected(sentinel))
            sentinel.call("SUBSCRIBE", "+switch-master")
            threading.Thread(target=self.follow, args=(sentinel.client,), daemon=True).start()

    @staticmethod
    def is_connected(sentinel: Node) -> bool:
        peers = sentinel.call("SENTINEL", "REPLICAS", "site") + sentinel.call("SENTINEL", "SENTINELS", "site")
        return [peer[peer.index(b"flags") + 1] for peer in peers] == [b"slave", b"sentinel", b"sentinel"]

    def follow(self, subscriber: Client) -> None:
        subscriber.sock.settimeout(None)
        with contextlib.closing(subscriber), contextlib.suppress(OSError, Closed):
            while True:
                self.writer.target = self.writer.servers.index(subscriber.read()[2].split()[3].decode())


def measure(fault: Fault, site: Cluster, redis: Sentinels) -> list[tuple[float, int]]:
    """Returns the results of slotwire and of Redis."""
    nodes = [site.primary, site.replica, *site.others]
    victim = nodes[fault.machine]
    site.primary.call("DEL", KEY)
    writers = [Writer([node.host for node in nodes[:THIRD]], True), redis.writer]
    pids = [victim.pid(), *redis.pids[fault.machine]]
    near = [victim.number, REDIS_HOSTS[fault.machine]]
    far = [number for machine in fault.cut_from for number in (nodes[machine].number, REDIS_HOSTS[machine])]
    for writer in writers:
        writer.start()
    time.sleep(0.3 + random.uniform(0, redis.timeout_ms / 1000))  # at any phase of the pings
    for pid in pids if fault.signal and far else ():
        os.kill(pid, signal.SIGSTOP)  # a lost machine acknowledges nothing while the filter is being installed
    with dropping("fault", [(near, far), (far, near)]) if far else contextlib.nullcontext():
        for pid in pids if fault.signal else ():
            os.kill(pid, fault.signal)
        time.sleep(HOLD_TIMEOUTS * redis.timeout_ms / 1000)
        since = time.monotonic()
        for writer in writers:
            within(60 * redis.timeout_ms / 1000, f"{writer.servers} serve", lambda: writer.is_served(since, fault))
            writer.stopping.set()
            writer.join()
        if fault.signal == signal.SIGKILL:
            victim.kill()  # waits for the end of the process
    if fault.signal == signal.SIGKILL:
        victim.start()
    elif fault.signal:
        victim.resume()
    site.settle()
    return [writers[0].result(site.primary), writers[1].result(redis.servers[writers[1].target])]


def report(results: dict[str, list[list[tuple[float, int]]]]) -> None:
    figures = []
    print(f"\n{'median outage, all lost writes':32}{'slotwire ms':>12}{'lost':>6}{'Sentinel ms':>14}{'lost':>6}")
    for name, rounds in results.items():
        cells = []
        for system, runs in zip(("node", "sentinel"), zip(*rounds)):
            outage, lost = statistics.median(run[0] for run in runs), sum(run[1] for run in runs)
            cells.append(f"{outage:12.0f}{lost:6}")
            figures += [f"{system}_{name}_outage {outage:.0f} ms", f"{system}_{name}_lost {lost} writes"]
        print(f"{name:32}{'  '.join(cells)}")
    print("", *("two-servers " + figure for figure in figures), sep="\n")


def main() -> None:
    rounds, timeout_ms = map(int, sys.argv[1:])
    site, hosts = Cluster(1, 2, 3), [Host(number) for number in REDIS_HOSTS]
    results: dict[str, list[list[tuple[float, int]]]] = {fault.name: [] for fault in FAULTS}
    for fault in FAULTS * rounds:
        with Sentinels(hosts, timeout_ms) as redis:
            redis.start()
            results[fault.name].append(measure(fault, site, redis))
        print(fault.name, *(f"{outage:.0f} {lost}" for outage, lost in results[fault.name][-1]), flush=True)
    report(results)


if __name__ == "__main__":
    end_with(main)
