"""A standby saves exactly the keys that it replaces in a slot that has moved, before it replaces them."""
import contextlib
import itertools
import pathlib
import random
import tempfile
import time

from tests.lib.cluster import all_ok, await_link, expect, key_slot, ok, promote, within
from tests.lib.cluster_cli import await_run, run
from tests.lib.rdb_strings import rdb_strings
from tests.lib.resp import Client
from tests.lib.seed import default_seed
from tests.lib.sites import NODES, await_reply, boot, run_cases
from tests.lib.standby import Cluster, await_equal, await_site, clusters, link_delay, link_down, site_field
from tests.lib.stock import info
from tests.nodesim.lab import files

PLAIN, VOLATILE = "rdbcompression no", 'save ""'
SLOT = key_slot(b"{b}")  # of the first of two shards
LIBRARY = "#!lua name=%s\nredis.register_function('%s', function() return 1 end)"
directories = itertools.count()


def strings(tag, numbers, value=b"old"):
    return {b"{%s}%d" % (tag, n): value for n in numbers}


def store(cluster, values):
    cluster.load(("SET", *pair) for pair in values.items())


def pair(*shapes, directives=()):
    active, standby = clusters(*shapes, directives=directives)
    store(active, strings(b"b", range(100)) | {b"other%d" % n: b"old" for n in range(100)})
    standby.follow(active)
    await_site(standby, "current", 1)
    await_equal(active, standby)
    return active, standby


def copies(standby):
    return sorted(path for node in standby.nodes for path in node.file("").glob("diverged-*.rdb"))


def saved(standby):
    """A key that several files have gets its value from the first."""
    return {key: value for path in reversed(copies(standby)) for key, value in rdb_strings(path.read_bytes()).items()}


def for_tool(paths):
    """Returns the names of these files on the tool's host."""
    name = "/copies%d" % next(directories)
    with tempfile.TemporaryDirectory() as directory:
        for path in paths:
            pathlib.Path(directory, path.name).write_bytes(path.read_bytes())
        files.copy_to_tool_host(pathlib.Path(directory), name)
    return [name + "/" + path.name for path in paths]


def spare_with(paths, *directives):
    boot(NODES[-1], *directives)
    spare = Cluster(NODES[-1:]).form(1)
    run("restore", NODES[-1], *for_tool(paths), shows=["is a partial copy"])
    return spare


def move_keys(source, target, count):
    """Opens SLOT, and returns the keys that it has moved."""
    ok(target, "CLUSTER", "SETSLOT", SLOT, "IMPORTING", source.id())
    ok(source, "CLUSTER", "SETSLOT", SLOT, "MIGRATING", target.id())
    keys = source.call("CLUSTER", "GETKEYSINSLOT", SLOT, count)
    if keys:
        ok(source, "MIGRATE", target.host, target.port, "", 0, 5000, "KEYS", *keys)
    return keys


def finish_move(source, target):
    move_keys(source, target, 1000)
    for node in target, source:
        ok(node, "CLUSTER", "SETSLOT", SLOT, "NODE", target.id())


def migrate(active, first, last, target):
    ok(active.owner(first), "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", first, last, "NODE", target.id())
    within(30, "the slots have moved", lambda: active.owner(first) is target)


@contextlib.contextmanager
def outage(active, standby):
    """The feeds time out first. After a shorter cut, TCP would still deliver their news of a move."""
    with link_down(active, standby):
        within(30, "the feeds have ended", lambda: site_field(standby.nodes[0], "feeds") == "0")
        yield


def crashed_importer():
    """The target restarts without the keys that it has received. The operator restores them."""
    active, standby = pair((2, 0, VOLATILE), (1, 1, PLAIN))
    source, target = active.nodes
    run("follow", standby.nodes[0], "--source", source)  # site-status demands that the source polls the standby
    ok(target, "FLUSHALL")  # its restart then loses nothing in its own slots
    await_equal(active, standby)
    data = active.data()
    lost = move_keys(source, target, 80)
    time.sleep(10)
    target.kill()
    target.start()
    all_ok(active.nodes)
    time.sleep(3)
    finish_move(source, target)
    await_equal(active, standby)
    expect("the saved keys", saved(standby), dict.fromkeys(lost, b"old"))
    await_run("site-status", standby.nodes[0], shows=["has saved data that its source may lack"])

    paths = for_tool(copies(standby))
    for options in (), ("--slots", SLOT):
        run("restore", source, *paths, "--flush", "--yes", *options, code=1, shows=["is a partial copy", "Nothing was changed"])
    await_equal(active, standby)
    run("restore", source, *paths, "--replace", "--yes", shows=["is a partial copy"])
    expect("the restored data", active.data(), data)


