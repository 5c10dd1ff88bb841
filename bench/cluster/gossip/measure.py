#!/usr/bin/env python3
"""Traffic and CPU time of the cluster bus for each node, and the time to form a cluster, next to Valkey.

Each cluster has one of the SIZES, half of its nodes are replicas, and the node timeout is 15 s. CASES selects from:

  join       the time until all new nodes know each other; the median of ROUNDS clusters
  idle       bytes, packets and CPU time during WINDOW seconds
  secret     the same for slotwire with a cluster secret
  migrating  bytes while SLOTS_PER_SECOND empty slots migrate, during WINDOW seconds
  replica    bytes during three node timeouts after SIGSTOP of a replica
  primary    the same for STOPPED primaries, and the time until the last of their replicas is promoted
  short      idle bytes with a node timeout of 1 s
  loaded     elections during WINDOW seconds of load and stalls, with a node timeout of 1 s; not a default

Ratios compare slotwire with the first other one of the SERVERS. A run with join, idle and several sizes draws PLOT, which
includes the results of scripts/bench cluster-sim if the file SIMULATED exists.
A run takes about ten minutes, and one with SIZES=6 CASES=idle less than one."""
import contextlib
import os
import random
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from bench.cluster.gossip import report
from bench.cluster.gossip.cluster import OWN, WITH_SECRET, Cluster, Kind, Server
from bench.suite.measure import running
from tests.lib.cluster import SLOTS, Failed, end_with, slot_tags

ALL_CASES = "join", "idle", "secret", "migrating", "replica", "primary", "short", "loaded"
CASES, SIZES = os.environ["CASES"].split(), sorted(map(int, os.environ["SIZES"].split()), reverse=True)
WINDOW_S, SLOTS_PER_S, ROUNDS = float(os.environ["WINDOW"]), float(os.environ["SLOTS_PER_SECOND"]), int(os.environ["ROUNDS"])
STOPPED = int(os.environ["STOPPED"])
TIMEOUT_MS, SHORT_TIMEOUT_MS = 15000, 1000
SETTLE_S = 20  # after a change, until the traffic is steady
FAILING_S = 3 * TIMEOUT_MS / 1000
SHORT_SETTLE_S, SHORT_WINDOW_S = 5, 10
POLL_S = 0.02
STALL_S = 0.2, 0.8  # shorter than the node timeout, so no stall justifies a failover
STALL_GAP_S = 0.2
LOAD = "-c", "10", "-P", "64", "-r", "10000", "-l", "-q"
NODES_MIN = 6  # the other primaries must be a majority
# Limits for concurrent clusters, so that two CPUs are not saturated.
CONCURRENT_NODES, SHORT_CONCURRENT_NODES = 300, 100

figures: report.Figures = {}


def batches(kinds: list[Kind], nodes_max: int) -> Iterator[list[Kind]]:
    """Groups consecutive clusters. A cluster that exceeds the limit is a group by itself."""
    batch: list[Kind] = []
    for kind in kinds:
        if batch and sum(other.size for other in batch) + kind.size > nodes_max:
            yield batch
            batch = []
        batch.append(kind)
    if batch:
        yield batch


@contextlib.contextmanager
def formed(kinds: list[Kind], timeout_ms: int) -> Iterator[list[Cluster]]:
    with contextlib.ExitStack() as stack:
        clusters = [Cluster(kind, timeout_ms, stack) for kind in kinds]
        for cluster in clusters:
            cluster.meet()
        for cluster in clusters:
            cluster.wait_known(replicas=0)
            cluster.replicate()
        for cluster in clusters:
            cluster.wait_healthy()
        yield clusters


