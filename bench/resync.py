#!/usr/bin/env python3
"""resync.py KEYS SIZE: overwrites random keys on node 1, while node 2 resynchronises and while a backup reads 2 MB/s.
Prints one line for each figure, and the rate of each second on standard error. bench/resync.sh runs it in a lab."""
import os
import re
import socket
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Callable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "tests", "lib"))
from cluster import Ours, end_with  # noqa: E402

PRIMARY, REPLICA = Ours(1), Ours(2)
BASELINE_SECONDS, BACKUP_SECONDS, RESYNC_SECONDS_MAX = 5, 15, 300
BACKUP_BYTES_PER_SECOND = 2 << 20


def field(node: Ours, name: str) -> int:
    match = re.search(rb"^%s:(\d+)" % name.encode(), node.call("INFO", "stats", "replication"), re.M)
    return int(match[1]) if match else 0


def rates(what: str, seconds: int, done: Callable[[], bool] = lambda: False) -> list[float]:
    result: list[float] = []
    at, count = time.monotonic(), field(PRIMARY, "total_commands_processed")
    while len(result) < seconds and not (result and done()):
        time.sleep(1)
        now, total = time.monotonic(), field(PRIMARY, "total_commands_processed")
        result.append((total - count) / (now - at))
        at, count = now, total
    print("%s, thousand SET/s: %s" % (what, " ".join("%.0f" % (rate / 1000) for rate in result)), file=sys.stderr)
    return result


def report(name: str, during: list[float], baseline: list[float]) -> None:
    print("%s_mean %.2f x" % (name, statistics.mean(during) / statistics.mean(baseline)))
    print("%s_worst_second %.2f x" % (name, min(during) / statistics.mean(baseline)), flush=True)


def has_caught_up() -> bool:
    return (b"master_link_status:up" in REPLICA.call("INFO", "replication") and
            field(PRIMARY, "master_repl_offset") - field(REPLICA, "master_repl_offset") < 16 << 20)


def resync(name: str) -> None:
    REPLICA.call("REPLICAOF", PRIMARY.host, PRIMARY.port)
    during = rates(name, RESYNC_SECONDS_MAX, has_caught_up)
    report(name, during, rates("with a replica", BASELINE_SECONDS))
    print("%s_duration %d s" % (name, len(during)))
    REPLICA.call("REPLICAOF", "NO", "ONE")
    REPLICA.call("FLUSHALL", "SYNC")


def backup(name: str) -> None:
    def read() -> None:
        with socket.create_connection((PRIMARY.host, PRIMARY.port)) as link:
            link.sendall(b"REPLCONF capa eof\r\nREPLCONF rdb-only 1\r\nSYNC\r\n")
            while not stop.is_set() and (data := link.recv(65536)):
                time.sleep(len(data) / BACKUP_BYTES_PER_SECOND)

    baseline, stop = rates("alone", BASELINE_SECONDS), threading.Event()
    reader = threading.Thread(target=read)
    reader.start()
    during = rates(name, BACKUP_SECONDS)
    stop.set()
    reader.join()
    report(name, during, baseline)


def main() -> None:
    keys, size = sys.argv[1:]
    sets = ["redis-benchmark", "-h", PRIMARY.host, "-t", "set", "-r", keys, "-d", size, "-c", "20", "-P", "16", "-n"]
    subprocess.run([*sets, str(2 * int(keys))], stdout=subprocess.DEVNULL, check=True)
    with subprocess.Popen([*sets, "2000000000"], stdout=subprocess.DEVNULL) as writers:
        try:
            backup("backup")
            resync("resync")
            PRIMARY.call("CONFIG", "SET", "repl-spill-limit", 0)
            resync("resync_without_spilling")
        finally:
            writers.kill()


end_with(main)
