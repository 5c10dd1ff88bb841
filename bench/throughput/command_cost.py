#!/usr/bin/env python3
"""Nanoseconds per request of everyday commands on one lcore over vhost, in a plain and in a production setup.

"production" is cluster mode, an AOF without syncs, maxmemory with S3-FIFO, and a restricted user. "lru" and "s3fifo" have
only maxmemory with that policy, and run only SET. There are 10,000 keys of each type, so the figures show the path of a
command and not cache misses. A case with several commands draws them at random.

The time is elapsed time, as the median of ROUNDS. "helpers" is the CPU time of the node's other threads, above all the
AOF writer, which share the two CPUs with the lcore and the load generator.

AGAINST is another node program, which alternates with this one. ONLY is a pattern that selects cases."""
import contextlib
import json
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from bench.suite.measure import running
from tests.lib.cluster import SLOTS, Failed, Node, end_with, ok, within

NODE, LOADGEN = sys.argv[1:3]
ROUNDS, SECONDS, DEPTH = int(os.environ["ROUNDS"]), os.environ["SECONDS_PER_RUN"], os.environ["DEPTH"]
NODE_IP, CLIENT_IP, PORT = "10.79.0.1", "10.79.0.2", 6379
KEYS, CONNECTIONS, PATIENCE_S = 10_000, 50, 60

Case = tuple[str, ...]
GET, SET = ("GET a:s#",), ("SET a:s# __data__",)
MIX = "GET a:s#", "HGET a:h# f2", "INCR a:n#", "EXPIRE a:h# 1000"
# The mix has its own EXPIRE, but the one of the strings stands for it among the parts.
MIX_PARTS = GET, ("HGET a:h# f2",), ("INCR a:n#",), ("EXPIRE a:s# 1000",)
FILL = *SET, "SET a:n# 1", "HSET a:h# f1 v f2 v f3 v f4 v n 1", "RPUSH a:l# a b c d", "SADD a:t# a b c d", "ZADD a:z# 1 a 2 b 3 c 4 d"
SINGLES = (*GET, *SET, "SET a:s# __data__ EX 1000", "SETEX a:s# 1000 __data__", "SET a:s# __data__ NX PX 999000", "GET a:missing#",
           "GETEX a:s# EX 1000", "EXISTS a:s#", "TTL a:s#", "EXPIRE a:s# 1000", "STRLEN a:s#", "INCR a:n#", "HGET a:h# f2",
           "HSET a:h# f2 w", "HINCRBY a:h# n 1", "HGETALL a:h#", "LLEN a:l#", "LRANGE a:l# 0 -1", "SISMEMBER a:t# c",
           "SADD a:t# c", "ZSCORE a:z# c", "ZINCRBY a:z# 1 c")
ALL_CASES: list[Case] = [*((command,) for command in SINGLES), ("SET a:d# __data__", "DEL a:d#"), GET + SET, MIX]

LIMITED = "--maxmemory", "1gb", "--maxmemory-policy"
SETUPS = {
    "plain": (),
    "production": (*LIMITED, "allkeys-s3fifo", "--cluster-enabled", "yes", "--appendonly", "yes", "--appendfsync", "no",
                   "--aof-write-before-reply", "no", "--auto-aof-rewrite-percentage", "0"),
    "lru": (*LIMITED, "allkeys-lru"),
    "s3fifo": (*LIMITED, "allkeys-s3fifo"),
}


class Cost(NamedTuple):
    ns: float
    helpers_ns: float


Costs = dict[tuple[str, Case], Cost]  # by setup and case


def name_of(case: Case) -> str:
    return " + ".join(case).replace("a:", "").replace("__data__", "v")


def generate(directory: str, commands: Case, *options: str) -> str:
    command = ["taskset", "-c", "1", LOADGEN, "--nic", f"virtio-user:{directory}/vhost", "--ip", f"{CLIENT_IP}/24", "--server", NODE_IP,
               "--port", str(PORT), "--lcores", "1-1", "--keys", str(KEYS), "--connections", str(CONNECTIONS), "--pipeline", DEPTH,
               *options, *(word for text in commands for word in ("--command", text, "--weight", "1"))]
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S)
    if done.returncode != 0:
        raise Failed(f"the load generator has failed: {done.stderr.strip()}")
    return done.stdout


