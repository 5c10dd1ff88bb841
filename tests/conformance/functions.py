#!/usr/bin/env python3
"""Compares FUNCTION and FCALL with redis-server. Libraries must replicate in both directions and survive a reload.

usage: functions.py OURS_HOST REDIS_HOST REDIS_PORT"""
import re
import sys
import time

from tests.conformance import oracle
from tests.lib.resp import Client

HEAD = "#!lua name=lib\n"
DUMP_FOOTER_BYTES = 10  # RDB version and checksum


def register(body, name="f"):
    return f"redis.register_function('{name}', function(keys, args) {body} end)"


# Function bodies.
BODIES = [
    "return {#keys, #args, keys[1], args[1]}", "return redis.call('SET', keys[1], args[1])", "return redis.call('GET', 'other')",
    "return KEYS", "return ARGV", "x = 1", "return nope", "return redis.foo", "redis.x = 1", "error('a')", "error({err='MY x'})",
    "return redis.pcall('nope')", "return redis.call('INCR', keys[1])", "return {ok='fine'}", "return {err='X bad'}",
    "return type(redis.breakpoint)", "return type(redis.register_function)", "return redis.sha1hex('')",
    "redis.setresp(3) return redis.call('HGETALL', 'none')", "return _G.KEYS", "_G.x = 1", "return loadstring('return nope')()",
    "return tostring(pcall(redis.call, 'nope'))", "return redis.call('FCALL', 'f', 0)", "return #cjson.encode({1})",
    "local t = {} for k in pairs(_G) do if k ~= 'os' and k ~= 'server' then t[#t + 1] = k end end table.sort(t) return t",
    "local t = {} for k in pairs(redis) do t[#t + 1] = k end table.sort(t) return t",
]
# Library code that runs at load time, when most of the API is unavailable.
CODES = [
    "", "nonsense", "(", "\x1bLua", "x = 1", "return _G", "error('a')", "local a = string", "redis.call('ping')", "redis.x = 1", "pcall(redis.nope)",
    "for k in redis do end", "redis.log(redis.LOG_DEBUG, 'x')", "redis.log()", "local a = ('x'):rep(3) " + register("return a"),
    "redis.register_function()", "redis.register_function(1)", "redis.register_function({}, 2)", "redis.register_function('a', 2)",
    "redis.register_function(1, 2, 3)", "redis.register_function(5, function() end)", "redis.register_function('a-b', function() end)",
    "redis.register_function('', function() end)", register("") + register(""), "redis.register_function{}", "redis.register_function{x=1}",
    "redis.register_function{1}", "redis.register_function{[{}]=1}", "redis.register_function{function_name='a'}",
    "redis.register_function{callback=function() end}", "redis.register_function{function_name={}}", "redis.register_function{description={}}",
    "redis.register_function{callback=1}", "redis.register_function{flags=1}", "redis.register_function{flags={'x'}}",
    "redis.register_function{flags={{}}}", "while true do end",
    "redis.register_function{FUNCTION_NAME='q', description='d', callback=function() return 1 end, flags={'no-writes', 'ALLOW-oom'}}",
]
HEADS = ["", "x", "#!", "#!lua", "#!lua\n", "#!\n", "#!js name=a\n", "#!lua name=a name=b\n", "#!lua a=b name=c\n", "#!lua name=a-b\n", "#!lua name=\n",
         "#!lua \t NAME=lib\r\n" + register("return 1")]
BAD_WORDS = [
    ["LOAD"], ["LOAD", "x", "y"], ["LOAD", "REPLACE"], ["LOAD", HEAD], ["LOAD", "#!lua name=b\n" + register("")], ["DELETE", "none"], ["DELETE"],
    ["FLUSH", "x"], ["FLUSH", "x", "y"], ["LIST", "x"], ["LIST", "LIBRARYNAME"], ["LIST", "LIBRARYNAME", "x*"], ["RESTORE", "x"], ["NONE"], ["STATS"],
    ["DUMP"], ["KILL"], ["LIST", "WITHCODE", "LIBRARYNAME", "l?b"],
]
CALLS = [["FCALL", "none", "0"], ["FCALL", "none", "x"], ["FCALL", "f", "x"], ["FCALL", "f", "-1"], ["FCALL", "f", "1"], ["FCALL", "F", "0"],
         ["FCALL_RO", "f", "0"], ["FCALL", "f"]]
