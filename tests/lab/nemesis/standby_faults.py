"""The faults that two sites add to those of one, and the operator's changes of sites. They need a simulated lab."""
import datetime
import glob
import math
import pathlib
import re
import time
from contextlib import suppress

from tests.lab.nemesis.episodes import ALL_FAULTS, Episode, NoTarget
from tests.lab.nemesis.faults import Atomic, Fault, Kill, ProcessFault
from tests.lab.nemesis.shards import UNAVAILABLE, address, call, directory, eventually, fields, require
from tests.lab.nemesis.standby_tool import Tool, servers
from tests.lib import failing_allocator
from tests.lib.cluster import Failed, Ours, within
from tests.lib.partition import dropping
from tests.lib.standby import Cluster, link_delay, link_down

ATTEMPT_SECONDS = 5  # for which the operator repeats a refused command


# ---- within a site ----

class Restart(ProcessFault):
    def inject(self):
        Ours(self.node).stop()
        time.sleep(self.seconds)
        Ours(self.node).start()


class PowerCut(Kill):
    def while_down(self):
        Ours(self.node).lab("power_cut")


class HangSyncs(ProcessFault):
    action = "hang_syncs"

    def __init__(self, episode):
        super().__init__(episode)
        self.seconds = episode.rng.choice([self.seconds, self.seconds, 15])  # which outlasts the tool's patience

    def inject(self):
        Ours(self.node).lab(self.action)
        time.sleep(self.seconds)
        Ours(self.node).lab("free_disk")


class HangDisk(HangSyncs):
    action = "hang_disk"


class FullDisk(HangSyncs):
    action = "fill_disk"


class Clock(ProcessFault):
    """Never ahead, because a forced promotion reports a time of the source's clock."""

    def inject(self):
        Ours(self.node).lab("clock_back")
        time.sleep(self.seconds)
        Ours(self.node).lab("clock_forward")


class Allocations(ProcessFault):
    def inject(self):
        allocator, period = failing_allocator.allocator_of(Ours(self.node), None), self.episode.rng.randint(50, 500)
        log = Ours(self.node).file("slotwire.log")
        logged = len(log.read_bytes())
        allocator.fail(period, every=period)
        time.sleep(self.seconds)
        allocator.stop()
        time.sleep(0.1)
        # As the manual says, a replica that had no memory for a snapshot waits for the operator.
        if re.search(rb"Replication has stopped: .*out of memory", log.read_bytes()[logged:]):
            eventually("replication restarts", self.replicate_again)

    def replicate_again(self):
        primary = re.search(rb"myself\S* (\S+)", call(self.node, "CLUSTER", "NODES"))[1]
        if primary != b"-":
            call(self.node, "CLUSTER", "REPLICATE", primary)
        return True


class SlowAtomic(Atomic):
    """Leaves time between the jobs, so that they meet every step of a reconciliation."""

    def __init__(self, episode):
        super().__init__(episode)
        self.pause_seconds = episode.rng.choice([0.2, 1, 2])


class Snapshots(Fault):
    """A later restart or full resync then takes the standby's positions from an RDB file."""

    def __str__(self):
        return "save and rewrite on all nodes"

    def inject(self):
        for node in self.episode.nodes():
            with suppress(*UNAVAILABLE):
                call(node, "BGREWRITEAOF" if self.shards.persistent else "BGSAVE", timeout=0.3)


class Blackout(Fault):
    """It cannot overlap other faults of its site."""

    def __str__(self):
        return "cut the power of the whole site for %.1f s" % self.seconds

    def inject(self):
        for node in self.shards.nodes:
            Ours(node).lab("power_cut")
        time.sleep(self.seconds)
        for starter in [Ours(node).launch() for node in self.shards.nodes]:
            if starter.wait() != 0:
                raise Failed("a node did not start")


class SiteEpisode(Episode):
    kinds = {**ALL_FAULTS, "restart": Restart, "power_cut": PowerCut, "hang_syncs": HangSyncs, "snapshots": Snapshots,
             "blackout": Blackout, "atomic": SlowAtomic, "clock": Clock, "allocations": Allocations,
             "hang_disk": HangDisk, "full_disk": FullDisk}

    def has_one_fault(self):
        """The other site, the link or a switchover can always interfere."""
        return False

    def take_slots(self, count):
        if self.shards.count == 1:
            raise NoTarget()
        return super().take_slots(count)


# ---- between the sites ----

def cluster_of(site):
    return Cluster([Ours(node) for node in site.nodes])


def has_role(site, role):
    for node in servers(site):
        state = fields(node, "INFO", "site")
        require((state.get("site_role"), state.get("site_writable")) == (role, "0"), "node %d: %s" % (node, state))


