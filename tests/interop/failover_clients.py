#!/usr/bin/env python3
"""Kills a primary while applications of several client libraries use it with their default settings. Writes, BLPOP,
SUBSCRIBE and SSUBSCRIBE must recover automatically; `scripts/bench failover` measures how fast. node-redis 6 normally
refreshes its topology after five seconds. That is disabled here, so the server has to redirect it.

Runs in a lab with four nodes in cluster mode."""
import time

from tests.interop.failover_apps import LIBRARIES, Applications, form
from tests.lib.cluster import Ours, end_with, within

TIMEOUT_S = 60  # allows for a busy machine; libraries refresh their topology every 5 s
# These learn of a new primary only from the old one, also with Redis nodes.
WAIT_FOR_THE_NODE = {"redis5"}


def main():
    nodes = [Ours(i) for i in range(1, 5)]
    form(nodes)
    with Applications(LIBRARIES, nodes, "redirect") as apps:
        apps.kill_primary()
        print("the replica leads after %d ms" % (apps.leads - apps.killed), flush=True)
        end = time.monotonic() + TIMEOUT_S

        def comes_back(app, what):
            within(max(0, end - time.monotonic()), "%s: %s" % (app.library, what), lambda: app.first(what, apps.dead))
            print("%-22s %-8s %6d ms" % (app.library, what, apps.took_ms(app, what)), flush=True)

        for app, what in apps.each():
            if app.library not in WAIT_FOR_THE_NODE:
                comes_back(app, what)
        nodes[2].start()
        end = time.monotonic() + TIMEOUT_S
        for app, what in apps.each():
            if app.library in WAIT_FOR_THE_NODE:
                comes_back(app, what)


end_with(main)
