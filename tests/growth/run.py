#!/usr/bin/env python3
"""Fails if a command's work grows faster than its stated complexity, or jumps at a size threshold."""
import argparse
import fnmatch
import hashlib
import itertools
import re
import sys
from collections import defaultdict

from tests.growth.cases import FIRST_ID, SCRIPT, Case, requests_of, rows, script_request, steps
from tests.growth.node import Node, request, resp

# The steps are small where the encodings, the rollback and time slicing have their thresholds.
SIZES = {
    "elements": [10, 100, 140, 250, 480, 560, 1000, 10000],
    "keys": [100, 1000, 10000],
    "clients": [10, 100, 1000],
    "subscriptions": [30, 3000],
    "rollback": [560, 10000],  # elements, in a script that is rolled back; a smaller list's one node is cheaper to change
    "positions": [10, 1000, 5000, 9980],  # in values with the most elements
    "arguments": [140, 1900],  # and as many elements; Lua passes at most 8,000 words to a command
}
ELEMENT_DIMENSIONS = {"elements", "rollback", "positions"}  # in which +elements allows linear work
EMPTY_NODE_MARKS = {"crowd": "clients", "subscriber": "subscriptions"}  # and the only dimension of such a case
LINEAR_SCRIPT_SIZE_MAX = 1000  # Lua limits the arguments of a call
SQUARE_SIZE_MAX = 140
LISTPACK_SIZE = 100  # up to here any command may be linear, because it searches a listpack
TOLERANCE = 2  # covers a logarithm: log(10,000) / log(100)
LINEAR_EXPONENT = 1.1  # for elements, where it includes N log N
FLAT_RATIO = 1.3  # such a run is not repeated, and such a known gap is closed
BASE_WORK = 3000  # replaces the work of a PING, most of which is in the test node's loop
RUNS = 3
RUNS_IF_EXCESSIVE = 24
LONG_WORK = 1000000  # amortised work is small in comparison, so fewer runs are enough

# For each value of N elements: the steps that build it, and a command whose reply no case may change.
VALUES = [
    ("SETRANGE @string $bytes x", "STRLEN @string"),
    ("SETRANGE @text $bytes x", "TYPE @text"),
    ("RPUSH @list <m#>", "LLEN @list"),
    ("config: list-max-listpack-size 2; RPUSH @chain <m#>; config: list-max-listpack-size -2", "LLEN @chain"),
    ("HSET @hash <m# 1>", "HLEN @hash"),
    ("HSETEX @ttls EX 9000 FIELDS $n <m# 1>", "HLEN @ttls"),
    ("SADD @set <m#>", "SCARD @set"),
    ("SADD @ints <#>", "SCARD @ints"),
    ("SADD @pool <m#>", "SCARD @pool"),
    ("ZADD @zset <# m#>", "ZCARD @zset"),
    ("ZADD @lex <0 m#>", "ZCARD @lex"),
    ("COPY @zset @geo; GEOADD @geo 13 52 a 13.001 52 b", "ZCARD @geo"),
    ("EVAL 'for i = $first, $last do redis.call(\"XADD\", KEYS[1], i, \"f\", 1) end' 1 @stream; COPY @stream @log;"
     "XGROUP CREATE @stream g 0; XREADGROUP GROUP g c STREAMS @stream >", "XLEN @stream"),
    ("PFADD @hll <m#>", "TYPE @hll"),
    ("BF.RESERVE @bloom 0.001 $bytes; BF.MADD @bloom <m#>", "TYPE @bloom"),
    ('JSON.SET @json $ \'{"n":1,"b":true,"s":"a","a":[<#,>0],"o":{<"m#":1,>"z":1}}\'', "JSON.ARRLEN @json .a"),
    ("SADD @smallset m$first m$mid; ZADD @smallzset 1 m$first 2 m$mid; SET @small 1", "GET @small"),
]
# Half of the unrelated keys are in the slot of the cases' keys. Each other client has an entry in most tables.
SURROUNDINGS = {
    "keys": "MSET <k# v>; MSETEX $n <@k# v> EX 9000",
    "clients": "all: HELLO 3 & CLIENT TRACKING ON & GET @t# & WATCH @w# & SUBSCRIBE c# & SSUBSCRIBE @c# & BLPOP @b# 0",
    "subscriptions": "third: HELLO 3 & CLIENT TRACKING ON & MGET <@t#> & WATCH <@w#> & SUBSCRIBE <c#> & SSUBSCRIBE <@c#> &"
                     "PSUBSCRIBE <p#*>",
    "arguments": "MSET <@string# 1>; <SADD @set# a m# & ZADD @zset# 1 a 2 m# & XADD @stream# 1 f 1 & XGROUP CREATE @stream# g 0 &>;"
                 "<PFADD @hll# m# & JSON.SET @json# $ [1] &>",
}
# All compact encodings end near LISTPACK_SIZE. With short stream nodes, an entry's position in its node matters little.
CONFIG = ("config: hash-max-listpack-entries 128; config: hll-sparse-max-bytes 300; config: stream-node-max-entries 10;"
          "config: slowlog-log-slower-than -1")
