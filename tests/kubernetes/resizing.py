"""Trials that change the number of shards. None may lose a write, or stall the client for longer than the goal."""
import re

from tests.kubernetes import layout
from tests.kubernetes.changes import identities, undisturbed
from tests.kubernetes.fixture import refusal
from tests.kubernetes.installation import NAME
from tests.lib.cluster import expect

FIRST_REVISION = 1  # has the default of three shards
# Both 3 shards with one replica and this shape have six pods.
TWO_SHARDS = {"shards": 2, "replicas": 2}
SPARE_MEMORY = 10 * 2**20  # less than half of a shard's part of the dataset


def start_with(site, shards):
    if site.shards != shards:
        site.upgrade({"shards": shards})
    return layout.settle(site)


def resize(site):
    """The second growth reuses the volumes that the shrinking has left."""
    start_with(site, 3)
    with undisturbed(site, "3, 4, 3 and 4 shards"):
        for shards in 4, 3, 4:
            site.upgrade({"shards": shards})
            layout.settle(site)
            expect("the number of volume claims", len(site.get("persistentvolumeclaims")["items"]), 8)
        layout.settle(site, layout.SPREAD)


def abort_shrinking(site, deadline_s):
    error = refusal("the upgrade", lambda: site.upgrade({**TWO_SHARDS, "drainDeadlineSeconds": deadline_s}))
    expect(f"the hook is the reason in {error!r}", "pre-upgrade" in error, True)


def failing_hook(site):
    """The remaining shards lack memory, so the hook cannot drain the pods. The manual's rollback takes them back."""
    before, deployed = start_with(site, 4), site.revision()
    with undisturbed(site, "an aborted upgrade"):
        limit = layout.call(site, before[0].pod, "CONFIG", "GET", "maxmemory")[1]
        for node in before:
            used = int(re.search(r"used_memory:(\d+)", layout.call(site, node.pod, "INFO", "memory"))[1])
            layout.call(site, node.pod, "CONFIG", "SET", "maxmemory", str(used + SPARE_MEMORY))
        abort_shrinking(site, deadline_s=10)
        for node in before:
            layout.call(site, node.pod, "CONFIG", "SET", "maxmemory", limit)
        site.rollback(deployed)
        after = layout.settle(site)
    expect("the pods", identities(after), identities(before))
    expect("the nodes that are still marked as pruned", [node.name for node in after if "pruned" in layout.call(
        site, node.pod, "CONFIG", "GET", "cluster-announce-human-nodename")], [])


def rollback(site):
    """A rollback resizes in either direction, and is refused where the same upgrade would be."""
    start_with(site, 4)
    four_shards = site.revision()
    with undisturbed(site, "rollbacks to 3 and 4 shards"):
        abort_shrinking(site, deadline_s=1)  # only for its revision
        two_shards = site.revision()
        site.rollback(FIRST_REVISION)
        expect("the number of pods", len(layout.settle(site)), 6)
        refusal("a rollback to fewer shards on as many pods", lambda: site.rollback(two_shards))
        log = site.kubectl("logs", f"{NAME}-check")
        expect(f"the reason in {log!r}", "Shards are drained only when pods are removed" in log, True)
        site.rollback(four_shards)
        expect("the number of pods", len(layout.settle(site)), 8)
