#!/usr/bin/env python3
"""The append-only file, beside a stock redis-server 7.0: each reads the other's folder to the same DEBUG DIGEST, and
redis-check-aof accepts ours, also one that was written anew under load. With appendfsync always kill -9 at any moment
loses nothing that was acknowledged; a last command that is cut off is tolerated as aof-load-truncated says."""
import argparse
import hashlib
import os
import pathlib
import random
import shutil
import socket
import subprocess
import threading
import time

from tests.lib.aof_node import (FOLDER, HOST, NODE, check_folder, connect, lab, last_file, restart, rewrite, rewritten,
                                stock_node)
from tests.lib.cluster import STOCK_IP, Failed, end_with, expect, within
from tests.lib.resp import Client, Error, encode
from tests.lib.writes import some_command

LOCK = pathlib.Path(FOLDER, "appendonly.aof.lock")


class Writer(threading.Thread):
    """What was sent, and how much of it was acknowledged, until the connection ends."""

    def __init__(self, number, work):
        super().__init__(daemon=True)
        self.client = Client(os.path.join(NODE, "aof.sock") if number == 0 else HOST, timeout=60)
        self.number, self.work = number, work
        self.acknowledged, self.sent, self.stop, self.error = 0, 0, False, None

    def run(self):
        try:
            while not self.stop:
                self.work(self)
        except OSError:
            pass
        except Exception as error:  # told by the main thread
            self.error = error

    def end(self):
        self.stop = True
        self.join()
        if self.error and type(self.error).__name__ != "Closed":
            raise self.error


def fill(writer):
    rng = random.Random("%d %d" % (writer.number, writer.sent))
    batch = [some_command(rng, writer.number, writer.sent + i) for i in range(10)]
    writer.sent += len(batch)
    for reply in writer.client.pipeline(batch + [("SPOP", "S:%d:1" % writer.number), ("INCRBYFLOAT", "f", "0.1")]):
        if isinstance(reply, Error) and not reply.startswith(b"ERR "):  # as RENAME says without a key
            raise Failed("refused: %r" % reply)


def count(writer):
    """Each counter says how many of the writer's commands are there."""
    commands = [("INCR", "n:%d" % writer.number)] * random.randrange(1, 5)
    writer.sent += len(commands)
    for reply in writer.client.pipeline(commands):
        if isinstance(reply, Error):
            raise Failed("refused: %r" % reply)
        writer.acknowledged = reply


def libraries(client):
    """The order is each server's own."""
    return sorted((library[1], library[-1]) for library in client.call("FUNCTION", "LIST", "WITHCODE"))


def library(name):
    return "#!lua name=%s\nredis.register_function('%s', function(keys) return redis.call('INCR', keys[1]) end)" % (name, name)


def stock_reads_ours(digest, functions):
    """With the folder as it is."""
    stock = stock_node()
    shutil.copytree(FOLDER, os.path.join(stock.folder.name, "appendonlydir"))
    with stock:
        within(60, "redis-server has loaded", lambda: not isinstance(stock.client.call("DBSIZE"), Error))
        expect("the digest of a stock server with our files", stock.client.call("DEBUG", "DIGEST"), digest)
        expect("its functions", libraries(stock.client), functions)


def compare_ours(rounds):
    for number in range(rounds):
        client = connect()
        writers = [Writer(n, fill) for n in range(5)]
        for writer in writers:
            writer.start()
        time.sleep(0.5)
        expect("a library for the base", client.call("FUNCTION", "LOAD", "REPLACE", library("base%d" % number)), b"base%d" % number)
        rewrite(client)
        expect("a library behind it", client.call("FUNCTION", "LOAD", "REPLACE", library("behind")), b"behind")
        time.sleep(0.3)
        for writer in writers:
            writer.end()
        digest, functions = client.call("DEBUG", "DIGEST"), libraries(client)
        client = restart("stop" if number % 2 else "kill")
        expect("the digest behind a restart", client.call("DEBUG", "DIGEST"), digest)
        expect("the functions behind a restart", libraries(client), functions)
        check_folder()
        stock_reads_ours(digest, functions)
        print("%d commands: the same in a node and in a stock server" % sum(w.sent for w in writers), flush=True)


def read_theirs():
    lab("stop")
    shutil.rmtree(FOLDER)
    rng = random.Random(1)
    with stock_node("--appendfsync", "always", "--aof-timestamp-enabled", "yes") as stock:
        for at in range(3000):
            stock.client.call(*some_command(rng, 1, at))
            if at == 1500:
                stock.client.call("BGREWRITEAOF")
        rewritten(stock.client)
        digest = stock.client.call("DEBUG", "DIGEST")
        shutil.copytree(os.path.join(stock.folder.name, "appendonlydir"), FOLDER)
    lab("start")
    expect("the digest with a stock server's files", connect().call("DEBUG", "DIGEST"), digest)


