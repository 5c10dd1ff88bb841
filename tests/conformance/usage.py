"""HOTKEYS and the totals of CLIENT LIST, against Redis 8.8."""
import os
import subprocess

from tests.lib import tls
from tests.lib.aof_node import HOST, NODE, restart
from tests.lib.cluster import end_with, expect, key_slot, within
from tests.lib.resp import Client, Error, encode
from tests.lib.stock import Stock, info

REDIS = "redis-8.8-server"
TLS_PORT = 6380
TOTALS = b"tot-cmds", b"tot-net-in", b"tot-net-out"
STARTS = ["", "METRICS", "COUNT 1 METRICS 1 CPU", "METRICS 0", "METRICS 3 CPU NET X", "METRICS x CPU", "METRICS 1",
          "METRICS 2 CPU", "METRICS 2 cpu CPU", "METRICS 2 NET NET", "METRICS 1 DISK", "METRICS 2 DISK net",
          "METRICS 1 CPU NET", "metrics 2 NET CPU"] + ["METRICS 1 CPU " + options for options in (
              "", "COUNT", "COUNT 0", "COUNT 64", "COUNT 65", "COUNT x", "COUNT 1 COUNT 2", "DURATION 0", "DURATION 1000000",
              "DURATION 1000001", "SAMPLE 0", "SAMPLE 2147483647", "SAMPLE 2147483648", "WHAT 1", "SLOTS", "SLOTS 0",
              "SLOTS 16385 1", "SLOTS 2 1", "SLOTS 1 x", "SLOTS 1 16384", "SLOTS 1 16000", "SLOTS 2 1 1", "SLOTS 3 1 1 16000",
              "SLOTS 1 1 SLOTS 1 2", "SLOTS 6 64 5 63 0 1 65", "SLOTS 1 1 SAMPLE 2")]
MEASURED = b"-us", b"-ms"


def report(client):
    fields, = client.call("HOTKEYS", "GET")
    return dict(zip(fields[::2], fields[1::2]))


def ranking(client, field=b"by-net-bytes"):
    keys = report(client)[field]
    return list(zip(keys[::2], keys[1::2]))


def start(client, options):
    client.call("HOTKEYS", "STOP")
    expect("START " + options, client.call("HOTKEYS", "START", *options.split()), b"OK")


def shape(reply):
    """Replaces the times in a RESP3 reply of HOTKEYS GET by their types."""
    if not isinstance(reply, list):
        return reply
    return [(type(fields), [(name, type(value) if name.endswith(MEASURED) else value) for name, value in fields])
            for fields in reply]


def syntax(host, port):
    client = Client(host, port)
    client.call("HELLO", 3)
    for options in STARTS:
        yield options, client.call("HOTKEYS", "START", *options.split())
        for words in "GET", "START", "RESET", "STOP", "STOP", "GET", "RESET", "GET":
            yield options, words, shape(client.call("HOTKEYS", words))
    for words in "", "WHAT", "GET x", "STOP x", "RESET x":
        yield words, client.call("HOTKEYS", *words.split())
    yield client.call("EVAL", "return redis.pcall('hotkeys', 'get')", 0)
    yield [shape(reply) for reply in client.pipeline([["MULTI"], "HOTKEYS START METRICS 1 NET".split(), ["GET", "b"],
                                                      ["HOTKEYS", "STOP"], ["HOTKEYS", "GET"], ["EXEC"]])[-1]][:3]
    client.call("HOTKEYS", "RESET")
    yield sorted(sub[:10] for sub in client.call("COMMAND", "INFO", "HOTKEYS")[0][9])


