#!/usr/bin/env python3
"""Replicas and failovers in clusters of our nodes and stock ones: who is elected, by whom, by which command; no write
that a replica has acknowledged is lost, and every replica ends with its primary's data.

Runs inside a laboratory with three nodes in cluster mode."""
import os
import tempfile
import time

from tests.lib.cases import selected
from tests.lib.cluster import (Failed, Ours, all_ok, check_clean, end_stock, end_with, expect, promote, stock_nodes, tool_ok,
                               within)
from tests.lib.shard_writer import ShardWriter, tag_in
from tests.lib.stock import info, wait_for

# The node timeout of the Redis nodes. It outlasts a stall. A Redis replica holds one election in four timeouts, which
# must not be less than the two timeouts (see tests.txt) that a slotwire node waits between votes.
TIMEOUT_MS = 4000


def role(node):
    return node.call("ROLE")[0].decode()


def follows(replica, primary):
    """It is online, and has all of its primary's data."""
    def caught_up():
        answer = replica.call("ROLE")
        return answer[0] == b"slave" and answer[1:4] == [primary.host.encode(), primary.port, b"connected"]
    within(40, "%r follows %r" % (replica, primary), caught_up)


def libraries(node):
    """Of functions, which are data as well."""
    return sorted((library[1], library[-1]) for library in node.call("FUNCTION", "LIST", "WITHCODE"))


def same_data(primary, replica):
    within(20, "%r has what %r has" % (replica, primary),
           lambda: primary.call("DEBUG", "DIGEST") == replica.call("DEBUG", "DIGEST"))
    expect("functions of %r" % replica, libraries(replica), libraries(primary))
    expect("functions of %r" % primary, len(libraries(primary)), 1)


def reads(primary, replica):
    """Of a replica READONLY clients read; all others, and all writes, are sent to its primary."""
    first = next(s[0] for s in primary.call("CLUSTER", "SLOTS") if s[2][:2] == [primary.host.encode(), primary.port])
    key = b"{%s}" % tag_in(first, first + 5000)
    expect("SET", primary.call("SET", key, "value"), b"OK")
    expect("WAIT", primary.call("WAIT", 1, 15000), 1)
    expect("GET of a replica", replica.call("GET", key).split()[0], b"MOVED")
    expect("READONLY", replica.call("READONLY"), b"OK")
    expect("GET of a replica, READONLY", replica.call("GET", key), b"value")
    expect("SET of a replica, READONLY", replica.call("SET", key, "x").split()[0], b"MOVED")
    get = "return redis.call('get', KEYS[1])"
    for words in ("EVAL_RO", get), ("EVAL", get), ("EVAL", "#!lua flags=no-writes\n" + get):
        expect("%s of a replica, READONLY" % (words,), replica.call(*words, 1, key), b"value")
    expect("one that may write", replica.call("EVAL", "#!lua\n" + get, 1, key).split()[0], b"MOVED")
    expect("SET in a script", replica.call("EVAL", "return redis.call('set', KEYS[1], 1)", 1, key).split()[0], b"READONLY")
    expect("READWRITE", replica.call("READWRITE"), b"OK")


def build(primaries, replicas):
    """One replica for each primary."""
    tool_ok("create", *primaries, "--cluster-yes")
    all_ok(primaries)
    for primary, replica in zip(primaries, replicas):
        tool_ok("add-node", replica, primaries[0], "--cluster-slave", "--cluster-master-id", primary.id())
        follows(replica, primary)  # the next add-node queries this replica, which must not be loading
    all_ok(primaries + replicas)
    for i, primary in enumerate(primaries):
        code = "#!lua name=lib%d\nredis.register_function('f%d', function() return %d end)" % (i, i, i)
        expect("FUNCTION LOAD", primary.call("FUNCTION", "LOAD", code), b"lib%d" % i)


