"""With default settings, a node on TAP serves its host, and no other host until it has a password."""
import re
import socket

from tests.lib.cluster import Ours, end_with, expect, ok
from tests.lib.kernel_node import Host, run

METRICS_PORT = 9121
ROUTED = "198.51.100.7"


def answer(address, port, request, source):
    with socket.create_connection((address, port), 30, source and (source, 0)) as connection:
        connection.sendall(request)
        return connection.makefile("rb").readline()


def access(address, source=None):
    """Returns the first word of the reply to PING, and the status of the metrics port."""
    return (answer(address, 6379, b"PING\r\n", source).split()[0],
            answer(address, METRICS_PORT, b"GET /metrics HTTP/1.0\r\n\r\n", source).split()[1])


def expect_access(other, reply):
    with other.inside():
        for address, source in ("10.77.0.1", None), ("fd77::1", None), ("10.77.0.1", ROUTED):
            expect(f"another host, from {source} to {address}", access(address, source), (reply, b"403"))


def main():
    node, other = Ours(1), Host(10)
    node.stop()
    config = node.file("slotwire.conf")
    config.write_text(re.sub(r"(?m)^protected-mode no\n", "", config.read_text()) + f"gateway {other.ip}\n")
    node.start()
    with other.inside():
        run("ip", "addr", "add", ROUTED + "/32", "dev", "lo")
    # As on a host with keepalived, where a bind() to any address succeeds.
    run("sysctl", "-qw", "net.ipv4.ip_nonlocal_bind=1")
    for address in "10.77.0.1", "fd77::1":
        expect("the host itself", access(address), (b"+PONG", b"200"))
    expect_access(other, b"-DENIED")
    ok(node, "CONFIG", "SET", "requirepass", "password")
    expect_access(other, b"-NOAUTH")
    ok(node, "CONFIG", "SET", "requirepass", "")


end_with(main)
