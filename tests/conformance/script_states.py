#!/usr/bin/env python3
"""Compares scripts and functions with redis-server 7.0 in states that reject or delay writes: on a replica, with too
few replicas, after a failed save, out of memory, and during CLIENT PAUSE. A script's flags (#!lua flags=...) decide
whether it may start.

Runs in a lab with one node."""
import os
import select

from tests.lib.resp import Client, Error
from tests.lib.stock import Stock, info, wait_for

NODE, HERE = ("10.77.0.1", 6379), "10.77.0.254"
GET, SET, BOTH = "return redis.call('get', 'k')", "return redis.call('set', KEYS[1] or 'k', 'v')", (
    "local r = redis.pcall('set', 'k', 'v') return {r, redis.call('get', 'k')}")
HEADS = ["", "#!lua\n", "#!lua flags=no-writes\n", "#!lua flags=allow-stale\n", "#!lua flags=allow-oom\n",
         "#!lua flags=no-writes,allow-stale\n"]
LIBRARY = """#!lua name=states
local function get() return redis.call('get', 'k') end
local function set() return redis.call('set', 'k', 'v') end
redis.register_function('get', get)
redis.register_function('set', set)
redis.register_function{function_name='get_ro', callback=get, flags={'no-writes'}}
redis.register_function{function_name='set_ro', callback=set, flags={'no-writes'}}
redis.register_function{function_name='get_stale', callback=get, flags={'no-writes', 'allow-stale'}}
redis.register_function{function_name='ping_stale', callback=function() return redis.call('ping') end,
                        flags={'no-writes', 'allow-stale'}}
redis.register_function{function_name='set_oom', callback=set, flags={'allow-oom'}}
"""
FUNCTIONS = ("get", "set", "get_ro", "set_ro", "get_stale", "ping_stale", "set_oom", "none")
CALLS = [(command, head + body, "0") for command in ("EVAL", "EVAL_RO") for head in HEADS for body in (GET, SET, BOTH)]
CALLS += [("EVAL", SET, "1", "k"), ("EVALSHA", "0" * 40, "0"), ("EVAL", "#!lua flags=nonsense\n" + GET, "0")]
CALLS += [(command, name, "0") for command in ("FCALL", "FCALL_RO") for name in FUNCTIONS]
CALLS += [("EVAL", "return redis.call('ping')", "0"), ("EVAL", "#!lua flags=allow-stale,no-writes\nreturn redis.call('ping')", "0"),
          ("SCRIPT", "LOAD", "return 1"), ("SCRIPT", "EXISTS", "0" * 40), ("FUNCTION", "DELETE", "none"),
          ("FUNCTION", "LOAD", "#!lua name=other\nredis.register_function('other', function() return 1 end)"), ("FUNCTION", "DELETE", "other")]


def queued(refused, alone):
    """Returns the expected MULTI replies when out of memory. Redis 7.0 queues nothing; later versions and slotwire
    reject only the commands that they reject outside MULTI."""
    if alone == refused[1]:
        return [b"OK", refused[1], b"QUEUED", refused[3]]
    return [b"OK", b"QUEUED", b"QUEUED", [alone, b"v"]]


class Sides:
    """The node and a redis-server."""

    def __init__(self, ours, theirs):
        self.both, self.differences, self.calls = (ours, theirs), [], 0

    def call_both(self, *words):
        return [c.call(*words) for c in self.both]

    def do(self, *words):
        replies = self.call_both(*words)
        if replies != [b"OK", b"OK"]:
            raise SystemExit("%s: %s" % (words, replies))

    def compare(self, state, words, replies):
        self.calls += 1
        if replies[0] != replies[1]:
            self.differences.append("%s: %s\n  ours  %r\n  redis %r" % (state, " ".join(words), *replies))

    def check(self, state):
        """Compares each call alone and inside MULTI. It runs twice alone, because a known script takes another path."""
        for words in CALLS * 2:
            self.compare(state, words, self.call_both(*words))
        for words in CALLS:
            replies = [c.pipeline([("MULTI",), words, ("GET", "k"), ("EXEC",)]) for c in self.both]
            if state == "OOM":
                replies[1] = queued(replies[1], self.both[1].call(*words))
            self.compare(state + ", MULTI", words, replies)


def answers(client, seconds):
    return bool(select.select([client.sock], [], [], seconds)[0])


