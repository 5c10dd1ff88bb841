"""valkey_json.py [COMMANDS]: compares the JSON commands with valkey-json's, exchanges RDB files, and replicates both ways.
The node also follows Valkey as a standby. With this module, Valkey refuses atomic slot migrations.

The node follows RedisJSON, so the comparison keeps to what both modules share. It compares parsed values, and only the
presence of an error. The modules order members differently, so the order of several matches is ignored as well.
"""
import collections
import json
import os
import random
import shutil
import sys

from tests.lib import cluster
from tests.lib.resp import Client, Error
from tests.lib.seed import default_seed
from tests.lib.sites import NODES, boot
from tests.lib.size import test_size
from tests.lib.standby import Cluster, clusters
from tests.lib.stock import Stock, info, wait_for

NODE = "10.77.0.1"
KEYS = [f"doc{i}" for i in range(50)]
NAMES = ["a", "b", "c", "n", "long_name", "two words", "é"]
rng = random.Random()


def value(depth):
    kind = rng.randrange(8 if depth else 4)
    if kind == 0:
        return rng.choice([None, True, False])
    if kind == 1:
        return "".join(rng.choices('ab"\\/\n\x01é😀,]', k=rng.randrange(5))) * (900 if rng.random() < 0.005 else 1)
    if kind < 4:
        return rng.randrange(-9, 10) + rng.choice([0, 0, 0.25])
    if rng.random() < 0.004:  # large enough for a tree
        return [rng.randrange(9 ** 9) for _ in range(600)] if kind < 6 else {f"member{i}": i for i in range(400)}
    if kind < 6:
        return [value(depth - 1) for _ in range(rng.randrange(5))]
    return {name: value(depth - 1) for name in rng.sample(NAMES, rng.randrange(5))}


def text(depth=2):
    return json.dumps(value(depth), ensure_ascii=rng.random() < 0.5)


def walk(at):
    """Returns a random definite path within the value, without its "$", and the value there."""
    path = ""
    while isinstance(at, (list, dict)) and at and (not path or rng.random() < 0.6):
        if isinstance(at, list):
            key = rng.randrange(-len(at), len(at))
            path += f"[{key}]"
        else:
            key = rng.choice(sorted(at))
            path += f".{key}" if key.isascii() and " " not in key and rng.random() < 0.8 else f'["{key}"]'
        at = at[key]
    return path, at


def several(at, reads):
    """Returns a step that can match several children."""
    steps = ["[*]", ".*"] + ["..a", "..n"] * reads
    if isinstance(at, list) and len(at) > 1:
        steps += ["[0,1]", "[1:]", "[:-1]", "[::2]", "[?(@>2)]", "[?(@.n<=3)]", "[?(@.a>0||@.b<0)]"]
    return rng.choice(steps)


READS = ["GET", "MGET", "TYPE", "STRLEN", "ARRLEN", "OBJLEN", "OBJKEYS", "ARRINDEX"]
BY_TYPE = {list: ["ARRAPPEND", "ARRINSERT", "ARRPOP", "ARRTRIM", "ARRINDEX", "ARRLEN", "CLEAR"], dict: ["ADD", "OBJKEYS", "OBJLEN"],
           str: ["STRAPPEND", "STRLEN"], bool: ["TOGGLE"], int: ["NUMINCRBY", "NUMMULTBY"], float: ["NUMINCRBY", "NUMMULTBY"],
           type(None): ["SET"]}
ANY = READS + ["SET", "SET", "MSET", "DEL", "FORGET", "ARRAPPEND", "ARRPOP", "STRAPPEND", "TOGGLE", "NUMINCRBY"]
ARGUMENTS = {
    "SET": lambda at: [text(), *rng.choice([[], [], ["XX"]])],
    "MSET": lambda at: [text()],
    "ARRAPPEND": lambda at: [text(1) for _ in range(rng.randrange(1, 4))],
    "ARRINSERT": lambda at: [rng.randint(-len(at), len(at) + 1), text(1)],
    "ARRPOP": lambda at: [rng.randrange(-5, 6)],
    "ARRTRIM": lambda at: [rng.randrange(3), rng.randrange(len(at) + 2)],
    "ARRINDEX": lambda at: [json.dumps(rng.choice(at)) if isinstance(at, list) and at else "1"],
    "STRAPPEND": lambda at: [json.dumps(rng.choice(["x", "é\n", '"']))],
    "NUMINCRBY": lambda at: [rng.randrange(-5, 6)],
    "NUMMULTBY": lambda at: [rng.choice([-1, 3]) if 0 < abs(at) < 1000 else 1],
}


