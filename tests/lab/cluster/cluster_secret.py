#!/usr/bin/env python3
"""cluster_secret.py certificates|rotation|mismatch: names in certificates and the cluster secret on real processes, changes
of the secret, or the reports of nodes whose secrets differ. The last node of the lab is an outsider."""
import contextlib
import socket
import ssl
import subprocess
import sys
import time

from tests.lib import tls
from tests.lib.bus_member import PING, frame
from tests.lib.cluster import Ours, all_agree, all_ok, await_link, end_with, expect, key_slot, ok, slot_owners, within
from tests.lib.cluster_cli import await_run, run
from tests.lib.shard_writer import ShardWriter
from tests.lib.stock import info

FIRST, SECOND = "first-secret-" * 3, "second-secret-" * 3
WARNING = "has a password, but its cluster bus is open"


def number(node, name):
    return int(info(node, "everything")[name])


def load(node, *lines):
    node.file("secret").write_text("\n".join(lines) + "\n")
    ok(node, "CONFIG", "SET", "cluster-secret-file", "secret")


def change(nodes, old, new, pause):
    for lines in (old, new), (new, old), (new,):
        for node in nodes:
            load(node, *lines)
            time.sleep(pause)


def table(node):
    """CLUSTER NODES without times, link states and unfinished handshakes."""
    rows = [line.split() for line in node.call("CLUSTER", "NODES").splitlines() if b"handshake" not in line]
    return sorted(row[:4] + row[6:7] + row[8:] for row in rows)


def claim_all(outsider):
    ok(outsider, "CLUSTER", "SET-CONFIG-EPOCH", 1000)
    ok(outsider, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)


def expect_excluded(outsider, member, port):
    """Each of the two meets the other."""
    before, failures = table(member), number(member, "bus_auth_failures")
    received = number(outsider, "bus_frames_received")
    ok(outsider, "CLUSTER", "MEET", member.host, port, 16379, "FORCE")
    ok(member, "CLUSTER", "MEET", outsider.host, port, 16379, "FORCE")
    within(30, "the attempts are counted", lambda: number(member, "bus_auth_failures") >= failures + 2)
    expect("the member's table", table(member), before)
    expect("nodes that the outsider knows", len(table(outsider)), 1)
    expect("messages that it has received", number(outsider, "bus_frames_received"), received)


def test_both_sides_report(one, other):
    """Only one node connects in each case, so each side must notice the failure by itself."""
    for secrets in (FIRST, SECOND), (FIRST, "none"), ("none", FIRST), (FIRST, None):
        for node, secret in zip((one, other), secrets):
            if secret:
                load(node, secret)
            else:
                ok(node, "CONFIG", "SET", "cluster-secret-file", "")
                node.stop()
                node.start()
        time.sleep(11)  # the handshakes expire, and the log takes another line
        sides = (one, b"a link to " + other.host.encode()), (other, b"a link from " + one.host.encode())
        before = [(number(node, "bus_auth_failures"), node.lab("log").count(line)) for node, line in sides]
        ok(one, "CLUSTER", "MEET", other.host, 6379)
        for (node, line), (failures, lines) in zip(sides, before):
            within(10, f"{node} counts and logs {secrets}",
                   lambda: number(node, "bus_auth_failures") > failures and node.lab("log").count(line) > lines)
    load(one, "none")
    time.sleep(3)
    before = [number(node, "bus_auth_failures") for node in (one, other)]
    ok(one, "CLUSTER", "MEET", other.host, 6379)
    within(10, "the nodes meet", lambda: len(table(one)) == len(table(other)) == 2)
    # A link that ends before its first reply looks like a rejection.
    within(10, "their handshake is complete", lambda: b"handshake" not in one.call("CLUSTER", "NODES"))
    other.kill()
    time.sleep(3)
    expect("failures with a peer that matches or is down", number(one, "bus_auth_failures"), before[0])
    other.start()


def auth_calls(node):
    return info(node, "commandstats").get("cmdstat_auth")


