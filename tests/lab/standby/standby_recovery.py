"""Follows the advice of "slotwire cluster diagnose" after the active site has lost data, and checks that the exit status
of the tool covers every slot."""
import time

from tests.lab.nemesis.standby_rewind_advice import redis_cli
from tests.lib.cluster import all_ok, expect, key_slot, ok, promote
from tests.lib.cluster_cli import AT_RISK, await_run, run
from tests.lib.sites import NODES, SYNC, await_reply, boot, run_cases
from tests.lib.standby import await_equal, await_site, clusters, link_down


def pair(*shapes):
    active, *standbys = clusters(*shapes)
    active.fill(100)
    for standby in standbys:
        run("follow", standby.nodes[0], "--source", active.nodes[0])
    return active, *standbys


def advice(active, *texts, host=None):
    """Returns the words of each indented line. The simulated host needs absolute paths."""
    output = run("diagnose", host or active.nodes[0], code=AT_RISK, shows=texts, timeout=())
    return [line.replace("BACKUP", "/backup").split() for line in output.splitlines() if line.startswith("    ")]


def alias(node):
    """Stands for localhost, which only the tool can use. The simulator has no host names, so this is a short IPv4 form."""
    return node.host.replace(".0.", ".")


def perform(step):
    if "redis-cli" in step:
        redis_cli(" ".join(step))
        return
    expect("the program", step[:2], ["slotwire", "cluster"])
    run(*step[2:], "--yes")


def restart(active, node):
    node.kill()
    node.start()
    all_ok(active.nodes)


def within_slots(data, first, last):
    return {key: value for key, value in data.items() if first <= key_slot(key[1]) <= last}


def older_snapshot():
    """The shard that loses writes gains keys, and a healthy one has fewer keys than the standby."""
    active, standby, second = pair((3, 0), (2, 0), (1, 0))
    shard = active.nodes[2]
    active.load(("SET", "{a}job%d" % n, "pending") for n in range(20))
    ok(shard, "SAVE")
    time.sleep(2)
    active.load([*(("DEL", "{a}job%d" % n) for n in range(19)), ("SET", "{a}job19", "done")])
    for site in standby, second:
        await_equal(active, site)
    copy = within_slots(standby.data(), 10922, 16383)
    with link_down(active, standby), link_down(active, second):
        restart(active, shard)
        await_site(standby, "current", 0)
        run("diagnose", shard, shows=["is not current"], timeout=())
    await_run("diagnose", shard, code=AT_RISK, shows=["has found that this site has lost data"])
    for site in standby, second:
        await_site(site, "role", "halted")
    active.load([("SET", "{a}later", 1), *(("DEL", key) for key in active.nodes[0].call("KEYS", "*")[:5])])
    before = active.data()
    run("site-status", active.nodes[0], code=AT_RISK, shows=["Role: halted"])

    first = advice(active, "To recover the slots 10922-16383 from the standby")
    expect("the steps", [step[2] for step in first], ["backup", "backup", "restore", "follow", "follow"])
    for step in first[:2]:
        perform(step)
    ok(shard, "CONFIG", "SET", "maxmemory", 1)  # stops the restore after its flush
    run(*first[2][2:], "--yes", "--force", code=1, shows=["Warning: the previous data is deleted", "same --slots"])
    ok(shard, "CONFIG", "SET", "maxmemory", 0)
    for count in 3, 4, None:  # each attempt gets further
        time.sleep(3)
        for step in advice(active, "10922-16383")[:count]:
            perform(step)
        expect("the data", active.data(), within_slots(before, 0, 10921) | copy)
    for site in standby, second:
        await_equal(active, site)
    run("diagnose", active.nodes[0], timeout=())
    run("site-status", active.nodes[0])
    run("restore", shard, first[1][4], "--slots", "10922-16383", "--flush", "--yes")
    expect("the data from the first backup of the active site", active.data(), before)


