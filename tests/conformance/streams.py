"""Compares the stream commands of Redis 8.2 to 8.8 with Redis 8.8, and checks that their state survives every transfer.

Node 1 has an AOF. Node 2 is a replica first of node 1 and then of Redis.
usage: streams.py [COMMANDS [SEED]], in a lab of two nodes with Redis 8.8 as redis-server, and Valkey 9.1."""
import pathlib
import random
import sys

from tests.lib import aof_node
from tests.lib.cluster import end_with, expect, within
from tests.lib.resp import Client, Error
from tests.lib.seed import default_seed
from tests.lib.stock import Stock, info

REDIS = ("10.77.0.254", 7488)
KEYS = ("s1", "s2", "s3")
FUTURE_MS = 9 * 10**12  # after an entry with this time, both servers generate the same IDs, and no idempotent ID expires
LARGE_BYTES = 32 << 10  # a resync by slot sends a larger stream as commands, none of which sets the IDMP counters
# Redis always reports these fields; the node omits them while the stream does not use the feature.
UNUSED = {b"idmp-duration": 100, b"idmp-maxsize": 100, b"pids-tracked": 0, b"iids-tracked": 0, b"iids-added": 0,
          b"iids-duplicates": 0}


class Generator:
    def __init__(self, seed):
        self.rng = random.Random(seed)
        self.last = dict.fromkeys(KEYS, 0)
        self.approximate = True
        self.has_acked_bugs = False  # of the oracle: has_acked_bugs()

    def pick(self, *choices):
        return self.rng.choice(choices)

    def maybe(self, chance, *words):
        return list(words) if self.rng.random() < chance else []

    def id(self, key):
        return "x" if self.rng.random() < 0.01 else f"{FUTURE_MS}-{max(0, self.last[key] + 1 - int(self.rng.expovariate(0.1)))}"

    def ids(self, key):
        count = self.rng.randint(1, 4)
        return ["IDS", count if self.rng.random() < 0.97 else self.pick(0, 9, "x"), *(self.id(key) for _ in range(count))]

    def trim(self, key):
        references = self.pick([], ["KEEPREF"], ["DELREF"], ["DELREF"], ["ACKED"], ["acked"], ["ACKED"])
        approximate = self.maybe(0.3 if self.approximate else 0, "~")
        lengths = (0,) if self.has_acked_bugs and "ACKED" in str(references).upper() else (0, 3, 10, 20, 40)
        words = self.pick(["MAXLEN", *approximate, self.pick(*lengths)], ["MINID", *approximate, self.id(key)])
        words += self.maybe(0.4 if approximate else 0.02, "LIMIT", self.pick(0, 3, 8, 20)) + self.maybe(0.02, "KEEPREF")
        return self.pick(words + references, references + words)

    def add(self, key):
        producer, iid = self.pick("p", "q", "7", "r" * 70), self.pick("a", "b", "c", "12", "\0", "i" * 90)
        idmp = self.pick([], [], ["IDMP", producer, iid], ["IDMPAUTO", producer]) if key != "s3" else []
        wrong = self.pick(["IDMP", "", "a"], ["IDMP", "p", ""], ["IDMPAUTO", ""], ["IDMPAUTO", "p"], ["IDMP"])
        pairs = [w for _ in range(self.pick(1, 1, 2, 9)) for w in (self.pick("f", "g", ""), self.pick("1", "v" * 300))]
        return ["XADD", key, *idmp, *self.maybe(0.02, *wrong), *self.maybe(0.15, *self.trim(key)),
                "*" if self.rng.random() < 0.98 else "5-5", *pairs]

    def command(self):
        key, group, consumer = self.pick(*KEYS), self.pick("g", "h"), self.pick("c", "d", "e", "")
        idle = self.pick(0, 10**9)
        return self.rng.choices(*zip(
            (self.add(key), 30),
            (["XTRIM", key, *self.trim(key)], 5),
            (["XREADGROUP", "GROUP", group, consumer, "COUNT", self.pick(2, 9), *self.maybe(0.3, "NOACK"), "STREAMS", key, ">"], 12),
            (["XREADGROUP", "GROUP", group, consumer, "CLAIM", idle, "STREAMS", key, ">"], 2),
            (["XNACK", key, group, self.pick("SILENT", "silent", "FAIL", "FAIL", "FATAL", "bad"), *self.maybe(0.2, "FORCE"),
              *self.ids(key), *self.maybe(0.2, "RETRYCOUNT", self.pick(0, 5, 5, -1, "x")), *self.maybe(0.02, "bad")], 12),
            (["XACK", key, group, *self.ids(key)[2:]], 12),
            (["XDEL", key, self.id(key)], 2),
            (["XACKDEL", key, group, self.pick("KEEPREF", "DELREF", "ACKED"), *self.ids(key)], 2),
            (["XCLAIM", key, group, consumer, idle, self.id(key), self.id(key), *self.maybe(0.3, "JUSTID")], 4),
            (["XAUTOCLAIM", key, group, consumer, idle, "-", "COUNT", 2], 2),
            (["XPENDING", key, group, *self.pick([], ["IDLE", idle, "-", "+", 50], ["-", "+", 50, consumer])], 4),
            (["XGROUP", *self.pick(["DELCONSUMER", key, group, consumer], ["DESTROY", key, group],
                                   *[["CREATE", key, group, self.pick("0", "$")]] * 4)], 3),
            (["XCFGSET", self.pick("s1", "s2", "s2", "none"), *self.maybe(0.6, "IDMP-MAXSIZE", self.pick(1, 3, 3, 100, 0, 10001)),
              *self.maybe(0.4, "IDMP-DURATION", self.pick(100, 500, 0, 86401, "x")), *self.maybe(0.1, "IDMP-MAXSIZE", 2)], 1),
            (["XIDMPRECORD", self.pick("s1", "none"), self.pick("p", "p", "p", ""), self.pick("a", "z", "z", ""), self.id("s1")], 2),
            (["XREAD", "STREAMS", key, "+"], 1),
            (["XINFO", "STREAM", key, "FULL", "COUNT", 0], 4)))[0]


