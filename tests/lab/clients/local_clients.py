"""maxclients and the open file limit, for clients on the loopback address and the unix socket.

Usage: local_clients.py NODE_DIRECTORY NODE_PID. The node has maxclients 2400."""
import contextlib
import os
import resource
import socket
import sys

from tests.lib.stock import wait_for

DIRECTORY, PID = sys.argv[1], int(sys.argv[2])
REFUSAL = b"-ERR max number of clients reached\r\n"


def connect(unix):
    client = socket.socket(socket.AF_UNIX if unix else socket.AF_INET)
    client.settimeout(30)
    client.connect(f"{DIRECTORY}/s" if unix else ("127.0.0.1", 6379))
    return client


def ask(client, command):
    client.sendall(command.encode() + b"\r\n")
    return client.recv(65536)


def wait_for_log(text):
    def logged():
        with open(f"{DIRECTORY}/slotwire.log") as log:
            return text in log.read()
    wait_for(f"log line '{text}'", logged)


def info(field):
    return int(ask(admin, "INFO clients stats").decode().split(f"\n{field}:")[1].split()[0])


def connect_many(count, unix):
    clients = [connect(unix) for _ in range(count)]
    for number, client in enumerate(clients):
        assert ask(client, "PING") == b"+PONG\r\n", f"client {number} was refused"
    return clients


def node_sockets():
    count = 0
    for entry in os.scandir(f"/proc/{PID}/fd"):
        with contextlib.suppress(FileNotFoundError):
            count += os.readlink(entry.path).startswith("socket:")
    return count


def close_all(clients):
    for client in clients:
        client.close()
    wait_for("clients to close", lambda: info("connected_clients") == 1)
    # The control thread closes a descriptor some time after the lcore has dropped its client.
    wait_for("descriptors to close", lambda: node_sockets() <= idle_sockets)


hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
admin = connect(True)
wait_for("the lab's own client to close", lambda: info("connected_clients") == 1)
idle_sockets = node_sockets()

print("maxclients applies to both kinds together")
clients = connect_many(1200, False) + connect_many(1199, True)
for unix in (False, True):
    assert connect(unix).recv(100) == REFUSAL
assert info("rejected_connections") == 2
wait_for_log("maxclients (2400) is reached")

print("CONFIG SET maxclients raises the open file limit")
resource.prlimit(PID, resource.RLIMIT_NOFILE, (3000, hard))
assert ask(admin, "CONFIG SET maxclients 3200") == b"+OK\r\n"
wait_for("a higher limit", lambda: resource.prlimit(PID, resource.RLIMIT_NOFILE)[0] > 3200)
clients += connect_many(800, False)
close_all(clients)

print("a low open file limit refuses clients and leaves descriptors for the node's own files")
resource.prlimit(PID, resource.RLIMIT_NOFILE, (500, 500))
clients = [connect(False) for _ in range(500)]
assert clients[-1].recv(100) == REFUSAL
assert info("rejected_connections") > 2
wait_for_log("the open file limit (500) is reached")
assert ask(admin, "SAVE") == b"+OK\r\n"
close_all(clients)
close_all(connect_many(10, False))
