"""Random write commands that follow the grammar in a server's own COMMAND DOCS, so that no command or option is missed."""
from typing import NamedTuple

from tests.lib.resp import Error

STREAM_MS = 9000000000000  # in the future, so that the IDs of XADD * are predictable
FAR_S = 4102444800
NAMES = ["a", "b", "c", "d", "7", "-3", "x" * 70]
KEY_GROUPS = ("string", "hash", "list", "set", "sorted-set", "geo", "stream")
LIBRARY = "#!lua name=lib%d\nredis.register_function('f%d', function() return %d end)"
# These need a second server, a cluster or a payload, or are for debugging.
NOT_GENERATED = {"migrate", "restore", "restore-asking", "function|restore", "trimslots", "cluster|flushslot", "pfdebug"}
COUNTS = {"numkeys", "numfields", "numids", "num-vertices"}
# Values by argument name, and failing that by argument type.
VALUES = {
    "seconds": (100000, 200000, 0), "milliseconds": (10**8, 2 * 10**8), "unix-time-seconds": (FAR_S, FAR_S + 1, 1),
    "unix-time-milliseconds": (FAR_S * 1000, FAR_S * 1000 + 1, 1), "group": ("g",), "groupname": ("g",),
    "consumer": ("alice", "bob"), "consumername": ("alice", "bob"), "min-idle-time": (0,), "timeout": (1,),
    "longitude": (13.1, 13.4, 14.2, 15), "latitude": (37.2, 37.9, 38.1, 39), "radius": (50, 200, 10**5),
    "width": (100, 10**5), "height": (100, 10**5), "encoding": ("u8", "i5", "i64"), "pid": ("p", "q"),
    "iid": ("i", "j", "k", "l"), "library-name": ("lib0", "lib1"), "threshold": (0, 3, 10), "entries-added": (1000,),
    "value": (0, 1, 1, 5, "text", 1.5, "y" * 100), "min": (0, 1, "-inf", "[a", "-"), "max": (2, 5, "+inf", "[c", "+"),
    "start": (0, 0, 1, -2), "stop": (-1, -1, 2, 0), "lowerbound": (-5, 0), "upperbound": (3, 100), "ifeq-value": (0, 1),
    "ifne-value": (0, 1), "comparison-value": (0, 1), "ifdeq-digest": ("0" * 16,), "ifdne-digest": ("0" * 16,),
    "string": NAMES, "pattern": ("#", "nosort"), "integer": (0, 1, 1, 2, 3, -1), "double": (0.1, 1, 2.5, -3, 1e17),
}


class Write(NamedTuple):
    name: str
    words: list
    tokens: set


def as_dict(pairs):
    return {key.decode(): value for key, value in zip(pairs[::2], pairs[1::2])}


def argument_tree(arguments):
    tree = []
    for argument in map(as_dict, arguments):
        tree.append({"name": argument["name"].decode(), "type": argument["type"].decode(),
                     "token": argument.get("token", b"").decode().upper(), "flags": argument.get("flags", []),
                     "children": argument_tree(argument.get("arguments", []))})
    return tree


def tokens_of(tree):
    return {a["token"] for a in tree if a["token"]}.union(*(tokens_of(a["children"]) for a in tree))


class Command(NamedTuple):
    group: str
    blocks: bool
    arguments: list


def write_commands(client):
    """Returns the server's write commands and subcommands by name."""
    commands = {}

    def add(rows, docs):
        for row in rows:
            name = row[0].decode()
            doc = as_dict(docs[name])
            if b"write" in row[2]:
                commands[name] = Command(doc["group"].decode(), b"blocking" in row[2], argument_tree(doc.get("arguments", [])))
            add(row[9], as_dict(doc.get("subcommands", [])))
    add(client.call("COMMAND"), as_dict(client.call("COMMAND", "DOCS")))
    return commands


