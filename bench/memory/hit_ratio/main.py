"""Replays access traces on a node and on Valkey; see run.sh.

Each access is "SET key value NX". Like a GET followed by a SET on a miss, it counts as a use of a key that exists and
stores one that does not. Unlike that pair, it can be pipelined without changing the order of accesses."""
import argparse
import os
import socket
import sys
import time

from bench.lib import chart
from bench.memory.hit_ratio import models, traces

PIPELINE = 32  # fits in Valkey's shared query buffer, which would otherwise grow at the expense of keys
HIT, MISS = b"$-1\r\n", b"+OK\r\n"
RUNS = (("slotwire", "allkeys-s3fifo"), ("slotwire", "allkeys-lru"), ("slotwire", "allkeys-lfu"),
        ("valkey", "allkeys-lru"), ("valkey", "allkeys-lfu"))
MODELS = (("S3-FIFO model", models.s3fifo), ("exact LRU", models.lru))
# In the order of RUNS and MODELS.
STYLES = (*map(chart.Style, (chart.BLUE, chart.GREEN, chart.SKY, chart.RED, chart.ORANGE)),
          chart.Style(chart.BLACK, chart.DASHED), chart.Style(chart.GREY, chart.DOTTED))


class Server:
    def __init__(self, address: str, counts_own_memory: bool) -> None:
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), timeout=30)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")
        # Valkey counts its own megabyte against maxmemory. It gets that in addition, or small sizes would say little.
        self.own_bytes = int(self.call("INFO memory").split("used_memory:")[1].split()[0]) if counts_own_memory else 0

    def call(self, command: str) -> str:
        self.socket.sendall(command.encode() + b"\r\n")
        reply = self.input.readline().decode()
        if reply[:1] not in ("+", ":", "$"):
            sys.exit(f"{command} failed: {reply.strip() or 'the server closed the connection'}")
        return self.input.read(int(reply[1:]) + 2).decode() if reply[0] == "$" else reply[1:].strip()

    def reset(self, policy: str, limit_bytes: int) -> None:
        """Empties the server. The detour through noeviction discards what the policy has learned."""
        for command in ("CONFIG SET maxmemory 0 maxmemory-policy noeviction", "FLUSHALL SYNC",
                        f"CONFIG SET maxmemory {limit_bytes + self.own_bytes} maxmemory-policy {policy}"):
            self.call(command)
            time.sleep(0.03)  # for the background work

    def replay(self, batches: list[tuple[int, bytes]], rate: int) -> float:
        hits, done, start = 0, 0, time.monotonic()
        for count, requests in batches:
            self.socket.sendall(requests)
            replies = self.input.read(count * len(HIT))
            found = replies.count(HIT)
            if found + replies.count(MISS) != count:
                sys.exit(f"SET failed: {replies.replace(HIT, b'').replace(MISS, b'').decode(errors='replace')}")
            hits, done = hits + found, done + count
            if rate:
                time.sleep(max(0, start + done / rate - time.monotonic()))
        return hits / done


def batches_of(trace: list[int], value_bytes: int) -> list[tuple[int, bytes]]:
    request = b"*4\r\n$3\r\nSET\r\n$12\r\nkey:%%08x\r\n$%d\r\n%s\r\n$2\r\nNX\r\n" % (value_bytes, b"v" * value_bytes)
    parts = (trace[i:i + PIPELINE] for i in range(0, len(trace), PIPELINE))
    return [(len(keys), b"".join(request % key for key in keys)) for keys in parts]


def measure(name: str, trace: list[int], servers: dict[str, Server], args: argparse.Namespace) -> dict[str, list[float]]:
    """Prints one table. The models get as many objects as the node holds with allkeys-s3fifo."""
    batches = batches_of(trace, args.value_bytes)
    titles = [f"{server} {policy.removeprefix('allkeys-')}" for server, policy in RUNS] + [title for title, _ in MODELS]
    curves: dict[str, list[float]] = {title: [] for title in titles}
    print(f"\n{name}: {len(trace)} accesses to {len(set(trace))} keys; hit ratio (objects held)")
    print(f"{'KiB':>6}" + "".join(f"{title:>17}" for title in titles))
    for size_kib in args.sizes:
        cells = []
        for server, policy in RUNS:
            servers[server].reset(policy, size_kib * 1024)
            cells.append((servers[server].replay(batches, args.rate), int(servers[server].call("DBSIZE"))))
        objects = max(1, cells[0][1])
        cells += [(model(trace, objects), objects) for _, model in MODELS]
        print(f"{size_kib:6}" + "".join(f"{ratio:9.3f} {f'({count})':>7}" for ratio, count in cells), flush=True)
        for title, (ratio, _) in zip(titles, cells):
            curves[title].append(ratio)
    return curves


def positive(word: str) -> int:
    if int(word) <= 0:
        raise ValueError(word)
    return int(word)


def sizes(words: str) -> list[int]:
    return sorted(map(positive, words.split() or [""]))


def panel(trace: str, sizes_kib: list[int], curves: dict[str, list[float]]) -> chart.Panel:
    result = chart.Panel(f"Hit ratio: {trace}", chart.logarithmic_at(sizes_kib, "maxmemory (KiB)"),
                         chart.linear([ratio for curve in curves.values() for ratio in curve]))
    for (label, curve), style in zip(curves.items(), STYLES):
        result.line(zip(sizes_kib, curve), style, label)
    return result


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("traces", nargs="+")
    parser.add_argument("--check", action="store_true", help="only validate the arguments and traces")
    parser.add_argument("--sizes", type=sizes, required=True)
    parser.add_argument("--rate", type=int, default=0)
    for option in ("--accesses", "--value-bytes"):
        parser.add_argument(option, type=positive, required=True)
    for option in ("--node", "--valkey", "--plot", "--credit"):
        parser.add_argument(option, default="")
    args = parser.parse_args()
    try:
        loaded = [(os.path.basename(path).split(".")[0], traces.read(path, args.accesses)) for path in args.traces]
    except traces.BadTrace as error:
        sys.exit(str(error))
    if args.check:
        return
    servers = {"slotwire": Server(args.node, False), "valkey": Server(args.valkey, True)}
    results = [(name, measure(name, trace, servers, args)) for name, trace in loaded]
    print()
    for name, curves in results:
        for title, curve in curves.items():
            for size_kib, ratio in zip(args.sizes, curve):
                print(f"hit-ratio {name}_{title.replace(' ', '_')}_{size_kib}k {ratio:.3f} ratio")
    with open(args.plot, "w") as f:
        f.write(chart.svg([panel(name, args.sizes, curves) for name, curves in results], args.credit))


main()
