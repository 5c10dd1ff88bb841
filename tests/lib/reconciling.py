"""Runs "slotwire cluster reconcile" in a simulated lab, and judges it by the commands that it sends and by the nodes' own
reports."""
import collections
import contextlib
import itertools
import re
import signal
import threading
import time

from tests.lib.cluster import SLOTS, Failed, expect, key_slot, within
from tests.lib.resp import Client, Closed, Error
from tests.lib.sites import NODES, boot
from tests.lib.standby import Cluster
from tests.lib.stock import info
from tests.nodesim.lab.nodes import Process

DONE, FAILED, MISUSED = 0, 1, 2
BRIEFLY = "--wait", "3"
PATIENCE_S = 150
UNREACHABLE = OSError, Closed
READS = re.compile(r"(?i)(AUTH|INFO|PING|ROLE|DBSIZE|ACL (DRYRUN|WHOAMI)|CONFIG GET|FUNCTION (DUMP|LIST)|CLUSTER (NODES|INFO|MYID|SHARDS|SLOTS|"
                   r"SLOT-STATS|COUNTKEYSINSLOT|GETSLOTMIGRATIONS|SYNC STATUS|SITE STATUS|VOTERS$))\b")
FORBIDDEN = re.compile(r"(?i)\b(FORCE|TAKEOVER|ACCEPT-LOSS|empty-primary-restart|BUMPEPOCH)\b")
BY_ADDRESS = {node.host: node for node in NODES}
run_numbers = itertools.count(1)
zones = {}


def fresh(nodes, letters, *directives):
    """Starts the nodes without files, each in the zone of its letter. Returns them."""
    for node, letter in zip(nodes, letters, strict=True):
        zones[node] = letter
        boot(node, "availability-zone " + letter, *directives)
    return nodes


def lose_volume(*nodes):
    """Starts the nodes again with nothing but their configuration."""
    for node in nodes:
        node.kill()
    for node in nodes:
        boot(node, *node.file("slotwire.conf").read_text().splitlines())


# ---- the tool ----

class Run:
    def __init__(self, members, *options, replicas=1):
        self.words = ["cluster", "reconcile", *(node.host for node in members), "--replicas", str(replicas), *options]
        self.process = Process(-1, "reconcile-%d" % next(run_numbers), self.words, {})

    def changes(self):
        """Returns (address, command) for each command so far that is not a read."""
        return [sent for sent in self.process.commands() if not READS.match(sent[1])]

    def output(self):
        return self.process.output().decode()

    def report(self):
        sent = "".join("> %s %s\n" % change for change in self.changes())
        return "$ slotwire %s\n%s%s" % (" ".join(self.words), self.output(), sent)

    def require(self, condition, what):
        if not condition:
            raise Failed("%s:\n%s" % (what, self.report()))

    def await_change(self, words):
        """Returns as soon as the tool has sent a command with these words."""
        end = time.monotonic() + PATIENCE_S
        while not any(words in command for _, command in self.process.commands()):
            self.require(self.process.runs() and time.monotonic() < end, "the tool has not sent %s" % words)
            time.sleep(0.001)

    def await_output(self, pattern):
        end = time.monotonic() + PATIENCE_S
        while not re.search(pattern, self.output()):
            self.require(self.process.runs() and time.monotonic() < end, "the output lacks %r" % pattern)
            time.sleep(0.1)

    @contextlib.contextmanager
    def paused(self):
        self.process.send(signal.SIGSTOP)
        yield
        self.process.send(signal.SIGCONT)

    def end(self):
        """Kills the tool if it still runs."""
        self.process.kill()
        self.require(not any(FORBIDDEN.search(command) for _, command in self.changes()), "a forbidden command")
        print(self.report(), flush=True)
        return self

    def finish(self, *codes, shows=()):
        self.require(self.process.await_exit(PATIENCE_S), "the tool does not exit")
        self.require(self.process.status() in codes, "the exit code is %d, not in %r" % (self.process.status(), codes))
        for pattern in shows:
            self.require(re.search(pattern, self.output()), "the output lacks %r" % pattern)
        return self.end()

    def expect_no_change(self):
        self.require(not self.changes(), "the tool has sent more than reads")

    def expect_only_meetings(self, among):
        """The tool has at most introduced these nodes to each other."""
        addresses = [node.host for node in among]
        for address, command in self.changes():
            words = command.split()
            self.require(words[:2] == ["CLUSTER", "MEET"] and address in addresses and words[2] in addresses,
                         "the tool has done more than reconnect")


