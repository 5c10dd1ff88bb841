#!/usr/bin/env python3
"""Tests the parts of slotwire-benchmark that do no I/O, and the making of its archive."""
import contextlib
import io
import json
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
import zipfile
from collections.abc import Iterable
from pathlib import Path
from typing import Any
from unittest.mock import Mock

from tools.benchmark.evidence import Interval, Link, make_trial, small_page_roles
from tools.benchmark.options import WORKLOADS, Failure, parse_options
from tools.benchmark.page import render_page
from tools.benchmark.plan import Setup, estimate_seconds, fit_time_limit, lcore_counts, plan_setups, share_cores
from tools.benchmark.search import Outcome, Trial, explain, meets, name_limit, search, wire_limit
from tools.benchmark.servers import Servers
from tools.benchmark.text import comparison_scope, results_text

PACKAGE = Path(__file__).resolve().parent
OVERLOADED = Trial(1200, 1000, 50000, generator_busy=0.3, busy=[0.4, 0.4], commands=[500, 500], rss=True)
VHOST_POINT = dict(series="slotwire over vhost", peer=False, path="DPDK, vhost", client="DPDK, virtio-user, 1 CPU", lcores=1,
                   workload="get", rate=2000, rates=[1000, 2000, 4000], limit="lcores", evidence="", wire_rate=0,
                   peak_rate=6000, peak_rates=[5000, 6000, 7000], peak_limit="wire", trials=[{"offered": 1, "p99_us": 0}])
KERNEL_POINT = dict(VHOST_POINT, series="slotwire", path="kernel sockets, loopback", client="kernel sockets, 1 CPU")
PEER_POINT = dict(KERNEL_POINT, series="Valkey", peer=True, limit="generator")
RUN_DATA = dict(date="", command="", settings=dict(p99=1, repeats=3, seconds=1), machines={}, logs={}, notes=[], planned=2)


class Search(unittest.TestCase):
    def test_finds_the_knee_below_and_above_the_closed_loop(self) -> None:
        for knee in 30000, 400000, 990000, 1500000:
            found = search(lambda rate: Trial(rate, rate, 1000 if rate <= knee else 1001), 1e6, 1000, 10)
            self.assertTrue(found.beyond and 0.97 * knee < found.rate <= knee < found.beyond.offered, found)

    def test_without_a_knee(self) -> None:
        self.assertEqual(search(lambda rate: Trial(rate, rate, 2000), 0, 1000, 4), (None, Trial(1, 1, 2000)))
        found = search(lambda rate: Trial(rate, rate, 1), 1000, 1000, 2)
        self.assertEqual(explain(found, OVERLOADED._replace(busy=[1, 1]), 1000).limit, "undetermined")

    def test_a_rate_must_be_sustained(self) -> None:
        self.assertFalse(meets(Trial(1000, 900, 1, unanswered=0.1), 1000))
        self.assertTrue(meets(Trial(1000, 900, 1), 1000))
        self.assertFalse(meets(Trial(1000, 1000, 1, backlogs=[("replication", 0.2)]), 1000))

    def test_wire_limit_counts_the_stream(self) -> None:
        for pipeline, stream, millions in (1, 0, 19.2), (16, 0, 39.7), (1, 73, 18.1), (16, 73, 35.4), (16, 146, 18.9):
            self.assertAlmostEqual(wire_limit(25000, 1500, pipeline, (73, 5, stream)) / 1e6, millions, 1)


