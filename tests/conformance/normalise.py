"""What may differ between two correct servers: the order of unordered things, and time that passed."""
from tests.conformance import oracle
from tests.conformance.corrected import is_corrected
from tests.lib.resp import Error, Map, Set

# The order of elements is the server's own business; every reply of the command is a set of things.
UNORDERED = {b"KEYS", b"SMEMBERS", b"SINTER", b"SUNION", b"SDIFF", b"HKEYS", b"HVALS", b"SPOP", b"SRANDMEMBER"}
PAIRS = {b"HGETALL"}
SCANS = {b"SCAN", b"SSCAN", b"HSCAN", b"ZSCAN"}
CLOCKS = {b"TTL": 2, b"PTTL": 2000, b"EXPIRETIME": 2, b"PEXPIRETIME": 2000}


def sortable(x):
    return repr(x)


def flat_pairs(items):
    if isinstance(items, Map):
        return sorted(items, key=sortable)
    return sorted(zip(items[::2], items[1::2]), key=sortable)


# What XINFO says of clocks, of an index that is each server's own, and of how far groups are: 7.0 counts what was trimmed.
INFO_OWN = (b"radix-tree-nodes", b"seen-time", b"active-time", b"idle", b"inactive", b"entries-read", b"lag")


def without_times(rows):
    """The last but one of a row tells when an entry was delivered, or how long ago."""
    return [row[:-2] + [0, row[-1]] for row in rows]


def stream_info(reply):
    if isinstance(reply, Map):
        pairs = [(k, v) for k, v in reply]
    elif isinstance(reply, list) and len(reply) % 2 == 0 and all(isinstance(k, bytes) for k in reply[::2]):
        pairs = list(zip(reply[::2], reply[1::2]))
    else:
        return [stream_info(x) for x in reply] if isinstance(reply, list) else reply
    if not any(k in (b"length", b"pending") for k, _ in pairs):
        return reply  # fields of an entry
    return [(k, 0 if k in INFO_OWN else without_times(v) if k == b"pending" and isinstance(v, list) else stream_info(v)) for k, v in pairs]


def normalise(command, reply):
    name = command[0].upper()
    if isinstance(reply, Error) or reply is None:
        return reply
    if name == b"XINFO":
        return stream_info(reply)
    if name == b"XPENDING" and len(command) > 3 and isinstance(reply, list):
        return without_times(reply)
    if name in UNORDERED and isinstance(reply, list):
        return sorted(reply, key=sortable)
    if name in (b"SORT", b"SORT_RO") and isinstance(reply, list) and any(isinstance(x, bytes) and b"\0" in x for x in reply):
        return sorted(reply, key=sortable)  # texts are compared up to a zero byte, and may be equal
    if name in PAIRS and isinstance(reply, list):
        return flat_pairs(reply)
    if name in (b"HRANDFIELD", b"ZRANDMEMBER") and isinstance(reply, list):
        if reply and isinstance(reply[0], list):
            return sorted(reply, key=sortable)
        with_values = command[-1].upper() in (b"WITHVALUES", b"WITHSCORES")
        return flat_pairs(reply) if with_values else sorted(reply, key=sortable)
    if name in SCANS and isinstance(reply, list) and len(reply) == 2:
        items = reply[1]
        names_only = {b"NOVALUES", b"NOSCORES"} & {word.upper() for word in command[3:]}
        return [reply[0], flat_pairs(items) if name in (b"HSCAN", b"ZSCAN") and not names_only else sorted(items, key=sortable)]
    return reply


def equal(command, ours, theirs, apart_ms=0):
    """apart_ms: how long after one server the other may have been given the same command."""
    name = command[0].upper()
    ours, theirs = oracle.comparable(name, ours, theirs)
    if name in CLOCKS and isinstance(ours, int) and isinstance(theirs, int) and min(ours, theirs) >= 0:
        return abs(ours - theirs) <= CLOCKS[name] + (apart_ms if name[0:1] == b"P" else apart_ms / 1000)
    if name == b"OBJECT" and command[1:2] and command[1].upper() == b"REFCOUNT" and isinstance(ours, int) and isinstance(theirs, int):
        return True  # how Redis shares an object for a moment is its own business
    a, b = normalise(command, ours), normalise(command, theirs)
    return type(ours) is type(theirs) and repr(a) == repr(b) or is_corrected(command, ours, theirs)
