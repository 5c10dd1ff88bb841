#!/usr/bin/env python3
"""Runs the kernel's TCP against nodes on mock NICs (drivers/testing/mock_nic.h), which abort on a violation of the
ethdev contract.

profiles: each NIC family carries all traffic, and needs no fallback.
queues:   no family needs a fallback with 62 lcores. No suite runs this part, which takes minutes.
faults:   the node recovers from drivers that misbehave in ways that it does not know in advance.

Further arguments select cases by name. Each node has its own subnet, so the cases run concurrently."""
import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import random
import re
import socket
import subprocess
import sys
import time

from tests.lib import mock_nic
from tests.lib.cluster import ROOT, Failed, end_with, expect, within
from tests.lib.resp import Client
from tests.lib.scrape import PORT, Metrics
from tests.lib.stock import await_sample

BINARY = os.environ.get("SLOTWIRE_BINARY", os.path.join(ROOT, "build/main/slotwire")) + "-mock"
PATIENCE_S = int(os.environ.get("SLOTWIRE_WAIT_SECONDS", 120))
DATA = random.Random(1).randbytes(1 << 20)
SIZES = 1, 1400, 2100, 8900, 20000, 65536, 200001, 1 << 20
FALLBACKS = "port_tx_stalls", "port_resets", "port_offload_fallbacks", "port_interrupt_fallbacks"
STALL_TIMEOUT_S = 3
# enum rte_eth_event_type
EVENT_RESET, EVENT_REMOVED, EVENT_RECOVERING, EVENT_RECOVERED, EVENT_RECOVERY_FAILED = 3, 6, 12, 13, 14
NUMBERS = itertools.count(1)


def ip(command):
    subprocess.run(["ip", *command.split()], check=True)


class Node:
    """A context manager for a node on one mock NIC, or on a bond of two."""

    def __init__(self, *nics, mtu=1500, lcores=1, buffers=4096, leaks=False):
        self.environment = {**os.environ, "LSAN_OPTIONS": "detect_leaks=0"} if leaks else None
        number = next(NUMBERS)
        self.nics, self.mtu, self.lcores = nics, mtu, lcores
        self.hosts = "10.78.%d.1" % number, "fd78:%d::1" % number
        self.loopback = "127.78.0.%d" % number
        self.wires = ["wire%d%s" % (number, letter) for letter, _ in zip("ab", nics)]
        self.directory = pathlib.Path(os.environ["LAB_DIR"], "mock-%d" % number)
        self.directory.mkdir()
        addresses = ["vmbus:f8615163-df3e-46c5-913f-%012x" % os.getpid() if nic.startswith("netvsc") else
                     "pci:%04x:%02x:01.%d" % (os.getpid() % 65535 + 1, number, i) for i, nic in enumerate(nics)]
        ports = ["%s,wire=%s,profile=%s" % port for port in zip(addresses, self.wires, nics)]
        self.options = {
            "nic": ports[0] if len(ports) == 1 else "bond:%s,mode=active-backup" % ",".join(ports),
            "ip": self.hosts[0] + "/24", "ip6": self.hosts[1] + "/64", "mtu": mtu, "lcores": lcores,
            "packet-buffers": buffers, "hugepages": "no", "protected-mode": "no", "save": '""', "metrics-port": PORT,
            "bind": self.loopback, "dir": self.directory, "unixsocket": self.directory / "socket"}

    def __enter__(self):
        (self.directory / "conf").write_text("".join("%s %s\n" % option for option in self.options.items()))
        with open(self.directory / "log", "w") as log:
            self.process = subprocess.Popen([BINARY, self.directory / "conf"], stdout=log, stderr=log, env=self.environment)
        with contextlib.ExitStack() as stack:
            stack.push(self)
            within(PATIENCE_S, "the start", lambda: self.process.poll() is not None or "Ready to accept" in self.log())
            self.local = Client(str(self.directory / "socket"), timeout=PATIENCE_S)
            self.connect_wires()
            stack.pop_all()
        return self

    def __exit__(self, kind, error, trace):
        self.process.send_signal(9 if error else 15)
        status = self.process.wait(PATIENCE_S)
        if error or status != 0:
            raise Failed("%s at MTU %d: %r, exit status %d\n%s" % (self.nics, self.mtu, error, status, self.log()[-3000:]))

    def connect_wires(self):
        side = self.wires[0]
        if len(self.wires) > 1:
            side += "-br"
            ip("link add %s type bridge mcast_snooping 0" % side)
            for wire in self.wires:
                ip("link set %s master %s up" % (wire, side))
        ip("link set %s up" % side)
        ip("addr add %s254/24 dev %s" % (self.hosts[0][:-1], side))
        ip("addr add %s254/64 dev %s nodad" % (self.hosts[1][:-1], side))

    def log(self):
        return (self.directory / "log").read_text(errors="replace")

    def info(self):
        return dict(re.findall(r"^(\w+):(.*)\r$", self.local.call("INFO", "slotwire").decode(), re.M))

    def count(self, field):
        return int(self.info()[field])

    def configure(self, settings, member=0):
        mock_nic.configure(self.wires[member], settings)

    def client(self, family=0):
        return contextlib.closing(Client(self.hosts[family], timeout=PATIENCE_S, source=("", 0)))

    def xstat(self, name):
        return Metrics(self.loopback).value("port_xstats_total", name=name)

    def expect_fallbacks(self, **counts):
        fields = self.info()
        expect("the fallbacks", {name: int(fields[name]) for name in FALLBACKS if fields[name] != "0"}, counts)

    def knock_until(self, what, done, pause_s=0.01):
        """Makes the node send packets, whether or not they arrive."""
        end = time.monotonic() + PATIENCE_S
        while not done():
            expect("in time for " + what, time.monotonic() < end, True)
            with socket.socket() as knocker:
                knocker.setblocking(False)
                knocker.connect_ex((self.hosts[0], 6379))
            time.sleep(pause_s)


