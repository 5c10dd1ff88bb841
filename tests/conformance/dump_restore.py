#!/usr/bin/env python3
"""DUMP and RESTORE between this node and redis-server 7.0, both ways, and payloads that are wrong.

usage: dump_restore.py OURS_HOST THEIRS_PORT [--values N] [--damages N] [--seed S]

Random values are made on both sides. Each side's payload is restored on the other: DEBUG DIGEST-VALUE, encoding and
expiry must be equal, and so must the payloads where both hold the value in the same form. Then payloads, also of
forms that old versions wrote, are damaged, sealed with a right checksum and given to both: what one takes the other
takes, with the same result. Prints the seed first."""
import os
import random
import re
import struct
import subprocess
import sys
import time

from tests.conformance import arguments, oracle
from tests.lib.resp import Client, Closed, Error

POLY = 0x95ac9329ac4bc9b5  # 0xad93d23594c935a9, reflected
FOOTER_BYTES = 10  # the RDB version and the checksum


def crc_table():
    table = []
    for byte in range(256):
        for _ in range(8):
            byte = byte >> 1 ^ (POLY if byte & 1 else 0)
        table.append(byte)
    return table


CRC_TABLE = crc_table()


def crc64(data):
    crc = 0
    for byte in data:
        crc = CRC_TABLE[(crc ^ byte) & 255] ^ crc >> 8
    return crc


def seal(body, version=10):
    body += struct.pack("<H", version)
    return body + struct.pack("<Q", crc64(body))


# ---- what old versions wrote ----

def length(n):
    if n < 64:
        return bytes([n])
    return struct.pack(">H", 0x4000 | n) if n < 16384 else b"\x80" + struct.pack(">I", n)


def text(data):
    return length(len(data)) + data


def ziplist_entry(value, before):
    head = bytes([before]) if before < 254 else b"\xfe" + struct.pack("<I", before)
    if value.lstrip(b"-").isdigit() and b"%d" % int(value) == value:
        n = int(value)
        if 0 <= n <= 12:
            return head + bytes([0xf1 + n])
        for encoding, size in ((0xfe, 1), (0xc0, 2), (0xf0, 3), (0xd0, 4), (0xe0, 8)):
            if -(1 << 8 * size - 1) <= n < 1 << 8 * size - 1:
                return head + bytes([encoding]) + n.to_bytes(size, "little", signed=True)
    n = len(value)
    if n < 64:
        return head + bytes([n]) + value
    return head + (struct.pack(">H", 0x4000 | n) if n < 16384 else b"\x80" + struct.pack(">I", n)) + value


def ziplist(values):
    body, before, last = b"", 0, 10
    for value in values:
        entry = ziplist_entry(value, before)
        last, before = 10 + len(body), len(entry)
        body += entry
    return struct.pack("<IIH", len(body) + 11, last, len(values)) + body + b"\xff"


def zipmap(pairs):
    def head(n):
        return bytes([n]) if n < 254 else b"\xfe" + struct.pack("<I", n)

    body = b"".join(head(len(f)) + f + head(len(v)) + b"\0" + v for f, v in pairs)
    return bytes([min(len(pairs), 254)]) + body + b"\xff"


def old_score(score):
    return {b"inf": b"\xfe", b"-inf": b"\xff"}.get(score, bytes([len(score)]) + score)


