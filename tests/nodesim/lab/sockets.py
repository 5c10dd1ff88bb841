"""Replaces socket.socket with TCP sockets on the clients' simulated host."""
import ctypes
import errno
import io
import os
import select
import socket
import struct

from tests.nodesim.lab.library import c
from tests.nodesim.lab.threads import wait

buffer = ctypes.create_string_buffer(1 << 20)


def address_of(address):
    return struct.pack("=H", socket.AF_INET) + struct.pack("!H4s8x", address[1], socket.inet_aton(address[0]))


class Socket:
    fd, timeout, readers, closing = -1, None, 0, False

    def __init__(self, family=socket.AF_INET, *_, fd=None):
        assert family == socket.AF_INET, "only IPv4 is simulated"
        self.fd = c.os_socket(family, socket.SOCK_NONBLOCK, 0) if fd is None else fd

    def await_event(self, event):
        polled = (ctypes.c_int * 2)(self.fd, event)
        if not wait(lambda: self.fd < 0 or c.os_poll(polled, 1, 0), self.timeout):
            raise TimeoutError("timed out")

    def blocking(self, event, function, *arguments):
        while self.fd >= 0:
            if (result := function(self.fd, *arguments)) >= 0:
                return result
            if (error := ctypes.get_errno()) != errno.EAGAIN:
                raise OSError(error, os.strerror(error))
            self.await_event(event)
        raise OSError(errno.EBADF, "the socket is closed")

    def connect(self, address):
        error = ctypes.c_int()
        c.os_connect(self.fd, address_of(address), 16)
        self.await_event(select.POLLOUT)
        c.os_getsockopt(self.fd, socket.SOL_SOCKET, socket.SO_ERROR, ctypes.byref(error), None)
        if error:
            raise OSError(error.value, os.strerror(error.value))

    def bind(self, address):
        c.os_bind(self.fd, address_of(address), 16)

    def listen(self, backlog=0):
        c.os_listen(self.fd, backlog)

    def accept(self):
        return Socket(fd=self.blocking(select.POLLIN, c.os_accept4, None, None, socket.SOCK_NONBLOCK)), None

    def recv(self, size):
        return ctypes.string_at(buffer, self.blocking(select.POLLIN, c.os_read, buffer, min(size, len(buffer))))

    def recv_into(self, to):
        data = self.recv(len(to))
        to[:len(data)] = data
        return len(data)

    def sendall(self, data):
        at = 0
        while at < len(data):
            piece = bytes(data[at:at + (1 << 18)])
            at += self.blocking(select.POLLOUT, c.os_write, piece, len(piece))

    def makefile(self, mode):
        """The socket stays open until the file is closed too."""
        self.readers += 1
        return io.BufferedReader(socket.SocketIO(self, mode))

    def _decref_socketios(self):
        self.readers -= 1
        if self.closing:
            self.close()

    def settimeout(self, seconds):
        self.timeout = seconds

    def setsockopt(self, level, name, value):
        if (level, name) == (socket.SOL_SOCKET, socket.SO_LINGER):
            c.os_setsockopt(self.fd, level, name, value, len(value))

    def shutdown(self, how):
        if self.fd >= 0 and c.os_shutdown(self.fd, how) < 0:
            self.close()  # a listener, whose accept() then fails

    def close(self, *_):
        self.closing = True
        if self.fd >= 0 and self.readers == 0:
            c.os_close(self.fd)
            self.fd = -1

    def __enter__(self):
        return self

    __exit__ = __del__ = close


def install():
    socket.socket = Socket
