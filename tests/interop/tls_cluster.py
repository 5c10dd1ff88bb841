#!/usr/bin/env python3
"""redis-py in a cluster over TLS, as a named user: it discovers all nodes from one, verifies their hostnames and
presents its certificate.

usage: tls_cluster.py HOST PORT"""
import sys

from redis.cluster import RedisCluster

from tests.lib import tls

HOST, PORT = sys.argv[1], int(sys.argv[2])
admin = RedisCluster(HOST, PORT, decode_responses=True, **tls.redis_py())
for node in admin.get_nodes():
    admin.get_redis_connection(node).acl_setuser("app", enabled=True, passwords=["+secret"], keys=["key:*"],
                                                 categories=["+@all", "-@dangerous"], commands=["+info"])
admin.close()

cluster = RedisCluster(HOST, PORT, username="app", password="secret", decode_responses=True, **tls.redis_py())
for i in range(300):
    assert cluster.set("key:%d" % i, "py %d" % i)
assert [cluster.get("key:%d" % i) for i in range(300)] == ["py %d" % i for i in range(300)]
primaries = cluster.get_primaries()
assert len(primaries) == 3 and all(node.port == PORT for node in primaries), primaries
assert all(cluster.get_redis_connection(node).acl_whoami() == "app" for node in primaries)
cluster.close()