def writers(nodes):
    """One for each third of the slots."""
    places = [(n.host, n.port) for n in nodes]
    result = [ShardWriter(places, tag_in(*span), copies=1) for span in ((0, 5000), (5600, 10800), (11000, 16383))]
    for w in result:
        w.start()
    within(30, "each shard has an acknowledged write", lambda: all(w.acked for w in result))
    return result


def leads(shard, node, after):
    """It takes the shard's writes; how long there were none."""
    try:
        within(60, "%r accepts writes" % node, lambda: shard.first_by(node, after) is not None)
    except Failed as e:
        raise Failed("%s; the writer is at %r: %r, %r" % (e, shard.at, shard.failure, shard.errors[-3:])) from e
    return shard.silence(after)


def finish(shards, leaders):
    for w, leader in zip(shards, leaders):
        w.finish()
        expect("writes lost by %r" % leader, w.lost(leader), [])
        expect("writes were acknowledged", len(w.acked) > 0, True)


def synced_in_full(node):
    return int(info(node, "stats")["sync_full"])


def killed(primaries, replicas):
    """The first primary dies; its replica is elected by the others; the old one comes back behind it. If it is ours and
    has a file, it gets no more than what it has missed."""
    shards = writers(primaries + replicas)
    time.sleep(1)
    old, new = primaries[0], replicas[0]
    saves = isinstance(old, Ours)
    if saves:
        expect("SAVE", old.call("SAVE"), b"OK")
        expect("CONFIG SET", new.call("CONFIG", "SET", "repl-backlog-size", "100mb"), b"OK")
        # A file that is ahead of the replica would need a full resync.
        saved = int(info(old)["master_repl_offset"])
        within(30, "%r has the saved writes" % new, lambda: int(info(new)["slave_repl_offset"]) >= saved)
    full = synced_in_full(new)
    at = time.monotonic()
    old.kill()
    took = leads(shards[0], new, at)
    expect("role of the elected", role(new), "master")
    old.start()
    follows(old, new)
    if saves:
        expect("full synchronisations", synced_in_full(new), full)
    all_ok(primaries + replicas, 60)
    time.sleep(0.5)
    finish(shards, [new] + primaries[1:])
    same_data(new, old)
    check_clean(primaries[1])
    print("killed: %r, then %r; no writes for %.1f s" % (old, new, took), flush=True)


def lists_replica(table, name, of):
    """Returns true if the text of CLUSTER NODES or nodes.conf has node `name` as a replica of node `of`."""
    return any(words[:1] == [name] and words[3:4] == [of] for words in map(str.split, table.splitlines()))


def nodes_conf(node):
    with open("%s/node-%d/nodes.conf" % (os.environ["LAB_DIR"], node.number), encoding="utf-8") as file:
        return file.read()


def is_known(replica, primary, nodes):
    """Who has not heard yet that a node is a replica gives it no vote, and an election by command is held once."""
    name, of = replica.id(), primary.id()
    for node in nodes:
        within(60, "%r knows that %r follows %r" % (node, replica, primary),
               lambda n=node: lists_replica(n.call("CLUSTER", "NODES").decode(), name, of))


def commanded(primaries, replicas):
    """CLUSTER FAILOVER to and fro, each way that there is."""
    shards = writers(primaries + replicas)
    leaders = list(primaries)
    for i, how in enumerate(((), ("FORCE",), ("TAKEOVER",))):
        pair = [primaries[i], replicas[i]]
        for old, new in (pair, pair[::-1]):
            is_known(new, old, primaries + replicas)
            at = time.monotonic()
            expect("CLUSTER FAILOVER", new.call("CLUSTER", "FAILOVER", *how), b"OK")
            took = leads(shards[i], new, at)
            follows(old, new)
            print("failover %s: %r, then %r; no writes for %.3f s" %
                  ("".join(how) or "by agreement", old, new, took), flush=True)
            time.sleep(1)
    finish(shards, leaders)
    for primary, replica in zip(primaries, replicas):
        same_data(primary, replica)


