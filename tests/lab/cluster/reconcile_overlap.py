"""Runs of slotwire cluster reconcile that resize a cluster are interrupted, or overlap with a run that has an older list."""
import time

from tests.lib.cluster import expect
from tests.lib.reconciling import (DONE, FAILED, Copies, Run, Writer, created, expect_cluster, expect_outside, fresh,
                                   interrupted, reconcile, refusal, watching)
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


run_cases(interruptions, older_list, older_run_is_overtaken)
