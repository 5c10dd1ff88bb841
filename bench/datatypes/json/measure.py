"""The measurements of run.sh. Each server runs on CPU 0 with kernel sockets, so that only the engines differ."""
import argparse
import contextlib
import glob
import json
import multiprocessing
import os
import random
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from multiprocessing.connection import Connection
from typing import Any

from tests.lib.resp import Client, encode
from tests.lib.stock import ask, info, wait_for

HOST = "127.0.0.1"
DEPTH = 50  # of the pipeline
KEYS = 20000
rng = random.Random(1)
Words = list[Any]


def figure(name: str, value: float, unit: str) -> None:
    print(f"json {name} {value:.2f} {unit}", flush=True)


def minified(value: Any) -> str:
    return json.dumps(value, separators=(",", ":"))


def document(size: int) -> str:
    """A customer record of that size. The field stats.visits follows the orders, so a scan has to skip them."""
    def word(length: int) -> str:
        return "".join(rng.choices("abcdefghijklmnopqrstuvwxyz", k=length))

    record: dict[str, Any] = {"id": rng.randrange(10 ** 7), "name": word(12), "email": word(8) + "@example.com", "active": True,
                              "tags": [word(5), word(6)], "orders": [], "stats": {"visits": 1000, "score": 4.25}, "note": ""}
    while len(minified(record)) + 80 < size:
        record["orders"].append({"sku": word(8), "title": word(20), "count": rng.randrange(9), "price": rng.randrange(9999) / 100})
    record["note"] = word(size - len(minified(record)))
    return minified(record)


class Server:
    def __init__(self, pid: int, port: int) -> None:
        wait_for("the server's start", lambda: ask((HOST, port), "PING") == b"PONG")
        self.pid, self.port, self.client = pid, port, Client(HOST, port, timeout=120)
        self.buffer = bytearray(1 << 18)

    def cpu_ns(self) -> int:
        time.sleep(0.01)  # the scheduler updates the counters when a thread sleeps
        return sum(int(open(path).read().split()[0]) for path in glob.glob(f"/proc/{self.pid}/task/*/schedstat"))

    def resident_bytes(self) -> int:
        return int(open(f"/proc/{self.pid}/statm").read().split()[1]) * os.sysconf("SC_PAGESIZE")

    def run(self, requests: Iterable[bytes]) -> None:
        """Each request ends with a PING, so that the replies need no parsing."""
        for request in requests:
            self.client.send_raw(request)
            tail = b""
            while not tail.endswith(b"+PONG\r\n"):
                size = self.client.sock.recv_into(self.buffer)
                assert size > 0, "the server has closed the connection"
                tail = tail[-7:] + self.buffer[max(0, size - 7):size]

    def cost_ns(self, requests: list[bytes], repeats: int = 3) -> float:
        before = self.cpu_ns()
        self.run(requests * repeats)
        return (self.cpu_ns() - before) / (len(requests) * repeats * DEPTH)


def batches(command: Callable[[int], Words], count: int = KEYS) -> Iterator[bytes]:
    for first in range(0, count, DEPTH):
        yield b"".join(encode(command(i)) for i in range(first, first + DEPTH)) + encode(["PING"])


@contextlib.contextmanager
def server(options: argparse.Namespace, kind: str) -> Iterator[Server]:
    port = 7001 if kind == "node" else 7002
    program = [options.node, "--nic", "kernel", "--lcores", "0-0"] if kind == "node" else [options.valkey, "--loadmodule", options.module]
    with tempfile.TemporaryDirectory() as directory:
        process = subprocess.Popen(["taskset", "-c", "0", *program, "--bind", HOST, "--port", str(port), "--save", "",
                                    "--dir", directory, "--logfile", directory + "/log"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            started = Server(process.pid, port)
            yield started
            assert not info(started.client, "errorstats"), info(started.client, "errorstats")
        finally:
            process.kill()
            process.wait()


def memory(options: argparse.Namespace) -> None:
    texts = [document(size).encode() for size in range(200, 2049)]
    rng.shuffle(texts)

    def per_key(kind: str, name: str, *path: str) -> float:
        with server(options, kind) as s:
            before = s.resident_bytes()
            s.run(batches(lambda i: [name, f"doc:{i}", *path, texts[i % len(texts)]], options.documents))
            return float((s.resident_bytes() - before) / options.documents)

    figure("memory_node_strings", per_key("node", "SET"), "bytes")
    for kind in options.kinds:
        figure(f"memory_{kind}", per_key(kind, "JSON.SET", "$"), "bytes")


def speed(options: argparse.Namespace) -> None:
    texts = [document(1024) for _ in range(500)]
    order = rng.sample(range(KEYS), KEYS)
    commands: dict[str, Callable[[int], Words]] = {
        "string_set": lambda i: ["SET", f"str:{i}", texts[i % 500]],
        "string_get": lambda i: ["GET", f"str:{order[i]}"],
        "set": lambda i: ["JSON.SET", f"doc:{i}", "$", texts[i % 500]],
        "get": lambda i: ["JSON.GET", f"doc:{order[i]}"],
        "get_dollar": lambda i: ["JSON.GET", f"doc:{order[i]}", "$"],
        "get_field": lambda i: ["JSON.GET", f"doc:{order[i]}", "$.stats.visits"],
        "increment": lambda i: ["JSON.NUMINCRBY", f"doc:{order[i]}", "$.stats.visits", 1],
    }
    requests = {name: list(batches(command)) for name, command in commands.items()}
    with contextlib.ExitStack() as stack:
        servers = {kind: stack.enter_context(server(options, kind)) for kind in options.kinds}
        rounds = [{f"{kind}_{name}": s.cost_ns(requests[name]) for name in commands for kind, s in servers.items()}
                  for _ in range(options.rounds)]
    for name in rounds[0]:
        figure(name, statistics.median(r[name] for r in rounds), "ns")
    pairs = [("node_get", "node_string_get"), ("node_get_dollar", "node_string_get")]
    pairs += [(f"valkey_{name}", f"node_{name}") for name in commands if options.module]
    for a, b in pairs:
        figure(f"{a}_to_{b}", statistics.median(r[a] / r[b] for r in rounds), "ratio")


def pinger(port: int, pipe: Connection) -> None:
    client = Client(HOST, port)
    os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))  # it shares its CPU with the other client
    while pipe.recv():
        times = []
        while not pipe.poll(0):
            start = time.perf_counter()
            client.call("PING")
            times.append((time.perf_counter() - start) * 1e6)
            time.sleep(0.0002)
        pipe.recv()
        pipe.send(sorted(times))


