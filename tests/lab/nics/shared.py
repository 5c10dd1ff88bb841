"""Tests of `nic af_xdp:eth0,shared`. The node runs as nobody on a host of its own, and the test is a remote client.
A connection that the node's own stack serves is one that the host's kernel does not list. usage: shared.py PART"""
import contextlib
import glob
import itertools
import os
import pathlib
import random
import re
import select
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import threading

from tests.lib import cluster
from tests.lib.cluster import BINARY, Ours, all_ok, await_link, end_with, expect, ok, on_owners, tool_ok, within
from tests.lib.kernel_node import Host, Kernel, Shared, run
from tests.lib.pod_network import SYN, Pod, bpf
from tests.lib.resp import Client, Closed
from tests.lib.stock import info

OPEN = "protected-mode no", "hugepages no", "packet-buffers 4096", "xdp-bypass-outgoing yes"
LARGE = random.Random(1).randbytes(300000)
ECHO_PORT = 7
# Without multi-buffer AF_XDP, generic XDP cannot deliver the unsegmented packets of a veth peer.
MULTI_BUFFER = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) >= (6, 6)


def on(host, script):
    with host.inside():
        return run("sh", "-ec", script)


def kernel_connections(host, condition):
    return len(on(host, f"ss -Htn state established '( {condition} )'").splitlines())


def has_program(host):
    return "xdp" in on(host, "ip link show eth0")


def path(node):
    fields = info(node.machine.client(), "slotwire")
    expect("shared_bypass", fields["shared_bypass"], "1" if fields["shared_obstacle"] == "none" else "0")
    return fields["port_driver"], fields["shared_obstacle"]


def exchange(client):
    expect("SET", client.call("SET", "large", LARGE), b"OK")
    expect("GET", client.call("GET", "large") == LARGE, True)


def bypassing_client(host, address, port=6379):
    client = Client(address, port, timeout=60)
    exchange(client)
    expect(f"the kernel's connections to {address}",
           kernel_connections(host, f"dport = :{client.sock.getsockname()[1]}"), 0)
    return client


def is_reset(client):
    try:
        client.read()
    except (Closed, ConnectionResetError):
        return True
    return False


def is_refused(address, port=6379):
    try:
        socket.create_connection((address, port), 60).close()
    except ConnectionRefusedError:
        return True
    return False


class Echo:
    """Another service of the host, with one connection to it."""

    def __init__(self, host, address=None, port=ECHO_PORT):
        with host.inside():
            listener = socket.create_server(("::", port), family=socket.AF_INET6, dualstack_ipv6=True)
        self.client = socket.create_connection((address or host.ip, port), 60)
        self.server, _ = listener.accept()
        listener.close()

    def check(self):
        for sender, receiver in (self.client, self.server), (self.server, self.client):
            thread = threading.Thread(target=sender.sendall, args=(LARGE,))
            thread.start()
            receiver.settimeout(60)
            expect("the host's own transfer", receiver.makefile("rb").read(len(LARGE)) == LARGE, True)
            thread.join()


def test_queues():
    for number, (queues, lcores) in enumerate(((1, 1), (4, 1), (1, 3), (3, 2)), 2):
        host = Host(number, queues)
        echo = Echo(host)
        mode = "native" if number % 2 or not MULTI_BUFFER else "generic"
        with Shared(host, *OPEN, f"lcores {lcores}", f"xdp-mode {mode}") as node:
            expect("the path", path(node), ("xdp_" + mode, "none"))
            with open(f"/proc/{node.pid()}/status") as status:
                expect("capabilities", int(status.read().split("CapPrm:")[1].split()[0], 16), 0)
            clients = [bypassing_client(host, address) for address in (host.ip, host.ip6) * 6]
            for client in clients:
                expect("PING", client.call("PING"), b"PONG")
            assert int(info(node, "slotwire")["tcp_fast_path_in"]) > 0
            for address in "127.0.0.1", host.ip, host.ip6:
                exchange(host.client(address))
            echo.check()
        expect("the program after a shutdown", has_program(host), False)
        echo.check()


