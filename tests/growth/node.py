"""Runs probe.c under counter.c. The former describes the requests."""
import os
import socket
import subprocess
import tempfile
from collections import namedtuple

Result = namedtuple("Result", "work logged rollbacks reply")
Command = namedtuple("Command", "in_scripts writes variadic complexity")

ENVIRONMENT = {
    "VALGRIND_LAUNCHER": "valgrind",  # a tool requires the variable, but uses it only for child processes
    "LD_BIND_NOW": "1",
    # "rep movsb" would count once per byte, which looks like a jump at the size where libc switches to it.
    "GLIBC_TUNABLES": "glibc.cpu.x86_rep_movsb_threshold=0x40000000:glibc.cpu.x86_rep_stosb_threshold=0x40000000",
}


def counted(counter, program):
    return [counter, "--tool=counter", "-q", "--vgdb=no", "--command-line-only=yes", program]


def request(verb, number=0, data=""):
    return f"{verb} {number} {len(data)}\n{data}".encode("latin-1")


def resp(words):
    return f"*{len(words)}\r\n" + "".join([f"${len(word)}\r\n{word}\r\n" for word in words])


class Node:
    def __init__(self, counter, probe):
        self.input, self.input_bytes = tempfile.TemporaryFile(), 0
        self.socket, other_end = socket.socketpair()
        self.output = self.socket.makefile("rb")
        self.process = subprocess.Popen(counted(counter, probe), env=ENVIRONMENT, stdin=self.input, stdout=other_end)
        other_end.close()
        idle = {result.work for result in self.run([request("send")] * 8)[4:]}
        assert len(idle) == 1 and 0 not in idle, f"the counter is not exact: an idle node costs {idle}"
        self.ping_work = min(result.work for result in self.run([request("send", 0, resp(["PING"]))] * 8))
        rows = (row.split("\t") for row in self.run([request("table")])[0].reply.splitlines())
        self.table = {name: Command(scripts == "1", writes == "1", variadic == "1", text)
                      for name, scripts, writes, variadic, text in rows}

    def run(self, requests):
        batch = b"".join(requests) + request("flush")
        written = os.pwrite(self.input.fileno(), batch, self.input_bytes)
        assert written == len(batch), "the temporary directory is full"
        self.input_bytes += written
        self.socket.sendall(b".")
        results = []
        for _ in requests:
            line = self.output.readline()
            assert line, f"the node has exited during {[text[:80] for text in requests[:4]]}"
            work, logged, rollbacks, length = map(int, line.split())
            results.append(Result(work, logged, rollbacks, self.output.read(length).decode("latin-1")))
        return results

    def close(self):
        self.socket.shutdown(socket.SHUT_WR)
        assert self.process.wait() == 0, "the node has failed"
