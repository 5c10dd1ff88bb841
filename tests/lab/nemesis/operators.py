"""Faults that an operator causes. None accepts loss or switches synchronous replication off, so each must be refused or
keep its promise."""
import os
import random
import shutil
import subprocess
import tempfile
import time
from contextlib import suppress

from tests.lab.nemesis.atomic import TIMEOUT_SECONDS
from tests.lab.nemesis.faults import Fault, Kill, Wipe
from tests.lab.nemesis.shards import UNAVAILABLE, Refused, address, call, directory, eventually, require, view

COMMANDS_SECONDS = 4  # spans most concurrent faults
FIX_SECONDS = 5
FORGOTTEN_SECONDS = 65
# Each directive with a value that would break the promise, or that changes the timing.
SETTINGS = (("maxmemory", "1gb", "maxmemory-policy", "allkeys-lru"), ("replica-read-only", "no"),
            ("cluster-replica-no-failover", "yes"), ("sync-replica-timeout", 100), ("min-sync-replicas", 2))


class Commands(Fault):
    """Sends random commands to random nodes, including those that a partition isolates."""

    def __init__(self, episode):
        super().__init__(episode)
        self.rng = random.Random(episode.rng.getrandbits(32))
        self.slots = list(episode.free_slots)
        self.settings = {}
        self.accepted = []

    def __str__(self):
        return "random commands"

    def choose(self, node):
        """Returns a sequence of commands for the node."""
        rng, ids = self.rng, self.shards.ids
        slot, other = rng.choice(self.slots), rng.choice(self.shards.nodes)
        sibling = rng.choice(next((members for members in self.shards.members if node in members), self.shards.nodes))
        cluster = rng.choice([
            [("BUMPEPOCH",)], [("FAILOVER",)], [("FAILOVER", "FORCE")], [("FAILOVER", "TAKEOVER")], [("FLUSHSLOTS",)],
            [("FAILOVER", "FORCE"), ("FAILOVER", "TAKEOVER")], [("DELSLOTS", slot), ("ADDSLOTS", slot), ("BUMPEPOCH",)],
            [("SETSLOT", slot, "NODE", ids[rng.choice([node, other])]), ("BUMPEPOCH",)],
            [("SETSLOT", slot, rng.choice(["IMPORTING", "MIGRATING"]), ids[other])], [("SETSLOT", slot, "STABLE")],
            [("CANCELSLOTMIGRATIONS",)], [("CANCELSLOTMIGRATIONS", "FORCE")], [("REPLICATE", ids[sibling])],
            [("MEET", address(other), 6379)], [("SET-CONFIG-EPOCH", 1000)]])
        others = [("REPLICAOF", address(other), 6379), ("REPLICAOF", "NO", "ONE"), ("FAILOVER",), ("BGREWRITEAOF",),
                  ("CLIENT", "KILL", "TYPE", rng.choice(["master", "replica"])), ("CONFIG", "SET", *rng.choice(SETTINGS))]
        return [("CLUSTER", *words) for words in cluster] if rng.random() < 0.7 else [rng.choice(others)]

    def send(self, node, command):
        if command[0] == "CONFIG":
            for name in command[2::2]:
                if (node, name) not in self.settings:
                    self.settings[node, name] = call(node, "CONFIG", "GET", name, timeout=TIMEOUT_SECONDS)[1]
        call(node, *command, timeout=TIMEOUT_SECONDS)
        self.accepted.append("%d: %s" % (node, " ".join(str(word)[:12] for word in command)))

    def inject(self):
        end = time.monotonic() + COMMANDS_SECONDS
        while time.monotonic() < end:
            node = self.rng.choice(self.shards.nodes)
            for command in self.choose(node):
                with suppress(*UNAVAILABLE):
                    self.send(node, command)
            time.sleep(self.rng.uniform(0, 0.2))
        print("  accepted: " + "; ".join(self.accepted), flush=True)
        for (node, name), value in self.settings.items():
            eventually("the setting is restored", lambda n=node, k=name, v=value: call(n, "CONFIG", "SET", k, v))


class Fix(Fault):
    """Runs redis-cli --cluster fix, also against a node that sees only a part of the cluster."""

    def __init__(self, episode):
        super().__init__(episode)
        self.node = episode.rng.choice(episode.nodes())

    def __str__(self):
        return "redis-cli --cluster fix at %s" % self.episode.name(self.node)

    def inject(self):
        command = ["redis-cli", "--cluster", "fix", "%s:6379" % address(self.node), "--cluster-yes",
                   "--cluster-fix-with-unreachable-masters"]
        with suppress(subprocess.TimeoutExpired):
            subprocess.run(command, input=b"yes\n" * 10, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                           timeout=FIX_SECONDS, check=False)


