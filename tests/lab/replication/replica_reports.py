"""What a replica reports about the age of its data, and a primary about its replicas, over a link that is slow or half open."""
import contextlib
import socket
import tempfile
import threading
import time

from tests.lib.cluster import STOCK_IP, Stock, await_link, expect, ok, within
from tests.lib.resp import Client, Error
from tests.lib.sites import NODES, boot, run_cases
from tests.lib.stock import info

NO_DELAY = "repl-diskless-sync-delay 0"
LIMIT_MS = 1500  # far below repl-ping-replica-period
SLACK_S = 0.1  # between a reply to a write and its entry in the log


class Relay(contextlib.AbstractContextManager):
    """While it is slow, it passes 2 kB/s from the primary on each connection, so bytes keep arriving but get older."""

    def __init__(self, primary):
        self.primary, self.host, self.port = primary, STOCK_IP, 7610
        self.is_slow, self.replica_ends, self.primary_ends = False, [], []
        self.listener = socket.create_server((self.host, self.port), reuse_port=True)
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                self.replica_ends.append(self.listener.accept()[0])
                self.primary_ends.append(socket.create_connection((self.primary.host, self.primary.port)))
                ends = self.primary_ends[-1], self.replica_ends[-1]
                for arguments in (*ends, True), (*ends[::-1], False):
                    threading.Thread(target=self.forward, args=arguments, daemon=True).start()

    def forward(self, source, target, may_be_slow):
        with contextlib.suppress(OSError):
            while data := source.recv(200 if may_be_slow and self.is_slow else 65536):
                target.sendall(data)
                if may_be_slow and self.is_slow:
                    time.sleep(0.1)

    def __exit__(self, *_):
        shut_down(self.listener, *self.replica_ends, *self.primary_ends)
        self.listener.close()


def shut_down(*sockets):
    for end in sockets:
        with contextlib.suppress(OSError):
            end.shutdown(socket.SHUT_RDWR)


def started(count, *directives):
    nodes = NODES[:count]
    for node in nodes:
        boot(node, NO_DELAY, *directives)
    return nodes


def follow(replica, primary):
    ok(replica, "REPLICAOF", primary.host, primary.port)
    await_link(replica)


def lag_ms(replica):
    return int(info(replica, "slotwire")["replica_lag_ms"])


def expect_lag_is_bound(primary, relay, reader):
    """Writes faster than the link carries, until the reader's value was overwritten twice the limit ago."""
    ok(primary, "SET", "version", 0)
    within(10, "the lag is known", lambda: lag_ms(reader) >= 0 and reader.call("GET", "version") == b"0")
    relay.is_slow = True
    overwritten, age = [], 0
    while age * 1000 < 2 * LIMIT_MS:
        ok(primary, "MSET", "version", len(overwritten) + 1, "padding", "x" * 1000)
        overwritten.append(time.monotonic())
        time.sleep(0.1)
        asked, lag = time.monotonic(), lag_ms(reader)
        version = int(reader.call("GET", "version"))
        age = asked - overwritten[version] if version < len(overwritten) else 0
        expect("replica_lag_ms %d covers an age of %.3f s" % (lag, age), lag / 1000 + SLACK_S >= age, True)
    ok(reader, "CONFIG", "SET", "replica-max-lag-ms", LIMIT_MS)
    expect("a read of old data", reader.call("GET", "version").split()[0], b"MASTERDOWN")
    relay.is_slow = False
    within(30, "reads are served again", lambda: reader.call("GET", "version") == b"%d" % len(overwritten))
    time.sleep(2 * LIMIT_MS / 1000)
    within(3, "reads are served while the primary is idle", lambda: not isinstance(reader.call("GET", "version"), Error))


def slow_link():
    primary, replica = started(2)
    with Relay(primary) as relay:
        follow(replica, relay)
        expect_lag_is_bound(primary, relay, replica)


def slow_link_above_a_chain():
    primary, middle, lower, leaf = started(4)
    with Relay(primary) as relay:
        for replica, upstream in (middle, relay), (lower, middle), (leaf, lower):
            follow(replica, upstream)
        expect_lag_is_bound(primary, relay, leaf)


def restricted_user():
    """The permissions of a replica suffice for the probe, which also survives CLIENT KILL."""
    primary, replica = started(2, "masteruser copy", "masterauth secret", "user copy on >secret +psync +replconf +ping")
    follow(replica, primary)
    within(10, "the lag is known", lambda: lag_ms(replica) >= 0)
    expect("the denied commands", primary.call("ACL", "LOG"), [])
    expect("the killed clients", primary.call("CLIENT", "KILL", "TYPE", "normal", "USER", "copy"), 1)
    time.sleep(3)
    within(3, "the lag is refreshed", lambda: 0 <= lag_ms(replica) < LIMIT_MS)


