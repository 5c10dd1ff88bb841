#!/usr/bin/env python3
"""What the simulated disk of lost_files.py lacks: the kernel's renames, other mounts, and the locks of other processes."""
import fcntl
import os
import shutil
import socket
import tempfile

from tests.lib.cluster import Ours, end_with, expect, ok, within
from tests.lib.held import field, reply, send

NODE = Ours(1)
DIR = NODE.file("data")
AOF = DIR / "appendonlydir"
FILES = AOF / "appendonly.aof.manifest", DIR / "nodes.conf"
LOCKS = AOF / "appendonly.aof.lock", DIR / "nodes.conf.lock", DIR / "nodes.conf"


def is_locked(path):
    with open(path, "rb") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def await_refusal():
    """A write that has run before the node noticed is held, so each attempt has its own client."""
    within(30, "writes are refused", lambda: send(NODE, "SET probe 1") and NODE.call("PING").startswith(b"MISCONF"))


def restart_keeps_all(what):
    state = NODE.call("CLUSTER", "MYID"), NODE.call("DEBUG", "DIGEST")
    NODE.kill()
    NODE.start()
    expect("after " + what, (NODE.call("CLUSTER", "MYID"), NODE.call("DEBUG", "DIGEST")), state)


def restored(key):
    """The node writes and locks its files again, and a start finds every key."""
    within(30, "the files return", lambda: all(path.exists() for path in FILES + LOCKS) and
           field(NODE, "persistence", "aof_has_dataset") == "1" and NODE.call("SET", key, 1) == b"OK")
    expect("the locks", [is_locked(path) for path in LOCKS], [True] * len(LOCKS))
    restart_keeps_all(key)


def socket_answers():
    with socket.socket(socket.AF_UNIX) as client:
        if client.connect_ex(str(DIR / "s")) != 0:
            return False
        client.sendall(b"PING\r\n")
        return client.recv(7) == b"+PONG\r\n"


def edited_nodes_conf():
    with open(DIR / "nodes.conf", "a", encoding="ascii") as file:
        file.write("edited\n")
    within(30, "the edit is set aside", lambda: b"edited" not in (DIR / "nodes.conf").read_bytes())
    expect("the kept file", [path.read_bytes()[-7:] for path in DIR.glob("nodes.conf.foreign-*")], [b"edited\n"])
    restored("an edit of nodes.conf")


def renamed(directory):
    """The node continues in the new name. Only that directory can be started at the old path."""
    new, marker = NODE.file("renamed"), directory.with_name(directory.name + ".renamed-to")
    directory.rename(new)
    within(30, "the old path is marked", lambda: marker.exists() and str(new) in marker.read_text())
    within(30, "a write succeeds", lambda: NODE.call("SET", "renamed " + directory.name, 1) == b"OK")
    digest = NODE.call("DEBUG", "DIGEST")
    NODE.kill()
    directory.mkdir()
    expect("the refusal names the new path", str(new) in NODE.refusal(), True)
    new.rename(directory)
    NODE.start()
    expect("the data", NODE.call("DEBUG", "DIGEST"), digest)
    within(30, "the marker is deleted", lambda: not marker.exists())


def unmarkable():
    """If the marker cannot be created next to the old path, it goes into the directory that takes that path. A
    start also finds the renamed directory among the neighbours."""
    new, marker = NODE.file("renamed"), DIR / ".renamed-to"
    NODE.file("data.renamed-to").symlink_to("nothing")
    DIR.rename(new)
    within(30, "the failure is logged", lambda: b"data.renamed-to: Too many levels" in NODE.file("slotwire.log").read_bytes())
    DIR.mkdir()
    within(30, "the old path is marked", lambda: marker.exists() and str(new) in marker.read_text())
    NODE.kill()
    expect("the refusal names the new path", str(new) in NODE.refusal(), True)
    marker.unlink()
    new = new.rename(NODE.file("data.old"))
    expect("the refusal names the neighbour", str(new) in NODE.refusal(), True)
    new.rename(DIR)
    NODE.start()


def copied_back():
    """The marker in the renamed directory outlasts CONFIG SET dir. It does not count in a copy of that directory."""
    new, backup = NODE.file("data.old"), NODE.file("data.backup")
    digest = NODE.call("DEBUG", "DIGEST")
    DIR.rename(new)
    within(30, "the renamed directory is marked", (new / ".renamed-from").exists)
    ok(NODE, "CONFIG", "SET", "dir", "%s/" % new)
    NODE.stop()
    for copy in DIR, backup:
        shutil.copytree(new, copy, ignore=shutil.ignore_patterns("s"))
    expect("the refusal names the original", "'%s'" % new in NODE.refusal(), True)
    shutil.rmtree(new)
    NODE.start()
    expect("the data", NODE.call("DEBUG", "DIGEST"), digest)


def escapes():
    """CONFIG SET dir leaves a path that cannot be restored."""
    empty = NODE.file("empty")
    empty.mkdir()
    NODE.lab("pause")
    shutil.rmtree(DIR)
    DIR.touch()
    NODE.lab("resume")
    await_refusal()
    expect("CONFIG SET", NODE.call("CONFIG", "SET", "dir", str(empty)), b"OK")
    NODE.call("BGREWRITEAOF")
    within(30, "writes continue", lambda: field(NODE, "persistence", "aof_has_dataset") == "1" and
           NODE.call("SAVE") == b"OK" and reply(send(NODE, "SET moved 1"), 1) == b"OK")
    ok(NODE, "CLUSTER", "SAVECONFIG")
    ok(NODE, "CONFIG", "REWRITE")
    restart_keeps_all("the move")


def main():
    NODE.stop()
    DIR.mkdir()
    NODE.append("slotwire.conf", "dir %s" % DIR)
    NODE.append("slotwire.conf", "unixsocket s")
    NODE.start()
    ok(NODE, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    restored("the start")

    renamed(AOF)
    renamed(DIR)
    unmarkable()
    copied_back()

    ok(NODE, "SAVE")
    NODE.lab("pause")
    shutil.rmtree(DIR)
    NODE.lab("resume")
    within(30, "the RDB file returns", (DIR / "dump.rdb").exists)
    within(30, "the unix socket returns", socket_answers)
    restored("the deletion of dir")

    for directory in AOF, DIR:
        with tempfile.TemporaryDirectory(dir="/dev/shm") as other_mount:
            NODE.lab("pause")
            shutil.rmtree(directory)
            directory.symlink_to(other_mount)
            NODE.lab("resume")
            await_refusal()
            expect("the other mount", os.listdir(other_mount), [])
            directory.unlink()
        restored("another mount at " + directory.name)

    for path, obstacle in (LOCKS[0], b"cluster_write_obstacle:"), (LOCKS[1], b"cluster_vote_obstacle:"):
        with open(DIR / "other.lock", "wb") as other:
            fcntl.flock(other, fcntl.LOCK_EX)
            os.rename(other.name, path)
            within(30, "the obstacle is reported", lambda obstacle=obstacle: obstacle in NODE.call("CLUSTER", "INFO"))
        within(30, "the obstacle is gone", lambda: b"_obstacle:" not in NODE.call("CLUSTER", "INFO"))
        restored("another holder of " + path.name)

    edited_nodes_conf()
    escapes()


end_with(main)