LIBRARY = r"""'#!lua name=l\nredis.register_function{function_name="f", callback=function() return 1 end, flags={"no-writes"}}'"""
ERROR = re.compile(r"(?:^|\r\n)(-[A-Z]{3,} .*)")
EMPTY_REPLIES = {"", "$-1\r\n", "*-1\r\n", "*0\r\n"}


def exponent(case, dimension):
    if dimension == "arguments":
        return 2 if "square" in case.marks else LINEAR_EXPONENT
    if dimension not in ELEMENT_DIMENSIONS:
        return int(dimension in case.marks)
    return 2 if "square" in case.marks else LINEAR_EXPONENT if "elements" in case.marks else 0


def modes(case, dimension, size):
    """Returns the ways in which the case runs at this size, of which there may be none."""
    if any(mark in case.marks and dimension != only for mark, only in EMPTY_NODE_MARKS.items()):
        return []
    if dimension == "arguments":
        if case.rolls_back:  # which includes an ordinary run of the script
            return ["direct", "rollback"]
        return case.modes if case.writes else ["direct"]
    if dimension == "positions":
        return case.modes if case.has_position else []
    if dimension not in ELEMENT_DIMENSIONS:
        return case.modes
    fits = int(case.marks.get("from", 0)) <= size and ("square" not in case.marks or size <= SQUARE_SIZE_MAX)
    if not case.has_elements or not fits:
        return []
    if dimension == "rollback":
        return ["rollback"] if case.rolls_back and "<" not in case.measured else []
    return ["direct"] if exponent(case, dimension) and size > LINEAR_SCRIPT_SIZE_MAX else case.modes


def elements_in(dimension, size):
    if dimension == "positions":
        return SIZES["elements"][-1]
    return size if dimension in ELEMENT_DIMENSIONS | {"arguments"} else SIZES["elements"][0]


