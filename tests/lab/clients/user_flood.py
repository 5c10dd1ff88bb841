"""Backpressure on a rate-limited user, through the node's own TCP.

The user's clients send more than tcp-memory holds. Other clients must still be served."""
import socket

from tests.lib.cluster import Ours, end_with, expect, ok, within
from tests.lib.resp import Client, encode
from tests.lib.stock import info

NODE = Ours(1)
CLIENTS, COMMANDS = 24, 300
KEY = "k" * 1000
SO_SNDBUFFORCE = 32


def main():
    ok(NODE, "ACL", "SETUSER", "app", "on", "nopass", "~*", "+@all", "max-bytes-per-second=1")
    clients = [Client(NODE.host, timeout=60) for _ in range(CLIENTS)]
    for client in clients:
        client.sock.setsockopt(socket.SOL_SOCKET, SO_SNDBUFFORCE, 1 << 20)
        ok(client, "AUTH", "app", "any")
    for client in clients:
        client.send_raw(encode(["INCR", KEY]) * COMMANDS)
    within(30, "tcp-memory is exhausted", lambda: info(NODE, "slotwire")["tcp_rx_memory_drops"] != "0")
    other = Client(NODE.host)
    for _ in range(20):
        ok(other, "SET", "other", "x" * 100000)
    assert int(other.call("GET", KEY) or 0) <= CLIENTS
    ok(NODE, "ACL", "SETUSER", "app", "max-bytes-per-second=20mb")
    expect("replies", sorted(c.read() for c in clients for _ in range(COMMANDS)), list(range(1, CLIENTS * COMMANDS + 1)))


end_with(main)
