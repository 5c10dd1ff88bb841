#!/usr/bin/env python3
"""Compares COMMAND INFO, and the shape of COMMAND DOCS, of a node with a real redis-server (see oracle.py).

usage: command_table.py HOST REDIS_PORT [--port PORT]

Every command and subcommand of the real server must be there, or named in left_out.txt with a reason. Every command
that the node has must be described as the real server (on 127.0.0.1) describes it:
arity, flags and ACL categories in their order, first, last and step of the keys, tips, key
specifications, subcommands. Of COMMAND DOCS the fields, the group, the versions, the flags and the
arguments are compared, and the name of what replaces a command; the texts are the node's own.
Ends with 0 when nothing differs.
"""
import argparse
import os
import sys

from tests.conformance import oracle
from tests.lib.resp import Client, Map


def plain(reply):
    """Text instead of bytes, and maps as dictionaries."""
    if isinstance(reply, Map):
        return {plain(k): plain(v) for k, v in reply}
    if isinstance(reply, list):
        return [plain(element) for element in reply]
    return reply.decode("latin1") if isinstance(reply, bytes) else reply


class Server:
    def __init__(self, host, port):
        self.client = Client(host, port)
        self.client.call("HELLO", "3")

    def call(self, *words):
        return plain(self.client.call(*words))


# Commands that Redis 7.0 does not have: only that they describe themselves is looked at.
OWN = {"capture", "scrub", "commandlog", "hotkeys", "client|maint_notifications", "cluster|myshardid", "hexpire", "hpexpire", "hexpireat", "hpexpireat",
       "httl", "hpttl", "hexpiretime", "hpexpiretime", "hpersist", "hgetex", "hsetex", "hgetdel", "msetex", "delex",
       "delifeq", "digest", "increx", "client|no-touch", "client|setinfo", "client|capa",
       "trimslots", "clusterscan", "cluster|slot-stats", "cluster|flushslot", "waitaof", "script|show", "xackdel", "xdelex",
       "cluster|migrateslots", "cluster|getslotmigrations", "cluster|cancelslotmigrations", "cluster|syncslots",
       "cluster|setsecret", "cluster|site", "cluster|sitefeed", "cluster|siteinfo",
       "cluster|sync", "cluster|voters", "xcfgset", "xidmprecord", "xnack"}


def is_later(version):
    """Than any Redis 7.0."""
    return tuple(int(part) for part in version.split(".")) > (7, 0, 99)


FIELDS = ["name", "arity", "flags", "first key", "last key", "step", "ACL categories", "tips",
          "key specifications"]


def compare_info(name, ours, theirs):
    found = []
    for i, field in enumerate(FIELDS):
        if field == "arity" and name in ("cluster|replicate", "move") and (ours[i], theirs[i]) == (-3, 3):
            continue  # Valkey's NO ONE and REPLACE
        if ours[i] != theirs[i] and not oracle.differs(f"{name}:{field}"):
            found.append(f"{name}: {field}: {ours[i]!r}, redis: {theirs[i]!r}")
    theirs_by_name = {sub[0]: sub for sub in theirs[9]}
    for sub in ours[9]:
        if sub[0] in OWN:
            continue
        if sub[0] in theirs_by_name:
            found += compare_info(sub[0], sub, theirs_by_name[sub[0]])
        else:
            found.append(f"{sub[0]}: redis has no such subcommand")
    return found


SAME_TEXT = ["since", "group", "arguments", "doc_flags", "deprecated_since", "replaced_by", "history"]


def argument_shape(arguments):
    ignored = ["summary", "deprecated_since", "display_text"] + (["name"] if oracle.differs("argument names") else [])
    return [{k: argument_shape(v) if k == "arguments" else v for k, v in a.items() if k not in ignored}
            for a in arguments if not is_later(a.get("since", "0"))]


def with_free_text(ours, theirs):
    """Returns our arguments, with a string where the oracle has one and we list the keywords that it can be."""
    def described_alike(a, b):
        if b["type"] == "string" and {child["type"] for child in a.get("arguments", [])} == {"pure-token"}:
            return {k: v for k, v in a.items() if k != "arguments"} | {"type": "string"}
        return a | {"arguments": with_free_text(a["arguments"], b.get("arguments", []))} if "arguments" in a else a
    return [*map(described_alike, ours, theirs), *ours[len(theirs):]]


