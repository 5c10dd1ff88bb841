"""SIGKILL during a save leaves the old RDB file or the new one, never a torn one. SHUTDOWN SAVE saves, and so does SIGTERM
if save points are set. SHUTDOWN NOSAVE does not."""
import random
import re
import subprocess
import time

from tests.lib.cluster import Ours, end_with, expect, ok
from tests.lib.size import test_size
from tests.lib.stock import ask

NODE = Ours(1)
FILE = NODE.file("dump.rdb")
KEYS, ROUNDS = 20000, test_size(6, 200)


def keys_in_file():
    return int(re.search(rb"\[info\] (\d+) keys read", subprocess.check_output(["redis-check-rdb", FILE]))[1])


def restart(*allowed):
    """Checks the number of keys in the file and in the restarted node, and removes both. Returns that number."""
    keys = keys_in_file()
    assert keys in allowed, keys
    NODE.start()
    expect("the loaded keys", NODE.call("DBSIZE"), keys)
    ok(NODE, "FLUSHALL")
    FILE.unlink(missing_ok=True)
    return keys


def kill_during_save(fraction):
    """Kills the node after this fraction of the time that a save takes. Returns True if the old file has remained."""
    ok(NODE, "DEBUG", "POPULATE", KEYS, "key", 500)
    began = time.monotonic()
    ok(NODE, "SAVE")
    seconds = time.monotonic() - began
    expect("the saved keys", keys_in_file(), KEYS)
    ok(NODE, "SET", "one", "more")
    expect("BGSAVE", NODE.call("BGSAVE"), b"Background saving started")
    time.sleep(seconds * fraction)
    NODE.kill()
    return restart(KEYS, KEYS + 1) == KEYS


def shut_down(mode):
    pid = NODE.pid()
    ask(NODE.host, "SHUTDOWN", mode)
    NODE.await_exit(pid)


def main():
    old = sum(kill_during_save(1.5 * (i + random.random()) / ROUNDS) for i in range(ROUNDS))
    print("%d of %d kills left the old file" % (old, ROUNDS))
    expect("a kill has interrupted a save", old > 0, True)

    ok(NODE, "SET", "a", 1)
    ok(NODE, "CONFIG", "SET", "save", "3600 1")
    NODE.stop()
    expect("the first log line", re.search(b"Received SIGTERM|Saving the final RDB", NODE.lab("log"))[0], b"Received SIGTERM")
    restart(1)
    ok(NODE, "MSET", "a", 1, "b", 2)
    shut_down("SAVE")
    restart(2)
    ok(NODE, "SET", "a", 1)
    ok(NODE, "CONFIG", "SET", "save", "3600 1")
    shut_down("NOSAVE")
    expect("SHUTDOWN NOSAVE has saved", FILE.exists(), False)
    NODE.start()


end_with(main)
