"""Counts the page faults of a node's threads while its data set grows. The node must run on this host."""
import time
from pathlib import Path

from tests.lib.resp import encode
from tests.lib.stock import info

MB = 1 << 20
BATCH_BYTES = 64 << 10
NUMBER, BATCH_NUMBER = b"#" * 12, b"#" * 8
MINOR_FAULTS_FIELD = 7  # of /proc/PID/stat, after the name


def thread_faults(pid, name):
    """Returns the page faults of the threads whose names start with name, or None if there is no such thread."""
    counts = []
    for thread in Path(f"/proc/{pid}/task").iterdir():
        before, _, after = (thread / "stat").read_text().rpartition(")")
        if before.partition("(")[2].startswith(name):
            counts.append(int(after.split()[MINOR_FAULTS_FIELD]))
    return sum(counts) if counts else None


def used_bytes(client):
    return int(info(client, "memory")["used_memory"])


class Loader:
    """Repeats a command whose reply is one line. Each time, it replaces NUMBER in the arguments by a new number."""

    def __init__(self, client, command):
        request = encode(command)
        self.client, self.count, self.batches = client, max(1, BATCH_BYTES // len(request)), 0
        self.batch = b"".join(request.replace(NUMBER, BATCH_NUMBER + b"%04d" % i) for i in range(self.count))

    def send_batch(self):
        self.client.send_raw(self.batch.replace(BATCH_NUMBER, b"%08d" % self.batches))
        self.batches += 1
        lines = 0
        while lines < self.count:
            replies = self.client.sock.recv(65536)
            assert replies and b"-" not in replies, replies[-200:]
            lines += replies.count(b"\n")

    def grow(self, size, bytes_per_second, after_megabyte=lambda: None):
        """Adds at least size bytes to used_memory. It does not catch up after a delay, so the rate is an upper bound."""
        used = used_bytes(self.client)
        end = used + size
        while used < end:
            start = time.monotonic()
            for _ in range(MB // BATCH_BYTES):
                self.send_batch()
            before, used = used, used_bytes(self.client)
            after_megabyte()
            time.sleep(max(0, start + (used - before) / bytes_per_second - time.monotonic()))
