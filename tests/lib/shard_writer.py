"""A client that keeps writing to one shard of a cluster, whoever leads it, and knows what was acknowledged."""
import threading
import time

from tests.lib.cluster import key_slot
from tests.lib.resp import Client, Closed, Error

PATIENCE = 0.25  # seconds for one reply: a dead node does not answer


class ShardWriter(threading.Thread):
    """SET of a new key each time, all in the slot of tag; with copies, WAIT behind each. nodes: (host, port) pairs, any
    of which may be asked. accepted: (when, node) of each write; acked: the numbers of those that so many replicas have
    acknowledged."""

    def __init__(self, nodes, tag, copies=0, pause=0.001):
        super().__init__(daemon=True)
        self.nodes, self.tag, self.copies, self.pause = list(nodes), tag, copies, pause
        self.stopping = threading.Event()
        self.accepted, self.acked, self.errors, self.written, self.failure = [], [], [], 0, None
        self.client, self.at = None, self.nodes[0]
        self.silent, self.silent_until = None, 0  # a node that did not answer, and is not asked for a while

    def key(self, number):
        return b"write:%d:{%s}" % (number, self.tag)

    def _go_to(self, node):
        if self.client is not None:
            self.client.close()
        self.client, self.at = None, node

    def _next(self):
        self._go_to(self.nodes[(self.nodes.index(self.at) + 1) % len(self.nodes)])
        time.sleep(0.002)

    def _unanswered(self):
        self.silent, self.silent_until = self.at, time.monotonic() + 1
        self._next()

    def _refused(self, error):
        self.errors.append((time.monotonic(), error))
        words = error.split()
        if error.startswith(b"CLUSTERDOWN Hash slot not served"):  # this node may be outside the cluster
            self._next()
            return
        if words[0] != b"MOVED":
            time.sleep(0.002)
            return
        host, port = words[2].decode().rsplit(":", 1)
        if (host, int(port)) == self.silent and time.monotonic() < self.silent_until:
            self._next()
        else:
            self._go_to((host, int(port)))

    def _write(self):
        if self.client is None:
            self.client = Client(*self.at, timeout=PATIENCE)
        commands = [("SET", self.key(self.written), self.written)]
        if self.copies:
            commands.append(("WAIT", self.copies, int(PATIENCE * 500)))
        replies = self.client.pipeline(commands)
        if isinstance(replies[0], Error):
            self._refused(replies[0])
            return
        self.accepted.append((time.monotonic(), self.at))
        if not self.copies or (not isinstance(replies[1], Error) and replies[1] >= self.copies):
            self.acked.append(self.written)
        self.written += 1

    def run(self):
        try:
            while not self.stopping.is_set():
                try:
                    self._write()
                except (OSError, Closed):
                    self._unanswered()
                time.sleep(self.pause)
        except Exception as e:  # handed to finish()
            self.failure = e

    def finish(self):
        self.stopping.set()
        self.join(30)
        if self.failure is not None:
            raise self.failure
        self._go_to(self.at)

    def first_by(self, node, after):
        """When this node, behind this moment, accepted its first write; None: not yet."""
        i = len(self.accepted)
        while i > 0 and self.accepted[i - 1][0] > after:
            i -= 1
        return next((when for when, at in self.accepted[i:] if at == (node.host, node.port)), None)

    def silence(self, after):
        """The longest time between two accepted writes since then."""
        times = [after] + [when for when, _ in self.accepted if when > after]
        return max(b - a for a, b in zip(times, times[1:]))

    def lost(self, node):
        """Numbers that were acknowledged and that this node, who leads the shard now, does not have."""
        lost = []
        for i in range(0, len(self.acked), 1000):
            part = self.acked[i:i + 1000]
            values = node.pipeline([("GET", self.key(n)) for n in part])
            lost += [n for n, value in zip(part, values) if value != b"%d" % n]
        return lost


def tag_in(first, last):
    """A hash tag whose slot is one of these."""
    return next(t for t in (b"%d" % i for i in range(100000)) if first <= key_slot(t) <= last)
