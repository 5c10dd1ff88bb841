"""Trials of faults. The cluster must heal without an operator, and keep every acknowledged write."""
import contextlib
import time

from tests.kubernetes import layout
from tests.kubernetes.fixture import eventually
from tests.kubernetes.installation import TIMEOUT
from tests.kubernetes.writer import Writer
from tests.lib.cluster import Failed, expect


@contextlib.contextmanager
def surviving(site, what, new_nodes=0):
    """Yields the Writer to a block that injects the fault. `new_nodes` is the number of nodes that lose their ID."""
    before = layout.settle(site)
    with Writer(site) as writer:
        layout.await_replication(site)
        start = time.monotonic()
        yield writer
        writer.await_progress()
        after = layout.settle(site)
        print(f"{what}: healed after {time.monotonic() - start:.0f} s")
    expect("the lost writes", writer.report(what), [])
    expect("the number of new node IDs", len({node.id for node in after} - {node.id for node in before}), new_nodes)


def find_primary(site, machines):
    """Returns a primary that runs on one of these machines, and that machine."""
    def find():
        for node in layout.read_nodes(site):
            for machine in machines:
                if node.is_primary and node.machine == machine.name:
                    return node, machine
        raise Failed("there is none")
    return eventually("one of the machines has a primary", find)


def send_signal(site, node, name):
    machine = next(machine for machine in site.kubernetes.machines if machine.name == node.machine)
    container = node.pod["status"]["containerStatuses"][0]["containerID"].removeprefix("containerd://")
    machine.run("ctr", "--namespace=k8s.io", "tasks", "kill", "--signal", name, container)


def lost_volume(site):
    """A primary crashes, and restarts at once with an empty volume, at the same address."""
    with surviving(site, "a lost volume", new_nodes=1):
        victim, machine = find_primary(site, site.kubernetes.machines)
        volume = site.get("persistentvolumeclaim", f"data-{victim.name}")["spec"]["volumeName"]
        directory = site.get("persistentvolume", volume)["spec"]["local"]["path"]
        send_signal(site, victim, "SIGSTOP")
        machine.run("find", directory, "-mindepth", "1", "-delete")
        send_signal(site, victim, "SIGKILL")


def all_pods_deleted(site):
    """This includes the keeper. Every node returns with another address."""
    with surviving(site, "all pods deleted"):
        site.kubectl("delete", "pods", "--all", TIMEOUT)


def frozen_machine(site):
    """The cluster must serve without the machine, which returns after Kubernetes has noticed its absence."""
    layout.settle(site, layout.SPREAD)  # a machine with two of the three primaries would take the majority with it
    with surviving(site, "a frozen machine") as writer:
        _, machine = find_primary(site, site.kubernetes.machines[1:])  # the first routes to the Services
        with machine.frozen():
            writer.await_progress()
            site.kubectl("wait", "--for=condition=Ready=Unknown", f"node/{machine.name}", TIMEOUT)
        site.kubectl("wait", "--for=condition=Ready", f"node/{machine.name}", TIMEOUT)


def one_shard(site):
    """With two replicas, as the chart's notes advise, a single shard has three voters and survives its primary's machine."""
    nodes = layout.settle(site)
    eventually("the keeper has set the voters", lambda: expect(
        "three voters", "cluster_voters:3" in layout.call(site, nodes[0].pod, "CLUSTER", "INFO"), True))
    first, *others = sorted(nodes, key=lambda node: node.machine)
    if first.is_primary:  # its machine cannot be frozen
        layout.call(site, others[0].pod, "CLUSTER", "FAILOVER")
    # As in Redis, CLUSTER SLOTS omits a replica until its offset is above 0. A client that connects to a new, empty shard
    # before the first PING of the replication stream would know only the primary, and could ask no other node.
    eventually("clients learn of the replicas", lambda: expect("the nodes that CLUSTER SLOTS omits", [
        node.name for asked in nodes for node in nodes
        if node.id not in str(layout.call(site, asked.pod, "CLUSTER", "SLOTS"))], []))
    frozen_machine(site)
