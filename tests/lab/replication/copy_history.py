"""An older copy never replaces a newer one, and discarded writes are kept in a file. The arguments name the cases."""
import shutil
import sys
import time

from tests.lib.cluster import Ours, end_with, expect, ok, within
from tests.lib.stock import field

PRIMARY, REPLICA, THIRD = NODES = Ours(1), Ours(2), Ours(3)
RDB_ONLY = "appendonly no", 'save "3600 1"'


def write(node, prefix, count):
    node.pipeline([("SELECT", 3), *(("SET", f"{prefix}:{i}", i) for i in range(count))])


def keys(node, prefix):
    return len(node.pipeline([("SELECT", 3), ("KEYS", prefix + ":*")])[1])


def await_copy(replica, primary):
    within(30, f"{replica!r} is a copy of {primary!r}", lambda: field(replica, "master_link_status") == "up"
           and replica.call("DEBUG", "DIGEST") == primary.call("DEBUG", "DIGEST")
           and field(replica, "aof_rewrite_in_progress") == field(replica, "aof_rewrite_scheduled") == "0")


def await_refusal(replica):
    within(30, "the replica refuses its primary", lambda: field(replica, "replication_alarms") == "1")
    expect("its link", field(replica, "master_link_status"), "down")


def follow(replica, primary):
    replica.append("slotwire.conf", f"replicaof {primary.host} {primary.port}")
    ok(replica, "REPLICAOF", primary.host, primary.port)
    await_copy(replica, primary)


def files_remove(node):
    shutil.rmtree(node.file("appendonlydir"), ignore_errors=True)
    for path in [*node.file(".").glob("*.rdb*")]:
        path.unlink()


def discarded(node):
    return sorted(path.name for path in node.file(".").glob("discarded-*"))


def begin(*directives):
    for node in NODES:
        node.kill()
        files_remove(node)
        node.file("slotwire.conf").write_text(CONFIGS[node])
        node.append("slotwire.conf", *directives)
        node.start()
    write(PRIMARY, "old", 1000)
    follow(REPLICA, PRIMARY)


def roll_back(node, between):
    """Kills the node after between(), and puts back the files that it had before."""
    backup = node.file("backup")
    shutil.copytree(node.file("appendonlydir"), backup)
    between()
    node.kill()
    files_remove(node)
    backup.rename(node.file("appendonlydir"))
    node.start()


def write_new():
    write(PRIMARY, "new", 10)
    await_copy(REPLICA, PRIMARY)


def keys_in_file(node, name, prefix):
    THIRD.kill()
    files_remove(THIRD)
    shutil.copy(node.file(name), THIRD.file("dump.rdb.restore"))
    THIRD.start()
    return keys(THIRD, prefix)


# ---- the replica keeps its data ----

def older_aof():
    begin()
    roll_back(PRIMARY, write_new)
    await_refusal(REPLICA)
    expect("the later keys", keys(REPLICA, "new"), 10)
    ok(REPLICA, "REPLICAOF", PRIMARY.host, PRIMARY.port)
    await_copy(REPLICA, PRIMARY)
    expect("the later keys in the file", keys_in_file(REPLICA, "discarded-1.rdb", "new"), 10)


def older_rdb_with_new_writes():
    begin(*RDB_ONLY)
    ok(PRIMARY, "SAVE")
    write_new()
    REPLICA.stop()
    PRIMARY.kill()
    PRIMARY.start()
    write(PRIMARY, "other", 5000)
    REPLICA.start()
    await_refusal(REPLICA)
    expect("the later keys", keys(REPLICA, "new"), 10)


def writes_before_the_first_replica():
    """The primary has no replication log between its save and those writes."""
    begin(*RDB_ONLY)
    write(THIRD, "old", 1000)
    ok(THIRD, "SAVE")
    write(THIRD, "new", 10)
    follow(REPLICA, THIRD)
    THIRD.kill()
    THIRD.start()
    await_refusal(REPLICA)
    expect("the later keys", keys(REPLICA, "new"), 10)


