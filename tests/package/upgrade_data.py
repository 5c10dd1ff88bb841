"""The data of rolling_upgrade.py: every type, in a compact and in a large encoding, and in two databases."""
import contextlib

from tests.lib.cluster import Failed
from tests.lib.resp import Error

SIZES = {0: 1500, 1: 5}  # elements, by database
YEAR_2100_MS = 4102444800000
LIBRARY = """#!lua name=counters
redis.register_function('count', function(keys) return redis.call('HINCRBY', keys[1], 'calls', 1) end)"""


def run(node, tag, database, commands):
    """Returns the replies to commands whose keys start with @, which stands for the hash tag."""
    commands = [("READONLY",), ("SELECT", database)] + [
        [tag + word.encode() if str(word).startswith("@") else word for word in command] for command in commands]
    with contextlib.closing(node.new_client()) as client:
        replies = client.pipeline(commands)
    for command, reply in zip(commands, replies):
        if isinstance(reply, Error):
            raise Failed("%r: %r: %r" % (node, command[:2], reply))
    return replies[2:]


def pairs(reply):
    return sorted(zip(reply[::2], reply[1::2]))


def members(size):
    return ["member-%d" % i + "x" * (i % 7 * i % 300) for i in range(size)]


def fill(primary, tag):
    for database, size in SIZES.items():
        names = members(size)
        fields = [word for i, name in enumerate(names) for word in (name, i)]
        scores = [word for i, name in enumerate(names) for word in ((i, i / 7, -i * 1e30, "inf")[i % 4], name)]
        commands = [
            ("FUNCTION", "LOAD", "REPLACE", LIBRARY), ("SET", "@string", "".join(names), "PXAT", YEAR_2100_MS),
            ("HSET", "@hash", *fields), ("HSET", "@ttls", *fields), ("SADD", "@set", *names),
            ("HPEXPIREAT", "@ttls", YEAR_2100_MS, "FIELDS", len(names[::2]), *names[::2]),
            ("SADD", "@integers", *range(size)), ("ZADD", "@zset", *scores), ("RPUSH", "@list", *names),
            ("PFADD", "@hll", *range(3 * size)), *(("XADD", "@stream", "*", "name", name) for name in names[:300]),
            ("XGROUP", "CREATE", "@stream", "group", 0),
            ("JSON.SET", "@json", "$", str(list(range(size)))), ("BF.MADD", "@bloom", *names)]
        run(primary, tag, database, commands)


def change(primary, tag, step):
    """Includes writes whose result depends on the order of the elements in memory."""
    new = "new-%d" % step
    commands = [
        ("SETRANGE", "@string", step, new), ("FCALL", "count", 1, "@hash"), ("HINCRBYFLOAT", "@hash", "sum", "0.1"),
        ("HSET", "@ttls", new, step), ("HPEXPIREAT", "@ttls", YEAR_2100_MS + step, "FIELDS", 2, "member-0", new),
        ("SADD", "@set", new), ("SPOP", "@set", 1), ("SORT", "@set", "BY", "nosort", "LIMIT", 0, 3, "STORE", "@sorted"),
        ("SADD", "@integers", -step), ("ZINCRBY", "@zset", step / 3, new), ("ZPOPMAX", "@zset"),
        ("ZUNIONSTORE", "@union", 2, "@zset", "@set"), ("LSET", "@list", 2, new), ("RPOPLPUSH", "@list", "@list"),
        ("PFADD", "@hll", new), ("XADD", "@stream", "*", "name", new),
        ("XREADGROUP", "GROUP", "group", new, "COUNT", 1, "STREAMS", "@stream", ">"),
        ("JSON.ARRAPPEND", "@json", "$", step / 3), ("JSON.DEL", "@json", "$[1]"), ("BF.ADD", "@bloom", new)]
    for database in SIZES:
        run(primary, tag, database, commands)


def scores(reply):
    """0.6.0 prints 17 digits by default, and later releases the shortest form."""
    return list(zip(reply[::2], map(float, reply[1::2])))


def read(node, tag):
    """Returns the data in a form that does not depend on the version, by database and command."""
    found = {}
    for database, size in SIZES.items():
        commands = [
            ("FUNCTION", "LIST", "WITHCODE"), ("GET", "@string"), ("PEXPIRETIME", "@string"), ("HGETALL", "@hash"),
            ("HGETALL", "@ttls"), ("HPEXPIRETIME", "@ttls", "FIELDS", size, *members(size)), ("SMEMBERS", "@set"),
            ("SMEMBERS", "@integers"), ("ZRANGE", "@zset", 0, -1, "WITHSCORES"), ("ZRANGE", "@union", 0, -1, "WITHSCORES"),
            ("LRANGE", "@list", 0, -1), ("LRANGE", "@sorted", 0, -1), ("GET", "@hll"), ("XRANGE", "@stream", "-", "+"),
            ("XPENDING", "@stream", "group"), ("XINFO", "GROUPS", "@stream"),
            ("JSON.GET", "@json"), ("BF.CARD", "@bloom"), ("BF.MEXISTS", "@bloom", *members(2 * size))]
        for command, reply in zip(commands, run(node, tag, database, commands)):
            in_order = {"HGETALL": pairs, "SMEMBERS": sorted, "ZRANGE": scores}.get(command[0])
            found[(database, *command[:2])] = in_order(reply) if in_order else reply
    return found
