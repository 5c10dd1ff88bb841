"""Tests of `nic kernel`. The test is a remote client: the nodes run in other network namespaces. usage: kernel.py PART"""
import contextlib
import functools
import http.client
import os
import random
import re
import socket
import ssl
import subprocess
import sys
import tempfile

from tests.lib import cluster
from tests.lib.blocked import leave_behind_input
from tests.lib.cluster import BINARY, Ours, all_ok, await_link, end_with, expect, on_owners, promote, tool_ok, within
from tests.lib.kernel_node import Host, Kernel, run
from tests.lib.resp import Client, Closed
from tests.lib.stock import Stock, info

OPEN = "protected-mode no", "enable-debug-command yes"
# No node times out during a test, however slow the machine is.
CLUSTER = (*OPEN, "cluster-enabled yes", "cluster-bus-port-protected-mode no", "cluster-node-timeout 600000",
           "cluster-allow-replica-migration no")


@functools.cache
def certificates():
    directory = tempfile.mkdtemp()
    run(os.path.join(cluster.ROOT, "tests/lib/certificates"), directory)
    run("chmod", "-R", "a+rX", directory)
    return directory


def tls_directives():
    d = certificates()
    return "tls-port 7000", f"tls-cert-file {d}/node.crt", f"tls-key-file {d}/node.key", f"tls-ca-cert-file {d}/ca.crt"


def tls_client(address):
    context = ssl.create_default_context(cafile=certificates() + "/ca.crt")
    context.load_cert_chain(certificates() + "/client.crt", certificates() + "/client.key")
    return Client(address, 7000, tls=context)


def ok(client, *words):
    expect(words, client.call(*words), b"OK")


def fails(reply, *texts):
    assert isinstance(reply, cluster.Error) and all(text.encode() in reply for text in texts), reply


def listens(address, port=6379):
    try:
        socket.create_connection((address, port), 60).close()
    except ConnectionRefusedError:
        return False
    return True


def http_get(address, path):
    connection = http.client.HTTPConnection(address, 9121, timeout=60)
    connection.request("GET", path)
    response = connection.getresponse()
    return response.status, response.read()


def test_access():
    host = Host(2)
    with Kernel(host, "lcores 2", "enable-debug-command local", "enable-protected-configs local", "metrics-port 9121",
                "tcp-keepalive 77", "dscp-clients 10", *tls_directives()) as node:
        with open(f"/proc/{node.pid()}/status") as status:
            assert re.search(r"Uid:\s+65534\b.*CapEff:\s+0+\n", status.read(), re.S)
        local = host.client()
        expect("defaults", [local.call("CONFIG", "GET", name)[1] for name in ("protected-mode", "bind")],
               [b"yes", b"* -::*"])
        expect("multiplexing_api", info(local, "server")["multiplexing_api"], "epoll")

        # Only the peer's address counts: not its subnet, and not that it is on the same host.
        for client in Client(host.ip), Client(host.ip6), tls_client(host.ip), host.client(host.ip):
            fails(client.read(), "DENIED", "loopback interface")
        fails(host.client(source=(host.ip, 0)).read(), "DENIED")
        expect("remote metrics", [http_get(address, "/metrics")[0] for address in (host.ip, host.ip6)], [403, 403])
        for allowed, statuses in (host.ip + "/24", [200, 403]), ("::/0", [403, 200]), ("", [403, 403]):
            ok(local, "CONFIG", "SET", "metrics-allow", allowed)
            expect("metrics-allow " + allowed, [http_get(at, "/metrics")[0] for at in (host.ip, host.ip6)], statuses)
            fails(Client(host.ip).read(), "DENIED")
        with host.inside():  # the check fails while an lcore is stalled
            within(60, "the local health check passes", lambda: http_get("127.0.0.1", "/readyz") == (200, b"ok\n"))
        for client in local, host.client("::1"), host.client("127.0.0.2"):
            ok(client, "DEBUG", "SLEEP", "0")
            ok(client, "CONFIG", "SET", "dbfilename", "a.rdb")

        ok(local, "CONFIG", "SET", "requirepass", "secret")
        for client in Client(host.ip), Client(host.ip6), tls_client(host.ip), tls_client(host.ip6):
            fails(client.call("GET", "k"), "NOAUTH")
            ok(client, "AUTH", "secret")
            fails(client.call("DEBUG", "SLEEP", "0"), "not allowed")
            fails(client.call("CONFIG", "SET", "dbfilename", "b.rdb"), "protected")
            ends = [("[%s]:%d" if ":" in end[0] else "%s:%d") % end[:2]
                    for end in (client.sock.getsockname(), client.sock.getpeername())]
            assert "addr=%s laddr=%s " % tuple(ends) in client.call("CLIENT", "INFO").decode()
        with host.inside():
            within(60, "keepalive and DSCP are set", lambda: re.search(
                r"keepalive,.*tclass:0x28", run("ss", "-6tno", "--tos", "state", "established", "sport", "7000")))
        fails(local.call("CAPTURE", "START", "a.pcapng"), "tcpdump")
        fails(local.call("CONFIG", "SET", "floating-ip", "10.77.0.99"), "needs a DPDK port")

        # The opt-out survives a rewrite, although the file had no nic line.
        ok(local, "CONFIG", "SET", "requirepass", "", "protected-mode", "no")
        assert b'driver="kernel"' in http_get(host.ip, "/metrics")[1]
        ok(local, "CONFIG", "REWRITE")
        node.stop()
        node.start()
        expect("after the restart", node.call("PING"), b"PONG")
        leave_behind_input(node, lambda: Client(host.ip))
        leave_behind_input(node, lambda: tls_client(host.ip))

        report = subprocess.run([sys.executable, "-B", "-m", "tools.accept",
                                 host.ip, "--max-size", "2000", "--timeout", "120", "--report", os.devnull],
                                cwd=cluster.ROOT, stdout=subprocess.PIPE, text=True).stdout
        expect(report, re.findall(r"^SKIP  (.*?) +the node uses the host's network", report, re.M),
               ["link", "IPv6", "driver fallbacks", "errors", "drops"])

    for directive in "ip dhcp", "ip6 fd77::2/64", "vlan 7", "floating-ip 10.0.0.1", "capture-secondary yes", "mtu 9000":
        name, value = directive.split()
        done = subprocess.run([BINARY, "--test-config", "--" + name, value, "--nic", "kernel"], capture_output=True)
        assert done.returncode == 1 and name.encode() + b" needs a DPDK port" in done.stderr, done
    assert "Nothing to fix" in run(BINARY, "doctor", "--nic", "kernel")


