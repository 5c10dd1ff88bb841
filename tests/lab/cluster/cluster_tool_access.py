#!/usr/bin/env python3
"""Tests "slotwire cluster create" and "check" on a site that has only TLS ports and users with the documented
permissions, and "check" with addresses that do not answer."""
import pathlib
import re
import signal
import subprocess

from tests.lib import tls
from tests.lib.cluster import ROOT, end_with, expect
from tests.lib.cluster_cli import AT_RISK, await_risks, await_run, run
from tests.lib.kernel_node import Host, Kernel

MANUAL = pathlib.Path(ROOT, "docs/reference/command-line.md").read_text()
PERMISSIONS = {name: re.search(r"`%s` needs\s`(.*?)`" % name, MANUAL)[1] for name in ("create", "check")}
PERMISSIONS["no-config"] = PERMISSIONS["create"] + " -config"
PERMISSIONS["replication"] = "+psync +replconf +ping +info +cluster|failover +cluster|syncslots"
COMMON = ["tls-port 7000", "tls-cluster yes", "tls-replication yes", "tls-cert-file " + tls.path("node.crt"),
          "tls-key-file " + tls.path("node.key"), "tls-ca-cert-file " + tls.path("ca.crt"),
          "user default off resetpass", *["user %s on >secret %s" % user for user in PERMISSIONS.items()],
          "masteruser replication", "masterauth secret", "cluster-enabled yes", "cluster-node-timeout 600000"]
DATA = "sync-replication yes", "min-sync-replicas 0"
FIRST, SECOND, ARBITER = NODES = [Kernel(Host(number), *COMMON, *role, "availability-zone zone-%d" % number, port=0)
                                  for number, role in ((2, DATA), (3, DATA), (4, ["cluster-arbiter yes"]))]
ADDRESSES = [node.host + ":7000" for node in NODES]


def login(user):
    return ["--user", user, "--pass", "secret"]


def access(user):
    return [*tls.cli(), *login(user)]


def refusals():
    create = "create", *ADDRESSES, "--yes"
    run(*create, *login("create"), code=1, shows=["--tls"])
    run(*create, *tls.cli()[:3], *login("create"), code=1, shows=[ADDRESSES[0]])
    run(*create, *tls.cli(), code=1, shows=["NOAUTH"])
    run(*create, *access("check"), code=1, shows=["NOPERM"])
    # Without the directives, the plan would ignore sync-replication and min-sync-replicas.
    run(*create, *access("no-config"), code=1, shows=["CONFIG GET failed", "NOPERM"])


def check_without_the_first_node():
    """The kernel still accepts the connections of a stopped process. No node suspects it during the test."""
    closed = FIRST.host + ":1"
    run("check", closed, ADDRESSES[2], *access("check"), shows=["Cannot connect to " + closed, "survives"])
    run("check", closed, SECOND.host + ":1", *access("check"), code=1, shows=[closed, SECOND.host + ":1"])
    FIRST.process.send_signal(signal.SIGSTOP)
    output = await_run("check", *ADDRESSES, *access("check"), code=AT_RISK, shows=["Trying the next address"])
    expect("the first node is down", bool(re.search(r"^zone-2 .*it is down", output, re.M)), True)
    FIRST.process.send_signal(signal.SIGCONT)


def main():
    subprocess.run(["chmod", "-R", "a+rX", tls.DIRECTORY], check=True)  # the nodes do not run as root
    with FIRST, SECOND, ARBITER:
        refusals()
        run("create", *ADDRESSES, "--yes", *access("create"), shows=["The cluster is ready."])
        for address in ADDRESSES:
            await_risks(address, options=access("check"))
        check_without_the_first_node()


end_with(main)
