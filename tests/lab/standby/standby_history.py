"""A standby follows a history that its source proves, halts for the slots that it has lost, and otherwise saves a copy."""
import re
import shutil
import time

from tests.lib.cluster import all_ok, await_link, expect, ok, promote, within
from tests.lib.cluster_cli import AT_RISK, run
from tests.lib.sites import NODES, await_reply, boot, run_cases
from tests.lib.standby import Cluster, await_equal, await_site, clusters, link_delay, link_down, site_field

AOF = "appendonly yes"


def pair(*shapes):
    active, standby = clusters(*shapes)
    active.fill(100)
    standby.follow(active)
    await_site(standby, "current", 1)
    await_equal(active, standby)
    return active, standby


def copies(cluster):
    return [path for node in cluster.nodes for path in node.file("").glob("diverged-*.rdb")]


def write(active, standby, prefix):
    active.fill(50, prefix)
    await_equal(active, standby)


def expect_follows(active, standby, saved=0):
    write(active, standby, "at %f" % time.monotonic())
    await_site(standby, "current", 1)
    expect("saved copies", len(copies(standby)), saved)


def expect_halt(standby, data, slots, reason="lost-data"):
    await_site(standby, "halt_reason", reason)
    await_site(standby, "lost_slots_complete", 1)
    await_site(standby, "lost_slots", slots)
    expect("the copy", standby.data(), data)


def restart(*nodes):
    for node in nodes:
        node.kill()
    for node in nodes:
        node.start()


def forget_breaks(node):
    conf = node.file("nodes.conf")
    conf.write_text(re.sub(r"vars site-breaks .*\n| checksum \w+", "", conf.read_text()))


def replica_with_old_snapshot():
    """Its promotion is no failover. Every node of the standby keeps the slots, and adds those of a later loss."""
    active, standby = pair((2, 1, 'save ""'), (2, 1, AOF))
    first, primary, first_replica, replica = active.nodes
    for node in first, replica:
        ok(node, "SAVE")
    write(active, standby, "later")
    data = standby.data()
    primary.kill()
    restart(replica)
    promote(replica, "TAKEOVER")
    expect_halt(standby, data, "8192-16383")
    expect("the error", "8192-16383" in site_field(standby.nodes[0], "error"), True)
    with link_down(active, standby):
        promote(standby.nodes[3])
        time.sleep(1)
        restart(*standby.nodes)
        await_site(standby, "lost_slots", "8192-16383")
    first_replica.kill()
    restart(first)
    await_site(standby, "lost_slots", "0-16383")
    standby.follow(active, "REPLACE")
    await_site(standby, "lost_slots", "")


def aof_tails():
    """Crashes are followed, also after an idle time. Files that lack more than the bound are not."""
    active, standby = pair((2, 0, AOF), (1, 0))
    node = active.nodes[1]
    for pause in 2, 10:
        time.sleep(pause)
        active.fill(50, "unsynced")
        time.sleep(0.1)
        node.lab("power_cut")
        node.forget()
        node.start()
        all_ok(active.nodes)
        expect_follows(active, standby)
    time.sleep(2)
    shutil.copytree(node.file("appendonlydir"), node.file("old"))
    time.sleep(3)
    write(active, standby, "later")
    data = standby.data()
    node.kill()
    shutil.rmtree(node.file("appendonlydir"))
    shutil.copytree(node.file("old"), node.file("appendonlydir"), copy_function=shutil.copyfile)
    node.start()
    expect_halt(standby, data, "8192-16383")


def failover_tails():
    for cut_s, follows in (2, True), (9, False):
        active, standby = pair((1, 1), (1, 0))
        primary, replica = active.nodes
        time.sleep(1)
        with link_down(Cluster([primary]), Cluster([replica])):
            time.sleep(cut_s)
            write(Cluster([primary]), standby, "unreplicated")
            data = standby.data()
            primary.kill()
        promote(replica, "TAKEOVER")
        await_reply(replica, b"cluster_state:ok", "CLUSTER", "INFO")
        if follows:
            expect_follows(active, standby)
        else:
            expect_halt(standby, data, "0-16383")


def add_node(node, cluster, *directives):
    """Returns once the node records its history, as it does when an operator types the next command."""
    boot(node, *directives)
    ok(node, "CLUSTER", "MEET", cluster.nodes[0].host, cluster.nodes[0].port)
    await_site(Cluster([node]), "role", "active")
    all_ok([*cluster.nodes, node])


