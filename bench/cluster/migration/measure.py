"""One measurement of run.sh on two empty cluster nodes. Prints lines "quantity value unit".

measure.py ADDRESS PID ADDRESS PID bulk KEYS VALUE_BYTES WRITES_PER_SECOND
measure.py ADDRESS PID ADDRESS PID handovers COUNT

The first node runs on CPU 0 and the second on CPU 1. docs/performance/method.md defines the quantities."""
import bisect
import gc
import itertools
import multiprocessing
import os
import random
import sys
import time
from typing import Any, Callable

from tests.lib.cluster import SLOTS, Failed, Node, all_ok, end_with, expect, key_slot
from tests.lib.resp import Client, Error, encode

GAP_S = 0.0003  # between the requests of a client that measures latency
USUAL_S = 3  # GET latency is measured for this long before the migration
REST_S = 0.02  # between two handovers
POLL_S = 0.01
TIMEOUT_S = 300

# The start and duration of a request in seconds, and the error codes that preceded its reply.
Sample = tuple[float, float, tuple[bytes, ...]]


class Background:
    """Runs function(stopped, *arguments) in its own process. result() makes stopped() true and returns the value."""

    def __init__(self, function: Callable[..., Any], *arguments: Any) -> None:
        self.stop = stop = multiprocessing.RawValue("b", 0)
        self.pipe, other = multiprocessing.Pipe()
        process = multiprocessing.Process(target=lambda: other.send(function(lambda: stop.value, *arguments)))
        process.daemon = True
        process.start()
        other.close()

    def result(self) -> Any:
        self.stop.value = 1
        return self.pipe.recv()


def write(stopped: Callable[[], bool], node: Node, keys: int, size: int, rate: int) -> tuple[float, int]:
    """Overwrites random keys until it gets MOVED. Returns the rate that it reached and the number of other errors."""
    client, rng, depth = Client(node.host, timeout=TIMEOUT_S), random.Random(1), max(1, rate // 1000)
    request = b"*3\r\n$3\r\nSET\r\n$%%d\r\n%%s\r\n$%d\r\n%%s\r\n" % size
    value, start, sent, errors, replies = b"x" * size, time.monotonic(), 0, 0, b""
    end = start
    while b"-MOVED" not in replies and not stopped():
        time.sleep(max(0, start + sent / rate - time.monotonic()))
        names = [b"key:%d" % (rng.random() * keys) for _ in range(depth)]
        end, replies = time.monotonic(), b""
        client.send_raw(b"".join(request % (len(name), name, value) for name in names))
        while replies.count(b"\n") < depth:
            received = client.sock.recv(65536)
            if not received:
                raise Failed("%r has closed the writer's connection" % node)
            replies += received
        errors += depth - replies.count(b"+OK") - replies.count(b"-MOVED")
        sent += depth
    return sent / (end - start), errors


def probe(stopped: Callable[[], bool], nodes: list[Node], command: Callable[[], tuple[str, ...]]) -> list[Sample]:
    """Sends one command at a time, remembers the owner of its key, and repeats it after an error.

    It has real-time priority, so that it does not wait for the server that shares its CPU."""
    clients = {node.host: Client(node.host, timeout=TIMEOUT_S) for node in nodes}
    owners: dict[str, str] = {}
    samples: list[Sample] = []
    gc.disable()
    os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    while not stopped():
        time.sleep(GAP_S)
        words = command()
        errors: tuple[bytes, ...] = ()
        request, start = encode(words), time.monotonic()
        while True:
            client = clients[owners.get(words[1], nodes[0].host)]
            client.send_raw(request)
            reply = client.read()
            if not isinstance(reply, Error) or stopped():
                break
            errors += (reply.split()[0],)
            if errors[-1] == b"MOVED":
                owners[words[1]] = reply.split()[2].decode().rsplit(":", 1)[0]
        samples.append((start, time.monotonic() - start, errors))
    return samples


def between(samples: list[Sample], start: float, end: float) -> list[Sample]:
    return samples[bisect.bisect(samples, (start,)):bisect.bisect(samples, (end,))]


def percentile(values: list[float], percent: float) -> float:
    return sorted(values)[min(len(values) - 1, int(len(values) * percent / 100))]


def report(quantity: str, value: float, unit: str) -> None:
    print("%s %.*f %s" % (quantity, 2 if unit in ("s", "ms", "x") else 0, value, unit))


def poll(what: str, done: Callable[[], bool]) -> float:
    """Returns the time at which done() became true."""
    end = time.monotonic() + TIMEOUT_S
    while not done():
        if time.monotonic() > end:
            raise Failed("not within %d s: %s" % (TIMEOUT_S, what))
        time.sleep(POLL_S)
    return time.monotonic()


def succeeded(node: Node, operation: bytes) -> bool:
    """Returns true if the node's latest job is a finished EXPORT or IMPORT."""
    for fields in node.call("CLUSTER", "GETSLOTMIGRATIONS")[:1]:
        job = dict(zip(fields[::2], fields[1::2]))
        if job[b"state"] in (b"failed", b"cancelled"):
            raise Failed("the migration has failed on %r: %r" % (node, job[b"message"]))
        return bool(job[b"operation"] == operation and job[b"state"] == b"success")
    return False


def migration_start(source: Node, target: Node, *ranges: int) -> float:
    node_id, start = target.id(), time.monotonic()
    expect("MIGRATESLOTS", source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *ranges, "NODE", node_id), b"OK")
    return start