FLAGS = ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"]


def replies():
    """Yields the commands whose replies are compared, in order."""
    for body in BODIES:
        if oracle.omits_script(body):
            continue
        yield ["FUNCTION", "LOAD", "REPLACE", HEAD + register(body)]
        for _ in range(3):  # the first call claims the whole keyspace, later ones only their keys
            yield ["FCALL", "f", "1", "k", "v"]
    yield ["FUNCTION", "FLUSH"]
    for code in CODES:
        yield ["FUNCTION", "LOAD", "REPLACE", HEAD + code]
    yield ["FUNCTION", "LIST", "WITHCODE"]
    yield ["FUNCTION", "FLUSH", "ASYNC"]
    for head in HEADS:
        yield ["FUNCTION", "LOAD", "REPLACE", head]
    for words in BAD_WORDS:
        yield ["FUNCTION", *words]
    yield from CALLS
    for flag in FLAGS:
        yield ["FUNCTION", "LOAD", "REPLACE", HEAD + f"redis.register_function{{function_name='f', flags={{'{flag}'}}, callback=function() "
               "return redis.call('SET', 'a', 'b') end}"]
        yield ["FUNCTION", "LIST"]
        yield ["FCALL", "f", "0"]
        yield ["FCALL_RO", "f", "0"]


def compare_replies(ours, theirs):
    different = 0
    for words in replies():
        got, want = oracle.in_its_words(ours.call(*words)), theirs.call(*words)
        if words == ["FUNCTION", "DUMP"] and oracle.differs("rdb_version"):
            got, want = got[:-DUMP_FOOTER_BYTES], want[:-DUMP_FOOTER_BYTES]
        got, want = repr(got), repr(want)
        if got != want:
            different += 1
            print(f"{words}\n  ours   {got[:300]}\n  theirs {want[:300]}")
    return different


def monitored(host, port):
    """Returns the MONITOR lines of some scripts, without timestamps and addresses."""
    client, monitor = Client(host, port), Client(host, port)
    assert monitor.call("MONITOR") == b"OK"
    for words in (["FUNCTION", "LOAD", "REPLACE", HEAD + register("redis.call('SET', keys[1], 1) return redis.call('GET', keys[1])")],
                  ["FCALL", "f", "1", "shown"], ["FCALL", "f", "1", "shown"], ["EVAL", "return redis.call('INCR', 'undeclared')", "0"],
                  ["EVAL_RO", "redis.call('SELECT', 1) return redis.pcall('GET', 'x', 'y')", "0"], ["MULTI"], ["FCALL", "f", "1", "shown"],
                  ["EXEC"], ["ECHO", "last"]):
        client.call(*words)
    lines = []
    while not lines or b'"last"' not in lines[-1]:
        lines.append(re.sub(rb"^\S+ \[(\d+) (lua)?[^]]*\]", rb"\1 \2", monitor.read()))
    return lines


def wait_for(what, check):
    until = time.monotonic() + 30
    while not check():
        if time.monotonic() > until:
            sys.exit(f"{what}: it does not come")
        time.sleep(0.05)


def libraries(server):
    """Returns the name, functions and code of each library, sorted, because neither server guarantees an order."""
    return sorted((name, sorted(map(repr, functions)), code)
                  for _, name, _, _, _, functions, _, code in server.call("FUNCTION", "LIST", "WITHCODE"))


def counted(server):
    """Returns the number of functions from INFO, which does not look any of them up by name."""
    return int(re.search(rb"number_of_functions:(\d+)", server.call("INFO", "memory"))[1])


