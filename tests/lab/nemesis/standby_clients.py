"""The clients of the fault test with two sites. Each stays at one site whatever its role, so both sites are always asked
to write and to read. Every episode has keys and a history of its own."""
import itertools
import random
import threading
import time
from contextlib import closing, contextmanager

from tests.lab.nemesis.clients import ClusterClient, Habit, numbers, tags_in
from tests.lab.nemesis.history import APPEND, OK, READ, Operation
from tests.lab.nemesis.shards import address, eventually, require
from tests.lab.nemesis.standby_checker import SiteHistory, Snapshot
from tests.lib.cluster import SLOTS, key_slot
from tests.lib.documented_writes import DocumentedWrites
from tests.lib.resp import Client, Error

# Each pair of shards that shares slots has some of these.
TAGS = [tag for sixth in range(6) for tag in tags_in(range(sixth * SLOTS // 6 + 1, (sixth + 1) * SLOTS // 6), 2)]
APPENDS_PER_GROUP = 16
BALLAST_KEYS = 300
LIBRARY = "#!lua name=%s\nredis.register_function('%s', function() return 1 end)"
SCRIPT = ("redis.call('APPEND', KEYS[1], ARGV[1] .. ' ') redis.call('INCRBY', KEYS[2], ARGV[1]) "
          "return redis.call('RPUSH', KEYS[3], ARGV[1])")


class SiteClient(ClusterClient):
    """A group is four keys of one slot: the list "plain", and "whole", "text" and "total", which change together."""

    def __init__(self, shards, rng, timeout=0.3):
        super().__init__(shards, rng, Habit(0, 0, timeout, form=list))

    def send(self, key, *commands):
        return self._run(READ, key, *commands)

    def write(self, group, value):
        """Returns the operation, and the new length of the list if it has succeeded."""
        text, total, whole, plain = (group + name for name in ("text", "total", "whole", "plain"))
        key, *commands = self.rng.choice([
            (plain, ("RPUSH", plain, value)), (whole, ("EVAL", SCRIPT, 3, text, total, whole, value)),
            (whole, ("MULTI",), ("APPEND", text, "%d " % value), ("INCRBY", total, value), ("RPUSH", whole, value), ("EXEC",))])
        operation, reply = self._run(APPEND, key, *commands)
        operation.values = [value]
        return operation, reply[-1] if isinstance(reply, list) else reply

    def snapshot(self, group, baseline):
        done, reply = self.send(group, ("MULTI",), ("LRANGE", group + "plain", 0, -1), ("LRANGE", group + "whole", 0, -1),
                                ("MGET", group + "text", group + "total", baseline), ("EXEC",))
        if done.outcome != OK or any(isinstance(part, Error) for part in reply):
            return None
        reads = [Operation(READ, group + name, done.start, done.end, OK, numbers(values), node=done.node)
                 for name, values in zip(("plain", "whole"), reply)]
        text, total, found = reply[2]
        return Snapshot(reads, numbers((text or b"").split()), int(total or 0), found is not None)


def tag_of(key):
    return key[:key.index("}") + 1]


class Traffic:
    def __init__(self, sites, rng, databases):
        self.databases = databases
        self.sites, self.rng = sites, random.Random(rng.getrandbits(32))
        self.values, self.ttls = itertools.count(1000000), rng.random() < 0.7
        with closing(Client(address(1))) as client:
            self.noise = DocumentedWrites(client, self.rng, without=("flushall", "flushdb", "swapdb", "sflush"))
        self.noise_names = [name for name, command in self.noise.commands.items()
                            if not command.blocks and "|" not in name.replace("xgroup|", "")]
        if self.ttls:
            self.noise.values.update(seconds=(1, 2, 100000), milliseconds=(1, 30, 700, 10**8))
        self.history, self.episode, self.appends, self.stopping, self.replica_sites = None, 0, {}, False, []

    @staticmethod
    def slots():
        return [key_slot(tag.encode()) for tag in TAGS]

    def _group(self, tag, back=0):
        return "%s%d.%d" % (tag, self.episode, max(0, self.appends[tag] // APPENDS_PER_GROUP - back))

    # Each step returns whether the site has accepted it.

    def _write(self, client, tag):
        operation, length = client.write(self._group(tag), next(self.values))
        self.history.operations.append(operation)
        if operation.outcome == OK:
            self.appends[tag] += 1
            self.history.lengths[operation.values[0]] = length
        return operation.outcome == OK

    def _read(self, client, tag):
        """Also reads from replicas, and with the fast path of GET."""
        if self.rng.random() < 0.2:
            client.owners.pop(key_slot(tag.encode()), None)
            done, found = client.send(tag, *[("READONLY",)] * (client.shards in self.replica_sites), ("GET", tag + "baseline"))
            done.key = self._group(tag) + "whole"
            snapshot = Snapshot([done], [], 0, False) if done.outcome == OK and found is None else None
        else:
            snapshot = client.snapshot(self._group(tag, self.rng.random() < 0.2), tag + "baseline")
        if snapshot:
            self.history.snapshots.append(snapshot)
            self.history.operations += snapshot.reads
        return True

    def _disturb(self, client, tag):
        """Writes of all kinds, which only the comparison of the sites checks."""
        rng, self.noise.tag = self.rng, tag
        key = "ballast:%d" % rng.randrange(BALLAST_KEYS)
        if rng.random() < 0.04:
            name = "library%d" % rng.randrange(6)
            commands = [("EXISTS", key), rng.choice([("FUNCTION", "LOAD", LIBRARY % (name, name)), ("FUNCTION", "DELETE", name)])]
        elif self.databases > 1 and rng.random() < 0.25:
            # Equal names with similar values are the hard case for digests.
            commands = [command for database in range(self.databases - 1, -1, -1)
                        for command in (("SELECT", database), ("SET", key, rng.randint(100, 103)))]
            commands[1:1] = [("FLUSHDB",)] * (rng.random() < 0.1)
        elif rng.random() < 0.4:
            commands = [rng.choice([("DEL", key), ("SET", key, rng.randbytes(rng.choice([1, 10, 100, 3000]))),
                                    ("PEXPIRE", key, rng.randint(1, 3000) if self.ttls else 10**9)])]
        elif rng.random() < 0.03:
            key = tag + "large"
            commands = [("LPUSH", key, *(rng.randbytes(100) for _ in range(700))), ("LTRIM", key, 0, 1500)]
        else:
            key = tag
            commands = rng.sample(self.noise.fill(), 3) + [self.noise.write(self.noise_names).words for _ in range(3)]
        return not client.send(key, *commands)[0].error.startswith("READONLY")

    def _client(self, site, step, timeout, pause):
        with closing(SiteClient(site, self.rng, timeout)) as client:
            while not self.stopping:
                accepted = step(client, self.rng.choice(TAGS))
                time.sleep(self.rng.uniform(0, pause if accepted else 4 * pause))

    @contextmanager
    def running(self, replica_sites):
        """Yields the history. Only at replica_sites do the clients also read from replicas."""
        self.replica_sites = replica_sites
        self.history, self.appends, self.stopping = SiteHistory(), dict.fromkeys(TAGS, 0), False
        self.episode += 1
        habits = (self._write, 0.3, 0.04), (self._write, 5, 0.04), (self._read, 0.2, 0.04), (self._disturb, 0.3, 0.1)
        threads = [threading.Thread(target=self._client, args=(site, *habit)) for site in self.sites for habit in habits]
        for thread in threads:
            thread.start()
        try:
            yield self.history
        finally:
            self.stopping = True
        for thread in threads:
            thread.join()

    def expect_progress(self, active):
        with closing(SiteClient(active, self.rng, 5)) as client:
            for tag in TAGS:
                eventually("the active site accepts a write",
                           lambda t=tag: require(self._write(client, t), self.history.operations[-1]))

    def read_final(self, active, excluded_slots):
        """Completes the history, without the keys of those slots."""
        def attempt(key):
            done, reply = client.send(key, ("LRANGE", key, 0, -1))
            require(done.outcome == OK, done)
            return numbers(reply)

        history, tags = self.history, {tag for tag in TAGS if key_slot(tag.encode()) not in excluded_slots}
        history.operations = [operation for operation in history.operations if tag_of(operation.key) in tags]
        history.snapshots = [snapshot for snapshot in history.snapshots if tag_of(snapshot.reads[0].key) in tags]
        with closing(SiteClient(active, self.rng, 5)) as client:
            for key in sorted({operation.key for operation in history.operations}):
                history.final[key] = eventually("the final read of " + key, lambda k=key: attempt(k))
