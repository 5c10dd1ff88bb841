#!/usr/bin/env python3
"""Checks the host requirements of a node with the kernel's sockets. usage: host.py IPV4 IPV6 INTERFACE"""
import errno
import socket
import struct
import sys
import time

from tests.lib.cluster import Failed, end_with, expect, within

IP4, IP6, INTERFACE = sys.argv[1:]
INDEX = socket.if_nametoindex(INTERFACE)
PATIENCE_S = 60


def with_options(options):
    sock = socket.socket()
    sock.settimeout(PATIENCE_S)
    sock.setsockopt(socket.IPPROTO_IP, socket.IP_OPTIONS, options)
    return sock


def request(options, command):
    with with_options(options) as sock:
        sock.connect((IP4, 6379))
        sock.sendall(command + b"\r\nQUIT\r\n")
        return sock.makefile("rb").read()


def ip_options():
    value = b"x" * 20000
    for options in b"\1\1\1\1", b"\7\x0b\4" + bytes(9), b"\x44\x0c\5\0" + bytes(8), b"\x94\4\0\0":
        expect("options %r" % options, value in request(options, b"ECHO " + value), True)
    expect("drops before", b"net_rx_ip_options:0\r" in request(b"", b"INFO slotwire"), True)
    with with_options(b"\x83\7\4" + socket.inet_aton(IP4) + b"\0") as routed:
        routed.setblocking(False)
        routed.connect_ex((IP4, 6379))
        within(PATIENCE_S, "the source route is dropped",
               lambda: b"net_rx_ip_options:0\r" not in request(b"", b"INFO slotwire"))


def udp_error(host, destination_options=None):
    """Returns the errno that the kernel derives from the node's ICMP error."""
    with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.settimeout(PATIENCE_S)
        if destination_options:
            sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_DSTOPTS, destination_options)
        sock.connect((host, 33434))
        try:
            sock.send(b"probe")
            return sock.recv(1)
        except OSError as error:
            return error.errno


def icmp6_exchange(message, hops, wanted, join=None):
    """Sends the message to all nodes until a message arrives for which wanted(bytes) is true."""
    with socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as sock:
        sock.settimeout(1)
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, hops)
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_LOOP, 0)
        if join:
            sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, join + struct.pack("I", INDEX))
        deadline = time.monotonic() + PATIENCE_S
        while time.monotonic() < deadline:
            sock.sendto(message, ("ff02::1", 0, 0, INDEX))
            try:
                while not wanted(sock.recv(2000)):
                    pass
                return
            except socket.timeout:
                pass
    raise Failed("no answer to ICMPv6 type %d" % message[0])


def main():
    ip_options()
    expect("UDP", [udp_error(IP4), udp_error(IP6)], [errno.ECONNREFUSED] * 2)
    expect("an option to skip", udp_error(IP6, b"\0\0\x1e\4\0\0\0\0"), errno.ECONNREFUSED)
    expect("an option to report", udp_error(IP6, b"\0\0\x9e\4\0\0\0\0"), errno.EPROTO)
    icmp6_exchange(b"\x80\0\0\0\0\1\0\1hello", 1, lambda reply: reply[0] == 129 and reply.endswith(b"hello"))
    group = socket.inet_pton(socket.AF_INET6, "ff02::1:ff00:0")[:13] + socket.inet_pton(socket.AF_INET6, IP6)[13:]
    icmp6_exchange(b"\x82\0\0\0\0\1" + bytes(18), 1, lambda report: report[0] == 131 and report[8:] == group, group)


end_with(main)
