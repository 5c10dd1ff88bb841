"""valkey_json.py [COMMANDS]: compares the JSON commands with valkey-json's, exchanges RDB files, and replicates both ways.

The node follows RedisJSON, so the comparison keeps to what both modules share. It compares parsed values, and only the
presence of an error. The modules order members differently, so the order of several matches is ignored as well.
"""
import collections
import json
import os
import random
import shutil
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from resp import Client, Error
from seed import default_seed
from size import test_size
from stock import Stock, info, wait_for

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


def file_moves(source, target):
    def file(client):
        return os.path.join(*(client.call("CONFIG", "GET", name)[1] for name in ("dir", "dbfilename")))

    assert target.call("FLUSHALL") == source.call("SAVE") == b"OK"
    shutil.copy(file(source), file(target))
    reply = target.call("DEBUG", "RELOAD", "NOSAVE")
    assert reply == b"OK", reply
    assert canonical(documents(source)) == canonical(documents(target))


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
    valkey.call("REPLICAOF", "NO", "ONE")


def node_follows(node, valkey):
    node.call("REPLICAOF", valkey.host, valkey.port)
    wait_for("the full resync", lambda: info(node)["master_link_status"] == "up")
    primary = valkey.client
    primary.call("DEL", *KEYS)
    for _ in range(40):
        primary.pipeline([command(key, document)[0] for key, document in zip(KEYS, documents(primary))])
    # valkey-json keeps an emptied document.
    for key, start, (name, path) in zip(KEYS, ['{"a":1}', '{"a":1}', "[1]"], [("SET", "$.b"), ("MSET", "b"), ("ARRAPPEND", "$")]):
        primary.pipeline([["JSON.SET", key, "$", start], ["JSON.DEL", key, "$.*"], [f"JSON.{name}", key, path, 2]])
    assert primary.call("WAIT", 1, 15000) == 1
    assert documents(node)[:3] == [{"b": 2}, {"b": 2}, [2]]
    assert canonical(documents(node)) == canonical(documents(primary))
    node.call("REPLICAOF", "NO", "ONE")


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
        node_follows(node, valkey)


main()
