"""Checks that a standby gives up a state only as docs/operations/standby.md allows, and that it halts for exactly the
slots that its source has lost. It sees only what the test has done and read.

The test writes to a few *probe* slots. A probe's *state* is the set of its (key, value) pairs, and no value is written
twice. Each probe stands for a range of slots that always have the same owner."""
import math
from dataclasses import dataclass, field

ANOMALIES = {
    "vanished": "the standby has given up a state that is not superseded, saved, within the bound or accepted as lost",
    "false_halt": "the standby has halted, although its source has lost nothing beyond the bound",
    "excess_slots": "recorded as lost, although the source has the standby's state",
    "missing_slots": "not recorded, although the source lacks the standby's state and no file has it",
    "not_restored": "differs from the halted standby after the advised recovery",
    "touched": "changed by the advised recovery, although it was not recorded",
    "no_backup": "overwritten by the advised recovery without a backup",
    "not_claimed": "a primary still had the state after the crash, but the advice for unclaimed slots has lost it",
}
EMPTY = frozenset()
NO_TAIL = -1
CLOCK_SKEW_SECONDS = 5  # docs/internals/standby.md, "A slot that has moved"


@dataclass
class Write:
    """An acknowledged write at the active site."""
    time: float
    probe: int
    before: frozenset
    after: frozenset


@dataclass
class Sighting:
    """A state that a standby has served, or that one of its saved files has."""
    time: float
    probe: int
    state: frozenset


@dataclass
class Crash:
    """Nodes of one shard of the active site have restarted. The dictionaries have a state for each of its probes."""
    time: float
    written: dict  # at the source before
    held: dict  # at the standby, which may lack some probes
    survived: dict  # at the source afterwards
    tail_seconds: float = NO_TAIL  # the manual's bound on the writes that the standby then drops too
    imported: dict = field(default_factory=dict)  # when each probe had last migrated, if it had
    loses_witness: bool = False  # a nodes.conf has lost the record of an earlier restart, failover or migration
    restarted: set = field(default_factory=set)  # the nodes
    skips_fork: bool = False  # a node has data files from before an earlier restart or failover


@dataclass
class Rewind:
    """A primary of the standby has restarted from files that may lack its latest state."""
    time: float
    probes: set
    since: float  # no loss that the source had overcome before this time can show in those files


@dataclass
class Halt:
    time: float
    since: float  # when the sites were last equal
    recorded: set  # slots
    held: dict
    source: dict


@dataclass
class Recovery:
    """The operator has followed the advice. The dictionaries have a state for each probe."""
    recorded: set
    held: dict
    before: dict  # at the active site
    after: dict
    backups: list  # a dictionary for each file


@dataclass
class Claim:
    """The operator has followed the advice for slots that no node claimed."""
    copies: list  # a Sighting for each state that a primary had in them before
    after: dict  # at the active site


@dataclass
class Ledger:
    """The lists are in the order of time."""
    ranges: dict  # the slots that each probe stands for
    writes: list = field(default_factory=list)
    served: list = field(default_factory=list)
    saved: list = field(default_factory=list)
    replaced: list = field(default_factory=list)  # a Sighting for the pairs that a partial copy has of a probe
    accepted: list = field(default_factory=list)  # the states that the operator has discarded with --replace
    crashes: list = field(default_factory=list)
    rewinds: list = field(default_factory=list)
    halts: list = field(default_factory=list)
    recoveries: list = field(default_factory=list)
    claims: list = field(default_factory=list)
    settled: list = field(default_factory=list)  # the times at which the sites were equal


def _origin(ledger, held):
    """Returns the write that has produced a state, or None. Only a deletion can produce a state a second time."""
    return next((write for write in reversed(ledger.writes)
                 if (write.probe, write.after) == (held.probe, held.state) and write.time <= held.time), None)


def _first_sighting(ledger, held):
    """Returns since when the standby has served a state. The source may have produced an equal one since, as during an outage."""
    for seen in reversed(ledger.served):
        if seen.probe == held.probe and seen.time <= held.time:
            if seen.state != held.state:
                break
            held = seen
    return held


def _contains(ledger, state, held):
    """Returns whether a state is the held one, or results from it by acknowledged writes."""
    origin, reached = _origin(ledger, held), {held.state}
    for write in ledger.writes:
        if write.probe == held.probe and write.before in reached and (origin is None or write.time > origin.time):
            reached.add(write.after)
    return state in reached


def _lost_seconds(ledger, crash, held):
    """Returns the least and the greatest time by which the surviving state can lag behind the standby's position."""
    write = newest = _origin(ledger, held)
    while write and write.before != crash.survived[held.probe]:
        write = _origin(ledger, Sighting(math.nextafter(write.time, -math.inf), held.probe, write.before))
    if write is None:
        return math.inf, math.inf
    kept = _origin(ledger, Sighting(write.time, held.probe, write.before))
    return newest.time - write.time, crash.time - kept.time if kept else math.inf


def _may_be_tail(ledger, state, held):
    """Returns whether a crash within the bound leads from the held state to this one."""
    return any(crash.held.get(held.probe) == held.state and _lost_seconds(ledger, crash, held)[0] <= crash.tail_seconds
               and _contains(ledger, state, Sighting(crash.time, held.probe, crash.survived[held.probe]))
               for crash in ledger.crashes)


def _applies(ledger, excuse, probe, time):
    """Returns whether a saved or accepted state counts at that time. EMPTY recurs, so it expires when the sites are equal."""
    has_expired = excuse.state == EMPTY and any(excuse.time < equal_at < time for equal_at in ledger.settled)
    return excuse.probe == probe and excuse.time <= time and not has_expired


