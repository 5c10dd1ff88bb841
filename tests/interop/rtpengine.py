#!/usr/bin/env python3
"""Two rtpengine instances share calls through databases 1 and 2 and keyspace notifications. One learns of the other's
call and takes it over when the other is killed.

usage: rtpengine.py HOST PORT
Runs in a lab."""
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time

from tests.lib.resp import Client

OWN = "10.77.0.254"
SDP = ("v=0\r\no=- 1 1 IN IP4 %s\r\ns=-\r\nc=IN IP4 %s\r\nt=0 0\r\nm=audio %d RTP/AVP 0\r\n")


def bencode(value):
    if isinstance(value, dict):
        return b"d" + b"".join(bencode(k) + bencode(v) for k, v in sorted(value.items())) + b"e"
    if isinstance(value, int):
        return b"i%de" % value
    text = value.encode()
    return b"%d:%s" % (len(text), text)


def bdecode(data, at=0):
    """Returns the value that starts at offset `at`, and the offset after it."""
    kind = data[at:at + 1]
    if kind == b"i":
        end = data.index(b"e", at)
        return int(data[at + 1:end]), end + 1
    if kind in (b"l", b"d"):
        items, at = [], at + 1
        while data[at:at + 1] != b"e":
            item, at = bdecode(data, at)
            items.append(item)
        return (items if kind == b"l" else dict(zip(items[::2], items[1::2]))), at + 1
    colon = data.index(b":", at)
    end = colon + 1 + int(data[at:colon])
    return data[colon + 1:end], end


class Engine:
    def __init__(self, server, number, other):
        self.control = (OWN, 2220 + number)
        self.sequence = 0
        first = 30000 + 1000 * number
        self.process = subprocess.Popen(
            ["rtpengine", "--config-file=none", "--foreground", "--log-stderr", "--log-level=5", "--table=-1", "--interface=" + OWN,
             "--listen-ng=%s:%d" % self.control, "--listen-cli=%s:%d" % (OWN, 2230 + number),
             "--port-min=%d" % first, "--port-max=%d" % (first + 999),
             "--redis=%s/%d" % (server, number), "--subscribe-keyspace=%d" % other,
             "--redis-connect-timeout=20000"])

    def request(self, command, **words):
        self.sequence += 1
        cookie = b"%d_%d " % (os.getpid(), self.sequence)
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
            s.settimeout(2 if command == "ping" else 20)  # a ping is lost while the process starts
            s.sendto(cookie + bencode(dict(words, command=command)), self.control)
            try:
                reply = s.recv(65536)
            except (socket.timeout, ConnectionRefusedError):
                return {}
        return bdecode(reply[len(cookie):])[0]

    def end(self, how=signal.SIGTERM):
        self.process.send_signal(how)
        self.process.wait()


def within(seconds, what, found):
    until = time.monotonic() + seconds
    while time.monotonic() < until:
        if found():
            return
        time.sleep(0.1)
    raise SystemExit("FAIL: not within %d s: %s" % (seconds, what))


def ok(reply):
    return reply.get(b"result") in (b"ok", b"pong")


def media_port(reply):
    return next(line.split()[1] for line in reply[b"sdp"].splitlines() if line.startswith(b"m=audio"))


def share_a_call(host, port):
    client = Client(host, int(port))
    client.call("FLUSHALL")
    client.call("CONFIG", "SET", "notify-keyspace-events", "KEA")
    first, second = (Engine("%s:%s" % (host, port), n, 3 - n) for n in (1, 2))
    try:
        for engine in (first, second):
            within(20, "rtpengine answers", lambda e=engine: ok(e.request("ping")))
        within(20, "both have subscribed", lambda: client.call("PUBSUB", "NUMPAT") == 2)
        call = {"call-id": "a call", "from-tag": "caller"}
        offer = first.request("offer", sdp=SDP % (OWN, OWN, 40000), **call)
        assert ok(offer), offer
        client.call("SELECT", "1")
        within(5, "the call is in database 1", lambda: client.call("DBSIZE") > 0)
        within(10, "the second instance has the call", lambda: ok(second.request("query", **call)))
        first.end(signal.SIGKILL)
        answer = second.request("answer", sdp=SDP % (OWN, OWN, 40002), **dict(call, **{"to-tag": "called"}))
        assert ok(answer), answer
        assert media_port(answer) != media_port(offer)
        assert ok(second.request("delete", **dict(call, **{"delete-delay": 0})))
        within(10, "nothing is left in database 1", lambda: client.call("DBSIZE") == 0)
        print("rtpengine: the second one took the call over")
    finally:
        for engine in (first, second):
            if engine.process.poll() is None:
                engine.end()


def main():
    with tempfile.TemporaryDirectory(prefix="slotwire-rtpengine.") as directory:
        os.chdir(directory)  # for the files that rtpengine writes
        share_a_call(*sys.argv[1:])


main()
