#!/usr/bin/env python3
"""Applies the same random ACL rules on slotwire and redis-server and compares the permissions.

usage: users.py OURS_HOST THEIRS_PORT [--rounds N] [--seed S]

Each round changes one user. ACL GETUSER must then match, except that Redis 7.0's command rules need only be
equivalent, because it derives them from its own command set. ACL DRYRUN must agree for every command, clients of all
users must get equal replies (also inside MULTI and scripts), and ACL LOG must have the same entries."""
import argparse
import random
import re
import sys

from tests.conformance import oracle
from tests.lib.resp import Client, Closed, Error
from tests.lib.seed import default_seed

NAMES = ["ann", "bob", "cid", "default"]
KEYS = ["a1", "a2", "b", "k:1", "k:22", "other"]
CHANNELS = ["n:1", "n:2", "o"]
PATTERNS = ["a*", "b", "k:?", "*1", "[ab]*", "k:*", "o\\ther"]
# Arguments for generated commands: keys, channels, counts and keywords.
WORDS = KEYS + CHANNELS + ["1", "2", "get", "store", "by", "streams", "keys", "0"]
SCRIPT = "return redis.pcall(unpack(ARGV))"


class Rules:
    def __init__(self, rng, commands, categories):
        self.rng, self.commands, self.categories = rng, commands, categories

    def selector_word(self):
        pick = self.rng.choice
        kind = self.rng.randrange(12)
        if kind < 3:
            return pick("+-") + pick(self.commands)
        if kind < 6:
            return pick("+-") + "@" + pick(self.categories)
        if kind < 9:
            return pick(["~", "~", "%R~", "%W~", "%rw~"]) + pick(PATTERNS)
        if kind == 9:
            return "&" + pick(["n:*", "o", "n:1"])
        if kind == 10:
            return pick(["+select|0", "+select|1", "+object|encoding|x", "+get|", "+config|get", "-config|set", "+@nothing",
                         "+nothing", "%X~a", "what", "+client|nothing"])
        return pick(["allkeys", "resetkeys", "allchannels", "resetchannels", "+@all", "-@all", "~*", "&*", "allcommands",
                     "nocommands"])

    def word(self):
        kind = self.rng.randrange(14)
        if kind == 0:
            return "(" + " ".join(self.selector_word() for _ in range(self.rng.randrange(4))) + ")"
        if kind == 1:
            return self.rng.choice([">p", "<p", ">q", "<q", "nopass", "resetpass", "#" + "0" * 64, "!" + "0" * 64, "#12"])
        if kind == 2:
            return self.rng.choice(["on", "off", "sanitize-payload", "skip-sanitize-payload", "clearselectors", "reset",
                                    "(+get", "~b)", "ON", "AllKeys", ""])
        return self.selector_word()

    def words(self):
        """Returns random rules. Most start by granting something, so that not every command is denied."""
        first = self.rng.choice([[], [], ["resetkeys", "~a*"], ["resetkeys", "+@read"], ["+@all", "resetkeys", "~k:*"]])
        return first + [self.word() for _ in range(self.rng.randrange(5))]


def normalise(reply):
    """Redacts the passwords that Redis shows in errors, also those among the words of a selector."""
    if isinstance(reply, Error) and b"modifier '" in reply:
        return Error(re.sub(rb"(?<=[' ])[<>#!][^' ]*", b"(redacted)", reply))
    return reply


class Pair:
    """One client on each server."""

    def __init__(self, servers):
        self.clients = [Client(*server) for server in servers]

    def call(self, *words):
        ours, theirs = map(normalise, self.both(*words))
        if ours != theirs or type(ours) is not type(theirs):
            sys.exit(f"{words}\n  here:  {ours!r}\n  redis: {theirs!r}")
        return ours

    def both(self, *words):
        ours, theirs = (c.call(*words) for c in self.clients)
        return oracle.comparable(words[0].upper().encode(), ours, theirs)

    def close(self):
        for c in self.clients:
            c.close()


def fields(reply):
    return {reply[i]: reply[i + 1] for i in range(0, len(reply), 2)}


