"""The servers of one round: the lab's node 1 as the primary, node 2 as its replica, and redis-server as the oracle."""
import os
import re
import shutil
import subprocess

from tests.lib.cluster import BINARY, ROOT, Failed, Ours, expect, within
from tests.lib.failing_allocator import FailingAllocator
from tests.lib.resp import Closed, Error
from tests.lib.stock import Stock, info

LAB_DIR = os.environ["LAB_DIR"]
CRASH = re.compile(r"check failed|Sanitizer|runtime error|crashed by signal", re.I)
STOPPED_FOR_MEMORY = re.compile(r"Replication has stopped: .*(?:out of|no) memory")
PATIENCE = 60


class Server(Ours):
    """A node of the lab that starts each round empty, with the round's directives."""

    def __init__(self, number, allocator_module):
        super().__init__(number)
        self.directory = os.path.join(LAB_DIR, "node-%d" % number)
        self.config = os.path.join(self.directory, "slotwire.conf")
        with open(self.config) as f:
            self.lab_config = f.read()
        self.allocator = FailingAllocator(allocator_module, LAB_DIR)
        self.binary = BINARY

    def begin(self, directives, failing=False):
        self.kill()
        shutil.rmtree(self.directory)
        os.mkdir(self.directory)
        with open(self.config, "w") as f:
            f.write(self.lab_config + "".join(" ".join(words) + "\n" for words in directives))
        self.binary = self.allocator.wrapper(BINARY) if failing else BINARY
        calls = self.allocator.calls
        self.start()
        if failing:  # the dynamic linker only warns about a module that it cannot preload
            expect("the node uses %s" % self.allocator.module, self.allocator.calls > calls, True)

    def start(self):
        subprocess.run([os.path.join(ROOT, "scripts", "lab"), "node", str(self.number), "start"], check=True,
                       env=dict(os.environ, SLOTWIRE_BINARY=self.binary, SLOTWIRE_DEFRAG_FORCE="1",
                                SLOTWIRE_APPLY_FORCE="1"))

    def stop(self):
        super().stop()
        self.check_log()

    def check_log(self):
        for name in ("start.log", "slotwire.log"):
            with open(os.path.join(self.directory, name), errors="replace") as f:
                lines = [line for line in f if CRASH.search(line)]
            expect("crash reports of node %d" % self.number, lines, [])

    def contents(self):
        """Returns the digest of the data, and the function libraries."""
        libraries = self.call("FUNCTION", "LIST", "WITHCODE")
        return self.call("DEBUG", "DIGEST"), libraries if isinstance(libraries, Error) else sorted((row[1], row[-1]) for row in libraries)

    def value_digests(self):
        digests = {}
        for database in range(16):
            if self.call("SELECT", database) == b"OK":
                digests.update({(database, key): self.call("DEBUG", "DIGEST-VALUE", key) + [self.call("PEXPIRETIME", key)]
                                for key in self.call("KEYS", "*")})
        self.call("SELECT", 0)
        return digests

    def sorted_sets(self, keys):
        """Returns the members and scores of those (database, key) pairs that are sorted sets. In Python -0.0 equals 0.0."""
        found = {}
        for database, key in keys:
            self.call("SELECT", database)
            reply = self.call("ZRANGE", key, 0, -1, "WITHSCORES")
            if reply and not isinstance(reply, Error):
                found[database, key] = reply[::2], [float(score) for score in reply[1::2]], self.call("PEXPIRETIME", key)
        self.call("SELECT", 0)
        return found

    def aof_is_current(self):
        """An injected failure may have hit the rewrite that follows a full resync. The node retries it after a delay."""
        now = info(self, "persistence")
        fields = "aof_rewrite_in_progress", "aof_rewrite_scheduled", "aof_last_write_status", "aof_has_dataset"
        return [now[field] for field in fields] == ["0", "0", "ok", "1"]


def eventually(what, condition):
    """The node may have closed the test's own connection while its allocations failed."""
    def attempt():
        try:
            return condition()
        except Closed:
            return False
    within(PATIENCE, what, attempt)


def take_all_slots(client):
    expect("ADDSLOTSRANGE", client.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383), b"OK")


def cluster_is_ok(client):
    return b"cluster_state:ok" in client.call("CLUSTER", "INFO")


