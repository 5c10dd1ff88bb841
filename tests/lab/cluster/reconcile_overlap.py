"""Runs of slotwire cluster reconcile that resize a cluster are interrupted, or overlap with a run that has an older list."""
import time

from tests.lib.cluster import expect
from tests.lib.reconciling import (BRIEFLY, DONE, FAILED, Copies, Run, Writer, created, expect_cluster, expect_outside,
                                   fresh, interrupted, reconcile, refusal, shards_of, watching)
from tests.lib.sites import NODES, run_cases


def interruptions():
    small, extra = created(6, "abcabc", Copies.SLOW_RESYNC), fresh(NODES[6:8], "ab", Copies.SLOW_RESYNC)
    with Writer(small + extra), Copies(small + extra, 1):
        expect("several runs were killed", interrupted(small + extra) > 5, True)
        expect_cluster(small + extra, [2, 2, 2, 2])
        expect("several runs were killed", interrupted(small, "--prune") > 5, True)
        expect_cluster(small, [2, 2, 2])
        expect_outside(extra)


def older_list():
    """The keeper still lists the pruned nodes, which keep running for longer than CLUSTER FORGET bans them."""
    members = created(8, "abcabcab")
    with Writer(members) as writer, watching(members):
        reconcile(members[:6], "--prune")
        writer.pause_s = 0.5
        for _ in range(15):
            expect_cluster(members[:6], [2, 2, 2])
            expect_outside(members[6:])
            time.sleep(5)
        writer.pause_s = Writer.pause_s
        refusal(members).expect_no_change()


def older_run_is_overtaken():
    """A run that is filling a new shard stalls after its first migration, and resumes when that shard has been pruned."""
    members = created(6, "abcabc") + fresh(NODES[6:8], "ab")
    with Writer(members):
        older = Run(members, "--yes")
        older.await_change("MIGRATESLOTS")
        with older.paused():
            reconcile(members[:6], "--prune")
        older.finish(DONE, FAILED)
        expect_cluster(members[:6], [2, 2, 2])
        expect_outside(members[6:])


def two_prunes_disagree():
    """Each run would keep the replica that the other removes. Both have planned before either sees the other's mark."""
    members = created(9, "abcabcabc", replicas=2)
    (_, *replicas), (_, _, spare), (_, _, other) = shards_of(members[0])
    with Writer(members), Copies(members, 1):
        runs = [Run([node for node in members if node not in (unlisted, spare, other)], "--yes", "--prune", *BRIEFLY)
                for unlisted in replicas]
        for pruner in runs:
            pruner.finish(DONE, FAILED)
        expect("a replica remains", b"slave" in [node.call("ROLE")[0] for node in replicas], True)


run_cases(interruptions, older_list, older_run_is_overtaken, two_prunes_disagree)
