"""The record of a run: what the clients sent, when, and what they received. It knows nothing about the node."""
import json
from dataclasses import asdict, dataclass, field

APPEND, READ = "append", "read"
# FAILED: the command was not sent, or was rejected before it ran. UNKNOWN: it may have run, or may still run.
OK, FAILED, UNKNOWN = "ok", "failed", "unknown"


@dataclass
class Operation:
    kind: str
    key: str
    start: float  # seconds on one monotonic clock, before the request was sent
    end: float  # after the reply was received
    outcome: str
    values: list  # the one number of an append; the list that a read returned
    confirmed: bool = False  # WAIT reported that every replica has this append
    baseline: bool = False  # every replica had this append before the first fault
    checkpoint: bool = False  # a confirmed append to a converged cluster, which ends an episode for its hash tag
    node: int = 0  # the node that was tried last
    error: str = ""


@dataclass
class History:
    operations: list = field(default_factory=list)
    final: dict = field(default_factory=dict)  # the list of each key, read after the cluster has converged

    def save(self, path):
        with open(path, "w", encoding="utf-8") as file:
            json.dump(asdict(self), file, indent=0)

    @staticmethod
    def load(path):
        with open(path, encoding="utf-8") as file:
            saved = json.load(file)
        return History([Operation(**o) for o in saved["operations"]], saved["final"])
