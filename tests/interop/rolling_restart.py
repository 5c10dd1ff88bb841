#!/usr/bin/env python3
"""rolling_restart.py ROUNDS: restarts six nodes by the manual's rolling procedure, while client libraries append to lists.

Each round restarts all nodes with the default mode, and again with sync-replication no. No acknowledged number may be
lost. The errors that the applications see depend on timing, so they are printed for comparison, and not judged."""
import collections
import sys
import time

from tests.interop.failover_apps import JAVASCRIPT, Application, now_ms
from tests.lib.cluster import Ours, all_ok, await_link, end_with, expect, ok, on_owners, promote, tool_ok, within

LIBRARIES = [*JAVASCRIPT, "redis-py"]
LISTS = 8  # of each application
TIMEOUT_S = 60


def numbers(app, what):
    return [number for _, number in list(app.successes[what])]


def await_progress(apps):
    """Waits until each application has written to all its lists again."""
    since = now_ms()

    def lists_written(app):
        return {number % LISTS for at, number in list(app.successes["append"]) if at > since}

    for app in apps:
        within(TIMEOUT_S, f"{app.library} writes", lambda app=app: len(lists_written(app)) == LISTS)


def restart(replica, nodes, mode):
    replica.stop()
    replica.start()
    ok(replica, "CONFIG", "SET", "sync-replication", mode)
    await_link(replica)
    within(TIMEOUT_S, "no node is suspected", lambda: not any(b"fail" in node.call("CLUSTER", "NODES") for node in nodes))


def roll(nodes, apps, mode):
    for node in nodes:
        ok(node, "CONFIG", "SET", "sync-replication", mode)
    by_host = {node.host.encode(): node for node in nodes}
    shards = [(by_host[role[1]], node) for node in nodes if (role := node.call("ROLE"))[0] == b"slave"]
    expect("the number of shards", len(shards), 3)
    for primary, replica in shards:
        restart(replica, nodes, mode)
        promote(replica)
        await_link(primary)
        await_progress(apps)
        restart(primary, nodes, mode)
        await_progress(apps)


def check_lists(nodes, app):
    acknowledged = numbers(app, "append")
    keys = [f"list:{i}:{app.library}".encode() for i in range(LISTS)]
    stored = {int(number) for reply in on_owners(nodes, [(key, "LRANGE", key, 0, -1) for key in keys]) for number in reply}
    expect(f"{app.library}: the lost numbers", sorted(set(acknowledged) - stored), [])


def main():
    nodes = [Ours(i) for i in range(1, 7)]
    tool_ok("create", *nodes, "--cluster-replicas", 1, "--cluster-yes")
    all_ok(nodes)
    for node in nodes:
        if node.call("ROLE")[0] == b"slave":
            await_link(node)
    apps = [Application(library, nodes, "append") for library in LIBRARIES]
    totals = collections.Counter()
    try:
        await_progress(apps)
        for mode in ["auto", "no"] * int(sys.argv[1]):
            start, since = time.monotonic(), now_ms()
            roll(nodes, apps, mode)
            for app in apps:
                check_lists(nodes, app)
                for what in app.whats:
                    totals[mode, what, app.library] += sum(at >= since for at, _ in list(app.successes[what]))
            print(f"{mode}: restarted in {time.monotonic() - start:.0f} s", flush=True)
    finally:
        for app in apps:
            app.end()
    for mode in "auto", "no":
        for library in LIBRARIES:
            print(f"{mode:5} {library:22} {totals[mode, 'append', library]:6} acknowledged, 0 lost, "
                  f"{totals[mode, 'error', library]} errors")


end_with(main)