class Limits(unittest.TestCase):
    def expect(self, limit: str, **evidence: Any) -> None:
        self.assertEqual(name_limit(OVERLOADED._replace(**evidence), 1000).limit, limit, evidence)

    def test_each_limit(self) -> None:
        self.expect("generator", generator_busy=0.99)
        self.expect("generator", generator_late_us=40000)
        self.expect("generator", generator_drops=0.1, retransmitted=0.1)
        self.expect("wire", wire_rate=1050, busy=[1, 1], generator_busy=1)
        self.expect("wire", retransmitted=0.02)
        self.expect("lcores", busy=[0.99, 0.9], wire_rate=5000, generator_drops=0.0001)
        self.expect("lcores", busy=[1, 1], generator_busy=1, generator_late_us=20)
        self.expect("uneven RSS", busy=[1, 0.45], commands=[700, 300])
        self.expect("uneven load", busy=[1, 0], commands=[1000, 0], rss=False)
        self.expect("serial stage", busy=[0.5, 1], sender=1)
        self.expect("serial stage", stages=[("the AOF writer", 0.97)])
        self.expect("serial stage", backlogs=[("replication", 0.3)])

    def test_small_bursts_do_not_blame_the_lcores(self) -> None:
        self.expect("lcores", busy=[1, 1], burst_packets=2, burst_requests=32)
        verdict = name_limit(OVERLOADED._replace(busy=[1, 1], burst_packets=1.5, burst_requests=1.5), 1000)
        self.assertEqual(verdict.limit, "undetermined")
        self.assertIn("1.5 packets per TX burst", verdict.evidence)

    def test_no_guesses(self) -> None:
        self.expect("undetermined")
        self.expect("undetermined", wire_rate=500)
        self.expect("undetermined", generator_late_us=2000)
        self.expect("undetermined", busy=[0.5, 1], sender=0)
        self.expect("undetermined", retransmitted=0.02, server_drops=9)
        self.expect("undetermined", busy=[1, 1], generator_busy=1, offered=0)
        self.expect("undetermined", busy=[1, 1], generator_busy=1, generator_late_us=40000)

    def test_the_closed_loop_explains_only_a_similar_rate(self) -> None:
        peak = OVERLOADED._replace(offered=0, busy=[1, 1])
        for rate, limit in (900, "lcores"), (300, "undetermined"), (2000, "undetermined"):
            outcome = Outcome(Trial(rate, rate, 1), OVERLOADED._replace(offered=rate + 50))
            self.assertEqual(explain(outcome, peak, 1000).limit, limit)

    def test_evidence_from_counters(self) -> None:
        def sample(n: int) -> dict[str, Any]:
            info = {"tsc_hz": 100, "master_repl_offset": n * 73 * 10**7, "net_input_bytes": n * 73 * 10**7,
                    "total_commands_processed": n * 10**7, "slave_repl_offset": n * 365 * 10**6, "master_link_status": "up",
                    "net_tx_frames": n * 10**6, "net_tx_bursts": n * 250000,
                    "apply_serial_cycles": n * 25, "lcore0": f"commands={n * 9},busy_cycles={n * 50},tx_packets={n}",
                    "lcore1": f"commands={n * 9},busy_cycles={n * 100},tx_packets={n * 3}"}
            return {"time": n, "info": {name: str(value) for name, value in info.items()},
                    "threads": {"1": {"name": "lcore-0", "written": n * 9, "seconds": n, "waited": 0},
                                "2": {"name": "lcore-0", "written": n * 5, "seconds": n * 0.75, "waited": n / 4}}}
        output = {"offered_rate": 0, "rate": 10, "replies": 10, "sent_bytes": 730, "received_bytes": 50, "unanswered": 0,
                  "latency_us": {"p99": 1}, "generator": dict(utilisation=0, late_p99_us=0, drops=0, retransmissions=0)}
        for on_wire, millions in (True, 35.4), (False, 39.7):
            trial = make_trial(output, [Interval(sample(1), sample(3))] * 2, Setup("", 2, [], aof=True, replica=True),
                               Link(25000, 1500, on_wire), 16)
            self.assertAlmostEqual(trial.wire_rate / 1e6, millions, 1)
        self.assertEqual((trial.burst_packets, trial.burst_requests), (4, 40))
        self.assertEqual((trial.busy, trial.sender, trial.preempted), ([0.5, 1], 1, 0.25))
        self.assertEqual([round(share, 2) for _, share in [*trial.stages, *trial.backlogs]], [0.75, 0.25, 0, 0.5])

    def test_small_pages_are_reported(self) -> None:
        dpdk, huge, kernel, peer = (Interval({}, {"info": info}) for info in (
            dict(port_driver="net_ice", hugepages="no"), dict(port_driver="net_ice", hugepages="yes"),
            dict(port_driver="kernel", hugepages="no"), {}))
        small_output, huge_output = ({"generator": {"hugepages": value}} for value in (False, True))
        self.assertEqual(small_page_roles(small_output, [huge, dpdk], "pci:3b:00.0"), ["replica", "generator"])
        self.assertEqual(small_page_roles(huge_output, [dpdk, kernel], "pci:3b:00.0"), ["server"])
        self.assertEqual(small_page_roles(small_output, [peer] * 3, "kernel"), [])


