"""A helper thread takes the page faults of a growing data set. Its stock is bounded, and a small node, an idle node and
a full cache get none."""
import os
import sys
from pathlib import Path

from tests.lib.cluster import Ours, end_with, expect, ok, within
from tests.lib.page_faults import MB, NUMBER, Loader, thread_faults
from tests.lib.resp import Client
from tests.lib.stock import info

SKIPPED = 77
HELPER, LCORE = "prefault", "lcore"
RATE = 200 * MB
STOCK_MAX = 16 * MB
DATA_DECAY_MS = "30000"
ATTEMPTS = 6
RESTOCKED_WITHIN = 2 * MB  # of growth after a purge; the test waits for the helper after each megabyte
PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")


def helper_is_running(pid):
    return any(f"({HELPER}) S" not in stat and f"({HELPER})" in stat
               for stat in (file.read_text() for file in Path(f"/proc/{pid}/task").glob("*/stat")))


def resident_bytes(pid):
    return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * PAGE_BYTES


def purges(node):
    """Returns how often jemalloc has given free pages of the data set back to the kernel."""
    arenas = [line.split() for line in node.call("MEMORY", "MALLOC-STATS").decode().splitlines()]
    sweeps = [int(words[3]) for words in arenas if words[:2] == ["dirty:", DATA_DECAY_MS]]
    assert sweeps, "MEMORY MALLOC-STATS shows no arena of an lcore"
    return sum(sweeps)


def main():
    node = Ours(1)
    pid = int(info(node, "server")["process_id"])
    if info(node, "memory")["mem_allocator"] == "libc" or len(os.sched_getaffinity(0)) < 2:
        print("skipped: prefaulting needs jemalloc and a second CPU")
        sys.exit(SKIPPED)
    loader = Loader(Client(node.host), ("SET", NUMBER, "v" * 1000))

    def await_helper():
        within(30, "the helper sleeps", lambda: not helper_is_running(pid))

    def faults_while_growing(size):
        before = [thread_faults(pid, name) for name in (LCORE, HELPER)]
        loader.grow(size, RATE, await_helper)
        return thread_faults(pid, LCORE) - before[0], thread_faults(pid, HELPER) - before[1]

    loader.grow(20 * MB, RATE)
    expect("the helper of a small node", thread_faults(pid, HELPER), None)
    loader.grow(70 * MB, RATE)
    within(30, "the helper starts", lambda: thread_faults(pid, HELPER) is not None)

    # jemalloc's timer may purge a stock that has just become larger. The lcore then takes small faults until the helper
    # has restocked, and these are not comparable with the helper's faults of 2 MB.
    for _ in range(ATTEMPTS):
        purges_before = purges(node)
        loader.grow(RESTOCKED_WITHIN, RATE, await_helper)
        lcore, helper = faults_while_growing(100 * MB)
        purged = purges(node) - purges_before
        if purged == 0:
            break
        assert lcore < helper / 2 + purged * RESTOCKED_WITHIN / PAGE_BYTES, f"{lcore} faults after {purged} purges"
    expect("the purges in the last attempt", purged, 0)
    assert lcore < helper / 2, f"{lcore} faults on the lcore, and {helper} on the helper"

    resident, helper = resident_bytes(pid), thread_faults(pid, HELPER)
    ok(node, "MEMORY", "PURGE")
    stock = resident - resident_bytes(pid)
    assert 0 < stock <= STOCK_MAX + 4 * MB, f"MEMORY PURGE has returned {stock} bytes"
    for _ in range(1000):
        node.call("GET", "0" * len(NUMBER))
    await_helper()
    expect("the helper's faults without growth", thread_faults(pid, HELPER), helper)

    # used_memory also has a varying overhead of several megabytes, which maxmemory does not count.
    dataset = int(info(node, "memory")["used_memory_dataset"])
    ok(node, "CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxmemory", dataset - 20 * MB)
    within(30, "the node evicts", lambda: int(info(node, "stats")["evicted_keys"]) > 10_000)
    helper = thread_faults(pid, HELPER)
    for _ in range(500):
        loader.send_batch()
    expect("the helper's faults in a full cache", thread_faults(pid, HELPER), helper)


end_with(main)
