"""The cluster and the clients of run.sh.

usage: measure.py nodes COUNT
       measure.py storm SOCKET PID CLIENTS SECONDS"""
import hashlib
import re
import socket
import subprocess
import sys
import time

SLOTS = 16384


def node_id(i: int) -> str:
    return hashlib.sha1(b"%d" % i).hexdigest()


def print_nodes(count: int) -> None:
    """Each primary has two ranges of slots. All addresses are unused ones in the lab's subnet."""
    primaries = count // 2
    for i in range(2 * primaries):
        address = f"10.77.0.{100 + i % 100}:{7000 + i}@{17000 + i}" if i else "10.77.0.1:6379@16379"
        if i >= primaries:
            print(node_id(i), address, "slave", node_id(i - primaries), 0, 0, i - primaries + 1, "connected")
            continue
        ranges = (f"{k * SLOTS // (2 * primaries)}-{(k + 1) * SLOTS // (2 * primaries) - 1}" for k in (i, primaries + i))
        print(node_id(i), address, "master" if i else "myself,master", "-", 0, 0, i + 1, "connected", *ranges)
    print(f"vars currentEpoch {primaries} lastVoteEpoch 0")


def connect(path: str) -> socket.socket:
    sock = socket.socket(socket.AF_UNIX)
    sock.settimeout(60)
    sock.connect(path)
    return sock


def replies_digest(path: str) -> str:
    """Covers RESP2 and RESP3, without the times in CLUSTER NODES."""
    with connect(path) as sock:
        commands = b"CLUSTER SLOTS\r\nCLUSTER SHARDS\r\nCLUSTER NODES\r\n"
        sock.sendall(commands + b"CLIENT REPLY SKIP\r\nHELLO 3\r\n" + commands + b"QUIT\r\n")
        replies = sock.makefile("rb").read()
    return hashlib.sha1(re.sub(rb" \d+ \d+ (?=\d+ (dis)?connected)|[$=]\d{4,}\r\n", b" ", replies)).hexdigest()[:16]


def control_cpu_s(pid: int) -> float:
    with open(f"/proc/{pid}/task/{pid}/schedstat", encoding="ascii") as file:
        return int(file.read().split()[0]) / 1e9


def calls(sock: socket.socket, command: str) -> int:
    sock.sendall(b"INFO commandstats\r\nPING\r\n")
    info = b""
    while not info.endswith(b"+PONG\r\n"):
        info += sock.recv(65536)
    found = re.search(rb"cluster\|%s:calls=(\d+)" % command.encode(), info)
    return int(found[1]) if found else 0


def storm(path: str, pid: int, command: str, clients: str, seconds: float) -> None:
    delays = []
    with connect(path) as probe, subprocess.Popen(
            ["redis-benchmark", "-s", path, "-c", clients, "-n", "1000000000", "-q", "CLUSTER", command],
            stdout=subprocess.DEVNULL) as load:
        try:
            time.sleep(0.3)
            first, cpu_s, start = calls(probe, command), control_cpu_s(pid), time.monotonic()
            while (sent := time.monotonic()) < start + seconds:
                probe.sendall(b"CLUSTER MYID\r\n")
                probe.recv(100)
                delays.append(time.monotonic() - sent)
                time.sleep(0.005)
            cpu_s, seconds = control_cpu_s(pid) - cpu_s, time.monotonic() - start
            count = max(calls(probe, command) - first, 1)
        finally:
            load.kill()
    print(f"{command}_rate {count / seconds:.0f} requests/s")
    print(f"{command}_control_per_request {cpu_s / count * 1e6:.0f} us")
    print(f"{command}_control_share {cpu_s / seconds * 100:.1f} %")
    print(f"{command}_delay_max {max(delays) * 1e3:.2f} ms")


def main() -> None:
    if sys.argv[1] == "nodes":
        print_nodes(int(sys.argv[2]))
        return
    path, pid, clients, seconds = sys.argv[2:]
    print(f"replies {replies_digest(path)} sha1")
    for command in ("slots", "shards", "nodes"):
        storm(path, int(pid), command, clients, float(seconds))


if __name__ == "__main__":
    main()