def traffic(host, port):
    """Consecutive connections are on different lcores."""
    admin, clients = Client(host, port), [Client(host, port) for _ in range(6)]
    admin.call("SET", "before", "v")
    start(admin, "METRICS 2 CPU NET COUNT 64")
    for client in clients:
        client.pipeline([("SET", "hot", "v" * 100)] * 20 + [("GET", "hot")] * 200 + [("GET", b"\0\r\n\xff")] * 7 +
                        [("GET", ""), ("PING",), ("MGET", "m1", "m2", "m1"), ("SPUBLISH", "channel", "m"), ("LPUSH", "hot", 1),
                         ("EVAL", "return redis.call('get', 'before')", 1, "declared"), ("SELECT", 1), ("GET", "hot")])
    admin.call("RPUSH", "long", *range(6000))
    admin.call("LRANGE", "long", 0, -1)
    admin.call("HOTKEYS", "STOP")
    admin.call("GET", "after")
    yield sorted(ranking(admin))
    yield [report(admin)[name] for name in (b"total-net-bytes", b"net-bytes-all-commands-all-slots")]
    start(admin, "METRICS 1 NET COUNT 2")
    admin.pipeline([("GET", "a")] * 3 + [("GET", "b")] + [("GET", "c")] * 2)
    yield ranking(admin)
    admin.pipeline([("HOTKEYS", "STOP"), ("HOTKEYS", "RESET")])


def selected_slots(host, port):
    client = Client(host, port)
    start(client, "METRICS 1 NET SLOTS 1 %d" % key_slot(b"b"))
    client.pipeline([("GET", "b"), ("GET", "c"), ("MGET", "{b}1", "{b}2"), ("HOTKEYS", "STOP")])
    yield sorted(ranking(client))
    yield [(name, value) for name, value in report(client).items() if b"net-bytes-" in name]


def totals(client, client_id):
    fields = dict(field.split(b"=", 1) for field in client.call("CLIENT", "LIST", "ID", client_id).split())
    return [int(fields[name]) for name in TOTALS if name in fields]


def client_totals(admin, connect):
    """Returns the totals after each step, without the reply to CLIENT ID."""
    client = connect()
    client_id = client.call("CLIENT", "ID")
    steps = [[("SET", "k", "v")] * 3000, [("GET", "k")] * 3000, [("SET", "big", "x" * 300000), ("GET", "big")],
             [("MULTI",), ("INCR", "big"), ("EXEC",)], [("BLPOP", "none", 0.01), ("PING",), ("KEYS", "none"), ("PING",)],
             [("SUBSCRIBE", "news")]]
    for step in steps + [None]:
        if step:
            client.pipeline(step)
        else:
            admin.call("PUBLISH", "news", "m" * 5000)
            client.read()
        commands, bytes_in, bytes_out = totals(admin, client_id)
        yield commands, bytes_in, bytes_out - len(b":%d\r\n" % client_id)
    client.close()


def compare(what, ours, theirs):
    for got, wanted in zip(list(ours) + [None], list(theirs) + [None]):
        expect(what, got, wanted)


