#!/usr/bin/env python3
"""What a scrape of /metrics costs the lcore, compared with INFO and PING"""
import os
import statistics
import sys
import time
from pathlib import Path
from typing import Callable

from tests.lib import scrape
from tests.lib.cluster import Ours
from tests.lib.resp import Client

NODE = "10.77.0.1"
PAUSE_S = 0.021  # longer than the server's interval between scrapes


def lcore_counters() -> list[float]:
    """Reads them through the loopback, which does not involve the lcore."""
    metrics = scrape.Metrics("127.0.0.1")
    return [metrics.value(name) for name in ("busy_seconds_total", "busy_loops_total", "long_loops_total")]


def measure(name: str, count: int, request: Callable[[], object]) -> None:
    times = []
    before = lcore_counters()
    for _ in range(count):
        time.sleep(PAUSE_S)
        start = time.perf_counter()
        request()
        times.append(time.perf_counter() - start)
    busy, loops, long_loops = (after - earlier for after, earlier in zip(lcore_counters(), before))
    print(f"scrape {name}_response {statistics.median(times) * 1e3:.2f} ms")
    print(f"scrape {name}_lcore_time {busy / count * 1e6:.1f} us")
    print(f"scrape {name}_iterations {loops / count:.1f} per_request")
    print(f"scrape {name}_iterations_over_100us {long_loops / count:.3f} per_request")


def once(*command: str) -> None:
    client = Client(NODE)
    client.call(*command)
    client.close()


def prioritise_lcore() -> None:
    """An iteration's duration includes preemption, so keep other programs from preempting the lcore."""
    for task in Path(f"/proc/{Ours(1).pid()}/task").iterdir():
        if "worker" in (task / "comm").read_text():
            os.sched_setscheduler(int(task.name), os.SCHED_FIFO, os.sched_param(1))


def main() -> None:
    prioritise_lcore()
    count = int(sys.argv[1])
    print(f"scrape size {len(scrape.Metrics(NODE).text)} bytes")
    measure("loopback", count, lambda: scrape.get("127.0.0.1", "/metrics"))
    measure("nic", count, lambda: scrape.get(NODE, "/metrics"))
    measure("info", count, lambda: once("INFO", "everything"))
    measure("ping", count, lambda: once("PING"))


main()
