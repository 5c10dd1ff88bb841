"""The version of the redis-server in PATH, which is the tests' oracle, and its known differences from the node.

The node replies as Redis 7.4 does. A row of DIFFERENCES is a change in Redis, and applies if exactly one of the two servers
has it. The node has the changes up to 7.4, except those that say why it does not. Nothing else is exempt.
The rows were checked against Redis 7.0, 7.4 and 8.0, so a row may name an earlier release than the one that changed."""
import functools
import os
import re
import shutil
import subprocess
from typing import NamedTuple

from tests.lib.resp import Map, Verbatim


class Difference(NamedTuple):
    """A change in Redis, and one of these ways to compare in spite of it."""
    since: tuple
    what: str
    command: object = None  # a predicate on a command's words in upper case: the generators omit such commands
    cluster_command: object = None  # the same, only if the servers are cluster nodes
    script: str = None  # a pattern: the generators omit scripts that match it
    wording: tuple = None  # a pattern in the node's replies, and the oracle's text
    reply: tuple = None  # a pattern of command names, and a function that removes the difference from a reply
    their_reply: tuple = None  # the same, with a function of both replies that returns the oracle's without the difference
    prepare: object = None  # a function that returns the commands to send before a command
    items: set = None  # names that single tests look up with differs()
    stays: str = None  # why the node does not have a change of Redis 7.4 or earlier


def each_leaf(function, reply):
    if isinstance(reply, (list, tuple)):
        return type(reply)(each_leaf(function, element) for element in reply)
    return function(reply)


def doubles_as(form):
    """Returns a function that prints each double of a reply in this format. Short integers stay as they are."""
    def convert(leaf):
        if type(leaf) is bytes and re.fullmatch(rb"-?(\d+\.\d+(e[-+]\d+)?|\d+e[-+]\d+|\d{16,})", leaf):
            return form % float(leaf)
        return float(form % leaf) if isinstance(leaf, float) else leaf
    return functools.partial(each_leaf, convert)


def significant_digits(text):
    """Returns the digits of a number without its sign, exponent and outer zeros; or b"" if text is not a number."""
    match = re.fullmatch(rb"-?(\d+)\.?(\d*)(e[-+]\d+)?", text) if type(text) is bytes else None
    return (match[1] + match[2]).strip(b"0") if match else b""


def with_our_shortest(ours, theirs):
    """Returns theirs with our text for each double of 16 or 17 digits, if ours is the same value in its shortest form."""
    shortest = {}

    def note(leaf):
        if significant_digits(leaf) and significant_digits(leaf) == significant_digits(repr(float(leaf)).encode()):
            shortest[float(leaf)] = leaf
    each_leaf(note, ours)
    return each_leaf(lambda leaf: shortest.get(float(leaf), leaf) if len(significant_digits(leaf)) > 15 else leaf, theirs)


def without_fields(*names):
    """Returns a function that removes these fields from all maps of a reply, in RESP2 and RESP3."""
    def remove(reply):
        if isinstance(reply, Map):
            return Map((key, remove(value)) for key, value in reply if key not in names)
        if not isinstance(reply, list):
            return reply
        dropped = {at + step for at in range(0, len(reply), 2) if reply[at] in names for step in (0, 1)}
        return [remove(element) for at, element in enumerate(reply) if at not in dropped]
    return remove


def with_sorted_consumer_fields(reply):
    if isinstance(reply, Map):
        pairs = [(key, with_sorted_consumer_fields(value)) for key, value in reply]
        return Map(sorted(pairs) if any(key == b"seen-time" for key, _ in pairs) else pairs)
    if not isinstance(reply, list):
        return reply
    if b"seen-time" in reply[::2]:
        return [word for pair in sorted(zip(reply[::2], reply[1::2])) for word in pair]
    return [with_sorted_consumer_fields(element) for element in reply]


