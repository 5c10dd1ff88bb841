#!/usr/bin/env python3
"""What write commands are propagated as: the same random commands go to Redis, whose stream a pretended replica reads,
and to a node of ours; the streams are compared command by command. Then ours goes into a second Redis, which must have the
DEBUG DIGEST that our node has.

  effects.py LOG_TOOL --commands 20000 --seed 1        LOG_TOOL: build/dataplane/testing/log_tool
  effects.py LOG_TOOL --file commands.txt              a command per line, with what was propagated
"""
import argparse
import os
import random
import re
import subprocess
import sys
import tempfile
import time

from tests.conformance import generate_sort, oracle
from tests.conformance.corrected import with_sound_range
from tests.conformance.generate import Generator
from tests.conformance.generate_scripts import script_of, timeless
from tests.lib import resp
from tests.lib.seed import default_seed
from tests.lib.size import test_size
from tests.lib.stock import makes_minus_0

# Random, of one side alone, or not of the data.
LEFT_OUT = {b"SPOP", b"DEBUG", b"CONFIG", b"CLIENT", b"SUBSCRIBE", b"PSUBSCRIBE", b"SSUBSCRIBE", b"HELLO", b"QUIT", b"RESET", b"SHUTDOWN",
            b"MONITOR", b"SWAPDB", b"SELECT", b"AUTH", b"WAIT", b"FAILOVER", b"REPLICAOF", b"MIGRATE"}
# What depends on the moment: both clocks are of one machine, but the commands do not run at once.
TIME = re.compile(rb"1[5-9]\d{11}")
TIME_SLACK_MS = 5000
# Steps that the generator rarely produces. They precede the random ones.
FIXED = (b"XADD twice 1 f v|XADD twice 2 f v|XGROUP CREATE twice g 0|XREADGROUP GROUP g c STREAMS twice twice > 1|DEL twice|"
         b"ZADD nul 1 a|ZRANGESTORE nul nul 1 1\0x BYSCORE|ZREMRANGEBYSCORE nul 1 1\0x")


class Stock:
    """A redis-server of its own on a unix socket."""

    def __init__(self, folder, name):
        self.socket = os.path.join(folder, name + ".sock")
        self.process = subprocess.Popen(
            ["redis-server", "--port", "0", "--unixsocket", self.socket, "--save", "", "--dir", folder, "--enable-debug-command", "yes",
             "--repl-diskless-sync", "no", "--repl-timeout", "600", "--dbfilename", name + ".rdb", "--logfile", os.path.join(folder, name + ".log")])
        self.client = self.connect()

    def connect(self):
        until = time.monotonic() + 10
        while True:
            try:
                return resp.Client(self.socket)
            except OSError:
                if time.monotonic() > until:
                    raise
                time.sleep(0.02)

    def stop(self):
        self.process.terminate()
        self.process.wait()


class Stream:
    """What a replica gets after its full synchronisation."""

    def __init__(self, stock):
        self.client = stock.connect()
        self.client.send("PSYNC", "?", "-1")
        line = self.line()
        assert line.startswith(b"+FULLRESYNC"), line
        self.client._exactly(int(self.line()[1:]))
        self.client.send("REPLCONF", "ACK", "0")

    def line(self):
        while True:
            line = self.client._line().strip()  # newlines in front keep the connection alive
            if line:
                return line

    def until(self, mark):
        """The commands before SET mark."""
        commands = []
        while True:
            command = self.client.read()
            if command == [b"SET", mark, b""]:
                return commands
            if command[0].upper() not in (b"PING", b"REPLCONF"):
                commands.append(command)


