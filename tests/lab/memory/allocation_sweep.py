"""Runs commands of every family on a node whose first, second, third ... allocation fails (lib/failing_allocator.py).

The client must get the right reply or an error, or be closed; it must not hang, and the node must not crash. After each
attempt the replica, or the AOF, has the primary's data.

allocation_sweep.py MODULE PART...: a part is a family of CASES; `sync`, a full synchronisation; `aof`, writes with an AOF
in place of the replica (last); or `replica`, in which the replica's allocations fail (alone).
"""
import os
import sys
import time

from tests.lib.cluster import Failed, Ours, end_with, expect, within
from tests.lib.failing_allocator import allocator_of
from tests.lib.resp import Client, Closed, Error, Push
from tests.lib.stock import info_fields

# Consecutive failures: one, which a retry overcomes, and enough to exhaust the retries.
RUNS = (1, 12)
LONG = "x" * 5000
WORDS = {"LONG": [LONG], "HUGE": [LONG * 15], "SLICED": [LONG * 27], "MANY": ["m%d" % i for i in range(20)],
         "CROWD": list(range(4000)), "WIDE": ["%070d" % i for i in range(4)], "SCORED": [w for i in range(4) for w in (i, "%070d" % i)]}
STREAM = "XADD x 1-1 a 1; XADD x 2-1 b LONG; XGROUP CREATE x g 0"
LIBRARY = "#!lua name=lib\nredis.register_function('put', function(k, a) return redis.call('rpush', k[1], a[1]) end)"
WORDS.update(LIBRARY=[LIBRARY], COPY_LIST=["return redis.call('rpush', KEYS[2], unpack(redis.call('lrange', KEYS[1], 0, -1)))"],
             ENCODE=["return {cjson.encode({ARGV[1]}), cmsgpack.pack(ARGV), redis.sha1hex(ARGV[1])}"])
WORDS.update(CALL=["return redis.call(unpack(ARGV))"],
             DOCUMENT=['{"n":1,"a":[%s]}' % ",".join('{"n":%d,"s":"%s"}' % (i, LONG[:1000 * i]) for i in range(6))])

