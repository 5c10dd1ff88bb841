#!/usr/bin/env python3
"""Tests configs/monitoring. Prometheus scrapes nine nodes, and runs the shipped rules with shorter durations. Every
dashboard query must return data. Every alert must be inactive at first, fire after its cause, and end after the repair.

Four independent groups of nodes suffer their faults concurrently. Arguments such as site_faults select some of them."""
import concurrent.futures
import contextlib
import ctypes
import itertools
import json
import math
import os
import pathlib
import re
import resource
import socket
import subprocess
import sys
import time
import traceback

from tests.lib import mock_nic, sync
from tests.lib.cases import selected
from tests.lib.cluster import ROOT, Failed, Ours, all_ok, end_with, expect, within
from tests.lib.dnsmasq import Dnsmasq
from tests.lib.kernel_node import Host, Shared
from tests.lib.resp import Client, Closed
from tests.lib.scrape import PORT, Prometheus
from tests.lib.scrubbing import await_replicas, damage, scrub
from tests.lib.stock import field

LAB = pathlib.Path(os.environ["LAB_DIR"])
RULES = pathlib.Path(ROOT, "configs/monitoring/alerts.yml")
DASHBOARD = pathlib.Path(ROOT, "configs/monitoring/dashboard.json")
RUNBOOK = pathlib.Path(ROOT, "docs/operations/alerts.md")
SPEEDUP = 100
PATIENCE_S = 60
PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT, WAIT_ALL = 17, 0x4206, 0x4207, 0x40000000

NODES = [Ours(number) for number in range(1, 10)]
LOCAL = NODES[0]  # standalone, and scraped through the loopback
LOOPBACK = "127.0.0.2"  # the other nodes compete for 127.0.0.1
PRIMARY, REPLICA = NODES[1:3]  # standalone
ACTIVE_SITE, STANDBY_SITE = NODES[7:]  # clusters of one node
CLUSTER = NODES[3:7]
OWNER, OTHER_OWNER, STANDBY, BUSY = CLUSTER  # STANDBY replicates OWNER, and BUSY replicates OTHER_OWNER
SHARED_NUMBER = 20  # a node that runs only during its fault
KEY = "{b}key"  # in a slot of OWNER


def instance(node):
    return "%s:%d" % (LOOPBACK if node is LOCAL else node.host, PORT)


def run(*command):
    subprocess.run(command, check=True)


def ok(node, *command):
    expect("%r: %r" % (node, command[:4]), node.call(*command), b"OK")


def await_field(node, name, value):
    within(PATIENCE_S, "%r has %s:%s" % (node, name, value), lambda: field(node, name) == value)