def lost_shard():
    """The standby keeps the keys of a shard without any node, until the advice has restored them."""
    for directives in (), SYNC:
        active, drill, standby = pair((3, 0, *directives), (1, 0), (2, 0))
        run("promote", drill.nodes[0], "--detach", "--yes")
        drill.each("FLUSHALL")
        data, new = active.data(), NODES[-1]
        active.nodes.pop().kill()
        time.sleep(5)
        heir = min(active.nodes, key=lambda node: node.call("DBSIZE"))
        steps = advice(active, "To recover the slots 10922-16383 from the standby", "--source %r" % heir, host=alias(heir))
        if directives:
            boot(new, *directives)
            active.nodes.append(new)
        for step in steps:
            if step[:3] == ["redis-cli", "-h", "NEW"]:
                await_reply(new, b"OK", *step[4:])
            elif step[0] == "redis-cli":
                await_reply(heir, b"OK", *step[6:])
            elif step[0] == "Wait":
                await_site(standby, "role", "halted")
                expect("the copy", standby.data(), data)
            elif step[0] == "slotwire":
                perform(step)
        expect("the recovered data", active.data(), data)
        await_equal(active, standby)
        run("diagnose", active.nodes[0], timeout=())


def given_away():
    """A primary restarts with outdated keys of slots that it has given away. One of those is lost at its new owner too."""
    active, standby = pair((2, 0), (1, 0))
    a, b = active.nodes
    slot = key_slot(b"b")
    active.load(("SET", "{b}%d" % n, n) for n in range(5))
    for node in a, b:
        ok(node, "SAVE")
    run("reshard", a, "--to", b.host, "--slots", slot, "--yes")
    active.load([("DEL", "{b}0"), ("SET", "{a}later", 1)])
    time.sleep(2)
    await_equal(active, standby)
    data = active.data()
    for node in a, b:
        restart(active, node)
    run("diagnose", a, code=AT_RISK, timeout=())
    await_site(standby, "role", "halted")
    time.sleep(3)
    steps = advice(active, "%r is importing the slots %d-%d" % (a, slot, slot), "from the standby")
    cleanup, recovery = steps[:3], steps[3:]
    for step in recovery:
        perform(step)
    run("backup", a, "/unrelated", "--slots", "0-99")
    run("backup", a, "/all", code=1, shows=["may be outdated"])
    for step in cleanup:
        perform(step)
    run("backup", a, "/all")
    expect("the data", active.data(), data)
    await_equal(active, standby)

    ok(b, "CLUSTER", "SETSLOT", 7, "IMPORTING", a.id())
    ok(a, "CLUSTER", "SETSLOT", 7, "MIGRATING", b.id())
    expect("advice to delete keys of a running move", "FLUSHSLOT" in run("diagnose", a, timeout=()), False)
    run("backup", a, "/moving", "--slots", "0-99", code=1, shows=["Slot 7 is open"])
    run("restore", a, "/unrelated", "--slots", "0-99", "--flush", "--yes", code=1, shows=["Slot 7 is open"])
    run("restore", a, "/unrelated", "--slots", "8-99", "--flush", "--yes")


def roll_back(node, state):
    """Restarts the node with its current keys, and an earlier nodes.conf."""
    ok(node, "SAVE")
    node.kill()
    node.file("nodes.conf").write_bytes(state)
    node.start()
    time.sleep(6)


def forgotten_slots():
    """The target of a migration restarts with a nodes.conf from before it. Its keys look outdated, but are the only ones."""
    cluster, = clusters((2, 0))
    a, b = cluster.nodes
    slot, state = key_slot(b"b"), b.file("nodes.conf").read_bytes()
    cluster.load(("SET", "{b}%d" % n, n) for n in range(5))
    data = cluster.data()
    run("reshard", a, "--to", b.host, "--slots", slot, "--yes")
    roll_back(b, state)
    for node in a, b:
        run("check", node, code=AT_RISK, shows=["No node claims the slots %d-%d" % (slot, slot)])
    for step in advice(cluster, "No node claims the slots %d-%d" % (slot, slot), "serve them from %r" % b):
        perform(step)
    await_run("diagnose", a)
    expect("the data", cluster.data(), data)


