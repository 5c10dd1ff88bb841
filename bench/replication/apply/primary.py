#!/usr/bin/env python3
"""Plays the primary of the lab's node 1, and sends it a recorded stream as fast as it reads. For run.sh.

primary.py FILE [read]

Prints the seconds until the replica has acknowledged the stream. With "read", a client sends GETs to the replica
meanwhile, one a millisecond, and their median and 99th percentile latency in microseconds follow."""
import socket
import sys
import threading
import time
from typing import BinaryIO

from tests.lib.resp import Client, encode

NODE, PRIMARY = "10.77.0.1", ("10.77.0.254", 7001)
EMPTY_RDB = b"REDIS0009\xff" + bytes(8)


def request(link: BinaryIO) -> list[bytes]:
    line = link.readline()
    if not line:
        sys.exit("the replica has closed the link")
    if not line.startswith(b"*"):
        return line.split()
    return [link.read(int(link.readline()[1:]) + 2)[:-2] for _ in range(int(line[1:]))]


def await_ack(link: BinaryIO, offset: int) -> None:
    while (words := request(link))[:2] != [b"REPLCONF", b"ACK"] or int(words[2]) < offset:
        pass


def read(latencies: list[float], done: threading.Event) -> None:
    client = Client(NODE)
    while not done.wait(0.001):
        start = time.monotonic()
        client.call("GET", "key:%012d" % len(latencies))
        latencies.append(time.monotonic() - start)


def main() -> None:
    listener = socket.create_server(PRIMARY)
    listener.settimeout(60)
    Client(NODE).call("REPLICAOF", *PRIMARY)
    replica = listener.accept()[0]
    link = replica.makefile("rb")
    while (name := request(link)[0].upper()) != b"PSYNC":
        replica.sendall(b"+PONG\r\n" if name == b"PING" else b"+OK\r\n")
    replica.sendall(b"+FULLRESYNC %s 0\r\n$%d\r\n%s" % (b"a" * 40, len(EMPTY_RDB), EMPTY_RDB))
    await_ack(link, 0)
    latencies: list[float] = []
    done = threading.Event()
    if sys.argv[2:] == ["read"]:
        threading.Thread(target=read, args=(latencies, done), daemon=True).start()
    start = time.monotonic()
    with open(sys.argv[1], "rb") as stream:
        sent = replica.sendfile(stream)
    replica.sendall(encode(("REPLCONF", "GETACK", "*")))
    await_ack(link, sent)
    done.set()
    ranked = sorted(latencies)
    print("%.3f" % (time.monotonic() - start), *(round(ranked[len(ranked) * p // 100] * 1e6) for p in (50, 99) if ranked))


if __name__ == "__main__":
    main()
