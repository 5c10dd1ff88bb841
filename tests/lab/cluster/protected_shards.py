"""What "slotwire cluster" reports and waits for in each mode of sync-replication, and its advice for a waiting shard."""
import re

from tests.lib import sync
from tests.lib.cluster import Ours, expect, ok, within
from tests.lib.cluster_cli import AT_RISK, await_run, run
from tests.lib.sites import NODES, boot, is_primary, run_cases

KEY = "{b}key"  # in the first shard
OLD = "debug-cluster-epochs-only yes"
WAITS = "the shard waits to resume, because an unreachable node may have acknowledged writes"


def create(count, *directives, replicas=1, own=None, options=()):
    """Returns the output. `own` has further directives for some nodes."""
    for node in NODES:
        node.kill()
    for index, node in enumerate(NODES[:count]):
        boot(node, *directives, *(own or {}).get(index, ()))
    return run("create", *NODES[:count], "--replicas", replicas, "--yes", *options)


def protected(primary, replicas="1 replica is"):
    return "The shard of %r is protected: %s in sync." % (primary, replicas)


def unprotected(primary, cause):
    return "The shard of %r is not protected against lost writes: %s" % (primary, cause)


def replicas_of(primary):
    hosts = [replica[0].decode() for replica in primary.call("ROLE")[2]]
    return [node for node in NODES if node.host in hosts]


def primary_of(replica):
    return next(node for node in NODES if node.host.encode() == replica.call("ROLE")[1])


def await_value(node, value):
    within(60, "%r serves %r" % (node, value), lambda: is_primary(node) and node.call("GET", KEY) == value)
    await_run("diagnose", node, shows=["Every shard serves"])


def follow_alternative(output):
    """Runs the command after "Else:" as printed. Returns its node."""
    (host, command), = re.findall(r"Else:  redis-cli -h (\S+) -p 6379 (.*)", output)
    node = Ours(int(host.rsplit(".", 1)[1]))
    ok(node, *command.split())
    return node


def creation_waits_for_the_in_sync_set():
    for mode in "auto", "no":
        output = create(6, "sync-replication " + mode, "repl-diskless-sync-delay 1")
        expect("the members", [sync.status(node)["member"] for node in NODES[:6]], ["1"] * 6)
        lines = [protected(node) if mode == "auto" else unprotected(node, "its primary has sync-replication no")
                 for node in NODES[:3]]
        expect("the lines that create omits", [line for line in lines if line not in output], [])
        run("check", NODES[0], shows=lines)


def replica_that_cannot_be_elected():
    create(6, own={3: ["cluster-replica-no-failover yes"]}, options=["--force"])
    run("check", NODES[0], code=AT_RISK, shows=[unprotected(primary_of(NODES[3]), "no replica is in sync")])
    run("reconcile", *NODES[:6], "--replicas", 1, "--yes")


def stalled_replica_rejoins():
    for mode in "auto", "no":
        create(6, "sync-replication " + mode)
        replica, = replicas_of(NODES[0])
        replica.pause()
        await_run("check", NODES[0], code=AT_RISK, shows=["no replica that can be elected"])
        replica.resume()
        sync.await_status(NODES[0], replicas=1)
        await_run("check", NODES[0])


def mixed_cluster():
    create(6, own={3: [OLD]})
    mixed = primary_of(NODES[3])
    run("check", mixed, shows=[unprotected(node, "a node of this shard runs") if node is mixed else protected(node)
                               for node in NODES[:3]])
    run("diagnose", mixed, shows=["Every shard serves"])
    run("reconcile", *NODES[:6], "--replicas", 1, "--yes")


def small_clusters():
    create(2, options=["--force"])
    run("check", NODES[0], code=AT_RISK, shows=[unprotected(NODES[0], "fewer than three primaries have slots")])
    run("diagnose", NODES[0], shows=["Every shard serves"])
    create(3, replicas=2)
    run("check", NODES[0], shows=[protected(NODES[0], "2 replicas are")])


def draining_to_two_shards():
    create(6)
    run("rebalance", NODES[0], "--drain", NODES[2], "--yes", "--batch", 16384, shows=["replication becomes asynchronous"])
    sync.await_status(NODES[0], enabled=0, unavailable=1)
    await_run("diagnose", NODES[0], shows=["Every shard serves"])


def stop_with_outdated_replicas(replicas):
    """The replicas leave the in-sync set one after the other, and return after the primary has crashed. Returns them,
    with the most complete copy last."""
    create(3 * (1 + replicas), "appendonly yes", "appendfsync always", replicas=replicas)
    primary = NODES[0]
    others = replicas_of(primary)
    for number, node in enumerate(others, 1):
        ok(primary, "SET", KEY, number)
        node.stop()
        sync.await_in_sync(primary, replicas - number)
    ok(primary, "SET", KEY, "last")
    primary.kill()
    for node in others:
        node.start()
    return others


def await_advice(missing):
    return await_run("diagnose", NODES[1], code=AT_RISK, shows=[WAITS, "Next:  start %r with its files" % missing])


def waiting_shard_gets_its_primary_back():
    stop_with_outdated_replicas(1)
    await_advice(NODES[0])
    NODES[0].start()
    await_value(NODES[0], b"last")


def waiting_shard_gives_up_its_primary():
    best = stop_with_outdated_replicas(2)[-1]
    expect("the node that is to take over", follow_alternative(await_advice(NODES[0])).host, best.host)
    await_value(best, b"2")


def restarted_primary_gives_up_its_replica():
    for saves, value in (True, b"saved"), (False, None):
        create(6, 'save ""', "appendonly no")
        primary, (replica,) = NODES[0], replicas_of(NODES[0])
        ok(primary, "SET", KEY, "saved")
        if saves:
            ok(primary, "SAVE")
        replica.kill()
        primary.kill()
        starter = primary.launch()
        output = await_advice(replica)
        expect("the warning about an empty copy", "ALL DATA" in output, not saves)
        expect("the node that is to serve", follow_alternative(output).host, primary.host)
        starter.wait()
        await_value(primary, value)


run_cases(creation_waits_for_the_in_sync_set, replica_that_cannot_be_elected, stalled_replica_rejoins, mixed_cluster,
          small_clusters, draining_to_two_shards, waiting_shard_gets_its_primary_back, waiting_shard_gives_up_its_primary,
          restarted_primary_gives_up_its_replica)
