"""Whatever the umask, only its own user can read what a node creates."""
import os
import pathlib
import stat

from tests.lib.cluster import all_ok, end_with, expect, ok, within
from tests.lib.kernel_node import Host, Kernel
from tests.lib.stock import info

CREATED_BY_TEST = "conf", "log"


def main():
    os.umask(0)
    with Kernel(Host(10), "protected-mode no", "cluster-enabled yes", "appendonly yes", "appendfsync always") as node:
        ok(node, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        all_ok([node])
        ok(node, "SET", "token", "private")
        ok(node, "SAVE")
        node.call("BGREWRITEAOF")
        within(30, "the rewrite ends", lambda: info(node, "persistence")["aof_rewrite_in_progress"] == "0")
        node.stop()
        modes = {path.name: stat.S_IMODE(path.stat().st_mode) for path in pathlib.Path(node.directory).rglob("*")
                 if path.name not in CREATED_BY_TEST}
        expect("missing files", {"dump.rdb", "nodes.conf", "appendonlydir", "appendonly.aof.manifest"} - set(modes), set())
        expect("open files", {name: oct(mode) for name, mode in modes.items() if mode & 0o077}, {})
        node.start("--requirepass", "--first", "--masterauth second", "--user", "app", "on", ">third", "--hz", "11")
        line = pathlib.Path(f"/proc/{node.process.pid}/cmdline").read_text()
        expect("the command line", [word in line for word in ("first", "second", "third", "11")], [False, False, False, True])
        ok(node, "AUTH", "--first")
        ok(node, "CONFIG", "REWRITE")
        expect("the configuration is open to others", os.stat(node.config).st_mode & 0o007, 0)


end_with(main)
