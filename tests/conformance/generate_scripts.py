"""Generates random scripts and the commands that run them.

A Request is a client command with a function that decides whether two replies to it are equivalent."""
import hashlib
import re

from tests.conformance import oracle
from tests.conformance.corrected import with_sound_range
from tests.conformance.generate import KEYS, Generator as Commands
from tests.conformance.generate_short import Short
from tests.conformance.generate_sort import with_clear_errno
from tests.conformance.normalise import equal
from tests.lib.resp import Error

FAMILIES = ["string", "generic", "expiry", "bits", "hash", "list", "set", "zset", "stream", "sort", "geo", "odd", "server"]
# Blocking commands, which never block inside a script.
BLOCKING = [[b"BLPOP", b"k1", b"k2", b"0"], [b"BRPOP", b"k3", b"1"], [b"BLMOVE", b"k1", b"k3", b"LEFT", b"RIGHT", b"0"], [b"BRPOPLPUSH", b"k2", b"k1", b"0"],
            [b"BLMPOP", b"0", b"1", b"k2", b"LEFT"], [b"BZPOPMIN", b"k4", b"0"], [b"BZPOPMAX", b"k5", b"k1", b"0"], [b"BZMPOP", b"0", b"1", b"k6", b"MIN"],
            [b"XREAD", b"BLOCK", b"0", b"STREAMS", b"k7", b"$"], [b"BLPOP", b"k1", b"-1"], [b"BLPOP", b"k1", b"x"],
            [b"WAIT", b"1", b"0"]]
ADDRESS = re.compile(rb"0x[0-9a-f]{6,}")


def text(value):
    """Returns value as a Lua string literal."""
    if isinstance(value, str):
        value = value.encode("latin1")
    return "'" + "".join(chr(c) if chr(c).isalnum() and c < 128 else f"\\{c:03d}" for c in value) + "'"


def timeless(command):
    """Removes GT and LT from relative expiry commands. A script runs twice, so the result would depend on timing."""
    return [w for w in command if w.upper() not in (b"GT", b"LT")] if command[0].upper() in (b"EXPIRE", b"PEXPIRE") else command


# ---- reply equivalence ----

def without_addresses(reply):
    if isinstance(reply, (bytes, Error)):
        return type(reply)(ADDRESS.sub(b"0x", reply))
    return type(reply)(map(without_addresses, reply)) if isinstance(reply, (list, tuple)) else reply


def same_values(ours, theirs, _apart_ms):
    if repr(ours) == repr(theirs):
        return True
    ours, theirs = oracle.comparable(b"EVAL", without_addresses(ours), without_addresses(theirs))
    return repr(ours) == repr(theirs)


class SameReplies:
    """Compares a script's result: the commands' replies, each in a table; the last reply; or the number of replies."""

    def __init__(self, commands):
        self.commands = commands

    def __call__(self, ours, theirs, apart_ms):
        if same_values(ours, theirs, apart_ms) or isinstance(ours, Error) or isinstance(theirs, Error):
            return same_values(ours, theirs, apart_ms)
        lists = isinstance(ours, list) and isinstance(theirs, list) and len(ours) == len(theirs)
        if lists and all(isinstance(a, list) and isinstance(b, list) and len(a) == len(b) <= 1 for a, b in zip(ours, theirs)) and all(equal(c, x, y, apart_ms) for c, a, b in zip(self.commands, ours, theirs) for x, y in zip(a, b)):
            return True
        return equal(self.commands[-1], ours, theirs, apart_ms)


class SameInOrder:
    """Compares the replies of a transaction one by one."""

    def __init__(self, parts):
        self.parts = parts

    def __call__(self, ours, theirs, apart_ms):
        if not isinstance(ours, list) or not isinstance(theirs, list) or not len(ours) == len(theirs) == len(self.parts):
            return same_values(ours, theirs, apart_ms)
        return all(same(a, b, apart_ms) for same, a, b in zip(self.parts, ours, theirs))


class Request:
    def __init__(self, words, same=same_values):
        self.words = words
        self.same = same


class Script:
    def __init__(self, body, keys=(), argv=(), same=same_values):
        self.body = body
        self.keys = list(keys)
        self.argv = list(argv)
        self.same = same

    def arguments(self):
        return [str(len(self.keys)), *self.keys, *self.argv]

    def words(self):
        return ["EVAL", self.body, *self.arguments()]


