#!/usr/bin/env python3
"""What the append-only file goes through in a node's life: turned on and off, killed while it is written anew, a disk
that is full, files that are damaged or gone, another data set by a full synchronisation.

Runs inside a laboratory with two nodes that were started with appendonly no. With names of stories: only those."""
import contextlib
import os
import shutil
import signal
import subprocess
import threading
import time

from tests.lib import failing_allocator, held
from tests.lib.aof_node import (FOLDER, HOST, LAB, NODE, check_folder, connect, lab, last_file, persistence, restart, rewrite,
                                rewritten)
from tests.lib.cases import selected
from tests.lib.cluster import BINARY, Failed, Ours, await_link, end_with, expect, within
from tests.lib.resp import Client, Closed
from tests.lib.stock import Stock, info

HERE = "10.77.0.254"
KEYS = 1000


def fill(client, name, keys=KEYS, size=100):
    for reply in client.pipeline([("SET", "%s:%d" % (name, i), "v" * size) for i in range(keys)]):
        expect("SET", reply, b"OK")


def digest(client):
    return client.call("DEBUG", "DIGEST")


def turn(client, on):
    expect("CONFIG SET appendonly", client.call("CONFIG", "SET", "appendonly", "yes" if on else "no"), b"OK")
    expect("aof_enabled", persistence(client)["aof_enabled"], "1" if on else "0")


def start():
    lab("start")
    return connect()


def flushed(client):
    """Waits until every write is in the file. The AOF thread may lag for as long as an fsync takes."""
    within(60, "all is written", lambda: persistence(client)["aof_buffer_length"] == "0")


def kept():
    """The node has its file, also after a restart."""
    client = connect()
    turn(client, True)
    rewritten(client)
    expect("CONFIG REWRITE", client.call("CONFIG", "REWRITE"), b"OK")
    return client


def node_pid():
    """Nothing: it does not run."""
    return subprocess.run([LAB, "node", "1", "pid"], check=False, stdout=subprocess.PIPE).stdout.strip()


def spoil(path):
    """One command among others is none any more."""
    with open(path, "r+b") as f:
        f.seek(f.read().index(b"*3", 1000))
        f.write(b"*x")


def until_refused(first=0):
    """Writes keys of 4000 bytes from first on; how many there are when one is refused, or the node has ended."""
    client, at = Client(HOST, timeout=5), first
    try:
        while client.call("SET", "full:%d" % at, "v" * 4000) == b"OK":
            at += 1
    except (Closed, OSError):
        pass
    return at


def log():
    with open(os.path.join(NODE, "slotwire.log"), encoding="utf-8", errors="replace") as f:
        return f.read()


def last_words():
    return log()[-3000:]


def turn_off(client):
    """It was on, and nothing more is written to it."""
    told = log().count("The append-only file is turned off")
    turn(client, False)
    within(10, "the log tells", lambda: log().count("The append-only file is turned off") > told)


def refuses(why):
    """The node does not start, says why, and leaves the files as they are."""
    def files():
        return {name: os.path.getsize(os.path.join(FOLDER, name)) for name in os.listdir(FOLDER)}
    before = files()
    done = subprocess.run([LAB, "node", "1", "start"], check=False, timeout=90, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT)
    if done.returncode == 0 or why not in last_words():
        raise Failed("the node starts, or does not say %r: %s" % (why, last_words()[-500:]))
    expect("the files", files(), before)


def switched():
    """Turned on, it has what was there before; turned off, what was there then."""
    client = connect()
    fill(client, "before")
    turn(client, True)
    fill(client, "meanwhile")
    rewritten(client)
    fill(client, "behind")
    expect("CONFIG REWRITE", client.call("CONFIG", "REWRITE"), b"OK")
    time.sleep(1.2)  # everysec
    found = digest(client)
    flushed(client)
    client = restart()
    expect("the digest behind a restart", digest(client), found)
    check_folder()
    turn_off(client)
    fill(client, "off", 10)
    client = restart()  # which CONFIG REWRITE has told to have it
    expect("the digest of what was there when it was turned off", digest(client), found)
    turn(client, False)
    turn(client, True)
    turn(client, False)
    turn(client, True)
    rewritten(client)
    fill(client, "on again")
    check_folder()


