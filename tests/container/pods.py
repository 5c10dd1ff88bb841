#!/usr/bin/env python3
"""Runs the arguments, variables and probes of the Kubernetes example in pods that change their addresses.

/etc/hosts takes the place of the headless Service.
"""
import re

import yaml

from tests.container.runtime import ROOT, Container, eventually, own_image, stop
from tests.lib.cluster import end_with, expect, key_slot
from tests.lib.resp import Client
from tests.lib.scrape import get

PASSWORD = "a-long-random-text"
MANIFEST = {item["kind"]: item.get("spec", item.get("data"))
            for item in yaml.safe_load_all((ROOT / "configs/container/kubernetes-cluster.yaml").read_text())}
NODE, KEEPER = (MANIFEST[kind]["template"]["spec"] for kind in ("StatefulSet", "Deployment"))
NAMES = [f"slotwire-{i}" for i in range(MANIFEST["StatefulSet"]["replicas"])]
# The third shard stays empty. After a restart, its primary is silent until it knows that its replica is empty too.
KEYS = [key for key in (b"%d" % i for i in range(60)) if key_slot(key) < 10000]


def host_name(name):
    return f"{name}.{MANIFEST['StatefulSet']['serviceName']}.shop.svc"


def machine(name):
    """Taking the first three pods as primaries, and the others as their replicas, would give each shard one machine."""
    return f"machine{NAMES.index(name) % 3}" if name in NAMES else "other"


def pod_start(image, spec, name, number, arguments=None):
    fields = {"status.podIP": f"10.77.0.{number}", "metadata.name": name, "metadata.namespace": "shop",
              "spec.nodeName": machine(name)}
    container, environment = spec["containers"][0], {}
    for variable in container["env"]:
        source = variable["valueFrom"]
        environment[variable["name"]] = PASSWORD if "secretKeyRef" in source else fields[source["fieldRef"]["fieldPath"]]
    files = {"bus": {"secret": "0123456789abcdef" * 4}, "config": MANIFEST["ConfigMap"]}
    for mount in container.get("volumeMounts", []):
        directory = image.root / mount["mountPath"][1:]
        if not directory.exists():
            directory.mkdir()
            for file, text in files[mount["name"]].items():
                (directory / file).write_text(text)
    arguments = arguments or [re.sub(r"\$\((\w+)\)", lambda match: environment[match[1]], word) for word in container["args"]]
    return Container(image, name, number, arguments, environment, spec["securityContext"]["runAsUser"])


def call(pod, *command):
    client = Client(pod.ip)
    try:
        client.call("AUTH", PASSWORD)
        return client.call(*command)
    finally:
        client.close()


def probe(pod, kind):
    container = NODE["containers"][0]
    request = container[kind + "Probe"]["httpGet"]
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}
    return get(pod.ip, request["path"], ports[request["port"]])[0] == 200


class Pods(dict):
    """The running pods, by name."""

    def __init__(self, image):
        self.image = image

    def start(self, numbers):
        for name, number in numbers.items():
            self[name] = pod_start(self.image, NODE, name, number)
        for name in numbers:
            self[name].wait_for_log("Ready to accept")

    def publish(self):
        self.image.write("/etc/hosts", "".join(f"{pod.ip} {host_name(name)}\n" for name, pod in self.items()))

    def is_connected(self, pod):
        """The pod has a link to every node, at its current address, and no node is suspected."""
        lines = call(pod, "CLUSTER", "NODES").decode().splitlines()
        return (sorted(line.split()[1] for line in lines if " connected" in line and ",fail" not in line) ==
                sorted(f"{peer.ip}:6379@16379,{host_name(name)}" for name, peer in self.items()))

    def shards(self):
        """Returns (primary, replica, keys) for each shard, or nothing while the cluster has another shape."""
        by_host = {host_name(name).encode(): pod for name, pod in self.items()}
        text = call(self[NAMES[0]], "CLUSTER", "NODES").decode()
        nodes = {words[0]: words for words in map(str.split, text.splitlines())}
        found = []
        for words in nodes.values():
            primary = nodes.get(words[3], [])
            if len(primary) == 9:
                first, last = map(int, primary[8].split("-"))
                found.append((*(by_host[node[1].split(",")[1].encode()] for node in (primary, words)),
                              {key for key in KEYS if first <= key_slot(key) <= last}))
        return found if len({shard[0] for shard in found}) == 3 else []

    def is_healthy(self):
        return (all(self.is_connected(pod) and b"cluster_state:ok" in call(pod, "CLUSTER", "INFO")
                    for pod in self.values()) and
                sum(b"master_link_status:up" in call(pod, "INFO", "replication") for pod in self.values()) == 3 and
                self.shards())

    def wait_until_ready(self):
        eventually("the cluster is healthy", self.is_healthy)
        for pod in self.values():
            eventually(f"{pod.name} is ready", lambda: probe(pod, "readiness"))

    def expect_keys(self):
        eventually("both nodes of each shard have its keys", lambda: [
            {*call(primary, "KEYS", "*")} == {*call(replica, "KEYS", "*")} == keys
            for primary, replica, keys in self.shards()] == [True] * 3)


