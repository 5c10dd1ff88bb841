"""Runs every command of the command table in every context, on each kind of node or on those that the arguments name.

In each context a command gets exactly one reply. It has the reply and the effect that it has when a client sends it directly,
or it is refused and has no effect. Only the flags of COMMAND INFO and the manual's table of refused commands allow a refusal.

usage: contexts.py [KIND...] [--only COMMAND]
"""
import argparse
import collections
import contextlib
import hashlib
import itertools
import pathlib
import re
import shlex
import time

from tests.lab.clients import context_nodes as kinds
from tests.lib.cluster import ROOT, SLOTS, Failed, end_with, expect, key_slot, ok, within
from tests.lib.resp import Client, Error, encode
from tests.lib.sites import NODES, boot

TAG = "{b}"
FIXTURES = {
    "string": ["SET @ text"], "number": ["SET @ 10"], "hll": ["PFADD @ a b"], "hash": ["HSET @ a 1 b 2"],
    "list": ["RPUSH @ a b c"], "set": ["SADD @ 1 2"], "zset": ["ZADD @ 1 a 1 b"], "geo": ["GEOADD @ 1 1 a 2 2 b"],
    "stream": ["XADD @ 1-0 f v", "XADD @ 2-0 f v", "XGROUP CREATE @ g 0", "XREADGROUP GROUP g c COUNT 1 STREAMS @ >"],
    "json": ['JSON.SET @ . {"a":[1,2],"n":3,"s":"t","b":true}'], "bloom": ["BF.ADD @ a"],
}
LIBRARY = """#!lua name=contexts
local function run(keys, args) return redis.pcall(unpack(args)) end
redis.register_function('run', run)
redis.register_function{function_name = 'read', callback = run, flags = {'no-writes', 'allow-stale'}}"""
CALL = "return redis.pcall(unpack(ARGV))"
SLICED = "for i = 1, 20000 do end " + CALL
RERUN = "local reply = redis.pcall(unpack(ARGV)) redis.pcall('EXISTS', 'undeclared') return reply"
FOR_SUBSCRIBERS = re.compile(r"[ps]?(un)?subscribe|ping|quit|reset")
MARKER = b"the end"
serial = itertools.count()

Example = collections.namedtuple("Example", "marks setup command undo")
Outcome = collections.namedtuple("Outcome", "reply before after undone")
# requests(command, keys) returns the requests, of which the last one runs the command.
Context = collections.namedtuple("Context", "name requests traits")


def examples_read():
    text = pathlib.Path(__file__).with_name("context_examples.txt").read_text()
    for row in re.split(r"[;\n]", re.sub(r"(?m)^#.*", "", text)):
        marks, rest = re.fullmatch(r"((?:\s*\+[a-z]+)*)(.*)", row).groups()
        if rest.strip():
            parts = rest.split("|") if "|" in rest else ("", rest, "")
            setup, (command,), undo = ([shlex.split(c) for c in part.split("&") if c.strip()] for part in parts)
            yield Example(marks.split(), setup, command, undo)


def documented_refusals():
    """Returns (command, context) for each entry of the manual's table."""
    page = pathlib.Path(ROOT, "docs/reference/compatibility.md").read_text()
    table = page.split("### Commands that are refused in transactions or scripts")[1].split("\n#")[0]
    rows = [line.split("|")[1:3] for line in table.splitlines() if line.startswith("| `")]
    return [(command.split(), where) for commands, places in rows for command in re.findall("`(.*?)`", commands)
            for where in ("transaction", "script") if where in places.lower()]


def table_read(node):
    """Returns the flags of each row. A container counts only if it runs without a subcommand."""
    rows = [row for top in node.call("COMMAND") for row in (top, *top[9]) if not row[9] or row[1] == -1]
    return {row[0].decode(): {flag.decode() for flag in row[2]} for row in rows}


def name_of(command, table):
    name = "|".join(command[:2]).lower()
    return name if name in table else command[0].lower()


# ---- contexts ----

def direct(command, _):
    return [command]


def new_script(command, keys):
    """A script's first run holds the whole keyspace."""
    return [["EVAL", "%s -- %d" % (CALL, next(serial)), len(keys), *keys, *command]]


