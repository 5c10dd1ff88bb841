"""Frames of the cluster bus, built by hand, and members of a cluster that are made of nothing else: they answer PING, so
that the nodes know them, and say whatever a test wants them to."""
import socket
import struct
import threading

from tests.lib.cluster import SLOTS, STOCK_IP

BUS_PORT = 16379
HEADER = 2256
PING, PONG, MEET, FAIL, PUBLISH, AUTH_REQUEST, AUTH_ACK, UPDATE, MFSTART, MODULE, PUBLISHSHARD = range(11)
PRIMARY, REPLICA, FAILED = 1, 2, 8
STRANGER = b"e" * 40


def frame(kind, sender=STRANGER, body=b"", **lies):
    """A valid frame, but for the lies."""
    h = {"signature": b"RCmb", "totlen": HEADER + len(body), "version": 1, "count": 0, "epoch": 0, "config_epoch": 0,
         "slots": b"", "primary": b"", "extensions": 0, "mflags": 0, "port": 6379, "cport": BUS_PORT, "flags": PRIMARY,
         **lies}
    return struct.pack(">4sIHHHHQQQ40s2048s40s46sH30xHHHBB2x", h["signature"], h["totlen"], h["version"], h["port"], kind,
                       h["count"], h["epoch"], h["config_epoch"], 0, sender, h["slots"], h["primary"], b"", h["extensions"],
                       0, h["cport"], h["flags"], 0, h["mflags"]) + body


def packed(plain, runs=None):
    """The frame as a packed message with one run for each word of the header, or with the given runs."""
    if runs is None:
        kinds = {bytes(8): b"\x40", b"\xff" * 8: b"\x80"}
        runs = b"".join(kinds.get(plain[at:at + 8], b"\0" + plain[at:at + 8]) for at in range(8, HEADER, 8))
    return struct.pack(">4sI", b"RCpk", 8 + len(runs) + len(plain) - HEADER) + runs + plain[HEADER:]


def short_heartbeat(epoch=0, length=32):
    return struct.pack(">4sIQQQ", b"RChb", length, epoch, 0, 0)


def gossip(name, ip, port, flags=PRIMARY):
    return struct.pack(">40sII46sHHHHH", name, 0, 0, ip, port, port, flags, 0, 0)


class Member:
    """A primary with the slots first..last, on the lab's own address."""

    def __init__(self, port, first, last, epoch):
        self.id, self.port, self.epoch, self.config_epoch = b"%040x" % port, port, epoch, epoch
        slots = bytearray(SLOTS // 8)
        for slot in range(first, last + 1):
            slots[slot // 8] |= 1 << slot % 8
        self.slots = bytes(slots)
        self.links = []  # those that nodes have opened
        self.own = None  # ours to a node
        self.asked = None  # (link, epoch) of the last node that asked for a vote
        self.listener = socket.create_server((STOCK_IP, port + 10000))
        threading.Thread(target=self.accept, daemon=True).start()

    def frame(self, kind, body=b"", **lies):
        return frame(kind, self.id, body, **{"port": self.port, "cport": self.port + 10000, "slots": self.slots,
                                             "epoch": self.epoch, "config_epoch": self.config_epoch, **lies})

    def accept(self):
        while True:
            link = self.listener.accept()[0]
            self.links.append(link)
            threading.Thread(target=self.serve, args=(link,), daemon=True).start()

    def serve(self, link):
        stream = link.makefile("rb")
        try:
            while len(head := stream.read(HEADER)) == HEADER:
                length, kind = struct.unpack(">4xI4xH", head[:14])
                stream.read(length - HEADER)
                if kind in (PING, MEET):
                    link.sendall(self.frame(PONG))
                elif kind == AUTH_REQUEST:
                    self.asked = link, struct.unpack(">Q", head[16:24])[0]
        except OSError:
            pass  # the node has ended

    def link_to(self, node):
        self.own = socket.create_connection((node.host, BUS_PORT), 10)
        threading.Thread(target=self.serve, args=(self.own,), daemon=True).start()

    def meet(self, node):
        self.link_to(node)
        self.own.sendall(self.frame(MEET))
