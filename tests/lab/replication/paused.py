"""CLIENT PAUSE, in either mode and on either side, outlasts repl-timeout without breaking the replication link."""
import itertools
import time

from tests.lib.cluster import Ours, await_link, end_with, expect, ok, within
from tests.lib.stock import info

PRIMARY, REPLICA = Ours(1), Ours(2)
PAUSE_S = 12


def resyncs():
    stats = info(PRIMARY, "stats")
    return stats["sync_full"], stats["sync_partial_ok"]


def main():
    ok(REPLICA, "REPLICAOF", PRIMARY.host, PRIMARY.port)
    await_link(REPLICA)
    ok(PRIMARY, "CONFIG", "SET", "min-replicas-to-write", 1)
    within(10, "the replica counts", lambda: PRIMARY.call("SET", "key", 0) == b"OK")
    before = resyncs()
    for node, mode in itertools.product((PRIMARY, REPLICA), ("ALL", "WRITE")):
        ok(node, "CLIENT", "PAUSE", PAUSE_S * 1000, mode)
        ok(PRIMARY, "SET", "key", mode)
        time.sleep(PAUSE_S if node is REPLICA else 0)
        expect("WAIT after a pause of %r in mode %s" % (node, mode), PRIMARY.call("WAIT", 1, 5000), 1)
        expect("the resyncs after a pause of %r in mode %s" % (node, mode), resyncs(), before)

    expect("a write and a pause", PRIMARY.pipeline([("SET", "key", "last"), ("CLIENT", "PAUSE", 3600000)]), [b"OK", b"OK"])
    PRIMARY.stop()  # it fails if the node waits for shutdown-timeout
    expect("the last write", REPLICA.call("GET", "key"), b"last")
    PRIMARY.start()


end_with(main)
