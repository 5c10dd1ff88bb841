#!/usr/bin/env python3
"""Publishes bursts in a cluster of slotwire and Redis nodes. Every subscriber on every node must receive every message
in order, from any publisher. The bursts far exceed cluster-link-sendbuf-limit, yet no link may be closed. Messages for
a stalled node are dropped, counted and logged, without delaying other nodes.

Runs in a lab with four nodes in cluster mode."""
import os
import tempfile
import threading

from tests.lib.bus_member import HEADER
from tests.lib.cluster import Failed, Ours, all_ok, end_stock, end_with, expect, stock_nodes, tool_ok, within
from tests.lib.resp import Client, Closed, encode
from tests.lib.stock import info

TIMEOUT_MS = 15000
BURST = [b"%07d" % n + 93 * b"x" for n in range(20000)]
LONG = [b"%07d" % n + (12 << 20) * b"y" for n in range(2)]


class Subscriber(threading.Thread):
    """Reads messages until the last one arrives or the read fails."""

    def __init__(self, node, command, channel, last):
        super().__init__(daemon=True)
        self.node, self.last, self.received = node, last, []
        self.client = Client(node.host, node.port, timeout=60)
        self.client.call(command, channel)
        self.start()

    def run(self):
        try:
            while not self.received or self.received[-1] != self.last:
                self.received.append(self.client.read()[2])
        except (OSError, Closed):
            pass
        self.client.close()


def publish(node, command, channel, messages):
    """Publishes the messages in one pipeline."""
    client = Client(node.host, node.port, timeout=120)
    sender = threading.Thread(target=client.send_raw, args=(b"".join(encode((command, channel, m)) for m in messages),))
    sender.start()
    for _ in messages:
        reply = client.read()
        if not isinstance(reply, int):
            raise Failed("%s on %r: %r" % (command, node, reply))
    sender.join()
    client.close()


def all_receive(publisher, command, channel, nodes, messages):
    subscribers = [Subscriber(n, command.replace("PUBLISH", "SUBSCRIBE"), channel, messages[-1]) for n in nodes]
    publish(publisher, command, channel, messages)
    for s in subscribers:
        s.join()
    missed = ["%r: %d" % (s.node, len(s.received)) for s in subscribers if s.received != messages]
    if missed:
        raise Failed("%s by %r: of %d messages arrive at %s" % (command, publisher, len(messages), ", ".join(missed)))
    print("%s by %r: all of %d arrive" % (command, publisher, len(messages)), flush=True)


def channel_of(node):
    """Returns a channel in one of this primary's slots. Probing with SPUBLISH could deliver to the next SSUBSCRIBE."""
    return next(c for c in (b"c%d" % n for n in range(1000)) if node.call("EXISTS", c) == 0)


def shards(ours, redis):
    """Creates three shards with one replica each: slotwire to Redis, slotwire to slotwire, Redis to slotwire."""
    pairs = [(ours[0], redis[1]), (ours[1], ours[2]), (redis[0], ours[3])]
    tool_ok("create", *(p for p, _ in pairs), "--cluster-yes")
    all_ok([p for p, _ in pairs])
    for primary, replica in pairs:
        tool_ok("add-node", replica, pairs[0][0], "--cluster-slave", "--cluster-master-id", primary.id())
    all_ok(ours + redis)
    for primary, replica in pairs:
        within(40, "%r follows %r" % (replica, primary), lambda r=replica: r.call("ROLE")[3:4] == [b"connected"])
        # SPUBLISH reaches only known replicas, and Redis does not broadcast its new role.
        within(40, "%r knows its replica" % primary, lambda p=primary: len(p.call("CLUSTER", "REPLICAS", p.id())) == 1)
    return pairs


def links(node):
    """Returns the node's bus links, identified by direction, peer and creation time."""
    found = [dict(zip(link[::2], link[1::2])) for link in node.call("CLUSTER", "LINKS")]
    return sorted((link[b"direction"], link[b"node"], link[b"create-time"]) for link in found)


def lost(node):
    return int(info(node, "slotwire")["bus_messages_lost"])


def lines_about_lost():
    """Counts the first node's log lines about dropped messages."""
    with open(os.path.join(os.environ["LAB_DIR"], "node-1", "slotwire.log"), encoding="utf-8") as log:
        return log.read().count("Pub/Sub messages for other nodes were dropped")


