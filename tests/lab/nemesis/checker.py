#!/usr/bin/env python3
"""Finds anomalies in a history of appends and reads. Each number is appended once, so every value names its append.

checker.py FILE checks a history that run.py has saved. If no anomaly is found, the history of each key is linearizable."""
import math
import sys
from collections import Counter, defaultdict

from tests.lab.nemesis.history import APPEND, FAILED, OK, READ, History, Operation

ANOMALIES = {
    "lost": "acknowledged, but not in the final list",
    "lost_confirmed": "lost, although WAIT had confirmed it for every replica",
    "lost_unreplaced": "lost, although the node that acknowledged it kept its slot until the end of the episode",
    "emptied": "on every replica before the first fault, but missing from a later read",
    "dirty": "returned by a read, but not in the final list",
    "stale": "in the final list, but missing from a read that started after it was acknowledged or read",
    "duplicate": "more than once in one list",
    "invented": "in a list, although no append to that key had started, or its append was rejected",
    "reordered": "at a place that contradicts the final list or the order of appends in real time",
}


def _check_list(read, appends):
    """Yields the anomalies that one list shows by itself."""
    counts = Counter(read.values)
    for value, count in counts.items():
        append = appends.get(value)
        if count > 1:
            yield "duplicate", value
        if append is None or append.outcome == FAILED or append.start > read.end:
            yield "invented", value
    for value, append in appends.items():
        if append.baseline and append.end < read.start and value not in counts:
            yield "emptied", value


def _known_since(appends, reads):
    """Returns for each value the time at which a client first knew that it is stored."""
    since = {value: append.end for value, append in appends.items() if append.outcome == OK}
    for read in reads:
        for value in read.values:
            since[value] = min(read.end, since.get(value, math.inf))
    return since


def _check_against_final(read, appends, places, since):
    """Yields the anomalies of one read, given the place of each value in the final list."""
    present = dict.fromkeys(read.values)
    furthest = -1
    for value in present:
        if value in places:
            if places[value] < furthest:
                yield "reordered", value
            furthest = max(furthest, places[value])
        elif value in appends:
            yield "dirty", value
    for value, place in places.items():
        if value in present or value not in appends:
            continue
        if since.get(value, math.inf) < read.start:
            yield "stale", value
        elif place < furthest:
            yield "reordered", value


def _check_final(appends, places, since):
    """Yields the appends that the final list lacks, or has in an impossible order."""
    for value, append in appends.items():
        if append.outcome == OK and value not in places:
            yield "lost", value
            if append.confirmed:
                yield "lost_confirmed", value
    latest_start = -math.inf
    for value in places:
        if value in appends:
            if since.get(value, math.inf) < latest_start:
                yield "reordered", value
            latest_start = max(latest_start, appends[value].start)


def _check_key(key, operations, final):
    appends = {o.values[0]: o for o in operations if o.kind == APPEND}
    reads = [o for o in operations if o.kind == READ and o.outcome == OK]
    places = {value: place for place, value in enumerate(dict.fromkeys(final))}
    since = _known_since(appends, reads)
    yield from _check_list(Operation(READ, key, math.inf, math.inf, OK, final), appends)
    yield from _check_final(appends, places, since)
    for read in reads:
        yield from _check_list(read, appends)
        yield from _check_against_final(read, appends, places, since)


def _tag(operation):
    return operation.key.partition("}")[0]


def _lost_unreplaced(history, lost):
    """A failover excuses the last writes of the primary that it replaces, but not those of its successor."""
    answered = defaultdict(list)
    for operation in history.operations:
        if operation.outcome == OK and operation.node:
            answered[_tag(operation)].append(operation)
    for operations in answered.values():
        for append in (o for o in operations if o.kind == APPEND and (o.key, o.values[0]) in lost):
            end = min((o.end for o in operations if o.checkpoint and o.start >= append.start), default=math.inf)
            if all(o.node == append.node for o in operations if append.start < o.end <= end):
                yield append.key, append.values[0]


def check(history):
    """Returns for each name in ANOMALIES the set of (key, value) pairs that show it."""
    by_key = defaultdict(list)
    for operation in history.operations:
        by_key[operation.key].append(operation)
    found = {name: set() for name in ANOMALIES}
    for key in by_key.keys() | history.final.keys():
        for name, value in _check_key(key, by_key[key], history.final.get(key, [])):
            found[name].add((key, value))
    found["lost_unreplaced"].update(_lost_unreplaced(history, found["lost"]))
    return found


def summary(found):
    return ", ".join("%s: %d" % (name, len(pairs)) for name, pairs in found.items())


def describe(name, pairs):
    examples = ", ".join("%s in %s" % (value, key) for key, value in sorted(pairs, key=repr)[:5])
    return "%s: %d (%s), such as %s" % (name, len(pairs), ANOMALIES[name], examples)


def main():
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    findings = [describe(name, pairs) for name, pairs in check(History.load(sys.argv[1])).items() if pairs]
    print("\n".join(findings) or "no anomalies")
    sys.exit(1 if findings else 0)


if __name__ == "__main__":
    main()
