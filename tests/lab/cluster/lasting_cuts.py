#!/usr/bin/env python3
"""Runs each sequence of tests/lib/lasting_cuts.py on one cluster. While the faults last, all shards must serve, all nodes
must name the same primaries, and no further election may start. After the faults, the cluster must recover by itself.

Runs in a lab with six nodes in cluster mode. The arguments select sequences by name."""
import time

from tests.lib import partition
from tests.lib.cases import selected
from tests.lib.cluster import Ours, end_with, expect, slot_owners
from tests.lib.lasting_cuts import FIRST_SLOTS, KEYS, SEQUENCES, Cluster, follows
from tests.lib.resp import Error

PATIENCE_SECONDS = 60
HOLD_SECONDS = 4  # more than the node timeout, after which a cut is noticed
NO_TIMEOUT_MS = 600000  # only a handover can replace a primary within the patience


def dropping(one, other, only_bus):
    directions = ([one.number], [other.number]), ([other.number], [one.number])
    return partition.dropping("cut_%d_%d" % (one.number, other.number), directions, *partition.BUS if only_bus else ())


def await_service(cluster, primaries):
    running = [node for node in cluster.nodes if node not in cluster.down]

    def names_them(node):
        if isinstance(node.call("CLUSTER", "SLOTS"), Error):  # it is loading
            return False
        owners = slot_owners(node, cluster.nodes)
        return [owners[slot] for slot in FIRST_SLOTS[:-1]] == primaries

    for node in running:
        cluster.wait("%r names %r as the primaries" % (node, primaries), lambda n=node: names_them(n))
    for key, primary, shard in zip(KEYS, primaries, cluster.shards):
        cluster.wait("%r serves" % primary, lambda k=key, p=primary: not isinstance(p.call("INCR", k), Error))
        for replica in set(shard) - cluster.down - {primary}:
            cluster.wait("%r follows %r" % (replica, primary), lambda r=replica, p=primary: follows(r, p))
    return max(int(node.info()["cluster_current_epoch"]) for node in running)


def main():
    cluster = Cluster([Ours(i) for i in range(1, 7)], dropping, PATIENCE_SECONDS, NO_TIMEOUT_MS)
    cluster.form()
    for sequence in selected(SEQUENCES):
        began = time.monotonic()
        successor = sequence(cluster)
        primaries = [successor if successor in shard else shard[0] for shard in cluster.shards]
        epoch = await_service(cluster, primaries)
        time.sleep(HOLD_SECONDS)
        expect("the epoch while the faults last", await_service(cluster, primaries), epoch)
        cluster.faults.close()
        cluster.settle()
        expect("the primaries after the faults", [shard[0] for shard in cluster.shards], primaries)
        print("ok   %s (%.0f s)" % (sequence.__name__, time.monotonic() - began), flush=True)


end_with(main)
