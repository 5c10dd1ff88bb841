"""slotwire cluster reconcile creates a cluster if every listed member answers and is new, and only then."""
import re
import time
import types

from tests.lib import partition
from tests.lib.cluster import SLOTS, expect, ok, promote, within
from tests.lib.cluster_cli import run
from tests.lib.reconciling import (DONE, MISUSED, Run, Writer, created, eventually, expect_cluster, expect_spread, fresh,
                                   interrupted, lose_volume, reconcile, refusal, view, voters, watching, zones)
from tests.lib.sites import DURABLE, NODES, boot, run_cases
from tests.lib.stock import info


def expect_untouched(nodes):
    for node in nodes:
        expect("the slots in the view of %r" % node, [line.slots for line in view(node).values()], [0])


def over_domains():
    """The order of the list must not matter. A second run has nothing to do."""
    for letters, replicas in ("abcabc", 1), ("aabbcc", 1), ("aaabbbccc", 2), ("abc", 0):
        members = created(len(letters), letters, replicas=replicas)
        expect_spread(expect_cluster(members, [1 + replicas] * 3))
        reconcile(members[::-1], replicas=replicas).expect_no_change()


def one_machine():
    members = fresh(NODES[:6], "aaaaaa")
    reconcile(members, shows=["(?i)warning.*domain"])
    expect_cluster(members, [2, 2, 2])
    with Writer(members):
        reconcile(members).expect_no_change()


def only_on_request():
    """Standard input is not a terminal, so a run without --yes cannot be confirmed."""
    members = fresh(NODES[:6], "abcabc")
    Run(members, "--dry-run").finish(DONE, shows=[node.host for node in members]).expect_no_change()
    Run(members).finish(MISUSED).expect_no_change()
    expect_untouched(members)


def waits_for_all():
    """The absent member may be all that is left of a cluster."""
    members = fresh(NODES[:6], "abcabc")
    members[4].kill()
    refusal(members, shows=[members[4].host]).expect_no_change()
    with watching(members) as watcher:
        time.sleep(15)
        watcher.expect_no_change()
        members[4].start()
        expect_spread(eventually(expect_cluster, members, [2, 2, 2]))


def key_count(node):
    """A primary without a majority refuses DBSIZE."""
    return sum(map(int, re.findall(rb":keys=(\d+)", node.call("INFO", "keyspace"))))


def not_over_remains():
    """One node has kept its files: a primary with keys, or a replica whose only asset is its nodes.conf."""
    for role, directives in (b"master", ["appendonly yes"]), (b"slave", []):
        members = created(6, "abcabc", *directives)
        with Writer(members):
            survivor = next(node for node in members if node.call("ROLE")[0] == role)
        keys = survivor.call("DBSIZE") if directives else 0
        survivor.stop()
        others = [node for node in members if node is not survivor]
        lose_volume(*others)
        survivor.start()
        refusal(members).expect_no_change()
        refusal(members, "--prune").expect_no_change()
        expect_untouched(others)
        expect("the survivor's keys", key_count(survivor), keys)


def not_over_keys():
    """A node without its nodes.conf has a new identity, but its keys are remains too."""
    members = created(3, "abc", "appendonly yes", replicas=0)
    with Writer(members):
        pass
    keys = members[1].call("DBSIZE")
    members[1].stop()
    members[1].file("nodes.conf").unlink()
    lose_volume(members[0], members[2])
    members[1].start()
    refusal(members, replicas=0).expect_no_change()
    expect("the keys", members[1].call("DBSIZE"), keys)


def site():
    """The arbiter only votes, and the synchronous replica can take over when the tool has ended."""
    servers, arbiter = fresh(NODES[:2], "ab", *DURABLE), NODES[2]
    boot(arbiter, "availability-zone c", "cluster-arbiter yes")
    members = [arbiter, *servers]
    reconcile(members)
    (shard,) = expect_cluster(members, [2])
    expect("the shard's zones", {zones[node] for node in shard}, {"a", "b"})
    expect("the voters", voters(arbiter), {node.id() for node in members})
    expect("the replica's state", info(shard[1])["sync_replication_state"], "in-sync")
    run("check", arbiter)
    ok(shard[0], "SET", "key", "value")
    promote(shard[1])
    expect("the key", shard[1].call("GET", "key"), b"value")


