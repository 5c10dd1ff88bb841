"""Times GETs of one value: client.py HOST PORT BYTES CONNECTIONS SECONDS

Prints, in milliseconds, the three values of tcp-links-bench: the median of each connection's first reply (including the
handshake), and the median and 95th percentile of the later replies. Then, for the later replies: the error of the
median, the bounds of the 95th percentile, the mean, and its error. An error is half of the 95% confidence interval."""
from __future__ import annotations

import random
import socket
import statistics
import sys
import time
from collections.abc import Callable

REQUESTS = 11
CONNECTIONS_MIN = 3
DRAWS = 1000


def answer_ms(link: socket.socket, request: bytes, expected: int, began: float) -> float:
    link.sendall(request)
    got = 0
    while got < expected:
        chunk = link.recv(1 << 20)
        if not chunk:
            raise SystemExit("client.py: the server has closed the connection")
        got += len(chunk)
    return (time.monotonic() - began) * 1000


def percentile(times: list[float], percent: int) -> float:
    return sorted(times)[len(times) * percent // 100]


def interval(connections: list[list[float]], of: Callable[[list[float]], float]) -> tuple[float, float]:
    """Returns the 95% confidence interval of a statistic over all replies. The bootstrap resamples whole connections:
    a loss shrinks the congestion window, so the replies of one connection are correlated."""
    rng = random.Random(1)
    seen = sorted(of([ms for link in rng.choices(connections, k=len(connections)) for ms in link]) for _ in range(DRAWS))
    return seen[DRAWS // 40], seen[DRAWS - 1 - DRAWS // 40]


def main() -> None:
    host, port, size, connections, seconds = sys.argv[1], *map(int, sys.argv[2:6])
    request = b"*2\r\n$3\r\nGET\r\n$%d\r\nv%d\r\n" % (len(str(size)) + 1, size)
    expected = len(b"$%d\r\n" % size) + size + 2
    first: list[float] = []
    later: list[list[float]] = []
    end = time.monotonic() + seconds
    while len(first) < connections and (len(first) < CONNECTIONS_MIN or time.monotonic() < end):
        began = time.monotonic()
        with socket.create_connection((host, port), timeout=60) as link:
            first.append(answer_ms(link, request, expected, began))
            later.append([answer_ms(link, request, expected, time.monotonic()) for _ in range(REQUESTS - 1)])
    answers = [ms for link in later for ms in link]
    middle, mean = interval(later, statistics.median), interval(later, statistics.fmean)
    high = interval(later, lambda times: percentile(times, 95))
    print(f"{statistics.median(first):.0f} {statistics.median(answers):.0f} {percentile(answers, 95):.0f} "
          f"{(middle[1] - middle[0]) / 2:.0f} {high[0]:.0f} {high[1]:.0f} {statistics.fmean(answers):.0f} "
          f"{(mean[1] - mean[0]) / 2:.0f}")


if __name__ == "__main__":
    main()
