#!/usr/bin/env python3
"""Tests `ip dhcp` and `ip6-accept-ra` against dnsmasq. The lab's node has a static address and is the primary of a
cluster. Its replica, with two lcores, uses DHCP. Another node uses router advertisements, concurrently where it can."""
import concurrent.futures
import contextlib
import os
import pathlib
import re
import socket
import struct
import subprocess

from tests.lib.cluster import ROOT, Failed, Node, Ours, end_with, expect, within
from tests.lib.dnsmasq import Dnsmasq
from tests.lib.resp import Client
from tests.lib.scrape import Metrics, get
from tests.lib.stock import info

LAB = pathlib.Path(os.environ["LAB_DIR"])
PATIENCE_S = 90
PRIMARY = Ours(1)
SERVER = "10.77.0.254"
ROUTER, DEAD_ROUTER = "fe80::254", "fe80::dead"
REMOTE, REMOTE6 = "10.88.0.1", "fd88::1"  # reachable only through a gateway
SECOND_GATEWAY, BEHIND_SECOND = "10.99.0.1", "10.89.0.1"
RENEW_SOON = "--dhcp-option=option:T1,3"
IPV6_FREEBIND = 78


def run(command):
    subprocess.run(command.split(), check=True)


class Started(Node):
    """A node that the test starts, because the lab expects a fixed address. Commands use its unix socket."""

    def __init__(self, number, *directives):
        self.dir, self.tap = LAB / ("node-%d" % number), "sw%d" % number
        self.ip6 = "fd77::%d" % number
        super().__init__(str(self.dir / "socket"))
        self.dir.mkdir()
        self.conf = self.dir / "slotwire.conf"
        self.conf.write_text("\n".join([
            "include %s/configs/lab/cluster.conf" % ROOT, "nic tap:" + self.tap, "ip6 %s/64" % self.ip6, "lcores 2",
            "dir %s" % self.dir, "logfile slotwire.log", "unixsocket " + self.host,
            "protected-mode no", "cluster-bus-port-protected-mode no",
            "cluster-replica-no-failover yes", *directives, ""]))
        self.process = None

    def start(self):
        with open(self.dir / "start.log", "a", encoding="utf-8") as out:
            self.process = subprocess.Popen([os.environ["SLOTWIRE_BINARY"], self.conf], stdout=out, stderr=out)
        self.forget()
        within(PATIENCE_S, "%s answers" % self.tap, self.answers)
        run("ip link set %s master br0 up" % self.tap)

    def await_exit(self):
        expect("exit status", self.process.wait(PATIENCE_S), 0)

    def field(self, name):
        return info(self, "slotwire")[name]

    def await_field(self, name, value):
        within(PATIENCE_S, "%s:%s" % (name, value), lambda: self.field(name) == value)

    def await_log(self, text):
        within(PATIENCE_S, "%r in the log" % text, lambda: text in (self.dir / "slotwire.log").read_text())

    def link_set(self, state):
        run("ip link set %s %s" % (self.tap, state))
        self.await_field("link_up", "1" if state == "up" else "0")

    def flap(self):
        """A link that comes up ends the back-off of both protocols."""
        self.link_set("down")
        self.link_set("up")

    def source_towards(self, host):
        """Makes the node connect to the host, and returns the connection's source address."""
        with socket.create_server((host, 0), family=socket.AF_INET6 if ":" in host else socket.AF_INET) as server:
            server.settimeout(1)

            def accept():
                port = server.getsockname()[1]
                reply = self.call("CLUSTER", "MEET", host, port, port)
                if reply.startswith(b"LOADING"):
                    return False
                expect("MEET", reply, b"OK")
                connection, peer = server.accept()
                connection.close()
                sources.append(peer[0])
                return True

            sources = []
            within(PATIENCE_S, "a connection to " + host, accept)
            return sources[0]


def reply_from(host, source, *command):
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    with socket.socket(family) as s:
        s.settimeout(PATIENCE_S)
        s.bind((source, 0))
        s.connect((host, 6379))
        s.sendall(" ".join(command).encode() + b"\r\n")
        return s.recv(7), s.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG)


def expect_mtu(host, source, mtu):
    """The segment size excludes the headers, and the timestamp option if it is in use."""
    headers = 60 if ":" in host else 40
    within(PATIENCE_S, "MTU %d towards %s" % (mtu, host),
           lambda: mtu - headers - reply_from(host, source, "PING")[1] in (0, 12))


# ---- DHCP ----

def without_server(node):
    node.start()
    expect("status", [node.field("dhcp_" + name) for name in ("state", "lease_ok", "address")], ["selecting", "0", "none"])
    within(PATIENCE_S, "/healthz", lambda: get(node.ip6, "/healthz")[0] == 200)
    within(PATIENCE_S, "/readyz", lambda: (reply := get(node.ip6, "/readyz"))[0] == 503
           and "address: the node has no DHCP lease" in reply[1])
    node.process.terminate()
    node.await_exit()
    node.start()


