#!/usr/bin/env python3
"""Dual-channel sync with Valkey 9.1 in both directions, and between two nodes, under writes and with an ACL user for
replication. Each resync ends with equal digests."""
import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

from tests.lib.cluster import STOCK_IP, end_with, expect, within
from tests.lib.contents import caught_up
from tests.lib.resp import Client
from tests.lib.stock import Stock, info

FIRST, SECOND, VALKEY = ("10.77.0.1", 6379), ("10.77.0.2", 6379), (STOCK_IP, 7500)
OPTIONS = ("--dual-channel-replication-enabled", "yes", "--repl-diskless-sync-delay", "0", "--hz", "100")
LATER_MS = 4_000_000_000_000


@contextlib.contextmanager
def writes(address):
    """A command that is lost, repeated or applied to another database changes the digest."""
    stop = threading.Event()

    def run():
        client = Client(*address)
        client.call("SELECT", 3)
        while not stop.wait(0.002):
            client.pipeline([["INCR", "counter"], ["APPEND", "text", "x"]])
        client.close()

    with ThreadPoolExecutor() as pool:
        writer = pool.submit(run)
        try:
            yield
        finally:
            stop.set()
        writer.result()


def syncs(primary):
    stats = info(primary, "stats")
    return int(stats["sync_full"]), int(stats["sync_partial_ok"])


def detach(server):
    """Leaves the server with a key that the next resync must remove."""
    within(30, "REPLICAOF NO ONE", lambda: server.call("REPLICAOF", "NO", "ONE") == b"OK")
    server.pipeline([["FLUSHALL"], ["SET", "old", 1]])


def await_link(what, replica):
    within(30, what, lambda: info(replica)["master_link_status"] == "up")


def expect_same(what, primary, replica):
    within(30, what + ": the replica catches up", lambda: caught_up(primary, replica))
    expect(what + ": digest", replica.call("DEBUG", "DIGEST"), primary.call("DEBUG", "DIGEST"))


def resync(what, address, replica, dual=True, written=None):
    """A dual-channel sync counts as a full resync and as a partial one. written is the root of a chain."""
    primary = Client(*address)
    detach(replica)
    full, partial = syncs(primary)
    with writes(written or address):
        replica.call("REPLICAOF", *address)
        await_link(what, replica)
    expect_same(what, Client(*(written or address)), replica)
    expect(what + ": full and partial resyncs", syncs(primary), (full + 1, partial + dual))


def resync_with_field_ttl(what, address, replica):
    """Field TTLs need Valkey's RDB format, so the primary must know the version of the RDB channel's replica."""
    primary = Client(*address)
    primary.pipeline([["HSET", "h", "f", 1], ["HPEXPIREAT", "h", LATER_MS, "FIELDS", 1, "f"]])
    detach(replica)
    replica.call("REPLICAOF", *address)
    await_link(what, replica)
    expect(what + ": the field's TTL", replica.call("HPEXPIRETIME", "h", "FIELDS", 1, "f"), [LATER_MS])
    primary.call("DEL", "h")


def replica_lines(primary):
    return [value for name, value in info(primary).items() if name.startswith("slave") and name[5:].isdigit()]


def lose_channel(valkey, replica, number):
    """Closes the replica's first or second connection while Valkey writes the snapshot slowly."""
    detach(replica)
    within(30, "no replicas", lambda: not replica_lines(valkey))
    valkey.call("CONFIG", "SET", "rdb-key-save-delay", 1_000_000)
    with writes(VALKEY):
        replica.call("REPLICAOF", *VALKEY)
        within(30, "the resync", lambda: info(replica)["master_sync_in_progress"] == "1")
        expect("the old data", replica.call("GET", "old"), b"1")
        clients = valkey.call("CLIENT", "LIST", "TYPE", "replica").splitlines()
        ids = sorted(int(line.split()[0][len("id="):]) for line in clients)
        expect("connections", len(ids), 2)
        valkey.call("CONFIG", "SET", "rdb-key-save-delay", 0)
        valkey.call("CLIENT", "KILL", "ID", ids[number])
        valkey.call("BGSAVE", "CANCEL")
        await_link("the next attempt", replica)
    expect_same("after the loss of a channel", valkey, replica)


def from_valkey(valkey, node):
    valkey.call("DEBUG", "POPULATE", 2000, "key", 100)
    resync_with_field_ttl("from Valkey", VALKEY, node)
    for mode in ("swapdb", "disabled"):
        node.call("CONFIG", "SET", "repl-diskless-load", mode)
        resync("from Valkey, " + mode, VALKEY, node)
    valkey.call("ACL", "SETUSER", "copy", "-sync")
    resync("from Valkey, without permission for SYNC", VALKEY, node, dual=False)
    valkey.call("ACL", "SETUSER", "copy", "+sync")
    for number in range(2):
        lose_channel(valkey, node, number)


def to_valkey(node, valkey):
    detach(node)
    node.call("DEBUG", "POPULATE", 2000, "key", 100)
    resync_with_field_ttl("to Valkey", FIRST, valkey)
    resync("to Valkey", FIRST, valkey)


def between_nodes(first, second, valkey):
    for mode, dual in (("swapdb", False), ("disabled", True)):  # a resync by slot is preferred
        second.call("CONFIG", "SET", "repl-diskless-load", mode)
        resync("between nodes, " + mode, FIRST, second, dual)
    # A replica cannot add a SELECT to the stream, so it must name the database with the offset.
    resync("to Valkey, in a chain", SECOND, valkey, written=FIRST)
    expect("WAIT", first.pipeline([["SET", "last", 1], ["WAIT", 1, 30000]]), [b"OK", 1])
    expect("the replica's type", ["type=" in line for line in replica_lines(first)], [False])


def main():
    first, second = Client(*FIRST), Client(*SECOND)
    with Stock(*VALKEY, *OPTIONS) as server:
        valkey = server.client
        for client in (first, second, valkey):
            client.call("ACL", "SETUSER", "copy", "on", ">secret", "+psync", "+sync", "+replconf", "+ping")
            client.call("CONFIG", "SET", "masteruser", "copy", "masterauth", "secret")
        from_valkey(valkey, first)
        to_valkey(first, valkey)
        between_nodes(first, second, valkey)
        for node in (first, second):
            detach(node)


if __name__ == "__main__":
    end_with(main)