def shortened(rules):
    """Divides every `for`, range and offset by SPEEDUP."""
    def divide(match):
        return "%s%dms" % (match[1], int(match[2]) * {"s": 1, "m": 60, "h": 3600}[match[3]] * 1000 // SPEEDUP)

    return re.sub(r"(for: |offset |\[)(\d+)([smh])\b", divide, rules)


class Alerts:
    def __init__(self, prometheus):
        self.prometheus, self.fired, self.skipped = prometheus, set(), set()

    def active(self, node):
        """Returns the names of the pending and firing alerts."""
        return {labels["alertname"].removeprefix("Slotwire")
                for labels in self.prometheus.alerts() if labels.get("instance") == instance(node)}

    def await_quiet(self, *nodes):
        try:
            within(PATIENCE_S, "no alert", lambda: not any(map(self.active, nodes)))
        except Failed:
            raise Failed("alerts remain: %r" % {node: self.active(node) for node in nodes}) from None

    def cause(self, node, names, once=lambda: None, repeat=lambda: time.sleep(0.2)):
        """Checks that these alerts are inactive, calls once(), and calls repeat() until all have fired on the node."""
        missing = set(names.split())
        within(PATIENCE_S, "%s inactive on %r" % (names, node), lambda: not missing & self.active(node))
        start = time.monotonic()
        once()
        while missing:
            if time.monotonic() > start + PATIENCE_S:
                raise Failed("%s did not fire on %r; active: %s" % (missing, node, self.active(node)))
            repeat()
            # An alert may have ended again while repeat() ran.
            history = 'last_over_time(ALERTS{alertstate="firing",instance="%s"}[%dms])' % (
                instance(node), (time.monotonic() - start) * 1000 + 1)
            missing -= {labels["alertname"].removeprefix("Slotwire") for labels, _ in self.prometheus.query(history)}
        print("%4.1f s for %s on %r" % (time.monotonic() - start, names, node), flush=True)
        self.fired.update(names.split())


# ---- the files ----

def check_rules():
    """Returns the names of the alerts."""
    run("promtool", "check", "rules", "--lint-fatal", RULES)
    text = RULES.read_text()
    names = re.findall(r"- alert: (\w+)", text)
    severities = re.findall(r"severity: (\w+)", text)
    expect("runbook entries", re.findall(r"^### (\w+)\n\n(\w+)\.", RUNBOOK.read_text(), re.M),
           [(name, severity.capitalize()) for name, severity in zip(names, severities)])
    expect("runbook links", re.findall(r"runbook: .*/alerts.md#(\w+)", text), [name.lower() for name in names])
    return {name.removeprefix("Slotwire") for name in names}


def check_dashboard(prometheus):
    dashboard = json.loads(DASHBOARD.read_text())
    values = {"$__rate_interval": "5s"}

    def results(query):
        OWNER.pipeline([("SET", KEY, "value"), ("GET", KEY), ("GET", KEY + "-missing"), ("INCR", KEY)])
        expanded = re.sub(r"\$\w+", lambda match: values[match[0]], query)
        return [labels for labels, value in prometheus.query(expanded) if math.isfinite(value)]

    for variable in dashboard["templating"]["list"]:
        if variable["type"] == "query":
            query, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]).groups()
            within(PATIENCE_S, query, lambda: len(results(query)) == len(NODES))
            values["$" + variable["name"]] = "|".join({labels[label] for labels in results(query)})
    targets = [target for panel in dashboard["panels"] if panel["type"] != "row" for target in panel["targets"]]
    for target in targets:
        legend = set(re.findall(r"{{(\w+)}}", target.get("legendFormat", "")))
        within(PATIENCE_S, "data with the labels %s from %s" % (legend, target["expr"]),
               lambda: any(legend <= labels.keys() for labels in results(target["expr"])))
    print("%d dashboard queries return data" % len(targets), flush=True)


# ---- faults of one node ----

@contextlib.contextmanager
def file_size_limit(node):
    """Yields a function after which the node cannot write to files, as on a full disk."""
    pid = node.pid()
    limits = resource.prlimit(pid, resource.RLIMIT_FSIZE)
    try:
        yield lambda: resource.prlimit(pid, resource.RLIMIT_FSIZE, (1, limits[1]))
    finally:
        resource.prlimit(pid, resource.RLIMIT_FSIZE, limits)


def full_disk(alerts, node):
    def save_until(status):
        for command, name in ("BGSAVE", "rdb_last_bgsave_status"), ("BGREWRITEAOF", "aof_last_bgrewrite_status"):
            within(PATIENCE_S, "no snapshot in progress",
                   lambda: not re.search(rb"(in_progress|scheduled):1", node.call("INFO", "persistence")))
            node.call(command)
            await_field(node, name, status)

    def fail():
        fill()
        save_until("err")
        ok(node, "SET", "key", "value")  # last, because a rewrite would wait for this write

    with file_size_limit(node) as fill:
        alerts.cause(node, "SaveFailed AofWriteFailed AofRewriteFailed", fail)
    await_field(node, "aof_last_write_status", "ok")
    save_until("ok")


