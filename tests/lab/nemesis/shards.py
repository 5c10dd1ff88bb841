"""The cluster under test, as an operator sees it: nodes by their lab numbers, in shards of fixed membership."""
import os
from contextlib import closing
from dataclasses import dataclass

from tests.lib.cluster import SLOTS, Failed, Ours, within
from tests.lib.resp import Client, Closed, Error

SHARDS = 3
RECOVERY_SECONDS = 60


class Refused(Exception):
    """A node returned an error, or is not in the state that the caller needs."""


# What a command may run into while a fault is active.
UNAVAILABLE = (OSError, Closed, Refused)


def address(node):
    return Ours(node).host


def call(node, *args, timeout=20):
    """Runs one command on a connection of its own, so any thread may call it. Raises one of UNAVAILABLE."""
    with closing(Client(address(node), timeout=timeout)) as client:
        reply = client.call(*args)
    if isinstance(reply, Error):
        raise Refused("node %d: %s: %s" % (node, " ".join(map(str, args[:4])), reply.decode()))
    return reply


def fields(node, *args):
    return dict(line.split(":", 1) for line in call(node, *args).decode().splitlines() if ":" in line)


def require(condition, problem):
    if not condition:
        raise Refused(problem)


def eventually(what, attempt):
    """Returns the result of the first attempt() that does not raise one of UNAVAILABLE; reports the last obstacle."""
    last = [None]

    def succeeds():
        try:
            last[0] = attempt()
            return True
        except UNAVAILABLE as obstacle:
            last[0] = obstacle
            return False

    try:
        within(RECOVERY_SECONDS, what, succeeds)
    except Failed as timeout:
        raise Failed("%s: %r" % (timeout, last[0])) from None
    return last[0]


def directory(node):
    return os.path.join(os.environ["LAB_DIR"], "node-%d" % node)


def expect_no_crash(node):
    if not Ours(node).lab("pid").strip():
        raise Failed("node %d has crashed" % node)


@dataclass
class Member:
    """One line of CLUSTER NODES."""
    flags: frozenset
    primary_id: str
    epoch: int  # 0 for a replica
    slots: list  # (first, last)

    def owns(self, slot):
        return any(first <= slot <= last for first, last in self.slots)


def view(node, timeout=20):
    """Returns the Member for each node that `node` knows."""
    members = {}
    for line in call(node, "CLUSTER", "NODES", timeout=timeout).decode().splitlines():
        _, endpoint, flags, primary_id, _, _, epoch, _, *slots = line.split()
        flags = flags.split(",")
        number = node if "myself" in flags else int(endpoint.split(":")[0].split(".")[-1] or 0)
        ranges = [s.split("-") for s in slots if not s.startswith("[")]
        members[number] = Member(frozenset(flags) - {"myself", "nofailover"}, primary_id,
                                 int(epoch) if "master" in flags else 0,
                                 [(int(r[0]), int(r[-1])) for r in ranges])
    return members


class Shards:
    def __init__(self, replicas, count=SHARDS, arbiters=0, first=1):
        self.replicas, self.count = replicas, count
        holders = count * (1 + replicas)
        self.nodes = list(range(first, first + holders + arbiters))
        self.members = [self.nodes[shard:holders:count] for shard in range(count)]
        self.arbiters = self.nodes[holders:]
        self.ids = {node: call(node, "CLUSTER", "MYID").decode() for node in self.nodes}
        self.synchronous = self.is_set("sync-replication", "yes")
        self.persistent = self.is_set("appendonly", "yes")
        self.durable = self.persistent and self.is_set("appendfsync", "always")

    def is_set(self, directive, value):
        return call(self.nodes[0], "CONFIG", "GET", directive)[1].decode() == value

    def first_slots(self, shard):
        return range(SLOTS * shard // self.count, SLOTS * (shard + 1) // self.count)

    def form(self):
        for shard, (primary, *_) in enumerate(self.members):
            slots = self.first_slots(shard)
            call(primary, "CLUSTER", "SET-CONFIG-EPOCH", 1 + shard)
            call(primary, "CLUSTER", "ADDSLOTSRANGE", slots[0], slots[-1])
        for node in self.nodes:
            for other in range(node + 1, self.nodes[-1] + 1):
                call(node, "CLUSTER", "MEET", address(other), 6379)
        for primary, *replicas in self.members:
            for replica in replicas:
                eventually("node %d replicates" % replica,
                           lambda r=replica, p=primary: call(r, "CLUSTER", "REPLICATE", self.ids[p]))

    def reconfigure(self):
        """Restores the configuration after an episode."""

    def view(self, node):
        return view(node)

    def agreed_view(self):
        """Returns the view that all nodes share, with no failed node and one primary in each shard, or raises."""
        first = self.nodes[0]
        agreed = self.view(first)
        require(sorted(agreed) == self.nodes, "node %d knows %s" % (first, sorted(agreed)))
        for node, member in agreed.items():
            require(member.flags in ({"master"}, {"slave"}), "node %d is %s" % (node, sorted(member.flags)))
        for members in self.members:
            require(sum("master" in agreed[n].flags for n in members) == 1, "nodes %s have not one primary" % members)
        require(len({agreed[members[0]].epoch for members in self.roles(agreed)}) == self.count, "config epochs collide")
        for node in self.nodes[1:]:
            other = self.view(node)
            differences = {n: (member, other.get(n)) for n, member in agreed.items() if member != other.get(n)}
            require(not differences, "nodes %d and %d disagree: %s" % (first, node, differences))
        return agreed

    def roles(self, agreed):
        """Returns the nodes of each shard, the primary first."""
        return [sorted(members, key=lambda n: "master" not in agreed[n].flags) for members in self.members]

    def converged(self):
        """Returns roles() if every slot is served and every replica is synchronised with its primary, or raises."""
        roles = self.roles(self.agreed_view())
        for node in self.nodes:
            info = fields(node, "CLUSTER", "INFO")
            require((info["cluster_state"], info["cluster_slots_ok"]) == ("ok", str(SLOTS)), "node %d is down" % node)
        for primary, *replicas in roles:
            for replica in replicas:
                info = fields(replica, "INFO", "replication")
                require((info.get("master_host"), info.get("master_link_status")) == (address(primary), "up"),
                        "node %d is not synchronised with node %d" % (replica, primary))
            if self.synchronous:
                info = fields(primary, "INFO", "replication")
                state = info["sync_replication_state"], int(info["sync_replication_replicas"])
                require(state == ("serving", self.replicas), "node %d is %s with %d in-sync replicas" % (primary, *state))
        return roles

    def equal_digests(self):
        """Returns roles() if each replica has the same data as its primary, or raises."""
        roles = self.converged()
        for members in roles:
            digests = {node: call(node, "DEBUG", "DIGEST") for node in members}
            require(len(set(digests.values())) == 1, "the digests differ: %s" % digests)
        return roles


def explain_failure(shards):
    for node in shards.nodes:
        try:
            print("--- node %d\n%s" % (node, call(node, "CLUSTER", "NODES", timeout=1).decode()), flush=True)
            if shards.synchronous:
                print(call(node, "CLUSTER", "SYNC", "STATUS", timeout=1), flush=True)
            if shards.arbiters:
                print(call(node, "CLUSTER", "VOTERS", timeout=1), flush=True)
        except UNAVAILABLE as obstacle:
            print("--- node %d: %r" % (node, obstacle), flush=True)
    for node in shards.nodes:
        expect_no_crash(node)