def script_of(rng, commands):
    """Returns a script that calls the commands with their arguments from ARGV. Most of the keys are declared."""
    keys = [word for command in commands for word in command[1:3] if word in KEYS and rng.random() < 0.8]
    lines, at = ["redis.setresp(3)"] if rng.random() < 0.15 else [], 1
    lines.append("local r = {}")
    for i, command in enumerate(commands, 1):
        lines.append("r[%d] = {redis.%s(unpack(ARGV, %d, %d))}" % (i, rng.choice(("pcall", "pcall", "pcall", "call")), at, at + len(command) - 1))
        at += len(command)
        if rng.random() < 0.1:
            lines.append(rng.choice((f"if type(r[{i}][1]) == 'table' and r[{i}][1].err then return r end", f"if not r[{i}][1] then return r end", "for i = 1, 3000 do end")))
    lines.append(rng.choice(("return r", "return r", "return r", "return r", "return r[#r][1]", "return #r")))
    return Script("\n".join(lines), keys, [word for command in commands for word in command], SameReplies(commands))


# ---- script bodies ----

class Values:
    """Lua expressions of all types: nested, sparse, and with the field names that map tables to RESP3 types."""

    def __init__(self, rng):
        self.rng = rng

    def number(self):
        r = self.rng
        return r.choice((
            lambda: str(r.randint(-5, 300)), lambda: repr(r.uniform(-1000, 1000)), lambda: f"{r.choice(('', '-'))}2^{r.randint(0, 66)}",
            lambda: r.choice(("0/0", "1/0", "-1/0", "1e300", "1e-300", "0.1", "-0", "3.99", "-3.99", "1e17", "123456789.125", "-2^63", "2^53+1")),
            lambda: r.choice(("#KEYS", "#ARGV", "tonumber(ARGV[1])", "redis.REPL_ALL", "redis.LOG_WARNING", "redis.REDIS_VERSION_NUM"))))()

    def literal(self):
        r = self.rng
        return r.choice((
            lambda: text("".join(r.choice("ab 019-+\r\n\0\xe9\"'") for _ in range(r.randint(0, 9)))),
            lambda: text(r.choice(("ERR no", "MY error", "-MY error", "one", "-one", "", "-", " ", "- a", "a\r\nb", "txt", "mkd", "12", "-7", "1.5", "a\0b c")))))()

    def string(self):
        return self.rng.choice((
            self.literal, self.literal,
            lambda: self.rng.choice(("KEYS[1]", "ARGV[1]", "ARGV[2]", "tostring(1.5)", "'a' .. 7", "redis.sha1hex('a')", "redis.REDIS_VERSION", "('x'):rep(300)"))))()

    def scalar(self):
        return self.rng.choice((
            self.number, self.number, self.string, self.string, lambda: "true", lambda: "false", lambda: "nil",
            lambda: self.rng.choice(("cjson.null", "tostring", "function() end", "redis.call", "coroutine.create(function() end)"))))()

    def key(self):
        """Keys are short, because Redis orders longer ones differently in a table."""
        r = self.rng
        return r.choice((lambda: str(r.randint(-1, 9)), lambda: str(r.randint(1, 4)), lambda: text(r.choice(("a", "b", "", "12", "\r\n"))),
                         lambda: r.choice(("true", "false", "0.5"))))()

    def list(self, depth):
        return "{" + ", ".join(self.value(depth + 1) for _ in range(self.rng.choice((0, 1, 2, 3, 5)))) + "}"

    def table(self, depth):
        """No nil values: whether such a key keeps its position depends on garbage collection."""
        count = self.rng.choice((0, 1, 2, 3, 5))
        return "{" + ", ".join(f"[{self.key()}] = {self.value(depth + 1)}" for _ in range(count)).replace("= nil", "= false") + "}"

    def named(self, depth):
        r = self.rng
        verbatim = lambda: "{format = %s, string = %s}" % (r.choice((self.string, lambda: "'txt'", lambda: "'mkd'", self.scalar))(),
                                                         (self.string if r.random() < 0.9 else self.scalar)())
        kinds = {"ok": self.string, "err": self.string, "double": self.number, "big_number": self.string, "verbatim_string": verbatim,
                 "map": lambda: self.table(depth + 1), "set": lambda: self.table(depth + 1)}
        names = r.sample(sorted(kinds), r.choice((1, 1, 1, 1, 2, 3)))
        parts = [f"{name} = {(kinds[name] if r.random() < 0.9 else lambda: self.value(depth + 1))()}" for name in names]
        return "{" + ", ".join(parts + ([self.value(depth + 1)] if r.random() < 0.2 else [])) + "}"

    def api(self, depth):
        r = self.rng
        one = self.string if r.random() < 0.8 else lambda: self.value(depth + 1)
        return r.choice((
            lambda: f"redis.error_reply({one()})", lambda: f"redis.status_reply({one()})", lambda: f"redis.sha1hex({one()})",
            lambda: "redis." + r.choice(("error_reply", "status_reply")) + r.choice(("()", "('a', 'b')", "(nil)")),
            lambda: f"redis.pcall({', '.join(self.scalar() for _ in range(r.randint(0, 3)))})",
            lambda: "redis.pcall(%s)" % r.choice(("'PING'", "'ECHO', 'a'", "'GET'", "'GET', 'nokey'", "'MGET', 'nokey', 'nokey'", "'HGETALL', 'nohash'", "'nope'",
                                                  "'EVAL', 'return 1', 0", "'MULTI'", "'SUBSCRIBE', 'a'", "'DEBUG', 'PROTOCOL', 'VERBATIM'", "'LRANGE', 'nolist', 0, -1",
                                                  "'OBJECT', 'nope', 'a'", "'OBJECT'", "'SELECT', 0", "'SELECT', 'x'", "'SELECT', -1", "'INCR', 'nokey', 1",
                                                  "'SET', 'nokey', 1, 'EX', 0", "'ZADD', 'nokey', 'x', 'y'", "'EXISTS', 'nokey', 1.5")),
            lambda: "redis.pcall('DEBUG', 'PROTOCOL', '%s')" % r.choice(
                ("string", "integer", "double", "null", "array", "set", "map", "attrib", "verbatim", "true", "false", "bignum", "none")),
            lambda: f"redis.acl_check_cmd({', '.join(r.choice((self.string, lambda: text('GET'), lambda: text('object'), self.scalar))() for _ in range(r.randint(0, 3)))})",
            lambda: r.choice(("redis.breakpoint()", "redis.replicate_commands()", "redis.debug('a')", "redis.set_repl(redis.REPL_ALL)", "redis.set_repl(9)",
                              "redis.set_repl()", "redis.setresp(2)", "redis.setresp(3)", "redis.setresp(4)", "redis.setresp('3')", "redis.setresp()",
                              "redis.setresp(2.9)", "redis.log()", "redis.log(1)", "redis.log('x', 'y')", "redis.log(9, 'y')", "redis.log(-1, 'y')",
                              "redis.log(redis.LOG_DEBUG, 'a', 1, nil, {})", "redis.log(redis.LOG_VERBOSE, 'a b')"))))()

    def value(self, depth=0):
        r = self.rng.random()
        if depth > 4 or r < 0.45:
            return self.scalar()
        if r < 0.6:
            return self.list(depth)
        if r < 0.7:
            return self.table(depth)
        if r < 0.9:
            return self.named(depth)
        if r < 0.97:
            return self.api(depth)
        return self.rng.choice(("KEYS", "ARGV", "{KEYS, ARGV}", "setmetatable({1, 2}, {__index = function() return 1 end})", "{{{{{}}}}}", "_G._VERSION",
                                "setmetatable({}, {__index = {ok = 'a'}})"))