def shapes(size: int) -> Iterator[tuple[str, str, Callable[[int], Words]]]:
    """Yields a name, a document, and a command that changes a random field of it."""
    record = minified({"x": 1000, "name": "n" * 40, "tags": ["red", "green"], "size": {"w": 3}})
    count = size // (len(record) + 1)
    yield "array", "[" + ",".join([record] * count) + "]", lambda i: ["JSON.NUMINCRBY", "big", f"$[{rng.randrange(count)}].x", 1]
    members = size // (len(record) + 11)
    yield ("object", "{" + ",".join(f'"k{i}":{record}' for i in range(members)) + "}",
           lambda i: ["JSON.NUMINCRBY", "big", f"$.k{rng.randrange(members)}.x", 1])
    yield "string", '{"x":1,"s":"' + "s" * size + '"}', lambda i: ["JSON.STRAPPEND", "big", "$.s", '"s"']
    level = '{"x":1000,"items":[' + ",".join([record] * (count // 100)) + '],"d":'
    yield "deep", level * 100 + "0" + "}" * 100, lambda i: ["JSON.NUMINCRBY", "big", "$" + ".d" * rng.randrange(100) + ".x", 1]


def large(options: argparse.Namespace) -> None:
    with server(options, "node") as s:
        pipe, other = multiprocessing.Pipe()
        multiprocessing.Process(target=pinger, args=(s.port, other), daemon=True).start()

        def watch(name: str, *words: Any) -> None:
            request = encode(words) + encode(["PING"])
            pipe.send(True)
            start = time.perf_counter()
            s.run([request])
            wait_for("the save", lambda: info(s.client, "persistence")["rdb_bgsave_in_progress"] == "0")
            took = time.perf_counter() - start
            time.sleep(0.1)  # freeing continues after the reply
            pipe.send(True)
            times = pipe.recv()
            figure(f"{name}_took", took * 1000, "ms")
            figure(f"{name}_ping_p99", times[len(times) * 99 // 100], "us")
            figure(f"{name}_ping_max", times[-1], "us")

        s.run(batches(lambda i: ["HSET", "hash", f"field:{i}", "v" * 88], options.megabytes * 10000))
        watch("hash_hgetall", "HGETALL", "hash")
        watch("hash_bgsave", "BGSAVE")
        watch("hash_del", "DEL", "hash")
        watch("plain_set", "SET", "plain", "s" * options.megabytes * 10 ** 6)
        s.client.call("DEL", "plain")
        s.client.call("JSON.SET", "small", "$", document(1024))
        small = list(batches(lambda i: ["JSON.NUMINCRBY", "small", "$.stats.visits", 1]))
        for name, text, change in shapes(options.megabytes * 10 ** 6):
            watch(f"{name}_set", "JSON.SET", "big", "$", text)
            figure(f"{name}_memory_to_text", s.client.call("MEMORY", "USAGE", "big") / len(text), "ratio")
            watch(f"{name}_get", "JSON.GET", "big")
            watch(f"{name}_descent", "JSON.GET", "big", "$..x")
            watch(f"{name}_bgsave", "BGSAVE")
            ratios = [s.cost_ns(list(batches(change)), 1) / s.cost_ns(small) for _ in range(options.rounds)]
            figure(f"{name}_change_to_1kb", statistics.median(ratios), "ratio")
            watch(f"{name}_del", "JSON.DEL", "big")
        pipe.send(False)


def main() -> None:
    parts = {"memory": memory, "speed": speed, "large": large}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("part", choices=parts)
    for name in "node", "valkey", "module":
        parser.add_argument(f"--{name}", required=True)
    for name in "documents", "megabytes", "rounds":
        parser.add_argument(f"--{name}", type=int, required=True)
    options = parser.parse_args()
    options.kinds = ["node", "valkey"] if options.module else ["node"]
    parts[options.part](options)


if __name__ == "__main__":
    main()
