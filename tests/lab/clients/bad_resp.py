#!/usr/bin/env python3
"""Malformed requests and impossible arguments over the wire: each gets the outcome that Redis 7.0 gives (a stock server
is asked beside), and a neighbour's connection goes on undisturbed. usage: bad_resp.py OURS_HOST REDIS_PORT"""
import socket
import sys
import time

from tests.lib.resp import Client
from tests.lib.stock import await_sample

PING = b"*1\r\n$4\r\nPING\r\n"
GET = b"*2\r\n$3\r\nGET\r\n$1\r\nk\r\n"

# name, bytes sent; the reply bytes and whether the connection is closed must be the stock server's.
SAME_AS_REDIS = [
    ("*-1, *0, empty lines, then valid", b"*-1\r\n*0\r\n\r\n\r\n" + PING),
    ("2^31 arguments", b"*2147483648\r\n"),
    ("20 digits of arguments", b"*99999999999999999999\r\n"),
    ("not a number of arguments", b"*abc\r\n"),
    ("$-1", b"*1\r\n$-1\r\n"),
    ("$-9", b"*1\r\n$-9\r\n"),
    ("$abc", b"*1\r\n$abc\r\n"),
    ("$", b"*1\r\n$\r\n"),
    ("$+5", b"*1\r\n$+5\r\nhello\r\n"),
    ("$ 5", b"*1\r\n$ 5\r\nhello\r\n"),
    ("no $", b"*1\r\n:5\r\n"),
    ("512 MB and one byte", b"*2\r\n$3\r\nGET\r\n$536870913\r\n"),
    ("inline without an end", b"A" * 70000),
    ("unbalanced quotes", b'SET k "unbalanced\r\n'),
    ("text behind quotes", b'SET k "a"b\r\n'),
    ("quoted escapes", b'ECHO "\\x41\\n\\"z"\r\n' + PING),
    ("long multibulk count line", b"*" + b"1" * 70000),
    ("long bulk length line", b"*1\r\n$" + b"1" * 70000),
    ("HELLO 4", b"HELLO 4\r\n" + PING),
    ("HELLO with a strange option", b"HELLO 3 WHAT\r\n" + PING),
    ("line ends in a command name", b"*1\r\n$6\r\na\r\nb\r\n\r\n" + PING),
    ("line ends in arguments", b"*2\r\n$3\r\nfoo\r\n$4\r\n\r\n\r\n\r\n" + PING),
    ("wrong arity", b"GET\r\nSET k\r\nOBJECT\r\nCLIENT NOSUCH\r\n" + PING),
    ("one pipeline, errors between", b"INCR\r\n" + GET + b"NOSUCH a b c\r\n" + PING),
]

MAX, MIN, OVER = b"9223372036854775807", b"-9223372036854775808", b"9223372036854775808"
HLL = b'SET h "HYLL\\x01' + b"\\x00" * 10 + b'\\x80%s"'

# Well-formed commands with impossible arguments. name, commands; both servers close behind QUIT.
ARGUMENTS = [
    ("SETRANGE beyond every string",
     [b"SETRANGE k 536870912 x", b"SETRANGE k -1 x", b"SETRANGE k " + OVER + b" x", b"EXISTS k"]),
    ("bits beyond every string",
     [b"SETBIT k 4294967296 1", b"GETBIT k 4294967296", b"SETBIT k -1 1", b"BITFIELD k SET u8 #536870912 1",
      b"BITFIELD k GET u64 0", b"BITFIELD k GET i65 0", b"BITCOUNT k " + MIN + b" " + MAX, b"EXISTS k"]),
    ("GETRANGE from one end of the numbers to the other",
     [b"SET k Hello", b"GETRANGE k " + MIN + b" " + MAX, b"GETRANGE k " + MAX + b" " + MIN, b"GETRANGE k 0 " + OVER]),
    ("sums that overflow",
     [b"SET k " + MAX, b"INCR k", b"INCRBY k 1", b"DECRBY k " + MIN, b"INCRBY k " + OVER, b"GET k", b"INCRBYFLOAT k nan",
      b"INCRBYFLOAT k inf", b"HINCRBY l f " + MAX, b"HINCRBY l f 1", b"HINCRBYFLOAT l f inf"]),
    ("times that overflow, and the past",
     [b"SET k v", b"EXPIRE k " + MAX, b"EXPIRE k " + MIN, b"PEXPIREAT k " + OVER, b"SET k v PX " + MAX, b"SET k v EX 0",
      b"SET k v PX -1", b"GETEX k EX " + MAX, b"TTL k", b"PEXPIRE k -1", b"EXISTS k"]),
    ("the last entry of a stream, and one that is gone",
     [b"XADD s 0-0 f v", b"XADD s 5-1 f v", b"XADD s 18446744073709551615-18446744073709551615 f v", b"XADD s * f v",
      b"XADD s 18446744073709551616-0 f v", b"XGROUP CREATE s g 0", b"XREADGROUP GROUP g a STREAMS s >", b"XDEL s 5-1",
      b"XAUTOCLAIM s g b 0 0", b"XPENDING s g"]),
    ("HyperLogLogs that are none",
     [command for body in (b"", b"\\x7f\\xff\\x7f\\xff", b"\\x7f\\xfe", b"\\xff" * 30)
      for command in (HLL % body, b"PFCOUNT h", b"PFMERGE d h", b"EXISTS d")]),
    ("the smallest number of members",
     [b"SADD s a", b"SRANDMEMBER s " + MIN, b"HSET l f v", b"HRANDFIELD l " + MIN, b"ZADD z 1 a", b"ZRANDMEMBER z " + MIN]),
    ("a pattern that could take for ever",
     [b"SET " + b"a" * 1000 + b" v", b"KEYS " + b"a*" * 5000 + b"b", b"SCAN 0 COUNT 1000 MATCH " + b"a*" * 5000 + b"b"]),
    ("a key twice; a table of gigabytes",
     [b"MSETNX k 1 k 2", b"GET k", b"MSETNX m 1 k 3", b"EXISTS m", b"SETRANGE a 40000 x", b"SETRANGE b 40000 x", b"LCS a b LEN"]),
]

