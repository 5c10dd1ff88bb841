"""measure.py PRIMARY REPLICA PID KEYS SIZE SERIES: overwrites random keys on the primary, whose process is PID,
while a backup reads 2 MB/s and while the replica resynchronises. Prints one line for each figure. Writes the write
rates around the resync to the file SERIES. run.sh runs it in a lab."""
import json
import os
import random
import re
import socket
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from tests.lib.cluster import Node, end_with, expect, within

PRIMARY, REPLICA = Node(sys.argv[1]), Node(sys.argv[2])
PID, KEYS, SIZE = map(int, sys.argv[3:6])
SAMPLES_PER_SECOND = 4
BASELINE_SECONDS, BACKUP_SECONDS = 5, 10
RESYNC_SECONDS_MAX = 30 + KEYS * SIZE // 25_000_000
BACKUP_BYTES_PER_SECOND = 2 << 20
PACED_RATE, PACED_BATCH = 20_000, 200
FILL = """for i = tonumber(ARGV[1]), tonumber(ARGV[2]) - 1 do
  local at = i * 7919 % 60000 + 1
  redis.call('SET', string.format('key:%012d', i), string.sub(ARGV[4], at, at + ARGV[3] - 1)) end"""


def field(node: Node, name: str) -> int:
    match = re.search(rb"^%s:(\d+)" % name.encode(), node.call("INFO", "stats", "replication"), re.M)
    return int(match[1]) if match else 0


def resident_mb() -> float:
    with open(f"/proc/{PID}/statm", encoding="ascii") as file:
        return int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE") / 1e6


def rates(seconds: int, done: Callable[[], bool] = lambda: False) -> list[float]:
    """Returns the commands per second in each sample."""
    result: list[float] = []
    start = at = time.monotonic()
    count = field(PRIMARY, "total_commands_processed")
    while at < start + seconds and not (result and done()):
        time.sleep(max(0, start + (len(result) + 1) / SAMPLES_PER_SECOND - time.monotonic()))
        total, now = field(PRIMARY, "total_commands_processed"), time.monotonic()
        # A server that did not answer has spent several samples at this rate.
        samples = max(1, round((now - start) * SAMPLES_PER_SECOND) - len(result))
        result += [(total - count) / (now - at)] * samples
        at, count = now, total
    return result


def report(name: str, during: list[float], baseline: list[float]) -> None:
    seconds = [statistics.mean(during[i:i + SAMPLES_PER_SECOND]) for i in range(max(1, len(during) - SAMPLES_PER_SECOND + 1))]
    print(f"{name}_baseline {statistics.mean(baseline):.0f} SET/s")
    print(f"{name}_mean {statistics.mean(during) / statistics.mean(baseline):.2f} x")
    print(f"{name}_worst_second {min(seconds) / statistics.mean(baseline):.2f} x", flush=True)


def has_caught_up(offsets: list[int]) -> bool:
    """Asks the primary, because a replica that loads may answer late. A replica acknowledges once a second, so its
    offset is compared with the primary's of a second ago. offsets collects those, one for each sample."""
    text = PRIMARY.call("INFO", "replication")
    offsets.append(int(text.split(b"master_repl_offset:")[1].split()[0]))
    replica = re.search(rb"state=online,offset=([1-9]\d*)", text)
    return replica is not None and int(replica[1]) >= offsets[max(0, len(offsets) - 1 - SAMPLES_PER_SECOND)]


def resync(name: str) -> list[float]:
    """Returns the write rates until the replica has caught up."""
    attempts, before = field(PRIMARY, "sync_full"), resident_mb()
    peak = before
    offsets: list[int] = []

    def done() -> bool:
        nonlocal peak
        peak = max(peak, resident_mb())
        return has_caught_up(offsets)

    REPLICA.call("REPLICAOF", PRIMARY.host, PRIMARY.port)
    during = rates(RESYNC_SECONDS_MAX, done)
    print(f"{name}_duration {len(during) / SAMPLES_PER_SECOND:.2f} s")
    print(f"{name}_completed {int(len(during) < RESYNC_SECONDS_MAX * SAMPLES_PER_SECOND)} times")
    print(f"{name}_attempts {field(PRIMARY, 'sync_full') - attempts} times")
    print(f"{name}_resident_growth {peak - before:.0f} MB", flush=True)
    return during


def replica_empty() -> None:
    within(300, "the replica is a primary", lambda: REPLICA.call("REPLICAOF", "NO", "ONE") == b"OK")
    within(300, "the replica is empty", lambda: REPLICA.call("FLUSHALL", "SYNC") == b"OK")


@contextmanager
def in_thread(run: Callable[[threading.Event], None]) -> Iterator[None]:
    stop = threading.Event()
    thread = threading.Thread(target=run, args=(stop,))
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def backup_read(stop: threading.Event) -> None:
    with socket.create_connection((PRIMARY.host, PRIMARY.port)) as link:
        link.sendall(b"REPLCONF capa eof rdb-only 1\r\n")
        link.recv(16)
        link.sendall(b"SYNC\r\n")
        while not stop.is_set() and (data := link.recv(65536)):
            time.sleep(len(data) / BACKUP_BYTES_PER_SECOND)


def paced_write(stop: threading.Event) -> None:
    tail = b"\r\n$%d\r\n%s\r\n" % (SIZE, random.randbytes(SIZE))
    due = time.monotonic()
    with socket.create_connection((PRIMARY.host, PRIMARY.port)) as link:
        link.sendall(b"CLIENT REPLY OFF\r\n")
        while not stop.wait(max(0, due - time.monotonic())):
            link.sendall(b"".join(b"*3\r\n$3\r\nSET\r\n$16\r\nkey:%012d%s" % (random.randrange(KEYS), tail)
                                  for _ in range(PACED_BATCH)))
            due += PACED_BATCH / PACED_RATE


def main() -> None:
    random.seed(1)
    noise = random.randbytes(60000 + SIZE)
    for first in range(0, KEYS, 50000):
        PRIMARY.call("EVAL", FILL, 0, first, min(first + 50000, KEYS), SIZE, noise)
    expect("the primary's keys", PRIMARY.call("DBSIZE"), KEYS)
    with in_thread(paced_write):
        resync("paced")
    replica_empty()
    with subprocess.Popen(["redis-benchmark", "-h", PRIMARY.host, "-t", "set", "-r", str(KEYS), "-d", str(SIZE), "-c", "20",
                           "-P", "16", "-n", "2000000000"], stdout=subprocess.DEVNULL) as writers:
        try:
            before = rates(BASELINE_SECONDS)
            during = resync("resync")
            after = rates(BASELINE_SECONDS)
            report("resync", during, after)
            replica_empty()
            alone = rates(BASELINE_SECONDS)
            with in_thread(backup_read):
                report("backup", rates(BACKUP_SECONDS), alone)
        finally:
            writers.kill()
    with open(sys.argv[6], "w", encoding="ascii") as file:
        json.dump({"per_second": SAMPLES_PER_SECOND, "before": before, "during": during, "after": after}, file)


end_with(main)