def restarted(primaries, replicas):
    """One of ours leads, dies, and is there again, empty, before anybody has noticed: it waits for its replica to take
    over, instead of taking the last copy along."""
    pair = [primaries[1], replicas[1]]
    if not isinstance(pair[0], Ours):
        is_known(pair[1], pair[0], primaries + replicas)
        promote(pair[1])
        follows(*pair)
        pair.reverse()
    old, new = pair
    is_known(new, old, primaries + replicas)
    # The restarted node waits only for the replicas in its file, which is written in the background.
    within(60, "%r has saved its replica" % old, lambda: lists_replica(nodes_conf(old), new.id(), old.id()))
    shards = writers(primaries + replicas)
    # For two timeouts, a Redis replica would count the votes of its previous election again.
    time.sleep(2 * TIMEOUT_MS / 1000)
    at = time.monotonic()
    old.kill()
    old.start()
    took = leads(shards[1], new, at)
    follows(old, new)
    all_ok(primaries + replicas, 60)
    time.sleep(0.5)
    finish(shards, [primaries[0], new, primaries[2]])
    print("restarted: %r, then %r; no writes for %.1f s" % (old, new, took), flush=True)
    if new is not primaries[1]:
        is_known(old, new, primaries + replicas)
        promote(primaries[1])
        follows(new, old)


def reset(node):
    """A replica rejects CLUSTER RESET while it loads a full resync. Any other error fails the test."""
    def accepted():
        reply = node.call("CLUSTER", "RESET", "HARD")
        if reply.startswith(b"LOADING "):
            return False
        expect("RESET of %r" % node, reply, b"OK")
        return True
    wait_for("%r to finish loading" % node, accepted, 60)


def dissolve(primaries, replicas):
    """Empties and resets all nodes. The stories may have swapped the roles, and no replica may outlive its primary."""
    pairs = [pair if role(pair[0]) == "master" else pair[::-1] for pair in zip(primaries, replicas)]
    for primary, replica in pairs:
        follows(replica, primary)
        expect("FLUSHALL, FUNCTION FLUSH", primary.pipeline([("FLUSHALL",), ("FUNCTION", "FLUSH")]), [b"OK", b"OK"])
        within(40, "%r is empty" % replica, lambda r=replica: r.call("DBSIZE") == 0 and r.call("FUNCTION", "LIST") == [])
    for _, replica in pairs:
        reset(replica)
    for primary, _ in pairs:
        reset(primary)


KINDS, STORIES = ("stock", "ours"), {"commanded": commanded, "restarted": restarted, "killed": killed}


def main():
    """Arguments: whose primaries, and which stories; none: all."""
    names = selected([*KINDS, *STORIES])
    kinds = [k for k in KINDS if k in names] or KINDS
    stories = [s for name, s in STORIES.items() if name in names] or STORIES.values()
    ours = [Ours(i) for i in (1, 2, 3)]
    for kind in kinds:
        # New Redis nodes, because CLUSTER RESET does not clear the time of the last election.
        with tempfile.TemporaryDirectory(dir=os.environ["LAB_DIR"]) as folder:
            stock = stock_nodes((7001, 7002, 7003), folder, TIMEOUT_MS)
            try:
                for node in stock:
                    expect("CONFIG SET", node.call("CONFIG", "SET", "repl-diskless-sync-delay", 0), b"OK")
                primaries, replicas = (stock, ours) if kind == "stock" else (ours, stock)
                print("--- primaries: %s" % kind, flush=True)
                build(primaries, replicas)
                for primary, replica in zip(primaries, replicas):
                    reads(primary, replica)
                    same_data(primary, replica)
                for story in stories:
                    story(primaries, replicas)
                dissolve(primaries, replicas)
            finally:
                end_stock(stock)


if __name__ == "__main__":
    end_with(main)
