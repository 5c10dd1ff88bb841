"""Runs the named trials one after the other on a new Kubernetes. Start it with tests/kubernetes/run."""
import functools
import sys

from tests.kubernetes import changes, faults, features
from tests.kubernetes.fixture import kubernetes
from tests.lib.cluster import end_with

TRIALS = {
    "other_networks": features.other_networks,
    "rollout": changes.rollout,
    "rollout_dns_cache": changes.rollout_dns_cache,
    "resize": changes.resize,
    "lost_volume": functools.partial(faults.survive, fault=faults.lost_volume, synchronous=False),
    "lost_volume_sync": functools.partial(faults.survive, fault=faults.lost_volume, synchronous=True),
}


def main():
    names = sys.argv[1:]
    if not names or not TRIALS.keys() >= set(names):
        sys.exit(f"usage: tests/kubernetes/run TRIAL...\nThe trials are: {' '.join(TRIALS)}")
    with kubernetes() as started:
        for name in names:
            TRIALS[name](started)


if __name__ == "__main__":
    end_with(main)
