"""What happens to the sites between two episodes. These events delete data or involve the third site, so the clients' history
cannot describe them. The monitor, the checks of the tool and a comparison of the data do."""
import os
import time
from contextlib import nullcontext

from tests.lab.nemesis.faults import Wipe
from tests.lab.nemesis.shards import RECOVERY_SECONDS, Shards, address, call, directory, eventually, fields, require
from tests.lab.nemesis.standby_faults import cluster_of, has_role
from tests.lab.nemesis.standby_tool import servers
from tests.lib.cluster import Failed, Ours, promote
from tests.lib.standby import await_equal, link_down


class ThirdSite(Shards):
    """One node, which moves between two addresses if there is a spare one."""

    def __init__(self, node, spare=None):
        super().__init__(0, 1, first=node)
        self.spare = spare

    def move(self, active):
        old, new = self.nodes[0], self.spare
        call(old, "CLUSTER", "MEET", address(new), 6379)
        eventually("the new node replicates", lambda: call(new, "CLUSTER", "REPLICATE", self.ids[old]))
        eventually("it is synchronised", lambda: require(fields(new, "INFO").get("master_link_status") == "up", "no link"))
        eventually("the active site polls it", lambda: require(
            address(new) + ":" in fields(servers(active)[0], "INFO", "site")["site_peers"], "it does not"))
        promote(Ours(new))
        self.nodes, self.members, self.spare = [new], [[new]], old
        self.ids[new] = call(new, "CLUSTER", "MYID").decode()
        Ours(old).kill()
        call(new, "CLUSTER", "FORGET", self.ids.pop(old))
        Wipe.delete_files(old)
        os.remove(directory(old) + "/nodes.conf")
        Ours(old).start()


class Interludes:
    NAMES = "flush", "lose_shard", "drill", "promote_third"

    def __init__(self, run):
        self.run, self.rng, self.pair, self.third, self.tool = run, run.rng, run.pair, run.third, run.pair.tool

    def is_possible(self, name):
        """A synchronous shard without its data does not serve, so it cannot mislead a standby."""
        return {"lose_shard": not self.pair.active.synchronous, "promote_third": self.third is not None}.get(name, True)

    def follow(self, site, source, *options):
        self.tool.must("follow", site, "--source", address(servers(source)[0]), "--yes", *options)

    def sometimes_cut(self):
        return link_down(*self.pair.clusters) if self.rng.random() < 0.5 else nullcontext()

    def flush(self):
        with self.pair.monitor.excusing("deletion"):
            with self.sometimes_cut():
                for primary, *_ in self.run.converge()[self.pair.active]:
                    call(primary, "FLUSHALL", self.rng.choice(["SYNC", "ASYNC"]))
                self.pair.hold()
            for standby in self.run.standbys():
                await_equal(cluster_of(self.pair.active), cluster_of(standby), RECOVERY_SECONDS)
            self.run.fill()
            self.run.compare()

    def lose_shard(self):
        old, new = self.pair.active, self.pair.standby
        lasting = {key: value for key, value in cluster_of(new).data().items() if key[1].endswith((b"baseline", b"whole"))}
        members = self.rng.choice(old.members)
        with self.sometimes_cut():
            for node in members:
                Ours(node).kill()
                Wipe.delete_files(node)
            for starter in [Ours(node).launch() for node in members]:
                starter.wait()
            self.run.converge()
        for standby in self.run.standbys():
            eventually("the standby halts", lambda s=standby: has_role(s, "halted"))
            if self.tool.run("site-status", standby)[0] == 0:
                raise Failed("site-status passes at a halted site")
        self.take_over(new)
        self.pair.active, self.pair.standby = new, old
        if lasting.items() - cluster_of(new).data().items():
            raise Failed("the standby has not kept the lost shard")

    def take_over(self, site):
        with self.pair.monitor.excusing("two writers"):
            self.tool.must("promote", site, "--force", "--yes")
            eventually("the old site is fenced", lambda: has_role(self.pair.active, "fenced"))
        self.tool.judge(site)
        for other in self.pair.active, *self.run.standbys():
            if other is not site:
                self.follow(other, site)

    def drill(self):
        copy = self.rng.choice(self.run.standbys())
        if self.tool.run("promote", self.pair.active, "--detach", "--dry-run")[0] == 0:
            raise Failed("the active site can be detached")
        with self.pair.monitor.excusing("two writers"):
            self.tool.must("promote", copy, "--detach", "--yes")
            cluster_of(copy).load([("SET", "drill", 1)])
            time.sleep(2)
            self.tool.run("switchover", copy, "--yes")
            self.follow(copy, self.pair.active, "--replace")

    def promote_third(self):
        """The tool is not used at first, because it would tell the active site where to look."""
        if self.third.spare:
            self.third.move(self.pair.active)
        self.run.compare()
        with self.pair.monitor.excusing("two writers"):
            eventually("the promotion", lambda: call(self.third.nodes[0], "CLUSTER", "SITE", "PROMOTE", "FORCE", "ACCEPT-LOSS"))
            eventually("the old site is fenced", lambda: has_role(self.pair.active, "fenced"))
        self.take_over(self.third)
        self.tool.must("switchover", self.pair.active, "--yes")
