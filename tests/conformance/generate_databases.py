"""Generates commands that involve several databases. Most other commands run in database 0."""


def databases(g):
    c, k = g.rng.choice, g.key
    number = lambda: c((b"0", b"0", b"1", b"2", b"15") if g.rng.random() < 0.9 else (b"16", b"-1", b"x", b"2147483648"))
    return c((
        lambda: [b"SELECT", number()],
        lambda: [b"SELECT", b"0"],
        lambda: [b"SELECT", b"0"],
        lambda: [b"MOVE", k(), number()],
        lambda: [b"COPY", k(), k(), b"DB", number()] + g.maybe(0.3, b"REPLACE"),
        lambda: [b"SWAPDB", number(), number()],
        lambda: [b"DBSIZE"],
        lambda: [b"FLUSHDB"] if g.rng.random() < 0.1 else [b"DBSIZE"],
    ))()


FAMILIES = ((6, databases),)
