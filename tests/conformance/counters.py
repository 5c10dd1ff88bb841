#!/usr/bin/env python3
"""Runs the same steps on slotwire and redis-server 7.0 and compares their statistics and introspection replies.

usage: counters.py OURS_HOST THEIRS_PORT"""
import re
import sys
import time

from tests.lib.resp import Client

TIMEOUT_S = 20


class Server:
    def __init__(self, host, port):
        self.host, self.port = host, port
        self.client = self.connect()

    def connect(self):
        return Client(self.host, self.port)

    def call(self, *words):
        return self.client.call(*words)

    def info(self, field):
        found = re.search(b"^%s:(.*?)\r" % field.encode(), self.call("INFO", "everything"), re.M)
        return found and found[1]

    def until(self, field, want):
        """Polls an INFO field until it has the wanted value or the timeout expires. Returns the last value."""
        end = time.monotonic() + TIMEOUT_S
        while self.info(field) != want and time.monotonic() < end:
            time.sleep(0.01)
        return self.info(field)


def expire_soon(s, count):
    """Creates count expired keys, with active expiry disabled."""
    s.call("DEBUG", "SET-ACTIVE-EXPIRE", "0")
    s.client.pipeline([["SET", "e%d" % i, "v", "PX", "1"] for i in range(count)])
    time.sleep(0.02)


def resetstat_clears_statistics(s):
    s.client.pipeline([["GET", "none"], ["LPUSH", "l", "1"], ["LPOP", "l"]])
    replies = s.client.pipeline([["CONFIG", "RESETSTAT"], ["INFO", "stats"], ["INFO", "commandstats"]])
    kept = re.findall(rb"(?:total_commands_processed|keyspace_misses|sync_full):\d+|cmdstat_[^:]*:calls=\d+", replies[1] + replies[2])
    return sorted(kept)


def full_synchronisations_are_counted(s):
    s.call("CONFIG", "RESETSTAT")
    replica = s.connect()
    replica.send("PSYNC", "?", "-1")
    counted = s.until("sync_full", b"1")
    replica.close()
    s.call("CONFIG", "RESETSTAT")
    return counted, s.info("sync_full")


def only_reads_hit_or_miss(s):
    s.call("CONFIG", "RESETSTAT")
    s.client.pipeline([["LPUSH", "l", "1"], ["LPOP", "l"], ["LPOP", "l"], ["SADD", "s", "m"], ["SCARD", "s"], ["LLEN", "l"], ["OBJECT", "ENCODING", "s"]])
    return s.info("keyspace_hits"), s.info("keyspace_misses")


def flushed_keys_are_freed_lazily(s):
    s.call("CONFIG", "RESETSTAT")  # an earlier flush may still be counted after this
    s.client.pipeline([["SET", "k%d" % i, "v"] for i in range(300)])
    s.call("FLUSHALL", "ASYNC")
    end = time.monotonic() + TIMEOUT_S
    while int(s.info("lazyfreed_objects")) < 300 and time.monotonic() < end:
        time.sleep(0.01)
    return int(s.info("lazyfreed_objects")) >= 300


def the_slow_log_is_switched(s):
    shown = []
    for threshold, after in (("0", "-1"), ("-1", "0")):
        s.call("CONFIG", "SET", "slowlog-log-slower-than", threshold)
        s.call("SLOWLOG", "RESET")
        s.call("CONFIG", "SET", "slowlog-log-slower-than", after)
        shown.append([entry[3] for entry in s.call("SLOWLOG", "GET")])
    s.call("CONFIG", "SET", "slowlog-log-slower-than", "10000")
    return shown


def sleeping_is_slow_in_exec_too(s):
    s.call("SLOWLOG", "RESET")
    begin = time.monotonic()
    s.client.pipeline([["MULTI"], ["DEBUG", "SLEEP", "0.2"], ["EXEC"]])
    took = time.monotonic() - begin
    return took >= 0.2, [entry[3] for entry in s.call("SLOWLOG", "GET") if entry[2] >= 190000]


def a_hidden_directive(s):
    return [name in s.call("CONFIG", "GET", pattern) for name, pattern in ((b"key-load-delay", "*"), (b"key-load-delay", "key-load-delay"))]


def passwords_are_any_bytes(s):
    results = []
    for name in "masterauth", "requirepass":
        results += [s.call("CONFIG", "SET", name, "\0a\0b"), s.call("CONFIG", "GET", name)]
    other = s.connect()
    results += [other.call("GET", "k"), other.call("AUTH", "\0a"), other.call("AUTH", "\0a\0b"), other.call("GET", "k")]
    other.close()
    return results + [s.call("CONFIG", "SET", "requirepass", "", "masterauth", "")]


def scan_deletes_what_has_expired(s):
    expire_soon(s, 50)
    before, cursor, found = s.call("DBSIZE"), b"0", []
    while cursor != b"0" or not found:
        cursor, keys = s.call("SCAN", cursor)
        found.append(keys)
    return before, sum(found, []), s.call("DBSIZE")


def debug_sees_what_has_expired(s):
    expire_soon(s, 1)
    return s.call("DEBUG", "OBJECT", "e0")[:9], s.call("GET", "e0"), s.call("DEBUG", "OBJECT", "e0")


def nothing_expires_in_a_pause(s):
    expire_soon(s, 20)
    s.call("CONFIG", "RESETSTAT")
    s.call("CLIENT", "PAUSE", "100000", "WRITE")
    s.call("DEBUG", "SET-ACTIVE-EXPIRE", "1")
    seen = [s.call("GET", "e1"), s.call("EXISTS", "e2", "e3")]
    time.sleep(0.3)  # several active expiry cycles
    seen += [s.call("DBSIZE"), s.info("expired_keys")]
    s.call("CLIENT", "UNPAUSE")
    return seen + [s.until("expired_keys", b"20"), s.call("DBSIZE")]


STEPS = [resetstat_clears_statistics, only_reads_hit_or_miss, flushed_keys_are_freed_lazily, the_slow_log_is_switched, sleeping_is_slow_in_exec_too,
         a_hidden_directive, passwords_are_any_bytes, scan_deletes_what_has_expired, debug_sees_what_has_expired, nothing_expires_in_a_pause, full_synchronisations_are_counted]


def main():
    servers = Server(sys.argv[1], 6379), Server("127.0.0.1", int(sys.argv[2]))
    different = 0
    for step in STEPS:
        results = []
        for s in servers:
            s.call("FLUSHALL")
            results.append(step(s))
            s.call("DEBUG", "SET-ACTIVE-EXPIRE", "1")
        if results[0] != results[1]:
            different += 1
            print("%s\n  ours   %r\n  theirs %r" % (step.__name__, *results))
    print("counters: %d steps, %d different" % (len(STEPS), different))
    return different > 0


if __name__ == "__main__":
    sys.exit(main())