def reconcile(members, *options, replicas=1, shows=()):
    return Run(members, "--yes", *options, replicas=replicas).finish(DONE, shows=shows)


def refusal(members, *options, replicas=1, shows=()):
    return Run(members, "--yes", *BRIEFLY, *options, replicas=replicas).finish(FAILED, shows=shows)


@contextlib.contextmanager
def watching(members, *options, replicas=1):
    run = Run(members, "--yes", "--watch", *BRIEFLY, *options, replicas=replicas)
    try:
        yield run
        run.require(run.process.runs(), "--watch has exited")
    finally:
        run.end()


def interrupted(members, *options, replicas=1):
    """Kills each run as soon as it has sent a change that no earlier run has sent, until a run succeeds. Returns the
    number of kills."""
    known = set()
    for kills in range(200):
        run = Run(members, "--yes", *options, replicas=replicas)
        seen, end = 0, time.monotonic() + PATIENCE_S
        while run.process.runs():
            time.sleep(0.001)
            run.require(time.monotonic() < end, "the tool does not exit")
            sent = run.process.commands()
            news = {change for change in sent[seen:] if not READS.match(change[1])} - known
            seen = len(sent)
            if news:
                known |= news
                break
        else:
            run.finish(DONE)
            return kills
        run.end()
    raise Failed("the runs keep finding new steps")


# ---- the cluster ----

Line = collections.namedtuple("Line", "host flags primary linked slots")


def view(node):
    """Returns the node's CLUSTER NODES as {ID: Line}."""
    reply = node.call("CLUSTER", "NODES")
    if isinstance(reply, Error):
        raise Failed("%r: %r" % (node, reply))
    lines = {}
    for words in map(str.split, reply.decode().splitlines()):
        ranges = [word.split("-") for word in words[8:] if not word.startswith("[")]
        lines[words[0]] = Line(words[1].split(":")[0], set(words[2].split(",")) - {"myself"}, words[3],
                               words[7] == "connected", sum(int(ends[-1]) - int(ends[0]) + 1 for ends in ranges))
    return lines


def shards_of(node):
    """Returns a list for each primary with slots: that node, and then its replicas."""
    lines = view(node)
    return sorted(([BY_ADDRESS[line.host], *(BY_ADDRESS[other.host] for other in lines.values() if other.primary == name)]
                   for name, line in lines.items() if line.slots), key=lambda shard: shard[0].number)


def expect_members(members):
    """Each member is connected to all others, and knows no further node."""
    addresses = {node.id(): node.host for node in members}
    for node in members:
        lines = view(node)
        expect("the nodes that %r knows" % node, {name: line.host for name, line in lines.items()}, addresses)
        for line in lines.values():
            expect("%r has a link to %s" % (node, line.host), line.linked, True)
            expect("%r's flags for %s" % (node, line.host), line.flags & {"fail", "fail?", "handshake"}, set())
        expect("the state of %r" % node, node.info()["cluster_state"], "ok")


def expect_cluster(members, sizes):
    """The members form a balanced cluster whose shards have these numbers of nodes. Returns shards_of()."""
    expect_members(members)
    shards = shards_of(members[0])
    expect("the sizes of the shards %r" % shards, sorted(map(len, shards)), sorted(sizes))
    for line in view(members[0]).values():
        if line.slots and abs(line.slots * len(sizes) - SLOTS) > SLOTS * 0.03:
            raise Failed("%s has %d slots" % (line.host, line.slots))
    for primary, *replicas in shards:
        for node in replicas:
            fields = info(node)
            expect("the link of %r" % node, (fields.get("master_host"), fields.get("master_link_status")), (primary.host, "up"))
    return shards


def expect_outside(nodes):
    for node in nodes:
        expect("%r claims slots" % node, view(node)[node.id()].slots, 0)
        expect("the role of %r, which WAIT must not count" % node, node.call("ROLE")[0], b"master")


def expect_spread(shards):
    """No shard has two nodes in one zone, and the zones have equally many primaries, give or take one."""
    for shard in shards:
        expect("the number of zones of %r" % shard, len({zones[node] for node in shard}), len(shard))
    primaries = collections.Counter(zones[shard[0]] for shard in shards)
    counts = [primaries[zones[node]] for shard in shards for node in shard]
    if max(counts) - min(counts) > 1:
        raise Failed("the primaries are unevenly spread: %r" % primaries)


def eventually(check, *arguments):
    """Repeats a check until it passes, and returns its result."""
    end = time.monotonic() + PATIENCE_S
    while True:
        try:
            return check(*arguments)
        except (Failed, *UNREACHABLE):
            if time.monotonic() > end:
                raise
        time.sleep(0.5)