class Statements(Values):
    """Statements that raise errors, catch them, or try to modify protected globals."""
    PROTECTED = ["x = 1", "return nope", "_G.x = 1", "KEYS = {}", "ARGV[1] = 'a' return ARGV", "KEYS.x = 1 return KEYS.x", "redis.x = 1", "redis.call = nil",
                 "string.x = 1", "rawset(_G, 'x', 1)", "rawset(redis, 'x', 1)", "setmetatable(_G, {})", "setmetatable(redis, nil)", "return getmetatable(_G)",
                 "getmetatable('').__index = nil", "return getmetatable('').__index == string", "setfenv(1, {}) return 1", "setfenv(0, {}) return 1",
                 "setfenv(1, {}) return redis", "getfenv(0).x = 1", "return getfenv(1) == _G", "return rawget(_G, 'x')", "_G.tostring = nil",
                 "return loadstring('x = 1')()", "return loadstring('return (')", "return loadstring('return KEYS')()", "function f() end", "local function f() return f end",
                 "return redis.nope", "return redis.nope()", "return _G.redis.call('PING')", "return math.x", "math.pi = 3", "return ('x'):nope()", "return nope.nope",
                 "return #nil", "return {} + 1", "return {} < {}", "return 1 .. {}", "local a a()", "return redis()", "for i in 1 do end", "return unpack({}, 1, 1e8)",
                 "local t = {} t[nil] = 1", "table.insert(_G, 1)", "table.insert(KEYS, 'a') return KEYS", "return type(debug)", "return print", "return io",
                 "return next(_G) ~= nil", "return select('#', redis.log(0, 'a'))", "return ...", "return collectgarbage('count') > 0", "return type(__redis__err__handler)",
                 "return coroutine.wrap(function() return redis.call('PING') end)()", "return coroutine.wrap(function() redis.call('nope') end)()",
                 "return coroutine.resume(coroutine.create(function() error({err = 'X a'}) end))", "coroutine.yield(1)", "return (", "return 1 1", "goto x", "\x1bLua"]

    def error_value(self, is_caught):
        """Redis crashes on an uncaught error table without a message, so those are generated only if is_caught."""
        if is_caught:
            return self.value(2)
        return self.rng.choice((self.scalar, lambda: f"{{err = {self.literal()}, [1] = {self.scalar()}}}", lambda: f"redis.error_reply({self.string()})"))()

    def failing(self, is_caught):
        r = self.rng
        return r.choice((
            lambda: f"error({self.error_value(is_caught)})", lambda: f"error({self.error_value(is_caught)}, {r.randint(0, 3)})", lambda: "error()",
            lambda: f"assert(false, {self.value(2)})", lambda: f"assert({self.value(2)})",
            lambda: f"redis.call({', '.join(self.scalar() for _ in range(r.randint(0, 3)))})", lambda: "redis.call('nope')", lambda: "redis.call('GET')",
            lambda: "redis.call('INCR', 'wrong', 'many')", lambda: "redis.call('SELECT', 'x')", lambda: "redis.call('DEBUG', 'PROTOCOL', 'nope')",
            lambda: f"return {self.value(2)}", lambda: f"local v = {self.value(2)} return v.x", lambda: r.choice(self.PROTECTED)))()

    def caught(self):
        """Returns code that catches an error with pcall(), xpcall() or a coroutine."""
        r = self.rng
        inner, passed = (self.failing(is_caught) for is_caught in (True, False))
        if any(s.startswith(("return (", "return 1 1", "goto", "\x1b", "return ...")) for s in (inner, passed)):
            inner = passed = "error('a')"
        body, passed = f"function() {inner} end", f"function() {passed} end"
        return r.choice((f"return {{pcall({body})}}", f"return {{xpcall({body}, function(e) return e end)}}", f"return {{xpcall({body}, tostring)}}",
                         f"local ok, e = pcall({body}) return e", f"local ok, e = pcall({passed}) error(type(e) ~= 'table' and e)",
                         f"local ok, e = pcall({body}) return {{type(e), tostring(e)}}", f"return {{pcall(pcall, {body})}}",
                         f"return {{coroutine.resume(coroutine.create({body}))}}", f"return coroutine.wrap({passed})()", "return {pcall(redis.call, 'nope')}",
                         "return {pcall(redis.call)}", f"return {{pcall(error, {self.value(2)})}}", "return {pcall(redis.pcall, 'GET')}"))

    def body(self):
        r = self.rng
        lines = [r.choice(("redis.setresp(3)", "redis.setresp(2)", "redis.setresp(3)\n\n"))] if r.random() < 0.3 else []
        if r.random() < 0.1:
            lines.append(f"local a = {self.value(1)}")
        kind = r.random()
        lines.append(f"return {self.value()}" if kind < 0.55 else self.caught() if kind < 0.8 else self.failing(False))
        return "\n".join(lines)


