"""Writes and reads the probes of both sites, reads the standby's saved files, and enters all that in the checker's ledger."""
import itertools
import time
from contextlib import suppress

from tests.lab.nemesis.shards import UNAVAILABLE, call, eventually
from tests.lab.nemesis.standby_rewind_checker import EMPTY, Sighting, Write
from tests.lab.nemesis.standby_rewind_site import RANGE_OF, TAGS, paths_of, read_files
from tests.lib.cluster import Failed
from tests.lib.rdb_strings import rdb_strings

KEYS = {probe: [b"%s%d" % (tag.encode(), n) for n in range(5)] for probe, tag in TAGS.items()}
# One probe of each range gets a new value with every write, so its state shows how far a copy has come. The other one also
# has deletions, and is often empty.
CLOCK_OF = {probe: min(other for other in TAGS if other in RANGE_OF[probe]) for probe in TAGS}


def state_of(probe, values):
    return frozenset((key, values[key]) for key in KEYS[probe] if values.get(key) is not None)


def read_probe(node, probe):
    return state_of(probe, dict(zip(KEYS[probe], call(node, "MGET", *KEYS[probe], timeout=2))))


def states_in_file(content):
    """Returns the states of the ranges that an RDB file has."""
    values = rdb_strings(content)
    return {probe: state_of(probe, values) for probe in TAGS if state_of(CLOCK_OF[probe], values) != EMPTY}


def readable_states(site):
    """Returns the states of the probes that their primaries serve now."""
    states = {}
    for probe in TAGS:
        for node in dict.fromkeys(site.shard_of(probe).nodes + site.nodes):
            with suppress(*UNAVAILABLE):
                states[probe] = read_probe(node, probe)
                break
    return states


class Data:
    def __init__(self, rng, ledger):
        self.rng, self.ledger, self.values = rng, ledger, itertools.count()
        self.deletes = rng.random() < 0.7  # without deletions, no key count shows a loss
        self.written = dict.fromkeys(TAGS, EMPTY)  # the active site's states
        self.held = {}  # the standby's last known states
        self.files = {}  # the content of its saved files, by node and name

    def read_source(self, site):
        def read():
            site.shards = site.serving_shards()  # an election may have been under way
            return {probe: read_probe(site.shard_of(probe).nodes[0], probe) for probe in TAGS}

        self.written = eventually("the active site serves", read)
        return dict(self.written)

    def write(self, site):
        """Changes every probe once."""
        for probe, keys in KEYS.items():
            before, node = self.written[probe], site.shard_of(probe).nodes[0]
            chosen = keys if before == EMPTY else self.rng.sample(keys, self.rng.choice([1, 2, len(keys)]))
            if self.deletes and probe != CLOCK_OF[probe] and self.rng.random() < 0.5:
                changes, command = dict.fromkeys(chosen), ("DEL", *chosen)
            else:
                changes = {key: b"v%d" % next(self.values) for key in chosen}
                command = "MSET", *itertools.chain(*changes.items())
            eventually("the active site accepts a write", lambda n=node, words=command: call(n, *words))
            self.written[probe] = state_of(probe, {**dict(before), **changes})
            self.ledger.writes.append(Write(time.monotonic(), probe, before, self.written[probe]))

    def observe(self, standby):
        """Returns the states that the standby serves. A state that it has given up must already be in a file."""
        states = readable_states(standby)
        if states.items() - self.held.items():
            self.read_saved_files(standby)
        self.ledger.served += [Sighting(time.monotonic(), probe, state) for probe, state in states.items()]
        self.held.update(states)
        return states

    def read_saved_files(self, standby):
        found = {(node, name): content for node in standby.nodes for name, content in read_files(node, ("diverged-",)).items()
                 if name.endswith(".rdb")}
        for (node, name), content in self.files.items():
            if found.get((node, name)) != content:
                raise Failed("node %d has deleted or overwritten %s" % (node, name))
        for place in sorted(found.keys() - self.files.keys()):
            print("  %.3f node %d has saved %s" % (time.monotonic(), *place), flush=True)
            self.ledger.saved += [Sighting(time.monotonic(), *entry) for entry in states_in_file(found[place]).items()]
        self.files = found

    def remove_saved_files(self, nodes):
        """The operator takes them to a safe place."""
        for node in nodes:
            for path in paths_of(node, ("diverged-",)):
                if (node, path.name) in self.files:
                    del self.files[node, path.name]
                    path.unlink()
