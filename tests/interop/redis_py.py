#!/usr/bin/env python3
"""Tests a current redis-py against one node, in RESP2 and RESP3, including its connection handshake.

usage: redis_py.py HOST PORT
It authenticates as a named user, and uses TLS if TLS_FOLDER is set."""
import os
import sys
import time

import redis
from redis.cache import CacheConfig

from tests.lib import tls

HOST, PORT = sys.argv[1], int(sys.argv[2])


def connect(**options):
    return redis.Redis(HOST, PORT, username="app", password="secret", decode_responses=True, socket_timeout=20,
                       **tls.redis_py(), **options)


def wait_until(condition, what):
    end = time.monotonic() + 20
    while not condition():
        assert time.monotonic() < end, what
        time.sleep(0.001)


def check_connection(protocol):
    with connect(protocol=protocol, client_name="current") as client:
        mine = [c for c in client.client_list() if c["id"] == str(client.client_id())]
        assert len(mine) == 1, mine
        expected = {"name": "current", "user": "app", "lib-name": "redis-py", "lib-ver": redis.__version__,
                    "resp": str(protocol)}
        assert {field: mine[0].get(field) for field in expected} == expected, mine


def check_pipelines(client):
    with client.pipeline(transaction=False) as pipe:
        for i in range(5000):
            pipe.set("pipe:%d" % i, i).get("pipe:%d" % i)
        assert pipe.execute() == [reply for i in range(5000) for reply in (True, str(i))]
    with client.pipeline() as pipe:
        pipe.watch("pipe:1")
        pipe.multi()
        pipe.incr("pipe:1")
        client.set("pipe:1", "7")
        try:
            pipe.execute()
            sys.exit("EXEC runs although a watched key has changed")
        except redis.WatchError:
            pass
    large = os.urandom(1 << 20).hex()
    client.set("large", large)
    with client.pipeline(transaction=False) as pipe:
        for _ in range(8):
            pipe.get("large")
        assert pipe.execute() == [large] * 8


def check_messages(client):
    with client.pubsub() as subscription:
        subscription.subscribe("news")
        subscription.psubscribe("n*s")
        subscription.ssubscribe("shard")
        assert [subscription.get_message(timeout=20)["type"] for _ in range(3)] == ["subscribe", "psubscribe", "ssubscribe"]
        assert client.publish("news", "one") == 2 and client.spublish("shard", "two") == 1
        messages = [subscription.get_message(timeout=20) for _ in range(3)]
        assert sorted((m["type"], m["data"]) for m in messages) == [
            ("message", "one"), ("pmessage", "one"), ("smessage", "two")], messages


def check_scripts(client):
    add = client.register_script("return redis.call('incrby', KEYS[1], ARGV[1])")
    client.delete("sum")
    client.script_flush()
    assert [add(keys=["sum"], args=[n]) for n in (40, 2)] == [40, 42]
    client.function_load("#!lua name=lib\nredis.register_function('twice', function(k, a) return a[1] * 2 end)",
                         replace=True)
    assert client.fcall("twice", 0, 21) == 42


def check_field_expiry(client):
    client.delete("h")
    assert client.hsetex("h", mapping={"a": "1", "b": "2", "c": "3"}, ex=100) == 1
    assert client.hgetex("h", "a", persist=True) == ["1"]
    assert client.hpexpire("h", 50_000, "b", "none") == [1, -2]
    ttl = client.httl("h", "a", "b", "c")
    assert ttl[0] == -1 and 20 < ttl[1] <= 50 and 70 < ttl[2] <= 100, ttl
    assert client.hpersist("h", "b", "c") == [1, 1]
    assert client.hgetdel("h", "a", "none") == ["1", None] and client.hgetall("h") == {"b": "2", "c": "3"}
    client.hpexpire("h", 1, "b", "c")
    wait_until(lambda: not client.exists("h"), "fields stay after their time")


def check_conditional_writes(client):
    client.set("v", "1")
    assert client.set("v", "2", ifeq="other") is None and client.set("v", "2", ifeq="1") is True
    digest = client.digest("v")
    assert len(digest) == 16 and client.set("v", "3", ifdne=digest) is None
    assert client.set("v", "3", ifdeq=digest) is True and client.digest("v") != digest
    assert client.delex("v", ifeq="2") == 0 and client.delex("v", ifne="2") == 1 and client.digest("v") is None
    client.delete("m1", "m2")
    pair = {"m1": "1", "m2": "2"}
    nx = redis.commands.core.DataPersistOptions.NX
    assert [client.msetex(pair, data_persist_option=nx, ex=100) for _ in range(2)] == [1, 0]
    assert client.mget(pair) == ["1", "2"] and 70 < client.ttl("m2") <= 100


def check_streams(client):
    client.delete("s")
    ids = [client.xadd("s", {"n": n}) for n in range(4)]
    client.xgroup_create("s", "g", 0)
    assert [entry for entry, _ in entries_of(client.xreadgroup("g", "c", {"s": ">"}))] == ids
    claimed = client.xreadgroup("g", "d", {"s": ">"}, count=1, claim_min_idle_time=0)
    assert entries_of(claimed)[0][0] == ids[0], claimed
    assert client.xackdel("s", "g", ids[0], "1-1") == [1, -1] and client.xdelex("s", ids[1]) == [1]
    assert client.xlen("s") == 2 and client.waitaof(0, 0, 100) == [0, 0]


def entries_of(reply):
    """Returns the stream's entries. In RESP3 the reply is a map, and the library wraps the entries in another list."""
    return reply["s"][0] if isinstance(reply, dict) else reply[0][1]


def check_cache(writer):
    """Repeated reads must not reach the node, and every kind of change must reach the cache."""
    def gets():
        return writer.info("commandstats")["cmdstat_get"]["calls"]

    with connect(protocol=3, cache_config=CacheConfig()) as cached:
        writer.set("price", "1")
        assert cached.get("price") == "1"
        before = gets()
        assert [cached.get("price") for _ in range(100)] == ["1"] * 100 and gets() == before
        changes = [(lambda: writer.incr("price"), "2"),
                   (lambda: writer.eval("redis.call('set', KEYS[1], '3')", 1, "price"), "3"),
                   (lambda: writer.pexpire("price", 1), None),
                   (lambda: writer.set("price", "4"), "4"),
                   (writer.flushall, None)]
        for change, value in changes:
            change()
            wait_until(lambda: cached.get("price") == value, "the cache does not get the value %s" % value)


with redis.Redis(HOST, PORT, **tls.redis_py()) as admin:
    admin.acl_setuser("app", enabled=True, passwords=["+secret"], keys=["*"], channels=["*"], categories=["+@all"])
for version in 2, 3:
    check_connection(version)
    with connect(protocol=version) as shared:
        for check in (check_pipelines, check_messages, check_scripts, check_field_expiry,
                      check_conditional_writes, check_streams):
            check(shared)
            print("ok   %s in RESP%d" % (check.__name__[6:].replace("_", " "), version), flush=True)
with connect() as shared:
    check_cache(shared)
print("ok   client-side cache")
