#!/usr/bin/env python3
"""Writes and reads values around the sizes at which buffers and segments change, over IPv4 and IPv6, with both
congestion controls and during a packet capture. A replica must end up with the same values."""
import random
import time
from concurrent.futures import ThreadPoolExecutor

from tests.lib.resp import Client
from tests.lib.stock import info

PRIMARY, PRIMARY6, REPLICA = "10.77.0.1", "fd77::1", "10.77.0.2"
EDGES = [2048, 4096, 8192, 14320, 32768, 65160, 65536, 131072, 1 << 20, 2 << 20]


def exercise(host: str, seed: int) -> dict[str, bytes]:
    """Returns the values that it has stored."""
    rng = random.Random(seed)
    client = Client(host)
    stored = {}
    for edge in EDGES:
        first, second = (rng.randbytes(edge + rng.randint(-60, 60)) for _ in range(2))
        a, b = f"{seed}:{edge}:a", f"{seed}:{edge}:b"
        writes = [("SET", a, first), ("SET", b, second, "EX", "1000"), ("MSET", a, second, b, first)]
        assert client.pipeline(writes) == [b"OK"] * 3
        # The first reply must keep its value, although the key is overwritten before the reply has been sent.
        replies = client.pipeline([("GET", a), ("COPY", b, a, "REPLACE"), ("MGET", a, b), ("PING",)])
        assert replies == [second, 1, [first, first], b"PONG"], f"wrong reply for {edge} bytes from {host}"
        stored[a] = stored[b] = first
    client.send("GET", a)  # and disconnects while the reply is being sent
    client.close()
    return stored


def exercise_all(seed: int) -> dict[str, bytes]:
    with ThreadPoolExecutor() as pool:
        parts = pool.map(exercise, [PRIMARY, PRIMARY6, PRIMARY], range(seed, seed + 3))
    return {key: value for part in parts for key, value in part.items()}


def bytes_per_frame(before: dict[str, str], after: dict[str, str], direction: str) -> float:
    total, frames = (int(after[f"net_{direction}_{n}"]) - int(before[f"net_{direction}_{n}"]) for n in ("bytes", "frames"))
    return total / frames


def main() -> None:
    primary, replica = Client(PRIMARY), Client(REPLICA)
    before = info(primary, "slotwire")
    stored = exercise_all(10)
    after = info(primary, "slotwire")
    for direction in ("rx", "tx"):
        assert bytes_per_frame(before, after, direction) > 1514, f"no large segments in direction {direction}"

    assert replica.call("REPLICAOF", PRIMARY, "6379") == b"OK"
    assert primary.call("CONFIG", "SET", "tcp-congestion-control", "bbr") == b"OK"
    stored |= exercise_all(20)

    primary.call("CAPTURE", "START", "FILE", "large.pcapng", "PACKETS", "2000")
    stored |= exercise(PRIMARY, 30)
    primary.call("CAPTURE", "STOP")

    assert primary.call("SET", "last", "1") == b"OK"
    deadline = time.monotonic() + 120
    while replica.call("GET", "last") != b"1":
        assert time.monotonic() < deadline, "the replica does not catch up"
        time.sleep(0.05)
    for key, value in stored.items():
        assert replica.call("GET", key) == value, f"{key} differs on the replica"
    assert replica.call("REPLICAOF", "NO", "ONE") == b"OK"
    for node in (primary, replica):
        assert info(node, "slotwire")["net_rx_l4_checksum_bad"] == "0"
        assert node.call("FLUSHALL") == b"OK"


main()
