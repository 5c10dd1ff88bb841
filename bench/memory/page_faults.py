"""Page faults of one lcore while its data set grows by MEGABYTES, at up to RATE_MB megabytes per second

Each case starts a node with nic kernel, and first loads FIRST_MB, whose faults are reported separately. ONLY, a regular
expression, selects cases. THP=no disables transparent huge pages for the node. The last case counts the faults during the
first HGETALL of a million fields."""
import contextlib
import ctypes
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

from tests.lib.page_faults import MB, NUMBER, Loader, thread_faults
from tests.lib.resp import Client

HOST, PORT = "127.0.0.1", 7000
PR_SET_THP_DISABLE = 41
HGETALL_FIELDS = 1_000_000
CASES = {
    "strings": ("SET", NUMBER, "v" * 1000),
    "small_strings": ("SET", NUMBER, "v" * 100),
    "hashes": ("HSET", NUMBER, *(word for i in range(5) for word in (f"field{i}", "v" * 1000))),
    "one_list": ("RPUSH", "list", "v" * 200),
}


@contextlib.contextmanager
def serving(program: str) -> Iterator[tuple[Client, int]]:
    command = [program, "--nic", "kernel", "--lcores", "1", "--port", str(PORT), "--bind", HOST, "--save", ""]
    with tempfile.TemporaryDirectory() as directory, \
            subprocess.Popen([*command, "--dir", directory], stdout=subprocess.DEVNULL) as process:
        try:
            for _ in range(300):
                time.sleep(0.1)
                with contextlib.suppress(ConnectionError):
                    client = Client(HOST, PORT, timeout=60)
                    if client.call("PING") == b"PONG":
                        break
            else:
                sys.exit(f"{program} has not answered PING within 30 s")
            yield client, process.pid
        finally:
            process.kill()


@contextlib.contextmanager
def counting(pid: int, name: str) -> Iterator[None]:
    before = thread_faults(pid, "lcore")
    yield
    print(f"page-faults {name} {thread_faults(pid, 'lcore') - before} faults", flush=True)


def growth(program: str, name: str) -> None:
    rate = int(os.environ["RATE_MB"]) * MB
    with serving(program) as (client, pid):
        loader = Loader(client, CASES[name])
        with counting(pid, f"{name}_first"):
            loader.grow(int(os.environ["FIRST_MB"]) * MB, rate)
        with counting(pid, name):
            loader.grow(int(os.environ["MEGABYTES"]) * MB, rate)


def first_hgetall(program: str) -> None:
    with serving(program) as (client, pid):
        Loader(client, CASES["strings"]).grow(int(os.environ["FIRST_MB"]) * MB, int(os.environ["RATE_MB"]) * MB)
        loader = Loader(client, ("HSET", "hash", NUMBER, "v" * 12))
        for _ in range(HGETALL_FIELDS // loader.count):
            loader.send_batch()
        for name in "hgetall_first", "hgetall_second":
            lines = 1 + 4 * loader.batches * loader.count
            with counting(pid, name):
                client.send("HGETALL", "hash")
                while lines > 0:
                    lines -= client.sock.recv(MB).count(b"\n")


def main() -> None:
    program, only = sys.argv[1].partition("=")[2], os.environ["ONLY"]
    if os.environ["THP"] == "no" and ctypes.CDLL(None).prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0) != 0:
        sys.exit("Cannot disable transparent huge pages")
    for name in CASES:
        if re.search(only, name):
            growth(program, name)
    if re.search(only, "hgetall"):
        first_hgetall(program)


main()
