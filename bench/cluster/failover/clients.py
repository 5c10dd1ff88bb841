"""Kills a primary while applications of several client libraries use it, and measures how long each takes to recover.
run.sh runs it in a lab of four nodes.

usage: clients.py COUNT TIMEOUT_MS

Cases:
killed    kill -9 of a slotwire node
redis     kill -9 of a redis-server in a Redis cluster
gone      the slotwire node's machine fails, so packets get no response
timeouts  like gone, with the client timeouts of tests/interop/failover_client.*

Prints one line per library and run: CASE LIBRARY, then the milliseconds from the kill until a write, BLPOP, SUBSCRIBE
and SSUBSCRIBE work again. "-" means not within 30 s of the promotion; "." means unsupported in this library version."""
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from typing import Any

from tests.interop.failover_apps import LIBRARIES, Applications, form
from tests.lib.cluster import Node, Ours, all_ok, end_with, stock_nodes, within

RECOVERY_TIMEOUT_S = 30
WHATS = ["write", "pop", "message", "smessage"]


def neighbour(node: Node, action: str, *rest: str) -> None:
    """Edits the node's ARP entry. A static entry models a router, which does not report that a machine has failed."""
    subprocess.run(["ip", "neigh", action, node.host, *rest, "dev", "br0"], check=True)


def fail_machine(node: Ours) -> None:
    subprocess.run(["pkill", "-KILL", "-x", "-f", "slotwire-guard of %d" % node.pid()], check=True)
    neighbour(node, "replace", "lladdr", "02:00:00:00:99:99", "nud", "permanent")


def run(case: str, nodes: Sequence[Node], kill: dict, settings: str) -> None:
    with Applications(LIBRARIES, nodes, settings) as apps:
        apps.kill_primary(**kill)
        end = apps.leads / 1000 + RECOVERY_TIMEOUT_S
        while time.time() < end and None in [apps.took_ms(app, what) for app, what in apps.each()]:
            time.sleep(0.05)
        print(case, "replica", apps.leads - apps.killed, flush=True)
        for app in apps.all:
            took = ["." if what not in app.whats else apps.took_ms(app, what) or "-" for what in WHATS]
            print(case, app.library, *took, flush=True)


def rejoin(nodes: list[Any]) -> None:
    """Restarts the killed node as a replica of its successor, and swaps the two in the list."""
    nodes[2].kill()
    nodes[2].start()
    nodes[2:] = nodes[3], nodes[2]
    within(60, "%r follows" % nodes[3], lambda: nodes[3].call("ROLE")[0] == b"slave" and
           nodes[3].call("ROLE")[3:4] == [b"connected"])
    all_ok(nodes)


def main() -> None:
    count, timeout_ms = map(int, sys.argv[1:])
    with tempfile.TemporaryDirectory() as directory:
        redis = stock_nodes(range(7001, 7005), directory, timeout_ms)
        try:
            ours = [Ours(i) for i in range(1, 5)]
            for nodes in ours, redis:
                nodes[0].call("CONFIG", "SET", "repl-diskless-sync-delay", "0")
                form(nodes)
            for _ in range(count):
                run("killed", ours, {}, "default")
                rejoin(ours)
                run("redis", redis, {}, "default")
                rejoin(redis)
                for case, settings in ("gone", "default"), ("timeouts", "timeouts"):
                    run(case, ours, {"silence": fail_machine}, settings)
                    neighbour(ours[2], "del")
                    rejoin(ours)
        finally:
            for node in redis:
                node.kill()


if __name__ == "__main__":
    end_with(main)
