"""Reads the case files of redis-benchmarks-specification, and adapts their client to one CPU."""
import re
import shlex
from dataclasses import dataclass
from typing import Any

TOOL = "memtier_benchmark"
CONNECTIONS, LEAST_DEPTH = 32, 10


class Unsupported(Exception):
    """The case needs something that this benchmark, or a server, does not have."""


@dataclass
class Case:
    directives: list[str]  # as command-line arguments
    preload: list[str]  # memtier's arguments; empty: none
    setup: list[list[str]]  # commands that follow the preload
    client: list[str]  # memtier's arguments
    commands: set[str]  # the names that the client sends, in lower case


def take(words: list[str], *names: str) -> list[str]:
    """Removes an option that has a value from the words, and returns its values."""
    values, i = [], 0
    while i < len(words):
        name, equals, value = words[i].partition("=")
        if name in names:
            del words[i]
            values.append(value if equals else words.pop(i))
        else:
            i += 1
    return values


def pipelined(words: list[str]) -> list[str]:
    depth = max([LEAST_DEPTH, *map(int, take(words, "--pipeline"))])
    return [*words, "--pipeline", str(depth)]


def client_arguments(given: list[str], seconds: int) -> list[str]:
    """A case with a request count consumes its data, so it keeps that count and its connections."""
    words = list(given)
    take(words, "--run-count", "-x")
    if take(words, "--test-time"):
        take(words, "-c", "--clients", "-t", "--threads")
        words += ["--test-time", str(seconds), "-c", str(CONNECTIONS), "-t", "1"]
    if not any(word.startswith(("--scan-incremental-iteration", "--reconnect-interval")) for word in words):
        return pipelined(words)
    return words


def listed(value: Any) -> list[Any]:
    return [value] if isinstance(value, str) else value or []


def arguments(section: dict[str, Any]) -> list[str]:
    if section["tool"] != TOOL:
        raise Unsupported(f"it needs {section['tool']}")
    return shlex.split(section["arguments"])


def environment(spec: dict[str, Any]) -> tuple[list[str], list[list[str]]]:
    """Returns the server's directives, and the commands that follow the preload."""
    database = spec.get("dbconfig") or {}
    if "clientconfig" not in spec:
        raise Unsupported("it needs several clients")
    if "dataset" in database:
        raise Unsupported("it downloads its data")
    if not any(re.fullmatch(r"oss-standalone(-\d+-io-threads)?", name) for name in spec["redis-topologies"]):
        raise Unsupported("it needs several servers")
    directives = []
    for name, value in (database.get("configuration-parameters") or {}).items():
        directives += ["--" + name, *(["yes" if value else "no"] if isinstance(value, bool) else shlex.split(str(value)))]
    setup = [words if isinstance(words, list) else shlex.split(words) if '"' in words else words.split()
             for words in listed(database.get("init_commands"))]
    setup += [["EVAL", script, "0"] for script in listed(database.get("init_lua"))]
    return directives, setup


def command_name(command: str) -> str:
    return command.split()[0].strip("\"'").lower()


def parse(spec: dict[str, Any], seconds: float) -> Case:
    directives, setup = environment(spec)
    database = spec.get("dbconfig") or {}
    client = client_arguments(arguments(spec["clientconfig"]), int(seconds))
    commands = set(map(command_name, take(list(client), "--command")))
    preload = pipelined(arguments(database["preload_tool"])) if "preload_tool" in database else []
    return Case(directives, preload, setup, client, commands or {"get", "set", "setex"})