class Ours:
    """dataplane/testing/log_tool.c"""

    def __init__(self, tool):
        self.process = subprocess.Popen([tool], stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def frame(self):
        return self.process.stdout.read(int(self.process.stdout.readline()))

    def call(self, commands):
        """Raw replies, and what was logged."""
        data = b"".join(resp.encode(c) for c in commands)
        self.process.stdin.write(b"%d\n%s" % (len(data), data))
        self.process.stdin.flush()
        return self.frame(), self.frame()

    def stop(self):
        self.process.stdin.close()
        self.process.wait()


class Caller:
    """Gives Ours the call() of a client."""

    def __init__(self, ours):
        self.ours = ours

    def call(self, *words):
        return parsed(self.ours.call([words])[0])[0]


def parsed(data):
    return resp.Parsed(data).all()


def same_word(ours, theirs):
    if ours == theirs:
        return True
    if TIME.sub(b"", ours) != TIME.sub(b"", theirs):
        return False
    return all(abs(int(a) - int(b)) < TIME_SLACK_MS for a, b in zip(TIME.findall(ours), TIME.findall(theirs)))


def same(ours, theirs):
    return len(ours) == len(theirs) and all(
        len(a) == len(b) and all(map(same_word, a, b)) for a, b in zip(ours, theirs))


def shown(commands):
    return "; ".join(" ".join(repr(w)[2:-1][:60] for w in c) for c in commands) or "nothing"


def grows_only(command):
    """It may have made the string longer and then failed to write: Redis does not tell replicas of that, we do."""
    words = [w.upper() for w in command]
    return words[0] == b"BITFIELD" and b"FAIL" in words


def without_limit(command):
    """Redis propagates "MINID = id LIMIT n", which only its replicas accept. The node omits the limit."""
    if command[0].upper() in (b"XADD", b"XTRIM") and b"=" in command[:6]:
        at = command.index(b"=") + 2
        if command[at:at + 1] and command[at].upper() == b"LIMIT":
            return command[:at] + command[at + 2:]
    return command


def without_growth(ours, theirs):
    """And where that leaves one command of a transaction, Redis has no MULTI around it."""
    kept = [c for c in ours if c in theirs or not grows_only(c)]
    return kept[1:-1] if kept[:1] == [[b"MULTI"]] and len(kept) <= 3 else kept


def without_progress(commands):
    """How much a group has read: Redis 7.0 tells replicas only of XREADGROUP with NOACK, and counts what was trimmed."""
    kept = [c for c in commands if c[:2] != [b"XGROUP", b"SETID"]]
    return kept[1:-1] if kept[:1] == [[b"MULTI"]] and len(kept) <= 3 else kept


def without_consumers(ours, theirs):
    """One that looked at its history before it had any: Redis 7.0 keeps it for itself."""
    kept = [c for c in ours if c in theirs or c[:2] != [b"XGROUP", b"CREATECONSUMER"]]
    return kept[1:-1] if kept[:1] == [[b"MULTI"]] and len(kept) <= 3 else kept


def without_history(ours, theirs):
    """Redis does not propagate the delivery counts and times that a read of a consumer's history changes."""
    def delivery(claim):
        return claim[1:6], claim[8:10]  # without its time

    # One step can both deliver an entry and read it again, so each of Redis's claims accounts for only one of ours.
    unmatched, kept = [delivery(t) for t in theirs if t[0] == b"XCLAIM"], []
    for c in ours:
        if c[0] != b"XCLAIM":
            kept.append(c)
        elif delivery(c) in unmatched[:1]:
            kept.append(c)
            unmatched.pop(0)
        elif c[8:10] == [b"RETRYCOUNT", b"1"] and delivery(c) in map(delivery, kept):
            kept.append(c)  # a second read would have raised the count
    return kept[1:-1] if kept[:1] == [[b"MULTI"]] and len(kept) <= 3 else kept


def with_only_pxat(command):
    """Returns a SET with PXAT as Redis 7.0 propagates it: in upper case, and without its other options."""
    options = [word.upper() for word in command[3:]]
    if command[0].upper() != b"SET" or b"PXAT" not in options:
        return command
    return [b"SET", *command[1:3], b"PXAT", options[-options[::-1].index(b"PXAT")]]


def with_member_ranges(ours, theirs):
    """With unequal scores, a write by a range of members is propagated with ranks. The replay checks those ranks."""
    def is_by_ranks(a, b):
        words = [word.upper() for word in b]
        if words[0] == b"ZREMRANGEBYLEX":
            return a[:2] == [b"ZREMRANGEBYRANK", b[1]]
        return words[0] == b"ZRANGESTORE" and b"BYLEX" in words[5:] and a[:-2] == [b"ZRANGESTORE", *b[1:3]]

    return [b if is_by_ranks(a, b) else a for a, b in zip(ours, theirs)] + ours[len(theirs):]


def has_unportable_number(command):
    """Redis 7.0 propagates numbers that later versions reject or misread. We propagate an equivalent, which the replay checks."""
    name = command[0].upper()
    if name == b"ZRANGESTORE" and re.search(rb" LIMIT -\d", b" ".join(command[4:]).upper()):
        return True
    if name in (b"ZREMRANGEBYSCORE", b"ZRANGESTORE"):
        return any(re.fullmatch(rb"\(?( .*|0x.*|.*\0.*|)", word) for word in command[2 + (name == b"ZRANGESTORE"):][:2])
    return name.startswith((b"ZADD", b"ZINCRBY", b"ZUNION", b"ZINTER", b"GEO")) and any(w[:2] == b"0x" for w in command[2:])


def replaces_numeric_sort(ours, theirs):
    """The same for a weight of SORT, which is in the data: we propagate the stored list."""
    return any(c[0].upper() == b"SORT" and b"ALPHA" not in map(bytes.upper, c) and c not in ours
               and any(o[0] == b"DEL" and o[1] in c for o in ours) for c in theirs)


def replaces_rounded_store(ours, theirs):
    """A store that depends on rounding or on ties is propagated as its result, which the replay checks."""
    stores = (b"ZUNIONSTORE", b"ZINTERSTORE", b"GEOSEARCHSTORE", b"GEORADIUS", b"GEORADIUSBYMEMBER")
    return any(c[0].upper() in stores and c not in ours and any(o[0] == b"DEL" and o[1] in c for o in ours) for c in theirs)


class Comparison:
    def __init__(self, tool, folder):
        self.first, self.second = Stock(folder, "first"), Stock(folder, "second")
        self.stream = Stream(self.first)
        self.ours = Ours(tool)
        self.second_client = self.second.client
        self.marks = 0
        self.differences = 0

    def run(self, commands):
        """Commands of one step: one, or a whole transaction. What both have propagated."""
        self.marks += 1
        mark = b"mark:%d" % self.marks
        replies = self.first.client.pipeline(commands + [[b"SET", mark, b""], [b"DEL", mark]])
        theirs = self.stream.until(mark)
        self.stream.client.read()  # the DEL
        _, logged = self.ours.call(commands)
        ours = parsed(logged)
        if ours:
            self.second_client.pipeline(generate_sort.with_clear_errno(ours))
        without = [without_limit(c) for c in theirs if c != [b"SELECT", b"0"]]
        ours = [c for c in ours if c != [b"SELECT", b"0"]]
        # Redis keeps for itself what PFADD changed before it found the HyperLogLog to be corrupt; we do not.
        return ours, without, "INVALIDOBJ" in repr(replies)

    def compare(self, commands):
        ours, theirs, broken = self.run(commands)
        if "XREADGROUP" in repr(commands).upper():
            ours, theirs = without_progress(without_consumers(without_history(ours, theirs), theirs)), without_progress(theirs)
        if oracle.differs("effects:PXAT"):
            theirs = [with_only_pxat(command) for command in theirs]
        broken |= bool(ours) and any(map(has_unportable_number, theirs)) or replaces_numeric_sort(ours, theirs)
        broken |= replaces_rounded_store(ours, theirs)
        if broken or any(same(with_member_ranges(kept, theirs), theirs) for kept in (ours, without_growth(ours, theirs))):
            return
        self.differences += 1
        if self.differences <= 40:
            print("%s\n  ours:  %s\n  Redis: %s" % (shown(commands), shown(ours), shown(theirs)))

    def check_digest(self, when):
        if oracle.same_data(Caller(self.ours), self.second_client):
            return
        keys = set(self.second_client.call("KEYS", "*")) | set(parsed(self.ours.call([[b"KEYS", b"*"]])[0])[0])
        wrong = []
        for key in sorted(keys):
            look = [[b"DEBUG", b"DIGEST-VALUE", key], [b"TYPE", key], [b"PEXPIRETIME", key]]
            both = parsed(self.ours.call(look)[0]), self.second_client.pipeline(look)
            if both[0] != both[1]:
                wrong.append("%r: %s, replayed %s" % ((key,) + both))
        sys.exit("%s: other data than ours after our log was replayed\n%s" % (when, "\n".join(wrong[:20])))

    def stop(self):
        self.ours.stop()
        self.first.stop()
        self.second.stop()


def steps(rng, count):
    yield from ([command.split()] for command in FIXED.split(b"|"))
    generator = Generator(rng)
    while count > 0:
        batch = [generator.command() for _ in range(rng.choice((1, 1, 1, 1, 1, 4)))]
        batch = [c for c in batch if c and c[0].upper() not in LEFT_OUT and not makes_minus_0(c)]
        if not batch:
            continue
        count -= len(batch)
        batch = oracle.prepared(batch)
        is_refused_in_script = oracle.differs("scripts:blocking") and any(c[0].upper().startswith(b"BZ") for c in batch)
        if rng.random() < 0.2 and not is_refused_in_script:
            # Twice: a script that is known runs in another way than a new one.
            batch = [timeless(with_sound_range(c)) for c in batch]
            yield from [[script_of(rng, generate_sort.with_clear_errno(batch)).words()]] * 2
            continue
        for command in generate_sort.with_clear_errno(batch) if len(batch) == 1 else []:
            yield [command]
        if len(batch) > 1:
            yield [[b"MULTI"]] + generate_sort.with_clear_errno(batch) + [[b"EXEC"]]


def file_steps(name):
    multi = None
    with open(name, "rb") as lines:
        for line in lines:
            words = [b"" if w == b'""' else w for w in line.split()]
            if not words:
                continue
            if multi is not None:
                multi.append(words)
                if words[0].upper() == b"EXEC":
                    yield multi
                    multi = None
            elif words[0].upper() == b"MULTI":
                multi = [words]
            else:
                yield [words]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tool")
    parser.add_argument("--commands", type=int, default=test_size(6000, 20000))
    parser.add_argument("--seed", type=int, default=default_seed())
    parser.add_argument("--file")
    options = parser.parse_args()
    print("seed", options.seed)
    with tempfile.TemporaryDirectory() as folder:
        comparison = Comparison(options.tool, folder)
        try:
            for number, step in enumerate(file_steps(options.file) if options.file else steps(random.Random(options.seed), options.commands)):
                comparison.compare(step)
                if number % 1000 == 999:
                    comparison.check_digest("after step %d" % number)
            comparison.check_digest("at the end")
        finally:
            comparison.stop()
    if comparison.differences:
        sys.exit("%d of the steps were propagated differently (seed %d)" % (comparison.differences, options.seed))
    print("all were propagated as Redis does it")


if __name__ == "__main__":
    main()