class Shard:
    def __init__(self, allocator_module):
        self.primary, self.replica = Server(1, allocator_module), Server(2, allocator_module)
        self.mix = self.oracle = None
        self.servers = []
        self.resumed = 0

    def begin(self, mix):
        self.mix, self.resumed = mix, 0
        self.servers = [self.primary, self.replica] if mix.replica else [self.primary]
        self.replica.kill()
        options = [word for name, *values in mix.shared_directives() for word in ("--" + name, *values)]
        self.oracle = Stock("127.0.0.1", 7400, *options).start()
        if mix.cluster:
            take_all_slots(self.oracle.client)
        for server in self.servers:
            server.begin(mix.node_directives(server is self.replica), mix.allocator)
        if mix.cluster:
            take_all_slots(self.primary)
        if mix.replica:
            self.attach_replica()
        if mix.cluster:
            eventually("the clusters are up", lambda: all(map(cluster_is_ok, self.servers + [self.oracle.client])))

    def attach_replica(self):
        if self.mix.cluster:
            self.replica.call("CLUSTER", "MEET", self.primary.host, 6379)
            eventually("CLUSTER REPLICATE", lambda: self.replica.call("CLUSTER", "REPLICATE", self.primary.id()) == b"OK")
        else:
            self.replica.call("REPLICAOF", self.primary.host, 6379)
        eventually("the replica is connected", self.replica_is_current)

    def end_oracle(self):
        if self.oracle:
            self.oracle.end()
            self.oracle.folder.cleanup()
        self.oracle = None

    def replica_is_current(self):
        offset, replica = info(self.primary).get("master_repl_offset"), info(self.replica)
        return replica.get("master_link_status") == "up" and replica["master_repl_offset"] == offset

    def resume_replication(self):
        """A replica stops, as documented, when two full resyncs in a row fail. Does what the operator would if injected
        allocation failures were the cause."""
        with open(os.path.join(self.replica.directory, "slotwire.log"), errors="replace") as f:
            stops = STOPPED_FOR_MEMORY.findall(f.read())
        if self.mix.allocator and len(stops) > self.resumed:
            self.resumed = len(stops)
            order = ("CLUSTER", "REPLICATE", self.primary.id()) if self.mix.cluster else ("REPLICAOF", self.primary.host, 6379)
            self.replica.call(*order)

    def check_replica(self):
        """Keys may still expire, so the two are compared until they agree."""
        if not self.mix.replica:
            return
        eventually("the replica catches up", lambda: self.replica_is_current() or self.resume_replication())
        try:
            within(10, "equal digests", lambda: self.primary.contents() == self.replica.contents())
        except Failed:
            if self.mix.cluster:
                self.replica.call("READONLY")
            expect_only_signs_of_zero("the replica differs from the primary", Copy(self.primary), Copy(self.replica))

    def check_restart(self):
        """Stops the servers. With an AOF, each must come back from its own files alone with the primary's data."""
        if self.mix.aof:
            for server in self.servers:
                eventually("the AOF is current", server.aof_is_current)
        before = Copy(self.primary)
        for server in reversed(self.servers):
            server.stop()
        for server in self.servers if self.mix.aof else ():
            server.start()
            if server.contents() != before.contents:
                expect_only_signs_of_zero("node %d differs after a restart from its AOF" % server.number, before, Copy(server))
            server.stop()


class Copy:
    """What a server holds now, key by key."""

    def __init__(self, server):
        self.contents, self.values = server.contents(), server.value_digests()
        self.sorted_sets = server.sorted_sets(self.values)


def expect_only_signs_of_zero(what, a, b):
    """Explains unequal digests, or fails. As in Redis, a score of -0 keeps its sign only in a skiplist, and the encoding
    is not replicated: SORT, for one, converts a sorted set only on the server that runs it."""
    keys = [key for key in a.values.keys() | b.values.keys() if a.values.get(key) != b.values.get(key)]
    explained = keys and all(key in a.sorted_sets and a.sorted_sets[key] == b.sorted_sets.get(key) for key in keys)
    if not explained or a.contents[1] != b.contents[1]:
        raise Failed("%s: keys %.2000r" % (what, [(key, a.values.get(key), b.values.get(key)) for key in keys]))
