#!/usr/bin/env python3
"""Files are deleted, renamed or replaced under a running node, on simulated disks. lost_files_real.py has mounts."""
import shutil
import time

from tests.lib.cluster import expect, ok, within
from tests.lib.cluster_cli import AT_RISK, run
from tests.lib.held import CLOSED, HELD, disk, field, reply, send
from tests.lib.sites import DURABLE, NODES, await_reply, boot, run_cases, site
from tests.nodesim.lab.nodes import nodes as simulated

NODE, OTHER = NODES[:2]
PLAIN = "cluster-enabled no", "lcores 2", "repl-diskless-sync-delay 0", "enable-protected-configs yes"
AOF = "appendonly yes", "appendfsync always"
ALWAYS = *PLAIN, *AOF
FOREIGN = b"not written by this node\n"
SHUTDOWN_REFUSED = b"ERR Errors trying to SHUTDOWN. Check logs."


def restart(node, action="power_cut"):
    node.lab(action)
    node.forget()
    node.start()


def remove(node, pattern):
    paths = list(node.file("").glob(pattern))
    expect("files match " + pattern, bool(paths), True)
    for path in paths:
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink()


def contents(directory):
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


def has_dataset(node):
    return field(node, "persistence", "aof_has_dataset") == "1"


def boot_with_base(*directives):
    boot(NODE, *directives)
    ok(NODE, "SET", "base", 1)
    NODE.call("BGREWRITEAOF")
    within(5, "the rewrite ends", lambda: field(NODE, "persistence", "aof_rewrites") == "1")
    ok(NODE, "SET", "incr", 1)


def move_to_subdirectory(*directives):
    """The simulated root cannot be deleted."""
    boot(NODE, *directives)
    NODE.file("data").mkdir()
    NODE.file("data/node").mkdir()
    NODE.stop()
    NODE.append("slotwire.conf", "dir /data/node")
    NODE.start()


