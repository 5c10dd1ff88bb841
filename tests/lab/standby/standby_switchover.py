"""Planned switchovers between sites under writes: without faults, with a fault at each step, and aborted."""
import itertools
import os
import random
import signal
import subprocess
import threading
import time

from tests.lib.cluster import BINARY, Failed, all_ok, await_link, expect, ok, within
from tests.lib.cluster_cli import AT_RISK, run
from tests.lib.resp import Client, Closed, Error
from tests.lib.seed import default_seed
from tests.lib.sites import DURABLE, SYNC, await_reply, run_cases
from tests.lib.size import test_size
from tests.lib.standby import Cluster, await_equal, await_site, clusters, link_delay, link_down, site_field

KEYS = "b", "c", "a"  # in each third of the slots


class Writers:
    """A client on every node of every site appends unique numbers to lists. Each acknowledged number must end up at the
    index that its reply gave. A lost write breaks that, and so do writes at two sites."""

    def __init__(self, *sites):
        self.numbers, self.acknowledged, self.stops = itertools.count(), {key: [] for key in KEYS}, False
        self.threads = [threading.Thread(target=self.write, args=(node,), daemon=True) for site in sites for node in site.nodes]
        for thread in self.threads:
            thread.start()

    def write(self, node):
        client = None
        while not self.stops:
            commands = [("RPUSH", key, next(self.numbers)) for key in KEYS]
            try:
                client = client or Client(node.host, timeout=5)
                for (_, key, number), reply in zip(commands, client.pipeline(commands)):
                    if not isinstance(reply, Error):
                        self.acknowledged[key].append((time.monotonic(), reply - 1, number))
            except (OSError, Closed):
                client = client and client.close()
            time.sleep(0.03)

    def await_writes(self):
        now = time.monotonic()
        within(60, "every list is written", lambda: all(acks and acks[-1][0] > now for acks in self.acknowledged.values()))

    def longest_pause(self):
        return max(b[0] - a[0] for acks in self.acknowledged.values() for a, b in zip(acks, acks[1:]))

    def finish(self, active, *standbys):
        self.await_writes()
        self.stops = True
        for thread in self.threads:
            thread.join()
        for key, acks in self.acknowledged.items():
            values = [int(value) for value in active.call("LRANGE", key, 0, -1)]
            expect("repeated writes in " + key, len(values) - len(set(values)), 0)
            expect("lost writes in " + key, [ack for ack in acks if values[ack[1]:ack[1] + 1] != [ack[2]]][:5], [])
        for standby in standbys:
            await_equal(active, standby)
        print("%d acknowledged writes, none lost" % sum(map(len, self.acknowledged.values())))


def sites(*shapes, directives=()):
    active, *standbys = clusters(*shapes, directives=directives)
    active.fill(100)
    for standby in standbys:
        link_delay(active, standby, 25)
        run("follow", standby.nodes[0], "--source", active.nodes[0], shows=["is current"])
    return active, *standbys


def demote(active, standby):
    await_site(standby, "current", 1)
    ok(active.nodes[0], "CLUSTER", "SITE", "DEMOTE", standby.nodes[0].host, 6379)


def without_faults():
    active, standby = sites((3, 1), (2, 1))
    writers = Writers(active, standby)
    for _ in range(test_size(6, 60)):
        writers.await_writes()
        run("switchover", standby.nodes[-1], "--yes", shows=["complete."])
        active, standby = standby, active
    run("switchover", active.nodes[0], "--yes", shows=["already active"])
    writers.finish(active, standby)
    expect("slots copied in all", active.total("site_reconciled_slots") + standby.total("site_reconciled_slots"), 16384)
    print("longest pause: %.3f simulated seconds" % writers.longest_pause())
    expect("writes pause for less than a simulated second", writers.longest_pause() < 1, True)