class Values:
    """Random words and values."""

    def __init__(self, rng):
        self.rng = rng

    def word(self):
        r = self.rng.random()
        if r < 0.4:
            return b"%d" % self.rng.choice((self.rng.randint(-200, 200), self.rng.randint(-10**10, 10**10),
                                            self.rng.randint(-2**63, 2**63 - 1)))
        if r < 0.5:
            return self.rng.choice((b"", b"-0", b"007", b"9223372036854775808", b" 1", b"1 "))
        size = self.rng.choice((1, 3, 10, 20, 21, 44, 63, 64, 65, 300))
        if r < 0.75:
            return bytes(self.rng.randrange(256) for _ in range(size))
        return bytes([self.rng.randrange(256)]) * size

    def long_word(self):
        size = self.rng.choice((4000, 4096, 4097, 8200, 16384, 16385, 70000))
        if self.rng.random() < 0.5:
            return bytes([self.rng.randrange(256)]) * size
        return self.rng.randbytes(size)

    def words(self, most):
        n = self.rng.choice((1, 2, 5, 20, most))
        words = [self.word() for _ in range(n)]
        if self.rng.random() < 0.1:
            words[self.rng.randrange(n)] = self.long_word()
        return words

    def command(self, key):
        kind = self.rng.randrange(7)
        if kind == 0:
            return [b"SET", key, self.word() if self.rng.random() < 0.8 else self.long_word()]
        if kind == 1:
            return [b"RPUSH", key] + self.words(300)
        if kind == 2:
            return [b"SADD", key] + [b"%d" % self.rng.randint(-2**40, 2**40) for _ in range(self.rng.choice((1, 5, 600)))]
        if kind == 3:
            return [b"SADD", key] + self.words(200)
        if kind < 6:
            return [b"ZADD", key] + [w for m in self.words(200) for w in (self.score(), m)]
        return [b"HSET", key] + [w for f in self.words(600) for w in (f, self.word())]

    def score(self):
        r = self.rng.random()
        if r < 0.5:
            return b"%d" % self.rng.randint(-1000, 1000)
        return b"%.17g" % (self.rng.random() * 10 ** self.rng.randint(-20, 20)) if r < 0.9 else self.rng.choice((b"inf", b"-inf", b"1e17", b"4e18", b"5e18"))

    def old_payload(self):
        words = [self.word() for _ in range(self.rng.choice((1, 2, 6, 30)))]
        fields = list(dict.fromkeys(words))
        pairs = [(f, self.word()) for f in fields]
        flat = [w for pair in pairs for w in pair]
        scored = [w for f in fields for w in (f, b"%.17g" % float(self.score()))]
        return self.rng.choice((
            lambda: b"\x0a" + text(ziplist(words)),
            lambda: b"\x0d" + text(ziplist(flat)),
            lambda: b"\x0e" + length(2) + text(ziplist(words)) + text(ziplist(words[:3])),
            lambda: b"\x09" + text(zipmap(pairs)),
            lambda: b"\x01" + length(len(words)) + b"".join(map(text, words)),
            lambda: b"\x02" + length(len(fields)) + b"".join(map(text, fields)),
            lambda: b"\x04" + length(len(pairs)) + b"".join(map(text, flat)),
            lambda: b"\x0c" + text(ziplist(scored)),
            lambda: b"\x03" + length(len(fields)) + b"".join(text(f) + old_score(s) for f, s in zip(scored[::2], scored[1::2])),
            lambda: b"\x05" + length(len(fields)) + b"".join(text(f) + struct.pack("<d", float(s)) for f, s in zip(scored[::2], scored[1::2])),
            lambda: b"\x12" + length(1) + length(1) + text(words[0] or b"x"),
        ))()

    def stream_commands(self, key, groups):
        """One command after the other; with groups the payload has times in it."""
        c, commands, ms = self.rng.choice, [], 0
        for _ in range(c((1, 3, 90, 250))):
            ms += c((0, 1, 1, 70000))
            long = self.long_word() if groups and self.rng.random() < 0.1 else self.word()
            pairs = c(([b"f", self.word()], [b"f", self.word(), b"g", long], [self.word() for _ in range(c((2, 6)))]))
            commands.append([b"XADD", key, b"%d-*" % (ms + 1)] + pairs)
        for _ in range(c((0, 0, 1, 5))):
            commands.append([b"XDEL", key, b"%d" % self.rng.randint(1, ms + 1)])
        commands.append([b"XTRIM", key, b"MAXLEN", c((b"~", b"=")), b"%d" % c((0, 10, 200, 1000))])
        for group in (b"g", b"h") if groups else ():
            commands.append([b"XGROUP", b"CREATE", key, group, c((b"0", b"$"))])
            for consumer in (b"a", b"b"):
                commands.append([b"XREADGROUP", b"GROUP", group, consumer, b"COUNT", c((b"1", b"20")), b"STREAMS", key, b">"])
        return commands