def forgotten_removal():
    """An old nodes.conf gives slots to a node that has been removed. The primary with the fewest keys has another owner for them."""
    cluster, = clusters((3, 0, "cluster-allow-replica-migration no"))
    a, b, removed = cluster.nodes
    name, state = removed.id(), a.file("nodes.conf").read_bytes()
    ok(a, "SET", "{b}", 1)  # in slot 3300
    run("reshard", a, "--to", a.host, "--slots", "10922-16383", "--yes")
    cluster.nodes.pop().kill()
    cluster.each("CLUSTER", "FORGET", name)
    time.sleep(65)  # the nodes stop spreading the removal
    roll_back(a, state)
    await_run("diagnose", a, code=AT_RISK, shows=["CLUSTER FORGET"])
    for step in advice(cluster, "To recover the slots 10922-16383 from a backup"):
        if "redis-cli" in step:
            perform(step)
    all_ok(cluster.nodes)
    removed.start()


def forgotten_key_moves():
    """The second of two key-by-key moves does not change the target's epoch, so no epoch shows who has forgotten it."""
    cluster, = clusters((2, 0))
    a, b = cluster.nodes
    cluster.load(("SET", key, 1) for key in ("{b}moved", "{a}moved"))
    data = cluster.data()
    for source, target, key, first_slot in (a, b, b"{b}moved", 0), (b, a, b"{a}moved", 16383):
        for slot, keys in (first_slot, []), (key_slot(key), [key]):
            state = target.file("nodes.conf").read_bytes()
            ok(target, "CLUSTER", "SETSLOT", slot, "IMPORTING", source.id())
            ok(source, "CLUSTER", "SETSLOT", slot, "MIGRATING", target.id())
            for moved in keys:
                ok(source, "MIGRATE", target.host, target.port, moved, 0, 5000)
            for node in target, source:
                ok(node, "CLUSTER", "SETSLOT", slot, "NODE", target.id())
            time.sleep(2)
        roll_back(target, state)
        for node in source, target:
            steps = advice(cluster, "serve them from %r" % target, host=node)
        for step in steps:
            perform(step)
        await_run("diagnose", a)
        expect("the data", cluster.data(), data)


def forgotten_neighbours():
    """Two primaries have keys in one range of unclaimed slots."""
    cluster, = clusters((2, 0))
    keys = [key for key in (b"key%d" % n for n in range(2000)) if 8000 <= key_slot(key) <= 8400]
    cluster.load(("SET", key, 1) for key in keys)
    for node, ends in zip(cluster.nodes, [(8000, 8191), (8192, 8400)]):
        ok(node, "CLUSTER", "DELSLOTSRANGE", *ends)
    for step in advice(cluster, *("serve them from %r" % node for node in cluster.nodes)):
        perform(step)
    await_run("diagnose", cluster.nodes[0])
    for key in keys:
        expect("the key %r" % key, cluster.nodes[key_slot(key) >= 8192].call("GET", key), b"1")


def forgotten_database():
    """The only keys of the unclaimed slots are not in database 0."""
    cluster, = clusters((2, 0, "cluster-databases 4"))
    a, b = cluster.nodes
    slot = key_slot(b"a")
    b.pipeline([("SELECT", 3), ("SET", "a", 1), ("SELECT", 0)])
    for node in b, a:
        ok(node, "CLUSTER", "DELSLOTS", slot)
    ok(b, "ACL", "SETUSER", "default", "-select")
    expect("the commands", advice(cluster, "cannot tell which primary", "NOPERM"), [])
    ok(b, "ACL", "SETUSER", "default", "+@all")
    for step in advice(cluster, "serve them from %r" % b):
        perform(step)
    await_run("diagnose", a)
    expect("the key", b.pipeline([("SELECT", 3), ("GET", "a"), ("SELECT", 0)])[1], b"1")


