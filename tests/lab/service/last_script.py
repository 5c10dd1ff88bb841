#!/usr/bin/env python3
"""Shuts down a node while it runs a script that may never finish.

Runs in a lab with two nodes."""
import os
import signal
import subprocess
import threading

from tests.lib.cluster import Ours, expect
from tests.lib.resp import Client, Closed, Error
from tests.lib.stock import info, wait_for

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
NODE = "10.77.0.1"
LOG = os.path.join(os.environ["LAB_DIR"], "node-1", "slotwire.log")
READS = ("EVAL", "redis.call('get', KEYS[1]) while true do end", "1", "k")
WRITES = ("EVAL", "redis.call('set', KEYS[1], 'of the script') while true do end", "1", "k")
KEYED = "redis.call('set', KEYS[1], 'of the script') while ARGV[1] do end"
LIBRARY = "#!lua name=l\nredis.register_function('spin', function() while true do end end)"
FAILED = b"ERR Errors trying to SHUTDOWN. Check logs."
FOREVER = "600"  # seconds; no test waits this long


def lab(*words):
    return subprocess.run([os.path.join(ROOT, "..", "scripts", "lab"), *words], check=True, timeout=60,
                          stdout=subprocess.PIPE).stdout.strip()


class Log:
    """The node's log since the start of the current case."""
    begin = 0

    @classmethod
    def text(cls):
        with open(LOG, "rb") as log:
            log.seek(cls.begin)
            return log.read().decode(errors="replace")

    @classmethod
    def wait(cls, text):
        wait_for("'%s' in the log" % text, lambda: text in cls.text())


def node_begins(**settings):
    Log.begin = os.path.getsize(LOG)
    if not lab("node", "1", "pid"):
        lab("node", "1", "start")
    node = Client(NODE, timeout=30)
    settings = {"busy_reply_threshold": "50", "shutdown_timeout": FOREVER, "repl_diskless_sync_delay": "0", **settings}
    for name, value in settings.items():
        expect(name, node.call("CONFIG", "SET", name.replace("_", "-"), value), b"OK")
    expect("SET", node.call("SET", "k", "v"), b"OK")
    return node


def is_busy(reply):
    return isinstance(reply, Error) and reply.startswith(b"BUSY Redis is busy running a script.")


def begins(words, busy=True):
    """Starts a script and returns its client. With busy, waits until other clients get -BUSY."""
    client, other = Client(NODE, timeout=60), Client(NODE, timeout=30)
    slices = int(info(other, "slotwire")["long_command_pieces"])
    client.send(*words)
    wait_for("the script", lambda: int(info(other, "slotwire")["long_command_pieces"]) > slices + 10)
    wait_for("it to be busy", lambda: not busy or is_busy(other.call("SET", "k", "v")))
    other.close()
    return client


def ends(*words):
    """Sends a command that must shut the node down without a reply."""
    node = Client(NODE, timeout=60)
    try:
        node.send(*words)
        raise SystemExit("%s: %r" % (words, node.read()))
    except (Closed, OSError):
        pass
    wait_for("the node's end", lambda: not lab("node", "1", "pid"))


def terminate():
    os.kill(int(lab("node", "1", "pid")), signal.SIGTERM)


def kills():
    node = node_begins(save="")
    node.call("FUNCTION", "LOAD", LIBRARY)
    for kind, words in (("SCRIPT", READS), ("FUNCTION", ("FCALL", "spin", "0"))):
        script = begins(words)
        expect("KILL", node.call(kind, "KILL"), b"OK")
        expect("its reply", bytes(script.read())[:25], b"ERR Script killed by user")
        Log.wait("killed by user with %s KILL." % kind)
    node.call("FUNCTION", "FLUSH")


def refused():
    """SHUTDOWN without NOSAVE is rejected while a script is busy."""
    node = node_begins(save="")
    script = begins(WRITES)
    for save in ("", "3600 1"):
        expect("CONFIG SET", node.call("CONFIG", "SET", "save", save), b"OK")
        for words in ((), ("SAVE",), ("NOW",), ("FORCE",)):
            expect("SHUTDOWN %s" % " ".join(words), is_busy(node.call("SHUTDOWN", *words)), True)
    script.close()
    ends("SHUTDOWN", "NOSAVE")


def refused_later():
    """A SHUTDOWN that waits for a script is rejected when the script becomes busy."""
    for save in ("", "3600 1"):
        node = node_begins(save=save, busy_reply_threshold="1000000")
        begins(WRITES, busy=False)
        waits = Client(NODE, timeout=60)
        waits.send("SHUTDOWN")
        Log.wait("Waiting for a script")
        expect("CONFIG SET", node.call("CONFIG", "SET", "busy-reply-threshold", "50"), b"OK")
        expect("SHUTDOWN", is_busy(waits.read()), True)
        expect("no shutdown is in progress", node.call("SHUTDOWN", "ABORT"), b"ERR No shutdown in progress.")
        ends("SHUTDOWN", "NOSAVE")