def own_behaviour(admin):
    """What Redis does differently, or not reproducibly."""
    long_key = b"a:" + b"k" * 1000000
    admin.pipeline([("HOTKEYS", "START", "METRICS", 1, "NET", "COUNT", 2)] + [("GET", long_key)] +
                   [("GET", "b:1")] * 3 + [("GET", "a:1")] * 2 + [("GET", "a:2")])
    expect("a long key", ranking(admin), [(long_key[:248] + b"... (999754 more bytes)", len(encode(["GET", long_key])) + 5),
                                          (b"b:1", 81)])
    for rules, keys in ("~a:*", [b"a:1", b"a:2"]), ("(%W~b:*)", [b"b:1"]), ("", []):
        admin.call("ACL", "SETUSER", "ann", "reset", "on", ">p", "+hotkeys", *rules.split())
        ann = Client(HOST)
        ann.call("AUTH", "ann", "p")
        expect("the keys for " + rules, [key for key, _ in ranking(ann)], keys)

    start(admin, "METRICS 2 CPU NET")
    blocked = Client(HOST)
    blocked.send("BLPOP", "queue", 0)
    within(30, "BLPOP blocks", lambda: info(admin, "clients")["blocked_clients"] == "1")
    admin.call("RPUSH", "queue", "v" * 1000)
    blocked.read()
    admin.call("EVAL", "for i = 1, 3000000 do end", 1, "slow")
    expect("a blocked command", ranking(admin)[0], (b"queue", 2096))
    expect("CPU time", b"slow" in dict(ranking(admin, b"by-cpu-time-us")), True)
    admin.call("MGET", *["many"] * 50000)
    key, size = ranking(admin)[0]
    expect("a command with many keys", (key, round(size / 750000, 1)), (b"many", 1.0))

    start(admin, "METRICS 1 NET SAMPLE 4")
    admin.pipeline([("GET", "sampled")] * 20000)
    exact = report(admin)[b"net-bytes-all-commands-all-slots"]
    expect("the estimate is within 16 standard deviations", 0.8 < ranking(admin)[0][1] / exact < 1.2, True)

    start(admin, "METRICS 1 CPU DURATION 1")
    within(30, "the duration ends", lambda: report(admin)[b"tracking-active"] == 0)
    expect("the duration", report(admin)[b"collection-duration-ms"], 1000)
    expect("RESET", admin.call("HOTKEYS", "RESET"), b"OK")


def restart_with(lines):
    with open(os.path.join(NODE, "slotwire.conf"), "a", encoding="ascii") as f:
        f.write("\n".join(lines) + "\n")
    return restart()


def standalone():
    subprocess.run([os.path.join(os.path.dirname(tls.__file__), "certificates"), NODE], check=True)
    tls.DIRECTORY = NODE
    admin = restart_with(["unixsocket %s/socket" % NODE, "tls-port %d" % TLS_PORT, "tls-cert-file " + tls.path("node.crt"),
                          "tls-key-file " + tls.path("node.key"), "tls-ca-cert-file " + tls.path("ca.crt")])
    admin_id = admin.call("CLIENT", "ID")
    with Stock("127.0.0.1", 7405, program=REDIS) as redis:
        for run in syntax, traffic:
            compare(run.__name__, run(HOST, 6379), run(redis.host, redis.port))
        own_behaviour(admin)
        expect("the totals by default", totals(admin, admin_id), [])
        expect("CONFIG SET", admin.call("CONFIG", "SET", "client-stats-enabled", "yes"), b"OK")
        wanted = list(client_totals(redis.client, lambda: Client(redis.host, redis.port)))
    for name, connect in (("TCP", lambda: Client(HOST)), ("Unix socket", lambda: Client(NODE + "/socket")),
                          ("TLS", lambda: Client(HOST, TLS_PORT, tls=tls.context()))):
        compare("the totals over " + name, client_totals(admin, connect), wanted)
    client = Client(HOST)
    client.call("PING")
    expect("CLIENT INFO", client.call("CLIENT", "INFO").split()[-3:], [b"tot-net-in=14", b"tot-net-out=7", b"tot-cmds=1"])


def clustered():
    options = "--cluster-enabled", "yes", "--cluster-require-full-coverage", "no"
    node = restart_with(["cluster-enabled yes", "cluster-require-full-coverage no", "cluster-slot-stats-enabled yes"])
    with Stock("127.0.0.1", 7406, *options, program=REDIS) as redis:
        for client in node, redis.client:
            expect("ADDSLOTSRANGE", client.call("CLUSTER", "ADDSLOTSRANGE", 0, 8000, 9000, 9000), b"OK")
        for client in node, redis.client:
            within(30, "the cluster is up", lambda c=client: not isinstance(c.call("GET", "b"), Error))
        for run in syntax, selected_slots:
            compare(run.__name__ + " in a cluster", run(HOST, 6379), run(redis.host, redis.port))


def main():
    standalone()
    clustered()


end_with(main)