def slots_and_key_add():
    ok(NODE, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    await_reply(NODE, b"OK", "SET", "before", 1)


def boot_with_slots(*directives):
    boot(NODE, *directives)
    slots_and_key_add()


def writes_are_refused(node):
    """The first write may have run before the node noticed, and is then held."""
    time.sleep(1)
    expect("the first write is acknowledged", reply(send(node, "SET refused 1"), 1) == b"OK", False)
    expect("a later write", node.call("SET", "refused", 2)[:7], b"MISCONF")


def survives(node, *keys):
    await_reply(node, b"OK", "SET", "after", 1)
    restart(node)
    within(30, "the data is there", lambda: [node.call("GET", key) for key in (*keys, "after")] == [b"1"] * (len(keys) + 1))


def deleted():
    """Each kind of file returns without a command. A write that is acknowledged a second later is durable."""
    for name in "", "/*", "/*.base.rdb", "/*.incr.aof", "/*.manifest", "/*.lock":
        boot_with_base(*ALWAYS)
        remove(NODE, "appendonlydir" + name)
        time.sleep(1)
        expect("the lock file exists", NODE.file("appendonlydir/appendonly.aof.lock").exists(), True)
        expect("the lock file", NODE.file("appendonlydir/appendonly.aof.lock").stat().st_size, 1)
        survives(NODE, "base", "incr")


def unrestorable():
    """While the rewrite fails, the node serves reads and acknowledges no write."""
    boot_with_base(*ALWAYS)
    NODE.file("appendonlydir/appendonly.aof.2.base.rdb").mkdir()
    remove(NODE, "appendonlydir/*.1.base.rdb")
    writes_are_refused(NODE)
    expect("a read", NODE.call("GET", "base"), b"1")
    remove(NODE, "appendonlydir/*.2.base.rdb")
    survives(NODE, "base", "incr")


def idle():
    """A node without writes notices too, with any appendfsync."""
    for sync in "everysec", "no":
        boot_with_base(*PLAIN, "appendonly yes", "appendfsync " + sync)
        with disk(NODE, "hang_syncs"):
            remove(NODE, "appendonlydir")
            time.sleep(1)
            expect("aof_has_dataset", has_dataset(NODE), False)
        within(2, "the files are restored", lambda: has_dataset(NODE))
        restart(NODE)
        expect("the data", NODE.call("MGET", "base", "incr"), [b"1"] * 2)


def during_rewrite():
    """The deletion precedes BGREWRITEAOF, or hits any step of a rewrite or of the previous repair."""
    boot_with_base(*ALWAYS, "hz 100")
    for delay_ms in range(0, 40, 2):
        if delay_ms > 0:
            NODE.call("BGREWRITEAOF")
        time.sleep(delay_ms / 2000)
        remove(NODE, "appendonlydir")
        NODE.call("BGREWRITEAOF")
        time.sleep(delay_ms / 1000)
        if delay_ms % 4 and NODE.file("appendonlydir").exists():
            remove(NODE, "appendonlydir")
        time.sleep(1)
        expect("INCR", NODE.call("INCR", "n"), delay_ms // 2 + 1)
        expect("the status", field(NODE, "persistence", "aof_last_bgrewrite_status"), "ok")
        restart(NODE)
    expect("the data", NODE.call("MGET", "base", "incr"), [b"1"] * 2)


def full_disk():
    """The operator makes room by deleting the AOF, while a write is being retried."""
    boot_with_base(*ALWAYS)
    with disk(NODE, "fill_disk"):
        writer = send(NODE, "SET held 1")
        expect("SET", reply(writer, 1), HELD)
        remove(NODE, "appendonlydir/*.base.rdb")
        time.sleep(1)
    expect("SET", reply(writer, 10), b"OK")
    survives(NODE, "base", "incr", "held")


def replaced():
    """Other files stay unchanged, whether they have new inodes or were copied over the node's."""
    for name in "*.base.rdb", "*.incr.aof", "*.manifest":
        for how in ("new directory",) if name == "*.manifest" else ("in place", "new file", "new directory"):
            boot_with_base(*ALWAYS)
            path, = NODE.file("appendonlydir").glob(name)
            if how == "new file":
                path.unlink()
            elif how == "new directory":
                remove(NODE, "appendonlydir")
                path.parent.mkdir()
            path.write_bytes(FOREIGN)
            before = contents(NODE.file("appendonlydir"))
            writes_are_refused(NODE)
            NODE.call("BGREWRITEAOF")
            expect("SHUTDOWN", NODE.call("SHUTDOWN"), SHUTDOWN_REFUSED)
            time.sleep(1)
            expect("the files, with %s %s" % (name, how), contents(NODE.file("appendonlydir")), before)
            path.unlink()
            survives(NODE, "base", "incr")


def kept(pattern):
    return sorted(path.read_bytes() for path in NODE.file("").glob(pattern))


def rewrite():
    count = int(field(NODE, "persistence", "aof_rewrites"))
    NODE.call("BGREWRITEAOF")
    within(5, "the rewrite ends", lambda: int(field(NODE, "persistence", "aof_rewrites")) > count)


def other_names():
    """The files of another AOF survive rewrites and starts, whether their numbers are lower or higher. Its manifest is
    set aside without a rewrite."""
    for manifests in [], [FOREIGN]:
        boot_with_base(*ALWAYS)
        rewrite()
        names = "1.base.rdb", "1.incr.aof", "3.base.rdb", "4.incr.aof", *("%d.incr.aof" % n for n in range(10, 30))
        for name in names:
            NODE.file("appendonlydir/appendonly.aof." + name).write_text(name)
        for text in manifests:
            NODE.file("appendonlydir/appendonly.aof.manifest").write_bytes(text)
        time.sleep(1)
        ok(NODE, "SET", "meanwhile", 1)
        expect("rewrites", field(NODE, "persistence", "aof_rewrites"), "2")
        rewrite()
        survives(NODE, "base", "incr", "meanwhile")
        expect("the other files", sorted(kept("appendonlydir/*.unlisted-*") + kept("appendonlydir/*.rdb.foreign-*")),
               sorted(name.encode() for name in names))
        expect("the other manifest", kept("appendonlydir/*.manifest.foreign-*"), manifests)


def next_base():
    """A file gets the name of the base that is being written, with the AOF on or off."""
    for directives in ALWAYS, PLAIN:
        boot_with_base(*directives)
        with disk(NODE, "slow_syncs"):
            NODE.call("BGREWRITEAOF")
            for _ in range(2000):
                if list(NODE.file("appendonlydir").glob("temp-*.rdb")):
                    break
                time.sleep(0.001)
            with open(NODE.file("appendonlydir/appendonly.aof.2.base.rdb"), "xb") as file:
                file.write(FOREIGN)
        within(5, "the rewrite ends", lambda: field(NODE, "persistence", "aof_rewrites") == "2")
        expect("the status", field(NODE, "persistence", "aof_last_bgrewrite_status"), "ok")
        expect("the other file", kept("appendonlydir/*.rdb.foreign-*"), [FOREIGN])


def next_obstacle():
    """Each file that blocks the writes is named in turn, in the log, in CLUSTER INFO and by the tools."""
    boot_with_slots(*AOF)
    rewrite()
    paths = sorted(NODE.file("appendonlydir").glob("*.*.*.*.*"))
    expect("a base and an incremental file", len(paths), 2)
    for path in paths:
        path.write_bytes(FOREIGN)
    for path in paths:
        time.sleep(1)
        advice = path.name.encode() + b" is not the file that this node wrote. Move it away"
        expect("the advice", (advice in NODE.call("CLUSTER", "INFO"), advice in simulated[NODE.number].log()), (True, True))
        for tool in "check", "diagnose":
            run(tool, NODE.host + ":6379", code=AT_RISK, shows=[advice.decode()])
        path.unlink()
    survives(NODE, "before")


def escape():
    """CONFIG SET dir and BGREWRITEAOF leave a place that stays unusable."""
    boot_with_base(*ALWAYS)
    NODE.file("appendonlydir/appendonly.aof.1.base.rdb").write_bytes(FOREIGN)
    before = contents(NODE.file("appendonlydir"))
    writes_are_refused(NODE)
    NODE.file("new").mkdir()
    ok(NODE, "CONFIG", "SET", "dir", "/new")
    NODE.call("BGREWRITEAOF")
    within(5, "the files are restored", lambda: has_dataset(NODE))
    ok(NODE, "CONFIG", "REWRITE")
    expect("the other files", contents(NODE.file("appendonlydir")), before)
    survives(NODE, "base", "incr")


def shutdown():
    """A shutdown that follows the deletion immediately waits for the new files, also on a replica."""
    for is_replica in False, True:
        boot_with_base(*ALWAYS)
        if is_replica:
            boot(OTHER, *PLAIN)
            OTHER.call("MSET", "base", 1, "incr", 1)
            ok(NODE, "REPLICAOF", OTHER.host, 6379)
            within(5, "the resync ends", lambda: field(NODE, "replication", "master_link_status") == "up")
            time.sleep(1)
        remove(NODE, "appendonlydir")
        expect("SHUTDOWN", reply(send(NODE, "SHUTDOWN"), 5), CLOSED)
        time.sleep(1)
        restart(NODE)
        expect("the data", NODE.call("MGET", "base", "incr"), [b"1"] * 2)


def reload():
    """DEBUG LOADAOF directly after the deletion waits for the new files."""
    for name in "", "/*.base.rdb", "/*.incr.aof":
        boot_with_base(*ALWAYS)
        remove(NODE, "appendonlydir" + name)
        ok(NODE, "DEBUG", "LOADAOF")
        survives(NODE, "base", "incr")


def left_behind():
    """A crash during the repair, and a failed repair by version 0.4.0."""
    for name, remedy in ("", "Only to start WITHOUT this data"), ("/*.base.rdb", "move the directory"):
        boot_with_base(*ALWAYS)
        ok(NODE, "SAVE")
        remove(NODE, "appendonlydir" + name)
        incr = NODE.file("appendonlydir/appendonly.aof.3.incr.aof")
        with disk(NODE, "slow_syncs"):
            for _ in range(2000):
                if incr.exists() and incr.stat().st_size > 0:
                    break
                time.sleep(0.001)
            NODE.kill()
        expect("the remedy is named", remedy in NODE.refusal(), True)
        remove(NODE, "appendonlydir")
        NODE.start()
        expect("the RDB file's data", NODE.call("MGET", "base", "incr"), [b"1"] * 2)
    NODE.stop()
    remove(NODE, "appendonlydir/*")
    NODE.file("appendonlydir/appendonly.aof.moved").write_text("/appendonlydir\n/appendonlydir\n")
    expect("the reference is named", "appendonly.aof.moved" in NODE.refusal(), True)
    remove(NODE, "appendonlydir/appendonly.aof.moved")
    NODE.start()
    survives(NODE, "base", "incr")


def whole_dir():
    """dir returns with its parent, the AOF, the RDB file and the marker."""
    move_to_subdirectory(*ALWAYS, "save 3600 1")
    boot(OTHER, *PLAIN, "replicaof %s 6379" % NODE.host)
    ok(NODE, "SET", "before", 1)
    within(5, "the marker exists", NODE.file("data/node/dump.rdb.replicas").exists)
    remove(NODE, "data")
    time.sleep(1)
    expect("the files", sorted(path.name for path in NODE.file("data/node").iterdir()),
           ["appendonlydir", "dump.rdb", "dump.rdb.replicas"])
    survives(NODE, "before")


def dir_with_other_rdb():
    """Without an AOF, the failed save stops the writes."""
    move_to_subdirectory(*PLAIN, "save 3600 1")
    ok(NODE, "SET", "before", 1)
    remove(NODE, "data/node")
    NODE.file("data/node").mkdir()
    NODE.file("data/node/dump.rdb").write_bytes(FOREIGN)
    writes_are_refused(NODE)
    expect("SAVE fails", NODE.call("SAVE") == b"OK", False)
    expect("SHUTDOWN", NODE.call("SHUTDOWN"), SHUTDOWN_REFUSED)
    expect("the other file", NODE.file("data/node/dump.rdb").read_bytes(), FOREIGN)
    remove(NODE, "data/node/dump.rdb")
    time.sleep(1)
    ok(NODE, "SET", "after", 1)
    restart(NODE)
    expect("the data", NODE.call("GET", "before"), b"1")


def move(old, new):
    simulated[NODE.number].rename_directory(old, new)


def rename(old, new):
    """Then writes the key "after". The old path stays free."""
    move(old, new)
    time.sleep(1)
    ok(NODE, "SET", "after", 1)
    expect(old + " exists", NODE.file(old[1:]).exists(), False)


def start_is_refused(*texts):
    output = NODE.refusal()
    expect("the cause and the remedy in " + output, [text for text in texts if text not in output], [])


def start_finds(*values):
    NODE.forget()
    NODE.start()
    within(30, "the data is %r" % (values,), lambda: (NODE.call("GET", "before"), NODE.call("GET", "after")) == values)


def subdirectory_with_key(*directives):
    move_to_subdirectory("enable-protected-configs yes", *directives)
    if "cluster-enabled no" in directives:
        ok(NODE, "SET", "before", 1)
    else:
        slots_and_key_add()


def renamed_dir():
    """The node needs no second copy. A start at the old path is refused, even if that exists again, and each remedy
    finds all data."""
    for directives in ALWAYS, (*PLAIN, "save 3600 1"), AOF:
        for remedy in "configure", "rename back":
            subdirectory_with_key(*directives)
            rename("/data/node", "/data/first")
            rename("/data/first", "/data/new")
            expect("dir", NODE.call("CONFIG", "GET", "dir")[1], b"/data/new")
            expect("copies", [field(NODE, "persistence", name) for name in ("aof_rewrites", "rdb_saves")], ["0", "0"])
            NODE.stop()
            NODE.lab("power_cut")
            start_is_refused("'/data/new'", "/data/node.renamed-to")
            NODE.file("data/node").mkdir()
            start_is_refused("'/data/new'", "/data/node.renamed-to")
            expect("the old path", list(NODE.file("data/node").iterdir()), [])
            if remedy == "configure":
                NODE.append("slotwire.conf", "dir /data/new")
            else:
                remove(NODE, "data/node")
                move("/data/new", "/data/node")
            start_finds(b"1", b"1")
            time.sleep(1)
            expect("the marker exists", NODE.file("data/node.renamed-to").exists(), remedy == "configure")


def renamed_aof():
    """The same for appendonlydir. An earlier copy in its place is loaded only after the marker's deletion."""
    boot(NODE, *ALWAYS)
    ok(NODE, "SET", "before", 1)
    shutil.copytree(NODE.file("appendonlydir"), NODE.file("backup"))
    rename("/appendonlydir", "/new")
    NODE.lab("power_cut")
    start_is_refused("'/new'", "/appendonlydir.renamed-to")
    move("/backup", "/appendonlydir")
    start_is_refused("'/new'", "/appendonlydir.renamed-to")
    remove(NODE, "appendonlydir.renamed-to")
    start_finds(b"1", None)
    NODE.stop()
    NODE.append("slotwire.conf", "appenddirname new")
    start_finds(b"1", b"1")


def renamed_and_turned_off():
    """A rewrite with the AOF off is newer than the renamed directory, so a start must not be sent there."""
    boot(NODE, *ALWAYS)
    ok(NODE, "SET", "before", 1)
    move("/appendonlydir", "/new")
    within(3, "the old path is marked", NODE.file("appendonlydir.renamed-to").exists)
    ok(NODE, "CONFIG", "SET", "appendonly", "no")
    ok(NODE, "SET", "after", 1)
    NODE.call("BGREWRITEAOF")
    within(5, "the rewrite ends", lambda: field(NODE, "persistence", "aof_rewrites") == "1")
    NODE.lab("power_cut")
    start_finds(b"1", b"1")


def renamed_and_repaired():
    """After each of these steps under the running node, an ordinary restart finds all data."""
    for old, steps in (("/data/node", ("rename back", "delete", "CONFIG REWRITE")),
                       ("/data/node/appendonlydir", ("rename back", "delete", "CONFIG REWRITE", "BGREWRITEAOF"))):
        for step in steps:
            subdirectory_with_key(*AOF)
            identity = NODE.call("CLUSTER", "MYID")
            rename(old, "/data/new")
            if step == "rename back":
                move("/data/new", old)
            elif step == "delete":
                remove(NODE, "data/new")
            else:
                NODE.call(*step.split())
            time.sleep(2)
            NODE.lab("power_cut")
            start_finds(b"1", b"1")
            expect("the ID after " + step, NODE.call("CLUSTER", "MYID"), identity)


def renamed_and_configured():
    """Commands that follow a rename leave no configured path at which the node starts without its data."""
    for step in "CONFIG SET new", "CONFIG SET old", "CONFIG REWRITE":
        subdirectory_with_key(*AOF)
        configured, current = "data/node", "/data/new"
        move("/data/node", current)
        if step == "CONFIG SET new":
            ok(NODE, "CONFIG", "SET", "dir", current)
        time.sleep(1)
        if step == "CONFIG SET old":
            NODE.file(configured).mkdir()
            expect(step, b"'/data/new'" in NODE.call("CONFIG", "SET", "dir", "/data/node"), True)
        elif step == "CONFIG REWRITE":
            ok(NODE, "CONFIG", "REWRITE")
            configured, current = "data/new", "/data/last"
            move("/data/new", current)
        time.sleep(1)
        NODE.lab("power_cut")
        NODE.file(configured).mkdir(exist_ok=True)
        start_is_refused("'%s'" % current)
        remove(NODE, configured)
        move(current, "/" + configured)
        start_finds(b"1", None)


def renamed_and_left():
    """CONFIG SET dir leaves a renamed directory before the node has noticed the rename, which may then be undone."""
    for directives, is_undone in (PLAIN, False), (ALWAYS, False), (PLAIN, True):
        subdirectory_with_key(*directives)
        ok(NODE, "SAVE")
        NODE.file("data/other").mkdir()
        time.sleep(1)
        move("/data/node", "/data/new")
        ok(NODE, "CONFIG", "SET", "dir", "/data/other")
        if is_undone:
            move("/data/new", "/data/node")
        time.sleep(1)
        NODE.lab("power_cut")
        if not is_undone:
            NODE.file("data/node").mkdir()
            start_is_refused("'/data/new'", "/data/node.renamed-to")
            remove(NODE, "data/node")
            move("/data/new", "/data/node")
        start_finds(b"1", None)


def rewrite_in_other_dir():
    """A rewrite with the AOF off deletes no marker in a directory that CONFIG SET dir has entered meanwhile."""
    boot(NODE, *PLAIN)
    NODE.file("other").mkdir()
    marker = NODE.file("other/appendonlydir.renamed-to")
    marker.write_text("/renamed\n0\n")
    with disk(NODE, "slow_syncs"):
        NODE.call("BGREWRITEAOF")
        for _ in range(2000):
            if list(NODE.file("appendonlydir").glob("temp-*.rdb")):
                break
            time.sleep(0.001)
        ok(NODE, "CONFIG", "SET", "dir", "/other")
        expect("finished rewrites", field(NODE, "persistence", "aof_rewrites"), "0")
    within(5, "the rewrite ends", lambda: field(NODE, "persistence", "aof_rewrites") == "1")
    expect("the status", field(NODE, "persistence", "aof_last_bgrewrite_status"), "ok")
    expect("the marker exists", marker.exists(), True)


def reused_paths():
    """No marker blocks a name that was never configured, or a directory that CONFIG SET dir has left."""
    subdirectory_with_key(*AOF)
    ok(NODE, "CONFIG", "REWRITE")
    rename("/data/node", "/data/new")
    rename("/data/new", "/data/node")
    NODE.stop()
    shutil.copytree(NODE.file("data/node"), NODE.file("data/new"))
    NODE.append("slotwire.conf", "dir /data/new")
    start_finds(b"1", b"1")

    subdirectory_with_key(*PLAIN)
    NODE.file("data/new").mkdir()
    time.sleep(1)
    ok(NODE, "CONFIG", "SET", "dir", "/data/new")
    remove(NODE, "data/node")
    time.sleep(1)
    NODE.file("data/node").mkdir()
    ok(NODE, "CONFIG", "SET", "dir", "/data/node")


def renamed_before_shutdown():
    """A node that stores only nodes.conf also marks the old path."""
    subdirectory_with_key('save ""')
    move("/data/node", "/data/new")
    NODE.stop()
    expect("the marker exists", NODE.file("data/node.renamed-to").exists(), True)


def renamed_with_absolute_path():
    """A directory that takes the old path does not get the node's ID, and stays empty for mv -T."""
    subdirectory_with_key(*AOF)
    NODE.stop()
    NODE.append("slotwire.conf", "cluster-config-file /data/node/nodes.conf")
    NODE.start()
    time.sleep(1)
    move("/data/node", "/data/new")
    NODE.file("data/node").mkdir()
    time.sleep(1)
    ok(NODE, "CLUSTER", "SAVECONFIG")
    expect("the old path", list(NODE.file("data/node").iterdir()), [])


def renamed_parent():
    """There is no place for a marker next to the old path, which only returns after the node has stopped."""
    subdirectory_with_key(*AOF)
    rename("/data", "/data.old")
    NODE.lab("power_cut")
    NODE.file("data").mkdir()
    NODE.file("data/node").mkdir()
    start_is_refused("'/data.old/node'", "/data.old/node/.renamed-from")
    remove(NODE, "data")
    move("/data.old", "/data")
    start_finds(b"1", b"1")
    time.sleep(1)
    expect("the marker exists", NODE.file("data/node/.renamed-from").exists(), False)


def former_dir():
    """After CONFIG SET dir, the previous directory does not return, whether the AOF has left it or not."""
    for is_moved in True, False:
        subdirectory_with_key(*AOF)
        identity = NODE.call("CLUSTER", "MYID")
        NODE.file("data/new").mkdir()
        ok(NODE, "CONFIG", "SET", "dir", "/data/new")
        if is_moved:
            rewrite()
        time.sleep(1)
        remove(NODE, "data/node")
        time.sleep(2)
        ok(NODE, "SET", "after", 1)
        ok(NODE, "CLUSTER", "SAVECONFIG")
        NODE.stop()
        start_is_refused("can't change to dir", "the directory with the node's data")
        NODE.append("slotwire.conf", "dir /data/new")
        start_finds(b"1", b"1")
        expect("the ID", NODE.call("CLUSTER", "MYID"), identity)


def markers_of_0_5_0():
    """That version left a renamed directory, and marked its files."""
    for directives, names in ((ALWAYS, ["appendonlydir/appendonly.aof.manifest"]), (PLAIN, ["dump.rdb"]),
                              (AOF, ["nodes.conf", "appendonlydir/appendonly.aof.manifest"])):
        subdirectory_with_key(*directives)
        ok(NODE, "SAVE")
        NODE.stop()
        for name in {*names, "nodes.conf"}:  # outside a cluster, that file exists in neither directory
            NODE.file("data/node/%s.outdated" % name).write_text("/newer/%s\n" % name)
        for name in names:
            start_is_refused("is outdated", "/newer/" + name, name.split("/")[-1] + ".outdated")
            remove(NODE, "data/node/%s.outdated" % name)
        start_finds(b"1", None)
        expect("the markers", kept("data/**/*.outdated"), [])


def cluster_files():
    """A primary, its in-sync replica and the arbiter lose everything, and keep their identities."""
    nodes = site(*DURABLE, "repl-diskless-sync-delay 0")
    await_reply(nodes[0], b"OK", "SET", "before", 1)
    time.sleep(3)  # for the replica to join the in-sync set
    ids = [node.call("CLUSTER", "MYID") for node in nodes]
    for node in nodes:
        remove(node, "nodes.conf*")
    for node in nodes[:2]:
        remove(node, "appendonlydir")
    time.sleep(1)
    expect("nodes.conf", [node.file("nodes.conf").exists() and node.file("nodes.conf.lock").exists() for node in nodes], [True] * 3)
    await_reply(nodes[0], b"OK", "SET", "after", 1)
    time.sleep(1)
    expect("the position files", [node.file("nodes.conf.aof-position").exists() for node in nodes[:2]], [True] * 2)
    for node in nodes:
        node.lab("power_cut")
        node.forget()
    for node in nodes:
        node.start()
    expect("the IDs", [node.call("CLUSTER", "MYID") for node in nodes], ids)
    within(30, "the shard serves", lambda: any([node.call("GET", "before"), node.call("GET", "after")] == [b"1"] * 2 for node in nodes[:2]))


def other_nodes_conf():
    """An edited file is set aside. A deletion directly before the shutdown is repaired too."""
    boot_with_slots(*AOF)
    identity = NODE.call("CLUSTER", "MYID")
    NODE.file("nodes.conf").write_bytes(FOREIGN)
    time.sleep(1)
    expect("the other file", kept("nodes.conf.foreign-*"), [FOREIGN])
    survives(NODE, "before")
    remove(NODE, "nodes.conf")
    NODE.stop()
    NODE.start()
    expect("the ID", NODE.call("CLUSTER", "MYID"), identity)


def unsaved_nodes_conf():
    """A file that cannot be restored is an obstacle to votes, and to nothing else."""
    def abstains():
        return b"cluster_vote_obstacle:cluster-config-file" in NODE.call("CLUSTER", "INFO")

    boot_with_slots(*AOF)
    with disk(NODE, "hang_disk"):
        NODE.append("nodes.conf", "")
        within(5, "a save that hangs is reported", abstains)
    within(3, "the obstacle is gone", lambda: not abstains())
    for ending in "repair", "shutdown":
        NODE.file("nodes.conf.tmp").mkdir()
        NODE.append("nodes.conf", "")
        within(2, "the obstacle is reported", abstains)
        expect("failures are counted", field(NODE, "everything", "nodes_conf_save_failures") != "0", True)
        for tool, code in ("check", AT_RISK), ("diagnose", 0):
            run(tool, NODE.host + ":6379", code=code, shows=["cannot vote: cluster-config-file cannot be written"])
        ok(NODE, "SET", "before", 1)
        if ending == "shutdown":
            expect("SHUTDOWN", reply(send(NODE, "SHUTDOWN"), 5), CLOSED)
        else:
            remove(NODE, "nodes.conf.tmp")
            within(3, "the obstacle is gone", lambda: not abstains())


run_cases(deleted, unrestorable, idle, during_rewrite, full_disk, replaced, other_names, next_base, next_obstacle,
          escape, shutdown, reload, left_behind, whole_dir, dir_with_other_rdb, renamed_dir, renamed_aof,
          renamed_and_turned_off, renamed_and_repaired, renamed_and_configured, renamed_and_left, rewrite_in_other_dir,
          reused_paths, renamed_before_shutdown, renamed_with_absolute_path, renamed_parent, former_dir,
          markers_of_0_5_0, cluster_files, other_nodes_conf, unsaved_nodes_conf)
