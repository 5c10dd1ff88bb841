#!/usr/bin/env python3
"""log_output_test.py NODE: log-format and the system log, on a real node. Needs no root.

The test runs in its own mount namespace with a private /dev, so /dev/log is a socket of the test.
"""
import contextlib
import json
import os
import pathlib
import random
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
from typing import Callable, Iterator

PATIENCE_S = 60
SKIPPED = 77
UNSHARE = ["unshare", "--map-root-user", "--mount", "--net"]
LOGFMT = re.compile(r'pid=\d+ role=(\w+) timestamp="([^"]+)" level=(\w+) message=("(?:[^"\\]|\\.)*")')


def wait_for(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.02)


def replace_dev(directory: str) -> None:
    subprocess.run(["mount", "-t", "tmpfs", "none", directory], check=True)
    for name in "null", "zero", "random", "urandom":
        pathlib.Path(directory, name).touch()
        subprocess.run(["mount", "--bind", f"/dev/{name}", f"{directory}/{name}"], check=True)
    subprocess.run(["mount", "--no-mtab", "--move", directory, "/dev"], check=True)
    assert not os.path.lexists("/dev/log")


class Node:
    """A node that logs to its standard output."""

    def __init__(self, directory: str, options: tuple[str, ...]) -> None:
        self.output = pathlib.Path(directory, "output")
        self.socket = directory + "/socket"
        with self.output.open("wb") as output:
            self.process = subprocess.Popen(
                [sys.argv[1], "--nic", f"memif:{directory}/memif,server", "--ip", "10.77.0.1/24", "--hugepages", "no",
                 "--packet-buffers", "4096", "--dir", directory, "--unixsocket", self.socket, "--save", "", *options],
                stdout=output, env=dict(os.environ, TZ="XXX-5:30"))

    def call(self, *words: str | bytes) -> bytes:
        arguments = [word.encode() if isinstance(word, str) else word for word in words]
        with socket.socket(socket.AF_UNIX) as client:
            client.settimeout(PATIENCE_S)
            client.connect(self.socket)
            client.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(a), a) for a in arguments))
            client.shutdown(socket.SHUT_WR)
            return client.makefile("rb").read()

    def await_output(self, text: str) -> None:
        wait_for(text, lambda: text.encode() in self.output.read_bytes())

    def log(self, *messages: str | bytes) -> None:
        """The last message must be unique and printable."""
        self.call("EVAL", "for _, text in ipairs(ARGV) do redis.log(redis.LOG_WARNING, text) end", "0", *messages)
        self.await_output(str(messages[-1]))

    def lines(self) -> list[str]:
        """Fails on invalid UTF-8."""
        return self.output.read_bytes().decode().split("\n")[:-1]

    def kill_guard(self) -> None:
        """It would write a file into the directory that is being removed."""
        children = subprocess.run(["pgrep", "-P", str(self.process.pid)], capture_output=True, check=False)
        for guard in children.stdout.split():
            os.kill(int(guard), signal.SIGKILL)


@contextlib.contextmanager
def running_node(*options: str) -> Iterator[Node]:
    with tempfile.TemporaryDirectory() as directory:
        node = Node(directory, options)
        try:
            node.await_output("Ready to accept connections")
            yield node
        except BaseException:
            print(node.output.read_bytes()[-3000:].decode(errors="replace"))
            raise
        finally:
            if node.process.poll() is None:
                node.kill_guard()
                node.process.kill()
            node.process.wait()


@contextlib.contextmanager
def system_logger() -> Iterator[socket.socket]:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as logger:
        logger.bind("/dev/log")
        logger.settimeout(PATIENCE_S)
        try:
            yield logger
        finally:
            os.unlink("/dev/log")


def receive(logger: socket.socket, text: str) -> str:
    while text not in (message := logger.recv(4096).decode(errors="replace")):
        continue
    return message