def cpu_seconds(pid: int) -> float:
    """Includes the child processes that have ended."""
    with open("/proc/%d/stat" % pid, encoding="ascii") as file:
        return sum(map(int, file.read().rsplit(")", 1)[1].split()[11:15])) / os.sysconf("SC_CLK_TCK")


def peak_resident(pid: int) -> int:
    with open("/proc/%d/status" % pid, encoding="ascii") as file:
        return next(int(line.split()[1]) * 1024 for line in file if line.startswith("VmHWM:"))


def peak_reset(pid: int) -> int:
    """Resets the process's peak resident memory to the current value, and returns that."""
    with open("/proc/%d/clear_refs" % pid, "w", encoding="ascii") as file:
        file.write("5")
    return peak_resident(pid)


def fill(node: Node, keys: int, size: int) -> None:
    """DEBUG POPULATE pads values with zeros, for which slotwire allocates no memory in a long string."""
    if size <= 1000:
        expect("DEBUG POPULATE", node.call("DEBUG", "POPULATE", keys, "key", size), b"OK")
        return
    value = random.Random(1).randbytes(size)
    for number in range(keys):
        expect("SET", node.call("SET", "key:%d" % number, value), b"OK")


def bulk(nodes: list[Node], pids: list[int], keys: int, size: int, rate: int) -> None:
    source, target = nodes
    os.sched_setaffinity(0, {1})
    all_ok(nodes)
    fill(source, keys, size)
    expect("SET", source.call("SET", "staying", "x" * 32), b"OK")
    slot = key_slot(b"staying")
    staying = source.call("CLUSTER", "COUNTKEYSINSLOT", slot)
    writer, reader = Background(write, source, keys, size, rate), Background(probe, nodes, lambda: ("GET", "staying"))
    time.sleep(0.5 + USUAL_S)

    resident, spent = peak_reset(pids[0]), list(map(cpu_seconds, pids))
    start = migration_start(source, target, 0, slot - 1, slot + 1, SLOTS - 1)
    owned = poll("the target owns the slots", lambda: succeeded(target, b"IMPORT"))
    end = poll("the source has deleted the keys", lambda: source.call("DBSIZE") == staying)
    spent = [cpu_seconds(pid) - before for pid, before in zip(pids, spent)]
    samples, (reached, errors) = reader.result(), writer.result()
    expect("the keys on the target", target.call("DBSIZE"), keys + 1 - staying)

    report("duration", owned - start, "s")
    report("duration_with_deletion", end - start, "s")
    report("source_cpu", spent[0], "s")
    report("target_cpu", spent[1], "s")
    report("resident_growth", (peak_resident(pids[0]) - resident) / 1e6, "MB")
    report("writes", reached, "1/s")
    report("errors_except_moved", errors + sum(len(sample[2]) for sample in samples), "count")
    usual, moving = ([s[1] * 1e6 for s in between(samples, *span)] for span in ((start - USUAL_S, start), (start, end)))
    for name, percent in (("p50", 50), ("p99", 99), ("p99.9", 99.9), ("max", 100)):
        report("get_%s_usual" % name, percentile(usual, percent), "us")
        report("get_%s" % name, percentile(moving, percent), "us")
    report("get_p99.9_to_usual", percentile(moving, 99.9) / percentile(usual, 99.9), "x")


