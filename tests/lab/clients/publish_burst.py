#!/usr/bin/python3
"""Subscribers that read survive a pipelined burst whose copies would exceed maxmemory-clients. A subscriber that does
not read is disconnected, and does not stop the publisher.

usage: publish_burst.py CA_FILE"""
import selectors
import ssl
import sys
import threading

from tests.lib.resp import Client, encode
from tests.lib.size import test_size

SUBSCRIBERS = test_size(100, 900)
BURST_BYTES = 600_000
LIMIT_PER_SUBSCRIBER = 200_000  # TLS records are not shared, and a window of them may be in flight
PORT, LOOPBACK = "10.77.0.1", "127.0.0.1"


def counter(admin, name):
    lines = admin.call("INFO", "everything").decode().splitlines()
    return next(int(line.split(":")[1]) for line in lines if line.startswith(name + ":"))


def receive(subscribers, expected):
    """Reads all subscribers concurrently, and compares each byte."""
    selector, received = selectors.DefaultSelector(), {}
    for client in subscribers:
        client.sock.setblocking(False)
        selector.register(client.sock, selectors.EVENT_READ)
        received[client.sock] = 0
    while selector.get_map():
        events = selector.select(60)
        assert events, "the messages have stopped"
        for key, _ in events:
            sock = key.fileobj
            try:
                data = sock.recv(1 << 18)
            except (BlockingIOError, ssl.SSLWantReadError):
                continue
            assert data, "a subscriber was disconnected"
            assert expected.startswith(data, received[sock])
            received[sock] += len(data)
            if received[sock] == len(expected):
                selector.unregister(sock)
    selector.close()


def burst(publisher, subscribers, size):
    texts = [b"%06d" % n + b"x" * size for n in range(BURST_BYTES // size)]
    requests = b"".join(encode(("PUBLISH", "news", text)) for text in texts)
    sender = threading.Thread(target=publisher.sock.sendall, args=(requests,))
    sender.start()
    receive(subscribers, b"".join(encode(("message", "news", text)) for text in texts))
    sender.join()
    assert all(publisher.read() >= len(subscribers) for _ in texts)


def subscribed(host, channel, tls=None):
    client = Client(host, 7000 if tls else 6379, tls=tls)
    assert client.call("SUBSCRIBE", channel)[0] == b"subscribe"
    return client


def stalled_subscriber_is_disconnected(admin, host):
    before = counter(admin, "clients_output_limit")
    stalled = subscribed(host, "unread")
    for _ in range(300):
        if admin.call("PUBLISH", "unread", b"x" * 100_000) == 0:
            break
    assert counter(admin, "clients_output_limit") == before + 1
    stalled.close()


def main():
    tls = ssl.create_default_context(cafile=sys.argv[1])
    tls.check_hostname = False
    admin = Client(LOOPBACK, timeout=100)
    assert admin.call("CONFIG", "SET", "maxmemory-clients", SUBSCRIBERS * LIMIT_PER_SUBSCRIBER,
                      "client-output-buffer-limit", "pubsub 4mb 0 0") == b"OK"
    for host in PORT, LOOPBACK:
        for context in None, tls:
            subscribers = [subscribed(host, "news", context) for _ in range(SUBSCRIBERS)]
            for size in (5000, 200_000) if context else (200, 5000):
                burst(admin, subscribers, size)
                print("ok  ", host, "with TLS" if context else "without TLS", size, "bytes", flush=True)
            for client in subscribers:
                client.close()
        stalled_subscriber_is_disconnected(admin, host)
    assert counter(admin, "evicted_clients") == 0


main()
