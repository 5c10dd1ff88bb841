"""The faults. Each draws its targets when it is constructed, as places in a shard, so a seed gives the same plan
whichever node is the primary by then. inject() runs in a thread of its own and returns when the fault is over."""
import os
import random
import re
import shutil
import signal
import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress

from tests.lab.nemesis import atomic
from tests.lab.nemesis.reshard import complete_move, move_slot
from tests.lab.nemesis.shards import UNAVAILABLE, Refused, call, directory, eventually, expect_no_crash, require, view
from tests.lib.cluster import Failed, Ours, within
from tests.lib.partition import dropping

# Both shorter and longer than the node timeout of one second.
DURATIONS = (0.2, 0.8, 1.5, 2.0, 2.5)
FAILOVER_SECONDS = 6  # by then a replica has given up on CLUSTER FAILOVER
DEPOSE_SECONDS = 4  # after which other faults have probably prevented the election
ATOMIC_SECONDS = 3.5  # spans the start and the end of most concurrent faults
OPERATOR_SECONDS = 15  # until an operator steps in
# What a wiped node keeps: its identity, its configuration and the lab's files.
KEPT_FILES = re.compile(r"nodes\.conf|slotwire\.(conf|log|pid)|start\.log")


class Fault:
    destroys = False  # it deletes a node's data or identity

    def __init__(self, episode):
        self.episode, self.shards = episode, episode.shards
        self.seconds = episode.rng.choice(DURATIONS)

    def other_shard(self, shard):
        return (shard + self.episode.rng.randrange(1, self.shards.count)) % self.shards.count

    def rejoin(self):
        """Brings back a node that the fault has removed from the cluster, when all faults of the episode are over."""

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
    """If the restart would cost an in-sync set its last member, the node is only paused."""

    def loses_data(self):
        return not self.shards.durable

    def is_spared(self):
        if not self.shards.synchronous or not self.loses_data():
            return False
        Ours(self.node).pause()
        if self.episode.members.claim(self.node):
            # "lab node kill" would resume the process first.
            os.kill(Ours(self.node).pid(), signal.SIGKILL)
            return False
        print("  node %d may be the last member, so it is only paused" % self.node, flush=True)
        time.sleep(self.seconds)
        Ours(self.node).resume()
        return True

    def inject(self):
        expect_no_crash(self.node)
        if self.is_spared():
            return
        Ours(self.node).kill()
        self.while_down()
        time.sleep(self.seconds)
        Ours(self.node).start()

    def while_down(self):
        pass


class Wipe(Kill):
    """Kills a node and deletes its data files. With synchronous replication, no operator helps afterwards."""
    destroys = True

    def loses_data(self):
        return True

    def inject(self):
        """The restart ends when the node has stopped answering -LOADING."""
        with ThreadPoolExecutor(1) as pool:
            restart = pool.submit(super().inject)
            while not wait([restart], OPERATOR_SECONDS).done:
                if not self.episode.has_one_fault() and not self.shards.synchronous:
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
        self.delete_files(self.node)

    @staticmethod
    def delete_files(node):
        for entry in os.scandir(directory(node)):
            if not KEPT_FILES.match(entry.name):
                (shutil.rmtree if entry.is_dir() else os.remove)(entry.path)


class Partition(Fault):
    """Drops the packets between two groups of nodes on the lab's bridge; the clients still reach every node."""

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

    def inject(self):
        with dropping(self.table, self.directions) as dropped:
            time.sleep(self.seconds)
            if self.episode.has_one_fault():
                eventually("the partition takes effect", lambda: require(dropped(), "no packet was dropped"))


class Depose(Fault):
    """Cuts a primary off from all nodes until a replica has replaced it, while the clients still reach both."""

    def __init__(self, episode):
        super().__init__(episode)
        self.table = "depose%d" % len(episode.faults)
        self.node, *self.replicas = episode.rng.choice(episode.roles)

    def __str__(self):
        return "depose %s, and keep it cut off for another %.1f s" % (self.episode.name(self.node), self.seconds)

    def is_replaced(self):
        for node in self.replicas:
            with suppress(*UNAVAILABLE):
                if call(node, "ROLE", timeout=atomic.TIMEOUT_SECONDS)[0] == b"master":
                    return True
        return False

    def inject(self):
        others = [node for node in self.shards.nodes if node != self.node]
        with dropping(self.table, [([self.node], others), (others, [self.node])]):
            # A busy machine may have removed all replicas from the in-sync set just before, so that none can be elected.
            if self.episode.has_one_fault() and not self.shards.synchronous:
                eventually("a replica takes over", lambda: require(self.is_replaced(), "not yet"))
            else:
                with suppress(Failed):
                    within(DEPOSE_SECONDS, "a replica takes over", self.is_replaced)
            time.sleep(self.seconds)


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
            source = next(shard for shard in range(self.shards.count) if agreed[self.primaries[shard]].owns(slot))
            self.moves.append((slot, source, self.other_shard(source)))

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


