#!/usr/bin/env python3
"""supervised_test.py NODE: the notifications that systemd receives from startup to SIGTERM. Needs no root."""
import contextlib
import os
import signal
import socket
import subprocess
import sys
import tempfile


def populate(path: str) -> None:
    """A save is reported only if a tick falls into it, so it must take a while."""
    value = os.urandom(1 << 20)
    with socket.socket(socket.AF_UNIX) as client:
        client.connect(path)
        for key in range(64):
            client.sendall(b"*3\r\n$3\r\nSET\r\n$2\r\n%02d\r\n$%d\r\n%b\r\n" % (key, len(value), value))
            assert client.recv(64) == b"+OK\r\n"


def main() -> int:
    with tempfile.TemporaryDirectory() as directory, \
            socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        notify = directory + "/notify"
        systemd.bind(notify)
        systemd.settimeout(120)
        # A supervised node stays in the foreground, even with daemonize yes.
        node = subprocess.Popen(
            [sys.argv[1], "--nic", f"memif:{directory}/memif,server", "--ip", "10.77.0.1/24", "--hugepages", "no",
             "--packet-buffers", "4096", "--dir", directory, "--logfile", directory + "/log", "--save", "3600 1",
             "--supervised", "auto", "--daemonize", "yes", "--pidfile", "/no/such/directory/pid",
             "--unixsocket", directory + "/socket"],
            env=dict(os.environ, NOTIFY_SOCKET=notify), stdout=subprocess.DEVNULL)
        try:
            message = ""
            while "READY=1" not in message:
                message = systemd.recv(4096).decode()
            populate(directory + "/socket")
            # The final save fails, because a directory has the file's name: the node keeps running.
            os.mkdir(directory + "/dump.rdb")
            systemd.settimeout(1)
            while "STATUS=Saving" not in message:  # a quick failure is not reported at all
                node.send_signal(signal.SIGTERM)
                with contextlib.suppress(socket.timeout):
                    message = systemd.recv(4096).decode()
            systemd.settimeout(120)
            message = systemd.recv(4096).decode()
            if message != "STATUS=Ready to accept connections":
                print(f"FAILED: after a failed save systemd received {message!r}")
                return 1
            os.rmdir(directory + "/dump.rdb")
            node.send_signal(signal.SIGTERM)
            while "STOPPING=1" not in message:
                message = systemd.recv(4096).decode()
            code = node.wait(120)
        finally:
            node.kill()
        with open(directory + "/log", encoding="utf-8") as log:
            text = log.read()
        # A sanitizer changes the exit code, because it reports EAL's allocations as leaks.
        if (code != 0 and "ASAN_OPTIONS" not in os.environ) or "can't write pidfile" not in text:
            print(f"FAILED: exit code {code}, log:\n{text}")
            return 1
        print("systemd was notified of startup and shutdown")
        return 0


sys.exit(main())
