#!/usr/bin/env python3
"""The checker on made-up histories: it reports each anomaly, and nothing else."""
import itertools
import os
import random
import tempfile
import unittest

from tests.lab.nemesis.checker import check
from tests.lab.nemesis.history import APPEND, FAILED, OK, READ, UNKNOWN, History, Operation


def append(value, start, end, outcome=OK, key="k", **flags):
    return Operation(APPEND, key, start, end, outcome, [value], **flags)


def read(values, start, end, outcome=OK, key="k"):
    return Operation(READ, key, start, end, outcome, values)


def anomalies(operations, final):
    found = check(History(operations, {"k": final}))
    return {name: sorted(value for _, value in pairs) for name, pairs in found.items() if pairs}


def linearizable(operations, final):
    """The definition, by brute force: some order of the operations agrees with real time and with every list."""
    def end(operation):
        return operation.end if operation.outcome == OK else float("inf")

    def explains(order):
        values = []
        for i, operation in enumerate(order):
            if any(end(later) < operation.start for later in order[i + 1:]):
                return False
            if operation.kind == APPEND:
                values += operation.values
            elif operation.values != values:
                return False
        return values == final

    ran = [o for o in operations if o.outcome == OK or (o.outcome == UNKNOWN and o.values[0] in final)]
    return any(explains(order) for order in itertools.permutations(ran))


def random_history(rng):
    def span():
        start = rng.random()
        return start, start + rng.random() / 2

    final = rng.sample([1, 2, 3], rng.choice([2, 3, 3]))
    operations = [append(value, *span(), rng.choice([OK, OK, OK, UNKNOWN, UNKNOWN, FAILED])) for value in (1, 2, 3)]
    for _ in range(2):
        source = final if rng.random() < 0.8 else rng.sample([1, 2, 3], 3)
        operations.append(read(source[:rng.randrange(4)], *span()))
    return operations, final


class CheckerTest(unittest.TestCase):
    def test_sequential_history_is_clean(self):
        history = [read([], 0, 1), append(1, 2, 3), read([1], 4, 5), append(2, 6, 7), read([1, 2], 8, 9)]
        self.assertEqual(anomalies(history, [1, 2]), {})

    def test_concurrent_operations_take_effect_in_any_order(self):
        history = [append(1, 0, 9), append(2, 1, 8), read([], 2, 5), read([2], 3, 4)]
        self.assertEqual(anomalies(history, [2, 1]), {})

    def test_unknown_append_takes_effect_late_or_never(self):
        history = [append(1, 0, 1, UNKNOWN), append(2, 2, 3), read([2], 4, 5)]
        self.assertEqual(anomalies(history, [2]), {})
        self.assertEqual(anomalies(history, [2, 1]), {})

    def test_read_without_a_reply_shows_nothing(self):
        self.assertEqual(anomalies([append(1, 0, 1), read([], 2, 3, UNKNOWN), read([], 2, 3, FAILED)], [1]), {})

    def test_lost(self):
        history = [append(1, 0, 1), append(2, 2, 3, confirmed=True), append(3, 4, 5)]
        self.assertEqual(anomalies(history, [3]), {"lost": [1, 2], "lost_confirmed": [2]})

    def test_failover_excuses_only_the_old_primary(self):
        history = [append(1, 0, 1, node=1), append(2, 2, 3, node=2), append(3, 4, 5, node=2, checkpoint=True)]
        self.assertEqual(anomalies(history, [2, 3]), {"lost": [1]})
        self.assertEqual(anomalies(history, [3]), {"lost": [1, 2], "lost_unreplaced": [2]})

    def test_failover_excuses_no_earlier_episode(self):
        history = [append(1, 0, 1, node=1), append(2, 2, 3, node=1, checkpoint=True), append(3, 4, 5, node=2)]
        self.assertEqual(anomalies(history, [3]), {"lost": [1, 2], "lost_unreplaced": [1, 2]})

    def test_key_without_a_final_list_is_lost(self):
        self.assertEqual(anomalies([append(1, 0, 1, key="other")], []), {"lost": [1]})

    def test_emptied_for_good_or_for_a_while(self):
        baseline = append(1, 0, 1, baseline=True)
        self.assertEqual(anomalies([baseline], []), {"lost": [1], "emptied": [1]})
        self.assertEqual(anomalies([baseline, read([], 2, 3)], [1]), {"stale": [1], "emptied": [1]})

    def test_dirty_value_counts_once(self):
        history = [append(1, 0, 1, UNKNOWN), read([1], 2, 3), read([1], 4, 5)]
        self.assertEqual(anomalies(history, []), {"dirty": [1]})

    def test_split_brain(self):
        history = [append(1, 0, 1), append(2, 2, 3), append(3, 4, 5), read([1, 2], 6, 7)]
        self.assertEqual(anomalies(history, [1, 3]), {"lost": [2], "dirty": [2], "stale": [3]})

    def test_stale_after_another_read(self):
        self.assertEqual(anomalies([append(1, 0, 9), read([1], 1, 2), read([], 3, 4)], [1]), {"stale": [1]})

    def test_duplicate_in_a_read_or_in_the_final_list(self):
        self.assertEqual(anomalies([append(1, 0, 1), read([1, 1], 2, 3)], [1]), {"duplicate": [1]})
        self.assertEqual(anomalies([append(1, 0, 1)], [1, 1]), {"duplicate": [1]})

    def test_invented(self):
        self.assertEqual(anomalies([], [7]), {"invented": [7]})
        self.assertEqual(anomalies([read(["garbage"], 0, 1)], []), {"invented": ["garbage"]})
        self.assertEqual(anomalies([append(1, 0, 1, FAILED)], [1]), {"invented": [1]})
        self.assertEqual(anomalies([append(1, 0, 1, UNKNOWN, key="other")], [1]), {"invented": [1]})
        self.assertEqual(anomalies([read([1], 0, 1), append(1, 2, 3)], [1])["invented"], [1])

    def test_reordered(self):
        concurrent = [append(1, 0, 9), append(2, 0, 9)]
        self.assertEqual(anomalies([append(1, 0, 1), append(2, 2, 3)], [2, 1]), {"reordered": [1]})
        self.assertEqual(anomalies(concurrent + [read([2, 1], 1, 2)], [1, 2]), {"reordered": [1]})
        self.assertEqual(anomalies(concurrent + [read([2], 1, 2)], [1, 2]), {"reordered": [1]})

    def test_no_anomaly_means_linearizable(self):
        rng, verdicts = random.Random(1), []
        for _ in range(3000):
            operations, final = random_history(rng)
            verdicts.append(linearizable(operations, final))
            self.assertEqual(anomalies(operations, final) == {}, verdicts[-1], (operations, final))
        self.assertGreater(min(verdicts.count(True), verdicts.count(False)), 100)

    def test_saved_history_loads_unchanged(self):
        history = History([append(1, 0, 1, confirmed=True), read([1], 2, 3)], {"k": [1]})
        with tempfile.TemporaryDirectory() as directory:
            history.save(os.path.join(directory, "history.json"))
            self.assertEqual(History.load(os.path.join(directory, "history.json")), history)


if __name__ == "__main__":
    unittest.main()
