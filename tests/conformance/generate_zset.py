"""Random commands on sorted sets, and on sets beside them. (generate.py)"""
from tests.conformance.corrected import without_nan_products

SCORES = [b"0", b"1", b"2", b"3", b"-1", b"0.5", b"-2.5", b"100", b"1e3", b"0.1", b"1e-10", b"1.7e308", b"-1.7e308", b"inf", b"-inf",
          b"+inf", b"3.0", b"0x10", b"9007199254740993", b"123456789012345678", b"1e17", b"-0", b"5e-324", b"0.30000000000000004"]
BAD_SCORES = [b"nan", b"abc", b"", b" 1", b"1 ", b"1e999", b"1\x00"]
BOUNDS = [b"-inf", b"+inf", b"inf", b"0", b"1", b"(1", b"2", b"(2", b"(-inf", b"(inf", b"0.5", b"(0.1", b"-3", b"100", b"(100", b"1e400"]
BAD_BOUNDS = [b"nan", b"abc", b"", b"(", b" 1", b"((1", b"1\x00x", b"[1"]
LEX = [b"-", b"+", b"[a", b"(a", b"[c", b"(c", b"[f3", b"(f3", b"[", b"(", b"[m50", b"(zz", b"[\xff"]
BAD_LEX = [b"", b"a", b"-x", b"+x", b"-\x00", b"5"]
RANKS = [b"0", b"1", b"2", b"-1", b"-2", b"5", b"-5", b"100", b"-100", b"9223372036854775807", b"-9223372036854775808"]
LEX_KEYS = [b"lex0", b"lex1"]  # scores are all the same
MIXED_KEYS = [b"mix0", b"mix1"]  # always listpacks, where ranges of members with unequal scores are defined, without LIMIT
SMALL_MEMBERS = [b"f%d" % i for i in range(12)] + [b"a", b"b", b"c", b"7", b"-3", b""]


def some(g, usual, odd, chance=0.04):
    return g.rng.choice(odd if g.rng.random() < chance else usual)


def score(g):
    return b"%d" % g.rng.randint(-20, 20) if g.rng.random() < 0.4 else some(g, SCORES, BAD_SCORES)


def finite(g):
    return some(g, SCORES[:12], BAD_SCORES) if g.rng.random() < 0.3 else b"%d" % g.rng.randint(-20, 20)


def member(g):
    r = g.rng.random()
    return g.field() if r < 0.8 else b"m%d" % g.rng.randint(0, 400)


def bound(g):
    return some(g, BOUNDS, BAD_BOUNDS)


def lex(g):
    return some(g, LEX, BAD_LEX)


def rank(g):
    return some(g, RANKS, g_numbers(g))


def g_numbers(g):
    return [b"abc", b"", b"1.5", b" 1", b"+1"]


def limit(g, chance=0.3):
    return g.maybe(chance, b"LIMIT", g.rng.choice((b"0", b"1", b"2", b"-1", b"50", b"x")), g.rng.choice((b"0", b"1", b"3", b"-1", b"-5", b"100", b"x")))


def withscores(g, chance=0.4):
    return g.maybe(chance, g.case(b"WITHSCORES"))


def add(g):
    c = g.rng.choice
    flags = [f for f in (b"NX", b"XX", b"GT", b"LT", b"CH", b"INCR") if g.rng.random() < 0.1]
    g.rng.shuffle(flags)
    return c((
        lambda: [b"ZADD", g.key()] + [g.case(f) for f in flags] + [x for _ in range(g.rng.randint(1, 4)) for x in (score(g), member(g))] + g.maybe(0.02, b"odd"),
        lambda: [b"ZADD", g.key()] + [x for _ in range(g.rng.randint(20, 60)) for x in (finite(g), b"m%d" % g.rng.randint(0, 400))],
        lambda: [b"ZADD", g.key()] + flags[:1] + [finite(g), member(g)],
        lambda: [b"ZINCRBY", g.key(), score(g), member(g)],
        lambda: [b"ZADD", c(LEX_KEYS)] + [x for _ in range(g.rng.randint(1, 6)) for x in (b"0", c(SMALL_MEMBERS) if g.rng.random() < 0.5 else b"m%d" % g.rng.randint(0, 160))],
        lambda: [b"ZADD", c(MIXED_KEYS)] + [x for _ in range(g.rng.randint(1, 3)) for x in (finite(g), c(SMALL_MEMBERS))],
    ))()


