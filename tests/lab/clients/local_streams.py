"""Local clients on the Unix socket, on the loopback, and with TLS on the loopback.
Blocked clients are also tested on the node's port.

Usage: local_streams.py DIRECTORY. The node's Unix socket is DIRECTORY/s."""
import random
import socket
import ssl
import struct
import subprocess
import sys
from typing import Any

from tests.lib.blocked import leave_behind_input
from tests.lib.resp import Client, Closed, encode
from tests.lib.stock import wait_for

DIRECTORY = sys.argv[1]
LARGE = random.Random(1).randbytes(6 << 20)  # more than the kernel buffers for one socket
TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
TLS.check_hostname = False
TLS.verify_mode = ssl.CERT_NONE
admin = Client("10.77.0.1")


def connect(kind: str) -> Any:
    if kind == "tls":
        return Client("127.0.0.1", 7000, tls=TLS)
    if kind == "port":
        return Client("10.77.0.1")
    if kind == "port with tls":
        return Client("10.77.0.1", 7000, tls=TLS)
    return Client(f"{DIRECTORY}/s" if kind == "unix" else "127.0.0.1")


def info(field: str) -> int:
    return int(admin.call("INFO", "everything").decode().split(f"\n{field}:")[1].split()[0])


def expect_closed(client: Any) -> None:
    try:
        while True:
            client.read()
    except (Closed, ConnectionError, ssl.SSLError):
        client.close()


def values_of_all_sizes(kind: str) -> None:
    client = connect(kind)
    before = info("total_net_input_bytes"), info("total_net_output_bytes")
    sizes = [0, 1, 4097, 8150, 8193, 16384, 65490, 65536, 262144, len(LARGE)]
    assert client.pipeline([("SET", size, LARGE[:size]) for size in sizes]) == [b"OK"] * len(sizes)
    assert client.pipeline([("GET", size) for size in sizes]) == [LARGE[:size] for size in sizes]
    assert client.call("MGET", *[4097] * 200) == [LARGE[:4097]] * 200
    assert info("total_net_input_bytes") - before[0] > sum(sizes)
    assert info("total_net_output_bytes") - before[1] > sum(sizes)
    client.close()


def replies_outlive_the_session(kind: str) -> None:
    client = connect(kind)
    client.send_raw(encode(("GET", len(LARGE))) + encode(("QUIT",)))
    wait_for("the session to end", lambda: info("connected_clients") <= 1)
    assert [client.read(), client.read()] == [LARGE, b"OK"]
    expect_closed(client)


def half_close(kind: str) -> None:
    if kind == "tls":
        return  # Python's ssl module cannot close one direction
    client = connect(kind)
    client.send_raw(encode(("DEL", "n")) + encode(("INCR", "n")) * 10000 + encode(("GET", len(LARGE))))
    client.sock.shutdown(socket.SHUT_WR)
    assert [client.read() for _ in range(10002)][1:] == [*range(1, 10001), LARGE]
    expect_closed(client)


def input_waits_behind_a_blocked_command(kind: str) -> None:
    client = connect(kind)
    client.send("BLPOP", "list", 0)
    wait_for("the client to block", lambda: info("blocked_clients") == 1)
    client.send_raw(encode(("ECHO", LARGE[:1000])) * 100 + encode(("ECHO", LARGE)))
    sleeps = info("lcore_sleeps")
    wait_for("the lcores to sleep", lambda: info("lcore_sleeps") > sleeps + 4)
    admin.call("RPUSH", "list", "x")
    assert [client.read() for _ in range(102)] == [[b"list", b"x"]] + [LARGE[:1000]] * 100 + [LARGE]
    client.send("BLPOP", "list", 0)
    wait_for("the client to block again", lambda: info("blocked_clients") == 1)
    client.close()
    wait_for("the blocked client to go", lambda: info("blocked_clients") == 0)


