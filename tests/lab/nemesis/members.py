"""Keeps the faults inside the promise of synchronous replication: one member of each in-sync set must keep its data.

A timeout can shrink a set at any moment, so the schedule cannot know its members. The records in the nodes' nodes.conf
files can be read even while a node is paused or down."""
import os
import threading

from tests.lab.nemesis.shards import UNAVAILABLE, call, directory
from tests.lib.cluster import Failed, Ours, within

MEMBERS_FIELD = 7  # of a register; see controlplane/cluster/nodes_conf/sync_record.h
SAVE_SECONDS = 5  # longer than any pause


def stored_lines(node):
    with open(os.path.join(directory(node), "nodes.conf"), encoding="utf-8") as file:
        return file.readlines()


def stored_sets(node):
    """Returns the IDs of the members of each record that the node has stored."""
    registers = [line.split()[2].split(":") for line in stored_lines(node) if line.startswith("vars sync-register ")]
    return [{member.split("/")[0] for member in register[MEMBERS_FIELD].split(",")}
            for register in registers if len(register) > MEMBERS_FIELD]


def has_saved(node):
    """Returns true if the node's file has every record that has reached the node."""
    try:
        return call(node, "CLUSTER", "SAVECONFIG", timeout=1) == b"OK"
    except UNAVAILABLE:
        return not Ours(node).lab("pid").strip()


class Members:
    """Tracks the nodes whose data one episode has destroyed."""

    def __init__(self, shards):
        self.shards = shards
        self.destroyed = set()
        self.lock = threading.Lock()

    def proposals_are_saved(self, node, doomed):
        """A paused primary may have just proposed a set without its replicas, which no file shows yet."""
        if not any("myself,master" in line for line in stored_lines(node)):
            return True
        try:
            for other in set(self.shards.nodes) - {node, *doomed}:
                within(SAVE_SECONDS, "node %d saves" % other, lambda n=other: has_saved(n))
        except Failed:
            return False
        return True

    def claim(self, node, doomed=()):
        """Returns true if every stored record of the node's shard names another member with intact data. The caller must
        then destroy the node's data. The node must be paused, so that it cannot propose a smaller set meanwhile.
        doomed: other paused nodes whose files the caller destroys too."""
        if not self.proposals_are_saved(node, doomed):
            return False
        ids = self.shards.ids
        shard = {ids[n] for members in self.shards.members if node in members for n in members}
        with self.lock:
            sets = [members for n in self.shards.nodes for members in stored_sets(n) if members & shard]
            if not sets:
                raise Failed("no nodes.conf has a record of the shard of node %d" % node)
            if not all(members - self.destroyed - {ids[node]} for members in sets):
                return False
            self.destroyed.add(ids[node])
            return True
