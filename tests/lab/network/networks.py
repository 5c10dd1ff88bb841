#!/usr/bin/env python3
"""Several networks, static routes, DSCP and 802.1p, checked by a capture on the kernel's side of the nodes' TAP ports.

The kernel may lack 802.1Q interfaces. Its clients therefore use untagged networks, and only nodes talk in the VLANs.
"""
import collections
import ctypes
import os
import pathlib
import random
import select
import shutil
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time

ROOT = pathlib.Path(__file__).resolve().parents[3]
BUILD = os.environ.get("SLOTWIRE_BUILD", ROOT / "build")
BINARY = os.environ.get("SLOTWIRE_BINARY", f"{BUILD}/main/slotwire")
CLONE_NEWNET, SOL_PACKET, PACKET_AUXDATA, TP_STATUS_VLAN_VALID, SO_RCVBUFFORCE = 0x40000000, 263, 8, 16, 33
SYN, RST, ACK = 2, 4, 16
CLIENTS, BUS, REPLICATION = (10, 1), (48, 6), (26, 3)  # DSCP and priority
MARKS = [word for name, (dscp, priority) in (("clients", CLIENTS), ("cluster-bus", BUS), ("replication", REPLICATION))
         for word in (f"--dscp-{name}", str(dscp), f"--vlan-priority-{name}", str(priority))]
BIG = random.Random(1).randbytes(750000).hex()

Segment = collections.namedtuple("Segment", "vlan priority dscp src dst sport dport seq flags length")
work = pathlib.Path(tempfile.mkdtemp(prefix="slotwire-networks."))
nodes = {}


def ip(*words):
    subprocess.run(["ip", *words], check=True)


def until(what, condition):
    end = time.monotonic() + 90
    while not condition():
        assert time.monotonic() < end, f"timeout: {what}"
        time.sleep(0.05)
    print("ok  ", what, flush=True)


def cli(to, *words, data=None):
    """Runs a command on a node's Unix socket, given its number, or on an address."""
    where = ["-s", f"{work}/{to}/socket"] if isinstance(to, int) else ["-h", to]
    done = subprocess.run(["redis-cli", *where, *map(str, words)], input=data, capture_output=True, text=True, timeout=90)
    return (done.stdout + done.stderr).strip()


def first_line(address, request, source=None):
    with socket.create_connection((address, 6379), 60, source and (source, 0)) as s:
        s.sendall(request)
        return s.makefile("rb").readline().decode()


def start(n, *options, marks=MARKS):
    (work / str(n)).mkdir(exist_ok=True)
    with open(work / str(n) / "node.log", "w") as log:
        nodes[n] = subprocess.Popen(
            [BINARY, "--nic", f"tap:sw{n}", "--ip", f"10.88.0.{n}/24", "--ip6", f"fd88::{n}/64", "--dir", work / str(n),
             "--unixsocket", work / str(n) / "socket", "--save", "", "--packet-buffers", "8192",
             "--protected-mode", "no", "--cluster-bus-port-protected-mode", "no",
             "--repl-diskless-sync-delay", "0", *marks, *options], stdout=log, stderr=log)
    until(f"node {n} runs", lambda: nodes[n].poll() is not None or cli(n, "ping") == "PONG")
    assert nodes[n].poll() is None, f"node {n} has exited"
    ip("link", "set", f"sw{n}", "up", "master", "br0")


def stop_all():
    while nodes:
        n, node = nodes.popitem()
        node.kill()
        node.wait()
        # The node's guard exits when its interface is removed.
        subprocess.run(["ip", "link", "del", f"sw{n}"], stderr=subprocess.DEVNULL)


def segment_of(frame, control):
    """Returns the TCP segment in a frame whose tag the kernel has removed, or None."""
    if frame[12:14] == b"\x08\x00" and frame[23] == socket.IPPROTO_TCP:
        words = sum(struct.unpack("!10H", frame[14:34]))
        assert words % 0xffff == 0, "bad IPv4 header checksum"
        family, tos, src, dst, at = socket.AF_INET, frame[15], frame[26:30], frame[30:34], 34
        length = int.from_bytes(frame[16:18], "big") - 20
    elif frame[12:14] == b"\x86\xdd" and frame[20] == socket.IPPROTO_TCP:
        family, src, dst, at = socket.AF_INET6, frame[22:38], frame[38:54], 54
        tos, length = int.from_bytes(frame[14:16], "big") >> 4 & 255, int.from_bytes(frame[18:20], "big")
    else:
        return None
    sport, dport, seq, _, offset, flags = struct.unpack("!HHIIBB", frame[at:at + 14])
    return Segment(control & 0xfff, control >> 13, tos >> 2, socket.inet_ntop(family, src),
                   socket.inet_ntop(family, dst), sport, dport, seq, flags, length - (offset >> 4) * 4)