class Atomic(Fault):
    """Migrates slots atomically. Alone, it moves each once and must succeed. A job takes milliseconds, so among other
    faults it keeps moving the slots, and those faults strike at arbitrary steps."""
    pause_seconds = 0.02  # at most, between two jobs

    def __init__(self, episode):
        super().__init__(episode)
        self.slots = episode.take_slots(2)
        self.seed = episode.rng.getrandbits(32)

    def __str__(self):
        return "atomic migration of slots %s" % self.slots

    def move_once(self, slot, rng):
        agreed = self.shards.agreed_view()
        primaries = [members[0] for members in self.episode.roles]
        source = next(node for node in primaries if agreed[node].owns(slot))
        atomic.start_job(self.shards, slot, source, rng.choice([node for node in primaries if node != source]))
        eventually("the job ends", lambda: require(atomic.export_of(source, slot)[b"state"] in atomic.ENDED, "it runs"))
        job = atomic.export_of(source, slot)
        if job[b"state"] != b"success":
            raise Failed("%s: %s" % (self, job))

    def keep_moving(self, slot):
        rng, moves = random.Random(self.seed + slot), 0
        end = time.monotonic() + ATOMIC_SECONDS
        while time.monotonic() < end:
            with suppress(*UNAVAILABLE):
                moves += atomic.move_anywhere(self.shards, slot, rng)
            time.sleep(rng.uniform(0, self.pause_seconds))
        return moves

    def inject(self):
        if self.episode.has_one_fault():
            for slot in self.slots:
                self.move_once(slot, random.Random(self.seed + slot))
                self.repair()
        else:
            with ThreadPoolExecutor(len(self.slots)) as pool:
                print("  %d jobs succeeded" % sum(pool.map(self.keep_moving, self.slots)), flush=True)

    def repair(self):
        eventually("atomic migrations settle", lambda: atomic.settled(self.shards, self.slots))


class Strand(Fault):
    """Moves a slot to a primary that is cut off from its replicas, and kills that primary. A replica replaces it. The
    replicas either lose only their primary, or lose all nodes and are flagged FAIL. It cannot overlap other faults."""

    def __init__(self, episode):
        super().__init__(episode)
        self.slot, = episode.take_slots(1)
        self.primaries = [members[0] for members in episode.roles]
        agreed = view(self.primaries[0])
        self.source = next(node for node in self.primaries if agreed[node].owns(self.slot))
        self.shard = self.other_shard(episode.shard_of(self.source))
        self.target, *self.replicas = episode.roles[self.shard]
        self.isolated = episode.rng.random() < 0.5

    def __str__(self):
        return "strand slot %d %s on %s, whose replicas are cut off from %s" % (
            self.slot, self.METHOD, self.episode.name(self.target), "all nodes" if self.isolated else "it")

    def allow_failover(self, allowed):
        """No other replica may stand for election, so that a busy machine cannot cause a failover of the source."""
        for node in self.replicas:
            call(node, "CONFIG", "SET", "cluster-replica-no-failover", "no" if allowed else "yes")

    def inject(self):
        others = [node for node in self.shards.nodes if node not in self.replicas] if self.isolated else [self.target]
        with dropping("strand", [(self.replicas, others), (others, self.replicas)]):
            if self.isolated:
                eventually("the replicas fail",
                           lambda: require(all("fail" in view(self.target)[n].flags for n in self.replicas), "not yet"))
            with suppress(*UNAVAILABLE):
                self.move()
            Ours(self.target).kill()
        self.allow_failover(True)
        eventually("a replica takes over",
                   lambda: require(any(call(n, "ROLE")[0] == b"master" for n in self.replicas), "not yet"))
        self.allow_failover(False)
        Ours(self.target).start()
        self.finish()


class StrandKeys(Strand):
    METHOD = "key by key"

    def move(self):
        move_slot(self.shards, self.slot, self.source, self.target, self.primaries)

    def finish(self):
        complete_move(self.shards, self.slot, self.shard)


class StrandSlot(Strand):
    METHOD = "atomically"

    def move(self):
        atomic.start_job(self.shards, self.slot, self.source, self.target)
        time.sleep(atomic.TIMEOUT_SECONDS)

    def finish(self):
        eventually("the atomic migration settles", lambda: atomic.settled(self.shards, [self.slot]))


FAULTS = {kind.__name__.lower(): kind for kind in (Kill, Pause, Partition, Depose, Wipe, Failover, Reshard, Atomic)}
FAULTS.update(strand_keys=StrandKeys, strand_slot=StrandSlot)
