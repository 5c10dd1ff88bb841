#!/usr/bin/env python3
"""Opens clients in every state over every transport. All must see their connection close when the node shuts down.

usage: shutdown.py HOST UNIX-SOCKET
TLS_FOLDER names the certificates. Prints "ready" when the clients are connected.

shutdown.py HOST --during COMMAND shuts the node down during the snapshot that the command starts."""
import glob
import sys

from tests.lib import tls
from tests.lib.resp import Client, Closed, encode
from tests.lib.stock import wait_for

LARGE = 3000000


def idles(c):
    c.call("PING")


def waits(c):
    c.send("BLPOP", "nothing", 0)


def listens(c):
    c.call("SUBSCRIBE", "news")


def watches_all(c):
    c.call("MONITOR")


def in_a_transaction(c):
    c.call("WATCH", "k")
    c.call("MULTI")
    c.call("SET", "k", b"v" * 100000)


def in_half_a_request(c):
    c.send_raw(encode(["SET", "k", b"v" * 200000])[:150000])


def reads_nothing(c):
    for _ in range(5):
        c.send("GET", "large")


KINDS = [idles, waits, listens, watches_all, in_a_transaction, in_half_a_request, reads_nothing]


def sees_the_end(c):
    try:
        while True:
            c.read()
    except (Closed, ConnectionError):
        return True
    except OSError:
        return False


def shut_down_during(host, command):
    """SYNC stores the snapshot in a file, and PSYNC streams it."""
    admin, replica = Client(host, timeout=60), Client(host)
    admin.call("DEBUG", "POPULATE", 200000, "key", 100)
    admin.pipeline([("RPUSH", "list", *range(20000)), ("SET", "large", b"x" * LARGE)])
    if command == "PSYNC":
        replica.call("REPLCONF", "capa", "eof")
        replica.call("PSYNC", "?", -1)
    elif command == "SYNC":
        replica.send("SYNC")
        wait_for("the snapshot", lambda: b"repl_backlog_active:1" in admin.call("INFO", "replication"))
    else:
        directory = admin.call("CONFIG", "GET", "dir")[1].decode()
        admin.call(command)
        wait_for("the snapshot", lambda: glob.glob(directory + "/**/temp-*.rdb", recursive=True) or
                 b"in_progress:1" not in admin.call("INFO", "persistence"))
    admin.pipeline([("RPUSH", "list", "x"), ("APPEND", "large", "x")])  # the snapshot keeps the old values
    admin.send("SHUTDOWN", "NOSAVE", "NOW", "FORCE")
    return 0 if sees_the_end(admin) else 1


def main():
    host, path = sys.argv[1:3]
    if path == "--during":
        return shut_down_during(host, sys.argv[3])
    ways = {"TCP": lambda: Client(host), "TLS": lambda: Client(host, 7000, tls=tls.context()),
            "unix socket": lambda: Client(path), "loopback": lambda: Client("127.0.0.1")}
    with_large = Client(host)
    with_large.call("SET", "large", b"x" * LARGE)
    with_large.close()
    clients = []
    for way, connect in ways.items():
        for kind in KINDS:
            clients.append((way, kind.__name__, connect()))
            kind(clients[-1][2])
    print("ready", flush=True)
    left = ["%s, %s" % (way, kind) for way, kind, c in clients if not sees_the_end(c)]
    if left:
        print("no end seen: " + "; ".join(left))
    return 1 if left else 0


if __name__ == "__main__":
    sys.exit(main())
