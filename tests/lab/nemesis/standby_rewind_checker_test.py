#!/usr/bin/env python3
"""The checker for lost data on made-up ledgers: it reports each planted defect, and accepts what a standby may do."""
import unittest

from tests.lab.nemesis.standby_rewind_checker import EMPTY, Claim, Crash, Halt, Ledger, Recovery, Rewind, Sighting, Write, check
from tests.lib.cluster import Failed
from tests.lib.rdb_strings import rdb_strings

LOST, HEALTHY = 0, 10  # probes in two shards
RANGES = {LOST: range(10), HEALTHY: range(10, 20)}
OLD, MIDDLE, NEW, BRANCH, OTHER = (frozenset({("key", value)}) for value in ("old", "middle", "new", "branch", "other"))
WRITES = [Write(1, HEALTHY, EMPTY, OTHER), Write(1, LOST, EMPTY, OLD), Write(10, LOST, OLD, MIDDLE), Write(18, LOST, MIDDLE, NEW)]
CRASHED, HALTED, LATER = 19, 25, 30


def crash(survived, held=NEW, **bound):
    return Crash(CRASHED, {LOST: NEW}, {LOST: held}, {LOST: survived}, **bound)


def change(first, then, writes=(), **facts):
    """The standby serves one state before the crash, and another one later."""
    served = [Sighting(CRASHED, LOST, first), Sighting(LATER, LOST, then)]
    return set(check(Ledger(RANGES, WRITES + list(writes), served, **facts)))


def halt(recorded, *crashes, source=OLD, held=NEW, since=0, **facts):
    halts = [Halt(HALTED, since, set(recorded), {LOST: held, HEALTHY: OTHER}, {LOST: source, HEALTHY: OTHER})]
    return set(check(Ledger(RANGES, WRITES, crashes=list(crashes), halts=halts, **facts)))


def recovery(after=NEW, healthy=OTHER, backups=({LOST: BRANCH},)):
    done = Recovery(set(RANGES[LOST]), {LOST: NEW, HEALTHY: OLD}, {LOST: BRANCH, HEALTHY: OTHER},
                    {LOST: after, HEALTHY: healthy}, list(backups))
    return set(check(Ledger(RANGES, recoveries=[done])))


