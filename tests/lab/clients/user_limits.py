"""The limits of ACL users, on a primary with four lcores and an AOF. All durations are in simulated time."""
import socket
import threading
import time

from tests.lib.cluster import Ours, all_ok, await_link, end_with, expect, ok, promote, within
from tests.lib.cluster_cli import run
from tests.lib.held import disk
from tests.lib.resp import Client, Closed, encode
from tests.lib.scrape import Metrics
from tests.lib.stock import info

NODES = [Ours(number) for number in range(1, 5)]
NODE, REPLICA = NODES[0], NODES[3]
KEY = "{b}key"  # in a slot of the first node
FULL = b"ERR max number of clients reached for this user"
BURST_S = 0.1


def limit(*rules, user="app"):
    ok(NODE, "ACL", "SETUSER", user, "on", "nopass", "~*", "&*", "+@all", "resetlimits", *rules)
    time.sleep(0.1)  # connected clients follow asynchronously


def login():
    client = Client(NODE.host)
    ok(client, "AUTH", "app", "any")
    return client


def stat(column):
    return int(dict(pair.split("=") for pair in info(NODE, "userstats")["userstat_app"].split(","))[column])


def await_blocked(count):
    within(5, "%d clients wait" % count, lambda: info(NODE, "clients")["blocked_clients"] == str(count))


def expect_closed(client):
    try:
        expect("a closed client", client.read(), Closed)
    except (Closed, ConnectionError):
        pass


def expect_rejected(*command):
    client = Client(NODE.host)
    client.send_raw(encode(command) + encode(["PING"]))
    expect(command, client.read(), FULL)
    expect_closed(client)


def expect_duration(what, seconds, clients, work):
    """Runs work(client) for all clients concurrently. The limit must stretch that to the given time, within 10 %."""
    time.sleep(0.5)
    start, ends = time.monotonic(), []

    def timed(client):
        work(client)
        ends.append(time.monotonic() - start + BURST_S)

    threads = [threading.Thread(target=timed, args=(client,)) for client in clients]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(ends) == len(clients) and 0.9 < max(ends) / seconds < 1.1, (what, seconds, ends)


def connections():
    ok(NODE, "CONFIG", "RESETSTAT")
    limit()
    clients = [login() for _ in range(6)]
    limit("max-connections=5")
    expect("existing clients stay, and count", ([c.call("PING") for c in clients], stat("connections")), ([b"PONG"] * 6, 6))
    ok(clients[0], "AUTH", "app", "again")
    expect_rejected("AUTH", "app", "any")
    expect("RESET", clients.pop().call("RESET"), b"RESET")
    expect_rejected("HELLO", 3, "AUTH", "app", "any")
    ok(clients.pop(), "AUTH", "default", "any")
    clients.append(login())
    limit("max-connections=6")
    clients.append(login())
    expect_rejected("AUTH", "app", "any")
    expect("rejections", (stat("connections_rejected"), info(NODE, "slotwire")["acl_limit_connections_rejected"]), (3, "3"))
    for client in clients:
        client.close()
    within(5, "the connections are released", lambda: stat("connections") == 0)


def default_user():
    limit()
    limit("max-connections=1", "max-requests-per-second=1", user="default")
    first = Client(NODE.host)
    expect("the first client", first.call("PING"), b"PONG")
    start = time.monotonic()
    expect_rejected("PING")
    expect("another user", login().pipeline([["PING"]] * 10), [b"PONG"] * 10)
    assert time.monotonic() - start < 0.5
    first.call("PING")
    assert time.monotonic() - start > 0.8
    limit(user="default")


def requests():
    limit()
    clients = [login() for _ in range(12)]
    assert len({info(client, "connection")["connection_lcore"] for client in clients}) > 2
    limit("max-requests-per-second=3000")
    expect_duration("pipelines", 1, clients, lambda c: c.pipeline([["INCR", KEY]] * 250))
    expect("each command ran once", NODE.call("GET", KEY), b"3000")
    within(5, "each command was counted once", lambda: stat("requests") == 3000)
    expect_duration("one lcore gets the whole rate", 1, clients[:1], lambda c: c.pipeline([["GET", KEY], ["SET", KEY, 1]] * 1500))
    limit("max-requests-per-second=120")
    expect_duration("single requests", 2, clients, lambda c: [c.call("GET", KEY) for _ in range(20)])
    expect_duration("invalid commands", 1, clients[:1], lambda c: c.pipeline([["GET"], ["NONE"], ["CLIENT", "NONE"]] * 40))
    expect_duration("a transaction", 1, clients[:1], lambda c: expect(
        "EXEC", c.pipeline([["MULTI"], *[["INCR", KEY]] * 118, ["EXEC"]])[-1], list(range(2, 120))))
    expect_duration("after a pipelined AUTH", 1, [Client(NODE.host)], lambda c: c.pipeline([["AUTH", "app", "any"], *[["PING"]] * 120]))
    metrics = Metrics(NODE.host)
    assert metrics.value("user_requests_delays_total", user="app") > 0 and metrics.value("acl_limit_requests_delays_total") > 0
    expect("the limit's metric", metrics.value("user_max_requests_per_second", user="app"), 120)


