"""The roles of a site: what clients see, forced promotion and failback, and the operator's mistakes."""
import time

from tests.lib.cluster import all_ok, await_link, expect, ok, promote, within
from tests.lib.cluster_cli import AT_RISK, run
from tests.lib.resp import Client
from tests.lib.sites import NODES, await_reply, boot, run_cases, site
from tests.lib.standby import Cluster, await_equal, await_site, clusters, link_delay, link_down, site_field

LINK_USER = "user link on >secret %R~* +info +cluster|nodes +cluster|siteinfo +cluster|sitefeed", "site-user link"


def follow(standby, active, *options, **expected):
    return run("follow", standby.nodes[0], "--source", active.nodes[0], *options, **expected)


def pair(*shapes, keys=100):
    active, *standbys = clusters(*shapes)
    active.fill(keys)
    for standby in standbys:
        follow(standby, active)
    return active, *standbys


def refuses(node, text, *command):
    reply = node.call(*command)
    expect("%r answers %r with %r" % (node, command, reply), isinstance(reply, bytes) and text in reply, True)


def clients():
    active, standby = pair((1, 0), (1, 1))
    node, replica = standby.nodes
    for write in (("SET", "key:0", 1), ("FLUSHALL",), ("BLPOP", "a", 1), ("FUNCTION", "FLUSH"),
                  ("EVAL", "redis.call('SET', KEYS[1], 1)", 1, "a"), ("EVAL", "redis.call('FLUSHALL')", 0),
                  ("EVAL", "#!lua\nredis.call('SET', 'a', 1)", 0)):
        refuses(node, b"READONLY", *write)
    expect("a script that reads", node.call("EVAL", "return redis.call('GET', KEYS[1])", 1, "key:0"), b"0")
    standby.configure("site-standby-clients", "redirect")
    refuses(node, b"MOVED 15495 %r" % active.nodes[0], "SET", "a", 1)
    standby.configure("site-standby-clients", "refuse")
    refuses(node, b"MASTERDOWN", "PING")
    refuses(node, b"MASTERDOWN", "GET", "key:0")
    promote(replica)
    await_link(node)  # its handshake begins with PING
    standby.configure("site-standby-clients", "read", "replica-max-lag-ms", 1000)
    await_site(standby, "current", 1)
    with link_down(active, standby):
        await_reply(replica, b"MASTERDOWN", "GET", "key:0")
    within(30, "reads resume", lambda: replica.call("GET", "key:0") == b"0")

    blocked, queued = Client(active.nodes[0].host), Client(active.nodes[0].host)
    blocked.send("BLPOP", "queue", 0)
    queued.pipeline([("MULTI",), ("SET", "a", 1)])
    run("switchover", node, "--yes")
    expect("the blocked client", blocked.read()[:8], b"READONLY")
    refuses(queued, b"READONLY", "EXEC")


def expiry():
    """Only the active site decides that a key has expired, also across a restart of the standby."""
    active, standby = pair((1, 0), (1, 0, "save 3600 1"))
    node = standby.nodes[0]
    active.load([("SET", "a", 1, "EX", 3), ("HSET", "b", "f", 1), ("HEXPIRE", "b", 3, "FIELDS", 1, "f")])
    await_equal(active, standby)
    with link_down(active, standby):
        active.load([("PERSIST", "a"), ("HPERSIST", "b", "FIELDS", 1, "f"), ("SET", "c", 1, "EX", 40)])
        time.sleep(4)
        expect("an expired key", node.call("GET", "a"), None)
        node.stop()
        node.start()
    await_equal(active, standby)
    expect("slots copied after the restart", standby.total("site_reconciled_slots"), 0)
    run("switchover", node, "--yes")
    within(60, "the new site expires the key", lambda: active.nodes[0].call("DBSIZE") == 102)


