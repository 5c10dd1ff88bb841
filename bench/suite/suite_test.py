#!/usr/bin/env python3
"""How the suite's cases are adapted, translated, compared and judged."""
import contextlib
import io
import json
import shlex
import tempfile
import unittest
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

from bench.lib import chart
from bench.suite import cases, plot, replies, report, translate
from tests.lib.resp import Error, Status


def case(arguments: str, **database: str) -> cases.Case:
    return cases.parse({"dbconfig": database, "redis-topologies": ["oss-standalone"],
                        "clientconfig": {"tool": cases.TOOL, "arguments": arguments}}, 2)


def results(**changes: dict[str, float]) -> report.Round:
    times = {"slotwire": 100, "valkey": 300, "redis": 200}
    return {name: {"ns": ns, "errors": 0, "bytes": 10, "keys": 5, **(changes.get(name) or {})} for name, ns in times.items()}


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
        self.assertEqual(report.judge(results()), report.Verdict(2, peer="redis"))
        self.assertEqual(report.judge(results(redis={"errors": 1})).ratio, 3)
        self.assertEqual(report.judge(results(redis={"errors": 0.005})).ratio, 3)
        self.assertIn("bytes per reply", report.judge(results(slotwire={"bytes": 5})).note)
        for wrong in (results(slotwire={"errors": 0.1}), results(**dict.fromkeys(report.SERVERS, {"errors": 1.0})),
                      {**results(), "slotwire": {"failed": "crash"}}):
            verdict = report.judge_all([results(), wrong, results()])
            self.assertEqual((verdict.ratio, verdict.failed), (0, True))
        self.assertEqual(report.judge_all([results(slotwire={"ns": ns}) for ns in (10, 50, 400)]).ratio, 4)

    def test_plot(self) -> None:
        ratios = {"a<b": plot.Spread(3, 2, 16), "c": plot.Spread(0.1, 0.1, 0.2)}
        drawing = ElementTree.fromstring(plot.svg("", ratios, plot.Spread(1, 0.5, 2)))
        self.assertEqual([title.text for title in drawing.findall(".//{*}title")], ["c 0.10 (0.10-0.20)", "a<b 3.00 (2.00-16.00)"])
        whisker = drawing.findall(".//{*}polyline[@stroke='#333']")[1]
        heights = [float(point.split(",")[1]) for point in whisker.attrib["points"].split()]
        self.assertEqual(heights, [plot.HEIGHT * 3 / 8, 0])  # the axis spans eight doublings

    def test_axes_cover_their_values(self) -> None:
        self.assertEqual(list(chart.linear([-5, 47]).ticks.values()), "-10 0 10 20 30 40 50".split())
        self.assertEqual(list(chart.logarithmic([0.3, 2000]).ticks.values()), "0.1 1 10 100 1,000 10,000".split())
        for axis_of_one_value in chart.linear([10]), chart.logarithmic([10]), chart.logarithmic_at([10]):
            self.assertEqual(axis_of_one_value.share(10), 0)

    def test_different_miss_shares_give_no_ratio(self) -> None:
        shares = {"slotwire": {"misses": 0.5}, "valkey": {"misses": 0.5}}
        self.assertEqual(report.judge(results(**shares, redis={"misses": 0.51})).ratio, 2)
        verdict = report.judge(results(**shares, redis={"misses": 0.4}))
        self.assertEqual((verdict.ratio, verdict.failed, verdict.shares_differ), (0, True, True))

    def test_writes_need_equal_counts(self) -> None:
        self.assertFalse(report.needs_equal_counts(results(redis={"writes": False})))
        self.assertTrue(report.needs_equal_counts(results(redis={"writes": True})))
        self.assertTrue(report.needs_equal_counts(results(slotwire={"misses": 0.5}, redis={"misses": 0.4})))

    def test_an_idle_peer_does_not_raise_the_busy_ratio(self) -> None:
        shares = {"slotwire": {"server_busy": 1, "generator_busy": 0.1}, "redis": {"server_busy": 0.6, "generator_busy": 0.7}}
        figures = list(report.figures(report.DPDK, {"a": [results(**shares)]}))
        self.assertIn("geometric_mean 2.00 x", figures)
        self.assertIn("geometric_mean_per_busy_second 1.20 x", figures)

    def test_the_row_names_the_limits(self) -> None:
        def row(own: tuple[float, float], peer: tuple[float, float]) -> str:
            busy = [dict(zip(("server_busy", "generator_busy"), shares)) for shares in (own, peer)]
            return " ".join(report.row(report.DPDK, "a", [results(slotwire=busy[0], redis=busy[1])]).split())

        self.assertEqual(row((0.6, 0.99), (1, 0.5)), "a 10000 (10000-10000) 3333 (3333-3333) 5000 (5000-5000) 2.00 (2.00-2.00) generator/server")
        self.assertTrue(row((0.4, 0.3), (0.7, 1)).endswith(" round trip/generator"))

    def test_report_from_a_file(self) -> None:
        rounds = [("a", "old", results(slotwire={"ns": 1})), ("b", "new", {**results(), "slotwire": {"failed": "replaced"}}),
                  *(("a", "new", results(slotwire={"ns": ns})) for ns in (200, 100, 50)),
                  *(("b", "new", results(slotwire={"ns": ns})) for ns in (25, 12.5, 50)),
                  ("c", "new", results()), ("c", "new", {**results(), "slotwire": {"failed": "crash"}})]
        with tempfile.TemporaryDirectory() as directory, contextlib.redirect_stdout(io.StringIO()) as output:
            path = Path(directory, "results")
            path.write_text("".join(json.dumps(dict(zip(("case", "identity", "results"), r))) + "\n" for r in rounds) + '{"case')
            self.assertEqual(report.main(str(path), directory + "/plot"), 1)
            self.assertIn("geometric mean 4.00 (2.00-8.00)", Path(directory, "plot").read_text())
        lines = [" ".join(line.split()) for line in output.getvalue().splitlines()]
        for line in ("a 100 (50-200) 300 (300-300) 200 (200-200) 2.00 (1.00-4.00)", "c: FAILED: slotwire: crash", "suite measured 2 cases",
                     "suite geometric_mean_of_lowest 2.00 x", "suite geometric_mean_of_round_2 5.66 x"):
            self.assertIn(line, lines)


