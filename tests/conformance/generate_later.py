"""Random commands with the data type options of Redis 7.4, Redis 8.8 and Valkey 9.1, for later_types.py.

Each generator takes a random.Random and returns a list of commands, each a string of words. DUMPED stands for the
oracle's DUMP of the key `a`, and x*N for N letters."""
KEYS = "a b c d".split()


def pick(rng, choices):
    """Returns one of the alternatives in `x|y|z`, with a random key for each %s."""
    text = rng.choice(choices.split("|"))
    return text % tuple(rng.choice(KEYS) for _ in range(text.count("%s")))


def some(rng, *groups):
    """Returns one alternative of each group, in random order."""
    return " ".join(pick(rng, group) for group in rng.sample(groups, len(groups)))


def members(rng, prefix=""):
    pool = rng.choice(("1|2|3|5|8|-7|13|70000|21|34", "1|2|3|p|q|r|s|t", "p|q|r|4|x*20|x*21"))
    return " ".join(prefix + pick(rng, pool) for _ in range(rng.choice((1, 1, 2, 3, 5, 9))))


def reload(rng):
    return pick(rng, "DEL %s|DEL %s|COPY %s %s REPLACE|RESTORE %s 0 DUMPED REPLACE")


def sets(rng):
    if rng.random() < 0.03:
        entries = rng.choice((0, 3, 6, 128))
        return [f"CONFIG SET set-max-listpack-entries {entries} set-max-intset-entries {rng.choice((2, 7, 512))}"
                f" set-max-listpack-value {rng.choice((4, 20, 64))}", "DEL a b c d"]
    return [rng.choice((reload(rng), *[pick(rng, "SADD %s |SADD %s |SREM %s ") + members(rng)] * 3,
                        pick(rng, "SMOVE %s %s 1|SMOVE %s %s p|SINTERSTORE %s %s %s|SINTERSTORE %s %s|"
                                  "SUNIONSTORE %s %s %s|SDIFFSTORE %s %s %s")))]


def lists(rng):
    """Elements are only added at the ends, because the servers split and merge inner nodes differently."""
    if rng.random() < 0.03:
        return [f"CONFIG SET list-max-listpack-size {rng.choice((1, 4, 9, -1, -2))} list-compress-depth {rng.randrange(3)}",
                "DEL a b c d"]
    values = " ".join(pick(rng, "p|q|7|x*900") for _ in range(rng.choice((1, 1, 2, 6))))
    return [rng.choice((reload(rng), *[pick(rng, "LPUSH %s |RPUSH %s |RPUSHX %s ") + values] * 2,
                        pick(rng, "LPOP %s|RPOP %s 3|LMPOP 1 %s LEFT COUNT 2|LTRIM %s 1 -2|LTRIM %s 0 -1|LSET %s 99 p|"
                                  "LMOVE a b LEFT RIGHT|RPOPLPUSH c d|LINSERT %s AFTER none p|SORT %s ALPHA STORE %s")))]


def hashes(rng):
    if rng.random() < 0.05:
        return [f"CONFIG SET hash-max-listpack-entries {rng.choice((2, 128))}", "DEL a b c d"]
    condition = pick(rng, "||NX|XX|GT|LT|bad")
    fields = pick(rng, "FIELDS 1 p|FIELDS 2 p q|FIELDS 2 p|FIELDS 1 p q|FIELDS 0 p|FIELDS x p|FIELD 1 p")
    return [rng.choice((pick(rng, "HSET %s p 1|HSET %s p 1 p 2 p 3|HSET %s q 2 r 3|DEL %s"),
                        pick(rng, "HSCAN %s 0 ") + some(rng, "NOVALUES|novalues|", "COUNT 999", "MATCH p||bad"),
                        f"HEXPIREAT timed 4000000000 {condition} {fields}", "HSET timed p 1",
                        pick(rng, "HPERSIST|HEXPIRETIME|HPEXPIRETIME") + " timed " + fields))]


def zsets(rng):
    if rng.random() < 0.05:
        return [f"CONFIG SET zset-max-listpack-entries {rng.choice((4, 128))}", "DEL a b c d"]
    return [rng.choice((pick(rng, "ZADD %s |ZADD %s NX |ZADD %s XX ") + members(rng, pick(rng, "1 |2.5 |-inf ")),
                        pick(rng, "ZRANK %s |ZREVRANK %s ") + pick(rng, "p|2|q") + pick(rng, " WITHSCORE| withscore|| bad| x y"),
                        pick(rng, "DEL %s|SET %s 1|ZSCAN %s 0 NOVALUES|SSCAN %s 0 NOVALUES|SCAN 0 NOVALUES|SCAN -1|"
                                  "ZSCAN %s -1|HSCAN %s -5|SSCAN %s -9223372036854775808")))]