def forced_and_failback():
    old, new, third, scratch = *pair((2, 1), (3, 0), (1, 0), keys=2000), Cluster([NODES[-1]])
    run("promote", new.nodes[0], code=2, shows=["--force"])
    with link_down(old, new):
        seconds, micros = map(int, old.nodes[0].call("TIME"))
        time.sleep(0.2)
        old.load([("SET", "a", "only old"), ("SET", "b", "only old")])
        time.sleep(20)
        await_site(new, "role", "standby")
        run("site-status", new.nodes[0], shows=["can be promoted"], code=AT_RISK)
        run("promote", new.nodes[0], "--force", "--yes", shows=["It has all writes up to"])
        age_ms = seconds * 1000 + micros // 1000 - new.nodes[1].call("CLUSTER", "SITE", "PROMOTE", "FORCE")
        expect("the reported time, %d ms before the cut" % age_ms, -100 < age_ms < 500, True)
        new.load([("SET", "a", "new"), ("DEL", "key:0")])
    await_site(old, "role", "fenced")
    await_reply(old.owner("a"), b"READONLY", "SET", "a", 1)
    run("diagnose", old.nodes[0], code=AT_RISK, shows=["its role is fenced"])
    follow(new, old, code=1)
    run("promote", old.nodes[0], "--force", "--yes", code=1, shows=["has been replaced", "newer data"])

    old.nodes[0].lab("fill_disk")
    follow(old, new, "--wait", 1, code=1, shows=["TRYAGAIN"])
    old.nodes[0].lab("free_disk")
    follow(old, new)
    await_equal(new, old)
    expect("few keys are copied", old.total("site_keys_copied") <= 4, True)
    await_equal(new, third)
    for node, key in (old.nodes[0], "b"), (old.nodes[1], "a"), (third.nodes[0], "a"):
        saved = min(node.file("").glob("diverged-*.rdb")).read_bytes()
        reader = scratch.nodes[0]
        boot(reader, "cluster-enabled no")
        reader.kill()
        reader.file("dump.rdb").write_bytes(saved)
        reader.start()
        expect("the saved write", reader.call("GET", key), b"only old")
    run("switchover", old.nodes[0], "--yes")
    expect("the value after the failback", old.call("GET", "a"), b"new")


def wrong_direction():
    """The old site does not watch its standby here, and the link's user cannot change that, so both are active."""
    old, new = clusters((1, 0), (1, 0), directives=[*LINK_USER, "site-password secret"])
    old.fill(100)
    new.follow(old)
    await_site(new, "current", 1)
    with link_down(old, new):
        run("promote", new.nodes[0], "--force", "--yes", "--accept-loss", code=AT_RISK, shows=["is not being fenced"])
    follow(new, old, code=1, shows=["should follow this cluster"])
    await_site(new, "unfenced", 1)
    time.sleep(3)
    run("site-status", new.nodes[0], code=AT_RISK, shows=["still accepts writes"])
    run("promote", new.nodes[0], "--force", "--yes")
    refuses(old.nodes[0], b"READONLY", "SET", "a", 1)
    follow(new, old, code=1, shows=["should follow this cluster"])
    follow(old, new)


def drill():
    active, standby = pair((1, 0), (2, 0))
    run("promote", standby.nodes[0], "--force", "--yes", code=1, shows=["source is running"])
    run("promote", standby.nodes[0], "--force", "--dry-run", code=1, shows=["source is running"])
    run("promote", standby.nodes[0], "--detach", "--dry-run")
    refuses(standby.owner("a"), b"READONLY", "SET", "a", 1)
    for node in standby.nodes:
        run("promote", node, "--detach", "--yes")
    for words in ("switchover", "--yes"), ("switchover", "--dry-run"), ("promote", "--force", "--yes"):
        run(*words, standby.nodes[0], code=1, shows=["detached copy"])
    standby.load([("SET", "a", "drill")])
    time.sleep(5)
    ok(active.nodes[0], "SET", "b", 1)
    follow(standby, active, code=1, shows=["REPLACE"])
    follow(standby, active, "--replace", "--yes")
    await_equal(active, standby)
    run("switchover", standby.nodes[0], "--yes")
    run("promote", standby.nodes[0], "--detach", "--yes", code=1, shows=["active site"])
    run("switchover", standby.nodes[0], "--abort", "--dry-run", code=1)
    refuses(standby.nodes[0], b"not a standby", "CLUSTER", "SITE", "DETACH")


