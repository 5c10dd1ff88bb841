"""BGREWRITEAOF with appendonly no: Redis loads the files, and a later start with appendonly yes gets the newest data
that the node has stored. Run it with admin.sh."""
import glob
import os
import shutil

from aof_node import FOLDER, NODE, check_folder, connect, lab, persistence, rewritten
from cluster import expect, within
from stock import Stock


def restart(appendonly):
    lab("kill")
    with open(os.path.join(NODE, "slotwire.conf"), "a", encoding="ascii") as f:
        f.write("appendonly %s\nappendfsync always\n" % appendonly)
    lab("start")
    return connect()


def store(client, value, how):
    expect("SET", client.call("SET", "k", value), b"OK")
    if how == "SAVE":
        expect("SAVE", client.call("SAVE"), b"OK")
    else:
        expect(how, client.call(how), b"Background append only file rewriting started")
        rewritten(client)


def loaded_by(program, folder):
    server = Stock("127.0.0.1", 7404, "--appendonly", "yes", program=program)
    shutil.copytree(folder, os.path.join(server.folder.name, "appendonlydir"))
    with server:
        within(30, "the server has loaded", lambda: server.client.call("PING") == b"PONG")
        return server.client.call("GET", "k")


def failure_is_reported(client):
    with open(FOLDER, "wb"):
        pass
    client.call("BGREWRITEAOF")
    within(30, "the rewrite fails", lambda: persistence(client)["aof_last_bgrewrite_status"] == "err")
    within(30, "the rewrite ends", lambda: persistence(client)["aof_rewrite_in_progress"] == "0")
    os.remove(FOLDER)


def main():
    client = connect()
    failure_is_reported(client)
    store(client, "saved 1", "SAVE")
    store(client, "rewritten 1", "BGREWRITEAOF")
    store(client, "rewritten 2", "BGREWRITEAOF")
    expect("the files", sorted(name for name in os.listdir(FOLDER) if not name.endswith(".lock")),
           ["appendonly.aof.2.base.rdb", "appendonly.aof.manifest"])
    check_folder()
    for program in "redis-7.4-server", "valkey-9.1-server":
        expect(program, loaded_by(program, FOLDER), b"rewritten 2")
    client = restart("yes")
    expect("the AOF is newer", client.call("GET", "k"), b"rewritten 2")

    # An AOF that has recorded writes is no longer compared with the RDB file.
    store(client, "saved 2", "SAVE")
    expect("SET", client.call("SET", "k", "appended"), b"OK")
    expect("the AOF is in use", restart("yes").call("GET", "k"), b"appended")

    # The node has not loaded the AOF that this rewrite replaces.
    client = restart("no")
    store(client, "rewritten 3", "BGREWRITEAOF")
    [kept] = glob.glob(os.path.join(FOLDER, "before-rewrite-*"))
    expect("the replaced AOF", loaded_by("redis-7.4-server", kept), b"appended")
    store(client, "saved 3", "SAVE")  # the same size as the previous file
    client = restart("yes")
    expect("the RDB file is newer", client.call("GET", "k"), b"saved 3")
    expect("SET", client.call("APPEND", "k", "!"), 8)
    expect("the AOF continues from it", restart("yes").call("GET", "k"), b"saved 3!")
    check_folder()


if __name__ == "__main__":
    main()