class Test:
    def __init__(self, servers, seed):
        self.servers = servers
        self.rng = random.Random(seed)
        self.admin = Pair(servers)
        self.admin.call("ACL", "SETUSER", "admin", "on", "nopass", "~*", "&*", "+@all")
        self.admin.call("AUTH", "admin", "x")
        self.ours_alone = set()
        self.arity = self.common_commands()
        ours, theirs = self.admin.both("ACL", "CAT")
        assert ours == theirs + [b"bloom", b"json"], (ours, theirs)
        categories = [c.decode() for c in theirs]
        self.rules = Rules(self.rng, sorted(self.arity), categories)
        self.clients = {}

    def common_commands(self):
        """Returns the arity of each command that both servers have."""
        found = []
        for client in self.admin.clients:
            names = [name.decode() for name in client.call("COMMAND", "LIST")]
            infos = client.call("COMMAND", "INFO", *names)
            found.append({name: info[1] for name, info in zip(names, infos)})
        self.ours_alone = set(found[0]) - set(found[1])
        return {name: arity for name, arity in found[0].items() if name in found[1]}

    def check_rules(self, name):
        ours, theirs = self.admin.both("ACL", "GETUSER", name)
        if ours is None or theirs is None:
            assert ours == theirs, (name, ours, theirs)
            return
        ours, theirs = fields(ours), fields(theirs)
        if oracle.differs("acl:sanitize-payload") and not any(b"sanitize" in flag for flag in theirs[b"flags"]):
            ours[b"flags"].remove(b"sanitize-payload")
        pairs = [(ours, theirs)] + [(fields(a), fields(b)) for a, b in zip(ours[b"selectors"], theirs[b"selectors"])]
        assert len(ours.pop(b"selectors")) == len(theirs.pop(b"selectors"))
        for a, b in pairs:
            if oracle.differs("acl:commands"):
                a, b = ({k: v for k, v in one.items() if k != b"commands"} for one in (a, b))
            if a != b:
                sys.exit(f"the rules of {name}\n  here:  {a}\n  redis: {b}")

    def a_command(self, name):
        words = name.split("|")
        arity = self.arity[name]
        count = abs(arity) + (self.rng.randrange(3) if arity < 0 else 0)
        return words + [self.rng.choice(WORDS) for _ in range(count - len(words))]

    def is_malformed(self, words):
        """Returns whether the command is invalid and its keys are ambiguous, such as ZUNIONSTORE k 0 0."""
        ours, theirs = self.admin.both("COMMAND", "GETKEYS", *words)
        return isinstance(ours, Error) or ours != theirs

    def check_commands(self, name):
        commands = [("ACL", "DRYRUN", name, *self.a_command(command)) for command in self.arity]
        ours, theirs = (client.pipeline(commands) for client in self.admin.clients)
        for words, a, b in zip(commands, oracle.in_its_words(ours), theirs):
            if a != b and not self.is_malformed(words[3:]):
                rules = self.admin.both("ACL", "LIST")
                sys.exit(f"{words}\n  here:  {a}\n  redis: {b}\n{rules}")

    def check_text(self, name):
        """A user created from slotwire's ACL LIST line must have the same permissions on both servers."""
        line = next((line for line in self.admin.clients[0].call("ACL", "LIST")
                     if line.startswith(b"user %s " % name.encode())), None)
        if line:
            words = []
            for word in line.decode().split(" ")[2:]:
                if word.strip("+-()") not in self.ours_alone:
                    words.append(word)
                elif word.endswith(")"):  # the omitted rule was the last one of a selector
                    words[-1] += ")"
            self.admin.call("ACL", "SETUSER", "again", "reset", *words)
            self.check_commands("again")
            self.admin.call("ACL", "DELUSER", "again")

    def client(self, name):
        if name not in self.clients:
            pair = Pair(self.servers)
            self.clients[name] = pair
            pair.call("AUTH", name, "p")
        return self.clients[name]

    def forget(self, name):
        pair = self.clients.pop(name, None)
        if pair:
            pair.close()

    def act(self, name):
        pick = self.rng.choice
        client = self.client(name)
        commands = [("SET", pick(KEYS), "1"), ("GET", pick(KEYS)), ("MGET", pick(KEYS), pick(KEYS)), ("DEL", pick(KEYS)),
                    ("SET", pick(KEYS), "2", "GET"), ("COPY", pick(KEYS), pick(KEYS), "REPLACE"), ("ACL", "WHOAMI"),
                    ("PUBLISH", pick(CHANNELS), "m"), ("SORT", pick(KEYS), "BY", "x*"), ("SELECT", pick("01")),
                    ("CONFIG", "GET", "maxmemory"), ("OBJECT", "ENCODING", pick(KEYS)), ("BITFIELD", pick(KEYS), "GET", "u8", "0")]
        command = pick(commands)
        kind = self.rng.randrange(4)
        if kind == 0:
            client.call("MULTI")
            client.call(*command)
            client.call("EXEC")
            client.call("DISCARD")
        elif kind == 1 and command[0] not in ("ACL", "CONFIG"):
            client.call("EVAL", SCRIPT, "0", *command)
        else:
            client.call(*command)
        client.call("AUTH", name, "p")

    def check_log(self):
        logs = []
        for reply in self.admin.both("ACL", "LOG", "100"):
            entries = [fields(entry) for entry in reply]
            logs.append([[e[k] for k in (b"count", b"reason", b"context", b"object", b"username")] for e in entries])
        if logs[0] != logs[1]:
            sys.exit(f"ACL LOG\n  here:  {logs[0]}\n  redis: {logs[1]}")
        self.admin.call("ACL", "LOG", "RESET")

    def delete(self, name):
        client = self.client(name)
        logged_in = client.call("AUTH", name, "p") == b"OK"
        self.admin.call("ACL", "DELUSER", name)
        for one in client.clients if logged_in else []:
            try:
                one.call("PING")
                sys.exit(f"a client of the deleted user {name} is still connected")
            except (Closed, ConnectionError):
                pass
        self.forget(name)

    def round(self):
        name = self.rng.choice(NAMES)
        self.admin.call("ACL", "SETUSER", name, *self.rules.words())
        self.check_rules(name)
        self.check_commands(name)
        if self.rng.randrange(8) == 0:
            self.check_text(name)
        for _ in range(10):
            self.act(self.rng.choice(NAMES))
        self.check_log()
        if self.rng.randrange(10) == 0 and name != "default":
            self.delete(name)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("host")
    parser.add_argument("redis_port", type=int)
    parser.add_argument("--rounds", type=int, default=400)
    parser.add_argument("--seed", type=int, default=None)
    args = parser.parse_args()
    seed = default_seed() if args.seed is None else args.seed
    print(f"seed {seed}", flush=True)
    test = Test([(args.host, 6379), ("127.0.0.1", args.redis_port)], seed)
    for _ in range(args.rounds):
        test.round()
    for name in NAMES:
        test.forget(name)
    test.admin.call("ACL", "SETUSER", "default", "reset", "on", "nopass", "~*", "&*", "+@all")
    test.admin.close()
    print(f"{args.rounds} changes of users: equal")


main()
