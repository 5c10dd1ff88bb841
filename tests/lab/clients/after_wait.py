"""Commands that have waited for a claim still obey maxmemory and CLIENT PAUSE, on a node with two lcores."""
from tests.lib import resp
from tests.lib.cluster import Ours, await_link, end_with, expect, ok, within
from tests.lib.stock import info

PRIMARY, REPLICA = Ours(1), Ours(2)
LCORES, WRITERS, MEMBERS, RESULTS_THAT_FIT = 2, 100, 10000, 5


def used_bytes():
    return int(info(PRIMARY, "memory")["used_memory_dataset"])


def long_writes_keep_to_maxmemory():
    empty = used_bytes()
    PRIMARY.pipeline([("ZADD", "source", i, "member:%024d" % i) for i in range(MEMBERS)])
    ok(PRIMARY, "CONFIG", "SET", "maxmemory", empty + (1 + RESULTS_THAT_FIT) * (used_bytes() - empty))
    writers = [resp.Client(PRIMARY.host) for _ in range(WRITERS)]
    for i, writer in enumerate(writers):
        writer.send("COPY", "source", "result:%d" % i)
    replies = [writer.read() for writer in writers]
    stored = replies.count(1)
    expect("the replies", {bytes(reply[:3]) for reply in replies if reply != 1}, {b"OOM"})
    expect("%d results are near the limit" % stored, RESULTS_THAT_FIT - 1 <= stored <= RESULTS_THAT_FIT + 1 + LCORES, True)
    for writer in writers:
        writer.close()
    ok(PRIMARY, "CONFIG", "SET", "maxmemory", 0)


def a_failover_by_hand_keeps_a_queued_write():
    ok(REPLICA, "REPLICAOF", PRIMARY.host, PRIMARY.port)
    await_link(REPLICA)
    reader, writer = resp.Client(PRIMARY.host), resp.Client(PRIMARY.host)
    before = int(info(PRIMARY, "all")["long_commands"])

    def await_long_commands(count):
        within(10, "the command waits", lambda: int(info(PRIMARY, "all")["long_commands"]) >= before + count)

    reader.send_raw(b"MULTI\r\nLLEN list\r\nDEBUG SLEEP 1\r\nEXEC\r\n")
    await_long_commands(1)
    writer.send("RPUSH", "list", "last")
    await_long_commands(2)
    ok(PRIMARY, "CLIENT", "PAUSE", 60000, "WRITE")
    offset = info(PRIMARY, "replication")["master_repl_offset"]
    within(10, "the replica catches up", lambda: info(REPLICA, "replication")["master_repl_offset"] == offset)
    ok(REPLICA, "REPLICAOF", "NO", "ONE")
    expect("the reader", [reader.read() for _ in range(4)][-1], [0, b"OK"])
    expect("the lists", PRIMARY.call("LLEN", "list"), REPLICA.call("LLEN", "list"))
    expect("the offset during the pause", info(PRIMARY, "replication")["master_repl_offset"], offset)
    ok(PRIMARY, "CLIENT", "UNPAUSE")
    expect("the write", writer.read(), 1)
    reader.close()
    writer.close()


def main():
    long_writes_keep_to_maxmemory()
    a_failover_by_hand_keeps_a_queued_write()


end_with(main)