class Pair:
    """The methods without a result are events of an episode, each of which runs in a thread of its own."""

    def __init__(self, rng, monitor, active, standby):
        self.rng, self.monitor, self.active, self.standby = rng, monitor, active, standby
        self.tool = Tool()
        self.awaits_fence = False  # before a failback
        self.clusters = cluster_of(active), cluster_of(standby)
        self.delay_ms = rng.choice([0, 5, 25, 25, 80])
        link_delay(*self.clusters, self.delay_ms)
        self.reported_times = []  # by forced promotions, on the clients' monotonic clock

    def hold(self):
        time.sleep(self.rng.choice([0.1, 0.8, 2, 5]))

    def cut(self):
        with link_down(*self.clusters):
            self.hold()

    def cut_some(self):
        sides = [self.rng.sample(site.nodes, self.rng.randint(1, len(site.nodes))) for site in (self.active, self.standby)]
        with dropping("wan", self.rng.sample([sides, sides[::-1]], self.rng.randint(1, 2))):
            self.hold()

    def slow(self):
        link_delay(*self.clusters, self.rng.choice([150, 600]))
        self.hold()
        link_delay(*self.clusters, self.delay_ms)

    def disconnect(self):
        for _ in range(6):
            with suppress(*UNAVAILABLE):
                call(self.any_node(self.rng.choice([self.active, self.standby])), "CLIENT", "KILL", "USER", "link", timeout=0.3)
            time.sleep(self.rng.uniform(0, 0.4))

    def fill_memory(self):
        node = self.any_node(self.standby)
        with suppress(*UNAVAILABLE):
            call(node, "CONFIG", "SET", "maxmemory", 1)
        self.hold()
        eventually("maxmemory is restored", lambda: call(node, "CONFIG", "SET", "maxmemory", 0))

    def any_node(self, site):
        return self.rng.choice(servers(site))

    def command(self, site, *words):
        """Returns the reply to CLUSTER SITE, or None. The command cannot take effect later."""
        node = self.any_node(site)
        try:
            reply = shown = call(node, "CLUSTER", "SITE", *words)
        except UNAVAILABLE as obstacle:
            reply, shown = None, obstacle
        print("  %.3f node %d: %s: %.200r" % (time.monotonic(), node, words[0], shown), flush=True)
        return reply

    def insist(self, attempt):
        with suppress(Failed):
            within(ATTEMPT_SECONDS, "it is accepted", lambda: attempt() is not None or time.sleep(0.4))

    def follow(self, site, source):
        return self.command(site, "FOLLOW", *(word for node in source.members[0] for word in (address(node), 6379)))

    def uses_tool(self):
        return self.rng.random() < 0.5

    def repeat_follow(self):
        if self.uses_tool():
            self.tool.run("follow", self.standby, "--source", address(self.any_node(self.active)))
        else:
            self.follow(self.standby, self.active)

    def inspect(self):
        self.tool.run("site-status", self.rng.choice([self.active, self.standby]))
        verb, *options = self.rng.choice([("switchover",), ("promote", "--force", "--accept-loss"), ("promote", "--detach")])
        self.tool.run(verb, self.standby, *options, "--dry-run", wait=1)

    def demote(self):
        self.insist(lambda: self.command(self.active, "DEMOTE", address(self.any_node(self.standby)), 6379))

    def switchover(self):
        if not self.uses_tool():
            self.demote()
            return
        status, output = self.tool.run("switchover", self.standby, "--yes")
        if status == 0:
            self.tool.expect_role(self.active, "standby", output)

    def abort(self):
        self.demote()
        time.sleep(self.rng.choice([0, 0.03, 0.1, 0.3, 1]))
        if self.uses_tool():
            self.tool.run("switchover", self.standby, "--abort")
        else:
            self.command(self.standby, "ABORT")

    def force(self):
        def promote():
            reply = self.command(self.standby, "PROMOTE", "FORCE")
            if isinstance(reply, int):
                self.reported_times.append(reply / 1000 - time.time() + time.monotonic())
            return reply

        self.awaits_fence = self.rng.random() < 0.7
        self.monitor.excused.add("two writers")
        with link_down(*self.clusters):
            time.sleep(self.rng.uniform(0, 1))
            if self.uses_tool():
                time.sleep(2)  # until the standby misses its source
                output = self.tool.run("promote", self.standby, "--force", "--yes")[1]
                for text in re.findall("It has all writes up to (.*) UTC", output):
                    reported = datetime.datetime.fromisoformat(text + "+00:00").timestamp()
                    self.reported_times.append(reported - time.time() + time.monotonic())
            else:
                self.insist(promote)
            time.sleep(self.rng.uniform(0, 1))
        with suppress(*UNAVAILABLE):
            self.settled()  # begins the failback, possibly during other faults

    def kept_until(self):
        times, self.reported_times = self.reported_times, []
        return min(times, default=-math.inf)

    def saved_files(self, site):
        return b"".join(pathlib.Path(path).read_bytes() for node in site.nodes
                        for path in glob.glob(directory(node) + "/diverged-*.rdb"))

    def settled(self):
        """Returns the active site and its complete standby, or raises. Fails back after a forced promotion."""
        sites = self.active, self.standby
        states = [{node: fields(node, "INFO", "site") for members in site.members for node in members} for site in sites]
        roles = [{state.get("site_role", "none").replace("none", "active") for state in own.values()} for own in states]
        if roles[0] <= {"active", "fenced"} and roles[1] == {"active"}:
            if self.awaits_fence:
                has_role(self.active, "fenced")
            self.follow(self.active, self.standby)
            time.sleep(0.5)
        require({"active"} in roles and {"standby"} in roles, "the roles are %s" % roles)
        require(all(state.get("site_settled") == "1" for own in states for state in own.values()), "a change is pending")
        at = roles.index({"standby"})
        for node, state in states[at].items():
            require(state["site_promotable"] == "1" and 0 <= int(state["site_lag_ms"]) < 1500, "node %d: %s" % (node, state))
        return sites[1 - at], sites[at]
