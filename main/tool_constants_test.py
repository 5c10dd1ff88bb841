#!/usr/bin/env python3
"""Checks the constants and INFO field names that a tool copies from the node because it cannot include them."""
import re
import unittest
from pathlib import Path

from tools.accept import checks, problems

ROOT = Path(__file__).resolve().parent.parent
BENCHMARK, ACCEPT, TOOL = "tools/benchmark/", "tools/accept/", "main/cluster_tool/"
GENERATOR = "tools/loadgen/options.c"


def values(path: str, pattern: str) -> list[int]:
    """Returns the values of the pattern's groups, which are integer expressions in C or Python."""
    match = re.search(pattern, (ROOT / path).read_text(), re.M)
    assert match, f"{path} does not match {pattern}; update {__file__}"
    return [eval(re.sub(r"\(u?int\d+_t\)|(?<=\d)u\b", "", group), {"MB": 1 << 20}) for group in match.groups()]


def constant(path: str, name: str) -> int:
    return values(path, rf"^(?:#define {name} |{name} = )([^/#\n]+)")[0]


def directive(name: str, *parts: str) -> list[int]:
    """Returns some of the directive's default, min and max."""
    pattern = rf'^OPT_\w+\("{name}", \w+,\s+(\w+),\s+(\w+),\s+(\w+),'
    row = dict(zip(("default", "min", "max"), re.findall(pattern, (ROOT / "common/config/options.def").read_text(), re.M)[0]))
    return [int(row[part]) for part in parts]


def generator_range(option: str) -> list[int]:
    return values(GENERATOR, rf'{{"{option}", \.number = [^,]+, (\d+), (\d+)}}')


def benchmark_range(option: str) -> list[int]:
    return values(BENCHMARK + "options.py", rf'\("{option}", ([\d*]+), ([\d*]+)\)')