def strike(fault, victim, active, standby):
    if fault == "tool":
        from tests.nodesim.lab.nodes import processes
        os.kill(max(processes), signal.SIGKILL)
    elif fault == "link":
        with link_down(active, standby):
            time.sleep(3)
    elif fault == "handover":
        victim.call("CLUSTER", "FAILOVER")
    elif fault == "pause":
        victim.pause()
        time.sleep(4)
        victim.resume()
    else:
        victim.kill()
        time.sleep(4 if fault == "kill" else 0)
        victim.start()


def with_faults(directives, count):
    """Site 0 is the old one. A fault strikes when a site shows a role, or shortly afterwards."""
    rng = random.Random(default_seed())
    steps = (0, "active"), (0, "demoted"), (1, "promoting"), (1, "active"), (0, "standby")
    faults = [*itertools.product(("kill", "restart", "pause"), (0, 1), ("primaries", "replicas")),
              *(("handover", side, "replicas") for side in (0, 1)), ("tool", 0, "replicas"), ("link", 0, "replicas")]
    plan = list(itertools.product(steps, faults))
    rng.shuffle(plan)
    pair = sites((3, 1), (2, 1), directives=directives)
    ok(pair[1].nodes[0], "CLUSTER", "VOTERS", "SET", *(node.id() for node in pair[1].nodes[:3]))
    writers = Writers(*pair)
    for (side, role), (fault, target, kind) in itertools.islice(itertools.cycle(plan), count):
        for site in pair:
            all_ok(site.nodes, 60)
            for replica in site.replicas():
                await_link(replica)
        writers.await_writes()
        await_site(pair[1], "current", 1)
        time.sleep(1)  # for the in-sync sets
        victim, watched = rng.choice(getattr(pair[target], kind)()), rng.choice(pair[side].nodes)
        print("%s of %r when site %d is %s" % (fault, victim, side, role), flush=True)
        tool = subprocess.Popen([BINARY, "cluster", "switchover", *map(str, pair[1].nodes), "--yes"], stdout=subprocess.PIPE)
        time.sleep(0.001)
        while site_field(watched, "role") not in (role, ("standby", "active")[side]) and tool.poll() is None:
            time.sleep(0.002)
        time.sleep(rng.choice((0, rng.uniform(0, 0.4 if (side, role) == steps[0] else 0.05))))
        if fault != "tool" or tool.poll() is None:
            strike(fault, victim, *pair)
        if tool.wait() != 0:
            if fault not in ("tool", "link"):
                raise Failed("the switchover has failed")
            writers.await_writes()  # at either site, without an operator
            run("switchover", *pair[1].nodes, "--yes")
        pair = pair[::-1]
    writers.finish(*pair)


def faults_with_aof():
    with_faults(DURABLE, test_size(4, 100))


def faults_in_memory():
    with_faults(SYNC, test_size(4, 80))


def aborted():
    active, standby = sites((1, 1), (3, 0), directives=["appendonly yes"])
    writers = Writers(active, standby)
    rng = random.Random(default_seed())
    for _ in range(test_size(10, 100)):  # the abort races with the promotion
        demote(active, standby)
        time.sleep(rng.uniform(0, 0.25))
        if rng.choice(standby.nodes).call("CLUSTER", "SITE", "ABORT") != b"OK":
            active, standby = standby, active
        await_site(active, "role", "active")
        await_site(standby, "role", "standby")
        writers.await_writes()
    writers.finish(active, standby)


def standby_shard_dies():
    active, standby = sites((1, 1), (3, 0), directives=["appendonly yes"])
    demote(active, standby)
    standby.nodes[2].kill()
    time.sleep(10)
    await_reply(active.nodes[0], b"READONLY", "SET", "a", 1)
    expect("a read at the demoted site", active.call("GET", "key:0"), b"0")
    run("switchover", standby.nodes[0], "--yes", "--wait", 3, code=1, shows=["the old site is active"])
    ok(active.nodes[0], "SET", "a", 1)
    run("switchover", standby.nodes[0], "--yes", "--wait", 1, code=1, shows=["not current"])
    run("switchover", standby.nodes[0], "--abort", shows=["aborted"])
    standby.nodes[2].start()
    run("switchover", standby.nodes[0], "--yes")
    expect("the write after the abort", standby.call("GET", "a"), b"1")


