"""Third phase: concurrent clients on the same keys, with full memory, disconnects and failing allocations.

No oracle can predict these replies. Each request must get a well-formed reply, unless one of the round's features
closes its connection. Afterwards the caller compares the copies of the data."""
import concurrent.futures
import threading
import time

from tests.combination.abandoned import reset
from tests.combination.mix import POLICIES
from tests.combination.requests_mixed import Scripts
from tests.conformance import generate
from tests.lib.cluster import expect
from tests.lib.resp import Client, Closed, encode
from tests.lib.stock import info

WRITERS = 3
SHORT_TTL_MS = 30
FAR_MS = generate.FAR_MS


def large_commands(rng):
    """Commands that run in time slices, and that fill the memory."""
    key, other = rng.choice(generate.KEYS), rng.choice(generate.KEYS)
    members = [b"m%d" % rng.randrange(5000) for _ in range(rng.choice((150, 700)))]
    return [rng.choice((
        ("RPUSH", key, *members), ("SADD", key, *members), ("PFADD", key, *members), ("COPY", key, other, "REPLACE"),
        ("HSET", key, *(word for member in members for word in (member, member))),
        ("ZADD", key, *(word for i, member in enumerate(members) for word in (i, member))),
        ("SET", b"{t}fill%d" % rng.randrange(500), b"f" * rng.choice((100, 5000, 60000)), "PXAT", FAR_MS),
        ("PEXPIRE", key, rng.randint(1, SHORT_TTL_MS)), ("HPEXPIRE", key, rng.randint(1, SHORT_TTL_MS), "FIELDS", 2, "f1", "f2"),
        ("BLMOVE", key, other, "LEFT", "RIGHT", "0.01"), ("BZPOPMIN", key, "0.01"), ("SPOP", key, rng.choice((1, 3, 200))),
        ("XADD", "s1", "MAXLEN", "~", 50, "*", "f", "v"),
    )) for _ in range(12)]


def client_run(host, mix, rng, batches):
    commands, scripts = generate.Generator(rng), Scripts(rng, mix)
    kinds = (lambda: commands.batch(40), lambda: [request.words for request in scripts.batch(8)], lambda: large_commands(rng))
    client = None
    for _ in range(batches):
        batch = rng.choice(kinds)()
        abandons, cut = mix.disconnects and rng.random() < 0.2, rng.random()
        try:
            client = client or mix.connect(host)
            if abandons:
                data = b"".join(map(encode, batch))
                client.send_raw(data[:int(len(data) * 2 * cut)])
                reset(client)
                client = None
            else:
                client.pipeline(batch)
        except (Closed, ConnectionError):
            if not mix.allocator:
                raise
            if client:
                client.close()
            client = None
    if client:
        client.close()


def listen(host, mix, done):
    """Subscribes to the keyspace events and reads them."""
    client = Client(host)
    client.send("PSUBSCRIBE", "__key*")
    client.sock.settimeout(0.05)
    while not done.is_set():
        try:
            if not client.sock.recv(1 << 16):
                raise Closed()
        except TimeoutError:
            pass
        except (Closed, ConnectionError):
            if not mix.allocator:
                raise
            break
    client.close()


def fail_allocations(servers, rng, done):
    """Pauses after 20 s. With appendfsync always and a lost log, writers wait for an AOF rewrite, which the node
    attempts every 5 s, and which rarely survives these failures."""
    while not done.is_set():
        until = time.monotonic() + 20
        while not done.wait(0.02) and time.monotonic() < until:
            server = servers[0] if rng.random() < 0.8 else servers[-1]
            server.allocator.fail(rng.randint(1, 300), run=rng.choice((1, 1, 1, 2, 30)))
        for server in servers:
            server.allocator.stop()
        done.wait(10)


def rewrite_aof(host, mix, delay, done):
    if done.wait(delay):
        return
    try:
        client = Client(host)
        client.call("BGREWRITEAOF")
        client.close()
    except (Closed, ConnectionError):
        if not mix.allocator:
            raise


def switch_policies(host, mix, rng, done):
    """Alternates between the round's eviction policy and the others."""
    try:
        client = Client(host)
        while not done.wait(0.1):
            client.call("CONFIG", "SET", "maxmemory-policy", rng.choice((mix.policy, rng.choice(POLICIES))))
        client.close()
    except (Closed, ConnectionError):
        if not mix.allocator:
            raise


def run(shard, mix, batches):
    primary, done = shard.primary, threading.Event()
    if mix.maxmemory:
        used = int(info(primary, "memory")["used_memory_dataset"])
        expect("CONFIG SET maxmemory", primary.call("CONFIG", "SET", "maxmemory", used + mix.rng.choice((50000, 400000))), b"OK")
    with concurrent.futures.ThreadPoolExecutor(WRITERS + 5) as pool:
        hosts = [primary.host] * WRITERS + ([shard.replica.host] if mix.replica else [])
        clients = [pool.submit(client_run, host, mix, mix.fork_rng(), batches) for host in hosts]
        others = []
        if mix.events:
            others.append(pool.submit(listen, primary.host, mix, done))
        if mix.allocator:
            others.append(pool.submit(fail_allocations, shard.servers, mix.fork_rng(), done))
        if mix.aof and mix.rng.random() < 0.5:
            others.append(pool.submit(rewrite_aof, primary.host, mix, mix.rng.random() * 0.3, done))
        if mix.maxmemory:
            others.append(pool.submit(switch_policies, primary.host, mix, mix.fork_rng(), done))
        concurrent.futures.wait(clients)
        done.set()
        for future in clients + others:
            future.result()
    for server in shard.servers:
        server.forget()
    settle(primary)


def settle(primary):
    """Waits until nothing changes the data any more: abandoned requests, eviction and short TTLs."""
    expect("CONFIG SET maxmemory", primary.call("CONFIG", "SET", "maxmemory", 0), b"OK")
    primary.call("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes")
    before = None
    while True:
        time.sleep(4 * SHORT_TTL_MS / 1000)
        primary.value_digests()  # reading a key deletes it if it has expired
        now = primary.contents()
        if now == before:
            return
        before = now