def transfer(client, sizes=SIZES):
    for size in sizes:
        value = DATA[-size:]
        expect("SET", client.call("SET", "key", value), b"OK")
        if client.call("GET", "key") != value:
            raise Failed("a value of %d bytes is damaged" % size)


def traffic(node):
    for family in 0, 1:
        with node.client(family) as client:
            transfer(client)
            values = [DATA[i:i + 37 * i] for i in range(1, 100)]
            expect("a pipeline", client.pipeline([("ECHO", value) for value in values]) == values, True)

    def every_lcore_serves():
        with node.client() as client:
            transfer(client, [70000] + [10] * 10)
        fields = node.info()
        return all(int(re.match(r"commands=(\d+)", fields["lcore%d" % i])[1]) >= 22 for i in range(node.lcores))

    within(PATIENCE_S, "every lcore serves clients", every_lcore_serves)


# ---- profiles ----

PROFILES = "bnxt", "bnxt_p5", "ena", "gve", "i40e", "iavf", "ice", "ixgbe", "mlx5", "netvsc", "sfc"
WITH_INTERRUPTS = "ena", "ixgbe", "mlx5", "sfc"
WITHOUT_SCATTER = "gve", "netvsc"
JUMBO_RX_BURSTS = {"bnxt": "Vector", "bnxt_p5": "Vector", "mlx5": "Vector", "i40e": "Vector Scattered", "ice": "Vector Scattered"}


def profile(name, mtu, lcores):
    with Node(name, mtu=mtu, lcores=lcores, buffers=16384 if mtu == 9000 and name in JUMBO_RX_BURSTS else 8192) as node:
        traffic(node)
        await_sample()
        fields = node.info()
        expect("the MTU", int(fields["port_mtu"]), min(mtu, 2030) if name in WITHOUT_SCATTER else mtu)
        expect("TSO", bool(int(fields["port_caps"], 16) & 2), name != "gve")
        expect("RX interrupts", "wake-up: RX notification" in node.log(), name in WITH_INTERRUPTS)
        expect("an RX ring of 512 frames or more", node.xstat("mock_rx_ring_frames") >= 512, True)
        expect("dropped packets", fields["port_tx_errors"], "0")
        bursts = ("Vector" if mtu == 1500 else JUMBO_RX_BURSTS[name], "Scalar") if name in JUMBO_RX_BURSTS else ("unknown",) * 2
        expect("the burst functions", (fields["port_rx_burst"], fields["port_tx_burst"]), bursts)
        expect("their log line", "burst functions: RX %s, TX %s\n" % bursts in node.log(), True)
        expect("the TCP fast path", int(fields["tcp_fast_path_in"]) > 0, name != "gve")
        node.expect_fallbacks()