# (commands that prepare, commands under test); "~" in front: the replies differ from run to run, or may have fewer entries.
CASES = {
    "strings": [
        ("", "SET s LONG EX 1000; GET s"), ("SET s HUGE", "APPEND s LONG; SETRANGE s 40000 LONG; GET s"), ("", "SET s SLICED"),
        ("", "MSET MANY; MGET MANY"), ("SET n 1", "INCR n; INCRBYFLOAT n 0.5; GETEX n EX 1000; GETDEL n"),
        ("SET a LONG", "SETBIT b 90000 1; BITOP OR c a b; BITFIELD c SET u8 200000 1"),
        ("SET a abcdef; SET b badcfe", "LCS a b IDX"), ("PFADD p a", "PFADD q MANY; PFMERGE p q; PFCOUNT p"),
        ("SET n 1", "INCREX n BYINT 5 EX 1000; INCREX f BYFLOAT 0.5"),
        ("SET s a", "GETSET s HUGE; GETRANGE s 1 70000; SETEX t 1000 LONG; MSETNX u 1 v LONG; SET s b KEEPTTL GET")],
    "hashes": [
        ("HSET h a 1", "HSET h WIDE; HGETALL none; HINCRBYFLOAT h a 0.5"), ("HSET h a 1 b 2", "HDEL h a b"),
        ("HSET h a 1 b 2", "HEXPIRE h 1000 FIELDS 2 a b; HPERSIST h FIELDS 1 a"),
        ("HSET h a 1", "HSETEX h EX 1000 FIELDS 2 WIDE; HGETDEL h FIELDS 1 a"),
        ("HSET h WIDE a 1", "HGETEX h EX 1000 FIELDS 1 a; HINCRBY h a 1; HSETNX h b LONG; HMGET h MANY"),
        ("HSET h MANY", "~HSCAN h 0; HRANDFIELD h 5"), ("HSET h CROWD", "~HRANDFIELD h 5; HSCAN h 0; HKEYS h")],
    "lists": [
        ("RPUSH l a", "RPUSH l LONG LONG LONG b; LRANGE l 0 -1"), ("RPUSH l a b c", "LINSERT l AFTER a HUGE; LSET l 0 LONG"),
        ("RPUSH l LONG b", "LMOVE l k LEFT RIGHT; BLMOVE l k LEFT LEFT 0"), ("RPUSH l MANY", "LTRIM l 2 -3; LMPOP 1 l LEFT COUNT 3"),
        ("RPUSH l a b a", "LREM l 0 a; LPOS l b COUNT 0"), ("", "BLPOP MANY 0.001"),
        ("RPUSH l CROWD", "LPUSH l CROWD; LRANGE l 0 -1; LPOP l 3000")],
    "sets": [
        ("SADD s 1", "SADD s 2 70000 WIDE"), ("SADD s WIDE; SADD t 1", "SMOVE t s 1; SUNIONSTORE u s t; SINTERCARD 2 s u"),
        ("SADD s 1 2; SADD t 3", "SMOVE s t 1; SDIFF s t"), ("SADD s MANY", "~SPOP s 15; SRANDMEMBER s 3; SSCAN s 0"),
        ("SADD s 1 2 3; SADD t 1 2; SADD u 1", "SINTER s t u; SDIFF s u t"),
        ("SADD s 1; SADD t 2 1 a", "SADD s 2 b; SINTERSTORE i s t; SADD t WIDE"),
        ("CONFIG SET set-max-listpack-entries 0; SADD s CROWD; SADD t 1 2 a",
         "SINTERSTORE i s t; SDIFFSTORE d t s; SREM s 1; SMISMEMBER s MANY")],
    "zsets": [
        ("ZADD z 9 a", "ZADD z SCORED; ZINCRBY z 1 a; ZRANGE z 0 -1 WITHSCORES"),
        ("ZADD z SCORED; ZADD y 1 a", "ZUNIONSTORE u 2 z y; ZRANGESTORE r u 0 2; ZINTER 2 u r"),
        ("ZADD z 1 a 2 b 3 c", "ZADD z 100000.5 a; ZPOPMIN z; ZREMRANGEBYRANK z 0 0"),
        ("ZADD z 5 a", "ZADD z 9 b 1 c 2 d 0 c SCORED; ZRANGE z 0 -1 WITHSCORES"),
        ("GEOADD g 1 1 a", "GEOADD g 1.1 1 b 1.2 1 c; GEOSEARCHSTORE d g FROMMEMBER a BYRADIUS 99 km ASC"),
        ("GEOADD g 1 1 a 2 2 b", "GEOSEARCHSTORE d g BYPOLYGON 3 0 0 5 0 2 5; ZUNIONSTORE u 2 g d AGGREGATE COUNT"),
        ("GEOADD g 1 1 a; SET d x; SET u x", "GEOSEARCHSTORE d g BYPOLYGON 3 0 0 5 0 2 5; ZUNIONSTORE u 1 g AGGREGATE COUNT"),
        ("SADD s MANY WIDE; SADD t WIDE; ZADD y 1 m1", "ZDIFF 6 s t y t y t; ZDIFF 3 y s t"),  # merges the others, or sorts them
        ("ZADD z SCORED; SADD s a", "~ZDIFFSTORE d 2 z s; ZRANDMEMBER z 1; ZSCAN z 0; BZMPOP 0 1 z MIN COUNT 2")],
    "streams": [
        (STREAM, "XADD x MAXLEN 2 3-1 c LONG; XRANGE x - +; XDEL x 2-1"),
        (STREAM, "~XREADGROUP GROUP g c STREAMS x >; XACK x g 1-1"),
        (STREAM + "; XREADGROUP GROUP g c STREAMS x >", "~XCLAIM x g d 0 1-1 2-1; XAUTOCLAIM x g e 0 0"),
        (STREAM + "; XADD x 9000000000000 a 1", "XADD x IDMP p LONG * a 1; XADD x IDMPAUTO q * b LONG; COPY x y"),
        (STREAM + "; XADD x 9000000000000 a 1", "XCFGSET x IDMP-MAXSIZE 1; XIDMPRECORD x p i 9000000000000"),
        (STREAM, "XNACK x g FAIL IDS 2 1-1 2-1 FORCE; XTRIM x MAXLEN 1 DELREF; XADD x ACKED MAXLEN 0 3-1 c LONG"),
        (STREAM, "XTRIM x MINID 2; XSETID x 9-9; COPY x y; XINFO STREAM y FULL"),
        ("", "XGROUP CREATE y g $ MKSTREAM; XGROUP CREATECONSUMER y g c; XREAD BLOCK 1 STREAMS y $")],
    "bloom": [
        ("", "BF.INSERT f CAPACITY 2 ITEMS MANY; BF.SCANDUMP f 0; BF.INSERT g NONSCALING CAPACITY 2 ITEMS a b a"),
        ("BF.INSERT f CAPACITY 200000 ITEMS a", "COPY f g; BF.MADD f b c; BF.LOADCHUNK g 9000 LONG; BF.MEXISTS f a b c d"),
        ("BF.INSERT f CAPACITY 9000 ITEMS a", "EVAL CALL 1 f BF.ADD f b; DUMP f; RESTORE g 0 DUMPEDFILTER")],
    "json": [
        ("", "JSON.SET j $ DOCUMENT; JSON.NUMINCRBY j $..n 1; JSON.GET j $.a[0] $.n"),
        ('JSON.SET j $ {"a":[],"s":"x"}', 'JSON.STRAPPEND j $.s "y"; JSON.ARRAPPEND j $.a DOCUMENT; JSON.ARRPOP j $.a'),
        ("JSON.SET j $ DOCUMENT", 'COPY j k; JSON.MERGE j $ {"n":null,"o":{"p":1}}; JSON.DEL k $.a[?(@.n>2)]'),
        ("JSON.SET j $ DOCUMENT", "JSON.MSET j $.a[1] 2 k $ DOCUMENT j $.b 3; JSON.MGET j k $.n; JSON.CLEAR k $.a"),
        ("JSON.SET j $ DOCUMENT", "EVAL CALL 1 j JSON.ARRTRIM j $.a 1 4; DUMP j; RESTORE k 0 DUMPEDDOCUMENT")],
    "keys": [
        ("RPUSH l 3 1 2", "SORT l STORE d; SORT l BY w* GET #"), ("HSET h WIDE", "COPY h i; RENAME i j; MOVE j 1; EXPIRE h 1000"),
        ("MSET MANY", "~KEYS *; SCAN 0; RANDOMKEY; DEL MANY"), ("RPUSH l LONG a", "DUMP l; UNLINK l"),
        ("", "RESTORE r 1000000 DUMPED; GETEX none; PERSIST r"), ("ZADD z SCORED; SADD s WIDE", "COPY z y; COPY s t"),
        ("", "RESTORE r 0 DUMPEDTTL"),
        ("MSET MANY", "SWAPDB 0 1; FLUSHDB; FLUSHALL")],
    "sessions": [
        ("RPUSH l a", "WATCH l s; MULTI; RPUSH l LONG LONG; SET s 1; LRANGE l 0 -1; EXEC"),
        ("", "HELLO 3 SETNAME name; SUBSCRIBE c; PSUBSCRIBE c*; PUBLISH c LONG; PUBSUB CHANNELS; RESET"),
        ("SET s 1", "HELLO 3; CLIENT TRACKING ON; GET s; SET s 2; CLIENT TRACKING OFF; CLIENT TRACKING ON BCAST PREFIX s"),
        ("", "~CLIENT LIST; CLIENT KILL ID 999999; CLIENT UNBLOCK 999999; CLIENT PAUSE 0; WAIT 0 1; MONITOR")],
    "scripts": [
        ("RPUSH l LONG a", "EVAL COPY_LIST 2 l k"), ("", "EVAL ENCODE 0 LONG"),
        ("FUNCTION FLUSH", "FUNCTION LOAD LIBRARY; FCALL put 1 l LONG; FUNCTION DUMP")],
    "admin": [
        ("", "~INFO everything"), ("", "CONFIG SET timeout 0 masteruser LONG; CONFIG GET timeout; CONFIG RESETSTAT"),
        ("HOTKEYS STOP; HOTKEYS RESET", "~HOTKEYS START METRICS 2 CPU NET; GET s; HOTKEYS GET; HOTKEYS STOP"),
        ("HOTKEYS STOP; CONFIG SET client-stats-enabled yes", "~PING; CLIENT INFO; CONFIG SET client-stats-enabled no"),
        ("", "~ACL SETUSER u on >p ~a* +get; AUTH u wrong; ACL LOG; ACL LIST; ACL DELUSER u"),
        ("SET s 1", "~SLOWLOG GET; LATENCY HISTOGRAM get; MEMORY USAGE s; COMMAND GETKEYS MSET MANY; DEBUG DIGEST")],
    "saving": [("HSET h WIDE; SET s HUGE", "SAVE"), ("RPUSH l a", "DEBUG RELOAD")],
}
NO_FIXED_REPLY = ("HELLO", "MONITOR")