def replica_without_data():
    """A new replica takes over before its first synchronisation, and its former primary then testifies."""
    active, standby = pair((1, 0), (1, 0))
    (old,), new, data = active.nodes, NODES[2], standby.data()
    add_node(new, active)
    with link_down(active, Cluster([new])):
        ok(new, "CLUSTER", "REPLICATE", old.id())
        time.sleep(0.5)
        promote(new, "TAKEOVER")
    expect_halt(standby, data, "0-16383")


def replaced_machines():
    """During an outage, a first replacement keeps the proof. A second one removes its last witness."""
    active, standby = pair((1, 0, AOF), (1, 0))
    spares = iter(NODES[2:])
    for replacements, saved in (1, 0), (2, 1):
        with link_down(active, standby):
            time.sleep(8)
            for _ in range(replacements):
                (old,), new = active.nodes, next(spares)
                add_node(new, active, AOF)
                await_reply(new, b"OK", "CLUSTER", "REPLICATE", old.id())
                await_link(new)
                time.sleep(1)
                promote(new)
                name = old.id()
                old.stop()
                ok(new, "CLUSTER", "FORGET", name)
                new.stop()
                new.start()
                active.nodes = [new]
                all_ok(active.nodes)
                active.fill(10, "unobserved")
        standby.follow(active)  # no address of the source is left
        expect_follows(active, standby, saved)


def lose_witness(active, standby):
    """The source restarts twice, and forgets the first restart."""
    with link_down(active, standby):
        for _ in range(2):
            for node in active.nodes:
                node.stop()
                forget_breaks(node)
                node.start()
            all_ok(active.nodes)
            active.fill(20, "unobserved")
            active.call("DEL", "precious")


def saved_copies():
    """A file stays until the operator removes it, and counts towards the limit."""
    active, standby = pair((2, 0, AOF), (1, 0, "rdbcompression no"))
    node, = standby.nodes
    run("follow", node, "--source", active.nodes[0])  # diagnose finds only a standby that the site polls
    ok(active, "SET", "precious", "only in the copy")
    await_equal(active, standby)
    lose_witness(active, standby)
    expect_follows(active, standby, 1)
    path, = copies(standby)
    expect("the key is in the file", b"only in the copy" in path.read_bytes(), True)
    await_site(standby, "saved_copies_bytes", path.stat().st_size)
    expect("the status", [site_field(node, "saved_" + name) for name in ("copies", "copy_last")], ["1", path.name])

    standby.configure("site-saved-copies-limit", path.stat().st_size)
    data = standby.data()
    lose_witness(active, standby)
    expect_halt(standby, data, "", "unsaved-copy")
    advice = run("diagnose", active.nodes[0], code=AT_RISK, shows=["cannot save its copy"], timeout=())
    step, = (line.split()[2:] for line in advice.splitlines() if line.startswith("    slotwire"))
    expect("the only advised command", step[0], "follow")
    run(*step)
    expect_follows(active, standby, 2)
    run("site-status", node, shows=["has saved data that its source may lack"])
    for path in copies(standby):
        path.unlink()
    await_site(standby, "saved_copies", 0)

    data = standby.data()
    node.lab("fill_disk")
    lose_witness(active, standby)
    time.sleep(20)
    expect("the copy while the disk is full", standby.data(), data)
    node.lab("free_disk")
    expect_halt(standby, data, "", "unsaved-copy")


def unproved_wipe():
    active, standby = pair((1, 0, AOF), (1, 0))
    data = standby.data()
    with link_down(active, standby):
        time.sleep(11)
        ok(active.nodes[0], "FLUSHALL")
        node = active.nodes[0]
        for _ in range(2):
            node.stop()
            forget_breaks(node)
            node.start()
            all_ok(active.nodes)
            ok(node, "SET", "unobserved", 1)
    expect_halt(standby, data, "0-16383")


def move(cluster, first, last, source, target):
    ok(cluster.nodes[source], "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", first, last, "NODE", cluster.nodes[target].id())
    within(30, "the slots have moved", lambda: cluster.owner(first) is cluster.nodes[target])


def migrations():
    """Without writes they need no copy at either site, and they do not hide a loss."""
    active, standby = pair((2, 0, 'save ""'), (2, 0))
    for cluster in active, standby:
        move(cluster, 0, 999, 0, 1)
        expect_follows(active, standby)
        with link_down(active, standby):
            move(cluster, 0, 999, 1, 0)
        expect_follows(active, standby)
    keys = len(standby.data())
    with link_down(active, standby):
        move(standby, 8192, 16000, 1, 0)
        restart(active.nodes[1])
    await_site(standby, "lost_slots", "8192-16383")
    expect("the keys", sum(standby.each("DBSIZE").values()), keys)


