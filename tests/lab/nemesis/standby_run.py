#!/usr/bin/env python3
"""The fault test for an active site and its standby, in a simulated lab (set SLOTWIRE_NODESIM).

The seed gives each site a shape, a mix of faults and directives. In each episode, faults strike both sites and the link,
and the operator may change sites. Then both must converge and have equal data, and standby_checker.py judges the history.
The nodes that remain form a third site with faults of its own. standby_interludes.py has the events between episodes."""
import argparse
import math
import os
import random
import subprocess
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace

from tests.lab.nemesis.faults import Reshard
from tests.lab.nemesis.history import APPEND, OK
from tests.lab.nemesis.mixes import DIRECTIVES, INTEGRITY, MIXES, Mix
from tests.lab.nemesis.seed_search import run_seeds
from tests.lab.nemesis.shards import RECOVERY_SECONDS, UNAVAILABLE, Shards, address, call, eventually, explain_failure, require
from tests.lab.nemesis.standby_checker import ANOMALIES, check
from tests.lab.nemesis.standby_clients import BALLAST_KEYS, TAGS, Traffic
from tests.lab.nemesis.standby_faults import Pair, SiteEpisode, cluster_of
from tests.lab.nemesis.standby_interludes import Interludes, ThirdSite
from tests.lab.nemesis.standby_monitor import Monitor
from tests.lab.nemesis.two_servers import Site, lab_settings
from tests.lib.cluster import Failed, end_with
from tests.lib.seed import default_seed
from tests.lib.standby import await_equal, link_down

LIB = os.path.normpath(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
NODES_MAX = 11
DISK_FAULTS = "restart", "power_cut", "hang_syncs", "hang_disk", "full_disk", "snapshots"
SITE_MIXES = {
    **{name: replace(MIXES[name], faults=MIXES[name].faults + MIXES[name].constant + DISK_FAULTS + more, alone=("blackout",))
       for name, more in (("operator", ("failover",)), ("all", ("depose",)), ("moving", ()), ("durable", ("atomic",)),
                          ("site", ()), ("site_async", ("atomic", "reshard")))},
    "sync_memory": MIXES["sync_memory"],
    "memory": Mix(("wipe", "pause", "link", "depose", "failover", "atomic", "reshard"), 1, 0, (), INTEGRITY, site=True),
    "everysec": Mix(("kill", "depose", "atomic", *DISK_FAULTS), 1, 0, ("appendonly yes",), INTEGRITY, site=True),
    "rdb": Mix(("restart", "snapshots", "full_disk", "failover", "atomic"), 1, 0, ("save 3600 1",), INTEGRITY, site=True),
}
THIRD_FAULTS = "kill", "pause", "clock", *DISK_FAULTS
CHOICES = {"lcores": (1, 1, 2, 3), "repl-backlog-size": ("16kb", "1mb", "16mb"), "repl-timeout": (3, 10),
           "site-compression": ("lz4", "no"), "site-copy-rate": (0, 0, "1mb"), "repl-ping-replica-period": (1,),
           "rdbcompression": ("no",),  # the checker searches the saved files
           "cluster-slot-migration-log-max-len": (4,)}  # a long list is slow to poll
LINK_USER = ("user link on >secret %R~* +info +cluster|nodes +cluster|siteinfo +cluster|sitefeed", "site-user link",
             "site-password secret")
CHANGES = "none", "none", "switchover", "switchover", "abort", "force"


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=default_seed())
    parser.add_argument("--seeds", type=int, help="run this many seeds, and print one line for each")
    parser.add_argument("--minutes", type=float, help="the same for this much real time")
    parser.add_argument("--episodes", type=int, default=6)
    parser.add_argument("--changes", nargs="+", choices=sorted(set(CHANGES)), default=CHANGES, help="the operator's")
    parser.add_argument("--mixes", nargs=2, choices=SITE_MIXES, help="of the first active site, and of its standby")
    parser.add_argument("--faults", nargs="*", choices=SiteEpisode.kinds, help="only these faults within the sites")
    parser.add_argument("--interludes", nargs="*", choices=Interludes.NAMES, help="one of these follows every episode")
    parser.add_argument("--control", action="store_true",
                        help="judge forced promotions as switchovers; the run then fails unless the checker objects")
    parser.add_argument("--in-lab", action="store_true", help=argparse.SUPPRESS)
    return parser.parse_args()