def byte_rate():
    def reconnecting(_):
        for _ in range(20):
            client = login()
            client.call("GET", KEY)
            client.close()
        login().call("PING")

    limit("max-bytes-per-second=100k")
    ok(NODE, "SET", KEY, "x" * 10000)
    expect_duration("reconnecting", 2, [None], reconnecting)
    expect_duration("replies", 2, [login()], lambda c: c.pipeline([["GET", KEY]] * 21))
    expect_duration("requests", 2, [login()], lambda c: c.pipeline([["SET", KEY, "x" * 100000]] * 2 + [["PING"]]))
    NODE.pipeline([["DEL", KEY], ["RPUSH", KEY, *["x" * 13] * 10000]])
    expect_duration("a time-sliced reply", 2, [login()], lambda c: c.pipeline([["LRANGE", KEY, 0, -1], ["PING"]]))
    assert stat("bytes_delays") > 0 and int(info(NODE, "slotwire")["acl_limit_bytes_delays"]) > 0


def held_replies():
    """A subscriber's messages are free, but not the replies that the gate releases between its commands."""
    limit("max-bytes-per-second=100k")
    ok(NODE, "SET", KEY, "x" * 10000)
    ok(NODE, "CONFIG", "SET", "appendfsync", "always")
    client = login()
    client.pipeline([["HELLO", 3], ["SUBSCRIBE", "news"]])
    with disk(NODE, "hang_syncs"):
        client.send("SET", "{b}other", 1)
        time.sleep(0.01)
        client.send_raw(encode(["GET", KEY]) * 21)
        time.sleep(0.1)
        expect("throttled clients", info(NODE, "clients")["blocked_clients"], "1")
    expect("the replies", [len(client.read()) for _ in range(22)], [2] + [10000] * 21)
    ok(NODE, "CONFIG", "SET", "appendfsync", "everysec")


def impatient_clients():
    for rules, maxclients in (["max-connections=4"], 1000), ([], 10):
        ok(NODE, "CONFIG", "SET", "maxclients", maxclients)
        limit("max-bytes-per-second=1", *rules)
        for _ in range(15):
            client = login()
            client.send_raw(encode(["PING"]) * 2)
            client.close()
            time.sleep(0.3)
    ok(NODE, "CONFIG", "SET", "maxclients", 1000)


def messages_are_free():
    limit("max-bytes-per-second=1000")
    client = login()
    client.call("SUBSCRIBE", "news")
    NODE.call("PUBLISH", "news", "x" * 100000)
    client.read()
    client.call("UNSUBSCRIBE")
    within(5, "the counters", lambda: stat("requests") == 2)
    assert stat("bytes") < 200


def charged_bytes():
    time.sleep(2)  # the lcores publish their counters periodically
    return stat("bytes")


def pushes_are_free():
    """Also during a blocking command, and while the gate holds them."""
    name = "{b}" + "x" * 2000
    limit("max-bytes-per-second=100k")
    for policy in "always", "everysec":
        ok(NODE, "CONFIG", "SET", "appendfsync", policy)
        for command in ["SUBSCRIBE", "news"], ["CLIENT", "TRACKING", "ON", "BCAST"], ["MONITOR"]:
            client, waits = login(), command != ["MONITOR"]
            client.pipeline([["HELLO", 3], command])
            before = charged_bytes()
            if waits:
                client.send("BLPOP", KEY, 0)
                await_blocked(1)
            NODE.pipeline([["SET", name, 1], ["PUBLISH", "news", name]] * 5)
            time.sleep(0.01)
            NODE.call("RPUSH", KEY, "y" * 1000)
            charged = charged_bytes() - before
            assert client.sock.recv(1 << 20).count(name.encode()) >= 5, command
            assert 1000 < charged < 1100 if waits else charged == 0, (policy, command, charged)
            client.close()
            NODE.call("DEL", KEY, name)


def logins_in_a_transaction():
    """Each user pays for its own replies, also if EXEC is time-sliced."""
    limit("max-bytes-per-second=10mb")
    for first in ["PING"], ["SUBSCRIBE", "news"]:
        for elements in 100, 10000:
            NODE.pipeline([["DEL", KEY], ["RPUSH", KEY, *["x" * 13] * elements]])
            client, read = login(), ["LRANGE", KEY, 0, -1]
            client.pipeline([["HELLO", 3], first])
            before = charged_bytes()
            client.pipeline([["MULTI"], read, ["AUTH", "admin", "any"], read, ["AUTH", "app", "any"], read,
                             ["AUTH", "admin", "any"], ["EXEC"]])
            extra = charged_bytes() - before - 2 * 20 * elements
            assert 0 < extra < 500, (first, elements, extra)