def with_our_encoding(ours, theirs):
    """Returns ours if Redis 7.2 can have that encoding for a value that has theirs in Redis 7.0."""
    small_list_or_set = ours == b"listpack" and theirs in (b"quicklist", b"hashtable")
    by_arguments = (ours, theirs) in ((b"hashtable", b"listpack"), (b"skiplist", b"listpack"), (b"hashtable", b"intset"),
                                      (b"listpack", b"intset"))
    return ours if small_list_or_set or by_arguments else theirs


def consumers_of(command):
    """Returns XGROUP CREATECONSUMER for each consumer that the command names."""
    name, words = command[0].upper(), [word.upper() for word in command]
    if name in (b"XCLAIM", b"XAUTOCLAIM") and len(command) > 3:
        return [[b"XGROUP", b"CREATECONSUMER", *command[1:4]]]
    if name == b"XREADGROUP" and b"STREAMS" in words[4:]:
        streams = command[words.index(b"STREAMS", 4) + 1:]
        return [[b"XGROUP", b"CREATECONSUMER", key, *command[2:4]] for key in streams[:len(streams) // 2]]
    return []


def fields(commands, *names):
    """Returns the items COMMAND:FIELD, such as for these fields of COMMAND INFO or COMMAND DOCS."""
    return {f"{command}:{name}" for command in commands.split() for name in names}


V7_2, V7_4, V8_0 = (7, 2), (7, 4), (8, 0)
STORED = "the node writes formats that Redis 7.0 can read"
SAME_DOCS = "Redis 7.0's COMMAND DOCS describes the same syntax"
DIFFERENCES = [
    Difference(V7_2, "doubles have their shortest form", reply=(rb"B?Z.*|EVAL", doubles_as(b"%.17g"))),
    Difference(V7_2, "doubles are printed by Grisu2", their_reply=(rb"B?Z.*|EVAL", with_our_shortest),
               stays="Grisu2 sometimes misses the shortest or the closest digits; the values are equal"),
    Difference(V7_2, "DEBUG DIGEST hashes the shortest form of scores", items={"digest:zset"},
               stays="nodes of all releases must have the same digest"),
    Difference(V7_2, "Lua numbers are passed to commands in their shortest form", script=r"1e15 \*|\* 1e15"),
    Difference(V7_2, "small lists and sets are listpacks, and the number of arguments can select the encoding",
               their_reply=(rb"OBJECT", with_our_encoding)),
    Difference(V7_2, "ZRANK and ZREVRANK take WITHSCORE", items=fields("zrank zrevrank", "arity"),
               command=lambda w: w[0] in (b"ZRANK", b"ZREVRANK") and len(w) > 3),
    Difference(V7_2, "LSET truncates its index to 32 bits in a listpack", stays="that overwrites the wrong element",
               command=lambda w: w[0] == b"LSET" and len(w) > 2 and w[2] in (b"%d" % (2**63 - 1), b"%d" % -2**63)),
    Difference(V7_2, "consumers report their last successful read",
               reply=(rb"XINFO", without_fields(b"active-time", b"inactive"))),
    Difference(V7_2, "that field changes the order of a consumer's fields in a Lua table",
               reply=(rb"XINFO", with_sorted_consumer_fields)),
    Difference(V7_2, "a read or claim without a result creates its consumer", prepare=consumers_of),
    Difference(V7_2, "XSETID rejects an ID below the last deleted one", command=lambda w: w[0] == b"XSETID"),
    Difference(V7_2, "XREAD's error text", wording=(
        rb"Unbalanced 'xread(group)?' list of streams: for each stream key an ID[^.]* must",
        b"Unbalanced XREAD list of streams: for each stream key an ID or '$' must")),
    Difference(V7_2, "scripts may call blocking commands", items={"scripts:blocking"}),
    Difference(V7_2, "a script's uncaught error keeps its line breaks", script=r"\\01[03]|(error|assert)\(.*ARGV",
               stays="a bug of Redis 7.4.7, which corrupts the protocol"),
    Difference(V7_2, "redis.set_repl's error text",
               wording=(rb"set_repl\(\) requires one argument", b"set_repl() requires two arguments")),
    *(Difference(since, "the version itself", script=r"REDIS_VERSION") for since in (V7_4, V8_0)),
    Difference(V7_2, "DUMP and FUNCTION DUMP end with a later RDB version", items={"rdb_version"},
               stays=STORED),
    Difference(V7_2, "DUMP has new types for small sets and streams, and scores in their shortest form",
               items=fields("SADD XADD ZADD", "payload"), stays=STORED),
    Difference(V7_2, "CLUSTER MEET's error texts", wording=(rb"Invalid (base|bus) port", rb"Invalid TCP \1 port")),
    Difference(V7_2, "the error for a forbidden command",
               wording=(rb"NOPERM User \S+ has no permissions", b"NOPERM this user has no permissions")),
    Difference(V7_2, "the error for a forbidden key or channel", wording=(
        rb"NOPERM No permissions to access a (key|channel)",
        rb"NOPERM this user has no permissions to access one of the \1s used as arguments")),
    Difference(V7_2, "the error for a forbidden command in a script", wording=(
        rb"ACL failure in script: User \S+ has no permissions to run the '\S+' command",
        b"The user executing the script can't run this command or subcommand")),
    Difference(V7_2, "the error for a forbidden key in a script", wording=(
        rb"ACL failure in script: No permissions to access a key",
        b"The user executing the script can't access at least one of the keys mentioned in the command arguments")),
    Difference(V7_2, "the error for a forbidden channel in a script", wording=(
        rb"ACL failure in script: No permissions to access a channel",
        b"The user executing the script can't publish to the channel mentioned in the command")),
    Difference(V7_2, "ACL DRYRUN names the user", wording=(rb"^User \S+ has no permissions", b"This user has no permissions")),
    Difference(V7_2, "NaN has no sign", script=r"double = 0/0"),
    Difference(V7_2, "COMMAND DOCS renames many arguments", items={"argument names"}, stays=SAME_DOCS),
    Difference(V7_2, "COMMAND DOCS describes arguments differently", items=fields(
        "client|kill client|list command|getkeys command|getkeysandflags config|get migrate bitop pfmerge hscan zrank "
        "zrevrank geohash geopos georadius georadiusbymember xinfo|stream psubscribe module|loadex", "arguments"),
        stays=SAME_DOCS),
    Difference(V7_2, "corrections in COMMAND DOCS", items=fields("client|pause", "since") | fields("xread", "complexity") |
               fields("georadius_ro georadiusbymember georadiusbymember_ro", "history"), stays=SAME_DOCS),
    Difference(V7_2, "deprecated commands",
               items=fields("quit psetex setex setnx", "doc_flags", "deprecated_since", "replaced_by"), stays=SAME_DOCS),
    Difference(V7_2, "COMMAND GETKEYS takes a command without arguments",
               items=fields("command|getkeys command|getkeysandflags", "arity"), stays="that is an error in both versions"),
    Difference(V7_2, "WAIT is in the category @blocking", items=fields("wait", "ACL categories"),
               stays="stored ACL rules must keep their effect"),
    Difference(V7_2, "blocking commands lose the flag noscript",
               items=fields("blpop brpop blmove brpoplpush bzpopmin bzpopmax wait", "flags")),
    Difference(V7_2, "routing tips", items=fields(
        "client|setname acl|deluser acl|save acl|setuser config|resetstat config|rewrite latency|reset randomkey scan "
        "msetnx", "tips")),
    Difference(V7_2, "commands that are allowed while loading", items=fields("cluster|shards cluster|slots", "flags")),
    Difference(V7_2, "CLUSTER MYSHARDID", items={"CLUSTER MYSHARDID"}),
    Difference(V7_2, "a push message follows the reply of its command", items={"DEBUG PROTOCOL push"}),
    Difference(V7_2, "new users have the flag sanitize-payload", items={"acl:sanitize-payload"}),
    Difference(V7_2, "command rules are printed as they were given", items={"acl:commands"}),
    Difference(V7_2, "a woken command runs again on all its keys, not only on the one that is ready",
               items={"blocking:several keys"}),
    Difference(V7_2, "SET with PXAT is propagated as the client wrote it", items={"effects:PXAT"},
               stays="both forms have the same effect"),
    Difference(V7_4, "redis.log's error text", wording=(rb"Invalid log level", b"Invalid debug level")),
    Difference(V7_4, "a list element that exceeds a listpack's limit is stored as it is", items={"plain list nodes"},
               stays=STORED),
    Difference(V7_4, "SORT in a cluster takes a pattern in the key's slot",
               cluster_command=lambda w: w[0].startswith(b"SORT") and any(
                   option in (b"BY", b"GET") and b"{" in pattern for option, pattern in zip(w, w[1:]))),
    Difference(V7_4, "the error for any other pattern gives the reason",
               wording=(rb"(denied in Cluster mode) when keys formed by the pattern may be in different slots", rb"\1")),
    Difference(V7_4, "a cluster node has only one database", cluster_command=lambda w: w[0] == b"COPY" and b"DB" in w),
    Difference(V7_4, "a negative SCAN cursor is invalid", command=lambda w: w[:2] == [b"SCAN", b"-1"]),
    Difference(V7_4, "HSCAN takes NOVALUES", command=lambda w: w[0].endswith(b"SCAN") and b"NOVALUES" in w),
    Difference(V7_4, "XREAD takes the ID +", command=lambda w: w[0].startswith(b"XREAD") and b"+" in w),
    Difference(V7_4, "the error texts for a script's keys in a cluster", wording=(
        rb"Command '\w+' in script attempted to access keys that don't hash to the same slot"
        rb"|Unable to execute command '\w+' in script because undeclared keys were accessed during rehashing of the slot",
        b"Script attempted to access a non local key in a cluster node")),
    Difference(V7_4, "Redis 7.4 rejects HEXPIRE when memory is full, and HTTL has no tips",
               items=fields("hexpire hpexpire hexpireat hpexpireat", "flags") | fields("httl hpttl", "tips"),
               stays="the node has these commands as Redis 8 corrected them"),
    Difference(V7_4, "SINTERSTORE's destination has the flag OW", items=fields("sinterstore", "key specifications"),
               stays="both flags need the same permission"),
    Difference(V8_0, "XREAD's error text names the ID +", wording=(
        rb"(Unbalanced 'xread' list of streams: for each stream key an ID) or", rb"\1, '+', or")),
    Difference(V8_0, "coordinates have their shortest form", reply=(rb"GEO.*", doubles_as(b"%.17f"))),
    Difference(V8_0, "score ranges are parsed by fast_float, which rejects leading spaces and hexadecimal numbers",
               command=lambda w: w[0].startswith(b"Z") and b" 1" in w, script=r"ZREMRANGEBYSCORE.*ARGV"),
    Difference(V8_0, "redis.acl_check_cmd checks the command's arity", script=r"acl_check_cmd"),
    Difference(V8_0, "corrected key specifications",
               items=fields("georadius georadiusbymember xread xreadgroup", "key specifications")),
    Difference(V8_0, "new INFO fields",
               items=fields("db0_distrib_strings_sizes io_thread_0 mem_replica_full_sync_buffer module", "info")),
    Difference(V8_0, "new directives",
               items=fields("cluster-compatibility-sample-ratio replica-full-sync-buffer-limit", "directive")),
    Difference(V8_0, "vector sets", items=fields(
        "VADD VCARD VDIM VEMB VGETATTR VINFO VISMEMBER VLINKS VRANDMEMBER VREM VSETATTR VSIM", "new")),
]


def is_arm64():
    with open(shutil.which("redis-server") or os.devnull, "rb") as program:
        return program.read(20)[18:] == b"\xb7\x00"  # the ELF machine type


if is_arm64():
    DIFFERENCES.append(Difference((7, 0), "a timeout that overflows is accepted", stays="the node rejects it on every CPU",
                                  command=lambda w: w[0].startswith((b"BL", b"BR", b"BZ")) and b"1E400" in w))


@functools.cache
def version():
    """Returns (major, minor) of the redis-server in PATH. Valkey counts as the Redis 7.2 that it was forked from."""
    output = subprocess.run(["redis-server", "--version"], check=True, capture_output=True, text=True).stdout
    match = re.match(r"Redis server v=(\d+)\.(\d+)", output)
    found = (int(match[1]), int(match[2])) if match else V7_2
    if found < (7, 0):
        raise SystemExit(f"the tests need redis-server 7.0 or later, but found: {output.strip()}")
    return found


def applies(row):
    node_has_it = row.since <= V7_4 and not row.stays
    return node_has_it != (row.since <= version())


@functools.cache
def rules(kind):
    """Returns this field of each difference that has it and applies to the oracle."""
    return [getattr(row, kind) for row in DIFFERENCES if applies(row) and getattr(row, kind)]


def differs(item):
    return any(item in names for names in rules("items"))


def names_with(suffix):
    """Returns each NAME of the items NAME:SUFFIX that apply to the oracle."""
    return sorted(item.removesuffix(":" + suffix) for names in rules("items") for item in names if item.endswith(":" + suffix))


def omits_command(command, kind="command"):
    return any(matches([word.upper() for word in command]) for matches in rules(kind))


def omits_script(body):
    return any(re.search(pattern, body) for pattern in rules("script"))


def prepared(commands):
    return [c for command in commands for c in [*(p for rule in rules("prepare") for p in rule(command)), command]]


def in_its_words(reply):
    """Returns the node's reply with the oracle's texts."""
    def reword(leaf):
        if not isinstance(leaf, bytes) or isinstance(leaf, Verbatim):
            return leaf
        for pattern, old in rules("wording"):
            leaf = type(leaf)(re.sub(pattern, old, leaf))
        return leaf
    return each_leaf(reword, reply) if rules("wording") else reply


def comparable(name, ours, theirs):
    """Returns both replies to the command with this upper-case name, without the known differences."""
    ours = in_its_words(ours)
    for names, convert in rules("reply"):
        if re.fullmatch(names, name):
            ours, theirs = convert(ours), convert(theirs)
    for names, convert in rules("their_reply"):
        if re.fullmatch(names, name) and repr(ours) != repr(theirs):
            theirs = convert(ours, theirs)
    return ours, theirs


def value_digest(client, key):
    """Returns DEBUG DIGEST-VALUE, or the members and scores of a sorted set if the oracle hashes them differently."""
    if differs("digest:zset") and client.call("TYPE", key) == b"zset":
        reply = doubles_as(b"%.17g")(client.call("ZRANGE", key, 0, -1, "WITHSCORES"))
        pairs = reply if isinstance(reply[0], list) else zip(reply[::2], reply[1::2])  # RESP3 or RESP2
        return repr(sorted(map(tuple, pairs))), client.call("TTL", key) == -1
    return client.call("DEBUG", "DIGEST-VALUE", key)[0]


def contents(client):
    """Returns the value_digest() of each key of each database."""
    selected = re.search(rb" db=(\d+)", client.call("CLIENT", "INFO"))[1]
    found = {}
    for db in re.findall(rb"db(\d+):", client.call("INFO", "keyspace")):
        client.call("SELECT", db)
        for key in client.call("KEYS", "*"):
            found[db, key] = value_digest(client, key)
    client.call("SELECT", selected)
    return found


def same_data(ours, theirs):
    """Returns whether the servers of these two clients have the same data."""
    if ours.call("DEBUG", "DIGEST") == theirs.call("DEBUG", "DIGEST"):
        return True
    return differs("digest:zset") and contents(ours) == contents(theirs)