def test_bind(host):
    with Kernel(host, *OPEN, f"bind localhost {host.ip6} -10.77.0.99", "unixsocket s", *tls_directives()[1:]) as node:
        local = Client(node.directory + "/s")
        expect("listeners", [listens(host.ip), listens(host.ip6), host.client().call("PING")], [False, True, b"PONG"])
        ok(local, "CONFIG", "SET", "port", "6380")
        stays = Client(host.ip6, 6380)
        ok(local, "CONFIG", "SET", "bind", host.ip, "port", "6379")
        expect("moved", [listens(host.ip), listens(host.ip6), listens(host.ip6, 6380)], [True, False, False])
        expect("an established connection", stays.call("PING"), b"PONG")
        assert f"listener0:name=tcp,bind={host.ip},port=6379" in local.call("INFO", "server").decode()

        with host.inside():
            taken = socket.create_server((host.ip, 6390))
        fails(local.call("CONFIG", "SET", "port", "6390"), "Unable to listen on this port", "in use")
        fails(local.call("CONFIG", "SET", "bind", "10.77.0.99"), "Failed to bind")
        for culprit, *words in (("port", "port", "6390"), ("port", "bind", host.ip + " ::1", "port", "6390"),
                                ("bind", "port", "6391", "bind", "10.77.0.99"), ("bind", "bind", "localhost"),
                                ("tls-port", "port", "6391", "tls-port", "6390")):
            fails(local.call("CONFIG", "SET", "timeout", "77", *words), f"argument '{culprit}')")
        expect("the other directive", local.call("CONFIG", "GET", "timeout")[1], b"0")
        fails(local.call("CONFIG", "SET", "bind", "localhost"), "only at startup")
        fails(local.call("CONFIG", "SET", "port", "6391", "tls-cert-file", "missing", "tls-port", "7000"), "TLS")
        expect("after refusals", [node.call("CONFIG", "GET", "port")[1], listens(host.ip, 6391)], [b"6379", False])
        taken.close()
        ok(local, "CONFIG", "SET", "bind", "")
        expect("an empty bind", listens(host.ip), False)
        node.stop()
        node.start("--bind", "")
        expect("an empty bind at startup", listens(host.ip), False)
        node.stop()

        for arguments, cause in ((["--bind", "10.77.0.99"], "Cannot assign"), (["--port", "80"], "Permission denied"),
                                 (["--bind", "-10.77.0.99", "--unixsocket", ""], "no client could connect")):
            expect(arguments, node.launch(*arguments).process.wait(120), 1)
            assert node.has_logged(cause), node.log()
        with host.inside():
            taken = socket.create_server((host.ip, 6379))
        node.launch("--bind", host.ip)
        within(120, "the wait is logged", lambda: node.has_logged("Port 6379 is in use: waiting"))
        expect("with a busy port", (node.process.wait(120), node.has_logged("Address already in use")), (1, True))
        taken.close()