def fields(reply, *omitted):
    return {name: value for name, value in zip(reply[::2], reply[1::2]) if name not in omitted}


def stream_state(reply):
    """Returns XINFO STREAM FULL without clocks and without what the level changes."""
    state = UNUSED | fields(reply, b"radix-tree-nodes", b"radix-tree-keys")
    state[b"groups"] = [{b"nacked-count": 0} | fields(group) for group in state[b"groups"]]
    for group in state[b"groups"]:
        group[b"pending"] = [(entry, owner, time == 0, count) for entry, owner, time, count in group[b"pending"]]
        consumers = [fields(consumer) for consumer in group[b"consumers"]]
        group[b"consumers"] = {c[b"name"]: [row[0] for row in c[b"pending"]] for c in consumers}
    return state


def comparable(command, reply):
    if not isinstance(reply, list):
        return reply
    if command[0] == "XINFO":
        return stream_state(reply)
    if command[0] == "XPENDING" and len(command) > 3:
        return [(entry, owner, idle == -1, count) for entry, owner, idle, count in reply]
    if "CLAIM" in command:  # the order differs
        return sorted((entry, pairs, idle > 10**9, count) for entry, pairs, idle, count in reply[0][1])
    return reply


def state(client, key):
    return stream_state(client.call("XINFO", "STREAM", key, "FULL", "COUNT", 0))


def expect_equal(what, ours, theirs):
    if isinstance(ours, dict) and isinstance(theirs, dict):
        for name in ours | theirs:
            expect_equal(f"{what}, {name}", ours.get(name), theirs.get(name))
    elif isinstance(ours, list) and isinstance(theirs, list) and len(ours) == len(theirs):
        for pair in zip(ours, theirs):
            expect_equal(what, *pair)
    else:
        expect(what, ours, theirs)