def rival_copies():
    """Two primaries without slots have different keys in the same range."""
    (a,), (b,) = (cluster.nodes for cluster in clusters((1, 0), (1, 0)))
    for node, keys in (a, ("b", "a")), (b, ("c", "d")):
        for key in keys:
            ok(node, "SET", key, 1)
        ok(node, "CLUSTER", "DELSLOTSRANGE", 0, 16383)
    ok(a, "CLUSTER", "MEET", b.host, b.port)
    time.sleep(3)
    output = run("diagnose", a, code=AT_RISK, shows=["both have keys", "cannot tell which primary"])
    expect("a list of commands", "\n    " in output, False)


def rival_standbys():
    """One standby has followed the loss for which the other has halted. Then the active site loses further slots."""
    active, first, second = pair((2, 0), (1, 0), (1, 0))

    def lose_write(node, key, *standbys):
        ok(node, "SAVE")
        time.sleep(2)
        ok(node, "SET", key, "lost")
        for site in standbys:
            await_equal(active, site)
        restart(active, node)
        for site in standbys:
            await_site(site, "role", "halted")

    lose_write(active.nodes[1], "a", first, second)
    run("follow", second.nodes[0], "--source", active.nodes[0])
    lose_write(active.nodes[1], "{a}later", second)
    expect("the commands", advice(active, "cannot tell which is better"), [])
    run("promote", second.nodes[0], "--detach", "--yes")
    for step in advice(active, "slotwire cluster backup %r" % first.nodes[0]):
        perform(step)
    expect("the lost write", active.nodes[1].call("GET", "a"), b"lost")


def forgotten_failover():
    """The new primary restarts as a replica of the old one. One of them is then promoted, but without any slots."""
    cluster, = clusters((1, 1))
    replica = cluster.nodes[1]
    cluster.fill(20)
    data, state = cluster.data(), replica.file("nodes.conf").read_bytes()
    promote(replica)
    time.sleep(2)
    roll_back(replica, state)
    for step in advice(cluster, "No node claims the slots 0-16383"):
        perform(step)
    await_run("diagnose", replica)
    expect("the data", cluster.data(), data)


def forgotten_switchover():
    """The old site restarts as an active one."""
    old, new = pair((1, 0), (1, 0))
    state = old.nodes[0].file("nodes.conf").read_bytes()
    run("switchover", new.nodes[0], "--yes")
    new.load([("SET", "later", 1)])
    roll_back(old.nodes[0], state)
    advice(old, "the site of %r has replaced it" % new.nodes[0])
    for step in advice(new, "the site of %r is active too" % old.nodes[0]):
        perform(step)
    await_equal(new, old)
    run("diagnose", new.nodes[0], timeout=())


def mutual_standbys():
    """The new site restarts as a standby of the old one."""
    old, new = pair((1, 0), (1, 0))
    state = new.nodes[0].file("nodes.conf").read_bytes()
    run("switchover", new.nodes[0], "--yes")
    new.load([("SET", "later", 1)])
    data = new.data()
    roll_back(new.nodes[0], state)
    for site in old, new:
        expect("the commands", advice(site, "standbys of each other"), [])
    run("promote", new.nodes[0], "--force", "--accept-loss", "--yes")
    run("follow", old.nodes[0], "--source", new.nodes[0])
    for site in old, new:
        expect("the data", site.data(), data)
        run("diagnose", site.nodes[0], timeout=())


