#!/usr/bin/env python3
"""Compares what Redis 7.2 and 7.4 changed for connections: ACL LOG and LIST, HELLO, and the fields of INFO, CLIENT INFO and
MEMORY STATS. The oracle is Redis 7.4. users.py compares the permissions and their errors.

usage: sessions.py OURS_HOST THEIRS_PORT"""
import sys
import time

from tests.lib.contents import pairs
from tests.lib.resp import Client, Closed
from tests.lib.stock import info, wait_for

GAUGES = ("pubsub_clients watching_clients total_watched_keys total_blocking_keys total_blocking_keys_on_nokey "
          "blocked_clients").split()
DENIALS = ["acl_access_denied_" + reason for reason in ("auth", "cmd", "key", "channel")]


class Server:
    """Each scenario below is a generator of observations, which must be equal on both servers."""

    def __init__(self, host, port):
        self.address, self.clients = (host, port), []
        self.admin = Client(host, port)

    def do(self, line):
        return self.admin.call(*line.split())

    def client(self, *lines):
        client = Client(*self.address)
        self.clients.append(client)
        for line in lines:
            client.call(*line.split())
        return client

    def numbers(self, names):
        fields = info(self.admin, "everything")
        return {name: int(fields[name]) for name in names}

    def close_clients(self):
        while self.clients:
            self.clients.pop().close()
        wait_for("the clients are gone", lambda: self.numbers(["connected_clients"]) == {"connected_clients": 1})


def client_fields(client):
    return dict(field.split(b"=", 1) for field in client.call("CLIENT", "INFO").split())


def acl_log(server):
    def entries():
        return [pairs(entry) for entry in server.do("ACL LOG")]

    server.do("ACL SETUSER ann on >p ~a &a +get +publish +eval")
    ann = server.client("AUTH ann p", "GET b")
    first, = entries()
    yield list(first), first[b"timestamp-created"] == first[b"timestamp-last-updated"]
    yield abs(first[b"timestamp-created"] - time.time() * 1000) < 600_000
    wait_for("the entry is updated", lambda: ann.call("GET", "b") and
             entries()[0][b"timestamp-last-updated"] > first[b"timestamp-created"])
    merged, = entries()
    yield merged[b"entry-id"], merged[b"timestamp-created"] == first[b"timestamp-created"]
    server.do("ACL LOG RESET")
    before = server.numbers(DENIALS)

    def denials():
        return {name: count - before[name] for name, count in server.numbers(DENIALS).items()}

    for words in (["SET", "a", "1"], ["GET", "b"], ["PUBLISH", "b", "m"], ["AUTH", "ann", "q"], ["GET", "b"],
                  ["EVAL", "redis.call('del', 'a')", "0"], ["EVAL", "return redis.pcall('get', 'c')", "0"]):
        yield ann.call(*words), denials()
    yield server.do("ACL DRYRUN ann GET b"), denials()
    yield [(e[b"entry-id"], e[b"count"], e[b"reason"], e[b"object"]) for e in entries()]


def acl_list(server):
    for rules in ("", "+GET +@read -get +Config|Get +select|A", "-config +select|b (+set -@hash +@hash)", "-select +@all -@admin",
                  "skip-sanitize-payload", "reset"):
        yield server.do("ACL SETUSER bob " + rules), server.do("ACL LIST"), server.do("ACL GETUSER bob")
    server.do("CONFIG SET slowlog-log-slower-than 0")
    server.do("ACL GETUSER bob")
    server.do("ACL DELUSER bob cid")
    yield [entry[3] for entry in server.do("SLOWLOG GET 2")]
    server.do("CONFIG SET slowlog-log-slower-than -1")


def hello(server):
    server.do("ACL SETUSER dan on >p +@all")
    for password in ("", "secret"):
        server.admin.call("CONFIG", "SET", "requirepass", password)
        for words in ("3", "3 AUTH dan p WHAT", "3 SETNAME n AUTH dan q", "3 AUTH dan p SETNAME \x01", "3 SETNAME n",
                      "3 AUTH dan p AUTH dan q", "3 AUTH dan q AUTH dan p", "3 SETNAME n AUTH dan p SETNAME m",
                      "3 AUTH dan q SETNAME \x01", "4 AUTH dan p"):
            client = server.client()
            reply = client.call("HELLO", *words.split(" "))
            if reply == b"ERR Syntax error in HELLO option 'WHAT'":  # the node hides a word that may belong to the password
                reply = type(reply)(b"ERR Syntax error in HELLO option '(redacted)'")
            yield words, [key for key, _ in reply] if isinstance(reply, list) else reply, client.call("ACL", "WHOAMI")
            client.call("AUTH", "dan", "p")
            yield [client_fields(client)[name] for name in (b"name", b"resp")]
    server.admin.call("CONFIG", "SET", "requirepass", "")


