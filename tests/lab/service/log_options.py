#!/usr/bin/env python3
"""Tests hide-user-data-from-log and "loglevel nothing". admin.sh covers a crash and a failed start at that level."""
import os
import sys

from tests.lib.aof_node import HOST, NODE, connect
from tests.lib.resp import Client, Closed
from tests.lib.stock import wait_for

USER_DATA = ["name=private-name", "user=private-user", "private-value", "got '~'"]


def read(name):
    with open(os.path.join(NODE, name), encoding="latin1") as file:
        return file.read()


def log_until_now(admin, start):
    """Returns the log from offset start. Lines are written in order, so it is complete once the marker has appeared."""
    admin.call("EVAL", "redis.log(redis.LOG_WARNING, 'marker')", 0)
    wait_for("the marker is logged", lambda: "marker" in read("slotwire.log")[start:])
    return read("slotwire.log")[start:]


def cause_log_lines(admin):
    admin.call("CONFIG", "SET", "availability-zone", "private-value")
    broken = Client(HOST)
    broken.send_raw(b"*1\r\n~\r\n")
    assert b"got '~'" in broken.read()
    broken.close()
    greedy = Client(HOST)
    greedy.call("HELLO", 2, "AUTH", "private-user", "p", "SETNAME", "private-name")
    try:
        greedy.call("MGET", *["big"] * 8)
        sys.exit("the output limit did not close the client")
    except (Closed, ConnectionError):
        greedy.close()


def hidden_data(admin):
    for hide in ("no", "yes", "no"):
        admin.call("CONFIG", "SET", "loglevel", "verbose", "hide-user-data-from-log", hide)
        start = len(read("slotwire.log"))
        cause_log_lines(admin)
        log = log_until_now(admin, start)
        assert [text for text in USER_DATA if text in log] == (USER_DATA if hide == "no" else []), log
        assert all(text in log for text in ("CONFIG SET availability-zone", "Protocol error", "output buffer limit")), log


def silence(admin):
    admin.call("CONFIG", "SET", "loglevel", "nothing")
    start = len(read("slotwire.log"))
    cause_log_lines(admin)
    admin.call("EVAL", "redis.log(redis.LOG_WARNING, 'from a script')", 0)
    admin.call("CONFIG", "SET", "loglevel", "warning")
    log = log_until_now(admin, start)
    assert len(log.splitlines()) == 1, log


def main():
    admin = connect()
    admin.call("ACL", "SETUSER", "private-user", "on", "nopass", "~*", "+@all")
    admin.call("SET", "big", "x" * 2_000_000)
    admin.call("CONFIG", "SET", "client-output-buffer-limit", "normal 1mb 0 0")
    hidden_data(admin)
    silence(admin)


main()