def check_formats(node: Node) -> None:
    rng = random.Random(int(os.environ.get("SLOTWIRE_SEED") or 1))
    noise = [bytes(rng.randrange(1, 256) for _ in range(rng.choice((3, 50, 2000)))) for _ in range(100)]
    noise += [b"\xff" * 2000, "\u20ac".encode() * 700, b'"' * 2000]
    text = 'a "quoted" \\ \u00e4\U0001f600'
    node.log(*noise, text, "json ends")
    records = [json.loads(line) for line in node.lines()]
    assert all(list(record) == ["pid", "role", "timestamp", "level", "message"] for record in records)
    assert any(record["message"].startswith("port ") for record in records), "the startup report is missing"
    found = [[record[name] for name in ("pid", "role", "level")] for record in records if record["message"] == text]
    assert found == [[node.process.pid, "primary", "warning"]], records[-3:]
    assert re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}\+05:30", records[-1]["timestamp"]), records[-1]

    assert node.call("CONFIG", "SET", "log-format", "logfmt", "log-timestamp-format", "milliseconds") == b"+OK\r\n"
    node.log("logfmt starts")
    start = len(node.lines())
    node.call("REPLICAOF", "10.77.0.2", "6379")
    node.log(*noise, text, "logfmt ends")
    matches = [LOGFMT.fullmatch(line) for line in node.lines()[start:]]
    assert len(matches) > len(noise) and all(matches)
    role, timestamp, level = next(m.groups()[:3] for m in matches if m and json.loads(m[4]) == text)
    assert (role, level) == ("replica", "warning") and abs(int(timestamp) / 1000 - time.time()) < 600


def check_syslog(node: Node) -> None:
    """The logger is absent at first, then stops reading, and then restarts."""
    def dropped() -> int:
        return int(re.findall(rb"syslog_lines_dropped:(\d+)", node.call("INFO"))[0])

    node.await_output("Cannot send to the system logger at /dev/log: No such file or directory")
    with system_logger() as logger:
        node.log("first\nline", "first ends")
        message = receive(logger, "first?line")
        assert re.fullmatch(rf"<156>\w\w\w [ \d]\d \d\d:\d\d:\d\d cache\[{node.process.pid}\]: first\?line", message), message
        before = dropped()
        for i in range(10):
            node.log(*["x" * 900] * 100, f"flood {i}")
        assert dropped() > before
        assert node.output.read_bytes().count(b"x" * 900) == 1000
    with system_logger() as logger:
        node.log("after the restart")
        receive(logger, "after the restart")


def check_crash(node: Node) -> None:
    node.call("CONFIG", "SET", "log-format", "json")
    node.log("before the crash")
    start = len(node.lines())
    with system_logger() as logger:
        node.kill_guard()
        node.process.send_signal(signal.SIGABRT)
        node.process.wait(PATIENCE_S)
        receive(logger, "BUG REPORT START")
    messages = [json.loads(line)["message"] for line in node.lines()[start:]]
    assert "syslog-ident cache" in messages and messages[-1] == "=== SLOTWIRE BUG REPORT END ===", messages


def check_invalid_directives() -> None:
    for name, value in ("syslog-enabled", "true"), ("syslog-facility", "mail"):
        done = subprocess.run([sys.argv[1], "--test-config", "--nic", "tap:sw0", "--ip", "10.77.0.1/24", "--" + name, value],
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        assert done.returncode != 0 and name in done.stdout and "must be" in done.stdout, done.stdout


def main() -> int:
    if sys.argv[2:] != ["--inside"]:
        # Ubuntu permits the namespace, but no capabilities in it.
        if subprocess.run([*UNSHARE, "mount", "-t", "tmpfs", "none", "/tmp"], check=False).returncode != 0:
            print("skipped: user namespaces are not permitted")
            return SKIPPED
        return subprocess.run([*UNSHARE, sys.executable, *sys.argv, "--inside"], check=False).returncode
    with tempfile.TemporaryDirectory() as directory:
        replace_dev(directory)
    with running_node("--log-format", "json", "--log-timestamp-format", "iso8601", "--syslog-enabled", "yes",
                      "--syslog-ident", "cache", "--syslog-facility", "local3") as node:
        check_formats(node)
        check_syslog(node)
        check_crash(node)
    check_invalid_directives()
    return 0


sys.exit(main())