def test_access():
    host = Host(2)
    on(host, "ip addr add 10.77.0.102/24 dev eth0")
    with Shared(host, "hugepages no", "enable-protected-configs yes"):
        local = host.client()
        expect("protected mode", Client(host.ip).read()[:6], b"DENIED")
        ok(local, "CONFIG", "SET", "protected-mode", "no")
        old = [bypassing_client(host, address) for address in (host.ip, host.ip6, "10.77.0.102")]

        ok(local, "CONFIG", "SET", "bind", f"127.0.0.1 {host.ip}")
        expect("addresses outside bind", [is_refused(host.ip6), is_refused("10.77.0.102")], [True, True])
        ok(old[0], "CONFIG", "SET", "port", 6400)
        expect("the former port", is_refused(host.ip), True)
        bypassing_client(host, host.ip, 6400)
        for client in old:
            exchange(client)
        Echo(host, port=6379).check()

    # The ports that the node reserves for outgoing connections must not include its own listening ports.
    on(host, "sysctl -qw net.ipv4.ip_local_port_range='40000 40009'")
    with Shared(host, *OPEN, "metrics-port 40003", port=40001):
        bypassing_client(host, host.ip, 40001)
        on(host, "sysctl -qw net.ipv4.ip_local_port_range='41000 42000'")
        within(60, "the node is healthy", lambda: health(host, 40003) == "ok\n")


def is_dropped(address, port):
    try:
        socket.create_connection((address, port), 1.5).close()
    except TimeoutError:
        return True
    return False


def test_firewall():
    """The firewall judges each connection once, by rules that may change while the node runs."""
    host, primary = Host(2), Ours(1)
    addresses = host.ip, host.ip6

    def rules(*lines):
        on(host, "nft 'flush table inet f; %s'" % "; ".join("add rule inet f " + line for line in lines))

    on(host, "nft 'add table inet f; add chain inet f in { type filter hook input priority 0; }; "
       "add chain inet f out { type filter hook output priority 0; }'")
    with Shared(host, "protected-mode no", "hugepages no", "lcores 2") as node:
        local = host.client()
        # As ufw and firewalld do it.
        rules("in ct state established,related accept", "in iif eth0 tcp dport 6379 ct state new counter accept",
              "in iif eth0 meta l4proto tcp drop")
        clients = [bypassing_client(host, address) for address in addresses * 4]
        expect("packets that the rule has seen", int(re.search(r"packets (\d+)", on(host, "nft list ruleset"))[1]), len(clients))

        rules("in iif eth0 meta l4proto tcp drop")
        expect("dropped clients", [is_dropped(address, 6379) for address in addresses], [True, True])
        ok(local, "CONFIG", "SET", "port", 6400)
        expect("a dropped client of a new listener", is_dropped(host.ip, 6400), True)
        for client in clients:
            exchange(client)
        rules("in iif eth0 tcp dport 6400 reject with tcp reset")
        expect("rejected clients", [is_refused(address, 6400) for address in addresses], [True, True])

        rules(f"out ip daddr {primary.host} tcp dport 6379 reject with tcp reset")
        bypassing_client(host, host.ip, 6400)
        ok(local, "SET", "key", "value")
        migrate = "MIGRATE", primary.host, primary.port, "key", 0, 10000
        expect("an outgoing connection", local.call(*migrate)[:5], b"IOERR")
        ok(local, "CONFIG", "SET", "xdp-bypass-outgoing", "yes")
        ok(local, *migrate)
        expect("connections that count as a lost bypass", info(local, "slotwire")["shared_kernel_connections"], "0")
        assert not node.has_logged("miss the XDP hook")


