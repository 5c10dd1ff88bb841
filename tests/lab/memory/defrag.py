"""activedefrag returns the memory of sparse slabs to the kernel, changes no data, and then stops. A full cache of
large strings whose sizes shift, or are mixed, stays within 1.25 times maxmemory."""
import os
import random
import sys

from tests.lib.cluster import expect
from tests.lib.resp import Client, Error
from tests.lib.stock import wait_for

MB = 1 << 20
LUA_ARENA = 2 * MB  # stays allocated after the first script
SKIPPED = 77
# Each kind of value gets about 16 MB, in a size class of its own: the commands that add and remove element i.
KINDS = (
    (30000, "'SET', 's' .. i, string.rep('v', 480)", "'DEL', 's' .. i"),
    (2400, "'SET', 'b' .. i, string.rep('v', 7000)", "'DEL', 'b' .. i"),
    (16000, "'HSET', 'hash', i, string.rep('v', 1000)", "'HDEL', 'hash', i"),
    (12000, "'SADD', 'set', i .. string.rep('v', 1200)", "'SREM', 'set', i .. string.rep('v', 1200)"),
    (10000, "'ZADD', 'zset', i, i .. string.rep('v', 1500)", "'ZREM', 'zset', i .. string.rep('v', 1500)"),
    (6400, "'RPUSH', 'l' .. i, string.rep('v', 2500)", "'DEL', 'l' .. i"),
)
KEPT_EVERY = 4  # no more than the blocks in any slab, so that no slab becomes empty

client = Client("10.77.0.1", timeout=120)


def call(*words):
    reply = client.call(*words)
    assert not isinstance(reply, Error), (words, reply)
    return reply


def info(field):
    lines = call("INFO").decode().splitlines()
    value = dict(line.split(":", 1) for line in lines if ":" in line)[field]
    return int(value) if value.lstrip("-").isdigit() else value


def resident_bytes():
    with open(f"/proc/{info('process_id')}/statm") as statm:
        return int(statm.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")


if info("mem_allocator") == "libc":
    print("skipped: sanitizer builds do not use jemalloc")
    sys.exit(SKIPPED)

call("CONFIG", "SET", "activedefrag", "no", "active-defrag-cycle-min", "25", "active-defrag-threshold-lower", "5")
for count, add, _ in KINDS:
    call("EVAL", f"for i = 1, {count} do redis.call({add}) end", 0)
for count, _, remove in KINDS:
    call("EVAL", f"for i = 1, {count} do if i % {KEPT_EVERY} ~= 0 then redis.call({remove}) end end", 0)
digest, changes = call("DEBUG", "DIGEST"), info("rdb_changes_since_last_save")
wait_for("INFO shows the sparse slabs", lambda: info("allocator_frag_bytes") > 50 * MB)
assert b"activedefrag yes" in call("MEMORY", "DOCTOR")
expect("moves without activedefrag", info("active_defrag_hits"), 0)
call("MEMORY", "PURGE")
before = resident_bytes()

call("CONFIG", "SET", "activedefrag", "yes")
wait_for("the slabs are compact", lambda: info("allocator_frag_bytes") < 8 * MB)
wait_for("the kernel has the pages back", lambda: resident_bytes() < before - 40 * MB)
wait_for("defragmentation stops", lambda: info("active_defrag_running") == 0)
expect("the digest", call("DEBUG", "DIGEST"), digest)
expect("the number of changes", info("rdb_changes_since_last_save"), changes)
for field in ("active_defrag_hits", "active_defrag_misses", "active_defrag_key_hits", "total_active_defrag_time"):
    assert info(field) > 0, field
call("CONFIG", "SET", "activedefrag", "no")
wait_for("no pass is running", lambda: info("active_defrag_running") == info("current_active_defrag_time") == 0)


def resident_after_purge():
    """Does not wait for jemalloc to return the free pages, which can take 30 seconds."""
    call("MEMORY", "PURGE")
    return resident_bytes()


LIMIT = 60 * MB
call("FLUSHALL", "SYNC")
wait_for("the flushed keys are freed", lambda: info("allocator_allocated") < info("used_memory_startup") + LUA_ARENA + 4 * MB)
before, hot = resident_after_purge(), []
call("CONFIG", "SET", "activedefrag", "yes", "maxmemory", LIMIT, "maxmemory-policy", "allkeys-s3fifo")
for size in (20000, 33000, 60000, 100000):
    for i in range(LIMIT // size):
        call("SET", f"{size}:{i}", b"v" * size)
        if i % 12 == 0:
            hot.append(f"{size}:{i}")
            call("TOUCH", *hot)
assert call("EXISTS", *hot) > len(hot) * 0.9, "the hot keys must stay, or they pin no pages"
wait_for("the growth is at most 1.25 times maxmemory", lambda: resident_after_purge() - before <= LIMIT * 1.25)
print(f"growth with large strings: {(resident_bytes() - before) / LIMIT:.2f} times maxmemory")

rng, values = random.Random(1), {}
NOISE = rng.randbytes(2 * MB)


def growth_after_mixed_writes():
    """Replaces the whole cache twice, which touches every hole again, and checks the values."""
    written = 0
    while written < 2 * MIXED_LIMIT:
        key, start, size = f"mixed:{len(values)}", rng.randrange(MB), int(2 ** rng.uniform(16, 20))
        values[key] = slice(start, start + size)
        call("SET", key, NOISE[values[key]])
        written += size
    growth = (resident_bytes() - before) / MIXED_LIMIT
    kept = call("KEYS", "mixed:*")
    assert len(kept) > 100
    # The eviction that the last write has caused can still remove a listed key.
    checked = 0
    while checked < 100:
        key = kept.pop()
        value = call("GET", key)
        if value is not None or call("EXISTS", key):
            assert value == NOISE[values[key.decode()]], key
            checked += 1
    wait_for("only evicted keys are missing", lambda: call("DBSIZE") + info("evicted_keys") - evicted_before == len(values))
    print(f"growth with mixed sizes: {growth:.2f} times maxmemory")
    return growth


MIXED_LIMIT = 120 * MB
call("FLUSHALL", "SYNC")
call("CONFIG", "SET", "maxmemory", MIXED_LIMIT, "maxmemory-policy", "allkeys-random")
evicted_before = info("evicted_keys")
growth_after_mixed_writes()
wait_for("the growth under writes is at most 1.25 times maxmemory",
         lambda: all(growth_after_mixed_writes() <= 1.25 for _ in range(3)))
