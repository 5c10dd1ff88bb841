"""The faults. Each draws its targets when it is constructed, as places in a shard, so a seed gives the same plan
whichever node is the primary by then. inject() runs in a thread of its own and returns when the fault is over."""
import os
import re
import shutil
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress

from cluster import Failed, Ours
from reshard import complete_move, move_slot
from shards import SHARDS, UNAVAILABLE, Refused, address, call, directory, eventually, expect_no_crash, require, view

# Both shorter and longer than the node timeout of one second.
DURATIONS = (0.2, 0.8, 1.5, 2.0, 2.5)
FAILOVER_SECONDS = 6  # by then a replica has given up on CLUSTER FAILOVER
OPERATOR_SECONDS = 15  # until an operator steps in
# What a wiped node keeps: its identity, its configuration and the lab's files.
KEPT_FILES = re.compile(r"nodes\.conf|slotwire\.(conf|log|pid)|start\.log")


class Fault:
    def __init__(self, episode):
        self.episode, self.shards = episode, episode.shards
        self.seconds = episode.rng.choice(DURATIONS)

    def repair(self):
        """Does what an operator has to do after an episode in which other faults may have interfered."""


class ProcessFault(Fault):
    def __init__(self, episode):
        super().__init__(episode)
        self.node = episode.take_node()

    def __str__(self):
        return "%s %s for %.1f s" % (type(self).__name__.lower(), self.episode.name(self.node), self.seconds)


class Pause(ProcessFault):
    def inject(self):
        Ours(self.node).pause()
        time.sleep(self.seconds)
        Ours(self.node).resume()


class Kill(ProcessFault):
    def inject(self):
        expect_no_crash(self.node)
        Ours(self.node).kill()
        self.while_down()
        time.sleep(self.seconds)
        Ours(self.node).start()

    def while_down(self):
        pass


class Wipe(Kill):
    """Kills a node and deletes its data files."""

    def inject(self):
        """The restart ends when the node has stopped answering -LOADING."""
        with ThreadPoolExecutor(1) as pool:
            restart = pool.submit(super().inject)
            while not wait([restart], OPERATOR_SECONDS).done:
                if not self.episode.has_one_fault():
                    with suppress(*UNAVAILABLE):
                        self.take_over()
            restart.result()

    def take_over(self):
        """The documented remedy if no replica can be elected, as when the only copy is on a primary that the wiped
        node had just replaced."""
        peers = [node for node in self.episode.roles[self.episode.shard_of(self.node)] if node != self.node]
        keys, holder = max((call(node, "DBSIZE"), node) for node in peers)
        if keys > 0 and view(holder)[self.node].slots:
            call(holder, "CLUSTER", "FAILOVER", "TAKEOVER")
            print("  node %d took over by command" % holder, flush=True)

    def while_down(self):
        for entry in os.scandir(directory(self.node)):
            if not KEPT_FILES.match(entry.name):
                (shutil.rmtree if entry.is_dir() else os.remove)(entry.path)


class Partition(Fault):
    """Drops the packets between two groups of nodes on the lab's bridge; the clients still reach every node. The rules
    match addresses, because a restarted node has a new TAP device that would lack any setting of its bridge port."""

    def __init__(self, episode):
        super().__init__(episode)
        rng, nodes = episode.rng, episode.nodes()
        self.table = "partition%d" % len(episode.faults)
        self.seconds = max(self.seconds, rng.choice(DURATIONS))
        members = rng.choice(episode.roles)
        shape = rng.choice(["primary", "primary", "shard", "replication", "random"])
        self.left = {"shard": members, "random": rng.sample(nodes, len(nodes) // 2)}.get(shape, members[:1])
        self.right = [n for n in (members if shape == "replication" else nodes) if n not in self.left]
        self.directions = [(self.left, self.right), (self.right, self.left)]
        if rng.random() < 0.25:
            self.directions.pop(rng.randrange(2))

    def __str__(self):
        senders, receivers = self.directions[0]
        one_way = "" if len(self.directions) == 2 else " one way"
        return "partition %s from %s%s for %.1f s" % (senders, receivers, one_way, self.seconds)

    @staticmethod
    def nft(commands):
        return subprocess.run(["nft", "-f", "-"], input=commands, stdout=subprocess.PIPE, text=True, check=True).stdout

    def dropped(self):
        return re.search(r"packets [1-9]", self.nft("list table bridge %s\n" % self.table))

    def inject(self):
        rules = ["ip saddr { %s } ip daddr { %s } counter drop\n" % tuple(", ".join(map(address, side)) for side in pair)
                 for pair in self.directions]
        self.nft("table bridge %s {\nchain cut {\ntype filter hook forward priority 0\n%s}\n}\n"
                 % (self.table, "".join(rules)))
        time.sleep(self.seconds)
        if self.episode.has_one_fault():
            eventually("the partition takes effect", lambda: require(self.dropped(), "no packet was dropped"))
        self.nft("delete table bridge %s\n" % self.table)


class Failover(Fault):
    """CLUSTER FAILOVER. It must succeed unless another fault interferes."""

    def __init__(self, episode):
        super().__init__(episode)
        self.node = episode.rng.choice(episode.rng.choice(episode.roles)[1:])
        self.given_up_at = 0

    def __str__(self):
        return "failover to %s" % self.episode.name(self.node)

    def request(self):
        if time.monotonic() >= self.given_up_at:
            call(self.node, "CLUSTER", "FAILOVER")
            self.given_up_at = time.monotonic() + FAILOVER_SECONDS

    def promote(self):
        if call(self.node, "ROLE")[0] != b"master":
            self.request()
            raise Refused("it is still a replica")

    def inject(self):
        if self.episode.has_one_fault():
            eventually(str(self), self.promote)
        else:
            with suppress(*UNAVAILABLE):
                self.request()


class Reshard(Fault):
    """Moves slots that the clients use to other shards. It must succeed unless another fault interferes."""

    def __init__(self, episode):
        super().__init__(episode)
        self.primaries = [members[0] for members in episode.roles]
        agreed = view(self.primaries[0])
        self.moves, self.started = [], []
        for slot in episode.take_slots(2):
            source = next(shard for shard in range(SHARDS) if agreed[self.primaries[shard]].owns(slot))
            self.moves.append((slot, source, (source + episode.rng.randrange(1, SHARDS)) % SHARDS))

    def __str__(self):
        return "reshard " + " and ".join("slot %d from shard %d to %d" % move for move in self.moves)

    def inject(self):
        try:
            for slot, source, target in self.moves:
                self.started.append((slot, target))
                move_slot(self.shards, slot, self.primaries[source], self.primaries[target], self.primaries)
        except UNAVAILABLE as obstacle:
            if self.episode.has_one_fault():
                raise Failed("%s: %r" % (self, obstacle)) from None

    def repair(self):
        for slot, target in self.started:
            complete_move(self.shards, slot, target)


FAULTS = {kind.__name__.lower(): kind for kind in (Kill, Pause, Partition, Wipe, Failover, Reshard)}
