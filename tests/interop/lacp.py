"""The checks of lacp.sh on a running node. usage: lacp.py LOGFILE"""
import pathlib
import re
import subprocess
import sys

from tests.lib.bond import PATIENCE_S, Traffic, await_states, check_lcores, lose_each_link, members
from tests.lib.cluster import end_with, expect, within

HOST = "10.88.0.1"


def run(command):
    return subprocess.run(command.split(), check=True, stdout=subprocess.PIPE, text=True).stdout


def set_link(member, up):
    run("ip link set cable%d %s" % (member, "up" if up else "down"))


def packets(direction):
    return [int(member[direction + "_packets"]) for member in members()]


def main():
    log = pathlib.Path(sys.argv[1])
    await_states("negotiating", "negotiating")
    # The node is idle, so it negotiates only if an lcore wakes up to send its LACPDUs.
    run("ovs-vsctl set port channel lacp=active bond_mode=balance-tcp")
    await_states("active", "active")
    within(PATIENCE_S, "the switch uses both links",
           lambda: len(re.findall(r"cable\d: enabled", run("ovs-appctl bond/show channel"))) == 2)

    traffic = Traffic(HOST)
    for _ in range(10):
        traffic.round()
    within(PATIENCE_S, "both members carry flows", lambda: min(packets("rx") + packets("tx")) >= 30)
    lose_each_link(traffic, set_link, lacp=True)
    check_lcores(2)
    traffic.close()

    warning = "the members have different LACP partners"
    expect("a warning about a correct switch", warning in log.read_text(), False)
    run("ovs-vsctl del-port channel -- add-port switch cable0 lacp=active "
        "-- add-br other -- set bridge other datapath_type=netdev -- add-port other cable1 lacp=active")
    within(PATIENCE_S, warning, lambda: warning in log.read_text())


end_with(main)
