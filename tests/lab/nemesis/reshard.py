"""Moves slots key by key, with the commands that redis-cli --cluster uses, and completes moves that a fault interrupted."""
import re

from tests.lab.nemesis.shards import address, call, eventually, require


def move_slot(shards, slot, source, target, primaries):
    call(target, "CLUSTER", "SETSLOT", slot, "IMPORTING", shards.ids[source])
    call(source, "CLUSTER", "SETSLOT", slot, "MIGRATING", shards.ids[target])
    while keys := call(source, "CLUSTER", "GETKEYSINSLOT", slot, 1):
        # REPLACE: a MIGRATE that timed out has left a copy on the target, and the source's copy is the valid one.
        call(source, "MIGRATE", address(target), 6379, keys[0], 0, 15000, "REPLACE")
    assign(shards, slot, target, [source] + primaries)


def assign(shards, slot, owner, primaries):
    for node in dict.fromkeys([owner] + primaries):
        call(node, "CLUSTER", "SETSLOT", slot, "NODE", shards.ids[owner])


def end_imports(shards):
    """Only an operator ends an import. A node also starts one when it restarts with keys that an interrupted move has
    left behind."""
    for node in shards.nodes:
        for slot in re.findall(r"\[(\d+)-<-", call(node, "CLUSTER", "NODES").decode()):
            call(node, "CLUSTER", "SETSLOT", slot, "STABLE")


def complete_move(shards, slot, shard):
    """Brings `slot` to `shard` from any state that an interrupted move has left. No fault may be active."""
    def attempt():
        end_imports(shards)
        agreed = shards.agreed_view()
        primaries = [members[0] for members in shards.roles(agreed)]
        owners = [node for node in primaries if agreed[node].owns(slot)]
        require(owners, "slot %d has no owner" % slot)
        if owners[0] != primaries[shard]:
            move_slot(shards, slot, owners[0], primaries[shard], primaries)
        for node in primaries:
            call(node, "CLUSTER", "SETSLOT", slot, "STABLE")

    eventually("slot %d moves to shard %d" % (slot, shard), attempt)
