"""A node of the laboratory that keeps an append-only file, for tests that end it in all ways."""
import os
import subprocess

from tests.lib.cluster import Failed, expect, within
from tests.lib.resp import Client, Error
from tests.lib.stock import Stock, info

LAB = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "scripts", "lab")
NODE = os.path.join(os.environ["LAB_DIR"], "node-1")
FOLDER = os.path.join(NODE, "appendonlydir")
HOST = "10.77.0.1"


def lab(action):
    subprocess.run([LAB, "node", "1", action], check=True, stdout=subprocess.DEVNULL, timeout=90)


def connect():
    """To the node, once it has loaded."""
    found = []

    def up():
        found[:] = [Client(HOST, timeout=60)]
        return found[0].call("PING") == b"PONG" and not isinstance(found[0].call("DBSIZE"), Error)
    within(60, "the node answers", up)
    return found[0]


def restart(how="kill"):
    lab(how)
    lab("start")
    return connect()


def persistence(client):
    return info(client, "persistence")


def rewritten(client):
    """There is a new base, and nothing else to be done."""
    def done():
        now = persistence(client)
        return now["aof_rewrite_in_progress"] == now["aof_rewrite_scheduled"] == "0"
    within(60, "the append-only file is written anew", done)
    expect("aof_last_bgrewrite_status", persistence(client)["aof_last_bgrewrite_status"], "ok")


def rewrite(client):
    names = sorted(os.listdir(FOLDER))
    expect("BGREWRITEAOF", client.call("BGREWRITEAOF"), b"Background append only file rewriting started")
    rewritten(client)
    if sorted(os.listdir(FOLDER)) == names:
        raise Failed("BGREWRITEAOF has changed nothing: %s" % names)


def last_file():
    return max((os.path.join(FOLDER, name) for name in os.listdir(FOLDER) if name.endswith(".incr.aof")),
               key=lambda path: int(path.split(".")[-3]))


def check_folder():
    check = subprocess.run(["redis-check-aof", os.path.join(FOLDER, "appendonly.aof.manifest")], check=False,
                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    if check.returncode != 0 or b"All AOF files and manifest are valid" not in check.stdout:
        raise Failed("redis-check-aof: %s" % check.stdout[-500:].decode(errors="replace"))


def stock_node(*options):
    """A redis-server with an append-only file."""
    return Stock("127.0.0.1", 7403, "--appendonly", "yes", *options)