class Capture:
    """Records the frames that nodes send."""

    def __init__(self):
        self.frames = []
        self.socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
        self.socket.setsockopt(SOL_PACKET, PACKET_AUXDATA, 1)
        self.socket.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 128 << 20)

    def segments(self):
        while select.select([self.socket], [], [], 0)[0]:
            frame, aux, _, (interface, _, kind, *_) = self.socket.recvmsg(128, 64)
            if interface.startswith("sw") and kind != socket.PACKET_OUTGOING:
                status, _, _, _, _, control = struct.unpack_from("IIIHHH", aux[0][2])
                self.frames.append((frame, control if status & TP_STATUS_VLAN_VALID else 0))
        return [s for s in (segment_of(*f) for f in self.frames) if s]


def assert_marks(what, segments, vlan, marks):
    """An untagged frame has no priority."""
    wrong = [s for s in segments if (s.vlan, s.dscp, s.priority) != (vlan, marks[0], marks[1] if vlan else 0)]
    assert segments and not wrong, f"{what}: {len(wrong)} of {len(segments)} segments are wrong: {wrong[:3]}"
    print(f"ok   {what}: {len(segments)} segments in VLAN {vlan} with DSCP {marks[0]}")


def assert_replication_marks(segments, vlan):
    """The primary recognizes a replica by its REPLCONF, and marks it as a client until then."""
    # The RST for a late segment belongs to no connection, and so to no class.
    segments = [s for s in segments if not s.flags & RST]
    assert_marks("from the replica", [s for s in segments if s.dport in (6379, 6380)], vlan, REPLICATION)
    known, later = set(), []
    for s in segments:
        if s.sport in (6379, 6380):
            if s.dscp != CLIENTS[0]:
                known.add(s.dport)
            if s.dport in known:
                later.append(s)
    assert_marks("from the primary", later, vlan, REPLICATION)
    assert sum(s.length for s in later) >= len(BIG) / 2, "the value was not marked as replication"
    return later


def replica_has_big(n):
    return cli(n, data="readonly\nget big\n").endswith(BIG)


def cluster_form():
    for n in range(1, 5):
        start(n, "--cluster-enabled", "yes", "--cluster-node-timeout", "10000",
              "--networks", f"name=backend,ip=10.1.0.{n}/24,vlan=20",
              "--cluster-bus-network", "backend", "--replication-network", "backend",
              *{1: ["--lcores", "2"], 4: ["--nic-fault", "loss=2%,seed=1"]}.get(n, []))
    assert "is confined to network 'backend'" in cli(1, "cluster", "meet", "10.88.0.2", 6379)
    for n, slots in ((1, (0, 16381)), (2, (16382, 16382)), (3, (16383, 16383))):
        assert cli(n, "cluster", "addslotsrange", *slots) == "OK"
        assert cli(n, "cluster", "set-config-epoch", n) == "OK"
    for a in range(1, 5):
        for b in range(a + 1, 5):
            assert cli(a, "cluster", "meet", f"10.1.0.{b}", 6379) == "OK"
    until("the cluster forms in the backend network", lambda: all(
        "cluster_state:ok" in cli(n, "cluster", "info") and cli(f"10.88.0.{n}", "cluster", "nodes").count(" 10.88.0.") == 4
        for n in range(1, 5)))
    until("node 4 becomes a replica", lambda: cli(4, "cluster", "replicate", cli(1, "cluster", "myid")) == "OK")
    until("it is in sync", lambda: "master_link_status:up" in cli(4, "info", "replication"))
    until("all know it", lambda: all("slave" in cli(n, "cluster", "nodes") for n in range(1, 5)))
    until("no handshake remains", lambda: all("handshake" not in cli(n, "cluster", "nodes") for n in range(1, 5)))