def test_changes():
    """The clients are on the far side of a router, which is the lab's namespace."""
    host, remote = Host(2), Host(3)
    run("sh", "-ec", "sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1; ip link set sw3 nomaster; "
        "ip addr add 10.78.0.254/24 dev sw3; ip addr add fd78::254/64 dev sw3 nodad")
    on(remote, "ip addr flush dev eth0 scope global; ip addr add 10.78.0.3/24 dev eth0; "
       "ip addr add fd78::3/64 dev eth0 nodad; ip route add default via 10.78.0.254; ip route add default via fd78::254")
    on(host, "ip route add default via 10.77.0.254; ip route add default via fd77::254")

    def connect(address):
        with remote.inside():
            client = Client(address, timeout=60)
        exchange(client)
        expect("the kernel's connections", kernel_connections(host, f"dport = :{client.sock.getsockname()[1]}"), 0)
        return client

    def check(clients):
        for client in clients:
            exchange(client)

    with Shared(host, *OPEN, "lcores 2") as node:
        clients = [connect(host.ip), connect(host.ip6)]

        # The router has a new MAC address, and announces it.
        run("sh", "-ec", "sysctl -qw net.ipv4.conf.br0.arp_notify=1 net.ipv6.conf.br0.ndisc_notify=1; "
            "ip link set br0 address 02:00:00:00:77:fd")
        check(clients)

        # The former gateway no longer accepts the host's packets, and the routes lead to another address.
        on(host, "ip neigh replace 10.77.0.254 lladdr 02:00:00:00:00:99 dev eth0; "
           "ip neigh replace fd77::254 lladdr 02:00:00:00:00:99 dev eth0")
        run("sh", "-ec", "ip addr add 10.77.0.253/24 dev br0; ip addr add fd77::253/64 dev br0 nodad")
        on(host, "ip route replace default via 10.77.0.253; ip route replace default via fd77::253")
        check(clients)
        on(host, "ip neigh del 10.77.0.254 dev eth0; ip neigh del fd77::254 dev eth0")

        # A lease is renewed, and then replaced.
        on(host, "ip addr add 10.77.0.50/24 dev eth0 valid_lft 600 preferred_lft 600")
        within(60, "the node has the address", lambda: served_by_node(host, "10.77.0.50"))
        leased = connect("10.77.0.50")
        on(host, "ip addr change 10.77.0.50/24 dev eth0 valid_lft 900 preferred_lft 900")
        check([leased, *clients])
        on(host, "ip addr del 10.77.0.50/24 dev eth0")
        expect("the client of a removed address is reset", is_reset(leased), True)

        run("ip", "link", "set", "br0", "mtu", 1400)
        on(host, "ip link set eth0 mtu 1400")
        check(clients)
        expect("black holes", info(node, "slotwire")["tcp_pmtu_black_holes"], "0")

        # Only the router knows the smaller MTU of the next link. Each stack needs its own ICMP errors.
        with remote.inside():
            echoes = [Echo(host, address) for address in (host.ip, host.ip6)]
        reduced = int(info(node, "slotwire")["tcp_pmtu_reduced"])
        run("sh", "-ec", "ip route change 10.78.0.0/24 dev sw3 mtu lock 1300; "
            "ip route add fd78::3/128 dev sw3 mtu lock 1300")
        check(clients)
        counters = info(node, "slotwire")
        expect("path MTU discovery", (int(counters["tcp_pmtu_reduced"]) - reduced, counters["tcp_pmtu_black_holes"]), (2, "0"))
        for echo in echoes:
            echo.check()

        # The kernel lists more new addresses than the node can serve before the clients' IPv6 address.
        on(host, "for i in $(seq 100 140); do ip addr add 10.77.0.$i/24 dev eth0; done; ip addr del 10.77.0.100/24 dev eth0")
        within(60, "the node has a further address", lambda: served_by_node(host, "10.77.0.130"))
        check(clients)


def served_by_node(host, address, source=None):
    connect = source.client if source else Client
    with contextlib.suppress(Closed, ConnectionResetError), contextlib.closing(connect(address)) as client:
        return client.call("PING") == b"PONG" and kernel_connections(host, f"dport = :{client.sock.getsockname()[1]}") == 0
    return False


def refusal(node, *arguments):
    node.launch(*arguments)
    expect("exit status", node.process.wait(120), 1)
    return node.log()[node.logged:]


