"""Starts sites from the files that 9390eec6 has written (tests/released). Node 1 was the source, with 100 keys. Node 2 was its
standby, and halted after node 1 had lost 50 later keys."""
import os
import pathlib
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from cluster import ROOT, all_ok, expect  # noqa: E402
from cluster_cli import AT_RISK, run  # noqa: E402
from rdb_strings import rdb_strings  # noqa: E402
from sites import NODES, boot, run_cases  # noqa: E402
from standby import Cluster, await_equal, await_site  # noqa: E402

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
    active, standby = start_from(NODES[0], "source"), start_from(NODES[1], "halted")
    await_site(standby, "role", "halted")
    run("site-status", NODES[1], code=AT_RISK)
    run("diagnose", NODES[0], code=AT_RISK, shows=["has halted"])
    expect("keys", len(standby.data()), 150)
    run("follow", NODES[1], "--source", NODES[0], "--yes")
    await_equal(active, standby)
    expect("saved keys", [len(rdb_strings(path.read_bytes())) for path in NODES[1].file("").glob("diverged-*.rdb")], [150])


run_cases(following, halted)
