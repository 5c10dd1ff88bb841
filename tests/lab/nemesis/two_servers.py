"""A site with two servers and an arbiter. Each shard has one node on each server."""
from collections import Counter
from dataclasses import replace

from tests.lab.nemesis.operators import reintroduce
from tests.lab.nemesis.shards import Shards, address, call, eventually, require, view

MACHINE_NAMES = ("server-a", "server-b", "arbiter")


def machines_of(shard_count, first=1):
    """Returns the nodes of each machine, in the order of MACHINE_NAMES."""
    nodes = list(range(first, first + 2 * shard_count + 1))
    return [nodes[:shard_count], nodes[shard_count:-1], nodes[-1:]]


def lab_settings(shard_count, kernel_nodes, first=1):
    """Returns the variables for scripts/lab. The arbiter uses kernel sockets, in addition to kernel_nodes."""
    machines = machines_of(shard_count, first)
    arbiter, = machines[-1]
    settings = {"SLOTWIRE_EXTRA_%d" % node: "availability-zone " + name
                for name, nodes in zip(MACHINE_NAMES, machines) for node in nodes}
    settings["SLOTWIRE_EXTRA_%d" % arbiter] += ";cluster-arbiter yes"
    settings["SLOTWIRE_LAB_KERNEL"] = "all" if kernel_nodes == "all" else "%s %d" % (kernel_nodes, arbiter)
    return settings


def voter_status(node):
    reply = call(node, "CLUSTER", "VOTERS")
    return {name.decode(): value for name, value in zip(reply[::2], reply[1::2])}


def known_ids(node):
    return {line.split()[0] for line in call(node, "CLUSTER", "NODES").decode().splitlines() if "handshake" not in line}


class Site(Shards):
    def __init__(self, count, first=1):
        super().__init__(1, count, arbiters=1, first=first)
        self.machines = machines_of(count, first)
        self.voters = [nodes[0] for nodes in self.machines]  # those that reconfigure() sets
        self.tally = Counter()  # of the checks that service continues
        for members in self.members[1::2]:
            members.reverse()  # both servers start with primaries

    def form(self):
        super().form()
        self.reconfigure()

    def view(self, node):
        """Only other nodes show an arbiter as noaddr."""
        return {n: replace(member, flags=member.flags - {"noaddr"}) if n in self.arbiters else member
                for n, member in view(node).items()}

    def has_voters(self, node):
        status = voter_status(node)
        return (status["state"], sorted(status["voters"])) == (b"stable", sorted(self.ids[n].encode() for n in self.voters))

    def converged(self):
        roles = super().converged()
        for node in self.nodes:
            require(self.has_voters(node), "node %d has other voters than %s" % (node, self.voters))
        return roles

    def reconfigure(self):
        eventually("the site has its nodes and voters", self.reconfigure_step)

    def reconfigure_step(self):
        """The documented way to replace nodes: MEET, REPLICATE, VOTERS SET and FORGET. Raises until it is complete."""
        self.ids.update({node: call(node, "CLUSTER", "MYID").decode() for node in self.nodes})
        known = {node: known_ids(node) for node in self.nodes}
        strangers = [(node, other) for node in self.nodes for other in self.nodes if self.ids[other] not in known[node]]
        for node, other in strangers:
            call(node, "CLUSTER", "MEET", address(other), 6379)
        require(not strangers, "these nodes have not met: %s" % strangers)
        reintroduce(self)
        if not all(self.has_voters(node) for node in self.nodes):
            call(self.nodes[0], "CLUSTER", "VOTERS", "SET", *(self.ids[node] for node in self.voters))
        for node in self.nodes:
            for former in known_ids(node) - set(self.ids.values()):
                call(node, "CLUSTER", "FORGET", former)