class Generator:
    def __init__(self, rng):
        self.rng = rng
        self.commands = Commands(rng, FAMILIES)
        self.statements = Statements(rng)
        self.short = Short(rng)
        self.known = ["e0e1f9fabfc9d4800c877a703b823ac0578ff8db"]

    def script(self):
        kind = self.rng.random()
        script = self.calling() if kind < 0.4 else self.evaluating() if kind < 0.75 else Script(*self.short.script())
        return self.script() if oracle.omits_script(script.body) else script

    def evaluating(self):
        r = self.rng
        return Script(self.statements.body(), r.sample(KEYS, r.choice((0, 0, 1, 2))), r.sample(("1", "-7.5", "", "a b", "\r\n", "0x10", "1e3"), r.choice((0, 1, 3))))

    def command(self):
        command = timeless(with_sound_range(self.commands.command()))
        is_blocking = command[0].upper().startswith(b"BZ")
        return self.command() if is_blocking and oracle.differs("scripts:blocking") else command

    def calling(self):
        r = self.rng
        blocking = 0 if oracle.differs("scripts:blocking") else 0.03
        commands = [r.choice(BLOCKING) if r.random() < blocking else self.command() for _ in range(r.choice((1, 1, 2, 3, 5)))]
        return script_of(r, with_clear_errno(oracle.prepared(commands)))

    # ---- invocations: each script runs twice, because a known script takes a different path than a new one ----

    def header(self):
        r = self.rng
        flags = ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"] + (["bad", "", "NO-WRITES"] if r.random() < 0.1 else [])
        line = "#!lua" + r.choice(("", " flags=" + ",".join(r.sample(flags, r.randint(0, 3)))))
        if r.random() < 0.1:
            line = r.choice(("#!", "#!lua x", "#!lua  flags=no-writes", "#!js", "#!lua flags=no-writes flags=allow-oom", "#!Lua", "#! lua", "#!lua\tflags=no-writes",
                             "#!lua flags", "#!lua flags=no-writes ", "#!lua name=x", "#!lua FLAGS=no-writes", "#!lua \"flags=no-writes\"", "#!lua flags=a b", "#!lua '"))
        return line + ("\n" if r.random() < 0.98 else "")

    def by_text(self, s):
        command = self.rng.choices(("EVAL", "EVAL_RO", "eval"), (90, 8, 2))[0]
        return [Request([command, s.body, *s.arguments()], s.same)] * 2

    def by_digest(self, s):
        sha = hashlib.sha1(s.body.encode("latin1")).hexdigest()
        self.known = self.known[-5:] + [sha]
        run = Request([self.rng.choice(("EVALSHA", "EVALSHA", "EVALSHA_RO")), self.rng.choice((sha, sha.upper())), *s.arguments()], s.same)
        return [Request(["SCRIPT", "LOAD", s.body]), run, run]

    def by_function(self, s):
        name = self.rng.choice("fgh")
        flags = self.rng.choice(("", "", "'no-writes'", "'allow-oom', 'allow-cross-slot-keys'"))
        body = f"#!lua name={name}\nredis.register_function{{function_name='{name}', flags={{{flags}}}, callback=function(KEYS, ARGV) {s.body}\nend}}"
        run = Request([self.rng.choice(("FCALL", "FCALL", "FCALL_RO")), name, *s.arguments()], s.same)
        return [Request(["FUNCTION", "LOAD", "REPLACE", body]), run, run]

    def in_transaction(self, s):
        inner = [request for request in self.by_text(s) + self.by_text(self.script())]
        return [Request(["MULTI"]), *inner, Request(["EXEC"], SameInOrder([request.same for request in inner]))]

    def odd(self):
        r = self.rng
        return [Request(r.choice((
            lambda: ["SCRIPT", "EXISTS", *r.choices(self.known + ["0" * 40, "x", ""], k=r.randint(0, 3))],
            lambda: ["SCRIPT", r.choice(("FLUSH", "flush")), *r.choice(((), ("SYNC",), ("ASYNC",), ("x",), ("SYNC", "x")))],
            lambda: ["SCRIPT", *r.choice((("KILL",), ("x",), ("LOAD",), ("LOAD", "("), ("LOAD", "return 1"), ("LOAD", "a", "b"), ("KILL", "x")))],
            lambda: [r.choice(("EVAL", "EVAL_RO", "EVALSHA", "EVALSHA_RO", "FCALL", "FCALL_RO")), r.choice(("return 1", "x", "(", *self.known)),
                     *r.choice((("0",), ("1",), ("-1",), ("x",), (), ("1", "a"), ("2", "a"), ("0", "a"), ("1.0", "a"), ("99999999999999999999",)))],
        ))())]

    def requests(self):
        """Returns the requests that a client sends for one script, in order."""
        r = self.rng
        if r.random() < 0.03:
            return self.odd()
        script = self.script()
        if r.random() < 0.08:
            return self.by_function(script)
        if r.random() < 0.1:
            script.body = self.header() + script.body
        return r.choices((self.by_text, self.by_digest, self.in_transaction), (75, 10, 7))[0](script)
