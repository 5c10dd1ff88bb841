"""measure.py PRIMARIES KILLED VALKEY SEED: kills one primary, and then KILLED others at the same time. Prints the
milliseconds until the first one's replica is promoted, and until the last of the others' replicas is.

The surviving primaries are paused at random, so that they answer late. run.sh runs this in a lab."""
import os
import random
import signal
import sys
import threading
import time
from typing import Any

from tests.lib.cluster import SLOTS, Failed, Ours, all_ok, end_stock, end_with, stock_nodes, within

LATE_SECONDS = 0.3
SETTLE_SECONDS = 6  # more than the node timeout
GIVE_UP_SECONDS = 60


def form(primaries: list[Any], replicas: list[Any]) -> None:
    nodes, count = primaries + replicas, len(primaries)
    for i, node in enumerate(primaries):
        node.call("CLUSTER", "SET-CONFIG-EPOCH", i + 1)
        node.call("CLUSTER", "ADDSLOTSRANGE", SLOTS * i // count, SLOTS * (i + 1) // count - 1)
    for i, node in enumerate(nodes):
        for other in nodes[i + 1:]:
            node.call("CLUSTER", "MEET", other.host, other.port)
    all_ok(nodes, 90)
    for replica, primary in zip(replicas, primaries):
        within(30, "a replica follows", lambda: replica.call("CLUSTER", "REPLICATE", primary.id()) == b"OK")
    for replica in replicas:
        within(60, "a replica is synchronised", lambda: b"link_status:up" in replica.call("INFO", "replication"))


def delay(pid: int, rng: random.Random, stop: threading.Event) -> None:
    while not stop.is_set():
        os.kill(pid, signal.SIGSTOP)
        time.sleep(rng.uniform(0, LATE_SECONDS))
        os.kill(pid, signal.SIGCONT)
        time.sleep(0.03)


def last_promotion_ms(victims: list[int], replicas: list[Any], voters: list[int], rng: random.Random) -> float:
    stop = threading.Event()
    threads = [threading.Thread(target=delay, args=(pid, random.Random(rng.random()), stop)) for pid in voters]
    time.sleep(SETTLE_SECONDS)
    for thread in threads:
        thread.start()
    try:
        start = time.monotonic()
        for pid in victims:
            os.kill(pid, signal.SIGKILL)
        while replicas := [node for node in replicas if node.call("ROLE")[0] != b"master"]:
            if time.monotonic() - start > GIVE_UP_SECONDS:
                raise Failed("%r were not promoted" % replicas)
            time.sleep(0.02)
        return (time.monotonic() - start) * 1000
    finally:
        stop.set()
        for thread in threads:
            thread.join()


def main() -> None:
    count, killed, valkey, seed = map(int, sys.argv[1:])
    rng = random.Random(seed)
    ours = [Ours(i) for i in range(1, count - valkey + killed + 2)]
    stock = stock_nodes(range(7000, 7000 + valkey), os.environ["LAB_DIR"])
    try:
        primaries, replicas = ours[:count - valkey] + stock, ours[count - valkey:]
        form(primaries, replicas)
        pids = [node.pid() for node in primaries]
        one = last_promotion_ms([pids[killed]], [replicas[killed]], pids[killed + 1:], rng)
        print("%.0f %.0f" % (one, last_promotion_ms(pids[:killed], replicas[:killed], pids[killed + 1:], rng)))
    finally:
        end_stock(stock)


end_with(main)
