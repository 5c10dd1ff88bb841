"""Builds a new cluster from the lab's nodes for each case of a test."""
import itertools
import shutil

from tests.lib.cases import selected
from tests.lib.cluster import Ours, end_with, within
from tests.lib.cluster_cli import run

NODES = list(itertools.takewhile(lambda node: node.file("slotwire.conf").exists(), map(Ours, itertools.count(1))))
SYNC = "sync-replication yes", "min-sync-replicas 0"
DURABLE = *SYNC, "appendonly yes", "appendfsync always"
EPOCHS_ONLY = "debug-cluster-epochs-only yes"  # like a cluster with Redis or Valkey members
BASE = {node: node.file("slotwire.conf").read_text() for node in NODES}


def boot(node, *directives):
    """Starts the node without any files."""
    node.kill()
    for path in node.file("").iterdir():
        if path.is_dir():
            shutil.rmtree(path)
        elif not path.name.startswith("slotwire."):
            path.unlink()
    node.file("slotwire.conf").write_text(BASE[node] + "\n".join(directives) + "\n")
    node.start()


def site(*directives, shards=1, first=0, creates=True):
    """Returns nodes of the servers a and b in turn, and then the arbiter. With one shard, the first is the primary."""
    nodes = NODES[first:first + 2 * shards + 1]
    for index, node in enumerate(nodes[:-1]):
        boot(node, "availability-zone " + "ab"[index % 2], *directives)
    boot(nodes[-1], "availability-zone third", "cluster-arbiter yes")
    if creates:
        run("create", *nodes, "--yes", "--force")
    return nodes


def await_reply(node, text, *command):
    within(30, "%r answers %r with %r" % (node, command, text), lambda: text in (node.call(*command) or b""))


def is_primary(node):
    return node.call("ROLE")[0] == b"master"


def run_cases(*cases):
    def main():
        for case in selected(cases):
            print("==", case.__name__, flush=True)
            for node in NODES:
                node.kill()
            case()
        for node in NODES:
            boot(node)

    end_with(main)
