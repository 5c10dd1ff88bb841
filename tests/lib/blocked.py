"""Checks that a node notices the disconnect of a blocked client, however much input precedes it."""
from tests.lib.resp import encode
from tests.lib.stock import wait_for

PING = encode(("PING",))
BLPOP = ("BLPOP", "jobs", 0)
COMMANDS = [BLPOP, ("BLMOVE", "jobs", "taken", "LEFT", "LEFT", 0), ("BZPOPMIN", "scores", 0),
            ("XREADGROUP", "GROUP", "workers", "one", "BLOCK", 0, "STREAMS", "events", ">"), ("WAIT", 9, 0)]
# The writes after the command. The last exceeds the socket buffers and the receive window.
INPUTS = [[PING, PING], [PING * 4400], [PING * 600000]]


def leave_behind_input(admin, connect):
    """admin is a client of the same node, and connect() returns a new one."""
    def await_blocked(count):
        wait_for(f"{count} blocked clients", lambda: b"blocked_clients:%d\r" % count in admin.call("INFO", "clients"))

    admin.call("XGROUP", "CREATE", "events", "workers", "$", "MKSTREAM")
    for command, writes in [(BLPOP, writes) for writes in INPUTS] + [(command, INPUTS[1]) for command in COMMANDS[1:]]:
        client = connect()
        client.call("PING")  # reads TLS session tickets, which would turn the close into a reset
        client.send(*command)
        await_blocked(1)
        for data in writes:
            client.send_raw(data)
            admin.call("PING")  # lets the node read the writes separately
        client.close()
        await_blocked(0)
        assert [admin.call("RPUSH", "jobs", "job"), admin.call("LPOP", "jobs")] == [1, b"job"], command
