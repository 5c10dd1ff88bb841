#!/usr/bin/env python3
"""Tests the status page in headless Chromium: on a cluster of six nodes during a failover, and on a standalone node
whose clients and peers send markup as names. SLOTWIRE_SCREENSHOTS names a directory for screenshots."""
import contextlib
import os
import re
import time

from tests.lib.browser import Browser
from tests.lib.cluster import Failed, Ours, all_ok, end_with, expect, ok, within
from tests.lib.resp import Client
from tests.lib.scrape import PORT
from tests.lib.standby import Cluster

PATIENCE_S = 90
NODES = [Ours(number) for number in range(1, 7)]
PRIMARIES, REPLICAS = NODES[:3], NODES[3:]
RANGES = [(0, 5460), (5461, 10922), (10923, 16383)]
STANDALONE = Ours(7)


def url(node):
    return "http://%s:%d/" % (node.host, PORT)


def shows(browser, selector, *patterns, meanwhile=lambda: None):
    """Waits until the selected elements' texts match the regular expressions, one each."""
    def matches():
        meanwhile()
        texts = browser.texts(selector)
        return len(texts) == len(patterns) and all(map(re.fullmatch, patterns, texts))

    try:
        within(PATIENCE_S, selector, matches)
    except Failed:
        raise Failed("%s shows %r, not %r; alarms: %r" % (
            selector, browser.texts(selector), patterns, browser.texts("#alarms li"))) from None


def slot_map(browser):
    """Returns the tooltip of each bar, the slot at which it is drawn, and whether it is marked as failed."""
    return browser.evaluate("""[...document.querySelectorAll('#slots div')].map(bar =>
        [bar.title, Math.round(parseFloat(bar.style.left) * 163.84), bar.className == 'bad'])""")


def expect_slot_map(browser, owners, failed=None):
    bars = [["%d–%d: %r" % (*slots, owner), slots[0], owner is failed] for slots, owner in zip(RANGES, owners)]
    within(PATIENCE_S, "the slot map %r" % bars, lambda: slot_map(browser) == bars)


def picture(browser, name):
    if directory := os.environ.get("SLOTWIRE_SCREENSHOTS"):
        browser.screenshot(os.path.join(directory, name + ".png"), 1100)


def plots(browser, node):
    def load():
        node.pipeline([("SET", "{b}key", "value")] + [("GET", "{b}key")] * 30 + [("GET", "{b}missing")] * 10)

    shows(browser, ".plot output", r"[1-9][\d.]*( k)?", r"[\d.]+ [µm]s", r"75\.0 %", r"[\d.]+ MiB", meanwhile=load)
    within(PATIENCE_S, "four lines", lambda: load() or browser.evaluate(
        "[...document.querySelectorAll('.plot .line')].filter(line => line.getTotalLength() > 0).length") == 4)
    shows(browser, "#latency small", r"p99 ≤ \d+ [µm]s", meanwhile=load)


def cluster_create():
    for node, slots in zip(PRIMARIES, RANGES):
        ok(node, "CLUSTER", "ADDSLOTSRANGE", *slots)
    for node in NODES:
        ok(node, "CLUSTER", "SET-CONFIG-EPOCH", node.number)
    for node in NODES:
        for other in NODES[node.number:]:
            ok(node, "CLUSTER", "MEET", other.host, other.port)
    all_ok(NODES, PATIENCE_S)
    for primary, replica in zip(PRIMARIES, REPLICAS):
        ok(replica, "CLUSTER", "REPLICATE", primary.id())


def protection(browser, primary):
    """The primary is that of the second shard."""
    for node in NODES:
        ok(node, "CONFIG", "SET", "cluster-replica-no-failover", "no")
    protected = "Protected: 1 replica in sync."
    shows(browser, ".shard p", protected, protected, protected)
    picture(browser, "cluster")
    ok(primary, "CONFIG", "SET", "sync-replication", "no")
    shows(browser, ".shard p", protected, "Not protected against lost writes: its primary has sync-replication no.", protected)
    ok(primary, "CONFIG", "SET", "sync-replication", "auto")


def failover(browser):
    old, new = PRIMARIES[1], REPLICAS[1]
    browser.open(url(NODES[0]))
    shows(browser, ".shard", *["%d–%d ?%d slots %r primary online %r replica online lag %s\\d+ B "
                               "Not protected against lost writes: no replica is in sync."
                               % (first, last, last - first + 1, primary, replica, "≈ " if first else "")
                               for (first, last), primary, replica in zip(RANGES, PRIMARIES, REPLICAS)])
    shows(browser, "#state", "healthy")
    expect_slot_map(browser, PRIMARIES)
    plots(browser, NODES[0])
    within(PATIENCE_S, "the replica is in sync", lambda: b"master_link_status:up" in new.call("INFO", "replication"))

    old.kill()
    shows(browser, "#alarms li", "The cluster is down.", "Node %r has failed." % old)
    shows(browser, "#state, #coverage", "failing", "10922 of 16384 available")
    expect_slot_map(browser, PRIMARIES, failed=old)
    picture(browser, "down")

    ok(new, "CONFIG", "SET", "cluster-replica-validity-factor", 0, "cluster-replica-no-failover", "no")
    shows(browser, "#state, #coverage", "warning", "16384 of 16384 available")
    expect_slot_map(browser, [PRIMARIES[0], new, PRIMARIES[2]])
    ok(new, "CONFIG", "SET", "cluster-replica-no-failover", "yes")
    old.start()
    shows(browser, ".shard:nth-child(2) tr", "%r primary online" % new, "%r replica online lag .*" % old)
    shows(browser, "#state", "healthy")
    protection(browser, new)

    for node, zone in zip(NODES, "abcabb"):
        ok(node, "CONFIG", "SET", "availability-zone", "rack-" + zone, "cluster-replica-no-failover", "no")
    stops = "rack-%s ?%d nodes Its loss would stop the shard of %r: no replica that can be elected."
    shows(browser, ".domain", stops % ("a", 2, NODES[0]), stops % ("b", 3, new), "rack-c ?1 node Its loss would stop nothing.")
    shows(browser, "#alarms li", *["The loss of rack-%s would stop a shard." % zone for zone in "ab"])
    picture(browser, "domains")
    for node in NODES:
        ok(node, "CONFIG", "SET", "availability-zone", "", "cluster-replica-no-failover", "yes")

    browser.open(browser.evaluate("document.querySelector('.shard a').href"))
    shows(browser, ".myself", r"%r replica online lag ≤ [\d.]+ [µm]?s" % REPLICAS[0])


