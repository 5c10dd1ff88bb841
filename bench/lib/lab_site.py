"""Synchronous clusters in a lab, for the benchmarks of a site with two servers."""
import time

from tests.lib.cluster import SLOTS, Failed, Ours, all_ok, within
from tests.lib.sync import status

KEY = "{b}"  # a hash tag of a slot in the first third


class Cluster:
    """Nodes whose first shard has a primary and a replica. The other nodes are one arbiter, or further primaries."""

    def __init__(self, primary: int, replica: int, *others: int) -> None:
        self.primary, self.replica = Ours(primary), Ours(replica)
        self.others = [Ours(number) for number in others]
        self.nodes = [self.primary, self.replica, *self.others]
        has_arbiter = len(others) == 1
        owners = [self.primary] if has_arbiter else [self.primary, *self.others]
        for place, node in enumerate(owners):
            node.call("CLUSTER", "ADDSLOTSRANGE", SLOTS * place // len(owners), SLOTS * (place + 1) // len(owners) - 1)
        for node in self.nodes[1:]:
            self.primary.call("CLUSTER", "MEET", node.host, node.port)
        within(30, "the replica follows", lambda: self.replica.call("CLUSTER", "REPLICATE", self.primary.id()) == b"OK")
        if has_arbiter:
            ids = [node.id() for node in self.nodes]
            within(30, "the voters are set", lambda: self.primary.call("CLUSTER", "VOTERS", "SET", *ids) == b"OK")
        self.settle()

    def is_whole(self) -> bool:
        if self.primary.call("ROLE")[0] != b"master":
            self.primary, self.replica = self.replica, self.primary
        state = status(self.primary)
        return ((state.get("state"), state.get("replicas")) == ("serving", "1")
                and status(self.replica).get("state") == "in-sync"
                and not any(b"fail" in node.call("CLUSTER", "NODES") for node in self.nodes))

    def settle(self) -> None:
        """Waits until all nodes work and the replica is in sync, and notes which node is the primary."""
        within(60, "the cluster is whole", self.is_whole)
        all_ok(self.nodes)

    def await_promotion(self) -> float:
        """Returns the monotonic time at which the replica has accepted a write."""
        end = time.monotonic() + 30
        while self.replica.call("SET", KEY, 1) != b"OK":
            if time.monotonic() > end:
                raise Failed(f"{self.replica} was not elected: {status(self.replica)}")
            time.sleep(0.002)
        return time.monotonic()