def refused_in_advance():
    active, standby = sites((1, 1), (1, 1, "save 3600 1"))
    primary, replica = standby.nodes

    def refused(node, cause):
        for option in "--dry-run", "--yes":
            run("switchover", primary, option, "--wait", 1, code=1, shows=[repr(node), cause, "has not started"])
        if node in standby.nodes:
            run("site-status", primary, code=AT_RISK, shows=[repr(node), cause])

    for node, fault in (replica, "fill_disk"), (primary, "hang_syncs"), (active.nodes[0], "fill_disk"), (active.nodes[1], "hang_disk"):
        node.lab(fault)
        expect("DEMOTE", active.nodes[0].call("CLUSTER", "SITE", "DEMOTE", primary.host, 6379)[:8], b"TRYAGAIN")
        refused(node, "cannot save")
        node.lab("free_disk")
        time.sleep(2)
    snapshot = primary.file("dump.rdb")
    snapshot.unlink(missing_ok=True)
    snapshot.mkdir()  # makes the retries fail too, while nodes.conf can still be saved
    primary.call("SAVE")
    primary.call("BGSAVE")
    await_reply(primary, b"snapshot has failed", "INFO", "site")
    refused(primary, "cannot accept writes")
    snapshot.rmdir()
    await_reply(primary, b"OK", "SAVE")
    ok(primary, "CONFIG", "SET", "min-replicas-to-write", 2)
    refused(primary, "cannot accept writes")
    ok(primary, "CONFIG", "SET", "min-replicas-max-lag", 0)  # disables min-replicas-to-write
    expect("the generation", site_field(active.nodes[0], "generation"), "1")
    ok(primary, "CLUSTER", "SITE", "ABORT")
    await_reply(active.nodes[0], b"has aborted", "CLUSTER", "SITE", "DEMOTE", primary.host, 6379, "GENERATION", 1)
    replica.kill()
    await_reply(primary, b"slave,fail ", "CLUSTER", "NODES")
    run("switchover", primary, "--yes", shows=["less redundancy"])
    ok(primary, "SET", "a", 1)


def disk_fails_after_the_demotion():
    active, standby = sites((1, 0), (3, 1))
    writers = Writers(active, standby)
    for node, fault in (standby.nodes[4], "fill_disk"), (standby.nodes[0], "hang_disk"):
        demote(active, standby)
        node.lab(fault)
        run("switchover", standby.nodes[0], "--yes", "--wait", 8, code=1, shows=["the old site is active"])
        writers.await_writes()
        node.lab("free_disk")
        await_site(standby, "current", 1)
    writers.finish(active, standby)


def demoted_primary_rolls_back():
    """The old site restarts from an old snapshot after its final marks, while the promotion waits for a replica."""
    active, standby = sites((1, 0), (1, 1, "cluster-node-timeout 30000"))
    source = active.nodes[0]
    ok(source, "SAVE")
    ok(source, "SET", "a", "late")
    standby.nodes[1].pause()
    ok(source, "CLUSTER", "SITE", "DEMOTE", standby.nodes[0].host, 6379)
    time.sleep(1)
    source.kill()
    source.start()
    time.sleep(4)
    standby.nodes[1].resume()
    await_site(standby, "role", "active")
    expect("the last write", standby.call("GET", "a"), b"late")
    await_site(active, "current", 1)
    await_equal(standby, active)


