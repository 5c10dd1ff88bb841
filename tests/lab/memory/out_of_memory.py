"""Nodes without maxmemory whose process reaches its data limit (prlimit --data). Clients get errors or are closed; the
operator's commands work; a replica and the AOF end up with the primary's data."""
import os
import re
import resource
import shutil
import subprocess
import sys

from tests.lib.cluster import ROOT, Failed, end_with, expect, within
from tests.lib.resp import Client, Closed, Error
from tests.lib.stock import info

MB = 1 << 20
SPARE = 56 * MB  # above what the node has at its start: the headroom of common/memory/reserve.h, and some for data
VALUE = b"v" * 1000


def lab(node, action):
    return subprocess.run([os.path.join(ROOT, "scripts", "lab"), "node", str(node), action], check=True,
                          stdout=subprocess.PIPE, timeout=90).stdout.decode(errors="replace")


def connect(node):
    return Client("10.77.0.%d" % node, timeout=60)


def limit(node, spare=SPARE):
    """Lets the node map `spare` bytes more than it has now; None: any amount."""
    pid = int(lab(node, "pid"))
    with open("/proc/%d/status" % pid) as status:
        now = next(int(line.split()[1]) << 10 for line in status if line.startswith("VmData:"))
    most = resource.RLIM_INFINITY if spare is None else now + spare
    resource.prlimit(pid, resource.RLIMIT_DATA, (most, resource.RLIM_INFINITY))


def is_oom(reply):
    return isinstance(reply, Error) and (b"OOM" in reply or b"memory" in reply)


def fill(command):
    """Pipelines command(i) until whole pipelines are refused. Returns the i that were acknowledged."""
    client, done, refused = connect(1), [], 0
    for first in range(0, 2000000, 200):
        try:
            replies = client.pipeline([command(i) for i in range(first, first + 200)])
        except (Closed, ConnectionError):
            client = connect(1)
            continue
        for i, reply in enumerate(replies, first):
            if not isinstance(reply, Error):
                done.append(i)
            elif not is_oom(reply):
                raise Failed("%s: %r" % (command(i)[0], reply))
        refused = refused + 1 if all(map(is_oom, replies)) else 0
        if refused == 20:
            return done
    raise Failed("the limit is never reached")


def operator_works(kept_key=None):
    """Checks the administrative commands on a new connection, and returns it. Deletes any one key but kept_key."""
    client = connect(1)
    expect("INFO", b"used_memory:" in client.call("INFO", "everything"), True)
    expect("CLIENT LIST", b"cmd=client|list" in client.call("CLIENT", "LIST"), True)
    expect("CONFIG SET", client.call("CONFIG", "SET", "timeout", "0"), b"OK")
    keys = set(client.pipeline([("RANDOMKEY",)] * 8)) - {kept_key}
    expect("DEL", client.call("DEL", keys.pop()), 1)
    return client


def flush_helps():
    client = connect(1)
    expect("FLUSHALL", client.call("FLUSHALL"), b"OK")
    within(30, "writes are accepted again", lambda: client.call("SET", "again", VALUE) == b"OK")


def same_data():
    primary, replica = connect(1), connect(2)
    within(60, "the replica has the primary's data",
           lambda: info(replica)["master_link_status"] == "up" and
           replica.call("DEBUG", "DIGEST") == primary.call("DEBUG", "DIGEST"))


def writes():
    """Fills the memory several times, because the reserve must be replenished."""
    limit(1)
    pairs = [word for i in range(300) for word in (i, "%0200d" % i)]
    for command in (lambda i: ("SET", i, VALUE),
                    lambda i: ("ZADD", i, *pairs) if i % 20 == 0 else ("ZADD", "z", i, b"%d" % i + VALUE),
                    lambda i: ("EVAL", "return redis.call('set',KEYS[1],ARGV[1])", 1, i, VALUE, *pairs[:40]),
                    lambda i: ("SET", i, VALUE * 30)):
        done = fill(command)
        client = connect(1)
        if command(0)[0] != "ZADD":
            expect("keys", client.call("DBSIZE") - client.call("EXISTS", "again"), len(done))
        operator_works()
        flush_helps()
    expect("the failure is logged", "Out of memory" in lab(1, "log"), True)