def standalone(browser):
    zone, code, peer = '<img/src="x"/onerror="marked=1">é\\', "<b>code</b>", "<b>peer</b>&amp;"
    STANDALONE.kill()
    STANDALONE.append("slotwire.conf", "cluster-enabled no")
    STANDALONE.start()
    browser.open(url(STANDALONE))
    shows(browser, "#state, h2", "healthy", "Replication")
    plots(browser, STANDALONE)

    ok(STANDALONE, "CONFIG", "SET", "availability-zone", zone)
    STANDALONE.call("EVAL", "return {err = ARGV[1] .. ' text'}", 0, code)
    with contextlib.closing(Client(STANDALONE.host)) as replica:
        ok(replica, "REPLCONF", "ip-address", peer, "listening-port", 7000)
        replica.send("PSYNC", "?", -1)
        shows(browser, ".shard td:first-child", "this node", re.escape(peer + ":7000"))
        shows(browser, "#errors dt", re.escape(code))
        shows(browser, "#facts div:nth-child(3)", re.escape("Zone " + zone))
        expect("elements and effects of the markup",
               browser.evaluate("[document.querySelectorAll('img, b').length, typeof marked]"), [0, "undefined"])
        picture(browser, "standalone")

    ok(STANDALONE, "REPLICAOF", NODES[0].host, 1)  # no server listens there
    shows(browser, "#alarms li", "This replica has no link to its primary.")
    shows(browser, ".shard tr", "10.77.0.1:1 primary no link", "this node replica no link")
    ok(STANDALONE, "REPLICAOF", "NO", "ONE")
    STANDALONE.lab("stop")
    shows(browser, "#state", "unreachable")
    STANDALONE.start()
    shows(browser, "#state", "healthy|failing")  # it may wait for the replica that it had


def standby(browser):
    def facts(*patterns):
        shows(browser, "#facts div:nth-child(n+3):nth-child(-n+5)", *patterns)

    def permit(rule):
        for node in NODES:
            ok(node, "ACL", "SETUSER", "default", rule)

    STANDALONE.kill()
    STANDALONE.append("slotwire.conf", "cluster-enabled yes", "empty-primary-restart serve")
    STANDALONE.start()
    Cluster([STANDALONE]).form(1)
    permit("-cluster|sitefeed")
    Cluster([STANDALONE]).follow(Cluster(NODES))
    facts("Site standby", "Site lag unknown", "Promotable no")
    shows(browser, "#alarms li", "This standby cannot be promoted.*", "The link to the active site reports: .*NOPERM.*")
    permit("+@all")
    facts("Site standby", r"Site lag \d+\.\d\d s", "Promotable yes")
    shows(browser, "#state", "healthy")
    shows(browser, ".shard p", "Not protected against lost writes: fewer than three primaries have slots.*")
    picture(browser, "standby")
    within(PATIENCE_S, "the feeds stop",
           lambda: isinstance(STANDALONE.call("CLUSTER", "SITE", "PROMOTE", "FORCE", "ACCEPT-LOSS"), int))


def policy(browser):
    def events(method):
        return [event["params"] for event in browser.events if event.get("method") == method]

    expect("requests", {event["request"]["url"] for event in events("Network.requestWillBeSent")} - {"data:,"},
           {url(node) + path for node in (NODES[0], REPLICAS[0], STANDALONE) for path in ("", "metrics", "nodes")})
    expect("exceptions", events("Runtime.exceptionThrown"), [])
    expect("violations", [event for event in events("Log.entryAdded") if event["entry"]["source"] == "security"], [])
    expect("the policy blocks markup in a string, and a style that is not the page's", browser.evaluate("""(() => {
        const style = document.head.appendChild(document.createElement('style'));
        try { document.body.innerHTML = ''; } catch (error) { return [error.name, style.sheet]; }
    })()"""), ["TypeError", None])


def main():
    start = time.monotonic()
    with Browser(os.environ["LAB_DIR"]) as browser:
        cluster_create()
        for step in failover, standalone, standby, policy:
            step(browser)
            print("%4.1f s: %s" % (time.monotonic() - start, step.__name__), flush=True)


end_with(main)