@contextlib.contextmanager
def link_changes(peer):
    """Collects the notifications for this end of a veth pair, whose offloads change with a native program at the other."""
    found = []
    monitor = subprocess.Popen(["ip", "-o", "monitor", "link"], stdout=subprocess.PIPE, text=True)

    def mark(mtu):
        run("sh", "-ec", f"ip link set lo mtu 65536; ip link set lo mtu {mtu}")
        return select.select([monitor.stdout], [], [], 0.1)[0]

    try:
        within(60, "the monitor runs", lambda: mark(60000))
        yield found
        mark(60001)
        found.extend(line for line in itertools.takewhile(lambda text: "mtu 60001" not in text, monitor.stdout) if peer in line)
    finally:
        monitor.kill()
        monitor.wait()


def program_detach(node):
    """As bpftool link detach."""
    get_fd_by_id, detach = 30, 34
    descriptors = [pathlib.Path(name).read_text() for name in glob.glob(f"/proc/{node.pid()}/fdinfo/*")]
    link_id, = re.findall(r"link_type:\txdp\nlink_id:\t(\d+)", "".join(descriptors))
    link = bpf(get_fd_by_id, struct.pack("I", int(link_id)))
    bpf(detach, struct.pack("I", link))
    os.close(link)


def test_faults():
    host = Host(2)
    echo = Echo(host)
    settings = on(host, "ip -d link show eth0; ip addr show eth0 scope global")
    with Shared(host, *OPEN, "xdp-mode native", "tcp-backlog 16") as node:
        client = bypassing_client(host, host.ip)
        second = Shared(host, *OPEN, port=6380)
        assert "already has the XDP program" in refusal(second)
        with host.inside():
            doctor = subprocess.run([BINARY, "doctor", "--nic", Shared.nic], capture_output=True, text=True)
        assert doctor.returncode == 1 and "already has the XDP program" in doctor.stdout, doctor

        # More packets than the stopped node's socket can hold.
        node.process.send_signal(signal.SIGSTOP)
        for _ in range(5000):
            with socket.socket() as knock:
                knock.setblocking(False)
                knock.connect_ex((host.ip, 6379))
        echo.check()
        node.process.send_signal(signal.SIGCONT)
        exchange(client)
        within(60, "the node counts the lost packets", lambda: info(node, "slotwire")["port_rx_missed"] != "0")

        # Handshakes that never finish fill the backlog, so the next client gets a SYN cookie.
        run("nft", "add table inet f; add chain inet f in { type filter hook input priority 0; }; "
            "add rule inet f in tcp dport 2000-2099 drop")
        cookies = int(info(node, "slotwire")["tcp_syn_cookies_good"])
        for port in range(2000, 2100):
            with socket.socket() as knock:
                knock.setblocking(False)
                knock.bind(("", port))
                knock.connect_ex((host.ip, 6379))
        bypassing_client(host, host.ip)
        assert int(info(node, "slotwire")["tcp_syn_cookies_good"]) > cookies

        idle = [client, bypassing_client(host, host.ip6)]
        node.kill()
        expect("idle clients are reset", [is_reset(client) for client in idle], [True, True])
        echo.check()
        within(60, "the program is gone", lambda: not has_program(host))
        expect("new clients are refused", is_refused(host.ip), True)

        with link_changes("sw2") as changes:
            with open(node.directory + "/dump.rdb", "w") as file:
                file.write("REDIS0010\xfe")
            refusal(node)
            os.remove(node.directory + "/dump.rdb")
            refusal(node, "--bind", "10.77.0.99")
            refusal(node, "--aclfile", node.config)
        expect("attachments during the failed starts", changes, [])
        within(60, "the interface is as before",
               lambda: on(host, "ip -d link show eth0; ip addr show eth0 scope global") == settings)
        echo.check()

        second.capabilities = ()
        assert "CAP_NET_RAW, CAP_NET_ADMIN, CAP_BPF" in refusal(second)
        assert "not available on a shared interface" in refusal(second, "--ip", "10.77.0.9/24")

        with link_changes("sw2") as changes:
            node.start()
        assert changes, "the monitor does not show an attachment"

        program_detach(node)
        within(60, "the node attaches its program again", lambda: has_program(host) and served_by_node(host, host.ip))

        on(host, "ip link set eth0 down; ip link set eth0 up")
        within(60, "the node serves after the link was down", lambda: served_by_node(host, host.ip))