ON_REPLICA = [
    ["FCALL", "w", "1", "k"], ["FCALL_RO", "w", "1", "k"], ["FCALL", "r", "1", "k"], ["FCALL_RO", "r", "1", "k"], ["FUNCTION", "FLUSH"],
    ["FUNCTION", "LOAD", HEAD + register("")], ["FUNCTION", "DELETE", "lib"], ["FUNCTION", "RESTORE", "x"], ["FUNCTION", "STATS"],
    ["EVAL", "return redis.call('SET', KEYS[1], 1)", "1", "k"], ["EVAL", "return redis.call('GET', KEYS[1])", "1", "k"],
    ["EVAL", "#!lua\nreturn 1", "0"], ["EVAL", "#!lua flags=no-writes\nreturn 1", "0"],
]


def follow(primary, replica, address, name):
    """Replicates libraries loaded before and after the full resync. Returns the replica's replies to ON_REPLICA."""
    primary.call("FUNCTION", "FLUSH")
    replica.call("FUNCTION", "FLUSH")
    primary.call("FUNCTION", "LOAD", HEAD + register("return redis.call('INCR', keys[1])"))
    dump = primary.call("FUNCTION", "DUMP")
    replica.call("REPLICAOF", *address)
    wait_for(f"{name}: the full synchronisation", lambda: b"master_link_status:up" in replica.call("INFO", "replication"))
    assert counted(replica) == 1
    assert libraries(replica) == libraries(primary) != []
    primary.call("FCALL", "f", "1", "counter")
    for words in (["LOAD", "#!lua name=b\n" + register("return 7", "g")], ["DELETE", "lib"], ["RESTORE", dump], ["FLUSH"],
                  ["RESTORE", dump, "FLUSH"], ["LOAD", "REPLACE", HEAD + register("return redis.call('GET', keys[1])")]):
        primary.call("FUNCTION", *words)
        wait_for(f"{name}: FUNCTION {words[0]}", lambda: libraries(replica) == libraries(primary))
    primary.call("FUNCTION", "LOAD", "#!lua name=r\n" + register("return redis.call('SET', keys[1], 1)", "w") +
                 " redis.register_function{function_name='r', flags={'no-writes'}, callback=function(k) return redis.call('GET', k[1]) end}")
    wait_for(f"{name}: the last library", lambda: libraries(replica) == libraries(primary))
    replica_replies = [repr(replica.call(*words)) for words in ON_REPLICA]
    replica.call("REPLICAOF", "NO", "ONE")
    got = replica.call("FCALL", "f", "1", "counter")
    assert got == b"1", got
    return replica_replies


def main():
    ours, theirs = Client(sys.argv[1], 6379), Client("127.0.0.1", int(sys.argv[3]))
    theirs.call("CONFIG", "SET", "protected-mode", "no")
    for server in ours, theirs:
        server.call("FLUSHALL")
    different = compare_replies(ours, theirs)
    got, want = monitored(sys.argv[1], 6379), monitored("127.0.0.1", int(sys.argv[3]))
    if got != want:
        different += 1
        print("MONITOR\n  ours   ", *got, "\n  theirs ", *want)
    for server in ours, theirs:
        server.call("FLUSHALL")
    want = follow(ours, theirs, (sys.argv[1], "6379"), "redis-server as a replica")
    theirs.call("FLUSHALL")
    got = follow(theirs, ours, (sys.argv[2], sys.argv[3]), "our node as a replica")
    for words, *both in zip(ON_REPLICA, got, want):
        if both[0] != both[1]:
            different += 1
            print(f"on a replica: {words}\n  ours   {both[0]}\n  theirs {both[1]}")
    before, count = libraries(ours), counted(ours)
    reloaded = ours.call("DEBUG", "RELOAD")
    assert reloaded == b"OK", reloaded
    assert counted(ours) == count > 0
    assert libraries(ours) == before != []
    assert ours.call("FCALL", "f", "1", "counter") == b"1"
    if different:
        sys.exit(f"{different} replies differ")
    print("the same replies, and the same libraries on either side")


if __name__ == "__main__":
    main()