def restart_after_migration():
    """The standby's slots keep their positions when they migrate, also while it is halted."""
    active, standby = pair((2, 0, 'save ""'), (2, 0, AOF, "cluster-allow-replica-migration no"))
    keys = len(standby.data())
    with link_down(active, standby):
        move(standby, 8192, 16383, 1, 0)
        time.sleep(2)
        restart(standby.nodes[0], active.nodes[1])
    await_site(standby, "lost_slots", "8192-16383")
    expect("the keys", sum(standby.each("DBSIZE").values()), keys)
    move(standby, 12000, 16383, 0, 1)
    time.sleep(1)
    expect("slots without a complete copy", standby.total("site_slots_missing"), 0)
    expect("the readable keys", len(standby.data()), keys)


def expect_saved(active, standby):
    expect_follows(active, standby, 1)
    expect("the key is in the file", b"only in the copy" in copies(standby)[0].read_bytes(), True)


def silent_relay():
    """During an outage, a shard gets slots, loses their keys and passes the slots on. It is removed, or stays down."""
    for removes in True, False:
        active, standby = pair((2, 0), (1, 0, "rdbcompression no"))
        relay = NODES[3]
        ok(active, "SET", "{b}precious", "only in the copy")  # in slot 3300
        await_equal(active, standby)
        add_node(relay, active, 'save ""')
        active.nodes.append(relay)
        name = relay.id()
        with link_down(active, standby):
            move(active, 3000, 3999, 0, 2)
            restart(relay)
            all_ok(active.nodes)
            move(active, 3000, 3999, 2, 1)
            time.sleep(1)
            active.nodes.pop().kill()
            if removes:
                active.each("CLUSTER", "FORGET", name)
        expect_saved(active, standby)
        relay.start()


def failover_after_migration():
    """During an outage, a slot moves to a shard whose replica never receives its keys, and that replica is promoted."""
    active, standby = pair((2, 1, "migrate-replica-timeout 0"), (1, 0, "rdbcompression no"))
    source, target, _, replica = active.nodes
    ok(active, "SET", "{b}precious", "only in the copy")  # in slot 3300
    await_equal(active, standby)
    time.sleep(1)
    with link_down(active, standby):
        ok(replica, "CONFIG", "SET", "masteruser", "unknown", "masterauth", "wrong")
        target.call("CLIENT", "KILL", "TYPE", "replica")
        ok(target, "CLUSTER", "SETSLOT", 3300, "IMPORTING", source.id())  # an atomic migration would wait for the replica
        ok(source, "CLUSTER", "SETSLOT", 3300, "MIGRATING", target.id())
        ok(source, "MIGRATE", target.host, target.port, "", 0, 5000, "KEYS", *source.call("CLUSTER", "GETKEYSINSLOT", 3300, 99))
        for node in target, source:
            ok(node, "CLUSTER", "SETSLOT", 3300, "NODE", target.id())
        time.sleep(2)
        target.kill()
        promote(replica, "TAKEOVER")
        target.start()
        all_ok(active.nodes)
    expect_saved(active, standby)


def migration_in_lost_tail():
    """The target returns to files from just before an import. A tail of that length is tolerated, but the slot's keys are
    much older. With its nodes.conf, the shard also forgets the import, and only a failover claims the slot again. A
    standby of two shards moves the slot meanwhile."""
    both = ["appendonlydir", "nodes.conf"]
    for replicas, names, standby_shards in (0, ["appendonlydir"], 1), (1, both, 1), (1, both, 2):
        active, standby = pair((3, replicas, AOF), (standby_shards, 0, "rdbcompression no"))
        target, *others = shard = active.nodes[1::3]
        ok(active, "SET", "{b}precious", "only in the copy")  # in slot 3300
        time.sleep(10)
        files = {path: path.read_bytes() for node in shard for name in names
                 for path in [node.file(name), *node.file(name).glob("*")] if path.is_file()}
        move(active, 3300, 3300, 0, 1)
        ok(active, "SET", "{b}later", "the standby follows the target")
        within(10, "the slot is reconciled", lambda: standby.nodes[0].call("EXISTS", "{b}later") == 1)
        for node in shard:
            node.kill()
        for path, content in files.items():
            path.write_bytes(content)
        if standby_shards > 1:
            move(standby, 3300, 3300, 0, 1)
        for node in shard:
            node.start()
        for replica in others:
            await_link(replica)
            time.sleep(3)
            target.kill()
            await_reply(replica, b"master", "ROLE")
            target.start()
        all_ok(active.nodes)
        expect_saved(active, standby)


