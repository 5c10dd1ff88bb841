#!/usr/bin/env python3
"""The checker for two sites on made-up histories: it reports each violation, and accepts what a standby may do."""
import unittest

from tests.lab.nemesis.checker_test import append, read
from tests.lab.nemesis.history import UNKNOWN
from tests.lab.nemesis.standby_checker import SiteHistory, Snapshot, check

PLAIN, WHOLE = "{t}plain", "{t}whole"
OLD, NEW = 1, 2


def wrote(value, node=OLD, key=WHOLE, **flags):
    """The value is also the time."""
    return append(value, value, value + 0.5, key=key, node=node, **flags)


def saw(whole, plain=(), **changes):
    reads = [read(list(plain), 8, 9, key=PLAIN), read(whole, 8, 9, key=WHOLE)]
    return Snapshot(**{"reads": reads, "text": whole, "total": sum(whole), "has_baseline": True, **changes})


def anomalies(appends, final, *snapshots, plain=(), lossless=(OLD, NEW), **facts):
    operations = appends + [operation for snapshot in snapshots for operation in snapshot.reads]
    return set(check(SiteHistory(operations, {WHOLE: final, PLAIN: list(plain)}, snapshots, old=(OLD,), lossless=lossless,
                                 **facts)))


TWO = [wrote(1), wrote(2)]


class StandbyChecker(unittest.TestCase):
    def test_prefixes_may_be_stale(self):
        self.assertEqual(anomalies(TWO, [1, 2], saw([1, 2]), saw([1]), saw([])), set())

    def test_write_applied_twice(self):
        self.assertIn("duplicate", anomalies(TWO, [1, 2], saw([1, 2, 2])))
        self.assertEqual(anomalies(TWO, [1, 2], saw([1, 2], total=5)), {"torn"})

    def test_skipped_write(self):
        self.assertIn("spliced", anomalies(TWO, [1, 2], saw([2])))
        self.assertEqual(anomalies([wrote(1, key=PLAIN), wrote(2)], [2], saw([2]), plain=[1]), {"gap"})

    def test_part_of_a_transaction(self):
        self.assertEqual(anomalies(TWO, [1, 2], saw([1, 2], text=[1])), {"torn"})

    def test_flushed_slot(self):
        self.assertEqual(anomalies(TWO, [1, 2], saw([], has_baseline=False)), {"emptied"})

    def test_undone_write(self):
        appends = [wrote(1, outcome=UNKNOWN), wrote(2)]
        self.assertEqual(anomalies(appends, [2], saw([1])), {"dirty"})
        self.assertEqual(anomalies(appends, [2], saw([1]), lossless=()), set())
        self.assertEqual(anomalies(appends, [2], saw([1, 2]), lossless=()), {"spliced"})
        self.assertEqual(anomalies(appends, [1, 2], lengths={2: 1}), {"spliced"})

    def test_switchover(self):
        appends = [wrote(1), wrote(2, NEW)]
        self.assertEqual(anomalies(appends, [1, 2], switch_at=0), set())
        self.assertEqual(anomalies(appends, [2], switch_at=0), {"lost"})
        self.assertEqual(anomalies(appends, [1, 2]), {"two_writers"})
        self.assertEqual(anomalies(appends + [wrote(3)], [1, 2, 3], switch_at=0), {"two_writers"})

    def test_forced_promotion(self):
        appends, forced = [wrote(1), wrote(2, NEW), wrote(3)], {"switch_at": 0, "forced": True}
        self.assertEqual(anomalies(appends, [2], kept_until=1, saved=b"1 3 ", **forced), set())
        self.assertEqual(anomalies(appends, [2], kept_until=2, **forced), {"lost"})
        self.assertEqual(anomalies(appends, [], kept_until=1, **forced), {"lost"})
        self.assertEqual(anomalies(appends, [2], kept_until=1, saved=b"1 ", **forced), {"unsaved"})


if __name__ == "__main__":
    unittest.main()
