"""The features that one round of the combination test turns on, and what they mean for servers and clients."""
import os
import random

from tests.lib.cluster import expect
from tests.lib.resp import Client, Error, Push

FEATURES = ("replica", "aof", "cluster", "lcores", "maxmemory", "acl", "tracking", "events", "read_only", "disconnects",
            "allocator", "general_paths", "defrag")
POLICIES = ("allkeys-lru", "allkeys-lfu", "allkeys-random", "volatile-lru", "volatile-ttl", "noeviction",
            "allkeys-s3fifo", "volatile-s3fifo")
# Most keys of the generators are allowed, a few only for reading, and a few not at all.
USER_RULES = ("on", ">secret", "+@all", "-lcs", "-object|refcount", "&*", "~k[0-9]", "~k1[0-2]", "~{t}*", "~s?", "~geo*",
              "~lex?", "~mix?", "~hll*", "~no*", "%R~k13", "%R~*i*")


class Mix:
    """Has one boolean attribute for each of FEATURES.

    Seeds 2n and 2n + 1 turn on opposite features, so every two rounds have each feature both on and off."""

    def __init__(self, seed, with_features=(), without_features=()):
        pair = random.Random(seed // 2)
        chosen = {name for name in FEATURES if (pair.random() < 0.5) == (seed % 2 == 0)}
        self.features = [name for name in FEATURES if name in chosen | set(with_features) and name not in without_features]
        for name in FEATURES:
            setattr(self, name, name in self.features)
        self.rng = random.Random(seed)
        self.protocol = self.rng.choice((2, 3))
        self.policy = self.rng.choice(POLICIES)
        self.fsync = self.rng.choice(("everysec", "everysec", "no", "always"))
        self.tracking_options = self.rng.choice(((), ("NOLOOP",), ("BCAST",), ("OPTOUT",)))

    def __str__(self):
        return "RESP%d %s" % (self.protocol, " ".join(self.features))

    def fork_rng(self):
        return random.Random(self.rng.getrandbits(64))

    def shared_directives(self):
        """Returns the directives that both this node and redis-server get.

        Redis has no S3-FIFO. Its random policies give the same replies as long as nothing is evicted."""
        lines = []
        if self.cluster:
            lines += [("cluster-enabled", "yes"), ("cluster-node-timeout", "60000"), ("cluster-replica-no-failover", "yes")]
        if self.maxmemory:  # not reached while replies are compared: the two servers would evict different keys
            lines += [("maxmemory", "1gb"), ("maxmemory-policy", self.policy.replace("s3fifo", "random"))]
        if self.events:
            lines += [("notify-keyspace-events", "KEA")]
        if self.acl:
            lines += [("user", "limited", *USER_RULES)]
        return lines

    def node_directives(self, is_replica):
        lines = self.shared_directives() + [("repl-diskless-sync-delay", "0"), ("shutdown-timeout", "0")]
        if self.maxmemory:
            lines += [("maxmemory-policy", self.policy)]
        if self.aof:
            lines += [("appendonly", "yes"), ("appendfsync", self.fsync)]
        if self.lcores:  # with SLOTWIRE_APPLY_FORCE, which Server.start() sets, even a few commands form a batch
            lines += [("lcores", os.environ.get("SLOTWIRE_LAB_LCORES") or ("4" if is_replica else "2"))]
        if self.general_paths:
            lines += [("fast-paths", "no")]
        if self.defrag:  # with SLOTWIRE_DEFRAG_FORCE, which Server.start() sets, every block moves in each pass
            lines += [("activedefrag", "yes"), ("hz", "100")]
        return lines

    def connect(self, host, port=6379):
        """Returns a client with the round's protocol, user and tracking mode."""
        client = QuietClient(host, port, timeout=60)
        setup = [("HELLO", self.protocol)]
        if self.acl:
            setup += [("AUTH", "limited", "secret")]
        if self.tracking:
            setup += [("CLIENT", "TRACKING", "ON", *self.tracking_options)]
        if self.cluster:
            setup += [("READONLY",)]
        errors = [reply for reply in client.pipeline(setup) if isinstance(reply, Error)]
        if errors and all(b"memory" in error for error in errors):
            client.close()
            raise ConnectionRefusedError(errors)
        expect("errors while a client sets itself up", errors, [])
        return client


class QuietClient(Client):
    """Skips push messages, so that read() returns replies only."""

    def read(self):
        reply = super().read()
        while isinstance(reply, Push):
            reply = super().read()
        return reply