def change_slowly_copied(active, tag, value):
    active.load(("SET", "{%s}%d" % (tag, n), value * 1000) for n in range(300))


def interrupted_reconciliation():
    """The only slot with keys is hidden when the link fails. A harmless restart needs no copy, but an empty one does."""
    for save, loses in ("3600 1", False), ('""', True):
        active, standby = clusters((1, 0, "save " + save, "repl-backlog-size 16kb"),
                                   (1, 0, AOF, "rdbcompression no", "site-copy-rate 30kb"))
        (source,), (node,) = active.nodes, standby.nodes
        ok(active, "SET", "{b}precious", "only in the copy")
        standby.follow(active)
        await_site(standby, "current", 1)
        node.stop()
        change_slowly_copied(active, "b", "x")
        node.start()
        await_reply(node, b"TRYAGAIN", "GET", "{b}precious")
        time.sleep(1)
        node.stop()
        source.stop()
        source.start()
        node.start()
        all_ok(active.nodes)
        if loses:
            expect_saved(active, standby)
        else:
            expect_follows(active, standby)


def restart_during_resynchronisation():
    """The slots that still await their reconciliation stay unproved."""
    active, standby = pair((1, 0, AOF), (1, 0, AOF, "rdbcompression no", "site-copy-rate 30kb"))
    node, = standby.nodes
    ok(active, "SET", "precious", "only in the copy")
    await_equal(active, standby)
    node.stop()
    change_slowly_copied(active, "b", "x")
    lose_witness(active, standby)
    node.start()
    await_reply(node, b"TRYAGAIN", "GET", "{b}0")
    node.stop()
    node.start()
    await_equal(active, standby)
    expect("a file has the key", any(b"only in the copy" in path.read_bytes() for path in copies(standby)), True)


def idle_restarts():
    """Only stamps follow the standby's position, so it resumes after a shutdown of its source."""
    active, standby = pair((1, 0, AOF), (1, 0))
    source, = active.nodes
    for _ in range(2):
        time.sleep(3)
        with link_down(active, standby):
            time.sleep(2)
            source.stop()
            source.start()
        all_ok(active.nodes)
        expect_follows(active, standby)
        expect("reconciled slots", standby.total("site_reconciled_slots"), 16384)


def idle_restart_with_replica():
    """The replica's heartbeats are among the stamps."""
    active, standby = pair((1, 1, AOF, "repl-ping-replica-period 1", "cluster-replica-no-failover yes"), (1, 0))
    source = active.nodes[0]
    write(active, standby, "last")
    time.sleep(3)
    source.stop()
    source.start()
    all_ok(active.nodes)
    expect_follows(active, standby)
    expect("reconciled slots", standby.total("site_reconciled_slots"), 16384)


def gaps_between_stamps():
    """A crash just after a feed has started, or during a long pause, loses no write beyond the bound."""
    active, standby = pair((1, 0, AOF), (1, 0, AOF))
    (source,), (node,) = active.nodes, standby.nodes
    for attempt in range(3):  # a power cut keeps a random part of the unsynced data
        node.stop()
        time.sleep(4)
        source.lab("hang_syncs")
        node.start()
        within(30, "the feed", lambda: site_field(source, "outgoing_feeds") == "1")
        ok(source, "SET", "unsynced", attempt)
        time.sleep(0.8)
        source.lab("power_cut")
        source.forget()
        source.lab("free_disk")
        source.start()
        all_ok(active.nodes)
        expect_follows(active, standby)
    source.pipeline([("SET", "paused", 1), ("CLIENT", "PAUSE", 60000, "WRITE")])
    time.sleep(6)
    expect("the standby is current during the pause", site_field(node, "current"), "1")
    restart(source)
    all_ok(active.nodes)
    expect_follows(active, standby)


