"""slotwire cluster gives a node only a part that it is fit for. A refusal changes nothing, and a dry run foresees it."""
import shutil
import time

from tests.lib.cluster import expect, key_slot, ok, within
from tests.lib.cluster_cli import AT_RISK, run
from tests.lib.reconciling import (FAILED, Run, created, eventually, expect_cluster, fresh, reconcile, refusal, shards_of,
                                   watching)
from tests.lib.resp import Client
from tests.lib.sites import DURABLE, NODES, is_primary, run_cases
from tests.lib.standby import Cluster, await_equal, clusters
from tests.lib.stock import info

CACHE = "maxmemory-policy allkeys-lru"
LIBRARY = "#!lua name=own\nredis.register_function('one', function() return 1 end)"


def fill(nodes, prefix, count, size=1000):
    Cluster(nodes).load(("SET", "%s%d" % (prefix, number), "v" * size) for number in range(count))


def tag_in(first, last):
    return next(tag for tag in map("{%d}".__mod__, range(100000)) if first <= key_slot(tag.encode()) <= last)


def key_count(nodes):
    return sum(node.call("DBSIZE") for node in nodes if is_primary(node))


def expect_refusal(members, *options, cause, replicas=1):
    Run(members, "--dry-run", *options, replicas=replicas).finish(FAILED, shows=[cause]).expect_no_change()
    refusal(members, *options, replicas=replicas, shows=[cause]).expect_no_change()


def unfit_replacements():
    """Each row has the directives of the cluster and of the new node, the cause, and the option that waives it."""
    for present, new, cause, waiver in (
            ([CACHE], [CACHE, "maxmemory 1mb"], "exceed its maxmemory", "--allow-eviction"),
            ([], ["maxmemory 1mb"], "exceed its maxmemory", None),
            ([], [CACHE, "maxmemory 1gb"], "maxmemory-policy", "--allow-eviction"),
            (["cluster-databases 4"], [], "cluster-databases 1", "--allow-mismatch"),
            ([], ["masterauth wrong", "masteruser nobody"], "masterauth or masteruser is refused", None),
            (["user copy on >secret +ping"], ["masterauth secret", "masteruser copy"], "(?i)no permissions.*psync", None)):
        members = created(2, "ab", *present)
        fill(members, "key", 2000)
        listed = members[:1] + fresh(NODES[2:3], "b", *new)
        expect_refusal(listed, "--prune", cause=cause)
        reconcile(members).expect_no_change()
        if waiver:
            reconcile(listed, "--prune", waiver)
        else:
            expect_refusal(listed, "--prune", "--allow-eviction", "--allow-mismatch", cause=cause)


def watcher_reports_once():
    members = created(2, "ab")
    fill(members, "key", 2000)
    new, = fresh(NODES[2:3], "b", "maxmemory 1mb")
    with watching([*members, new]) as watcher:
        for prefix in "abc":
            fill(members, prefix, 100)
            time.sleep(3)
        ok(new, "CONFIG", "SET", "maxmemory", 0)
        eventually(expect_cluster, [*members, new], [3])
    expect("the reports", watcher.output().count("is unfit"), 1)


def without_masterauth():
    members = created(2, "ab")
    new, = fresh(NODES[2:3], "b")
    for node in members:
        ok(node, "CONFIG", "SET", "masterauth", "secret")
    for node in *members, new:
        ok(node, "CONFIG", "SET", "requirepass", "secret")
    for option in "--dry-run", "--yes":
        run("reconcile", members[0], new, "--replicas", 1, "--prune", "--pass", "secret", option, code=FAILED,
            shows=["no masterauth"])
    run("reconcile", *members, "--replicas", 1, "--pass", "secret", "--yes", shows=["matches the list"])


def asynchronous_newcomer():
    members = created(6, "abcabc", *DURABLE)
    for mode in "no", "auto":
        setting = "sync-replication " + mode
        expect_refusal(members[:-1] + fresh(NODES[6:7], "c", setting), "--prune", cause=setting + ", but")


