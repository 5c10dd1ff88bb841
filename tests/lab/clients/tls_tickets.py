"""TLS sessions across a failover, and who obtains the ticket keys.

Node 1 has a DPDK port, and node 2 kernel sockets. Both have "tls-ticket-peers node"."""
import glob
import os
import socket
import ssl

from tests.lib import tls
from tests.lib.resp import Client, Error
from tests.lib.stock import info, wait_for

NODES, TLS_PORT = ["10.77.0.1", "10.77.0.2"], 7000
REQUEST = ("REPLCONF", "TICKET-KEYS", 1)
admins = [Client(host) for host in NODES]
contexts = [tls.context(), tls.context()]
contexts[0].maximum_version = ssl.TLSVersion.TLSv1_2


def visit(node, sessions=(None, None)):
    """Connects with each TLS version. Returns the sessions, and how many were resumed."""
    new, resumed = [], 0
    for context, session in zip(contexts, sessions):
        with context.wrap_socket(socket.create_connection((NODES[node], TLS_PORT), 20), server_hostname=NODES[node],
                                 session=session) as sock:
            sock.sendall(b"ACL WHOAMI\r\n")
            assert sock.recv(100) == b"$6\r\nclient\r\n"
            new.append(sock.session)
            resumed += sock.session_reused
    return new, resumed


def counter(node, name):
    return int(info(admins[node], "slotwire")[name])


def logs():
    return "".join(open(path).read() for path in glob.glob(os.environ["LAB_DIR"] + "/node-*/slotwire.log"))


for admin in admins:
    assert admin.call("ACL", "SETUSER", "client", "on", "+@all") == b"OK"
    assert admin.call("ACL", "SETUSER", "copy", "on", ">secret", "+psync", "+replconf", "+ping") == b"OK"
    assert admin.call("CONFIG", "SET", "masteruser", "copy", "masterauth", "secret") == b"OK"

print("a client with all permissions gets no keys")
for client in (admins[0], Client(NODES[0], TLS_PORT, tls=contexts[1])):
    assert client.call(*REQUEST).startswith(b"ERR ticket keys require")
    assert b"protected config" in client.call("CONFIG", "SET", "tls-ticket-peers", "client")
assert counter(0, "tls_ticket_requests_refused") == 2
peer = Client(NODES[0], TLS_PORT, tls=tls.context("node"))
keys = peer.call(*REQUEST)
assert not isinstance(keys, Error), keys

print("sessions survive a failover in each direction")
assert visit(1, visit(0)[0])[1] == 0
tickets, _ = visit(0)
assert admins[1].call("REPLICAOF", NODES[0], TLS_PORT) == b"OK"
for old, new in ((0, 1), (1, 0)):
    wait_for("the keys", lambda: counter(new, "tls_ticket_fetches") > 0)
    wait_for("the replica", lambda: "state=online" in info(admins[old]).get("slave0", ""))
    assert admins[old].call("FAILOVER") == b"OK"
    wait_for("the failover", lambda: info(admins[old]).get("master_link_status") == "up")
    tickets, count = visit(new, tickets)
    assert count == counter(new, "tls_handshakes_resumed") == 2

print("a replica with another CA file drops the keys, and refuses them from then on")
with open(tls.path("both.crt"), "w") as file:
    file.write(open(tls.path("ca.crt")).read() + open(tls.path("other-ca.crt")).read())
assert admins[1].call("CONFIG", "SET", "tls-ca-cert-file", tls.path("both.crt")) == b"OK"
wait_for("the warning", lambda: "differ from this node's" in logs())
assert visit(1, tickets)[1] == 0

print("the replica also logs a second cause")
assert admins[0].call("ACL", "SETUSER", "copy", "off") == b"OK"
wait_for("the second warning", lambda: "7000: WRONGPASS" in logs())
assert admins[0].call("ACL", "SETUSER", "copy", "on") == b"OK"

print("a peer that was verified before a reload gets no later keys")
assert admins[0].call("CONFIG", "SET", "tls-cert-file", tls.path("client.crt"), "tls-key-file", tls.path("client.key")) == b"OK"
assert peer.call(*REQUEST).startswith(b"ERR ticket keys require")

print("a replica takes no keys from a primary that is not named")
assert admins[0].call("REPLICAOF", NODES[1], TLS_PORT) == b"OK"
assert admins[1].call("CONFIG", "SET", "tls-cert-file", tls.path("client.crt"), "tls-key-file", tls.path("client.key")) == b"OK"
assert admins[1].call("REPLICAOF", "NO", "ONE") == b"OK"
wait_for("the warning", lambda: "does not name its certificate" in logs())
assert keys[96:128].decode() not in logs()
assert admins[0].call("REPLICAOF", "NO", "ONE") == b"OK"