def interruptions():
    members = fresh(NODES[:6], "aabbcc")
    expect("several runs were killed", interrupted(members) > 5, True)
    expect_spread(expect_cluster(members, [2, 2, 2]))


def keeper_resumes():
    """The bus of a future replica, or of a future primary, is cut for longer than one attempt waits."""
    for cut in 6, 3:
        members = fresh(NODES[:6], "abcabc")
        others = [node.number for node in members if node.number != cut]
        with watching(members, "--connect-only") as keeper:
            with partition.dropping("bus", [(others, [cut]), ([cut], others)], *partition.BUS):
                keeper.await_output("The cluster is incomplete")
            expect_spread(eventually(expect_cluster, members, [2, 2, 2]))


def written_during_creation():
    """A key in a part of the cluster is not the remains of another one."""
    members = fresh(NODES[:6], "abcabc", "cluster-require-full-coverage no")
    others, cut = [1, 2, 4, 5, 6], 3
    with watching(members) as keeper:
        with partition.dropping("bus", [(others, [cut]), ([cut], others)], *partition.BUS):
            within(30, "a write succeeds", lambda: members[0].call("SET", "b", 1) == b"OK")
            keeper.await_output("The cluster is incomplete")
        eventually(expect_cluster, members, [2, 2, 2])


def keeper_logs():
    """Each line has the time. A failure is logged once, and again when its cause changes."""
    members = fresh(NODES[:1], "a", *DURABLE) + fresh(NODES[1:3], "bc")
    with watching(members, "--connect-only", replicas=0) as keeper:
        keeper.await_output("has sync-replication yes")
        time.sleep(5)
        expect("the reports of the first cause", keeper.output().count("has sync-replication yes"), 1)
        ok(members[1], "ACL", "SETUSER", "default", "-cluster|voters")
        keeper.await_output("NOPERM")
    expect("the lines without a time", [line for line in keeper.output().splitlines()
                                        if not re.match(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ ", line)], [])


def keeper_checks_names():
    """A node must announce exactly its listed name, however long. A name that hangs does not stop the others' checks."""
    fresh(NODES[:1], "a", "cluster-announce-hostname node1.test.other")
    fresh(NODES[1:2], "b", "cluster-announce-hostname node2.test")
    names = "node1.test", "node2.test." + "long" * 10, "hanging.test"
    with watching([types.SimpleNamespace(host=name) for name in names], "--connect-only", replicas=0) as keeper:
        keeper.await_output("Cannot resolve hanging.test")
        for name in names[:2]:
            keeper.await_output(name + ":6379: .* announces another host name")


def by_short_names():
    """Without --connect-only, a search domain may complete a name."""
    (node,) = fresh(NODES[:1], "a", "cluster-announce-hostname node1.test.other")
    reconcile([types.SimpleNamespace(host="node1.test")], replicas=0)
    expect("the node's slots", view(node)[node.id()].slots, SLOTS)


def keeper_sets_no_voters():
    """One zone has two of the four primaries, but explicit voters would keep Redis nodes from joining."""
    for options, state in ((), "stable"), (("--connect-only",), "implicit"):
        members = fresh(NODES[:4], "abca")
        reconcile(members, *options, replicas=0)
        expect("the voters' state", members[0].info().get("cluster_voters_state", "implicit"), state)


def two_runs():
    """The second list has another order."""
    for delay_s in 0, 0.01, 0.3:
        members = fresh(NODES[:6], "aabbcc")
        with watching(members):
            time.sleep(delay_s)
            with watching(members[::-1]):
                expect_spread(eventually(expect_cluster, members, [2, 2, 2]))


run_cases(over_domains, one_machine, only_on_request, waits_for_all, not_over_remains, not_over_keys, site, interruptions,
          keeper_resumes, written_during_creation,
          keeper_logs, keeper_checks_names, by_short_names, keeper_sets_no_voters, two_runs)
