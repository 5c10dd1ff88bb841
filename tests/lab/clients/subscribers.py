#!/usr/bin/python3
"""Client libraries do not wait for the reply to SUBSCRIBE, so their next request, on another connection, may trigger
the message that they wait for. It must arrive, also when other processes compete for the lcores' CPUs.

usage: subscribers.py HOST PORT [HOST PORT]
With a second node, the two form a cluster and the messages are published on the second."""
import multiprocessing
import sys
import time

from tests.lib.resp import Client
from tests.lib.size import test_size
from tests.lib.stock import wait_for

TIMES = test_size(128, 600)
TIMES_ELSEWHERE = test_size(64, 200)  # each takes several hops between busy processes
CONNECTIONS = 8  # per side, so that some are on different lcores


def busy(seconds):
    until = time.monotonic() + seconds
    while time.monotonic() < until:
        pass


def busy_publisher(address, seconds):
    """Publishes concurrently, so that new subscriptions have other messages to skip."""
    client, until = Client(*address), time.monotonic() + seconds
    while time.monotonic() < until:
        client.call("PUBLISH", "noise", "x")


def publish(client, channel, message="x"):
    return client.call("PUBLISH", channel, message)


def publish_in_transaction(client, channel):
    client.send("MULTI")
    client.send("SET", "result", "x")
    client.send("PUBLISH", channel, "x")
    client.send("EXEC")
    return [client.read() for _ in range(4)][3][1]


def publish_in_script(client, channel):
    return client.call("EVAL", "return redis.call('PUBLISH', KEYS[1], 'x')", 1, channel)


def missed(address, way):
    """Returns the number of messages that reached no subscriber."""
    subscribers = [Client(*address) for _ in range(CONNECTIONS)]
    others = [Client(*address) for _ in range(CONNECTIONS)]
    count = 0
    for n in range(TIMES):
        subscriber, other = subscribers[n % CONNECTIONS], others[n // CONNECTIONS % CONNECTIONS]
        channel = "channel-%d" % n
        subscriber.send("SUBSCRIBE", channel)
        receivers = way(other, channel)
        subscriber.send("UNSUBSCRIBE", channel)
        received = [subscriber.read()[0]]
        while received[-1] != b"unsubscribe":
            received.append(subscriber.read()[0])
        delivered = received == [b"subscribe", b"message", b"unsubscribe"]
        # PUBLISH does not count a SUBSCRIBE that is still queued on another lcore.
        assert receivers in (0, 1), receivers
        assert delivered or (receivers, received) == (0, [b"subscribe", b"unsubscribe"]), (receivers, received)
        count += not delivered
    confirmed = "confirmed-%d" % time.monotonic_ns()
    for subscriber in subscribers:
        assert subscriber.call("SUBSCRIBE", confirmed)[0] == b"subscribe"
    for other in others:
        assert way(other, confirmed) == CONNECTIONS
        assert [subscriber.read()[0] for subscriber in subscribers] == CONNECTIONS * [b"message"]
    for client in subscribers + others:
        client.close()
    return count


def missed_elsewhere(here, there):
    """Returns the number of missed messages from another node. PUBLISH cannot count them, so a marker follows each."""
    subscribers = [Client(*here) for _ in range(CONNECTIONS)]
    others = [Client(*there) for _ in range(CONNECTIONS)]
    count = 0
    for n in range(TIMES_ELSEWHERE):
        subscriber, other = subscribers[n % CONNECTIONS], others[n // CONNECTIONS % CONNECTIONS]
        channel = "channel-%d" % n
        subscriber.send("SUBSCRIBE", channel)
        publish(other, channel)
        assert subscriber.read()[0] == b"subscribe"
        publish(other, channel, "last")
        received = [subscriber.read()[2]]
        while received[-1] != b"last":
            received.append(subscriber.read()[2])
        count += received != [b"x", b"last"]
    for client in subscribers + others:
        client.close()
    return count


def join(here, there):
    """Joins two nodes into a cluster and waits for the links in both directions."""
    clients = [Client(*here), Client(*there)]
    clients[0].call("CLUSTER", "MEET", *there)
    for client in clients:
        wait_for("two links", lambda c=client: len(c.call("CLUSTER", "LINKS")) == 2)
        wait_for("the end of the handshake", lambda c=client: b"handshake" not in c.call("CLUSTER", "NODES"))
        client.close()


def in_cluster(here, there):
    join(here, there)
    load = [multiprocessing.Process(target=busy, args=(100,), daemon=True) for _ in range(4)]
    failed = False
    for loaded in False, True:
        if loaded:
            for process in load:
                process.start()
        count = missed_elsewhere(here, there)
        print("another node's%s: %d of %d messages missed" % (" under load" if loaded else "", count, TIMES_ELSEWHERE),
              flush=True)
        failed |= count > 0
    for process in load:
        process.kill()
        process.join()
    sys.exit(failed)


def main():
    address = sys.argv[1], int(sys.argv[2])
    if len(sys.argv) > 3:
        in_cluster(address, (sys.argv[3], int(sys.argv[4])))
    load = [multiprocessing.Process(target=busy, args=(100,), daemon=True) for _ in range(3)]
    load += [multiprocessing.Process(target=busy_publisher, args=(address, 100), daemon=True) for _ in range(3)]
    failed = False
    for loaded in False, True:
        if loaded:
            for process in load:
                process.start()
        for way in publish, publish_in_transaction, publish_in_script:
            count = missed(address, way)
            print("%s%s: %d of %d messages missed" % (way.__name__, " under load" if loaded else "", count, TIMES), flush=True)
            failed |= count > 0
    for process in load:
        process.kill()
        process.join()
    sys.exit(failed)


main()