def address_in_use(node):
    with Dnsmasq("--dhcp-range=10.77.0.1,10.77.0.1,2m") as server:
        node.flap()
        node.await_log("DHCP: declining 10.77.0.1, which is in use by")
        within(PATIENCE_S, "DHCPDECLINE", lambda: "DHCPDECLINE" in server.log())
    expect("address", node.field("dhcp_address"), "none")


def clashing_leases(node):
    """The node also has the network 10.76.0.0/24."""
    for option in "netmask,255.254.0.0", "router,10.76.0.254":
        with Dnsmasq("--dhcp-range=10.77.0.100,10.77.0.199,2m", "--dhcp-option=option:" + option):
            before = node.field("dhcp_invalid_replies")
            node.flap()
            within(PATIENCE_S, "a refusal of " + option, lambda: node.field("dhcp_invalid_replies") != before)
        expect("address", node.field("dhcp_address"), "none")
    node.await_log("the subnet overlaps one of the additional networks")


def replicates(node, address):
    """The cluster knows the node by that address, and writes reach it."""
    myself = node.id()
    for member in PRIMARY, node:
        within(PATIENCE_S, "%s in CLUSTER NODES of %r" % (address, member),
               lambda: "%s %s:6379@" % (myself, address) in member.call("CLUSTER", "NODES").decode())
    within(PATIENCE_S, "SET", lambda: PRIMARY.call("SET", "key", address) == b"OK")
    node.call("READONLY")
    within(PATIENCE_S, "replication", lambda: node.call("GET", "key") == address.encode())
    within(PATIENCE_S, "the replica's address", lambda: "ip=%s," % address in str(info(PRIMARY).values()))


def first_lease(node):
    node.flap()
    node.await_field("dhcp_lease_ok", "1")
    address, prefix = node.field("dhcp_address").split("/")
    expect("lease", (prefix, node.field("dhcp_gateway"), node.field("dhcp_server")), ("24", SERVER, SERVER))
    node.await_log("the gateway 10.66.0.1 of the static route to 10.91.0.0/16 is outside the leased subnet %s/24" % address)
    expect("a warning for a gateway in the subnet", "10.90.0.0" in (node.dir / "slotwire.log").read_text(), False)
    expect_mtu(address, SERVER, 1400)
    for _ in range(8):  # reaches both lcores
        expect("from the subnet", reply_from(address, SERVER, "PING")[0], b"+PONG\r\n")
    expect("from another network", reply_from(address, REMOTE, "PING")[0], b"+PONG\r\n")
    expect("metrics", Metrics(address).value("dhcp_lease_ok"), 1)
    expect("listener", "bind=%s," % address in info(node, "server")["listener0"], True)
    expect("through the gateway", node.source_towards(REMOTE), address)
    expect("floating-ip", b"own address" in node.call("CONFIG", "SET", "floating-ip", address), True)
    expect("REWRITE", node.call("CONFIG", "REWRITE"), b"OK")
    expect("CONFIG GET", node.call("CONFIG", "GET", "ip"), [b"ip", b"dhcp"])
    expect("the rewritten file", re.findall(r'^(?:ip|gateway) "?(\w+)', node.conf.read_text(), re.M), ["dhcp"])
    node.call("CLUSTER", "MEET", PRIMARY.host, PRIMARY.port)
    within(PATIENCE_S, "REPLICATE", lambda: node.call("CLUSTER", "REPLICATE", PRIMARY.id()) == b"OK")
    replicates(node, address)
    within(PATIENCE_S, "a renewal", lambda: node.field("dhcp_renewals") != "0")
    return address


def is_refused(address):
    try:
        socket.create_connection((address, 6379), timeout=1).close()
    except ConnectionRefusedError:
        return True
    return False


def crash(node, address):
    node.process.kill()
    node.process.wait()
    within(PATIENCE_S, "the guard answers for the leased address", lambda: is_refused(address))
    node.start()
    node.await_field("dhcp_address", address + "/24")
    replicates(node, address)


def renumbered(node, old):
    """The new lease is that of a cloud: a /32, with a gateway that only an on-link route makes reachable."""
    new = "10.77.0.200"
    routes = "%s/32,0.0.0.0,0.0.0.0/0,%s,10.89.0.0/16,%s" % (SERVER, SERVER, SECOND_GATEWAY)
    with contextlib.closing(Client(old, timeout=PATIENCE_S)) as client:
        expect("PING", client.call("PING"), b"PONG")
        node.link_set("down")
        with Dnsmasq("--dhcp-range=%s,%s,2m" % (new, new), "--dhcp-option=option:netmask,255.255.255.255",
                     "--dhcp-option=option:router,10.77.0.253", "--dhcp-option=121," + routes):
            node.link_set("up")
            node.await_field("dhcp_address", new + "/32")
            node.await_field("dhcp_lease_ok", "1")
        try:
            raise Failed("the old connection received %r" % client.sock.recv(1))
        except ConnectionResetError:
            pass
    node.await_log("DHCP: the lease of %s has been revoked" % old)
    expect("lease", [node.field("dhcp_" + name) for name in ("gateway", "routes", "leases_lost")], [SERVER, "2", "1"])
    expect("through the default route", node.source_towards(REMOTE), new)
    expect("through the second gateway", node.source_towards(BEHIND_SECOND), new)
    neighbours = subprocess.check_output(["ip", "neigh", "show", new], text=True)
    expect("the node has resolved the second gateway", "dev second" in neighbours, True)
    expect("a client with a /32", reply_from(new, SERVER, "PING")[0], b"+PONG\r\n")
    expect_mtu(new, SERVER, 1500)
    replicates(node, new)


