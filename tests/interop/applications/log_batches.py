#!/usr/bin/python3
"""Imitates log collectors such as Logstash's redis input: several pop batches from a list with EVALSHA, and each line
must reach exactly one of them.

usage: log_batches.py HOST PORT"""
import multiprocessing
import sys

import redis

SHIPPERS, LINES, COLLECTORS, BATCH = 3, 1500, 3, 125
HOST, PORT = sys.argv[1], int(sys.argv[2])
TAKE = """
local lines = redis.call('LRANGE', KEYS[1], 0, ARGV[1] - 1)
redis.call('LTRIM', KEYS[1], #lines, -1)
return lines
"""
collected = multiprocessing.Value("i")


def ship(shipper):
    client = redis.Redis(host=HOST, port=PORT)
    for line in range(LINES):
        client.rpush("logs", "%d %d" % (shipper, line))


def collect(_):
    """Returns this collector's lines in arrival order. Blocks while the list is empty."""
    client, lines = redis.Redis(host=HOST, port=PORT), []
    take = client.register_script(TAKE)
    while collected.value < SHIPPERS * LINES:
        batch = take(keys=["logs"], args=[BATCH]) or (client.blpop("logs", timeout=1) or [])[1:]
        assert len(batch) <= BATCH
        lines += [tuple(map(int, line.split())) for line in batch]
        with collected.get_lock():
            collected.value += len(batch)
    return lines


def main():
    client = redis.Redis(host=HOST, port=PORT)
    client.delete("logs")
    client.script_flush()
    with multiprocessing.Pool(SHIPPERS + COLLECTORS) as pool:
        collecting = pool.map_async(collect, range(COLLECTORS))
        pool.map(ship, range(SHIPPERS))
        found = collecting.get(100)
    assert sorted(sum(found, [])) == [(shipper, line) for shipper in range(SHIPPERS) for line in range(LINES)]
    for lines in found:
        assert sorted(lines) == sorted(lines, key=lambda line: line[0])  # each shipper's in order
    print("%d lines are collected once each: %s" % (SHIPPERS * LINES, " + ".join(str(len(lines)) for lines in found)))


main()
