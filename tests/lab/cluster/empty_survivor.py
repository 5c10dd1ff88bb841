#!/usr/bin/env python3
"""CLUSTER VOTERS ACCEPT-LOSS when the survivor is a primary without a record that has restarted empty, and is therefore
silent on the bus. The command is refused on any node until the operator adds EMPTY."""
from tests.lib.cluster import Ours, all_ok, await_link, end_with, expect, within
from tests.lib.cluster_cli import AT_RISK, await_run

NODES = PRIMARY, REPLICA, SPARE = Ours(1), Ours(2), Ours(3)
PATIENCE_S = 90


def await_reply(node, text, *command):
    within(PATIENCE_S, "%r answers %r with %r" % (node, command, text), lambda: text in node.call(*command))


def timeout_set(ms):
    for node in PRIMARY, SPARE:
        await_reply(node, b"OK", "CONFIG", "SET", "cluster-node-timeout", ms)


def main():
    await_reply(PRIMARY, b"OK", "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    for node in REPLICA, SPARE:
        await_reply(node, b"OK", "CLUSTER", "MEET", PRIMARY.host, PRIMARY.port)
    all_ok(NODES, PATIENCE_S)
    primary_id = PRIMARY.id()
    await_reply(REPLICA, b"OK", "CLUSTER", "REPLICATE", primary_id)
    await_link(REPLICA)
    await_reply(PRIMARY, b"OK", "SET", "key", "old")
    await_reply(PRIMARY, b"slave " + primary_id.encode(), "CLUSTER", "NODES")
    within(PATIENCE_S, "the voters are set",
           lambda: SPARE.call("CLUSTER", "VOTERS", "SET", primary_id, REPLICA.id()) == b"OK")
    await_reply(PRIMARY, b"OK", "CLUSTER", "SAVECONFIG")
    await_run("check", SPARE, code=AT_RISK, shows=["The loss of %s would stop the quorum" % REPLICA.host])

    REPLICA.kill()
    PRIMARY.kill()
    starter = PRIMARY.launch()
    await_reply(PRIMARY, b"LOADING", "DBSIZE")
    timeout_set(1000)
    within(PATIENCE_S, "both nodes suspect the others",
           lambda: [node.info()["cluster_voters_reachable"] for node in (PRIMARY, SPARE)] == ["1", "0"])
    timeout_set(20000)  # the links to the silent primary then stay open
    for node in PRIMARY, SPARE:
        await_reply(node, b"Node %s has no data" % primary_id.encode(), "CLUSTER", "VOTERS", "ACCEPT-LOSS")
        expect("the state after a refusal", node.info()["cluster_voters_state"] == "forced", False)
    await_reply(PRIMARY, b"LOADING", "DBSIZE")

    await_reply(SPARE, b"Shards that resume empty: 1.", "CLUSTER", "VOTERS", "ACCEPT-LOSS", "EMPTY")
    timeout_set(1000)
    await_reply(PRIMARY, b"OK", "SET", "key", "new")
    starter.wait()

    REPLICA.start()
    within(PATIENCE_S, "the replica learns of the loss", lambda: REPLICA.info()["cluster_voters_state"] == "forced")
    within(PATIENCE_S, "the primary keeps its shard", lambda: PRIMARY.call("GET", "key") == b"new")


end_with(main)
