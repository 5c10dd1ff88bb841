"""Resident memory stays near maxmemory plus maxmemory-clients, and address space is reused, whatever the sizes,
argument counts and pacing of the requests. Each episode draws one shape of request, and repeats it until memory that
the limits miss would stand out. It runs on the node's own TCP and on kernel sockets, which fill buffers differently."""
import math
import random
import socket
import sys

from tests.lib.cluster import expect
from tests.lib.kernel_node import Host, Kernel
from tests.lib.resp import Client, Closed, Error, encode
from tests.lib.seed import default_seed
from tests.lib.stock import wait_for

KB, MB = 1 << 10, 1 << 20
DATA_LIMIT, CLIENTS_LIMIT = 12 * MB, 12 * MB
LIMITS = DATA_LIMIT + CLIENTS_LIMIT
# Growth that the limits do not cover: size classes, partly used huge pages, thread caches and the transport.
HELD_MAX = LIMITS + 12 * MB
PEAK_MAX = 3 * LIMITS  # also free pages, which jemalloc keeps for 30 s
MAPPED_MAX = 8 * LIMITS
EPISODE_BYTES = 48 * MB
SKIPPED = 77

seed = default_seed()
print("seed", seed)
rng = random.Random(seed)
NOISE = rng.randbytes(9 * MB)


def between(low, high):
    """Every order of magnitude is equally likely."""
    return int(math.exp(rng.uniform(math.log(low), math.log(high))))


def blob(size):
    start = rng.randrange(KB)
    return NOISE[start:start + size]


class Run:
    def __init__(self, connect):
        self.connect, self.admin, self.open, self.keys = connect, connect(), [], 0
        self.call("CONFIG", "SET", "maxmemory", DATA_LIMIT, "maxmemory-policy", "allkeys-lru",
                  "maxmemory-clients", CLIENTS_LIMIT)
        self.call("CLIENT", "NO-EVICT", "ON")
        self.pid = self.info("process_id")
        self.start = self.status()

    def call(self, *words):
        reply = self.admin.call(*words)
        assert not isinstance(reply, Error), (words[0], reply)
        return reply

    def info(self, field):
        return dict(line.split(":", 1) for line in self.call("INFO").decode().splitlines() if ":" in line)[field]

    def status(self):
        with open(f"/proc/{self.pid}/status") as file:
            return {row[0][:-1]: int(row[1]) * KB for row in map(str.split, file) if row[-1] == "kB"}

    def growth(self, field):
        return self.status()[field] - self.start[field]

    def key(self):
        self.keys += 1
        return b"key:%d" % self.keys

    def client(self):
        self.open.append(self.connect())
        return self.open[-1]

    def leave_waiting(self, request, replies=0):
        """Sends the request on a new connection that stays open, unless the node evicts it."""
        client = self.client()
        try:
            client.send_raw(request)
            for _ in range(replies):
                client.read()
        except (Closed, ConnectionError):
            pass

    def settle(self):
        """Waits until the node has read all that was sent."""
        def idle():
            probe = len(encode(["INFO"]))
            before = int(self.info("total_net_input_bytes"))
            return int(self.info("total_net_input_bytes")) - before == probe
        wait_for("the node has read its input", idle)

    def check(self, what):
        self.settle()
        peak, mapped = self.growth("VmRSS"), self.growth("VmSize")
        self.call("MEMORY", "PURGE")
        print(f"{what}: resident {peak // MB} MB, purged {self.growth('VmRSS') // MB} MB, mapped {mapped // MB} MB",
              flush=True)
        assert peak < PEAK_MAX, "resident memory, with free pages"
        assert mapped < MAPPED_MAX, "address space"
        wait_for("resident memory is near the limits",
                 lambda: self.call("MEMORY", "PURGE") and self.growth("VmRSS") < HELD_MAX)
        for client in self.open:
            client.close()
        self.open.clear()
        wait_for("the clients have left", lambda: self.info("connected_clients") == "1")