def limits(alerts, node):
    def lower():
        for i in range(40):
            ok(node, "SET", "large:%d" % i, "x" * 50000)
        ok(node, "CONFIG", "SET", "maxmemory", "1mb", "maxclients", 1)

    def exceed():
        node.call("SET", "key", "value")
        with contextlib.suppress(OSError, Closed), contextlib.closing(Client(node.host)) as client:
            client.call("PING")
        time.sleep(0.2)

    alerts.cause(node, "MemoryNearLimit OutOfMemory ClientsNearLimit ClientsRejected", lower, exceed)
    ok(node, "CONFIG", "SET", "maxmemory", 0, "maxclients", 100)


def certificate_load(node, name):
    ok(node, "CONFIG", "SET", "tls-port", 7000, "tls-ca-cert-file", str(LAB / "tls/ca.crt"),
       "tls-cert-file", str(LAB / "tls" / (name + ".crt")), "tls-key-file", str(LAB / "tls" / (name + ".key")))


def packet_loss(alerts, node):
    rule = ("add table ip loss; add chain ip loss input { type filter hook input priority 0; }; "
            "add rule ip loss input ip saddr %s tcp sport 6379 numgen inc mod 8 0 drop" % node.host)
    alerts.cause(node, "PacketLoss", lambda: run("nft", rule),
                 lambda: [node.call("ECHO", "x" * 20000) for _ in range(10)])
    run("nft", "delete table ip loss")


def stalled_lcore(alerts, node):
    """Stops the lcore's thread as a debugger does. A signal would stop the control thread too."""
    def ptrace(request):
        return ctypes.CDLL(None).ptrace(ctypes.c_long(request), ctypes.c_long(thread), None, None) == 0

    thread = next(int(task.name) for task in pathlib.Path("/proc/%d/task" % node.pid()).iterdir()
                  if "worker" in (task / "comm").read_text())
    if not ptrace(PTRACE_SEIZE):
        print("not tested, because ptrace is not permitted: LcoreStalled")
        alerts.skipped.add("LcoreStalled")
        return
    try:
        alerts.cause(node, "LcoreStalled", lambda: ptrace(PTRACE_INTERRUPT) and os.waitpid(thread, WAIT_ALL))
    finally:
        ptrace(PTRACE_DETACH)


def claim_address(node):
    """Sends the node one ARP announcement of its own address from another MAC address."""
    mac, address = bytes.fromhex("020000000042"), socket.inet_aton(node.host)
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as wire:
        wire.bind(("sw%d" % node.number, 0))
        wire.send(b"\xff" * 6 + mac + bytes.fromhex("0806 0001 0800 0604 0001") + mac + address + bytes(6) + address)
    time.sleep(0.2)


def no_lease(alerts, node):
    """The node restarts with DHCP, and gets its usual address once a server runs."""
    node.kill()
    node.append("slotwire.conf", "ip dhcp")
    starts = []
    with concurrent.futures.ThreadPoolExecutor() as pool:
        alerts.cause(node, "DhcpLeaseAtRisk", lambda: starts.append(pool.submit(node.start)))
        with Dnsmasq("--dhcp-range=%s,%s,1h" % (node.host, node.host)):
            starts[0].result()


def bad_driver(alerts, node):
    """The node runs on a mock NIC for a while."""
    def restart(text):
        node.stop()  # the guard of a killed node would keep the interface
        config.write_text(text)
        run("ip", "neigh", "flush", "to", node.host)
        node.start()

    def fault(settings):
        return lambda: mock_nic.configure("sw%d" % node.number, settings)

    def knock():
        for _ in range(10):
            with socket.socket() as knocker:
                knocker.setblocking(False)
                knocker.connect_ex((node.host, node.port))
            time.sleep(0.02)

    config = LAB / ("node-%d/slotwire.conf" % node.number)
    before = config.read_text()
    restart(before + "nic pci:0000:ff:00.1,wire=sw%d,profile=ixgbe,ring_max=64\n" % node.number)
    alerts.cause(node, "DriverBlocked", fault("blocked=1"))
    fault("blocked=0")()
    alerts.cause(node, "OffloadRefused", fault("prepare_refuses=tso4"), lambda: node.call("ECHO", "x" * 20000))
    alerts.cause(node, "TransmitStalled NicReset", fault("hung=1"), knock)
    alerts.cause(node, "InterruptsMissed", fault("lost_interrupts=1"), knock)
    restart(before)


