#!/usr/bin/env python3
"""DEBUG subcommands that test suites use, LATENCY and MEMORY: the same bytes as from redis-server, in both protocols.
INFO: the same fields, but for those that would tell of what there is not.

usage: debug_replies.py OURS_HOST THEIRS_PORT"""
import re
import socket
import sys

from tests.conformance import oracle

KINDS = "string integer double null array set map attrib push bignum verbatim true false nothing".split()
SAME = [["DEBUG", "PROTOCOL", kind] for kind in KINDS] + [
    ["DEBUG", "QUICKLIST-PACKED-THRESHOLD", "100b"], ["DEBUG", "QUICKLIST-PACKED-THRESHOLD", "0"], ["DEBUG", "QUICKLIST-PACKED-THRESHOLD", "x"],
    ["DEBUG", "REPLYBUFFER", "PEAK-RESET-TIME", "100"], ["DEBUG", "REPLYBUFFER", "RESIZING", "0"], ["DEBUG", "REPLYBUFFER", "RESIZING", "1"],
    ["DEBUG", "PAUSE-CRON", "1"], ["DEBUG", "PAUSE-CRON", "0"], ["DEBUG", "SET-ACTIVE-EXPIRE", "0"], ["DEBUG", "SET-ACTIVE-EXPIRE", "1"],
    ["DEBUG", "HTSTATS-KEY", "none"], ["DEBUG", "HTSTATS-KEY", "s"], ["DEBUG", "DIGEST-VALUE", "s", "none"], ["DEBUG", "POPULATE", "5", "p", "3"],
    ["GET", "p:4"], ["DEBUG", "DIGEST"], ["DEBUG", "STRINGMATCH-LEN", "10", "*"], ["DEBUG", "NOSUCH"], ["DEBUG"],
    ["DEBUG", "QUICKLIST-PACKED-THRESHOLD", "4293918720"], ["DEBUG", "QUICKLIST-PACKED-THRESHOLD", "4293918721"],
    # Encodings of different types share numbers.
    ["SET", "raw", "x" * 100], ["RPUSH", "quicklist", "x" * 10000, "y"], ["XADD", "stream", "1-1", "a", "b"],
    *(["DEBUG", "HTSTATS-KEY", key] for key in ("raw", "quicklist", "stream")), ["DEL", "raw", "quicklist", "stream"],
    ["LATENCY", "LATEST"], ["LATENCY", "HISTORY", "command"], ["LATENCY", "RESET"],
]
# Text in words of its own: of the same kind.
LIKE = [["LATENCY", "DOCTOR"], ["MEMORY", "DOCTOR"]]

# Fields of INFO that only Redis has: system calls, its main thread, growing reply buffers, forks in detail,
# time that its loop was late; which errors there were is a matter of what was sent before.
NO_FIELDS = re.compile(
    "total_(reads|writes)_processed|used_cpu_.*_main_thread|reply_buffer_|current_(cow|save)_|"
    ".*_eviction_exceeded_time|expired_time_cap_|expire_cycle_|"
    "dump_payload_sanitizations|errorstat_")


def reply(sock, command):
    """Everything up to the answer of an ECHO behind it."""
    words = b"".join(b"$%d\r\n%s\r\n" % (len(w), w.encode()) for w in command)
    sock.sendall(b"*%d\r\n%s*2\r\n$4\r\nECHO\r\n$3\r\nend\r\n" % (len(command), words))
    got = b""
    while not got.endswith(b"$3\r\nend\r\n"):
        piece = sock.recv(65536)
        if not piece:
            return got + b" (closed)"
        got += piece
    return got[:-9]


def fields_missing(socks):
    ours, theirs = (set(re.findall(r"^(\w+):", reply(sock, ["INFO"]).decode(), re.M)) for sock in socks)
    return sorted(f for f in theirs - ours if not NO_FIELDS.match(f) and not oracle.differs(f + ":info"))


def main():
    different = 0
    for protocol in "2", "3":
        socks = [socket.create_connection(address, 20) for address in ((sys.argv[1], 6379), ("127.0.0.1", int(sys.argv[2])))]
        for sock in socks:
            reply(sock, ["HELLO", protocol])
            reply(sock, ["FLUSHALL"])
            reply(sock, ["SET", "s", "v"])
        for command in SAME + LIKE:
            if oracle.differs(" ".join(command)):
                continue
            ours, theirs = (reply(sock, command) for sock in socks)
            if (ours[:1] != theirs[:1] or len(ours) < 30) if command in LIKE else ours != theirs:
                different += 1
                print("RESP%s %s\n  ours   %r\n  theirs %r" % (protocol, " ".join(command), ours, theirs))
    missing = fields_missing(socks)
    if missing:
        different += len(missing)
        print("INFO lacks %s" % " ".join(missing))
    print("debug_replies: %d commands in two protocols, %d different" % (len(SAME + LIKE), different))
    return different > 0


if __name__ == "__main__":
    sys.exit(main())
