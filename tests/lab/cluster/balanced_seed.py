"""The address that "slotwire cluster" is given need not be a node's own, and may lead to another node each time."""
import contextlib
import itertools
import socket
import threading

from tests.lib.cluster import all_agree, expect, ok, within
from tests.lib.cluster_cli import AT_RISK, await_run, run
from tests.lib.sites import NODES, boot, is_primary, run_cases
from tests.lib.standby import clusters

HOST = "10.77.0.254"
ports = itertools.count(7000)


def background(function, *arguments):
    def quietly():
        with contextlib.suppress(OSError):
            function(*arguments)

    threading.Thread(target=quietly, daemon=True).start()


def forward(source, target, hidden=b""):
    with source, target:
        while data := source.recv(65536):
            target.sendall(data.replace(hidden, b"x" * len(hidden)))


def balancer(nodes, hidden=b""):
    """Returns an address that passes each connection to the next of the nodes, as a Kubernetes Service does.
    It overwrites the text `hidden` in the replies."""
    listener, port = socket.socket(), next(ports)
    listener.bind((HOST, port))
    listener.listen()

    def serve():
        for node in itertools.cycle(nodes):
            client, server = listener.accept()[0], socket.socket()
            server.connect((node.host, node.port))
            background(forward, client, server)
            background(forward, server, client, hidden)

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


def publish(cluster, node):
    """Forwards a port to the node, which announces it to clients. Returns that address."""
    address = balancer([node])
    ok(node, "CONFIG", "SET", "cluster-announce-client-ipv4", HOST)
    announce_client(cluster, node, "port", address.split(":")[1], address)
    return address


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
    report = run("diagnose", publish(cluster, seed), code=AT_RISK, shows=["another ID than the member " + one.id()])
    expect("a split brain", "SPLIT BRAIN" in report, False)


def behind_nat():
    """The addresses for clients lead nowhere from the nodes' network."""
    nodes = NODES[:6]
    for node, zone in zip(nodes, "abcabc"):
        boot(node, "availability-zone " + zone, "cluster-announce-client-ipv4 " + HOST,
             "cluster-announce-client-port %d" % next(ports))
    run("create", *nodes[:4], "--yes", "--force")
    run("reconcile", *nodes, "--replicas", 1, "--yes", shows=["matches the list"], timeout=())
    for seed in nodes[0], balancer(nodes):
        await_run("check", seed, shows=["survives"])
        run("diagnose", seed, shows=["Every shard serves"])
    run("backup", nodes[0], "/behind-nat")
    run("rebalance", nodes[0], "--weight", "%s=2" % next(filter(is_primary, nodes)), "--yes", shows=["Moved"])
    run("drain", nodes[0], "--node", nodes[1], shows=["can be stopped"])


def earlier_build_behind_nat():
    """It has this version, but reports no internal addresses, so the listed ones must do."""
    cluster, = clusters((3, 0))
    for node in cluster.nodes:
        announce_client(cluster, node, "port", 1, node.host + ":1")
    addresses = [balancer([node], hidden=b"cluster_internal_addresses") for node in cluster.nodes]
    run("reconcile", *addresses, "--replicas", 0, "--yes", "--wait", 3, shows=["matches the list"], timeout=())


def outside_nat():
    """A tool that is given an address for clients uses those of the other nodes too."""
    cluster, = clusters((3, 0))
    addresses = [publish(cluster, node) for node in cluster.nodes]
    run("reshard", addresses[0], "--slots", 0, "--to", addresses[2], "--yes", shows=["to " + addresses[2], "Moved"])


def out_of_reach():
    """The tool's own failure to connect is no reason for a recovery."""
    cluster, = clusters((3, 0))
    seed, *others = cluster.nodes
    for node in others:
        announce_client(cluster, node, "port", 1, node.host + ":1")
    report = run("diagnose", publish(cluster, seed), code=AT_RISK, shows=["cannot reach %s:1" % others[0].host])
    expect("the advice", [text for text in ("has stopped", "FORGET", "restore", "TAKEOVER") if text in report], [])


def list_from_windows():
    cluster, = clusters((3, 0))
    first, *others = (node.host + ":6379\r" for node in cluster.nodes)
    for words in ["\ufeff" + first, *others, "\r"], ["\ufeff\r", first, *others]:
        run("reconcile", *words, "--replicas", 0, "--dry-run", shows=["matches the list"], timeout=())
    run("reshard", first, "--to", others[0], "--from", first, "--dry-run", shows=["Move "])
    run("check", first + others[0], code=2, shows=["character \\x0d"])
    run("reconcile", first, "", "--replicas", 0, "--prune", "--yes", code=2, shows=["Invalid address"])


run_cases(service, forwarded_port, address_of_another_member, behind_nat, earlier_build_behind_nat, outside_nat,
          out_of_reach, list_from_windows)
