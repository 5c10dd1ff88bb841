"""Writes and reads the probes of both sites, reads the standby's saved files, and enters all that in the checker's ledger."""
import itertools
import time
from collections import namedtuple
from contextlib import closing, suppress

from tests.lab.nemesis.shards import UNAVAILABLE, address, eventually, require
from tests.lab.nemesis.standby_rewind_checker import EMPTY, Sighting, Write
from tests.lab.nemesis.standby_rewind_site import RANGE_OF, TAGS, paths_of, read_files
from tests.lib.cluster import Failed
from tests.lib.rdb_strings import rdb_strings
from tests.lib.resp import Client, Error

# A write adds one element to a collection, so a write that is lost, repeated or applied to an outdated value leaves a trace.
# In `add`, None stands for the new element.
Kind = namedtuple("Kind", "name write add read")
STRING, LIST = Kind(b"string", "SET", (None,), ("GET",)), Kind(b"list", "RPUSH", (None,), ("LRANGE", 0, -1))
KINDS = (STRING, LIST, Kind(b"hash", "HSET", (None, b"x"), ("HGETALL",)), Kind(b"set", "SADD", (None,), ("SMEMBERS",)),
         Kind(b"zset", "ZADD", (b"1", None), ("ZRANGE", 0, -1, "WITHSCORES")))
KEYS = {probe: [tag.encode() + kind.name for kind in KINDS] for probe, tag in TAGS.items()}
KIND_OF = {key: kind for keys in KEYS.values() for key, kind in zip(keys, KINDS)}
PARTIAL = "-partial.rdb"
# One probe of each range gets a new value with every write, so its state shows how far a copy has come. The other one also
# has deletions, and is often empty.
CLOCK_OF = {probe: min(other for other in TAGS if other in RANGE_OF[probe]) for probe in TAGS}


def state_of(probe, values):
    """A value is a string, or the flat sequence of a collection's elements."""
    def comparable(key):
        if KIND_OF[key] is STRING:
            return values[key]
        return tuple(values[key] if KIND_OF[key] is LIST else sorted(values[key]))

    return frozenset((key, comparable(key)) for key in KEYS[probe] if values.get(key))


def transact(node, commands, timeout):
    """Returns the replies. Raises one of UNAVAILABLE."""
    with closing(Client(address(node), timeout=timeout)) as client:
        replies = client.pipeline([("MULTI",), *commands, ("EXEC",)])
    errors = [reply for reply in replies if isinstance(reply, Error)]
    require(not errors, "node %d: %s: %s" % (node, commands[0], errors[:1]))
    return replies[-1]


def read_probe(node, probe):
    commands = [(kind.read[0], key, *kind.read[1:]) for key, kind in zip(KEYS[probe], KINDS)]
    return state_of(probe, dict(zip(KEYS[probe], transact(node, commands, 2))))


def write_probe(node, probe, commands, result):
    """A failed attempt may have been executed, and must not be repeated then."""
    attempts = itertools.count()

    def attempt():
        if next(attempts) == 0 or read_probe(node, probe) != result:
            transact(node, commands, 20)

    eventually("the active site accepts a write", attempt)


def states_in_file(content):
    """Returns the states of the ranges that an RDB file has."""
    values = rdb_strings(content)
    return {probe: state_of(probe, values) for probe in TAGS if state_of(CLOCK_OF[probe], values) != EMPTY}


def has_kept(name, before, now):
    """Compares two contents of a saved file, which is None if it is gone. A partial copy may grow, or vanish without keys."""
    if not name.endswith(PARTIAL):
        return now == before
    values = rdb_strings(now) if now else {}
    return all(values.get(key) == value for key, value in rdb_strings(before).items())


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
            values, commands = dict(before), []
            deletes = self.deletes and probe != CLOCK_OF[probe] and self.rng.random() < 0.5
            for key in chosen:
                kind, new = KIND_OF[key], b"v%d" % next(self.values)
                words = tuple(word or new for word in kind.add)
                commands.append(("DEL", key) if deletes else (kind.write, key, *words))
                if deletes:
                    values.pop(key, None)
                else:
                    values[key] = new if kind is STRING else values.get(key, ()) + words
            self.written[probe] = state_of(probe, values)
            write_probe(node, probe, commands, self.written[probe])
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
            if not has_kept(name, content, found.get((node, name))):
                raise Failed("node %d has deleted or overwritten %s" % (node, name))
        for (node, name), content in sorted(found.items() - self.files.items()):
            print("  %.3f node %d has saved %s" % (time.monotonic(), node, name), flush=True)
            if name.endswith(PARTIAL):
                values = rdb_strings(content)
                self.ledger.replaced += [Sighting(time.monotonic(), probe, state_of(probe, values)) for probe in TAGS if values]
            else:
                self.ledger.saved += [Sighting(time.monotonic(), *entry) for entry in states_in_file(content).items()]
        self.files = found

    def remove_saved_files(self, nodes):
        """The operator takes them to a safe place."""
        for node in nodes:
            for path in paths_of(node, ("diverged-",)):
                if (node, path.name) in self.files:
                    del self.files[node, path.name]
                    path.unlink()