# ---- router advertisements ----

def advertise(source, lifetime_s, preference=0, hop_limit=255):
    """Sends an advertisement that dnsmasq would not send."""
    with socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as s:
        bridge = socket.if_nametoindex("br0")
        s.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, hop_limit)
        s.setsockopt(socket.IPPROTO_IPV6, IPV6_FREEBIND, 1)  # no host may answer for the dead router
        s.bind((source, 0, 0, bridge))
        s.sendto(struct.pack(">BBHBBHII", 134, 0, 0, 64, preference << 3, lifetime_s, 0, 0), ("ff02::1", 0, 0, bridge))


def router_found(node):
    node.flap()
    node.await_field("ra_gateway", ROUTER)
    within(PATIENCE_S, "the lifetime", lambda: 0 < int(node.field("ra_gateway_remaining_seconds")) <= 1800)
    expect("through the router", node.source_towards(REMOTE6), node.ip6)
    expect_mtu(node.ip6, "fd77::254", 1380)


def advertise_dead_router(hop_limit=255):
    advertise(DEAD_ROUTER, 600, preference=1, hop_limit=hop_limit)


def routers_change(node):
    """No dnsmasq may send advertisements meanwhile."""
    advertise_dead_router(hop_limit=254)
    node.await_field("ra_invalid", "1")
    expect("after an invalid advertisement", node.field("ra_gateway"), ROUTER)
    advertise_dead_router()
    node.await_log("default router is " + DEAD_ROUTER)
    expect("through the reachable router", node.source_towards(REMOTE6), node.ip6)
    node.await_field("ra_gateway", ROUTER)
    advertise(ROUTER, 1)
    node.await_field("ra_routers", "1")


def gateway6_wins(node):
    advertise_dead_router()
    node.await_field("ra_gateway", DEAD_ROUTER)
    expect("through gateway6", node.source_towards(REMOTE6), node.ip6)
    expect("the router that gateway6 overrides", node.field("ra_gateway"), DEAD_ROUTER)


def network_set_up():
    """The bridge is a router, and answers ARP only for its own addresses. The second gateway has its own MAC."""
    for name, value in (("ipv4/ip_forward", 1), ("ipv4/conf/all/arp_ignore", 1), ("ipv4/conf/all/rp_filter", 0),
                        ("ipv6/conf/br0/accept_ra", 0)):
        pathlib.Path("/proc/sys/net", name).write_text(str(value), encoding="ascii")
    for command in ("addr flush dev br0 scope link", "addr add %s/64 dev br0 nodad" % ROUTER,
                    "link add second type veth peer name second-port", "link set second-port master br0 up",
                    "addr add %s/32 dev second" % SECOND_GATEWAY, "link set second up",
                    *("addr add %s dev lo" % address for address in (REMOTE, BEHIND_SECOND, REMOTE6))):
        run("ip " + command)
    pathlib.Path("/proc/sys/net/ipv4/conf/second/rp_filter").write_text("0", encoding="ascii")


def main():
    network_set_up()
    expect("ADDSLOTSRANGE", PRIMARY.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383), b"OK")
    leased = Started(2, "ip dhcp", "metrics-port 9121", "ip6-accept-ra yes", "gateway6 fd77::254",
                     "networks name=backend,ip=10.76.0.1/24", "routes 10.90.0.0/16=10.77.0.253 10.91.0.0/16=10.66.0.1")
    routed = Started(3, "ip6-accept-ra yes")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        started = pool.submit(routed.start)
        without_server(leased)
        address_in_use(leased)
        clashing_leases(leased)
        started.result()
        with Dnsmasq("--dhcp-range=10.77.0.100,10.77.0.199,2m", "--dhcp-option=option:mtu,1400", RENEW_SOON,
                     "--dhcp-range=fd77::,ra-only", "--ra-param=br0,mtu:1380,600,1800"):
            found = pool.submit(router_found, routed)
            address = first_lease(leased)
            found.result()
            crash(leased, address)
        changed = pool.submit(routers_change, routed)
        renumbered(leased, address)
        changed.result()
    gateway6_wins(leased)
    for node in leased, routed:
        node.client.send("SHUTDOWN", "NOSAVE")
    for node in leased, routed:
        node.await_exit()


end_with(main)
