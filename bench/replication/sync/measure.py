"""The measurements of run.sh, which runs this in a lab: measure.py CLIENT ROUNDS DURATION FAILOVERS.

Node 1 is the primary under test and node 4 its replica. Node 5 becomes a second replica for the failovers. Nodes 2 and 3
are the other voters, and each has one slot that no key uses. Prints one line "QUANTITY VALUE UNIT" per measurement."""
import os
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass

from tests.lib import sync
from tests.lib.cluster import SLOTS, Failed, Node, Ours, all_ok, await_link, end_with, expect, key_slot, within
from tests.lib.resp import Error
from tests.lib.stock import info_fields

KEYS = 50000  # that are read, and as many others that are written
VALUE = "x" * 32
WARM_UP_SECONDS = 0.2
SET = ("SET", "w:__rand_int__", VALUE)
GET = ("GET", "r:__rand_int__")
WAIT = (";", "WAIT", "1", "0")


@dataclass(frozen=True)
class Load:
    words: tuple[str, ...]
    connections: int = 50
    pipeline: int = 16
    per_second: int = 0  # 0: as fast as possible


# A fixed rate, so that the GETs compete with the same number of writes in both modes.
BACKGROUND_WRITES = Load(SET, 10, 1, 5000)


def report(quantity: str, value: float, unit: str) -> None:
    print(quantity, ("%.2f" if unit == "x" else "%.0f") % value, unit, flush=True)


def key(prefix: bytes, number: int) -> bytes:
    return b"%s:%012d" % (prefix, number)


def calls(node: Node, command: str) -> tuple[int, float]:
    """Returns how often the node has run the command, and the time of that count."""
    fields = info_fields(node.call("INFO", "commandstats", "errorstats"))
    now = time.monotonic()
    expect("the errors of %r" % node, [name for name in fields if name.startswith("errorstat")], [])
    return int(fields.get("cmdstat_" + command, "calls=0").split(",")[0].split("=")[1]), now


@dataclass
class Meter:
    client: str
    seconds: float

    def rate(self, node: Node, command: str, *loads: Load, meanwhile: Callable[[float], None] = time.sleep) -> float:
        """Returns the calls of `command` per second, as the server counts them while the loads run. `meanwhile` spends
        the seconds of the measurement."""
        node.call("CONFIG", "RESETSTAT")
        with ExitStack() as stack:
            clients = []
            for load in loads:
                options = ["-h", node.host, "-c", load.connections, "-P", load.pipeline, "-r", KEYS, "--duration", 600]
                options += ["--rps", load.per_second] if load.per_second else []
                clients.append(stack.enter_context(subprocess.Popen(
                    ["taskset", "-c", "1", self.client, *map(str, options), "--", *load.words],
                    stdout=subprocess.DEVNULL)))
                stack.callback(clients[-1].kill)
            within(30, "the clients of %r run" % node, lambda: calls(node, command)[0] > 0)
            time.sleep(WARM_UP_SECONDS)
            first, start = calls(node, command)
            meanwhile(self.seconds)
            last, end = calls(node, command)
            expect("the exit codes of the clients", {client.poll() for client in clients}, {None})
        if last == first:
            raise Failed("%r ran no %s in %.1f s" % (node, command, self.seconds))
        return (last - first) / (end - start)

    def round_trip_us(self, node: Node, *words: str) -> float:
        return 1e6 / self.rate(node, words[0].lower(), Load(words, 1, 1))


def attach(replica: Ours, primary: Ours) -> None:
    within(60, "%r replicates" % replica, lambda: replica.call("CLUSTER", "REPLICATE", primary.id()) == b"OK")
    await_link(replica)


def form(nodes: list[Ours]) -> None:
    used = {key_slot(key(prefix, number)) for prefix in (b"r", b"w") for number in range(KEYS)}
    spare = sorted(set(range(SLOTS)) - used)[:2]
    for epoch, slots in enumerate((set(range(SLOTS)) - set(spare), spare[:1], spare[1:]), 1):
        nodes[epoch - 1].call("CLUSTER", "SET-CONFIG-EPOCH", epoch)
        expect("ADDSLOTS", nodes[epoch - 1].call("CLUSTER", "ADDSLOTS", *slots), b"OK")
    for node in nodes[1:]:
        node.call("CLUSTER", "MEET", nodes[0].host, nodes[0].port)
    all_ok(nodes, 60)
    attach(nodes[3], nodes[0])


def fill(primary: Node) -> None:
    for prefix in (b"r", b"w"):
        for first in range(0, KEYS, 1000):
            replies = primary.pipeline([("SET", key(prefix, n), VALUE) for n in range(first, first + 1000)])
            expect("SET", set(replies), {b"OK"})


