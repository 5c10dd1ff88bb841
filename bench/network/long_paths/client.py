"""Transfers large values: client.py HOST:PORT|SOCKET fill MEGABYTES | set MEGABYTES | get

set and get print the milliseconds that the SET or GET of one value took. fill stores MEGABYTES values of 1 MB each."""
from __future__ import annotations

import os
import socket
import sys
import time

MEGABYTE = 1 << 20


def connect(server: str) -> socket.socket:
    if server.startswith("/"):
        link = socket.socket(socket.AF_UNIX)
        link.connect(server)
        return link
    host, port = server.rsplit(":", 1)
    return socket.create_connection((host, int(port)), timeout=120)


def set_value(link: socket.socket, key: bytes, size: int) -> None:
    link.sendall(b"*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n" % (len(key), key, size) + os.urandom(size) + b"\r\n")
    if link.recv(64) != b"+OK\r\n":
        raise SystemExit("client.py: SET did not return OK")


def get_value(link: socket.socket, key: bytes) -> None:
    link.sendall(b"*2\r\n$3\r\nGET\r\n$%d\r\n%s\r\n" % (len(key), key))
    reply = link.makefile("rb")
    size = int(reply.readline()[1:])
    while size > 0:
        chunk = reply.read(min(size, MEGABYTE))
        if not chunk:
            raise SystemExit("client.py: the server has closed the connection")
        size -= len(chunk)


def main() -> None:
    server, what, megabytes = sys.argv[1], sys.argv[2], int((sys.argv + ["0"])[3])
    link = connect(server)
    if what == "fill":
        for i in range(megabytes):
            set_value(link, b"fill%d" % i, MEGABYTE)
        return
    began = time.monotonic()
    if what == "set":
        set_value(link, b"large", megabytes * MEGABYTE)
    else:
        get_value(link, b"large")
    print(f"{(time.monotonic() - began) * 1000:.0f}")


if __name__ == "__main__":
    main()