def expect_same_streams(what, first, second, idle_consumers=True, by_slot=False, duplicates=True):
    """by_slot: first has just had a resync by slot from second. duplicates: first counts those of second."""
    for key in KEYS:
        states = state(first, key), state(second, key)
        if by_slot and second.call("MEMORY", "USAGE", key) > LARGE_BYTES and states[0] != states[1]:
            states[1].update({b"iids-added": states[1][b"iids-tracked"], b"iids-duplicates": 0})
        if not duplicates:
            states[0][b"iids-duplicates"] = states[1][b"iids-duplicates"]
        for group in [] if idle_consumers else states[0][b"groups"] + states[1][b"groups"]:
            group[b"consumers"] = {name: entries for name, entries in group[b"consumers"].items() if entries}
        expect_equal(f"{what}: {key}", *states)
        if key != "s3":  # XINFO shows only the number of idempotent IDs
            expect(f"{what}: idempotent IDs of {key}", idmp_section(first, key), idmp_section(second, key))


def idmp_section(client, key):
    """Returns the bytes of DUMP's payload before the two counters, which have the last producer's newest idempotent IDs."""
    state_ = state(client, key)
    counters = sum(1 if n < 64 else 2 if n < 16384 else 5 for n in (state_[b"iids-added"], state_[b"iids-duplicates"]))
    return client.call("DUMP", key)[:-10 - counters][-12:] if state_[b"iids-tracked"] else None


def has_acked_bugs(redis):
    """Redis 8.8.0 ends a MAXLEN trim at a node whose entries ACKED keeps, and reports a deleted entry as still needed."""
    replies = redis.pipeline([("XGROUP", "CREATE", "probe", "g", 0, "MKSTREAM"), ("XDELEX", "probe", "ACKED", "IDS", 1, 1),
                              ("DEL", "probe")])
    return replies[1] == [2]


def with_deleted_entries(redis, command, reply):
    """Corrects the reply of XACKDEL for has_acked_bugs()."""
    ids = command[6:]
    return [1 if result == 2 and not redis.call("XRANGE", command[1], entry, entry) else result for entry, result in zip(ids, reply)]


def run(generator, count, servers):
    """Sends random commands to all servers, and requires equal replies."""
    for _ in range(count):
        command = generator.command()
        replies = [comparable(command, server.call(*command)) for server in servers]
        if generator.has_acked_bugs and command[0] == "XACKDEL" and isinstance(replies[-1], list) and 2 in replies[-1]:
            replies[-1] = with_deleted_entries(servers[-1], command, replies[-1])
        expect_equal(" ".join(map(str, command))[:300], replies[0], replies[-1])
        if command[0] == "XADD" and not isinstance(replies[0], Error):
            generator.last[command[1]] = max(generator.last[command[1]], int(replies[0].split(b"-")[1]))
        if len(servers) > 1 and command[0] in ("XADD", "XTRIM") and "ACKED" in str(command).upper():
            # The node records the entries that ACKED deletes after a kept one as XDEL does; Redis does not.
            ours = fields(servers[0].call("XINFO", "STREAM", command[1]))
            servers[1].call("XSETID", command[1], ours[b"last-generated-id"], "MAXDELETEDID", ours[b"max-deleted-entry-id"])


def caught_up(replica, primary):
    offset = int(info(primary)["master_repl_offset"])
    within(30, "the replica catches up", lambda: info(replica).get("master_link_status") == "up" and
           int(info(replica)["slave_repl_offset"]) >= offset)


def follow(replica, primary, *address):
    """Starts a full resync."""
    for command in ("REPLICAOF", "NO", "ONE"), ("FLUSHALL",), ("REPLICAOF", *address):
        within(30, command[0] + " is accepted", lambda: replica.call(*command) == b"OK")
    caught_up(replica, primary)


def use_everything(generator, *servers):
    """Leaves idempotent IDs and released entries, whatever the random commands did last."""
    for server in servers:
        for key in KEYS[:2]:
            server.call("XGROUP", "CREATE", key, "g", "$")
            entry = server.call("XADD", key, "IDMP", "zz", generator.last[key], "*", "f", "v")
        expect("XNACK", server.call("XNACK", "s2", "g", "FATAL", "IDS", 1, entry, "FORCE"), 1)


