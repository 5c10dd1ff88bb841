"""Trials of planned changes. None may lose an acknowledged write, or stall the client for longer than the goal."""
import contextlib
import re
import socket
import time

from tests.kubernetes import layout
from tests.kubernetes.faults import find_primary
from tests.kubernetes.fixture import IMAGES, PATIENCE_S
from tests.kubernetes.host import run
from tests.kubernetes.installation import CHART, CPU, NAME, ROOT, TIMEOUT, installation
from tests.kubernetes.writer import Writer
from tests.lib.cluster import expect, within

EXAMPLE = ROOT / "configs/container/kubernetes-cluster.yaml"
RELEASED_CHART = "92be9943"  # 0.6.0


def identities(nodes):
    return {node.pod["metadata"]["uid"] for node in nodes}


@contextlib.contextmanager
def undisturbed(site, what, **writer_options):
    with Writer(site, **writer_options) as writer:
        yield writer
    writer.check_undisturbed(what)


def rollout(site, what="a rollout"):
    before = layout.settle(site)
    with undisturbed(site, what):
        site.kubectl("rollout", "restart", f"statefulset/{NAME}")
        site.await_rollout()
        after = layout.settle(site)
    expect("the pods that were not replaced", identities(before) & identities(after), set())


def check_dns_caches(site):
    """The name of a deleted Service must still resolve."""
    host = site.host("deleted")
    site.kubectl("create", "service", "clusterip", "deleted", "--tcp=1")
    within(PATIENCE_S, f"{host} resolves", lambda: socket.gethostbyname(host))
    site.kubectl("delete", "service", "deleted")
    time.sleep(2)  # for the DNS server to learn of the deletion
    socket.gethostbyname(host)


def rollout_dns_cache(site):
    check_dns_caches(site)
    rollout(site, "a rollout with a DNS cache")


def drain(site):
    before = layout.settle(site)
    _, drained = find_primary(site, site.kubernetes.machines)
    try:
        with undisturbed(site, "a drained machine"):
            site.kubectl("drain", drained.name, "--delete-emptydir-data", TIMEOUT)
            after = layout.settle(site)
    finally:
        site.kubectl("uncordon", drained.name)
    expect("the pods on the machine", [node.name for node in after if node.machine == drained.name], [])
    expect("the node IDs, which the volumes store", {node.id for node in after}, {node.id for node in before})


def apply_example(site, path, tag):
    text, images = re.subn(r"registry\.example\.org/slotwire:[\w.-]+", f"localhost/slotwire:{tag}", path.read_text())
    text, requests = re.subn(r'\bcpu: "?1"?(?=[,\n])', f"cpu: {CPU}", text)
    expect(f"{path} has an image and a request of one CPU", (images > 0, requests), (True, 1))
    text = re.sub(r"minReadySeconds: \d+", "minReadySeconds: 0", text)  # this namespace has no DNS cache
    site.kubectl("apply", "-f", "-", stdin=text)
    site.await_rollout()


def members(nodes):
    return sorted((sorted(node.id for node in shard), sum(node.slots for node in shard)) for shard in layout.by_shard(nodes))


def upgrade(kubernetes):
    """The example applies over a running installation of the last release's example, and moves no slots."""
    kubernetes.load_image(IMAGES / "released.tar")
    with installation(kubernetes, "upgrade") as site:
        site.create_secrets()
        apply_example(site, IMAGES / "released.yaml", "released")
        before = layout.settle(site, layout.ANYWHERE)
        with undisturbed(site, "an upgrade from the last release", service=NAME):
            apply_example(site, EXAMPLE, "current")
            after = layout.settle(site, layout.ANYWHERE)
        expect("the images", {node.pod["spec"]["containers"][0]["image"] for node in after}, {"localhost/slotwire:current"})
        expect("the shards, by their nodes' IDs and their number of slots", members(after), members(before))


def upgrade_chart(kubernetes):
    """A release of the last chart upgrades with its own values, rolls back, and upgrades with the new defaults."""
    archive, source = kubernetes.work / "released-chart.tar", kubernetes.work / "released-chart"
    run("git", "-c", "safe.directory=*", "-C", ROOT, "archive", f"--prefix={source.name}/", "-o", archive,
        RELEASED_CHART, "configs")
    run("tar", "-xf", archive, "-C", kubernetes.work)
    with installation(kubernetes, "chart") as site:
        def state():
            site.await_rollout()
            nodes = layout.settle(site)
            return members(nodes), [layout.call(site, node.pod, "CONFIG", "GET", "maxmemory") for node in nodes]

        site.install({"minReadySeconds": 0}, source / CHART.relative_to(ROOT))
        before = state()
        with undisturbed(site, "upgrades from the last chart, and a rollback"):
            for change in (lambda: site.helm("upgrade", NAME, CHART, "--reuse-values", "--wait", TIMEOUT),
                           lambda: site.rollback(1), lambda: site.upgrade({})):
                change()
                expect("the shards and maxmemory", state(), before)
