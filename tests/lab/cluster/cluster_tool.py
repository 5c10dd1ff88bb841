#!/usr/bin/env python3
"""cluster_tool.py [valkey|balance]: "slotwire cluster" fills, balances and drains primaries while a client writes."""
import os
import pty
import re
import signal
import socketserver
import subprocess
import sys
import tempfile
import threading

from tests.lab.cluster import failure_domains
from tests.lib import tls
from tests.lib.cases import variant
from tests.lib.cluster import (BINARY, SLOTS, STOCK_IP, Failed, Ours, Stock, all_ok, await_link, end_stock, end_with, expect,
                               slot_owners, slot_tags, stock_nodes, within)
from tests.lib.resp import Client, Error
from tests.lib.slot_jobs import ATTEMPTS, TIME_LIMITS
from tests.lib.stock import info

ENVIRONMENT = {name: value for name, value in os.environ.items() if name not in ("SLOTWIRE_PASSWORD", "REDISCLI_AUTH")} | {"TERM": "xterm"}
TAGS = {slot: "{%s}" % tag.decode() for slot, tag in slot_tags().items()}
# As in docs/reference/command-line.md.
PERMISSIONS = ("+info", "+cluster|nodes", "+cluster|info", "+cluster|slot-stats", "+cluster|migrateslots",
               "+cluster|getslotmigrations", "+cluster|cancelslotmigrations")


def command(*words):
    return [BINARY, "cluster", *map(str, words)]


def tool(*words, code=0, shows="", **variables):
    for _ in range(ATTEMPTS):
        done = subprocess.run(command(*words), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              env=ENVIRONMENT | variables, text=True, timeout=300, check=False)
        print("$ slotwire cluster %s\n%s" % (" ".join(map(str, words)), done.stdout), flush=True)
        if done.returncode != 1 or not any(limit.decode() in done.stdout for limit in TIME_LIMITS):
            break
    expect("the exit code", done.returncode, code)
    expect("%r is in the output, and no escape sequence" % shows, (shows in done.stdout, "\033" in done.stdout), (True, False))
    return done.stdout


class Terminal:
    """The tool on a pseudo-terminal."""

    def __init__(self, *words):
        self.fd, other = pty.openpty()
        os.set_blocking(self.fd, False)
        self.process = subprocess.Popen(command(*words), stdin=other, stdout=other, stderr=other, env=ENVIRONMENT, start_new_session=True)
        os.close(other)
        self.output = b""

    def shows(self, text):
        def has_text():
            if text not in self.output:
                self.output += os.read(self.fd, 65536)
            return text in self.output

        try:
            within(60, "the terminal shows %r" % text, has_text)
        except Failed as e:
            raise Failed("%s: %r" % (e, self.output[-2000:])) from None

    def answer(self, prompt, text):
        self.shows(prompt)
        os.write(self.fd, text + b"\n")

    def ends(self, text, code):
        self.shows(text)
        expect("the exit code", self.process.wait(60), code)
        os.close(self.fd)


class Writer(threading.Thread):
    """Increments counters all over the slot map. A lost or repeated write, or any error but MOVED, fails the test."""

    def __init__(self, node, values=None, words=("INCR",)):
        super().__init__(daemon=True)
        self.words = words
        self.counts = values or {TAGS[slot] + "counter": 0 for slot in range(5, SLOTS, 97)}
        self.owners, self.clients = dict.fromkeys(self.counts, (node.host, node.port)), {}
        self.stopping, self.failure, self.rounds = threading.Event(), None, 0
        self.start()
        within(60, "the client writes", lambda: self.rounds or self.failure)

    def increment(self, key):
        while True:
            address = self.owners[key]
            if address not in self.clients:
                self.clients[address] = Client(*address, timeout=120)
            reply = self.clients[address].call(*self.words, key)
            if not (isinstance(reply, Error) and reply.startswith(b"MOVED ")):
                return reply
            host, port = reply.split()[2].decode().rsplit(":", 1)
            self.owners[key] = host, int(port)

    def run(self):
        try:
            last = False
            while not last:
                last = self.stopping.wait(0.01)
                for key in self.counts:
                    self.counts[key] += 1
                    expect(key, self.increment(key), self.counts[key])
                self.rounds += 1
        except Exception as e:  # the main thread reports it
            self.failure = e

    def verify(self):
        self.stopping.set()
        self.join(120)
        expect("the writer's failure", (self.is_alive(), self.failure), (False, None))


