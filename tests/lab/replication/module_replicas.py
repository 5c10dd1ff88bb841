"""A Redis without modules, as a replica and as a reader of the files of a node with JSON documents and Bloom filters."""
import subprocess
import tempfile

from tests.lib.cluster import Ours, Stock, await_link, end_stock, end_with, expect, ok, within
from tests.lib.scrubbing import run_all
from tests.lib.stock import info

NODE = Ours(1)


def refusals():
    return NODE.file("slotwire.log").read_text().count("set repl-assume-modules yes")


def refused_and_accepted(replica, write):
    before = refusals()
    run_all(NODE, [write, ("SET", "last", write[0]), ["SAVE"]])
    within(30, "the replica is disconnected and then refused", lambda: refusals() >= before + 2)
    expect("it has received a later write", replica.call("GET", "last") == write[0].encode(), False)
    # This program checks the fields of a module's value without the module.
    subprocess.run(["redis-check-rdb", NODE.file("dump.rdb")], check=True)
    expect("DEL", NODE.call("DEL", "k"), 1)
    within(30, "the replica is accepted again", lambda: replica.call("GET", "last") == write[0].encode())
    expect("its failed commands", info(replica, "stats")["unexpected_error_replies"], "0")


def main():
    with tempfile.TemporaryDirectory() as directory:
        replica = Stock(7000, directory)
        try:
            ok(NODE, "CONFIG", "SET", "repl-diskless-sync-delay", 0)
            ok(replica, "REPLICAOF", NODE.host, NODE.port)
            await_link(replica)
            refused_and_accepted(replica, ("BF.MADD", "k", *range(10000)))
            refused_and_accepted(replica, ("JSON.SET", "k", "$", str(list(range(10000)))))
        finally:
            end_stock([replica])


end_with(main)
