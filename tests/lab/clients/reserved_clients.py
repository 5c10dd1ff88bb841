"""maxclients-reserved and priority-subnets, with and without TLS.

Node 1 has a DPDK port, and node 2 kernel sockets. Both have maxclients 8. Ordinary clients use IPv4, and priority clients
use IPv6 or the Unix socket."""
import os
import resource
import socket

from tests.lib import tls
from tests.lib.resp import Client, Error
from tests.lib.stock import info, wait_for

TLS_PORT = 7000
FULL = b"ERR max number of clients reached"
CONTEXT = tls.context()


def connect(host, secure):
    return Client(host, TLS_PORT, tls=CONTEXT) if secure else Client(host)


def admitted(host, secure=False):
    client = connect(host, secure)
    assert client.call("PING") == b"PONG"
    return client


def expect_refused(host):
    for secure in (False, True):
        client = connect(host, secure)
        assert client.sock.recv(100) == b"-%s\r\n" % FULL
        client.close()


def close_all(admin, clients):
    for client in clients:
        client.close()
    wait_for("the clients to leave", lambda: info(admin, "clients")["connected_clients"] == "1")
    assert info(admin, "clients")["connected_priority_clients"] == "0"


def limits(admin, node):
    ordinary, priority = "10.77.0.%d" % node, "fd77::%d" % node
    assert isinstance(admin.call("CONFIG", "SET", "priority-subnets", "10.0.0.0/33"), Error)
    assert admin.call("CONFIG", "SET", "maxclients-reserved", 3) == b"OK"
    clients = [admitted(ordinary) for _ in range(7)]  # without subnets, nothing is reserved
    assert admin.call("CONFIG", "SET", "priority-subnets", "fd77::/64,10.77.0.0/30 unix") == b"OK"
    clients += [admitted(priority) for _ in range(3)]  # the reserve is available on a full node
    close_all(admin, clients)

    clients = [admitted(priority)] + [admitted(ordinary, i % 2) for i in range(4)]
    expect_refused(ordinary)
    clients += [admitted(priority, True), admitted(tls.path(str(node)))]
    expect_refused(priority)
    fields = info(admin, "all")
    assert [fields[name] for name in ("connected_priority_clients", "rejected_priority_connections",
                                      "rejected_connections")] == ["3", "2", "4"], fields
    close_all(admin, clients)
    close_all(admin, [admitted(priority) for _ in range(7)])  # the reserve is no upper limit


def leaking_application(admin, node, replica):
    """Refused clients that neither start a handshake nor close would fill the TCP table, or the acceptor."""
    host, leaked = "10.77.0.%d" % node, []
    for _ in range(2 * (8 + 1024) + 50):
        try:
            leaked.append(socket.create_connection((host, TLS_PORT), 20))
        except ConnectionResetError:
            pass
    leaked.append(admitted("fd77::%d" % node, True))
    assert replica.call("REPLICAOF", host, TLS_PORT) == b"OK"
    wait_for("the replica", lambda: info(replica)["master_link_status"] == "up")
    assert info(admin, "slotwire").get("tcp_conns_full", "0") == "0"
    assert replica.call("REPLICAOF", "NO", "ONE") == b"OK"
    wait_for("the replica to leave", lambda: info(admin)["connected_slaves"] == "0")
    close_all(admin, leaked)


def few_descriptors(admin):
    assert admin.call("CONFIG", "SET", "maxclients", 1000) == b"OK"
    pid = int(info(admin, "server")["process_id"])
    wait_for("closed sockets", lambda: len(os.listdir("/proc/%d/fd" % pid)) < 100)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (200, 200))
    clients = [Client("10.77.0.2") for _ in range(200)]
    assert clients[-1].sock.recv(100) == b"-%s\r\n" % FULL
    close_all(admin, clients + [admitted("fd77::2", i % 2) for i in range(3)])


hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
admins = {node: Client("10.77.0.%d" % node) for node in (1, 2)}
for number, connection in admins.items():
    close_all(connection, [])
    limits(connection, number)
    leaking_application(connection, number, admins[3 - number])
few_descriptors(admins[2])
