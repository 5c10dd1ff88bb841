#!/usr/bin/env python3
"""Measures a site whose arbiter is at several distances, alternating with a cluster of three local primaries.

usage: measure.py ROUNDS TIMEOUT_MS IDLE_SECONDS, in the lab of run.sh

A primary is "killed" if its peers receive the resets of its guard process, and "lost" if they receive nothing."""
import contextlib
import os
import random
import re
import signal
import statistics
import subprocess
import sys
import time
from collections import defaultdict
from pathlib import Path

from bench.lib.lab_site import KEY, Cluster
from tests.lib.cluster import Ours, end_with, expect, within
from tests.lib.partition import dropping

ARBITER = 3
BRIDGES = {"local": "br0", "rtt_50": "rtt-50", "rtt_100": "rtt-100"}
DEFAULT_TIMEOUT_MS = 15000
WRITES = 2000  # for each place and round


def figure(name: str, value: float, unit: str) -> None:
    print(f"arbiter {name} {value:.{2 if value < 100 else 0}f} {unit}", flush=True)


def place_arbiter(site: Cluster, place: str) -> None:
    """Moves the arbiter's cable. A dead one is plugged in nowhere."""
    commands = [f"link set sw{ARBITER} " + (f"master {BRIDGES[place]}" if place in BRIDGES else "nomaster"),
                *(f"link set {bridge} type bridge fdb_flush" for bridge in BRIDGES.values())]
    subprocess.run(["ip", "-batch", "-"], input="\n".join(commands) + "\n", text=True, check=True)
    if place in BRIDGES:
        site.settle()
    else:
        within(60, "the arbiter has failed", lambda: site.primary.info()["cluster_voters_reachable"] == "2")


def latencies_us(node: Ours, count: int, command: tuple[str, ...], reply: bytes) -> list[float]:
    samples = []
    for _ in range(count):
        start = time.perf_counter()
        expect(command[0], node.call(*command), reply)
        samples.append(1e6 * (time.perf_counter() - start))
    return samples


def measure_idle(site: Cluster, timeout_ms: int, seconds: int) -> None:
    process = Path("/proc", str(Ours(ARBITER).pid()))

    def cpu_ns() -> int:
        return sum(int(path.read_text().split()[0]) for path in process.glob("task/*/schedstat"))

    for timeout in DEFAULT_TIMEOUT_MS, timeout_ms:
        for node in site.nodes:
            node.call("CONFIG", "SET", "cluster-node-timeout", timeout)
            node.forget()
        time.sleep(1)
        before = cpu_ns()
        time.sleep(seconds)
        figure(f"idle_cpu_timeout_{timeout}", (cpu_ns() - before) / 1e7 / seconds, "%")
    figure("idle_rss", int(re.findall(r"VmRSS:\s*(\d+)", (process / "status").read_text())[0]) * 1024 / 1e6, "MB")


def measure_writes(site: Cluster, rounds: int) -> None:
    writes: dict[str, list[float]] = defaultdict(list)
    pings: dict[str, list[float]] = defaultdict(list)
    for place in [*BRIDGES, "dead"] * rounds:
        place_arbiter(site, place)
        if place in BRIDGES:
            pings[place] += latencies_us(site.others[0], 1, ("PING",), b"PONG")
        writes[place] += latencies_us(site.primary, WRITES, ("SET", KEY, "x"), b"OK")
    for place, samples in pings.items():
        figure(f"ping_{place}", statistics.median(samples) / 1000, "ms")
    for place, samples in writes.items():
        figure(f"write_{place}_p50", statistics.median(samples), "us")
        figure(f"write_{place}_p99", statistics.quantiles(samples, n=100)[98], "us")


def failover_ms(cluster: Cluster, kind: str, pause_s: float) -> float:
    cluster.settle()
    victim, pid = cluster.primary, cluster.primary.pid()
    others = [node.number for node in cluster.nodes if node is not victim]
    time.sleep(pause_s)
    directions = [([victim.number], others), (others, [victim.number])]
    with dropping("lost", directions) if kind == "lost" else contextlib.nullcontext():
        start = time.monotonic()
        os.kill(pid, signal.SIGKILL)
        took = cluster.await_promotion() - start
        victim.kill()  # waits for the end of the process
    victim.start()
    cluster.settle()
    return 1000 * took


def measure_failovers(site: Cluster, three: Cluster, rounds: int, timeout_ms: int) -> None:
    times: dict[tuple[str, str], list[float]] = defaultdict(list)
    for place in ["three_primaries", *BRIDGES] * rounds:
        if place in BRIDGES:
            place_arbiter(site, place)
        for kind in "killed", "lost":
            pause_s = 0.3 + random.uniform(0, timeout_ms / 2000)  # at any phase of the pings
            times[kind, place].append(failover_ms(site if place in BRIDGES else three, kind, pause_s))
    for (kind, place), samples in sorted(times.items()):
        print(kind, place, *(f"{sample:.0f}" for sample in sorted(samples)))
    for (kind, place), samples in sorted(times.items()):
        figure(f"failover_{kind}_{place}", statistics.median(samples), "ms")


def main() -> None:
    rounds, timeout_ms, seconds = map(int, sys.argv[1:])
    site, three = Cluster(1, 2, ARBITER), Cluster(4, 5, 6, 7)
    measure_idle(site, timeout_ms, seconds)
    measure_writes(site, rounds)
    measure_failovers(site, three, rounds, timeout_ms)


if __name__ == "__main__":
    end_with(main)
