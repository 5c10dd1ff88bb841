"""The faults of a site with two servers, which strike a whole machine or a link between two machines.

A fault that is alone in its episode lasts until every slot in use is served without the machine, and again after a while."""
import itertools
import os
import random
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext, suppress

from tests.lab.nemesis.faults import Fault, Wipe
from tests.lab.nemesis.members import stored_sets
from tests.lab.nemesis.operators import COMMANDS_SECONDS, Reset
from tests.lab.nemesis.shards import UNAVAILABLE, call, directory, eventually, expect_no_crash, fields, require
from tests.lab.nemesis.two_servers import MACHINE_NAMES, voter_status
from tests.lib.cluster import Ours
from tests.lib.partition import dropping

DEGRADED_SECONDS = 10  # without service, before the test checks whether a replica was out of sync
DEGRADED = "a replica had left the in-sync set before"
LINK_SECONDS = 2.5  # at least, so that all timeouts expire while a link is cut


class SiteFault(Fault):
    def __init__(self, episode):
        super().__init__(episode)
        self.table = "site%d" % len(episode.faults)
        self.lost = []  # the nodes that cannot serve during the fault

    def name(self, nodes):
        primaries = sum(members[0] in nodes for members in self.episode.roles)
        return "%s (primaries: %d)" % (MACHINE_NAMES[self.shards.machines.index(nodes)], primaries)

    def survivors(self):
        return [node for node in self.shards.nodes if node not in self.lost]

    def cut_off(self):
        return dropping(self.table, [(self.lost, self.survivors()), (self.survivors(), self.lost)])

    def has_all_members(self, nodes):
        """Returns true if one of the nodes stores an in-sync set that has only lost members. A busy host can cause that
        just before the fault, and the shard then has to wait."""
        lost = {self.shards.ids[node] for node in self.lost}
        return any(members <= lost for node in nodes for members in stored_sets(node))

    def expect_service(self):
        """Returns the seconds until every slot in use was served, or None if a shard has to wait."""
        start = time.monotonic()

        def serves(tag):
            if time.monotonic() > start + DEGRADED_SECONDS and self.has_all_members(self.survivors()):
                return False
            self.episode.workload.probe(tag, self.lost)
            return True

        if all(eventually("service continues: %s" % self, lambda t=tag: serves(t)) for tag in self.episode.workload.tags):
            return time.monotonic() - start
        return None

    def hold(self):
        """Returns when the fault should end."""
        if not self.episode.has_one_fault():
            time.sleep(self.seconds)
            return
        first = self.expect_service()
        time.sleep(self.seconds)
        if first is None or self.expect_service() is None:
            self.report(DEGRADED)
        else:
            self.report("service continued", " after %.1f s" % first)

    def report(self, outcome, detail=""):
        self.shards.tally[outcome] += 1
        print("  " + outcome + detail, flush=True)


class Link(SiteFault):
    """Cuts the link between two machines, in one direction or both."""

    def __init__(self, episode):
        super().__init__(episode)
        servers, arbiter = self.shards.machines[:2], self.shards.machines[2]
        self.ends = episode.rng.sample(episode.rng.choice([servers, [episode.rng.choice(servers), arbiter]]), 2)
        self.one_way = episode.rng.random() < 0.5

    def __str__(self):
        return "cut the link from %s to %s%s" % (*map(self.name, self.ends), " one way" * self.one_way)

    def inject(self):
        with dropping(self.table, [self.ends] if self.one_way else [self.ends, self.ends[::-1]]):
            if self.episode.has_one_fault():
                time.sleep(LINK_SECONDS)
            self.hold()


class Isolate(SiteFault):
    """Cuts a machine off from both others, while the clients still reach it."""

    def __init__(self, episode):
        super().__init__(episode)
        self.lost = episode.draw_machine(self.shards.machines)

    def __str__(self):
        return "isolate " + self.name(self.lost)

    def inject(self):
        with self.cut_off():
            self.hold()


class MachineFault(SiteFault):
    def __init__(self, episode):
        super().__init__(episode)
        self.lost = episode.take_machine()

    def __str__(self):
        return "%s %s" % (type(self).__name__.lower(), self.name(self.lost))

    def each(self, action):
        for node in self.lost:
            action(Ours(node))

    @contextmanager
    def killed(self, silently):
        """Kills the nodes at the same moment. The lab's commands are so slow that the last would react to the first."""
        for node in self.lost:
            expect_no_crash(node)
        pids = [Ours(node).pid() for node in self.lost]
        with self.cut_off() if silently else nullcontext():
            for pid in pids:
                os.kill(pid, signal.SIGKILL)
            self.each(Ours.kill)
            yield


class Freeze(MachineFault):
    def inject(self):
        self.each(Ours.pause)
        self.hold()
        self.each(Ours.resume)


class Crash(MachineFault):
    """Kills the machine's nodes. Their peers receive resets."""

    def inject(self):
        with self.killed(silently=False):
            self.hold()
        self.each(Ours.start)


