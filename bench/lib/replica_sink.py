"""A replica that discards its data: replica_sink.py HOST PORT [--stay]

Receives a diskless full resync and prints its size in bytes and the seconds from its first byte to its last.
With --stay it then reads and acknowledges the replication stream until it is killed."""
import socket
import sys
import time


def line(sock):
    """Byte by byte: what follows belongs to others."""
    got = b""
    while not got.endswith(b"\n") or got == b"\n":
        got = sock.recv(1) if got == b"\n" else got + sock.recv(1)
    return got.strip()


def payload(sock, mark):
    room, tail, total = memoryview(bytearray(1 << 20)), b"", 0
    begun = time.monotonic()
    while tail != mark:
        count = sock.recv_into(room)
        if count == 0:
            raise SystemExit("the primary closed the connection")
        total += count
        tail = (tail + bytes(room[max(0, count - 40):count]))[-40:]
    return total - len(mark), time.monotonic() - begun


def main():
    sock = socket.create_connection((sys.argv[1], int(sys.argv[2])))
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    for words in (b"REPLCONF listening-port 1\r\n", b"REPLCONF capa eof capa psync2\r\n", b"PSYNC ? -1\r\n"):
        sock.sendall(words)
        answer = line(sock)
    offset = int(answer.split()[2])
    total, seconds = payload(sock, line(sock)[5:])
    print(total, "%.3f" % seconds, flush=True)
    if "--stay" not in sys.argv:
        return
    sock.settimeout(1)
    room, told, count = bytearray(1 << 20), 0, 1
    while count > 0:
        if time.monotonic() - told > 1:
            told = time.monotonic()
            sock.sendall(b"REPLCONF ACK %d\r\n" % offset)
        try:
            count = sock.recv_into(room)
            offset += count
        except TimeoutError:
            pass


if __name__ == "__main__":
    main()
