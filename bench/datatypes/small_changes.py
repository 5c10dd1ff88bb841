"""User CPU time of commands that touch little of a large value, keyspace or set of clients: slotwire, Valkey and Redis

ONLY, a regular expression, selects cases. A case is a function that prepares a server, and returns the commands of one round."""
import argparse
import random
import resource
import selectors
import time
from collections.abc import Callable

from bench.lib.side_by_side import Command, Server, batches, memory, options_parse, report, run_all, serving, user_times

Case = Callable[[Server], list[Command]]
CLIENTS = 3000
AOF = "--appendonly", "yes", "--appendfsync", "everysec"
CLUSTER = "--cluster-enabled", "yes"
LARGE_VALUE = b"v" * 100_000
LIST = "RPUSH", "k", *(f"element{i}" for i in range(600))
PUSH_REMOVE: list[Command] = [("LPUSH", "k", "x"), ("LREM", "k", 1, "x")]


def zadd(key: str, count: int) -> Command:
    return "ZADD", key, *(word for i in range(count) for word in (i / 7, f"member{i}"))


def sadd(key: str, count: int) -> Command:
    return "SADD", key, *(f"member{i}" for i in range(count))


def hsetex(count: int) -> Command:
    return "HSETEX", "k", "EX", 86400, "FIELDS", count, *(word for i in range(count) for word in (f"field{i}", i))


def simple(setup: list[Command], commands: list[Command]) -> Case:
    def case(server: Server) -> list[Command]:
        run_all([server], setup)
        return commands
    return case


def scripted(setup: Command, script: str, count: int = 10_000, keys: tuple[object, ...] = ("k",)) -> Case:
    return lambda server: simple([setup], [("EVALSHA", server.connect().call("SCRIPT", "LOAD", script), len(keys), *keys)] * count)(server)


def clustered(command: Command, keys: int) -> Case:
    def case(server: Server) -> list[Command]:
        client = server.connect(("CLUSTER", "ADDSLOTSRANGE", 0, 16383))
        for _ in range(100):
            if b"cluster_state:ok" not in client.call("CLUSTER", "INFO"):
                time.sleep(0.1)
        return simple([("SET", f"{{a}}{i}" if i < 10 else i, "v") for i in range(keys)], [command] * 20_000)(server)
    return case


def crowded(clients: int, first: list[Command], commands: list[Command]) -> Case:
    def case(server: Server) -> list[Command]:
        for _ in range(clients):
            client = server.connect(*first)
            server.listeners.register(client.sock, selectors.EVENT_READ, client)
        return commands
    return case


def restored(setup: list[Command], count: int) -> Case:
    return lambda server: [("RESTORE", "copy", 0, server.connect(*setup).call("DUMP", "k"), "REPLACE")] * count


def bitmap(server: Server) -> list[Command]:
    run_all([server], [("SETBIT", "k", 80_000_000, 1)])
    return [("SETBIT", "k", bit, 1) if i % 2 else ("GETBIT", "k", bit)
            for i, bit in enumerate(random.Random(1).sample(range(80_000_000), 80_000))]


def shared_list(server: Server) -> list[Command]:
    run_all([server], [LIST])
    server.senders = [server.connect() for _ in range(CLIENTS)]
    return PUSH_REMOVE * 8


def unblock(server: Server) -> list[Command]:
    commands: list[Command] = [("CLIENT", "UNBLOCK", server.connect().call("CLIENT", "ID")) for _ in range(CLIENTS)]
    return commands * 15


CASES: dict[str, Case] = {
    "cluster_keys_tag": clustered(("KEYS", "{a}*"), 200_000),
    "cluster_scan_tag": clustered(("SCAN", 0, "MATCH", "{a}*", "COUNT", 100), 200_000),
    "cluster_slots": clustered(("CLUSTER", "SLOTS"), 0),
    "bitmap": bitmap,
    "set_100kb": simple([], [("SET", f"key{i % 500}", LARGE_VALUE) for i in range(4 * 500)]),
    "script_expireat": scripted(zadd("k", 250), "return redis.call('EXPIREAT', KEYS[1], 9000000000)"),
    "script_spop": scripted(sadd("k", 700), "return redis.call('SADD', KEYS[1], unpack(redis.call('SPOP', KEYS[1], 2)))"),
    "script_hincrby": scripted(hsetex(150), "return redis.call('HINCRBY', KEYS[1], 'field75', 1)"),
    "script_many_keys": scripted(("PING",), "for _, key in ipairs(KEYS) do redis.call('INCR', key) end", 10, tuple(range(5000))),
    "lrem": simple([LIST], PUSH_REMOVE * 25_000),
    "lrem_many_clients": shared_list,
    "lpos": simple([LIST], [("LPOS", "k", "element3")] * 50_000),
    "sintercard_limit": simple([sadd("a", 5000), sadd("b", 5000)], [("SINTERCARD", 2, "a", "b", "LIMIT", 2)] * 50_000),
    "watchers": crowded(2000, [("WATCH", "k")], [("INCR", "k")] * 50_000),
    "bcast": crowded(100, [("HELLO", 3), ("CLIENT", "TRACKING", "ON", "BCAST")], [("SET", f"key{i}", "v") for i in range(20_000)]),
    "unblock": unblock,
    "command": simple([], [("COMMAND",)] * 500),
    "swapdb": simple([("SET", "k", "v")], [("SWAPDB", 0, 1)] * 20_000),
    "acl_setuser": simple([("ACL", "SETUSER", f"user{i}") for i in range(3000)], [("ACL", "SETUSER", "user1", "on")] * 2000),
    "restore_scores": restored([zadd("k", 100)], 3000),
    "restore_stream": restored([("XADD", "k", f"{i}-1", "field", f"value{i}") for i in range(5000)], 100),
    "hgetall_ttls": simple([hsetex(100)], [("HGETALL", "k")] * 3000),
    "aof_zunionstore": simple([zadd("a", 300), zadd("b", 300)], [("ZUNIONSTORE", "k", 2, "a", "b")] * 500),
}


def tracked_keys(options: argparse.Namespace) -> None:
    keys = [f"user:{i}" for i in range(200_000)]
    with serving(options) as servers:
        run_all(servers, [("HELLO", 3), ("CLIENT", "TRACKING", "ON")])
        before = memory(servers)
        run_all(servers, (("GET", key) for key in keys))
        report("small-changes tracked_key", "bytes", servers, [[(b[0] - a[0]) / len(keys) for a, b in zip(before, memory(servers))]])


def main() -> None:
    options, files = options_parse(), resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    for label in filter(options.only.search, CASES):
        with serving(options, *{"cluster": CLUSTER, "aof": AOF}.get(label.partition("_")[0], ())) as servers:
            commands = {server: CASES[label](server) for server in servers}
            requests = {server: batches(commands[server]) for server in servers}
            count = len(commands[servers[0]]) * len(servers[0].senders)
            report(f"small-changes {label}", "ns", servers,
                   [user_times(options, servers, requests.__getitem__, count) for _ in range(options.rounds)])
            if label == "bitmap":
                report("small-changes bitmap_peak", "MB", servers, [[server.status_bytes("VmHWM") / 1e6 for server in servers]])
    if options.only.search("tracked_key"):
        tracked_keys(options)


if __name__ == "__main__":
    main()
