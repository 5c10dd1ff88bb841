#!/usr/bin/env python3
"""measure.py RATE (rates SECONDS | latency ROUNDS PROBE): runs in a lab of one node; see run.sh."""
import contextlib
import statistics
import subprocess
import sys
import time
from typing import Iterator

from tests.lib.resp import Client
from tests.lib.stock import info

NODE = "10.77.0.1"
CONNECTIONS = 50
PIPELINES = (1, 64)
PROBES = 1500
BYTES_PER_GET = 63  # the request and its reply


@contextlib.contextmanager
def flood(admin: Client, rule: str, pipeline: int) -> Iterator[None]:
    assert admin.call("ACL", "SETUSER", "greedy", "on", "nopass", "~*", "+@all", rule) == b"OK"
    with subprocess.Popen(["redis-benchmark", "-h", NODE, "--user", "greedy", "-a", "any", "-c", str(CONNECTIONS),
                           "-P", str(pipeline), "-n", "2000000000", "-q", "GET", "key:0"], stdout=subprocess.DEVNULL) as load:
        try:
            time.sleep(0.5)
            yield
            assert load.poll() is None, "redis-benchmark has failed"
        finally:
            load.kill()
    admin.call("ACL", "DELUSER", "greedy")


def rates(admin: Client, rate: int, seconds: float) -> None:
    """Counts keyspace hits, which do not depend on the limiter's own accounting."""
    lcores = info(admin, "slotwire")["lcores"]
    for kind, limit in ("requests", rate), ("bytes", rate * BYTES_PER_GET):
        for pipeline in PIPELINES:
            with flood(admin, f"max-{kind}-per-second={limit}", pipeline):
                before, start = int(info(admin, "stats")["keyspace_hits"]), time.monotonic()
                time.sleep(seconds)
                reached = (int(info(admin, "stats")["keyspace_hits"]) - before) / (time.monotonic() - start)
            print(f"user-limits {kind}_lcores{lcores}_pipeline{pipeline} {reached / rate:.3f} of_limit")


def latency(admin: Client, rate: int, rounds: int, probe: str) -> None:
    command = [probe, "get:1", NODE, "6379", str(PROBES), info(admin, "server")["process_id"]]

    def p99_us() -> int:
        return int(subprocess.check_output(command).split()[1])

    results: dict[str, list[int]] = {"quiet": []}
    for _ in range(rounds):
        results["quiet"].append(p99_us())
        for pipeline in PIPELINES:
            for name, limit in ("limited", rate), ("unlimited", 0):
                with flood(admin, f"max-requests-per-second={limit}", pipeline):
                    results.setdefault(f"{name}_pipeline{pipeline}", []).append(p99_us())
    for name, values in results.items():
        print(f"user-limits p99_{name} {statistics.median(values)} us")
        print(f"  {statistics.median(values) / statistics.median(results['quiet']):.2f} times the quiet p99; rounds: {values}")


def main() -> None:
    admin = Client(NODE)
    admin.call("SET", "key:0", "x" * 32)
    if sys.argv[2] == "rates":
        rates(admin, int(sys.argv[1]), float(sys.argv[3]))
    else:
        latency(admin, int(sys.argv[1]), int(sys.argv[3]), sys.argv[4])


if __name__ == "__main__":
    main()
