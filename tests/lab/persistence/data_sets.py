#!/usr/bin/env python3
"""Loads files that this version did not write: from Redis before 7.0, Redis 8, Valkey 9 and released slotwire versions
(tests/released). The data must be complete after startup, after an AOF rewrite and after another restart.

Runs in a lab with one node. Arguments select scenarios."""
import os
import re
import shutil
import subprocess
import time

from tests.lib.aof_node import FOLDER, NODE, connect, lab, restart, rewrite, rewritten
from tests.lib.cases import selected
from tests.lib.cluster import Failed, Ours, expect
from tests.lib.resp import encode

RELEASED = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "released")
CONFIG = os.path.join(NODE, "slotwire.conf")
LIBRARY = b"#!lua name=lib\nredis.register_function('f', function() return 1 end)"


def text(value):
    """Encodes a string of up to 16 KB as in an RDB file."""
    head = bytes([len(value)]) if len(value) < 64 else bytes([0x40 | len(value) >> 8, len(value) & 255])
    return head + value


def rdb(head, keys, functions=()):
    """Returns an RDB file with string keys in database 0 and no checksum."""
    parts = [head] + [b"\xf5" + text(code) for code in functions] + [b"\xfe\0"]
    parts += [b"\0" + text(b"key:%d" % i) + text(b"old") for i in range(keys)]
    return b"".join(parts) + b"\xff" + bytes(8)


def commands(first, end):
    return b"".join(encode(("SET", "key:%d" % i, "new")) for i in range(first, end))


def write(name, data):
    path = os.path.join(NODE, name)
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as f:
        f.write(data)


def start_with(files, *directives):
    """Restarts the node with only these data files. Returns a client."""
    lab("stop")
    shutil.rmtree(FOLDER, ignore_errors=True)
    for name in ("dump.rdb", "appendonly.aof", "appendonly.aof.taken", "nodes.conf"):
        if os.path.exists(os.path.join(NODE, name)):
            os.remove(os.path.join(NODE, name))
    for name, data in files.items():
        write(name, data)
    with open(CONFIG, encoding="ascii") as f:
        lines = f.read().split("# scenario\n")[0]
    with open(CONFIG, "w", encoding="ascii") as f:
        f.write(lines + "# scenario\n" + "".join(line + "\n" for line in directives))
    lab("start")
    return connect()


def released_file(*name):
    with open(os.path.join(RELEASED, *name), "rb") as f:
        return f.read()


def digest_is(client, want):
    expect("keys and digest", "%d %s" % (client.call("DBSIZE"), client.call("DEBUG", "DIGEST").decode()), want)


def whole(client, keys):
    """Checks the number of keys, the first (from the RDB) and the last (from a command), and the key in database 1."""
    expect("DBSIZE", client.call("DBSIZE"), keys)
    expect("the first", client.call("GET", "key:0"), b"old")
    expect("the last", client.call("GET", "key:%d" % (keys - 1)), b"new")
    expect("SELECT", client.call("SELECT", "1"), b"OK")
    expect("database 1", client.call("GET", "one"), b"1")
    expect("SELECT", client.call("SELECT", "0"), b"OK")


def stays_whole(client, keys):
    rewritten(client)  # the node schedules a rewrite after loading the commands of Redis
    whole(client, keys)
    rewrite(client)
    whole(restart(), keys)


# The single-file AOF of Redis 6.2: an RDB preamble, then commands, some of which change no key.
ONE_FILE = (rdb(b"REDIS0009", 10) + b"#TS:1700000000\r\n" + encode(("SELECT", "0")) +
            encode(("SCRIPT", "LOAD", "return 1")) + commands(10, 1010) +
            encode(("PUBLISH", "news", "x")) + encode(("SELECT", "1")) + encode(("SET", "one", "1")))


def one_file():
    """A single-file AOF in dir is loaded without its truncated last command, and takes precedence over dump.rdb."""
    files = {"appendonly.aof": ONE_FILE + encode(("SET", "half", "x"))[:-4], "dump.rdb": rdb(b"REDIS0009", 3)}
    stays_whole(start_with(files, "appendonly yes"), 1010)
    with open(os.path.join(NODE, "appendonly.aof.taken"), "rb") as f:
        expect("the file in dir", f.read(), files["appendonly.aof"])


def misnamed():
    """An AOF named dump.rdb is rejected, because the commands after the preamble would be lost."""
    try:
        start_with({"dump.rdb": ONE_FILE})
    except subprocess.CalledProcessError:
        with open(os.path.join(NODE, "slotwire.log"), encoding="utf-8") as f:
            expect("the reason", "dump.rdb, commands follow the RDB data" in f.read(), True)
    else:
        raise Failed("the node has started")
    start_with({})


def upgraded():
    """The same file as the base of a multi-part AOF, as Redis 7 leaves it after an upgrade."""
    manifest = b"file appendonly.aof seq 1 type b\nfile appendonly.aof.1.incr.aof seq 1 type i\n"
    stays_whole(start_with({"appendonlydir/appendonly.aof": ONE_FILE, "appendonlydir/appendonly.aof.manifest": manifest,
                            "appendonlydir/appendonly.aof.1.incr.aof": commands(1010, 1020)}, "appendonly yes"), 1020)


def functions_rdb():
    """Returns the file that "redis-cli --functions-rdb" would store."""
    client = connect()
    expect("REPLCONF", client.call("REPLCONF", "capa", "eof", "rdb-only", 1, "rdb-filter-only", "functions"), b"OK")
    client.send("SYNC")
    data = b""
    while not (payload := re.fullmatch(rb"\n*\$EOF:(.{40})\r\n(.*)\1", data, re.S)):
        received = client.sock.recv(4096)
        assert received, data
        data += received
    return payload[2]


