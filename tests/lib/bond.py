"""Checks that the bond tests share. The node has `metrics-port` and `bind 127.0.0.1`."""
import contextlib
import random
import re
import threading
import time

from tests.lib.cluster import Failed, expect, within
from tests.lib.resp import Client
from tests.lib.scrape import Metrics, get

LOOPBACK = "127.0.0.1"
PATIENCE_S = 120
CONNECTIONS = 32


def info():
    with contextlib.closing(Client(LOOPBACK, timeout=PATIENCE_S)) as client:
        return dict(re.findall(r"^(\w+):(.*)\r$", client.call("INFO", "slotwire").decode(), re.M))


def members():
    fields = info()
    return [dict(column.split("=") for column in fields["bond_member%d" % i].split(",")) for i in (0, 1)]


def states():
    return [member["state"] for member in members()]


def await_link(up):
    within(PATIENCE_S, "link_up is %d" % up, lambda: info()["link_up"] == "%d" % up)
    expect("link_up in the metrics", Metrics(LOOPBACK).value("link_up"), up)
    within(PATIENCE_S, "/healthz follows", lambda: get(LOOPBACK, "/healthz")[0] == (200 if up else 503))


def await_states(*wanted):
    """Waits for the members' states, and checks everything that is derived from them."""
    try:
        within(PATIENCE_S, "", lambda: states() == list(wanted))
    except Failed:
        raise Failed("the members are %s, not %s" % (states(), wanted)) from None
    usable = [state in ("active", "backup") for state in wanted]
    await_link(any(usable))
    metrics = Metrics(LOOPBACK)
    expect("bond_degraded", metrics.value("bond_degraded"), not all(usable))
    for i, state in enumerate(wanted):
        expect("the metric of member %d" % i, metrics.value("bond_member_state_info", member=str(i), state=state), 1)


class Traffic:
    """Sends requests on persistent connections, in turn, and checks each reply."""

    def __init__(self, host):
        # bind() picks random ports. Those of connect() are so close that they can all hash to one member or lcore.
        self.clients = [Client(host, timeout=PATIENCE_S, source=("", 0)) for _ in range(CONNECTIONS)]
        self.value = random.Random(1).randbytes(4000)

    def round(self):
        """Returns the longest response time."""
        longest = 0
        for client in self.clients:
            start = time.monotonic()
            expect("ECHO", client.call("ECHO", self.value), self.value)
            longest = max(longest, time.monotonic() - start)
        return longest

    def survives(self, what, action):
        """Runs action() under traffic. The pause depends on the machine, so it is only printed."""
        def run():
            try:
                while not done.wait(0.005):
                    pauses.append(self.round())
            except Exception as error:
                errors.append(error)

        done, pauses, errors = threading.Event(), [], []
        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        within(PATIENCE_S, "traffic flows", lambda: pauses or errors)
        action()
        done.set()
        thread.join()
        expect("errors after " + what, errors, [])
        print("%s: longest pause %d ms" % (what, 1000 * max(pauses + [self.round()])), flush=True)

    def close(self):
        for client in self.clients:
            client.close()


def lose_each_link(traffic, set_link, lacp=False):
    """Takes down and restores the link of the first active member, then the other, then both.
    set_link(member, up) changes a link."""
    def change(member, up, own, other):
        set_link(member, up)
        await_states(*((own, other) if member == 0 else (other, own)))

    spare = "active" if lacp else "backup"
    within(PATIENCE_S, "both members are usable", lambda: sorted(states()) == ["active", spare])
    first = states().index("active")
    for member in first, 1 - first:
        traffic.survives("loss of link %d" % member, lambda: change(member, False, "down", "active"))
        traffic.survives("return of link %d" % member, lambda: change(member, True, spare, "active"))
    set_link(0, False)
    change(1, False, "down", "down")
    change(1, True, "active", "down")
    traffic.round()
    change(0, True, spare, "active")


def check_lcores(count):
    served = [int(re.match(r"commands=(\d+)", value)[1]) for name, value in info().items()
              if re.fullmatch(r"lcore\d+", name)]
    expect("lcores with commands: %s" % served, sum(commands >= 10 for commands in served), count)
