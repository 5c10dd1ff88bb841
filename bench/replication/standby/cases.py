"""One case of run.sh, on empty nodes. docs/performance/standby.md defines the quantities.

cases.py CASE RELAY KEYS [--simulated]"""
import contextlib
import itertools
import os
import random
import signal
import statistics
import sys
import threading
import time
from typing import Callable, Iterable, Optional

from bench.replication.standby.lab import PROBES, VALUE_BYTES, cpu_seconds, load, relay_bytes, relay_start, restart
from tests.lib.cluster import Ours, all_ok, end_with, expect, ok, within
from tests.lib.resp import Client, Closed, Error
from tests.lib.standby import Cluster, await_equal, link_delay, link_down
from tests.lib.stock import info

CASE, RELAY, KEYS, SIMULATED = sys.argv[1], sys.argv[2], int(sys.argv[3]), "--simulated" in sys.argv
RATE, LINK_BITS, PATIENCE_S = 20000, 200e6, 100
FIRST_FAR = 7  # of the nodes behind the relay


def report(quantity: str, value: float, unit: str) -> None:
    print(f"standby {'simulated_' * SIMULATED}{CASE}_{quantity} {value:.3f} {unit}", flush=True)


def two_sites(profile: str = "wan") -> tuple[Cluster, Cluster]:
    near = Cluster([Ours(n) for n in range(1, FIRST_FAR)]).form(3)
    far = Cluster([Ours(n) for n in range(FIRST_FAR, FIRST_FAR + 4)]).form(2)
    voters = [node.id() for node in far.nodes]  # one of two primaries is no majority
    within(30, "the voters are set", lambda: far.nodes[0].call("CLUSTER", "VOTERS", "SET", *voters) == b"OK")
    if SIMULATED:
        link_delay(near, far, 25)
    else:
        relay_start(RELAY, profile, far)
    return near, far


def await_current(standby: Cluster) -> None:
    def is_current(state: dict[str, str]) -> bool:
        return state.get("site_role") == "standby" and state["site_promotable"] == "1" and 0 <= int(state["site_lag_ms"]) < 500

    within(PATIENCE_S, "the standby is current", lambda: all(is_current(info(node, "site")) for node in standby.nodes))


def following() -> tuple[Cluster, Cluster]:
    active, standby = two_sites()
    standby.follow(active)
    await_current(standby)
    return active, standby


def writes(primaries: list[Ours]) -> int:
    return sum(int(info(node, "commandstats")["cmdstat_set"].split(",")[0].removeprefix("calls=")) for node in primaries)


def sample_lag(active: Cluster, standby: Cluster, seconds: float) -> tuple[float, list[float]]:
    """Returns the rate of writes, and the percentiles of the age of the standby's data in ms."""
    primaries, probes = active.primaries(), itertools.cycle([(standby.owner(probe), probe) for probe in PROBES])
    before, start, ages = writes(primaries), time.monotonic(), []
    while time.monotonic() < start + seconds:
        node, probe = next(probes)
        written = node.call("GET", probe)
        ages.append((time.monotonic() - (0 if isinstance(written, Error) else float(written))) * 1000)
        time.sleep(0.003)
    return (writes(primaries) - before) / (time.monotonic() - start), statistics.quantiles(ages, n=100)


def lag() -> None:
    active, standby = following()
    with load(active, RATE):
        time.sleep(1)
        rate, ages = sample_lag(active, standby, 15)
    report("rate", rate, "SET/s")
    report("p50", ages[49], "ms")
    report("p99", ages[98], "ms")
    await_equal(active, standby)


def failover() -> None:
    def copied(nodes: list[Ours]) -> int:
        return sum(int(info(node, "site")["site_keys_copied"]) for node in nodes)

    active, standby = following()
    with load(active, RATE):
        for name, site in ("active", active), ("standby", standby):
            time.sleep(2)
            victim = site.nodes[1]
            successor, = site.replicas(victim)
            site.nodes.remove(victim)
            before = copied(standby.nodes)
            victim.kill()
            while successor.call("ROLE")[0] != b"master":
                time.sleep(0.005)
            elected = time.monotonic()
            within(PATIENCE_S, "the standby is current", lambda: all(
                float(standby.call("GET", probe)) > max(elected, time.monotonic() - 0.1) for probe in PROBES))
            report(name + "_current_after", time.monotonic() - elected, "s")
            report(name + "_copied_again", copied(standby.nodes) - before, "keys")
    await_equal(active, standby)


# ---- switchovers ----

class Writer(threading.Thread):
    """Appends numbers to one list, on whichever of the nodes accepts them."""

    def __init__(self, key: bytes, nodes: list[Ours]) -> None:
        super().__init__(daemon=True)
        self.key, self.nodes, self.stopping = key, nodes, False
        self.acknowledged: list[bytes] = []
        self.last, self.pause = time.monotonic(), 0.0
        self.start()

    def run(self) -> None:
        numbers = (b"%d" % n for n in itertools.count())
        for node in itertools.takewhile(lambda _: not self.stopping, itertools.cycle(self.nodes)):
            with contextlib.suppress(OSError, Closed), contextlib.closing(Client(node.host, timeout=1)) as client:
                while not self.stopping and isinstance(client.call("RPUSH", self.key, number := next(numbers)), int):
                    self.acknowledged.append(number)
                    self.pause, self.last = max(self.pause, time.monotonic() - self.last), time.monotonic()
                    time.sleep(0.01)
            time.sleep(0.005)


