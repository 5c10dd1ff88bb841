"""Runs the named trials one after the other on a new Kubernetes. Start it with tests/kubernetes/run."""
import functools
import sys

from tests.kubernetes import changes, faults, features
from tests.kubernetes.fixture import kubernetes
from tests.lib.cluster import end_with

TRIALS = {trial.__name__: trial for trial in (
    features.first_starts, features.restricted, features.tls, features.other_networks,
    changes.rollout, changes.rollout_dns_cache, changes.resize, changes.rollback, changes.failing_hook, changes.drain,
    changes.upgrade)}
for fault in faults.lost_volume, faults.all_pods_deleted, faults.frozen_machine:
    TRIALS[fault.__name__] = functools.partial(faults.survive, fault=fault, synchronous=False)
    TRIALS[fault.__name__ + "_sync"] = functools.partial(faults.survive, fault=fault, synchronous=True)


def main():
    names = sys.argv[1:]
    if not names or not TRIALS.keys() >= set(names):
        sys.exit(f"usage: tests/kubernetes/run TRIAL...\nThe trials are: {' '.join(TRIALS)}")
    with kubernetes() as started:
        for name in names:
            TRIALS[name](started)


if __name__ == "__main__":
    end_with(main)
