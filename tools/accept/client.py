"""A RESP client that verifies its replies, and whose every wait is bounded."""
import argparse
import errno
import os
import re
import select
import socket
import ssl
import struct
import time
from typing import List, NamedTuple, Optional, Sequence, Set, Union

from tools.accept.problems import REMEDY_CLOSED, REMEDY_CORRUPT, REMEDY_PATH, REMEDY_STALL
from tools.accept.problems import NoRoute, OutOfTime, Problem, Refusal, Stall

KB, MB = 1 << 10, 1 << 20
CHECKS_TIMEOUTS = 17  # the time for the checks, in units of --timeout; the counters and the cleanup get ATTEMPTS each
ATTEMPTS = 3  # a new connection usually reaches another lcore

Word = Union[bytes, str, int]


class Address(NamedTuple):
    ip: str
    port: int

    @property
    def family(self) -> str:
        return "IPv6" if ":" in self.ip else "IPv4"


def encode(*words: Word) -> bytes:
    parts = [word if isinstance(word, bytes) else os.fsencode(str(word)) for word in words]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%b\r\n" % (len(part), part) for part in parts)


def printable(data: bytes) -> str:
    return re.sub(r"[^ -~\n]", "?", data.decode("latin-1").replace("\r", ""))


def socket_problem(error: Exception, connected: bool) -> Problem:
    if isinstance(error, ssl.SSLError) or not isinstance(error, OSError):
        if "BAD_RECORD_MAC" in str(error):
            return Problem("a TLS record was corrupted", REMEDY_CORRUPT)
        return Problem(f"TLS failed: {error}", "Check that this is the tls-port, and --cacert, --sni and --cert.")
    if connected:
        return Problem(f"the connection was lost: {error.strerror}", REMEDY_CLOSED)
    if error.errno in (errno.ENETUNREACH, errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT):
        return NoRoute(f"this machine cannot connect: {error.strerror}", "Give it an address and a route to the node.")
    remedy = "Check the port, and that the node runs." if error.errno == errno.ECONNREFUSED else REMEDY_PATH
    return Problem(f"cannot connect: {error.strerror}", remedy)


class Connection:
    """A non-blocking RESP2 client. Network.complete() sends its requests and reads its replies."""

    def __init__(self, address: Address, options: argparse.Namespace, receive_buffer: int) -> None:
        self.address, self.options = address, options
        self.state = "connecting"
        self.output, self.input = bytearray(), bytearray()
        self.expected: List[Optional[bytes]] = []  # for each outstanding request; None accepts any reply
        self.reply = b""  # the latest one
        self.handshake_events = select.POLLOUT
        self.read_at = self.read_pause = 0.0  # for a slow reader
        self.long_pause = 0.0  # taken once, within a reply, so that the window closes however late that reply begins
        family, _, _, _, target = socket.getaddrinfo(*address, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)[0]
        self.socket = socket.socket(family)
        self.socket.setblocking(False)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if receive_buffer:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
        self.connect_error = self.socket.connect_ex(target)
        if options.user or options.password:
            self.request(["AUTH"] + ([options.user] if options.user else []) + [options.password], b"OK")

    def request(self, words: Sequence[Word], expected: Optional[bytes] = None) -> None:
        self.output += encode(*words)
        self.expected.append(expected)

    def close(self) -> None:
        if self.expected and self.socket.fileno() >= 0:  # a reset, so that the kernel sends no write after the cleanup
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.socket.close()

    def events(self) -> int:
        if self.state != "open":
            return self.handshake_events
        return (select.POLLOUT if self.output else 0) | (select.POLLIN if time.monotonic() >= self.read_at else 0)

    def advance(self) -> None:
        try:
            if self.state == "connecting":
                self.finish_connect()
            if self.state == "handshake" and isinstance(self.socket, ssl.SSLSocket):
                self.socket.do_handshake()
            self.state = "open"
            self.receive()  # first, because an error reply explains why the node has closed the connection
            if self.output:
                del self.output[:self.socket.send(self.output[:256 * KB])]
        except ssl.SSLWantReadError:
            self.handshake_events = select.POLLIN
        except (ssl.SSLWantWriteError, BlockingIOError):
            self.handshake_events = select.POLLOUT
        except (OSError, ssl.CertificateError) as error:  # the latter is no OSError in Python 3.6
            raise socket_problem(error, self.state != "connecting")

    def finish_connect(self) -> None:
        code = self.connect_error
        if code == errno.EINPROGRESS:
            code = self.socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        if code:
            raise OSError(code, os.strerror(code))
        self.state = "handshake"
        if self.options.context:
            self.socket = self.options.context.wrap_socket(self.socket, do_handshake_on_connect=False,
                                                           server_hostname=self.options.sni or self.options.host)

    def receive(self) -> None:
        if time.monotonic() < self.read_at:
            return
        try:
            data = self.socket.recv(16 * KB if self.read_pause else 256 * KB)  # at least a whole TLS record
        except (ssl.SSLWantReadError, BlockingIOError):
            return
        if not data:
            raise Problem("the node closed the connection", REMEDY_CLOSED)
        self.read_at = time.monotonic() + self.read_pause
        self.input += data
        while self.input and self.take_reply():
            pass
        if self.input and self.long_pause:
            self.read_at, self.long_pause = time.monotonic() + self.long_pause, 0.0

    def take_reply(self) -> bool:
        """Checks and removes the first reply. Returns False if it is incomplete.

        No message quotes unexpected bytes, because they may be another client's data."""
        garbage = Problem("a reply is not valid RESP", "If this is the node's port: " + REMEDY_CORRUPT)
        end = self.input.find(b"\r\n", 0, 4 * KB)
        if not self.expected or self.input[0] not in b"+-:$" or (end < 0 and len(self.input) >= 4 * KB):
            raise garbage
        if end < 0:
            return False
        kind, reply = self.input[:1], bytes(self.input[1:end])
        if kind == b"$" and reply != b"-1":
            if not reply.isdigit() or int(reply) > self.options.max_size + 16 * MB:
                raise garbage
            start, end = end + 2, end + 2 + int(reply)
            if len(self.input) < end + 2:
                return False
            if self.input[end:end + 2] != b"\r\n":
                raise garbage
            reply = bytes(self.input[start:end])
        del self.input[:end + 2]
        self.reply, expected = reply, self.expected.pop(0)
        if kind == b"-":  # an unknown command is quoted with its arguments, which may be the password
            raise Refusal(printable(reply).split(", with args")[0][:160])
        if expected is not None and reply != expected:
            at = next((i for i, (a, b) in enumerate(zip(reply, expected)) if a != b), min(len(reply), len(expected)))
            raise Problem(f"a reply of {len(expected)} bytes is wrong from byte {at}", REMEDY_CORRUPT)
        return True