class Lose(MachineFault):
    """A power failure: the other machines receive nothing more."""

    def inject(self):
        with self.killed(silently=True):
            self.hold()
        self.each(Ours.start)


class Replace(MachineFault):
    """A machine loses all its files, so its nodes return with new IDs. Among other faults, the operator starts to bring
    them in while those are active. If the machine may have a shard's last member, it is only paused."""
    destroys = True

    def may_destroy(self):
        holders = [node for node in self.lost if node not in self.shards.arbiters]
        return not self.shards.synchronous or all(self.episode.members.claim(node, self.lost) for node in holders)

    def inject(self):
        self.each(Ours.pause)
        if not self.may_destroy():
            print("  it may have a last member, so it is only paused", flush=True)
            self.hold()
            self.each(Ours.resume)
            return
        with self.killed(silently=True):
            self.hold()
        for node in self.lost:
            Wipe.delete_files(node)
            os.remove(os.path.join(directory(node), "nodes.conf"))
        self.each(Ours.start)
        end = time.monotonic() + COMMANDS_SECONDS / 2
        while not self.episode.has_one_fault() and time.monotonic() < end:
            with suppress(*UNAVAILABLE):
                return self.shards.reconfigure_step()
            time.sleep(0.2)


class Disaster(MachineFault):
    """One server and the arbiter fail together. The survivor must stop, and resume on the operator's command. As it was
    in sync, and the others return within its reach, nothing may be lost. It cannot overlap other faults."""

    def __init__(self, episode):
        SiteFault.__init__(self, episode)
        self.server = episode.rng.choice(self.shards.machines[:2])
        self.lost = episode.rng.sample(self.server + self.shards.arbiters, len(self.server) + 1)
        self.node = episode.rng.choice(self.survivors())

    def __str__(self):
        return "lose %s and the arbiter, and accept that on node %d" % (self.name(self.server), self.node)

    def has_stopped(self):
        info = fields(self.node, "CLUSTER", "INFO")
        require((info["cluster_state"], info["cluster_voters_quorum"]) == ("fail", "0"), info)

    def accept_loss(self):
        if voter_status(self.node)["state"] != b"forced":
            call(self.node, "CLUSTER", "VOTERS", "ACCEPT-LOSS")

    def inject(self):
        with self.killed(silently=True):
            eventually("the survivor stops", self.has_stopped)
            accepted = not self.has_all_members(self.shards.nodes)
            if accepted:
                eventually("the loss is accepted", self.accept_loss)
                self.hold()
            else:
                self.report(DEGRADED)
        for node in self.lost:
            Ours(node).start()
            if accepted:
                eventually("node %d learns of the loss" % node,
                           lambda n=node: require(voter_status(n)["state"] == b"forced", "not yet"))


class Voters(Fault):
    """Sends changes of the voters to random nodes, and leaves the site with another set that survives any one machine."""

    def __init__(self, episode):
        super().__init__(episode)
        self.rng = random.Random(episode.rng.getrandbits(32))

    def __str__(self):
        return "random changes of the voters"

    def balanced(self):
        count = self.rng.randint(1, self.shards.count)
        return [*itertools.chain(*(self.rng.sample(nodes, count) for nodes in self.shards.machines[:2])),
                *self.shards.arbiters]

    def choose(self):
        """If voters lose their IDs in this episode, any other set could lose its quorum for good."""
        if self.rng.random() < 0.3 or any(isinstance(fault, (Replace, Reset)) for fault in self.episode.faults):
            return self.balanced()
        return self.rng.sample(self.shards.nodes, self.rng.randint(0, len(self.shards.nodes)))

    def change(self, node, voters):
        words = ["SET", *(self.shards.ids[voter] for voter in voters)] if voters else ["IMPLICIT"]
        with suppress(*UNAVAILABLE):
            call(node, "CLUSTER", "VOTERS", *words)
            return "%d: %s" % (node, voters or "implicit")
        return None

    def inject(self):
        """The commands overlap. Each has ended when this returns, so none takes effect in a later episode."""
        end, commands = time.monotonic() + COMMANDS_SECONDS, []
        with ThreadPoolExecutor(8) as pool:
            while time.monotonic() < end:
                commands.append(pool.submit(self.change, self.rng.choice(self.shards.nodes), self.choose()))
                time.sleep(self.rng.choice([0, 0.01, 0.3, 0.6, 1]))
        print("  voters accepted: " + "; ".join(filter(None, (command.result() for command in commands))), flush=True)
        self.shards.voters = self.balanced()


class ResetVoter(Reset):
    def rejoin(self):
        """A voter cannot be forgotten yet; Site.reconfigure() does the steps in the right order."""
        self.shards.ids[self.node] = call(self.node, "CLUSTER", "MYID").decode()


MACHINE_FAULTS = {kind.__name__.lower(): kind for kind in (Link, Isolate, Freeze, Crash, Lose, Replace, Disaster, Voters)}
MACHINE_FAULTS.update(reset_voter=ResetVoter)
