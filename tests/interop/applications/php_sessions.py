#!/usr/bin/python3
"""Tests PHP sessions with locking: concurrent requests lose no update, and a lock is released or expires.

usage: php_sessions.py HOST PORT"""
import http.client
import os
import sys
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from tests.interop.applications.started import Started
from tests.lib.resp import Client
from tests.lib.stock import wait_for

PROCESSES, VISITORS, VISITS = 4, 5, 40
PAGE = "127.0.0.1:7480"


def php(host, port):
    settings = {
        "session.save_handler": "redis", "session.save_path": "tcp://%s:%s?database=4" % (host, port),
        "session.use_strict_mode": 0, "session.gc_maxlifetime": 1000,
        "redis.session.locking_enabled": 1, "redis.session.lock_expire": 600,
        "redis.session.lock_wait_time": 2000, "redis.session.lock_retries": -1}
    return Started("/usr/bin/php", *('-d%s="%s"' % setting for setting in settings.items()), "-S", PAGE,
                   os.path.join(os.path.dirname(os.path.abspath(__file__)), "php_session.php"),
                   PHP_CLI_SERVER_WORKERS=str(PROCESSES))


def visit(visitor, what=""):
    request = urllib.request.Request("http://%s/?do=%s" % (PAGE, what), headers={"Cookie": "PHPSESSID=" + visitor})
    with urllib.request.urlopen(request, timeout=60) as answer:
        return int(answer.read())


def answers():
    try:
        return visit("first")
    except OSError:
        return False


def main():
    host, port = sys.argv[1:]
    client = Client(host, int(port))
    client.call("SELECT", "4")
    client.call("FLUSHDB")
    with php(host, port):
        wait_for("PHP answers", answers)
        visitors = ["visitor%d" % i for i in range(VISITORS)]
        with ThreadPoolExecutor(2 * PROCESSES) as pool:
            counts = list(pool.map(lambda visitor: visit(visitor), VISITS * visitors))
        for i in range(VISITORS):
            assert sorted(counts[i::VISITORS]) == list(range(1, VISITS + 1)), counts[i::VISITORS]
        print("%d concurrent requests are all counted" % len(counts))

        assert client.call("KEYS", "*_LOCK") == []
        assert 900 < client.call("TTL", "PHPREDIS_SESSION:visitor0") <= 1000
        assert visit("visitor0", "forget") == VISITS + 1 and visit("visitor0") == 1
        try:
            visit("visitor1", "die")
        except (OSError, http.client.HTTPException):
            pass
        assert visit("visitor1") == VISITS + 1
        print("locks are released, or run out when the process has died")


main()