def kill_at_any_moment(rounds):
    client = connect()
    client.call("FLUSHALL")
    for _ in range(rounds):
        writers = [Writer(n, count) for n in range(4)]
        before = [int(client.call("GET", "n:%d" % w.number) or 0) for w in writers]
        for writer in writers:
            writer.start()
        if random.randrange(2):
            client.call("BGREWRITEAOF")
        time.sleep(random.random() * 0.4)
        lab("kill")
        for writer in writers:
            writer.end()
        lab("start")
        client = connect()
        for writer, first in zip(writers, before):
            found = int(client.call("GET", "n:%d" % writer.number) or 0)
            if not max(writer.acknowledged, first) <= found <= first + writer.sent:
                raise Failed("%d of a writer's commands are there: %d were acknowledged, %d sent" %
                             (found, writer.acknowledged, first + writer.sent))
    print("killed %d times: %d acknowledged commands are there" %
          (rounds, sum(w.acknowledged for w in writers)), flush=True)


def cut_off():
    """In the middle of a command, and in the middle of a transaction."""
    client = connect()
    client.call("SET", "before", "1")
    digest = client.call("DEBUG", "DIGEST")
    client.pipeline([("MULTI",), ("SET", "a", "1"), ("SET", "b", "2"), ("EXEC",)])
    for cut in (3, 20):
        lab("kill")
        size = os.path.getsize(last_file())
        os.truncate(last_file(), size - cut)
        lab("start")
        client = connect()
        expect("the digest without the last transaction", client.call("DEBUG", "DIGEST"), digest)
        client.pipeline([("MULTI",), ("SET", "a", "1"), ("SET", "b", "2"), ("EXEC",)])
        check_folder()


def start_fails(cause):
    try:
        lab("start")
    except subprocess.CalledProcessError:
        with open(os.path.join(NODE, "slotwire.log"), errors="replace") as f:
            expect("the log has %r" % cause, cause in f.read(), True)
    else:
        raise Failed("the node started despite %r" % cause)


def unknown_subcommand():
    """A subcommand that may write and that this node does not know must stop the start instead of being skipped."""
    digest = connect().call("DEBUG", "DIGEST")
    lab("kill")
    size = os.path.getsize(last_file())
    with open(last_file(), "ab") as f:
        f.write(encode(("CLUSTER", "DROPSLOT", 1)))
    start_fails("unknown subcommand 'cluster DROPSLOT'")
    os.truncate(last_file(), size)
    lab("start")
    expect("the digest without the unknown subcommand", connect().call("DEBUG", "DIGEST"), digest)


# Redis up to 6.2 may write scripts to the AOF verbatim.
COUNT = "for i = 1, ARGV[1] do redis.call('RPUSH', KEYS[1], i) end return redis.call('LLEN', KEYS[1])"
SCRIPTS = [("SELECT", "0"), ("SCRIPT", "LOAD", COUNT), ("EVALSHA", hashlib.sha1(COUNT.encode()).hexdigest(), "1", "list", "5"),
           ("EVAL", "return redis.call('SET', 'undeclared', ARGV[1])", "0", "value"),
           ("MULTI",), ("EVAL", COUNT, "1", "list", "30000"), ("INCR", "counter"), ("EXEC",),
           ("EVAL", "redis.call('SELECT', 1) redis.call('SET', KEYS[1], 1)", "1", "elsewhere"),
           ("SET", "here", "1"), ("SCRIPT", "FLUSH"), ("SET", "last", "1")]
# Redis 7.0.15 crashes when it loads a script that fails.
FAILING = [("EVAL", "redis.call('SET', KEYS[1], 'text') redis.call('INCR', KEYS[1]) redis.call('DEL', KEYS[1])", "1", "half"),
           ("EVALSHA", "0" * 40, "0")]


def scripts():
    """An AOF with scripts must produce the same data as in redis-server 7.0."""
    lab("stop")
    shutil.rmtree(FOLDER)
    with open(os.path.join(NODE, "appendonly.aof"), "wb") as f:
        f.write(b"".join(map(encode, FAILING + SCRIPTS)))
    lab("start")
    ours = connect()
    expect("the last", ours.call("GET", "last"), b"1")
    expect("LLEN", ours.call("LLEN", "list"), 30005)
    expect("what failed half-way", ours.call("GET", "half"), b"text")
    digest = ours.call("DEBUG", "DIGEST")
    stock = stock_node()
    with open(os.path.join(stock.folder.name, "appendonly.aof"), "wb") as f:
        f.write(b"".join(map(encode, [("SET", "half", "text"), *SCRIPTS])))
    with stock:
        within(60, "redis-server has loaded it", lambda: stock.client.call("GET", "last") == b"1")
        expect("DEBUG DIGEST", digest, stock.client.call("DEBUG", "DIGEST"))
    expect("DEBUG DIGEST after a restart", restart().call("DEBUG", "DIGEST"), digest)


