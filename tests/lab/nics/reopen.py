"""The guard of a killed node reopens a port that it cannot share, and never gets in the way of a successor.

reopen.sh provides the lab. Node 3 is the one that dies, and node 4 is its replica."""
import argparse
import os
import pathlib
import select
import shlex
import signal
import socket
import subprocess
import time

from tests.lib.cluster import Ours, all_ok, await_link, end_with, expect, form, tool_ok, within
from tests.lib.resp import Client, Error

PATIENCE_S = 60
KEY = "a"  # in a slot of the third primary
NODES = [Ours(i) for i in range(1, 5)]
DYING, REPLICA = NODES[2:]
FILES = pathlib.Path(os.environ["LAB_DIR"])


def log_count(node, text):
    return (FILES / ("node-%d" % node.number) / "slotwire.log").read_text().count(text)


def children(pid):
    return [int(word) for word in subprocess.run(["pgrep", "-P", str(pid)], capture_output=True, check=False).stdout.split()]


def has_exited(pid):
    try:
        return not pathlib.Path("/proc/%d/cmdline" % pid).read_bytes()
    except OSError:
        return True


def move_to(port):
    DYING.lab("stop")
    DYING.forget()
    with open(FILES / "node-3" / "slotwire.conf", "a", encoding="utf-8") as config:
        config.write(port.replace(";", "\n") + "\n")
    os.environ["SLOTWIRE_NIC"] = "in the file"  # the lab must not look for a TAP interface
    subprocess.run(["ip", "neigh", "flush", "dev", "br0"], check=True)
    DYING.start()


def plug(cables, plugged):
    """Unplugged cables keep their carrier, like the ports of a switch that is not forwarding yet."""
    for cable in cables:
        subprocess.run(["ip", "link", "set", cable, *(["master", "br0"] if plugged else ["nomaster"])], check=True)


class Crash:
    """Kills the node while it has silent clients, which only an RST can wake."""

    def __init__(self, before=lambda: None):
        self.clients = [Client(host, timeout=PATIENCE_S) for host in (DYING.host, "fd77::3")]
        for client in self.clients:
            client.call("SUBSCRIBE", "news")
        pid = DYING.pid()
        self.guard, = children(pid)
        self.reopenings = log_count(DYING, "has reopened the port")
        DYING.forget()
        before()
        self.time = time.monotonic()
        os.kill(pid, signal.SIGKILL)
        DYING.await_exit(pid)

    def is_reset(self):
        return len(select.select([client.sock for client in self.clients], [], [], 0)[0]) == len(self.clients)

    def await_resets(self):
        within(PATIENCE_S, "the clients are reset", self.is_reset)

    def await_port(self):
        within(PATIENCE_S, "the guard reopens the port", lambda: log_count(DYING, "has reopened the port") > self.reopenings)

    def await_relay(self):
        within(PATIENCE_S, "the guard starts its relay", lambda: children(self.guard))
        return children(self.guard)[0]

    def restart(self):
        """The successor must get the port. Either it or the guard resets the clients."""
        processes = [self.guard, *children(self.guard)]
        DYING.start()
        client = Client(DYING.host, timeout=PATIENCE_S)
        within(PATIENCE_S, "the guard and its relay exit", lambda: all(map(has_exited, processes)))
        # The successor is a replica, which replies LOADING during its full resync.
        within(PATIENCE_S, "the same connection gets a PONG", lambda: client.call("PING") == b"PONG")
        self.await_resets()


def is_refused(host):
    try:
        socket.create_connection((host, 6379), 5).close()
    except ConnectionRefusedError:
        return True
    return False