def segment_for_old_kernels(peer):
    if not MULTI_BUFFER:
        run("ip", "link", "set", peer, "gso_max_segs", 1)


def health(host, port=9121):
    return on(host, f"curl -s --noproxy '*' http://127.0.0.1:{port}/healthz")


def test_removal():
    """The interface is removed and returns. The node keeps its data, and continues on kernel sockets."""
    host, elsewhere, primary = Host(2), Host(3), Ours(1)
    configure = f"ip link set eth0 up; ip addr add {host.ip}/24 dev eth0"
    on(elsewhere, "ip link del eth0")

    def check_recovery(node):
        within(60, "the node reports the removal", lambda: node.has_logged("has been removed"))
        within(60, "the node is healthy", lambda: health(host) == "ok\n")
        expect("the path", path(node), ("kernel", "removed"))
        client = Client(host.ip, timeout=60)
        expect("the data", client.call("GET", "large") == LARGE, True)
        ok(client, "REPLICAOF", primary.host, primary.port)
        within(60, "the link to the primary", lambda: info(client, "replication")["master_link_status"] == "up")

    with Shared(host, *OPEN, "metrics-port 9121") as node:
        local = host.client()
        bypassing_client(host, host.ip)
        on(host, "ip link del eth0")
        within(60, "the node is unhealthy", lambda: health(host) == "link: the link is down\n")
        exchange(local)
        sleeps = int(info(local, "slotwire")["lcore_sleeps"])
        within(60, "the lcore still sleeps", lambda: int(info(local, "slotwire")["lcore_sleeps"]) > sleeps)
        run("ip", "link", "add", "sw2", "master", "br0", "up", "type", "veth", "peer", "name", "eth0", "index", 77,
            "netns", host.holder.pid)
        run("ip", "neigh", "flush", "dev", "br0")
        on(host, configure)
        check_recovery(node)

    # The interface keeps its index and its program, but the kernel has unbound the node's sockets.
    with Shared(host, *OPEN, "metrics-port 9121") as node:
        bypassing_client(host, host.ip)
        node.process.send_signal(signal.SIGSTOP)
        on(host, f"ip link set eth0 netns {elsewhere.holder.pid}")
        on(elsewhere, f"ip link set eth0 netns {host.holder.pid}")
        on(host, configure)
        node.process.send_signal(signal.SIGCONT)
        check_recovery(node)


def test_macs():
    """The node accepts the MAC addresses with which the kernel would receive its clients' packets."""
    host = Host(2)
    with Shared(host, *OPEN):
        # By default, a macvlan device also answers ARP requests for the addresses of its parent.
        on(host, "ip link add name shim link eth0 address 02:00:00:00:77:aa up type macvlan")
        for address in host.ip, host.ip6:
            run("ip", "neigh", "replace", address, "lladdr", "02:00:00:00:77:aa", "dev", "br0")
            bypassing_client(host, address)

    # All ipvlan devices of one parent have its MAC address.
    host = Host(3)
    run("sh", "-ec", f"ip link set sw3 nomaster address 02:00:00:00:77:bb; ip route add {host.ip} dev sw3")
    on(host, "ip link set eth0 address 02:00:00:00:77:bb")
    with Shared(host, *OPEN):
        bypassing_client(host, host.ip)


def test_bridge():
    """The addresses belong to a bridge, whose port must not merge segments before Linux 6.6."""
    host = Host(2)
    segment_for_old_kernels("sw2")
    on(host, f"ip addr flush dev eth0; ip link add br0 up type bridge forward_delay 0; ip link set eth0 master br0; "
       f"ip addr add {host.ip}/24 dev br0; ethtool -K eth0 gro on")
    own_sysfs = "unshare", "--mount", "sh", "-ec", 'mount -t sysfs none /sys; exec "$@"', "sh"
    node = Shared(host, *OPEN, prefix=own_sysfs)
    assert "is a port of br0" in refusal(node)
    node.nic = "af_xdp:br0,shared"
    if not MULTI_BUFFER:
        assert "ethtool -K eth0 gro off" in refusal(node)
        on(host, "ethtool -K eth0 gro off")
    with node:
        bypassing_client(host, host.ip)