def write_shape():
    """Returns a description, the value, and a function that makes a command which stores it under a key."""
    value, count = blob(between(60 * KB, 2500 * KB)), between(1, 300)
    small = [word for i in range(count) for word in (b"small:%d" % i, i)]
    name, make = rng.choice((
        ("SET EX", lambda key: ["SET", key, value, "EX", 999]),
        ("APPEND", lambda key: ["APPEND", key, value]),
        ("SETRANGE", lambda key: ["SETRANGE", key, 0, value]),
        ("MSET, value first", lambda key: ["MSET", key, value, *small]),
        ("MSET, value last", lambda key: ["MSET", *small, key, value]),
        ("MSET, two values", lambda key: ["MSET", "other", value[:len(value) // 5], key, value, *small]),
    ))
    return f"{name}, {len(value)} bytes, {count} more pairs", value, make


def stored_values(run):
    what, value, make = write_shape()
    client = run.client()

    def store(key):
        request = encode(make(key))
        cut = between(1, len(request))
        client.send_raw(request[:cut])
        run.call("PING")
        client.send_raw(request[cut:])
        assert not isinstance(client.read(), Error)

    for _ in range(2 * DATA_LIMIT // len(value)):
        store(run.key())
    run.call("CONFIG", "SET", "maxmemory", 0)  # eviction may choose even the newest key
    key = run.key()
    store(key)
    assert client.call("GET", key) == value, what
    run.call("CONFIG", "SET", "maxmemory", DATA_LIMIT)
    return what


def queued_values(run):
    what, value, make = write_shape()
    commands = [make(run.key()) for _ in range(CLIENTS_LIMIT // 3 // len(value))]
    expect("the queue", run.client().pipeline([["MULTI"], *commands]), [b"OK"] + [b"QUEUED"] * len(commands))
    return "MULTI with " + what


def unfinished_values(run):
    announced, words = between(MB, 500 * MB), rng.choice((3, 5, 9, 100000))
    sent = between(1100, 300 * KB)
    for _ in range(min(150, EPISODE_BYTES // sent)):
        run.leave_waiting(b"*%d\r\n$4\r\nMSET\r\n$1\r\nk\r\n$%d\r\n" % (words, announced) + blob(sent))
    return f"{sent} of {announced} bytes, in {words} arguments"


def unfinished_argument_lists(run):
    announced, sent = between(200000, 2000000000), between(4200, 80000)
    for _ in range(min(100, 1000000 // sent)):
        run.leave_waiting(b"*%d\r\n$3\r\nDEL\r\n" % announced + b"$1\r\nk\r\n" * sent)
    return f"{sent} of {announced} arguments"


def watched_names(run):
    size = between(300 * KB, MB)
    for _ in range(EPISODE_BYTES // size):
        run.leave_waiting(encode(["WATCH", blob(size)]), replies=1)
    return f"WATCH of {size} bytes"


def blocked_arguments(run):
    size = between(300 * KB, MB)
    for _ in range(EPISODE_BYTES // size):
        run.leave_waiting(encode(["BLMOVE", "empty", blob(size), "LEFT", "LEFT", 0]))
    return f"BLMOVE of {size} bytes"


def unread_ranges(run):
    """The first reply fills the transport's buffers, and the others refer to values that are replaced."""
    size, part = between(MB, 2 * MB), between(17 * KB, 100 * KB)
    reader = run.client()
    reader.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 * KB)
    run.call("SET", "replaced", blob(5 * MB))
    reader.send("GET", "replaced")
    for _ in range(EPISODE_BYTES // size):
        run.settle()
        run.call("SET", "replaced", blob(size))
        reader.send("GETRANGE", "replaced", 0, part - 1)
    return f"GETRANGE of {part} from {size} bytes"


def slow_clients_within_the_limit_are_served(run):
    """An announcement must not use up the limit."""
    value, evicted = blob(2 * MB), run.info("evicted_clients")
    request = encode(["SET", "slow", value])
    for _ in range(100):
        run.leave_waiting(request[:1400])
    run.settle()
    run.call("CONFIG", "SET", "maxmemory", 0)
    for client in rng.sample(run.open, 3):
        client.send_raw(request[1400:])
        expect("the slow SET", client.read(), b"OK")
    expect("evicted clients", run.info("evicted_clients"), evicted)
    assert run.call("GET", "slow") == value
    run.call("CONFIG", "SET", "maxmemory", DATA_LIMIT)
    return "slow clients within the limit"


def run_episodes(connect, episodes):
    run = Run(connect)
    for episode in rng.sample(episodes, len(episodes)):
        run.check(episode(run))


if b"mem_allocator:libc" in Client("10.77.0.1").call("INFO", "memory"):
    print("skipped: sanitizer builds do not use jemalloc")
    sys.exit(SKIPPED)

RECEIVING = [stored_values, queued_values, unfinished_values, unfinished_argument_lists,
             slow_clients_within_the_limit_are_served]
run_episodes(lambda: Client("10.77.0.1", timeout=120), RECEIVING)
host = Host(2)
with Kernel(host, "lcores 1"):
    run_episodes(lambda: host.client(timeout=120),
                 RECEIVING + 3 * [stored_values, unfinished_values] + [watched_names, blocked_arguments, unread_ranges])