def lost_files_while_both_are_down():
    begin()
    for node in REPLICA, PRIMARY:
        node.kill()
    files_remove(PRIMARY)
    PRIMARY.start()
    write(PRIMARY, "other", 5000)
    REPLICA.start()
    await_refusal(REPLICA)
    expect("its keys", keys(REPLICA, "old"), 1000)


def promoted_without_config_rewrite():
    begin()
    ok(REPLICA, "REPLICAOF", "NO", "ONE")
    write(REPLICA, "new", 10)
    REPLICA.stop()
    REPLICA.start()
    await_refusal(REPLICA)
    expect("the later keys", keys(REPLICA, "new"), 10)


def failover_without_config_rewrite():
    begin()
    ok(PRIMARY, "FAILOVER")
    await_copy(PRIMARY, REPLICA)
    PRIMARY.stop()
    write(REPLICA, "new", 10)
    REPLICA.stop()
    for node in PRIMARY, REPLICA:
        node.start()
    await_refusal(REPLICA)
    expect("the later keys", keys(REPLICA, "new"), 10)


def serve_above_a_chain():
    begin()
    follow(THIRD, REPLICA)
    ok(REPLICA, "CONFIG", "SET", "empty-primary-restart", "serve")
    roll_back(PRIMARY, lambda: (write_new(), await_copy(THIRD, PRIMARY)))
    await_refusal(THIRD)
    expect("the later keys", [keys(REPLICA, "new"), keys(THIRD, "new")], [0, 10])


def crash_before_the_annotation():
    begin()
    REPLICA.kill()
    [path] = REPLICA.file("appendonlydir").glob("*.incr.aof")
    data = path.read_bytes()
    path.write_bytes(data[:data.rindex(b"#SUM:", 0, data.index(b"#RESUME"))])
    PRIMARY.kill()
    files_remove(PRIMARY)
    PRIMARY.start()
    write(PRIMARY, "other", 5000)
    REPLICA.start()
    await_refusal(REPLICA)


def deletions_and_functions():
    library = "#!lua name=l\nredis.register_function('f', function() return 1 end)"
    for commands in [("FLUSHALL",)], [("FLUSHALL",), ("FUNCTION", "LOAD", library)]:
        begin()
        roll_back(PRIMARY, lambda commands=commands: (PRIMARY.pipeline(commands), await_copy(REPLICA, PRIMARY)))
        await_refusal(REPLICA)


def swap_before_the_first_replica():
    begin(*RDB_ONLY)
    write(THIRD, "old", 10)
    ok(THIRD, "SAVE")
    ok(THIRD, "SWAPDB", 3, 4)
    follow(REPLICA, THIRD)
    THIRD.kill()
    THIRD.start()
    await_refusal(REPLICA)


# ---- the replica follows ----

def older_base():
    """The commands after it state a position that the loaded data does not have."""
    begin()
    bases = []
    for prefix in "new", "other":
        PRIMARY.call("BGREWRITEAOF")
        time.sleep(1)
        [base] = PRIMARY.file("appendonlydir").glob("*.base.rdb")
        bases.append(base.read_bytes())
        write(PRIMARY, prefix, 10)
        await_copy(REPLICA, PRIMARY)
    PRIMARY.kill()
    base.write_bytes(bases[0])
    expect("the refusal", "follows writes that the files before it lack" in PRIMARY.refusal(), True)
    [path] = PRIMARY.file("appendonlydir").glob("*.incr.aof")
    path.write_bytes(b"#edited\r\n" + path.read_bytes())
    PRIMARY.start()
    await_copy(REPLICA, PRIMARY)
    expect("the missing keys in the file", keys_in_file(REPLICA, "discarded-1.rdb", "new"), 10)


def early_order():
    begin("repl-diskless-sync-delay 5")
    roll_back(PRIMARY, write_new)
    ok(REPLICA, "REPLICAOF", PRIMARY.host, PRIMARY.port)
    await_copy(REPLICA, PRIMARY)


def restarts_without_writes():
    begin()
    for node, end in (PRIMARY, PRIMARY.stop), (REPLICA, REPLICA.stop), (PRIMARY, PRIMARY.kill):
        end()
        node.start()
        await_copy(REPLICA, PRIMARY)