def fence_without_disks():
    """In the last case, only the node with the full disk reaches the promoted site."""
    for fault, struck, blind in ("fill_disk", 3, 0), ("hang_disk", 1, 0), ("fill_disk", 1, 2):
        old, new = pair((3, 0), (1, 0))
        for node in old.nodes[:struck]:
            node.lab(fault)
        for node in old.nodes[3 - blind:]:
            ok(node, "CONFIG", "SET", "site-password", "wrong")
        with link_down(old, new):
            time.sleep(4)
            new.nodes[0].call("CLUSTER", "SITE", "PROMOTE", "FORCE")
        for node, key in zip(old.nodes, "bca"):
            await_reply(node, b"READONLY", "SET", key, 1)
        for node in old.nodes:
            node.lab("free_disk")


def replaced_nodes():
    """The active site follows the standby's addresses, even with a full disk, and so does a third site."""
    active, standby, third = pair((1, 0), (1, 0), (1, 0))
    active.nodes[0].lab("fill_disk")
    for new in NODES[3:5]:
        old, old_id = standby.nodes[0], standby.nodes[0].id()
        boot(new)
        ok(old, "CLUSTER", "MEET", new.host, 6379)
        await_reply(new, b"OK", "CLUSTER", "REPLICATE", old_id)
        await_link(new)
        await_reply(active.nodes[0], b"%r" % new, "INFO", "site")
        promote(new)
        old.kill()
        ok(new, "CLUSTER", "FORGET", old_id)
        standby.nodes = [new]
        await_site(active, "peers", "%r,%r" % (third.nodes[0], new))
        await_site(third, "peers", "%r,%r" % (active.nodes[0], new))
        ok(active.nodes[0], "SET", "a", new.number)
        await_equal(active, standby)
    active.nodes[0].lab("free_disk")
    time.sleep(2)
    active.nodes[0].kill()
    for promoted in third, standby:
        run("promote", promoted.nodes[0], "--force", "--yes", "--accept-loss", shows=["%r" % active.nodes[0], "unknown"])
    active.nodes[0].start()
    for replaced in active, third:
        await_site(replaced, "role", "fenced")