def parse(text):
    return [[w for word in command.split() for w in WORDS.get(word, [word])] for command in text.split(";") if command]


def connect(node):
    client = Client("10.77.0.%d" % node, timeout=30)
    client.call("PING")
    return client


def crash_reports():
    reports = ""
    for node in (1, 2):
        with open(os.path.join(os.environ["LAB_DIR"], "node-%d" % node, "slotwire.log"), errors="replace") as log:
            reports += log.read().partition("BUG REPORT START")[2][:1500]
    return reports


def has_error(reply):
    return isinstance(reply, Error) or (isinstance(reply, list) and any(map(has_error, reply)))


def run(client, commands):
    """Returns the replies, up to the first error or until the client is closed."""
    replies = []
    try:
        for command in commands:
            reply = client.call(*command)
            while isinstance(reply, Push) and b"subscribe" not in reply[0]:
                reply = client.read()
            if has_error(reply) and command[0] != "AUTH":
                break
            replies.append(None if command[0] in NO_FIXED_REPLY else reply)
    except (Closed, ConnectionError):
        pass
    client.close()
    return replies


class Sweep:
    def __init__(self, module, node):
        self.allocator = allocator_of(Ours(node), module)
        self.clients = {}
        self.attempts = 0
        self.copy_agrees = self.replica_agrees
        self.began = time.monotonic()
        self.admin_call(1, "CONFIG", "SET", "stop-writes-on-bgsave-error", "no")
        self.admin_call(1, "HSET", "h", *WORDS["WIDE"])
        WORDS["DUMPED"] = [self.admin_call(1, "DUMP", "h")]
        self.admin_call(1, "HPEXPIREAT", "h", 4102444800000, "FIELDS", 1, WORDS["WIDE"][0])
        WORDS["DUMPEDTTL"] = [self.admin_call(1, "DUMP", "h")]
        for name, write in ("DUMPEDFILTER", "BF.INSERT %s CAPACITY 9 ITEMS MANY"), ("DUMPEDDOCUMENT", "JSON.SET %s $ DOCUMENT"):
            self.admin_call(1, *parse(write % name)[0])
            WORDS[name] = [self.admin_call(1, "DUMP", name)]
        self.follow()

    def follow(self):
        """After a detour to another port, the replica reconnects immediately and keeps its offset."""
        for port in 1, 6379:
            self.admin_call(2, "REPLICAOF", "10.77.0.1", port)

    def admin_call(self, node, *command):
        """Runs a command on the admin connection. Each late allocation failure may close one connection."""
        for last in [False] * max(RUNS) + [True]:
            try:
                if node not in self.clients:
                    self.clients[node] = connect(node)
                return self.clients[node].call(*command)
            except (Closed, ConnectionError):
                self.clients.pop(node, None)
                if last:
                    raise
        return None

    def replica_agrees(self, what):
        """Once the replica has acknowledged a later write, its data must be the primary's."""
        self.attempts += 1
        end = time.monotonic() + 60
        while (self.admin_call(1, "SET", "mark", self.attempts) != b"OK" or self.admin_call(1, "WAIT", 1, 20) != 1 or
               self.admin_call(2, "GET", "mark") != b"%d" % self.attempts):
            if time.monotonic() > end:
                raise Failed("%s: the replica does not catch up" % what)
            if self.admin_call(2, "ROLE")[3:4] == [b"connect"]:
                self.follow()
        self.allocator.stop()
        expect("%s: the replica's digest" % what, self.admin_call(2, "DEBUG", "DIGEST"), self.admin_call(1, "DEBUG", "DIGEST"))

    def aof_agrees(self, what):
        def settled():
            now = info_fields(self.admin_call(1, "INFO", "persistence"))
            return (now["aof_rewrite_in_progress"] == now["aof_rewrite_scheduled"] == "0" and
                    now["aof_last_write_status"] == "ok" and now.get("aof_has_dataset") == "1")
        within(60, "the AOF is complete", settled)
        digest = self.admin_call(1, "DEBUG", "DIGEST")
        expect("%s: DEBUG LOADAOF" % what, self.admin_call(1, "DEBUG", "LOADAOF"), b"OK")
        expect("%s: the AOF's digest" % what, self.admin_call(1, "DEBUG", "DIGEST"), digest)

    def attempt(self, case, nth, run_length, on_replica):
        """Returns the replies, and whether an allocation has failed."""
        for command in parse("FLUSHALL;" + case[0]):
            expect("preparing %s" % command[0], has_error(self.admin_call(1, *command)), False)
        if on_replica:
            self.replica_agrees("before %s" % case[1])
        client, before = connect(1), self.allocator.failures
        if nth:
            self.allocator.fail(nth, run_length)
        try:
            replies = run(client, parse(case[1].lstrip("~")))
        except TimeoutError:
            raise Failed("%s hangs when allocation %d fails (%d in a row)" % (case[1], nth, run_length)) from None
        if on_replica:
            self.replica_agrees("%s, with the replica's allocation %d failing" % (case[1], nth))
        self.allocator.stop()
        return replies, self.allocator.failures > before

    def full_sync(self, growth):
        """Sweeps the allocations of a full resync, on the node that has the failing allocator."""
        for command in parse("FLUSHALL; HSET h WIDE; SET s HUGE; RPUSH l LONG; ZADD z SCORED; " + STREAM):
            self.admin_call(1, *command)
        nth, failed = 1, True
        while failed:
            self.admin_call(2, "REPLICAOF", "NO", "ONE")
            self.admin_call(2, "FLUSHALL")
            before = self.allocator.failures
            self.allocator.fail(nth)
            self.follow()
            self.replica_agrees("a full synchronisation, with allocation %d failing" % nth)
            failed = self.allocator.failures > before
            nth += 1 + int(nth * growth)

    def with_aof(self):
        self.admin_call(2, "REPLICAOF", "NO", "ONE")
        self.admin_call(1, "CONFIG", "SET", "appendonly", "yes")
        self.copy_agrees = self.aof_agrees
        for case in (CASES["sets"][0], CASES["sessions"][0], ("SET s 1", "~BGREWRITEAOF; SET s 2")):
            self.case(case)

    def case(self, case, on_replica=False):
        print("%.1f %s" % (time.monotonic() - self.began, case[1]), flush=True)
        right, _ = self.attempt(case, 0, 0, False)
        expect("%s: replies without failures" % case[1], len(right), len(parse(case[1])))
        for run_length in RUNS:
            nth, failed = 1, True
            while failed:
                what = "%s, with allocation %d failing (%d in a row)" % (case[1], nth, run_length)
                replies, failed = self.attempt(case, nth, run_length, on_replica)
                self.copy_agrees(what)
                if not case[1].startswith("~"):
                    expect(what, replies, right[:len(replies)])
                nth += 1 + nth // 12


def main():
    parts = sys.argv[2:]
    sweep = Sweep(sys.argv[1], 2 if parts == ["replica"] else 1)
    for part in parts:
        if part == "replica":
            for family in ("lists", "zsets", "sessions", "scripts", "bloom", "json"):
                sweep.case(CASES[family][0], on_replica=True)
            sweep.full_sync(0.1)
        elif part == "sync":
            sweep.full_sync(0.7)  # a primary pauses for seconds after each snapshot that fails
        elif part == "aof":
            sweep.with_aof()
        else:
            for case in CASES[part]:
                sweep.case(case)
        print("%s: %d failed allocations so far" % (part, sweep.allocator.failures), flush=True)
    expect("allocations have failed", sweep.allocator.failures > 0, True)
    sweep.admin_call(2, "REPLICAOF", "NO", "ONE")
    return 0


try:
    end_with(main)
except (OSError, Closed) as e:
    sys.exit("FAIL: %r\n%s" % (e, crash_reports()))