def crashes_need_no_full_resync():
    begin()
    for victims in [REPLICA], [PRIMARY], [PRIMARY, REPLICA], [PRIMARY, PRIMARY]:
        write_new()
        ok(PRIMARY, "CONFIG", "RESETSTAT")
        for node in victims:
            node.kill()
            node.start()
        PRIMARY.pipeline([("SELECT", 3), ("INCR", "counter")])
        await_copy(REPLICA, PRIMARY)
        expect(f"full resyncs after crashes of {victims}", field(PRIMARY, "sync_full"), "0")


def heartbeats_are_no_writes():
    begin(*RDB_ONLY, "repl-ping-replica-period 1")
    REPLICA.append("slotwire.conf", "appendonly yes")
    ok(REPLICA, "CONFIG", "SET", "appendonly", "yes")
    for end in None, REPLICA.stop, REPLICA.kill:
        ok(PRIMARY, "SAVE")
        for _ in range(3):
            PRIMARY.call("PUBLISH", "__sentinel__:hello", "10.77.0.9,26379")
            time.sleep(1)
        if end:
            end()
        PRIMARY.kill()
        PRIMARY.start()
        if end:
            REPLICA.start()
        await_copy(REPLICA, PRIMARY)
    expect("files", discarded(REPLICA), [])


def flushall_and_restart():
    begin()
    REPLICA.kill()
    ok(PRIMARY, "FLUSHALL")
    PRIMARY.kill()
    PRIMARY.start()
    REPLICA.start()
    await_copy(REPLICA, PRIMARY)
    expect("files", discarded(REPLICA), [])


def restore_reaches_a_chain():
    begin()
    follow(THIRD, REPLICA)
    ok(PRIMARY, "FLUSHALL")
    write(PRIMARY, "backup", 1)
    ok(PRIMARY, "SAVE")
    shutil.move(PRIMARY.file("dump.rdb"), PRIMARY.file("backup.rdb"))
    write(PRIMARY, "new", 1000)
    await_copy(THIRD, PRIMARY)
    REPLICA.stop()
    shutil.move(PRIMARY.file("backup.rdb"), PRIMARY.file("dump.rdb.restore"))
    for _ in range(2):
        PRIMARY.stop()
        PRIMARY.start()
    REPLICA.start()
    await_copy(THIRD, PRIMARY)
    expect("the keys", [keys(THIRD, "backup"), keys(THIRD, "new")], [1, 0])


def former_primary(*directives):
    """It keeps only the files of the last three failovers."""
    begin(*directives)
    primary, replica = PRIMARY, REPLICA
    for failover in range(8):
        replica.append("slotwire.conf", "replicaof no one")
        ok(replica, "REPLICAOF", "NO", "ONE")
        write(primary, f"lost{failover}", 5)
        primary.stop()
        primary.append("slotwire.conf", f"replicaof {replica.host} {replica.port}")
        primary.start()
        primary, replica = replica, primary
        await_copy(replica, primary)
        time.sleep(1)
    expect("files", discarded(PRIMARY), [f"discarded-{number}.rdb" for number in (1, 2, 3)])
    expect("the last lost writes", keys_in_file(PRIMARY, "discarded-1.rdb", "lost6"), 5)


def former_primary_with_swapdb():
    former_primary("repl-diskless-load swapdb")


CASES = [older_aof, older_rdb_with_new_writes, writes_before_the_first_replica, lost_files_while_both_are_down,
         promoted_without_config_rewrite, failover_without_config_rewrite, serve_above_a_chain,
         crash_before_the_annotation, deletions_and_functions, swap_before_the_first_replica, older_base, early_order,
         restarts_without_writes, crashes_need_no_full_resync, heartbeats_are_no_writes, flushall_and_restart,
         restore_reaches_a_chain, former_primary, former_primary_with_swapdb]
CONFIGS = {node: node.file("slotwire.conf").read_text() for node in NODES}


def main():
    for case in CASES:
        if case.__name__ in sys.argv[1:] or len(sys.argv) == 1:
            print(case.__name__, flush=True)
            case()


end_with(main)