def whole_or_refused(what, commands, whole):
    """The last reply is complete or an error, or the client is closed."""
    client = connect(1)
    try:
        reply = client.pipeline(commands)[-1]
    except (Closed, ConnectionError):
        return
    if not is_oom(reply) and not whole(reply):
        raise Failed("%s: %.200r" % (what, reply))


def large():
    """Requests and replies that do not fit in the remaining memory."""
    limit(1, SPARE + 24 * MB)
    count = len(fill(lambda i: ("RPUSH", "list", os.urandom(4000))))
    keys = ["k"] * 600000
    read = ("LRANGE", "list", 0, -1)
    whole_or_refused("LRANGE", [read], lambda r: len(r) == count)
    whole_or_refused("EXEC", [("MULTI",), read, ("EXEC",)], lambda r: len(r[0]) == count)
    whole_or_refused("EVAL", [("EVAL", "return #redis.call('lrange','list',0,-1)", 0)], lambda r: r == count)
    whole_or_refused("DUMP", [("DUMP", "list")], lambda r: len(r) > 4000 * count)
    whole_or_refused("EXISTS", [("EXISTS", *keys)], lambda r: r == 0)
    whole_or_refused("WATCH", [("WATCH", *range(200000))], lambda r: r == b"OK")
    whole_or_refused("ECHO", [("ECHO", b"e" * 7 * MB)], lambda r: len(r) == 7 * MB)
    whole_or_refused("CONFIG SET", [("CONFIG", "SET", "masteruser", b"u" * 7 * MB)], lambda r: r == b"OK")
    listener = connect(1)
    listener.call("SUBSCRIBE", "channel")
    whole_or_refused("PUBLISH", [("PUBLISH", "channel", b"m" * 6 * MB)], lambda r: r == 1)
    listener.close()
    expect("the list", connect(1).call("LLEN", "list"), count)
    operator_works()
    flush_helps()


def copies():
    """Stored data that an undo log, CLIENT LIST, UNSUBSCRIBE or MONITOR has to copy, without memory for the copy."""
    huge, trim = b"h" * 40 * MB, ("EVAL", "return redis.call('ltrim',KEYS[1],1,-1)", 1, "list")
    named, subscriber, monitor, client = (connect(1) for _ in range(4))
    client.pipeline([("CONFIG", "SET", "client-output-buffer-limit", "pubsub 0 0 0"), trim, ("RPUSH", "list", huge, "last")])
    expect("CLIENT SETNAME", named.call("CLIENT", "SETNAME", huge), b"OK")
    expect("SUBSCRIBE", subscriber.call("SUBSCRIBE", huge)[-1], 1)
    limit(1)
    fill(lambda i: ("SET", i, VALUE * 30))
    operator_works(kept_key=b"list")
    monitor.call("MONITOR")
    whole_or_refused("EXISTS", [("EXISTS", *[bytes(60000)] * 150)], lambda r: r == 0)
    monitor.close()
    subscriber.send("UNSUBSCRIBE")
    expect("LTRIM in a script", client.call(*trim), b"OK")
    expect("the list", client.call("LRANGE", "list", 0, -1), [b"last"])
    named.close()
    subscriber.close()
    flush_helps()


