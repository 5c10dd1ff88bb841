#!/usr/bin/env python3
"""Malformed frames to a running node, over whatever port it has: each kind is dropped and counted, or skipped, while a
neighbour's connection goes on. usage: bad_frames.py HOST"""
import random
import socket
import sys
import time

from scapy.all import ARP, ICMP, IP, TCP, UDP, Dot1AD, Dot1Q, Ether, IPv6, Raw, conf, get_if_hwaddr

from tests.lib.resp import Client

TIMES = 20  # each frame
NOISE = 5000
HOST = sys.argv[1]
neighbour = Client(HOST)
assert neighbour.call("PING") == b"PONG"
us, our_port = neighbour.sock.getsockname()
interface = conf.route.route(HOST)[0]
with open("/proc/net/arp") as table:
    host_mac = next(line.split()[3] for line in table if line.startswith(HOST + " "))
wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
wire.bind((interface, 0))

ether = Ether(src=get_if_hwaddr(interface), dst=host_mac)
ip = ether / IP(src=us, dst=HOST)
ack = TCP(sport=1, dport=6379, flags="A", seq=1, ack=1)


def tcp(options=b"", **fields):
    """A segment with any bytes as options, and the right checksum, which scapy has only for its own."""
    segment = bytes(TCP(sport=1, dport=6379, **fields)) + options
    whole = bytes(IP(src=us, dst=HOST, proto=6) / Raw(segment))[12:20] + b"\0\6" + len(segment).to_bytes(2, "big")
    words = whole + segment[:16] + b"\0\0" + segment[18:] + b"\0" * (len(segment) % 2)
    total = sum(int.from_bytes(words[i:i + 2], "big") for i in range(0, len(words), 2))
    while total >> 16:
        total = (total & 0xffff) + (total >> 16)
    return ether / IP(src=us, dst=HOST, proto=6) / Raw(segment[:16] + (~total & 0xffff).to_bytes(2, "big") + segment[18:])