def aborted_move():
    """The slot stays at its source, without the keys that have left. The link may be down, and a replica may take over."""
    for has_outage, fails_over in itertools.product((False, True), repeat=2):
        active, standby = pair((2, 1), (1, 0, PLAIN))
        source, target, replica, _ = active.nodes
        with outage(active, standby) if has_outage else contextlib.nullcontext():
            lost = move_keys(source, target, 30)
            time.sleep(1)
            if fails_over:
                promote(replica)
                time.sleep(1)
            abort(active, target)
        await_equal(active, standby)
        expect("the saved keys", saved(standby), dict.fromkeys(lost, b"old"))


def abort(active, target):
    for node in active.primaries():
        ok(node, "CLUSTER", "SETSLOT", SLOT, "STABLE")
    ok(target, "CLUSTER", "FLUSHSLOT", SLOT)


def lose_keys(active, returns):
    """SLOT returns empty, or a move of some keys is aborted. Returns the keys that are gone."""
    source, target = active.nodes
    if not returns:
        lost = move_keys(source, target, 30)
        abort(active, target)
        return lost
    migrate(active, SLOT, SLOT, target)
    ok(target, "CLUSTER", "FLUSHSLOT", SLOT)
    migrate(active, SLOT, SLOT, source)
    return strings(b"b", range(100))


def expect_only_moved_saved(active, standby, lost):
    """Changes to the slots that have stayed are ordinary writes."""
    await_equal(active, standby)
    expect("the saved keys", saved(standby), dict.fromkeys(lost, b"old"))


def short_move():
    """During an outage, a move starts and ends between two periodic checks. A backup is not taken for a standby's file."""
    active, standby = pair((2, 0, "hz 1", "dynamic-hz no"), (1, 0, PLAIN))
    source, target = active.nodes
    with outage(active, standby):
        lost = move_keys(source, target, 30)
        abort(active, target)
    expect_only_moved_saved(active, standby, lost)
    ok(source, "SAVE")
    output = run("restore", source, *for_tool([source.file("dump.rdb")]), "--replace", "--yes")
    expect("a warning about a standby", "was a standby" in output, False)


def abort_during_migrate():
    """A short move ends while a MIGRATE waits for its target. The keys leave during the outage, or after it."""
    for has_outage, leaves_late in (False, True), (True, False), (True, True):
        active, standby = pair((2, 0, "hz 1", "dynamic-hz no"), (1, 0, PLAIN))
        source, target = active.nodes
        lost, client = strings(b"b", range(30)), Client(source.host)
        with outage(active, standby) if has_outage else contextlib.nullcontext():
            ok(target, "CLUSTER", "SETSLOT", SLOT, "IMPORTING", source.id())
            ok(target, "CLIENT", "PAUSE", 60000, "WRITE")
            ok(source, "CLUSTER", "SETSLOT", SLOT, "MIGRATING", target.id())
            client.send("MIGRATE", target.host, target.port, "", 0, 60000, "KEYS", *lost)
            time.sleep(0.01)
            ok(source, "CLUSTER", "SETSLOT", SLOT, "STABLE")
            if not leaves_late:
                ok(target, "CLIENT", "UNPAUSE")
        time.sleep(8)
        ok(target, "CLIENT", "UNPAUSE")
        expect("the reply to MIGRATE", client.read(), b"OK")
        client.close()
        abort(active, target)
        expect_only_moved_saved(active, standby, lost)