class Program(unittest.TestCase):
    def test_plan(self) -> None:
        self.assertEqual(share_cores(list(range(8)), [], 2), ([0, 1, 2], [3]))
        self.assertEqual(share_cores([1, 0], [1], 1), ([0], []))
        self.assertEqual(share_cores([0], [0], 1), ([0], []))
        self.assertEqual(lcore_counts(parse_options(["host"]), 11), [1, 2, 4, 8, 11])
        self.assertEqual(lcore_counts(parse_options(["host"]), 63)[-2:], [32, 62])
        self.assertRaises(Failure, lcore_counts, parse_options(["--lcores", "1-3"]), 2)
        self.assertRaisesRegex(Failure, "at most 875", plan_setups, parse_options(["--connections", "876"]), [1, 32], {}, 1)

    def test_a_run_without_arguments_compares_three_servers_in_time(self) -> None:
        options = parse_options([])
        for cpus, workloads in (1, 7), (128, 3):
            setups = fit_time_limit(options, plan_setups(options, lcore_counts(options, cpus), {"Valkey": "x"}, cpus))
            self.assertLess(estimate_seconds(options, setups), options.time_limit)
            self.assertEqual([(setup.vhost, setup.peer) for setup in setups if setup.lcores == 1],
                             [(True, ""), (False, ""), (False, "x")])
            self.assertEqual({tuple(setup.workloads) for setup in setups}, {tuple(options.workloads[:workloads])})

    def test_vhost_is_planned_only_without_a_chosen_path(self) -> None:
        for words, client_cpus, counts in (("--aof", 16, [1, 8]), ("--aof", 7, [1]), ("host", 16, []),
                                           ("--server-nic kernel", 16, []), ("--server-ip 192.0.2.1", 16, [])):
            setups = plan_setups(parse_options(words.split()), [1, 8, 9], {}, client_cpus)
            self.assertEqual([setup.lcores for setup in setups if setup.vhost], counts, words)

    def test_invalid_arguments(self) -> None:
        for words in ("--lcores 0", "--lcores 3-1", "--p99 nan", "--workloads x", "--server-nic tap:a", "--server-ip 0.0.0.0",
                      "--aof --workloads get", "--replica=-x", "--replica host", "--lcores 63", "--client-cpus 0-62"):
            with self.assertRaisesRegex(SystemExit, "2", msg=words), contextlib.redirect_stderr(io.StringIO()):
                parse_options(words.split())

    def test_an_incomplete_fill_fails(self) -> None:
        machines = {"server": Mock(ip="", cpus=[0], call=lambda *_: "1"), "client": Mock(cpus=[0], spare=[], call=lambda *_: None)}
        servers = Servers(Setup("", 1, []), dict(machines), parse_options(["--keys", "1"]))
        servers.fill(WORKLOADS["get"])
        for name in "hot", "set-large":
            self.assertRaisesRegex(Failure, "has 1 of the", servers.fill, WORKLOADS[name])

    def test_a_large_server_admits_all_connections(self) -> None:
        machine = Mock(ip="", cpus=[0])
        servers = Servers(Setup("", 32, []), {"server": machine, "client": machine}, parse_options(["--connections", "400"]))
        servers.launch(machine, "server", [0], [])
        self.assertIn("maxclients 25600\n", machine.call.call_args_list[0].args[-1]["conf"])

    def test_page_escapes_text_and_keeps_the_data(self) -> None:
        text = "</pre><script>&amp;"
        point = dict(VHOST_POINT, series=text, path=text, client=text + ", 1 CPU", evidence=text, rate=0, rates=[0])
        for points in [point], [point, dict(point, lcores=2)]:
            data = dict(RUN_DATA, command=text, machines={"server": {"CPU": text}}, logs={text: text}, notes=[text],
                        points=points)
            page = render_page(data)
            self.assertNotRegex(page, r'<script|src=|href="[^#]')
            self.assertEqual(json.loads(page.split('<pre id="data">')[1].split("</pre>")[0]), data)

    def test_results_name_the_path_the_client_the_spread_and_the_limit(self) -> None:
        points = [VHOST_POINT, KERNEL_POINT, PEER_POINT]
        for text in results_text(points, 1), render_page(dict(RUN_DATA, points=points)).split("Raw data")[0]:
            for part in ("DPDK, vhost", "DPDK, virtio-user, 1 CPU", "kernel sockets, loopback", "1 k to 4 k", "5 k to 7 k",
                         "1 lcore, limited by the server", "1 core, limited by the generator", "They do not show"):
                self.assertIn(part, " ".join(text.split()))

    def test_one_core_gets_bars(self) -> None:
        page = render_page(dict(RUN_DATA, points=[VHOST_POINT, dict(PEER_POINT, rate=1000)]))
        self.assertEqual(re.findall(r'<rect [^>]*width="(\d+)"', page), ["220", "110"])
        self.assertNotIn("<rect", render_page(dict(RUN_DATA, points=[VHOST_POINT, dict(VHOST_POINT, lcores=2)])))

    def test_the_explanation_describes_only_the_measured_rows(self) -> None:
        topics = "Over vhost", "the servers alone", "cannot use a DPDK port"
        for points, expected in (([KERNEL_POINT], []), ([KERNEL_POINT, PEER_POINT], [1]), ([VHOST_POINT, KERNEL_POINT], [0]),
                                 ([dict(VHOST_POINT, path="DPDK, pci"), PEER_POINT], [2])):
            text = " ".join(comparison_scope(points))
            self.assertEqual([index for index, topic in enumerate(topics) if topic in text], expected)


