#!/usr/bin/env python3
"""Tests redis-py's ACL methods and a client that authenticates as a named user.

usage: users.py HOST [PORT]
It uses TLS if TLS_FOLDER is set."""
import sys

import redis

from tests.lib import tls

HOST, PORT = sys.argv[1], int((sys.argv + [6379])[2])
TLS = tls.redis_py()
admin = redis.Redis(HOST, PORT, decode_responses=True, **TLS)
assert admin.acl_setuser("app", enabled=True, passwords=["+secret"], keys=["app:*"], categories=["+@all", "-@dangerous"])
rules = admin.acl_getuser("app")
assert rules["flags"] == ["on", "sanitize-payload"] and rules["keys"], rules
assert "dangerous" in admin.acl_cat() and "flushall" in admin.acl_cat("dangerous")

app = redis.Redis(HOST, PORT, username="app", password="secret", decode_responses=True, **TLS)
assert app.acl_whoami() == "app"
assert app.set("app:1", "v") and app.get("app:1") == "v"
for command in ("set", "other", "v"), ("flushall",):
    try:
        app.execute_command(*command)
        sys.exit(f"{command} is allowed")
    except redis.exceptions.NoPermissionError:
        pass
assert admin.acl_log()[0]["username"] == "app"
try:
    redis.Redis(HOST, PORT, username="app", password="wrong", retry=None, **TLS).ping()
    sys.exit("a wrong password is taken")
except redis.exceptions.RedisError as error:
    assert "invalid username-password pair" in str(error), error
assert admin.acl_deluser("app") == 1