def demotion_after_move():
    """During the outage of one standby, a short move is followed by an aborted switchover to another one."""
    for fails_over in False, True:
        active, standby, other = clusters((2, 1, "hz 1", "dynamic-hz no"), (1, 0, PLAIN), (1, 0))
        source, target, replica, _ = active.nodes
        store(active, strings(b"b", range(100)))
        for site in standby, other:
            site.follow(active)
            await_site(site, "current", 1)
        with outage(active, standby):
            lost = move_keys(source, target, 30)
            abort(active, target)
            await_equal(active, other)
            await_reply(source, b"OK", "CLUSTER", "SITE", "DEMOTE", other.nodes[0].host, 6379)
            with link_down(active, other):
                time.sleep(2)
                ok(other.nodes[0], "CLUSTER", "SITE", "ABORT")
            await_site(active, "role", "active")
            if fails_over:
                replica.stop()
                replica.start()
                await_link(replica)
                promote(replica)
        expect_only_moved_saved(active, standby, lost)


def move_after_check():
    """Keys leave and the slot stays or returns, after the standby's check and before its feed has named its slots."""
    for returns in False, True:
        active, standby = pair((2, 0), (1, 0, PLAIN))
        source = active.nodes[0]
        with outage(active, standby):
            ok(source, "CONFIG", "RESETSTAT")
            link_delay(Cluster([source]), standby, 400)
        within(60, "the feed has connected", lambda node=source: "cmdstat_cluster|sitefeed" in info(node, "commandstats"))
        with link_down(active, standby):
            lost = lose_keys(active, returns)
        link_delay(active, standby, 1)
        expect_only_moved_saved(active, standby, lost)


def failover_after_abort():
    """During an outage, a replica takes over that has not seen the abort. Its backlog has the deletions."""
    active, standby = pair((2, 1), (1, 0, PLAIN))
    source, target, replica, _ = active.nodes
    with outage(active, standby):
        lost = move_keys(source, target, 30)
        abort(active, target)
        store(active, {b"other%d" % n: b"new" for n in range(100)})
        time.sleep(1)
        source.kill()
        promote(replica, "TAKEOVER")
    expect_only_moved_saved(active, standby, lost)


def restarted_replica():
    """The replica that takes over has only its AOF as evidence of the move."""
    active, standby = pair((2, 1, "lcores 2", "appendonly yes"), (1, 0, PLAIN))
    source, target, replica, _ = active.nodes
    with outage(active, standby):
        lost = move_keys(source, target, 30)
        abort(active, target)
        time.sleep(1)
        source.kill()
        replica.stop()
        replica.start()
        promote(replica, "TAKEOVER")
    expect_only_moved_saved(active, standby, lost)


def later_replica():
    """During an outage, keys leave and the slot stays or returns. A replica that has joined since then takes over."""
    for returns in False, True:
        active, standby = pair((2, 0), (1, 0, PLAIN))
        source, replica = active.nodes[0], NODES[3]
        with outage(active, standby):
            lost = lose_keys(active, returns)
            store(active, {b"other%d" % n: b"new" for n in range(100)})
            boot(replica)
            ok(replica, "CLUSTER", "MEET", source.host, source.port)
            active.nodes.append(replica)
            all_ok(active.nodes)
            await_reply(replica, b"OK", "CLUSTER", "REPLICATE", source.id())
            await_link(replica)
            time.sleep(1)
            promote(replica)
        expect_only_moved_saved(active, standby, lost)


def forgotten_move():
    """During an outage, the source restarts without the moved keys, and with a nodes.conf from before the move."""
    for end in "kill", "stop":
        active, standby = pair((2, 0, "appendonly yes", "appendfsync always"), (1, 0, PLAIN))
        source, target = active.nodes
        time.sleep(1)
        with outage(active, standby):
            conf = source.file("nodes.conf").read_bytes()
            lost = move_keys(source, target, 30)
            store(active, {b"other%d" % n: b"new" for n in range(100)})
            getattr(source, end)()
            source.file("nodes.conf").write_bytes(conf)
            source.start()
            all_ok(active.nodes)
            abort(active, target)
        expect_only_moved_saved(active, standby, lost)


