#!/usr/bin/env python3
"""Tests a current redis-py in a cluster, in RESP3: maintenance notifications, pipelines and the client-side cache.

usage: redis_py_cluster.py HOST PORT
It uses TLS if TLS_FOLDER is set."""
import sys
import time

from redis.cache import CacheConfig
from redis.cluster import RedisCluster
from redis.maint_notifications import MaintNotificationsConfig

from tests.lib import tls

HOST, PORT = sys.argv[1], int(sys.argv[2])
KEYS = ["key:%d" % i for i in range(300)]

# enabled=True makes a node's rejection an error. By default the library would continue without notifications.
with RedisCluster(HOST, PORT, protocol=3, decode_responses=True, **tls.redis_py(),
                  maint_notifications_config=MaintNotificationsConfig(enabled=True)) as cluster:
    with cluster.pipeline() as pipe:
        for key in KEYS:
            pipe.set(key, key).get(key)
        assert pipe.execute() == [reply for key in KEYS for reply in (True, key)]
    assert all(cluster.get_redis_connection(node).ping() for node in cluster.get_primaries())

    def gets():
        return sum(cluster.get_redis_connection(node).info("commandstats")["cmdstat_get"]["calls"]
                   for node in cluster.get_primaries())

    with RedisCluster(HOST, PORT, protocol=3, decode_responses=True, cache_config=CacheConfig(), **tls.redis_py()) as cached:
        assert [cached.get(key) for key in KEYS] == KEYS
        before = gets()
        assert [cached.get(key) for key in KEYS] == KEYS and gets() == before
        for key in KEYS:
            cluster.set(key, "new")
        end = time.monotonic() + 20
        while any(cached.get(key) != "new" for key in KEYS):
            assert time.monotonic() < end, "the cache keeps old values"