class Difference(Exception):
    pass


class RedisLost(Exception):
    pass


class Sides:
    def __init__(self, ours, theirs_port):
        self.ours, self.port, self.lost = ours, theirs_port, 0
        self.theirs_begin()

    def theirs_begin(self):
        self.theirs = Client("127.0.0.1", self.port)
        self.theirs.call("CONFIG", "SET", "sanitize-dump-payload", "yes")

    def theirs_all(self, commands):
        try:
            return self.theirs.pipeline(commands)
        except (OSError, Closed) as e:
            raise RedisLost() from e

    def theirs_again(self):
        """Redis 7.0 does not survive every payload: now and then it ends, or stands still in its crash report."""
        self.port += 1
        self.lost += 1
        subprocess.Popen(["redis-server", "--port", str(self.port), "--save", "", "--enable-debug-command", "yes"],
                         stdout=subprocess.DEVNULL)
        for _ in range(100):
            time.sleep(0.05)
            try:
                return self.theirs_begin()
            except OSError:
                pass
        raise Difference("redis-server does not start again")

    def both(self, *args):
        return self.ours.call(*args), self.theirs.call(*args)

    def same_value(self, key):
        return oracle.value_digest(self.ours, key) == oracle.value_digest(self.theirs, key)

    def same(self, what, *args):
        a, b = self.both(*args)
        x, y = oracle.comparable(os.fsencode(args[0]), a, b)
        if x != y or type(x) is not type(y):
            raise Difference("%s: %r\n  ours   %r\n  theirs %r" % (what, args, a, b))
        return a


def payloads_differ(name, mine, yours):
    """Compares the payloads of a value that the command with this name has created."""
    if oracle.differs(name + ":payload"):
        return False
    return mine[:-FOOTER_BYTES] != yours[:-FOOTER_BYTES] if oracle.differs("rdb_version") else mine != yours


def exchange(sides, values, key):
    command = values.command(key)
    sides.both("DEL", key)
    sides.same("made", *command)
    mine, yours = sides.both("DUMP", key)
    sides.same("encoding", "OBJECT", "ENCODING", key)
    encodings = set(sides.both("OBJECT", "ENCODING", key))
    same_layout = b"hashtable" not in encodings and (len(encodings) == 1 or b"quicklist" in encodings)
    # The order of a table's elements is each side's own; longer strings are compressed in pieces here.
    limit = 8000 if command[0] == b"RPUSH" and oracle.differs("plain list nodes") else 16000
    if same_layout and max(map(len, command)) < limit and payloads_differ(command[0].decode(), mine, yours):
        raise Difference("payloads of %r\n  ours   %s\n  theirs %s" % (command, mine.hex(), yours.hex()))
    for reply in (sides.theirs.call("RESTORE", b"copy", "1000000", mine, "REPLACE"),
                  sides.ours.call("RESTORE", b"copy", "1000000", yours, "REPLACE")):
        if reply != b"OK":
            raise Difference("restoring %r: %r" % (command, reply))
    sides.same("encoding of the copy", "OBJECT", "ENCODING", b"copy")
    sides.both("PERSIST", b"copy")
    digests = {oracle.value_digest(c, k) for c in (sides.ours, sides.theirs) for k in (key, b"copy")}
    if len(digests) != 1:
        raise Difference("digests after %r: %r" % (command, digests))


