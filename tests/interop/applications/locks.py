#!/usr/bin/python3
"""Tests the locks of redis-py and Django: contending processes lose no update, and a dead holder's lock expires.

usage: locks.py HOST PORT [cluster]

With "cluster", it first creates a cluster of three nodes, and migrates the locks' slot during the test."""
import logging
import multiprocessing
import os
import subprocess
import sys
import time

import django.conf
import redis
from redis.exceptions import LockError

from tests.lib.cases import variant

HOST, PORT = sys.argv[1], int(sys.argv[2])
CLUSTER = ["10.77.0.%d" % i for i in (1, 2, 3)] if variant(sys.argv[3:], "cluster") else []
PROCESSES, ROUNDS = 4, 50
TAG = "{afps}"  # slot 0, the first that a reshard moves


def connect():
    return redis.RedisCluster(host=HOST, port=PORT) if CLUSTER else redis.Redis(host=HOST, port=PORT)


def key(name):
    return TAG + name


def by_redis():
    return connect().lock(key("lock"), timeout=600, sleep=0.001)


def by_django():
    return django_cache().lock("lock", timeout=600, sleep=0.001)


def count_up(new_lock, enough, done):
    """Increments a counter by read-modify-write, which is correct only under the lock."""
    client, lock = connect(), new_lock()
    while done.value < ROUNDS or not enough.is_set():
        with lock:
            assert client.set(key("holder"), "me", nx=True), "there are two holders"
            client.set(key("count"), int(client.get(key("count")) or 0) + 1)
            client.delete(key("holder"))
        done.value += 1


def contend(new_lock, meanwhile=lambda: None):
    """Runs the processes until each has done ROUNDS increments and meanwhile() has returned."""
    client = connect()
    client.delete(key("count"))
    enough, done = multiprocessing.Event(), [multiprocessing.Value("i") for _ in range(PROCESSES)]
    processes = [multiprocessing.Process(target=count_up, args=(new_lock, enough, value), daemon=True) for value in done]
    for process in processes:
        process.start()
    meanwhile()
    enough.set()
    for process in processes:
        process.join()
        assert process.exitcode == 0
    assert int(client.get(key("count"))) == sum(value.value for value in done)
    print("%s: %d processes contend for a lock and lose nothing" % (new_lock.__name__, PROCESSES), flush=True)


def refuses(call, *args):
    try:
        call(*args)
    except LockError:
        return True
    return False


def one_holder():
    client = connect()
    name = key("mine")
    mine, other = client.lock(name, timeout=100), client.lock(name, timeout=100)
    assert mine.acquire(blocking=False) and mine.owned()
    assert not other.acquire(blocking=False) and other.locked() and not other.owned()
    assert mine.extend(1000) and client.pttl(name) > 1000000
    assert mine.extend(500, replace_ttl=True) and 100000 < client.pttl(name) <= 500000
    assert mine.reacquire() and client.pttl(name) <= 100000
    assert refuses(other.release)
    mine.release()
    assert not other.locked() and refuses(mine.release)
    assert other.acquire(blocking=False)
    client.delete(name)  # as if it had expired
    assert refuses(other.extend, 5) and refuses(other.reacquire) and refuses(other.release)
    print("a lock is extended and released by its holder alone")


def take_and_wait(taken):
    assert connect().lock(key("left"), timeout=2).acquire(blocking=False)
    taken.set()
    time.sleep(1000)


def dead_holder():
    taken = multiprocessing.Event()
    holder = multiprocessing.Process(target=take_and_wait, args=(taken,), daemon=True)
    began = time.monotonic()
    holder.start()
    assert taken.wait(60)
    holder.kill()
    holder.join()
    heir = connect().lock(key("left"), timeout=100, sleep=0.01)
    assert heir.acquire(blocking_timeout=60)
    assert time.monotonic() - began >= 2
    heir.release()
    print("a dead holder's lock runs out")


def django_cache():
    if not django.conf.settings.configured:
        server = {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": "redis://%s:%d/1" % (HOST, PORT)}
        django.conf.settings.configure(CACHES={"default": server})
    from django.core.cache import cache
    return cache


def cached():
    cache = django_cache()
    cache.set("visits", 1, timeout=1000)
    assert cache.incr("visits") == 2 and cache.incr("visits", 40) == 42 and cache.decr("visits", 2) == 40
    assert 900 < cache.ttl("visits") <= 1000
    try:
        cache.incr("nobody")
        raise AssertionError("what is not there is counted")
    except ValueError:
        pass
    cache.set_many({"user:%d" % i: {"name": str(i)} for i in range(1000)})
    assert cache.get_many(["user:7", "user:8", "nobody"]) == {"user:7": {"name": "7"}, "user:8": {"name": "8"}}
    assert cache.delete_pattern("user:*") == 1000 and cache.get("visits") == 40
    print("Django's cache counts, and forgets by pattern")


def move_slots():
    """Moves the first five slots, which hold all keys of this test, to each node in turn."""
    ids = [redis.Redis(host=host).execute_command("CLUSTER MYID").decode() for host in CLUSTER]
    for source, target in zip(ids, ids[1:] + ids[:1]):
        subprocess.run(["redis-cli", "--cluster", "reshard", HOST + ":6379", "--cluster-from", source, "--cluster-to", target,
                        "--cluster-slots", "5", "--cluster-yes"], check=True, stdout=subprocess.DEVNULL, timeout=60)


def main():
    if CLUSTER:
        logging.disable()  # redis-py logs each redirect
        subprocess.run([os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "make_cluster.sh"), *CLUSTER], check=True)
    one_holder()
    dead_holder()
    if CLUSTER:
        contend(by_redis, move_slots)
    else:
        contend(by_redis)
        contend(by_django)
        cached()


main()