def bond_of_two_families():
    with Node("ixgbe", "bnxt", mtu=9000, buffers=8192) as node:
        expect("the burst functions", node.info()["port_rx_burst"], "unknown / Scalar")
        node.configure("link_down=1")
        within(PATIENCE_S, "the failover", lambda: "state=active" in node.info()["bond_member1"])
        traffic(node)
        node.expect_fallbacks()


def host_mtu(before, mtu, nic="mlx5"):
    with Node("%s,host_mtu=%d" % (nic, before), mtu=mtu, buffers=8192) as node, node.client() as client:
        transfer(client)
        link = subprocess.check_output(["ip", "link", "show", node.wires[0]], text=True)
        expect("the host's MTU", int(re.search(r"mtu (\d+)", link)[1]), max(before, mtu))
        expect("the RX ring with 2 KB buffers", node.xstat("mock_rx_ring_frames"), 256 if mtu == 9000 else 1024)


def live_migration(nic):
    """The node announces both of its addresses when the hypervisor asks for it."""
    every_protocol = socket.htons(3)
    with Node(nic) as node, node.client() as client, socket.socket(socket.AF_PACKET, socket.SOCK_RAW, every_protocol) as wire:
        expect("RX interrupts", "wake-up: RX notification" in node.log(), "uio" not in nic)
        transfer(client, [10])
        ip4, ip6 = socket.inet_aton(node.hosts[0]), socket.inet_pton(socket.AF_INET6, node.hosts[1])
        wire.bind((node.wires[0], 0))
        wire.settimeout(PATIENCE_S)
        node.configure("migrated=1")
        within(PATIENCE_S, "the request arrives", lambda: "reports a live migration" in node.log())
        arp = advertisements = 0
        while min(arp, advertisements) < 3:  # more than the announcements at startup
            frame, (_, _, direction, *_) = wire.recvfrom(2048)
            if direction != socket.PACKET_OUTGOING:
                arp += frame[12:14] == b"\x08\x06" and frame[28:32] == frame[38:42] == ip4
                advertisements += frame[:2] == b"\x33\x33" and frame[54:55] == b"\x88" and frame[62:78] == ip6
        transfer(client, [10])
        node.expect_fallbacks()


def refused_link_interrupt():
    with Node("virtio,uio=1,start_refuses_interrupts=1") as node, node.client() as client:
        transfer(client, [10])


def too_many_queues():
    node = Node("iavf", lcores=17, buffers=1024, leaks=True)
    with contextlib.suppress(Failed), node:
        pass
    expect("the advice", "set lcores to at most 16" in node.log(), True)


def small_pool():
    with Node("bnxt", mtu=9000, buffers=4096) as node, node.client() as client:
        transfer(client)
        expect("the buffers", node.count("packet_buffers"), 4096)


def crowded_pool():
    """Unread requests leave frame-sized buffers for replies. The pool has its default size with hugepages."""
    requests = b"AUTH slow any\r\n" + b"PING\r\n" * 20000
    with Node("mlx5", mtu=9000, buffers=13344) as node, node.client() as client, contextlib.ExitStack() as stack:
        expect("the buffers", node.count("packet_buffers"), 4448)
        expect("the user", client.call("ACL", "SETUSER", "slow", "on", "nopass", "+@all", "max-requests-per-second=1"), b"OK")
        for _ in range(120):
            waiting = stack.enter_context(socket.create_connection((node.hosts[0], 6379), PATIENCE_S))
            waiting.sendall(requests)
        within(PATIENCE_S, "the unread requests", lambda: node.count("tcp_bytes_in") >= 120 * len(requests))
        within(PATIENCE_S, "a quarter of the buffers is in use", lambda: 1100 <= node.count("packet_buffers_used") <= 1200)
        transfer(client)
        expect("failed allocations", node.count("tcp_mbuf_failures"), 0)