def local_faults(alerts):
    alerts.cause(LOCAL, "DuplicateAddress", repeat=lambda: claim_address(LOCAL))  # ends during the other faults
    full_disk(alerts, LOCAL)
    limits(alerts, LOCAL)
    alerts.cause(LOCAL, "CertificateExpiring", lambda: certificate_load(LOCAL, "old"))
    certificate_load(LOCAL, "node")
    stalled_lcore(alerts, LOCAL)
    alerts.cause(LOCAL, "LinkDown", lambda: run("ip", "link", "set", "sw1", "down"))
    run("ip", "link", "set", "sw1", "up")
    alerts.await_quiet(LOCAL)
    bad_driver(alerts, LOCAL)
    no_lease(alerts, LOCAL)
    alerts.await_quiet(LOCAL)


# ---- faults of a primary and its replica ----

def throttled_resync(alerts):
    """The replica never reports that it has loaded the snapshot."""
    def write():
        slow.send("REPLCONF", "GETACK", "*")  # shows that it is alive
        ok(PRIMARY, "SET", "throttled", b"x" * 50000)

    names = "repl-spill-limit", "client-output-buffer-limit", "repl-backlog-size"
    before = PRIMARY.call("CONFIG", "GET", *names)
    ok(PRIMARY, "CONFIG", "SET", *itertools.chain(*zip(names, (0, "replica 4mb 0 0", "1mb"))))
    with contextlib.closing(Client(PRIMARY.host)) as slow:
        expect("REPLCONF", slow.call("REPLCONF", "capa", "eof", "capa", "psync2"), b"OK")
        alerts.cause(PRIMARY, "ResyncThrottlesWrites", lambda: slow.send("PSYNC", "?", -1), write)
    ok(PRIMARY, "CONFIG", "SET", *before)
    PRIMARY.call("DEL", "throttled")


def replication_faults(alerts):
    def restart_empty():
        PRIMARY.kill()
        starts.append(pool.submit(PRIMARY.start))  # returns only when the node serves clients

    throttled_resync(alerts)
    alerts.cause(REPLICA, "BondDegraded", lambda: run("ip", "link", "set", "cable0", "down"))
    run("ip", "link", "set", "cable0", "up")
    await_replicas(PRIMARY, 1)
    damage(REPLICA, [("DEL", "key:1")])
    alerts.cause(PRIMARY, "ReplicaDiverged", lambda: scrub(PRIMARY))
    scrub(PRIMARY, "REPAIR")
    within(PATIENCE_S, "the repair ends the alert", lambda: "ReplicaDiverged" not in alerts.active(PRIMARY))
    starts = []
    alerts.cause(REPLICA, "ReplicaLagging", lambda: alerts.cause(PRIMARY, "NodeDown", PRIMARY.pause))
    with concurrent.futures.ThreadPoolExecutor() as pool:
        alerts.cause(REPLICA, "ReplicaLinkDown", lambda: alerts.cause(PRIMARY, "DataNotLoaded", restart_empty))
        alerts.cause(REPLICA, "ReplicationStopped",
                     lambda: ok(PRIMARY, "CONFIG", "SET", "empty-primary-restart", "serve"))
        starts[0].result()
    ok(REPLICA, "REPLICAOF", PRIMARY.host, PRIMARY.port)
    alerts.await_quiet(PRIMARY, REPLICA)


# ---- faults of a cluster ----

def saturation(alerts, node):
    spin = ("EVAL_RO", "for i = 1, 3e6 do end", 0)  # about 20 ms; TIME stands still in a script
    client = Client(node.host)

    def keep_busy():
        """One batch stays in flight, so that the lcore is busy while the test queries Prometheus."""
        for _ in range(25):
            client.send(*spin)
        for _ in range(25):
            expect("the script's reply", client.read(), None)

    with contextlib.closing(client):
        alerts.cause(node, "LcoreSaturated", lambda: [client.send(*spin) for _ in range(25)], keep_busy)


