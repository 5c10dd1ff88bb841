#!/usr/bin/env python3
"""Replication over TLS between slotwire and Redis, in both directions and with a dedicated user. Also tests certificate
renewal, primaries without TLS or a trusted certificate, and a Redis Sentinel failover over TLS.

Runs in a lab with two nodes, both with tls-replication."""
import os
import subprocess
import tempfile
import time

from tests.lib import tls
from tests.lib.cluster import expect
from tests.lib.resp import Client, Error
from tests.lib.stock import Stock, info, prevent_tilt, standing, wait_for

NODES = ["10.77.0.1", "10.77.0.2"]
HERE, PLAIN, TLS_PORT, SENTINEL = "10.77.0.254", 7401, 7000, 26401
USER = ["--masteruser", "copy", "--masterauth", "hush-hush"]
COPY = ["ACL", "SETUSER", "copy", "on", ">hush-hush", "+psync", "+replconf", "+ping"]
started = time.monotonic()


def report(what):
    print("%6.1f s  ok   %s" % (time.monotonic() - started, what), flush=True)


def follows(client, seconds=30):
    wait_for("a link to the primary", lambda: info(client).get("master_link_status") == "up", seconds)


def same_data(primary, *replicas):
    """Writes new values and waits until they are replicated, so that a broken link cannot pass."""
    now = b"%d:" % time.monotonic_ns()
    primary.pipeline([[b"SET", b"key:%d" % i, now + b"%d" % i * 50] for i in range(5000)])
    want = primary.call("DEBUG", "DIGEST")
    for replica in replicas:
        wait_for("the same data", lambda r=replica: r.call("DEBUG", "DIGEST") == want)


def both_ways(ours, redis):
    """slotwire replicates from Redis, then Redis from slotwire."""
    for client in (*ours, redis.client):
        expect("a user for replicas", client.call(*COPY), b"OK")
    for client in ours:
        expect("its name", client.call("CONFIG", "SET", "masteruser", "copy", "masterauth", "hush-hush"), b"OK")
    redis.client.call("SET", "big", b"x" * 20000000)
    ours[0].call("REPLICAOF", HERE, PLAIN + 100)
    ours[1].call("REPLICAOF", NODES[0], TLS_PORT)
    follows(ours[0])
    follows(ours[1])
    same_data(redis.client, *ours)
    line = info(redis.client)["slave0"]
    expect("the port that it names: " + line, "port=%d," % TLS_PORT in line and "state=online" in line, True)
    report("a Redis primary with a chain of two slotwire replicas")
    ours[0].call("REPLICAOF", "NO", "ONE")
    redis.client.call("REPLICAOF", NODES[0], TLS_PORT)
    follows(redis.client)
    same_data(ours[0], ours[1], redis.client)
    ours[0].call("CLIENT", "KILL", "TYPE", "REPLICA")
    follows(ours[1])
    follows(redis.client)
    same_data(ours[0], ours[1], redis.client)
    report("a slotwire primary with a Redis and a slotwire replica, also after a disconnect")


def renewed(ours, redis):
    """A new certificate applies without closing connections. One that does not match its key is rejected."""
    cut = info(ours[0], "stats")["total_connections_received"]
    files = ["CONFIG", "SET", "tls-cert-file", tls.path("client.crt"), "tls-key-file", tls.path("client.key")]
    refused = ours[0].call(*files[:4])
    expect("a certificate without its key: %r" % refused,
           isinstance(refused, Error) and b"does not match the certificate in tls-cert-file" in refused, True)
    expect("both", ours[0].call(*files), b"OK")
    same_data(ours[0], ours[1], redis.client)
    expect("connections", info(ours[0], "stats")["total_connections_received"], cut)
    client = Client(NODES[0], TLS_PORT, tls=tls.context())
    subject = dict(pair[0] for pair in client.sock.getpeercert()["subject"])
    expect("the new certificate", subject["commonName"], "client")
    client.close()
    report("certificates are renewed while replicas follow")


def bad_primaries(ours):
    """The link stays down, the log gives the reason, and clients are still served."""
    log = os.path.join(os.environ["LAB_DIR"], "node-2", "slotwire.log")

    def logged(port, why):
        with open(log, encoding="utf-8") as lines:
            return any("TLS handshake with %s:%d failed" % (HERE, port) in line and why in line for line in lines)

    # A plaintext port may send nothing or non-TLS data, so any reason is accepted.
    for name, port, why in (("stranger", PLAIN + 101, "unable to get local issuer certificate"),
                            ("old", PLAIN + 101, "certificate has expired"), ("node", PLAIN + 1, "")):
        with Stock(HERE, PLAIN + 1, *tls.server(PLAIN + 101, name)):
            ours[1].call("REPLICAOF", HERE, port)
            wait_for("the end of a handshake: " + why, lambda: ours[1].call("PING") == b"PONG" and logged(port, why))
            expect("the link", info(ours[1])["master_link_status"], "down")
    report("primaries that cannot be trusted are not followed")


def sentinel(ours):
    """A TLS-only Sentinel monitors both nodes on their TLS ports."""
    ours[1].call("REPLICAOF", NODES[0], TLS_PORT)
    follows(ours[1])
    with tempfile.TemporaryDirectory() as directory:
        path = os.path.join(directory, "sentinel.conf")
        options = tls.server(SENTINEL)
        lines = ["%s %s" % (n[2:], v) for n, v in zip(options[::2], options[1::2])]
        with open(path, "w", encoding="ascii") as f:
            f.write("\n".join(["port 0", "bind " + HERE, "dir " + directory, "logfile sentinel.log", *lines,
                               "sentinel monitor lab %s %d 1" % (NODES[0], TLS_PORT),
                               "sentinel down-after-milliseconds lab 60000", ""]))  # only the test starts a failover
        process = subprocess.Popen(["redis-server", path, "--sentinel"])
        try:
            def watcher():
                try:
                    return Client(HERE, SENTINEL, tls=tls.context())
                except OSError:
                    return None
            sentinel_client = wait_for("Sentinel", watcher)
            prevent_tilt(sentinel_client)
            wait_for("the replica", lambda: [dict(zip(r[::2], r[1::2]))[b"port"] for r in
                                             sentinel_client.call("SENTINEL", "REPLICAS", "lab")] == [b"%d" % TLS_PORT])
            wait_for("a failover", lambda: sentinel_client.call("SENTINEL", "FAILOVER", "lab") == b"OK")
            wait_for("another primary", lambda: standing(NODES[1]).get("role") == "master" and
                     standing(NODES[0]).get("master_link_status") == "up", 60)
            same_data(*[Client(host) for host in reversed(NODES)])
            expect("where clients are sent", sentinel_client.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "lab"),
                   [NODES[1].encode(), b"%d" % TLS_PORT])
        finally:
            process.kill()
            process.wait()
    report("Redis Sentinel fails over with TLS")


def main():
    ours = [Client(host) for host in NODES]
    with Stock(HERE, PLAIN, *tls.server(PLAIN + 100), *USER) as redis:
        both_ways(ours, redis)
        renewed(ours, redis)
    bad_primaries(ours)
    sentinel(ours)
    for host in NODES:
        Client(host).call("REPLICAOF", "NO", "ONE")


if __name__ == "__main__":
    main()
