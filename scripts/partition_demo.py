#!/usr/bin/env python3
"""The quick start's second demonstration: cuts a primary off from the cluster while a client writes to it, first with
the default settings and then with asynchronous replication, and counts the acknowledged writes that are lost.

scripts/quickstart runs it inside the lab, after failover.py has created the cluster."""
import subprocess
import time
from contextlib import contextmanager
from typing import Iterator

from tests.lib import sync
from tests.lib.cluster import Failed, Ours, end_with, expect, key_slot, slot_owners, within
from tests.lib.shard_writer import ShardWriter, tag_in

NODES = [Ours(number) for number in range(1, 7)]


def say(text: str = "") -> None:
    print(text, flush=True)


def ip(arguments: str) -> None:
    subprocess.run(["ip", *arguments.split()], check=True)


@contextmanager
def cut_off(node: Ours) -> Iterator[None]:
    """Moves the node to a bridge of its own, where only the clients reach it. Unlike a firewall rule, this needs no
    further package or kernel module. Both bridges have one MAC address, so the node's ARP cache stays valid."""
    address = subprocess.check_output(["ip", "-brief", "link", "show", "br0"], text=True).split()[2]
    ip("link add br1 address %s type bridge forward_delay 0" % address)
    try:
        ip("link set br1 up")
        ip("link set sw%d master br1" % node.number)
        ip("route add %s/32 dev br1 src 10.77.0.254" % node.host)
        yield
    finally:
        ip("link set sw%d master br0" % node.number)
        ip("link delete br1")


def is_healthy() -> bool:
    return (all(b"fail" not in node.call("CLUSTER", "NODES") and node.info()["cluster_state"] == "ok" for node in NODES)
            and sum(node.call("ROLE")[3:4] == [b"connected"] for node in NODES) == 3
            and all(slot_owners(node, NODES) == slot_owners(NODES[0], NODES) for node in NODES))


def await_writes(writer: ShardWriter, node: Ours) -> None:
    since = time.monotonic()
    within(60, "%r accepts writes" % node, lambda: writer.first_by(node, since) is not None)
    time.sleep(0.5)


def partition(tag: bytes) -> int:
    """Deposes the primary of the tag's slot with a partition. Returns the number of lost writes."""
    old = slot_owners(NODES[0], NODES)[key_slot(tag)]
    new = next(node for node in NODES if node.call("ROLE")[:2] == [b"slave", old.host.encode()])
    # An older key of the same name would hide a lost write.
    expect("the keys in the slot of %r" % tag, old.call("CLUSTER", "COUNTKEYSINSLOT", key_slot(tag)), 0)
    writer = ShardWriter([(node.host, node.port) for node in NODES], tag)
    writer.start()
    await_writes(writer, old)
    with cut_off(old):
        start = time.monotonic()
        say("   0.000 s  primary %r is cut off from the other nodes, but not from the client" % old)
        within(60, "%r is promoted" % new, lambda: new.call("ROLE")[0] == b"master")
        say("  %6.3f s  replica %r is promoted to primary" % (time.monotonic() - start, new))
        time.sleep(1)
        say("  %6.3f s  the partition ends" % (time.monotonic() - start))
    await_writes(writer, new)
    writer.finish()
    within(60, "the cluster recovers", is_healthy)
    lost = len(writer.lost(slot_owners(NODES[0], NODES)[key_slot(tag)]))
    say("  acknowledged: %d, lost: %d" % (len(writer.acked), lost))
    return lost


def configure(*words: str) -> None:
    say("$ redis-cli config set %s       # on every node" % " ".join(words))
    for node in NODES:
        expect("CONFIG SET on %r" % node, node.call("CONFIG", "SET", *words), b"OK")


def await_protected() -> None:
    for primary in set(slot_owners(NODES[0], NODES)):
        sync.await_in_sync(primary, 1)


def main() -> None:
    within(60, "the cluster is healthy", is_healthy)
    await_protected()
    say("\n== 8. Partition a primary while a client writes (plain SET, no WAIT), with the default settings")
    if partition(tag_in(6000, 6100)):
        raise Failed("acknowledged writes were lost")

    say("\n== 9. For comparison, the same with asynchronous replication, as in Redis")
    configure("sync-replication", "no")
    for primary in set(slot_owners(NODES[0], NODES)):
        sync.await_status(primary, mode="no", replicas=1)
    partition(tag_in(12000, 12100))
    configure("sync-replication", "auto")
    await_protected()


if __name__ == "__main__":
    end_with(main)