class Changes(unittest.TestCase):
    def test_later_writes_supersede_a_state(self):
        self.assertEqual(change(OLD, NEW), set())
        self.assertEqual(change(NEW, EMPTY, [Write(20, LOST, NEW, EMPTY)]), set())

    def test_an_earlier_state_or_another_branch_does_not(self):
        for state in OLD, EMPTY, BRANCH:
            self.assertEqual(change(NEW, state, [Write(20, LOST, OLD, BRANCH)], crashes=[crash(OLD)]), {"vanished"})

    def test_deleted_keys_must_not_return(self):
        self.assertEqual(change(EMPTY, NEW, [Write(18.5, LOST, NEW, EMPTY)]), {"vanished"})

    def test_an_empty_state_of_an_earlier_round_is_no_excuse(self):
        deletion, old = [Write(18.5, LOST, NEW, EMPTY)], [Sighting(0.5, LOST, EMPTY)]
        for excuse in {"saved": old}, {"accepted": old}:
            self.assertEqual(change(EMPTY, NEW, deletion, settled=[5], **excuse), {"vanished"})
        self.assertEqual(change(NEW, OLD, [Write(20, LOST, NEW, EMPTY)], settled=[5], saved=old), {"vanished"})

    def test_one_of_this_round_is(self):
        deletion, new = [Write(18.5, LOST, NEW, EMPTY)], [Sighting(HALTED, LOST, EMPTY)]
        for excuse in {"saved": new}, {"accepted": new}:
            self.assertEqual(change(EMPTY, NEW, deletion, settled=[5, LATER + 1], **excuse), set())

    def test_a_file_must_have_the_state_in_time(self):
        self.assertEqual(change(NEW, OLD, saved=[Sighting(LATER, LOST, NEW)]), set())
        self.assertEqual(change(MIDDLE, OLD, saved=[Sighting(LATER, LOST, NEW)]), set())
        for copy in Sighting(LATER, LOST, MIDDLE), Sighting(LATER, HEALTHY, NEW), Sighting(LATER + 1, LOST, NEW):
            self.assertEqual(change(NEW, OLD, saved=[copy]), {"vanished"})

    def test_partial_copies_must_have_each_replaced_pair(self):
        kept, lost = frozenset({("kept", "value")}), frozenset({("lost", "value")})
        self.assertEqual(change(NEW | kept | lost, OLD | kept, replaced=[Sighting(LATER, LOST, NEW | lost)]), set())
        self.assertEqual(change(MIDDLE, OLD, replaced=[Sighting(LATER, LOST, NEW)]), set())
        for copy in Sighting(LATER, LOST, NEW), Sighting(LATER, HEALTHY, NEW | lost), Sighting(LATER + 1, LOST, NEW | lost):
            self.assertEqual(change(NEW | kept | lost, OLD | kept, replaced=[copy]), {"vanished"})

    def test_a_tail_is_bounded(self):
        self.assertEqual(change(NEW, MIDDLE, crashes=[crash(MIDDLE, tail_seconds=6)]), set())
        self.assertEqual(change(NEW, BRANCH, [Write(20, LOST, MIDDLE, BRANCH)], crashes=[crash(MIDDLE, tail_seconds=6)]), set())
        self.assertEqual(change(NEW, OLD, crashes=[crash(OLD, tail_seconds=6)]), {"vanished"})
        self.assertEqual(change(NEW, OLD, crashes=[crash(MIDDLE, tail_seconds=6)]), {"vanished"})

    def test_an_equal_later_state_does_not_lengthen_a_tail(self):
        writes = [Write(18.5, LOST, NEW, EMPTY), Write(20, LOST, NEW, BRANCH), Write(28, LOST, BRANCH, EMPTY),
                  Write(LATER, LOST, EMPTY, OTHER)]
        served = [Sighting(CRASHED, LOST, EMPTY), Sighting(29, LOST, EMPTY), Sighting(LATER, LOST, BRANCH)]
        self.assertEqual(check(Ledger(RANGES, WRITES + writes, served, crashes=[crash(NEW, EMPTY, tail_seconds=2)])), {})

    def test_old_files_have_no_tail(self):
        self.assertEqual(change(NEW, MIDDLE, crashes=[crash(MIDDLE)]), {"vanished"})

    def test_the_operator_accepts_only_the_state_of_that_moment(self):
        self.assertEqual(change(NEW, OLD, accepted=[Sighting(HALTED, LOST, NEW)]), set())
        for given in Sighting(HALTED, LOST, MIDDLE), Sighting(LATER + 1, LOST, NEW):
            self.assertEqual(change(NEW, OLD, accepted=[given]), {"vanished"})

    def test_a_restart_of_the_standby_excuses_only_its_shard_and_moment(self):
        self.assertEqual(change(NEW, OLD, rewinds=[Rewind(HALTED, {LOST}, 0)]), set())
        for rewind in Rewind(HALTED, {HEALTHY}, 0), Rewind(CRASHED - 1, {LOST}, 0):
            self.assertEqual(change(NEW, OLD, rewinds=[rewind]), {"vanished"})