def loss_while_catching_up():
    """The position still has the time from before an outage, but its writes are much later than the source's old AOF."""
    active, standby = pair((1, 0, AOF), (1, 0, AOF, "rdbcompression no", "site-compression no"))
    (source,), (node,) = active.nodes, standby.nodes
    node.stop()
    time.sleep(2)
    shutil.copytree(source.file("appendonlydir"), source.file("old"))
    time.sleep(10)
    ok(source, "SET", "precious", "only in the copy")
    active.load(("SET", "filler", "x" * 10000) for _ in range(1000))
    ok(source, "SET", "last", 1)
    link_delay(active, standby, 200)
    node.start()
    await_reply(node, b"only in the copy", "GET", "precious")
    source.kill()
    link_delay(active, standby, 0)
    shutil.rmtree(source.file("appendonlydir"))
    shutil.copytree(source.file("old"), source.file("appendonlydir"), copy_function=shutil.copyfile)
    time.sleep(2)
    expect("the end of the backlog has arrived", node.call("EXISTS", "last"), 0)
    source.start()
    all_ok(active.nodes)
    expect_saved(active, standby)


def stale_while_catching_up():
    """The only slot with keys starts to migrate during a catch-up. Its early time does not excuse an outdated replica."""
    active, standby = clusters((2, 1, "repl-backlog-size 64mb"), (1, 0, AOF, "rdbcompression no", "site-compression no"))
    (source, target, replica, _), (node,) = active.nodes, standby.nodes
    ok(source, "SET", "{b}old", 1)  # in slot 3300
    standby.follow(active)
    await_site(standby, "current", 1)
    time.sleep(1)
    node.stop()
    with link_down(Cluster([source]), Cluster([replica])):
        time.sleep(12)
        ok(source, "SET", "{b}precious", "only in the copy")
        for _ in range(300):
            source.pipeline([("MULTI",), ("SET", "{f}", "x" * 100000), ("DEL", "{f}"), ("EXEC",)])
        link_delay(active, standby, 200)
        node.start()
        await_reply(node, b"only in the copy", "GET", "{b}precious")
        ok(source, "CLUSTER", "SETSLOT", 3300, "MIGRATING", target.id())
        within(60, "a half of the backlog", lambda: re.search(rb"cmdstat_del:calls=1[5-9]\d", node.call("INFO", "commandstats")))
        source.kill()
        link_delay(active, standby, 0)
    promote(replica, "TAKEOVER")
    source.start()
    all_ok(active.nodes)
    expect_saved(active, standby)


def snapshot_before_migration():
    """The snapshot is older than the time of a stale slot, but has all its writes."""
    for writes in False, True:
        active, standby = pair((2, 0, 'save ""'), (1, 0))
        source, target = active.nodes
        ok(source, "SET", "{b}saved", 1)  # in slot 3300
        ok(source, "SAVE")
        if writes:
            ok(source, "SET", "{b}unsaved", 1)
        time.sleep(4)
        data = standby.data()
        ok(source, "CLUSTER", "SETSLOT", 3300, "MIGRATING", target.id())
        time.sleep(1)
        restart(source)
        all_ok(active.nodes)
        ok(source, "CLUSTER", "SETSLOT", 3300, "STABLE")
        if writes:
            expect_halt(standby, data, "0-8191")
        else:
            expect_follows(active, standby)


def snapshot_before_heartbeats():
    """The position is after the snapshot, but no write is. A write that only the first copy has brought counts too."""
    for writes in False, True:
        active, standby = clusters((1, 0, 'save ""'), (1, 0))
        active.fill(100)
        ok(active.nodes[0], "SAVE")
        if writes:
            ok(active, "SET", "unsaved", 1)
        time.sleep(3)
        standby.follow(active)
        await_site(standby, "current", 1)
        data = standby.data()
        restart(*active.nodes)
        all_ok(active.nodes)
        if writes:
            expect_halt(standby, data, "0-16383")
        else:
            expect_follows(active, standby)

    active, standby = pair((1, 1, 'save ""', "repl-backlog-size 16kb"), (1, 0))
    primary, replica = active.nodes
    write(active, standby, "saved")
    ok(primary, "SAVE")
    time.sleep(30)  # the stamps fill a quarter of the backlog, and the position passes them
    replica.kill()
    restart(primary)
    replica.start()
    all_ok(active.nodes)
    expect_follows(active, standby)


run_cases(replica_with_old_snapshot, aof_tails, failover_tails, replica_without_data, replaced_machines, saved_copies,
          unproved_wipe, migrations, restart_after_migration, silent_relay, failover_after_migration, migration_in_lost_tail,
          interrupted_reconciliation, restart_during_resynchronisation, idle_restarts, idle_restart_with_replica, gaps_between_stamps,
          loss_while_catching_up, stale_while_catching_up, snapshot_before_migration, snapshot_before_heartbeats)
