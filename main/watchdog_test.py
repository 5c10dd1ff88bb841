#!/usr/bin/env python3
"""watchdog_test.py NODE: the node serves systemd's watchdog, except while an lcore hangs. Needs no root."""
import ctypes
import os
import pathlib
import socket
import subprocess
import sys
import tempfile
import time

PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT = 17, 0x4206, 0x4207
WAIT_ALL = 0x40000000
PATIENCE_S = 60
SKIPPED = 77


def ptrace(request: int, thread: int) -> bool:
    return bool(ctypes.CDLL(None).ptrace(ctypes.c_long(request), ctypes.c_long(thread), None, None) == 0)


def lcore_thread(pid: int) -> int:
    return next(int(task.name) for task in pathlib.Path(f"/proc/{pid}/task").iterdir()
                if "worker" in (task / "comm").read_text())


def receives(systemd: socket.socket, text: str, seconds: float) -> bool:
    systemd.settimeout(seconds)
    try:
        while text not in systemd.recv(4096).decode():
            continue
    except (socket.timeout, BlockingIOError):
        return False
    return True


def drain(systemd: socket.socket) -> None:
    while receives(systemd, "", 0):
        continue


def await_log(log: pathlib.Path, text: str, start: int) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while text not in log.read_text()[start:]:
        assert time.monotonic() < deadline, f"the log lacks {text!r}"
        time.sleep(0.05)


def check_hang(systemd: socket.socket, log: pathlib.Path, thread: int) -> None:
    """Stops one thread with ptrace, which a signal cannot do."""
    try:
        assert ptrace(PTRACE_INTERRUPT, thread)
        os.waitpid(thread, WAIT_ALL)
        deadline = time.monotonic() + PATIENCE_S
        while receives(systemd, "WATCHDOG=1", 1):
            assert time.monotonic() < deadline, "the watchdog is served although the lcore hangs"
        await_log(log, "lcore 0 is stalled", 0)
    finally:
        ptrace(PTRACE_DETACH, thread)
    assert receives(systemd, "WATCHDOG=1", PATIENCE_S), "the watchdog is not served after the hang"


def check_script(systemd: socket.socket, log: pathlib.Path, path: str) -> None:
    with socket.socket(socket.AF_UNIX) as client:
        start = len(log.read_text())
        client.connect(path)
        client.sendall(b'EVAL "while true do end" 0\r\n')
        await_log(log, "Slow script detected", start)
        drain(systemd)
        assert receives(systemd, "WATCHDOG=1", PATIENCE_S), "a long script counts as a hang"


def main() -> int:
    with tempfile.TemporaryDirectory() as directory, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        log = pathlib.Path(directory, "log")
        systemd.bind(directory + "/notify")
        node = subprocess.Popen(
            [sys.argv[1], "--nic", f"memif:{directory}/memif,server", "--ip", "10.77.0.1/24", "--hugepages", "no",
             "--packet-buffers", "4096", "--dir", directory, "--logfile", str(log), "--supervised", "systemd",
             "--unixsocket", directory + "/socket", "--busy-reply-threshold", "1500"],
            env=dict(os.environ, NOTIFY_SOCKET=directory + "/notify", WATCHDOG_USEC="400000"), stdout=subprocess.DEVNULL)
        try:
            assert receives(systemd, "READY=1", PATIENCE_S) and receives(systemd, "WATCHDOG=1", PATIENCE_S)
            with socket.socket(socket.AF_UNIX) as client:  # an lcore that has never run does not count as stalled
                client.connect(directory + "/socket")
                for _ in range(2):
                    client.sendall(b"PING\r\n")
                    assert client.recv(7) == b"+PONG\r\n"
            thread = lcore_thread(node.pid)
            if not ptrace(PTRACE_SEIZE, thread):
                print("skipped: ptrace is not permitted")
                return SKIPPED
            check_hang(systemd, log, thread)
            check_script(systemd, log, directory + "/socket")
            assert ptrace(PTRACE_SEIZE, thread)
            check_hang(systemd, log, thread)  # the script is still running, and must not hide the hang
        finally:
            for guard in subprocess.run(["pgrep", "-P", str(node.pid)], capture_output=True, check=False).stdout.split():
                os.kill(int(guard), 9)  # it would write a file into the directory that is being removed
            node.kill()
            node.wait()
    return 0


sys.exit(main())
