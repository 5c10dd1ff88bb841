"""A standby with synchronous replication answers reads of expired keys, although it cannot delete them."""
import time

from tests.lib.cluster import expect
from tests.lib.sites import SYNC, run_cases, site
from tests.lib.standby import Cluster, await_equal, clusters, link_down


def expired_key():
    active, = clusters((1, 0))
    standby = Cluster(site(*SYNC, first=1))
    active.call("SET", "key", "value", "EX", 5)
    standby.follow(active)
    await_equal(active, standby)
    with link_down(active, standby):
        time.sleep(5)
        expect("GET and DBSIZE", standby.owner("key").pipeline([("GET", "key"), ("DBSIZE",)]), [None, 1])


run_cases(expired_key)