class Writer(threading.Thread):
    """Counts in the node until it ends, or stop() is called; acknowledged: how far."""

    def __init__(self):
        super().__init__(daemon=True)
        self.acknowledged, self._stops, self._client = 0, False, Client(HOST, timeout=60)
        self.start()

    def run(self):
        try:
            while not self._stops:
                expect("SET", self._client.call("SET", "count", str(self.acknowledged + 1)), b"OK")
                self.acknowledged += 1
        except (Closed, OSError):
            pass

    def stop(self):
        self._stops = True
        self.join()


def hasty():
    """On, off and on again, at any moment, while clients write: what INFO says is there then is there behind kill -9."""
    client = kept()
    client.call("FLUSHALL")
    client.call("DEBUG", "POPULATE", "300000", "hasty", "500")
    for fsync, first_ms, second_ms in (("always", 20, 20), ("everysec", 130, 5), ("always", 110, 150),
                                       ("everysec", 300, 10)):
        turn_off(client)
        expect("CONFIG SET", client.call("CONFIG", "SET", "appendfsync", fsync), b"OK")
        writer = Writer()
        turn(client, True)
        time.sleep(first_ms / 1000)
        turn(client, False)
        time.sleep(second_ms / 1000)
        turn(client, True)
        rewritten(client)
        seen = writer.acknowledged
        within(10, "the writer goes on", lambda: writer.acknowledged > seen)
        if fsync == "everysec":
            writer.stop()
            flushed(client)
        os.kill(int(node_pid()), signal.SIGKILL)
        writer.stop()
        client = start()
        expect("keys", client.call("DBSIZE"), 300001)
        if int(client.call("GET", "count")) < writer.acknowledged:
            raise Failed("appendfsync %s, off after %d ms, on after %d: acknowledged were %d, there are %s"
                         % (fsync, first_ms, second_ms, writer.acknowledged, client.call("GET", "count")))
        check_folder()
    client.call("FLUSHALL")


def ended():
    """SHUTDOWN writes what there is, also while the file is written anew, or for the first time."""
    client = kept()
    for first in ("CONFIG GET dir", "BGREWRITEAOF", "CONFIG SET appendonly yes"):
        fill(client, "ended")
        if first.endswith("yes"):
            turn_off(client)
            client.call("DEBUG", "POPULATE", "100000", "ended", "200")
        found = digest(client)
        client.call(*first.split())
        try:
            raise Failed("SHUTDOWN: %r" % client.call("SHUTDOWN"))
        except (Closed, OSError):
            pass
        client = start()
        expect("the digest behind SHUTDOWN", digest(client), found)


def killed():
    """While it is written anew: the old files or the new ones are there."""
    client = kept()
    fill(client, "killed", 50000, 500)
    found = digest(client)
    flushed(client)
    for wait_ms in (5, 20, 50, 100, 200):
        pid = int(node_pid())
        client.call("BGREWRITEAOF")
        time.sleep(wait_ms / 1000)
        os.kill(pid, signal.SIGKILL)
        client = start()
        expect("the digest behind kill -9", digest(client), found)
        check_folder()
    names = [name for name in os.listdir(FOLDER) if name.startswith("temp")]
    expect("what is left of files half written", names, [])
    client.call("FLUSHALL")


