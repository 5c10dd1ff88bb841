#!/usr/bin/python3
"""The equivalent of failover_client.mjs for Debian's redis-py.

usage: failover_client.py redis-py default|timeouts|append TAG HOST:PORT..."""
import itertools
import os
import sys
import threading
import time

from redis.cluster import ClusterNode, RedisCluster

NAME, SETTINGS, TAG, *NODES = sys.argv[1:]
TIMEOUTS = {"socket_timeout": 2, "socket_connect_timeout": 1} if SETTINGS in ("timeouts", "append") else {}
LISTS = 8  # as in rolling_restart.py


def now_ms():
    return int(time.time() * 1000)


def report(what, since):
    os.write(1, b"@ %s %d %d\n" % (what.encode(), now_ms(), int(since)))  # one write: threads share stdout


def client():
    nodes = [ClusterNode(*node.split(":")) for node in NODES[1:]]
    return RedisCluster(startup_nodes=nodes, **TIMEOUTS)


def forever(step):
    """Repeats step, ignoring errors."""
    while True:
        try:
            step()
        except Exception as e:
            if os.environ.get("TRACE"):
                print(NAME, now_ms(), repr(e), file=sys.stderr, flush=True)
        time.sleep(0.01)


def write():
    redis = client()

    def step():
        since = now_ms()
        redis.set("written:{%s}:%s" % (TAG, NAME), "x")
        report("write", since)
    forever(step)


def append():
    redis, numbers = client(), itertools.count(1)

    def step():
        number = next(numbers)
        try:
            redis.rpush("list:%d:%s" % (number % LISTS, NAME), number)
        except Exception:
            report("error", number)
            raise
        report("append", number)
    forever(step)


def pop():
    redis = client()
    forever(lambda: report("pop", redis.blpop("queue:{%s}:%s" % (TAG, NAME), 0)[1]))


def listen():
    """redis-py binds a subscription to its node, so the application subscribes again after an error."""
    subscription = client().pubsub()
    subscription.subscribe("news:{%s}:%s" % (TAG, NAME))
    for message in subscription.listen():
        if message["type"] == "message":
            report("message", message["data"])


for run in [append] if SETTINGS == "append" else [write, pop, lambda: forever(listen)]:
    threading.Thread(target=run, daemon=True).start()
threading.Event().wait()