def test_descriptors(host):
    """Clients cannot take the descriptors of files and of outgoing connections."""
    with Kernel(host, *OPEN, prefix=["prlimit", "--nofile=128"]) as node:
        admin, clients = Client(host.ip), []
        while (client := Client(host.ip)).call("PING") == b"PONG":
            clients.append(client)
            assert len(clients) < 128
        within(60, "the refusal is logged", lambda: node.has_logged("the open file limit (128) is reached"))
        # A connection that has just closed may still have held a descriptor.
        expect("INFO has the real limit", abs(int(info(admin, "clients")["maxclients"]) - len(clients) - 1) <= 1, True)
        ok(admin, "SAVE")
        ok(admin, "REPLICAOF", "10.77.0.1", "6379")
        within(60, "it replicates", lambda: info(admin)["master_link_status"] == "up")
        ok(admin, "REPLICAOF", "NO", "ONE")

        # Now accept() and socket() themselves fail.
        as_node = "setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "prlimit", "--pid", node.pid()
        run(*as_node, "--nofile=8:")
        waiting = Client(host.ip6)
        ok(admin, "SET", "k", "v")
        fails(admin.call("MIGRATE", "10.77.0.1", "6379", "k", "0", "60000"), "IOERR")
        within(60, "both failures are logged", lambda: node.has_logged("Cannot connect to 10.77.0.1:6379: Too many")
               and node.has_logged("Cannot accept a client on [::]:6379: Too many"))
        for client in clients:
            client.close()
        within(60, "the clients have left", lambda: info(admin, "clients")["connected_clients"] == "1")
        run(*as_node, "--nofile=128:")
        expect("a client that has waited", waiting.call("PING"), b"PONG")


def test_scope_and_quota(host):
    """A link-local peer needs its interface. Unpinned lcores are subject to a CPU quota too."""
    quota = """mount -t tmpfs none /sys/fs/cgroup
               for name in $(cut -d: -f2 /proc/self/cgroup) .; do
                 mkdir -p /sys/fs/cgroup/$name; echo 50000 100000 > /sys/fs/cgroup/$name/cpu.max
               done; exec "$@" """
    with host.inside():
        run("ip", "addr", "add", "fe80::77/64", "dev", "eth0", "nodad")
    with Kernel(host, *OPEN) as primary, \
            Kernel(host, *OPEN, port=6380, prefix=["unshare", "-m", "sh", "-ec", quota, "sh"]) as node:
        ok(node, "SET", "k", "v")
        expect("the quota's warning, and MIGRATE", (node.has_logged("(cpu.max) is 0.50 CPUs"),
               node.call("MIGRATE", "fe80::77%eth0", primary.port, "k", 0, 60000)), (True, b"OK"))
        ok(node, "REPLICAOF", "fe80::77%eth0", primary.port)
        within(60, "it replicates", lambda: node.call("GET", "k") == b"v")


def test_quick_start(host):
    """The README's command, and a start with the capabilities of the service unit."""
    directory = tempfile.mkdtemp()
    os.chmod(directory, 0o777)
    with open(BINARY, "rb") as binary:
        for command in ([os.path.join(cluster.ROOT, "scripts/quickstart"), "--node"],
                        ["setpriv", "--reuid=65534", "--inh-caps=+net_admin", "--ambient-caps=+net_admin",
                         f"/proc/self/fd/{binary.fileno()}", "--nic", "kernel", "--bind", "127.0.0.1"]):
            with host.inside():
                process = subprocess.Popen([*command, "--save", ""], cwd=directory, pass_fds=[binary.fileno()],
                                           env=dict(os.environ, SLOTWIRE_BINARY=os.path.abspath(BINARY)))
            try:
                within(120, "the node answers", lambda: host.client().call("PING") == b"PONG")
                expect("on the host's address", listens(host.ip), False)
                if command[0] == "setpriv":
                    assert re.search(r"CapEff:\s+0+\n", run("cat", f"/proc/{process.pid}/status"))
            finally:
                process.terminate()
            expect("exit status", process.wait(120), 0)


def test_listeners():
    host = Host(2)
    test_quick_start(host)
    test_bind(host)
    test_scope_and_quota(host)
    test_descriptors(host)