def gauges(server):
    def block(line):
        before = server.numbers(GAUGES)["blocked_clients"]
        client = server.client()
        client.send(*line.split())
        wait_for("the client is blocked", lambda: server.numbers(GAUGES)["blocked_clients"] > before)
        return client

    subscribers = [server.client("SUBSCRIBE a", "PSUBSCRIBE b"), server.client("SSUBSCRIBE a")]
    watchers = [server.client("WATCH a b a"), server.client("WATCH b c"), server.client("SELECT 1", "WATCH a")]
    yield server.numbers(GAUGES), [client_fields(client)[b"watch"] for client in watchers]
    for client, lines in ((subscribers[0], ["UNSUBSCRIBE"]), (subscribers[0], ["PUNSUBSCRIBE"]), (watchers[0], ["UNWATCH"]),
                          (watchers[1], ["MULTI", "EXEC"])):
        client.pipeline([[line] for line in lines])
        yield server.numbers(GAUGES)
    server.do("XGROUP CREATE s g $ MKSTREAM")
    blocked = []
    for line in ("BLPOP l m l 0", "BLPOP m 0", "BZPOPMIN m 0", "XREAD BLOCK 0 STREAMS s $",
                 "XREADGROUP GROUP g c BLOCK 0 STREAMS s >"):
        blocked.append(block(line))
        yield server.numbers(GAUGES)
    for line, client in (("RPUSH l x", blocked[0]), ("ZADD m 1 x", blocked[2]), ("DEL s", blocked[4])):
        server.do(line)
        client.read()
        yield server.numbers(GAUGES)
    server.close_clients()
    yield server.numbers(GAUGES)


def disconnections(server):
    names = ["client_query_buffer_limit_disconnections", "client_output_buffer_limit_disconnections"]
    server.admin.call("SET", "big", "x" * 2_000_000)
    server.admin.call("CONFIG", "SET", "client-query-buffer-limit", "1mb", "client-output-buffer-limit", "normal 1mb 0 0")
    for count, words in enumerate((["SET", "k", "x" * 3_000_000], ["MGET"] + ["big"] * 8), 1):
        try:
            server.client().call(*words)
        except (Closed, ConnectionError):
            pass
        wait_for("the client is counted", lambda: sum(server.numbers(names).values()) == count)
        yield server.numbers(names)
    server.do("DEL big")


def statistics(server):
    server.do("HSET h a 1 b 2 c 3")
    yield info(server.admin, "keyspace")
    server.do("HPEXPIRE h 1 FIELDS 2 a b")
    wait_for("the fields expire", lambda: server.numbers(["expired_subkeys"])["expired_subkeys"] >= 2)
    yield server.numbers(["expired_subkeys"])
    yield list(client_fields(server.admin)), [name for name in pairs(server.do("MEMORY STATS"))]
    listener = info(server.admin, "server")["listener0"].split(",")
    yield listener[0], listener[1].startswith("bind="), listener[-1] == f"port={server.address[1]}"
    names = ["eventloop_cycles", "eventloop_duration_sum", "eventloop_duration_cmd_sum"]
    before = server.numbers(names)
    server.admin.call("EVAL", "for i = 1, 1e6 do end", "0")
    wait_for("the loop is counted", lambda: all(n > before[name] for name, n in server.numbers(names).items()))
    names = ["instantaneous_eventloop_cycles_per_sec", "instantaneous_eventloop_duration_usec"]
    wait_for("the loop is sampled", lambda: all(server.numbers(names).values()))


def always_full(server):
    for line in ("FLUSHALL", "CONFIG SET maxmemory 1", "SET k v", "DEL k"):
        yield server.do(line)
    yield server.admin.call("EVAL", "return redis.pcall('set', 'k', 'v')", 0)[:4]
    server.do("CONFIG SET maxmemory 0")


def main():
    servers = [Server(sys.argv[1], 6379), Server("127.0.0.1", int(sys.argv[2]))]
    differences = 0
    for scenario in (acl_log, acl_list, hello, gauges, disconnections, statistics, always_full):
        ours, theirs = (list(scenario(server)) for server in servers)
        for step, (a, b) in enumerate(zip(ours, theirs, strict=True)):
            if a != b:
                differences += 1
                print(f"{scenario.__name__}, step {step}\n  here:  {a}\n  redis: {b}")
        for server in servers:
            server.close_clients()
    print(f"{differences} differences")
    return differences > 0


sys.exit(main())
