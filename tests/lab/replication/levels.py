#!/usr/bin/env python3
"""Two nodes at different levels of redis-compatibility replicate from each other, and load each other's AOF.

Runs in a lab of two nodes. Each is the primary in turn, under random writes."""
import os
import time

from tests.lib.random_load import Load
from tests.lib.resp import Client
from tests.lib.seed import default_seed
from tests.lib.stock import field

HOSTS = "10.77.0.1", "10.77.0.2"
OTHER = {"7.0": "7.4", "7.4": "7.0"}
COMMANDS = 30000 if os.environ.get("SLOTWIRE_LONG") else 3000  # of one phase
SWITCHES = 10
# Its effects depend on the level of the node that runs it: the text of numbers, and whether it may call BLMOVE.
SCRIPT = """redis.call('RPUSH', KEYS[1], ARGV[1] / 10, 2^62, 1e-7)
redis.call('ZINCRBY', KEYS[2], ARGV[1] / 7, ARGV[1] % 5)
redis.call('RPUSH', KEYS[1], redis.call('ZSCORE', KEYS[2], ARGV[1] % 5))
redis.pcall('BLMOVE', KEYS[1], KEYS[3], 'LEFT', 'RIGHT', 0)"""


def until(what, condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, "timed out waiting for " + what
        time.sleep(0.01)


def set_levels(primary, replica, level):
    """Gives the primary this level and the replica the other one."""
    for client, value in (primary, level), (replica, OTHER[level]):
        assert client.call("CONFIG", "SET", "redis-compatibility", value) == b"OK"


def write(host, primary, seed, step):
    """Runs random writes, and calls step(N) after each of SWITCHES parts of them."""
    with Load((host, 6379), seed) as load:
        for part in range(SWITCHES):
            until("the writers", lambda: load.written >= (part + 1) * COMMANDS // SWITCHES)
            assert primary.call("EVAL", SCRIPT, 3, "level:list", "level:zset", "level:moved", seed + part) is None
            step(part)


def digests_agree(primary, replica):
    """Keys with a short TTL can expire between two digests, so this is a condition to wait for."""
    return primary.call("DEBUG", "DIGEST") == replica.call("DEBUG", "DIGEST")


def check_aof(primary, replica, level):
    """Each node reloads its AOF at the level of the other."""
    set_levels(primary, replica, OTHER[level])
    assert replica.call("REPLICAOF", "NO", "ONE") == b"OK"
    for reloaded, witness in (primary, replica), (replica, primary):
        until("the AOF", lambda: field(reloaded, "aof_has_dataset") == "1" and field(reloaded, "aof_rewrite_in_progress") == "0")
        assert reloaded.call("DEBUG", "LOADAOF") == b"OK"
        until("equal data after loading the AOF", lambda: digests_agree(reloaded, witness))


def turn(primary_host, replica_host, level, seed):
    primary, replica = Client(primary_host), Client(replica_host)
    set_levels(primary, replica, level)
    write(primary_host, primary, seed, lambda part: None)  # for the snapshot
    assert replica.call("REPLICAOF", primary_host, 6379) == b"OK"
    until("the link", lambda: field(replica, "master_link_status") == "up")
    full_syncs = field(primary, "sync_full")
    write(primary_host, primary, seed + 1, lambda part: None)
    until("equal data at fixed levels", lambda: digests_agree(primary, replica))
    write(primary_host, primary, seed + 2, lambda part: set_levels(primary, replica, level if part % 2 else OTHER[level]))
    until("equal data after switching levels", lambda: digests_agree(primary, replica))
    assert primary.call("DEBUG", "DIGEST") != b"0" * 40, "the primary is empty"
    assert field(primary, "sync_full") == full_syncs, "a resync would hide a difference"
    check_aof(primary, replica, level)


def main():
    seed = default_seed()
    print("levels: seed %d" % seed, flush=True)
    turn(HOSTS[0], HOSTS[1], "7.4", seed)
    turn(HOSTS[1], HOSTS[0], "7.0", seed + 3)


if __name__ == "__main__":
    main()
