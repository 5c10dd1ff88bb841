#!/usr/bin/env python3
"""Compares CLIENT CAPA REDIRECT and availability-zone with Valkey, and loads an ACL file that Valkey has saved.

valkey_clients.sh provides two nodes and Valkey. The first node and the first Valkey server share the file ACL_FILE."""
import os
import pathlib
import signal
import subprocess
import sys

from tests.lib.resp import Client, Closed, Error
from tests.lib.stock import Stock, info, wait_for

HERE = os.path.dirname(os.path.abspath(__file__))
LAB = os.path.join(HERE, "..", "..", "scripts", "lab")
CAPA = "CLIENT CAPA other ReDirect"
COMMANDS = [line.split() for line in (
    "GET a", "GET a", "SET a 1", "MGET a b", "DBSIZE", "KEYS none", "FLUSHALL", "WATCH a", "UNWATCH", "PUBLISH a b", "TTL none",
    "OBJECT ENCODING none", "FUNCTION FLUSH", "PING", "BLPOP l 0", "MULTI", "GET a", "PING", "EXEC", "MULTI", "SET a 1", "EXEC",
    "EXEC")] + [
    ["EVAL", "return redis.call('get', 'a')", "1", "a"], ["EVAL_RO", "return 1", "0"], ["EVAL", "#!lua\nreturn 1", "0"],
    ["EVAL", "#!lua flags=no-writes\nreturn 1", "0"]]


class Pair:
    """Two servers of one kind. Each scenario below is a generator of observations, which must be equal for both pairs."""

    def __init__(self, first, second, second_pid):
        self.addresses, self.second_pid, self.clients = (first, second), second_pid, []
        self.first, self.second = Client(*first), Client(*second)

    def client(self, *lines):
        client = Client(*self.addresses[0])
        self.clients.append(client)
        for line in lines:
            client.call(*line.split())
        return client

    def blocked(self, line, *lines):
        before = int(info(self.first, "clients")["blocked_clients"])
        client = self.client(*lines)
        client.send(*line.split())
        wait_for("the client is blocked", lambda: int(info(self.first, "clients")["blocked_clients"]) > before)
        return client

    def neutral(self, observation):
        """Replaces the address of the second server, which differs between the pairs."""
        return repr(observation).replace("%s:%d" % self.addresses[1], "SECOND")

    def reset(self):
        while self.clients:
            self.clients.pop().close()
        for server in (self.first, self.second):
            server.call("REPLICAOF", "NO", "ONE")
            wait_for("the server accepts writes", lambda: server.call("DEL", "none") == 0)
        wait_for("the clients are gone", lambda: info(self.first, "clients")["connected_clients"] == "1")


def follow(replica, address):
    replica.call("REPLICAOF", *address)
    wait_for("the replica is in sync", lambda: info(replica)["master_link_status"] == "up")


def is_open(client):
    try:
        return client.call("PING") == b"PONG"
    except (Closed, ConnectionError):
        return False


def is_stopped(pid):
    """One thread receives SIGSTOP, and the others continue until that thread has been scheduled."""
    try:
        return all("State:\tT" in path.read_text() for path in pathlib.Path(f"/proc/{pid}/task").glob("*/status"))
    except OSError:  # a thread has exited
        return False


def filters(pair):
    capable, plain = pair.client(CAPA, "READONLY"), pair.client("CLIENT CAPA other")
    ids = [client.call("CLIENT", "ID") for client in (capable, plain)]
    yield plain.call("CLIENT", "CAPA"), capable.call("SET", "a", "1"), capable.call("GET", "a")
    for _ in range(2):
        yield sorted(field for field in capable.call("CLIENT", "INFO").split() if field.startswith((b"capa=", b"flags=")))
        capable.call("RESET")
    for words in (["CAPA", "r"], ["NOT-CAPA", "r"], ["CAPA", ""], ["NOT-CAPA", ""], ["CAPA", "rx"], ["NOT-CAPA", "x"]):
        reply = pair.first.call("CLIENT", "LIST", *words)
        yield words, reply if isinstance(reply, Error) else [b"\nid=%d " % i in b"\n" + reply for i in ids]
    yield pair.first.call("CLIENT", "KILL", "CAPA", "r"), is_open(capable), is_open(plain)


def replica(pair):
    pair.second.call("SET", "a", "second")
    follow(pair.first, pair.addresses[1])
    for lines in ([CAPA], [CAPA, "READONLY"], [CAPA, "READONLY", "READWRITE"], []):
        for words, reply in zip(COMMANDS, pair.client(*lines).pipeline(COMMANDS)):
            if lines or words[0] != "EVAL":  # Valkey rewords the errors of scripts
                yield lines, words, reply
    for option, value, default in (("replica-read-only", "no", "yes"), ("maxmemory", "1", "0")):
        pair.first.call("CONFIG", "SET", option, value)
        yield option, pair.client(CAPA).call("SET", "a", "1")
        pair.first.call("CONFIG", "SET", option, default)
    yield pair.first.call("ACL", "SETUSER", "ann", "on", "nopass", "+get", "+client", "~a")
    yield [reply[:6] for reply in pair.client("AUTH ann p", CAPA).pipeline([["GET", "a"], ["GET", "b"]])]