def unpause(client):
    other = Client(client.host, client.port)
    other.call("CLIENT", "UNPAUSE")
    other.close()


def paused(sides):
    """CLIENT PAUSE WRITE blocks the scripts that may write."""
    ours, theirs = sides.both
    watcher = Client(theirs.host, theirs.port)
    for words in CALLS:
        if words[0] in ("SCRIPT", "FUNCTION"):
            continue
        sides.do("CLIENT", "PAUSE", "100000", "WRITE")
        theirs.send(*words)
        wait_for("Redis to answer or block", lambda: answers(theirs, 0.001) or info(watcher, "clients")["blocked_clients"] == "1")
        theirs_held = not answers(theirs, 0)
        # A reply that is due may be late on a busy machine. The pause outlasts the longer wait.
        ours.send(*words)
        ours_held = not answers(ours, 0.1 if theirs_held else 20)
        for c in sides.both:
            unpause(c)
            c.read()
        sides.compare("CLIENT PAUSE WRITE", words, [ours_held, theirs_held])
    watcher.close()


def connect(host, port):
    client = Client(host, port)
    client.host, client.port = host, port
    return client


def disk_refuses(sides, directories):
    """Makes saves fail by creating a directory in place of the RDB file."""
    for directory in directories:
        os.makedirs(os.path.join(directory, "dump.rdb", "in the way"))
    sides.do("CONFIG", "SET", "save", "3600 1000000")
    sides.do("SET", "k", "v")
    for c in sides.both:
        c.call("BGSAVE")
        wait_for("a save that fails", lambda c=c: info(c, "persistence")["rdb_last_bgsave_status"] == "err")
        # The lcores learn of the failure slightly later.
        wait_for("writes to be refused", lambda c=c: isinstance(c.call("PING"), Error))
    sides.check("MISCONF")
    for directory in directories:
        os.rmdir(os.path.join(directory, "dump.rdb", "in the way"))
        os.rmdir(os.path.join(directory, "dump.rdb"))
    for c in sides.both:
        c.call("BGSAVE")
        wait_for("a save", lambda c=c: info(c, "persistence")["rdb_last_bgsave_status"] == "ok")
        wait_for("writes to go on", lambda c=c: c.call("PING") == b"PONG")
    sides.do("CONFIG", "SET", "save", "")


def replica(sides):
    with Stock(HERE, 7411, "--repl-diskless-sync-delay", "0") as primary:
        primary.client.call("SET", "k", "of the primary")
        primary.client.call("FUNCTION", "LOAD", LIBRARY)
        sides.do("REPLICAOF", HERE, "7411")
        for c in sides.both:
            wait_for("the link", lambda c=c: info(c)["master_link_status"] == "up")
        sides.check("replica")
        sides.do("CONFIG", "SET", "replica-serve-stale-data", "no")
    for c in sides.both:
        wait_for("the link's end", lambda c=c: info(c)["master_link_status"] == "down")
    sides.check("stale replica")
    sides.do("CONFIG", "SET", "replica-serve-stale-data", "yes")
    sides.check("replica without its link")
    sides.do("REPLICAOF", "NO", "ONE")


def main():
    with Stock(HERE, 7410) as stock:
        sides = Sides(connect(*NODE), connect(HERE, 7410))
        sides.call_both("FUNCTION", "LOAD", LIBRARY)
        sides.check("at rest")
        paused(sides)
        sides.do("CONFIG", "SET", "min-replicas-to-write", "1")
        sides.check("NOREPLICAS")
        sides.do("CONFIG", "SET", "min-replicas-max-lag", "0")
        sides.check("min-replicas-max-lag 0")
        sides.do("CONFIG", "SET", "min-replicas-to-write", "0", "min-replicas-max-lag", "10")
        disk_refuses(sides, (os.path.join(os.environ["LAB_DIR"], "node-1"), stock.folder.name))
        sides.do("CONFIG", "SET", "maxmemory", "1")
        for c in sides.both:
            wait_for("memory to be full", lambda c=c: isinstance(c.call("SET", "k", "v"), Error))
        sides.check("OOM")
        sides.do("CONFIG", "SET", "maxmemory", "0")
        replica(sides)
        for c in sides.both:
            c.close()
    if sides.differences:
        raise SystemExit("%d differences\n%s" % (len(sides.differences), "\n".join(sides.differences)))
    print("script states: %d calls are answered the same" % sides.calls)


if __name__ == "__main__":
    main()
