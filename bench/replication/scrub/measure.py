"""One case of run.sh, on two empty nodes. Prints lines "quantity value unit".

measure.py PREFIX KEYS PAIRS

docs/performance/method.md defines the quantities."""
import statistics
import subprocess
import sys
import time

from tests.lib.cluster import Ours, end_with, expect, within
from tests.lib.resp import Client
from tests.lib.scrubbing import await_replicas, damage, run_all, start, status
from tests.lib.stock import info

TIMEOUT_S = 900
WINDOW_S = 0.25
SETTLE_S = 0.05  # the scrub needs 20 ms to notice that the lcore is busy
FAR_MS = 4102444800000


def report(quantity: str, value: float, unit: str) -> None:
    print("%s %.3f %s" % (quantity, value, unit), flush=True)


def detection(primary: Ours, replica: Ours, prefix: str, count: int) -> None:
    flipped, missing, shifted, extra = ("%s:%d" % (prefix, n) for n in (count // 2, count // 3, count // 4, count))
    run_all(primary, [["PEXPIREAT", shifted, FAR_MS]])
    await_replicas(primary, 1)
    damage(replica, [["BITFIELD", flipped, "INCRBY", "u8", 0, 128], ["DEL", missing],
                     ["PEXPIREAT", shifted, FAR_MS + 1], ["SET", extra, "value"]])
    findings = sorted((replica.host, 0, key.encode(), difference) for key, difference in
                      ((flipped, "value"), (missing, "missing"), (shifted, "ttl"), (extra, "extra")))
    before = int(info(primary)["master_repl_offset"])
    start(primary, "REPAIR")
    within(TIMEOUT_S, "the scrub ends", lambda: status(primary)["result"] != b"running")
    now = status(primary)
    expect("the scrub", (now["result"], now["findings"], now["keys-compared"]), (b"repaired", findings, count))
    expect("full resyncs", info(primary, "stats")["sync_full"], "1")
    report("found_and_repaired", len(findings), "keys")
    report("idle_round", now["duration-ms"] / 1000, "s")
    report("log_growth", (int(info(primary)["master_repl_offset"]) - before) / 1e6, "MB")


def rate(primary: Ours, name: str) -> float:
    """Returns the calls of a command per second. All commands would include the replica's reports."""
    def sample() -> tuple[int, float]:
        calls = info(primary, "commandstats")["cmdstat_" + name].split(",")[0]
        return int(calls.removeprefix("calls=")), time.monotonic()

    time.sleep(SETTLE_S)
    calls, since = sample()
    time.sleep(WINDOW_S)
    later_calls, until = sample()
    return (later_calls - calls) / (until - since)


def cost(primary: Ours, words: list[str], pairs: int) -> None:
    """Alternates short windows without and with a scrub, because the machine's speed drifts."""
    name = words[0].lower()
    ratios, plain, speeds = [], [], []
    with subprocess.Popen(["taskset", "-c", "1", "redis-benchmark", "-h", primary.host, "-c", "50", "-P", "16", "-r",
                           "100000", "-n", "2000000000", "-q", *words], stdout=subprocess.DEVNULL) as load:
        try:
            time.sleep(1)
            for _ in range(pairs):
                plain.append(rate(primary, name))
                start(primary)
                ratios.append(rate(primary, name) / plain[-1])
                now = status(primary)
                expect("the scrub during its window", (now["result"], now["findings"]), (b"running", []))
                speeds.append(now["keys-compared"] * 1000 / now["duration-ms"])
                run_all(primary, [["SCRUB", "CANCEL"]])
        finally:
            load.terminate()
    low, median, high = statistics.quantiles(ratios)
    report(name + "_without_scrub", statistics.median(plain), "requests/s")
    report(name + "_ratio", median, "x")
    report(name + "_ratio_first_quartile", low, "x")
    report(name + "_ratio_third_quartile", high, "x")
    report(name + "_scrub_speed", statistics.median(speeds), "keys/s")


def main() -> None:
    prefix, count, pairs = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
    primary, replica = Ours(1), Ours(2)
    primary.client = Client(primary.host, timeout=TIMEOUT_S)
    run_all(primary, [["DEBUG", "POPULATE", count, prefix, 32]])
    run_all(replica, [["REPLICAOF", primary.host, primary.port]])
    await_replicas(primary, 1)
    detection(primary, replica, prefix, count)
    cost(primary, ["SET", prefix + ":__rand_int__", "v" * 32], pairs)
    cost(primary, ["GET", prefix + ":__rand_int__"], pairs)


end_with(main)