def independent_copy():
    """A detached copy with a standby of its own has not replaced its former source."""
    active, copy, spare = clusters((1, 0), (1, 0), (1, 0))
    run("follow", copy.nodes[0], "--source", active.nodes[0])
    run("promote", copy.nodes[0], "--detach", "--yes")
    run("follow", spare.nodes[0], "--source", copy.nodes[0])
    for site in active, copy:
        run("diagnose", site.nodes[0], timeout=())


def some_slots():
    """A backup with --slots needs only those to be complete, and cannot be used to flush the others."""
    active, standby, spare = clusters((2, 0), (1, 0), (1, 0))
    active.fill(100)
    ok(active.nodes[1], "ACL", "SETUSER", "default", "-cluster|sitefeed")
    run("follow", standby.nodes[0], "--source", active.nodes[0], "--wait", 5, code=AT_RISK)
    for slots in [], ["--slots", "8000-8192"]:
        run("backup", standby.nodes[0], "/some", *slots, "--dry-run", code=1, shows=["without a complete copy"])
    run("backup", standby.nodes[0], "/some", "--slots", "100-8191")
    spare.fill(200)
    before = spare.data()
    for slots in [], ["--slots", "99-8191"]:
        run("restore", spare.nodes[0], "/some", *slots, "--flush", "--yes", code=1, shows=["omits slot", "Nothing was changed"])
    run("restore", spare.nodes[0], "/some", "--slots", "100-8191", "--flush", "--yes")
    expect("the data", spare.data(),
           within_slots(before, 0, 99) | within_slots(active.data(), 100, 8191) | within_slots(before, 8192, 16383))


def dead_reverse_link():
    old, new = pair((1, 0), (2, 0))
    ok(new.nodes[1], "ACL", "SETUSER", "default", "-cluster|sitefeed")
    for text in "the old site does not follow", "already active":
        run("switchover", new.nodes[0], "--yes", "--wait", 5, code=AT_RISK, shows=[text, "NOPERM"])
    ok(new.nodes[1], "ACL", "SETUSER", "default", "+@all")
    run("switchover", new.nodes[0], "--yes")
    await_equal(new, old, 0)


def every_slot():
    """Each command fails for a part of the slots, although the node that it names looks well."""
    active, standby = pair((1, 0), (3, 0, "cluster-require-full-coverage no"))
    source, (a, _, c) = active.nodes[0], standby.nodes
    run("site-status", source)
    c.kill()
    run("site-status", source, code=AT_RISK, shows=["no primary that answers"])
    time.sleep(5)
    with link_down(active, standby):
        run("promote", a, "--force", "--accept-loss", "--yes", code=AT_RISK, shows=["5462 slots have no primary"])


def own_site_only():
    """The tool's user cannot read the standby, but the active site can."""
    active, standby = pair((1, 0), (3, 0, "cluster-require-full-coverage no"))
    source = active.nodes[0]
    standby.each("ACL", "SETUSER", "link", "on", ">secret", "~*", "+@all")
    active.configure("site-user", "link", "site-password", "secret")
    standby.each("ACL", "SETUSER", "default", "-info")
    run("site-status", source, shows=["This site confirms"])
    standby.nodes[2].kill()
    time.sleep(5)
    run("site-status", source, code=AT_RISK, shows=["No standby of this site has answered"])


def deleted_slot():
    cluster, = clusters((3, 0, "cluster-require-full-coverage no"))
    a, b, _ = cluster.nodes
    await_run("diagnose", a)
    ok(b, "CLUSTER", "DELSLOTS", 6000)
    for command in "diagnose", "check":
        run(command, a, code=AT_RISK, shows=["1 slots have no owner"])


run_cases(older_snapshot, lost_shard, given_away, forgotten_slots, forgotten_removal, forgotten_key_moves,
          forgotten_neighbours, forgotten_database, rival_copies, rival_standbys, forgotten_failover,
          forgotten_switchover, mutual_standbys, independent_copy, some_slots, dead_reverse_link, every_slot, own_site_only,
          deleted_slot)