def fill(client, seed):
    rng = random.Random(seed)
    commands = [("SET", f"k{seed}:{i}", rng.randbytes(int(2 ** rng.uniform(0, 14)))) for i in range(300)]
    commands += [("SET", f"large{seed}", rng.randbytes(6 << 20)), ("RPUSH", "list", *range(500))]
    for command in commands:
        assert not isinstance(client.call(*command), cluster.Error)


def await_digest(primary, *replicas):
    for replica in replicas:
        within(120, "the digests are equal", lambda: replica.call("DEBUG", "DIGEST") == primary.call("DEBUG", "DIGEST"))


def test_replication():
    dpdk, one, two = Ours(1), Host(2), Host(3)
    with two.inside():
        run("ip", "addr", "add", "fd77::33/64", "dev", "eth0", "nodad", "preferred_lft", "0")
    with Kernel(one, *OPEN, "lcores 2", "appendonly yes", *tls_directives()) as primary, \
            Kernel(two, *OPEN, "lcores 3", "bind-source-addr fd77::33", *tls_directives()) as replica, \
            Stock("10.77.0.254", 7500) as redis:
        fill(primary, 1)
        ok(replica, "CONFIG", "SET", "tls-replication", "yes")
        ok(replica, "REPLICAOF", one.ip6, "7000")
        for other in dpdk, redis.client:
            ok(other, "REPLICAOF", one.ip, "6379")
        await_digest(primary, replica, dpdk, redis.client)
        fill(primary, 2)
        expect("WAIT", primary.call("WAIT", 3, 15000) >= 1, True)
        assert "ip=fd77::33,port=7000" in primary.call("INFO", "replication").decode()
        expect("replicas killed", primary.call("CLIENT", "KILL", "TYPE", "replica"), 3)
        ok(primary, "SET", "later", "1")
        await_digest(primary, replica, dpdk, redis.client)
        assert int(info(primary, "stats")["sync_partial_ok"]) >= 3

        # The other direction, with the snapshot on a second connection.
        ok(replica, "CONFIG", "SET", "tls-replication", "no", "dual-channel-replication-enabled", "yes")
        ok(dpdk, "CONFIG", "SET", "dual-channel-replication-enabled", "yes")
        for other in dpdk, redis.client:
            ok(other, "REPLICAOF", "NO", "ONE")
        ok(primary, "MIGRATE", "10.77.0.254", "7500", "large1", "0", "60000", "COPY", "REPLACE")
        fails(primary.call("MIGRATE", "10.77.0.254", "7501", "large1", "0", "60000"), "IOERR")
        ok(primary, "SET", "diverged", "1")
        await_digest(primary, replica)
        ok(replica, "REPLICAOF", "10.77.0.1", "6379")
        ok(primary, "REPLICAOF", "10.77.0.254", "7500")
        fill(dpdk, 3)
        ok(redis.client, "SET", "from", "redis")
        await_digest(dpdk, replica)
        await_digest(redis.client, primary)
        ok(replica, "REPLICAOF", "10.77.0.254", "7501")
        within(60, "the cause is logged", lambda: replica.has_logged("Connection refused"))


def follow(replica, primary, nodes):
    replica.call("CLUSTER", "MEET", primary.host, primary.port)
    all_ok(nodes, 120)
    ok(replica, "CLUSTER", "REPLICATE", primary.id())
    await_link(replica)
    for node in nodes:
        within(120, "the replica is known", lambda: node.call("CLUSTER", "REPLICAS", primary.id()))


KEYS = [b"key%d" % i for i in range(300)]


def expect_keys(nodes):
    expect("values", on_owners(nodes, [(key, "GET", key) for key in KEYS]), KEYS)


def test_mixed():
    """Two nodes share a host, and all learn their addresses from the bus."""
    dpdk, host = Ours(1), Host(2)
    with Kernel(host, *CLUSTER, "lcores 2") as primary, Kernel(host, *CLUSTER, port=6380) as replica:
        redis, = cluster.stock_nodes([7500], tempfile.mkdtemp(), 600000)
        try:
            tool_ok("create", primary, dpdk, redis, "--cluster-yes")
            nodes = [primary, dpdk, redis, replica]
            for node in dpdk, redis:
                replica.call("CLUSTER", "MEET", node.host, node.port)
            follow(replica, primary, nodes)
            on_owners(nodes, [(key, "SET", key, key) for key in KEYS])
            subscriber = Client(host.ip, 6380)
            subscriber.call("SUBSCRIBE", "news")
            for node in nodes:
                node.call("PUBLISH", "news", "x" * 100000)
                expect("message", len(subscriber.read()[2]), 100000)
            slot = next(slot for slot in map(cluster.key_slot, KEYS) if slot < 5000)
            ok(primary, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot + 100, "NODE", dpdk.id())
            for node in nodes:
                within(120, "the slots have moved", lambda: cluster.slot_owners(node, nodes)[slot] is dpdk)
            promote(replica)
            within(120, "the primary follows", lambda: primary.call("ROLE")[0] == b"slave")
            cluster.check_clean(redis, 120)
            expect_keys(nodes)
        finally:
            cluster.end_stock([redis])