def bursts(ours, redis, pairs):
    # An inbound link is listed only after a known node has sent a message on it.
    for node in ours:
        within(60, "%r has its links" % node, lambda n=node: len(links(n)) == 2 * (len(ours + redis) - 1))
    before = [links(node) for node in ours]
    for publisher in ours[0], redis[0]:
        all_receive(publisher, "PUBLISH", b"news", ours + redis, BURST)
        all_receive(publisher, "PUBLISH", b"news", ours + redis, LONG)
    for pair in pairs:
        channel = channel_of(pair[0])
        for publisher in pair:
            all_receive(publisher, "SPUBLISH", channel, pair, BURST)
    for node, links_before in zip(ours, before):
        expect("links of %r" % node, links(node), links_before)
        expect("links of %r that were cut" % node, node.info()["total_cluster_links_buffer_limit_exceeded"], "0")
        expect("messages of %r that were lost" % node, lost(node), 0)


def shard_messages_are_counted_and_ordered(sender, receiver):
    """PUBLISH passes the control thread and SPUBLISH does not, yet a client's messages stay in order."""
    channel = channel_of(sender)
    expect("shard messages sent", sender.info()["cluster_stats_messages_publishshard_sent"], str(len(BURST)))
    expect("shard messages received", receiver.info()["cluster_stats_messages_publishshard_received"], str(len(BURST)))
    subscriber, publisher = (Client(n.host, n.port, timeout=60) for n in (receiver, sender))
    subscriber.call("SUBSCRIBE", channel)
    subscriber.call("SSUBSCRIBE", channel)
    commands = ["SPUBLISH", "PUBLISH", "SPUBLISH"]
    for _ in range(20):
        publisher.send_raw(b"".join(encode((command, channel, m)) for command, m in zip(commands, BURST)))
        for _ in commands:
            publisher.read()
        expect("mixed messages", [subscriber.read()[2] for _ in commands], BURST[:len(commands)])
    subscriber.close()
    publisher.close()


def bytes_are_counted(sender, receiver, peers):
    channel, message = channel_of(sender), bytes(1000)
    size = HEADER + 8 + len(channel) + len(message)
    for node in sender, receiver:
        node.call("CONFIG", "RESETSTAT")
    sender.call("PUBLISH", channel, message)
    sender.call("SPUBLISH", channel, message)
    for node, direction, count in (sender, "sent", peers + 1), (receiver, "received", 2):
        pubsub, total = (f"cluster_stats_{kind}bytes_{direction}" for kind in ("pubsub_", ""))
        within(20, pubsub, lambda: int(node.info()[pubsub]) == count * size)
        within(20, total + " includes heartbeats", lambda: int(node.info()[total]) > count * size)


def one_node_stalls(ours, redis):
    publisher, stalled = ours[0], ours[3]
    others = [n for n in ours + redis if n is not stalled]
    # A link is closed after half of this time, which a healthy node on a busy machine must not reach.
    publisher.call("CONFIG", "SET", "cluster-node-timeout", 7000)
    stalled.pause()
    all_receive(publisher, "PUBLISH", b"news", others, BURST)
    within(30, "the dropped messages are counted", lambda: lost(publisher) > 0)
    within(30, "the dropped messages are logged", lambda: lines_about_lost() > 0)
    expect("a few lines of the log about it", lines_about_lost() <= 5, True)
    stalled.resume()
    subscriber = Subscriber(stalled, "SUBSCRIBE", b"news", b"back")
    within(40, "the resumed node receives messages", lambda: publisher.call("PUBLISH", b"news", b"back") == 0 and subscriber.received)


def main():
    ours = [Ours(i) for i in range(1, 5)]
    with tempfile.TemporaryDirectory() as directory:
        redis = stock_nodes([7500, 7501], directory, TIMEOUT_MS)
        try:
            pairs = shards(ours, redis)
            bursts(ours, redis, pairs)
            shard_messages_are_counted_and_ordered(*pairs[1])
            bytes_are_counted(*pairs[1], len(ours + redis) - 1)
            one_node_stalls(ours, redis)
        finally:
            end_stock(redis)


end_with(main)
