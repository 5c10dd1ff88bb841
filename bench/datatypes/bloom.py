"""False-positive rates of Bloom filters, and PING latency during commands on a filter of 100 MB"""
import multiprocessing
import random
import sys
import time
from typing import Callable

from bench.latency.longwork.measure import pinger
from tests.lib.resp import Client, Error, encode

PROBES = 2_000_000
LARGE_CAPACITY = 76_000_000  # 100 MB at a rate of 0.01
CHUNK_BYTES = 16 << 20
# Runs a command for the items from ARGV[2] to ARGV[3], and returns the sum of its replies.
EACH = """local sum = 0
for first = tonumber(ARGV[2]), ARGV[3] - 1, 100 do
    local items = {}
    for i = 1, 100 do items[i] = 'item:' .. (first + i) end
    for _, reply in ipairs(redis.call(ARGV[1], KEYS[1], unpack(items))) do sum = sum + reply end
end
return sum"""


def false_positives(client: Client) -> None:
    """Every sub-filter is full, which is the worst case."""
    for name, capacity, expansion, items in (("nonscaling", 100_000, 0, 100_000), ("from_10000", 10_000, 2, 310_000),
                                             ("from_100", 100, 2, 102_300)):
        for rate in 0.01, 0.001, 0.00001:
            client.pipeline([("DEL", "f"), ("BF.RESERVE", "f", rate, capacity, "EXPANSION", expansion),
                             ("EVAL", EACH, 1, "f", "BF.MADD", 0, items)])
            found = client.call("EVAL", EACH, 1, "f", "BF.MEXISTS", items, items + PROBES)
            print(f"bloom false_positives_{name}_{rate} {100 * found / PROBES:.4f} percent")


def latencies(host: str, client: Client) -> None:
    def prepared(*commands: tuple[object, ...]) -> Callable[[], None]:
        requests = list(map(encode, commands))

        def run() -> None:
            for request in requests:
                client.send_raw(request)
                reply = client.read()
                assert not isinstance(reply, Error), reply
        return run

    def save() -> None:
        prepared(("BGSAVE",))()
        while b"rdb_bgsave_in_progress:1" in client.call("INFO", "persistence"):
            client.call("BF.ADD", "large", rng.random())
            time.sleep(0.001)

    rng = random.Random(1)
    begin, end = multiprocessing.Event(), multiprocessing.Event()
    results: "multiprocessing.Queue[list[float]]" = multiprocessing.Queue()
    multiprocessing.Process(target=pinger, args=(host, 6379, begin, end, results), daemon=True).start()
    chunk, starts = rng.randbytes(CHUNK_BYTES), range(1, 6 * CHUNK_BYTES, CHUNK_BYTES)
    for name, work in (("sadd", prepared(("SADD", "set", *range(500_000)))),
                       ("set", prepared(*(("SET", "string", chunk) for _ in starts))),
                       ("get", prepared(*(("GET", "string") for _ in starts))),
                       ("reserve", prepared(("BF.RESERVE", "large", 0.01, LARGE_CAPACITY))),
                       ("madd", prepared(("BF.MADD", "large", *range(500_000)))),
                       ("loadchunk", prepared(*(("BF.LOADCHUNK", "large", at + CHUNK_BYTES, chunk) for at in starts))),
                       ("scandump", prepared(*(("BF.SCANDUMP", "large", at) for at in starts))),
                       ("bgsave", save), ("del", prepared(("DEL", "large")))):
        begin.set()
        time.sleep(0.02)
        start = time.perf_counter()
        work()
        print(f"bloom {name}_took {(time.perf_counter() - start) * 1e3:.1f} ms")
        time.sleep(0.05)  # memory is freed after the reply
        begin.clear()
        times = results.get()
        end.set()
        print(f"bloom {name}_ping_p99 {times[int((len(times) - 1) * 0.99)]:.0f} us")
        print(f"bloom {name}_ping_max {times[-1]:.0f} us")


if __name__ == "__main__":
    node = Client(sys.argv[1])
    latencies(sys.argv[1], node)
    false_positives(node)