def shutdown_during_demotion():
    """The demotion settles during a primary's final snapshot. Its restart is no loss."""
    active, standby = sites((2, 0, "save 3600 1"), (1, 0))
    node, other = active.nodes
    link_delay(Cluster([node]), Cluster([other]), 200)
    client, stopper = Client(node.host), threading.Thread(target=node.stop)
    client.send("CLUSTER", "SITE", "DEMOTE", standby.nodes[0].host, 6379)
    await_reply(node, b"site_role:demoted", "INFO", "site")
    ok(standby.nodes[0], "CLUSTER", "SITE", "ABORT")
    with link_down(Cluster([other]), standby):
        node.lab("hang_syncs")
        ok(node, "CONFIG", "SET", "site-password", "wrong")
        standby.nodes[0].call("CLIENT", "KILL", "TYPE", "normal")  # so that the site stays demoted
        stopper.start()
        time.sleep(1.5)
        node.lab("free_disk")
        stopper.join()
    link_delay(Cluster([node]), Cluster([other]), 0)
    node.start()
    await_reply(node, b"OK", "SET", "b", 1)
    await_equal(active, standby)


def late_library():
    """A library arrives with the final marks. The switchover completes only if all shards have the same version."""
    active, standby = sites((2, 0), (1, 0))
    code = "#!lua name=lib\nredis.register_function('f', function() return %d end)"

    def demoted_with_a_new_version():
        """If the new version reaches the standby first, that is no longer current, and DEMOTE is refused."""
        active.each("FUNCTION", "LOAD", "REPLACE", code % 1)
        time.sleep(1)
        active.nodes[1].call("FUNCTION", "LOAD", "REPLACE", code % 2)
        return active.nodes[1].call("CLUSTER", "SITE", "DEMOTE", standby.nodes[0].host, 6379) == b"OK"

    within(20, "the demotion", demoted_with_a_new_version)
    run("switchover", standby.nodes[0], "--yes", "--wait", 3, code=1)
    time.sleep(1)
    active.nodes[0].call("FUNCTION", "LOAD", "REPLACE", code % 2)
    run("switchover", standby.nodes[0], "--yes", "--wait", 3)
    expect("the version", standby.nodes[0].call("FCALL", "f", 0), 2)


def absent_primary():
    """A primary that has missed the switchover restarts in isolation, with the role "active" in its nodes.conf."""
    active, standby = sites((3, 1, "appendonly yes", "cluster-node-timeout 5000"), (1, 0))
    absent = active.nodes.pop(0)
    absent.kill()
    within(30, "the failover", lambda: len(active.primaries()) == 3)
    run("switchover", standby.nodes[0], "--yes")
    with link_down(active, type(active)([absent])):
        absent.start()
        for _ in range(80):
            expect("its reply", absent.call("SET", "b", 1)[:11], b"CLUSTERDOWN")
            time.sleep(0.1)
    active.nodes.append(absent)
    await_site(active, "role", "standby")
    await_equal(standby, active)


def three_sites():
    everywhere = sites((2, 0), (1, 1), (3, 0))
    writers = Writers(*everywhere)
    for index in 1, 2, 0, 2:
        if index == 2:  # the nodes pass the addresses on without the tool
            demote(next(site for site in everywhere if site_field(site.nodes[0], "role") == "active"), everywhere[index])
        else:
            run("switchover", everywhere[index].nodes[0], "--yes")
        for other in everywhere[:index] + everywhere[index + 1:]:
            await_site(other, "source_id", site_field(everywhere[index].nodes[0], "id"))
            await_site(other, "current", 1)
    writers.finish(everywhere[2], *everywhere[:2])
    expect("slots copied in all", sum(site.total("site_reconciled_slots") for site in everywhere), 2 * 16384)
    # The site that took no part in the last switchover is still watched.
    everywhere[1].nodes[0].call("CLUSTER", "SITE", "PROMOTE", "FORCE", "ACCEPT-LOSS")
    await_site(everywhere[2], "role", "fenced")


run_cases(without_faults, faults_with_aof, faults_in_memory, aborted, standby_shard_dies, demoted_primary_rolls_back,
          absent_primary, three_sites, refused_in_advance, disk_fails_after_the_demotion, late_library,
          shutdown_during_demotion)
