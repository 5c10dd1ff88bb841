"""The address that "slotwire cluster" is given need not be a node's own, and may lead to another node each time."""
import contextlib
import itertools
import socket
import threading

from tests.lib.cluster import all_agree, expect, ok, within
from tests.lib.cluster_cli import AT_RISK, run
from tests.lib.sites import run_cases
from tests.lib.standby import clusters

HOST = "10.77.0.254"
ports = itertools.count(7000)


def background(function, *arguments):
    def quietly():
        with contextlib.suppress(OSError):
            function(*arguments)

    threading.Thread(target=quietly, daemon=True).start()


def forward(source, target):
    with source, target:
        while data := source.recv(65536):
            target.sendall(data)


def balancer(nodes):
    """Returns an address that passes each connection to the next of the nodes, as a Kubernetes Service does."""
    listener, port = socket.socket(), next(ports)
    listener.bind((HOST, port))
    listener.listen()

    def serve():
        for node in itertools.cycle(nodes):
            client, server = listener.accept()[0], socket.socket()
            server.connect((node.host, node.port))
            background(forward, client, server)
            background(forward, server, client)

    background(serve)
    return "%s:%d" % (HOST, port)


def service():
    cluster, = clusters((3, 1))
    cluster.fill(100)
    nodes, directory = cluster.nodes, "/backup"
    address = balancer(nodes)
    run("diagnose", address, shows=["Every shard serves"])
    for start in range(len(nodes)):
        for command in "diagnose", "check":
            direct = run(command, nodes[start])
            expect("the report of " + command, run(command, balancer(nodes[start:] + nodes[:start])), direct)
    run("backup", balancer(nodes), directory)
    run("restore", balancer(nodes), directory, "--flush", "--yes", shows=["100 keys"])
    run("reshard", balancer(nodes), "--slots", "0-9", "--to", nodes[2].id(), "--yes")
    all_agree(nodes)
    expect("the new owner", cluster.owner(0, cluster.ranges()).host, nodes[2].host)
    run("drain", balancer(nodes), "--node", nodes[0].id(), shows=["%s:6379 can be stopped" % nodes[0].host])


def announce_client(cluster, node, directive, value, address):
    ok(node, "CONFIG", "SET", "cluster-announce-client-" + directive, value)
    line = ("%s %s@" % (node.id(), address)).encode()
    within(30, "all nodes list " + address, lambda: all(line in other.call("CLUSTER", "NODES") for other in cluster.nodes))


def forwarded_port():
    """The given address still names the node, and is used if the tool cannot reach the announced one."""
    cluster, = clusters((3, 1))
    replica = cluster.nodes[-1]
    address = balancer([replica])
    run("drain", address, "--node", address, shows=["can be stopped"])
    announce_client(cluster, replica, "port", 1, replica.host + ":1")
    expect("a warning", "Warning" in run("diagnose", address, shows=["Every shard serves"]), False)


def address_of_another_member():
    """A pod can get the address that the cluster still lists for another one."""
    cluster, = clusters((3, 0))
    seed, one, other = cluster.nodes
    announce_client(cluster, one, "ipv4", other.host, other.host + ":6379")
    report = run("diagnose", seed, code=AT_RISK, shows=["another ID than the member " + one.id()])
    expect("a split brain", "SPLIT BRAIN" in report, False)


run_cases(service, forwarded_port, address_of_another_member)
