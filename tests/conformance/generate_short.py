"""Generates short scripts like those of applications: one or two commands on their keys, a comparison, a return."""
from tests.conformance.generate import KEYS

WORDS = ("a", "7", "-3", "10", "", "007", "1e3", "0x10", " 5", "3.5", "x\r\ny", "123456789012345678", "-0", "v" * 700)
# Command names and the arguments after the key. None of them replies in an unspecified order.
COMMANDS = (("GET",), ("GET",), ("SET", "?"), ("SET", "?"), ("SET", "?", "NX"), ("SET", "?", "XX", "GET"), ("SETNX", "?"), ("GETSET", "?"), ("GETDEL",), ("APPEND", "?"),
            ("STRLEN",), ("INCR",), ("DECR",), ("INCRBY", "#"), ("INCRBYFLOAT", "#"), ("DEL",), ("UNLINK",), ("EXISTS",), ("TYPE",), ("PERSIST",), ("EXPIRE", "100"), ("EXPIRE", "-1"),
            ("HSET", "f", "?"), ("HSET", "?", "?"), ("HGET", "f"), ("HDEL", "f"), ("HINCRBY", "f", "#"), ("HLEN",), ("HMGET", "f", "g"), ("LPUSH", "?"), ("RPUSH", "?", "?"),
            ("LPOP",), ("RPOP", "2"), ("LLEN",), ("LRANGE", "0", "-1"), ("SADD", "?"), ("SREM", "?"), ("SISMEMBER", "?"), ("SCARD",), ("ZADD", "#", "?"), ("ZADD", "XX", "#", "?"),
            ("ZSCORE", "?"), ("ZCARD",), ("ZREMRANGEBYSCORE", "-inf", "#"), ("PFADD", "?"), ("SETBIT", "3", "1"), ("nope",), ("GET", "?"))


class Short:
    def __init__(self, rng):
        self.rng = rng

    def script(self):
        """Returns a script's text, keys and arguments."""
        r = self.rng
        names = ["a", "b", "c"][:r.randint(0, 3)]
        lines = [f"local {name}" + (f" = {self.value(names[:i])}" if r.random() < 0.9 else "") for i, name in enumerate(names)]
        for _ in range(r.choice((0, 1, 1, 2))):
            lines.append(f"if {self.condition(names)} then {self.step(names)} " + (f"else {self.step(names)} " if r.random() < 0.4 else "") + "end")
        lines.append(r.choice((f"return {self.value(names)}", f"return {self.value(names)}", f"return {self.condition(names)}", "return", "", "return 1, 2")))
        return r.choice(("\n", " ")).join(lines), r.sample(KEYS, r.choice((1, 1, 2))), [r.choice(WORDS) for _ in range(r.randint(0, 3))]

    def step(self, names):
        r = self.rng
        return r.choice((f"return {self.value(names)}", self.call(names), f"{r.choice(names)} = {self.value(names)}" if names else self.call(names)))

    def condition(self, names):
        r = self.rng
        a, b = self.value(names), self.value(names)
        return r.choice((a, f"not {a}", f"{a} == {b}", f"{a} == {b}", f"{a} ~= {b}", f"{self.number(names)} < {self.number(names)}", f"{self.number(names)} >= {self.number(names)}",
                         f"{a} > {b}", f"{a} and {b}", f"{a} or {b}"))

    def number(self, names):
        r = self.rng
        return r.choice((str(r.randint(-3, 12)), f"tonumber({r.choice(('ARGV[1]', 'ARGV[2]', *names))})", "redis.call('STRLEN', KEYS[1])", "2.5", "1e15"))

    def value(self, names):
        r = self.rng
        return r.choice((*names, *names, "ARGV[1]", "ARGV[2]", "KEYS[1]", "KEYS[3]", "'a'", "nil", "true", "false", "redis", "KEYS", self.number(names), self.number(names),
                         f"{self.number(names)} {r.choice('+-*')} {self.number(names)}", *(self.call(names) for _ in range(8))))

    def call(self, names):
        r = self.rng
        name, *rest = r.choice(COMMANDS)
        words = [f"'{name}'", r.choice(("KEYS[1]",) * 12 + ("KEYS[2]", "'k1'", "ARGV[1]"))]
        for word in rest:
            number, any_word = ("3", "-2", "ARGV[1]", "1.5"), ("ARGV[1]", "ARGV[2]", "'a'", "'f'", "7", *names)
            words.append(r.choice(number if word == "#" else any_word) if word in "#?" else f"'{word}'")
        return f"redis.{r.choice(('call', 'call', 'pcall'))}({', '.join(words)})"
