#!/usr/bin/env python3
"""Tests the planner of scripts/test, and the reader of the tables of tests."""
import unittest

from scripts import test_plan as plan
from scripts.test_plan import Duration, Job
from tests.table import rows as table

MANIFEST = """\
rule c_COMPILER
build lib.o: c_COMPILER ../my$ lib.c || gen.h
build unit.o: c_COMPILER ../unit.c
build gen.h: CUSTOM_COMMAND  | PHONY
build node: c_LINKER lib.o | /usr/lib/libc.so
build unit: c_LINKER unit.o lib.o
"""
GRAPH = plan.parse_graph(MANIFEST, lambda source: {"../my lib.c": 990_000, "../unit.c": 90_000}[source])
UNIT = Job("plain", "tcp/loss", ("unit",), targets=("unit",))
SANITIZED = Job("asan", "tcp/loss", ("unit",), targets=("unit",), sources=("tcp/loss_test.c",))
LABS = [Job("asan", f"lab/{i:02}", ("lab",), targets=("node",), sources=(f"tests/lab/{i:02}.sh",)) for i in range(40)]
FULL = [UNIT, SANITIZED, *LABS]
DURATIONS = {**{job.key: Duration(120, 90) for job in LABS},  # each has half of the machine for two minutes
             UNIT.key: Duration(10, 10), SANITIZED.key: Duration(20, 20),
             **{f"{kind}:{build}": Duration(1, 100) for kind in ("compile", "link") for build in ("plain", "asan")}}
COVERS = plan.parse_rows("tcp lab/0? # comment\n\ntcp/cc lab/39\nnet lab/2?\nrest lab/[13]?\n")


def costs(durations=DURATIONS):
    return plan.Costs(durations, {"plain": GRAPH, "asan": GRAPH})


def ci(changed=(), commit="a", durations=DURATIONS, covers=COVERS, earlier=()):
    return plan.ci_plan(FULL, [UNIT], costs(durations), plan.Changes(commit, changed, earlier), covers)


def keys(jobs):
    return [job.key for job in jobs]


class Tiers(unittest.TestCase):
    def test_selectors(self):
        self.assertEqual(plan.select(FULL, ["unit"]), [UNIT, SANITIZED])
        self.assertEqual(plan.select(FULL, ["tcp/*", "lab/00", "-plain:unit", "-removed"]), [SANITIZED, LABS[0]])
        self.assertRaises(plan.PlanError, plan.select, FULL, ["unit", "plain:lab"])

    def test_full_tier_and_fixed_part(self):
        def catalog(build):
            if build == "script":
                return [Job(build, name, (name,)) for name in ("check", "debian13", "vm")]
            suites = "unit sim nodesim race race-tsan conformance interop programs port package".split()
            labs = ["quick", "usual", "heavy", "long"] + (["manual"] if build == "plain" else [])
            return [Job(build, name, (name,)) for name in suites] + [Job(build, name, ("lab",)) for name in labs]

        lists = {"quick": ["quick"], "long": ["long"], "unsanitized": ["-heavy"], "fixed": ["plain:unit", "sim", "-sim"]}
        full = plan.full_tier(catalog, lists)
        self.assertCountEqual(keys(full), """script:check script:debian13 plain:unit plain:sim plain:race plain:conformance
            plain:interop plain:programs plain:quick plain:heavy plain:manual asan:unit asan:port asan:quick asan:usual
            tsan:race-tsan nodesim:nodesim""".split())
        self.assertEqual(keys(plan.fixed_part(full, lists)), ["script:check", "plain:quick", "plain:unit"])
        self.assertEqual(keys(plan.after_full(catalog, lists)), ["asan:long"])
        self.assertRaises(plan.PlanError, plan.after_full, catalog, {**lists, "long": ["long", "renamed"]})


class Recording(unittest.TestCase):
    def test_a_slower_machine_records_the_same_durations(self):
        recorded = {plan.YARDSTICK: Duration(10, 10), "busy": Duration(4, 8), "waiting": Duration(60, 5)}
        slower = {plan.YARDSTICK: Duration(20, 20), "busy": Duration(8, 16), "waiting": Duration(65, 10)}
        self.assertEqual(plan.normalised(recorded, slower), recorded)
        self.assertEqual(plan.normalised({}, slower), slower)


class Scheduling(unittest.TestCase):
    def concurrent(self, durations, cores):
        return next(n for n in range(len(LABS)) if not plan.may_start(LABS[n], LABS[:n], durations, cores))

    def test_cores_limit_the_jobs(self):
        self.assertEqual(self.concurrent({}, 2), 6)
        self.assertEqual(self.concurrent(DURATIONS, 2), 2)
        self.assertEqual(self.concurrent(DURATIONS, 8), 8)
        self.assertEqual(self.concurrent({job.key: Duration(60, 0) for job in LABS}, 2), 6)
        self.assertEqual(self.concurrent({job.key: Duration(1, 16) for job in LABS}, 1), 1)

    def test_exclusions(self):
        builder, alone = Job("script", "debian", compiles=True), Job("plain", "race", ("race",), alone=True)
        for a, b, allowed in (builder, LABS[0], False), (builder, UNIT, True), (alone, UNIT, False), (UNIT, SANITIZED, False):
            self.assertEqual([plan.may_start(a, [b], {}, 64), plan.may_start(b, [a], {}, 64)], [allowed] * 2)
        self.assertEqual(plan.start_order([alone, UNIT, SANITIZED, LABS[0], builder], DURATIONS),
                         [builder, LABS[0], SANITIZED, UNIT, alone])