def test_outgoing():
    """A connection uses the node's own stack if, and only if, the kernel routes it through the shared interface."""
    host, primary = Host(2), Ours(1)
    ok(primary, "SET", "key", LARGE)
    with Shared(host, *OPEN, "lcores 2") as node:
        def replicate(address, port, kernel_sockets):
            ok(node, "REPLICAOF", "NO", "ONE")
            ok(node, "FLUSHALL")
            ok(node, "REPLICAOF", address, port)
            await_link(node)
            expect("the key", node.call("GET", "key") == LARGE, True)
            within(10, "the lag probe has its connection too", lambda: info(node, "everything")["replica_lag_ms"] != "-1")
            expect(f"kernel sockets to {address}", kernel_connections(host, f"dport = :{port}"), kernel_sockets)

        replicate("10.77.0.1", 6379, 0)
        replicate("fd77::1", 6379, 0)
        with Kernel(host, "protected-mode no", port=6380) as neighbour:
            ok(neighbour, "SET", "key", LARGE)
            replicate(host.ip, 6380, 2)

        # A rule, which the main table does not show, selects another interface.
        run("ip", "link", "add", "side", "master", "br0", "up", "type", "veth", "peer", "name", "eth1", "netns", host.holder.pid)
        on(host, "sysctl -qw net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.rp_filter=0; "
           "ip addr add 10.77.0.102/32 dev eth1; ip link set eth1 up; "
           "ip route add 10.77.0.1 dev eth1 src 10.77.0.102 table 7; ip rule add to 10.77.0.1 table 7")
        expect("a client on the other interface", Client("10.77.0.102").call("GET", "key") == LARGE, True)
        replicate("10.77.0.1", 6379, 2)


def test_jumbo():
    """The bypass survives changes of the MTU, behind a firewall that admits only the SYN of each client."""
    host = Host(2)
    echo = Echo(host)
    on(host, "nft 'add table inet f; add chain inet f in { type filter hook input priority 0; }; "
       "add rule inet f in iif eth0 tcp dport 6379 tcp flags ack drop'")
    jumbo_mode = "xdp_native" if MULTI_BUFFER else "xdp_generic"

    def await_mode(mode):
        within(60, mode, lambda: path(node) == (mode, "none") and served_by_node(host, host.ip))
        bypassing_client(host, host.ip)
        echo.check()

    def forecast():
        with host.inside():
            return subprocess.run([BINARY, "doctor", "--nic", Shared.nic, "--xdp-mode", "native"], capture_output=True,
                                  text=True).stdout

    segment_for_old_kernels("sw2")
    with Shared(host, *OPEN, "xdp-mode native") as node:
        for mtu, mode in (9001, jumbo_mode), (1500, "xdp_native"), (9001, jumbo_mode):
            run("ip", "link", "set", "sw2", "mtu", min(mtu, 1500))
            on(host, f"ip link set eth0 mtu {mtu}")
            within(60, "the peer accepts the MTU", lambda: subprocess.run(["ip", "link", "set", "sw2", "mtu", str(mtu)]).returncode == 0)
            await_mode(mode)
        node.stop()
        assert ("veth: native XDP" if MULTI_BUFFER else "ip link set dev eth0 mtu 3506") in forecast(), forecast()
        node.start()
        await_mode(jumbo_mode)


