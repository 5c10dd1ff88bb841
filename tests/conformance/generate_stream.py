"""Random commands on streams: few ids, so that entries, groups and what is pending meet. (generate.py)"""
from tests.conformance import oracle

ENTRIES_READ_MAX = 5
GROUPS = [b"g1", b"g2", b"g3"]
CONSUMERS = [b"alice", b"bob", b"", b"c\x00d"]
IDS = [b"%d-%d" % (ms, seq) for ms in (1, 2, 3, 5, 8) for seq in (0, 1, 2)] + [b"%d" % ms for ms in range(1, 12)]
ODD_IDS = [b"0-0", b"0", b"$", b">", b"-", b"+", b"*", b"(1", b"(5-1", b"(-", b"(18446744073709551615-18446744073709551615", b"(0-0",
           b"18446744073709551615-18446744073709551615", b"18446744073709551615", b"18446744073709551616", b"1-", b"-1", b"1--0", b"1--5",
           b"007-01", b" 5", b"+5", b"5-*", b"0-*", b"abc", b"", b"1-2-3", b"1-x", b"9223372036854775808-1", b"5" * 200, b"1\x002"]
STREAM_KEYS = (b"s1", b"s2", b"s3")
FAR_ID = b"18446744073709551615-18446744073709551614"


def with_last_entry(command):
    """XREAD's ID + is invalid before Redis 7.4. Later oracles get it in place of an error."""
    old, new = (b">", b"+") if oracle.version() >= (7, 4) else (b"+", b"-")
    return [new if word == old else word for word in command]


