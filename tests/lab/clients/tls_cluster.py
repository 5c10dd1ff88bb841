#!/usr/bin/env python3
"""A TLS cluster of slotwire and Redis nodes. redis-cli creates, reshards and checks it, replicas of both kinds are
promoted, and clients are redirected to the TLS or plaintext port that matches their connection. Bus peers without TLS
or a valid certificate are rejected without delaying the cluster.

Runs in a lab with three nodes in cluster mode, all with tls-cluster."""
import socket
import ssl
import tempfile
import time

from tests.lib import tls
from tests.lib.cluster import (Ours, Stock, all_ok, check_clean, end_stock, end_with, expect, on_owners, slot_owners, tool_ok,
                               within)
from tests.lib.resp import Client, Error
from tests.lib.size import test_size
from tests.lib.stock import info

TLS_PORT = 7000
MOVED_SLOTS = test_size(20, 200)
KEYS = [b"key:%d" % i for i in range(3000)]
started = time.monotonic()


def report(what):
    print("%6.1f s  ok   %s" % (time.monotonic() - started, what), flush=True)


def tls_port(node):
    return TLS_PORT if isinstance(node, Ours) else node.port + 100


def tls_name(node):
    return "%s:%d" % (node.host, tls_port(node))


def by_tls(node, *words):
    client = Client(node.host, tls_port(node), tls=tls.context())
    try:
        return client.call(*words)
    finally:
        client.close()


def verify(nodes, what):
    for key, value in zip(KEYS, on_owners(nodes, [(k, "GET", k) for k in KEYS])):
        expect("%s: %r" % (what, key), value, b"v" + key)
    report(what)


def slots_shown(query):
    return {(n[0].decode(), n[1]) for r in query("CLUSTER", "SLOTS") for n in r[2:]}


def clients_find_their_ports(nodes):
    """Every node, of either kind, must report the ports that match the client's connection."""
    plain = {(n.host, n.port) for n in nodes}
    secure = {(n.host, tls_port(n)) for n in nodes}
    for node in nodes:
        for query, want in ((node.call, plain), (lambda *words, at=node: by_tls(at, *words), secure)):
            # A new replica is listed once gossip reports that it has data.
            within(20, "%r shows all in CLUSTER SLOTS" % node, lambda a=query, w=want: slots_shown(a) == w)
            lines = [line.split() for line in query("CLUSTER", "NODES").decode().splitlines()]
            shown = {tuple(line[1].split("@")[0].rsplit(":", 1)) for line in lines}
            expect("%r: CLUSTER NODES" % node, shown, {(h, str(p)) for h, p in want})
            moved = [r for r in (query("GET", k) for k in KEYS[:20]) if isinstance(r, Error)]
            expect("%r: MOVED" % node, {(m.split()[2].decode().split(":")[0], int(m.split(b":")[-1])) for m in moved} <= want
                   and len(moved) > 0, True)
        shards = str(node.call("CLUSTER", "SHARDS"))
        expect("%r: CLUSTER SHARDS" % node, "b'tls-port', %d" % TLS_PORT in shards and "b'port', 6379" in shards, True)
    report("clients are redirected to the ports of their own protocol")


def reshard(source, target, nodes):
    count = slot_owners(nodes[0], nodes).count(target)
    tool_ok("reshard", tls_name(source), "--cluster-from", source.id(), "--cluster-to", target.id(), "--cluster-slots",
            MOVED_SLOTS, "--cluster-yes", *tls.cli())
    within(20, "the slots are there", lambda: all(slot_owners(n, nodes).count(target) == count + MOVED_SLOTS for n in nodes))
    verify(nodes, "%d slots from %r to %r" % (MOVED_SLOTS, source, target))


def set_node_timeout(nodes, milliseconds):
    for node in nodes:
        expect("%r: cluster-node-timeout" % node, node.call("CONFIG", "SET", "cluster-node-timeout", milliseconds), b"OK")


def fail_over(primary, replica, nodes):
    """Kills the primary, waits for the replica's promotion, and restarts the old primary as a replica."""
    replica_id = replica.id()
    primary.kill()
    within(40, "%r leads" % replica, lambda: replica.call("ROLE")[0] == b"master")
    rest = [n for n in nodes if n is not primary]
    within(20, "all see it", lambda: all(n.info()["cluster_state"] == "ok" for n in rest))
    verify(rest, "%r has taken over from %r" % (replica, primary))
    primary.start()
    within(40, "%r follows" % primary, lambda: primary.call("ROLE")[0] == b"slave" and primary.call("ROLE")[3:4] == [b"connected"])
    expect("its primary", replica_id in primary.call("CLUSTER", "NODES").decode(), True)
    all_ok(nodes)


