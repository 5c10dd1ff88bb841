"""Runs one application per client library in a cluster, feeds them messages, and kills their primary."""
import os
import re
import signal
import subprocess
import threading
import time

from tests.lib.cluster import Failed, all_ok, tool_ok, within
from tests.lib.resp import Client, Closed, Error
from tests.lib.shard_writer import tag_in

HERE = os.path.dirname(os.path.abspath(__file__))

# In the last third of the slots: redis-py 4.3 cannot look for the new primary when the dead node has the first slots.
TAG = tag_in(11000, 16383)
JAVASCRIPT = ["ioredis", "ioredis6", "redis5", "redis6", "@valkey/valkey-glide"]
LIBRARIES = [*JAVASCRIPT, "redis-py", "hiredis"]
NOT_SHARDED = {"ioredis", "redis-py", "hiredis"}  # in these versions


def now_ms():
    return int(time.time() * 1000)


class Application(threading.Thread):
    """One application process. settings is "default", "timeouts" (the library's options for unresponsive nodes),
    "redirect" (like default, but without a topology refresh on reconnect, so the server has to redirect it), or "append"
    (like timeouts, but the application only appends numbers to lists)."""

    def __init__(self, library, nodes, settings="default"):
        super().__init__(daemon=True)
        self.library = library
        self.whats = ["write", "pop", "message"] + ["smessage"] * (library not in NOT_SHARDED)
        if settings == "append":
            self.whats = ["append", "error"]
        self.successes = {what: [] for what in self.whats}
        script = ["node", os.path.join(os.environ["NODE_MODULES"], "failover_client.mjs")]
        programs = {"redis-py": [os.path.join(HERE, "failover_client.py")], "hiredis": [os.getenv("HIREDIS_FAILOVER")]}
        command = [*programs.get(library, script), library, settings, TAG.decode(), *map(repr, nodes)]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, start_new_session=True)
        self.start()

    def run(self):
        for line in self.process.stdout:
            match = re.fullmatch(rb"@ (\w+) (\d+) (\d+)\n", line)  # libraries also write to stdout
            if match:
                self.successes[match[1].decode()].append((int(match[2]), int(match[3])))

    def first(self, what, since):
        """Returns when the first operation that started at or after `since` succeeded, or None if none has yet."""
        return next((at for at, begun in list(self.successes[what]) if begun >= since), None)

    def end(self):
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()


class Feeder(threading.Thread):
    """Sends the current time to every application ten times a second, through a list and two channels."""

    def __init__(self, libraries, leader, other):
        super().__init__(daemon=True)
        self.libraries, self.leader, self.other = [library.encode() for library in libraries], leader, other
        self.clients, self.stopping = {}, threading.Event()
        self.start()

    def _send(self, node, commands):
        try:
            if node not in self.clients:
                self.clients[node] = Client(node.host, node.port, 1)
            self.clients[node].pipeline(commands)
        except (OSError, Closed):
            self.clients.pop(node, None)

    def run(self):
        while not self.stopping.wait(0.1):
            now = now_ms()
            self._send(self.other, [("PUBLISH", b"news:{%s}:%s" % (TAG, name), now) for name in self.libraries])
            self._send(self.leader, [c for name in self.libraries for c in (
                ("RPUSH", b"queue:{%s}:%s" % (TAG, name), now), ("SPUBLISH", b"shard:{%s}:%s" % (TAG, name), now))])

    def end(self):
        self.stopping.set()
        self.join()


def form(nodes):
    """Creates a cluster of three primaries and a replica of the last one."""
    tool_ok("create", *nodes[:3], "--cluster-yes")
    all_ok(nodes[:3])
    tool_ok("add-node", nodes[3], nodes[2], "--cluster-slave", "--cluster-master-id", nodes[2].id())
    all_ok(nodes)
    within(30, "the replica follows", lambda: nodes[3].call("ROLE")[3:4] == [b"connected"])


def first_write(replica, seconds=60):
    """Retries a write on the replica every millisecond. Returns the time at which it was accepted."""
    client, end = Client(replica.host, replica.port), time.monotonic() + seconds
    while time.monotonic() < end:
        if not isinstance(client.call("SET", b"{%s}" % TAG, "x"), Error):
            client.close()
            return now_ms()
        time.sleep(0.001)
    raise Failed("%r was not elected within %d s" % (replica, seconds))


def is_gone(pid):
    try:
        with open("/proc/%d/cmdline" % pid, "rb") as f:
            return not f.read()  # a zombie
    except OSError:
        return True


class Applications:
    """A context manager that runs the applications against a cluster created by form()."""

    def __init__(self, libraries, nodes, settings="default"):
        self.libraries, self.nodes, self.settings = libraries, nodes, settings
        self.all, self.feeder = [], None
        self.killed = self.dead = self.leads = None  # times of the kill, the exit and the first new write

    def __enter__(self):
        self.feeder = Feeder(self.libraries, self.nodes[2], self.nodes[0])
        try:
            for library in self.libraries:
                self.all.append(Application(library, [self.nodes[2], *self.nodes[:2], self.nodes[3]], self.settings))
            for app, what in self.each():
                within(60, "%s: %s" % (app.library, what), lambda a=app, w=what: a.first(w, 0))
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for begun in self.all + [self.feeder]:
            begun.end()

    def each(self):
        return [(app, what) for app in self.all for what in app.whats]

    def kill_primary(self, silence=lambda node: None):
        """Kills the last primary and waits for the failover. silence(node) runs just before the kill."""
        dying, replica = self.nodes[2:]
        pid = dying.pid()
        dying.forget()
        silence(dying)
        self.killed = now_ms()
        os.kill(pid, signal.SIGKILL)
        while not is_gone(pid):
            time.sleep(0.001)
        self.dead = now_ms()
        self.feeder.leader = replica
        self.leads = first_write(replica)

    def took_ms(self, app, what):
        """Returns the time from the kill until the operation succeeded again, or None if it has not yet."""
        first = app.first(what, self.dead)
        return first and first - self.killed
