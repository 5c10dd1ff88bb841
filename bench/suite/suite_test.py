#!/usr/bin/env python3
"""How the suite's cases are adapted and judged."""
import sys
import unittest
from pathlib import Path
from xml.etree import ElementTree

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))
from suite import cases, report  # noqa: E402


def case(arguments: str, **database: str) -> cases.Case:
    return cases.parse({"dbconfig": database, "redis-topologies": ["oss-standalone"],
                        "clientconfig": {"tool": cases.TOOL, "arguments": arguments}}, 2)


def results(**changes: dict[str, float]) -> report.Round:
    times = {"slotwire": 100, "valkey": 300, "redis": 200}
    return {name: {"ns": ns, "errors": 0, "bytes": 10, "keys": 5, **changes.get(name, {})} for name, ns in times.items()}


class Suite(unittest.TestCase):
    def test_client(self) -> None:
        timed = case('--command="HGET a=b c" --key-prefix "" --test-time=90 -c 50 -t 4 --pipeline 16')
        self.assertEqual(timed.client, ["--command=HGET a=b c", "--key-prefix", "", *"--test-time 2 -c 32 -t 1 --pipeline 16".split()])
        self.assertEqual(timed.commands, {"hget"})
        self.assertEqual(case("-n 70 -c 1 --pipeline 1").client, "-n 70 -c 1 --pipeline 10".split())

    def test_setup(self) -> None:
        self.assertEqual(case("", init_commands='"SET" k "a b"', init_lua="return").setup, [["SET", "k", "a b"], ["EVAL", "return", "0"]])
        self.assertRaises(cases.Unsupported, case, "", dataset="file")

    def test_only_equal_work_is_compared(self) -> None:
        self.assertEqual(report.judge(results()), report.Verdict(2))
        self.assertEqual(report.judge(results(redis={"errors": 1})).ratio, 3)
        self.assertEqual(report.judge(results(redis={"errors": 0.005})).ratio, 3)
        self.assertIn("bytes per reply", report.judge(results(slotwire={"bytes": 5})).note)
        for wrong in (results(slotwire={"errors": 0.1}), results(**dict.fromkeys(report.SERVERS, {"errors": 1.0})),
                      {**results(), "slotwire": {"failed": "crash"}}):
            verdict = report.judge_all([results(), wrong, results()])
            self.assertEqual((verdict.ratio, verdict.failed), (0, True))
        self.assertEqual(report.judge_all([results(slotwire={"ns": ns}) for ns in (10, 50, 400)]).ratio, 4)

    def test_plot(self) -> None:
        plot = ElementTree.fromstring(report.svg({"a<b": 3, "c": 0.1}))
        self.assertEqual([title.text for title in plot.findall(".//{*}title")], ["c 0.10", "a<b 3.00"])


unittest.main()
