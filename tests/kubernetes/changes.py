"""Trials of planned changes. None may lose an acknowledged write, or stall the client for longer than the goal."""
import contextlib
import socket
import time

from tests.kubernetes import layout
from tests.kubernetes.control_plane import CACHED_NAMESPACE
from tests.kubernetes.fixture import PATIENCE_S
from tests.kubernetes.installation import NAME, installation
from tests.kubernetes.writer import Writer
from tests.lib.cluster import expect, within

# The chart's default waits for DNS caches after each pod.
WITHOUT_DNS_CACHE = {"minReadySeconds": 0}


def identities(nodes):
    return {node.pod["metadata"]["uid"] for node in nodes}


@contextlib.contextmanager
def undisturbed(site, what, **writer_options):
    with Writer(site, **writer_options) as writer:
        yield writer
    writer.check_undisturbed(what)


def restart_all(site, what):
    before = layout.settle(site)
    with undisturbed(site, what):
        site.kubectl("rollout", "restart", f"statefulset/{NAME}")
        site.await_rollout()
        after = layout.settle(site)
    expect("the pods that were not replaced", identities(before) & identities(after), set())


def rollout(kubernetes):
    with installation(kubernetes, "rollout") as site:
        site.install(WITHOUT_DNS_CACHE)
        restart_all(site, "rollout")


def check_dns_caches(site):
    """The name of a deleted Service must still resolve."""
    host = site.host("deleted")
    site.kubectl("create", "service", "clusterip", "deleted", "--tcp=1")
    within(PATIENCE_S, f"{host} resolves", lambda: socket.gethostbyname(host))
    site.kubectl("delete", "service", "deleted")
    time.sleep(2)  # for the DNS server to learn of the deletion
    socket.gethostbyname(host)


def rollout_dns_cache(kubernetes):
    with installation(kubernetes, CACHED_NAMESPACE) as site:
        check_dns_caches(site)
        site.install()
        restart_all(site, "rollout with a DNS cache")


def resize(kubernetes):
    """The second growth reuses the volumes that the shrinking has left."""
    with installation(kubernetes, "resize") as site:
        site.install()
        layout.settle(site)
        with undisturbed(site, "3, 4, 3 and 4 shards"):
            for shards in 4, 3, 4:
                site.upgrade({"shards": shards})
                layout.settle(site, shards)
                expect("the number of volume claims", len(site.get("persistentvolumeclaims")["items"]), 8)
