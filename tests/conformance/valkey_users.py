"""Compares the database rules of ACLs with Valkey 9.1. Each scenario yields observations, which must be equal."""
import shlex
import sys

from tests.lib.cluster import expect, ok
from tests.lib.resp import Client, Error
from tests.lib.stock import Stock, info, wait_for

NODE, VALKEY = ("10.77.0.1", 6379), ("127.0.0.1", 7401)
DENIED = b"NOPERM No permissions to access database"
RULES = ("db=3,1,1;db=1 db=2;DB=1;db=;db=1,;db=,1;db=1,,2;db=-1;db=16;db=2147483647;db=2147483648;db=99999999999999999999;db=a;"
         "db=01,+2,-0;db=-;resetdbs;db=1 alldbs;db=1 reset;db=1 (+get) (db=2 ~a &b);(resetdbs);db+=1").split(";")
USERS = ("~* +@all db=1,2", "~* +@all db=0,1", "~* +@all db=" + ",".join(map(str, range(16))), "~* +@all db=1 (~a +get +select db=0,1,3)",
         "~b +@all -swapdb db=1,2 (~* +set db=2)", "~* +@all db=1 (~* +@all db=2)")
SESSION = """GET a;SET a 1;MGET a b;DBSIZE;WATCH a;PING;PUBLISH a b;EVAL 'return 1' 0;SELECT 0;SELECT 16;SELECT -1;SELECT x
SWAPDB 1 2;SWAPDB 1 3;SWAPDB 3 4;SWAPDB 3 x;SWAPDB 3 99;UNWATCH;MULTI;SELECT 1;GET a;SELECT 2;SET a 2;EXEC
SELECT 1;MULTI;SELECT 3;SET a 3;EXEC;SELECT 1;MULTI;SELECT 2;DISCARD;GET a;COPY a b;COPY a b DB 3;MOVE a 3;MOVE a x;MOVE b 1
EVAL "redis.call('select', 2) return redis.call('get', 'a')" 0;EVAL "redis.call('select', 3) return redis.call('set', 'a', 4)" 0
EVAL "return {redis.acl_check_cmd('select', 3), redis.acl_check_cmd('get', 'a')}" 0;SORT none BY w*;FLUSHDB;FLUSHALL"""
# docs/reference/compatibility.md explains these.
STRICTER = {b"move", b"copy", b"cluster|getkeysinslot", b"cluster|countkeysinslot"}


def commands(text):
    return [shlex.split(line) for line in text.replace("\n", ";").split(";")]


def login(address, admin, rules):
    for database in 3, 2, 1, 0:
        admin.pipeline([["SELECT", database], ["FLUSHDB"], ["SET", "a", "in %d" % database]])
    ok(admin, "ACL", "SETUSER", "u", "reset", "on", "nopass", "&*", *rules.split())
    client = Client(*address)
    ok(client, "AUTH", "u", "any")
    return client


def syntax(_, admin):
    for rules in RULES:
        admin.call("ACL", "DELUSER", "u")
        yield rules, admin.call("ACL", "SETUSER", "u", *rules.split())
        line = admin.call("ACL", "LIST")[-1].replace(b" alldbs", b"")
        yield line, b"db" in line and admin.call("ACL", "GETUSER", "u")


def sessions(address, admin):
    for rules in USERS:
        client = login(address, admin, rules)
        for command in commands(SESSION):
            admin.call("ACL", "LOG", "RESET")
            reply = client.call(*command)
            log = [[entry[3], entry[7].lower()] for entry in admin.call("ACL", "LOG")]
            yield rules, command, reply.split(b" script: ")[:-1] or reply if isinstance(reply, Error) else reply, log
            if command[0].lower().encode() not in STRICTER:
                yield rules, command, admin.call("ACL", "DRYRUN", "u", *command)
    yield info(admin, "stats")["acl_access_denied_db"]


def pipelines(address, admin):
    """Runs of GET and SET take the fast paths, with keys that were prefetched in another database."""
    run = [["GET", "a"]] * 3 + [["SET", "a", "new"]] * 3 + [["SET", "a", "ttl", "EX", 100]]
    for rules in USERS + ("~* +@all resetdbs",):
        client = login(address, admin, rules)
        yield rules, client.pipeline([command for database in (0, 1, 3, 2, 0) for command in [["SELECT", database], *run]])
        yield rules, client.call("MGET", *["a"] * 3000)[:1], client.pipeline([["RESET"], ["AUTH", "u", "any"], *run])


def changed_rules(address, admin):
    client = login(address, admin, "~* +@all")
    yield client.pipeline(commands("GET a;MULTI;GET a;SELECT 1;GET a"))
    ok(admin, "ACL", "SETUSER", "u", "db=1,2")
    yield client.pipeline(commands("EXEC;COPY a b DB 2;MOVE b 2;FLUSHDB")), admin.call("ACL", "LOG", 1)[0][3:6]
    client.send("BLPOP", "list", 0)
    wait_for("the client is blocked", lambda: info(admin, "clients")["blocked_clients"] == "1")
    ok(admin, "ACL", "SETUSER", "u", "db=0")
    if address == NODE:  # Valkey checks only when the key is ready
        wait_for("the client is unblocked", lambda: info(admin, "clients")["blocked_clients"] == "0")
    admin.pipeline(commands("SELECT 1;RPUSH list x"))
    yield client.read(), admin.call("LLEN", "list")


def verdicts(address, rules):
    """Returns whether each command is allowed in database 0, with 1 for all arguments."""
    admin = Client(*address)
    login(address, admin, rules)
    rows = [row for top in admin.call("COMMAND") for row in top[9] or [top]]
    calls = [["ACL", "DRYRUN", "u", *(row[0].split(b"|") + [1] * 20)[:abs(row[1])]] for row in rows]
    return {row[0]: reply == b"OK" for row, reply in zip(rows, admin.pipeline(calls))}


def stricter_than_valkey():
    for rules, stricter in ("~* +@all db=1", STRICTER), ("~* +@all db=0", {b"cluster|flushslot"}):
        ours, theirs = verdicts(NODE, rules), verdicts(VALKEY, rules)
        expect(rules, {name: ours[name] for name in ours.keys() & theirs.keys() if ours[name] != theirs[name]},
               dict.fromkeys(stricter, False))
    client = login(NODE, Client(*NODE), "~* +@all db=1")
    expect("a forbidden source", client.pipeline(commands("MOVE a 1;COPY a b;COPY a b DB 1")), [DENIED] * 3)
    ok(client, "SELECT", 1)
    expect("a later DB option", client.pipeline(commands("COPY a b REPLACE DB 3;COPY a b DB 1 DB 3")), [DENIED] * 2)
    expect("missing arguments", client.call("EVAL", "return redis.acl_check_cmd('move', 'a')", 0), 1)


def main():
    differences = 0
    with Stock(*VALKEY):
        for scenario in syntax, sessions, pipelines, changed_rules:
            for ours, theirs in zip(*(scenario(address, Client(*address)) for address in (NODE, VALKEY)), strict=True):
                if ours != theirs:
                    differences += 1
                    print(f"{scenario.__name__}\n  here:   {ours}\n  valkey: {theirs}")
        stricter_than_valkey()
    return differences > 0


sys.exit(main())
