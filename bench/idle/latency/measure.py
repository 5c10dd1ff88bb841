"""The client of run.sh. Arguments: the process ID of the lab's node, and the turns for each mode."""
import contextlib
import pathlib
import random
import socket
import statistics
import sys
import time

from tests.lib.resp import Client

NODE = "10.77.0.1"
WARM_UP_REQUESTS = 70
# The name, the mean pause in seconds, and the requests of one turn.
LOADS = ("10ms", 0.01, 25), ("200us", 0.0002, 100)


def cpu_ns(pid: str) -> int:
    return sum(int(path.read_text().split()[0]) for path in pathlib.Path("/proc", pid).glob("task/*/schedstat"))


def call(*command: str, reply: bytes) -> None:
    with contextlib.closing(Client(NODE)) as client:
        if client.call(*command) != reply:
            sys.exit(f"{command[0]} has failed")


def latencies_us(connection: socket.socket, pause_s: float, count: int) -> list[float]:
    """The pauses vary, so that requests do not synchronise with the lcore's timer."""
    samples = []
    for _ in range(count):
        time.sleep(pause_s * random.uniform(0.5, 1.5))
        start = time.perf_counter()
        connection.send(b"*2\r\n$3\r\nGET\r\n$1\r\nk\r\n")
        reply = connection.recv(64)
        samples.append((time.perf_counter() - start) * 1e6)
        if reply != b"$1\r\nv\r\n":
            sys.exit(f"Unexpected reply to GET: {reply!r}")
    return samples


def main(pid: str, turns: int) -> None:
    random.seed(1)
    call("SET", "k", "v", reply=b"OK")
    before = cpu_ns(pid)
    call("PING", reply=b"PONG")
    time.sleep(1)
    print(f"idle_cpu {(cpu_ns(pid) - before) / 1e7:.2f} %")
    with socket.create_connection((NODE, 6379)) as connection:
        for name, pause_s, count in LOADS:
            call("CONFIG", "SET", "idle", "adaptive", reply=b"OK")
            latencies_us(connection, pause_s, WARM_UP_REQUESTS)
            samples: dict[str, list[float]] = {"adaptive": [], "busy": []}
            for mode in list(samples) * turns:
                call("CONFIG", "SET", "idle", mode, reply=b"OK")
                samples[mode] += latencies_us(connection, pause_s, count)
            adaptive, busy = (statistics.median(times) for times in samples.values())
            print(f"{name}_adaptive {adaptive:.0f} us\n{name}_busy {busy:.0f} us\n{name}_ratio {adaptive / busy:.2f} x")


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))
