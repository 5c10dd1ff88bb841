"""Reads the cases, whose notation cases.txt describes, and turns their steps into requests."""
import functools
import re
from pathlib import Path

from tests.growth.node import request, resp

FIRST_ID = 100000
# Runs the commands from ARGV[2] on, each of which follows its number of words. It then reads the key in ARGV[1], if there is
# one. That key is not declared, so the node rolls the script back and restarts it.
SCRIPT = ("local i, r = 2; while ARGV[i] do local n = tonumber(ARGV[i]); "
          "r = redis.call(unpack(ARGV, i + 1, i + n)); i = i + n + 1 end; "
          "if ARGV[1] ~= '' then redis.call('EXISTS', ARGV[1]) end; return r")
MARKS = {"elements", "keys", "clients", "subscriptions", "square", "cluster", "direct", "idle", "crowd", "subscriber", "from",
         "limit"}


def rows(name):
    lines = (Path(__file__).parent / name).read_text().replace("\\\n", "").splitlines()
    return [" ".join(line.split()) for line in lines if line and not line.startswith("#")]


def steps(text):
    return [step.strip() for step in text.split(";") if step.strip()]


@functools.cache
def repeated(text, count):
    return " ".join([text.replace("#", str(FIRST_ID + i)) for i in range(count)])


def commands_of(step, values):
    step = re.sub(r"\$(?!reply|undelivered)([a-z]+)", lambda m: str(values[m[1]]), step).replace("@", "{t}")
    step = re.sub(r"<(.*?)>", lambda m: repeated(m[1], values["n"]), step).replace("$undelivered", ">")
    return [words_of(part, values) for part in step.split("&") if part.strip()]


def words_of(step, values):
    words = [quoted or word for quoted, word in re.findall(r"'(.*?)'|(\S+)", step)] if "'" in step else step.split()
    return [values["reply"] if word == "$reply" else word.replace("\\n", "\n") for word in words]


def pipeline(step, values):
    return "".join(resp(words) for words in commands_of(step, values))


def requests_of(some_steps, values):
    requests = []
    for step in some_steps:
        who, _, rest = step.partition(" ")
        if who == "config:":
            requests.append(request("config", 0, rest))
        elif who == "wait:":
            requests.append(request("wait", int(rest)))
        elif who == "all:":
            data = pipeline(rest.replace("#", str(FIRST_ID)), values)
            requests += [request("send", 2 + i, data.replace(str(FIRST_ID), str(FIRST_ID + i))) for i in range(values["n"])]
        elif who == "other:":
            requests.append(request("send", 1, pipeline(rest, values)))
        elif who == "third:":
            requests.append(request("send", 2, pipeline(rest, values)))
        elif who == "together:":
            requests.append(request("together", 3 * values["n"], pipeline(rest, values)))
        else:
            requests.append(request("send", 0, pipeline(step, values)))
    return requests


def script_request(step, values, rolls_back):
    commands = commands_of(step, values)
    keys = list(dict.fromkeys(word for words in commands for word in words if word.startswith("{t}")))
    arguments = [word for words in commands for word in (str(len(words)), *words)]
    undeclared = "undeclared" if rolls_back else ""
    return request("send", 0, resp(["EVALSHA", values["sha"], str(len(keys)), *keys, undeclared, *arguments]))


class Case:
    def __init__(self, line, table):
        self.line = line
        marks, text = re.fullmatch(r"((?:\+\S+ )*)(.*)", line).groups()
        self.marks = dict(re.findall(r"(\w+)=?(\d*)", marks))
        assert set(self.marks) <= MARKS, f"unknown mark: {line}"
        once, _, text = text.rpartition("::")
        before, self.measured, after = map(str.strip, text.split("|")) if "|" in text else ("", text.strip(), "")
        self.once, self.before, self.after = steps(once), steps(before), steps(after)
        scratch = sorted(set(re.findall(r"@[xy]\b", text)))
        if scratch:
            self.after.append("DEL " + " ".join(scratch))
        self.commands = []
        parts = [] if self.measured.startswith("config:") else self.measured.removeprefix("together:").split("&")
        for words in filter(None, (part.strip(" <>").lower().split() for part in parts)):
            self.commands.append("|".join(words[:2]) if "|".join(words[:2]) in table else words[0])
        self.writes = not self.commands or any(table[name].writes for name in self.commands)
        in_scripts = self.commands and all(table[name].in_scripts for name in self.commands)
        self.modes = ["direct", "script"] if in_scripts and "direct" not in self.marks else ["direct"]
        self.has_elements = bool(re.search(r"<|\$n\b|@(?![xy]\b|small)", line))
        self.has_position = bool(re.search(r"\$(index|offset|mid|near)\b", self.measured))
        # A script with very many keys takes the whole keyspace from its start, and is never rolled back.
        has_many_keys = re.search(r"<[^>]*@\w*#", self.measured) and "limit" not in self.marks
        self.rolls_back = self.writes and "script" in self.modes and "@" in self.measured and not has_many_keys