@contextlib.contextmanager
def counting(case: str, clusters: list[Cluster]) -> Iterator[None]:
    """Records the rates for each node while the body runs."""
    print(f"{case}: {', '.join(map(str, clusters))}", file=sys.stderr)
    starts = [cluster.counters() for cluster in clusters]
    yield
    for cluster, start in zip(clusters, starts):
        sent, packets, cpu_ns, elapsed_s = (after - before for before, after in zip(start, cluster.counters()))
        server, _, size = cluster.kind
        for quantity, amount in ("bytes", sent), ("packets", packets), ("cpu", cpu_ns / 1e9 * 100):
            figures[f"{case}_{quantity}", size, server] = amount / elapsed_s / size


def join_s(kind: Kind) -> float:
    with contextlib.ExitStack() as stack:
        cluster = Cluster(kind, TIMEOUT_MS, stack)
        began = time.monotonic()
        cluster.meet()
        cluster.wait_known(replicas=0)
        seconds = time.monotonic() - began
    return seconds


def join(kind: Kind) -> None:
    times = [join_s(kind) for _ in range(ROUNDS)]
    print(f"join: {kind.server} with {kind.size} nodes:", *(f"{seconds:.2f} s" for seconds in times), file=sys.stderr)
    figures["join", kind.size, kind.server] = statistics.median(times)


def idle(case: str, clusters: list[Cluster], settle_s: float, window_s: float) -> None:
    time.sleep(settle_s)
    with counting(case, clusters):
        time.sleep(window_s)
    for cluster in clusters:
        if not cluster.is_healthy():
            raise Failed(f"{cluster} suspects a node or has failed over, so it was not idle; is the machine overloaded?")


def migrating(clusters: list[Cluster]) -> None:
    """The clusters move each slot together, so their rates are equal even if one of them is slow."""
    with counting("migrating", clusters):
        began = time.monotonic()
        for slot in range(round(WINDOW_S * SLOTS_PER_S)):
            for cluster in clusters:
                cluster.move(slot)
            time.sleep(max(0, began + (slot + 1) / SLOTS_PER_S - time.monotonic()))


@contextlib.contextmanager
def stopped(case: str, clusters: list[Cluster], victims: Callable[[Cluster], list[Server]]) -> Iterator[float]:
    """Stops nodes of each cluster for FAILING_S, during which the body runs. Yields the time of the stop."""
    with counting(case, clusters):
        began = time.monotonic()
        for cluster in clusters:
            for node in victims(cluster):
                node.process.send_signal(signal.SIGSTOP)
        yield began
        time.sleep(max(0, began + FAILING_S - time.monotonic()))
    for cluster in clusters:
        if sum("fail" in flags for flags in cluster.nodes[0].flags()) != len(victims(cluster)):
            raise Failed(f"{cluster} has not marked exactly the stopped nodes as failed")
        for node in victims(cluster):
            node.process.send_signal(signal.SIGCONT)


def replica_failing(clusters: list[Cluster]) -> None:
    with stopped("replica", clusters, lambda cluster: cluster.replicas[-1:]):
        pass


def primary_failing(clusters: list[Cluster]) -> None:
    waiting = list(clusters)
    with stopped("primary", clusters, lambda cluster: cluster.primaries[-STOPPED:]) as began:
        while waiting:
            time.sleep(POLL_S)
            elapsed_s = time.monotonic() - began
            if elapsed_s > FAILING_S:
                raise Failed(f"{waiting[0]} has not replaced its stopped primaries")
            for cluster in list(waiting):
                if all(node.call("ROLE")[0] == b"master" for node in cluster.replicas[-STOPPED:]):
                    figures["failover", cluster.kind.size, cluster.kind.server] = elapsed_s
                    waiting.remove(cluster)


def disturbed(kinds: list[Kind]) -> None:
    # The primary fails last, because that changes the roles.
    steps = {"migrating": migrating, "replica": replica_failing, "primary": primary_failing}
    chosen = [step for case, step in steps.items() if case in CASES]
    if not chosen:
        return
    with formed(kinds, TIMEOUT_MS) as clusters:
        for step in chosen:
            for cluster in clusters:
                cluster.wait_healthy()
            time.sleep(SETTLE_S)
            step(clusters)