def stopped_shard(alerts):
    """BUSY becomes the third primary that synchronous replication needs, and a shard without replicas."""
    def switch_on():
        within(PATIENCE_S, "sync-replication is accepted",
               lambda: BUSY.call("CONFIG", "SET", "sync-replication", "yes") == b"OK")

    def restart():
        BUSY.kill()
        BUSY.start()

    await_field(BUSY, "master_link_status", "up")
    ok(BUSY, "CLUSTER", "RESET")
    for node in OWNER, OTHER_OWNER, STANDBY:
        ok(BUSY, "CLUSTER", "MEET", node.host, node.port)
    all_ok(CLUSTER, PATIENCE_S)
    ok(BUSY, "CLUSTER", "SETSLOT", 16383, "IMPORTING", OTHER_OWNER.id())
    for node in BUSY, OTHER_OWNER:
        within(PATIENCE_S, "SETSLOT NODE", lambda n=node: n.call("CLUSTER", "SETSLOT", 16383, "NODE", BUSY.id()) == b"OK")
    alerts.cause(BUSY, "SyncWritesRejected", switch_on)
    await_field(BUSY, "sync_replication_state", "few-replicas")
    ok(BUSY, "CLUSTER", "SAVECONFIG")
    alerts.cause(BUSY, "ShardStopped", restart)
    ok(BUSY, "CONFIG", "SET", "min-sync-replicas", 0, "sync-replication", "yes")
    ok(BUSY, "CLUSTER", "SYNC", "ACCEPT-LOSS")
    alerts.await_quiet(*CLUSTER)


def lost_voter(alerts):
    """The lost voter is a replica, so the cluster stays up."""
    replica = STANDBY if field(STANDBY, "role") == "slave" else OWNER
    within(PATIENCE_S, "the voters are set",
           lambda: BUSY.call("CLUSTER", "VOTERS", "SET", BUSY.id(), OTHER_OWNER.id(), replica.id()) == b"OK")
    alerts.cause(BUSY, "VoterUnreachable", replica.pause)
    replica.resume()
    alerts.await_quiet(*CLUSTER)


def forced_voters(alerts):
    """The loss of one of two voters ends the quorum."""
    def voters_set(*nodes):
        within(PATIENCE_S, "the voters are set",
               lambda: BUSY.call("CLUSTER", "VOTERS", "SET", *[node.id() for node in nodes]) == b"OK")

    def force():
        replica.pause()
        within(PATIENCE_S, "the loss is accepted", lambda: BUSY.call("CLUSTER", "VOTERS", "ACCEPT-LOSS")[:3] == b"OK ")

    replica = STANDBY if field(STANDBY, "role") == "slave" else OWNER
    voters_set(BUSY, replica)
    alerts.cause(BUSY, "VotersForced", force)
    replica.resume()
    voters_set(BUSY, OTHER_OWNER, replica)
    alerts.await_quiet(*CLUSTER)


def resumed_shard(alerts):
    """Both nodes of a shard crash without an AOF. The second time, the counter may have the same value as before."""
    def crash():
        for node in OWNER, STANDBY:
            node.kill()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(Ours.start, (OWNER, STANDBY)))

    primary = OWNER if field(OWNER, "role") == "master" else STANDBY
    for _ in range(2):
        sync.await_status(primary, replicas=1, stopped=0)
        ok(primary, "SAVE")
        alerts.cause(primary, "ShardResumed", crash)
        alerts.await_quiet(*CLUSTER)