def blocked_client_leaves_with_unread_input(kind: str) -> None:
    """An element must not go to a client that has disconnected behind its BLPOP."""
    for before, waits in (0, True), (0, False), (1000, False):
        client = connect(kind)
        client.call("PING")  # the node has accepted it
        client.send_raw(encode(("CLIENT", "REPLY", "OFF")) + encode(("PING",)) * before + encode(("BLPOP", "list", 0)) +
                        encode(("PING",)))
        if waits:
            wait_for("the client to block", lambda: info("blocked_clients") == 1)
        client.close()
        wait_for("the blocked client to go", lambda: info("connected_clients") == 1)
        assert [admin.call("RPUSH", "list", "x"), admin.call("LPOP", "list")] == [1, b"x"]
    leave_behind_input(admin, lambda: connect(kind))


def large_arguments_in_parts(kind: str) -> None:
    client = connect(kind)
    value = LARGE[:100000]
    request = encode(("BLPOP", "list", 0)) + encode(("MSET", "a", value, "b", value)) + encode(("MGET", "a", "b"))
    client.send_raw(request[:100100])
    wait_for("the client to block", lambda: info("blocked_clients") == 1)
    admin.call("RPUSH", "list", "x")
    assert client.read() == [b"list", b"x"]
    client.send_raw(request[100100:])
    assert [client.read(), client.read()] == [b"OK", [value, value]]
    client.send_raw(encode(("SET", "a", LARGE[:300000], "EX", 100))[:-20])
    client.close()
    wait_for("the client to go", lambda: info("connected_clients") == 1)
    assert admin.call("STRLEN", "a") == len(value)


def disconnects(kind: str) -> None:
    killed, resetting, slow = connect(kind), connect(kind), connect(kind)
    assert admin.call("CLIENT", "KILL", "ID", killed.call("CLIENT", "ID")) == 1
    expect_closed(killed)
    resetting.send("GET", len(LARGE))
    resetting.sock.recv(1)
    resetting.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    resetting.close()
    wait_for("the reset client to go", lambda: info("connected_clients") == 2)
    before = info("clients_output_limit")
    admin.call("CONFIG", "SET", "client-output-buffer-limit", "normal 8mb 0 0")
    slow.send_raw(encode(("GET", 262144)) * 200)
    wait_for("the output limit", lambda: info("clients_output_limit") == before + 1)
    admin.call("CONFIG", "SET", "client-output-buffer-limit", "normal 0 0 0")
    expect_closed(slow)


def subscribe_precedes_publish_on_another_lcore(kind: str) -> None:
    """Local clients are assigned to the lcores in turn."""
    subscriber, publisher = connect(kind), connect(kind)
    assert subscriber.call("PING") == publisher.call("PING") == b"PONG"
    for number in range(100):
        subscriber.send("SUBSCRIBE", number)
        assert publisher.call("PUBLISH", number, "x") in (0, 1), number  # a queued SUBSCRIBE is not counted
        assert subscriber.read()[0] == b"subscribe"
        assert publisher.call("PUBLISH", number, "y") == 1, number
        for text in b"x", b"y":
            assert subscriber.read() == [b"message", b"%d" % number, text], number
    subscriber.close()
    publisher.close()


def replica_on_the_loopback() -> None:
    path = f"{DIRECTORY}/replica"
    server = subprocess.Popen(["redis-server", "--port", "0", "--unixsocket", path, "--save", "", "--dir", DIRECTORY,
                               "--replicaof", "127.0.0.1", "6379"], stdout=subprocess.DEVNULL)
    try:
        wait_for("the replica", lambda: b"state=online" in admin.call("INFO", "replication"))
        assert connect("tcp").pipeline([("SET", "later", LARGE), ("WAIT", 1, 20000)]) == [b"OK", 1]
        assert Client(path).call("MGET", len(LARGE), "later") == [LARGE, LARGE]
    finally:
        server.kill()
        server.wait()


for kind in ("unix", "tcp", "tls"):
    for check in (values_of_all_sizes, replies_outlive_the_session, half_close, input_waits_behind_a_blocked_command,
                  blocked_client_leaves_with_unread_input,
                  large_arguments_in_parts, disconnects, subscribe_precedes_publish_on_another_lcore):
        print(kind, check.__name__, flush=True)
        wait_for("earlier clients to go", lambda: info("connected_clients") == 1)
        check(kind)
for kind in ("port", "port with tls"):
    print(kind, flush=True)
    input_waits_behind_a_blocked_command(kind)
    blocked_client_leaves_with_unread_input(kind)
replica_on_the_loopback()