def counts(nodes):
    owners = slot_owners(nodes[0], nodes)
    return [owners.count(node) for node in nodes]


def join(first, others):
    for node in others:
        first.call("CLUSTER", "MEET", node.host, node.port)
    all_ok([first, *others], 60)


def refusals(a, b):
    for words, text in ((["rebalance"], "needs the address"), (["move", a], "Expected create, check"), (["reshard", a], "needs --to"),
                        (["reshard", a, "--to", b, "--slots", "9-16384"], "within 0-16383"),
                        (["rebalance", a, "--to", b], "option of reshard"), (["rebalance", a, "--weight", "x=nan"], "NODE=WEIGHT"),
                        (["rebalance", a, "--drain", "nobody"], "No node matches"), (["rebalance", a, "--drain", a], "No primary is left"),
                        (["rebalance", a, "--drain", b, "--weight", b.id() + "=2"], "named more than once"),
                        (["rebalance", a, "--fill-empty"], "pass --yes")):
        tool(*words, code=2, shows=text)
    tool("rebalance", a.host + ":1", code=1, shows="Cannot connect to")
    tool("rebalance", a, "--by", "load", code=1, shows="cluster-slot-stats-enabled")
    expect("SETSLOT", a.call("CLUSTER", "SETSLOT", 7, "MIGRATING", b.id()), b"OK")
    tool("rebalance", b, code=1, shows="Slot 7 is open on %r" % a)
    a.call("CLUSTER", "SETSLOT", 7, "STABLE")
    tool("rebalance", a.host, shows="gets none without --fill-empty")
    tool("rebalance", "[fd77::1]:6379", "--fill-empty", "--dry-run", "--yes", shows="16384 -> 546")


def interruptions(a, b, c):
    nodes, fill = [a, b, c], ["rebalance", a, "--fill-empty"]
    run = Terminal(*fill)
    run.answer(b"[y/N]", b"")
    run.ends(b"No slot was moved", 3)

    print("SIGINT cancels a migration whose target does not answer", flush=True)
    run = Terminal("reshard", a, "--to", b, "--total", 100)
    run.shows(b"[y/N]")
    b.pause()
    run.answer(b"[y/N]", b"y")
    run.shows(b"[....................]   0% 0/100 slots")
    run.process.send_signal(signal.SIGINT)
    run.ends(b"Stopped after 0 of 100 slots", 3)
    b.resume()
    expect("slots", counts(nodes), [SLOTS, 0, 0])

    # With one slot per line, the unread output blocks the tool long before it could finish.
    for number, code in ((signal.SIGTERM, 3), (signal.SIGKILL, -signal.SIGKILL)):
        with subprocess.Popen(command(*fill, "--yes", "--batch", 1), stdout=subprocess.PIPE, env=ENVIRONMENT) as process:
            expect("progress", any(re.match(rb" *\d+% 3/\d+ slots", line) for line in process.stdout), True)
            process.send_signal(number)
            process.communicate(timeout=120)
            expect("the exit code", process.returncode, code)
    within(60, "some slots have moved", lambda: SLOTS - 4000 < counts(nodes)[0] <= SLOTS - 6)
    tool(*fill, "--yes", "--batch", 2048, shows="100% ")
    expect("slots", sorted(counts(nodes)), [5461, 5461, 5462])
    tool(*fill, "--threshold", 0, shows="Nothing to move")