class Network:
    """Owns the connections, and bounds every wait by --timeout and by a deadline."""

    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.connections: List[Connection] = []
        self.reached: Set[Address] = set()
        self.stall_remedy = REMEDY_STALL  # until a check finds the cause
        self.allow(CHECKS_TIMEOUTS)

    def allow(self, timeouts: int) -> None:
        self.deadline = time.monotonic() + (timeouts + 0.5) * self.options.timeout

    def open(self, address: Address, receive_buffer: int = 0) -> Connection:
        try:
            self.connections.append(Connection(address, self.options, receive_buffer))
        except OSError as error:
            raise socket_problem(error, False)
        return self.connections[-1]

    def close_all(self) -> None:
        while self.connections:
            self.connections.pop().close()

    def complete(self, connections: Sequence[Connection]) -> None:
        """Returns when the connections have received all replies."""
        progress = time.monotonic()
        while True:
            waiting = {c.socket.fileno(): c for c in connections if c.expected}
            if not waiting:
                self.reached.update(c.address for c in connections)
                return
            now = time.monotonic()  # before the poll, so that a pause of this process is not blamed on the node
            poll = select.poll()
            for descriptor, connection in waiting.items():
                poll.register(descriptor, connection.events())
            for descriptor, _ in poll.poll(2 if connections[0].read_pause else 100):
                waiting[descriptor].advance()
                progress = time.monotonic()
            if now > progress + self.options.timeout:
                share = f" on {len(waiting)} of {len(connections)} connections" if len(connections) > 1 else ""
                remedy = self.stall_remedy if connections[0].address in self.reached else REMEDY_PATH
                raise Stall(f"no answer{share} for {self.options.timeout:g} s", remedy)
            if now > self.deadline:
                raise OutOfTime("the test ran out of time", "Fix earlier failures. On a slow path, raise --timeout.")

    def call(self, connection: Connection, words: Sequence[Word], expected: Optional[bytes] = None) -> bytes:
        connection.request(words, expected)
        self.complete([connection])
        return connection.reply

    def ask(self, address: Address, *words: Word) -> bytes:
        """Runs a command on a new connection, and on others if that one stalls."""
        stalls: List[Stall] = []
        while len(stalls) < ATTEMPTS:
            connection = self.open(address)
            try:
                return self.call(connection, words)
            except Stall as stall:
                stalls.append(stall)
            except OutOfTime:
                if not stalls:
                    raise
                break
            finally:
                connection.close()
        raise stalls[-1]