def quick_relay():
    """Within a second, the slot passes through a shard that loses its keys, and that shard is removed."""
    active, standby = pair((2, 0), (1, 0, PLAIN))
    (source, target), relay = active.nodes, NODES[3]
    boot(relay, "cluster-allow-replica-migration no")
    ok(relay, "CLUSTER", "MEET", source.host, source.port)
    all_ok([*active.nodes, relay])
    name = relay.id()
    with outage(active, standby):
        finish_move(source, relay)
        ok(target, "CLUSTER", "SETSLOT", SLOT, "NODE", name)
        ok(relay, "FLUSHALL")
        finish_move(relay, target)
        ok(source, "CLUSTER", "SETSLOT", SLOT, "NODE", target.id())
        relay.kill()
        active.each("CLUSTER", "FORGET", name)
    await_equal(active, standby)
    expect("the saved keys", saved(standby), strings(b"b", range(100)))


def reshards():
    """Without writes, they save nothing, even at the limit. Otherwise they save the keys that have changed meanwhile."""
    active, standby = pair((2, 0), (2, 0, PLAIN, "site-saved-copies-limit 0"))
    source, target = active.nodes
    for first in range(0, 4000, 500):
        migrate(active, first, first + 499, target)
    finish_move(target, source)
    await_site(standby, "current", 1)
    await_equal(active, standby)
    expect("files", copies(standby), [])

    standby.configure("site-saved-copies-limit", "1mb")
    with link_down(active, standby):
        migrate(active, SLOT, SLOT, target)
        store(active, strings(b"b", [1, 2, 100, 101], b"new") | strings(b"c", [1], b"new") | {b"other1": b"new"})
        active.call("DEL", "{b}3")
    await_equal(active, standby)
    expect("the saved keys", saved(standby), strings(b"b", [1, 2, 3]))


def emptied_after_move():
    """A source without keys has not lost those of a slot that has only moved."""
    active, standby = pair((2, 0), (1, 0, PLAIN))
    source, target = active.nodes
    with link_down(active, standby):
        migrate(active, SLOT, SLOT, target)
        ok(target, "FLUSHALL")
    await_equal(active, standby)
    expect("the saved keys", saved(standby), strings(b"b", range(100)))


def all_values():
    """Values of every size, TTLs and databases survive. A value that arrives in several commands is saved once."""
    def fill(node, word):
        for database in 0, 2:
            node.pipeline([("SELECT", database), ("SET", "{b}string", word * 700000, "EX", 100000),
                           ("RPUSH", "{b}list", *(word + b"%d" % n for n in range(20000))),
                           ("HSET", "{b}hash", word, 1, "field", 2), ("HEXPIRE", "{b}hash", 100000, "FIELDS", 1, word),
                           ("ZADD", "{b}zset", 1, word), ("SADD", "{b}set", word), ("XADD", "{b}stream", "*", word, 1),
                           ("JSON.SET", "{b}json", "$", b'["%s"]' % word), ("BF.ADD", "{b}bloom", word), ("SELECT", 0)])

    databases = "cluster-databases 3"
    active, standby = clusters((2, 0), (1, 0), directives=[databases])
    source, target = active.nodes
    fill(source, b"old")
    standby.follow(active)
    await_equal(active, standby)
    data = standby.data()
    expect("keys", len(data), 16)
    with link_down(active, standby):
        migrate(active, SLOT, SLOT, target)
        fill(target, b"new")
        target.pipeline([("DEL", "{b}set"), ("RPUSH", "{b}added", *range(20000))])
    await_equal(active, standby)
    expect("the restored copy", spare_with(copies(standby), databases).data(), data)


def lost_library():
    """The library of a drained shard is saved. A later deletion is an ordinary write."""
    active, standby = pair((2, 0, "cluster-allow-replica-migration no"), (1, 0))
    (source, target), (node,) = active.nodes, standby.nodes
    source.call("FUNCTION", "LOAD", LIBRARY % ("drained", "drained"))
    target.call("FUNCTION", "LOAD", LIBRARY % ("deleted", "deleted"))
    within(30, "the standby has both libraries", lambda: len(node.call("FUNCTION", "LIST")) == 2)
    migrate(active, 0, 8191, target)
    within(30, "the standby has one library", lambda: len(node.call("FUNCTION", "LIST")) == 1)
    await_site(standby, "current", 1)
    ok(target, "FUNCTION", "DELETE", "deleted")
    within(30, "the standby has no library", lambda: not node.call("FUNCTION", "LIST"))
    spare = spare_with(copies(standby))
    expect("the saved libraries", [entry[1] for entry in spare.nodes[0].call("FUNCTION", "LIST")], [b"drained"])


