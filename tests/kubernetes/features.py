"""Trials of the chart's features."""
from tests.kubernetes.installation import CHART, NAME, settings
from tests.lib.cluster import expect


def other_networks(kubernetes):
    """The API server accepts their objects. They cannot run: a user namespace forbids XDP, and there is no SR-IOV NIC."""
    addresses = ",".join(f"192.0.2.{number}/24" for number in range(1, 7))
    sriov = {"network.addresses": f"{{{addresses}}}", "directives.metrics-allow": "198.51.100.0/24"}
    for network, values in ("shared", {}), ("sriov", sriov):
        objects = kubernetes.tool("helm", "template", NAME, CHART, "--no-hooks", *settings({"network.type": network, **values}))
        created = kubernetes.kubectl("create", "--dry-run=server", "--output=name", "-f", "-", stdin=objects)
        expect(f"{network}: the StatefulSet is accepted", f"statefulset.apps/{NAME}" in created.split(), True)
