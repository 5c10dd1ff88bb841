"""Replicates several databases while clients write to, swap and flush them, and while replication links are disconnected.
All nodes must end with the same digest, offset and replication ID. relay() in follower.py does this with Redis.

RDB checksums are off because the test edits a file."""
import argparse

from tests.lab.replication.follower import NODE, Everywhere, counters, disconnect_replicas, follow, same, up, wait_until_synced
from tests.lib.cluster import Ours, end_with, expect, ok
from tests.lib.seed import default_seed
from tests.lib.size import test_size

PRIMARY, DIRECT, MIDDLE, LAST = map(Ours, range(1, 5))


def tree(args):
    replicas = [DIRECT, MIDDLE, LAST]
    follow(LAST, MIDDLE)
    with Everywhere(NODE, args.seed) as load:
        follow(DIRECT, PRIMARY)
        follow(MIDDLE, PRIMARY)
        wait_until_synced(PRIMARY, replicas)
        disconnects = disconnect_replicas([PRIMARY, MIDDLE], replicas, args)
    for replica in replicas:
        same(PRIMARY, replica, repr(replica))
    print("%d commands, %d disconnects" % (load.written, disconnects))


def restart(replica):
    """A partial resync sends no SELECT, so the RDB file records the stream's database (repl-stream-db). A file without
    that field requires a full resync."""
    file = replica.file("dump.rdb")
    ok(PRIMARY, "FLUSHALL")  # an expiring key would select another database
    ok(PRIMARY, "SELECT", 5)
    ok(PRIMARY, "SET", "a", 1)
    same(PRIMARY, replica, "before the restart")
    ok(replica, "CONFIG", "REWRITE")
    for named in True, False:
        ok(replica, "SAVE")
        before = counters(PRIMARY)
        replica.kill()
        ok(PRIMARY, "SET", "missed", str(named))
        if not named:
            expect("the field in the file", file.read_bytes().count(b"repl-stream-db"), 1)
            file.write_bytes(file.read_bytes().replace(b"repl-stream-db", b"repl-stream-xx"))
        replica.start()
        up(replica)
        same(PRIMARY, replica, "a file %s the field" % ("with" if named else "without"))
        full, partial, _ = [b - a for a, b in zip(before, counters(PRIMARY))]
        expect("full and partial resyncs", (full, partial), (0, 1) if named else (1, 0))


def main():
    tree(argparse.Namespace(seed=default_seed(), seconds=test_size(1, 3)))
    restart(DIRECT)


end_with(main)