def test_nat():
    """The host masquerades a container's connections with the ports on which the node listens and connects."""
    host, container, primary = Host(2), Host(3), Ours(1)
    run("ip", "link", "set", "sw3", "netns", host.holder.pid)
    on(host, "sysctl -qw net.ipv4.ip_forward=1; ip addr add 172.17.0.1/24 dev sw3; ip link set sw3 up; "
       "nft 'add table ip nat; add chain ip nat out { type nat hook postrouting priority 100; }'")
    on(container, "ip addr flush dev eth0; ip addr add 172.17.0.2/24 dev eth0; ip route add default via 172.17.0.1")

    def masquerade(port):
        on(host, f"nft 'flush chain ip nat out; add rule ip nat out iif sw3 meta l4proto tcp masquerade to :{port}'")

    def container_client(port):
        masquerade(port)
        client = container.client(primary.host, primary.port, timeout=60)
        assert b" addr=%s:%d " % (host.ip.encode(), port) in client.call("CLIENT", "INFO")
        exchange(client)
        return client

    older = container_client(6380)
    with Shared(host, *OPEN, port=6380) as node:
        exchange(older)
        own = bypassing_client(host, host.ip, 6380)
        with container.inside():
            expect("a refused connection", is_refused(primary.host, 9), True)
        ok(node, "CONFIG", "SET", "port", 6379)
        container_client(6379)
        exchange(own)

        # A connection that the node has closed leaves no claim on its ports.
        ok(own, "REPLICAOF", primary.host, primary.port)
        await_link(own)
        link, = [line for line in primary.call("CLIENT", "LIST").decode().splitlines() if "flags=S" in line]
        expect("CLIENT KILL", primary.call("CLIENT", "KILL", "TYPE", "replica"), 1)
        ok(own, "REPLICAOF", "NO", "ONE")
        container_client(int(re.search(r" addr=\S+:(\d+)", link)[1]))


def test_added_queues():
    host, primary = Host(2, 4), Ours(1)
    on(host, "ethtool -L eth0 rx 1 tx 1")
    with Shared(host, *OPEN) as node:
        local = host.client()

        def migrate():
            ok(local, "SET", "key", "value")
            ok(local, "MIGRATE", primary.host, primary.port, "key", 0, 60000, "REPLACE")

        on(host, "ethtool -L eth0 rx 4")
        within(60, "the kernel's path", lambda: path(node) == ("kernel", "queues"))
        within(60, "the node reports the queues", lambda: node.has_logged("has 4 RX queues"))
        migrate()
        by_kernel = [Client(host.ip, timeout=60) for _ in range(8)]
        for client in by_kernel:
            exchange(client)
        assert int(info(local, "slotwire")["shared_kernel_connections"]) >= len(by_kernel) + 1

        on(host, "ethtool -L eth0 rx 1 tx 1")
        within(60, "the bypass", lambda: path(node)[1] == "none")
        bypassing_client(host, host.ip)
        for client in by_kernel:
            exchange(client)


def test_detour():
    """A client's packets arrive on another interface for a while."""
    host = Host(2)
    run("ip", "link", "add", "side", "up", "type", "veth", "peer", "name", "eth1", "netns", host.holder.pid)
    on(host, "sysctl -qw net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.eth1.rp_filter=0; ip link set eth1 up")
    mac = on(host, "ip -br link show eth1").split()[2]
    with Shared(host, *OPEN):
        client = bypassing_client(host, host.ip)
        run("sh", "-ec", f"ip neigh add {host.ip} lladdr {mac} dev side; ip route add {host.ip} dev side src 10.77.0.254")
        client.send("PING")
        expect("the connection is reset", is_reset(client), True)
        exchange(Client(host.ip, timeout=60))
        run("ip", "route", "del", host.ip)
        within(60, "the detour ends", lambda: served_by_node(host, host.ip))
        bypassing_client(host, host.ip)