def handovers(nodes: list[Node], count: int) -> None:
    slot, staying = key_slot(b"moving"), ("first", "second")
    all_ok(nodes)
    nodes[0].pipeline([("SET", "{moving}%d" % n, "x" * 200) for n in range(300)])

    def move(source: Node, target: Node, moved: int) -> tuple[float, float]:
        start = migration_start(source, target, moved, moved)
        return start, poll("the handover", lambda: succeeded(source, b"EXPORT") and succeeded(target, b"IMPORT"))

    move(nodes[0], nodes[1], key_slot(staying[1].encode()))
    turn = multiprocessing.RawValue("b", 0)  # the index of the source
    clients = {"moving": Background(probe, nodes, lambda: ("MSET", "{moving}0", "x", "{moving}1", "y")),
               "other": Background(probe, nodes, lambda: ("SET", staying[turn.value], "x"))}
    time.sleep(0.5)
    spans = []
    for turn.value in itertools.islice(itertools.cycle((0, 1)), count):
        time.sleep(REST_S)
        start, end = move(nodes[turn.value], nodes[1 - turn.value], slot)
        time.sleep(POLL_S)  # the client follows the slot
        spans.append((start, end, time.monotonic()))
    samples = {name: client.result() for name, client in clients.items()}
    expect("the keys of the slot", nodes[count % 2].call("CLUSTER", "COUNTKEYSINSLOT", slot), 300)

    def longest_ms(name: str, start: float, end: float) -> float:
        return max((sample[1] * 1e3 for sample in between(samples[name], start, end)), default=0)

    report("duration_p50", percentile([end - start for start, end, _ in spans], 50) * 1e3, "ms")
    pauses = {name: [longest_ms(name, start, end) for start, _, end in spans] for name in samples}
    pauses["usual"] = [longest_ms("other", start - REST_S, start - REST_S / 10) for start, _, _ in spans]
    for name, values in pauses.items():
        for label, percent in (("p50", 50), ("p99", 99), ("max", 100)):
            report("%s_pause_%s" % (name, label), percentile(values, percent), "ms")
    errors = [code for sample in samples["moving"] for code in sample[2]]
    report("moved_per_handover", errors.count(b"MOVED") / count, "x")
    report("moved_max", max(sample[2].count(b"MOVED") for sample in samples["moving"]), "count")
    for code in (b"ASK", b"TRYAGAIN"):
        report(code.decode().lower(), errors.count(code), "count")
    report("other_errors", sum(code not in (b"MOVED", b"ASK", b"TRYAGAIN") for code in errors), "count")


def main() -> None:
    nodes, pids = [Node(host) for host in sys.argv[1:5:2]], list(map(int, sys.argv[2:5:2]))
    numbers = list(map(int, sys.argv[6:]))
    for node in nodes:
        node.client = Client(node.host, timeout=TIMEOUT_S)
        # Otherwise each poll lists all earlier jobs.
        expect("CONFIG SET", node.call("CONFIG", "SET", "cluster-slot-migration-log-max-len", 2), b"OK")
    nodes[0].call("CLUSTER", "ADDSLOTSRANGE", 0, SLOTS - 1)
    nodes[0].call("CLUSTER", "MEET", nodes[1].host, nodes[1].port)
    if sys.argv[5] == "bulk":
        bulk(nodes, pids, *numbers)
    else:
        handovers(nodes, *numbers)


if __name__ == "__main__":
    end_with(main)