def translated(arguments: str) -> translate.Load:
    return translate.translate(shlex.split(arguments))


class Translation(unittest.TestCase):
    def test_defaults(self) -> None:
        load = translated("--hide-histogram")
        self.assertEqual((load.connections, load.pipeline, load.requests, load.cycle_length), (200, 1, 10000, 11))
        self.assertEqual(shlex.join(load.templates), "--key-range 0-10000000 --value-bytes 32 "
                         "--template 'SET memtier-__key__ __data__' --repeat 1 --key-order random "
                         "--template 'GET memtier-__key__' --repeat 10 --key-order random")

    def test_commands(self) -> None:
        load = translated("""--command='EVAL "a=b" __key__' --command-key-pattern P --command-ratio=3 --command TIME --key-prefix "" """
                          "-R --data-size-range=1-9 --key-minimum 5 --key-maximum=8 -c 3 -t 2 --pipeline 100 --pipeline 4 --test-time 9")
        self.assertEqual((load.connections, load.pipeline, load.requests, load.commands), (6, 4, 0, {"eval", "time"}))
        self.assertEqual(shlex.join(load.templates), "--key-range 5-8 --value-bytes 1-9 --key-slices --random-values "
                         """--template 'EVAL "a=b" __key__' --repeat 3 --key-order sequential --template TIME --repeat 1 --key-order random""")

    def test_all_keys(self) -> None:
        keys = "-n allkeys -c 5 -t 2 --key-minimum 1 --key-maximum 100 "
        load = translated(keys + "--ratio 1:0 --key-pattern P:P")
        self.assertEqual((load.requests, load.commands), (10, {"set"}))
        self.assertEqual(translated(keys + "--command PING").requests, 99)

    def test_only_repetitions_without_effect_leave_the_preload(self) -> None:
        def requests(arguments: str) -> int:
            load = {"tool": cases.TOOL, "arguments": "-n 50 --key-minimum 1 --key-maximum 1 " + arguments}
            preload = translate.parse({"dbconfig": {"preload_tool": load}, "redis-topologies": ["oss-standalone"], "clientconfig": load}, 1).preload
            return preload.requests if preload else 0

        self.assertEqual(requests("--command 'SADD __key__ __data__'"), 1)
        for arguments in ("--command 'RPUSH __key__ a'", "--command 'SADD s __data__' -R", "--command 'SADD s __key__' --key-maximum 2"):
            self.assertEqual(requests(arguments), 50)

    def test_nothing_is_dropped(self) -> None:
        for arguments in ("--reconnect-interval 1", "--expiry-range=1-5", "--data-size-pattern S", "--command 'HELLO 3'",
                          "--key-prefix 'a b'", "--key-pattern P:G", "--pipeline 2000"):
            self.assertRaises(cases.Unsupported, translated, arguments)


class Replies(unittest.TestCase):
    def test_only_open_parts_may_differ(self) -> None:
        early, late = b"1700000000000-0", b"1700000000500-3"
        # A request, slotwire's reply, a reply that matches it, and replies that do not.
        rows: list[tuple[Any, ...]] = [
            ("LRANGE l 0 -1", [b"a", b"b"], [b"a", b"b"], [b"b", b"a"], [b"a"], None),
            ("GET k", b"OK", b"OK", Status(b"OK"), Error(b"OK"), None),
            ("INCR k", Error(b"ERR one"), Error(b"ERR other"), Error(b"WRONGTYPE one"), 1),
            ("SMEMBERS s", [b"a", b"b"], [b"b", b"a"], [b"a", b"c"]),
            ("HGETALL h", [b"f", b"1", b"g", b"2"], [b"g", b"2", b"f", b"1"], [b"f", b"2", b"g", b"1"]),
            ("SRANDMEMBER s 2", [b"a", b"b"], [b"c", b"d"], [b"a"]),
            ("TTL k", 100, 99, -1, -2),
            ("client info", b"id=1", b"id=2", Error(b"ERR unknown")),
            ("XRANGE s - +", [[early, [b"f", b"v"]]], [[late, [b"f", b"v"]]], [[early, [b"f", b"w"]]], [[b"1-0", [b"f", b"v"]]]),
            ("XPENDING s g", [5, early], [5, late], [6, early]),
            ("XTRIM s MAXLEN 5", 7, 7, 8),
            ("XTRIM s MAXLEN ~ 5", 7, 8, None),
            ("SSCAN s 0", [b"0", [b"a", b"b"]], [b"0", [b"b", b"a"]], [b"0", [b"a"]]),
            ("SSCAN s 0", [b"7", [b"a", b"b"]], [b"0", [b"c"]], Error(b"ERR")),
        ]
        for text, own, matching, *others in rows:
            requests = [[b"PING"], text.encode().split()]
            self.assertEqual(replies.difference(requests, [1, own], [1, matching]), "")
            for other in others:
                self.assertIn(text.split()[0].upper(), replies.difference(requests, [1, own], [1, other]), other)


unittest.main()
