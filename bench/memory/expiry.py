"""Delay of expiry events among many other keys, and eviction among few volatile keys: slotwire, Valkey and Redis

KEYS is the number of other keys. ONLY, a regular expression, selects cases. Each case gets a new server on loopback."""
import contextlib
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from tests.lib.resp import Client, Error, encode
from tests.lib.stock import info

HOST, PORT, UNUSED_PORT = "127.0.0.1", 7000, 7001
PATIENCE_S, IDLE_S, BATCH = 5, 2, 1000
NUMBER = "########"
Command = tuple[object, ...]
Figures = Iterator[tuple[str, float, str]]


@dataclass
class Case:
    later: bool = True  # the other keys or fields expire in a day, instead of never
    fields: bool = False
    tag: str = ""
    databases: int = 1
    lcores: int = 1
    reload: bool = False
    promote: bool = False
    due: int = 10_000
    due_bytes: int = 1
    keys_max: int = sys.maxsize

    def write(self, prefix: str, size: int, *ttl: object) -> Command:
        key, value = self.tag + prefix + NUMBER, "v" * size
        return ("HSETEX", key, *ttl, "FIELDS", 1, "f", value) if self.fields else ("SET", key, value, *ttl)


CASES = {
    "permanent": Case(later=False),
    "later": Case(),
    "fields_permanent": Case(later=False, fields=True),
    "fields_later": Case(fields=True),
    "one_slot": Case(tag="{a}"),
    "databases": Case(databases=10),
    "lcores": Case(lcores=2),
    "loaded": Case(reload=True),
    "promoted": Case(promote=True),
    "large_values": Case(later=False, due=20_000, due_bytes=16384, keys_max=2_000_000),
    "eviction": Case(later=False, keys_max=1_000_000),
    "eviction_one_slot": Case(later=False, tag="{a}", keys_max=1_000_000),
}


@contextlib.contextmanager
def serving(name: str, program: str, case: Case) -> Iterator[tuple[Client, int]]:
    command = [program, "--port", str(PORT), "--bind", HOST, "--save", "", "--enable-debug-command", "yes"]
    if name == "slotwire":
        command += ["--nic", "kernel", "--lcores", str(case.lcores), "--redis-compatibility", "7.4"]
    with tempfile.TemporaryDirectory() as directory, \
            subprocess.Popen(command + ["--dir", directory], stdout=subprocess.DEVNULL) as process:
        try:
            for _ in range(300):
                time.sleep(0.1)
                with contextlib.suppress(ConnectionError):
                    client = Client(HOST, PORT, timeout=600)
                    if client.call("PING") == b"PONG":
                        break
            else:
                sys.exit(f"{program} has not answered PING within 30 s")
            yield client, process.pid
        finally:
            process.kill()


def ask(client: Client, *words: object) -> None:
    if isinstance(reply := client.call(*words), Error):
        sys.exit(f"{words[0]} has failed: {reply!r}")


def repeat(client: Client, command: Command, count: int, databases: int = 1) -> None:
    """Runs a command with a reply of one line count times, with a different NUMBER each time."""
    request = encode(command)
    batch = b"".join(request.replace(NUMBER.encode(), b"#####%03d" % i) for i in range(BATCH))
    for i in range(count // BATCH):
        client.send_raw(encode(("SELECT", i % databases)) + batch.replace(b"#####", b"%05d" % i))
        lines = 0
        while lines <= BATCH:
            replies = client.sock.recv(65536)
            if not replies or b"-" in replies:
                sys.exit(f"{command[0]} has failed: {replies[-200:]!r}")
            lines += replies.count(b"\n")


def used_bytes(client: Client) -> int:
    return int(info(client, "memory")["used_memory"])


def cpu_s(pid: int) -> float:
    return sum(int(f.read_text().split()[0]) for f in Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1e9


def user_s(pid: int) -> float:
    return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11]) / os.sysconf("SC_CLK_TCK")


def await_events(listener: Client, due: int, start: float) -> Figures:
    seen, delay = 0, float("inf")
    with contextlib.suppress(TimeoutError):
        while seen < due and (left_s := start + PATIENCE_S - time.time()) > 0:
            listener.sock.settimeout(left_s)
            seen += listener.sock.recv(1 << 20).count(b"!")  # once in the name of each due key
            if seen >= due * 0.99:
                delay = min(delay, time.time() - start)
    yield "p99", delay * 1000, "ms"
    yield f"left_after_{PATIENCE_S}s", due - seen, "keys"


def expiry(client: Client, pid: int, case: Case) -> Figures:
    lead_s = IDLE_S + 1 + case.due * case.due_bytes / 1e8
    if case.reload:  # a trial, because the deadline must come after the load
        began = time.time()
        ask(client, "DEBUG", "RELOAD")
        lead_s += 1.5 * (time.time() - began)
    deadline = time.time() + lead_s
    repeat(client, case.write("!", case.due_bytes, "PXAT", int(deadline * 1000)), case.due, case.databases)
    if case.reload:
        ask(client, "DEBUG", "RELOAD")
    if case.promote:
        ask(client, "REPLICAOF", HOST, UNUSED_PORT)
    ask(client, "CONFIG", "SET", "notify-keyspace-events", "Exh")
    listener = Client(HOST, PORT)
    listener.call("PSUBSCRIBE", "__keyevent@*expired")
    time.sleep(max(0, deadline - IDLE_S - 0.1 - time.time()))
    before = cpu_s(pid)
    time.sleep(IDLE_S)
    yield "idle_cpu", (cpu_s(pid) - before) / IDLE_S * 100, "percent"
    if time.time() > deadline:
        print("warning: the preparation has ended after the deadline, so the delay is too high", file=sys.stderr)
    if case.promote:
        time.sleep(1)
        deadline = time.time()
        ask(client, "REPLICAOF", "NO", "ONE")
    before = cpu_s(pid)
    yield from await_events(listener, case.due, deadline)
    yield "cpu", (cpu_s(pid) - before) * 1000, "ms"


def eviction(client: Client, pid: int, case: Case) -> Figures:
    writes, wanted, limit = 200_000, 2000, used_bytes(client) + 3_000_000

    def volatile() -> int:
        return int(re.findall(r"expires=(\d+)", info(client, "keyspace")["db0"])[0])

    for step in range(3):  # the servers differ in the memory that counts towards the limit
        ask(client, "CONFIG", "SET", "maxmemory-policy", "volatile-lru", "maxmemory", limit)
        repeat(client, case.write(f"warm{step}", 1024, "EX", 3600), 10_000)
        limit -= (volatile() - wanted) * 1280
    before = user_s(pid)
    repeat(client, case.write("next", 1024, "EX", 3600), writes)
    yield "user_time", (user_s(pid) - before) / writes * 1e6, "us"
    yield "volatile", volatile(), "keys"


def main() -> None:
    for label, case in CASES.items():
        if not re.search(sys.argv[2], label):
            continue
        keys = min(int(sys.argv[1]), case.keys_max)
        for name, _, program in (server.partition("=") for server in sys.argv[3:]):
            with serving(name, program, case) as (client, pid):
                empty = used_bytes(client)
                repeat(client, case.write("k", 1, *(("EX", 86400) if case.later else ())), keys, case.databases)
                figures = [("memory", (used_bytes(client) - empty) / keys, "bytes/key")]
                figures += (eviction if label.startswith("eviction") else expiry)(client, pid, case)
            for what, value, unit in figures:
                print(f"expiry {label}_{what}_{name} {round(value, 2)} {unit}")


if __name__ == "__main__":
    main()