def without_later(docs):
    """Without a history that begins behind Redis 7.0."""
    if all(is_later(version) for version, _ in docs.get("history", [])):
        return {field: text for field, text in docs.items() if field != "history"}
    return docs


def compare_docs(name, ours, theirs):
    found = []
    ours, theirs = without_later(ours), without_later(theirs)
    for field in SAME_TEXT:
        a, b = ours.get(field), theirs.get(field)
        if field == "arguments":
            a, b = argument_shape(a or []), argument_shape(b or [])
            a = with_free_text(a, b)
        elif field == "history":
            a, b = [[version for version, _ in rows or [] if not is_later(version)] for rows in (a, b)]
        elif field == "replaced_by":
            a, b = [text.split("`")[1] if text and "`" in text else text for text in (a, b)]
        if a != b and not oracle.differs(f"{name}:{field}"):
            found.append(f"{name}: docs: {field}: {a!r}, redis: {b!r}")
    for field in (set(theirs) ^ set(ours)) - {"subcommands"}:
        if not oracle.differs(f"{name}:{field}"):
            found.append(f"{name}: docs: {field} is in one of them only")
    for sub, docs in ours.get("subcommands", {}).items():
        if sub in OWN:
            found += compare_own(sub, docs)
            continue
        found += compare_docs(sub, docs, theirs.get("subcommands", {}).get(sub, {}))
    return found


def compare_own(name, docs):
    texts = [docs] + list(docs.get("subcommands", {}).values())
    return [f"{name}: docs: {field} is missing" for text in texts
            for field in ("summary", "since", "group", "complexity") if not text.get(field)]


def names(rows):
    """Of all commands and subcommands."""
    return {name for row in rows for name in {row[0]} | names(row[9])}


def left_out():
    """The names in left_out.txt."""
    path = os.path.join(os.path.dirname(os.path.abspath(__file__)), "left_out.txt")
    with open(path, encoding="utf-8") as f:
        lines = [line for line in f if line.strip() and not line.startswith("#")]
    return {name for line in lines for name in line.split(": ", 1)[1].split()}


def compare_names(ours, theirs):
    """ours, theirs: names; what is neither there nor left out, and what is left out in vain."""
    out = left_out()
    missing = {name for name in theirs - ours if not {name, name.split("|")[0]} & out and not oracle.differs(f"{name}:new")}
    return ([f"{name}: is missing, and not named in left_out.txt" for name in sorted(missing)] +
            [f"{name}: left_out.txt names it, but it is there" for name in sorted(out & ours)] +
            [f"{name}: left_out.txt names it, but redis has no such command" for name in sorted(out - theirs)])


def compare(node, redis):
    table = node.call("COMMAND")
    found = compare_names(names(table), names(redis.call("COMMAND")))
    if node.call("COMMAND", "COUNT") != len(table):
        found.append("COMMAND COUNT is not the length of COMMAND")
    docs = node.call("COMMAND", "DOCS")
    for row in table:
        name = row[0]
        theirs = redis.call("COMMAND", "INFO", name)[0]
        if (name in OWN or name.startswith(("bf.", "json."))) and theirs is None:
            found += compare_own(name, docs[name])
            continue
        if theirs is None:
            found.append(f"{name}: redis has no such command")
            continue
        if node.call("COMMAND", "INFO", name) != [row]:
            found.append(f"{name}: COMMAND INFO differs from COMMAND")
        found += compare_info(name, row, theirs)
        found += compare_docs(name, docs[name], redis.call("COMMAND", "DOCS", name)[name])
    return len(table), found


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("host")
    parser.add_argument("redis_port", type=int)
    parser.add_argument("--port", type=int, default=6379)
    options = parser.parse_args()
    count, found = compare(Server(options.host, options.port),
                           Server("127.0.0.1", options.redis_port))
    for line in found:
        print(line)
    print(f"{count} commands compared, {len(found)} differences")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
