"""Requests whose replies may have to wait, and faults of a simulated disk."""
import contextlib
import time

from tests.lib.cluster import Failed, expect
from tests.lib.resp import Client, Closed, encode
from tests.lib.stock import info

HELD, CLOSED = "held", "closed"


def send(node, *commands):
    """Returns a new client that has sent the commands. A string is split into words."""
    client = Client(node.host)
    client.send_raw(b"".join(encode(c.split() if isinstance(c, str) else c) for c in commands))
    return client


def reply(client, seconds=0.01):
    """Returns the next reply except QUEUED, or HELD or CLOSED."""
    client.sock.settimeout(seconds)
    try:
        answer = client.read()
    except TimeoutError:
        return HELD
    except (Closed, OSError):
        return CLOSED
    return reply(client, seconds) if answer == b"QUEUED" else answer


def prepared(node, command, *later):
    """Like send(), but consumes the reply to the first command."""
    client = send(node, command)
    client.read()
    client.send_raw(b"".join(encode(c.split()) for c in later))
    return client


def all_held(clients):
    time.sleep(0.05)
    for name, client in clients.items():
        expect("%s before the disk has the write" % (name,), reply(client, 0.0001), HELD)


def all_answered(clients):
    for name, client in clients.items():
        if reply(client, 2) in (HELD, CLOSED):
            raise Failed("%s got no reply after the disk had continued" % (name,))


def field(node, section, name):
    return info(node, section).get(name)


@contextlib.contextmanager
def disk(node, fault):
    node.lab(fault)
    yield
    node.lab("free_disk")