def exchange_stream(sides, values, key, groups):
    sides.both("DEL", key)
    for command in oracle.prepared(values.stream_commands(key, groups)):
        sides.same("made", *command)
    mine, yours = sides.both("DUMP", key)
    if not groups and payloads_differ("XADD", mine, yours):
        raise Difference("payloads of a stream\n  ours   %s\n  theirs %s" % (mine.hex(), yours.hex()))
    for reply in (sides.theirs.call("RESTORE", b"copy", "0", mine, "REPLACE"), sides.ours.call("RESTORE", b"copy", "0", yours, "REPLACE")):
        if reply != b"OK":
            raise Difference("restoring a stream: %r" % (reply,))
    sides.same("value of a stream's copy", "DEBUG", "DIGEST-VALUE", b"copy", key)
    for group in (b"g", b"h") if groups else ():
        sides.same("pending", "XPENDING", b"copy", group)
        for command in oracle.prepared([[b"XREADGROUP", b"GROUP", group, b"c", b"STREAMS", b"copy", b">"]]):
            sides.same("what is new", *command)
    sides.same("groups", "XINFO", "GROUPS", b"copy")
    last = sides.same("last entry", "XREVRANGE", b"copy", "+", "-", "COUNT", "1")
    sides.same("trimmed", "XTRIM", b"copy", "MAXLEN", "3")
    sides.same("one more", "XADD", b"copy", b"%d-*" % (10**12 if not last else int(last[0][0].split(b"-")[0]) + 10**9), "f", "v")


def damaged(rng, body):
    body = bytearray(body)
    r = rng.random()
    if r < 0.6:
        for _ in range(rng.choice((1, 1, 1, 2, 4))):
            body[rng.randrange(len(body))] ^= 1 << rng.randrange(8)
    elif r < 0.8:
        at = rng.randrange(1, len(body) + 1)
        body[at:at + rng.choice((1, 2, 5))] = b""
    else:
        at = rng.randrange(1, len(body) + 1)
        body[at:at] = rng.randbytes(rng.choice((1, 2, 5)))
    return bytes(body)


KNOWN = set(range(0, 6)) | {9, 10, 11, 12, 13, 14, 16, 17, 18}


STRINGS_PER_ELEMENT = {2: 1, 4: 2}  # by the RDB type: a set and a hash that are hash tables


def read_length(body, at):
    """Returns a length of up to 32 bits, and the offset after it."""
    if body[at] == 0x80:
        return int.from_bytes(body[at + 1:at + 5], "big"), at + 5
    return (body[at], at + 1) if body[at] < 64 else ((body[at] & 0x3f) << 8 | body[at + 1], at + 2)


def string_end(body, at):
    if body[at] in (0xc0, 0xc1, 0xc2):  # an integer
        return at + 1 + (1 << (body[at] & 3))
    if body[at] == 0xc3:  # compressed: the stored length, then the original one
        size, at = read_length(body, at + 1)
        return read_length(body, at)[1] + size
    size, at = read_length(body, at)
    return at + size


def in_fixed_order(body):
    """Sorts the elements of a hash table. Their order is random, so the seed would not determine what a damage hits."""
    if body[0] not in STRINGS_PER_ELEMENT:
        return body
    count, at = read_length(body, 1)
    head, elements = body[:at], []
    for _ in range(count):
        start = at
        for _ in range(STRINGS_PER_ELEMENT[body[0]]):
            at = string_end(body, at)
        elements.append(body[start:at])
    assert at == len(body), body
    return head + b"".join(sorted(elements))


def payloads_to_try(values, pool, count):
    """(body, whether it is whole) of what is to be restored: of the types that are here, in the forms of 7.0."""
    found = []
    while len(found) < count:
        body = values.rng.choice(pool) if values.rng.random() < 0.5 else values.old_payload()
        whole = values.rng.random() < 0.2
        body = body if whole else damaged(values.rng, body)
        if body[0] in KNOWN:
            found.append((body, whole))
    return found


