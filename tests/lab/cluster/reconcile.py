"""Takes real nodes through a cluster's life with "slotwire cluster reconcile" and the keeper, while a client writes.
The simulated labs reconcile_*.py have the faults and the refusals."""
import contextlib
import itertools
import os
import subprocess
import threading
import time

from tests.lib.cluster import BINARY, ROOT, all_ok, end_with, expect, ok, within
from tests.lib.cluster_cli import ENVIRONMENT, run
from tests.lib.resp import Client, Error
from tests.lib.sites import NODES, boot

LIBRARY = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"
KEEPER = os.path.join(ROOT, "configs/container/slotwire-cluster-keeper")
SMALL, LARGE = NODES[:4], NODES


def boot_empty(node):
    boot(node, "availability-zone " + "abc"[node.number % 3])


def reconcile(members, *options, **expected):
    return run("reconcile", *members, "--replicas", 1, *options, timeout=("--timeout", "20"), **expected)


def shard_sizes(node):
    return [len(shard[3]) for shard in node.call("CLUSTER", "SHARDS")]


def expect_cluster(members):
    for node in members:
        expect("the shards that %r knows" % node, shard_sizes(node), [2] * (len(members) // 2))


@contextlib.contextmanager
def background(*command):
    path = os.path.dirname(BINARY) + os.pathsep + ENVIRONMENT["PATH"]
    with subprocess.Popen(list(map(str, command)), env=dict(ENVIRONMENT, PATH=path)) as process:
        try:
            yield
        finally:
            process.terminate()
    expect("the exit code after SIGTERM", process.returncode, 0)


def follow(clients, host, *command):
    """Returns the first reply that is no redirection."""
    while True:
        if host not in clients:
            clients[host] = Client(host, timeout=60)
        reply = clients[host].call(*command)
        if not isinstance(reply, Error) or not reply.startswith(b"MOVED"):
            return reply
        host = reply.split()[2].decode().split(":")[0]


@contextlib.contextmanager
def writing(entries, prefix):
    """Writes through each of the nodes in turn, as clients with outdated slot maps do. No write may fail or be lost."""
    clients, replies, ends = {}, {}, threading.Event()

    def write():
        for number in itertools.takewhile(lambda _: not ends.wait(0.01), itertools.count()):
            key = "%s:%d" % (prefix, number)
            replies[key] = None
            replies[key] = follow(clients, entries[number % len(entries)].host, "SET", key, key)

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield
    finally:
        ends.set()
        thread.join()
    expect("the replies to SET", set(replies.values()), {b"OK"})
    expect("the lost keys", [key for key in replies if follow(clients, NODES[0].host, "GET", key) != key.encode()], [])


def usage():
    run("reconcile", *SMALL, code=2, shows=["needs --replicas"])
    run("create", *SMALL, "--prune", code=2, shows=["an option of reconcile"])
    reconcile(SMALL, "--watch", code=2, shows=["needs --yes"])
    reconcile(SMALL, "--watch", "--yes", "--readmit", code=2, shows=["excludes --readmit"])
    reconcile(SMALL, code=2, shows=["pass --yes"])
    reconcile(SMALL, "--dry-run", shows=["primary of slots 8192-16383"])
    expect("the slots after a dry run", {node.info()["cluster_slots_assigned"] for node in SMALL}, {"0"})


def keeper_creates():
    with background(KEEPER, 1, *SMALL):
        all_ok(SMALL, 60)
        reconcile(SMALL, "--yes")
    expect_cluster(SMALL)
    reconcile(LARGE, "--yes", "--connect-only", "--wait", 0, code=1, shows=["%r is new" % LARGE[-1]])
    for node in SMALL:
        if node.call("ROLE")[0] == b"master":
            expect("FUNCTION LOAD", node.call("FUNCTION", "LOAD", LIBRARY), b"lib")


def refuses_an_unfit_shard():
    for node in LARGE[4:]:
        ok(node, "CONFIG", "SET", "maxmemory", "1gb", "maxmemory-policy", "allkeys-lru")
    reconcile(LARGE, "--dry-run", code=1, shows=["is unfit to receive slots"])
    reconcile(LARGE, "--dry-run", "--allow-eviction", shows=["Share the slots"])
    for node in LARGE[4:]:
        ok(node, "CONFIG", "SET", "maxmemory-policy", "noeviction")


def grows(*options):
    reconcile(LARGE, "--dry-run", *options, shows=["Share the slots"])
    expect_cluster(SMALL)
    with writing(SMALL, "grown"):
        reconcile(LARGE, "--yes", *options, shows=["The cluster matches the list."])
    expect_cluster(LARGE)
    expect("the libraries", [len(node.call("FUNCTION", "LIST")) for node in LARGE], [1] * len(LARGE))


def shrinks_under_an_old_watcher():
    reconcile(SMALL, "--yes", shows=["%r is not listed" % LARGE[-1]])
    with background(BINARY, "cluster", "reconcile", *LARGE, "--replicas", 1, "--watch", "--yes"):
        with writing(LARGE, "shrunk"):
            reconcile(SMALL, "--yes", "--prune")
        for node in LARGE[4:]:
            node.stop()
            node.start()
            expect("the pruned node's role and keys", (node.call("ROLE")[0], node.call("DBSIZE")), (b"master", 0))
        reconcile(LARGE, "--yes", code=1, shows=["%r was pruned" % LARGE[-1]])
        time.sleep(3)  # for a pass of the watcher
    expect_cluster(SMALL)
    reconcile([*SMALL, "%s:1" % SMALL[0].host], "--yes", "--prune-only", shows=["no unlisted node"])


def loses_a_volume():
    node = next(node for node in LARGE if node.call("ROLE")[0] == b"slave")
    boot_empty(node)
    reconcile(LARGE, "--yes", shows=["Forget the old identity"])
    expect_cluster(LARGE)
    expect("a malformed CLUSTER REPLICATE", isinstance(node.call("CLUSTER", "REPLICATE", "NO", "TWO"), Error), True)
    within(30, "the new replica has keys", lambda: node.call("DBSIZE") > 0)
    ok(node, "CLUSTER", "REPLICATE", "NO", "ONE")
    within(30, "the former replica is empty", lambda: node.call("DBSIZE") == 0)
    reconcile(LARGE, "--yes", shows=["Make %r a replica" % node])


def main():
    for node in NODES:
        boot_empty(node)
    usage()
    keeper_creates()
    refuses_an_unfit_shard()
    grows()
    shrinks_under_an_old_watcher()
    grows("--readmit")
    loses_a_volume()


end_with(main)
