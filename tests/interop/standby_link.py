#!/usr/bin/env python3
"""Two sites with different cluster secrets, linked by TLS and a read-only user. Node 2 uses the kernel's TCP."""
import logging
import os
import pathlib
import subprocess
import sys
import types

from tests.lib import tls
from tests.lib.cluster import Failed, end_with, expect, ok, within
from tests.lib.cluster_cli import AT_RISK, run
from tests.lib.resp import Client, Error
from tests.lib.sites import boot
from tests.lib.standby import await_equal, clusters, site_status
from tests.lib.stock import info

# Neither Debian nor conda-forge has pybreaker. redis.multidb imports it, but does not use it with a Circuit of our own.
sys.modules["pybreaker"] = types.SimpleNamespace(CircuitBreaker=object, CircuitBreakerListener=object)
import redis
from redis.asyncio.multidb.healthcheck import PingHealthCheck
from redis.multidb.circuit import State
from redis.multidb.client import MultiDBClient
from redis.multidb.config import DatabaseConfig, InitialHealthCheck, MultiDbConfig

TLS_PORT = 7000
PERMISSIONS = "+info", "+cluster|nodes", "+cluster|siteinfo", "+cluster|sitefeed", "%R~*"


class Circuit:
    """Only stores the result of redis-py's health checks."""
    state, database, grace_period = State.CLOSED, None, 0

    def on_state_changed(self, callback):
        pass


class ClusterPing(PingHealthCheck):
    """The default check of redis-py 7.4.0 sends nothing to a cluster, and always succeeds."""

    async def check_health(self, database, hc_client):
        return await hc_client.ping()


def secret(name):
    path = pathlib.Path(os.environ["LAB_DIR"], name)
    path.touch(0o600)
    path.write_text(os.urandom(32).hex() + "\n")
    return "cluster-secret-file %s" % path


def certificate_use(node, name):
    ok(node, "CONFIG", "SET", "tls-cert-file", tls.path(name + ".crt"), "tls-key-file", tls.path(name + ".key"))


def access(active, standby):
    def refused(reason):
        logged = len(node.lab("log"))
        reply = node.call("CLUSTER", "SITE", "FOLLOW", source.host, TLS_PORT)
        if not isinstance(reply, Error):
            raise Failed("FOLLOW was accepted despite: %s" % reason)
        within(10, "%r or the log has %r" % (reply, reason), lambda: reason in reply + node.lab("log")[logged:])

    source, node = active.nodes[0], standby.nodes[0]
    standby.configure("site-tls", "yes", "site-tls-name", "elsewhere.lab")
    refused(b"hostname mismatch")
    standby.configure("site-tls-name", "")
    certificate_use(source, "foreign")
    refused(b"certificate verify failed (IP address mismatch)")
    certificate_use(source, "stranger")
    refused(b"unable to get local issuer")
    certificate_use(source, "node")
    standby.configure("site-password", "wrong")
    refused(b"WRONGPASS")
    standby.configure("site-password", "secret", "site-tls-name", "elsewhere.lab node-1.lab")
    ok(node, "CLUSTER", "SITE", "FOLLOW", source.host, TLS_PORT)
    await_equal(active, standby)

    user = Client(source.host)
    ok(user, "AUTH", "link", "secret")
    for command in ("SET", "{b}", 1), ("FLUSHALL",), ("CLUSTER", "SITE", "PROMOTE", "FORCE"), ("PSYNC", "?", -1):
        expect(command, user.call(*command)[:6], b"NOPERM")
    user.close()


def tool_without_tls(active, standby):
    """The standby follows, but the tool can make the source poll it only through the TLS ports."""
    source, node = active.nodes[0], standby.nodes[0]
    words = "--source", "%s:%d" % (source.host, TLS_PORT)
    active.configure("site-tls", "yes")
    for options in ["--dry-run"], []:
        run("follow", node, *words, *options, code=AT_RISK, shows=["not fenced", "add --tls"], timeout=())
    expect("the polled addresses", site_status(source)["site_peers"], "")
    run("follow", "%s:%d" % (node.host, TLS_PORT), *words, "--tls", "--cacert", tls.path("ca.crt"),
        "--cert", tls.path("client.crt"), "--key", tls.path("client.key"))
    expect("the polled addresses", site_status(source)["site_peers"], "%s:%d" % (node.host, TLS_PORT))


def transport(active, standby):
    values = ["a value that repeats, %d; " % n * 5000 for n in range(40)]
    active.load(("SET", "text:%d" % n, value) for n, value in enumerate(values))
    await_equal(active, standby)
    within(10, "the counters include the values", lambda: standby.total("site_input_bytes") > sum(map(len, values)))
    expect("compressed", standby.total("site_input_wire_bytes") * 5 < standby.total("site_input_bytes"), True)
    sockets = subprocess.check_output(["nsenter", "-n", "-t", str(active.nodes[1].pid()), "ss", "-Htin", "sport", str(TLS_PORT)])
    expect("feeds with the sender's site-congestion-control", sockets.split().count(b"reno"), 1)


def client_choice(active, standby):
    """The client prefers the standby, so only the refusal keeps it away."""
    def database(site, weight):
        return DatabaseConfig(weight, {"host": site.nodes[0].host, "port": 6379, "protocol": 3}, circuit=Circuit())

    def writes(value):
        try:
            return client.set("{b}choice", value)
        except (redis.RedisError, redis.multidb.exception.TemporaryUnavailableException):
            return False

    logging.disable()
    for site in active, standby:
        site.configure("site-standby-clients", "refuse", "site-tls", "yes")
    for value, (old, new) in enumerate([(active, standby), (standby, active)]):
        # redis-py 7.4.0 closes the cluster client of a site that it leaves, and cannot always use it again.
        client = MultiDBClient(MultiDbConfig([database(new, 1), database(old, 0.5)], client_class=redis.RedisCluster,
                                             health_check_interval=0.2, health_checks=[ClusterPing(health_check_probes=1)],
                                             initial_health_check_policy=InitialHealthCheck.ONE_AVAILABLE))
        expect("the first attempt", client.set("{b}choice", "before"), True)
        within(30, "DEMOTE", lambda: old.nodes[0].call("CLUSTER", "SITE", "DEMOTE", new.nodes[0].host, TLS_PORT) == b"OK")
        within(30, "the switchover", lambda: all(info(node, "site")["site_role"] == "standby" for node in old.nodes))
        within(30, "all nodes are active", lambda: all(node.answers() for node in new.nodes))
        within(30, "redis-py writes to the new site", lambda: writes(value))
        expect("the value", new.call("GET", "{b}choice"), b"%d" % value)
        client.close()


def main():
    active, standby = clusters((2, 0, secret("a")), (1, 0, secret("b")), directives=(
        "user link on >secret " + " ".join(PERMISSIONS), "site-user link", "site-password secret",
        "tls-expected-peer-name own-site.lab"))
    ok(active.nodes[1], "CONFIG", "SET", "site-congestion-control", "newreno")  # every kernel allows it
    active.fill(2000)
    access(active, standby)
    transport(active, standby)
    tool_without_tls(active, standby)
    client_choice(active, standby)
    # with_lab then checks that the active site has closed its feeds and polls.
    ok(active.nodes[0], "CLUSTER", "SITE", "WATCH")
    standby.nodes[0].stop()
    boot(standby.nodes[0])


end_with(main)