def half_open_links():
    """The primary's ends of two earlier connections stay open, and the replica has acknowledged the write on them."""
    primary, replica = started(2, "appendonly yes")
    with Relay(primary) as relay:
        follow(replica, relay)
        ok(primary, "SET", "key", 1)
        expect("WAITAOF", primary.call("WAITAOF", 0, 1, 0)[1], 1)
        for links in 2, 3:
            shut_down(*relay.replica_ends)
            within(10, "the replica reconnects", lambda n=links: info(primary, "stats")["sync_partial_ok"] == str(n - 1))
            expect("WAITAOF", primary.call("WAITAOF", 0, 1, 0)[1], 1)
            expect("the links", info(primary)["connected_slaves"], str(links))
        expect("WAIT", primary.call("WAIT", 3, 300), 1)
        expect("WAITAOF", primary.call("WAITAOF", 0, 3, 300)[1], 1)
        ok(primary, "CONFIG", "SET", "min-replicas-to-write", 2, "min-replicas-max-lag", 3600)
        time.sleep(0.3)
        expect("the good replicas", info(primary)["min_slaves_good_slaves"], "1")
        expect("a write", primary.call("SET", "key", 2).split()[0], b"NOREPLICAS")


def new_address():
    """The test plays a cluster node that returns at another address, while its former connection stays open."""
    primary, replica = started(2)
    follow(replica, primary)
    ok(primary, "SET", "key", 1)
    fields, links = info(primary), []
    for node_id, address, copies in ("a", "10.0.0.1", 2), ("a", "10.0.0.2", 2), ("b", "10.0.0.3", 3):
        link = Client(primary.host, primary.port)
        links.append(link)
        ok(link, "REPLCONF", "listening-port", 6379, "ip-address", address, "set-cluster-node-id", node_id * 40)
        reply = link.call("PSYNC", fields["master_replid"], int(fields["master_repl_offset"]) + 1)
        expect("PSYNC", reply, b"CONTINUE")
        link.send("REPLCONF", "ACK", fields["master_repl_offset"])
        expect("WAIT", primary.call("WAIT", copies, 0), copies)
        expect("WAIT for one more", primary.call("WAIT", copies + 1, 300), copies)


def new_address_outside_a_cluster():
    """The replica returns at another address, and an acknowledgement arrives late on its former connection."""
    primary, replica = started(2)
    with Relay(primary) as relay:
        follow(replica, relay)
        ok(primary, "SET", "key", 1)
        expect("WAIT", primary.call("WAIT", 1, 0), 1)
        former, offset = relay.primary_ends[0], info(primary)["master_repl_offset"]
        ok(replica, "CONFIG", "SET", "replica-announce-ip", "10.0.0.2")
        shut_down(*relay.replica_ends)
        within(10, "the replica reconnects", lambda: info(primary, "stats")["sync_partial_ok"] == "1")
        expect("WAIT", primary.call("WAIT", 1, 0), 1)
        expect("WAIT for one more", primary.call("WAIT", 2, 1500), 1)
        former.sendall(2 * ("REPLCONF ACK %s\r\n" % offset).encode())
        expect("WAIT after the late acknowledgement", primary.call("WAIT", 2, 1500), 1)
        expect("the links", info(primary)["connected_slaves"], "2")


def shared_address():
    """Behind NAT, two replicas can have one address. Both count, although no client writes."""
    primary, *replicas = started(3, "replica-announce-ip 10.0.0.1", "replica-announce-port 6379", "repl-ping-replica-period 3600",
                                 "repl-timeout 7200", "min-replicas-to-write 2")
    for replica in replicas:
        follow(replica, primary)
    within(10, "both count", lambda: info(primary)["min_slaves_good_slaves"] == "2")


def other_server():
    """Redis or Valkey is the primary, and then the middle of a chain, where it cannot tell the age of its data."""
    replica, root = started(2, "empty-primary-restart serve")
    with tempfile.TemporaryDirectory() as directory:
        server = Stock(7611, directory, "--repl-diskless-sync-delay", "0")
        try:
            with Relay(server) as relay:
                follow(replica, relay)
                expect_lag_is_bound(server, relay, replica)
            ok(server, "ACL", "SETUSER", "copy", "on", ">secret", "+psync", "+replconf", "+ping")
            ok(replica, "CONFIG", "SET", "masteruser", "copy", "masterauth", "secret")
            follow(replica, server)
            within(30, "the log has the missing permission", lambda: "NOPERM" in replica.file("slotwire.log").read_text())
            ok(server, "ACL", "SETUSER", "copy", "+info")
            follow(server, root)
            within(30, "the log has the cause", lambda: "the age of its data" in replica.file("slotwire.log").read_text())
            expect("the lag", lag_ms(replica), -1)
        finally:
            server.kill()


run_cases(slow_link, slow_link_above_a_chain, restricted_user, half_open_links, new_address, new_address_outside_a_cluster,
          shared_address, other_server)