def await_failure(observer, name):
    within(60, "%r flags %s as failed" % (observer, name), lambda: "fail" in view(observer)[name].flags)


def voters(node):
    reply = node.call("CLUSTER", "VOTERS")
    return {name.decode() for name in dict(zip(reply[::2], reply[1::2]))[b"voters"]}


def created(count, letters, *directives, replicas=1):
    """Returns the first nodes of the lab as a cluster that the tool has created."""
    members = fresh(NODES[:count], letters, *directives)
    reconcile(members, replicas=replicas)
    return members


# ---- clients ----

class Background(threading.Thread):
    """Repeats step() during a "with" block."""
    pause_s = None

    def __init__(self):
        super().__init__(daemon=True)
        self.ends, self.clients, self.turn = False, {}, threading.Lock()

    def call(self, node, *command):
        """Returns None if the node does not answer."""
        try:
            if node not in self.clients:
                self.clients[node] = Client(node.host, timeout=3)
            return self.clients[node].call(*command)
        except UNREACHABLE:
            self.clients.pop(node, None)
            return None

    def run(self):
        while not self.ends:
            with self.turn:
                self.step()
            time.sleep(self.pause_s)

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, error, *_):
        self.ends = True
        self.join()
        if error is None:
            self.check()


class Writer(Background):
    """Writes new keys all over the slots. At the end, every acknowledged key must be on its primary and its replicas.
    `nodes` must include the whole cluster, and no other."""
    pause_s = 0.04

    def __init__(self, nodes):
        super().__init__()
        self.nodes, self.acknowledged, self.numbers = nodes, [], itertools.count()

    def __enter__(self):
        self.acknowledged = ["old:%d" % number for number in range(100)]
        Cluster(self.nodes).load(("SET", key, key) for key in self.acknowledged)
        return super().__enter__()

    def step(self):
        number = next(self.numbers)
        key, node = "new:%d" % number, self.nodes[number % len(self.nodes)]
        reply = self.call(node, "SET", key, key)
        if isinstance(reply, Error) and reply.startswith(b"MOVED"):
            reply = self.call(BY_ADDRESS.get(reply.split()[2].decode().split(":")[0], node), "SET", key, key)
        if reply == b"OK":
            self.acknowledged.append(key)

    @contextlib.contextmanager
    def replicated(self):
        """Pauses the writes, so that a crash in the block may lose none even with asynchronous replication."""
        with self.turn:
            eventually(self.expect_stored)
            yield

    def expect_stored(self):
        cluster = Cluster(self.nodes)
        ranges, keys = cluster.ranges(), collections.defaultdict(list)
        for key in self.acknowledged:
            keys[cluster.owner(key_slot(key.encode()), ranges)].append(key)
        expect("the keys without a primary", keys.get(None), None)
        for primary, own in keys.items():
            for node in next((shard for shard in shards_of(primary) if shard[0] is primary), [primary]):
                values = node.pipeline([("READONLY",), *(("GET", key) for key in own)])[1:]
                expect("the writes that %r lacks" % node, [key for key, value in zip(own, values) if value != key.encode()], [])

    def check(self):
        count = len(self.acknowledged)
        within(30, "a write succeeds", lambda: self.step() or len(self.acknowledged) > count)
        eventually(self.expect_stored)


class Copies(Background):
    """Checks that each primary with slots keeps this many replicas online. They reconnect after a failover, so a short
    gap is allowed. Give the nodes SLOW_RESYNC, which makes the gap of a moved replica longer."""
    SLOW_RESYNC = "repl-diskless-sync-delay 2"
    pause_s, SAMPLES_MAX = 0.25, 4

    def __init__(self, nodes, replicas):
        super().__init__()
        self.nodes, self.replicas, self.gaps, self.exposed = nodes, replicas, collections.Counter(), set()

    def step(self):
        for node in self.nodes:
            known = self.call(node, "CLUSTER", "NODES") or b""
            online = re.findall(rb"ip=([\d.]+),port=\d+,state=online", self.call(node, "INFO", "replication") or b"")
            has_slots = re.search(rb"myself,master.* connected \d", known)
            if has_slots and sum(b" %s:" % address in known for address in online) < self.replicas:
                self.gaps[node] += 1
            else:
                self.gaps[node] = 0
            if self.gaps[node] > self.SAMPLES_MAX:
                self.exposed.add(node)

    def check(self):
        expect("the primaries that have had fewer than %d replicas" % self.replicas, self.exposed, set())