def restore_damaged(sides, tries):
    """All of them in one go, each into a key of its own; returns how many both took. What only Redis takes is not
    looked at any more: it may never come to an end with it."""
    commands = [[b"RESTORE", b"d%d" % i, b"0", seal(body), b"REPLACE"] for i, (body, _) in enumerate(tries)]
    replies = list(zip(sides.ours.pipeline(commands), sides.theirs_all(commands)))
    both = [i for i, r in enumerate(replies) if r == (b"OK", b"OK")]
    for (body, whole), (ours, theirs) in zip(tries, replies):
        if (ours == b"OK") != (theirs == b"OK") and not (theirs == b"OK" and redis_is_lax(sides, body)):
            raise Difference("%s\n  ours   %r\n  theirs %r" % (seal(body).hex(), ours, theirs))
        if whole and ours != b"OK":
            raise Difference("%s is refused" % seal(body).hex())
    commands = [[b"DEBUG", b"DIGEST-VALUE", b"d%d" % i] for i in both]
    for i, ours, theirs in zip(both, sides.ours.pipeline(commands), sides.theirs_all(commands)):
        if ours != theirs and not sides.same_value(b"d%d" % i):
            raise Difference("value of %s\n  ours   %r\n  theirs %r" % (seal(tries[i][0]).hex(), ours, theirs))
    return len(both)


SCORES_AS_TEXT = (3, 12, 17)
LZF_TO_NOTHING = re.compile(
    rb"\xc3([\x00-\x3f\xc0-\xff]|[\x40-\x7f].|\x80.{4}|\x81.{8})(\x00|\xc0|\x40\x00|\x80\x00{4}|\x81\x00{8})", re.DOTALL)


def redis_is_lax(sides, body):
    """It takes a value with other bytes behind it, one that ends within the footer, anything compressed as an empty
    string, the mark of an encoded string for a length, a back-length in a listpack that goes on without need, and
    anything for the text of a score."""
    if LZF_TO_NOTHING.search(body) or body[0] in SCORES_AS_TEXT:
        return True
    changes = [(i, body[i] & mask) for i in range(1, len(body)) for mask in (0x3f, 0x7f) if body[i] > 0x7f]
    for form in [body] + [body[:i] + bytes([byte]) + body[i + 1:] for i, byte in changes]:
        ends = [form[:end] for end in range(2, len(form) + 1)] + [form + seal(body)[len(body):][:n] for n in range(1, 11)]
        replies = sides.ours.pipeline([[b"RESTORE", b"d", b"0", seal(end), b"REPLACE"] for end in ends])
        if b"OK" in [r for r in replies if not isinstance(r, Error)]:
            return True
    return False


def run(sides, rng, count, damages):
    values = Values(rng)
    for i in range(count):
        exchange(sides, values, b"k%d" % (i % 50))
        if i % 20 == 0:
            exchange_stream(sides, values, b"stream", i % 40 == 0)
    dumps = [sides.ours.call("DUMP", b"k%d" % i) for i in range(50)]
    pool = [in_fixed_order(d[:-FOOTER_BYTES]) for d in dumps if d and len(d) < 400]
    tried = taken = 0
    while tried < damages:
        tries = payloads_to_try(values, pool, 100)
        try:
            taken += restore_damaged(sides, tries)
            tried += len(tries)
        except RedisLost:
            if sides.lost == 5:
                raise Difference("Redis has ended five times")
            sides.theirs_again()
    print("dump_restore: %d values both ways, %d damaged payloads, of which both took %d; Redis ended %d times" %
          (count, tried, taken, sides.lost))


def main():
    p = arguments.parser()
    p.add_argument("--values", type=int, default=3000)
    p.add_argument("--damages", type=int, default=20000)
    a = p.parse_args()
    seed = a.seed
    print("dump_restore: seed %d" % seed, flush=True)
    sides = Sides(Client(a.ours, a.ours_port), a.theirs_port)
    sides.both("FLUSHALL")
    try:
        run(sides, random.Random(seed), a.values, a.damages)
    except (Difference, Closed) as e:
        print("DIFFERENCE (--seed %d)\n%s" % (seed, e))
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