def measure_mode(meter: Meter, primary: Ours, replica: Ours, on: bool) -> dict[str, float]:
    sync.switch(primary, on, 1)
    expect("WAIT", primary.pipeline([("SET", key(b"w", 0), VALUE), ("WAIT", 1, 0)]), [b"OK", 1])
    return {"get": meter.rate(primary, "get", Load(GET)),
            "get_with_writes": meter.rate(primary, "get", BACKGROUND_WRITES, Load(GET)),
            "latency": meter.round_trip_us(primary, *SET),
            "ping": meter.round_trip_us(replica, "PING"),
            "set_unpipelined": meter.rate(primary, "set", Load(SET, pipeline=1)),
            "set": meter.rate(primary, "set", Load(SET))}


def measure_round(meter: Meter, primary: Ours, replica: Ours, valkey: Node, number: int) -> None:
    got = {on: measure_mode(meter, primary, replica, on) for on in ((False, True), (True, False))[number % 2]}
    for name in ("set", "set_unpipelined", "get", "get_with_writes"):
        report(name + "_async", got[False][name], "/s")
        report(name + "_sync", got[True][name], "/s")
        report(name + "_ratio", got[True][name] / got[False][name], "x")
    for name, ours, load in (("wait", "set", Load(SET + WAIT)),
                             ("wait_unpipelined", "set_unpipelined", Load(SET + WAIT, pipeline=1)),
                             ("wait_per_batch", "set", Load(("16", *SET, *WAIT), pipeline=1))):
        rate = meter.rate(valkey, "set", load)
        report("valkey_" + name, rate, "/s")
        report("valkey_%s_ratio" % name, got[True][ours] / rate, "x")
    added, ping = got[True]["latency"] - got[False]["latency"], got[True]["ping"]
    report("latency_async", got[False]["latency"], "us")
    report("latency_sync", got[True]["latency"], "us")
    report("replica_round_trip", ping, "us")
    report("added_round_trips", added / ping, "x")


def is_healthy(nodes: list[Ours], shard: list[Ours]) -> bool:
    return (all(b"fail" not in node.call("CLUSTER", "NODES") and node.info()["cluster_state"] == "ok" for node in nodes)
            and sum(node.call("ROLE")[3:4] == [b"connected"] for node in shard) == len(shard) - 1)


def failover_ms(nodes: list[Ours], shard: list[Ours], on: bool) -> float:
    """Kills the shard's primary, and returns the time until a replica acknowledges a write. Restarts the old primary."""
    within(120, "the cluster is healthy", lambda: is_healthy(nodes, shard))
    primary, *replicas = sorted(shard, key=lambda node: node.call("ROLE")[0] != b"master")
    for replica in replicas:
        replica.call("CONFIG", "SET", "sync-replication", "yes" if on else "no")
    sync.switch(primary, on, len(replicas))
    time.sleep(1)  # for the replicas' offsets to spread, which decide their ranks
    pid = primary.pid()
    start = time.monotonic()
    os.kill(pid, signal.SIGKILL)
    while all(isinstance(replica.call("SET", key(b"w", 0), VALUE), Error) for replica in replicas):
        if time.monotonic() > start + 60:
            raise Failed("no replica accepted a write within 60 s")
        time.sleep(0.001)
    took = time.monotonic() - start
    primary.kill()
    primary.start()
    return 1000 * took


def main() -> None:
    meter, rounds, failovers = Meter(sys.argv[1], float(sys.argv[3])), int(sys.argv[2]), int(sys.argv[4])
    nodes = [Ours(number) for number in range(1, 6)]
    valkey, valkey_replica = Node("10.77.0.11"), Node("10.77.0.12")
    form(nodes)
    valkey_replica.call("REPLICAOF", valkey.host, valkey.port)
    await_link(valkey_replica)
    fill(nodes[0])
    fill(valkey)
    for number in range(rounds):
        print("Round %d of %d" % (number + 1, rounds), file=sys.stderr)
        measure_round(meter, nodes[0], nodes[3], valkey, number)
    attach(nodes[4], nodes[0])
    took: dict[bool, list[float]] = {False: [], True: []}
    for number in range(failovers):
        print("Failovers %d of %d" % (number + 1, failovers), file=sys.stderr)
        for on, times in took.items():
            times.append(failover_ms(nodes, [nodes[0], *nodes[3:]], on))
            report("failover_sync" if on else "failover_async", times[-1], "ms")
    if failovers:
        report("failover_added", statistics.median(took[True]) - statistics.median(took[False]), "ms")


if __name__ == "__main__":
    end_with(main)
