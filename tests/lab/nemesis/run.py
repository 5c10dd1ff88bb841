#!/usr/bin/env python3
"""A black-box fault test: clients append and read numbers in a lab cluster while seeded faults strike it.

The run fails if a node crashes, if the cluster does not converge after an episode of faults, if a replica ends with other
data than its primary, or if the history shows a forbidden anomaly. The options override the settings of the mix."""
import argparse
import itertools
import os
import random
import shlex
import subprocess
import sys
import time
from collections import Counter

from tests.lab.nemesis.atomic import no_hidden_keys
from tests.lab.nemesis.checker import ANOMALIES, check, describe, summary
from tests.lab.nemesis.clients import UNIFORM, VARIED, Workload
from tests.lab.nemesis.episodes import ALL_FAULTS, OVERLAP_MAX, Episode, fault_names
from tests.lab.nemesis.mixes import DIRECTIVES, INTEGRITY, MIXES
from tests.lab.nemesis.shards import SHARDS, Shards, eventually, explain_failure
from tests.lab.nemesis.two_servers import Site, lab_settings
from tests.lib.cluster import Failed, end_with
from tests.lib.seed import default_seed

LIB = os.path.normpath(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
LONG_FACTOR = 20
QUIET_SECONDS = 0.3  # of traffic before each episode


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("mix", choices=MIXES)
    parser.add_argument("--seed", type=int, default=default_seed())
    parser.add_argument("--episodes", type=int, help="default: the mix's, times %d with SLOTWIRE_LONG" % LONG_FACTOR)
    parser.add_argument("--minutes", type=float, help="run episodes for this long, instead of a fixed number")
    parser.add_argument("--control", action="store_true",
                        help="turn sync-replication off; the run then fails unless the checker finds lost writes")
    parser.add_argument("--faults", nargs="+", choices=ALL_FAULTS)
    parser.add_argument("--overlap", type=int, choices=range(1, OVERLAP_MAX + 1), help="faults in each episode")
    parser.add_argument("--forbid", nargs="*", choices=ANOMALIES, help="the anomalies that fail the run")
    parser.add_argument("--replicas", type=int, choices=(1, 2, 3), help="for each of the three primaries")
    parser.add_argument("--shards", type=int, choices=range(1, 8), default=1, help="in a site with two servers")
    parser.add_argument("--alone", nargs="*", choices=ALL_FAULTS, help="every other episode has only one of these faults")
    parser.add_argument("--pause-ms", type=int, help="a client's longest pause between two operations")
    parser.add_argument("--directive", action="append", default=[], help="one more line for every node, such as 'lcores 2'")
    parser.add_argument("--history", metavar="FILE", help="save the history for checker.py")
    parser.add_argument("--in-lab", action="store_true", help=argparse.SUPPRESS)
    given = parser.parse_args()
    mix = MIXES[given.mix]
    slow = mix.slow if given.minutes or os.environ.get("SLOTWIRE_LONG") else ()
    faults = [name for name in mix.faults + slow if name != "atomic" or not mix.site or given.shards > 1]
    if os.environ.get("SLOTWIRE_NODESIM"):
        faults = [name for name in faults if name != "fix"]  # it runs redis-cli
    parser.set_defaults(faults=faults, overlap=mix.overlap, forbid=mix.forbid, replicas=mix.replicas, alone=mix.alone,
                        pause_ms=mix.pause_ms,
                        episodes=mix.episodes * (LONG_FACTOR if os.environ.get("SLOTWIRE_LONG") else 1))
    return parser.parse_args()


def start_lab(options):
    """Runs this script again inside a lab of its own. Returns the exit code."""
    if os.environ.get("SLOTWIRE_NIC"):
        print("needs several nodes, and so TAP ports")
        return 77
    command = [os.path.abspath(__file__), *sys.argv[1:]]
    for name, value in (("--seed", options.seed), ("--episodes", options.episodes)):
        if name not in command:
            command += [name, str(value)]
    directives = [*DIRECTIVES, *MIXES[options.mix].directives, *options.directive]
    if options.control:
        directives.append("sync-replication no")
    environment = dict(os.environ, SLOTWIRE_EXTRA=";".join(directives))
    environment["SLOTWIRE_APPLY_FORCE"] = "1"  # nodes with several lcores apply even a few commands in parallel
    nodes = SHARDS * (1 + options.replicas)
    if MIXES[options.mix].site:
        nodes = 2 * options.shards + 1
        environment.update(lab_settings(options.shards, environment.get("SLOTWIRE_LAB_KERNEL", "")))
    lab = [os.path.join(LIB, "with_lab"), str(nodes), "cluster"]
    code = subprocess.call([*lab, sys.executable, *command, "--in-lab"], env=environment)
    if code != 0 and not os.environ.get("SLOTWIRE_NODESIM"):
        print("FAIL with seed %d. The seed fixes the faults, not their timing. Repeat as root, in the top directory "
              "(SLOTWIRE_KEEP=1 keeps the nodes' files):\n  %s"
              % (options.seed, shlex.join(["python3", "-m", "tests.lab.nemesis.run", *command[1:]])))
    return code


def episode_numbers(options):
    if options.minutes is None:
        return range(1, options.episodes + 1)
    end = time.monotonic() + 60 * options.minutes
    return itertools.takewhile(lambda _: time.monotonic() < end, itertools.count(1))


def run_episodes(options, shards, workload):
    rng = random.Random(options.seed)
    names, alone = fault_names(rng, options.faults), fault_names(rng, options.alone)
    for number in episode_numbers(options):
        time.sleep(QUIET_SECONDS)
        episode = Episode(rng, shards, eventually("the cluster converges", shards.converged), workload)
        if options.alone and number % 2:
            episode.add(next(alone))
        else:
            for name in MIXES[options.mix].constant:
                episode.add(name)
            for _ in range(options.overlap):
                episode.add(next(names))
        print("%s episode %d\n%s" % (time.strftime("%H:%M:%S"), number, episode), flush=True)
        episode.run()
        eventually("the cluster converges", shards.converged)
        workload.expect_progress()


def judge(options, history):
    outcomes = Counter("%ss %s" % (operation.kind, operation.outcome) for operation in history.operations)
    found = check(history)
    print(", ".join("%s: %d" % entry for entry in sorted(outcomes.items())))
    print(summary(found), flush=True)
    broken = [describe(name, found[name]) for name in (INTEGRITY if options.control else options.forbid) if found[name]]
    if options.control and not found["lost"]:
        broken.append("no write was lost without sync-replication, so these faults or clients prove nothing")
    if broken:
        raise Failed("\n".join(broken))


def main():
    options = parse_options()
    if not options.in_lab:
        return start_lab(options)
    print("mix %s, seed %d" % (options.mix, options.seed), flush=True)
    mix = MIXES[options.mix]
    shards = Site(options.shards) if mix.site else Shards(options.replicas)
    workload = Workload(shards, options.seed, VARIED if mix.varied else UNIFORM, options.pause_ms / 1000)
    try:
        shards.form()
        eventually("the cluster forms", shards.converged)
        workload.start()
        run_episodes(options, shards, workload)
        workload.stop()
        eventually("replicas have their primaries' data", shards.equal_digests)
        eventually("no import has left keys", lambda: no_hidden_keys(shards))
        workload.read_final()
    except Exception:
        explain_failure(shards)
        raise
    finally:
        if options.history:
            workload.history.save(options.history)
    if mix.site:
        print(", ".join("%s: %d" % entry for entry in sorted(shards.tally.items())))
    judge(options, workload.history)
    return 0


end_with(main)
