"""One measurement of run.sh on two empty cluster nodes.

measure.py ADDRESS ADDRESS TYPE ELEMENTS

Prints one line for each phase: its name, the longest write and the p99 in ms, its seconds, and the number of writes."""
import itertools
import os
import random
import sys
import time
from typing import Callable

from bench.cluster.migration.measure import TIMEOUT_S, Background, between, migration_start, percentile, poll, probe, succeeded
from tests.lib.cluster import SLOTS, Failed, Node, all_ok, end_with, expect, key_slot
from tests.lib.resp import Client

KEY = "large"
FILL_STEP = 10000
IDLE_S = 1
# For each type: the Lua that adds element i, and the writes for a random element, which the client takes in turn.
TYPES = {
    "hash": ("redis.call('HSET', KEYS[1], 'f' .. i, i)", ["HINCRBY {key} f{i} 1"]),
    "hash_ttl": ("redis.call('HSETEX', KEYS[1], 'EX', 86400 + i, 'FIELDS', 1, 'f' .. i, i)",
                 ["HINCRBY {key} f{i} 1", "HEXPIRE {key} 90000 FIELDS 1 f{i}"]),
    "set": ("redis.call('SADD', KEYS[1], 'm' .. i)", ["SREM {key} m{i}", "SADD {key} n{i}"]),
    "zset": ("redis.call('ZADD', KEYS[1], i, 'm' .. i)", ["ZINCRBY {key} 1000 m{i}"]),
    "list": ("redis.call('RPUSH', KEYS[1], 'e' .. i)", ["RPUSH {key} e{i}", "LPOP {key}", "LSET {key} {i} x"]),
    "stream": ("redis.call('XADD', KEYS[1], i .. '-1', 'f', i)", ["XADD {key} * f {i}", "XDEL {key} {i}-1"]),
}


def fill(node: Node, lua: str, elements: int) -> None:
    script = "for i = tonumber(ARGV[1]), tonumber(ARGV[2]) do %s end return 1" % lua
    for first in range(1, elements + 1, FILL_STEP):
        expect("filling", node.call("EVAL", script, 1, KEY, first, min(first + FILL_STEP - 1, elements)), 1)


def idle(_nodes: list[Node]) -> None:
    time.sleep(IDLE_S)


def save(nodes: list[Node]) -> None:
    def persistence() -> bytes:
        return bytes(nodes[0].call("INFO", "persistence"))

    expect("BGSAVE", nodes[0].call("BGSAVE"), b"Background saving started")
    poll("the save", lambda: b"rdb_bgsave_in_progress:0" in persistence())
    if b"rdb_last_bgsave_status:ok" not in persistence():
        raise Failed("BGSAVE has failed")


def migrate(nodes: list[Node]) -> None:
    slot = key_slot(KEY.encode())
    migration_start(nodes[0], nodes[1], slot, slot)
    poll("the migration", lambda: succeeded(nodes[1], b"IMPORT"))


def measure(nodes: list[Node], phase: Callable[[list[Node]], None], command: Callable[[], tuple[str, ...]]) -> str:
    writer = Background(probe, nodes, command)
    time.sleep(0.3)
    start = time.monotonic()
    phase(nodes)
    end = time.monotonic()
    # A write that waits from the start of the phase may have been sent just before it.
    samples = between(writer.result(), start - 0.01, end)
    if any(code != b"MOVED" for sample in samples for code in sample[2]):
        raise Failed("a write has failed")
    times = [sample[1] * 1e3 for sample in samples]
    return "%.1f %.2f %.2f %d" % (max(times), percentile(times, 99), end - start, len(times))


def main() -> None:
    nodes, (lua, writes), elements = [Node(host) for host in sys.argv[1:3]], TYPES[sys.argv[3]], int(sys.argv[4])
    for node in nodes:
        node.client = Client(node.host, timeout=TIMEOUT_S)
    os.sched_setaffinity(0, {1})
    nodes[0].call("CLUSTER", "ADDSLOTSRANGE", 0, SLOTS - 1)
    nodes[0].call("CLUSTER", "MEET", nodes[1].host, nodes[1].port)
    all_ok(nodes)
    fill(nodes[0], lua, elements)
    rng, turns = random.Random(1), itertools.cycle(writes)

    def command() -> tuple[str, ...]:
        return tuple(next(turns).format(key=KEY, i=rng.randrange(1, elements - 1)).split())

    for name, phase in (("nothing", idle), ("bgsave", save), ("migration", migrate)):
        print(name, measure(nodes, phase, command), flush=True)


if __name__ == "__main__":
    end_with(main)