class DocumentedWrites:
    """Runs random writes on a server. `unused` has the commands and options that have not succeeded yet."""

    def __init__(self, client, rng, without=(), tags=("",)):
        """without: names of commands and tokens that are left out. tags: key prefixes; a command uses only one of them."""
        self.client, self.rng, self.without, self.tags = client, rng, NOT_GENERATED.union(without), tags
        self.commands = {name: c for name, c in sorted(write_commands(client).items())
                         if name not in self.without and c.group not in ("array", "module", "bf", "json")}
        self.unused = {(name, token) for name, c in self.commands.items() for token in tokens_of(c.arguments) | {""}
                       if token not in self.without}
        self.values = dict(VALUES)
        self.name, self.tag, self.count, self.tokens = "", "", None, set()

    def key(self):
        group = self.commands[self.name].group.replace("bitmap", "string")
        if group != "hyperloglog" and (group not in KEY_GROUPS or self.rng.random() < 0.02):
            group = self.rng.choice(KEY_GROUPS)
        return "%s%s%d" % (self.tag, group, self.rng.randrange(3))

    def stream_id(self):
        if self.name == "xreadgroup" and self.rng.random() < 0.8:
            return ">"
        return "%d-%d" % (STREAM_MS, self.rng.randrange(100 if self.name == "xsetid" else 12))

    def value(self, argument):
        name, kind = argument["name"], argument["type"]
        if kind == "key":
            return self.key()
        if name in COUNTS:
            self.count = self.rng.randint(1, 3) + 2 * (name == "num-vertices")
            return self.count
        if name == "function-code":
            number = self.rng.randrange(2)
            return LIBRARY % (number, number, self.rng.randrange(100))
        if self.commands[self.name].group == "stream" and (name in ("id", "start") or name.endswith(("-id", "lastid"))):
            return self.stream_id()
        return self.rng.choice(self.values.get(name) or self.values.get(kind) or self.values["unix-time-milliseconds"])

    def words(self, argument):
        if argument["token"] in self.without or (b"optional" in argument["flags"] and self.rng.random() < 0.6):
            return []
        words = [argument["token"]] if argument["token"] else []
        self.tokens.update(words)
        repeats = b"multiple" in argument["flags"] and b"multiple_token" not in argument["flags"] and self.name != "xreadgroup"
        for _ in range((self.count or self.rng.randint(1, 3)) if repeats else 1):
            if argument["type"] == "oneof":
                words += self.words(self.rng.choice(argument["children"]))
            elif argument["type"] == "block":
                words += [word for child in argument["children"] for word in self.words(child)]
            elif argument["type"] != "pure-token":
                words.append(self.value(argument))
        return words

    def write(self, names):
        self.name, self.count, self.tokens = self.rng.choice(names), None, {""}
        words = self.name.split("|") + [w for a in self.commands[self.name].arguments for w in self.words(a)]
        # A range of members is undefined unless all scores are equal.
        if self.name == "zremrangebylex" or "BYLEX" in self.tokens:
            words[1 + (self.name == "zrangestore")] = self.tag + "lex"
        return Write(self.name, words, self.tokens)

    def fill(self):
        """Returns commands that create keys of every type, because most writes need an existing key."""
        def key(group):
            return "%s%s%d" % (self.tag, group, self.rng.randrange(3))
        stream = key("stream")
        return [["SET", key("string"), 1, "NX"], ["HSET", key("hash"), "a", 1, "b", 2, "c", "x"], ["RPUSH", key("list"), 3, 1, 7],
                ["SADD", key("set"), 7, -3, 1], ["ZADD", key("sorted-set"), 1, "a", 1, "b", 1, "c"],
                ["ZADD", self.tag + "lex", *(word for name in NAMES for word in (0, name))],
                ["GEOADD", key("geo"), 13.3, 38, "a", 14, 37.5, "b", 13.9, 38.2, "c"],
                *[["DEL", stream]] * (self.rng.random() < 0.3), *[["XADD", stream, "%d-*" % STREAM_MS, "f", "v"]] * 4,
                ["XGROUP", "CREATE", stream, "g", 0], ["XREADGROUP", "GROUP", "g", "alice", "COUNT", 3, "STREAMS", stream, ">"]]

    def run(self, count):
        """Runs count writes, and returns them. A third of them are commands that still have unused options."""
        self.tag = self.rng.choice(self.tags)
        common = [name for name in self.commands if not name.startswith("flush") or self.rng.random() < 0.1]
        wanted = sorted({name for name, _ in self.unused}) or common
        # Streams and hashes have changed most between versions.
        recent = [name for name in common if self.commands[name].group in ("stream", "hash")]
        writes = [self.write(self.rng.choice((common, wanted, recent))) for _ in range(count)]
        self.client.pipeline(self.fill())
        for write in writes:
            if self.commands[write.name].blocks or self.rng.random() < 0.1:
                reply = self.client.pipeline([["MULTI"], write.words, ["EXEC"]])[-1]
                reply = reply[0] if isinstance(reply, list) else reply
            else:
                reply = self.client.call(*write.words)
            if not isinstance(reply, Error):
                self.unused -= {(write.name, token) for token in write.tokens}
        return [write.words for write in writes]