class Halts(unittest.TestCase):
    def test_the_recorded_slots_are_exact(self):
        self.assertEqual(halt(range(10), crash(OLD)), set())
        self.assertEqual(halt(range(11), crash(OLD)), {"excess_slots"})
        self.assertEqual(halt(range(9), crash(OLD)), {"missing_slots"})
        self.assertEqual(halt(range(10, 20), crash(OLD)), {"excess_slots", "missing_slots"})

    def test_a_saved_slot_need_not_be_recorded(self):
        self.assertEqual(halt((), crash(OLD), saved=[Sighting(HALTED, LOST, NEW)]), set())

    def test_a_migrated_slot_need_not_be_recorded_but_must_not_vanish(self):
        self.assertEqual(halt((), crash(OLD, imported={LOST: 18.5})), set())
        self.assertEqual(change(NEW, OLD, crashes=[crash(OLD, imported={LOST: 18.5})]), {"vanished"})

    def test_it_must_be_recorded_once_the_standby_has_followed_its_new_owner(self):
        self.assertEqual(halt((), crash(OLD, imported={LOST: 17})), {"missing_slots"})

    def test_files_that_skip_a_fork_leave_a_recent_migration_in_doubt(self):
        self.assertEqual(halt((), crash(OLD, imported={LOST: 17}, skips_fork=True)), set())
        self.assertEqual(halt((), crash(OLD, imported={LOST: 12}, skips_fork=True)), {"missing_slots"})
        self.assertEqual(change(NEW, OLD, crashes=[crash(OLD, imported={LOST: 17}, skips_fork=True)]), {"vanished"})

    def test_a_slot_without_a_witness_need_not_be_recorded_but_must_not_vanish(self):
        self.assertEqual(halt((), crash(OLD, loses_witness=True)), set())
        self.assertEqual(change(NEW, OLD, crashes=[crash(OLD, loses_witness=True)]), {"vanished"})

    def test_a_halt_needs_a_loss(self):
        self.assertEqual(halt(range(10), source=NEW), {"false_halt"})
        self.assertEqual(halt(range(10), crash(NEW), source=NEW), {"false_halt"})

    def test_writes_that_never_reached_the_standby_are_no_reason(self):
        self.assertEqual(halt(range(10), crash(MIDDLE, held=OLD), source=MIDDLE, held=OLD), {"false_halt"})

    def test_writes_that_arrive_after_the_crash_are_a_reason(self):
        self.assertEqual(halt(range(10), crash(OLD, held=OLD)), set())

    def test_a_tail_is_no_reason(self):
        self.assertEqual(halt(range(10), crash(MIDDLE, tail_seconds=10), source=MIDDLE), {"false_halt"})
        self.assertEqual(halt(range(10), crash(OLD, tail_seconds=6)), set())

    def test_an_earlier_loss_is_a_reason_only_for_a_standby_with_files_from_before_it(self):
        for since, expected in (CRASHED - 1, set()), (CRASHED + 1, {"false_halt"}):
            self.assertEqual(halt(range(10), crash(OLD), since=22, rewinds=[Rewind(23, {LOST}, since)]), expected)
        self.assertEqual(halt(range(10), crash(OLD), since=22), {"false_halt"})


class Recoveries(unittest.TestCase):
    def test_recorded_slots_get_the_state_of_the_standby(self):
        self.assertEqual(recovery(), set())
        self.assertEqual(recovery(after=NEW | {("deleted", "value")}), {"not_restored"})

    def test_other_slots_stay(self):
        self.assertEqual(recovery(healthy=OLD), {"touched"})

    def test_a_backup_has_the_overwritten_state(self):
        self.assertEqual(recovery(backups=[{LOST: NEW}]), {"no_backup"})

    def test_unclaimed_slots_keep_the_newest_copy(self):
        copies = [Sighting(HALTED, LOST, OLD), Sighting(HALTED, LOST, MIDDLE)]
        for after, expected in (MIDDLE, set()), (OLD, {"not_claimed"}), (EMPTY, {"not_claimed"}):
            self.assertEqual(set(check(Ledger(RANGES, WRITES, claims=[Claim(copies, {LOST: after})]))), expected)


class SavedFiles(unittest.TestCase):
    FILE = b"REDIS0010\xfa\x04bits\xc0\x40\xfe\x00\xfb\x02\x00\x00\x01a\x40\x41" + b"x" * 65 + b"\x00\x01b\xc1\x00\x01\xff" + bytes(8)

    def test_strings_are_read(self):
        self.assertEqual(rdb_strings(self.FILE), {b"a": b"x" * 65, b"b": b"256"})

    def test_a_truncated_file_has_nothing(self):
        for length in range(len(self.FILE)):
            self.assertRaises(Failed, rdb_strings, self.FILE[:length])


if __name__ == "__main__":
    unittest.main()