def signalled(words, begun_by_signal):
    """SHUTDOWN NOSAVE overrides a shutdown that waits for the script."""
    node = node_begins(save="3600 1", busy_reply_threshold="50" if begun_by_signal else "1000000")
    begins(WRITES, busy=begun_by_signal)
    if begun_by_signal:
        terminate()
    else:
        Client(NODE, timeout=60).send("SHUTDOWN")
    Log.wait("Waiting for a script")
    expect("it is still there", node.call("PING"), b"PONG")
    ends(*words)


def aborted():
    """SHUTDOWN ABORT cancels SIGTERM and a SHUTDOWN that joined it. A second SIGTERM completes after SCRIPT KILL."""
    node = node_begins(save="3600 1", busy_reply_threshold="1000000")
    script = begins(READS, busy=False)
    terminate()
    Log.wait("Waiting for a script")
    joins = Client(NODE, timeout=60)
    joins.send("SHUTDOWN")
    expect("PING", node.call("PING"), b"PONG")
    expect("ABORT", node.call("SHUTDOWN", "ABORT"), b"OK")
    expect("the reply to the joined SHUTDOWN", joins.read(), FAILED)
    expect("another ABORT", node.call("SHUTDOWN", "ABORT"), b"ERR No shutdown in progress.")
    terminate()
    wait_for("a line in the log", lambda: Log.text().count("Waiting for a script") == 2)
    expect("SCRIPT KILL", node.call("SCRIPT", "KILL"), b"OK")
    script.close()
    wait_for("the node's end", lambda: not lab("node", "1", "pid"))
    expect("it has saved", "Saving the final RDB snapshot" in Log.text(), True)


def script_restarts():
    """A long script uses an undeclared key, so it must restart with the whole keyspace, which the shutdown holds. The
    shutdown does not wait for it, and the script changes nothing."""
    node = node_begins(save="3600 1", busy_reply_threshold="1000000")
    script = "redis.call('incr', KEYS[1]) for i = 1, ARGV[1] do end return ARGV[1] == '1' or redis.call('incr', 'other')"
    expect("the script with only its declared key", node.call("EVAL", script, "1", "n", "1"), 1)
    begins(("EVAL", script, "1", "n", "1e8"), busy=False)
    terminate()
    Log.wait("Waiting for a script")
    wait_for("the node's end", lambda: not lab("node", "1", "pid"))
    expect("it ends in order", "bye bye" in Log.text(), True)
    node = node_begins(save="")
    expect("MGET", node.call("MGET", "n", "other"), [b"1", None])


def with_replica(replica, words, has_all):
    """The replica receives all acknowledged writes, and the shutdown does not wait for the script's."""
    node_begins(save="")
    wait_for("the replica", lambda: info(replica)["master_link_status"] == "up")
    begins(words)
    if not has_all:
        replica.pause()
    ends("SHUTDOWN", "NOSAVE", *([] if has_all else ["NOW"]))
    replica.resume()
    if has_all:
        expect("it has everything", "1 of 1 replicas are in sync" in Log.text(), True)
        expect("but for the script", replica.call("GET", "k"), b"v")


def counts(acknowledged):
    """Increments a counter until the node shuts down."""
    client = Client(NODE, timeout=60)
    try:
        while True:
            acknowledged.append(client.call("INCR", "n"))
    except (Closed, OSError):
        pass


def with_concurrent_writes(replica):
    """The script is known to use only its key, so other clients write until the shutdown and lose nothing."""
    node = node_begins(save="")
    wait_for("the replica", lambda: info(replica)["master_link_status"] == "up")
    expect("the script without end", node.call("EVAL", KEYED, "1", "k"), None)
    expect("SET", node.call("SET", "k", "v"), b"OK")
    begins(("EVAL", KEYED, "1", "k", "for ever"))
    acknowledged = [0]
    others = threading.Thread(target=counts, args=(acknowledged,))
    others.start()
    wait_for("writes", lambda: acknowledged[-1] > 20)
    ends("SHUTDOWN", "NOSAVE")
    others.join()
    wait_for("the end of the stream", lambda: info(replica)["master_link_status"] == "down")
    expect("all is there", int(replica.call("GET", "n")) >= acknowledged[-1], True)
    expect("but for the script", replica.call("GET", "k"), b"v")


def main():
    kills()
    refused()
    refused_later()
    for words in (("SHUTDOWN", "NOSAVE"), ("SHUTDOWN", "NOSAVE", "NOW", "FORCE")):
        signalled(words, True)
        signalled(words, False)
    aborted()
    script_restarts()
    replica = Ours(2)
    expect("REPLICAOF", replica.call("REPLICAOF", NODE, 6379), b"OK")
    for words in (READS, WRITES):
        with_replica(replica, words, True)
    with_replica(replica, WRITES, False)
    with_concurrent_writes(replica)
    node_begins()
    print("whatever script runs, the node can be ended")


main()
