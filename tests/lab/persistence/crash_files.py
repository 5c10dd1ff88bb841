#!/usr/bin/env python3
"""An AOF that ends in zeros, temporary snapshots that a crash has left, and a full disk. Arguments select steps."""
import os
import pathlib
import subprocess

from tests.lib.aof_node import LAB, NODE, last_file
from tests.lib.cases import selected
from tests.lib.cluster import Ours, all_ok, end_with, expect, within
from tests.lib.cluster_cli import run

NODES = [Ours(number) for number in (1, 2, 3)]
FIRST, DIRECTORY = NODES[0], pathlib.Path(NODE)
SET = b"*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$5\r\nwrong\r\n"  # the key is in a slot of the first node


def await_state(state):
    def reached():
        reply = FIRST.call("CLUSTER", "SYNC", "STATUS")
        return dict(zip(reply[::2], reply[1::2]))[b"state"] == state
    within(120, "the state %r" % state, reached)


def crash_after(value):
    """Returns the last file of the AOF and its content, which ends with an acknowledged SET."""
    within(120, "a durable member", lambda: b"survives_crash:1" in FIRST.call("INFO", "replication"))
    within(120, "SET", lambda: FIRST.call("SET", "b", value) == b"OK")
    FIRST.kill()
    path = pathlib.Path(last_file())
    return path, path.read_bytes()


def start_serving(value):
    FIRST.start()
    await_state(b"serving")
    all_ok(NODES, 120)
    expect("the value", FIRST.call("GET", "b"), value)


def configure(line):
    with open(DIRECTORY / "slotwire.conf", "a", encoding="ascii") as file:
        file.write(line + "\n")


def unsynced_zeros():
    for tail in b"", SET[:2], SET[:-4], SET[:-1], b"*1\r\n$5\r\nMULTI\r\n" + SET:
        path, data = crash_after("kept")
        path.write_bytes(data + tail + bytes(70000))
        start_serving(b"kept")
        expect("zeros in the file", b"\0" in path.read_bytes(), False)


def zeros_of_a_value():
    """A sync can end inside a value that consists of zeros, and that command was not acknowledged."""
    within(120, "SET", lambda: FIRST.call("SET", "b", "kept") == b"OK")
    path, data = crash_after(bytes(1000))
    path.write_bytes(data.replace(b"$1000\r\n", b"$2000\r\n")[:-2] + bytes(2))
    start_serving(b"kept")


def acknowledged_zeros():
    for count in 1, 4, 9, len(SET):
        path, data = crash_after("wrong")
        path.write_bytes(data[:-count] + bytes(count))
        FIRST.start()
        await_state(b"not-member")
        within(120, "ACCEPT-LOSS", lambda: FIRST.call("CLUSTER", "SYNC", "ACCEPT-LOSS") == b"OK")


def refusals():
    path, data = crash_after("kept")
    for tail, truncates, remedy in (bytes(99), "no", "aof-load-truncated"), (bytes(99) + SET, "yes", "redis-check-aof"):
        configure("aof-load-truncated " + truncates)
        path.write_bytes(data + tail)
        started = subprocess.run([LAB, "node", "1", "start"], check=False, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        expect("the start fails", started.returncode != 0, True)
        line = (DIRECTORY / "slotwire.log").read_text().split("Fatal error")[-1].splitlines()[0]
        expect(line, [word for word in (path.name, "offset %d" % len(data), remedy) if word not in line], [])
        expect("the file", path.read_bytes(), data + tail)
    path.write_bytes(data)
    start_serving(b"kept")


def temporary_files():
    kept, pid = ["temp-7.rdb", "temp-70010131.rdb", "temp-8.rdb.copy", "temp-backup.rdb"], FIRST.pid()
    crash_after("kept")
    configure("dbfilename " + kept[0])
    for name in *kept, "temp-%s.rdb" % pid, "temp-99999.rdb":
        (DIRECTORY / name).write_bytes(b"" if name == kept[0] else b"REDIS")  # with data, it would stop the start
    start_serving(b"kept")
    expect("the files", sorted(name for name in os.listdir(DIRECTORY) if name.startswith("temp-")), kept)


def full_disk():
    expect("CONFIG SET", FIRST.call("CONFIG", "SET", "appendfsync", "everysec"), b"OK")
    FIRST.lab("fill_disk")
    within(60, "writes are refused", lambda: FIRST.call("SET", "b", "v" * 4000).startswith(b"MISCONF"))
    script = "return redis.call('SET', KEYS[1], 1)"
    for command in ("SET", "b", 1), ("EVAL", script, 1, "b"), ("EVAL", "#!lua\n" + script, 1, "b"):
        reply = FIRST.call(*command)
        expect("the cause in %r" % reply, b": No space left on device" in reply, True)
    FIRST.lab("free_disk")
    within(60, "writes resume", lambda: FIRST.call("SET", "b", 1) == b"OK")


def main():
    run("create", *NODES, "--replicas", 0, "--force", "--yes")
    expect("CONFIG SET", FIRST.call("CONFIG", "SET", "sync-replication", "yes"), b"OK")
    await_state(b"serving")
    for step in selected([unsynced_zeros, zeros_of_a_value, acknowledged_zeros, refusals, temporary_files, full_disk]):
        print(step.__name__, flush=True)
        step()


end_with(main)
