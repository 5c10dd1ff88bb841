"""The keys that a replica has deleted on its way to being a primary do not return from its files."""
from tests.lib.cluster import expect, ok, within
from tests.lib.sites import run_cases
from tests.lib.standby import clusters
from tests.lib.stock import info

COMMANDS = ("CLUSTER", "REPLICATE", "NO", "ONE"), ("CLUSTER", "RESET")


def replicas_with_keys(*directives):
    cluster, = clusters((1, len(COMMANDS)), directives=directives)
    cluster.fill(100)
    for replica in cluster.nodes[1:]:
        within(30, "%r has the keys" % replica, lambda: replica.call("DBSIZE") == 100)
        within(30, "%r has a snapshot" % replica, lambda: replica.call("SAVE") == b"OK")
    return cluster.nodes[1:]


def expect_empty_after_power_cut(node, command):
    ok(node, *command)
    node.lab("power_cut")
    node.forget()
    node.start()
    expect("the role and keys after %s" % " ".join(command), (node.call("ROLE")[0], node.call("DBSIZE")), (b"master", 0))


def with_files(*directives):
    for replica, command in zip(replicas_with_keys(*directives), COMMANDS):
        expect_empty_after_power_cut(replica, command)


def save_points():
    with_files("appendonly no", "save 3600 1")


def manual_snapshot():
    with_files("appendonly no", 'save ""')


def append_only_file():
    with_files("appendonly yes")


def running_snapshot():
    """A snapshot from before the command must not put the keys back."""
    for replica, command in zip(replicas_with_keys("appendonly no"), COMMANDS):
        replica.lab("slow_syncs")
        replica.call("BGSAVE")
        ok(replica, *command)
        within(60, "the snapshot has ended", lambda: info(replica, "persistence")["rdb_bgsave_in_progress"] == "0")
        expect("the RDB file exists", replica.file("dump.rdb").exists(), False)
        replica.lab("free_disk")
        ok(replica, "SAVE")


def in_transaction():
    """The keys are deleted after EXEC, so its reply cannot wait for that."""
    replica = replicas_with_keys("appendonly no")[0]
    expect("the reply to EXEC", replica.pipeline([("MULTI",), COMMANDS[0], ("EXEC",)])[-1], [b"OK"])
    within(30, "the RDB file is gone", lambda: not replica.file("dump.rdb").exists())


def before_the_first_rewrite():
    """The AOF has just been enabled, so a start would still load the RDB file."""
    for replica, command in zip(replicas_with_keys("appendonly no"), COMMANDS):
        replica.lab("slow_syncs")
        ok(replica, "CONFIG", "SET", "appendonly", "yes")
        ok(replica, *command)
        expect("the RDB file exists", replica.file("dump.rdb").exists(), False)
        replica.lab("free_disk")


run_cases(save_points, manual_snapshot, append_only_file, running_snapshot, in_transaction, before_the_first_rewrite)