def by_memory(nodes):
    a, b = nodes[:2]
    large = [slot for slot, owner in enumerate(slot_owners(a, nodes)) if owner is a][:60]
    a.pipeline([["SET", "%s%d" % (TAGS[slot], i), "x" * 2000] for slot in large for i in range(50)])
    b.call("CONFIG", "SET", "maxmemory", 1)
    output = tool("reshard", a, "--to", b, "--slots", ",".join(map(str, large)), "--dry-run", code=1,
                  shows="would exceed its maxmemory")
    expect("a dry run moves nothing", "Moved" in output, False)
    # used_memory includes buffers that do not count against maxmemory.
    b.call("CONFIG", "SET", "maxmemory", int(re.search(rb"used_memory_dataset:(\d+)", b.call("INFO", "memory"))[1]) + 300000)
    tool("reshard", a, "--to", b, "--slots", large[0], "--dry-run", shows="Move 1 slot")
    b.call("CONFIG", "SET", "maxmemory", 0)
    tool("rebalance", a, "--by", "memory", "--yes", "--batch", SLOTS, shows="can make the balance worse")
    owners = slot_owners(a, nodes)
    for node in nodes:
        mine = [slot for slot in large if owners[slot] is node]
        expect("about a third of the large slots is on %r: %d" % (node, len(mine)), 15 <= len(mine) <= 25, True)
        expect("their keys", [node.call("CLUSTER", "COUNTKEYSINSLOT", slot) >= 50 for slot in mine], [True] * len(mine))


def by_keys(nodes):
    a = nodes[0]
    full = [slot for slot, owner in enumerate(slot_owners(a, nodes)) if owner is a][-90:]
    a.pipeline([["MSET", *(word for i in range(100) for word in ("%sk%d" % (TAGS[slot], i), ""))] for slot in full])
    tool("rebalance", a, "--by", "keys", "--yes", "--batch", SLOTS, shows="Moved")

    def spread():
        sizes = [node.call("DBSIZE") for node in nodes]
        return max(sizes) - min(sizes)

    # Each node is within two slots of its share.
    within(60, "the nodes have about as many keys", lambda: spread() <= 400)


def by_load(nodes):
    a = nodes[0]
    for node in nodes:
        node.call("CONFIG", "SET", "cluster-slot-stats-enabled", "yes")
    balance = ["rebalance", a, "--by", "load", "--sample", 1, "--batch", SLOTS]
    tool(*balance, "--dry-run", shows="no load was measured")
    # Balancing by any other metric would leave the lowest slots where they are, or move them together.
    hot = [slot for slot, owner in enumerate(slot_owners(a, nodes)) if owner is a][:12]
    script = "for i = 1, 200 do redis.call('STRLEN', KEYS[1]) end return redis.call('INCR', KEYS[1])"
    writer = Writer(a, {TAGS[slot] + "hot": 0 for slot in hot}, ("EVAL", script, 1))

    def is_spread():
        tool(*balance, "--yes", shows="CPU (of one core)")
        owners = slot_owners(a, nodes)
        return writer.failure or {owners[slot] for slot in hot} == set(nodes)

    # Which slots move depends on the measured times, and a stalled machine may measure no load at all.
    within(120, "every primary has some of the hot slots", is_spread)
    writer.verify()


def too_few_witnesses(a, b, c):
    """Only b's shard has synchronous replication, and it is neither drained nor named."""
    def switch(mode, state):
        expect("CONFIG SET", b.call("CONFIG", "SET", "min-sync-replicas", 0, "sync-replication", mode), b"OK")
        within(60, "the state is " + state, lambda: info(b, "replication")["sync_replication_state"] == state)

    switch("yes", "serving")
    before = counts([a, b, c])
    for words in (["rebalance", a, "--drain", c], ["reshard", a, "--from", c, "--to", a]):
        tool(*words, "--yes", code=2, shows="%r uses synchronous replication" % b)
    expect("slots", counts([a, b, c]), before)
    tool("rebalance", a, "--weight", "%r=0.01" % c, "--dry-run", shows="Move ")
    switch("no", "off")


