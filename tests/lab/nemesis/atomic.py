"""Moves slots with CLUSTER MIGRATESLOTS. Unlike a key-by-key move, an interrupted job must need no repair."""
import time

from tests.lab.nemesis.shards import call, fields, require, view

ENDED = (b"success", b"failed", b"cancelled")
TIMEOUT_SECONDS = 0.5  # for a node that a fault may have paused


def jobs(node, timeout=20):
    """Returns the node's migration jobs, the newest first."""
    return [dict(zip(job[::2], job[1::2])) for job in call(node, "CLUSTER", "GETSLOTMIGRATIONS", timeout=timeout)]


def start_job(shards, slot, source, target, timeout=20):
    call(source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", shards.ids[target], timeout=timeout)


def export_of(source, slot, timeout=20):
    """Returns the newest job that exports `slot`."""
    found = [job for job in jobs(source, timeout)
             if (job[b"operation"], job[b"slot_ranges"]) == (b"EXPORT", b"%d-%d" % (slot, slot))]
    require(found, "node %d has no job for slot %d" % (source, slot))
    return found[0]


def move_anywhere(shards, slot, rng):
    """Starts a job to another shard, by the view of a random node. Returns true if it succeeds promptly."""
    seen = view(rng.choice(shards.nodes), TIMEOUT_SECONDS)
    primaries = [node for node, member in seen.items() if member.flags == {"master"}]
    sources = [node for node in primaries if seen[node].owns(slot)]
    require(sources, "slot %d has no owner" % slot)
    targets = [node for node in primaries if not any({node, sources[0]} <= set(shard) for shard in shards.members)]
    require(targets, "no other shard has a primary")
    start_job(shards, slot, sources[0], rng.choice(targets), TIMEOUT_SECONDS)
    end = time.monotonic() + TIMEOUT_SECONDS
    while (state := export_of(sources[0], slot, TIMEOUT_SECONDS)[b"state"]) not in ENDED and time.monotonic() < end:
        time.sleep(0.005)
    return state == b"success"


def settled(shards, slots):
    """Raises unless all jobs have ended, and each slot has one owner, whose shard alone has keys of it."""
    roles = shards.converged()
    for node in shards.nodes:
        running = [job for job in jobs(node) if job[b"state"] not in ENDED]
        require(not running, "node %d still runs %s" % (node, running))
    agreed = shards.agreed_view()
    for slot in slots:
        owners = [members for members in roles if agreed[members[0]].owns(slot)]
        require(len(owners) == 1, "slot %d has the owners %s" % (slot, owners))
        for node in set(shards.nodes) - set(owners[0]):
            require(call(node, "CLUSTER", "COUNTKEYSINSLOT", slot) == 0, "node %d has keys of slot %d" % (node, slot))


def no_hidden_keys(shards):
    """INFO counts the keys of an unfinished import, and DBSIZE does not. The clients must have stopped."""
    for node in shards.nodes:
        stored = fields(node, "INFO", "keyspace").get("db0", "keys=0").split(",")[0]
        require(stored == "keys=%d" % call(node, "DBSIZE"), "node %d has hidden keys" % node)
