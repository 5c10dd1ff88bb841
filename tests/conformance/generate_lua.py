"""Generates random scripts that call the Lua libraries and return the results."""
import json
import struct


def text(value):
    """Returns value as a Lua string literal."""
    return "'" + "".join(c if c.isalnum() and c.isascii() else f"\\{ord(c):03d}" for c in value) + "'"


class Generator:
    def __init__(self, rng, only=None):
        self.rng = rng
        self.cases = [f for f in (self.pattern, self.replace, self.format, self.sort, self.change_table, self.to_json,
                                  self.from_json, self.to_msgpack, self.from_msgpack, self.pack, self.unpack, self.bits,
                                  self.plain) if only in (None, f.__name__)]

    def case(self):
        return self.rng.choice(self.cases)()

    # ---- arguments ----
    def some(self, letters, most):
        return "".join(self.rng.choice(letters) for _ in range(self.rng.randint(0, most)))

    def number(self):
        r = self.rng
        return r.choice((
            lambda: str(r.randint(-5, 5)), lambda: str(r.randint(0, 300)), lambda: repr(r.uniform(-1000, 1000)),
            lambda: f"{r.choice(('', '-'))}2^{r.randint(0, 66)}", lambda: f"{r.choice(('', '-'))}2^{r.randint(6, 65)}-{r.randint(0, 2)}",
            lambda: r.choice(("0/0", "1/0", "-1/0", "1e300", "1e-300", "0.1", "-0", "0.5", "1e15", "1e14", "123456789.125")),
            lambda: repr(r.randint(-10 ** 18, 10 ** 18) / 10 ** r.randint(0, 18))))()

    def string(self):
        r = self.rng.random()
        if r < 0.7:
            return text(self.some("abc019 \"\\/\n\0\x7f\xe9\xff%-", 12))
        return f"('{self.rng.choice('ab0')}'):rep({self.rng.choice((31, 32, 99, 100, 255, 256, 513, 5000))})"

    def scalar(self):
        return self.rng.choice((self.number, self.number, self.string, self.string, lambda: "true", lambda: "false", lambda: "nil",
                                lambda: "cjson.null"))()

    def value(self, depth=0):
        r = self.rng.random()
        if r < 0.5 or depth > 4:
            return self.scalar()
        count = self.rng.choice((0, 1, 2, 3, 5, 17))
        if r < 0.7:
            return "{" + ", ".join(self.value(depth + 2) for _ in range(count)) + "}"
        # No nil values: whether such a key keeps its position in the table depends on garbage collection.
        return "{" + ", ".join(f"[{self.key()}] = {self.value(depth + 2)}" for _ in range(count)).replace("= nil", "= false") + "}"

    def key(self):
        """Keys are short: Redis hashes strings of 32 or more characters differently, which changes the table order."""
        short = lambda: text(self.some("abc019 \"\\/\n\0\x7f\xe9\xff%-", 12))
        return self.rng.choice((short, short, lambda: str(self.rng.randint(-1, 25)), lambda: str(self.rng.randint(1, 6)),
                                lambda: "true" if self.rng.random() < 0.1 else "0.5"))()

    def list(self, most=40):
        kind = self.rng.choice((lambda: str(self.rng.randint(0, 9)), lambda: str(self.rng.randint(0, 9999)), self.string))
        return "{" + ", ".join(kind() for _ in range(self.rng.randint(0, most))) + "}"

    # ---- strings ----
    def item(self):
        r = self.rng
        single = r.choice(("a", "b", ".", "%a", "%d", "%s", "%w", "%W", "%z", "%%", "%.", "%p", "%x", "%u", "%L", " ", "-", "]", "x",
                           "[ab]", "[^ab]", "[a-c]", "[%a-]", "[%w_]", "[a-]", "[]a]", "[^]]", "[%]]", "[\xe0-\xff]", "\xe9"))
        return single + r.choice(("", "", "", "*", "+", "-", "?"))

    def random_pattern(self):
        r = self.rng
        parts = []
        for _ in range(r.randint(0, 6)):
            parts.append(r.choices((self.item, lambda: "(" + self.item() + ")", lambda: r.choice(("(", ")", "()")),
                                    lambda: r.choice(("%1", "%2", "%b()", "%bab", "%baa", "%f[%w]", "%f[^a]")),
                                    lambda: r.choice(("%", "[", "^", "$", "%f", "%b", "[^", "[%", "\0", "%0", "*", "?"))),
                                   (70, 12, 5, 10, 3))[0]())
        return r.choice(("", "", "", "^")) + "".join(parts) + r.choice(("", "", "", "$"))

    def subject(self):
        return self.some("aaabbc019 ()-._%\0\xe9]", 20)

    def pattern(self):
        s, p = text(self.subject()), text(self.random_pattern())
        start = self.rng.choice(("", "", f", {self.rng.randint(-8, 8)}"))
        return self.rng.choice((
            f"return string.find({s}, {p}{start})", f"return string.match({s}, {p}{start})",
            f"return string.find({s}, {p}, {self.rng.randint(-8, 8)}, true)",
            f"local t = {{}} for a, b in string.gmatch({s}, {p}) do t[#t + 1] = {{a, b}} end return t"))

    def replace(self):
        with_what = self.rng.choice((
            lambda: text(self.some(("%0", "%1", "%2", "%%", "%", "a", "-"), 4)), lambda: "string.upper", lambda: "function(...) return ... end",
            lambda: "function(a, b) return b end", lambda: "{a = 'x', b = false, ab = 5, ['0'] = 0.5}"))()
        count = self.rng.choice(("", "", f", {self.rng.randint(-1, 3)}"))
        return f"return string.gsub({text(self.subject())}, {text(self.random_pattern())}, {with_what}{count})"

    def format(self):
        r = self.rng
        forms, arguments = [], []
        for _ in range(r.randint(1, 4)):
            flags = self.some("-+ #0", 3 if r.random() < 0.95 else 8)
            width = r.choice(("", "", "5", "20", "99", "0", "100"[:r.randint(2, 3)]))
            precision = r.choice(("", "", ".", ".0", ".3", ".20", ".99"))
            kind = r.choice("cdiouxXeEfgGqsss" + ("%yp" if r.random() < 0.1 else ""))
            forms.append("%" + flags + width + precision + kind)
            arguments.append(self.string() if kind in "qs" and r.random() < 0.9 else self.number() if r.random() < 0.97 else self.scalar())
        return f"return string.format({text(r.choice(('', ' x', '%%')).join(forms))}, {', '.join(arguments)})"

    def plain(self):
        r = self.rng
        i, j = r.randint(-8, 8), r.randint(-8, 8)
        s = self.string()
        return r.choice((f"return ({s}):sub({i}, {j})", f"return string.byte({s}, {i}, {j})", f"return string.rep({s}, {i})",
                         f"return string.lower({s}), string.upper({s}), string.reverse({s}), #{s}",
                         f"return string.char({i}, {j})", f"return {s} .. {self.number()}", f"return tostring({self.number()}), tonumber({s}, {r.randint(2, 36)})"))

    # ---- tables ----
    def sort(self):
        compare = self.rng.choice(("", ", function(a, b) return a > b end", ", function(a, b) return tostring(a):len() < tostring(b):len() end",
                                   ", function(a, b) return tostring(a):sub(1, 1) < tostring(b):sub(1, 1) end",
                                   ", function(a, b) return a <= b end", ", function(a, b) n = not n return n end"))
        return f"local n local t = {self.list()} local r = {{pcall(table.sort, t{compare})}} return r, t"

    def change_table(self):
        r = self.rng
        steps = [r.choice((lambda: f"table.insert(t, {self.scalar()})", lambda: f"table.insert(t, {r.randint(-2, 12)}, {self.scalar()})",
                           lambda: f"r[#r + 1] = table.remove(t, {r.randint(-1, 12)})", lambda: "r[#r + 1] = table.remove(t)"))()
                 for _ in range(r.randint(1, 8))]
        last = r.choice(("t", "table.getn(t), table.maxn(t)", f"table.concat(t, {self.string()}, {r.randint(-1, 5)}, {r.randint(-1, 15)})",
                         f"unpack(t, {r.randint(-1, 3)}, {r.randint(-1, 9)})", "table.concat(t, ' ')"))
        return f"local t, r = {self.list(10)}, {{}} {' '.join(steps)} return r, {last}"

    # ---- JSON ----
    def to_json(self):
        r = self.rng
        if r.random() < 0.8:
            return f"return cjson.encode({self.value()})"
        return (f"local c = cjson.new() c.encode_sparse_array({r.choice(('true', 'false'))}, {r.randint(0, 4)}, {r.randint(0, 12)}) "
                f"c.encode_invalid_numbers({r.choice(('true', 'false', text('null')))}) c.encode_number_precision({r.randint(1, 14)}) "
                f"c.encode_max_depth({r.randint(1, 4)}) return c.encode({self.value()})")

    def json_value(self, depth=0):
        r = self.rng
        kind = r.randint(0, 7 if depth < 4 else 4)
        if kind == 0:
            return r.choice((None, True, False))
        if kind == 1:
            return r.randint(-10 ** r.randint(0, 20), 10 ** r.randint(0, 20))
        if kind == 2:
            return r.uniform(-1, 1) * 10 ** r.randint(-300, 300)
        if kind < 5:
            return self.some("ab\"\\/\n\t\x01\xe9\u20ac\U0001f600\0", 8)
        if kind < 7:
            return [self.json_value(depth + 1) for _ in range(r.randint(0, 4))]
        return {self.some("abc", 3): self.json_value(depth + 1) for _ in range(r.randint(0, 4))}

    def mutated(self, data, words):
        """Returns data, often unchanged, otherwise with fragments deleted, duplicated or replaced."""
        while self.rng.random() < 0.4:
            i, j = sorted(self.rng.randint(0, len(data)) for _ in range(2))
            j = min(j, i + 4)
            data = data[:i] + self.rng.choice((data[:0], data[i:j] * 2, self.rng.choice(words))) + data[j:]
        return data

    def from_json(self):
        data = json.dumps(self.json_value(), ensure_ascii=self.rng.random() < 0.5, indent=self.rng.choice((None, None, 1)))
        words = ["{", "}", "[", "]", ",", ":", "\"", "\\", "\\u", "\\ud800", "\\udc00", "0x1F", "nan", "-inf", "+", "-", "0", "00", "e5", ".", "null",
                 "true", "fals", "\0", "\x01", " ", "Infinity", "x", "\\q"]
        data = self.mutated(data, words).encode("utf-8", "surrogatepass").decode("latin1")
        if self.rng.random() < 0.8:
            return f"return cjson.decode({text(data)})"
        return f"local c = cjson.new() c.decode_invalid_numbers(false) c.decode_max_depth({self.rng.randint(1, 4)}) return c.decode({text(data)})"

    # ---- MessagePack ----
    def to_msgpack(self):
        values = ", ".join(self.value() for _ in range(self.rng.randint(1, 3)))
        return self.rng.choice((f"return cmsgpack.pack({values})", f"return cmsgpack.unpack(cmsgpack.pack({values}))"))

    def msgpack_value(self, depth=0):
        r = self.rng
        count = r.randint(0, 4)
        nested = lambda n: b"".join(self.msgpack_value(depth + 1) for _ in range(n))
        kind = r.randint(0, 9 if depth < 4 else 6)
        if kind < 2:
            return bytes([r.choice((r.randrange(0x80), r.randrange(0xe0, 0x100), 0xc0, 0xc2, 0xc3))])
        if kind < 4:
            first = r.choice((0xca, 0xcb, 0xcc, 0xcd, 0xce, 0xcf, 0xd0, 0xd1, 0xd2, 0xd3))
            size = {0xca: 4, 0xcb: 8}.get(first) or 1 << (first & 3)
            return bytes([first]) + r.choice((r.randbytes(size), b"\xff" * size, b"\x80" + b"\0" * (size - 1)))
        if kind < 7:
            data = r.randbytes(count)
            return r.choice((bytes([0xa0 | count]), bytes([0xd9, count]), struct.pack(">BH", 0xda, count), struct.pack(">BI", 0xdb, count))) + data
        if kind < 9:
            return r.choice((bytes([0x90 | count]), struct.pack(">BH", 0xdc, count), struct.pack(">BI", 0xdd, count))) + nested(count)
        return r.choice((bytes([0x80 | count]), struct.pack(">BH", 0xde, count), struct.pack(">BI", 0xdf, count))) + nested(2 * count)

    def from_msgpack(self):
        r = self.rng
        data = b"".join(self.msgpack_value() for _ in range(r.randint(0, 3)))
        data = text(self.mutated(data, [r.randbytes(1), r.randbytes(3), b"\xc1", b"\xdd\xff\xff\xff\xff"]).decode("latin1"))
        return r.choice((f"return cmsgpack.unpack({data})", f"return cmsgpack.unpack_one({data}, {r.randint(-1, 9)})",
                         f"return cmsgpack.unpack_limit({data}, {r.randint(-1, 4)}, {r.randint(-1, 9)})"))

    # ---- struct ----
    def structure(self):
        r = self.rng
        parts = []
        for _ in range(r.randint(0, 7)):
            part = r.choice("bBhHlLTfdxsiIiIcc><! " + ("z?" if r.random() < 0.05 else ""))
            if part in "iIc":
                part += r.choice(("", str(r.randint(0, 10)), str(r.randint(0, 34))))
            if part == "!":
                part += r.choice(("", "1", "2", "4", "8", "16", str(r.randint(0, 9))))
            parts.append(part)
        return parts

    def pack(self):
        parts = self.structure()
        values = [(self.string if p[0] in "cs" else self.number)() if self.rng.random() < 0.98 else self.scalar()
                  for p in parts if p[0] not in "x>! <?z"]
        arguments = "".join(", " + v for v in values)
        form = text("".join(parts))
        return self.rng.choice((f"return struct.pack({form}{arguments})", f"return struct.unpack({form}, struct.pack({form}{arguments}))",
                                f"return struct.size({form})"))

    def unpack(self):
        data = self.rng.randbytes(self.rng.randint(0, 60)).decode("latin1")
        if self.rng.random() < 0.5:
            data = data.replace(data[:1], "\x03")
        start = self.rng.choice(("", f", {self.rng.randint(-1, 9)}"))
        return f"return struct.unpack({text(''.join(self.structure()))}, {text(data)}{start})"

    def bits(self):
        name = self.rng.choice("tobit bnot band bor bxor lshift rshift arshift rol ror bswap tohex".split())
        return f"return bit.{name}({', '.join(self.number() for _ in range(self.rng.randint(1, 3)))})"