def last_queue(name, lcores):
    """Only the last queue sends, for longer than the watchdog waits for the NIC's counters."""
    def served_by_last():
        with node.client() as client:
            if not re.search(rb"lcore:%d\r" % (lcores - 1), client.call("INFO", "connection")):
                return False
            until = time.monotonic() + 2 * STALL_TIMEOUT_S + 4
            while time.monotonic() < until:
                expect("PING", client.call("PING"), b"PONG")
                time.sleep(0.05)
            return True

    with Node(name + ",has_pause_counter=1,usable_queues=0", lcores=lcores, buffers=2048) as node:
        within(PATIENCE_S, "a connection to the last lcore", served_by_last)
        node.expect_fallbacks()


def lab_node():
    """The lab checks this node for leaks."""
    with contextlib.closing(Client("10.77.0.1", timeout=PATIENCE_S)) as client:
        transfer(client)


# ---- faults ----

def refusal(*nics, refused, stalls=False):
    with Node(*nics) as node:
        traffic(node)
        fields = node.info()
        expect("the refused offloads", fields["port_offloads_refused"], refused)
        expect("their number", int(fields["port_offload_fallbacks"]), len(refused.split(",")))
        expect("stalls and resets", (fields["port_tx_stalls"] != "0", fields["port_resets"]), (stalls, "0"))
        within(PATIENCE_S, "the packet in the log", lambda: re.search(r"refuses .*\d+ bytes in \d+ mbufs", node.log()))
        if len(nics) == 1:
            node.configure("raise_event=%d" % EVENT_RESET)
            within(PATIENCE_S, "the reset", lambda: "reset complete" in node.log())
            traffic(node)
            expect("stalls after a reset", node.info()["port_tx_stalls"], fields["port_tx_stalls"])


def silent_drops():
    with Node("sfc,burst_drops=tso4") as node, node.client() as client:
        within(PATIENCE_S, "TSO is off", lambda: transfer(client, [20000]) or node.count("port_offload_fallbacks"))
        expect("the refused offloads", node.info()["port_offloads_refused"], "tso4,tso6")
        transfer(client)


def hang(*nics, logged, pause_s=0.01):
    with Node(*nics) as node, node.client() as client:
        transfer(client, [1])
        node.configure("hung=1")
        node.knock_until("the reset", lambda: "reset complete" in node.log(), pause_s)
        transfer(client)
        expect("the log", bool(re.search(logged, node.log())), True)
        node.expect_fallbacks(port_tx_stalls=1, port_resets=1)


def hang_without_safe_stop():
    with Node("gve,fifo_bytes=4096,has_pause_counter=1") as node, node.client() as client:
        node.configure("hung=1")
        node.knock_until("the warning", lambda: "cannot restart the device safely" in node.log())
        node.configure("hung=0")
        transfer(client, [1, 1400])
        expect("resets", node.count("port_resets"), 0)


def offload_that_hangs():
    with Node("ice,hangs_on=tso4,ring_max=64,has_stats=0") as node, node.client() as client:
        with concurrent.futures.ThreadPoolExecutor() as pool:
            done = pool.submit(transfer, client)
            node.knock_until("the transfer", done.done)
            done.result()
        expect("TSO is off", "tso4" in node.info()["port_offloads_refused"], True)


def member_that_stays_hung():
    with Node("ixgbe,ring_max=64", "ixgbe") as node, node.client() as client:
        node.configure("hung=100")
        node.knock_until("the member is out of service", lambda: "state=failed" in node.info()["bond_member0"])
        transfer(client)
        expect("offloads", node.info()["port_offloads_refused"], "")


def one_hang_on_each_member():
    with Node("ixgbe,ring_max=64", "ixgbe,ring_max=64") as node:
        for member in 0, 1:
            within(PATIENCE_S, "the member is active", lambda: "state=active" in node.info()["bond_member%d" % member])
            node.configure("hung=1", member)
            node.knock_until("the reset", lambda: node.count("port_resets") > member)
            node.configure("link_down=1", 0)
        node.expect_fallbacks(port_tx_stalls=2, port_resets=2)