def expect_no_password(replica, primary):
    """The replica reconnects to a primary that must fail its check."""
    before, attempts = auth_calls(primary), number(primary, "total_connections_received")
    expect("CLIENT KILL", replica.call("CLIENT", "KILL", "TYPE", "master"), 1)
    within(30, "two attempts", lambda: number(primary, "total_connections_received") >= attempts + 2)
    expect("AUTH commands", auth_calls(primary), before)


def expect_replication(primary, replica):
    await_link(replica)
    within(30, "a write", lambda: primary.call("SET", "a", "v" * 300000) == b"OK")
    within(30, "the replica has it", lambda: primary.call("WAIT", 1, 1000) == 1)


def test_changes(members, primary):
    """Each mixed state lasts longer than the node timeout, or all nodes change together."""
    before = [table(node) for node in members]
    writer = ShardWriter([(primary.host, primary.port)], b"a", pause=0.02)
    start = time.monotonic()
    writer.start()
    for pause in 1.2, 0:
        for old, new in ("none", FIRST), (FIRST, SECOND), (SECOND, "none"):
            change(members, old, new, pause)
            time.sleep(2)
            for node in members:
                expect("INFO", (number(node, "cluster_secret_required"), number(node, "cluster_bus_exposed")),
                       (new != "none", new == "none"))
                expect("a link is down", b"disconnected" in node.call("CLUSTER", "NODES"), False)
    writer.finish()
    expect("roles, epochs and slots", [table(node) for node in members], before)
    expect("errors and lost writes", (writer.errors, writer.lost(primary)), ([], []))
    print("longest pause between writes: %.3f s" % writer.silence(start))


def test_bad_files(node):
    for text, cause in ("", b"is empty"), (FIRST[:31], b"at least 32"), (FIRST * 200, b"larger"), (FIRST + " x", b"spaces"):
        node.file("bad").write_text(text)
        error = node.call("CONFIG", "SET", "cluster-secret-file", "bad")
        expect(error, (cause in error, b"first" in error), (True, False))
    expect("the setting", node.call("CONFIG", "GET", "cluster-secret-file")[1], b"secret")
    expect("the secret is required", number(node, "cluster_secret_required"), 1)


def rotation():
    *members, outsider = [Ours(i) for i in range(1, 7)]
    run("create", *members, "--yes")
    all_agree(members)
    owners = slot_owners(members[0], members)
    primary, other = owners[key_slot(b"a")], owners[0]
    replica = next(node for node in members if info(node).get("master_host") == primary.host)
    await_run("check", primary, shows=[WARNING])
    expect("warnings at startup", primary.lab("log").count(WARNING.encode()), 1)
    test_changes(members, primary)

    change(members, "none", FIRST, 0.1)
    expect("check warns", WARNING in await_run("check", primary), False)
    test_bad_files(primary)
    claim_all(outsider)
    for secret in "none", SECOND:
        load(outsider, secret)
        for member in primary, members[4]:
            expect_excluded(outsider, member, 6379)
            time.sleep(2)  # the handshakes expire

    for node in members:
        ok(node, "CONFIG", "SET", "cluster-node-timeout", 30000)
        ok(node, "CONFIG", "REWRITE")
    time.sleep(2)
    for secret in "none", SECOND:
        before = auth_calls(primary)
        load(primary, secret)
        ok(other, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 0, "NODE", primary.id())
        within(30, "the migration fails", lambda: b"failed" in other.call("CLUSTER", "GETSLOTMIGRATIONS")[0])
        expect("AUTH commands of the migration", auth_calls(primary), before)
        expect_no_password(replica, primary)
        load(primary, FIRST)
        expect_replication(primary, replica)
        await_run("check", primary)
    run("reshard", primary, "--to", primary.id(), "--slots", "0-9", "--yes")

    time.sleep(3)
    other.stop()
    time.sleep(1)
    expect("a shutdown counts as a crash", b"has died" in primary.lab("log"), False)
    other.start()
    await_run("check", primary)
    primary.kill()
    within(15, "a failover before the node timeout", lambda: replica.call("ROLE")[0] == b"master")
    primary.file("secret").unlink()
    expect("a start without the file", "cluster-secret-file 'secret': No such file" in primary.refusal(), True)
    primary.file("secret").write_text(FIRST)
    primary.start()
    expect_replication(replica, primary)
    for node in members:
        shown = repr([node.lab("log"), node.call("INFO", "everything"), node.call("CONFIG", "GET", "*"),
                      node.file("slotwire.conf").read_text()])
        expect("a secret is shown", FIRST[:12] in shown or SECOND[:12] in shown, False)