def operator():
    def throttled(count):
        limit("max-bytes-per-second=1")
        clients = [login() for _ in range(count)]
        for client in clients:
            client.send_raw(encode(["INCR", KEY]) * 3)
        await_blocked(count)
        return clients

    for rules in [], ["max-bytes-per-second=1mb"], ["max-connections=99"]:
        NODE.call("DEL", KEY)
        clients = throttled(6)
        clients[0].sock.shutdown(socket.SHUT_WR)
        limit(*rules)
        expect("replies after %s" % rules, sorted(c.read() for c in clients for _ in range(3)), list(range(1, 19)))
    for command in ["CLIENT", "KILL", "USER", "app"], ["ACL", "DELUSER", "app"]:
        clients = throttled(6)
        limit("max-bytes-per-second=1", "-keys")
        await_blocked(6)
        NODE.call(*command)
        await_blocked(0)
    limit("max-requests-per-second=10")
    ok(NODE, "CLIENT", "PAUSE", 500, "WRITE")
    login().pipeline([["INCR", KEY]] * 5)
    time.sleep(2)
    expect("a paused command is charged once", stat("requests"), 5)
    limit("max-connections=1", user="a:b,%")
    assert "userstat_a%3Ab%2C%25" in info(NODE, "userstats")
    expect("its label", Metrics(NODE.host).value("user_max_connections", user="a%253Ab%252C%2525"), 1)


def cluster_databases():
    limit("db=1")
    client = login()
    for command in ["GETKEYSINSLOT", 0, 1], ["COUNTKEYSINSLOT", 0]:
        expect(command, client.call("CLUSTER", *command), b"NOPERM No permissions to access database")
    expect("database 1", client.pipeline([["SELECT", 1], ["CLUSTER", "COUNTKEYSINSLOT", 0], ["CLUSTER", "FLUSHSLOT", 0]]),
           [b"OK", 0, b"NOPERM No permissions to access database"])


def replication():
    """Neither masteruser's limits nor those of the replica's default user apply to the stream."""
    limit("max-bytes-per-second=1000", user="replica")
    ok(REPLICA, "CONFIG", "SET", "masteruser", "replica", "masterauth", "any")
    ok(REPLICA, "ACL", "SETUSER", "default", "max-bytes-per-second=1", "resetdbs")
    ok(REPLICA, "CLUSTER", "MEET", NODE.host, NODE.port)
    all_ok(NODES)
    ok(REPLICA, "CLUSTER", "REPLICATE", NODE.id())
    await_link(REPLICA)
    for _ in range(2):
        expect("WAIT", NODE.pipeline([["SET", KEY, "x" * 100000], ["WAIT", 1, 2000]]), [b"OK", 1])
    ok(NODE, "CONFIG", "SET", "sync-replication", "yes")
    within(30, "the in-sync set", lambda: b"in-sync" in REPLICA.call("CLUSTER", "SYNC", "STATUS"))
    ok(NODE, "SET", KEY, "x" * 1000)
    limit("max-bytes-per-second=50k")
    expect_duration("held replies", 2, [login()], lambda c: [c.call("GETSET", KEY, "x" * 1000) for _ in range(50)])

    NODE.call("DEL", KEY)
    limit("max-requests-per-second=20")
    client = login()
    client.send_raw(encode(["INCR", KEY]) * 100)
    await_blocked(1)
    promote(REPLICA)
    replies = [client.read() for _ in range(100)]
    done = int(REPLICA.call("GET", KEY))
    expect("writes before the failover", replies[:done], list(range(1, done + 1)))
    expect("writes after it", {reply.split()[0] for reply in replies[done:]}, {b"MOVED"})


def restart():
    limit("max-connections=1", "max-requests-per-second=1", "db=1")
    ok(NODE, "CONFIG", "REWRITE")
    user = NODE.call("ACL", "GETUSER", "app")
    expect("GETUSER", user[-2:], [b"limits", b"max-requests-per-second=1 max-connections=1"])
    client = login()
    client.send_raw(encode(["PING"]) * 100)
    await_blocked(1)
    NODE.stop()
    NODE.start()
    expect("after a restart", NODE.call("ACL", "GETUSER", "app"), user)
    client = login()
    expect_rejected("AUTH", "app", "any")


def main():
    run("create", *NODES[:3], "--replicas", 0, "--force", "--yes")
    for node in NODE, REPLICA:
        ok(node, "ACL", "SETUSER", "admin", "on", "nopass", "~*", "&*", "+@all")
        ok(node, "AUTH", "admin", "any")
    for scenario in (default_user, connections, requests, byte_rate, held_replies, impatient_clients, messages_are_free,
                     pushes_are_free, logins_in_a_transaction, operator, cluster_databases, replication, restart):
        scenario()
        NODE.pipeline([["ACL", "DELUSER", "app"], ["DEL", KEY]])


end_with(main)