class Budget(unittest.TestCase):
    def test_files_count_once(self):
        total = costs()
        self.assertFalse(total.add(LABS[0], limit_s=110))
        self.assertEqual(total.total_s, 0)
        for job, build_s, test_s in (LABS[0], 50.5, 60), (LABS[1], 50.5, 120), (SANITIZED, 56, 130), (UNIT, 111.5, 135):
            self.assertTrue(total.add(job))
            self.assertAlmostEqual(total.build_s, build_s)
            self.assertAlmostEqual(total.test_s, test_s)

    def test_problems(self):
        self.assertEqual(ci().problems, [])
        for key in LABS[7].key, "link:asan":
            problem, = ci(durations={k: v for k, v in DURATIONS.items() if k != key}).problems
            self.assertIn(f"{key} has no recorded duration", problem)
        for key in UNIT.key, "compile:plain":
            problem, = ci(durations={**DURATIONS, key: Duration(2100, 2100)}).problems
            self.assertIn("the fixed part takes", problem)
        self.assertRaises(plan.PlanError, ci, covers=[["tcp", "lab/renamed"]])

    def test_the_submitted_change_precedes_earlier_ones(self):
        alone = keys(ci(["net/a.c"]).covering)
        both = keys(ci(["net/a.c"], earlier=["tcp/a.c", "rest/a.c"]).covering)
        self.assertEqual(both[:len(alone)], alone)
        self.assertGreater(len(both), len(alone))

    def test_real_processes_need_a_directory(self):
        problem, = ci(covers=[["tcp", "lab/[012]?", "lab/3[0-8]"]]).problems
        self.assertIn("no change to the code selects asan:lab/39", problem)
        stored = Job("asan", "tcp/port", ("port",), sources=("tcp/port_test.c",))
        result = plan.ci_plan([stored, LABS[0]], [LABS[0]], costs({**DURATIONS, stored.key: Duration(1, 1)}), plan.Changes("a", []), [])
        self.assertEqual(result.problems, [])

    def test_recording_ignores_noise(self):
        old = {"same": Duration(10, 5), "slower": Duration(10, 5), "absent": Duration(1, 1)}
        new = {"same": Duration(11, 5.2), "slower": Duration(10, 7), "added": Duration(0, 0)}
        self.assertEqual(plan.updated(old, new), {**old, "slower": new["slower"], "added": new["added"]})


class Selection(unittest.TestCase):
    def test_parts_divide_the_tier_within_the_budget(self):
        for changed in [], ["tcp/loss.c", "net/ip.c", "tests/lab/33.py"]:
            result, total = ci(changed), costs()
            self.assertCountEqual(result.fixed + result.covering + result.rotating + result.omitted, FULL)
            self.assertLessEqual(set(keys(result.crowded_out)), set(keys(result.omitted)))
            for job in result.covering + result.rotating:
                total.add(job)
            self.assertTrue(plan.SELECTED_BUDGET_S - 60 < total.total_s <= plan.SELECTED_BUDGET_S)

    def test_changes_come_first(self):
        self.assertEqual(ci(["tcpdump/main.c", "README.md"]).covering, [])
        self.assertEqual(ci(["tcp/cc/bbr.c"]).covering[:2], [LABS[39], LABS[0]])
        self.assertIn(SANITIZED, ci(["tcp/testing/peer.c"]).covering)
        self.assertEqual(ci(["tests/lab/33.py"]).covering[0], LABS[33])

    def test_directories_share_the_time(self):
        names = [job.name[:5] for job in ci(["tcp/cc.c", "tcp/rto.c", "net/ip.c"]).covering]
        self.assertEqual((names.count("lab/0"), names.count("lab/2")), (5, 5))

    def test_rotation_depends_only_on_the_commit(self):
        self.assertEqual(ci(commit="a"), ci(commit="a"))
        self.assertCountEqual({job for commit in range(40) for job in ci(commit=str(commit)).rotating}, FULL[1:])


class Tables(unittest.TestCase):
    ROW = "lab/a 2 cluster tap rows.py 'two words'\n"

    def parse(self, text):
        return table.parse(table.ROOT / "tests/table/tests.txt", text)

    def test_settings_apply_to_the_rows_of_their_paragraph(self):
        rows = self.parse(self.ROW + "lab/b - - - run.py\n  # why\n  covers main\n  covers common\n\nlab/c - - - run.py\n")
        self.assertEqual((rows[0].needs, rows[0].command), (["tap"], ["rows.py", "two words"]))
        self.assertEqual(table.covers(rows), [["main", "lab/a"], ["common", "lab/a"], ["main", "lab/b"], ["common", "lab/b"]])

    def test_a_mistake_is_reported_with_its_line(self):
        wrong_words = {"lab/a": "labs/a", "2 ": "two ", "cluster": "clutser", "tap": "tpa", "rows.py": "missing.py", "words'": ""}
        for right, wrong in wrong_words.items():
            self.assertRaisesRegex(table.TableError, "tests.txt:1: ", self.parse, self.ROW.replace(right, wrong))
        for line in "lab/b run.py", "  timeuot 5", "  timeout soon", "  env A", "  covers missing", "  covers main/":
            self.assertRaisesRegex(table.TableError, "tests.txt:2: ", self.parse, self.ROW + line)
        for lines in "\n  timeout 5", "  timeout 5\n" + self.ROW:
            self.assertRaisesRegex(table.TableError, "tests.txt:3: ", self.parse, self.ROW + lines)

    def test_only_real_nodes_need_their_own_ports(self):
        without_tap = self.ROW.replace("tap", "-")
        self.assertRaisesRegex(table.TableError, "needs 'tap'", self.parse, without_tap)
        self.assertEqual(len(self.parse(without_tap.replace("lab/", "nodesim/") + without_tap.replace("2", "1"))), 2)


if __name__ == "__main__":
    unittest.main()