def await_addresses(nodes):
    """Every node, the one that has moved included, must send clients to the current addresses."""
    want = {(node.host.encode(), node.port) for node in nodes}
    for node in nodes:
        within(120, f"{node} lists {nodes}", lambda: want == {
            (entry[0], entry[1]) for shard in node.call("CLUSTER", "SLOTS") for entry in shard[2:]})
    all_ok(nodes, 120)


def expect_replicated(primary, replica, value):
    within(120, "the primary serves", lambda: primary.call("SET", "b", value) == b"OK")
    within(120, "the replica has the write",
           lambda: replica.call("READONLY") == b"OK" and replica.call("GET", "b") == value)


def test_addresses():
    """Nodes on one IPv6 address change their ports and addresses."""
    home, other = Host(2), Host(3)
    home.ip, other.ip = home.ip6, other.ip6
    common = *CLUSTER, "appendonly yes"
    with (Kernel(home, *common, port=7001) as first, Kernel(home, *common, "cluster-port 7102", port=7002) as second,
          Kernel(home, *common, port=7003) as replica):
        nodes = [first, second, replica]
        ok(first, "CLUSTER", "ADDSLOTSRANGE", 0, 8191)
        ok(second, "CLUSTER", "ADDSLOTSRANGE", 8192, 16383)
        ok(first, "CLUSTER", "MEET", "FD77:0::2", 7002, 7102)
        follow(replica, first, nodes)
        await_addresses(nodes)
        expect_replicated(first, replica, b"1")

        ok(first, "CONFIG", "SET", "port", 7011)
        first.port = 7011
        await_addresses(nodes)
        expect("redirect", second.call("GET", "b"), b"MOVED 3300 fd77::2:7011")
        expect_replicated(first, replica, b"2")

        first.stop()
        first.machine, first.host, first.port = other, other.ip, 7021
        first.start("--port", "7021")
        await_addresses(nodes)
        expect_replicated(first, replica, b"3")

        ok(first, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 3300, 3300, "NODE", second.id())
        within(120, "the key has moved", lambda: second.call("GET", "b") == b"3")


def test_crash():
    """The bus uses TLS. Peers tell a crash from an orderly shutdown."""
    directives = *CLUSTER, "cluster-node-timeout 30000", "tls-cluster yes", "tls-replication yes", *tls_directives()
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(Kernel(Host(i), *directives, prefix=["prlimit", "--nofile=160"]))
                 for i in range(2, 6)]
        victim, *others, replica = nodes
        for i, node in enumerate(nodes[:3]):
            ok(node, "CLUSTER", "ADDSLOTSRANGE", i * 5462, min(i * 5462 + 5461, 16383))
            ok(node, "CLUSTER", "SET-CONFIG-EPOCH", i + 1)
        for i, node in enumerate(nodes):
            for other in nodes[:i]:
                ok(node, "CLUSTER", "MEET", other.host, 7000)
        all_ok(nodes, 120)
        ok(replica, "CLUSTER", "REPLICATE", victim.id())
        await_link(replica)

        # Clients fill a node's descriptors, and its bus links are still opened again.
        clients = []
        with contextlib.suppress(Closed, ConnectionError):
            while (client := Client(others[0].host)).call("PING") == b"PONG":
                clients.append(client)
        others[1].stop()
        others[1].start()
        for node in nodes:
            within(120, "all links are up", lambda: len(node.call("CLUSTER", "LINKS")) == 6
                   and b"disconnected" not in node.call("CLUSTER", "NODES")
                   and node.call("CLUSTER", "REPLICAS", victim.id()))
            assert not node.has_logged("has died"), "an orderly shutdown counts as a crash"

        all_ok(nodes, 120)
        ok(victim, "SET", "b", "kept")
        within(120, "the replica has the key", lambda: replica.call("DBSIZE") == 1)
        dead = victim.id()
        victim.kill()
        within(120, "the replica serves", lambda: replica.call("GET", "b") == b"kept")
        assert any(node.has_logged(f"The process of node {dead} has died") for node in nodes[1:])


end_with(globals()["test_" + sys.argv[1]])