def newer():
    """RDB headers, manifests and functions of Redis 8 and Valkey 9."""
    for head in b"REDIS0014", b"VALKEY080":
        data = rdb(head, 10, [LIBRARY])
        client = start_with({"dump.rdb": data})
        expect("DBSIZE", client.call("DBSIZE"), 10)
        manifest = (b"file appendonly.aof.1.base.rdb seq 1 type b\n"
                    b"file appendonly.aof.1.incr.aof seq 1 type i startoffset 0 endoffset 12\n")
        tail = commands(10, 20) + encode(("SELECT", "1")) + encode(("SET", "one", "1"))
        stays_whole(start_with({"appendonlydir/appendonly.aof.1.base.rdb": data,
                                "appendonlydir/appendonly.aof.manifest": manifest,
                                "appendonlydir/appendonly.aof.1.incr.aof": tail}, "appendonly yes"), 20)
        expect("the library in an RDB of functions", LIBRARY in functions_rdb(), True)


def long_strings():
    """Strings longer than proto-max-bulk-len load if they were written under a higher limit."""
    client = start_with({}, "appendonly yes", "proto-max-bulk-len 8mb")
    expect("SET", client.call("SET", "set", "x" * 3000000), b"OK")
    expect("APPEND", client.call("APPEND", "set", "y" * 3000000), 6000000)
    expect("SETRANGE", client.call("SETRANGE", "range", 4000000, "x"), 4000001)
    expect("SETBIT", client.call("SETBIT", "bit", 40000000, 1), 0)
    expect("RESTORE", client.call("RESTORE", "copy", 0, client.call("DUMP", "set")), b"OK")
    want = client.call("DEBUG", "DIGEST")
    lab("stop")
    with open(CONFIG, "a", encoding="ascii") as f:
        f.write("proto-max-bulk-len 1mb\n")
    lab("start")
    expect("DEBUG DIGEST", connect().call("DEBUG", "DIGEST"), want)


def restored():
    """With an AOF, a backup that is copied over dbfilename stops the start."""
    client = start_with({"dump.rdb": rdb(b"REDIS0010", 10)}, "appendonly yes")
    expect("DBSIZE", client.call("DBSIZE"), 10)
    lab("kill")
    time.sleep(0.1)
    write("dump.rdb", rdb(b"REDIS0010", 3))
    expect("the cause", "dump.rdb is newer than the append-only file" in Ours(1).refusal(), True)
    os.remove(os.path.join(NODE, "dump.rdb"))
    lab("start")
    expect("DBSIZE", connect().call("DBSIZE"), 10)


def unread():
    """The log names AOF files that the configuration does not load."""
    manifest = b"file other.aof.1.base.rdb seq 1 type b\n"
    files = {"appendonlydir/other.aof.manifest": manifest, "appendonlydir/other.aof.1.base.rdb": rdb(b"REDIS0010", 3)}
    why = "appendfilename is appendonly.aof"
    for value in "yes", "no":
        start_with(files, "appendonly " + value)
        with open(os.path.join(NODE, "slotwire.log"), encoding="utf-8") as f:
            expect(why, "appendonlydir/other.aof.manifest is not loaded: " + why in f.read(), True)
    start_with({}, "appendonly yes")
    write("appendonly.aof", ONE_FILE)
    expect("DBSIZE", restart().call("DBSIZE"), 0)
    with open(os.path.join(NODE, "slotwire.log"), encoding="utf-8") as f:
        expect("one that comes too late", "appendonly.aof is not loaded: appendonlydir/appendonly.aof.manifest takes precedence"
               in f.read(), True)


def released():
    """The files of released versions load completely."""
    for version in sorted(os.listdir(RELEASED)):
        digest_is(start_with({"dump.rdb": released_file(version, "dump.rdb")}),
                  released_file(version, "digest").decode().strip())
        entries = os.listdir(os.path.join(RELEASED, version, "appendonlydir"))
        files = {"appendonlydir/" + name: released_file(version, "appendonlydir", name) for name in entries}
        digest_is(start_with(files, "appendonly yes"), released_file(version, "digest-aof").decode().strip())
        for name in ("nodes-1.conf", "nodes-2.conf", "nodes-3.conf"):
            nodes = released_file(version, name)
            shown = start_with({"nodes.conf": nodes}, "cluster-enabled yes").call("CLUSTER", "NODES")
            slots = {line.split()[0]: line.split()[8:] for line in shown.splitlines()}
            expect("%s of %s" % (name, version), slots,
                   {line.split()[0]: line.split()[8:] for line in nodes.splitlines() if b"connected" in line})
    for version in "b852728", "9390eec", "3343fe8", "1b376f4":
        users = released_file(version, "users.acl")
        shown = start_with({"users.acl": users}, "aclfile users.acl").call("ACL", "LIST")
        expect("users.acl of " + version, [line.replace(b" sanitize-payload", b"") for line in shown],
               users.replace(b" sanitize-payload", b"").splitlines())
    start_with({})  # leaves cluster mode, so the node contacts no peers


SCENARIOS = [one_file, misnamed, upgraded, newer, long_strings, restored, unread, released]
for scenario in selected(SCENARIOS):
    scenario()
    print("ok   %s" % scenario.__name__, flush=True)