def draw_sites(options):
    """Returns for each site the name of its mix, its shards, its nodes and its own directives."""
    rng, sites, first = random.Random("sites %d" % options.seed), [], 1
    for given in options.mixes or (None, None):
        name = given or rng.choice([name for name, mix in SITE_MIXES.items() if mix.site or first + 5 <= NODES_MAX])
        shards = rng.choice([1, 2, 2]) if SITE_MIXES[name].site else 3
        nodes = range(first, first + 2 * shards + SITE_MIXES[name].site)
        sites.append((name, shards, nodes, ["%s %s" % (key, rng.choice(values)) for key, values in CHOICES.items()]))
        first = nodes.stop
    if first - 1 > NODES_MAX:
        sys.exit("at most one mix can have three shards, because the simulator has %d nodes" % NODES_MAX)
    return sites


def third_nodes(options):
    first = draw_sites(options)[-1][2].stop
    return range(first, min(first + 2, NODES_MAX + 1))


def draw_databases(options):
    return random.Random("databases %d" % options.seed).choice([1, 3, 3])


def start_lab(options, **output):
    common = *DIRECTIVES, *LINK_USER, "cluster-databases %d" % draw_databases(options)
    environment = dict(os.environ, SLOTWIRE_EXTRA=";".join(common), SLOTWIRE_SEED=str(options.seed),
                       SLOTWIRE_APPLY_FORCE="1")
    for name, shards, nodes, directives in draw_sites(options):
        own = lab_settings(shards, "", nodes[0]) if SITE_MIXES[name].site else {}
        for variable in ("SLOTWIRE_EXTRA_%d" % node for node in nodes):
            environment[variable] = ";".join([*SITE_MIXES[name].directives, *directives, own.get(variable, "")])
    for node in third_nodes(options):
        environment["SLOTWIRE_EXTRA_%d" % node] = random.Random("third %d" % options.seed).choice(
            ["appendonly yes", "save 3600 1", 'save ""'])
    count = nodes[-1] + len(third_nodes(options))
    return subprocess.run([os.path.join(LIB, "with_lab"), str(count), "cluster", sys.executable, os.path.abspath(__file__),
                           *sys.argv[1:], "--seed", str(options.seed), "--in-lab"], env=environment, check=False, **output)


