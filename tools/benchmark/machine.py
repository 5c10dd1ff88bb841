"""The connection to the agent of one role: server, client or replica."""
import argparse
import contextlib
import json
import os
import re
import select
import shlex
import subprocess
import sys
import tempfile
import threading
import time
from typing import Any

from tools import VERSION
from tools.benchmark.agent import PROGRAM, REPLY_MARK, REQUEST_SECONDS
from tools.benchmark.options import Failure


class Lost(Exception):
    """An agent is unreachable, which ends the run."""


class Machine:
    def __init__(self, role: str, host: str, options: argparse.Namespace) -> None:
        """Starts an agent through SSH, or on this machine if host is empty."""
        self.role, self.host, self.options = role, host, options
        self.name = host or "this machine"
        self.nic: str = getattr(options, role + "_nic")
        self.ip: str = getattr(options, role + "_ip")
        self.cpus: list[int] = getattr(options, role + "_cpus")
        self.spare: list[int] = []  # for the threads that are not lcores
        self.facts: dict[str, Any] = {}
        self.input = self.preamble = b""
        words = ["sudo", "-n"] if options.sudo and self.nic != "kernel" else []
        words += [options.remote_path] if host else [sys.executable, PROGRAM]
        words += ["--agent", str(options.timeout)]
        if host:
            words = [*shlex.split(options.ssh), "-T", "-oBatchMode=yes", f"-oConnectTimeout={options.timeout}",
                     "-oServerAliveInterval=1", f"-oServerAliveCountMax={options.timeout}", host,
                     'echo "connection $SSH_CONNECTION"; exec ' + shlex.join(words)]
        # Outside the foreground process group, SSH survives Ctrl-C, so that close() can wait for the cleanup.
        self.process = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, preexec_fn=os.setpgrp)
        self.lock = threading.Lock()  # orders the heartbeat thread's writes and the requests
        threading.Thread(target=self.beat, daemon=True).start()

    def send(self, line: str) -> None:
        assert self.process.stdin
        with self.lock, contextlib.suppress(OSError, ValueError):  # call() detects a closed connection
            self.process.stdin.write(line.encode() + b"\n")
            self.process.stdin.flush()

    def beat(self) -> None:
        while self.process.returncode is None:
            time.sleep(self.options.timeout / 8)
            self.send("")

    def call(self, *request: object) -> Any:
        assert self.process.stdout
        self.send(json.dumps(request))
        while b"\n" not in self.input.partition(REPLY_MARK)[2]:
            ready = select.select([self.process.stdout], [], [], self.options.timeout + REQUEST_SECONDS)[0]
            data = os.read(self.process.stdout.fileno(), 1 << 20) if ready else b""
            if not data and self.facts:
                raise Lost(f"lost the connection to {self.name}; the processes there stop by themselves")
            if not data:
                raise Lost(f"cannot run slotwire-benchmark on {self.name}. It must be installed there, and neither ssh "
                           "nor sudo may prompt")
            self.input += data
        self.preamble, _, rest = self.input.partition(REPLY_MARK)
        line, _, self.input = rest.partition(b"\n")
        reply = json.loads(line)
        if "error" in reply:
            raise Failure(f"on {self.name}: {reply['error']}")
        return reply["result"]

    def begin(self) -> None:
        self.facts = self.call("begin", tempfile.gettempdir() if self.role == "client" else self.options.dir, self.nic)
        if self.facts["version"] != VERSION:
            raise Failure(f"{self.name} has slotwire {self.facts['version']}, but this machine has {VERSION}")
        if self.role == "server" and not self.ip:
            match = re.search(rb"connection \S+ \d+ ([\d.]+) ", self.preamble)
            if self.host and not match:
                raise Failure(f"the SSH connection to {self.name} has no IPv4 address; give --server-ip")
            self.ip = match[1].decode() if match else "127.0.0.1"

    def shares_network(self, other: "Machine") -> bool:
        """Returns true if the traffic between the two takes the loopback."""
        return self.nic == other.nic == "kernel" and all(self.facts[k] == other.facts[k] for k in ("boot", "network"))

    def close(self) -> None:
        """Closes the agent's input, and waits for its cleanup."""
        try:
            with self.lock:
                self.process.communicate(timeout=self.options.timeout + REQUEST_SECONDS)
        except subprocess.TimeoutExpired:
            with contextlib.suppress(PermissionError):
                self.process.terminate()