def role_change(pair):
    redirected = [pair.blocked("BLPOP l 0", CAPA), pair.blocked("BLPOP l 0", CAPA, "READONLY"),
                  pair.blocked("XREAD BLOCK 0 STREAMS s $", CAPA), pair.blocked("BLPOP l 0"), pair.blocked("WAIT 1 0", CAPA)]
    reader = pair.blocked("XREAD BLOCK 0 STREAMS s $", CAPA, "READONLY")
    transactions = [pair.client(CAPA, "MULTI", "SET a 1"), pair.client(CAPA, "MULTI", "GET a"),
                    pair.client(CAPA, "READONLY", "MULTI", "GET a")]
    follow(pair.first, pair.addresses[1])
    for client in redirected:
        yield client.read(), is_open(client)
    for client in transactions:
        yield client.call("EXEC"), client.call("EXEC")
    pair.second.call("XADD", "s", "1-1", "f", "v")
    yield reader.read()


def failover(pair):
    """The target is stopped, so that the old primary stays in the state in which both servers are replicas."""
    follow(pair.second, pair.addresses[0])
    wait_for("the replica is online", lambda: "state=online" in info(pair.first).get("slave0", ""))
    for abort in (True, False):
        waiting = [pair.blocked("BLPOP l 0", CAPA)]
        os.kill(pair.second_pid, signal.SIGSTOP)
        try:
            wait_for("the target is stopped", lambda: is_stopped(pair.second_pid))
            yield pair.first.call("FAILOVER", "TO", *pair.addresses[1], "TIMEOUT", 50, "FORCE")
            pair.first.call("CONFIG", "SET", "replica-serve-stale-data", "no")
            wait_for("the old primary is a replica", lambda: isinstance(pair.first.call("GET", "a"), Error))
            pair.first.call("CONFIG", "SET", "replica-serve-stale-data", "yes")
            waiting += [pair.blocked("RPUSH l x", CAPA), pair.blocked("GET a", CAPA)]
            yield pair.client(CAPA, "READONLY").call("GET", "a")
            if abort:
                yield pair.first.call("FAILOVER", "ABORT")
                yield [client.read() for client in waiting]
        finally:
            os.kill(pair.second_pid, signal.SIGCONT)
        if abort:
            pair.reset()
            follow(pair.second, pair.addresses[0])
            wait_for("the replica is online", lambda: "state=online" in info(pair.first).get("slave0", ""))
    yield [client.read() for client in waiting], info(pair.second)["role"]


def zone(pair):
    for name in ("eu-1a", ""):
        pair.first.call("CONFIG", "SET", "availability-zone", name)
        reply = pair.client().call("HELLO", "3")
        yield info(pair.first, "server")["availability_zone"], [key for key, _ in reply], dict(reply).get(b"availability_zone")


def acl_file(node, valkey):
    """The node must load Valkey's users, and reject those that are restricted to databases."""
    def load(comment):
        assert valkey.call("ACL", "SAVE") == b"OK"
        with open(os.environ["ACL_FILE"], "a") as saved:
            saved.write(comment)
        return node.call("ACL", "LOAD")

    valkey.call("ACL", "SETUSER", "bob", "on", ">p", "~a*", "+@read", "-keys", "(~b* +set)")
    assert b"alldbs" in valkey.call("ACL", "LIST")[0]
    assert load("# a comment\n  #user eve on nopass\n") == b"OK"
    assert node.call("ACL", "USERS") == valkey.call("ACL", "USERS")
    for words in ("GET a1", "GET b1", "SET a1 v", "SET b1 v", "KEYS *"):
        ours, theirs = (server.call("ACL", "DRYRUN", "bob", *words.split()) == b"OK" for server in (node, valkey))
        assert ours == theirs, words
    for rules in (["db=0,1"], ["resetdbs"], ["alldbs", "(+get db=2)"]):
        assert valkey.call("ACL", "SETUSER", "cid", *rules) == b"OK"
        user = valkey.call("ACL", "GETUSER", "cid")
        assert load("") == node.call("ACL", "SAVE") == valkey.call("ACL", "LOAD") == b"OK"
        assert node.call("ACL", "GETUSER", "cid") == valkey.call("ACL", "GETUSER", "cid") == user


def main():
    pid = int(subprocess.run([LAB, "node", "2", "pid"], check=True, capture_output=True).stdout)
    options = ("--repl-diskless-sync-delay", "0")
    differences = 0
    with Stock("127.0.0.1", 7401, *options, "--aclfile", os.environ["ACL_FILE"]) as first, \
            Stock("127.0.0.1", 7402, *options) as second:
        first.client.close()
        pairs = [Pair(("10.77.0.1", 6379), ("10.77.0.2", 6379), pid),
                 Pair(("127.0.0.1", 7401), ("127.0.0.1", 7402), second.process.pid)]
        for scenario in (filters, replica, role_change, failover, zone):
            ours, theirs = ([pair.neutral(seen) for seen in scenario(pair)] for pair in pairs)
            for step, (a, b) in enumerate(zip(ours, theirs, strict=True)):
                if a != b:
                    differences += 1
                    print(f"{scenario.__name__}, step {step}\n  here:   {a}\n  valkey: {b}")
            for pair in pairs:
                pair.reset()
        acl_file(pairs[0].first, pairs[1].first)
    print(f"{differences} differences")
    return differences > 0


sys.exit(main())