def remove(g):
    c, k = g.rng.choice, g.key
    lex_key = c(LEX_KEYS + MIXED_KEYS)
    return c((
        lambda: [b"ZREM", k()] + [member(g) for _ in range(g.rng.randint(1, 4))],
        lambda: [b"ZREMRANGEBYRANK", k(), rank(g), rank(g)],
        lambda: [b"ZREMRANGEBYRANK", k(), c((b"1", b"3", b"-3")), c((b"2", b"4", b"-2"))],
        lambda: [b"ZREMRANGEBYSCORE", k(), bound(g), bound(g)],
        lambda: [b"ZREMRANGEBYLEX", lex_key, lex(g), lex(g)],
        lambda: [c((b"ZPOPMIN", b"ZPOPMAX")), k()] + g.maybe(0.6, g.integer()),
        lambda: [b"ZMPOP", c((b"1", b"2", b"2", b"0", b"x", b"9")), k(), k(), c((b"MIN", b"MAX", b"max", b"BAD"))] + g.maybe(0.4, b"COUNT", g.integer()),
        lambda: [b"ZMPOP", b"1", k(), c((b"MIN", b"MAX"))] + g.maybe(0.5, b"COUNT", c((b"1", b"2", b"10"))),
    ))()


def range_of(g):
    c, k = g.rng.choice, g.key
    lex_key = c(LEX_KEYS + MIXED_KEYS)
    rev = g.maybe(0.4, b"REV")
    lex_limit = limit(g, 0.3 if lex_key in LEX_KEYS else 0)
    forms = (
        lambda: [b"ZRANGE", k(), rank(g), rank(g)] + rev + withscores(g),
        lambda: [b"ZREVRANGE", k(), rank(g), rank(g)] + withscores(g),
        lambda: [b"ZRANGE", k(), bound(g), bound(g), b"BYSCORE"] + rev + limit(g) + withscores(g),
        lambda: [b"ZRANGE", lex_key, lex(g), lex(g), b"BYLEX"] + rev + lex_limit + withscores(g, 0.03),
        lambda: [c((b"ZRANGEBYSCORE", b"ZREVRANGEBYSCORE")), k(), bound(g), bound(g)] + withscores(g) + limit(g),
        lambda: [c((b"ZRANGEBYLEX", b"ZREVRANGEBYLEX")), lex_key, lex(g), lex(g)] + lex_limit,
        lambda: [b"ZRANGE", k(), b"0", b"-1"] + c(([b"LIMIT", b"0", b"1"], [b"LIMIT", b"0", b"-1"], [b"BAD"], [b"BYSCORE", b"BYLEX"], [b"WITHSCORES", b"WITHSCORES"], [b"REV", b"REV"])),
        lambda: [b"ZRANGESTORE", k(), k(), rank(g), rank(g)] + rev,
        lambda: [b"ZRANGESTORE", k(), k(), bound(g), bound(g), b"BYSCORE"] + rev + limit(g),
        lambda: [b"ZRANGESTORE", c(LEX_KEYS), c(LEX_KEYS), lex(g), lex(g), b"BYLEX"] + rev + limit(g),
        lambda: [b"ZCOUNT", k(), bound(g), bound(g)],
        lambda: [b"ZLEXCOUNT", lex_key, lex(g), lex(g)],
    )
    return c(forms)()