def check_transfers(node, redis):
    for key in KEYS:
        want = state(node, key)
        expect("COPY", node.call("COPY", key, "copy", "REPLACE"), 1)
        expect_equal("COPY", state(node, "copy"), want)
        for source, target in (node, node), (node, redis), (redis, node):
            expect("RESTORE", target.call("RESTORE", "copy", 0, source.call("DUMP", key), "REPLACE"), b"OK")
            expect_equal("RESTORE", state(target, "copy"), want)
        expect("MIGRATE", node.call("MIGRATE", *REDIS, "copy", 0, 10000, "REPLACE"), b"OK")
        expect_equal("MIGRATE", state(redis, "copy"), want)


def check_initial_limits(node, redis):
    """Redis accepts the producer without records that marks the limits 100/100 as the stream's own."""
    node.pipeline([("XADD", "limits", 1, "f", "v"), ("XCFGSET", "limits", "IDMP-MAXSIZE", 100)])
    expect("RESTORE", redis.call("RESTORE", "limits", 0, node.call("DUMP", "limits")), b"OK")
    expect("RESTORE", node.call("RESTORE", "limits", 0, redis.call("DUMP", "limits"), "REPLACE"), b"OK")
    expect("the entries", redis.call("XRANGE", "limits", "-", "+"), node.call("XRANGE", "limits", "-", "+"))


def check_empty_node(node, redis):
    """MINID up to a deleted entry leaves a node without live entries. Redis rejects that node even in its own DUMP."""
    for entries in 6, 7, 3000:  # a node holds six
        for server in node, redis:
            server.pipeline([("DEL", "trimmed"), *(("XADD", "trimmed", i + 1, "f", "v" * 300) for i in range(entries)),
                             ("XDEL", "trimmed", 6), ("XTRIM", "trimmed", "MINID", 6)])
        want = state(redis, "trimmed")
        expect("RESTORE", redis.call("RESTORE", "copy", 0, node.call("DUMP", "trimmed"), "REPLACE"), b"OK")
        expect_equal("the node's stream", state(redis, "copy"), want)
        expect("RESTORE", node.call("RESTORE", "copy", 0, redis.call("DUMP", "trimmed"), "REPLACE"), b"OK")
        expect("MIGRATE", node.call("MIGRATE", *REDIS, "copy", 0, 10000, "REPLACE"), b"OK")
        expect_equal("Redis's stream", state(redis, "copy"), want)


def check_blocked_reader(node, replica):
    """A reader creates its consumer before it blocks, also on a replica."""
    node.call("XGROUP", "CREATE", "idle", "g", "$", "MKSTREAM")
    reader = Client(aof_node.HOST)
    reader.send("XREADGROUP", "GROUP", "g", "waiting", "BLOCK", 0, "STREAMS", "idle", ">")
    within(30, "the replica has the consumer", lambda: b"waiting" in repr(replica.call("XINFO", "CONSUMERS", "idle", "g")).encode())
    reader.close()


def check_expiry(*servers):
    for server in servers:
        def tracked(server=server):
            return [fields(server.call("XINFO", "STREAM", "brief"))[name] for name in (b"iids-added", b"iids-tracked")]
        within(30, "the idempotent ID expires", lambda: tracked() == [1, 0])


def check_valkey(node):
    """Valkey gets a stream in Redis 7.0's format from MIGRATE, and is rejected as a replica, because it would discard
    the transactions with the new commands."""
    with Stock(REDIS[0], REDIS[1] + 1, program="valkey-9.1-server") as stock:
        valkey = stock.client
        expect("MIGRATE", node.call("MIGRATE", stock.host, stock.port, "s2", 0, 10000, "COPY"), b"OK")
        ours, theirs = state(node, "s2"), state(valkey, "s2")
        expect("entries in Valkey", theirs[b"entries"], ours[b"entries"])
        expect_equal("pending entries in Valkey", *([group[b"pending"] for group in s[b"groups"]] for s in (ours, theirs)))
        valkey.call("REPLICAOF", aof_node.HOST, 6379)
        log = pathlib.Path(aof_node.NODE, "slotwire.log")
        within(30, "the node rejects a Valkey replica", lambda: b"streams have used XADD IDMP" in log.read_bytes())
        expect("the link", info(valkey)["master_link_status"], "down")