def aof_replace(fields, commands):
    """Writes an AOF whose empty RDB preamble has these auxiliary fields."""
    lab("stop")
    shutil.rmtree(FOLDER)
    head = b"".join(b"\xfa%c%s%c%s" % (len(name), name, len(text), text) for name, text in fields.items())
    with open(os.path.join(NODE, "appendonly.aof"), "wb") as f:
        f.write(b"REDIS0009" + head + b"\xff" + bytes(8) + b"".join(encode(line.split()) for line in commands))


def continued_by_earlier_version():
    """Version 0.3.0 deleted k and skipped three commands. Its own writes depend on that."""
    aof_replace({b"redis-ver": b"7.4.7", b"aof-base": b"1"},
                ["JSON.SET k $ [1]", "JSON.DEL k [0]", "JSON.SET l $ [1]]", "LSET none 0 1",
                 "JSON.SET k $ [2] NX", "JSON.SET l $ [3] NX", "JSON.CLEAR l $ $"])
    os.mkdir(FOLDER)
    os.rename(os.path.join(NODE, "appendonly.aof"), os.path.join(FOLDER, "appendonly.aof.1.base.aof"))
    pathlib.Path(FOLDER, "appendonly.aof.manifest").write_text("file appendonly.aof.1.base.aof seq 1 type b\n")
    LOCK.touch()
    lab("start")
    client = connect()
    within(60, "the AOF is rewritten", lambda: b"aof_rewrites:1" in client.call("INFO", "persistence"))
    expect("the documents", restart().call("JSON.MGET", "k", "l", "."), [b"[2]", b"[3]"])


def json_rules():
    """The writer of the base decides about an emptied document, and whether a command may fail."""
    commands = ['JSON.SET k $ {"a":1}', "JSON.DEL k a", "JSON.SET l $ [1,2,3]", "JSON.DEL l $[0,0]"]
    for version, is_base, last, emptied in ((b"7.0.15", b"0", "INCR l", None),  # a writable replica with 0.3.0
                                            (b"7.0.15", b"1", "JSON.SET l $ [3]]", b"{}"), (b"8.0.0", b"1", "PING", None)):
        aof_replace({b"redis-ver": version, b"aof-base": is_base}, commands + [last])
        lab("start")
        expect("the documents of %r" % version, connect().call("JSON.MGET", "k", "l", "."), [emptied, b"[3]"])
    aof_replace({b"redis-ver": b"8.10.0"}, commands + ["JSON.DEL l $[?length(@)>1]"])
    start_fails("the command 'json.del' failed")
    start_fails("replica-read-only no")
    shutil.rmtree(FOLDER, ignore_errors=True)
    pathlib.Path(NODE, "appendonly.aof").unlink(missing_ok=True)
    lab("start")


def replica_of_redis_stack():
    """The AOF has the primary's commands unchanged, so its base must record the version of RedisJSON."""
    payload = b"REDIS0012\xfa\x09redis-ver\x057.4.7\xff" + bytes(8)
    replies = {b"PING": b"+PONG\r\n", b"HELLO": b"*4\r\n$4\r\nname\r\n$6\r\nReJSON\r\n$3\r\nver\r\n:20809\r\n",
               b"PSYNC": b"+FULLRESYNC %s 0\r\n$%d\r\n%s" % (b"a" * 40, len(payload), payload)}
    commands = "JSON.SET k $ [1]", "JSON.DEL k [0]", 'JSON.SET l $ {"a":1,"ab":2}}', "JSON.DEL l $.*"
    read, documents = ("JSON.MGET", "k", "l", "."), [b"[]", b'{"ab":2}']
    ours, name = connect(), None
    with socket.create_server((STOCK_IP, 0)) as listener:
        listener.settimeout(60)
        ours.call("REPLICAOF", *listener.getsockname())
        with listener.accept()[0] as link, link.makefile("rb") as requests:
            while name != b"PSYNC":
                name = [requests.readline().strip() for _ in range(2 * int(requests.readline()[1:]))][1]
                link.sendall(replies.get(name, b"+OK\r\n"))
            states = b"master_link_status:up", b"aof_has_dataset:1", b"aof_rewrite_in_progress:0", b"aof_rewrite_scheduled:0"
            within(60, "the AOF has a new base", lambda: all(state in ours.call("INFO", "ALL") for state in states))
            link.sendall(b"".join(encode(line.split()) for line in commands))
            within(60, "the replica has the documents", lambda: ours.call(*read) == documents)
    lab("stop")
    lab("start")
    expect("the documents after a restart", connect().call(*read), documents)

def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--kills", type=int, default=10)
    args = parser.parse_args()
    compare_ours(args.rounds)
    read_theirs()
    kill_at_any_moment(args.kills)
    cut_off()
    unknown_subcommand()
    scripts()
    json_rules()
    continued_by_earlier_version()
    replica_of_redis_stack()


end_with(main)
