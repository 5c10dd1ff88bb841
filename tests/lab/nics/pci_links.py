"""The checks of pci_links.sh on a running node. usage: pci_links.py LCORES NAME [NAME]"""
import os
import pathlib
import sys

from tests.lib.bond import Traffic, await_link, check_lcores, info, lose_each_link
from tests.lib.cluster import end_with

LCORES, NAMES = int(sys.argv[1]), sys.argv[2:]


def set_link(member, up):
    pathlib.Path(os.environ["SLOTWIRE_SET_LINK"]).write_text("%s %s\n" % (NAMES[member], "on" if up else "off"))


def main():
    traffic = Traffic("10.77.0.1")
    if len(NAMES) == 2:
        lose_each_link(traffic, set_link)
    else:
        for up in False, True:
            set_link(0, up)
            await_link(up)
        traffic.round()
    check_lcores(LCORES)
    print("packets forwarded between lcores:", info()["rx_steered"])


end_with(main)