def newcomer_with_a_library():
    members = created(2, "ab")
    new, = fresh(NODES[2:3], "b")
    expect("FUNCTION LOAD", new.call("FUNCTION", "LOAD", LIBRARY), b"own")
    expect_refusal([members[0], new], "--prune", cause="function library")
    expect("FUNCTION LOAD", members[0].call("FUNCTION", "LOAD", LIBRARY), b"own")
    reconcile([members[0], new], "--prune")


def library_of_any_shard():
    members = created(2, "ab", replicas=0)
    new, = fresh(NODES[2:3], "c")
    expect("FUNCTION LOAD", new.call("FUNCTION", "LOAD", LIBRARY), b"own")
    for node in members:
        expect("FUNCTION LOAD", node.call("FUNCTION", "LOAD", LIBRARY), b"own")
        run("reconcile", *members, new, "--replicas", 1, "--dry-run", code=FAILED, shows=["Add ", "too few data nodes"])
        ok(node, "FUNCTION", "FLUSH")


def small_standby():
    """Its limit was lowered after it had copied the data."""
    active, standby = clusters((1, 0), (1, 0), directives=[CACHE])
    node, = standby.nodes
    fill(active.nodes, "key", 3000)
    run("follow", node, "--source", active.nodes[0], "--yes")
    await_equal(active, standby)
    ok(node, "CONFIG", "SET", "maxmemory", "1mb")
    for option in "--dry-run", "--yes":
        run("switchover", node, option, code=FAILED, shows=["exceeds its maxmemory"])
    expect("the keys", (node.call("DBSIZE"), active.nodes[0].call("DBSIZE")), (3000, 3000))
    run("promote", node, "--detach", "--yes", shows=["exceeds its maxmemory"])


def nearly_large_enough_standby():
    """A standby follows somewhat beyond its limit, which only a full source excuses."""
    active, standby = clusters((1, 0), (1, 0))
    (source,), (node,) = active.nodes, standby.nodes
    fill(active.nodes, "key", 5000)
    run("follow", node, "--source", source, "--yes")
    await_equal(active, standby)
    time.sleep(1)
    memory = info(node, "memory")
    limit = (int(memory["used_memory"]) - int(memory["mem_not_counted_for_evict"])) * 97 // 100
    ok(node, "CONFIG", "SET", "maxmemory", limit, "maxmemory-policy", "allkeys-lru")
    for option in "--dry-run", "--yes":
        run("switchover", node, option, code=FAILED, shows=["exceeds its maxmemory"])
    expect("the keys", (node.call("DBSIZE"), source.call("DBSIZE")), (5000, 5000))
    run("switchover", node, "--dry-run", "--allow-eviction")
    ok(source, "CONFIG", "SET", "maxmemory", limit, "maxmemory-policy", "allkeys-lru")
    run("switchover", node, "--yes")


def small_replica_of_the_standby():
    active, standby = clusters((1, 0), (1, 1), directives=[CACHE])
    node, replica = standby.nodes
    fill(active.nodes, "key", 3000)
    run("follow", node, "--source", active.nodes[0], "--yes")
    within(30, "the replica has the keys", lambda: replica.call("DBSIZE") == 3000)
    ok(replica, "CONFIG", "SET", "maxmemory", "1mb")
    for option in "--dry-run", "--yes":
        run("switchover", node, option, code=FAILED, shows=["once it replaces its primary", "--allow-eviction"])
    run("switchover", node, "--dry-run", "--allow-eviction")
    for each in *active.nodes, node, replica:  # full caches of one size are fit
        ok(each, "CONFIG", "SET", "maxmemory", "5mb")
    fill(active.nodes, "more", 6000)
    await_equal(active, standby)
    run("switchover", node, "--yes")


