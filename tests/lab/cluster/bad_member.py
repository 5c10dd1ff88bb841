#!/usr/bin/env python3
"""What a member of the cluster must not be believed either: wrong addresses and ten thousand nodes in its gossip, what it
was before, one vote several times. Row numbers are those of the table of bad input.

Runs inside a laboratory with two nodes in cluster mode, beside three members that the test plays."""
import time

from tests.lib.bus_member import AUTH_ACK, FAIL, FAILED, PING, PONG, PRIMARY, REPLICA, Member, gossip
from tests.lib.cluster import STOCK_IP, Ours, expect, within

NOBODY = b"f" * 40
NODES_MAX = 4096  # docs/reference/limits.md
CROWD, AT_ONCE = 10000, 1000


def state(node):
    """Who is known, where, as what, with which slots."""
    lines = [line.split() for line in node.call("CLUSTER", "NODES").splitlines()]
    return sorted((w[0], w[1], w[2], w[3], *w[8:]) for w in lines)


def tell(member, node, *frames):
    """By its own link to the node; returns when the node has looked at them all: a new epoch comes behind, which the
    member says nowhere else before."""
    epoch = max(member.epoch, int(node.info()["cluster_current_epoch"])) + 1
    for data in (*frames, member.frame(PING, epoch=epoch)):
        member.own.sendall(data)
    within(30, "%r has heard it" % node, lambda: int(node.info()["cluster_current_epoch"]) >= epoch)
    member.epoch = epoch


def form(one, two, members):
    expect("ADDSLOTSRANGE", one.call("CLUSTER", "ADDSLOTSRANGE", 0, 4095), b"OK")
    expect("MEET", two.call("CLUSTER", "MEET", one.host, one.port), b"OK")
    for m in members:
        m.meet(one)
    for node in (one, two):
        within(20, "%r is ok" % node, lambda: node.info()["cluster_state"] == "ok" and len(state(node)) == 5 and
               b"handshake" not in node.call("CLUSTER", "NODES"))
    expect("REPLICATE", two.call("CLUSTER", "REPLICATE", one.id()), b"OK")
    within(20, "it follows", lambda: two.call("ROLE")[3:4] == [b"connected"])
    within(30, "both know", lambda: b"slave" in one.call("CLUSTER", "NODES"))


def gossip_refused(one, member):
    """Entries that cannot be: nothing of them is taken."""
    before = state(one)
    for name, entry in (("itself, as failed and elsewhere", (one.id().encode(), b"10.77.0.9", 1, PRIMARY | FAILED)),
                        ("no address", (NOBODY, b"", 6379)), ("a bad address", (NOBODY, b"10.77.0.999", 6379)),
                        ("port 0", (NOBODY, b"10.77.0.9", 0))):
        tell(member, one, member.frame(PING, gossip(*entry), count=1))
        expect("gossip of %s" % name, state(one), before)
        print("ok   gossip of %s" % name, flush=True)


def old_pong(one, member):
    """It was a replica once, and that PONG comes again, on the links that the nodes have opened."""
    before = state(one)
    for link in member.links:
        link.sendall(member.frame(PONG, epoch=0, config_epoch=0, flags=REPLICA, primary=one.id().encode(), slots=b""))
    time.sleep(0.3)  # another link than that of tell()
    tell(member, one)
    expect("an old PONG again", state(one), before)
    print("ok   an old PONG again", flush=True)


def vote(member):
    link, epoch = member.asked
    member.epoch = epoch
    link.sendall(member.frame(AUTH_ACK))


def one_vote_often(one, two, members):
    """Three votes are needed, and the first voter gives all of them."""
    failed = one.id().encode()
    one.kill()
    members[0].link_to(two)
    members[0].own.sendall(members[0].frame(FAIL, failed))
    within(30, "votes are asked for", lambda: all(m.asked for m in members))
    for _ in range(10):
        vote(members[0])
        time.sleep(0.05)
    expect("one vote ten times", two.call("ROLE")[0], b"slave")

    def elected():
        for m in members:
            vote(m)
        return two.call("ROLE")[0] == b"master"
    within(30, "three voters elect it", elected)
    print("ok   one vote ten times", flush=True)


def crowd(node, member):
    """A table has an end, and clients are served meanwhile."""
    for first in range(0, CROWD, AT_ONCE):
        entries = (gossip(b"%040x" % (1 << 64 | i), STOCK_IP.encode(), 20000 + i) for i in range(first, first + AT_ONCE))
        # Each on its own: of PINGs that wait the newest is enough for the node.
        tell(member, node, member.frame(PING, b"".join(entries), count=AT_ONCE))
    expect("nodes known", node.info()["cluster_known_nodes"], str(NODES_MAX))
    slowest = 0
    for _ in range(200):
        at = time.monotonic()
        expect("a client's PING", node.call("PING"), b"PONG")
        slowest = max(slowest, time.monotonic() - at)
        time.sleep(0.01)
    expect("RESET", node.call("CLUSTER", "RESET", "HARD"), b"OK")
    print("ok   a crowd of %d; a client waited %.1f ms at most" % (CROWD, slowest * 1e3), flush=True)


def main():
    one, two = Ours(1), Ours(2)
    members = [Member(7101 + i, 4096 * (i + 1), 4096 * (i + 2) - 1, i + 1) for i in range(3)]
    form(one, two, members)
    gossip_refused(one, members[0])
    old_pong(one, members[0])
    one_vote_often(one, two, members)
    one.start()
    crowd(two, members[0])


if __name__ == "__main__":
    main()