def cluster(capture):
    cluster_form()
    assert "master_host:10.1.0.1" in cli(4, "info", "replication")
    assert cli("10.88.0.2", "get", "big").endswith(" 10.88.0.1:6379")
    assert cli("fd88::2", "get", "big").endswith(" fd88::1:6379")
    for command in ("slots", "shards", "nodes"):
        reply = cli("10.88.0.2", "cluster", command)
        assert "10.88.0.1" in reply and "10.88.0.2" in reply and "10.1.0." not in reply, reply
    assert "Connection refused" in cli("10.88.0.1", "-p", 16379, "ping")
    for request in (b"PSYNC ? -1\r\n", b"SYNC\r\n"):
        assert "confined to network 'backend'" in first_line("10.88.0.1", request)
    assert cli("10.88.0.1", "-x", "set", "big", data=BIG) == "OK"
    assert cli("fd88::1", "get", "big") == BIG
    until("the replica has the value", lambda: replica_has_big(4))

    backend = [s for s in capture.segments() if s.src.startswith("10.1.0.") and 16379 not in (s.sport, s.dport)]
    sent = [s.seq for s in assert_replication_marks(backend, 20) if s.length > 0]
    assert any((b - a) % 2**32 > 2**31 or a == b for a, b in zip(sent, sent[1:])), "no retransmission"
    assert any(s.dport == 6379 and s.flags == ACK and s.length == 0 for s in backend), "no pure ACK"

    # The lost segments may have delayed the replica enough to remove it from the in-sync set.
    until("the replica can be elected", lambda: "sync_replication_replicas:1" in cli(1, "info", "replication"))
    nodes[1].kill()
    until("the replica takes over", lambda: cli("10.88.0.2", "get", "big").endswith(" 10.88.0.4:6379"))
    until("and serves the value", lambda: cli("10.88.0.2", "-c", "get", "big").endswith(BIG))
    marked = {(20, BUS[1], BUS[0]), (20, REPLICATION[1], REPLICATION[0])}
    until("the guard has reset the bus and the replication link, with their marks",
          lambda: marked <= {s[:3] for s in capture.segments() if s.src == "10.1.0.1" and s.flags == RST | ACK})
    segments = capture.segments()
    bus = [s for s in segments if 16379 in (s.sport, s.dport) and not s.flags & RST]
    assert_marks("the bus", bus, 20, BUS)
    assert_marks("clients", [s for s in segments if s.dst in ("10.88.0.254", "fd88::fe")], 0, CLIENTS)


def certificate():
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
                    "-subj", "/CN=node", "-keyout", work / "key", "-out", work / "crt"], check=True, capture_output=True)
    return ["--tls-cert-file", work / "crt", "--tls-key-file", work / "key", "--tls-ca-cert-file", work / "crt",
            "--tls-port", "6380", "--tls-replication", "yes"]


def replication_over_tls_and_ipv6(capture):
    tls = certificate()
    for n in (5, 6):
        start(n, "--networks", f"name=backend,ip6=fd01::{n}/64,vlan=30", f"name=oam,ip=10.9.0.{n}/24",
              "--routes", "172.16.0.0/12=10.88.0.254", "172.16.5.0/24=10.9.0.254", "--replication-network", "backend",
              "--metrics-port", "9121", *tls)
    assert cli(5, "-x", "set", "big", data=BIG) == "OK"
    assert cli(6, "replicaof", "10.88.0.5", 6380) == "OK"
    until("a primary outside the replication network is not dialled",
          lambda: "route" in (work / "6/node.log").read_text().partition("10.88.0.5:6380")[2].lower())
    assert cli(6, "replicaof", "fd01::5", 6380) == "OK"
    until("the replica has the value", lambda: replica_has_big(6))
    assert cli(5, "config", "set", "floating-ip", "fd01::100 10.9.0.100") == "OK"
    assert cli(6, "replicaof", "fd01::100", 6380) == "OK"
    until("and follows a floating address", lambda: "master_link_status:up" in cli(6, "info", "replication"))
    segments = capture.segments()
    assert not [s for s in segments if s.dst == "10.88.0.5"]
    assert_replication_marks([s for s in segments if s.src.startswith("fd01::")], 30)


def routes():
    """Uses the nodes of the previous step."""
    assert cli("10.9.0.5", "ping") == cli("10.9.0.100", "ping") == "PONG"
    assert "bind=fd01::5,bind=10.9.0.5" in cli(5, "info", "server")
    with socket.create_connection(("10.9.0.5", 9121), 60) as s:
        s.sendall(b"GET /healthz HTTP/1.0\r\n\r\n")
        assert s.recv(100).startswith(b"HTTP/1.")
    assert first_line("10.9.0.5", b"PING\r\n", "172.16.5.9") == "+PONG\r\n"
    for address, source in (("172.16.5.9", "10.9.0.5"), ("172.17.0.9", "10.88.0.5")):
        with socket.create_server((address, 7000)) as server:
            server.settimeout(60)
            migrate = threading.Thread(target=cli, args=(5, "migrate", address, 7000, "big", 0, 60000, "copy"))
            migrate.start()
            connection, (peer, _) = server.accept()
            connection.close()
        migrate.join()
        assert peer == source, (address, peer)
    print("ok   the longest prefix selects the network")


