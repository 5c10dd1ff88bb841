"""Runs the named trials, or all, one after the other on a new Kubernetes. Start it with tests/kubernetes/run."""
import contextlib
import sys
import time
import traceback

from tests.kubernetes import changes, faults, features, manifests, memory, resizing, volumes
from tests.kubernetes.control_plane import CACHED_NAMESPACE
from tests.kubernetes.fixture import kubernetes
from tests.kubernetes.installation import installed
from tests.lib.cluster import end_with, expect

# The chart's default waits for DNS caches after each pod of a rollout.
NO_CACHE = {"minReadySeconds": 0}
# The namespace and the values of an installation.
DEFAULT = CACHED_NAMESPACE, {}
LENIENT = "lenient", NO_CACHE
SYNCHRONOUS = "synchronous", {**NO_CACHE, "syncReplication": "true"}
TLS = "tls", {**NO_CACHE, "tls.enabled": "true"}
MOVABLE = "movable", {**NO_CACHE, "storage.className": volumes.MOVABLE}
ONE_SHARD = "one-shard", {**NO_CACHE, "shards": 1, "replicas": 2}
NO_VOLUMES = "no-volumes", {**NO_CACHE, "storage.enabled": "false"}
# A trial without an installation gets the Kubernetes instead. To save time, consecutive trials share an installation.
# A frozen machine comes first, because it would have to wait until the keeper has spread the primaries again.
TRIALS = {
    "frozen_machine": (faults.frozen_machine, LENIENT),
    "rollout": (changes.rollout, LENIENT),
    "resize": (resizing.resize, LENIENT),
    "failing_hook": (resizing.failing_hook, LENIENT),
    "rollback": (resizing.rollback, LENIENT),
    "lost_volume": (faults.lost_volume, LENIENT),
    "all_pods_deleted": (faults.all_pods_deleted, LENIENT),
    "frozen_machine_sync": (faults.frozen_machine, SYNCHRONOUS),
    "lost_volume_sync": (faults.lost_volume, SYNCHRONOUS),
    "all_pods_deleted_sync": (faults.all_pods_deleted, SYNCHRONOUS),
    "upgrade": (changes.upgrade, None),
    "upgrade_chart": (changes.upgrade_chart, None),
    "rendered": (manifests.rendered, None),
    "any_user": (features.any_user, None),
    "full_cache": (memory.full_cache, None),
    "rollout_no_volumes": (changes.rollout, NO_VOLUMES),
    "one_shard": (faults.one_shard, ONE_SHARD),
    "drain": (changes.drain, MOVABLE),
    "restricted": (features.restricted, DEFAULT),
    "rollout_dns_cache": (changes.rollout_dns_cache, DEFAULT),
    "first_starts": (features.first_starts, None),
    "tls": (features.tls, TLS),
    "other_networks": (features.other_networks, None),
}


def run_trials(started, names):
    """Returns the names of the trials that have failed. After a failure, the next trial gets a new installation."""
    failed, waiting = [], list(names)
    while waiting:
        name, start = waiting.pop(0), time.monotonic()
        setup = TRIALS[name][1]
        try:
            with installed(started, *setup) if setup else contextlib.nullcontext(started) as subject:
                while True:
                    TRIALS[name][0](subject)
                    print(f"{time.strftime('%T')} PASS {name} in {time.monotonic() - start:.0f} s")
                    if not waiting or TRIALS[waiting[0]][1] is not setup:
                        break
                    name, start = waiting.pop(0), time.monotonic()
        except Exception:
            traceback.print_exc()
            print(f"{time.strftime('%T')} FAIL {name} in {time.monotonic() - start:.0f} s")
            failed.append(name)
    return failed


def main():
    names = sys.argv[1:] or TRIALS
    if not TRIALS.keys() >= set(names):
        sys.exit(f"usage: tests/kubernetes/run [TRIAL...]\nThe trials are: {' '.join(TRIALS)}")
    with kubernetes() as started:
        expect("the trials that have failed", run_trials(started, names), [])


if __name__ == "__main__":
    end_with(main)
