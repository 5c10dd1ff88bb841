"""Stock redis-servers for tests: started on an address, ended with the context."""
import functools
import os
import re
import subprocess
import tempfile
import time
import traceback

from tests.lib.resp import Client, Closed


@functools.cache
def open_bus_options(program):
    """Returns the options with which the server has a cluster bus without authentication, which slotwire and Redis 8.12
    otherwise confine or refuse."""
    banner = subprocess.check_output([program, "--version"], text=True)
    version = re.match(r"Redis server v=(\d+)\.(\d+)", banner)
    is_protected = version and tuple(map(int, version.groups())) >= (8, 12)
    if "slotwire" in banner:
        is_protected = "cluster-bus-port-protected-mode" in subprocess.check_output([program, "--help-all"], text=True)
    return ("--cluster-bus-port-protected-mode", "no") if is_protected else ()


class Stock:
    """A redis-server with files of its own. program selects another server, such as one that with_peer provides.

    with Stock("10.77.0.254", 7500, "--replicaof", "10.77.0.1", "6379") as replica:
        replica.client.call("ROLE")
    """

    def __init__(self, host, port, *options, program="redis-server"):
        self.host, self.port, self.options, self.program = host, port, options, program
        self.folder = tempfile.TemporaryDirectory()
        self.process = None
        self.client = None

    def start(self):
        self.process = subprocess.Popen(
            [self.program, "--bind", self.host, "--port", str(self.port), "--protected-mode", "no", "--save", "",
             "--appendonly", "no", "--enable-debug-command", "yes", "--dir", self.folder.name, "--logfile", "redis.log",
             *(open_bus_options(self.program) if "--cluster-enabled" in self.options else ()), *self.options])
        for _ in range(200):
            try:
                self.client = Client(self.host, self.port)
                return self
            except OSError:
                time.sleep(0.05)
        raise SystemExit("redis-server does not start")

    def end(self):
        self.process.kill()
        self.process.wait()

    def log(self):
        with open(os.path.join(self.folder.name, "redis.log"), encoding="utf-8", errors="replace") as f:
            return f.read()

    def __enter__(self):
        return self.start()

    def __exit__(self, kind, value, trace):
        self.end()
        if kind:
            print("--- redis-server %d\n%s" % (self.port, "\n".join(self.log().splitlines()[-30:])), flush=True)
        self.folder.cleanup()


def info(client, section="replication"):
    """INFO as a dictionary."""
    return info_fields(client.call("INFO", section))


def await_sample():
    """Waits until INFO has renewed the allocator's and the port's counters, which a node samples once a second."""
    time.sleep(1.3)


def info_fields(text):
    return dict(line.split(":", 1) for line in text.decode("latin1").split("\r\n") if ":" in line)


def field(client, name):
    """A field of any section of INFO, or None."""
    return info(client, "everything").get(name)


def stored_keys(client):
    """Returns the number of keys in all databases, including hidden ones."""
    return sum(int(line.split(",")[0][len("keys="):]) for line in info(client, "keyspace").values())


def ask(address, *words):
    """By a connection of its own, since Sentinel ends those of a node that gets a new role. None: nobody is there.
    address: a host, or a host and its port."""
    try:
        client = Client(*([address] if isinstance(address, str) else address), timeout=5)
        try:
            return client.call(*words)
        finally:
            client.close()
    except (Closed, OSError):
        return None


def standing(address):
    """Its INFO replication; empty: nobody is there."""
    return info_fields(ask(address, "INFO", "replication") or b"")


def wait_for(what, condition, seconds=30):
    """What condition() gives once it is true."""
    until = time.monotonic() + seconds
    while time.monotonic() < until:
        result = condition()
        if result:
            return result
        time.sleep(0.02)
    traceback.print_stack()
    raise SystemExit("%s: not within %d s" % (what, seconds))


def prevent_tilt(sentinel):
    """A Sentinel that has not been scheduled for two seconds would enter TILT mode, and do nothing for 30 seconds."""
    reply = sentinel.call("SENTINEL", "DEBUG", "TILT-TRIGGER", 600000)
    assert reply == b"OK", reply


def makes_minus_0(words):
    """A score of -0 loses its sign in Redis 7.0 where the sorted set is small (and small sets are stored otherwise by a
    server that has once sorted them)."""
    upper = {w.upper() for w in words[1:]}
    return words[0][:1] in b"Zz" and bool({b"-0", b"-1e-400"} & upper or {b"WEIGHTS", b"-1"} <= upper)


def untold(words):
    """What Redis 7.0 has otherwise than its replicas: a damaged HyperLogLog before it finds that out, a string that has
    grown for a BITFIELD that then failed, a score of -0, and what SORT stores, which a replica refuses to when an earlier
    command has left something in errno."""
    name, rest = words[0].upper(), words[1:]
    upper = {w.upper() for w in rest}
    if name == b"BITFIELD":
        return b"FAIL" in upper
    if name == b"SORT":
        return b"STORE" in upper
    if name == b"PFADD" and rest:  # string commands may have damaged any other key
        return b"hll" not in rest[0]
    return makes_minus_0(words) or not name.startswith(b"PF") and any(b"hll" in w for w in rest)
