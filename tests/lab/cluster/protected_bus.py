"""protected_bus.py create|upgrade|loopback: the cluster bus with default settings. The lab's last node is an outsider."""
import subprocess
import sys
import time

from tests.lib.cluster import BINARY, Ours, all_agree, all_ok, end_with, expect, ok, within
from tests.lib.cluster_cli import run
from tests.lib.kernel_node import Host, Kernel
from tests.lib.resp import Error
from tests.lib.stock import info

MODE = "cluster-bus-port-protected-mode"
SECRET = "0123456789abcdef" * 2


def number(node, name):
    return int(info(node, "everything")[name])


def known(node):
    return sum(b"handshake" not in line for line in node.call("CLUSTER", "NODES").splitlines())


def refused(node, cause, *command):
    reply = node.call(*command)
    expect(f"{command}: {reply!r}", isinstance(reply, Error) and cause in reply, True)


def expect_excluded(outsider, member):
    before = known(member), number(member, "bus_auth_failures"), number(outsider, "bus_auth_failures")
    ok(outsider, "CLUSTER", "MEET", member.host, member.port)
    within(30, "both nodes count the attempt", lambda: number(member, "bus_auth_failures") > before[1] and
           number(outsider, "bus_auth_failures") > before[2])
    expect("the known nodes", (known(member), known(outsider)), (before[0], 1))


def create():
    *members, outsider = [Ours(i) for i in range(1, 5)]
    first = members[0]
    refused(first, b"confined to the loopback", "CLUSTER", "MEET", members[1].host, 6379)
    ok(outsider, "CONFIG", "SET", MODE, "no")
    expect_excluded(outsider, first)
    for text, cause in ("short", b"32 characters"), ("none", b"one secret"), (SECRET + "\nnone", b"one secret"):
        refused(first, cause, "CLUSTER", "SETSECRET", text)

    ok(first, "CLUSTER", "SETSECRET", SECRET)  # as after an interrupted run
    run("create", *members, "--replicas", 0, "--force", "--yes")
    all_agree(members)
    secret, = {node.file("cluster-secret").read_text() for node in members}
    expect("a new secret", (len(secret), secret == SECRET), (64, False))
    expect_excluded(outsider, first)
    refused(first, b"knows other nodes", "CLUSTER", "SETSECRET", SECRET)
    refused(first, b"would cut this node off", "CONFIG", "SET", "cluster-secret-file", "")
    shown = repr([first.lab("log"), first.call("SLOWLOG", "GET", -1), first.call("CONFIG", "GET", "*")])
    expect("the slow log has the command", "SETSECRET" in shown, True)
    expect("a secret is shown", secret in shown or SECRET in shown, False)

    first.kill()
    first.start()
    expect("the secret after a restart", number(first, "cluster_secret_required"), 1)
    all_agree(members)
    outsider.stop()
    outsider.file("cluster-secret").write_text(secret)
    outsider.start()
    ok(outsider, "CLUSTER", "MEET", first.host, first.port)
    within(30, "a node with a copy of the file joins", lambda: known(outsider) == 4)

    outsider.stop()
    outsider.append("slotwire.conf", "enable-protected-configs yes")
    outsider.file("other").mkdir()
    outsider.start()
    ok(outsider, "CONFIG", "SET", "dir", "other")
    expect("the secret after CONFIG SET dir", outsider.file("other/cluster-secret").read_text(), secret)


def upgrade():
    """The nodes form a cluster with an open bus, which no directive records, as with an earlier release."""
    members = [Ours(i) for i in range(1, 4)]
    for node in members:
        ok(node, "CONFIG", "SET", MODE, "no")
    run("create", *members, "--replicas", 0, "--force", "--yes")
    expect("a secret for an open bus", number(members[0], "cluster_secret_required"), 0)
    refused(members[0], b"would cut this node off", "CONFIG", "SET", MODE, "yes")
    members[0].stop()
    expect("a start without a secret", "would cut this node off from the member 10.77.0." in members[0].refusal(), True)
    for lines in ("none", SECRET), (SECRET, "none"), (SECRET,):
        for node in members:
            node.file("cluster-secret").write_text("\n".join(lines))
            if node is members[0] and lines[0] == "none":
                node.start()
            ok(node, "CONFIG", "SET", "cluster-secret-file", "cluster-secret")
        time.sleep(1)
    for node in members:
        node.stop()
        node.start()
        all_agree(members)
        all_ok(members)


def config_test(node):
    return subprocess.run([BINARY, "--test-config", node.config, "--nic", "kernel"], capture_output=True, text=True)


def loopback():
    """Real processes with default settings, which listen on all addresses of their host."""
    host, outsider = Host(10), Ours(1)
    directives = "cluster-enabled yes", "requirepass password"
    with Kernel(host, *directives, port=7001) as one, Kernel(host, *directives, port=7002) as two:
        with host.inside():
            subprocess.run(["env", "REDISCLI_AUTH=password", BINARY, "cluster", "create", "127.0.0.1:7001", "127.0.0.1:7002",
                            "--replicas", "0", "--force", "--yes"], check=True)
        for node in one, two:
            ok(node, "AUTH", "password")
        all_ok([one, two])
        expect("INFO", [number(one, "cluster_" + name) for name in ("secret_required", "bus_confined", "bus_exposed")],
               [0, 1, 0])
        expect_excluded(outsider, one)
        expect("--test-config on the loopback", config_test(one).returncode, 0)

    with Kernel(host, "cluster-enabled yes", "protected-mode no") as node:
        ok(node, "CONFIG", "SET", MODE, "no")
        ok(node, "CLUSTER", "MEET", outsider.host, outsider.port)
        within(30, "the nodes meet", lambda: known(node) == 2)
        ok(node, "CLUSTER", "SAVECONFIG")
        done = config_test(node)
        expect(done.stderr, (done.returncode, "would cut this node off" in done.stderr), (1, True))
        with open(node.directory + "/cluster-secret", "w") as file:
            file.write(SECRET)
        expect("--test-config with a stored secret", config_test(node).returncode, 0)


end_with({"create": create, "upgrade": upgrade, "loopback": loopback}[sys.argv[1]])
