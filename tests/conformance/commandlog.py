"""COMMANDLOG against Valkey 9.1, and the redaction of user names against Redis 7.4."""
import os

from tests.lib.aof_node import HOST, NODE, restart
from tests.lib.cluster import expect, within
from tests.lib.resp import Client
from tests.lib.stock import Stock, info

LARGE = b"x" * 20000
FIELDS = [b"%06d" % i for i in range(6000)]
LOGS = "large-request", "large-reply"


def entries(client, log):
    """Returns the size, arguments and client name of each entry of the client named `app`."""
    return [(entry[2], entry[3], entry[5]) for entry in client.call("COMMANDLOG", "GET", -1, log) if entry[5] == b"app"]


def logged(host, port, request_bytes, reply_bytes, run):
    admin, app = Client(host, port), Client(host, port)
    app.call("CLIENT", "SETNAME", "app")
    admin.call("FLUSHALL")
    expect("CONFIG SET", admin.call("CONFIG", "SET", "commandlog-request-larger-than", request_bytes,
                                    "commandlog-reply-larger-than", reply_bytes), b"OK")
    for log in LOGS:
        expect("RESET", admin.call("COMMANDLOG", "RESET", log), b"OK")
    run(app, admin)
    return [entries(admin, log) for log in LOGS]


def large(app, admin):
    """Takes each way in which the node runs a command: grouped, at once, in time slices, blocked, as a job."""
    app.pipeline([("SET", "small", "v"), ("SET", "small", "w"), ("GET", "small"), ("SET", "big", LARGE), ("GET", "big"),
                  ("GET", "small"), ("RPUSH", "list", "a", LARGE, "c"), ("HSET", "h", "f", LARGE, "g", "v"),
                  ("HGET", "h", "f"), ("RPUSH", "long", *FIELDS), ("LRANGE", "long", 0, -1), ("MGET", "big", "big"),
                  ("EVAL", "return #redis.call('GET', 'small')", 0), ("EVAL", "return ARGV[1]", 0, LARGE),
                  ("AUTH", "nobody", LARGE), ("CONFIG", "SET", "primaryauth", LARGE), ("KEYS", "nothing")])
    app.send("BLPOP", "queue", 0)
    within(30, "BLPOP blocks", lambda: info(admin, "clients")["blocked_clients"] == "1")
    admin.call("RPUSH", "queue", LARGE)
    app.read()
    admin.call("FLUSHALL")
    admin.call("SET", LARGE, "v")
    app.call("KEYS", "*")
    app.call("PING")  # a job may send its reply before it is logged, and admin may be on another lcore


def small(app, _):
    """The requests have 27, 27, 20, 20 and 14 bytes. The GETs' replies have 7."""
    app.pipeline([("SET", "a", "1"), ("SET", "a", "2"), ("GET", "a"), ("GET", "a"), ("PING",)])


def replies(host, port):
    client = Client(host, port)
    client.call("CONFIG", "SET", "commandlog-execution-slower-than", 0, "commandlog-slow-execution-max-len", 2,
                "commandlog-request-larger-than", 0, "commandlog-large-request-max-len", 3,
                "commandlog-reply-larger-than", 0, "commandlog-large-reply-max-len", 0)
    client.call("COMMANDLOG", "RESET", "large-reply")  # Valkey does not trim a log to a length of 0
    client.pipeline([("ECHO", i) for i in range(5)])
    found = [[entry[3] for entry in client.call(*words)] for words in (("SLOWLOG", "GET"), ("COMMANDLOG", "GET", 1, "SLOW"))]
    for line in ("LEN slow", "LEN large-request", "LEN large-reply", "RESET slow", "LEN slow", "GET 0 slow", "GET 1 other",
                 "GET -2 slow", "GET x other", "GET 1", "LEN other", "RESET other", "RESET"):
        found.append(client.call("COMMANDLOG", *line.split()))
    return found + [client.call(*line.split()) for line in ("BGSAVE CANCEL", "BGSAVE CANCEL NOW", "MODULE LIST x")]