def syn(options):
    options += b"\0" * (-len(options) % 4)
    return tcp(options, flags="S", dataofs=5 + len(options) // 4)


def quoted(**icmp):
    """An ICMP error about the neighbour's connection, by somebody who does not know its sequence numbers."""
    return ip / ICMP(**icmp) / IP(src=HOST, dst=us) / TCP(sport=6379, dport=our_port, seq=random.getrandbits(32))


def fragment(offset, data, more):
    return ether / IP(src=us, dst=HOST, proto=6, id=7, frag=offset, flags="MF" if more else 0) / Raw(data)


# name, frames, the counters of INFO slotwire that together must grow by one for each frame.
COUNTED = [
    ("ARP from the node's own address", [ether / ARP(op=n, psrc=HOST, pdst=HOST) for n in (1, 2)], ["net_rx_arp_bad"]),
    ("ARP with a hardware address of 5 bytes",
     [Ether(src=ether.src, dst=host_mac, type=0x0806) / Raw(b"\0\1\x08\0\5\4\0\2" + b"\1" * 20)], ["net_rx_arp_bad"]),
    ("IP headers of less than 20 bytes", [ether / IP(src=us, dst=HOST, ihl=n) / ack for n in range(5)],
     ["net_rx_ip_header_bad"]),
    ("total lengths that lie", [ether / IP(src=us, dst=HOST, len=n) / ack for n in (0, 19, 1500, 65535)],
     ["net_rx_ip_header_bad"]),
    ("a bad header checksum", [ether / IP(src=us, dst=HOST, chksum=1) / ack], ["net_rx_ip_checksum_bad"]),
    ("a source route, and an IP option of length 0",
     [ether / IP(src=us, dst=HOST, options=[o]) / ack for o in (b"\x83\7\4\0\0\0\0\0", b"\7\0\0\0")], ["net_rx_ip_options"]),
    ("fragments that overlap", [fragment(0, b"x" * 40, True), fragment(3, b"y" * 32, False)],
     ["net_rx_fragment_drops"]),
    ("a first fragment without the whole TCP header", [fragment(0, b"x" * 8, True)], ["net_rx_fragment_drops"]),
    ("TCP headers of less than 20 bytes, or past the end",
     [tcp(flags="A", dataofs=n) for n in (0, 4, 6, 15)], ["tcp_header_bad"]),
    ("a bad TCP checksum", [ip / TCP(sport=1, dport=6379, flags="A", chksum=1)], ["net_rx_l4_checksum_bad", "tcp_checksum_bad"]),
    ("a redirect", [quoted(type=5, code=1)], ["net_rx_icmp_ignored"]),
    ("VLAN and QinQ",
     [ether / Dot1Q(vlan=5) / IP(src=us, dst=HOST) / ack, ether / Dot1AD(vlan=5) / Dot1Q(vlan=6) / IP()], ["net_rx_vlan"]),
    ("not IP",
     [Ether(src=ether.src, dst=host_mac, type=t) / Raw(b"x" * 60) for t in (0x88cc, 0x0026, 0xffff)], ["net_rx_unknown_ethertype"]),
    ("nothing behind the Ethernet header", [Ether(src=ether.src, dst=host_mac, type=0x0800)], ["net_rx_ip_header_bad"]),
    ("impossible sources",
     [ether / IP(src=s, dst=HOST) / ack for s in ("0.0.0.0", "127.0.0.1", "224.0.0.1", "255.255.255.255")], ["net_rx_ip_source_bad"]),
    ("from itself", [ether / IP(src=HOST, dst=HOST) / TCP(sport=6379, dport=6379, flags="S")], ["net_rx_land"]),
]
# Here they must stay as they are: the frame means nothing, or what is wrong in it is skipped.
SKIPPED = [
    ("answers that nobody asked for",
     [ether / ARP(op=2, hwsrc="02:00:00:00:00:09", psrc="10.77.0.%d" % n, pdst=HOST) for n in range(2, 250)], ["net_neighbour_full"]),
    ("TCP options of length 0 and 1, past the end, 40 bytes of junk, the same ones again",
     [syn(o) for o in (b"\2\0", b"\2\1", b"\5\xff\1\1", b"\xff" * 40, b"\2\4\1\0" * 10)],
     ["net_rx_l4_checksum_bad", "tcp_header_bad"]),
    ("too big, with an MTU of 0 and 68, forged", [quoted(type=3, code=4, nexthopmtu=n) for n in (0, 68, 1000)],
     ["tcp_pmtu_reduced", "net_rx_icmp_bad"]),
]


def counters():
    lines = neighbour.call("INFO", "slotwire").decode().split("\r\n")
    return {name: int(value) for name, _, value in (line.partition(":") for line in lines) if value.isdigit()}


def sent_and_counted(frames, names):
    """By how much the counters have grown once the node has taken them all."""
    before = counters()
    for frame in frames * TIMES:
        wire.send(bytes(frame))
    deadline = time.monotonic() + 20
    while True:
        now = counters()
        if now["net_rx_frames"] - before["net_rx_frames"] >= len(frames) * TIMES or time.monotonic() > deadline:
            return sum(now[name] - before[name] for name in names)


FLOOD = 2000  # more than tcp-backlog


def send_paced(frames):
    """Waits for the node after every 250 frames, so that the port's queue does not overflow while the node stalls."""
    # Under emulation, scapy needs longer to encode a flood than the node keeps a half-open connection.
    encoded = [bytes(frame) for frame in frames]
    for i, frame in enumerate(encoded, 1):
        wire.send(frame)
        if i % 250 == 0:
            assert neighbour.call("PING") == b"PONG"


def flood_once(first_port):
    """A flood, and a newcomer behind it: whether that is served, how many cookies were sent, how many were good."""
    before = counters()
    strangers = [(IP(src="10.77.0.%d" % (100 + i % 100), dst=HOST), first_port + i) for i in range(FLOOD)]
    send_paced(ether / source / TCP(sport=port, dport=6379, flags="S", seq=port) for source, port in strangers)
    assert neighbour.call("PING") == b"PONG"
    newcomer = Client(HOST)
    good = newcomer.call("ECHO", "x" * 5000) == b"x" * 5000
    newcomer.close()
    now = counters()
    # The half-open connections would stay for a minute.
    send_paced(ether / source / TCP(sport=port, dport=6379, flags="R", seq=port + 1) for source, port in strangers)
    return good, *(now[name] - before[name] for name in ("tcp_syn_cookies_sent", "tcp_syn_cookies_good"))


def flood():
    """SYNs that nobody means, from addresses that nobody has, while others connect and go on."""
    for first_port in range(1024, 1024 + 5 * FLOOD, FLOOD):
        good, sent, taken = flood_once(first_port)
        if taken or not good:
            break  # else a slow machine had given up some of the strangers, and room to the newcomer
    good = good and sent > 0 and taken == 1
    print("%s %d SYNs, %d of them answered with cookies; a newcomer connects" % ("ok  " if good else "FAIL", FLOOD, sent))
    return good


def main():
    failed = not flood()
    for cases, wanted in ((COUNTED, lambda frames: len(frames) * TIMES), (SKIPPED, lambda frames: 0)):
        for name, frames, names in cases:
            counted = sent_and_counted(frames, names)
            good = counted == wanted(frames)
            failed += not good
            print("%s %s (%d counted)" % ("ok  " if good else "FAIL", name, counted))

    # Whatever is left: valid frames with some bytes changed, and cut.
    rng = random.Random(1)
    bases = [bytes(frame) for frame in (
        ip / ack / Raw(b"PING\r\n"), ip / ICMP() / Raw(b"x" * 30), ip / UDP() / Raw(b"x"), quoted(type=3, code=1),
        ether / ARP(pdst=HOST, psrc=us), ether / IPv6(src="fd77::fe", dst="fd77::1") / TCP(dport=6379, flags="A"))]
    slowest = 0
    for i in range(NOISE):
        frame = bytearray(rng.choice(bases))
        for _ in range(rng.randrange(1, 5)):
            frame[rng.randrange(12, len(frame))] = rng.randrange(256)
        wire.send(frame[:rng.randrange(14, len(frame) + 1)])
        if i % 100 == 0:
            start = time.perf_counter()
            assert neighbour.call("PING") == b"PONG"
            slowest = max(slowest, time.perf_counter() - start)
    print("ok   %d frames with changed bytes; the neighbour waited %.1f ms at most" % (NOISE, slowest * 1e3))
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