def loaded(cluster: Cluster) -> None:
    """Counts the elections while clients saturate every primary and random nodes stall, one at a time."""
    def epoch() -> int:
        return max(int(node.info()["cluster_current_epoch"]) for node in cluster.nodes)

    def client_start(shard: int) -> subprocess.Popen[str]:
        key = f"{{{tags[SLOTS * shard // len(cluster.primaries)].decode()}}}__rand_int__"
        command = ["redis-benchmark", "-s", cluster.primaries[shard].host, *LOAD, "SET", key, "value"]
        return stack.enter_context(running(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))

    time.sleep(SHORT_SETTLE_S)
    tags, rng, first_epoch, errors = slot_tags(), random.Random(1), epoch(), 0
    with contextlib.ExitStack() as stack:
        clients = [client_start(shard) for shard in range(len(cluster.primaries))]
        end = time.monotonic() + WINDOW_S
        while time.monotonic() < end:
            process = rng.choice(cluster.nodes).process
            process.send_signal(signal.SIGSTOP)
            time.sleep(rng.uniform(*STALL_S))
            process.send_signal(signal.SIGCONT)
            time.sleep(STALL_GAP_S)
            for shard, client in enumerate(clients):
                if client.poll() is not None:  # after an error reply, such as CLUSTERDOWN
                    clients[shard] = client_start(shard)
                    errors += 1
    figures["loaded_elections", cluster.kind.size, cluster.kind.server] = epoch() - first_epoch
    figures["loaded_clients_failed", cluster.kind.size, cluster.kind.server] = errors


def measure(programs: dict[str, str]) -> None:
    def kinds(servers: dict[str, str]) -> list[Kind]:
        return [Kind(server, program, size) for size in SIZES for server, program in servers.items()]

    if "join" in CASES:
        for kind in kinds(programs):
            join(kind)
    if "idle" in CASES or "secret" in CASES:
        secured = {WITH_SECRET: programs[OWN]} if "secret" in CASES and OWN in programs else {}
        for batch in batches(kinds(programs | secured), CONCURRENT_NODES):
            with formed(batch, TIMEOUT_MS) as clusters:
                idle("idle", clusters, SETTLE_S, WINDOW_S)
    for batch in batches(kinds(programs), CONCURRENT_NODES):
        disturbed(batch)
    if "short" in CASES:
        for batch in batches(kinds(programs), SHORT_CONCURRENT_NODES):
            with formed(batch, SHORT_TIMEOUT_MS) as clusters:
                idle("short", clusters, SHORT_SETTLE_S, SHORT_WINDOW_S)
    if "loaded" in CASES:
        for kind in kinds(programs):
            with formed([kind], SHORT_TIMEOUT_MS) as clusters:
                loaded(*clusters)


def main() -> None:
    programs = dict(word.split("=", 1) for word in sys.argv[1:])
    if not CASES or not set(CASES) <= set(ALL_CASES):
        sys.exit(f"CASES must be some of: {' '.join(ALL_CASES)}")
    if not SIZES or any(size < NODES_MIN or size % 2 for size in SIZES):
        sys.exit(f"SIZES must be even numbers of at least {NODES_MIN}")
    if "migrating" in CASES and not 1 <= WINDOW_S * SLOTS_PER_S < SLOTS // (SIZES[0] // 2):
        sys.exit("WINDOW times SLOTS_PER_SECOND must be at least 1, and less than the slots of one primary")
    if not 1 <= STOPPED < SIZES[-1] / 4:
        sys.exit("STOPPED must be at least 1, and less than half of the primaries")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the servers are killed
    try:
        measure(programs)
    finally:
        report.table_print(figures, next((server for server in programs if server != OWN), ""))
    if "join" in CASES and "idle" in CASES and len(SIZES) > 1:
        Path(os.environ["PLOT"]).write_text(report.plot(figures, Path(os.environ["SIMULATED"])))
        print(f"plot: {os.environ['PLOT']}")


end_with(main)