def foreign_replica():
    """A replica that is no member announces an address, which must not get the tool's password."""
    members = created(2, "ab", "user admin on >secret +@all ~*", replicas=0)
    outsider, = fresh(NODES[2:3], "c")
    replica = Client(members[0].host)
    ok(replica, "REPLCONF", "ip-address", outsider.host, "listening-port", outsider.port)
    replica.send("PSYNC", "?", -1)
    within(30, "the primary lists it", lambda: outsider.host in info(members[0], "replication").get("slave0", ""))
    sent = reconcile(members, "--user", "admin", "--pass", "secret", replicas=0).process.commands()
    words = {command.split()[0] for address, command in sent if address == outsider.host}
    expect("the commands that the address has received", words, {"INFO", "CLUSTER"})


def restore_into_a_cache():
    node, = members = created(1, "a", CACHE, "maxmemory 5mb", replicas=0)
    fill(members, "key", 3000)
    run("backup", node, "/cache")
    restore = "restore", node, "/cache"
    run(*restore, "--flush", "--yes")
    ok(node, "FLUSHALL", "SYNC")
    fill(members, "{other}", 3000)
    other = key_slot(b"other")
    for mode in ["--replace"], ["--flush", "--slots", "0-%d,%d-16383" % (other - 1, other + 1)]:
        for option in "--dry-run", "--yes":
            run(*restore, *mode, option, code=FAILED, shows=["would then evict keys", "--allow-eviction"])
    for waiver in "--allow-eviction", "--force":
        run(*restore, "--replace", "--dry-run", waiver, shows=["would then evict keys"])
    run(*restore, "--flush", "--dry-run")
    run(*restore, "--flush", "--slots", "0-16383", "--dry-run")
    expect("the keys and evictions", (node.call("DBSIZE"), int(info(node, "stats")["evicted_keys"])), (3000, 0))
    run(*restore, "--replace", "--yes", "--allow-eviction", shows=["has evicted keys"])


def unfit_successor():
    """The replica has become unfit after it joined."""
    for directives, cause in (("maxmemory", "1mb"), "exceed its maxmemory"), (("appendonly", "no"), "appendonly no"):
        primary, replica = members = created(2, "ab", CACHE, "appendonly yes")
        fill(members, "key", 2000)
        ok(replica, "CONFIG", "SET", *directives)
        reconcile(members, shows=["Warning: .*" + cause]).expect_no_change()
        expect_refusal([replica], "--prune", cause=cause, replicas=0)
        for option in ["--dry-run"], ["--wait", 1]:
            run("drain", primary, "--node", primary, *option, code=AT_RISK, shows=[cause])
        expect("the primary and its keys", (is_primary(primary), primary.call("DBSIZE")), (True, 2000))


def full_cache_fails_over():
    """Nodes of equal size can replace each other, however full they are."""
    primary, replica = members = created(2, "ab", CACHE, "maxmemory 2mb")
    fill(members, "key", 4000)
    listed = [replica, *fresh(NODES[2:3], "a", CACHE, "maxmemory 2mb")]
    reconcile(listed, "--prune")
    eventually(expect_cluster, listed, [2])


def keys_in_few_slots():
    """Half of the removed shard's data would fit into either receiver, but one of them would get it all."""
    members = created(3, "abc", CACHE, "maxmemory 5mb", replicas=0)
    for first, count in (0, 2200), (6000, 2200), (12000, 3000):
        fill(members, tag_in(first, first + 1000), count)
    cause = "exceed its maxmemory"
    expect_refusal(members[:2], "--prune", cause=cause, replicas=0)
    for option in "--dry-run", "--yes":
        run("rebalance", members[0], "--drain", members[2], option, code=FAILED, shows=[cause])
    expect("the keys", key_count(members), 7400)
    reconcile(members[:2], "--prune", "--allow-eviction", replicas=0)


def small_replica_of_the_receiver():
    members = created(4, "abab", CACHE)
    (source, _), (target, replica) = shards_of(members[0])
    fill(members, tag_in(0, 100), 2000)
    ok(replica, "CONFIG", "SET", "maxmemory", "1mb")
    run("reshard", source, "--slots", "0-100", "--to", target, "--yes", code=FAILED, shows=["%r is unfit" % replica])


