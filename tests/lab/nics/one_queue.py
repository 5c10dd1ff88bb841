#!/usr/bin/python3
"""Paused writers on all lcores leave their requests unread, in the mbufs of the only lcore that receives packets.
The node must keep answering."""
import ctypes
import fcntl
import platform
import struct

from tests.lib.cluster import expect
from tests.lib.resp import Client, encode
from tests.lib.stock import await_sample, info

NODE = "10.77.0.1"
WRITERS, WRITES, VALUE = 48, 120, b"v" * 1400  # 5,760 segments for a pool of 2,048 mbufs

SYS_BPF = {"x86_64": 321, "aarch64": 280}[platform.machine()]
BPF_PROG_LOAD, BPF_PROG_TYPE_SOCKET_FILTER = 5, 1
RETURN_ZERO = bytes.fromhex("b700000000000000" "9500000000000000")
TUNSETIFF, TUNSETSTEERINGEBPF = 0x400454CA, 0x800454E0
IFF_TAP, IFF_MULTI_QUEUE, IFF_VNET_HDR = 0x2, 0x100, 0x4000


def use_only_the_first_queue(interface):
    """Gives the TAP interface a steering program. The request needs a descriptor, which is briefly a fifth queue."""
    program, licence = ctypes.create_string_buffer(RETURN_ZERO), ctypes.create_string_buffer(b"BSD")
    attributes = struct.pack("IIQQ", BPF_PROG_TYPE_SOCKET_FILTER, len(RETURN_ZERO) // 8, ctypes.addressof(program),
                             ctypes.addressof(licence))
    loaded = ctypes.CDLL(None, use_errno=True).syscall(SYS_BPF, BPF_PROG_LOAD, attributes, len(attributes))
    if loaded < 0:
        raise OSError(ctypes.get_errno(), "cannot load the steering program")
    with open("/dev/net/tun", "r+b", buffering=0) as queue:
        fcntl.ioctl(queue, TUNSETIFF, struct.pack("16sH22x", interface, IFF_TAP | IFF_MULTI_QUEUE | IFF_VNET_HDR))
        fcntl.ioctl(queue, TUNSETSTEERINGEBPF, struct.pack("i", loaded))


def main():
    use_only_the_first_queue(b"sw1")
    admin = Client(NODE, timeout=60)
    writers = [Client(NODE, timeout=60) for _ in range(WRITERS)]
    expect("CLIENT PAUSE", admin.call("CLIENT", "PAUSE", "100000", "WRITE"), b"OK")
    for _ in range(WRITES):
        for number, writer in enumerate(writers):
            writer.send_raw(encode(("APPEND", "key%d" % number, VALUE)))
        expect("PING during the pause", admin.call("PING"), b"PONG")

    await_sample()
    counters = info(admin, "slotwire")
    expect("most packets were forwarded", int(counters["rx_steered"]) > int(counters["rx_packets"]) // 2, True)
    expect("failed mbuf allocations", (counters["port_rx_no_buffer"], counters["mbuf_alloc_failures"]), ("0", "0"))
    expect("dropped requests", counters["tcp_rx_memory_drops"], "0")
    expect("CLIENT UNPAUSE", admin.call("CLIENT", "UNPAUSE"), b"OK")
    for writer in writers:
        expect("replies", [writer.read() for _ in range(WRITES)], [len(VALUE) * (i + 1) for i in range(WRITES)])
        writer.close()
    admin.close()
    print("ok   %d requests have waited" % (WRITERS * WRITES))


main()