def test_pods():
    """Pods whose packets skip the native hook of their veth pair."""
    if not MULTI_BUFFER:
        print("skipped: the imitation needs tcx, of Linux 6.6")
        sys.exit(77)
    primary = Host(2)
    on(primary, "ip route add 10.78.0.0/16 via 10.77.0.254")
    run("sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv4.conf.all.send_redirects=0", "net.ipv4.conf.br0.send_redirects=0")

    def replicate(node, kernel_sockets):
        local = node.machine.client()
        ok(local, "REPLICAOF", "NO", "ONE")
        ok(local, "REPLICAOF", primary.ip, 6400)
        await_link(local)
        within(10, "the lag probe has its connection too", lambda: info(local, "everything")["replica_lag_ms"] != "-1")
        expect("kernel sockets to the primary", kernel_connections(node.machine, "dport = :6400"), kernel_sockets)
        ok(local, "REPLICAOF", "NO", "ONE")

    def is_served(address):
        with contextlib.suppress(Closed, ConnectionResetError):
            return Client(address, timeout=60).call("PING") == b"PONG"
        return False

    with Kernel(primary, "protected-mode no", port=6400):
        for number, passed_flags in (3, 0), (4, SYN):
            pod = Pod(number)
            pod.feed(passed_flags)
            with Shared(pod, *OPEN) as node:
                bypassing_client(pod, pod.ip)
                replicate(node, 0)
                expect("the path", path(node), ("xdp_generic", "none"))

            # Older kernels have only this mode. A peer's first connection may fail.
            with Shared(pod, *OPEN, "xdp-mode native") as node:
                within(60, "a client is served", lambda: is_served(pod.ip))
                expect("the next clients are served", [is_served(pod.ip) for _ in range(5)], [True] * 5)
                replicate(node, 2)
                expect("a later client is served", is_served(pod.ip), True)
                within(60, "the node reports the detour", lambda: node.has_logged("miss the XDP hook"))
                pod.route()
                within(60, "the bypass for clients", lambda: served_by_node(pod, pod.ip))
                within(60, "the bypass for the primary's host", lambda: served_by_node(pod, pod.ip, primary))
                replicate(node, 0)


def await_links(nodes, primary):
    for node in nodes:
        within(120, "all links are up", lambda: len(node.call("CLUSTER", "LINKS")) == 2 * (len(nodes) - 1)
               and b"disconnected" not in node.call("CLUSTER", "NODES") and node.call("CLUSTER", "REPLICAS", primary.id()))


def test_cluster():
    """Four primaries and a replica on shared interfaces join a Valkey node, and detect a crash."""
    directives = *OPEN, "cluster-enabled yes", "cluster-node-timeout 30000", "cluster-bus-port-protected-mode no"
    with contextlib.ExitStack() as stack:
        victim, *others, replica = [stack.enter_context(Shared(Host(i), *directives)) for i in range(2, 7)]
        valkey, = cluster.stock_nodes([7500], tempfile.mkdtemp(), 30000)
        stack.callback(cluster.end_stock, [valkey])
        nodes = [victim, *others, valkey]
        tool_ok("create", *nodes, "--cluster-yes")
        nodes.append(replica)
        for node in nodes[:-1]:
            ok(replica, "CLUSTER", "MEET", node.host, node.port)
        all_ok(nodes, 120)
        ok(replica, "CLUSTER", "REPLICATE", victim.id())
        await_link(replica)
        keys = [b"key%d" % i for i in range(200)]
        on_owners(nodes, [(key, "SET", key, key) for key in keys])
        within(120, "the replica has the keys", lambda: replica.call("DBSIZE") == victim.call("DBSIZE"))
        await_links(nodes, victim)
        expect("the kernel's connections", kernel_connections(victim.machine, "sport > :0"), 0)

        others[0].stop()
        others[0].start()
        all_ok(nodes, 120)
        await_links(nodes, victim)
        assert not any(node.has_logged("has died") for node in [victim, *others]), "a shutdown counts as a crash"
        on_owners(nodes, [(key, "SET", key, key) for key in keys])
        expect("WAIT", victim.call("WAIT", 1, 15000), 1)

        dead = victim.id()
        victim.kill()
        nodes.remove(victim)
        within(120, "the early failover", lambda: all(
            replica.host.encode() in [shard[2][0] for shard in node.call("CLUSTER", "SLOTS")] for node in nodes))
        assert all(node.has_logged(f"The process of node {dead} has died") for node in others)
        expect("the keys", on_owners(nodes, [(key, "GET", key) for key in keys]), keys)


end_with(globals()["test_" + sys.argv[1]])