def _is_saved(ledger, held, until):
    return any(_applies(ledger, copy, held.probe, until) and _contains(ledger, copy.state, held) for copy in ledger.saved)


def _ancestors(ledger, probe, state):
    """Returns a state, and those from which it results by acknowledged writes."""
    reached = {state}
    for write in reversed(ledger.writes):
        if write.probe == probe and write.after in reached:
            reached.add(write.before)
    return reached


def _is_saved_by_key(ledger, held, state, until):
    """Returns whether partial copies have each pair that a reconciliation has taken from the held state, or from a later one.
    They do not show the keys that it has only added, so the copies of any probe excuse those until the sites are equal."""
    since = max((equal_at for equal_at in ledger.settled if equal_at < until), default=-math.inf)
    copies = [copy for copy in ledger.replaced if since < copy.time <= until]
    pairs = {pair for copy in copies if copy.probe == held.probe for pair in copy.state}
    later = {write.after for write in ledger.writes
             if write.probe == held.probe and write.after & pairs and _contains(ledger, write.after, held)}
    return bool(copies) and any(old - new <= pairs for old in later | {held.state} for new in _ancestors(ledger, held.probe, state))


def _may_replace(ledger, held, state, time):
    held = _first_sighting(ledger, held)
    return (_contains(ledger, state, held) or _is_saved(ledger, held, time) or _may_be_tail(ledger, state, held)
            or _is_saved_by_key(ledger, held, state, time))


def _check_changes(ledger):
    latest = {}
    for seen in ledger.served:
        held, latest[seen.probe] = latest.get(seen.probe, seen), seen
        if held.state == seen.state or _may_replace(ledger, held, seen.state, seen.time):
            continue
        rewound = any(seen.probe in rewind.probes and held.time <= rewind.time <= seen.time for rewind in ledger.rewinds)
        accepted = any(given.state == held.state and _applies(ledger, given, seen.probe, seen.time) for given in ledger.accepted)
        if not rewound and not accepted:
            yield "vanished", "slot %d at %.3f" % (seen.probe, seen.time)


def _justifies_halt(ledger, crash, halt):
    """A position covers a whole shard, so the loss of one probe justifies a halt for all probes of the crash."""
    if crash.survived == crash.written or crash.time > halt.time:
        return False
    if any(halt.since <= rewind.time <= halt.time and rewind.since <= crash.time and rewind.probes & crash.survived.keys()
           for rewind in ledger.rewinds):
        return True
    if crash.time < halt.since:
        return False
    sightings = [_first_sighting(ledger, Sighting(crash.time, probe, state)) for probe, state in crash.held.items()]
    # A restored link can still deliver writes from before the crash.
    sightings += [held for held in (_first_sighting(ledger, Sighting(halt.time, *entry)) for entry in halt.held.items())
                  if held.probe in crash.written and _contains(ledger, crash.written[held.probe], held)]
    lost = [held for held in sightings if not _contains(ledger, crash.survived[held.probe], held)]
    return any(_lost_seconds(ledger, crash, held)[1] > crash.tail_seconds for held in lost)


def _describe(slots):
    return "%d slots from %d to %d" % (len(slots), min(slots), max(slots))


def _precedes_import(ledger, halt, probe):
    """Returns whether the standby's state is from a former owner's history, and the new owner has restarted since. Its files
    may be older or newer than the migration, which proves nothing. If they skip a fork, only clocks can tell whose state it is."""
    origin = _origin(ledger, _first_sighting(ledger, Sighting(halt.time, probe, halt.held[probe])))
    return any(crash.time >= halt.since and probe in crash.imported
               and (not origin or origin.time <= crash.imported[probe] + CLOCK_SKEW_SECONDS * crash.skips_fork)
               for crash in ledger.crashes)


def _is_unproved(ledger, halt, probe):
    """The standby saves such a slot instead of recording it, but a halted one does so only when it follows again."""
    return _precedes_import(ledger, halt, probe) or any(
        crash.time >= halt.since and crash.loses_witness and probe in crash.written for crash in ledger.crashes)


def _check_halt(ledger, halt):
    allowed = {slot for crash in ledger.crashes if _justifies_halt(ledger, crash, halt)
               for probe in crash.survived for slot in ledger.ranges[probe]}
    required = {slot for probe, state in halt.held.items() if not _is_unproved(ledger, halt, probe)
                if not _may_replace(ledger, Sighting(halt.time, probe, state), halt.source[probe], halt.time)
                for slot in ledger.ranges[probe]}
    if not allowed:
        yield "false_halt", "at %.3f" % halt.time
    elif halt.recorded - allowed:
        yield "excess_slots", _describe(halt.recorded - allowed)
    if required - halt.recorded:
        yield "missing_slots", _describe(required - halt.recorded)


def _check_recovery(recovery):
    for probe, before in recovery.before.items():
        if probe not in recovery.recorded:
            if recovery.after[probe] != before:
                yield "touched", "slot %d" % probe
            continue
        if recovery.after[probe] != recovery.held.get(probe):
            yield "not_restored", "slot %d" % probe
        if before != EMPTY and not any(backup.get(probe) == before for backup in recovery.backups):
            yield "no_backup", "slot %d" % probe


def check(ledger):
    """Returns the places for each name in ANOMALIES that occurs."""
    findings = list(_check_changes(ledger))
    for halt in ledger.halts:
        findings += _check_halt(ledger, halt)
    for recovery in ledger.recoveries:
        findings += _check_recovery(recovery)
    findings += [("not_claimed", "slot %d" % copy.probe) for claim in ledger.claims for copy in claim.copies
                 if not _contains(ledger, claim.after[copy.probe], copy)]
    return {name: [place for found, place in findings if found == name] for name, _ in findings}
