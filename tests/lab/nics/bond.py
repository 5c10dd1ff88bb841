"""The checks of bond.sh on a running node. usage: bond.py LOGFILE"""
import pathlib
import socket
import subprocess
import sys

from tests.lib.bond import PATIENCE_S, Traffic, await_states, check_lcores, info, lose_each_link, members
from tests.lib.cluster import end_with, expect, within

HOST = "10.88.0.1"
ETH_P_ARP = 0x0806


def set_link(member, up):
    subprocess.run(["ip", "link", "set", "cable%d" % member, "up" if up else "down"], check=True)


def idle_failover():
    """Without traffic, only an announcement can tell the core switch of the new path."""
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0) as arp:
        arp.bind(("down1", 3))
        arp.settimeout(PATIENCE_S)
        set_link(0, False)
        while True:
            frame, (_, protocol, direction, *_) = arp.recvfrom(2000)
            if protocol == ETH_P_ARP and direction != socket.PACKET_OUTGOING and \
                    frame[28:32] == frame[38:42] == socket.inet_aton(HOST):
                break
    await_states("down", "active")
    set_link(0, True)
    await_states("backup", "active")


def backup_is_drained():
    """Broadcasts reach the backup too. If they stayed in its ring, the lcores could not sleep."""
    def received():
        """Broadcasts again, because the switch may not forward on the restored link yet."""
        for _ in range(10):
            udp.sendto(b"x", ("10.88.0.255", 9))
        return int(members()[0]["rx_packets"]) >= before + 10

    before = int(members()[0]["rx_packets"])
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        udp.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
        within(PATIENCE_S, "the backup is drained", received)


def main():
    await_states("active", "backup")
    fields = info()
    expect("INFO", [fields[name] for name in ("port", "bond_mode", "bond_changes", "link_changes")],
           ["bond:af_packet:member0,af_packet:member1", "active-backup", "0", "0"])
    idle_failover()
    expect("link changes after a failover", info()["link_changes"], "0")
    backup_is_drained()
    traffic = Traffic(HOST)
    lose_each_link(traffic, set_link)
    check_lcores(2)
    traffic.close()
    expect("the node's own announcements count as address conflicts",
           {name: value for name, value in info().items() if "conflict" in name and value not in ("", "0")}, {})
    log = pathlib.Path(sys.argv[1]).read_text()
    expect("warnings", [log.count("the bond is degraded: member af_packet:member%d has no link" % i) for i in (0, 1)],
           [3, 2])


end_with(main)
