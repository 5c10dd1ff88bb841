"""The client of run.sh. Usage: measure.py MAXMEMORY_MB WAIT_S LARGEST_KB NAME,idle|busy|large,HOST,PORT..."""
import os
import random
import sys
import time

from tests.lib.resp import Client, Error

MB = 1 << 20
SIZES = (500, 1200, 3000, 7000)
HOT_EVERY = 12
STEPS = 4  # per size, of at least one second each, which is the resolution of the LRU clock
BATCH_BYTES = 128 << 10
LARGE_BYTES_MIN = 16 << 10
GOAL = 1.25


class Server:
    def __init__(self, spec: str) -> None:
        self.name, self.load, host, port = spec.split(",")
        self.client = Client(host, int(port))
        self.pid = int(self.info("server")["process_id"])
        self.start_bytes = self.resident_bytes()
        self.written = 0
        self.hot: list[bytes] = []
        self.rng = random.Random(1)
        self.peak = 0.0
        self.reached_s: float | None = None

    def info(self, section: str) -> dict[str, str]:
        lines = self.client.call("INFO", section).decode().splitlines()
        return dict(line.split(":", 1) for line in lines if ":" in line)

    def resident_bytes(self) -> int:
        with open(f"/proc/{self.pid}/statm") as statm:
            return int(statm.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")

    def growth_mb(self) -> float:
        growth = (self.resident_bytes() - self.start_bytes) / MB
        self.peak = max(self.peak, growth)
        return growth

    def write(self, size: int, total_bytes: int, adds_hot_keys: bool) -> None:
        """Writes new keys, and then uses all hot keys."""
        tail = b"\r\n$%d\r\n%s\r\n" % (size, b"v" * size)
        count = BATCH_BYTES // size
        for _ in range(total_bytes // (count * size)):
            keys = [b"key:%08d" % i for i in range(self.written, self.written + count)]
            self.client.send_raw(b"".join(b"*3\r\n$3\r\nSET\r\n$12\r\n" + key + tail for key in keys))
            for _ in keys:
                if isinstance(reply := self.client.read(), Error):
                    sys.exit(f"{self.name} rejected a write: {reply!r}")
            if adds_hot_keys:
                self.hot += keys[-self.written % HOT_EVERY::HOT_EVERY]
            self.written += count
        for first in range(0, len(self.hot), 500):
            self.client.call("TOUCH", *self.hot[first:first + 500])

    def write_large(self, largest_bytes: int, total_bytes: int) -> None:
        """Writes new keys with log-uniform sizes."""
        while total_bytes > 0:
            size = int(LARGE_BYTES_MIN * (largest_bytes / LARGE_BYTES_MIN) ** self.rng.random())
            if isinstance(reply := self.client.call("SET", b"key:%08d" % self.written, b"v" * size), Error):
                sys.exit(f"{self.name} rejected a write: {reply!r}")
            self.written += 1
            total_bytes -= size


def finish_second(begun: float) -> None:
    time.sleep(max(0.0, begun + 1 - time.monotonic()))


def shift(servers: list[Server], maxmemory_mb: int) -> None:
    for size in SIZES:
        for _ in range(STEPS):
            begun = time.monotonic()
            for server in servers:
                server.write(size, maxmemory_mb * MB // STEPS, True)
                server.growth_mb()
            finish_second(begun)


def settle(servers: list[Server], maxmemory_mb: int, wait_s: int, largest_bytes: int) -> None:
    """Busy servers get a tenth of maxmemory in new values per second, and those with large values all of it."""
    start = time.monotonic()
    while (begun := time.monotonic()) < start + wait_s:
        for server in servers:
            if server.load == "busy":
                server.write(SIZES[-1], maxmemory_mb * MB // 10, False)
            elif server.load == "large":
                server.write_large(largest_bytes, maxmemory_mb * MB)
            if server.growth_mb() > GOAL * maxmemory_mb:
                server.reached_s = None
            elif server.reached_s is None:
                server.reached_s = time.monotonic() - start
        finish_second(begun)


def report(servers: list[Server], maxmemory_mb: int) -> None:
    print(f"\n{'MB':16}{'peak':>8}{'growth':>8}{'ratio':>8}{f'{GOAL} after':>12}{'in slabs':>10}{'unpurged':>10}{'moves':>10}")
    figures = []
    for server in servers:
        growth, memory = server.growth_mb(), server.info("memory")
        reached = "never" if server.reached_s is None else f"{server.reached_s:.0f} s"
        print(f"{server.name + ', ' + server.load:16}{server.peak:8.0f}{growth:8.0f}{growth / maxmemory_mb:8.2f}{reached:>12}"
              f"{int(memory['allocator_frag_bytes']) / MB:10.0f}{int(memory['allocator_rss_bytes']) / MB:10.0f}"
              f"{server.info('stats')['active_defrag_hits']:>10}")
        figures.append(f"defrag {server.name}_{server.load}_growth {growth / maxmemory_mb:.2f} x")
    print("", *figures, sep="\n")


def main() -> None:
    maxmemory_mb, wait_s, largest_kb = map(int, sys.argv[1:4])
    servers = [Server(spec) for spec in sys.argv[4:]]
    shift(servers, maxmemory_mb)
    settle(servers, maxmemory_mb, wait_s, largest_kb << 10)
    report(servers, maxmemory_mb)


if __name__ == "__main__":
    main()
