#!/usr/bin/env python3
"""BGSAVE while clients write: redis-check-rdb accepts every file, and a stock redis-server that loads it has exactly
what the node held at one instant. Each client counts its commands with each of them (MULTI, or a script), so the file says how
many of them it has seen; the same commands, played to another stock server, must lead to the same DEBUG DIGEST."""
import argparse
import os
import random
import shutil
import subprocess
import threading
import time

from tests.lib.cluster import Failed, end_with, expect, within
from tests.lib.resp import Client, Error
from tests.lib.stock import info_fields
from tests.lib.writes import some_command

BATCH = 10  # commands on their way at once
COUNTED = "redis.pcall(unpack(ARGV, 2)) for i = 1, 5000 do end return redis.call('SET', KEYS[1], ARGV[1])"


def counted(rng, name, count, command):
    """The command, and the count with it."""
    if rng.random() < 0.2 and command[0] != "EVAL":
        return [("EVAL", COUNTED, "1", name, str(count), *command)]
    return [("MULTI",), command, ("SET", name, count), ("EXEC",)]


class Writer(threading.Thread):
    def __init__(self, address, number, seed):
        super().__init__(daemon=True)
        self.client, self.number = Client(*address), number
        self.rng = random.Random(seed * 100 + number)
        self.commands, self.stop, self.error = [], False, None

    def run(self):
        try:
            while not self.stop:
                batch = []
                for _ in range(BATCH):
                    command = some_command(self.rng, self.number, len(self.commands))
                    self.commands.append(command)
                    batch += counted(self.rng, "n:%d" % self.number, len(self.commands), command)
                for reply in self.client.pipeline(batch):
                    if isinstance(reply, Error):
                        raise Failed("refused: %r" % reply)
        except Exception as error:  # told by the main thread
            self.error = error


class Stock:
    """A redis-server on the loopback, with a file or without."""

    def __init__(self, port, folder, rdb=None):
        os.makedirs(folder, exist_ok=True)
        if rdb:
            shutil.copy(rdb, os.path.join(folder, "dump.rdb"))
        self.folder = folder
        self.process = subprocess.Popen(
            ["redis-server", "--port", str(port), "--dir", folder, "--save", "", "--enable-debug-command", "yes"],
            stdout=subprocess.DEVNULL)
        self.client = None

        def up():
            self.client = Client("127.0.0.1", port, timeout=60)
            return self.client.call("PING") == b"PONG"
        within(60, "redis-server is up", up)

    def end(self):
        self.process.kill()
        self.process.wait()
        shutil.rmtree(self.folder)


def info(client, field):
    return info_fields(client.call("INFO", "persistence"))[field]


def save(client):
    saves = int(info(client, "rdb_saves"))
    expect("BGSAVE", client.call("BGSAVE"), b"Background saving started")
    within(60, "the file is written", lambda: int(info(client, "rdb_saves")) > saves)


def check_file(path, scratch):
    """redis-check-rdb likes it; what a stock server makes of it."""
    check = subprocess.run(["redis-check-rdb", path], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    if check.returncode != 0 or b"RDB looks OK" not in check.stdout:
        raise Failed("redis-check-rdb: %s" % check.stdout[-500:].decode(errors="replace"))
    return Stock(7401, scratch, path)


def replay(writers, counts, scratch):
    stock = Stock(7402, scratch)
    for writer, count in zip(writers, counts):
        done = writer.commands[:count]
        for at in range(0, count, 200):
            stock.client.pipeline(done[at:at + 200])
        if count:
            stock.client.call("SET", "n:%d" % writer.number, count)
    return stock


def round_under_load(args, client, path, scratch, seed):
    client.call("FLUSHALL")
    writers = [Writer((args.host, 6379), n, seed) for n in range(args.clients)]
    for writer in writers:
        writer.start()
    time.sleep(1.0)
    save(client)
    for writer in writers:
        writer.stop = True
        writer.join()
        if writer.error:
            raise writer.error
    loaded = check_file(path, scratch + "/loaded")
    counts = [int(loaded.client.call("GET", "n:%d" % n) or 0) for n in range(args.clients)]
    replayed = replay(writers, counts, scratch + "/replayed")
    expect("the digest at the cut, seed %d" % seed, loaded.client.call("DEBUG", "DIGEST"),
           replayed.client.call("DEBUG", "DIGEST"))
    print("seed %d: cut behind %s of %s commands" % (seed, counts, [len(w.commands) for w in writers]))
    loaded.end()
    replayed.end()
    # And once more at rest.
    save(client)
    loaded = check_file(path, scratch + "/loaded")
    expect("the digest at rest", loaded.client.call("DEBUG", "DIGEST"), client.call("DEBUG", "DIGEST"))
    loaded.end()


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("host")
    parser.add_argument("--rounds", type=int, default=4)
    parser.add_argument("--clients", type=int, default=6)
    parser.add_argument("--seed", type=int, default=1)
    args = parser.parse_args()
    client = Client(args.host, timeout=60)
    path = os.path.join(os.environ["LAB_DIR"], "node-1", "dump.rdb")
    scratch = os.path.join(os.environ["LAB_DIR"], "stock")
    for seed in range(args.seed, args.seed + args.rounds):
        round_under_load(args, client, path, scratch, seed)


end_with(main)
