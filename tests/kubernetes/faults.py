"""Trials of faults. The cluster must heal without an operator, and keep every write that its replicas had received.

With synchronous replication, that is every acknowledged write.
"""
import time

from tests.kubernetes import layout
from tests.kubernetes.installation import TIMEOUT, installation
from tests.kubernetes.writer import Writer
from tests.lib.cluster import expect


def lost_volume(site, nodes, _writer):
    """A primary crashes, and restarts at once with an empty volume, at the same address."""
    victim = next(node for node in nodes if node.is_primary)
    machine = next(machine for machine in site.kubernetes.machines if machine.name == victim.machine)
    container = victim.pod["status"]["containerStatuses"][0]["containerID"].removeprefix("containerd://")
    volume = site.get("persistentvolumeclaim", f"data-{victim.name}")["spec"]["volumeName"]
    kill = ["ctr", "--namespace=k8s.io", "tasks", "kill", "--signal"]
    machine.run(*kill, "SIGSTOP", container)
    machine.run("find", site.get("persistentvolume", volume)["spec"]["local"]["path"], "-mindepth", "1", "-delete")
    machine.run(*kill, "SIGKILL", container)


def all_pods_deleted(site, _nodes, _writer):
    """This includes the keeper. Every node returns with another address."""
    site.kubectl("delete", "pods", "--all", TIMEOUT)


def frozen_machine(site, nodes, writer):
    """The cluster must serve without the machine, which returns after Kubernetes has noticed its absence."""
    machine = site.kubernetes.machines[-1]
    expect("the machine has a primary", any(node.is_primary and node.machine == machine.name for node in nodes), True)
    machine.freeze()
    writer.await_progress()
    site.kubectl("wait", "--for=condition=Ready=Unknown", f"node/{machine.name}", TIMEOUT)
    machine.thaw()


def survive(kubernetes, fault, synchronous):
    name = fault.__name__ + ("_sync" if synchronous else "")
    replicas = 2 if synchronous else 1  # the chart's defaults
    with installation(kubernetes, name.replace("_", "-")) as site:
        site.install({"syncReplication": str(synchronous).lower()})
        nodes = layout.settle(site, replicas=replicas)
        with Writer(site) as writer:
            replicated = set(writer.acknowledged)
            layout.await_replication(site)
            start = time.monotonic()
            fault(site, nodes, writer)
            writer.await_progress()
            healed = layout.settle(site, replicas=replicas)
            print(f"{name}: healed after {time.monotonic() - start:.0f} s")
        lost = writer.report(name)
        expect("the lost writes", [key for key in lost if synchronous or key in replicated], [])
        new_nodes = {node.id for node in healed} - {node.id for node in nodes}
        expect("the number of new node IDs", len(new_nodes), int(fault is lost_volume))