# Stock Redis waits in silence for more; here each gets an error and the end.
ERROR_AND_END = [
    ("NUL inside an inline command", b"PI\x00NG\r\n" + PING),
    ("TLS ClientHello", b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + b"\x00" * 40 + b"\r\n"),
    ("a bus frame", b"RCmb\x00\x00\x08\xd0\x00\x01" + b"\x00" * 100 + b"\r\n"),
]


SILENCE_S = (0.3, 5)  # what counts as no more answer; a machine that is slow, or emulated, gets the second


def outcome(host, port, data, chunk, silence_s=SILENCE_S[0]):
    """Everything that comes back until silence or the end: (bytes, closed)."""
    s = socket.create_connection((host, port), 10)
    s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    received, closed = b"", False
    try:
        for at in range(0, len(data), chunk):
            s.sendall(data[at:at + chunk])
        s.settimeout(silence_s)
        while True:
            part = s.recv(65536)
            if not part:
                closed = True
                break
            received += part
    except socket.timeout:
        pass
    except (ConnectionResetError, BrokenPipeError):
        closed = True
    s.close()
    return received, closed


def main():
    host, redis_port = sys.argv[1], int(sys.argv[2])
    neighbour = Client(host)
    Client("127.0.0.1", redis_port).call("FLUSHALL")
    neighbour.call("FLUSHALL")
    failed = 0

    def check(name, good, what=""):
        nonlocal failed
        alive = neighbour.call("PING") == b"PONG"
        if not (good and alive):
            failed += 1
        print("%s %s %s" % ("ok  " if good and alive else "FAIL", name, what if not good else ""))

    for name, data in SAME_AS_REDIS:
        for chunk in (len(data), 1) if len(data) < 200 else (len(data),):
            for silence_s in SILENCE_S:
                theirs = outcome("127.0.0.1", redis_port, data, len(data), silence_s)
                ours = outcome(host, 6379, data, chunk, silence_s)
                # A reset may overtake the last reply on either side; what arrived must agree.
                same = ours[1] == theirs[1] and (ours[0] == theirs[0] or (ours[1] and b"" in (ours[0], theirs[0])))
                if same:
                    break
            check(name + (" (byte by byte)" if chunk == 1 else ""), same, "\n   ours   %r\n   theirs %r" % (ours, theirs))

    for name, commands in ARGUMENTS:
        data = b"\r\n".join([b"FLUSHALL", *commands, b"QUIT", b""])
        theirs, ours = (outcome(*to, data, len(data), SILENCE_S[1]) for to in (("127.0.0.1", redis_port), (host, 6379)))
        check(name, ours == theirs and ours[1], "\n   ours   %r\n   theirs %r" % (ours, theirs))

    for name, data in ERROR_AND_END:
        received, closed = outcome(host, 6379, data, len(data), SILENCE_S[1])
        check(name, received.startswith(b"-ERR Protocol error") and closed, repr((received, closed)))
    for line in (b"POST / HTTP/1.1\r\n", b"Host: localhost\r\n"):
        received, closed = outcome(host, 6379, line + PING, 1000, SILENCE_S[1])
        check("%r ends the connection" % line, closed and b"PONG" not in received, repr(received))

    # A valid pipeline, split at every offset.
    pipeline = b"SET k v\r\n" + GET + PING + b"*3\r\n$6\r\nAPPEND\r\n$1\r\nk\r\n$3\r\n\r\n1\r\n" + GET
    expected, _ = outcome("127.0.0.1", redis_port, pipeline, len(pipeline))
    for cut in range(1, len(pipeline)):
        s = socket.create_connection((host, 6379), 10)
        s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        s.sendall(pipeline[:cut])
        if cut % 7 == 0:
            time.sleep(0.002)
        s.sendall(pipeline[cut:])
        got = b""
        while len(got) < len(expected):
            part = s.recv(65536)
            if not part:
                break
            got += part
        s.close()
        if got != expected:
            check("split at %d" % cut, False, repr(got))
            break
    else:
        check("split at every offset", True)

    # Announced sizes that never come cost nothing and hold nobody up.
    used = lambda: int([l for l in neighbour.call("INFO", "memory").split(b"\r\n") if l.startswith(b"used_memory:")][0].split(b":")[1])
    await_sample()
    before = used()
    hungry = [socket.create_connection((host, 6379), 10) for _ in range(50)]
    for i, s in enumerate(hungry):
        s.sendall(b"*1048576\r\n" if i % 2 else b"*2\r\n$3\r\nGET\r\n$536870912\r\n")
    await_sample()
    check("nothing is allocated ahead of the data", used() - before < 8 << 20, "%d bytes" % (used() - before))
    for s in hungry:
        s.close()

    # A hundred thousand commands in one burst, in order, while the neighbour goes on.
    many = Client(host, timeout=60)
    many.send_raw(b"".join(b"*2\r\n$4\r\nECHO\r\n$%d\r\n%d\r\n" % (len(str(i)), i) for i in range(100000)))
    slowest = 0
    for _ in range(20):
        start = time.perf_counter()
        neighbour.call("PING")
        slowest = max(slowest, time.perf_counter() - start)
    check("100,000 commands in order", all(many.read() == b"%d" % i for i in range(100000)), "neighbour %.1f ms" % (slowest * 1e3))
    many.close()
    print("%d failed" % failed)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
