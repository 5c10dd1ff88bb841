#!/usr/bin/env python3
"""Changes port and tls-port at run time, as in Redis. Existing connections stay open. As soon as CONFIG SET has
replied, the new ports accept connections and the old ones do not.

Runs in a lab with one node of two lcores, with certificates and a loopback listener."""
import socket
import time

from tests.lib import tls
from tests.lib.cluster import expect
from tests.lib.resp import Client, Error

HOSTS = ["10.77.0.1", "127.0.0.1"]


def ping(host, port, by_tls):
    client = Client(host, port, tls=tls.context() if by_tls else None)
    answer = client.call("PING")
    client.close()
    return answer


def served(port, by_tls=False):
    for host in HOSTS:
        expect("PING at %s:%d" % (host, port), ping(host, port, by_tls), b"PONG")


def closed(*ports):
    for port in ports:
        for host in HOSTS:
            with socket.socket() as s:
                s.settimeout(10)
                expect("%s:%d" % (host, port), s.connect_ex((host, port)) != 0, True)


def main():
    stays = [Client(host) for host in HOSTS]

    def change(*words):
        expect("CONFIG SET %s" % (words,), stays[0].call("CONFIG", "SET", *words), b"OK")

    change("port", 6380, "tls-port", 7000)
    served(6380)
    served(7000, True)
    closed(6379)
    stays += [Client(host, 7000, tls=tls.context()) for host in HOSTS]
    change("port", 7000, "tls-port", 6380)
    served(7000)
    served(6380, True)
    change("port", 0)
    closed(7000)
    served(6380, True)
    refused = stays[0].call("CONFIG", "SET", "tls-port", 0)
    expect("no port at all: %r" % refused, isinstance(refused, Error) and b"no client can connect" in refused, True)
    print("ok   ports change, also with each other", flush=True)

    for i in range(200):
        port = 10000 + i
        change("port", port)
        expect("PING at %d" % port, ping(HOSTS[i % 2], port, False), b"PONG")
    print("ok   each is there when the answer comes", flush=True)

    with socket.create_server(("127.0.0.1", 6390)):
        change("port", 6390)
        expect("PING while another server has the loopback port", ping(HOSTS[0], 6390, False), b"PONG")
    deadline = time.monotonic() + 10
    while True:
        try:
            served(6390)
            break
        except OSError:
            expect("the loopback in time", time.monotonic() < deadline, True)
            time.sleep(0.1)
    print("ok   the loopback is taken once its port is free", flush=True)

    change("port", 6379, "tls-port", 0)
    served(6379)
    closed(6390, 6380)
    for client in stays:
        expect("one that was there all the time", client.call("PING"), b"PONG")


main()
