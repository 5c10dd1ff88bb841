#!/usr/bin/env python3
"""Runs standby_rewind.py, the part of the fault test with two sites in which nodes lose data, in a simulated lab (set
SLOTWIRE_NODESIM). The seed gives each site a shape and a kind of persistence."""
import argparse
import os
import random
import subprocess
import sys

from tests.lab.nemesis.mixes import DIRECTIVES
from tests.lab.nemesis.seed_search import run_seeds
from tests.lib.cluster import end_with
from tests.lib.seed import default_seed

HERE = os.path.dirname(os.path.abspath(__file__))
LIB = os.path.normpath(os.path.join(HERE, "..", "..", "lib"))

# Shards, and replicas for each. Small sites are more frequent, because the CPU time grows with the number of nodes.
ACTIVE_SHAPES = (1, 0), (1, 1), (1, 1), (1, 2), (3, 0), (3, 0), (3, 1), (3, 1)
STANDBY_SHAPES = (1, 0), (1, 0), (1, 0), (1, 1), (2, 0), (3, 0)
PERSISTENCE = "rdb", "rdb", "everysec", "always"
COMMON = *DIRECTIVES, "rdbcompression no", "repl-backlog-size 1mb"  # the test parses the saved files


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=default_seed())
    parser.add_argument("--seeds", type=int, help="run this many seeds, and print one line for each")
    parser.add_argument("--minutes", type=float, help="the same for this much real time")
    parser.add_argument("--rounds", type=int, default=4)
    return parser.parse_args()


def start_lab(options, **output):
    rng, sites, count = random.Random("sites %d" % options.seed), [], 1  # one node is a spare
    for shapes in ACTIVE_SHAPES, STANDBY_SHAPES:
        shards, replicas = rng.choice(shapes)
        persistence = rng.choice(PERSISTENCE + ("sync",) * (shards == 3 and replicas > 0))
        sites.append("%d,%d,%s" % (shards, replicas, persistence))
        count += shards * (1 + replicas)
    environment = dict(os.environ, SLOTWIRE_EXTRA=";".join(COMMON), SLOTWIRE_SEED=str(options.seed))
    return subprocess.run([os.path.join(LIB, "with_lab"), str(count), "cluster", sys.executable,
                           os.path.join(HERE, "standby_rewind.py"), str(options.rounds), *sites],
                          env=environment, check=False, **output)


def main():
    options = parse_options()
    if not os.environ.get("SLOTWIRE_NODESIM"):
        sys.exit("set SLOTWIRE_NODESIM to the simulator's build; see docs/internals/simulator.md")
    return run_seeds(options, start_lab) if options.seeds or options.minutes else start_lab(options).returncode


end_with(main)