def cluster_faults(alerts):
    def await_briefly(node, name):
        with contextlib.suppress(Failed):
            within(5, name, lambda: name in alerts.active(node))

    def restart():
        """A slow restart leaves the rule's range without an earlier sample, so this may need another attempt."""
        BUSY.kill()
        BUSY.start()
        await_briefly(BUSY, "Restarted")

    def fail_over():
        """Swaps the roles. After a stall longer than the rule's range, two more swaps repeat the promotion."""
        replica = STANDBY if field(STANDBY, "role") == "slave" else OWNER
        replica.call("CLUSTER", "FAILOVER", "TAKEOVER")
        await_briefly(STANDBY, "Failover")

    def save_fails():
        OTHER_OWNER.call("CLUSTER", "SAVECONFIG")
        time.sleep(0.2)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        loss = pool.submit(packet_loss, alerts, OWNER)
        saturation(alerts, BUSY)
        loss.result()
    alerts.cause(OWNER, "ShardUnprotected", lambda: ok(OWNER, "CONFIG", "SET", "sync-replication", "auto"))
    ok(OWNER, "CONFIG", "SET", "sync-replication", "no")
    alerts.cause(BUSY, "Restarted", repeat=restart)
    alerts.cause(STANDBY, "Failover", repeat=fail_over)
    with file_size_limit(OTHER_OWNER) as fill:
        alerts.cause(OTHER_OWNER, "ClusterAlarm", fill, save_fails)
    await_field(BUSY, "master_link_status", "up")
    alerts.cause(OTHER_OWNER, "ReplicaLost", BUSY.kill)
    alerts.cause(STANDBY, "ClusterDown", OTHER_OWNER.pause)
    OTHER_OWNER.resume()
    BUSY.start()
    alerts.await_quiet(*CLUSTER)
    alerts.cause(OWNER, "FailureDomainCritical", lambda: ok(OTHER_OWNER, "CONFIG", "SET", "availability-zone", "rack-1"))
    ok(OTHER_OWNER, "CONFIG", "SET", "availability-zone", "")
    alerts.cause(BUSY, "FailoverBlocked", lambda: ok(BUSY, "CONFIG", "SET", "min-replicas-to-write", 1))
    ok(BUSY, "CONFIG", "SET", "min-replicas-to-write", 0)
    stopped_shard(alerts)
    lost_voter(alerts)
    resumed_shard(alerts)
    forced_voters(alerts)


# ---- faults of two sites ----

def lost_bypass(alerts):
    host = Host(SHARED_NUMBER, queues=2)

    def queues_set(count):
        with host.inside():
            run("ethtool", "-L", "eth0", "rx", str(count), "tx", str(count))

    queues_set(1)
    with Shared(host, "protected-mode no", "hugepages no", "packet-buffers 4096", f"metrics-port {PORT}") as node:
        alerts.cause(node, "BypassLost", lambda: queues_set(2))
        queues_set(1)
        within(PATIENCE_S, "the alert ends", lambda: "BypassLost" not in alerts.active(node))


def site_faults(alerts):
    def site(node, verb, peer):
        within(PATIENCE_S, verb, lambda: node.call("CLUSTER", "SITE", verb, peer.host, peer.port) == b"OK")

    def promote():
        site(ACTIVE_SITE, "WATCH", STANDBY_SITE)
        within(PATIENCE_S, "PROMOTE", lambda: isinstance(STANDBY_SITE.call("CLUSTER", "SITE", "PROMOTE", "FORCE", "ACCEPT-LOSS"), int))

    ok(ACTIVE_SITE, "SET", KEY, "value")
    ok(ACTIVE_SITE, "ACL", "SETUSER", "default", "-cluster|sitefeed")
    alerts.cause(STANDBY_SITE, "StandbyNotPromotable", lambda: site(STANDBY_SITE, "FOLLOW", ACTIVE_SITE))
    ok(ACTIVE_SITE, "ACL", "SETUSER", "default", "+@all")
    alerts.await_quiet(STANDBY_SITE)
    alerts.cause(STANDBY_SITE, "StandbyLagging", ACTIVE_SITE.pause)
    ACTIVE_SITE.resume()
    alerts.await_quiet(ACTIVE_SITE, STANDBY_SITE)
    alerts.cause(ACTIVE_SITE, "SiteStopped", promote)
    alerts.cause(ACTIVE_SITE, "SiteSavedCopy", lambda: site(ACTIVE_SITE, "FOLLOW", STANDBY_SITE))
    ACTIVE_SITE.file(field(ACTIVE_SITE, "site_saved_copy_last")).unlink()
    alerts.await_quiet(ACTIVE_SITE, STANDBY_SITE)
    lost_bypass(alerts)