def test_creation(pods):
    pods.start({name: 1 + i for i, name in enumerate(NAMES)})
    first = pods[NAMES[0]]
    for kind in "startup", "liveness":
        eventually(f"the {kind} probe of a new node passes", lambda: probe(first, kind))
    expect("the readiness of a new node", probe(first, "readiness"), False)
    # An outdated record leads to another pod.
    pods.image.write("/etc/hosts", "".join(f"{first.ip} {host_name(name)}\n" for name in NAMES))
    keeper = pod_start(pods.image, KEEPER, "keeper", 100)
    keeper.wait_for_log("announces another host name")
    pods.publish()
    keeper.wait_for_log("Created the cluster")
    pods.wait_until_ready()
    expect("shards on one machine", [machine(primary.name) == machine(replica.name) for primary, replica, _ in pods.shards()],
           [False] * 3)
    # redis-cli follows the redirections to host names.
    script = "".join(f"set {key.decode()} value\n" for key in KEYS)
    replies = first.exec("sh", "-c", 'printf %s "$0" | redis-cli -c', script).stdout
    expect("SET", (replies.count("OK\n"), ".shop.svc:6379" in replies), (len(KEYS), True))
    pods.expect_keys()
    return keeper


def test_new_addresses(pods):
    # Without the replicas, the primaries do not wait for a handover.
    primaries, replicas, _ = zip(*pods.shards())
    stop(*replicas)
    stop(*primaries)
    pods.start({name: 11 + i for i, name in enumerate(NAMES)})
    pods.publish()
    pods.wait_until_ready()
    pods.expect_keys()


def test_exchanged_addresses(pods):
    """After a crash of all pods, a replica finds the primary of another shard at the address of its own."""
    (primary, replica, keys), (other, _, _) = (shard for shard in pods.shards() if shard[2])
    order = [other, primary, *(pod for pod in pods.values() if pod not in (other, primary))]
    numbers = {pod.name: int(order[(i + 1) % len(order)].ip.split(".")[3]) for i, pod in enumerate(order)}
    eventually("the AOFs are written", lambda: all(
        b"aof_rewrite_in_progress:0" in (info := call(pod, "INFO", "persistence")) and b"aof_has_dataset:1" in info
        for pod in pods.values()))
    expect("CLUSTER SAVECONFIG", call(replica, "CLUSTER", "SAVECONFIG"), b"OK")
    stop(*pods.values(), kill=True)
    pods.start({replica.name: numbers.pop(replica.name)})
    pods[replica.name].wait_for_log("Replicating from the primary " + primary.ip)
    pods.start({other.name: numbers.pop(other.name)})
    pods[replica.name].wait_for_log("Another node has the primary's address")
    expect("the replica's keys", {*call(pods[replica.name], "KEYS", "*")}, keys)
    pods.start(numbers)
    pods.publish()
    # The keeper of Compose, and of the examples.
    pod_start(pods.image, KEEPER, "keeper", 101, ["slotwire-cluster-keeper", "1", *map(host_name, NAMES)])
    pods.wait_until_ready()
    pods.expect_keys()


def main():
    with own_image() as image:
        pods = Pods(image)
        keeper = test_creation(pods)
        test_new_addresses(pods)
        stop(keeper)
        test_exchanged_addresses(pods)


end_with(main)