def known_script(body):
    """Later runs start with the locks of their declared keys."""
    def requests(command, keys):
        start = ["EVAL", "if #ARGV == 0 then return end %s -- %d" % (body, next(serial)), len(keys), *keys]
        return [start, start + command]
    return requests


def function(verb, name):
    return lambda command, keys: [[verb, name, len(keys), *keys, *command]]


def transaction(inner):
    return lambda command, keys: [["MULTI"], *inner(command, keys), ["EXEC"]]


def subscribed(protocol):
    return lambda command, _: [["HELLO", protocol], ["SUBSCRIBE", "channel"], command]


DIRECT = Context("direct", direct, ())
CONTEXTS = [
    Context("transaction", transaction(direct), ("transaction",)),
    Context("new script", new_script, ("script",)),
    Context("known script", known_script(CALL), ("script",)),
    Context("time-sliced script", known_script(SLICED), ("script",)),
    Context("rerun script", known_script(RERUN), ("script",)),
    Context("script in a transaction", transaction(new_script), ("script",)),
    Context("function", function("FCALL", "run"), ("script",)),
    Context("read-only function", function("FCALL_RO", "read"), ("script", "read-only")),
    Context("RESP2 subscriber", subscribed(2), ("subscribed", "resp2")),
    Context("RESP3 subscriber", subscribed(3), ("subscribed",)),
    Context("closed connection", direct, ("closed",)),
    Context("closed transaction", transaction(direct), ("closed", "transaction")),
    Context("closed script", known_script(SLICED), ("closed", "script")),
]


def reply_of(requests, replies):
    """Returns the command's reply among those to a context's requests."""
    if requests[0] != ["MULTI"]:
        return replies[-1]
    _, queued, result = replies
    return next((reply for reply in (queued, result) if isinstance(reply, Error)), None) or result[0]


def connection_state(info):
    return re.findall(rb" (?:flags|db|resp)=\S*", info)


# ---- one kind of node ----

def keys_of(*commands):
    return sorted({TAG + word[1:] for command in commands for word in command if word.startswith("@")})


def fixture(key):
    return [[key if word == "@" else word for word in step.split()] for step in FIXTURES.get(key[len(TAG):], [])]


def fill(primary):
    steps = [step for name in FIXTURES for step in fixture(TAG + name)] + [["FUNCTION", "LOAD", "REPLACE", LIBRARY]]
    expect("errors in the fixtures", [r for r in primary.pipeline(steps) if isinstance(r, Error)], [])


def values_of(target):
    fill(target)
    return {"$target": target.host, "$library": LIBRARY, "$sha": hashlib.sha1(b"return 1").hexdigest(),
            "$slot": key_slot(TAG.encode()), "$dump": target.call("DUMP", TAG + "list"),
            "$functions": target.call("FUNCTION", "DUMP"), "$bloom_header": target.call("BF.SCANDUMP", TAG + "bloom", 0)[1]}