def values_for(n, position=None):
    index = (position or n // 2) // 10 * 10 + 5
    return {"n": n, "more": n + 1, "most": n + 2, "index": index, "offset": 100 * index, "bytes": 100 * n, "first": FIRST_ID,
            "mid": FIRST_ID + index, "near": FIRST_ID + index + 2, "last": FIRST_ID + n - 1, "library": LIBRARY}


class Survey:
    def __init__(self, node):
        self.node = node
        self.unique = itertools.count(2 * FIRST_ID)
        self.curves = defaultdict(dict)  # (case, dimension, mode) -> size -> work
        self.errors = {}
        self.read_script = None

    def run(self, requests, label):
        results = self.node.run(requests)
        for result in results:
            if error := ERROR.search(result.reply[:1000]):
                self.errors.setdefault(label, error[1].strip())
        return results

    def do(self, text, values):
        return [result.reply for result in self.run(requests_of(steps(text), values), text)]

    def reset(self):
        self.run([request("disconnect"), request("send", 0, resp(["FLUSHALL"]) + resp(["SCRIPT", "FLUSH"]))], "reset")
        self.read_script = self.new_script()

    def new_script(self):
        """Returns the SHA-1 of a script that will prepare a rollback. Its first run does not, because it takes the whole
        keyspace, and neither does a script that an earlier case has forced to do so."""
        text = f"{SCRIPT} -- {next(self.unique)}"
        self.run([request("send", 0, resp(["SCRIPT", "LOAD", text]) + resp(["EVAL", text, "1", "k", ""]))], "SCRIPT LOAD")
        return hashlib.sha1(text.encode()).hexdigest()

    def work_of(self, case, mode, values):
        """Runs the case once, and checks that it has had an effect."""
        values["new"] = next(self.unique)
        before = requests_of(case.before, values)
        if mode == "rollback":
            values["sha"] = self.new_script()
        if mode == "direct":
            measured = requests_of([case.measured], values)
        else:
            measured = [script_request(case.measured, values, mode == "rollback")]
        result = self.run(before + measured + requests_of(case.after, values), case.line)[len(before)]
        if "idle" not in case.marks and (not result.logged if case.writes else result.reply in EMPTY_REPLIES):
            self.errors.setdefault(case.line, f"it has changed or found nothing: {result.reply[:80]!r}")
        if mode == "rollback" and not result.rollbacks:
            self.errors.setdefault(case.line, "its script was not rolled back")
        return result.work - self.node.ping_work + BASE_WORK

    def measure(self, case, dimension, size, values):
        if not modes(case, dimension, size):
            return
        if "limit" in case.marks:
            values = values_for(size * int(case.marks["limit"]) // SIZES[dimension][-1])
        if "cluster" in case.marks:
            self.node.run([request("cluster", 1)])
        if case.once:
            reply = self.run(requests_of(case.once, values), case.line)[-1].reply
            values = {**values, "reply": reply[reply.find("\n") + 1 if reply.startswith("$") else 1:-2]}
        for mode in modes(case, dimension, size):
            if mode == "script":
                values = {**values, "sha": self.new_script() if case.writes else self.read_script}
            curve = self.curves[case, dimension, mode]
            # The minimum omits amortised work, such as a table that doubles or Lua's garbage collection.
            for runs in range(1, RUNS_IF_EXCESSIVE + 1):
                work = self.work_of(case, mode, values)
                curve[size] = min(work, curve.get(size, work))
                ratio = excess(case, dimension, curve, size)
                if 0 < ratio <= (TOLERANCE if work > LONG_WORK else FLAT_RATIO):
                    break
                if runs >= RUNS and (ratio <= TOLERANCE or work > LONG_WORK):
                    break
        if "cluster" in case.marks:
            self.node.run([request("cluster", 0)])

    def measure_size(self, cases, dimension, size):
        values = values_for(elements_in(dimension, size), size if dimension == "positions" else None)
        if dimension != "positions" or size == SIZES[dimension][0]:  # all positions use the same values
            self.reset()
            self.do(SURROUNDINGS.get(dimension, ""), values_for(size))
            for build, _ in VALUES:
                self.do(build, values)
        lengths = {check: self.do(check, values) for _, check in VALUES}
        for case in cases:
            if case.marks.keys().isdisjoint(EMPTY_NODE_MARKS):
                self.measure(case, dimension, size, values)
        for check, length in lengths.items():
            if self.do(check, values) != length:
                self.errors[check] = "a case has not restored this value"
        for case in cases:
            if any(EMPTY_NODE_MARKS.get(mark) == dimension for mark in case.marks):
                self.reset()
                self.measure(case, dimension, size, values_for(size))

    def measure_dimension(self, cases, dimension):
        for size in SIZES[dimension]:
            self.measure_size(cases, dimension, size)
        if dimension != "positions":
            return
        # A position can turn out to be excessive only after a later one, and has then not had its repetitions.
        for size in SIZES[dimension]:
            excessive = {case for (case, varied, _), curve in self.curves.items()
                         if varied == dimension and excess(case, dimension, curve, size) > TOLERANCE}
            if excessive:
                self.measure_size([case for case in cases if case in excessive], dimension, size)


def excess(case, dimension, curve, size):
    """Returns the work at this size, divided by the least that the complexity predicts from a smaller size."""
    power = exponent(case, dimension)
    if dimension == "positions" and power == 0:  # the start of a value may be the expensive end
        return curve[size] / min(curve.values()) if len(curve) > 1 else 0
    ratio = 0
    for smaller in (other for other in curve if other < size):
        factor = (size / smaller) ** power
        if power == 0 and dimension == "elements" and smaller < LISTPACK_SIZE:
            factor = LISTPACK_SIZE / smaller
        ratio = max(ratio, curve[size] / (factor * curve[smaller]))
    return ratio


def growth_problems(curves, dimensions, partial):
    """Yields the curves that are too steep, and the known gaps that no longer exist."""
    gaps = {}
    for row in rows("gaps.txt"):
        dimension, limit, step = re.fullmatch(r"(\w+) (\d+) (.*)", row).groups()
        gaps[dimension, step] = int(limit)
    closed = {gap for gap in gaps if gap[0] in dimensions and not partial}
    for (case, dimension, mode), curve in curves.items():
        ratio = max(excess(case, dimension, curve, size) for size in curve)
        text = f"{dimension} {mode} {case.measured}: {ratio:.1f} times; " + " ".join(f"{n}:{work}" for n, work in curve.items())
        if partial:
            print(text)
        if ratio > gaps.get((dimension, case.measured), TOLERANCE):
            yield text
        if ratio > FLAT_RATIO:
            closed.discard((dimension, case.measured))
    for dimension, step in sorted(closed):
        yield f"gaps.txt: {step} no longer grows with the {dimension}; remove its row"


def table_problems(table, cases, argument_cases):
    """Yields the differences between the command table, the cases and the exemptions."""
    covered = {name for case in cases for name in case.commands}
    missing = set(table) - covered
    with_arguments = {name for case in argument_cases for name in case.commands}
    for name in sorted(covered - with_arguments):
        if table[name].variadic:
            yield f"{name} takes any number of arguments, but has no case in arguments.txt"
    for row in rows("exempt.txt"):
        patterns, _reason = row.split(": ", 1)
        for pattern in patterns.split():
            if not (names := fnmatch.filter(missing, pattern)):
                yield f"exempt.txt: {pattern} has a case, or is not a command"
            missing -= set(names)
    for name in sorted(missing):
        yield f"{name} has no case in cases.txt, and no exemption in exempt.txt"
    for case in cases:
        stated = " ".join(table[name].complexity for name in case.commands)
        terms = re.sub(r"log ?\(?[A-Z]\)?", "", stated)
        linear = re.search(r"O\([^)]*[A-Z]|Depends|freed incrementally", terms) or (
            "<" in case.measured and re.search(r"\b(each|every|per)\b", terms))
        linear = linear or "subscriber" in case.marks  # the table states no cost for notifications
        if (set(case.marks) & set(SIZES) and not linear) or ("square" in case.marks and "N*M" not in terms):
            yield f"{case.line}: the command table states only {stated}"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", nargs="*", help="the counter and the probe")
    parser.add_argument("--dimensions", default=",".join(SIZES), help="a comma-separated list (default: %(default)s)")
    parser.add_argument("--only", metavar="REGEX", help="run only the matching cases, and print their work")
    parser.add_argument("--skip", metavar="REASON", help="report the test as skipped")
    args = parser.parse_args()
    if args.skip:
        print("skipped:", args.skip)
        return 77
    node = Node(*args.programs)
    cases = [Case(line, node.table) for line in rows("cases.txt")]
    argument_cases = [Case(line, node.table) for line in rows("arguments.txt")]
    problems = list(table_problems(node.table, cases, argument_cases))
    dimensions = args.dimensions.split(",")
    survey = Survey(node)
    survey.do(CONFIG, {})
    for dimension in dimensions:
        candidates = argument_cases if dimension == "arguments" else cases
        selected = [case for case in candidates if re.search(args.only or "", case.line)]
        survey.measure_dimension(selected, dimension)
    node.close()
    if not survey.curves:
        problems.append(f"no case has been measured; --only is {args.only!r}")
    problems += [f"{label}: {error}" for label, error in survey.errors.items()]
    problems += growth_problems(survey.curves, dimensions, bool(args.only))
    for problem in problems:
        print("FAIL", problem)
    print(f"{len({case for case, _, _ in survey.curves})} cases, {len(survey.curves)} curves, {len(problems)} failures")
    return int(bool(problems))


if __name__ == "__main__":
    sys.exit(main())