def helpers_cpu_ns(pid: int) -> int:
    """DPDK's name for an lcore's thread differs between releases, but always has "worker"."""
    tasks = (task for task in Path(f"/proc/{pid}/task").iterdir() if "worker" not in (task / "comm").read_text())
    return sum(int((task / "schedstat").read_text().split()[0]) for task in tasks)


@contextlib.contextmanager
def started(program: str, setup: str, directory: str) -> Iterator[tuple[Node, int]]:
    """Yields a node with its keys, and its process ID."""
    node = Node(f"{directory}/socket", PORT)
    command = [program, "--lcores", "0-0", "--nic", f"vhost:{directory}/vhost", "--ip", f"{NODE_IP}/24", "--bind", "127.0.0.1",
               "--port", str(PORT), "--unixsocket", node.host, "--save", "", "--dir", directory, "--hugepages", "no",
               "--packet-buffers", "32768", "--protected-mode", "no", *SETUPS[setup]]
    with running(command, stdout=subprocess.DEVNULL) as process:
        within(PATIENCE_S, "the node answers", node.answers)
        if setup == "production":
            ok(node, "CLUSTER", "ADDSLOTSRANGE", 0, SLOTS - 1)
            within(PATIENCE_S, "the node serves", lambda: node.info()["cluster_state"] == "ok")
            ok(node, "ACL", "SETUSER", "default", "resetkeys", "~a:*", "-@dangerous", "+bgrewriteaof", "+info")
        generate(directory, FILL, "--fill", "--each")
        yield node, process.pid


def measure(program: str, setup: str, cases: list[Case]) -> Costs:
    costs: Costs = {}
    with tempfile.TemporaryDirectory(dir="/dev/shm") as directory, started(program, setup, directory) as (node, pid):
        for case in cases:
            warm_up_s, before_ns = 0.05, helpers_cpu_ns(pid)
            result = json.loads(generate(directory, case, "--warmup", str(warm_up_s), "--seconds", SECONDS, "--json", "-"))
            if result["errors"] != 0:
                raise Failed(f"{name_of(case)} has had {result['errors']} error replies")
            requests = result["rate"] * (warm_up_s + float(SECONDS))
            costs[setup, case] = Cost(1e9 / result["rate"], (helpers_cpu_ns(pid) - before_ns) / requests)
            if setup == "production":  # the AOF is in memory
                node.call("BGREWRITEAOF")
                time.sleep(0.05)
                within(PATIENCE_S, "the rewrite ends", lambda: b"aof_rewrite_in_progress:0" in node.call("INFO", "persistence"))
    return costs


def report(label: str, rounds: list[Costs], cases: list[Case]) -> None:
    costs = {key: Cost._make(map(statistics.median, zip(*(each[key] for each in rounds)))) for key in rounds[0]}
    print(f"{label + ', ns per request':58}{'plain':>6}{'production':>12}{'helpers':>9}")
    for case in cases:
        production = costs["production", case]
        print(f"{name_of(case):58}{costs['plain', case].ns:6.0f}{production.ns:12.0f}{production.helpers_ns:9.0f}")
    ratios = {}
    for setup in ("plain", "production") if cases == ALL_CASES else ():
        ratios[f"{setup}_to_get"] = statistics.geometric_mean(costs[setup, case].ns for case in cases) / costs["plain", GET].ns
    if {MIX, *MIX_PARTS} <= set(cases):
        ratios["mix_to_parts"] = costs["plain", MIX].ns / statistics.mean(costs["plain", part].ns for part in MIX_PARTS)
    if SET in cases:
        ratios["s3fifo_to_lru"] = costs["s3fifo", SET].ns / costs["lru", SET].ns
    print("", *(f"command-cost {label}_{name} {ratio:.2f} x" for name, ratio in ratios.items()), "", sep="\n")


def main() -> None:
    cases = [case for case in ALL_CASES if re.search(os.environ["ONLY"], name_of(case))]
    if not cases:
        sys.exit("ONLY matches no case")
    programs = {"slotwire": NODE} | ({"against": os.environ["AGAINST"]} if os.environ["AGAINST"] else {})
    rounds: dict[str, list[Costs]] = {label: [{} for _ in range(ROUNDS)] for label in programs}
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for number in range(ROUNDS):
        for setup in SETUPS:
            chosen = cases if setup in ("plain", "production") else [case for case in cases if case == SET]
            for label, program in programs.items() if chosen else ():
                rounds[label][number] |= measure(program, setup, chosen)
    for label in programs:
        report(label, rounds[label], cases)


end_with(main)