class StreamGenerator:
    def __init__(self, base):
        self.base = base
        self.rng = base.rng
        self.next_ms = 20

    def key(self):
        # Mostly keys of their own, so that streams get long; sometimes one that other types use.
        return self.rng.choice(STREAM_KEYS) if self.rng.random() < 0.85 else self.base.key()

    def id(self):
        r = self.rng.random()
        if r < 0.5:
            return b"%d-%d" % (self.rng.randint(1, max(2, self.next_ms)), self.rng.randint(0, 2))
        return self.rng.choice(IDS) if r < 0.93 else self.rng.choice(ODD_IDS)

    def ids(self, most=4):
        return [self.id() for _ in range(self.rng.randint(1, most))]

    def edge(self):
        r = self.rng.random()
        return b"-" if r < 0.25 else b"+" if r < 0.5 else b"(" + self.id() if r < 0.6 else self.id()

    def new_id(self):
        r = self.rng.random()
        if r < 0.9:
            self.next_ms += self.rng.choice((0, 0, 1, 1, 2, 300))
            return self.rng.choice((b"%d-*", b"%d-0", b"%d", b"%d-1")) % self.next_ms
        if r < 0.902:
            return FAR_ID
        given = self.id() if r < 0.985 else self.rng.choice(ODD_IDS)
        return given if given != b"*" else b"0-*"  # the two clocks differ

    def pairs(self):
        r = self.rng.random()
        if r < 0.5:
            return [b"f", self.base.value(), b"g", self.base.value()]
        if r < 0.7:
            return [b"f", b"%d" % self.rng.randint(-5, 70000)]
        return [x for _ in range(self.rng.randint(1, 4)) for x in (self.base.field(), self.base.value())] + self.base.maybe(0.03, b"odd")

    def trim(self, chance=0.2):
        if self.rng.random() > chance:
            return []
        words = [self.base.case(self.rng.choice((b"MAXLEN", b"MINID")))] + self.base.maybe(0.5, self.rng.choice((b"~", b"=", b"~")))
        words.append(self.rng.choice((b"0", b"1", b"5", b"20", b"150", b"-1", b"x")) if words[0].upper() == b"MAXLEN" else self.id())
        if self.rng.random() < 0.2:
            words += [b"LIMIT", self.rng.choice((b"0", b"10", b"100", b"-1", b"x", b"1000"))]
        return words

    def count(self, chance=0.4):
        return [b"COUNT", self.rng.choice((b"1", b"2", b"5", b"10", b"0", b"-1", b"x"))] if self.rng.random() < chance else []

    def read(self):
        n = self.rng.randint(1, 3)
        keys = [self.key() for _ in range(n)]
        r = self.rng.random()
        if r < 0.3:
            return with_last_entry([b"XREAD"] + self.count() + self.base.maybe(0.02, b"NOACK") + [b"STREAMS"] + keys + [
                self.rng.choice((b"$", b"0", b"0-0", self.id(), b">") if self.rng.random() < 0.2 else (b"0", self.id())) for _ in keys])
        if n > 1 and self.rng.random() < 0.6:
            n, keys = 1, keys[:1]
        return ([b"XREADGROUP", b"GROUP", self.rng.choice(GROUPS), self.rng.choice(CONSUMERS)] + self.count() + self.base.maybe(0.2, b"NOACK") +
                [b"STREAMS"] + keys + [b">" if self.rng.random() < 0.7 else self.rng.choice((b"0", self.id(), b"$")) for _ in keys])

    def claim(self):
        c = self.rng.choice
        options = []
        for words in ([b"FORCE"], [b"JUSTID"], [b"IDLE", c((b"0", b"-5"))], [b"TIME", c((b"1", b"9223372036854775807"))],
                      [b"RETRYCOUNT", c((b"3", b"-1", b"x"))], [b"LASTID", self.id()], [b"BAD"]):
            if self.rng.random() < (0.02 if words == [b"BAD"] else 0.2):
                options += words
        return [b"XCLAIM", self.key(), c(GROUPS), c(CONSUMERS), c((b"0", b"0", b"1000000000", b"-1", b"x"))] + self.ids() + options

    def group(self):
        c, k = self.rng.choice, self.key
        return c((
            lambda: [b"XGROUP", self.base.case(b"CREATE"), k(), c(GROUPS), c((b"$", b"0", self.id()))] + self.base.maybe(0.3, b"MKSTREAM") +
            self.base.maybe(0.2, b"ENTRIESREAD", c((b"0", b"%d" % ENTRIES_READ_MAX, b"-1", b"-2", b"x"))),
            lambda: [b"XGROUP", b"CREATE", k(), c(GROUPS), b"0", b"MKSTREAM"],
            lambda: [b"XGROUP", b"SETID", k(), c(GROUPS), c((b"$", b"0", b"-", b"+", self.id()))] + self.base.maybe(0.3, b"ENTRIESREAD", c((b"2", b"-1", b"x"))),
            lambda: [b"XGROUP", b"DESTROY", k(), c(GROUPS)],
            lambda: [b"XGROUP", b"CREATECONSUMER", k(), c(GROUPS), c(CONSUMERS)],
            lambda: [b"XGROUP", b"DELCONSUMER", k(), c(GROUPS), c(CONSUMERS)],
            lambda: [b"XGROUP", c((b"BAD", b"CREATE", b"SETID"))] + [k()] * self.rng.randint(0, 6),
        ))()

    def pending(self):
        c, k = self.rng.choice, self.key
        if self.rng.random() < 0.4:
            return [b"XPENDING", k(), c(GROUPS)]
        return ([b"XPENDING", k(), c(GROUPS)] + self.base.maybe(0.2, b"IDLE", c((b"1000000000", b"0", b"x"))) +
                [self.edge(), self.edge(), c((b"1", b"10", b"100", b"0", b"-1", b"x"))] + self.base.maybe(0.4, c(CONSUMERS)))

    def info(self):
        c, k = self.rng.choice, self.key
        return c((
            lambda: [b"XINFO", b"STREAM", k()],
            lambda: [b"XINFO", b"STREAM", k(), b"FULL"] + self.count(),
            lambda: [b"XINFO", b"STREAM", k(), c((b"BAD", b"FULL"))] + c(([], [b"COUNT"], [b"BAD", b"1"])),
            lambda: [b"XINFO", b"GROUPS", k()],
            lambda: [b"XINFO", b"CONSUMERS", k(), c(GROUPS)],
            lambda: [b"XINFO", b"BAD", k()],
        ))()

    def command(self):
        c, k = self.rng.choice, self.key
        pick = self.rng.randrange(100)
        if pick == 0:
            return self.read() + [b"odd"]
        if pick < 34:
            return [b"XADD", k()] + self.base.maybe(0.03, b"NOMKSTREAM") + self.trim(0.12) + [self.new_id()] + self.pairs()
        if pick < 50:
            return self.read()
        if pick < 58:
            return self.group()
        return c((
            lambda: [b"XRANGE", k(), self.edge(), self.edge()] + self.count(),
            lambda: [b"XREVRANGE", k(), self.edge(), self.edge()] + self.count(),
            lambda: [b"XRANGE", k(), b"-", b"+"],
            lambda: [b"XREVRANGE", k(), b"+", b"-"],
            lambda: [b"XLEN", k()],
            lambda: [b"XDEL", k()] + self.ids(),
            lambda: [b"XTRIM", k()] + (self.trim(0.95) or [b"BAD", b"x"]),
            lambda: [b"XSETID", k(), self.id()] + self.base.maybe(0.3, b"ENTRIESADDED", c((b"1", b"100", b"-1", b"x"))) +
            self.base.maybe(0.3, b"MAXDELETEDID", self.id()) + self.base.maybe(0.05, b"BAD"),
            lambda: [b"XACK", k(), c(GROUPS)] + self.ids(),
            self.claim,
            self.claim,
            lambda: [b"XAUTOCLAIM", k(), c(GROUPS), c(CONSUMERS), c((b"0", b"0", b"1000000000", b"x")), self.edge()] +
            self.base.maybe(0.5, b"COUNT", c((b"1", b"2", b"5", b"0", b"x"))) + self.base.maybe(0.3, b"JUSTID") + self.base.maybe(0.03, b"BAD"),
            self.pending,
            self.pending,
            self.info,
            self.info,
            lambda: [b"COPY", k(), k(), b"REPLACE"],
            lambda: [b"DEL", k()],
        ))()


def stream(g):
    if not hasattr(g, "streams"):
        g.streams = StreamGenerator(g)
    return g.streams.command()


FAMILIES = ((30, stream),)
