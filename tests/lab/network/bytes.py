#!/usr/bin/env python3
"""Kernel TCP as the peer: bytes go in by SET and come back by GET, exact, over a port that loses, reorders,
duplicates and damages frames (nic-fault of the node). usage: bytes.py HOST MEGABYTES [damaged]
damaged: fails unless both ends have met damaged segments, too"""
import hashlib
import random
import re
import sys
import threading
import time

from tests.lib.cases import variant
from tests.lib.resp import Client

CHUNK = 1 << 20
STREAMS = 4


def transfer(host, index, chunks, failures):
    try:
        rng = random.Random(index)
        c = Client(host, timeout=240)
        sums = []
        for i in range(chunks):
            data = rng.randbytes(CHUNK - rng.randrange(1000))
            sums.append(hashlib.sha256(data).digest())
            if c.call("SET", "bytes:%d:%d" % (index, i), data) != b"OK":
                raise RuntimeError("SET refused")
        for i in range(chunks):
            back = c.call("GET", "bytes:%d:%d" % (index, i))
            if hashlib.sha256(back).digest() != sums[i]:
                raise RuntimeError("chunk %d came back changed (%d bytes)" % (i, len(back)))
        c.close()
    except Exception as e:  # a thread's failure must end the test
        failures.append("stream %d: %r" % (index, e))


def damaged_here():
    """Segments that this network's kernel has dropped for their checksum."""
    with open("/proc/self/net/snmp") as f:
        names, values = [line.split() for line in f if line.startswith("Tcp:")]
    return int(values[names.index("InCsumErrors")])


def damaged_there(host):
    info = Client(host, timeout=60).call("INFO", "slotwire").decode()
    return int(re.search(r"^net_rx_l4_checksum_bad:(\d+)", info, re.M).group(1))


def main():
    host, megabytes = sys.argv[1], int(sys.argv[2])
    failures = []
    threads = [threading.Thread(target=transfer, args=(host, i, megabytes // STREAMS, failures)) for i in range(STREAMS)]
    start = time.time()
    for t in threads:
        t.start()
    for t in threads:
        t.join()
    print("%d MiB each way in %.1f s" % (megabytes, time.time() - start))
    if variant(sys.argv[3:], "damaged"):
        here, there = damaged_here(), damaged_there(host)
        print("damaged segments dropped: %d by the kernel, %d by the node" % (here, there))
        if here == 0 or there == 0:
            failures.append("no damaged segments: nothing tested")
    if failures:
        print("\n".join(failures))
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
