"""Checks that every lcore serves connections and that a 1 MB value is returned intact.

usage: nics.py HOST LCORES [lro]. With lro, the value must arrive in segments that exceed the MTU."""
import random
import re
import sys

from tests.lib.cases import variant
from tests.lib.resp import Client

CONNECTIONS = 64  # on 4 lcores, one of them is left out once in 10 million times

host, lcores = sys.argv[1], int(sys.argv[2])
clients = [Client(host, timeout=240) for _ in range(CONNECTIONS)]
for client in clients:
    assert client.call("PING") == b"PONG"
info = clients[0].call("INFO", "everything").decode()
commands = [int(n) for n in re.findall(r"^lcore\d+:commands=(\d+)", info, re.MULTILINE)]
steered = re.search(r"^rx_steered:(\d+)", info, re.MULTILINE)
assert steered, info
print("commands of each lcore:", *commands, "- frames handed from one to another:", steered[1])
assert len(commands) == lcores and all(commands), "an lcore without connections"
data = random.Random(1).randbytes(1 << 20)
for client in clients[:: CONNECTIONS // lcores]:
    assert client.call("SET", "large", data) == b"OK"
    assert client.call("GET", "large") == data, "other bytes came back"


def received():
    fields = dict(re.findall(r"^(\w+):(\d+)\r", clients[0].call("INFO", "slotwire").decode(), re.MULTILINE))
    return int(fields["tcp_segments_in"])


if variant(sys.argv[3:], "lro"):
    before = received()
    assert clients[0].call("SET", "large", data) == b"OK"
    segments = received() - before
    print("segments for a SET of 1 MB:", segments)
    assert segments < len(data) // 1500, "no segment exceeded the MTU"