def replaced_while_away():
    """The old site knows no node of the promoted one. It reports the time of its fence, also after a restart."""
    old, new = pair((1, 0, "appendonly yes"), (1, 0))
    (node,), (first,), second = old.nodes, new.nodes, NODES[2]
    node.stop()
    run("promote", first, "--force", "--yes", "--accept-loss")
    boot(second)
    ok(first, "CLUSTER", "MEET", second.host, 6379)
    await_reply(second, b"OK", "CLUSTER", "REPLICATE", first.id())
    await_link(second)
    promote(second)
    first.kill()
    node.start()
    before_s = int(node.call("TIME")[0])
    await_site(old, "role", "fenced")
    fenced_ms = int(site_field(node, "data_time_ms"))
    expect("the time of the fence", before_s <= fenced_ms // 1000 <= int(node.call("TIME")[0]), True)
    restart(old, node)
    await_site(old, "data_time_ms", fenced_ms)
    run("backup", node, "/fenced", shows=[time.strftime("its own up to %FT%TZ", time.gmtime(fenced_ms // 1000))])


def backup_while_saving():
    """A fenced site has no room for its diverged-*.rdb."""
    old, new = pair((2, 0), (1, 0))
    node, client = old.nodes[0], Client(old.nodes[0].host)
    run("promote", new.nodes[0], "--force", "--yes", "--accept-loss")
    link_delay(Cluster([node]), Cluster(old.nodes[1:]), 200)
    client.send("CLUSTER", "SITE", "FOLLOW", new.nodes[0].host, 6379)
    await_reply(node, b"site_role:saving", "INFO", "site")
    node.lab("fill_disk")
    await_reply(node, b"cannot save diverged", "INFO", "site")
    run("backup", node, "/saving", shows=["site role: saving", "100 keys"])
    link_delay(Cluster([node]), Cluster(old.nodes[1:]), 0)
    node.lab("free_disk")
    await_site(old, "current", 1)


def data_only_on_a_replica():
    active, other = clusters((1, 0), (1, 1, "cluster-replica-no-failover yes"))
    other.fill(100)
    expect("WAIT", other.nodes[0].call("WAIT", 1, 5000), 1)
    ok(other.nodes[0], "CLUSTER", "SAVECONFIG")
    other.nodes[0].kill()
    other.nodes[0].launch()
    refuses(other.nodes[0], b"TRYAGAIN", "CLUSTER", "SITE", "FOLLOW", active.nodes[0].host, 6379)
    promote(other.nodes[1], "TAKEOVER")
    follow(other, active, code=1, shows=["REPLACE"])


def flush_after_switchover():
    old, new = pair((1, 0), (1, 0))
    ok(old.nodes[0], "CLUSTER", "SITE", "DEMOTE", new.nodes[0].host, 6379)
    old.configure("site-password", "wrong")
    await_site(new, "role", "active")
    await_reply(new.nodes[0], b"OK", "FLUSHALL")
    old.configure("site-password", "")
    await_equal(new, old)


def reused_node():
    """A node joins another cluster with the record of a standby in its nodes.conf."""
    active, standby, other = clusters((1, 0), (1, 0), (1, 0))
    follow(standby, active)
    node = standby.nodes[0]
    ok(node, "CLUSTER", "FLUSHSLOTS")
    ok(other.nodes[0], "CLUSTER", "MEET", node.host, 6379)
    within(30, "it drops the record", lambda: node.call("INFO", "site") == b"")
    ok(other.nodes[0], "SET", "a", 1)


def incomplete_copy():
    active, standby = clusters((1, 0), (1, 0, "site-copy-rate 10kb"))
    active.fill(10000)
    follow(standby, active, "--wait", 1, code=AT_RISK, shows=["no complete copy"])
    refuses(standby.nodes[0], b"TRYAGAIN", "GET", "a")
    refuses(standby.nodes[0], b"TRYAGAIN", "EVAL", "return redis.call('GET', 'a')", 0)
    run("switchover", standby.nodes[0], "--yes", "--wait", 0, code=1, shows=["not current"])
    run("promote", standby.nodes[0], "--detach", "--yes", code=1, shows=["ACCEPT-LOSS"])
    run("promote", standby.nodes[0], "--force", "--yes", "--accept-loss")
    ok(standby.nodes[0], "SET", "a", 1)


def mistakes():
    active, standby, other = clusters((1, 1), (2, 0), (1, 0))
    node = standby.nodes[0]
    active.fill(100)
    for words in ("FOLLOW",), ("FOLLOW", "a b", 1), ("FOLLOW", node.host, 0), ("FOLLOW", node.host), ("PROMOTE",), ("ABORT", 1):
        refuses(node, b"syntax", "CLUSTER", "SITE", *words)
    refuses(node, b"not a standby", "CLUSTER", "SITE", "PROMOTE", "FORCE")
    refuses(node, b"connection refused", "CLUSTER", "SITE", "FOLLOW", other.nodes[0].host, 1)
    follow(standby, Cluster(standby.nodes[1:]), code=1, shows=["belongs to this cluster"])
    run("follow", node, "--source", other.nodes[0].host + ":1", "--dry-run", code=1, shows=["connection refused"])
    follow(standby, active, "--dry-run")
    expect("a record after the dry run", active.nodes[0].call("INFO", "site"), b"")
    ok(standby.nodes[1], "SET", "a", "unrelated")
    follow(standby, active, "--dry-run", code=1, shows=["REPLACE"])
    follow(standby, active, code=1, shows=["REPLACE"])
    follow(standby, other, code=1, shows=["swapped"])
    run("switchover", other.nodes[0], "--yes", code=1, shows=["never been a standby"])
    run("site-status", other.nodes[0], code=AT_RISK)
    expect("a record after the refusals", "site" in node.file("nodes.conf").read_text(), False)
    follow(standby, active, "--replace", "--yes")
    run("follow", node, "--source", "node_1.test")
    await_equal(active, standby)
    expect("slots copied by both commands", standby.total("site_reconciled_slots"), 16384)
    follow(active, standby, code=1, shows=["not an active site"])
    follow(standby, other, code=1, shows=["REPLACE"])
    refuses(active.nodes[0], b"not belong to a standby", "CLUSTER", "SITE", "DEMOTE", other.nodes[0].host, 6379)
    refuses(node, b"MIGRATESLOTS", "CLUSTER", "SETSLOT", 0, "MIGRATING", standby.nodes[1].id())


def link_user():
    active, standby = clusters((1, 0), (1, 0), directives=[*LINK_USER, "site-password wrong"])
    follow(standby, active, code=1, shows=["WRONGPASS"])
    standby.configure("site-password", "secret")
    follow(standby, active, "--dry-run", code=AT_RISK, shows=["Warning", "WRONGPASS"])
    follow(standby, active, code=AT_RISK, shows=["Warning", "WRONGPASS"])
    run("site-status", standby.nodes[0], code=AT_RISK, shows=["would not fence it"])
    run("switchover", standby.nodes[0], "--yes", code=1, shows=["WRONGPASS"])
    ok(active.nodes[0], "SET", "a", 1)
    active.configure("site-password", "secret")
    run("switchover", standby.nodes[0], "--yes")
    await_site(active, "current", 1)
    client = Client(active.nodes[0].host)
    ok(client, "AUTH", "link", "secret")
    refuses(client, b"NOPERM", "CLUSTER", "SITE", "PROMOTE", "FORCE")


def source_loses_data():
    active, standby = pair((1, 0), (1, 1))
    source, data = active.nodes[0], standby.data()
    source.kill()
    source.start()
    all_ok([source])
    active.fill(100, "later")
    await_site(standby, "role", "halted")
    promote(standby.nodes[1])
    time.sleep(3)
    expect("the copy", standby.data(), data)
    run("site-status", standby.nodes[0], code=AT_RISK, shows=["lost its data", "can be promoted"])
    follow(standby, active, "--replace", "--yes")
    await_equal(active, standby)

    data = standby.data()
    boot(source)
    active.form(1).fill(100, "recreated")
    await_reply(standby.nodes[1], b"another cluster", "INFO", "site")
    follow(standby, active, code=1, shows=["REPLACE"])
    time.sleep(3)
    expect("the copy", standby.data(), data)


def move(source, target, slots):
    run("reshard", source, "--to", target, "--slots", slots, "--batch", 16384, "--yes")


def adopt_last_shard(active):
    """The third shard is lost, and the first one takes its slots."""
    lost = active.nodes.pop()
    name = lost.id()
    lost.kill()
    for node in active.nodes:
        ok(node, "CLUSTER", "FORGET", name)
    ok(active.nodes[0], "CLUSTER", "ADDSLOTSRANGE", 10922, 16383)
    all_ok(active.nodes)


def restart(active, node):
    node.kill()
    node.start()
    all_ok(active.nodes)


def unobserved_losses():
    """New keys, migrations and restarts do not hide a loss from a standby that was cut off."""
    def moves_on(active):
        move(active.nodes[0], active.nodes[1], "10922-16383")

    def empty_restart(active):
        restart(active, active.nodes[2])

    def heir_restarts(active):
        ok(active.nodes[0], "SAVE")
        restart(active, active.nodes[0])

    for loss, *later in ((adopt_last_shard,), (adopt_last_shard, moves_on), (adopt_last_shard, heir_restarts), (empty_restart,),
                         (empty_restart, moves_on)):
        active, standby = pair((3, 0), (2, 0))
        data = standby.data()
        with link_down(active, standby):
            loss(active)
            active.fill(300, "later")
            for step in later:
                step(active)
        expect_halt(standby, data)
        follow(standby, active, shows=["diverged-"])
        await_equal(active, standby)


def expect_halt(standby, data):
    await_site(standby, "role", "halted")
    expect("deleted keys", data.keys() - standby.data().keys(), set())


def losses_across_restarts():
    """Neither site has the loss in memory. The second run has more restarts than a node keeps apart."""
    for loss, shards, restarts in (adopt_last_shard, 3, 1), (lambda active: restart(active, active.nodes[0]), 1, 18):
        active, standby = pair((shards, 0, 'save ""'), (1, 0, "appendonly yes"))
        data = standby.data()
        standby.nodes[0].stop()
        loss(active)
        active.fill(300, "later")
        time.sleep(1)
        for _ in range(restarts):
            ok(active.nodes[0], "SAVE")
            restart(active, active.nodes[0])
        standby.nodes[0].start()
        expect_halt(standby, data)


def older_snapshot():
    """A snapshot with all writes is followed. One that lacks a single key is not, even if it is replaced afterwards."""
    active, standby = pair((1, 0, "save 3600 1"), (1, 0))
    source = active.nodes[0]
    for pause in 0, 2:
        active.fill(10, "saved")
        with link_down(active, standby):
            for _ in range(2):
                source.stop()
                source.start()
        for _ in range(2):
            time.sleep(4)
            await_site(standby, "current", 1)
            restart(active, source)
        ok(source, "SAVE")
        time.sleep(pause)
        ok(source, "SET", "unsaved", 1)
        await_equal(active, standby)
        # After the restart, the standby may copy every slot again. The data is equal before that copy has ended.
        await_site(standby, "current", 1)
        data = standby.data()
        with link_down(active, standby):
            restart(active, source)
            if pause:
                source.stop()
                source.start()
        expect_halt(standby, data)
        follow(standby, active, shows=["diverged-"])
        await_equal(active, standby)


def slow_shutdown():
    """Neither a PING to the replica nor the time that passes puts the standby ahead of the final snapshot."""
    for period_s, options in (1, ["NOW"]), (3600, []):
        active, standby = pair((1, 1, "save 3600 1", "repl-ping-replica-period %d" % period_s), (1, 0))
        source = active.nodes[0]
        ok(source, "SET", "a", 1)
        await_equal(active, standby)
        source.lab("hang_syncs")
        client = Client(source.host)
        client.send("SHUTDOWN", *options)
        time.sleep(2.5)
        with link_down(active, standby):
            source.lab("free_disk")
            for _ in range(2):
                source.stop()
                source.start()
                all_ok(active.nodes)
        ok(source, "SET", "a", 2)
        await_equal(active, standby)


def only_libraries():
    active, standby = pair((1, 0), (1, 0), keys=0)
    active.each("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() end)")
    within(30, "the library", lambda: standby.nodes[0].call("FUNCTION", "LIST"))
    restart(active, active.nodes[0])
    await_site(standby, "role", "halted")
    expect("libraries", len(standby.nodes[0].call("FUNCTION", "LIST")), 1)


def unanswering_primary():
    """Only an unreachable primary knows that moved slots were lost. Their feed starts once the copy has been saved."""
    active, standby = pair((2, 0), (1, 0, "appendonly yes", "rdbcompression no"))
    (one, two), (node,) = active.nodes, standby.nodes
    ok(two, "SET", "a", "the last copy")
    await_equal(active, standby)
    node.stop()
    restart(active, two)
    move(two, one, "15000-16383")
    with link_down(Cluster([two]), standby):
        node.start()
        time.sleep(3)
        node.lab("fill_disk")
        await_reply(node, b"cannot save diverged", "INFO", "site")
        expect("the key while nothing can be saved", node.call("GET", "a"), b"the last copy")
        node.lab("free_disk")
        ok(one, "SET", "a", "new")
        await_reply(node, b"new", "GET", "a")
        expect("the files", [b"the last copy" in path.read_bytes() for path in node.file("").glob("diverged-*.rdb")], [True])


def unobserved_deletions():
    """Deletions apply although failovers, migrations or a restart have made the positions useless."""
    active, standby = pair((2, 1), (1, 0, "appendonly yes"))
    one, two, replica, _ = active.nodes

    def flush():
        for node in active.primaries():
            ok(node, "FLUSHALL")

    def failovers():
        for node, other in (replica, one), (one, replica):
            promote(node)
            await_link(other)

    for steps in ((flush, failovers), (flush, lambda: move(one, two, "0-2000")), (lambda: move(two, one, "0-2000"), flush),
                  (lambda: ok(one, "DEBUG", "RELOAD"), failovers, flush)):
        standby.nodes[0].stop()
        for step in steps:
            step()
        standby.nodes[0].start()
        await_equal(active, standby)
        active.fill(100)
        await_equal(active, standby)
        await_site(standby, "current", 1)


def unanswering_replica():
    """A source replica that refuses queries does not block a feed, whether or not the standby has watched the slots."""
    active, standby = pair((2, 1, "appendonly yes"), (1, 0, "appendonly yes"))
    one, two, replica, other = active.nodes
    active.nodes.remove(other)
    name = other.id()
    other.kill()
    active.each("CLUSTER", "FORGET", name)
    ok(replica, "CONFIG", "SET", "maxclients", 1)
    replica.call("CLIENT", "KILL", "TYPE", "normal")
    restart(active, two)
    active.fill(50, "restarted")
    await_equal(active, standby)
    standby.nodes[0].stop()
    for node in one, two:
        ok(node, "SET", "b" if node is one else "a", 1)
    restart(active, two)
    standby.nodes[0].start()
    await_equal(active, standby)


def flush_while_disconnected():
    active, standby = pair((1, 0), (1, 0, "appendonly yes"))
    standby.nodes[0].stop()
    ok(active.nodes[0], "FLUSHALL")
    standby.nodes[0].start()
    await_equal(active, standby)


def arbiters_and_new_nodes():
    (*first, arbiter), (*second, other_arbiter), added = site(), site(first=3), NODES[6]
    active, standby = Cluster(first), Cluster(second)
    active.fill(100)
    run("follow", second[0], "--source", arbiter, code=1, shows=["arbiter"])
    run("follow", other_arbiter, "--source", first[1])
    boot(added)
    ok(added, "CLUSTER", "MEET", second[0].host, 6379)
    all_ok([*second, other_arbiter, added])
    standby.nodes.append(added)
    await_site(standby, "role", "standby")
    run("reshard", added, "--to", added, "--slots", "15000-16383", "--yes")
    refuses(added, b"READONLY", "SET", "a", 1)
    await_equal(active, standby)
    arbiter.kill()
    run("switchover", other_arbiter, "--yes")
    ok(added, "SET", "a", 1)
    await_equal(standby, active)


def reset():
    _, standby = pair((1, 0), (1, 1))
    node = standby.nodes[1]
    ok(node, "CLUSTER", "RESET", "HARD")
    Cluster([node]).form(1)
    ok(node, "SET", "a", 1)
    expect("INFO site", node.call("INFO", "site"), b"")


def reset_and_rejoin():
    """The node keeps its ID, so the others remember that it had the record."""
    active, standby = pair((1, 0), (1, 1))
    primary, node = standby.nodes
    ok(node, "CLUSTER", "RESET", "SOFT")
    time.sleep(1)
    ok(node, "CLUSTER", "MEET", primary.host, 6379)
    await_reply(node, b"OK", "CLUSTER", "REPLICATE", primary.call("CLUSTER", "MYID"))
    await_site(standby, "role", "standby")
    await_equal(active, standby)


def small_backlog():
    active, standby = pair((1, 0, "repl-backlog-size 256kb"), (1, 0))
    time.sleep(11)
    expect("the warning without writes", site_field(standby.nodes[0], "backlog_too_small"), "0")
    within(30, "the warning", lambda: active.call("SET", "a", "x" * 5000) and
           site_field(standby.nodes[0], "backlog_too_small") == "1")
    run("site-status", standby.nodes[0], shows=["repl-backlog-size"])


run_cases(clients, expiry, forced_and_failback, wrong_direction, incomplete_copy, mistakes, link_user, source_loses_data,
          flush_while_disconnected, arbiters_and_new_nodes, reset, small_backlog, drill, data_only_on_a_replica,
          flush_after_switchover, reused_node, reset_and_rejoin, unobserved_losses, unobserved_deletions,
          fence_without_disks, replaced_nodes, unanswering_replica, replaced_while_away, losses_across_restarts,
          older_snapshot, only_libraries, unanswering_primary, backup_while_saving, slow_shutdown)