def command(key, document):
    """Returns the words of a command, and whether its path can have several matches."""
    # RedisJSON deletes the key of an emptied document.
    if document is None or len(document) < 2 or rng.random() < 0.02:
        return ["JSON.SET", key, "$", json.dumps({name: value(3) for name in NAMES})], False
    path, at = walk(document)
    name = rng.choice(BY_TYPE[type(at)] if rng.random() < 0.5 else ANY)
    if name == "ADD":
        return ["JSON.SET", key, f'${path}["{rng.choice(NAMES)}"]', text(), *rng.choice([[], ["NX"], ["XX"]])], False
    if name in ANY and isinstance(at, (list, dict)) and at and rng.random() < 0.5:
        path += "[*]" if name.endswith("SET") else several(at, name in READS)
        path, is_multiple = "$" + path, True
    else:
        path, is_multiple = rng.choice(["$", "$", ""]) + path, False
    return [f"JSON.{name}", key, path, *ARGUMENTS.get(name, lambda at: [])(at)], is_multiple


def canonical(parsed):
    """Unlike Python's ==, this tells true from 1."""
    return json.dumps(parsed, sort_keys=True)


def normal(name, reply, is_multiple):
    def parse(part):
        if isinstance(part, list):
            names = name == "JSON.OBJKEYS" and all(isinstance(p, bytes) for p in part)
            # valkey-json reports an empty list of names for a value that is not an object.
            return (sorted(p.decode() for p in part) or None) if names else [parse(p) for p in part]
        if not isinstance(part, bytes):
            return part
        return part.decode() if name in ("JSON.TYPE", "JSON.SET", "JSON.MSET") else json.loads(part)

    if isinstance(reply, Error):
        return Error
    parsed = parse(reply[0] if name == "JSON.MGET" else reply)
    return sorted(map(canonical, parsed or [])) if is_multiple else canonical(parsed)


def documents(client):
    return [reply and json.loads(reply) for reply in client.pipeline([["JSON.GET", key] for key in KEYS])]


class Comparison:
    """Parses a document again only when its text has changed."""

    def __init__(self, *clients):
        self.clients, self.texts, self.documents = clients, {}, {}
        self.counts = collections.Counter()

    def round(self):
        batch = [command(key, self.documents.get(key)) for key in KEYS]
        requests = [words for words, _ in batch] + [["JSON.GET", key] for key in KEYS]
        pairs = list(zip(*(client.pipeline(requests) for client in self.clients)))
        for key, (words, is_multiple), (ours, theirs), texts in zip(KEYS, batch, pairs, pairs[len(KEYS):]):
            before = self.texts.get(key)
            assert ours == theirs or normal(words[0], ours, is_multiple) == normal(words[0], theirs, is_multiple), (words, ours, theirs, before)
            self.counts["errors"] += isinstance(ours, Error)
            if texts != before:
                self.counts["changes"] += 1
                self.counts["changes of trees"] += len(texts[0]) > 4100
                self.texts[key], self.documents[key] = texts, json.loads(texts[0])
                assert canonical(self.documents[key]) == canonical(json.loads(texts[1])), (words, texts, before)


def rdb_file(client):
    return os.path.join(*(client.call("CONFIG", "GET", name)[1] for name in ("dir", "dbfilename")))


def file_moves(source, target):
    assert target.call("FLUSHALL") == source.call("SAVE") == b"OK"
    shutil.copy(rdb_file(source), rdb_file(target))
    reply = target.call("DEBUG", "RELOAD", "NOSAVE")
    assert reply == b"OK", reply
    assert canonical(documents(source)) == canonical(documents(target))


def await_same(source, *copies, then=lambda: None):
    def state(client):
        return list(zip(documents(client), client.pipeline([["PEXPIRETIME", key] for key in KEYS])))

    mark = b"%d" % rng.getrandbits(60)
    assert source.call("SET", "mark", mark) == b"OK"
    want = state(source)
    then()
    for copy in copies:
        copy.call("READONLY")
        wait_for("the last write", lambda: copy.call("GET", "mark") == mark)
        different = [row for row in zip(KEYS, want, state(copy)) if canonical(row[1]) != canonical(row[2])]
        assert not different, (copy, different)