class Walk:
    def __init__(self, kind, table, values):
        self.kind, self.table, self.values = kind, table, values
        self.refusals, self.unavailable = documented_refusals(), []
        self.start()
        # A node may refuse a whole context, as a replica refuses functions that can write.
        probe = Example([], [], ["LASTSAVE"], [])
        self.unavailable = [context for context in CONTEXTS if "script" in context.traits
                            and isinstance(self.run(probe, context).reply, Error)]
        if kind in kinds.WRITABLE:
            expect("unavailable contexts", self.unavailable, [])
        # An arbiter has no subscribers.
        self.contexts = [context for context in CONTEXTS if kind is not kinds.arbiter or "subscribed" not in context.traits]

    def start(self):
        for node in NODES[:-1]:
            node.kill()
        self.node = self.kind(fill)
        self.node.call("FUNCTION", "LOAD", LIBRARY)  # for a node without a primary that could fill it
        self.values["$peer"] = b"0" * 40 if isinstance(self.node.call("CLUSTER", "MYID"), Error) else self.peer_id()
        self.topology = self.topology_read()

    def peer_id(self):
        """Returns the owner of the last slot, which in a cluster of two shards is the other primary."""
        owners = [owner[2] for _, last, owner, *_ in self.node.call("CLUSTER", "SLOTS") if last == SLOTS - 1]
        return owners[0] if owners else self.node.id()

    def topology_read(self):
        """Returns the node's primary, and the ID, flags, primary and slots of each member that is not in a handshake."""
        role, text = self.node.call("ROLE"), self.node.call("CLUSTER", "NODES")
        lines = [] if isinstance(text, Error) else [line.split() for line in text.splitlines() if b"handshake" not in line]
        return role[1:3] if role[0] == b"slave" else None, sorted([line[0], *line[2:4], *line[8:]] for line in lines)

    def expand(self, command):
        return [self.values[word] if word.startswith("$") else word.replace("@", TAG) for word in command]

    def converse(self, requests, context, reads):
        """Sends the requests on a new connection, and returns the command's reply if `reads`."""
        with contextlib.closing(Client(self.node.host, self.node.port)) as client:
            _, client_id, before = client.pipeline([["READONLY" if "replica" in self.kind.__name__ else "PING"],
                                                    ["CLIENT", "ID"], ["CLIENT", "INFO"]])
            if reads:
                *replies, marker = client.pipeline([*requests, ["PING", MARKER]])
                if marker not in (MARKER, [b"pong", MARKER]) and marker[:10] != b"MASTERDOWN":
                    raise Failed("the replies are out of step: %.200r, then %.200r" % (replies, marker))
                if "script" in context.traits:
                    expect("the caller's connection", connection_state(client.call("CLIENT", "INFO")), connection_state(before))
                return reply_of(requests, replies)
            client.send_raw(b"".join(map(encode, requests)))
            if "closed" not in context.traits:
                time.sleep(0.05)
        within(30, "the client is gone", lambda: time.sleep(0.002) or self.node.call("CLIENT", "LIST", "ID", client_id) == b"")
        return None

    def run(self, example, context):
        setup, (command,), undo = ([self.expand(c) for c in part] for part in (example.setup, [example.command], example.undo))
        keys = keys_of(*example.setup, example.command)
        digest = ["DEBUG", "DIGEST-VALUE", *keys]
        if keys and self.kind in kinds.WRITABLE:
            setup = [["SELECT", 1], ["DEL", *keys], ["SELECT", 0], ["DEL", *keys],
                     *(step for key in keys for step in fixture(key)), *setup]
        before = self.node.pipeline([*setup, digest])[-1]
        streams = "+streams" in example.marks and not self.is_refused(example, context)
        requests = context.requests(command, keys_of(example.command))
        reply = self.converse(requests, context, reads=not streams and "closed" not in context.traits)
        if "+topology" in example.marks and not isinstance(reply, Error):
            time.sleep(1.5)  # for what the command has started
            self.node.forget()  # a change of role may close connections
        after, *undone = self.node.pipeline([digest, *undo])
        if "+topology" in example.marks and self.topology_read() != self.topology:
            self.start()
        return Outcome(reply, before, after, undone)

    def is_refused(self, example, context):
        name = name_of(example.command, self.table)
        flags, traits = self.table[name], context.traits
        may_write = "write" in flags or name in ("publish", "pfcount")
        return (context in self.unavailable
                or "script" in traits and "noscript" in flags
                or "transaction" in traits and "no_multi" in flags
                or "read-only" in traits and may_write
                or "resp2" in traits and not FOR_SUBSCRIBERS.fullmatch(name)
                or any(example.command[:len(words)] == words and where in traits for words, where in self.refusals))

    def judge(self, example, context, got, want):
        """Compares the outcome in a context with that of the direct command."""
        refused = self.is_refused(example, context)
        if "closed" in context.traits:
            allowed = [got.before] if refused else [got.before, want.after]
            expect("the keys are as before or after the command", got.after in allowed, True)
        elif refused:
            expect("%.200r is a refusal" % (got.reply,), isinstance(got.reply, Error), True)
            expect("the keys after a refusal", got.after, got.before)
        else:
            expect("the keys", got.after, want.after)
            if {"+fails", "+varies"} <= set(example.marks) or "+streams" in example.marks:
                return
            expect("%.200r fails as %.200r does" % (got.reply, want.reply), isinstance(got.reply, Error),
                   isinstance(want.reply, Error))
            # Errors may name the script, and subscribers get other types.
            if not isinstance(want.reply, Error) and "+varies" not in example.marks and "subscribed" not in context.traits:
                expect("the reply and those of the undo steps", (got.reply, got.undone), (want.reply, want.undone))

    def check(self, example):
        """Yields the faults of one example."""
        want = self.run(example, DIRECT)
        is_of_other_mode = isinstance(want.reply, Error) and re.search(b"cluster (support|mode)", want.reply)
        must_succeed = self.kind in (kinds.primary, kinds.cluster_primary) and "+fails" not in example.marks
        if isinstance(want.reply, Error) and must_succeed and not is_of_other_mode:
            yield "the example fails: %r" % want.reply
        for context in self.contexts:
            try:
                self.judge(example, context, self.run(example, context), want)
            except Failed as fault:
                yield "%s: %s" % (context.name, fault)