def switched(nodes, tls_too):
    """Changes tls-cluster on a running cluster, one node at a time."""
    for node in nodes:
        expect("%r: tls-cluster" % node, node.call("CONFIG", "SET", "tls-cluster", tls_too), b"OK")
    all_ok(nodes)
    for node in nodes:
        within(20, "%r has all links" % node, lambda n=node: len(n.call("CLUSTER", "LINKS")) == 2 * (len(nodes) - 1))
    all_ok(nodes)
    plain = {(n.host, n.port) for n in nodes}
    within(20, "%r shows the primaries' plaintext ports" % nodes[0],
           lambda: all((r[2][0].decode(), r[2][1]) in plain for r in nodes[0].call("CLUSTER", "SLOTS")))
    verify(nodes, "tls-cluster %s" % tls_too)


def hello(port, context, host="10.77.0.1"):
    """Sends a handshake and a PING. In TLS 1.3 the client finishes before the server has verified its certificate."""
    try:
        with socket.create_connection((host, port), 10) as plain:
            with context.wrap_socket(plain, server_hostname=host) as s:
                s.sendall(b"PING\r\n")
                s.recv(100)
    except (ssl.SSLError, OSError):
        pass


def strangers_are_refused(nodes):
    """Connects to the bus port with plaintext, with no, an untrusted or an expired certificate, and without sending."""
    before = [int(n.info()["cluster_stats_messages_received"]) for n in nodes]

    def refused():
        return int(info(nodes[0], "slotwire")["tls_handshakes_failed"])

    silent = [socket.create_connection(("10.77.0.1", TLS_PORT + 10000)) for _ in range(20)]
    for _ in range(20):
        with socket.create_connection(("10.77.0.1", TLS_PORT + 10000), 10) as s:
            s.sendall(b"RCmb" + b"\0\0\x08\xd0" + b"\0" * 2248)
            try:
                expect("plain text on the bus", s.recv(100)[:5] in (b"", b"-ERR "), True)
            except ConnectionResetError:
                pass
        for name in (None, "stranger", "old"):
            count = refused()
            hello(TLS_PORT + 10000, tls.context(name))
            within(10, "certificate %s is refused" % name, lambda n=count: refused() > n)
    within(10, "bus traffic continues", lambda: all(int(n.info()["cluster_stats_messages_received"]) > b and
                                                    n.info()["cluster_state"] == "ok" for n, b in zip(nodes, before)))
    for s in silent:
        s.close()
    report("strangers on the bus are refused")


def main():
    ours = [Ours(i) for i in (1, 2, 3)]
    with tempfile.TemporaryDirectory() as directory:
        redis = [Stock(port, directory, "--cluster-enabled", "yes", "--cluster-node-timeout", "5000",
                       "--cluster-allow-replica-migration", "no", "--cluster-port", str(port + 10000),
                       *tls.server(port + 100)) for port in (7501, 7502, 7503)]
        nodes = ours + redis
        try:
            set_node_timeout(ours, 15000)  # a node that stalls for half of it replies CLUSTERDOWN
            # Primaries: slotwire, slotwire, Redis. Replicas: Redis, Redis, slotwire.
            primaries, replicas = [ours[0], ours[1], redis[0]], [redis[1], redis[2], ours[2]]
            tool_ok("create", *map(tls_name, primaries), "--cluster-yes", *tls.cli())
            for primary, replica in zip(primaries, replicas):
                tool_ok("add-node", tls_name(replica), tls_name(primary), "--cluster-slave", "--cluster-master-id",
                        primary.id(), *tls.cli())
            all_ok(nodes)
            check_clean(nodes[0])
            for replica in replicas:
                within(30, "%r follows" % replica, lambda r=replica: r.call("ROLE")[3:4] == [b"connected"])
            report("redis-cli --tls --cluster create and add-node")
            on_owners(nodes, [(k, "SET", k, b"v" + k) for k in KEYS])
            clients_find_their_ports(nodes)
            reshard(ours[0], redis[0], nodes)
            reshard(redis[0], ours[1], nodes)
            reshard(ours[1], ours[0], nodes)
            strangers_are_refused(nodes)
            set_node_timeout(ours, 5000)
            fail_over(redis[0], ours[2], nodes)
            fail_over(ours[0], redis[1], nodes)
            verify(nodes, "all keys")
            switched(nodes, "no")
            switched(nodes, "yes")
        finally:
            end_stock(redis)


if __name__ == "__main__":
    end_with(main)
