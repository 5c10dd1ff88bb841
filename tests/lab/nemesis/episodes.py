"""The schedule. An episode starts with a converged cluster, runs some faults concurrently, and ends when they are over."""
import time
from concurrent.futures import ThreadPoolExecutor

from tests.lab.nemesis.faults import FAULTS
from tests.lab.nemesis.machine_faults import MACHINE_FAULTS
from tests.lab.nemesis.members import Members
from tests.lab.nemesis.operators import OPERATOR_FAULTS
from tests.lab.nemesis.reshard import end_imports
from tests.lab.nemesis.shards import eventually

ALL_FAULTS = {**FAULTS, **OPERATOR_FAULTS, **MACHINE_FAULTS}
OVERLAP_MAX = 3  # with three shards, every fault then finds a target
STAGGER_SECONDS = 1.5


class NoTarget(Exception):
    """Other faults control all processes that a fault could strike. This happens only in a site with two servers."""


def fault_names(rng, names):
    """Yields the names endlessly, in shuffled rounds, so that a short run has each of them."""
    while True:
        yield from rng.sample(names, len(names))


class Episode:
    kinds = ALL_FAULTS

    def __init__(self, rng, shards, roles, workload):
        """roles: the nodes of each shard, the primary first."""
        self.rng, self.shards, self.roles, self.workload = rng, shards, roles, workload
        self.free_nodes, self.free_slots = self.nodes(), workload.slots()
        self.free_arbiters = list(shards.arbiters)
        self.faults, self.delays = [], []
        self.members = Members(shards)

    def nodes(self):
        return [node for members in self.roles for node in members]

    def shard_of(self, node):
        return next(shard for shard, members in enumerate(self.roles) if node in members)

    def is_primary(self, node):
        return self.roles[self.shard_of(node)][0] == node

    def name(self, node):
        return "node %d (%s of shard %d)" % (node, "primary" if self.is_primary(node) else "replica", self.shard_of(node))

    def has_one_fault(self):
        return len(self.faults) == 1

    def take_node(self):
        """Draws a node whose process no other fault controls. Primaries are more likely, and so are shards that another
        fault has struck, but only once: a wiped primary with two restarted replicas waits for an operator."""
        struck = [self.shard_of(node) for node in self.nodes() if node not in self.free_nodes]
        eligible = [node for node in self.free_nodes if struck.count(self.shard_of(node)) < 2]
        if not eligible:
            raise NoTarget()
        weights = [(3 if self.is_primary(n) else 1) * (4 if self.shard_of(n) in struck else 1) for n in eligible]
        node = self.rng.choices(eligible, weights)[0]
        self.free_nodes.remove(node)
        return node

    def draw_machine(self, machines):
        """Returns the nodes of one of the machines. One with primaries is more likely."""
        if not machines:
            raise NoTarget()
        weights = [2 if any(members[0] in nodes for members in self.roles) else 1 for nodes in machines]
        return self.rng.choices(machines, weights)[0]

    def take_machine(self):
        """Draws a machine whose processes no other fault controls."""
        free = self.free_nodes + self.free_arbiters
        taken = self.draw_machine([nodes for nodes in self.shards.machines if set(nodes) <= set(free)])
        for node in taken:
            (self.free_arbiters if node in self.free_arbiters else self.free_nodes).remove(node)
        return taken

    def take_slots(self, count):
        return [self.free_slots.pop(self.rng.randrange(len(self.free_slots))) for _ in range(count)]

    def add(self, name):
        # A second wipe could delete a shard's last copy, or silence the majority that has to elect the replicas.
        if self.kinds[name].destroys and any(fault.destroys for fault in self.faults):
            name = "kill" if self.shards.persistent else "pause"
        self.delays.append(self.rng.uniform(0, STAGGER_SECONDS) if self.faults else 0)
        try:
            self.faults.append(self.kinds[name](self))
        except NoTarget:
            self.faults.append(self.kinds["link"](self))

    def __str__(self):
        return "\n".join("  at %.1f s: %s" % entry for entry in sorted(zip(self.delays, map(str, self.faults))))

    def run(self):
        def inject(delay, fault):
            time.sleep(delay)
            fault.inject()

        with ThreadPoolExecutor(len(self.faults)) as pool:
            list(pool.map(inject, self.delays, self.faults))
        # A reset node must have its new ID before a forgotten one is met.
        for fault in sorted(self.faults, key=lambda fault: not fault.destroys):
            fault.rejoin()
        self.shards.reconfigure()
        if not self.has_one_fault():
            eventually("imports end", lambda: end_imports(self.shards))
            for fault in self.faults:
                fault.repair()
