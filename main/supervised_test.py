#!/usr/bin/env python3
"""supervised_test.py NODE: what systemd hears of a node from the start to SIGTERM. Needs no rights."""
import contextlib
import os
import signal
import socket
import subprocess
import sys
import tempfile


def main() -> int:
    with tempfile.TemporaryDirectory() as folder, \
            socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        notify = folder + "/notify"
        systemd.bind(notify)
        systemd.settimeout(120)
        # Who is supervised stays in the foreground, whatever daemonize says.
        node = subprocess.Popen(
            [sys.argv[1], "--nic", f"memif:{folder}/memif,server", "--ip", "10.77.0.1/24", "--hugepages", "no",
             "--packet-buffers", "4096", "--dir", folder, "--logfile", folder + "/log", "--save", "3600 1",
             "--supervised", "auto", "--daemonize", "yes", "--pidfile", "/no/such/folder/pid"],
            env=dict(os.environ, NOTIFY_SOCKET=notify), stdout=subprocess.DEVNULL)
        try:
            heard = ""
            while "READY=1" not in heard:
                heard = systemd.recv(4096).decode()
            # The final save fails, because a directory has the file's name: the node stays.
            os.mkdir(folder + "/dump.rdb")
            systemd.settimeout(1)
            while "STATUS=Saving" not in heard:  # a quick failure is not reported at all
                node.send_signal(signal.SIGTERM)
                with contextlib.suppress(socket.timeout):
                    heard = systemd.recv(4096).decode()
            systemd.settimeout(120)
            heard = systemd.recv(4096).decode()
            if heard != "STATUS=Ready to accept connections":
                print(f"FAILED: after a failed save systemd is told {heard!r}")
                return 1
            os.rmdir(folder + "/dump.rdb")
            node.send_signal(signal.SIGTERM)
            while "STOPPING=1" not in heard:
                heard = systemd.recv(4096).decode()
            code = node.wait(120)
        finally:
            node.kill()
        with open(folder + "/log", encoding="utf-8") as log:
            text = log.read()
        # A sanitizer has its own opinion of what EAL leaves behind.
        if (code != 0 and "ASAN_OPTIONS" not in os.environ) or "can't write pidfile" not in text:
            print(f"FAILED: exit code {code}, log:\n{text}")
            return 1
        print("systemd heard of the start and the end")
        return 0


sys.exit(main())