class Run:
    def __init__(self, options):
        self.options, self.rng, self.mixes, self.tally = options, random.Random(options.seed), {}, Counter()
        for name, shards, nodes, directives in draw_sites(options):
            print("nodes %d to %d: mix %s, %s" % (nodes[0], nodes[-1], name, ", ".join(directives)), flush=True)
            site = Site(shards, nodes[0]) if SITE_MIXES[name].site else Shards(1, first=nodes[0])
            self.mixes[site] = SITE_MIXES[name]
            site.form()
        self.third = ThirdSite(*third_nodes(options)) if third_nodes(options) else None
        self.monitor = Monitor([*self.mixes, *filter(None, [self.third])])
        self.pair = Pair(self.rng, self.monitor, *self.mixes)
        self.traffic, self.interludes = Traffic(list(self.mixes), self.rng, draw_databases(options)), Interludes(self)

    def standbys(self):
        return [site for site in self.monitor.sites if site is not self.pair.active]

    def converge(self):
        return {site: eventually("the site of node %d converges" % site.nodes[0], site.converged) for site in self.mixes}

    def write_baseline(self):
        cluster_of(self.pair.active).load(("SET", tag + "baseline", 1) for tag in TAGS)

    def fill(self):
        self.write_baseline()
        cluster_of(self.pair.active).fill(BALLAST_KEYS, "ballast")
        time.sleep(2)  # for appendfsync everysec

    def begin(self):
        """The first copy runs during the faults of the first episode."""
        pair = self.pair
        self.converge()
        self.fill()
        if self.third:
            self.third.form()
            self.interludes.follow(self.third, pair.active)
        if pair.follow(pair.standby, pair.active) is None:
            raise Failed("FOLLOW was refused")
        call(pair.any_node(pair.active), "CLUSTER", "SITE", "WATCH", address(pair.any_node(pair.standby)), 6379)
        self.monitor.thread.start()

    def compare(self):
        def libraries(site):
            return {entry[1] for primary, *_ in site.converged() for entry in call(primary, "FUNCTION", "LIST")}

        def same_libraries(standby):
            want, got = libraries(self.pair.active), libraries(standby)
            require(want == got, "node %d has %s instead of %s" % (standby.nodes[0], sorted(got), sorted(want)))

        for standby in self.standbys():
            await_equal(cluster_of(self.pair.active), cluster_of(standby), RECOVERY_SECONDS)
            eventually("the functions are equal", lambda s=standby: same_libraries(s))
        self.pair.tool.judge(self.pair.active)
        self.monitor.judge()

    def interlude(self):
        given = self.options.interludes
        names = [name for name in (Interludes.NAMES if given is None else given) if self.interludes.is_possible(name)]
        if names and (given or self.rng.random() < 0.3):
            name = self.rng.choice(names)
            print("%.3f interlude: %s" % (time.monotonic(), name), flush=True)
            getattr(self.interludes, name)()
            self.compare()
            eventually("the sites settle", self.pair.settled)
            self.tally[name] += 1

    def plan_faults(self, site, roles, change):
        # "fix" runs redis-cli. A standby refuses to move slots key by key, and that fault moves only database 0.
        omitted = ["fix"] + ["reshard"] * (site is self.pair.standby or change != "none" or self.traffic.databases > 1)
        # At an active site, a failed allocation can leave a client's transaction incomplete.
        added = ("clock",) + ("allocations",) * 2 * (site is self.pair.standby and change == "none")
        mix, episode = self.mixes[site], SiteEpisode(self.rng, site, roles, self.traffic)
        alone = mix.alone and self.rng.random() < 0.1
        names = [name for name in (mix.alone if alone else mix.faults + added)
                 if name not in omitted and (self.options.faults is None or name in self.options.faults)]
        if names and self.rng.random() < 0.75:
            for name in self.rng.choices(names, k=1 if alone else self.rng.randint(1, mix.overlap)):
                episode.add(name)
            print("  %s site:\n%s" % ("active" if site is self.pair.active else "standby", episode), flush=True)
        return episode

    def cut_third(self):
        with link_down(cluster_of(self.third), self.rng.choice(self.pair.clusters)):
            self.pair.hold()

    def plan_third(self):
        """Returns the events of the third site."""
        names = [name for name in THIRD_FAULTS if self.options.faults is None or name in self.options.faults]
        if not self.third or not names or self.rng.random() < 0.25:
            return []
        episode = SiteEpisode(self.rng, self.third, self.third.members, self.traffic)
        episode.add(self.rng.choice(names))
        print("  third site:\n%s" % episode, flush=True)
        return [episode.run] + [self.cut_third] * (self.rng.random() < 0.3)

    def episode(self, change):
        def run_later(event, delay):
            time.sleep(delay)
            print("  %.3f %s" % (time.monotonic(), event.__qualname__), flush=True)
            event()

        pair, old, new = self.pair, self.pair.active, self.pair.standby
        episodes = {site: self.plan_faults(site, roles, change) for site, roles in self.converge().items()}
        extras = [pair.cut, pair.cut_some, pair.slow, pair.disconnect]
        extras += [pair.fill_memory, pair.repeat_follow, pair.inspect] * (change == "none")
        pair.tool.struck = {node for episode in episodes.values() if any(fault.destroys for fault in episode.faults)
                            for node in episode.nodes() if node not in episode.free_nodes}
        events = [episode.run for episode in episodes.values() if episode.faults] + self.plan_third()
        events += self.rng.sample(extras, self.rng.choice([0, 0, 1, 2])) + ([] if change == "none" else [getattr(pair, change)])
        spread = self.rng.choice([0.3, 1.5])
        delays = [0.2 + self.rng.uniform(0, spread) for _ in events]
        start = time.monotonic()
        # As in Redis, the replica of an active site also serves reads after it has lost its data.
        replica_sites = [site for site in episodes if not episodes[site].faults or (site is new and change == "none")]
        with self.traffic.running(replica_sites) as history, ThreadPoolExecutor(8) as pool:
            list(pool.map(run_later, events, delays))
            self.converge()
            pair.active, pair.standby = eventually("the sites settle", pair.settled)
            self.monitor.excused.discard("two writers")
            self.traffic.expect_progress(pair.active)
        safe = [site for site, mix in self.mixes.items() if "lost" in mix.forbid or not episodes[site].faults]
        history.old, history.lossless = old.nodes, {node for site in safe for node in site.nodes}
        kept_until = pair.kept_until()
        if pair.active is new and change != "none":
            self.tally["changes by " + change] += 1
            history.switch_at, history.forced = start + delays[-1], change == "force" and not self.options.control
            history.kept_until = kept_until if new in safe else -math.inf
            if history.forced and not any(fault.destroys for fault in episodes[old].faults):
                history.saved = pair.saved_files(old)
        # As in Redis, a failover during a key-by-key move can lose single keys of the slot.
        self.traffic.read_final(pair.active, [slot for fault in episodes[old].faults
                                              if isinstance(fault, Reshard) and len(episodes[old].faults) > 1
                                              for slot, _ in fault.started])
        self.judge(history)
        self.write_baseline()
        self.compare()

    def judge(self, history):
        self.tally["writes"] += sum(o.kind == APPEND and o.outcome == OK for o in history.operations)
        self.tally["standby reads"] += sum(s.reads[0].node not in history.old and s.reads[0].end < history.switch_at
                                           for s in history.snapshots)
        found = check(history)
        self.tally.update(found.keys())
        if found and not self.options.control:
            key = min(min(found.items())[1], key=repr)[0]
            print(*(o for o in history.operations if o.key == key), "final: %s" % history.final[key], sep="\n")
            raise Failed("; ".join("%s (%s): %s" % (name, ANOMALIES[name], sorted(pairs, key=repr)[:3])
                                   for name, pairs in sorted(found.items())))

    def explain_failure(self):
        for site in self.monitor.sites:
            for node in site.nodes:
                with suppress(*UNAVAILABLE):
                    print("--- node %d:" % node, *call(node, "CLUSTER", "SITE", "STATUS", timeout=1).decode().split())
            explain_failure(site)


def main():
    options = parse_options()
    if not os.environ.get("SLOTWIRE_NODESIM"):
        sys.exit("set SLOTWIRE_NODESIM to the simulator's build; see docs/internals/simulator.md")
    if not options.in_lab:
        return run_seeds(options, start_lab) if options.seeds or options.minutes else start_lab(options).returncode
    run = Run(options)
    try:
        run.begin()
        for number in range(1, options.episodes + 1):
            change = run.rng.choice(options.changes)
            print("%.3f episode %d: %s" % (time.monotonic(), number, change), flush=True)
            run.episode(change)
            run.interlude()
    except Exception:
        run.explain_failure()
        raise
    finally:
        run.monitor.stopping = True
    run.monitor.thread.join()
    for name in ("writes", "standby reads", *["lost", "two_writers"] * options.control):
        if not run.tally[name]:
            raise Failed("the run proves nothing, because it has no %r" % name)
    print("passed with " + ", ".join("%s: %d" % entry for entry in sorted(run.tally.items())))
    return 0


end_with(main)
