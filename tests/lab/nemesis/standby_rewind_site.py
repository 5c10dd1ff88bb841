"""A site whose nodes restart from earlier states of their files, and the operator's work that makes it whole again. The
shards have no fixed members, because a lost one is rebuilt from whichever nodes are free."""
import itertools
import shutil
import time
from dataclasses import dataclass

from tests.lab.nemesis.clients import tags_in
from tests.lab.nemesis.shards import address, call, eventually, fields, require
from tests.lab.nemesis.standby_rewind_advice import Advice, open_slots
from tests.lib.cluster import SLOTS, Ours, key_slot, promote
from tests.lib.sites import NODES, boot
from tests.lib.slot_jobs import jobs
from tests.lib.standby import Cluster

# The ranges move between shards only as a whole. Each has two probes.
RANGES = [range(sixth * SLOTS // 6, (sixth + 1) * SLOTS // 6) for sixth in range(6)]
TAGS = {key_slot(tag.encode()): tag for slots in RANGES for tag in tags_in(slots, 2)}
RANGE_OF = {probe: slots for probe in TAGS for slots in RANGES if probe in slots}
KEYS_MAX = 5  # of a probe
DATA, STATE = ("dump.rdb", "appendonlydir"), ("nodes.conf",)  # prefixes of file names


@dataclass
class Copy:
    """The files of a running node, as a snapshot of its disk has them."""
    time: float
    since: float  # when the sites had last been equal
    files: dict
    has_valid_state: bool = True  # see RewindSite.erase() and drop_states()


def paths_of(node, prefixes):
    return sorted(path for path in Ours(node).file("").iterdir() if path.name.startswith(prefixes))


def read_files(node, prefixes):
    paths = [path for top in paths_of(node, prefixes) for path in (sorted(top.iterdir()) if top.is_dir() else [top])]
    return {str(path.relative_to(Ours(node).file(""))): path.read_bytes() for path in paths}


def put_files(node, prefixes, files):
    """Replaces the files that have those prefixes."""
    for path in paths_of(node, prefixes):
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink()
    for name, content in files.items():
        if name.startswith(prefixes):
            Ours(node).file(name).parent.mkdir(exist_ok=True)
            Ours(node).file(name).write_bytes(content)


def listing(node):
    """Returns {ID: (flags, ID of the primary, probes)} for the members that a node knows."""
    members = {}
    for line in call(node, "CLUSTER", "NODES", timeout=2).decode().splitlines():
        name, _, flags, primary, _, _, _, _, *ranges = line.split()
        bounds = [text.split("-") for text in ranges if not text.startswith("[")]
        probes = [probe for probe in TAGS if any(int(ends[0]) <= probe <= int(ends[-1]) for ends in bounds)]
        members[name] = set(flags.split(",")) - {"myself"}, primary, probes
    return members


def has_stopped_replicating(node):
    """A replica keeps its data if its primary returns with hardly any."""
    log = Ours(node).lab("log")
    return log.rfind(b"Replication has stopped: the primary may have lost its data") > log.rfind(b"Connecting to the primary")


@dataclass
class Shard:
    nodes: list  # the primary first
    probes: list


class RewindSite:
    def __init__(self, nodes, shard_count, directives):
        self.nodes, self.shard_count, self.directives = list(nodes), shard_count, directives
        self.has_aof, self.synchronous = "appendonly yes" in directives, "sync-replication yes" in directives
        self.copies = {node: [] for node in nodes}
        self.moved = {}  # the time for each probe that has moved since the sites were last equal
        self.repaired_at = 0  # the end of the last restart, failover or migration
        self.strangers = set()  # nodes that have started without any files, and have not been introduced yet
        for node in nodes:
            boot(NODES[node - 1], *directives)
        self.cluster().form(shard_count)
        self.shards = eventually("the site is whole", self.whole_shards)

    def cluster(self):
        return Cluster([Ours(node) for node in self.nodes])

    def members(self):
        return [node for node in self.nodes if node not in self.strangers]

    def addresses(self):
        return [address(node) for node in self.members()]

    def shard_of(self, probe):
        return next(shard for shard in self.shards if probe in shard.probes)

    def roles(self):
        return {fields(node, "INFO", "site").get("site_role") for node in self.members()}

    # ---- files ----

    def copy_files(self, rng, since):
        for node in self.nodes:
            if rng.random() < (0.3 if self.has_aof else 0.7):
                eventually("a snapshot is saved", lambda n=node: call(n, "SAVE"))  # the node may be saving one by itself
            self.copies[node].append(Copy(time.monotonic(), since, read_files(node, DATA + STATE)))
            if self.has_aof and rng.random() < 0.2:
                eventually("a rewrite starts", lambda n=node: call(n, "BGREWRITEAOF"))

    def drop_states(self):
        """Withdraws the copies of nodes.conf. With one from before a migration, a failover can divide a range between a primary
        and its former replica, which the checker cannot describe. The manual forbids restoring that file."""
        for copies in self.copies.values():
            for copy in copies:
                copy.has_valid_state = False

    def erase(self, node):
        put_files(node, (*DATA, *STATE, "diverged-"), {})
        self.strangers.add(node)
        for copy in self.copies[node]:
            copy.has_valid_state = False

    # ---- repairs: each raises one of UNAVAILABLE until it has its result ----

    def serving_shards(self):
        """Returns the shards if the members agree on a running primary for every slot."""
        nodes = {call(node, "CLUSTER", "MYID", timeout=2).decode(): node for node in self.members()}
        views = [listing(node) for node in nodes.values()]
        owners = [{name: probes for name, (_, _, probes) in view.items() if probes} for view in views]
        require(all(other == owners[0] for other in owners), "the nodes disagree: %s" % owners)
        require(owners[0], "no node has slots")
        require(owners[0].keys() <= nodes.keys(), "a lost node has slots")
        for name in owners[0]:
            state = fields(nodes[name], "CLUSTER", "INFO")
            require((state["cluster_state"], state["cluster_slots_ok"]) == ("ok", str(SLOTS)), "node %d is down" % nodes[name])
            call(nodes[name], "PING")
            if self.synchronous:
                state = fields(nodes[name], "INFO", "replication")["sync_replication_state"]
                require(state == "serving", "node %d is %s" % (nodes[name], state))
        primaries = {node: view[name][1] for (name, node), view in zip(nodes.items(), views)}
        return [Shard([nodes[name], *(node for node in primaries if primaries[node] == name)], probes)
                for name, probes in sorted(owners[0].items(), key=lambda owner: owner[1])]

    @staticmethod
    def meet(nodes):
        """Returns whether some of the nodes did not know each other's addresses."""
        ids, views = {node: call(node, "CLUSTER", "MYID").decode() for node in nodes}, {node: listing(node) for node in nodes}
        pairs = [(node, other) for node, view in views.items() for other in nodes
                 if ids[other] not in view or "noaddr" in view[ids[other]][0]]
        for node, other in pairs:
            call(node, "CLUSTER", "MEET", address(other), 6379)
        return bool(pairs)

    def introduce(self):
        ids = {node: call(node, "CLUSTER", "MYID").decode() for node in self.nodes}
        for node in self.nodes:
            view = listing(node)
            for former in sorted(view.keys() - ids.values()):
                if "handshake" not in view[former][0] and view[ids[node]][1] != former:
                    call(node, "CLUSTER", "FORGET", former)
        require(not self.meet(self.nodes), "some nodes have not met")
        self.strangers.clear()

    def employ(self, node, shards):
        """Makes a node without a shard the primary of a lost one, or a replica."""
        is_primary = call(node, "ROLE")[0] == b"master"
        if is_primary and call(node, "DBSIZE") > 0 and not jobs(Ours(node)):
            Ours(node).kill()  # only an empty primary becomes a replica, and a standby refuses FLUSHALL
            put_files(node, DATA, {})
            Ours(node).start()
        elif is_primary and len(shards) < self.shard_count:
            donor = max(shards, key=lambda shard: len(shard.probes))
            self.start_move(donor.nodes[0], donor.probes[-1], node)
            time.sleep(0.5)
        else:
            smallest = min(shards, key=lambda shard: len(shard.nodes))
            call(node, "CLUSTER", "REPLICATE", call(smallest.nodes[0], "CLUSTER", "MYID"))

    def whole_shards(self):
        """Returns the shards if every node is a working member of one."""
        self.introduce()
        shards = self.serving_shards()
        if any(open_slots(node) for node in self.nodes):
            Advice(self).remove_strays()
            require(False, "a slot is open")
        for node in self.nodes:
            if not any(node in shard.nodes for shard in shards):
                self.employ(node, shards)
                require(False, "node %d has no shard" % node)
        views = [listing(node) for node in self.nodes]
        require(all(view == views[0] for view in views) and len(views[0]) == len(self.nodes), "the nodes disagree: %s" % views)
        require(all(flags in ({"master"}, {"slave"}) for flags, _, _ in views[0].values()), "a node is failing")
        for shard in shards:
            for replica in shard.nodes[1:]:
                state = fields(replica, "INFO", "replication")
                if state["master_link_status"] != "up" and has_stopped_replicating(replica):
                    call(replica, "CLUSTER", "REPLICATE", call(shard.nodes[0], "CLUSTER", "MYID"))  # as its log advises
                require(state["master_link_status"] == "up", "node %d has no link" % replica)
                require(not self.synchronous or state["sync_replication_state"] == "in-sync", "node %d is not in sync" % replica)
        return shards

    def make_whole(self):
        self.shards = eventually("the site of node %d is whole" % self.nodes[0], self.whole_shards)
        self.repaired_at = time.monotonic()

    # ---- planned changes, which lose nothing ----

    def start_move(self, source, probe, target):
        if len(self.nodes) > self.shard_count:
            self.drop_states()
        self.moved.update({other: time.monotonic() for other in TAGS if other in RANGE_OF[probe]})
        call(source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", RANGE_OF[probe][0], RANGE_OF[probe][-1], "NODE",
             call(target, "CLUSTER", "MYID"))

    def move(self, probe, target):
        def has_moved():
            require(any(probe in shard.probes and target in shard.nodes for shard in self.serving_shards()), "it has not")

        eventually("the migration starts", lambda: self.start_move(self.shard_of(probe).nodes[0], probe, target))
        eventually("the slots move", has_moved)
        self.make_whole()

    def move_keys(self, probe, source, target, count):
        """Opens the probe's slot, and moves at most so many of its keys."""
        call(target, "CLUSTER", "SETSLOT", probe, "IMPORTING", call(source, "CLUSTER", "MYID"))
        call(source, "CLUSTER", "SETSLOT", probe, "MIGRATING", call(target, "CLUSTER", "MYID"))
        for key in call(source, "CLUSTER", "GETKEYSINSLOT", probe, count):
            call(source, "MIGRATE", address(target), 6379, key, 0, 5000, "REPLACE")

    def begin_by_key(self, rng, probes, target):
        """Starts to move the probes of one range key by key."""
        self.drop_states()
        for probe in probes:
            self.moved[probe] = time.monotonic()
            self.move_keys(probe, self.shard_of(probe).nodes[0], target, rng.randint(1, KEYS_MAX))

    def end_by_key(self, probes, importers, completes):
        """Completes or aborts that move, after any failovers. The range's other slots, which are empty, follow atomically."""
        def close(probe):
            self.shards = self.serving_shards()
            source = self.shard_of(probe).nodes[0]
            target = next((shard.nodes[0] for shard in self.shards if shard.nodes[0] in importers), source)
            if completes and source != target:
                self.move_keys(probe, source, target, KEYS_MAX)
                for node in target, source:
                    call(node, "CLUSTER", "SETSLOT", probe, "NODE", call(target, "CLUSTER", "MYID"))
            call(source, "CLUSTER", "SETSLOT", probe, "STABLE")

        def gather(first, last):
            owner, target = self.cluster().owner(first), self.shard_of(probes[0]).nodes[0]
            if owner is None or owner.number != target:
                require(owner, "slot %d has no owner" % first)
                call(owner.number, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", first, last, "NODE", call(target, "CLUSTER", "MYID"))
                require(False, "the slots from %d are moving" % first)

        for probe in probes:
            eventually("slot %d is closed" % probe, lambda p=probe: close(p))
        self.make_whole()  # which deletes the keys of an aborted import
        borders = RANGE_OF[probes[0]].start - 1, *probes, RANGE_OF[probes[0]].stop
        for before, after in itertools.pairwise(borders):
            if before + 1 < after:
                eventually("the range is in one shard", lambda b=before, a=after: gather(b + 1, a - 1))
        if completes:  # a node dates consecutive arrivals with the last one
            self.moved.update(dict.fromkeys(probes, time.monotonic()))
        self.make_whole()

    def fail_over(self, replica):
        promote(Ours(replica))
        self.make_whole()

    def replace(self, old, new):
        """Follows docs/operations/replacing-a-machine.md."""
        primary = next(shard.nodes[0] for shard in self.shards if old in shard.nodes)
        boot(NODES[new - 1], *self.directives)
        self.nodes.append(new)
        self.copies[new] = []
        eventually("the new node joins", self.introduce)
        eventually("it replicates", lambda: call(new, "CLUSTER", "REPLICATE", call(primary, "CLUSTER", "MYID")))
        self.make_whole()
        if old == primary:
            self.fail_over(new)
        self.nodes.remove(old)
        boot(NODES[old - 1])
        self.make_whole()
