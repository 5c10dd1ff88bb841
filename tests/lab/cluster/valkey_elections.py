"""A Valkey replica in a cluster of three slotwire primaries, which has had explicit voters.

The nodes send another server only zeros in the reserved fields of the bus header. They deny the replica's automatic
election, which has FORCEACK, while they reach its primary, and grant its manual failover."""
import socket
import tempfile

from tests.lib.bus_member import BUS_PORT, HEADER, PING, frame
from tests.lib.cluster import Ours, Stock, all_ok, await_link, end_stock, end_with, expect, form, ok, promote, within

RESERVED, MFLAGS = slice(2216, 2246), 2253


def shows_failure(node, failed_id):
    line, = (line for line in node.call("CLUSTER", "NODES").decode().splitlines() if line.startswith(failed_id))
    return "fail" in line.split()[2].split(",")


def pong_is_plain(node):
    with socket.create_connection((node.host, BUS_PORT), 10) as link:
        link.sendall(frame(PING))
        pong = link.makefile("rb").read(HEADER)
    return len(pong) == HEADER and not any(pong[RESERVED]) and pong[MFLAGS] >> 3 == 0


def run(nodes, valkey):
    primary, *others = nodes
    form(nodes)
    primary_id = primary.id()
    for words in ("SET", *(node.id() for node in nodes)), ("IMPLICIT",):
        within(30, "CLUSTER VOTERS " + words[0], lambda words=words: primary.call("CLUSTER", "VOTERS", *words) == b"OK")
    within(30, "a PONG without reserved values", lambda: all(map(pong_is_plain, nodes)))

    ok(primary, "CLUSTER", "MEET", valkey.host, valkey.port)
    all_ok([*nodes, valkey], 30)
    ok(valkey, "CLUSTER", "REPLICATE", primary_id)
    await_link(valkey)
    ok(primary, "SET", "b", "an offset above zero")
    expect("WAIT", primary.call("WAIT", 1, 0), 1)

    # Valkey keeps the flag FAIL for two of its own node timeouts, long after the voters have cleared it.
    primary.pause()
    within(30, "Valkey learns of the failure", lambda: shows_failure(valkey, primary_id))
    primary.resume()
    within(30, "the primary is back", lambda: not any(shows_failure(node, primary_id) for node in others))
    within(30, "the nodes serve", lambda: all(node.info()["cluster_state"] == "ok" for node in nodes))
    ok(valkey, "CONFIG", "SET", "cluster-replica-no-failover", "no")
    for node in others:
        within(30, "%r decides" % node, lambda node=node: "Failover auth" in node.file("slotwire.log").read_text())
        expect("a vote of %r" % node, "Failover auth granted" in node.file("slotwire.log").read_text(), False)

    ok(valkey, "CONFIG", "SET", "cluster-replica-no-failover", "yes", "cluster-node-timeout", 1000)
    within(30, "Valkey clears the flag", lambda: not shows_failure(valkey, primary_id))
    promote(valkey)


def main():
    with tempfile.TemporaryDirectory() as directory:
        valkey = Stock(7001, directory, "--cluster-enabled", "yes", "--cluster-node-timeout", "600000",
                       "--cluster-ping-interval", "100", "--cluster-replica-no-failover", "yes")
        try:
            run([Ours(1), Ours(2), Ours(3)], valkey)
        finally:
            end_stock([valkey])


end_with(main)
