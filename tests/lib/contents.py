"""A server's data in a form that is equal on slotwire, Redis and Valkey. Their DEBUG DIGESTs are not."""
import time

from tests.lib.cluster import Failed
from tests.lib.resp import Error
from tests.lib.stock import info

READ = {b"string": lambda k: ["GET", k], b"list": lambda k: ["LRANGE", k, 0, -1], b"set": lambda k: ["SMEMBERS", k],
        b"zset": lambda k: ["ZRANGE", k, 0, -1, "WITHSCORES"], b"hash": lambda k: ["HGETALL", k],
        b"stream": lambda k: ["XINFO", "STREAM", k, "FULL", "COUNT", 0]}


def pairs(reply):
    return dict(zip(reply[::2], reply[1::2]))


def stream_contents(reply):
    """Omits times and the read counters, which replicas compute for themselves."""
    stream = pairs(reply)
    groups = [(g[b"name"], g[b"last-delivered-id"], [(p[0], p[1], p[3]) for p in g[b"pending"]],
               [pairs(c)[b"name"] for c in g[b"consumers"]]) for g in map(pairs, stream[b"groups"])]
    return [stream[name] for name in (b"entries", b"last-generated-id", b"max-deleted-entry-id", b"entries-added")], groups


def canonical(client, key, kind, reply):
    if isinstance(reply, Error) or not reply:  # it has expired meanwhile
        return reply
    if kind == b"hash":
        fields = reply[::2]
        times = client.call("HPEXPIRETIME", key, "FIELDS", len(fields), *fields)
        return sorted(zip(fields, reply[1::2], times))
    if kind == b"zset":
        return list(zip(reply[::2], map(float, reply[1::2])))
    if kind == b"stream":
        return stream_contents(reply)
    return sorted(reply) if kind == b"set" else reply


def contents(client):
    """Returns {(database, key): (type, expiry time, value)}, and the function libraries. Leaves database 0 selected."""
    found = {"functions": sorted(pairs(f)[b"library_code"] for f in client.call("FUNCTION", "LIST", "WITHCODE"))}
    for name in info(client, "keyspace"):
        client.call("SELECT", name[2:])
        keys = client.call("KEYS", "*")
        kinds = list(zip(keys, client.pipeline([["TYPE", key] for key in keys])))
        found.update({(name, key): kind for key, kind in kinds if isinstance(kind, Error)})  # a slot that is not served
        typed = [(key, kind) for key, kind in kinds if kind in READ]
        replies = client.pipeline([c for key, kind in typed for c in (["PEXPIRETIME", key], READ[kind](key))])
        for (key, kind), expiry, reply in zip(typed, replies[::2], replies[1::2]):
            found[name, key] = (kind, expiry, canonical(client, key, kind, reply))
    client.call("SELECT", 0)
    return found


def caught_up(primary, replica):
    """Returns True if the replica has applied all that the primary has logged. Both are clients."""
    logged, state = info(primary), info(replica)
    return (state.get("master_link_status") == "up" and state["master_replid"] == logged["master_replid"]
            and int(state["master_repl_offset"]) >= int(logged["master_repl_offset"]))


def expect_equal(what, primary, replica, twin=None, seconds=20):
    """Waits until the replica has the primary's data. twin is a replica that runs the primary's program: a key may also
    equal the twin's, because Redis and Valkey do not replicate every effect."""
    end = time.monotonic() + seconds
    while True:
        problem = "the replica has not caught up: %r" % info(replica)
        if caught_up(primary, replica):
            want, got = contents(primary), contents(replica)
            keys = [k for k in want.keys() | got.keys() if want.get(k) != got.get(k)]
            if keys and twin and caught_up(primary, twin):
                other = contents(twin)
                keys = [k for k in keys if other.get(k) != got.get(k)]
            if not keys:
                return
            problem = "%r is\n  %.1500r on the replica, but\n  %.1500r on the primary" % (keys[0], got.get(keys[0]), want.get(keys[0]))
        if time.monotonic() > end or info(replica, "everything").get("replication_alarms", "0") != "0":
            raise Failed("%s: %s" % (what, problem))
        time.sleep(0.005)
