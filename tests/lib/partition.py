"""Partitions between the nodes of a lab, made with nftables on its bridge. The clients still reach every node."""
import re
import subprocess
from contextlib import contextmanager

from tests.lib.cluster import Ours

BUS = "tcp sport 16379", "tcp dport 16379"


def nft(commands):
    return subprocess.run(["nft", "-f", "-"], input=commands, stdout=subprocess.PIPE, text=True, check=True).stdout


@contextmanager
def dropping(table, directions, *matches):
    """Drops the packets for each pair of senders and receivers, which are lists of node numbers. `matches` are
    nftables conditions, one of which must hold. Yields a function that tells whether a packet has been dropped.

    The rules match addresses, because a restarted node has a new TAP device that would lack any setting of its bridge
    port."""
    def hosts(numbers):
        return ", ".join(Ours(number).host for number in numbers)

    rules = ["ip saddr { %s } ip daddr { %s } %s counter drop\n" % (hosts(senders), hosts(receivers), match)
             for senders, receivers in directions for match in matches or [""]]
    nft("table bridge %s {\nchain cut {\ntype filter hook forward priority 0\n%s}\n}\n" % (table, "".join(rules)))
    yield lambda: re.search(r"packets [1-9]", nft("list table bridge %s\n" % table))
    nft("delete table bridge %s\n" % table)