def look(g):
    c, k = g.rng.choice, g.key
    return c((
        lambda: [b"ZCARD", k()],
        lambda: [b"ZSCORE", k(), member(g)],
        lambda: [b"ZMSCORE", k()] + [member(g) for _ in range(g.rng.randint(1, 4))],
        lambda: [c((b"ZRANK", b"ZREVRANK")), k(), member(g)],
        lambda: [b"ZSCAN", k(), b"0", b"COUNT", b"100000"] + g.maybe(0.3, b"MATCH", b"f*"),
        lambda: [b"ZRANDMEMBER", k()] + c(([b"100000"], [b"0"], [b"x"], [b"1000", b"WITHSCORES"], [b"5", b"BAD"], [b"-9223372036854775808"],
                                           [b"9223372036854775807", b"WITHSCORES"])),
        lambda: [b"ZRANGE", k(), b"0", b"-1", b"WITHSCORES"],
        lambda: [b"OBJECT", b"ENCODING", k()],
    ))()


def weights(g, n):
    return g.maybe(0.3, g.case(b"WEIGHTS"), *[some(g, (b"1", b"2", b"0.5", b"-1", b"0", b"inf", b"1e300"), BAD_SCORES) for _ in range(n)])


def algebra(g):
    c = g.rng.choice
    keys = g.keys()
    count = b"%d" % len(keys)
    if g.rng.random() < 0.04:
        count = c((b"0", b"-1", b"x", b"9", b"9223372036854775807"))
    extra = weights(g, len(keys)) + g.maybe(0.3, g.case(b"AGGREGATE"), c((b"SUM", b"MIN", b"max", b"BAD")))
    return without_nan_products(c((
        lambda: [c((b"ZUNION", b"ZINTER")), count] + keys + extra + withscores(g, 0.5),
        lambda: [b"ZDIFF", count] + keys + withscores(g, 0.5) + (extra if g.rng.random() < 0.05 else []),
        lambda: [c((b"ZUNIONSTORE", b"ZINTERSTORE")), g.key(), count] + keys + extra + withscores(g, 0.03),
        lambda: [b"ZDIFFSTORE", g.key(), count] + keys,
        lambda: [b"ZINTERCARD", count] + keys + g.maybe(0.4, b"LIMIT", g.integer()),
    ))())


def many(g):
    """So many members that commands run in pieces."""
    return [b"ZADD", g.key()] + [x for _ in range(1100) for x in (b"%d" % g.rng.randint(-500, 500), b"m%d" % g.rng.randint(0, 3000))]


