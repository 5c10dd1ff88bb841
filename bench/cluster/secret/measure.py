"""The measurements of run.sh. Arguments: the number of failovers of each kind, and the idle seconds."""
import os
import signal
import statistics
import sys
import time
from pathlib import Path

from bench.lib.lab_site import Cluster

SETTLE_SECONDS = 12  # until the clusters are calm


def cpu_seconds(pids: list[int]) -> float:
    return sum(int(path.read_text().split()[0]) for pid in pids for path in Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1e9


def failover_seconds(cluster: Cluster, crash: bool) -> float:
    """Returns the time from the signal until the replica accepts a write."""
    primary = cluster.primary
    os.kill(primary.pid(), signal.SIGKILL if crash else signal.SIGSTOP)
    start = time.monotonic()
    seconds = cluster.await_promotion() - start
    primary.kill()
    primary.start()
    cluster.primary, cluster.replica = cluster.replica, primary
    cluster.settle()
    return seconds


def report(name: str, unit: str, values: list[float]) -> None:
    plain, secret = values
    print(f"cluster-secret {name}_plain {plain:.3f} {unit}\ncluster-secret {name}_secret {secret:.3f} {unit}\n"
          f"cluster-secret {name}_ratio {secret / plain:.2f} x", flush=True)


def main(count: int, seconds: int) -> None:
    clusters = [Cluster(1, 2, 3, 4), Cluster(5, 6, 7, 8)]
    groups = [[node.pid() for node in cluster.nodes] for cluster in clusters]
    time.sleep(SETTLE_SECONDS)
    before = [cpu_seconds(pids) for pids in groups]
    time.sleep(seconds)
    report("idle_cpu", "%", [(cpu_seconds(pids) - start) * 100 / seconds / len(pids) for pids, start in zip(groups, before)])
    for name in ("crash", "hang") if count else ():
        runs = [[failover_seconds(cluster, name == "crash") for cluster in clusters] for _ in range(count)]
        report(f"failover_{name}", "s", [statistics.median(column) for column in zip(*runs)])


main(*map(int, sys.argv[1:]))