def role(node: Ours) -> str:
    return str(info(node, "site").get("site_role"))


def switch(old: Cluster, new: Cluster, kill: Optional[tuple[int, int]]) -> None:
    """kill has the step, and the victim: a primary or a replica of the old or the new site."""
    def has_switched() -> bool:
        if all(role(node) == "active" for node in new.nodes):
            return True
        old.primaries()[0].call(*demote)  # the kill may have undone it
        return False

    giver, taker = random.choice(old.primaries()), random.choice(new.primaries())
    victims = [giver, *old.replicas(giver), taker, *new.replicas(taker)]
    demote = "CLUSTER", "SITE", "DEMOTE", taker.host, taker.port
    within(PATIENCE_S, "DEMOTE is accepted", lambda: giver.call(*demote) == b"OK")
    if kill:
        steps: list[Callable[[], bool]] = [
            lambda: True, lambda: giver.call("DEL", next(p for p in PROBES if old.owner(p) is giver) + b"-") != 0,
            lambda: role(taker) != "standby", lambda: role(taker) == "active", lambda: role(giver) == "standby"]
        while not steps[kill[0]]():
            time.sleep(0.002)
        victim = victims[kill[1]]
        victim.kill()
        time.sleep(random.choice([0.1, 4]))
        restart(victim, victim.number >= FIRST_FAR and not SIMULATED)
        for site in old, new:
            all_ok(site.nodes, PATIENCE_S)
            within(PATIENCE_S, "all replicas are in sync", lambda: all(
                info(node).get("sync_replication_replicas") == "1" for node in site.primaries()))
        within(PATIENCE_S, "the switchover ends", has_switched)
    await_current(old)


def switchovers(old: Cluster, new: Cluster, plan: list[Optional[tuple[int, int]]]) -> None:
    writers = [Writer(key, [node for site in (old, new) for node in (site.owner(key), *site.replicas(site.owner(key)))])
               for key in PROBES]
    pauses = []
    for kill in plan:
        for writer in writers:
            writer.pause = 0
        switch(old, new, kill)
        old, new, now = new, old, time.monotonic()
        within(PATIENCE_S, "the writes continue", lambda: all(writer.last > now for writer in writers))
        if not kill:
            pauses.append(max(writer.pause for writer in writers))
    for writer in writers:
        writer.stopping = True
        writer.join()
    await_equal(old, new)
    report("count", len(plan), "switchovers")
    report("acknowledged", sum(len(writer.acknowledged) for writer in writers), "writes")
    report("lost", sum(len(set(w.acknowledged) - set(old.call("LRANGE", w.key, 0, -1))) for w in writers), "writes")
    report("median_pause", statistics.median(pauses), "s")
    report("longest_pause", max(pauses), "s")


def switchover() -> None:
    switchovers(*following(), [None] * 20)


def kills() -> None:
    """Without synchronous replication, a kill can lose writes regardless of the switchover."""
    sites = following()
    for node in sites[0].nodes + sites[1].nodes:
        within(30, "sync-replication is accepted", lambda: node.call(
            "CONFIG", "SET", "sync-replication", "yes", "min-sync-replicas", 0, "appendfsync", "always", "appendonly", "yes") == b"OK")
        ok(node, "CONFIG", "REWRITE")
    time.sleep(3)
    switchovers(*sites, [entry for kill in itertools.product(range(5), range(4)) for entry in (None, kill, None, None, kill)])


# ---- copies ----

def write_keys(cluster: Cluster, numbers: Iterable[int]) -> None:
    cluster.load((b"SET", b"key:%08d" % n, random.randbytes(VALUE_BYTES)) for n in numbers)


def expect_copy(active: Cluster, standby: Cluster, numbers: list[int]) -> None:
    expect("keys", sum(node.call("DBSIZE") for node in standby.primaries()), KEYS)
    ranges = {site: site.ranges() for site in (active, standby)}
    for key in (b"key:%08d" % n for n in numbers):
        expect(repr(key), *(site.owner(key, ranges[site]).call("GET", key) for site in (standby, active)))


def first_copy(profile: str) -> tuple[Cluster, Cluster]:
    active, standby = two_sites(profile)
    write_keys(active, range(KEYS))
    start = time.monotonic()
    standby.follow(active)
    await_current(standby)
    seconds = time.monotonic() - start
    report("time", seconds, "s")
    report("uncompressed", standby.total("site_input_bytes") / 1e6, "MB")
    report("link_use", standby.total("site_input_wire_bytes") * 8 / seconds / LINK_BITS * 100, "%")
    expect_copy(active, standby, random.sample(range(KEYS), 1000))
    return active, standby