def fail_over():
    """Returns the crash, and the seconds until the clients are reset, or None, and until the replica takes a write."""
    form(NODES[:3])
    tool_ok("add-node", REPLICA, DYING, "--cluster-slave", "--cluster-master-id", DYING.id())
    all_ok(NODES, PATIENCE_S)
    await_link(REPLICA)
    crash, reset_s = Crash(), None

    def serves():
        nonlocal reset_s
        if reset_s is None and crash.is_reset():
            reset_s = time.monotonic() - crash.time
        return not isinstance(REPLICA.call("SET", KEY, "value"), Error)

    within(2 * PATIENCE_S, "the replica serves", serves)
    return crash, reset_s, time.monotonic() - crash.time


def check_closed_port(crash):
    crash.await_resets()
    subprocess.run(["ip", "neigh", "flush", "dev", "br0"], check=True)
    for host in DYING.host, "fd77::3":
        within(PATIENCE_S, "%s refuses connections" % host, lambda host=host: is_refused(host))
    status = pathlib.Path("/proc/%d/status" % crash.guard)
    within(PATIENCE_S, "the guard drops its capabilities", lambda: "CapPrm:\t0000000000000000" in status.read_text())


def check_restarts():
    print("a restart at once, and one while the relay hangs", flush=True)
    Crash().restart()
    crash = Crash()
    os.kill(crash.await_relay(), signal.SIGSTOP)
    crash.restart()


def check_switch(cables):
    print("a switch that starts to forward late", flush=True)
    crash = Crash(lambda: plug(cables, False))
    crash.await_port()
    expect("reset without a connection to the switch", crash.is_reset(), False)
    plug(cables, True)
    crash.await_resets()
    crash.restart()

    print("another host has taken the address in the meantime", flush=True)
    crash = Crash(lambda: plug(cables, False))
    subprocess.run(["ip", "addr", "add", DYING.host + "/32", "dev", "br0"], check=True)
    crash.await_port()
    plug(cables, True)
    within(PATIENCE_S, "the guard exits", lambda: has_exited(crash.guard))
    subprocess.run(["ip", "addr", "del", DYING.host + "/32", "dev", "br0"], check=True)
    DYING.start()


def check_device(address):
    print("the device can be unbound while the guard has it", flush=True)
    crash = Crash()
    crash.await_resets()
    for action in "unbind", "bind":
        pathlib.Path("/sys/bus/pci/drivers/vfio-pci", action).write_text(address)
    crash.restart()

    print("a successor in another network namespace", flush=True)
    crash = Crash()
    crash.await_resets()
    binary = os.environ.get("SLOTWIRE_BINARY", os.environ["SLOTWIRE_BUILD"] + "/main/slotwire")
    wrapper = FILES / "unshared"
    wrapper.write_text('#!/bin/sh\nexec unshare --net %s "$@"\n' % shlex.quote(binary))
    wrapper.chmod(0o755)
    os.environ["SLOTWIRE_BINARY"] = str(wrapper)
    crash.restart()
    os.environ["SLOTWIRE_BINARY"] = binary


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--cables", nargs="+", required=True, help="the bridge's interfaces towards node 3")
    parser.add_argument("--ports", nargs="+", required=True, help="for each port, directives separated by ';'")
    parser.add_argument("--time", type=int, metavar="INDEX", help="only print the times of a failover on that port")
    args = parser.parse_args()
    move_to(args.ports[args.time or 0])
    crash, reset_s, serves_s = fail_over()
    print("reset_ms", "-" if reset_s is None else round(1000 * reset_s), "serves_ms", round(1000 * serves_s), flush=True)
    if args.time is not None:
        return
    for node in NODES[:2]:
        within(PATIENCE_S, "%r logs the marked RST" % node, lambda node=node: log_count(node, "has died"))
        expect("the deaths in the log of %r" % node, log_count(node, "has died"), 1)
    check_closed_port(crash)
    crash.restart()
    check_restarts()
    check_switch(args.cables)
    if args.ports[0].startswith("nic pci:"):
        check_device(args.ports[0].split(";")[0].removeprefix("nic pci:"))
    for port in args.ports[1:]:
        print(port, flush=True)
        move_to(port)
        crash = Crash()
        check_closed_port(crash)
        crash.restart()


end_with(main)