INTEGERS = "0|1|-1|5|-20|100|9223372036854775807|-9223372036854775808|x"
FLOATS = "0|0.5|-0.25|3|-20|1e3|inf|-inf|x"
TIMES = "||||EXAT 4000000000|PXAT 4000000000001|PXAT 1|PERSIST"


def increx(rng):
    if rng.random() < 0.2:
        return [pick(rng, "DEL %s|SADD %s p|SET %s 2.5|SET %s inf|SET %s 7 EXAT 4100000000|SET %s -9223372036854775807")]
    by, numbers = rng.choice((("BYINT", INTEGERS), ("BYINT", INTEGERS), ("BYFLOAT", FLOATS)))
    options = [f"{word} {pick(rng, numbers)}" for word, share in ((by, 0.8), ("LBOUND", 0.3), ("UBOUND", 0.3))
               if rng.random() < share]
    return [pick(rng, "INCREX %s ") + some(rng, *options, "SATURATE|", TIMES, "||||ENX", "|" * 30 + "EX 0|EX x|PX|BYINT 1|SATURATE")]


def aggregate_count(rng):
    if rng.random() < 0.4:
        return [pick(rng, "ZADD %s 2 p inf q|ZADD %s 0 r 4 p|SADD %s p s|DEL %s|ZADD %s " + " ".join(f"1 {i}" for i in range(140)))]
    count = rng.randint(1, 3)
    keys = f"{count} " + " ".join(rng.choices(KEYS, k=count))
    weights = "|WEIGHTS " + " ".join(pick(rng, "1|2|0.5|-3|inf") for _ in range(count))
    head, tail = rng.choice((("ZUNION|ZINTER", "WITHSCORES"), ("ZUNIONSTORE %s|ZINTERSTORE %s", "")))
    return [f"{pick(rng, head)} {keys} {some(rng, weights, 'AGGREGATE COUNT|AGGREGATE count', tail)}"]


def overwrites(rng):
    return [pick(rng, "SET %s 1|SET %s 1 XX|SET %s 2 NX|SET %s 3 EXAT 4000000000|GETSET %s 4|MSET %s 1 %s 2|APPEND %s 1|"
                      "DEL %s|SADD %s 1|ZADD %s 1 2|RPUSH %s 3|RENAME %s %s|RENAMENX %s %s|COPY %s %s REPLACE|"
                      "SUNIONSTORE %s %s|ZRANGESTORE %s %s 0 -1|ZUNIONSTORE %s 1 %s|SORT %s STORE %s|BITOP OR %s %s|"
                      "RESTORE %s 0 DUMPED REPLACE")]


def polygons(rng):
    lon, lat, size = rng.choice(((10, 50, 1), (10, 50, 0.01), (-70, -30, 20), (175, 0, 5), (0, 75, 8)))

    def point():
        return f"{lon + rng.uniform(-size, size):.6f} {lat + rng.uniform(-size, size):.6f}"
    if rng.random() < 0.2:
        return ["GEOADD places " + " ".join(f"{point()} m{rng.randrange(900)}" for _ in range(30))]
    count = rng.choice((3, 3, 4, 7, 70))
    shape = f"BYPOLYGON {rng.choice([count] * 20 + [2, count + 1, 'x'])} " + " ".join(point() for _ in range(count))
    options = (shape, "|ASC|DESC", "||COUNT 3|COUNT 3 ANY", "|" * 30 + "FROMLONLAT 1 1|BYRADIUS 1 m|BYPOLYGON 3 0 0 1 1 0 99")
    if rng.random() < 0.5:
        return ["GEOSEARCH places " + some(rng, *options, "|WITHDIST", "|WITHHASH")]
    return [pick(rng, "GEOSEARCHSTORE %s places |" * 9 + "GEOSEARCHSTORE %s none ") + some(rng, *options, "|STOREDIST")]


def noscores(rng):
    return [pick(rng, "ZADD %s 1 p 2 q|DEL %s|ZSCAN %s 0 COUNT 9999 NOSCORES|ZSCAN %s 0 noscores MATCH p COUNT 9999")]


def hsetex(rng):
    if rng.random() < 0.3:
        return [pick(rng, "DEL %s|DEL %s|SET %s 1|HDEL %s p")]
    options = some(rng, "|NX|XX|xx|XX XX|NX XX", "||FNX|FXX", "||EXAT 4000000000|KEEPTTL")
    return [pick(rng, "HSETEX %s ") + f"{options} FIELDS 1 {pick(rng, 'p|q')} {rng.randrange(9)}"]