def lossy_copy() -> None:
    first_copy("wan-loss")


def copy() -> None:
    """Continues with a forced promotion and the failback. Each site changes half of the 1 %."""
    old, new = first_copy("wan")
    full_bytes, changed = new.total("site_input_bytes"), random.sample(range(KEYS), KEYS // 100)
    with link_down(old, new):
        write_keys(old, changed[::2])
        within(30, "the promotion", lambda: isinstance(new.nodes[0].call("CLUSTER", "SITE", "PROMOTE", "FORCE"), int))
        within(30, "the new site is writable", lambda: all(new.call("DEL", probe) == 0 for probe in PROBES))
        write_keys(new, changed[1::2])
    before, start = relay_bytes(), time.monotonic()
    old.follow(new)
    await_current(old)
    report("failback_time", time.monotonic() - start, "s")
    report("failback_share", (relay_bytes() - before) / full_bytes * 100, "%")
    report("failback_copied", old.total("site_keys_copied"), "keys")
    expect_copy(new, old, changed)


# ---- the active site ----

def feed_cost(active: Cluster, standby: Cluster, rate: float) -> None:
    """Alternates the three states, because the machine's speed drifts."""
    pids, standby_pids = ([node.pid() for node in site.nodes] for site in (active, standby))
    primaries = active.primaries()

    def efficiency() -> float:
        before, used = writes(primaries), cpu_seconds(pids)
        time.sleep(1)
        return (writes(primaries) - before) / (cpu_seconds(pids) - used)

    def signal_standby(number: int) -> None:
        for pid in standby_pids:
            os.kill(pid, number)

    rounds = []
    standby.configure("cluster-node-timeout", 60000)
    with load(active, rate):
        for _ in range(9):
            await_current(standby)
            time.sleep(0.5)
            fed = efficiency()
            signal_standby(signal.SIGSTOP)
            stalled = efficiency()
            for node in primaries:
                node.call("CLIENT", "KILL", "TYPE", "normal", "USER", "link")
            within(5, "the feeds end", lambda: active.total("site_outgoing_feeds") == 0)
            alone = efficiency()
            signal_standby(signal.SIGCONT)
            rounds.append((alone, fed / alone, stalled / alone))
    for (name, unit), values in zip((("without_feed", "SET/CPU-s"), ("with_feed", "x"), ("stalled", "x")), zip(*rounds)):
        report(name, statistics.median(values), f"{unit} ({min(values):.2f} to {max(values):.2f})")


def cost() -> None:
    feed_cost(*following(), RATE)


def shard_cost() -> None:
    """Without the relay. The source and its replica share one CPU, and the standby has the other."""
    active, standby = Cluster([Ours(1), Ours(3)]).form(1), Cluster([Ours(2)]).form(1)
    standby.follow(active)
    feed_cost(active, standby, 5 * RATE)


def catch_up(active: Cluster, standby: Cluster) -> None:
    """Unlike a live load, a backlog leaves both CPUs to the feed."""
    (source,), (target,) = active.nodes, standby.nodes
    active.configure("repl-backlog-size", "1gb")
    await_current(standby)
    target.pause()
    before, pid = writes([source]), target.pid()
    with load(active, 15 * RATE):
        within(PATIENCE_S, "a million writes", lambda: writes([source]) > before + 1000000)
    ok(source, "SET", "last", 1)
    start = time.monotonic()
    os.kill(pid, signal.SIGCONT)
    within(PATIENCE_S, "the standby has caught up", lambda: target.call("GET", "last") == b"1")
    report("catch_up_rate", (writes([source]) - before) / (time.monotonic() - start), "SET/s")


def one_feed() -> None:
    active, standby = (Cluster([Ours(number)]).form(1) for number in (1, 2))
    standby.follow(active)
    followed = 0.0
    for step in itertools.count():
        await_current(standby)
        wanted = 5 * RATE * 1.25**step
        with load(active, wanted):
            rate, ages = sample_lag(active, standby, 2)
        if ages[98] <= 100:
            followed = max(followed, rate)
        if ages[98] > 100 or rate < 0.9 * wanted:
            break
    report("highest_rate", followed, "SET/s")
    report("last_step_rate", rate, "SET/s")
    report("last_step_p99", ages[98], "ms")

    await_current(standby)
    used = [int(info(active.nodes[0], "memory")["used_memory"])]
    standby.nodes[0].pause()
    with load(active, 5 * RATE):
        while active.total("site_outgoing_feeds") > 0:
            used.append(int(info(active.nodes[0], "memory")["used_memory"]))
            time.sleep(0.02)
    report("stalled_memory", (max(used) - used[0]) / 2**20, "MiB")
    standby.nodes[0].resume()
    catch_up(active, standby)


end_with({case.__name__: case for case in (lag, failover, switchover, kills, copy, lossy_copy, cost, shard_cost, one_feed)}[CASE])
