"""Trials of planned changes. None may lose an acknowledged write, or stall the client for longer than the goal."""
import contextlib
import re
import secrets
import socket
import time

from tests.kubernetes import layout, volumes
from tests.kubernetes.control_plane import CACHED_NAMESPACE
from tests.kubernetes.fixture import IMAGES, PATIENCE_S, refusal
from tests.kubernetes.installation import CPU, NAME, ROOT, TIMEOUT, installation
from tests.kubernetes.writer import Writer
from tests.lib.cluster import expect, within

EXAMPLE = ROOT / "configs/container/kubernetes-cluster.yaml"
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


def rollback(kubernetes):
    """A rollback resizes in either direction."""
    with installation(kubernetes, "rollback") as site:
        site.install()
        layout.settle(site)
        with undisturbed(site, "rollbacks to 3 and 4 shards"):
            site.upgrade({"shards": 4})
            layout.settle(site, 4)
            for revision, shards in (1, 3), (2, 4):
                site.helm("rollback", NAME, revision, "--wait", TIMEOUT)
                layout.settle(site, shards)


def failing_hook(kubernetes):
    """With a wrong password, the hook cannot drain the pods, so the upgrade must not remove them."""
    with installation(kubernetes, "failing-hook") as site:
        site.install({"shards": 4})
        before = layout.settle(site, 4)
        site.kubectl("create", "secret", "generic", "wrong", "--from-literal=password=wrong")
        with undisturbed(site, "an aborted upgrade"):
            error = refusal("the upgrade", lambda: site.upgrade({"shards": 3, "passwordSecret": "wrong"}))
            expect(f"the hook is the reason in {error!r}", "pre-upgrade" in error, True)
            expect("the hook has failed", site.get("job", f"{NAME}-drain")["status"].get("failed", 0) > 0, True)
            expect("the pods", identities(layout.settle(site, 4)), identities(before))


def drain(kubernetes):
    drained = kubernetes.machines[1].name
    with installation(kubernetes, "drain", volumes.MOVABLE) as site:
        site.install({"storage.className": volumes.MOVABLE})
        before = layout.settle(site)
        expect("the machine has a primary", any(node.is_primary and node.machine == drained for node in before), True)
        with undisturbed(site, "a drained machine"):
            site.kubectl("drain", drained, "--delete-emptydir-data", TIMEOUT)
            after = layout.settle(site)
        expect("the pods on the machine", [node.name for node in after if node.machine == drained], [])
        expect("the node IDs, which the volumes store", {node.id for node in after}, {node.id for node in before})
        site.kubectl("uncordon", drained)


def apply_example(site, path, tag):
    text, images = re.subn(r"registry\.example\.org/slotwire:[\w.-]+", f"localhost/slotwire:{tag}", path.read_text())
    text, requests = re.subn(r'\bcpu: "?1"?(?=[,\n])', f"cpu: {CPU}", text)
    expect(f"{path} has an image and a request of one CPU", (images > 0, requests), (True, 1))
    site.kubectl("apply", "-f", "-", stdin=text)
    site.await_rollout()


def upgrade(kubernetes):
    """The example applies over a running installation of the last release's example, which ignores the machines."""
    kubernetes.load_image(IMAGES / "released.tar")
    with installation(kubernetes, "upgrade") as site:
        for name, key in (NAME, "password"), (f"{NAME}-bus", "secret"):
            site.kubectl("create", "secret", "generic", name, f"--from-literal={key}={secrets.token_hex(32)}")
        apply_example(site, IMAGES / "released.yaml", "released")
        before = layout.settle(site, placement=())
        with undisturbed(site, "an upgrade from the last release", service=NAME):
            apply_example(site, EXAMPLE, "current")
            after = layout.settle(site)
        expect("the images", {node.pod["spec"]["containers"][0]["image"] for node in after}, {"localhost/slotwire:current"})
        expect("the node IDs", {node.id for node in after}, {node.id for node in before})
