#!/usr/bin/env python3
"""restore_test.py NODE: a backup is restored with and without an AOF, and an ignored RDB file is logged. Needs no root."""
import contextlib
import glob
import os
import shutil
import subprocess
import sys
import tempfile
from typing import Iterator

from tests.lib.cluster import end_with, expect, within

IGNORED = "dump.rdb is newer than the append-only file"


def cli(*words: str) -> str:
    done = subprocess.run(["redis-cli", "-s", "socket", *words], capture_output=True, text=True, timeout=60, check=False)
    return done.stdout.strip()


def log() -> str:
    with open("log", encoding="utf-8") as f:
        return f.read()


def start(appendonly: str) -> "subprocess.Popen[bytes]":
    with contextlib.suppress(FileNotFoundError):
        os.remove("log")
    here = os.getcwd()
    return subprocess.Popen(
        [NODE, "--nic", f"memif:{here}/memif,server", "--ip", "10.77.0.1/24", "--hugepages", "no", "--packet-buffers",
         "4096", "--dir", here, "--logfile", here + "/log", "--unixsocket", here + "/socket", "--save", "3600 1",
         "--appendonly", appendonly], stdout=subprocess.DEVNULL)


@contextlib.contextmanager
def running(appendonly: str = "yes") -> Iterator[None]:
    """Ends with a normal shutdown, which saves dump.rdb."""
    node = start(appendonly)
    try:
        within(120, "the node serves", lambda: node.poll() is not None or cli("PING") == "PONG")
        expect("exit code of the node", node.poll(), None)
        yield
        node.terminate()
        node.wait(120)
    finally:
        node.kill()
        node.wait()


def test() -> None:
    with running():
        cli("SET", "key", "backup")
        expect("SAVE", cli("SAVE"), "OK")
        shutil.copy2("dump.rdb", "backup")
        cli("SET", "key", "newer")
    with running():
        expect("a warning about the node's own save", IGNORED in log(), False)

    shutil.copy2("backup", "dump.rdb")
    expect("exit code with a backup in place of the RDB file", start("yes").wait(120), 1)
    expect("the reason is logged", IGNORED in log(), True)
    os.remove("dump.rdb")
    with running():
        expect("the key, from the AOF", cli("GET", "key"), "newer")

    with open("backup", "rb") as whole, open("dump.rdb.restore", "wb") as part:
        part.write(whole.read()[:-3])
    before = sorted(os.listdir("appendonlydir"))
    expect("exit code with a truncated backup", start("yes").wait(120), 1)
    expect("the reason is logged", "Cannot restore the backup dump.rdb.restore" in log(), True)
    expect("files of the AOF", sorted(os.listdir("appendonlydir")), before)
    os.remove("dump.rdb.restore")

    for appendonly in "yes", "no":
        with running():
            expect("the key before the restore", cli("GET", "key"), "newer")
            shutil.copy2("backup", "dump.rdb.restore")
        with running(appendonly):
            expect("the restored key", cli("GET", "key"), "backup")
            expect("a warning after the restore", IGNORED in log(), False)
            cli("SET", "key", "newer")
    with running():
        expect("the key after another restart", cli("GET", "key"), "newer")
        expect("the log claims an RDB file", "loading RDB" in log(), False)
    expect("previous RDB files", len(glob.glob("dump.rdb.before-restore-*")), 2)

    # The previous AOF is complete, so a restore can be undone.
    os.rename(min(glob.glob("appendonlydir/before-restore-*")), "previous")
    shutil.rmtree("appendonlydir")
    os.remove("dump.rdb")
    os.rename("previous", "appendonlydir")
    with running():
        expect("the key from the previous AOF", cli("GET", "key"), "newer")


def main() -> None:
    with tempfile.TemporaryDirectory() as directory:
        os.chdir(directory)
        test()


NODE = os.path.abspath(sys.argv[1])
end_with(main)