def present(node, name):
    ok(node, "CONFIG", "SET", "tls-cert-file", tls.path(name + ".crt"), "tls-key-file", tls.path(name + ".key"))


def bus_answers(node, name):
    """Sends a PING with this certificate, and offers a TLS session from the client port."""
    context = tls.context(name)
    with context.wrap_socket(socket.create_connection((node.host, 6380), 30), server_hostname=node.host) as client:
        client.sendall(b"PING\r\n")
        client.recv(7)
        session = client.session
    with contextlib.suppress(ssl.SSLError, ConnectionError):
        with context.wrap_socket(socket.create_connection((node.host, 16379), 30), server_hostname=node.host,
                                 session=session) as link:
            link.sendall(frame(PING))
            return link.recv(4) == b"RCmb"
    return False


def has_short_heartbeats(node):
    """Returns true if the messages of one second average at most 64 bytes. Only a short heartbeat is that small."""
    before = node.info()
    time.sleep(1)
    after = node.info()
    size, count = (int(after[name]) - int(before[name])
                   for name in ("cluster_stats_bytes_received", "cluster_stats_messages_received"))
    return 0 < size <= 64 * count


def certificates():
    primary, replica, outsider = [Ours(i) for i in (1, 2, 3)]
    members = [primary, replica]
    subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -keyout app.key -out app.crt "
                   "-subj /CN=app -CA ca.crt -CAkey ca.key".split(), cwd=tls.DIRECTORY, check=True, capture_output=True)
    expect("a client's certificate, without names", bus_answers(primary, "app"), True)
    metrics = subprocess.check_output(["curl", "-s", "--noproxy", "*", "http://%s:9121/metrics" % primary.host])
    expect("the status page's metric", b"\nslotwire_cluster_bus_exposed 1" in metrics, True)
    for node in members:
        ok(node, "CONFIG", "SET", "tls-expected-peer-name", "other.lab node-1.lab")
    expect("with names", (bus_answers(primary, "app"), bus_answers(primary, "node")), (False, True))
    for replication, exposed in ("no", 1), ("yes", 0):
        ok(primary, "CONFIG", "SET", "tls-replication", replication)
        expect("exposed", number(primary, "cluster_bus_exposed"), exposed)
    ok(primary, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    ok(replica, "CLUSTER", "MEET", primary.host, 6380, 16379)
    all_ok(members)
    ok(replica, "CLUSTER", "REPLICATE", primary.id())
    expect_replication(primary, replica)
    present(primary, "app")
    expect_no_password(replica, primary)
    present(primary, "node")
    present(outsider, "app")
    claim_all(outsider)
    expect_excluded(outsider, primary, 6380)

    change(members, "none", FIRST, 0)
    expect("a node's certificate, without the secret", bus_answers(primary, "node"), False)
    for use_tls in "yes", "no":
        for node in members:
            ok(node, "CONFIG", "SET", "tls-replication", use_tls)
        replica.call("CLIENT", "KILL", "TYPE", "master")
        within(30, "the port", lambda: info(replica)["master_port"] == ("6380" if use_tls == "yes" else "6379"))
        expect_replication(primary, replica)
    within(30, "the bus works", lambda: b" connected 0-16383" in replica.call("CLUSTER", "NODES"))
    within(30, "the heartbeats are short", lambda: has_short_heartbeats(primary))
    ok(outsider, "CLUSTER", "RESET")


end_with({"rotation": rotation, "certificates": certificates,
          "mismatch": lambda: test_both_sides_report(Ours(1), Ours(2))}[sys.argv[1]])