def no_alarm(begin, end, nic="ixgbe"):
    """The queue takes nothing for longer than both timeouts, for a reason that a reset would not remove."""
    def send():
        node.local.call("MIGRATE", node.hosts[0][:-1] + "254", 1, "key", 0, 1, "COPY")  # sends a SYN

    with Node(nic + ",ring_max=64") as node, node.client() as client:
        transfer(client, [1])
        node.configure(begin)
        client.send("PING")
        within(PATIENCE_S, "the ring is full", lambda: send() or node.count("net_tx_port_drops") or node.count("port_tx_errors"))
        until = time.monotonic() + 2 * STALL_TIMEOUT_S + 2
        within(PATIENCE_S, "both timeouts have passed", lambda: send() or time.monotonic() > until)
        node.configure(end)
        expect("PING", client.read(), b"PONG")
        transfer(client)
        node.expect_fallbacks()


def slow_link():
    with Node("ixgbe,ring_max=64,mbps=8") as node, node.client() as client:
        transfer(client)
        node.expect_fallbacks()


def lost_interrupts(*nics, lcores=1):
    def ping():
        with node.client() as client:
            time.sleep(0.01)  # lets the lcore sleep
            return client.call("PING")

    with Node(*nics, lcores=lcores) as node:
        within(PATIENCE_S, "the switch to the timer", lambda: ping() and node.count("port_interrupt_fallbacks"))
        traffic(node)
        node.expect_fallbacks(port_interrupt_fallbacks=1)


def blocked_driver():
    with Node("iavf") as node, node.client() as client:
        node.configure("blocked=1")
        within(PATIENCE_S, "the call blocks", lambda: node.count("port_driver_blocked_ms"))
        # The control thread serves both.
        expect("CONFIG SET", client.call("CONFIG", "SET", "floating-ip", node.hosts[1] + "7"), b"OK")
        expect("the metric", Metrics(node.loopback).value("port_driver_blocked_seconds") >= 1, True)
        node.configure("blocked=0")
        within(PATIENCE_S, "the call returns", lambda: not node.count("port_driver_blocked_ms"))
        node.configure("raise_event=%d" % EVENT_RECOVERY_FAILED)
        within(PATIENCE_S, "a lost device has no link", lambda: not node.count("link_up"))


def removal(*nics, logged):
    with Node(*nics) as node:
        node.configure("raise_event=%d" % EVENT_REMOVED)
        within(PATIENCE_S, "the warning", lambda: logged in node.log())


def refused_start():
    with Node("ena,start_refuses_interrupts=1,start_refuses_offloads=1") as node:
        traffic(node)
        node.expect_fallbacks(port_offload_fallbacks=4, port_interrupt_fallbacks=1)


def failed_restart(fault, **fallbacks):
    with Node("ixgbe") as node:
        node.configure("%s,raise_event=%d" % (fault, EVENT_RESET))
        within(PATIENCE_S, "the reset", lambda: node.count("port_resets"))
        with node.client() as client:
            transfer(client)
        node.expect_fallbacks(port_resets=1, **fallbacks)


def failed_reset(name, retried):
    """The node exits without DPDK's cleanup if it has abandoned the device."""
    with Node(name, leaks=not retried) as node:
        node.configure("failing_resets=1,raise_event=%d" % EVENT_RESET)
        logged = "reset complete" if retried else "cannot be reset again"
        within(PATIENCE_S, logged, lambda: logged in node.log() or node.process.poll() is not None)
        within(PATIENCE_S, "the link", lambda: node.process.poll() is not None or node.count("link_up") == retried)
        node.configure("raise_event=%d" % EVENT_RESET)
        Metrics(node.loopback)
        time.sleep(0.5)  # lets the monitor thread see the second request


def case(function, *args, **options):
    return lambda: function(*args, **options)