def await_replica(replica, nodes):
    """Returns its primary, once the resync has ended and all nodes know its role."""
    await_link(replica)
    primary = next(node for node in nodes if node.host == info(replica, "replication")["master_host"])
    for node in nodes:
        within(60, "%r knows the replica %r" % (node, replica),
               lambda n=node: replica.id() in repr(n.call("CLUSTER", "REPLICAS", primary.id())))
    return primary


def changes_under_a_plan(a, b, c):
    """c is a replica. The plan is made before each change, and confirmed after it."""
    nodes = [a, b, c]
    primary = await_replica(c, nodes)
    other = b if primary is a else a
    move = ["reshard", other, "--to", primary.host, "--slots", slot_owners(a, nodes).index(other)]
    run = Terminal(*move)
    run.shows(b"[y/N]")
    tool(*move, "--yes", shows="Moved 1 slot")
    run.answer(b"[y/N]", b"y")
    run.ends(b"probably another run of this tool", 1)

    # A replica that missed the move would take over without that slot, and with too low an epoch.
    within(60, "the replica knows of the move", lambda: slot_owners(c, nodes)[move[-1]] is primary)
    move[-1] = slot_owners(other, nodes).index(other)
    run = Terminal(*move)
    run.shows(b"[y/N]")
    expect("FAILOVER", c.call("CLUSTER", "FAILOVER", "TAKEOVER"), b"OK")
    for node in nodes:
        within(60, "%r knows of the failover" % node, lambda n=node: "slave %s" % c.id() in n.call("CLUSTER", "NODES").decode())
    run.answer(b"[y/N]", b"y")
    run.ends(b"%r has failed over to %r" % (primary, c), 1)
    tool(*move, code=2, shows="The primary of its shard is %r" % c)
    tool("reshard", other, "--from", primary, "--to", other, "--yes", code=2, shows="cannot give slots. The primary of its shard is %r" % c)
    tool("reshard", other, "--from", primary, "--to", c, "--yes", shows="Nothing to move")
    for words in (["--drain", primary], ["--weight", "%r=0" % primary]):
        tool("rebalance", other, *words, "--yes", code=2, shows="cannot give slots. The primary of its shard is %r" % c)


class DyingTarget:
    """Mocks a source, a target and the target's replica, so that the target dies at an exact point of a run."""
    IDS = ["a" * 40, "b" * 40, "c" * 40]

    def __init__(self, last_command, promotes, version="0.6.0"):
        self.last_command, self.promotes, self.version, self.dead = last_command, promotes, version, False
        self.jobs, mock = [], self

        class Handler(socketserver.StreamRequestHandler):
            def handle(self):
                me = mock.servers.index(self.server)
                while (head := self.rfile.readline()) and not (mock.dead and me == 1):
                    lines = [self.rfile.readline().strip().decode() for _ in range(2 * int(head[1:]))]
                    self.wfile.write(mock.encode(mock.reply(me, lines[1::2][:2][-1])).encode())

        self.servers = [socketserver.ThreadingTCPServer((STOCK_IP, 0), Handler) for _ in self.IDS]
        self.names = ["%s:%d" % server.server_address for server in self.servers]
        for server in self.servers:
            server.daemon_threads = True
            threading.Thread(target=server.serve_forever, daemon=True).start()

    def encode(self, reply):
        if isinstance(reply, list):
            return "*%d\r\n%s" % (len(reply), "".join(map(self.encode, reply)))
        return reply + "\r\n" if reply[0] in "+-" else "$%d\r\n%s\r\n" % (len(reply), reply)

    def nodes(self, me):
        rows = [["master", "-", " 0-99"], ["master,fail" if self.dead else "master", "-", " 100-16383"], ["slave", self.IDS[1], ""]]
        if self.dead and self.promotes:
            rows[1][2], rows[2] = "", ["master", "-", " 100-16383"]
        return "".join("%s %s@1 %s%s %s 0 0 1 connected%s\n" % (self.IDS[i], self.names[i], "myself," * (i == me), *row)
                       for i, row in enumerate(rows))

    def reply(self, me, word):
        if word == "MIGRATESLOTS":
            self.dead = True
            if self.last_command == "refused":
                return "-ERR Target node is not reachable on the cluster bus"
            self.jobs = [["name", "1", "target_node", self.IDS[1], "slot_ranges", "0-0", "state", "success"]]
            return "+OK"
        info = "cluster_state:ok\r\nslotwire_version:%s\r\n" % self.version
        return {"NODES": self.nodes(me), "INFO": info, "GETSLOTMIGRATIONS": self.jobs,
                "SHARDS": [["nodes", [["id", node] for node in shard]] for shard in (self.IDS[:1], self.IDS[1:])]}.get(word, "-ERR")