def disputed_writes(client):
    """Gives each key a TTL, and a write that the two modules evaluate differently."""
    # "$.o.*.n" has two matches. With exactly one, valkey-json adds the old value to the other parents.
    start = '{"a":[1,2,3,4],"o":{"p":{"n":1},"r":{"n":3},"q":{"p":{"n":2}}},"s":"x","t":true,"l":[[1],[1,2,3]]}'
    writes = ["DEL $.*", "FORGET $..*", "SET $ [1]", "SET . 2 XX", "MSET $ 3", "ARRTRIM a -2 2", "ARRTRIM $.a 1 -1",
              "CLEAR $.*", "CLEAR s", "CLEAR $.t", "CLEAR $", "NUMINCRBY $.a[0,0,1] 5", "NUMINCRBY $..p..n 1",
              "DEL $.a[1,1]", "ARRPOP $.l[1,1]", "ARRAPPEND $.l[0,1,0] 7", "DEL $.a[-9]", "NUMINCRBY $.l[*][-2] 1",
              "SET $.o.*.n 7", "SET $.o.*.z 7 NX", "SET $..z 7", "SET $..n 7", "MSET $.o.*.n 7",
              'MSET $.o {"p":{}} KEY $.o.p.n 5', 'MSET $ {} KEY $.s 5', 'MSET $.a [] KEY $.a[1] 5']
    for key, write in zip(KEYS, writes):
        name, *rest = write.replace("KEY", key).split()
        client.pipeline([["JSON.SET", key, "$", start], ["EXPIRE", key, 10 ** 6], [f"JSON.{name}", key, *rest]])


def replica_follows(node, valkey):
    """Includes commands and filters that valkey-json lacks, which the node propagates as their effects."""
    valkey.call("REPLICAOF", NODE, 6379)
    wait_for("the full resync", lambda: info(valkey)["master_link_status"] == "up")
    for _ in range(100):
        batch = []
        for key, document in zip(KEYS, documents(node)):
            path = "$" + walk(document)[0]
            batch.append(command(key, document)[0] if not document or rng.random() < 0.5 else rng.choice([
                ["JSON.MERGE", key, path, text(3)], ["JSON.NUMPOWBY", key, path, 0], ["JSON.DEL", key, '$..[?@=~"^a"]'],
                ["JSON.SET", key, path, "[0.12345]", "FPHA", "FP16"], ["JSON.ARRPOP", key, "$..[?@[-9]]"],
                ["JSON.CLEAR", key, path + ".*"], ["JSON.ARRTRIM", key, "$.*", -3, -2], ["JSON.DEL", key, "$..a"],
                ["JSON.SET", key, "$..b", text()], ["JSON.SET", key, "$.*.n", text()], ["JSON.ARRINSERT", key, "$..*", 0, 1],
                ["JSON.NUMINCRBY", key, "$..[0,0]", 1], ["JSON.DEL", key, "$.*[1,7]"], ["JSON.TOGGLE", key, "..c"],
                ["JSON.ARRAPPEND", key, ".*", 1], ["JSON.SET", key, "$['a','c']", 1]]))
        node.pipeline(batch)
        assert node.call("WAIT", 1, 15000) == 1
        for words, ours, theirs in zip(batch, documents(node), documents(valkey)):
            assert ours == theirs, (words, ours, theirs)
    node.call("DEL", *KEYS)
    disputed_writes(node)
    node.pipeline([["JSON.SET", KEYS[-1], "$", json.dumps({"n" * 2000: [{"a": 1}] * 9000})], ["EXPIRE", KEYS[-1], 10 ** 6]])
    assert node.call("JSON.MERGE", KEYS[-1], "$.*[*]", '{"b":2}') == b"OK"  # 18 MB of effects
    await_same(node, valkey)
    valkey.call("REPLICAOF", "NO", "ONE")


def aof_await(node):
    wait_for("the AOF", lambda: all(info(node, "persistence")[f"aof_rewrite_{s}"] == "0" for s in ("in_progress", "scheduled")))


def aof_reload(node):
    aof_await(node)
    node.stop()
    node.start()


def node_follows(valkey):
    """The node's replica and AOF get Valkey's commands unchanged, after a snapshot without documents."""
    primary, (node, replica) = valkey.client, NODES
    primary.call("FLUSHALL")
    for follower, source in (node, valkey), (replica, node):
        boot(follower, "appendonly yes")
        follower.call("REPLICAOF", source.host, source.port)
        cluster.await_link(follower)
    for _ in range(40):
        primary.pipeline([command(key, document)[0] for key, document in zip(KEYS, documents(primary))])
    await_same(primary, node, replica)
    disputed_writes(primary)
    await_same(primary, node, replica)

    def restart():
        assert primary.call("WAIT", 1, 15000) == 1
        aof_reload(node)

    await_same(primary, node, then=restart)
    assert node.call("ROLE")[0] == b"master"
    disputed_writes(node)
    await_same(node, replica)
    await_same(node, node, then=lambda: aof_reload(node))