class Archive(unittest.TestCase):
    def setUp(self) -> None:
        work = tempfile.TemporaryDirectory()
        self.addCleanup(work.cleanup)
        self.work = Path(work.name)
        self.program = self.work / "slotwire-benchmark"

    def pack(self, modules: Iterable[Path], **environment: str) -> bytes:
        subprocess.run([sys.executable, PACKAGE.parent / "make_zipapp.py", self.program, "1.2.3", *modules],
                       env=environment, check=True)
        return self.program.read_bytes()

    def test_is_reproducible(self) -> None:
        modules = sorted(PACKAGE.glob("*.py"))
        (self.work / PACKAGE.name).mkdir()
        copies = [Path(shutil.copy(module, self.work / PACKAGE.name)) for module in reversed(modules)]
        copies[0].chmod(0o600)
        for epoch, year in ("", 1980), ("0", 1980), ("1800000000", 2027):
            self.assertEqual(self.pack(modules, SOURCE_DATE_EPOCH=epoch),
                             self.pack(copies, SOURCE_DATE_EPOCH=epoch, TZ="EAST-9"))
            with zipfile.ZipFile(self.program) as archive:
                self.assertEqual({member.date_time[0] for member in archive.infolist()}, {year})

    def test_ignores_another_package_named_tools(self) -> None:
        self.pack(PACKAGE.glob("*.py"))
        (self.work / "tools").mkdir()
        (self.work / "tools/__init__.py").write_text("raise SystemExit(1)")
        output = subprocess.check_output([sys.executable, self.program, "--version"], env={"PYTHONPATH": str(self.work)})
        self.assertEqual(output, b"slotwire-benchmark 1.2.3\n")


if __name__ == "__main__":
    unittest.main()
