"""The measurements of run.sh, which runs this in a lab: measure.py CLIENT DISK ROUNDS DURATION DEEP ADDED_MS...

Node 5 is standalone, like Valkey. Nodes 1 to 4 are the cluster of bench/replication/sync/measure.py. DISK is the file of slow_sync.c.
Prints JSON for report.py: the values of each quantity, by the added time."""
import itertools
import json
import mmap
import os
import random
import socket
import statistics
import struct
import sys
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager

from bench.replication.sync.measure import KEYS, SET, VALUE, Load, Meter, fill, form, key
from tests.lib import sync
from tests.lib.cluster import Failed, Node, Ours, end_with, expect, key_slot, within
from tests.lib.stock import info_fields

WRITE_FIRST = "aof-write-before-reply"
WRITTEN_SLOTS = {key_slot(key(b"w", number)) for number in range(KEYS)}
READ_KEY = next(key(b"r", number) for number in range(KEYS) if key_slot(key(b"r", number)) not in WRITTEN_SLOTS)
PROBE_GAP_SECONDS = (0.0005, 0.001)

Values = defaultdict[str, list[float]]


class Disk:
    """The struct slow_sync of all servers."""

    def __init__(self, path: str) -> None:
        with open(path, "r+b") as file:
            self.page = mmap.mmap(file.fileno(), 0)

    def add(self, ms: float) -> None:
        struct.pack_into("q", self.page, 0, round(ms * 1e6))

    @contextmanager
    def timed(self, means_us: list[float]) -> Iterator[None]:
        """Appends the mean duration of the syncs in the block. Fails if there was none."""
        struct.pack_into("qq", self.page, 8, 0, 0)
        yield
        count, total_ns = struct.unpack_from("qq", self.page, 8)
        if count == 0:
            raise Failed("slow_sync.so has seen no sync, although appendfsync is always")
        means_us.append(total_ns / count / 1000)


def configure(node: Node, *words: str) -> None:
    expect("CONFIG SET %s on %r" % (words[0], node), node.call("CONFIG", "SET", *words), b"OK")


def aof_enable(node: Node) -> None:
    ready = {"aof_enabled": "1", "aof_rewrite_in_progress": "0", "aof_rewrite_scheduled": "0"}
    configure(node, "appendfsync", "always", "appendonly", "yes")
    within(60, "%r has an AOF" % node, lambda: ready.items() <= info_fields(node.call("INFO", "persistence")).items())


@contextmanager
def everysec(node: Node) -> Iterator[None]:
    """Syncs at the end, so that the next measurement finds the disk idle."""
    configure(node, "appendfsync", "everysec")
    yield
    configure(node, "appendfsync", "always")
    expect("SET", node.call("SET", key(b"w", 0), VALUE), b"OK")


def probe(node: Node, request: bytes, reply: bytes, seconds: float) -> list[float]:
    """Sends one request at a time, with random gaps, and returns the latencies in microseconds."""
    latencies = []
    with socket.create_connection((node.host, node.port), 30) as connection, connection.makefile("rb") as replies:
        end = time.monotonic() + seconds
        while (start := time.monotonic()) < end:
            connection.sendall(request + b"\r\n")
            got = replies.read(len(reply))
            latencies.append(1e6 * (time.monotonic() - start))
            expect("the reply to the probe", got, reply)
            time.sleep(random.uniform(*PROBE_GAP_SECONDS))
    return latencies


def measure_load(meter: Meter, node: Node, depth: int, values: Values, name: str) -> None:
    def read(seconds: float) -> None:
        values[name + "_get"] += probe(node, b"GET " + READ_KEY, b"$%d\r\n%s\r\n" % (len(VALUE), VALUE.encode()), seconds)

    values[name + "_set"].append(meter.rate(node, "set", Load(SET, pipeline=depth), meanwhile=read))


def measure_policies(meter: Meter, disk: Disk, servers: dict[str, Node], deep: int, values: Values) -> None:
    for (load, depth), (server, node) in itertools.product((("p16", 16), ("deep", deep)), servers.items()):
        with everysec(node):
            measure_load(meter, node, depth, values, f"{server}_everysec_{load}")
        with disk.timed(values[f"{server}_always_{load}_sync"]):
            measure_load(meter, node, depth, values, f"{server}_always_{load}")


def measure_replicated(seconds: float, disk: Disk, primary: Node, replica: Node, values: Values) -> None:
    sync.await_in_sync(primary, 1)
    with disk.timed(values["sync"]):
        request = b"SET %s %s" % (key(b"w", 0), VALUE.encode())
        values["replicated_write"].append(statistics.mean(probe(primary, request, b"+OK\r\n", seconds / 2)))
    values["round_trip"].append(statistics.mean(probe(replica, b"PING", b"+PONG\r\n", seconds / 10)))


def measure_write_first(meter: Meter, node: Node, values: Values) -> None:
    """Leaves the directive at "no"."""
    for depth, setting in itertools.product((1, 16), ("yes", "no")):
        configure(node, WRITE_FIRST, setting)
        with everysec(node):
            values[f"write_first_{setting}_p{depth}"].append(meter.rate(node, "set", Load(SET, pipeline=depth)))


def main() -> None:
    client, path, rounds, seconds, deep, *added_ms = sys.argv[1:]
    meter, disk = Meter(client, float(seconds)), Disk(path)
    cluster = [Ours(number) for number in range(1, 5)]
    primary, replica = cluster[0], cluster[3]
    servers = {"slotwire": Ours(5), "valkey": Node("10.77.0.11")}
    form(cluster)
    aof_enable(primary)
    aof_enable(replica)
    sync.switch(primary, True, 1)
    for node in servers.values():
        fill(node)
    # The probe must not wait for the load generator, which shares its CPU.
    os.sched_setscheduler(0, os.SCHED_FIFO | os.SCHED_RESET_ON_FORK, os.sched_param(1))
    results: dict[str, Values] = {ms: defaultdict(list) for ms in sorted({"0", *added_ms}, key=float)}
    for number in range(int(rounds)):
        print("Round %d of %s" % (number + 1, rounds), file=sys.stderr)
        disk.add(0)
        for server, node in servers.items():
            configure(node, "appendonly", "no")
            measure_load(meter, node, 16, results["0"], f"{server}_off_p16")
            aof_enable(node)
        if servers["slotwire"].call("CONFIG", "GET", WRITE_FIRST):
            measure_write_first(meter, servers["slotwire"], results["0"])
        for ms, values in results.items():
            disk.add(float(ms))
            measure_policies(meter, disk, servers, int(deep), values)
            measure_replicated(meter.seconds, disk, primary, replica, values)
    json.dump(results, sys.stdout)


if __name__ == "__main__":
    end_with(main)