# Limits, overflows, numbers that are none, words where they do not belong; %s is a key.
ODD = [line.split() for line in """
ZADD %s NX XX 1 a|ZADD %s GT LT 1 a|ZADD %s NX GT CH 1 a|ZADD %s INCR 1 a 2 b|ZADD %s INCR|ZADD %s CH CH|ZADD %s XX INCR inf a
ZADD %s inf a -inf b +inf c|ZINCRBY %s -inf a|ZINCRBY %s inf b|ZINCRBY %s nan a|ZINCRBY %s NX a|ZADD %s 1.8e308 a|ZADD %s -1e-400 a
ZADD %s 1e308 x 1e308 x 1e308 x|ZINCRBY %s 1.7e308 x|ZINCRBY %s -1.7e308 x|ZADD %s 0x1p3 h|ZADD %s infinity h|ZADD %s 1_0 h
ZRANGE %s -9223372036854775808 9223372036854775807|ZRANGE %s 9223372036854775807 -9223372036854775808|ZRANGE %s 0 9223372036854775808
ZRANGE %s 1 0 REV|ZREVRANGE %s 0 -1 WITHSCORES LIMIT 0 1|ZRANGE %s 0 -1 LIMIT 0 -1|ZRANGE %s 0 -1 LIMIT 0 1|ZRANGE %s - + BYLEX WITHSCORES
ZRANGE %s inf -inf BYSCORE REV LIMIT 1 9223372036854775807|ZRANGE %s -inf inf BYSCORE LIMIT 9223372036854775807 1|ZRANGE %s (1 (1 BYSCORE
ZRANGE %s -inf inf BYSCORE LIMIT -9223372036854775808 -9223372036854775808|ZRANGEBYSCORE %s -inf inf LIMIT 0|ZRANGEBYSCORE %s ((1 2
ZRANGEBYSCORE %s -inf inf WITHSCORES WITHSCORES LIMIT 0 1 LIMIT 1 1|ZRANGE %s 0 -1 REV REV|ZRANGE %s 0 -1 BYSCORE BYSCORE
ZCOUNT %s nan 1|ZCOUNT %s 1 (|ZCOUNT %s -inf +inf|ZCOUNT %s (-inf (+inf|ZLEXCOUNT %s - +|ZLEXCOUNT %s + -|ZLEXCOUNT %s [a (a|ZLEXCOUNT %s a b
ZPOPMIN %s 0|ZPOPMAX %s -1|ZPOPMIN %s 9223372036854775808|ZPOPMAX %s 1 1|ZMPOP 1 %s MIN COUNT 0|ZMPOP 1 %s MIN COUNT 1 COUNT 1|ZMPOP 2 %s MIN
ZMPOP -1 %s MIN|ZMPOP 9223372036854775807 %s MIN|ZMPOP 1 %s MIN MAX|BZMPOP x 0 %s MIN|BZMPOP -1 1 %s MIN|BZPOPMIN %s x|BZPOPMIN %s -1
BZPOPMAX %s 1e400|BZMPOP 0 1 %s MIN COUNT -1|BZMPOP 0 1 %s SIDE|ZRANDMEMBER %s -9223372036854775808|ZRANDMEMBER %s 9223372036854775807 WITHSCORES
ZRANDMEMBER %s -4611686018427387905 WITHSCORES|ZRANDMEMBER %s 1 SCORES|ZRANDMEMBER %s 1 WITHSCORES x|ZUNION 0 %s|ZUNION -1 %s|ZUNION 1.5 %s
ZUNION 9223372036854775807 %s|ZUNIONSTORE %s 2 %s|ZINTERSTORE %s 0 %s|ZDIFF 1 %s WEIGHTS 1|ZUNION 1 %s WEIGHTS|ZUNION 1 %s WEIGHTS nan
ZUNION 1 %s WEIGHTS 1 2|ZUNION 1 %s AGGREGATE|ZUNION 1 %s AGGREGATE AVG|ZUNION 2 %s %s WEIGHTS inf -inf WITHSCORES|ZUNION 2 %s %s WEIGHTS 0 inf WITHSCORES
ZUNION 2 %s %s WEIGHTS 1 -1 AGGREGATE MIN WITHSCORES WITHSCORES|ZINTERCARD 1 %s LIMIT -1|ZINTERCARD 1 %s LIMIT x|ZINTERCARD 2 %s %s LIMIT 1 LIMIT 0
ZINTERCARD 1 %s WITHSCORES|ZUNIONSTORE %s 1 %s WITHSCORES|ZRANGESTORE %s %s 0 -1 WITHSCORES|ZRANGESTORE %s %s 0 -1 LIMIT 0 1|ZREMRANGEBYRANK %s 1 x
ZREMRANGEBYSCORE %s (inf -inf|ZREMRANGEBYSCORE %s 1|ZREMRANGEBYLEX %s - -|ZSCAN %s 0 COUNT 0|ZSCAN %s 0 NOVALUES
ZSCORE %s|ZMSCORE %s|ZREVRANK %s|ZCARD %s x|ZREM %s|ZINCRBY %s 1
""".replace("\n", "|").split("|") if line]


def odd(g):
    return [g.key() if word == "%s" else word.encode() for word in g.rng.choice(ODD)]


def zset(g):
    at = g.rng.random()
    if at < 0.06:
        return odd(g) if at > 0.002 else many(g)
    at = g.rng.random()
    for share, family in ((0.34, add), (0.5, remove), (0.72, range_of), (0.86, look)):
        if at < share:
            return family(g)
    return algebra(g)


FAMILIES = ((20, zset),)
