#!/usr/bin/env python3
"""Garbage, lying lengths and forged frames on the port of the cluster bus: each gets the outcome that is due to it, the
cluster's state stays as it was, and a client's connection goes on. Row numbers are those of the table of bad input.

Runs inside a laboratory with two nodes in cluster mode."""
import random
import socket
import struct
import sys

from tests.lib.bus_member import (AUTH_ACK, AUTH_REQUEST, BUS_PORT, FAIL, MEET, MFSTART, MODULE, PING, PONG, PUBLISH,
                                  PUBLISHSHARD, STRANGER, UPDATE, frame, gossip, packed, short_heartbeat)
from tests.lib.cluster import Ours, expect, within

NOBODY = b"f" * 40
ALL_SLOTS = b"\xff" * 2048
CLOSED, STAYS = "closed", "stays"


def extension(length, kind, data):
    return struct.pack(">IHH", length, kind, 0) + data


def publish(channel_len, message_len):
    return struct.pack(">II", channel_len, message_len) + b"newshello"


def hostname(length, data=b"node-1.example\0\0", **lies):
    return frame(PING, body=extension(length, 0, data), extensions=1, mflags=4, **lies)


SHAPES = [
    ("garbage: TLS ClientHello", b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + b"\0" * 40, CLOSED),
    ("garbage: a client", b"*1\r\n$4\r\nPING\r\n", CLOSED),
    ("garbage: HTTP", b"GET / HTTP/1.1\r\nHost: x\r\n\r\n", CLOSED),
    ("signature", frame(PING, signature=b"RCmB"), CLOSED),
    *[("totlen %d" % n, frame(PING, totlen=n), CLOSED) for n in (0, 7, 8, 2255)],
    ("4 GB", frame(PUBLISH, totlen=0xffffffff), CLOSED),
    ("count without gossip", frame(PING, count=65535), CLOSED),
    *[("extension of %d bytes" % n, hostname(n), CLOSED) for n in (2000000000, 0, 4, 9, 32)],
    ("extension without its flag", frame(PING, body=extension(24, 0, b"a" * 15 + b"\0"), extensions=1), CLOSED),
    ("a text without end", hostname(24, b"a" * 16), CLOSED),
    ("channel_len 0xffffffff + 1", frame(PUBLISH, body=publish(0xffffffff, 1)), CLOSED),
    *[("type %d, header only" % t, frame(t), CLOSED) for t in (FAIL, PUBLISH, UPDATE, MODULE, PUBLISHSHARD)],
    *[("type %d" % t, frame(t), STAYS) for t in (11, 4711, 65535)],
    *[("version %d" % v, frame(PING, version=v), STAYS) for v in (0, 2)],
    ("a short heartbeat without a predecessor", short_heartbeat(), CLOSED),
    ("a short heartbeat after a packed vote", packed(frame(AUTH_ACK)) + short_heartbeat(), CLOSED),
    *[("a short heartbeat of %d bytes" % n, packed(frame(PONG)) + short_heartbeat(length=n), CLOSED) for n in (0, 31, 33)],
    *[("packed length %d" % n, struct.pack(">4sI", b"RCpk", n), CLOSED) for n in (0, 8, 70000, 0xffffffff)],
    ("packed: too few runs", packed(frame(PING), b"\x40" * 280), CLOSED),
    ("packed: a run exceeds the header", packed(frame(PING), b"\x40" * 280 + b"\x41"), CLOSED),
    ("packed: a run exceeds the message", packed(frame(PING), b"\x40" * 280 + b"\0abc"), CLOSED),
    ("packed: an unknown kind of run", packed(frame(PING), b"\x40" * 280 + b"\xc0"), CLOSED),
    ("packed: expands beyond 64 KB", packed(frame(PING, body=bytes(65000))), CLOSED),
    ("packed: count without gossip", packed(frame(PING, count=1)), CLOSED),
]


def update_body(subject):
    return struct.pack(">Q40s2048s", 99, subject, ALL_SLOTS)


def forged(us, friend):
    """What is valid in form. us, friend: ids that the node knows; the friend's true address is another one."""
    yield "a stranger's PING with all slots", frame(PING, slots=ALL_SLOTS, epoch=99, config_epoch=99)
    yield "a stranger's FAIL", frame(FAIL, body=friend)
    yield "a stranger's UPDATE", frame(UPDATE, body=update_body(STRANGER))
    yield "a stranger asks for a vote", frame(AUTH_REQUEST, epoch=99)
    yield "a stranger votes", frame(AUTH_ACK, epoch=99)
    yield "a stranger wants to take over", frame(MFSTART)
    yield "a stranger's gossip", frame(PING, body=gossip(NOBODY, b"10.77.0.9", 6379), count=1)
    yield "our own name", frame(PING, us, slots=ALL_SLOTS, epoch=99, config_epoch=99)
    yield "an epoch of 2^63", frame(PING, friend, epoch=1 << 63)
    yield ("a known name from an address that is not allowed",
           frame(PING, friend, slots=ALL_SLOTS, epoch=99, config_epoch=99))
    yield "it calls a node failed", frame(FAIL, friend, body=friend)
    yield "it tells of slots", frame(UPDATE, friend, body=update_body(friend))


