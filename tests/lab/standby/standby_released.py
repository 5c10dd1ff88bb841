"""Starts sites from the files that 9390eec6 has written (tests/released). Node 1 was the source, with 100 keys. Node 2 was its
standby, and halted after node 1 had lost 50 later keys."""
import pathlib

from tests.lib.cluster import ROOT, all_ok, expect
from tests.lib.cluster_cli import AT_RISK, run
from tests.lib.rdb_strings import rdb_strings
from tests.lib.sites import NODES, boot, run_cases
from tests.lib.standby import Cluster, await_equal, await_site

SAMPLES = pathlib.Path(ROOT, "tests", "released", "9390eec")


def start_from(node, sample):
    boot(node, "rdbcompression no")
    node.kill()
    for path in (SAMPLES / sample).iterdir():
        node.file(path.name).write_bytes(path.read_bytes())
    node.start()
    all_ok([node])
    return Cluster([node])


def following():
    active, standby = start_from(NODES[0], "source"), start_from(NODES[1], "standby")
    active.call("SET", "later", 1)
    await_equal(active, standby)
    expect("keys", len(standby.data()), 101)
    expect("reconciled slots", standby.total("site_reconciled_slots"), 0)


def halted():
    standby = start_from(NODES[1], "halted")
    await_site(standby, "role", "halted")
    await_site(standby, "halt_reason", "lost-data")
    active = start_from(NODES[0], "source")
    run("site-status", NODES[1], code=AT_RISK)
    run("diagnose", NODES[0], code=AT_RISK, shows=["has halted"])
    expect("keys", len(standby.data()), 150)
    run("follow", NODES[1], "--source", NODES[0], "--yes")
    await_equal(active, standby)
    expect("saved keys", [len(rdb_strings(path.read_bytes())) for path in NODES[1].file("").glob("diverged-*.rdb")], [150])


run_cases(following, halted)
