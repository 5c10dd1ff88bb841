#!/usr/bin/python3
"""Sends pipelines with runs of similar requests, split into segments at random offsets. The node handles runs of GETs
and SETs on a fast path, and each reply must still match its request, in order."""
import random
import sys

from tests.lib.resp import Client, encode

PIPELINES = 2500
LENGTHS = (1, 2, 16, 16, 64, 100, 200)
VALUES = (0, 1, 9, 10, 32, 32, 32, 99, 100, 127, 128, 400)  # sizes with different reply headers and copy paths
ALIKE = [b"key:%012d" % i for i in range(40)]
KEYS = ALIKE + [b"k%d" % i for i in range(20)] + [b"{t}" + b"x" * i for i in range(30)]
KINDS = ("GET", "GET", "GET", "SET", "SET", "get", "PING", "EXISTS", "DEL", "MGET", "STRLEN", "none")


class Model:
    def __init__(self, rng):
        self.rng, self.values = rng, {}

    def request(self, kind, key):
        """Returns a request and its expected reply."""
        value = self.values.get(key)
        if kind == "SET":
            self.values[key] = bytes(self.rng.choice(b"ab$*\r\n") for _ in range(self.rng.choice(VALUES)))
            return (kind, key, self.values[key]), b"OK"
        if kind == "DEL":
            return (kind, key), int(self.values.pop(key, None) is not None)
        return {
            "PING": (("PING",), b"PONG"),
            "EXISTS": (("EXISTS", key), int(value is not None)),
            "MGET": (("MGET", key, "none"), [value, None]),
            "STRLEN": (("STRLEN", key), len(value or b"")),
            "none": (("GET", "none"), None),
        }.get(kind, ((kind, key), value))

    def pipeline(self):
        """Returns a pipeline in which most requests have the same kind as the previous one."""
        kind, requests = "GET", []
        for _ in range(self.rng.choice(LENGTHS)):
            if self.rng.random() < 0.12:
                kind = self.rng.choice(KINDS)
            requests.append(self.request(kind, self.rng.choice(ALIKE if self.rng.random() < 0.8 else KEYS)))
        return requests


def send_fragmented(client, rng, data):
    while data:
        size = rng.choice((len(data), len(data), 1448, rng.randrange(1, 200)))
        client.send_raw(data[:size])
        data = data[size:]


def main():
    rng = random.Random(1)
    model, client, count = Model(rng), Client("10.77.0.1"), 0
    for number in range(PIPELINES):
        requests = model.pipeline()
        send_fragmented(client, rng, b"".join(encode(request) for request, _ in requests))
        for request, due in requests:
            reply = client.read()
            if reply != due:
                sys.exit("pipeline %d, %r: %r, not %r" % (number, request, reply, due))
        count += len(requests)
    client.close()
    print("ok   %d requests in %d pipelines" % (count, PIPELINES))


main()
