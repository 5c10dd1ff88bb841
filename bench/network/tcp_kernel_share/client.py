"""Reads large replies from two servers concurrently and prints the first server's share of the bytes in percent,
one line per round. Arguments: HOST HOST ROUNDS SECONDS."""
import selectors
import socket
import sys
import time

SIZE = 1_000_000
WARM_SECONDS = 4
GET = b"GET big\r\n"
REPLY = len(b"$%d\r\n" % SIZE) + SIZE + 2
# Requests in flight, so that neither server runs out of data. Redis copies all replies before it sends the first, so
# many more would delay its start, and the flow that starts first keeps a larger share for some seconds.
AHEAD = 3


def connect(host: str) -> socket.socket:
    for _ in range(100):
        try:
            return socket.create_connection((host, 6379), timeout=20)
        except ConnectionRefusedError:
            time.sleep(0.1)
    raise SystemExit(f"{host} does not answer")


def measure(hosts: list[str], first: int, seconds: float) -> list[int]:
    """Returns the bytes that a new connection to each host receives after the warm-up."""
    measured, total = [0, 0], [0, 0]
    with selectors.DefaultSelector() as selector:
        links = [connect(host) for host in hosts]
        for number in first, 1 - first:
            links[number].sendall(GET * AHEAD)
            selector.register(links[number], selectors.EVENT_READ, number)
        begin = time.monotonic() + WARM_SECONDS
        while (now := time.monotonic()) < begin + seconds:
            for key, _ in selector.select(1):
                number = key.data
                length = len(links[number].recv(1 << 20))
                if length == 0:
                    raise SystemExit(f"{hosts[number]} closed the connection")
                measured[number] += length if now >= begin else 0
                replies_before = total[number] // REPLY
                total[number] += length
                links[number].sendall(GET * (total[number] // REPLY - replies_before))
        for link in links:
            link.close()
    return measured


def main() -> None:
    hosts, rounds, seconds = sys.argv[1:3], int(sys.argv[3]), float(sys.argv[4])
    for host in hosts:
        with connect(host) as link:
            link.sendall(b"*3\r\n$3\r\nSET\r\n$3\r\nbig\r\n$%d\r\n%s\r\n" % (SIZE, bytes(SIZE)))
            if link.recv(100) != b"+OK\r\n":
                raise SystemExit(f"{host} did not store the value")
    for number in range(rounds):
        first, second = measure(hosts, number % 2, seconds)
        print(round(100 * first / (first + second)), flush=True)


if __name__ == "__main__":
    main()
