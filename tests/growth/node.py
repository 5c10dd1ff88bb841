"""Runs probe.c under counter.c. The former describes the requests."""
import subprocess
from collections import namedtuple

Result = namedtuple("Result", "work logged reply")
Command = namedtuple("Command", "in_scripts writes complexity")

ENVIRONMENT = {
    "VALGRIND_LAUNCHER": "valgrind",  # a tool requires the variable, but uses it only for child processes
    "LD_BIND_NOW": "1",
    "MALLOC_CONF": "background_thread:false",
    # "rep movsb" would count once per byte, which looks like a jump at the size where libc switches to it.
    "GLIBC_TUNABLES": "glibc.cpu.x86_rep_movsb_threshold=0x40000000:glibc.cpu.x86_rep_stosb_threshold=0x40000000",
}


def request(verb, number=0, data=""):
    return f"{verb} {number} {len(data)}\n{data}".encode("latin-1")


def resp(words):
    return f"*{len(words)}\r\n" + "".join([f"${len(word)}\r\n{word}\r\n" for word in words])


class Node:
    def __init__(self, counter, probe):
        self.process = subprocess.Popen([counter, "--tool=counter", "-q", "--vgdb=no", "--command-line-only=yes", probe],
                                        env=ENVIRONMENT, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        idle = {result.work for result in self.run([request("send")] * 8)[4:]}
        assert len(idle) == 1 and 0 not in idle, f"the counter is not exact: an idle node costs {idle}"
        self.ping_work = min(result.work for result in self.run([request("send", 0, resp(["PING"]))] * 8))
        rows = (row.split("\t") for row in self.run([request("table")])[0].reply.splitlines())
        self.table = {name: Command(scripts == "1", writes == "1", text) for name, scripts, writes, text in rows}

    def run(self, requests):
        self.process.stdin.write(b"".join(requests) + request("flush"))
        self.process.stdin.flush()
        results = []
        for _ in requests:
            line = self.process.stdout.readline()
            assert line, f"the node has exited during {[text[:80] for text in requests[:4]]}"
            work, logged, length = map(int, line.split())
            results.append(Result(work, logged, self.process.stdout.read(length).decode("latin-1")))
        return results

    def close(self):
        self.process.stdin.close()
        assert self.process.wait() == 0, "the node has failed"