def dead_target():
    def failure_is_reported():
        source, target, _ = DyingTarget("succeeds", promotes=False).names
        return target + " is flagged as failing" in tool("reshard", source, "--to", target, "--slots", 0, "--yes", "--timeout", 1, code=1)

    old = DyingTarget("succeeds", promotes=False, version="0.5.0")
    tool("reshard", old.names[0], "--to", old.names[1], "--slots", 0, "--yes", code=1, shows="Upgrade it to 0.6.0 first")
    tool("check", old.names[0], code=1, shows="Upgrade it to 0.6.0 first")
    expect("a migration has started at a node of 0.5.0", old.dead, False)
    within(120, "a target without a successor is reported", failure_is_reported)
    for last_command in ("refused", "succeeds"):
        source, target, replica = DyingTarget(last_command, promotes=True).names
        # A tool that waits out a timeout of a day fails the test.
        move = ["reshard", source, "--to", target, "--slots", 0, "--yes", "--timeout", 86400]
        tool(*move, code=1, shows="%s has failed over to %s" % (target, replica))
        tool(*move, code=2, shows="cannot receive slots. The primary of its shard is " + replica)
        tool("rebalance", source, "--drain", target, code=2, shows="cannot give slots. The primary of its shard is " + replica)


def full_target(a, b, nodes):
    owners = slot_owners(a, nodes)
    b.call("CONFIG", "SET", "maxmemory", 1)
    tool("reshard", a, "--from", a, "--to", b, "--batch", SLOTS, "--yes", "--allow-eviction", code=1,
         shows="The target %r reports" % b)
    b.call("CONFIG", "SET", "maxmemory", 0)
    expect("the slots have stayed", slot_owners(a, nodes) == owners, True)


def balancing():
    """Runs the scenarios that need no terminal, signal or other server, and so suit a simulated lab."""
    a, b, c = nodes = [Ours(number) for number in (1, 2, 3)]
    tool("create", *nodes, "--replicas", 0, "--force", "--yes")
    writer = Writer(a)
    writer.verify()  # a full node refuses the writer too
    by_memory(nodes)
    by_keys(nodes)
    full_target(a, b, nodes)
    by_load(nodes)
    too_few_witnesses(a, b, c)
    Writer(a, writer.counts).verify()