CASES = {
    "profiles": {
        **{"%s-%d" % (name, mtu): case(profile, name, mtu, lcores) for name in PROFILES for mtu, lcores in ((1500, 2), (9000, 1))},
        "host-mtu-kept": case(host_mtu, 9000, 1500),
        "host-mtu-raised": case(host_mtu, 1500, 9000),
        "host-mtu-old-driver": case(host_mtu, 1500, 9000, "mlx5,configure_sets_mtu=0,needs_set_mtu=1"),
        "live-migration-vfio": case(live_migration, "virtio"),
        "live-migration-uio": case(live_migration, "virtio,uio=1"),
        "refused-link-interrupt": refused_link_interrupt,
        "too-many-queues": too_many_queues,
        "crowded-pool": crowded_pool,
        "small-pool": small_pool,
        "uncounted-queue": case(last_queue, "bnxt", 17),
        "bond": bond_of_two_families,
        "lab": lab_node,
    },
    "queues": {name: case(last_queue, name, 62) for name in PROFILES},
    "faults": {
        "member-stays-hung": member_that_stays_hung,
        "offload-hangs": offload_that_hangs,
        "paused": case(no_alarm, "paused=1", "paused=0"),
        "paused-without-counter": case(no_alarm, "paused=1", "paused=0", nic="iavf"),
        "hang-each-member": one_hang_on_each_member,
        "link-down": case(no_alarm, "link_down=1", "link_down=0"),
        "recovering": case(no_alarm, "hung=1,raise_event=%d" % EVENT_RECOVERING, "hung=0,raise_event=%d" % EVENT_RECOVERED),
        "hang-full-ring": case(hang, "ixgbe,ring_max=64,has_stats=0", logged=r"queue 0 is stalled.*\d+ bytes in 1 mbufs"),
        "hang-counters": case(hang, "mlx5,has_pause_counter=1", logged="has sent none", pause_s=0.3),
        # The counters would reveal the hang first if the ring filled slowly.
        "hang-bond": case(hang, "ixgbe,ring_max=64,has_stats=0", "ixgbe,has_stats=0", logged="queue 0 is stalled"),
        "hang-bond-counters": case(hang, "ixgbe", "ixgbe", logged="has sent none", pause_s=0.3),
        "hang-gve": hang_without_safe_stop,
        "slow-link": slow_link,
        "silent-drops": silent_drops,
        "prepare-refuses": case(refusal, "ice,prepare_refuses=tso4+checksum6", refused="tso4,tso6,checksum6"),
        "burst-refuses": case(refusal, "mlx5,burst_descriptors=12", refused="tso4,tso6", stalls=True),
        "burst-refuses-chains": case(refusal, "sfc,burst_refuses=chain+checksum4", stalls=True,
                                     refused="tso4,tso6,checksum4,multi-segment"),
        "bond-refuses": case(refusal, "ice,prepare_refuses=tso4,burst_refuses=tso6", "ice", refused="tso4,tso6", stalls=True),
        "silent-queue": case(lost_interrupts, "mlx5,silent_queues=2", lcores=2),
        "some-interrupts": case(lost_interrupts, "sfc,lost_interrupts=3", "sfc"),
        "blocked": blocked_driver,
        "removed": case(removal, "mlx5", logged="has been removed"),
        "member-removed": case(removal, "mlx5", "mlx5", logged="is out of service"),
        **{"reset-fails-" + name: case(failed_reset, name, name == "iavf") for name in ("i40e", "iavf", "ice", "ixgbe")},
        "refused-start": refused_start,
        "restart-fails-briefly": case(failed_restart, "failing_starts=3"),
        "restart-refuses-offloads": case(failed_restart, "start_refuses_offloads=1", port_offload_fallbacks=4),
    },
}


def main():
    cases = CASES[sys.argv[1]]
    failed = []
    with concurrent.futures.ThreadPoolExecutor({"profiles": 2, "queues": 1, "faults": 6}[sys.argv[1]]) as pool:
        for name, result in [(name, pool.submit(cases[name])) for name in sys.argv[2:] or cases]:
            print("%s: %s" % (name, result.exception() or "ok"), flush=True)
            failed += [name] if result.exception() else []
    expect("failed cases", failed, [])


end_with(main)