def slot_changes_keep_their_order(node):
    """EXEC sends consecutive slot changes together. Those of a script are not among them."""
    script = ("redis.call('CLUSTER', 'DELSLOTS', 1) redis.call('CLUSTER', 'DELSLOTS', 2) "
              "return redis.pcall('CLUSTER', 'DELSLOTS', 1)")
    replies = node.pipeline([["MULTI"], ["EVAL", script, 0], ["CLUSTER", "ADDSLOTS", 1], ["CLUSTER", "ADDSLOTS", 2], ["EXEC"]])
    expect("EXEC", replies[-1], [b"ERR Slot 1 is already unassigned", b"OK", b"OK"])


def script_gives_its_slot_away(node):
    """The script must neither write to the slot afterwards, nor restart and lose its reply."""
    script = "return {redis.call('CLUSTER', 'DELSLOTS', ARGV[1]), redis.pcall('SET', KEYS[1], 1)}"
    slot = key_slot(TAG.encode())
    for _ in "new", "known":
        expect("EVAL", node.call("EVAL", script, 1, TAG + "lost", slot), [b"OK", b"ERR Script attempted to access a slot not served"])
        ok(node, "CLUSTER", "ADDSLOTS", slot)


def readonly_lasts_for_the_script(replica):
    """READONLY in a script lets that script read, and leaves the caller's connection as it was."""
    read = "return redis.pcall('GET', ARGV[1])"
    with contextlib.closing(Client(replica.host, replica.port)) as client:
        for work in "", "", "for i = 1, 20000 do end ":
            expect("the script's read", client.call("EVAL", "redis.call('READONLY') " + work + read, 0, TAG + "string"), b"text")
            expect("the next script's read", client.call("EVAL", read, 0, TAG + "string"),
                   b"ERR Script attempted to access a non local key in a cluster node")


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("kinds", nargs="*", default=[kind.__name__ for kind in kinds.KINDS])
    parser.add_argument("--only", default="", help="the start of the examples to run")
    options, examples, faults = parser.parse_args(), list(examples_read()), []
    boot(kinds.TARGET, kinds.STANDALONE)
    table, values = table_read(kinds.TARGET), values_of(kinds.TARGET)
    expect("commands without an example", sorted(table.keys() - {name_of(e.command, table) for e in examples}), [])
    if not any(" ".join(example.command).startswith(options.only) for example in examples):
        raise Failed("no example starts with %r" % options.only)
    for name in options.kinds:
        walk = Walk(getattr(kinds, name), table, values)
        if walk.kind is kinds.cluster_primary:
            slot_changes_keep_their_order(walk.node)
            script_gives_its_slot_away(walk.node)
        if walk.kind is kinds.cluster_replica:
            readonly_lasts_for_the_script(walk.node)
        for example in examples:
            text = " ".join(example.command)
            if text.startswith(options.only):
                print("==", name, text, flush=True)  # the last line names the example that has ended a node
                for fault in walk.check(example):
                    faults.append("%s: %s: %s" % (name, text, fault))
    for node in NODES:
        boot(node)
    if faults:
        raise Failed("%d faults:\n%s" % (len(faults), "\n".join(faults[:50])))


end_with(main)