def resyncs(server):
    return tuple(int(info(server, "stats")[name]) for name in ("sync_full", "sync_partial_ok"))


def valkey_takes_over(valkey, node):
    """Makes Valkey the node's replica, and swaps their roles. Returns Valkey's full and partial resyncs since."""
    primary = valkey.client
    primary.call("REPLICAOF", node.host, node.port)
    wait_for("the link", lambda: info(primary)["master_link_status"] == "up")
    primary.call("CONFIG", "RESETSTAT")
    assert node.call("FAILOVER", "TO", valkey.host, valkey.port) == b"OK"
    wait_for("the failover", lambda: info(node)["role"] == "slave" and info(node)["master_failover_state"] == "no-failover")
    cluster.await_link(node)
    return resyncs(primary)


def roles_swap(valkey):
    """A failover to valkey-json gives its rules to the node, its replica and its AOF, also before the first document.
    Only the first failover needs a full resync."""
    primary, (node, replica) = valkey.client, NODES
    boot(node, "appendonly yes")
    boot(replica)
    replica.call("REPLICAOF", node.host, node.port)
    cluster.await_link(replica)
    for expected in (1, 0), (0, 1):
        node.call("REPLICAOF", "NO", "ONE")
        aof_await(node)
        assert not isinstance(node.call("BGREWRITEAOF"), Error)
        aof_await(node)
        assert valkey_takes_over(valkey, node) == expected
    disputed_writes(primary)
    await_same(primary, node, replica)
    assert primary.call("WAIT", 1, 15000) == 1
    await_same(primary, node, then=lambda: aof_reload(node))


def without_module():
    """Valkey without valkey-json neither needs a full resync nor changes the node's files."""
    node = NODES[0]
    boot(node)
    with Stock("10.77.0.254", 7501, "--repl-diskless-sync-delay", "0") as valkey:
        assert valkey_takes_over(valkey, node) == (0, 1)
        boot(node)
        node.call("REPLICAOF", valkey.host, valkey.port)
        cluster.await_link(node)
        assert node.call("SAVE") == b"OK"
        with open(rdb_file(node), "rb") as file:
            assert b"valkey" not in file.read()


def module_is_loaded_later(valkey, module):
    """The node does not learn the rules, but restores an emptied document that gets a member."""
    primary, node = valkey.client, NODES[0]
    boot(node)
    assert valkey_takes_over(valkey, node) == (0, 1)
    assert primary.call("MODULE", "LOAD", module) == b"OK"
    for key, start, (name, path) in zip(KEYS, ['{"a":1}', '{"a":1}', "[1]"], [("SET", "$.b"), ("MSET", "b"), ("ARRAPPEND", "$")]):
        primary.pipeline([["JSON.SET", key, "$", start], ["JSON.DEL", key, "$.*"], [f"JSON.{name}", key, path, 2]])
    await_same(primary, node)


def standby_follows(valkey):
    standby, = clusters((1, 1, "cluster-enabled yes"))
    standby.follow(Cluster([valkey]))
    await_same(valkey.client, *standby.nodes)
    disputed_writes(valkey.client)
    await_same(valkey.client, *standby.nodes)


def main():
    count = int(sys.argv[1]) if len(sys.argv) > 1 else test_size(20000, 1000000)
    seed = default_seed()
    print(f"SLOTWIRE_SEED={seed}", flush=True)
    rng.seed(seed)
    node = Client(NODE)
    module = os.path.abspath(os.environ["VALKEY_JSON"])
    with Stock("10.77.0.254", 7500, "--loadmodule", module, "--repl-diskless-sync-delay", "0") as valkey:
        comparison = Comparison(node, valkey.client)
        for _ in range(count // len(KEYS)):
            comparison.round()
        print(f"{count} commands agree: {dict(comparison.counts)}", flush=True)
        assert node.call("JSON.SET", KEYS[0], "$.large", json.dumps([value(3) for _ in range(2000)])) == b"OK"
        file_moves(node, valkey.client)
        file_moves(valkey.client, node)
        node.call("DEL", KEYS[0])
        replica_follows(node, valkey.client)
        node_follows(valkey)
        roles_swap(valkey)
        standby_follows(valkey)
    with Stock("10.77.0.254", 7502, "--enable-module-command", "yes") as valkey:
        module_is_loaded_later(valkey, module)
    with Stock("10.77.0.254", 7503, "--loadmodule", module, "--rename-command", "HELLO", "GREET") as valkey:
        roles_swap(valkey)
    without_module()
    for member in NODES:
        boot(member)


main()