def main():
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 3000
    seed = int(sys.argv[2]) if len(sys.argv) > 2 else default_seed()
    print("seed", seed, flush=True)
    generator, node, replica = Generator(seed), aof_node.connect(), Client("10.77.0.2")
    with Stock(*REDIS) as stock:
        redis = stock.client
        generator.has_acked_bugs = has_acked_bugs(redis)
        expect("CONFIG SET", replica.call("CONFIG", "SET", "stream-idmp-maxsize", 2), b"OK")
        for server in node, redis:
            server.call("CONFIG", "SET", "stream-node-max-entries", 6, "repl-diskless-sync-delay", 0)
            for key in KEYS:
                server.call("XADD", key, FUTURE_MS, "f", "v")
        follow(replica, node, aof_node.HOST, 6379)
        check_blocked_reader(node, replica)
        check_initial_limits(node, redis)
        check_empty_node(node, redis)
        node.pipeline([("XADD", "brief", "*", "f", "v"), ("XCFGSET", "brief", "IDMP-DURATION", 1),
                       ("XADD", "brief", "IDMP", "p", "i", "*", "f", "v")])
        for _ in range(4):
            run(generator, count // 4, [node, redis])
            use_everything(generator, node, redis)
            expect_same_streams("the node and Redis", node, redis)
            check_transfers(node, redis)
            caught_up(replica, node)
            expect_same_streams("replication", replica, node)
        check_expiry(node, replica)
        # After a restart the replica would resync at any moment, which defers BGREWRITEAOF and rejects REPLICAOF.
        expect("REPLICAOF", replica.call("REPLICAOF", "NO", "ONE"), b"OK")
        node = aof_node.restart("stop")
        expect_same_streams("the AOF", node, redis)
        check_expiry(node)
        aof_node.rewrite(node)
        node = aof_node.restart("stop")
        expect_same_streams("the rewritten AOF", node, redis)
        node.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
        check_valkey(node)
        node.call("XADD", "s1", "IDMP", "zz", "large", "*", "f", "v" * LARGE_BYTES)  # so that every seed has a large stream
        follow(replica, node, aof_node.HOST, 6379)
        expect_same_streams("a full resync", replica, node, by_slot=True)
        with Stock(REDIS[0], REDIS[1] + 1) as second:
            node.pipeline([("XDEL", "trimmed", 12), ("XTRIM", "trimmed", "MINID", 12)])  # as in check_empty_node()
            follow(second.client, node, aof_node.HOST, 6379)
            expect_equal("a stream with an empty node", state(second.client, "trimmed"), state(node, "trimmed"))
            run(generator, count // 4, [node])
            caught_up(second.client, node)
            expect_same_streams("a Redis replica", second.client, node, duplicates=False)
            expect("commands that Redis has rejected", info(second.client, "stats")["unexpected_error_replies"], "0")

        # Redis propagates neither its default limits nor the result of ACKED, which depends on node boundaries.
        replica.call("CONFIG", "SET", "stream-idmp-maxsize", 100, "stream-node-max-entries", 6)
        follow(replica, redis, *REDIS)
        expect_same_streams("a full resync from Redis", replica, redis)
        generator.approximate = False  # Redis's own replicas diverge after "~" with DELREF or ACKED
        generator.last = {key: int(state(redis, key)[b"last-generated-id"].split(b"-")[1]) for key in KEYS}
        for _ in range(4):
            run(generator, count // 4, [redis])
            caught_up(replica, redis)
            # Redis does not propagate the consumer of a claim without a result.
            expect_same_streams("replication from Redis", replica, redis, idle_consumers=False)


if __name__ == "__main__":
    end_with(main)