def replace_after_move(active, standby):
    with link_down(active, standby):
        migrate(active, SLOT, SLOT, active.nodes[1])
        store(active, strings(b"b", range(50), b"new"))


def unsaved():
    """The slot stays readable and unchanged while the disk hangs. The site halts if the copy is refused or fails."""
    for fault in "hang_syncs", "fail_syncs", "fill_disk", "limit":
        active, standby = pair((2, 0), (1, 0, PLAIN))
        (node,), data = standby.nodes, standby.data()
        if fault == "limit":
            standby.configure("site-saved-copies-limit", 0)
        else:
            node.lab(fault)
        replace_after_move(active, standby)
        time.sleep(20)
        expect("the data", (standby.data(), node.call("GET", "{b}0")), (data, b"old"))
        node.lab("free_disk")
        if fault != "hang_syncs":
            await_site(standby, "halt_reason", "unsaved-copy")
            expect("files, and the halted site", (copies(standby), site_field(node, "promotable")), ([], "1"))
            run("follow", node, "--source", active.nodes[0], "--yes")
        await_equal(active, standby)
        expect("the saved keys", saved(standby).items() >= strings(b"b", range(50)).items(), True)


def shutdown_during_save():
    """The lab fails a node that leaks memory when it exits."""
    active, standby = pair((2, 0), (1, 0, PLAIN, "save 3600 1"))
    node, = standby.nodes
    large = strings(b"b", range(5), b"x" * 900000)
    store(active, large)
    await_equal(active, standby)
    node.lab("slow_syncs")
    with link_down(active, standby):
        migrate(active, SLOT, SLOT, active.nodes[1])
        ok(active.nodes[1], "CLUSTER", "FLUSHSLOT", SLOT)
    within(60, "the file has a part of the values", lambda: any(path.stat().st_size > 1000000 for path in copies(standby)))
    node.stop()
    node.lab("free_disk")
    node.start()
    await_equal(active, standby)
    expect("the saved keys", saved(standby) == strings(b"b", range(100)) | large, True)


def interruptions():
    """After power cuts and failovers during a reconciliation, every file is valid, and they have all the old values."""
    rng = random.Random(default_seed())
    active, standby = clusters((2, 0), (1, 1, PLAIN, "appendonly yes", "appendfsync always", "site-copy-rate 30kb"))
    old = {key: b"old" for key in (b"key%d" % n for n in range(600)) if key_slot(key) < 8000} | strings(b"b", range(300))
    store(active, old)
    standby.follow(active)
    await_equal(active, standby)
    with link_down(active, standby):
        migrate(active, 0, 7999, active.nodes[1])
        store(active, dict.fromkeys(old, b"x" * 1000))
    for attempt in range(6):
        known = len(saved(standby))
        within(60, "further keys are saved", lambda count=known: len(saved(standby)) > count or count == len(old))
        time.sleep(rng.uniform(0, 0.1))
        if attempt == 2:
            promote(standby.replicas()[0])
            continue
        for node in standby.nodes:
            node.lab("power_cut")
            node.forget()
        for node in standby.nodes:
            node.start()
    await_equal(active, standby, 120)
    expect("the saved keys", saved(standby), old)
    expect("the reconciliation was interrupted", len(copies(standby)) > 2, True)
    last = copies(standby)[-1]
    last.write_bytes(last.read_bytes() + b"\x00\x05an incomplete batch")
    expect("the restored keys", len(spare_with(copies(standby)).data()), len(old))


run_cases(crashed_importer, aborted_move, short_move, abort_during_migrate, demotion_after_move, move_after_check,
          failover_after_abort, restarted_replica, later_replica, forgotten_move, quick_relay, reshards, emptied_after_move,
          all_values, lost_library, unsaved, shutdown_during_save, interruptions)