class Constants(unittest.TestCase):
    def test_lcores(self) -> None:
        limit = constant("drivers/eal/eal.h", "EAL_LCORES_MAX")
        self.assertEqual(constant(BENCHMARK + "options.py", "LCORES_MAX"), limit)
        self.assertEqual(values("drivers/eal/eal_args.c", r"(?s)more than (\d+) lcores.*1 to (\d+) lcores"), [limit, limit])
        self.assertEqual(values("bench/contention/sweep.py", r"^LCORES = .* (\d+)\)"), [limit])

    def test_slots(self) -> None:
        slots = constant("common/keyhash.h", "SLOTS")
        self.assertEqual(constant(BENCHMARK + "servers.py", "SLOTS"), slots)
        self.assertEqual(checks.SLOTS, slots)
        self.assertEqual(values(TOOL + "tool_survey.c", r"SLOTSRANGE 0 (\d+)"), [slots - 1])

    def test_directives(self) -> None:
        for name in "mtu", "vlan", "packet-buffers":
            self.assertEqual(generator_range(name), directive(name, "min", "max"), name)
        self.assertEqual(benchmark_range("mtu"), directive("mtu", "min", "max"))
        for path, pattern, name, part in (
                (GENERATOR, r"\.mtu = (\d+)", "mtu", "default"),
                (GENERATOR, r"o->mtu != (\d+)", "mtu", "default"),
                (GENERATOR, r"\.port = (\d+)", "port", "default"),
                (BENCHMARK + "options.py", r'\("mtu", (\d+)\)', "mtu", "default"),
                (BENCHMARK + "servers.py", r"maxclients {max\((\d+)", "maxclients", "default"),
                (ACCEPT + "options.py", r"group\(4\) or (\d+)", "port", "default"),
                (ACCEPT + "options.py", r"max_size <= (\d+ \* MB)", "proto-max-bulk-len", "default"),
                (TOOL + "tool_options.c", r"DEFAULT_PORT (\d+)", "port", "default"),
                (TOOL + "tool_drain.c", r"TIMEOUT_DEFAULT_MS (\d+)", "cluster-manual-failover-timeout", "default"),
                (TOOL + "restore_limits.c", r"define BULK_LIMIT_LEAST ([^/\n]+)", "proto-max-bulk-len", "min")):
            self.assertEqual(values(path, pattern), directive(name, part), f"{path}: {name}")

    def test_cluster_tool(self) -> None:
        voters = constant("controlplane/cluster/sync/sync.h", "SYNC_VOTERS_LEAST")
        self.assertEqual(constant(TOOL + "tool_create.c", "SYNC_VOTERS_LEAST"), voters)
        self.assertEqual(constant(TOOL + "tool_plan.c", "WITNESSES_MIN"), voters)
        self.assertEqual(constant(TOOL + "reconcile_voters.c", "VOTERS_LEAST"), voters)
        self.assertEqual(constant(TOOL + "site_client.h", "PEERS_SIZE"),
                         constant("controlplane/cluster/nodes_conf/site_record.h", "SITE_PEERS_SIZE"))
        self.assertLessEqual(constant(TOOL + "create_plan.c", "VOTERS_MOST"),
                             constant("controlplane/cluster/nodes_conf/sync_record.h", "SYNC_WITNESSES_MAX"))
        # A backup must accept every standby that considers itself current.
        self.assertGreaterEqual(constant(TOOL + "tool_backup.c", "CURRENT_LAG_MS"),
                                constant("controlplane/standby/standby.c", "CURRENT_LAG_MS"))

    def test_doctor_knows_every_cpu(self) -> None:
        self.assertEqual(constant("common/doctor/doctor_cpus.h", "DOCTOR_CPUS_MAX"),
                         constant("drivers/eal/eal_args.h", "EAL_CPUS_MAX"))

    def test_benchmark_stays_within_the_generator_and_the_node(self) -> None:
        connections = constant(BENCHMARK + "plan.py", "CONNECTIONS_MAX")
        ports = (1 << 16) - constant("dataplane/net/flow.h", "FLOW_PORT_FIRST")
        self.assertLessEqual(connections, min(ports, generator_range("connections")[1]))
        self.assertLessEqual(2 * connections, directive("maxclients", "max")[0])
        self.assertEqual(benchmark_range("keys")[1], constant("tools/loadgen/mix.h", "MIX_KEYS_MAX"))

    def test_offload_bits(self) -> None:
        names = {"checksums": "TX_CHECKSUM", "TSO": "TX_TSO", "multi-segment TX": "TX_MULTI_SEG", "RSS hash": "RX_HASH",
                 "RSS": "RX_STEERED", "scattered RX": "RX_SCATTER"}
        for bit, name in checks.OFFLOADS.items():
            self.assertEqual([bit], values("common/net/port.h", rf"PORT_{names[name]} = (1 << \d+)"), name)

    def test_info_fields(self) -> None:
        """The tools read an absent field as 0, so a renamed counter would pass their checks."""
        # The reference lists slotwire's own fields, and the sources spell out those of Redis.
        known = set(re.findall(r"`(\w+)`", (ROOT / "docs/reference/info.md").read_text()))
        for path in *ROOT.glob("dataplane/**/*.c"), *ROOT.glob("controlplane/**/*.c"), *ROOT.glob("main/*.c"):
            if not path.name.endswith("_test.c"):
                known.update(re.findall(r'(?:"|\\n)(\w+)[:"]', path.read_text()))
        used = {*problems.ERROR_COUNTERS, *problems.FALLBACK_FIELDS, *problems.DROP_COUNTERS}
        for name in ACCEPT + "checks.py", BENCHMARK + "evidence.py", BENCHMARK + "servers.py":
            calls = r'\b(?:increase\(|busy\(|number\([\w.]+, |(?:info"\]|info|before|after)\.get\()"(\w+)"'
            found = re.findall(calls, (ROOT / name).read_text())
            self.assertTrue(found, name)
            used.update(found)
        for path in ROOT.glob(TOOL + "*.c"):
            used.update(re.findall(r'\bmember_(?:number|field)\([^,"]+, "(\w+)"\)', path.read_text()))
        # A sum of fields, a field of Redis 8, and one of Valkey.
        others = {"tcp_lost_segments", "cluster_slot_migration_active_tasks", "valkey_version"}
        self.assertEqual(used - others - known, set())


if __name__ == "__main__":
    unittest.main()
