"""The link between two sites in a lab, and a paced load. Import this before the modules of tests/lib."""
import contextlib
import itertools
import multiprocessing
import pathlib
import random
import subprocess
import time
from typing import Iterator

from tests.lib.cluster import SLOTS, Ours, key_slot, slot_tags
from tests.lib.resp import Client, encode
from tests.lib.standby import Cluster

VALUE_BYTES = 200
TICK_S = 0.002
LOAD_KEYS = 20000  # for each shard; far more data than the compression's window
TAGS = slot_tags()
# A key for each feed from three shards to two. The load sets it to the current time.
PROBES = [b"{%s}probe" % TAGS[slot] for slot in (0, SLOTS // 2 - 1, SLOTS // 2, SLOTS - 1)]


def ip(*lines: str) -> None:
    subprocess.run(["ip", "-batch", "-"], input="\n".join(lines) + "\n", text=True, check=True)


def relay_start(program: str, profile: str, far: Cluster) -> None:
    """Moves a cluster to a second bridge behind the relay, which ends with the lab. The clients have the same addresses
    on both bridges, so they reach every node without a delay."""
    relay = subprocess.Popen([program, profile, "wan0", "wan1", "1"], stdout=subprocess.PIPE)
    assert relay.stdout and relay.stdout.readline() == b"ready\n"
    ip("link add br1 address 02:00:00:00:77:fe up type bridge forward_delay 0", "addr add 10.77.0.254/32 dev br1",
       "link set wan0 txqueuelen 10000 master br0 up", "link set wan1 txqueuelen 10000 master br1 up")
    for node in far.nodes:
        ip(f"link set sw{node.number} master br1", f"route add {node.host} dev br1")


def restart(node: Ours, is_far: bool) -> None:
    """The lab starts a node on the first bridge."""
    if is_far:
        ip(f"route del {node.host} dev br1")
    node.start()
    if is_far:
        ip(f"link set sw{node.number} master br1", f"route add {node.host} dev br1")


def relay_bytes() -> int:
    """Returns the bytes of all frames that have entered the relay, in both directions."""
    return sum(int(pathlib.Path(f"/sys/class/net/wan{end}/statistics/tx_bytes").read_text()) for end in (0, 1))


def cpu_seconds(pids: list[int]) -> float:
    return sum(int(path.read_text().split()[0])
               for pid in pids for path in pathlib.Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1e9


def send_paced(client: Client, batches: Iterator[bytes], probes: list[bytes], count: int) -> None:
    """Returns after a reply other than OK."""
    expected, due = b"+OK\r\n" * count, time.monotonic()
    replies = client.sock.makefile("rb")
    for batch in batches:
        client.send_raw(batch + b"".join(encode(("SET", probe, time.monotonic())) for probe in probes))
        if replies.read(len(expected)) != expected:
            return
        due += TICK_S
        time.sleep(max(0, due - time.monotonic()))


def load_shard(members: list[Ours], slots: range, rate: float) -> None:
    """Writes random values to whichever member accepts them."""
    count, probes = max(1, round(rate * TICK_S + 0.49)), [probe for probe in PROBES if key_slot(probe) in slots]
    keys = (key for key in (b"load:%08d" % n for n in itertools.count()) if key_slot(key) in slots)
    batches = [b"".join(encode(("SET", next(keys), random.randbytes(VALUE_BYTES))) for _ in range(count))
               for _ in range(LOAD_KEYS // count)]
    for node in itertools.cycle(members):
        with contextlib.suppress(OSError), contextlib.closing(Client(node.host, timeout=0.3)) as client:
            send_paced(client, itertools.cycle(batches), probes, count + len(probes))
        time.sleep(0.01)


@contextlib.contextmanager
def load(cluster: Cluster, rate: float) -> Iterator[None]:
    """Sends at least that many SETs per second if the cluster can take them, from one process for each shard."""
    ranges, fork = cluster.ranges(), multiprocessing.get_context("fork")
    writers = [fork.Process(target=load_shard, args=([node, *cluster.replicas(node)], range(first, last + 1), rate / len(ranges)))
               for first, last, node in ranges]
    for writer in writers:
        writer.start()
    try:
        time.sleep(1)
        yield
    finally:
        for writer in writers:
            writer.kill()
            writer.join()
