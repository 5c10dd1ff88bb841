#!/usr/bin/env python3
"""A node that dies tells everybody, as the kernel does for a stock server beside it.

usage: responder.py [--rounds N]

Node 1 of two in a cluster is killed again and again, by SIGKILL and by SIGABRT. Its clients, who wait in BLPOP and
SUBSCRIBE or do nothing, its replica, and who is connected to its bus see the end of their connections; new clients are
refused. A second later it runs again and serves. Prints how long each had to wait, beside a redis-server's clients."""
import argparse
import os
import select
import signal
import socket
import subprocess
import sys
import time

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..")
sys.path[:0] = [os.path.join(ROOT, "lib")]
from cluster import Failed, end_with, expect, within  # noqa: E402
from resp import Client  # noqa: E402
from stock import Stock, info  # noqa: E402

DYING, STAYS, HERE, STOCK_PORT = "10.77.0.1", "10.77.0.2", "10.77.0.254", 7500
BUS = 10000  # above the clients' port
BOUND_S = 5  # of a busy machine; without a word it would be for ever


def node(action):
    done = subprocess.run([os.path.join(ROOT, "..", "scripts", "lab"), "node", "1", action], check=True, timeout=100,
                          stdout=subprocess.PIPE)
    return done.stdout.strip()


def waiting(host, port):
    """Connections by what they do."""
    clients = {}
    for kind, words in [("BLPOP", ["BLPOP", "{queue}:1", 0]), ("SUBSCRIBE", ["SUBSCRIBE", "news"]), ("idle", ["PING"])]:
        clients[kind] = Client(host, port)
        clients[kind].send(*words)
        if kind != "BLPOP":
            clients[kind].read()
    within(10, "BLPOP waits", lambda: info(clients["idle"], "clients")["blocked_clients"] == "1")
    return {kind: client.sock for kind, client in clients.items()}


def everybody():
    sockets = waiting(DYING, 6379)
    sockets["bus"] = socket.create_connection((DYING, 6379 + BUS), 10)
    six = Client("fd77::1")
    expect("PING", six.call("PING"), b"PONG")
    sockets["IPv6"] = six.sock
    sockets["lost"] = lacks_a_message()
    return sockets


def lacks_a_message():
    """A subscriber to whom something is under way that does not arrive: he doubts the first reset, which lies ahead of what
    he has."""
    client = Client(DYING)
    client.call("SUBSCRIBE", "lost")
    port = ["ip", "link", "set", "sw1"]
    subprocess.run([*port, "nomaster"], check=True)
    expect("PUBLISH", Client(os.path.join(os.environ["LAB_DIR"], "node-1", "socket")).call("PUBLISH", "lost", "message"), 1)
    subprocess.run([*port, "master", "br0"], check=True)
    return client.sock


def hear(sockets, kill):
    """Milliseconds until each connection ended."""
    begin = time.monotonic()
    kill()
    heard = {}
    while len(heard) < len(sockets):
        open_ = [s for kind, s in sockets.items() if kind not in heard]
        ready = select.select(open_, [], [], max(0, begin + BOUND_S - time.monotonic()))[0]
        if not ready:
            raise Failed("%s hears nothing" % ", ".join(kind for kind in sockets if kind not in heard))
        for kind, s in sockets.items():
            if s in ready:
                try:
                    got = s.recv(100)
                except ConnectionResetError:
                    got = b""
                if got and kind == "lost":
                    continue  # sent again before the node died
                expect("the end of %s" % kind, got, b"")
                heard[kind] = 1000 * (time.monotonic() - begin)
                s.close()
    return heard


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
    """Node 1 has all slots, node 2 follows it."""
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
        sockets, pid = everybody(), int(node("pid"))
        ours.append(hear(sockets, lambda: os.kill(pid, [signal.SIGKILL, signal.SIGABRT][i % 2])))
        within(BOUND_S, "the replica knows", link_is("down"))
        within(BOUND_S, "new clients are refused", refused)
        time.sleep(1)
        node("start")
        with Stock(HERE, STOCK_PORT) as server:
            stock.append(hear(waiting(HERE, STOCK_PORT), server.process.kill))
    expect("RESET", replica().call("CLUSTER", "RESET"), b"OK")
    within(30, "the replica leaves", lambda: info(Client(DYING))["connected_slaves"] == "0")
    show("slotwire", ours)
    show("redis-server", stock)


end_with(main)