def with_slotwire(directory):
    a, b, c = nodes = [Ours(number) for number in (1, 2, 3)]
    failure_domains.on_redis_servers()
    dead_target()
    tool("rebalance", a, "--help", shows="Usage: slotwire cluster")
    a.call("CLUSTER", "ADDSLOTSRANGE", 0, SLOTS - 2)
    within(120, "an unassigned slot is reported", lambda: "slotwire: Slot 16383 has no owner" in tool("rebalance", a, "--timeout", 1, code=1))
    a.call("CLUSTER", "ADDSLOTS", SLOTS - 1)
    join(a, [b, c])
    writer = Writer(a)
    refusals(a, b)
    interruptions(a, b, c)
    drain = ["rebalance", c, "--drain", c.id()[:12], "--weight", "%r=3" % b, "--yes", "--batch", 4096]
    tool(*drain, shows="gives up its last slot")
    expect("slots", counts(nodes), [4096, 12288, 0])
    await_replica(c, nodes)
    drain[1], drain[3] = a, c.host
    tool(*drain, code=2, shows="If an earlier run has drained %r" % c)
    writer.verify()

    old = stock_nodes([7600], directory, 60000)
    try:
        join(a, [b, c, *old])
        tool("rebalance", a, "--fill-empty", "--yes", code=1, shows="%r does not support CLUSTER MIGRATESLOTS" % old[0])
        tool("reshard", old[0], "--to", a, "--total", 4100, "--yes", shows="Moved 4 slots")
        changes_under_a_plan(a, b, c)
    finally:
        end_stock(old)


def with_valkey(directory):
    ours, files = Ours(1), os.environ["TLS_FOLDER"]
    servers = [Stock(port, directory, "--cluster-enabled", "yes", "--cluster-node-timeout", "60000", "--repl-diskless-sync-delay", "0",
                     *tls.server(port + 100)) for port in (7500, 7501)]
    try:
        nodes = [ours, *servers]
        ours.call("CLUSTER", "ADDSLOTSRANGE", 0, SLOTS - 1)
        for server in servers:
            ours.call("CLUSTER", "MEET", server.host, server.port + 100)
        all_ok(nodes, 60)
        for node in nodes:
            node.call("ACL", "SETUSER", "mover", "on", ">a secret", *PERMISSIONS)
        password = os.path.join(directory, "password")
        with open(password, "w", encoding="utf-8") as file:
            file.write("\ufeffa secret\r\n")
        certificate = ["--cert", files + "/client.crt", "--key", files + "/client.key", "--user", "mover"]
        seed, secure = ours.host + ":7000", ["--cacert", files + "/ca.crt", *certificate]
        tool("rebalance", seed, *secure, "--pass", "wrong", code=1, shows="WRONGPASS")
        tool("rebalance", seed, "--cacert", files + "/other-ca.crt", *certificate, code=1, shows="TLS handshake failed")
        tool("rebalance", seed, *secure, "--sni", "other.lab", code=1, shows="for another name")
        tool("rebalance", seed, *secure, "--sni", "other.lab", "--any-name", SLOTWIRE_PASSWORD="a secret")
        tool("rebalance", seed, *secure, "--sni", "node-1.lab", REDISCLI_AUTH="a secret")
        run = Terminal("rebalance", seed, *secure, "--askpass")
        run.answer(b"Password:", b"a secret")
        run.ends(b"Nothing to move", 0)

        writer, secure = Writer(ours), [*secure, "--pass-file", password, "--yes", "--batch", 3000]
        tool("rebalance", seed, *secure, "--fill-empty")
        expect("slots", sorted(counts(nodes)), [5461, 5461, 5462])
        seed = "%s:%d" % (servers[0].host, servers[0].port + 100)
        tool("rebalance", seed, *secure, "--by", "memory", "--dry-run", shows="Memory (estimated)")
        tool("rebalance", seed, *secure, "--drain", servers[1].id())
        expect("slots", counts(nodes), [8192, 8192, 0])
        writer.verify()
    finally:
        end_stock(servers)


def main():
    name = variant(sys.argv[1:], "valkey", "balance")
    if name == "balance":
        return balancing()
    with tempfile.TemporaryDirectory() as directory:
        (with_valkey if name == "valkey" else with_slotwire)(directory)


if __name__ == "__main__":
    end_with(main)