def grown():
    """Beyond auto-aof-rewrite-*: the same keys, so the new files are small."""
    client = kept()
    client.call("FLUSHALL")
    rewrite(client)
    client.call("CONFIG", "SET", "auto-aof-rewrite-min-size", "2mb", "auto-aof-rewrite-percentage", "100")
    for _ in range(40):
        fill(client, "grown")
    within(20, "it is written anew", lambda: int(persistence(client)["aof_base_size"]) > KEYS * 10)
    # It may be about to begin again, and the next stories write it anew themselves: none but one can be under way.
    client.call("CONFIG", "SET", "auto-aof-rewrite-percentage", "0")
    rewritten(client)
    flushed(client)
    size = int(persistence(client)["aof_current_size"])
    if not 0 < size < 4 << 20:
        raise Failed("the append-only file has %d bytes" % size)
    expect("the files' size", sum(os.path.getsize(os.path.join(FOLDER, name)) for name in os.listdir(FOLDER)
                                  if name.endswith((".rdb", ".aof"))), size)


def damaged():
    """Whatever is wrong but a cut end: no start, and the files stay."""
    client = kept()
    fill(client, "damaged")
    rewrite(client)
    fill(client, "more")
    time.sleep(0.1)
    found = digest(client)
    flushed(client)
    lab("kill")
    copy = FOLDER + "-copy"
    shutil.copytree(FOLDER, copy)
    manifest = os.path.join(FOLDER, "appendonly.aof.manifest")
    base = next(os.path.join(FOLDER, name) for name in os.listdir(FOLDER) if name.endswith(".base.rdb"))
    for why, damage in (
            ("invalid manifest line", lambda: os.truncate(manifest, os.path.getsize(manifest) - 5)),
            ("the manifest is empty", lambda: os.truncate(manifest, 0)),
            ("no manifest", lambda: os.unlink(manifest)),
            ("No such file", lambda: os.unlink(base)),
            ("No such file", lambda: os.unlink(last_file())),
            (os.path.basename(base) + ", at byte", lambda: os.truncate(base, os.path.getsize(base) // 2)),
            ("wrong checksum between the offsets", lambda: spoil(last_file()))):
        damage()
        refuses(why)
        shutil.rmtree(FOLDER)
        shutil.copytree(copy, FOLDER)
    shutil.rmtree(copy)
    expect("the digest of the whole files", digest(start()), found)


def full():
    """A disk that is full: writes are refused until there is space, and with always none is lost meanwhile. Only a
    simulated lab can fill its disk."""
    client = kept()
    turn(client, False)
    client.call("FLUSHALL")
    fill(client, "saved", 10)
    expect("SAVE", client.call("SAVE"), b"OK")
    lab("stop")
    shutil.rmtree(FOLDER)
    client = start()
    expect("keys from dump.rdb", client.call("DBSIZE"), 10)
    rewritten(client)
    lab("fill_disk")
    written = until_refused()
    within(10, "its lcore refuses, too", lambda: client.call("SET", "more", "1")[:14] == b"MISCONF Errors")
    expect("GET", client.call("GET", "full:0"), b"v" * 4000)
    expect("aof_last_write_status", persistence(client)["aof_last_write_status"], "err")
    lab("free_disk")
    within(10, "writes are taken again", lambda: client.call("SET", "more", "1") == b"OK")
    flushed(client)
    client = restart()
    expect("keys", client.call("DBSIZE"), written + 11)
    expect("CONFIG SET", client.call("CONFIG", "SET", "appendfsync", "always"), b"OK")
    threading.Timer(0.05, lab, ["fill_disk"]).start()
    acknowledged = until_refused(written)
    expect("GET", client.call("GET", "more"), b"1")
    lab("power_cut")
    lab("free_disk")
    client = start()
    if client.call("DBSIZE") < acknowledged + 11:
        raise Failed("%d keys were acknowledged, %d are there" % (acknowledged + 11, client.call("DBSIZE")))


def write_that_loses_the_log(allocator):
    """Fails each allocation of a large write in turn, until the log is discarded. Syncs then hang.

    Returns the writer and its reply. Other threads' allocations shift the positions, so one sweep can miss the log's."""
    nth = 1
    for _ in range(500):
        writer = connect()
        lab("hang_syncs")  # or the rewrite could finish before the checks
        failures = allocator.failures
        allocator.fail(nth, run=2)
        with contextlib.suppress(OSError):
            writer.send("SET", "large", "v" * 300000)
        reply = held.reply(writer, 0.03)
        allocator.stop()
        client = Client(HOST)
        if info(client, "slotwire")["replication_log_lost"] != "0":
            return writer, reply
        lab("free_disk")
        expect("a synced write", client.call("SET", "large", "v"), b"OK")
        client.close()
        writer.close()
        past_the_last_allocation = allocator.failures == failures
        nth = 1 if past_the_last_allocation else nth + 1
    raise Failed("no failed allocation discarded the log")


def gap():
    """After the log was discarded for lack of memory, appendfsync always refuses writes until the AOF is rewritten."""
    client = kept()
    client.call("DEBUG", "POPULATE", "20000", "gap")
    rewrite(client)
    expect("CONFIG SET", client.call("CONFIG", "SET", "appendfsync", "always"), b"OK")
    writer, reply = write_that_loses_the_log(failing_allocator.allocator_of(Ours(1), None))
    client = Client(HOST)
    time.sleep(0.2)
    expect("aof_has_dataset", persistence(client)["aof_has_dataset"], "0")
    expect("the reply to the write that the log has lost", reply, held.HELD)
    waiting = {"SET": writer, "STRLEN": held.send(Ours(1), "STRLEN large")}
    held.all_held(waiting)
    expect("a read in another slot", client.call("GET", "gap:1"), b"value:1")
    for _ in range(10):  # on both lcores
        expect("SET", Client(HOST).call("SET", "later", "1")[:7], b"MISCONF")
    lab("free_disk")
    within(30, "writes are accepted again", lambda: client.call("SET", "later", "2") == b"OK")
    held.all_answered(waiting)
    turn_off(client)
    turn(client, True)
    while persistence(client).get("aof_has_dataset") != "1":
        expect("SET while the AOF is switched on again", client.call("SET", "later", "2"), b"OK")
    expect("the acknowledged write", restart().call("GET", "later"), b"2")


def writes_on(name, ends, written):
    """One key after the other, also while they are refused."""
    client = Client(HOST, timeout=60)
    while not ends.is_set():
        reply = client.call("SET", "%s:%d" % (name, len(written)), "v")
        if reply == b"OK":
            written.append(reply)
        elif reply[:7] != b"LOADING":
            raise Failed("SET: %r" % reply)
    client.close()


def reloaded():
    """DEBUG LOADAOF: what was acknowledged is there again, here and on a replica; nobody gets what is only replayed."""
    client = connect()
    if persistence(client)["aof_enabled"] == "1":
        turn_off(client)
    client.call("SET", "stays", "1")
    expect("DEBUG LOADAOF without a file", client.call("DEBUG", "LOADAOF"), b"ERR DEBUG LOADAOF needs appendonly yes")
    expect("GET", client.call("GET", "stays"), b"1")
    client = kept()
    client.call("CONFIG", "SET", "repl-diskless-sync-delay", "0")
    fill(client, "base")
    client.call("FUNCTION", "LOAD", "#!lua name=kept\nredis.register_function('f', function() return 7 end)")
    rewrite(client)
    fill(client, "behind")
    for words in (["RPUSH", "queue", "1", "2"], ["LPOP", "queue", "2"], ["ZADD", "zset", "1", "a"], ["SELECT", "3"],
                  ["HSET", "hash", "a", "b"], ["SELECT", "0"], ["SET", "short", "1", "PX", "1"]):
        client.call(*words)
    replica = Ours(2)
    expect("REPLICAOF", replica.call("REPLICAOF", HOST, 6379), b"OK")
    await_link(replica)
    waiter, ends, written = Client(HOST, timeout=60), threading.Event(), []
    waiter.send("BLPOP", "queue", "0")
    before = digest(client)
    expect("DEBUG LOADAOF", client.call("DEBUG", "LOADAOF"), b"OK")
    expect("the digest", digest(client), before)
    expect("FCALL", client.call("FCALL", "f", "0"), 7)
    writer = threading.Thread(target=writes_on, args=("more", ends, written))
    writer.start()
    operator = connect()
    for _ in range(5):
        client.send("DEBUG", "LOADAOF")
        for _ in range(200):
            expect("the replay is no client to kill", operator.call("CLIENT", "KILL", "TYPE", "master"), 0)
        expect("DEBUG LOADAOF", client.read(), b"OK")
        so_far = len(written)
        within(30, "more is written", lambda: len(written) > so_far + 10)
    ends.set()
    writer.join()
    expect("keys", client.call("EXISTS", *["more:%d" % i for i in range(len(written))]), len(written))
    within(30, "the replica has the same", lambda: digest(replica) == digest(client))
    client.call("RPUSH", "queue", "3")
    expect("BLPOP", waiter.read(), [b"queue", b"3"])
    waiter.close()
    before = digest(client)
    flushed(client)
    expect("the digest behind a restart", digest(restart()), before)
    print("reloaded: %d keys were written meanwhile" % len(written), flush=True)


def swapped():
    """A FLUSHDB takes effect on a replica even if it arrives while DEBUG RELOAD exchanges the data."""
    client, replica = connect(), Ours(2)
    client.call("CONFIG", "SET", "repl-diskless-sync-delay", "0")
    client.call("FLUSHALL")
    client.call("SELECT", "15")  # the last to be filled again
    replica.call("REPLICAOF", HOST, 6379)
    seconds = 0
    for step in range(100):
        client.call("SET", "flushed", "1")
        expect("WAIT", client.call("WAIT", "1", "0"), 1)
        operator, start = Client(replica.host), time.monotonic()
        operator.send("DEBUG", "RELOAD")
        time.sleep(seconds * (0.5 + step / 200))
        client.call("FLUSHDB")
        expect("DEBUG RELOAD", operator.read(), b"OK")
        seconds = seconds or time.monotonic() - start
        within(30, "the replica is empty", lambda: b"db15" not in operator.call("INFO", "keyspace"))
        await_link(replica)
        operator.close()
    replica.call("REPLICAOF", "NO", "ONE")


def synchronised():
    """Another data set: until the files have all of it, a restart finds the old one."""
    client = kept()
    client.call("FLUSHALL")
    fill(client, "ours")
    flushed(client)
    ours, seen = digest(client), []
    with Stock(HERE, 7405, "--repl-diskless-sync-delay", "0") as primary:
        fill(primary.client, "theirs", 50000)
        theirs = digest(primary.client)
        # The timed kills below can all miss the interval between the load and the new base.
        pid = int(node_pid())
        obstacle = os.path.join(FOLDER, "temp-%d.rdb" % pid)
        os.mkdir(obstacle)
        expect("REPLICAOF", client.call("REPLICAOF", HERE, "7405"), b"OK")
        within(30, "the rewrite fails", lambda: persistence(client)["aof_last_bgrewrite_status"] == "err")
        os.kill(pid, signal.SIGKILL)
        client = start()
        os.rmdir(obstacle)
        expect("the digest after a crash before the new base", digest(client), ours)
        for wait_ms in (0, 50, 100, 150, 200, 300):
            pid = int(node_pid())
            expect("REPLICAOF", client.call("REPLICAOF", HERE, "7405"), b"OK")
            time.sleep(wait_ms / 1000)
            os.kill(pid, signal.SIGKILL)
            client = start()
            seen.append("ours" if digest(client) == ours else "theirs")
            if seen[-1] == "theirs":
                expect("the digest of one data set or the other", digest(client), theirs)
        client.call("REPLICAOF", HERE, "7405")
        within(30, "the link is up", lambda: info(client)["master_link_status"] == "up")
        rewritten(client)
        expect("SET", primary.client.call("SET", "later", "1"), b"OK")
        within(10, "it is there", lambda: client.call("GET", "later") == b"1")
        time.sleep(0.1)
        flushed(client)
        expect("the digest of the new data set", digest(restart()), digest(primary.client))
    print("synchronised: killed, there was %s" % ", ".join(seen), flush=True)


def outdated():
    """A replica cannot write the base that follows a full resync. INFO and the log at shutdown must report that."""
    client = kept()
    ours = digest(client)
    expect("aof_has_dataset", persistence(client)["aof_has_dataset"], "1")
    primary = Ours(2)
    primary.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    fill(primary, "newer")
    for repaired in False, True:
        obstacle = os.path.join(FOLDER, "temp-%d.rdb" % int(node_pid()))
        os.mkdir(obstacle)
        expect("REPLICAOF", client.call("REPLICAOF", primary.host, primary.port), b"OK")
        within(30, "the rewrite fails", lambda: persistence(client)["aof_last_bgrewrite_status"] == "err")
        expect("aof_has_dataset after the failure", persistence(client)["aof_has_dataset"], "0")
        os.rmdir(obstacle)
        if repaired:
            within(30, "the retry succeeds", lambda: persistence(client)["aof_has_dataset"] == "1")
        complete = persistence(client)["aof_has_dataset"] == "1"  # a slow machine may have reached the retry
        warnings = log().count("The next start will load older data")
        client = restart("stop")
        warned = log().count("The next start will load older data") > warnings
        expect("a warning although the AOF was complete", warned and complete, False)
        if digest(client) != digest(primary):
            expect("older data after a restart: digest, warning", (digest(client), warned), (ours, True))


def lost():
    """Its files are gone, and a replica has the data: it does not serve, and the replica keeps it."""
    client = kept()
    client.call("FLUSHALL")
    client.call("CONFIG", "SET", "repl-diskless-sync-delay", "0")
    fill(client, "lost")
    with Stock(HERE, 7406, "--replicaof", HOST, "6379") as replica:
        within(30, "the replica has all", lambda: replica.client.call("DBSIZE") == KEYS)
        flushed(client)
        client = restart()
        expect("keys of the primary, whose files are there", client.call("DBSIZE"), KEYS)
        client.call("CONFIG", "SET", "repl-diskless-sync-delay", "0")
        # The replica itself may still take the link to the killed node for one that is up.
        within(30, "the replica follows", lambda: "state=online" in info(client).get("slave0", ""))
        time.sleep(1)  # the marker is on its way to the disk
        within(30, "the marker is written", lambda: os.path.exists(os.path.join(NODE, "dump.rdb.replicas")))
        lab("kill")
        shutil.rmtree(FOLDER)
        lab("start")
        client = Client(HOST)
        expect("PING", client.call("PING")[:8], b"ERR This")
        expect("GET", client.call("GET", "lost:1")[:8], b"LOADING ")
        time.sleep(2)
        expect("keys of the replica", replica.client.call("DBSIZE"), KEYS)
        client.call("CONFIG", "SET", "empty-primary-restart", "serve")
        within(10, "the node serves", lambda: client.call("DBSIZE") == 0)


def shared():
    """A second node in the same folder would write the same file: it does not start."""
    client = kept()
    fill(client, "shared")
    second = subprocess.run([BINARY, "--nic", "tap:second", "--ip", "10.77.0.9/24", "--dir", NODE,
                             "--appendonly", "yes"], check=False, timeout=15, stdout=subprocess.PIPE,
                            stderr=subprocess.STDOUT, text=True)
    expect("the second node's exit code", second.returncode, 1)
    if "in use by another node" not in second.stdout:
        raise Failed("the second node said: %s" % second.stdout)
    flushed(client)
    expect("keys of the first after a restart", restart().call("DBSIZE"), KEYS)


def main():
    stories = [switched, hasty, ended, killed, grown, damaged, swapped, reloaded, synchronised, outdated, lost, shared, full,
               gap]
    for story in selected(stories):
        start = time.monotonic()
        story()
        print("%s: %.1f s" % (story.__name__, time.monotonic() - start), flush=True)


if __name__ == "__main__":
    end_with(main)