def answer(data, then=b""):
    """What comes back until the end, or until a PONG: (CLOSED or STAYS)."""
    s = socket.create_connection(("10.77.0.1", BUS_PORT), 10)
    s.settimeout(10)
    received = b""
    try:
        s.sendall(data + then)
        while len(received) < 2256:
            part = s.recv(65536)
            if not part:
                return CLOSED
            received += part
        expect("what is answered", struct.unpack(">4sI4xH", received[:14])[::2], (b"RCmb", PONG))
        return STAYS
    except (ConnectionResetError, BrokenPipeError):
        return CLOSED
    finally:
        s.close()


def packed_exchange(node):
    """A peer that packs gets a packed PONG and then short ones. The expanded frames are validated."""
    refused = count(node, "bus_epochs_refused")
    with socket.create_connection((node.host, BUS_PORT), 10) as s, s.makefile("rb") as replies:
        def ask(data):
            s.sendall(data)
            signature, length = struct.unpack(">4sI", replies.read(8))
            replies.read(length - 8)
            return signature

        expect("the answer to a plain PING", ask(frame(PING)), b"RCmb")
        expect("the answer to a packed PING", ask(packed(frame(PING))), b"RCpk")
        within(20, "a short PONG", lambda: ask(short_heartbeat()) == b"RChb")
        ask(short_heartbeat(epoch=1 << 63) + short_heartbeat())
    expect("short heartbeats with a refused epoch", count(node, "bus_epochs_refused"), refused + 1)


def module_bytes(node):
    """Only the messages of real modules count as module traffic."""
    foreign = frame(MODULE, body=struct.pack(">8sIB", b"somebody", 0, 0))
    answer(foreign + frame(MODULE, body=struct.pack(">8sIB", b"slottols", 0, 255)), frame(PING))
    expect("module bytes", int(node.info()["cluster_stats_module_bytes_received"]), len(foreign))


def state(node):
    """What must not change: who is known, where, as what, with which epoch and slots."""
    lines = [line.split() for line in node.call("CLUSTER", "NODES").splitlines()]
    return sorted((w[0], w[1], w[2], w[3], w[6], *w[8:]) for w in lines), node.info()["cluster_current_epoch"]


def count(node, name):
    lines = node.call("INFO", "slotwire").decode().split("\r\n")
    return next(int(line.split(":")[1]) for line in lines if line.startswith(name + ":"))


def bits_flipped(rng):
    """Frames with a few wrong bits: whatever comes of it, the node lives and believes nothing."""
    data = bytearray(frame(rng.choice((PING, MEET, PONG)), body=gossip(NOBODY, b"10.77.0.9", 6379), count=1))
    for _ in range(rng.randint(1, 4)):
        # Not the type: a MEET would be one.
        at = rng.choice((rng.randrange(12), rng.randrange(14, len(data))))
        data[at] ^= 1 << rng.randrange(8)
    s = socket.create_connection(("10.77.0.1", BUS_PORT), 10)
    s.sendall(data)
    s.close()


def main():
    one, two = Ours(1), Ours(2)
    one.call("CLUSTER", "ADDSLOTSRANGE", 0, 8191)
    two.call("CLUSTER", "ADDSLOTSRANGE", 8192, 16383)
    two.call("CLUSTER", "SET-CONFIG-EPOCH", 1)
    one.call("CLUSTER", "MEET", two.host, two.port)
    for node in (one, two):
        within(20, "%r is ok" % node, lambda: node.info()["cluster_state"] == "ok" and
               len(state(node)[0]) == 2 and b"handshake" not in node.call("CLUSTER", "NODES"))
    within(20, "both have one epoch", lambda: state(one) == state(two) or
           one.info()["cluster_current_epoch"] == two.info()["cluster_current_epoch"])
    expect("CONFIG SET", one.call("CONFIG", "SET", "cluster-bus-allow", "10.77.0.0/30"), b"OK")
    before = state(one), state(two)
    us, friend = one.id().encode(), two.id().encode()

    def unharmed(name):
        expect("%s: a client's PING" % name, one.call("PING"), b"PONG")
        expect("%s: the state" % name, (state(one), state(two)), before)
        print("ok   %s" % name, flush=True)

    for name, data, outcome in SHAPES:
        expect(name, answer(data, frame(PING) if outcome == STAYS else b""), outcome)
        unharmed(name)
    packed_exchange(one)
    module_bytes(one)
    unharmed("packed messages")
    refused, alarms = count(one, "bus_epochs_refused"), count(one, "cluster_alarms")
    for name, data in forged(us, friend):
        expect(name, answer(data, frame(PING)), STAYS)
        unharmed(name)
    expect("epochs refused", count(one, "bus_epochs_refused"), refused + 1)
    within(20, "an alarm", lambda: count(one, "cluster_alarms") > alarms)

    rng = random.Random(1)
    for _ in range(300):
        bits_flipped(rng)
    unharmed("300 frames with wrong bits")
    for i in range(300):
        expect("MEET", answer(frame(MEET, b"%040x" % (i + 1), port=i + 1)), STAYS)
    expect("nodes in handshake", len(state(one)[0]) < 300, True)
    within(20, "they are gone", lambda: state(one) == before[0])
    unharmed("a storm of MEETs")
    return 0


if __name__ == "__main__":
    sys.exit(main())