def cluster_tools():
    """redis-cli, as in the manual. The backend is untagged here, so that the kernel can reach it."""
    for n in (7, 8, 9, 10):
        start(n, "--cluster-enabled", "yes", "--networks", f"name=backend,ip=10.9.0.{n}/24",
              "--cluster-bus-network", "backend", "--replication-network", "backend", marks=[])
    for words in (["create", "10.9.0.7:6379", "10.9.0.8:6379", "10.9.0.9:6379", "--cluster-yes"],
                  ["add-node", "10.9.0.10:6379", "10.9.0.7:6379", "--cluster-slave"]):
        until("the nodes agree", lambda: words[0] == "create" or all(
            "cluster_state:ok" in cli(n, "cluster", "info") for n in (7, 8, 9)))
        subprocess.run(["redis-cli", "--cluster", *words], check=True, timeout=120)
    until("the added replica is in sync", lambda: "master_link_status:up" in cli(10, "info", "replication"))


def running_cluster_is_confined():
    """The manual's procedure for an existing cluster."""
    def options(n):
        return "--cluster-enabled", "yes", "--networks", f"name=backend,ip=10.1.0.{n}/24,vlan=20"

    def linked(prefix):
        lines = [line for n in (11, 12) for line in cli(n, "cluster", "nodes").splitlines()]
        return len(lines) == 4 and all(f" {prefix}" in line and " connected" in line and "handshake" not in line
                                       for line in lines)

    for n in (11, 12):
        start(n, *options(n))
    assert cli(11, "cluster", "addslotsrange", 0, 16383) == cli(11, "cluster", "meet", "10.88.0.12", 6379) == "OK"
    until("a cluster forms in the default network", lambda: linked("10.88.0."))
    for n in (11, 12):
        assert cli(n, "config", "set", "cluster-announce-client-ipv4", f"10.88.0.{n}",
                   "cluster-announce-ip", f"10.1.0.{n}") == "OK"
    until("it moves to the backend network", lambda: linked("10.1.0."))
    for n in (11, 12):
        assert cli(n, "cluster", "saveconfig") == "OK"
        nodes[n].terminate()
        assert nodes[n].wait(90) == 0
        start(n, *options(n), "--cluster-bus-network", "backend")
        until(f"node {n} rejoins confined", lambda: linked("10.1.0."))
    until("clients get the client address", lambda: cli("10.88.0.12", "get", "a").endswith(" 10.88.0.11:6379"))

    start(13, *options(12))
    # The node may have sent its probes before its port joined the bridge. It repeats them when the link comes up.
    ip("link", "set", "sw13", "down")
    until("the link is down", lambda: "link_up:0" in cli(13, "info", "everything"))
    ip("link", "set", "sw13", "up")
    until("a duplicate address in the backend network is detected",
          lambda: "duplicate_addresses:1" in cli(13, "info", "everything"))


def main():
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        sys.exit(f"Cannot create a network namespace: {os.strerror(ctypes.get_errno())}")
    ip("link", "set", "lo", "up")
    ip("link", "add", "br0", "address", "02:88:00:00:00:fe", "up", "type", "bridge", "forward_delay", "0",
       "mcast_snooping", "0")
    for address in ("10.88.0.254/24", "10.9.0.254/24", "172.16.5.9/32", "172.17.0.9/32"):
        ip("address", "add", address, "dev", "br0")
    ip("address", "add", "fd88::fe/64", "dev", "br0", "nodad")
    capture = Capture()
    cluster(capture)
    stop_all()
    replication_over_tls_and_ipv6(capture)
    routes()
    stop_all()
    cluster_tools()
    stop_all()
    running_cluster_is_confined()


try:
    main()
except BaseException:
    for path in sorted(work.glob("*/node.log")):
        print(path, *path.read_text().splitlines()[-20:], sep="\n")
    raise
finally:
    stop_all()
    shutil.rmtree(work, ignore_errors=True)