class Restore(Wipe):
    """Kills a node and replaces its AOF, and sometimes the files that vouch for it, with an older copy."""

    def __init__(self, episode):
        super().__init__(episode)
        self.in_place, self.whole = episode.rng.random() < 0.5, episode.rng.random() < 0.5
        self.backup = None

    def __str__(self):
        return "%s, %s %s" % (super().__str__(), "all data files" if self.whole else "the AOF",
                              "overwritten" if self.in_place else "replaced")

    def inject(self):
        names = ["appendonlydir"] + ["nodes.conf.aof-position"] * self.whole
        with tempfile.TemporaryDirectory(dir=os.environ["LAB_DIR"]) as self.backup:
            # A concurrent rewrite can delete a file, and the copy is then useless.
            copy = subprocess.run(["cp", "-a", *names, self.backup], cwd=directory(self.node), check=False)
            manifest = os.path.join(self.backup, "appendonlydir", "appendonly.aof.manifest")
            if copy.returncode == 0 and self.is_complete(manifest):
                time.sleep(2)  # beyond the age of the progress that the witnesses store
                super().inject()

    @staticmethod
    def is_complete(manifest):
        with open(manifest, encoding="utf-8") as file:
            names = [line.split()[1] for line in file if line.startswith("file ")]
        return all(os.path.exists(os.path.join(os.path.dirname(manifest), name)) for name in names)

    def while_down(self):
        if not self.in_place:
            shutil.rmtree(os.path.join(directory(self.node), "appendonlydir"))
        subprocess.run(["cp", "-a", *os.listdir(self.backup), directory(self.node)], cwd=self.backup, check=True)


class Chown(Kill):
    """Kills a node and changes the owner and the times of its files, which must not end its membership."""

    def while_down(self):
        subprocess.run(["chown", "-R", str(os.getuid()), directory(self.node)], check=True)
        subprocess.run(["find", directory(self.node), "-exec", "touch", "{}", "+"], check=True)


def reintroduce(shards):
    """Makes each node know every other, and gives a primary to each node that has been reset."""
    known = {node: view(node) for node in shards.nodes}
    strangers = [(node, other) for node in shards.nodes for other in shards.nodes if other not in known[node]]
    for node, other in strangers:
        call(node, "CLUSTER", "MEET", address(other), 6379)
    require(not strangers, "these nodes have not met: %s" % strangers)
    for members in shards.members:
        siblings = [shards.ids[node] for node in members]
        for node in members:
            # Random commands may have given it a few slots, and it then follows their owner.
            primaries = [n for n in members if sum(last - first for first, last in known[node][n].slots) > 100]
            if node not in primaries and known[node][node].primary_id not in siblings:
                require(primaries, "node %d sees no primary of its shard" % node)
                call(node, "CLUSTER", "REPLICATE", shards.ids[primaries[0]])


class Reset(Wipe):
    """CLUSTER RESET, which deletes a replica's data and must be refused if that may be the last copy. The node has no
    protection by the schedule. After a hard reset, the others forget its former ID."""

    def __init__(self, episode):
        super().__init__(episode)
        self.mode = episode.rng.choice(["SOFT", "HARD"])
        if episode.is_primary(self.node) and episode.rng.random() < 0.8:
            free = [node for node in episode.roles[episode.shard_of(self.node)] if node in episode.free_nodes]
            if free:
                episode.free_nodes[episode.free_nodes.index(free[0])], self.node = self.node, free[0]

    def __str__(self):
        return "CLUSTER RESET %s on %s" % (self.mode, self.episode.name(self.node))

    def inject(self):
        try:
            call(self.node, "CLUSTER", "RESET", self.mode)
        except UNAVAILABLE as refusal:
            print("  %s" % refusal, flush=True)

    def rejoin(self):
        former, self.shards.ids[self.node] = self.shards.ids[self.node], call(self.node, "CLUSTER", "MYID").decode()
        for node in self.shards.nodes if former != self.shards.ids[self.node] else ():
            eventually("node %d forgets the former ID" % node, lambda n=node: self.forget(n, former))
        eventually("the reset node rejoins", lambda: reintroduce(self.shards))

    @staticmethod
    def forget(node, former):
        if former.encode() in call(node, "CLUSTER", "NODES"):
            call(node, "CLUSTER", "FORGET", former)


class Forget(Fault):
    """CLUSTER FORGET for a running node. The others pass it on for a minute, so the node can return only then."""

    def __init__(self, episode):
        super().__init__(episode)
        # Forgetting a primary is refused, unless it is replaced meanwhile. That keeps most episodes short.
        self.other = episode.rng.choice(episode.roles)[-1 if episode.rng.random() < 0.2 else 0]
        self.node = episode.rng.choice([node for node in episode.nodes() if node != self.other])
        self.returns_at = 0

    def __str__(self):
        return "%s forgets %s" % (self.episode.name(self.node), self.episode.name(self.other))

    def inject(self):
        try:
            call(self.node, "CLUSTER", "FORGET", self.shards.ids[self.other])
        except Refused as refusal:
            print("  %s" % refusal, flush=True)
            return
        except UNAVAILABLE:
            pass  # it may have taken effect
        self.returns_at = time.monotonic() + FORGOTTEN_SECONDS

    def rejoin(self):
        time.sleep(max(0, self.returns_at - time.monotonic()))
        eventually("the forgotten node rejoins", lambda: reintroduce(self.shards))


OPERATOR_FAULTS = {kind.__name__.lower(): kind for kind in (Commands, Fix, Restore, Chown, Reset, Forget)}
