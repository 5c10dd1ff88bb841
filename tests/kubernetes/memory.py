"""A trial of the memory limit. The kernel must kill no node while a full cache evicts keys and resynchronises."""
import re

from tests.kubernetes import layout, volumes
from tests.kubernetes.faults import send_signal
from tests.kubernetes.fixture import eventually
from tests.kubernetes.host import run
from tests.kubernetes.installation import TIMEOUT, installed
from tests.lib.cluster import expect

CACHE = {"shards": 1, "directives.maxmemory-policy": "allkeys-lru", "minReadySeconds": 0}
# The smallest sizes without and with a volume, and the default. Without volumes, a single shard needs two replicas.
SIZES = ({"memory": "256Mi", "storage.enabled": "false", "replicas": 2},
         {"memory": "512Mi", "storage.className": volumes.DISK},
         {"memory": "1536Mi", "storage.className": volumes.DISK})
VALUE_BYTES = 1000
BURST_BYTES = 64 * 2**20


def counter(site, node, field):
    return int(re.search(rf"^{field}:(\d+)", layout.call(site, node.pod, "INFO"), re.M)[1])


def is_connected(site, primary, replica):
    return f"ip={replica.pod['status']['podIP']}," in layout.call(site, primary.pod, "INFO", "replication")


def write_burst(site, primary):
    """Writes new keys as fast as 50 pipelining clients can. redis-benchmark does not exit when the node is killed."""
    run("timeout", 30, "redis-benchmark", "-h", primary.pod["status"]["podIP"], "-a", site.client_options["password"], "-q",
        "-t", "set", "-d", VALUE_BYTES, "-n", BURST_BYTES // VALUE_BYTES, "-r", 2**31 - 1, "-c", 50, "-P", 16)


def check_alive(site):
    for pod in site.pods():
        for status in pod["status"].get("containerStatuses", []):
            if status["restartCount"] or "terminated" in status["state"]:  # not Failed, which would be retried
                raise AssertionError(f"{pod['metadata']['name']} has exited: {status['state']} {status['lastState']}")


def write_until(site, primary, what, done):
    def attempt():
        check_alive(site)
        write_burst(site, primary)
        expect(what, done(), True)
    eventually(what, attempt)


def resync_under_load(site, primary, replica, full_syncs):
    write_until(site, primary, "the replica has resynchronised", lambda: counter(site, primary, "sync_full") > full_syncs and
                "master_link_status:up" in layout.call(site, replica.pod, "INFO", "replication"))
    layout.await_replication(site)
    check_alive(site)
    expect("the replica's keys", *(layout.call(site, node.pod, "DBSIZE") for node in (replica, primary)))
    for node in primary, replica:
        peak_kb = re.search(r"VmHWM:\s*(\d+)", site.kubectl("exec", node.name, "--", "cat", "/proc/1/status"))[1]
        print(f"{site.values['memory']}: the {'primary' if node.is_primary else 'replica'} has peaked at {int(peak_kb) >> 10} MB,",
              f"with maxmemory {counter(site, node, 'maxmemory') >> 20} MB")


def fill(site):
    replica, *_, primary = sorted(layout.settle(site), key=lambda node: node.is_primary)
    keys = counter(site, primary, "maxmemory") // VALUE_BYTES
    write_until(site, primary, "half of the keys are evicted", lambda: counter(site, primary, "evicted_keys") > keys / 2)

    # The primary buffers writes up to its limit, and the replica still has its data when the resync begins.
    eventually("the replica is connected", lambda: expect("it is listed", is_connected(site, primary, replica), True))
    full_syncs = counter(site, primary, "sync_full")
    send_signal(site, replica, "SIGSTOP")
    write_until(site, primary, "the stalled replica is disconnected", lambda: not is_connected(site, primary, replica))
    write_burst(site, primary)
    send_signal(site, replica, "SIGCONT")
    resync_under_load(site, primary, replica, full_syncs)

    if "storage.enabled" in site.values:  # the new pod is an empty node
        full_syncs = counter(site, primary, "sync_full")
        site.kubectl("delete", "pod", replica.name, TIMEOUT)
        resync_under_load(site, primary, replica, full_syncs)


def full_cache(kubernetes):
    for size in SIZES:
        with installed(kubernetes, "full", {**CACHE, **size}) as site:
            fill(site)
