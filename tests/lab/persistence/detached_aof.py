"""BGREWRITEAOF with appendonly no: a later start with appendonly yes never prefers its files to a newer RDB file, nor the
reverse. later_replicas.py has Redis and Valkey load such files."""
import glob
import os
import shutil

from tests.lib.aof_node import FOLDER, NODE, check_folder, connect, lab, persistence, rewritten
from tests.lib.cluster import Ours, expect, within
from tests.lib.stock import info

RDB = os.path.join(NODE, "dump.rdb")


def kill_and_configure(appendonly):
    lab("kill")
    with open(os.path.join(NODE, "slotwire.conf"), "a", encoding="ascii") as f:
        f.write("appendonly %s\nappendfsync always\nenable-protected-configs yes\n" % appendonly)


def start():
    lab("start")
    return connect()


def restart_without_aof():
    """The RDB file must not be older than an AOF that has recorded writes."""
    expect("SAVE", connect().call("SAVE"), b"OK")
    return restart("no")


def restart(appendonly):
    kill_and_configure(appendonly)
    return start()


def contents():
    found = {}
    for path in glob.glob(os.path.join(FOLDER, "appendonly.aof*")) + [RDB]:
        with open(path, "rb") as f:
            found[path] = f.read()
    return found


def start_is_refused():
    kill_and_configure("yes")
    before = contents()
    output = Ours(1).refusal()
    expect("the files are unchanged", contents() == before, True)
    expect("the log offers a choice", "rename it to dump.rdb.restore. To load the AOF" in output, True)


def store(client, value, how):
    expect("SET", client.call("SET", "k", value), b"OK")
    if how == "SAVE":
        expect("SAVE", client.call("SAVE"), b"OK")
    else:
        expect(how, client.call(how), b"Background append only file rewriting started")
        rewritten(client)


def failure_is_reported(client):
    with open(FOLDER, "wb"):
        pass
    client.call("BGREWRITEAOF")
    within(30, "the rewrite fails", lambda: persistence(client)["aof_last_bgrewrite_status"] == "err")
    within(30, "the rewrite ends", lambda: persistence(client)["aof_rewrite_in_progress"] == "0")
    os.remove(FOLDER)


def failure_keeps_single_file_aof(client):
    with open(os.path.join(NODE, "appendonly.aof"), "wb") as f:
        f.write(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$6\r\nsingle\r\n")
    obstacle = os.path.join(FOLDER, "temp-%s.rdb" % info(client, "server")["process_id"])
    os.makedirs(obstacle)
    client.call("BGREWRITEAOF")
    within(30, "the rewrite fails", lambda: persistence(client)["aof_last_bgrewrite_status"] == "err")
    os.rmdir(obstacle)
    expect("the single-file AOF", restart("yes").call("GET", "k"), b"single")
    kill_and_configure("no")
    shutil.rmtree(FOLDER)
    return start()


def older_rdb_file_is_not_loaded(client):
    store(client, "stale", "SAVE")
    expect("CONFIG SET", client.call("CONFIG", "SET", "dbfilename", "backup.rdb"), b"OK")
    store(client, "current", "BGREWRITEAOF")
    start_is_refused()
    os.remove(RDB)
    expect("the AOF is chosen", start().call("GET", "k"), b"current")


def damaged_rdb_file_costs_nothing(client):
    store(client, "only copy", "BGREWRITEAOF")
    with open(RDB, "wb") as f:
        f.write(b"REDIS0010 damaged")
    start_is_refused()
    start_is_refused()
    os.remove(RDB)
    expect("the AOF has survived", start().call("GET", "k"), b"only copy")


def main():
    client = failure_keeps_single_file_aof(connect())
    failure_is_reported(client)
    store(client, "saved 1", "SAVE")
    store(client, "rewritten 1", "BGREWRITEAOF")
    store(client, "rewritten 2", "BGREWRITEAOF")
    expect("the files", sorted(name for name in os.listdir(FOLDER) if not name.endswith(".lock")),
           ["appendonly.aof.2.base.rdb", "appendonly.aof.manifest"])
    check_folder()
    client = restart("yes")
    expect("the AOF is newer", client.call("GET", "k"), b"rewritten 2")

    # An AOF that has recorded writes is no longer compared with the RDB file.
    store(client, "saved 2", "SAVE")
    expect("SET", client.call("SET", "k", "appended"), b"OK")
    expect("the AOF is in use", restart("yes").call("GET", "k"), b"appended")

    # The node has not loaded the AOF that this rewrite replaces.
    client = restart_without_aof()
    store(client, "rewritten 3", "BGREWRITEAOF")
    [kept] = glob.glob(os.path.join(FOLDER, "before-rewrite-*"))
    replaced = shutil.copytree(kept, os.path.join(os.environ["TMPDIR"], "replaced"))
    store(client, "saved 3", "SAVE")  # the same size as the previous file
    start_is_refused()
    os.rename(RDB, RDB + ".restore")
    client = start()
    expect("the RDB file is chosen", client.call("GET", "k"), b"saved 3")
    expect("SET", client.call("APPEND", "k", "!"), 8)
    expect("the AOF continues from it", restart("yes").call("GET", "k"), b"saved 3!")
    check_folder()
    older_rdb_file_is_not_loaded(restart_without_aof())
    damaged_rdb_file_costs_nothing(restart_without_aof())
    lab("kill")
    shutil.rmtree(FOLDER)
    shutil.copytree(replaced, FOLDER)
    expect("the replaced AOF", start().call("GET", "k"), b"appended")


if __name__ == "__main__":
    main()