def saves():
    """SAVE answers and logs; a failed one does not keep the operator from deleting; SHUTDOWN works."""
    client = connect(1)
    limit(1, 0)
    expect("SAVE without a thread", isinstance(client.call("SAVE"), Error), True)
    within(10, "the failure is logged", lambda: "Can't save" in lab(1, "log"))
    limit(1)
    within(30, "writes are accepted again", lambda: client.call("SET", "again", VALUE) == b"OK")
    fill(lambda i: ("SET", i, VALUE * 3))
    flush_helps()
    within(30, "SAVE gets large blocks out of the freed keys", lambda: client.call("SAVE") == b"OK")
    count = len(fill(lambda i: ("SET", i, VALUE)))
    client.call("CONFIG", "SET", "save", "3600 1")
    operator_works()
    expect("SAVE", client.call("SAVE"), b"OK")
    client.send("SHUTDOWN")
    within(30, "the node shuts down", lambda: lab(1, "pid").strip() == "")
    lab(1, "start")
    expect("saved keys", connect(1).call("DBSIZE"), count)


def primary():
    """A primary with a replica and an AOF."""
    connect(2).call("REPLICAOF", "10.77.0.1", 6379)
    client = connect(1)
    client.call("CONFIG", "SET", "appendonly", "yes")
    within(30, "the AOF is written", lambda: info(client, "persistence")["aof_rewrites"] != "0" and
           info(client, "persistence")["aof_rewrite_in_progress"] == "0")
    same_data()
    limit(1)
    fill(lambda i: ("SET", i, VALUE * 4))
    operator_works()
    same_data()
    digest = client.call("DEBUG", "DIGEST")
    limit(1, None)
    # A rewrite that has failed for lack of memory is retried after a pause.
    within(60, "the AOF has the dataset", lambda: info(client, "persistence")["aof_has_dataset"] == "1")
    expect("DEBUG LOADAOF", client.call("DEBUG", "LOADAOF"), b"OK")
    expect("the AOF's data", client.call("DEBUG", "DIGEST"), digest)
    connect(2).call("REPLICAOF", "NO", "ONE")


def replica():
    """A replica that runs out of memory logs it, even if it is writable, and catches up when memory is available."""
    client, copy = connect(1), connect(2)
    copy.call("CONFIG", "SET", "replica-read-only", "no")
    copy.call("REPLICAOF", "10.77.0.1", 6379)
    same_data()
    logged = len(lab(2, "log"))
    limit(2)
    for i in range(0, 10000, 100):
        client.pipeline([("RPUSH", n % 50, VALUE * 4, VALUE * 4) for n in range(i, i + 100)])
    within(30, "the replica logs it", lambda: re.search("[Oo]ut of memory|no memory", lab(2, "log")[logged:]))
    expect("INFO", info(connect(2))["role"], "slave")
    limit(2, None)
    # It gives up after two full synchronisations that do not fit, and the second may still be ending. REPLICAOF
    # restarts a replica that has given up, and has no effect otherwise.
    within(60, "the replica resumes",
           lambda: copy.call("REPLICAOF", "10.77.0.1", 6379).startswith(b"OK") and
           info(copy)["master_link_status"] == "up" and copy.call("DEBUG", "DIGEST") == client.call("DEBUG", "DIGEST"))
    copy.call("REPLICAOF", "NO", "ONE")


def wipe(node):
    directory = os.path.join(os.environ["LAB_DIR"], "node-%d" % node)
    for name in set(os.listdir(directory)) - {"slotwire.conf"}:
        path = os.path.join(directory, name)
        (shutil.rmtree if os.path.isdir(path) else os.remove)(path)


def main():
    with open("/proc/%s/maps" % lab(1, "pid").strip()) as maps:
        if "jemalloc" not in maps.read():
            print("skipped: a sanitizer's allocator does not work under a data limit")
            return 77
    expect("the arguments name a scenario", len(sys.argv) > 1, True)
    for scenario in sys.argv[1:]:
        print(scenario, flush=True)
        globals()[scenario]()
        for node in (1, 2):
            expect("node %d crashed" % node, "BUG REPORT" in lab(node, "log"), False)
            lab(node, "stop")
            wipe(node)
            lab(node, "start")
    return 0


end_with(main)
