"""Checks the history of one episode with two sites against the promises of a standby. It adds to checker.py, and like
that sees only what the clients and the operator have recorded."""
import math
from dataclasses import dataclass, field

from tests.lab.nemesis import checker
from tests.lab.nemesis.history import APPEND, OK, READ, History

ANOMALIES = {
    **{name: checker.ANOMALIES[name] for name in ("lost", "dirty", "duplicate", "invented", "reordered")},
    "emptied": "a readable slot lacks a key that both sites had before the episode",
    "torn": "a read shows a part of a transaction",
    "spliced": "at another place or after another value than when it was appended or read, so histories were mixed",
    "gap": "missing from a read of its slot that shows a later write",
    "two_writers": "acknowledged by a site that must not have been writable",
    "unsaved": "lost in a forced promotion, and not in the old site's saved files",
}


@dataclass
class Snapshot:
    """An atomic read of one slot."""
    reads: list  # an Operation for each list. Transactions append to the last, and update `text` and `total`.
    text: list
    total: int
    has_baseline: bool


@dataclass
class SiteHistory(History):
    snapshots: list = field(default_factory=list)
    lengths: dict = field(default_factory=dict)  # the reply to the append of each value
    old: tuple = ()  # the nodes of the site that was active at first
    lossless: set = field(default_factory=set)  # the nodes whose site promises to keep its writes under these faults
    switch_at: float = math.inf  # when the operator began a change of sites that took effect
    forced: bool = False
    kept_until: float = math.inf  # the time that a forced promotion has reported
    saved: bytes = None  # the old site's files of diverged data, if no fault can have deleted them


def _check_snapshot(snapshot, appends, final):
    last = snapshot.reads[-1]
    if not snapshot.has_baseline:
        yield "emptied", last.key, "node %d at %.3f" % (last.node, last.end)
    if snapshot.text != last.values or snapshot.total != sum(last.values):
        yield "torn", last.key, "node %d at %.3f" % (last.node, last.end)
    kept = {value for read in snapshot.reads for value in final[read.key] if value in appends}
    seen = {value for read in snapshot.reads for value in read.values}
    newest = max((appends[value].start for value in seen & kept), default=-math.inf)
    for value in kept - seen:
        if appends[value].outcome == OK and appends[value].end < newest:
            yield "gap", appends[value].key, value


def _check_branches(history):
    """A loss makes the history of a list a tree. Every read must still be one path from its root."""
    before = {}
    lists = [(o.key, o.values) for o in history.operations if o.kind == READ and o.outcome == OK]
    for key, values in lists + list(history.final.items()):
        for length, (previous, value) in enumerate(zip([None] + values, values), 1):
            if before.setdefault(value, previous) != previous or history.lengths.get(value, length) != length:
                yield "spliced", key, value


def _check_writers(history, appends):
    acknowledged = [append for append in appends.values() if append.outcome == OK]
    writable_since = {}  # at the new site, by hash tag
    for append in sorted(acknowledged, key=lambda append: append.end):
        tag = append.key.split("}")[0]
        if append.node not in history.old:
            writable_since.setdefault(tag, append.end)
            wrong = append.end < history.switch_at
        else:
            wrong = not history.forced and append.start > writable_since.get(tag, math.inf)
        if wrong:
            yield "two_writers", append.key, append.values[0]


def _check_loss(history, name, append):
    if append.node not in history.lossless:
        return
    if not history.forced or append.node not in history.old:
        yield name
    elif name == "lost" and append.end < history.kept_until:
        yield name
    elif name == "lost" and history.saved is not None and append.key.endswith("whole"):
        if b"%d " % append.values[0] not in history.saved:
            yield "unsaved"


def check(history):
    """Returns the set of (key, value) pairs for each name in ANOMALIES that occurs. A standby's reads may be stale."""
    appends = {o.values[0]: o for o in history.operations if o.kind == APPEND}
    findings = [*_check_branches(history), *_check_writers(history, appends)]
    for snapshot in history.snapshots:
        findings += _check_snapshot(snapshot, appends, history.final)
    for name, pairs in checker.check(history).items():
        for key, value in pairs if name in ANOMALIES else ():
            names = _check_loss(history, name, appends[value]) if name in ("lost", "dirty") else [name]
            findings += [(found, key, value) for found in names]
    return {name: {finding[1:] for finding in findings if finding[0] == name} for name, _, _ in findings}