def user_commands(host, port):
    client = Client(host, port)
    client.call("CONFIG", "SET", "slowlog-log-slower-than", 0, "slowlog-max-len", 3)
    client.pipeline([("ACL", "SETUSER", "ann", ">secret"), ("ACL", "GETUSER", "ann"), ("ACL", "DELUSER", "ann", "bob")])
    return [entry[3] for entry in client.call("SLOWLOG", "GET")]


def permitted(client):
    return [name for name, *rest in (("GET", 1, "slow"), ("LEN", "slow"), ("RESET", "slow"))
            if client.call("ACL", "DRYRUN", "ann", "COMMANDLOG", name, *rest) == b"OK"]


def slowlog_rules_apply():
    """The printed rules must have the effect of the original ones."""
    client, everything = Client(HOST), ["GET", "LEN", "RESET"]
    for rules, wanted in (("+@all -slowlog", []), ("+@admin -slowlog|get", ["LEN", "RESET"]), ("+@admin", everything),
                          ("+@all -slowlog +commandlog", everything), ("+@all -slowlog +commandlog|len", ["LEN"]),
                          ("+commandlog", everything), ("+commandlog -commandlog|reset", ["GET", "LEN"]),
                          ("+commandlog -@admin", []), ("+slowlog", []), ("+@all -commandlog", [])):
        for _ in "given", "printed":
            expect(rules, client.call("ACL", "SETUSER", "ann", "reset", *rules.split()), b"OK")
            expect(rules, permitted(client), wanted)
            user = client.call("ACL", "GETUSER", "ann")
            rules = user[user.index(b"commands") + 1].decode()
    client.call("ACL", "SETUSER", "ann", "reset", "on", ">secret", "+@all", "-slowlog")
    client.call("AUTH", "ann", "secret")
    expect("COMMANDLOG GET", client.call("COMMANDLOG", "GET", 1, "slow")[:6], b"NOPERM")


def restart_with(lines):
    with open(os.path.join(NODE, "slotwire.conf"), "a", encoding="ascii") as f:
        f.write(lines)
    return restart()


def slowlog_rename_applies():
    client = restart_with('rename-command SLOWLOG ""\n')
    expect("COMMANDLOG is disabled", str(client.call("COMMANDLOG", "LEN", "slow")).count("unknown command"), 1)
    expect("its own name", restart_with("rename-command COMMANDLOG logs\n").call("LOGS", "LEN", "large-reply"), 0)


def sizes_have_units():
    names = "commandlog-request-larger-than", "commandlog-reply-larger-than"
    client = restart_with("".join(name + " 2kb\n" for name in names))
    expect("the sizes", [client.call("CONFIG", "GET", name)[1] for name in names], [b"2048"] * 2)


def main():
    with Stock("127.0.0.1", 7404, program="valkey-9.1-server") as valkey:
        for run, request_bytes, reply_bytes, counts in ((large, 10000, 10000, [7, 7]), (large, -1, -1, [0, 0]),
                                                        (small, 20, 7, [4, 3]), (small, 21, 8, [2, 0])):
            ours = logged(HOST, 6379, request_bytes, reply_bytes, run)
            for log, got, wanted in zip(LOGS, ours, logged(valkey.host, valkey.port, request_bytes, reply_bytes, run)):
                for entry, theirs in zip(got + [None], wanted + [None]):
                    expect("%s after %s()" % (log, run.__name__), entry, theirs)
            expect("the number of entries", [len(log) for log in ours], counts)
        expect("replies", replies(HOST, 6379), replies(valkey.host, valkey.port))
    with Stock("127.0.0.1", 7405, program="redis-7.4-server") as redis:
        expect("ACL commands in the slow log", user_commands(HOST, 6379), user_commands(redis.host, redis.port))
    slowlog_rules_apply()
    slowlog_rename_applies()
    sizes_have_units()


if __name__ == "__main__":
    main()
