#!/usr/bin/env python3
"""Runs the differential and script tests under seeded mixes of features, in a lab of two nodes.

A round has one seed, which chooses its features (mix.py) and its requests. After each phase the primary and its replica must
have equal digests, and at the end so must each node after a restart from its AOF."""
import argparse
import os
import sys
import time

from tests.combination import abandoned, compared, contended
from tests.combination.mix import FEATURES, Mix
from tests.combination.requests_mixed import choose_keys
from tests.combination.shard import Shard
from tests.lib.cluster import end_with
from tests.lib.seed import default_seed


def run_round(shard, mix):
    choose_keys(mix)
    try:
        shard.begin(mix)
        compared.run(shard, mix, 100)
    finally:
        shard.end_oracle()
    shard.check_replica()
    if mix.disconnects:
        abandoned.run(shard, mix, 5)
        shard.check_replica()
    contended.run(shard, mix, 50)
    shard.check_replica()
    shard.check_restart()


def main():
    p = argparse.ArgumentParser(prog="tests/run conformance/combination", description=__doc__)
    p.add_argument("--allocator", required=True, help=argparse.SUPPRESS)
    p.add_argument("--seed", type=int, default=2 * default_seed(), help="of the first round; the following rounds count up")
    p.add_argument("--rounds", type=int, default=80 if os.environ.get("SLOTWIRE_LONG") else 8)
    p.add_argument("--minutes", type=float, help="run for this long instead of a number of rounds")
    p.add_argument("--with", dest="on", nargs="+", choices=FEATURES, default=[], metavar="FEATURE", help="always on: " + " ".join(FEATURES))
    p.add_argument("--without", dest="off", nargs="+", choices=FEATURES, default=[], metavar="FEATURE", help="always off")
    a = p.parse_args()
    sys.setrecursionlimit(20000)
    shard, start, done = Shard(a.allocator), time.monotonic(), 0
    while time.monotonic() - start < 60 * a.minutes if a.minutes else done < a.rounds:
        mix = Mix(a.seed + done, a.on, a.off)
        print("--seed %d: %s" % (a.seed + done, mix), flush=True)
        run_round(shard, mix)
        done += 1
    for server in shard.primary, shard.replica:  # with_lab expects its nodes to run
        server.begin([])
    print("combination: %d rounds in %.0f s, no finding" % (done, time.monotonic() - start))


if __name__ == "__main__":
    end_with(main)