# ---- setup ----

def bond_make():
    """Returns the nic directive for two new interfaces on the lab's bridge."""
    for i in "01":
        run("ip", "link", "add", "member" + i, "type", "veth", "peer", "name", "cable" + i)
        pathlib.Path("/proc/sys/net/ipv6/conf/member%s/disable_ipv6" % i).write_text("1")
        run("ip", "link", "set", "member" + i, "arp", "off", "up")
        run("ip", "link", "set", "cable" + i, "master", "br0", "gso_max_segs", "1", "up")
    return "bond:af_packet:member0,af_packet:member1,mode=active-backup"


def nodes_set_up():
    for node in LOCAL, PRIMARY, REPLICA:
        node.kill()
        with open(LAB / ("node-%d/slotwire.conf" % node.number), "a") as file:
            file.write("cluster-enabled no\nrepl-ping-replica-period 1\n")
            file.write("appendonly yes\nbind %s\n" % LOOPBACK if node is LOCAL else "")
            if node is REPLICA:
                os.environ["SLOTWIRE_NIC"] = bond_make()  # the lab then waits for no TAP interface
                file.write("nic %s\n" % os.environ["SLOTWIRE_NIC"])
                run("ip", "neigh", "flush", "to", node.host)
        node.start()
        os.environ.pop("SLOTWIRE_NIC", None)
    run(os.path.join(ROOT, "tests/lib/certificates"), LAB / "tls")
    certificate_load(LOCAL, "node")
    PRIMARY.pipeline([("SET", "key:%d" % i, "value") for i in range(100)])
    ok(REPLICA, "REPLICAOF", PRIMARY.host, PRIMARY.port)

    for node in ACTIVE_SITE, STANDBY_SITE:
        ok(node, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    ok(OWNER, "CLUSTER", "ADDSLOTSRANGE", 0, 8191)
    ok(OTHER_OWNER, "CLUSTER", "ADDSLOTSRANGE", 8192, 16383)
    for epoch, node in enumerate(CLUSTER, 1):
        ok(node, "CONFIG", "SET", "sync-replication", "no")  # two primaries are too few for auto, which raises an alert
        node.append("slotwire.conf", "sync-replication no")
        ok(node, "CLUSTER", "SET-CONFIG-EPOCH", epoch)
    for node, other in itertools.combinations(CLUSTER, 2):
        ok(node, "CLUSTER", "MEET", other.host, other.port)
    all_ok(CLUSTER, PATIENCE_S)
    ok(STANDBY, "CLUSTER", "REPLICATE", OWNER.id())
    ok(BUSY, "CLUSTER", "REPLICATE", OTHER_OWNER.id())
    for node in REPLICA, STANDBY, BUSY:
        await_field(node, "master_link_status", "up")


def main():
    names = check_rules()
    (LAB / "alerts.yml").write_text(shortened(RULES.read_text()))
    config = {"global": {"scrape_interval": "500ms", "evaluation_interval": "250ms"}, "rule_files": ["alerts.yml"],
              "scrape_configs": [{"job_name": "slotwire", "static_configs": [{"targets": list(map(instance, NODES))}]},
                                 {"job_name": "shared", "static_configs": [{"targets": [f"10.77.0.{SHARED_NUMBER}:{PORT}"]}]}]}
    with Prometheus(LAB, json.dumps(config)) as prometheus:
        nodes_set_up()
        check_dashboard(prometheus)
        alerts = Alerts(prometheus)
        alerts.await_quiet(*NODES)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            groups = [pool.submit(faults, alerts)
                      for faults in selected([local_faults, replication_faults, cluster_faults, site_faults])]
        failed = [group for group in groups if group.exception()]
        for group in failed[1:]:
            traceback.print_exception(group.exception())
        if failed:
            failed[0].result()
    if not sys.argv[1:]:
        expect("alerts that the test has not caused", names - alerts.fired - alerts.skipped, set())


end_with(main)