def small_replica_is_pruned():
    """The same run replaces it and removes the other shard."""
    members = created(4, "abab", CACHE)
    (kept, replica), _ = shards_of(members[0])
    fill(members, "key", 2000)
    ok(replica, "CONFIG", "SET", "maxmemory", "1mb")
    listed = [kept, *fresh(NODES[4:5], "c", CACHE)]
    Run(listed, "--prune", "--dry-run").finish(0).expect_no_change()
    reconcile(listed, "--prune")
    expect("the keys", key_count(listed), 2000)


def large_keys():
    """The estimate misses them, so the target itself must refuse."""
    source, target = members = created(2, "ab", CACHE, replicas=0)
    tag = tag_in(0, 100)
    fill(members, tag_in(1000, 2000), 5000, size=10)
    fill(members, tag, 20, size=100000)
    fill(members, tag_in(9000, 10000), 1000)
    ok(target, "CONFIG", "SET", "maxmemory", "2500kb")
    move = "reshard", source, "--slots", key_slot(tag.encode()), "--to", target, "--yes"
    run(*move, code=FAILED, shows=["do not fit into its maxmemory", "--allow-eviction"])
    expect("the keys", key_count(members), 6020)
    run(*move, "--allow-eviction")
    expect("the target has evicted keys", key_count(members) < 6020, True)


def unfit_new_shard():
    """The dry run checks a move that only its earlier steps make possible."""
    members = created(2, "ab", CACHE)
    fill(members, "key", 4000)
    listed = members + fresh(NODES[2:4], "ab", CACHE, "maxmemory 1mb")
    Run(listed, "--dry-run").finish(FAILED, shows=["Add ", "exceed its maxmemory"]).expect_no_change()
    refusal(listed, shows=["exceed its maxmemory"])
    for node in listed[2:]:
        ok(node, "CONFIG", "SET", "maxmemory", "3mb")
    reconcile(listed)
    expect("the keys", key_count(listed), 4000)


def unfit_at_creation():
    nodes = fresh(NODES[:1], "a", "cluster-databases 4") + fresh(NODES[1:2], "b")
    run("create", *nodes, "--yes", "--force", code=FAILED, shows=["cluster-databases 1"])
    expect_refusal(nodes, cause="cluster-databases 1")


def copied_directory():
    """A machine was started from a disk image of a replica, or of a primary. In a shard with a record, the replica then
    replaces that primary."""
    for role, has_record in (1, True), (0, False), (0, True):
        files = "appendonly yes", "debug-cluster-epochs-only " + ("no" if has_record else "yes")
        members = created(6, "abcabc", *files, "appendfsync always")
        fill(members, "key", 30)
        shard, (witness, _), _ = shards_of(members[0])
        original = shard[role]
        copy, = fresh(NODES[6:7], "abcabc"[members.index(original)], *files)
        copy.kill()
        shutil.rmtree(copy.file("appendonlydir"))
        shutil.copytree(original.file(""), copy.file(""), ignore=shutil.ignore_patterns("slotwire.*"), dirs_exist_ok=True)
        copy.start()
        within(30, "the address alternates", lambda: "cluster_alternating_ids" in witness.info())
        listed = [copy if node is original else node for node in members]
        for _ in range(3):
            refusal(listed, "--prune", shows=["different nodes with one ID"])
        primary = shard[1 if role == 0 and has_record else 0]
        run("reshard", witness, "--slots", 6000, "--to", primary.id(), "--yes", code=FAILED)
        original.kill()
        reconcile(listed, "--prune")


run_cases(unfit_replacements, without_masterauth, asynchronous_newcomer, newcomer_with_a_library, unfit_successor,
          full_cache_fails_over, keys_in_few_slots, small_replica_of_the_receiver, large_keys, unfit_new_shard,
          unfit_at_creation, watcher_reports_once, copied_directory, library_of_any_shard, small_standby,
          small_replica_is_pruned, nearly_large_enough_standby, foreign_replica, restore_into_a_cache,
          small_replica_of_the_standby)
