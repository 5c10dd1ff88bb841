#!/usr/bin/env python3
"""When a node dies, its guard process closes its connections, as the kernel does for a redis-server.

usage: responder.py [--rounds N]

Node 1 of a two-node cluster is killed repeatedly, with SIGKILL and SIGABRT. Its blocked, subscribed and idle clients,
its replica and its bus peers must see their connections close, and new connections must be refused. It restarts a
second later. Prints the delays, compared with those of a redis-server's clients."""
import argparse
import os
import select
import signal
import socket
import subprocess
import time

from tests.lib.cluster import Failed, end_with, expect, within
from tests.lib.resp import Client
from tests.lib.stock import Stock, info

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
DYING, STAYS, HERE, STOCK_PORT = "10.77.0.1", "10.77.0.2", "10.77.0.254", 7500
BUS = 10000  # offset from the client port
BOUND_S = 20  # allows for a busy machine; without a reset the clients would wait forever


def node(action):
    done = subprocess.run([os.path.join(ROOT, "..", "scripts", "lab"), "node", "1", action], check=True, timeout=100,
                          stdout=subprocess.PIPE)
    return done.stdout.strip()


def waiting(host, port):
    """Returns a blocked, a subscribed and an idle connection, by kind."""
    clients = {}
    for kind, words in [("BLPOP", ["BLPOP", "{queue}:1", 0]), ("SUBSCRIBE", ["SUBSCRIBE", "news"]), ("idle", ["PING"])]:
        clients[kind] = Client(host, port)
        clients[kind].send(*words)
        if kind != "BLPOP":
            clients[kind].read()
    within(30, "BLPOP waits", lambda: info(clients["idle"], "clients")["blocked_clients"] == "1")
    return {kind: client.sock for kind, client in clients.items()}


def all_clients():
    sockets = waiting(DYING, 6379)
    sockets["bus"] = socket.create_connection((DYING, 6379 + BUS), 10)
    six = Client("fd77::1")
    expect("PING", six.call("PING"), b"PONG")
    sockets["IPv6"] = six.sock
    sockets["lost"] = lacks_a_message()
    return sockets


def lacks_a_message():
    """Returns a subscriber that has missed a segment. The first reset is ahead of its sequence number, so it answers
    with a challenge ACK."""
    client = Client(DYING)
    client.call("SUBSCRIBE", "lost")
    port = ["ip", "link", "set", "sw1"]
    subprocess.run([*port, "nomaster"], check=True)
    expect("PUBLISH", Client(os.path.join(os.environ["LAB_DIR"], "node-1", "socket")).call("PUBLISH", "lost", "message"), 1)
    subprocess.run([*port, "master", "br0"], check=True)
    return client.sock


def time_until_closed(sockets, kill):
    """Calls kill() and returns the milliseconds until each connection closed."""
    begin = time.monotonic()
    kill()
    closed_ms = {}
    while len(closed_ms) < len(sockets):
        open_ = [s for kind, s in sockets.items() if kind not in closed_ms]
        ready = select.select(open_, [], [], max(0, begin + BOUND_S - time.monotonic()))[0]
        if not ready:
            raise Failed("still connected: %s" % ", ".join(kind for kind in sockets if kind not in closed_ms))
        for kind, s in sockets.items():
            if s in ready:
                try:
                    got = s.recv(100)
                except ConnectionResetError:
                    got = b""
                if got and kind == "lost":
                    continue  # retransmitted before the node died
                expect("the end of %s" % kind, got, b"")
                closed_ms[kind] = 1000 * (time.monotonic() - begin)
                s.close()
    return closed_ms


def refused():
    try:
        socket.create_connection((DYING, 6379), 1).close()
    except ConnectionRefusedError:
        return True
    return False


def serves():
    return Client(DYING).call("SET", "{queue}:2", "value") == b"OK"


def link_is(state):
    return lambda: info(replica())["master_link_status"] == state


def replica():
    return Client(STAYS)


def show(who, times):
    for kind in times[0]:
        ms = sorted(t[kind] for t in times)
        print("%-12s %-10s median %6.1f ms, longest %6.1f ms" % (who, kind, ms[len(ms) // 2], ms[-1]), flush=True)


def join():
    """Gives node 1 all slots and makes node 2 its replica."""
    first, second = Client(DYING), replica()
    expect("ADDSLOTSRANGE", first.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383), b"OK")
    expect("MEET", second.call("CLUSTER", "MEET", DYING, 6379), b"OK")
    primary = first.call("CLUSTER", "MYID")
    within(20, "REPLICATE", lambda: second.call("CLUSTER", "REPLICATE", primary) == b"OK")


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--rounds", type=int, default=10)
    rounds = parser.parse_args().rounds
    join()
    ours, stock = [], []
    for i in range(rounds):
        within(30, "it serves", serves)
        within(30, "the replica follows", link_is("up"))
        sockets, pid = all_clients(), int(node("pid"))
        ours.append(time_until_closed(sockets, lambda: os.kill(pid, [signal.SIGKILL, signal.SIGABRT][i % 2])))
        within(BOUND_S, "the replica knows", link_is("down"))
        within(BOUND_S, "new clients are refused", refused)
        time.sleep(1)
        node("start")
        with Stock(HERE, STOCK_PORT) as server:
            stock.append(time_until_closed(waiting(HERE, STOCK_PORT), server.process.kill))
    # The last restart causes a full resync, and a replica rejects CLUSTER RESET while it loads.
    within(30, "the replica follows", link_is("up"))
    expect("RESET", replica().call("CLUSTER", "RESET"), b"OK")
    within(30, "the replica leaves", lambda: info(Client(DYING))["connected_slaves"] == "0")
    show("slotwire", ours)
    show("redis-server", stock)


end_with(main)
