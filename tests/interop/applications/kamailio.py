#!/usr/bin/python3
"""Runs Kamailio with its registrations in the node. They must survive a Kamailio restart and last until they are
removed or expire.

usage: kamailio.py HOST PORT"""
import os
import re
import socket
import sys

from tests.interop.applications.started import Started
from tests.lib.resp import Client
from tests.lib.stock import wait_for

SIP = ("127.0.0.1", 5060)


class Phone:
    """A SIP user agent, sip:NAME@lab, with its own UDP port."""

    def __init__(self, name):
        self.name, self.sequence = name, 0
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind(("127.0.0.1", 0))
        self.socket.settimeout(1)
        self.address = "sip:%s@127.0.0.1:%d" % (name, self.socket.getsockname()[1])

    def request(self, method, user, *headers):
        """Sends a request and returns the status code and the contact addresses. Retries, because UDP is unreliable."""
        self.sequence += 1
        to = "sip:%s@lab" % user
        text = "\r\n".join([
            "%s %s SIP/2.0" % (method, "sip:lab" if method == "REGISTER" else to),
            "Via: SIP/2.0/UDP %s:%d;branch=z9hG4bK%s%d" % (*self.socket.getsockname(), self.name, self.sequence),
            "From: <sip:%s@lab>;tag=%s" % (self.name, self.name), "To: <%s>" % to, "Call-ID: %s" % self.name,
            "CSeq: %d %s" % (self.sequence, method), "Max-Forwards: 70", *headers, "Content-Length: 0", "", ""])
        for _ in range(30):
            self.socket.sendto(text.encode(), SIP)
            try:
                answer = self.socket.recv(65536).decode()
            except (socket.timeout, ConnectionRefusedError):
                continue
            if "CSeq: %d %s" % (self.sequence, method) in answer:
                return int(answer.split()[1]), re.findall(r"<?(sip:[^>;\s]+)", "".join(re.findall("Contact:.*", answer)))
        raise SystemExit("FAIL: no answer to %s" % method)

    def register(self, seconds):
        code, addresses = self.request("REGISTER", self.name, "Contact: <%s>" % self.address, "Expires: %d" % seconds)
        assert code == 200
        return addresses

    def call(self, user):
        return self.request("INVITE", user)

    def finds(self, other):
        """Calls other until the registrar redirects to its address. Prints any other response."""
        def found():
            answer = self.call(other.name)
            if answer != (302, [other.address]):
                print(answer)
            return answer == (302, [other.address])
        wait_for("%s finds %s" % (self.name, other.name), found)


def kamailio(server):
    directory = os.path.dirname(os.path.abspath(__file__))
    return Started("kamailio", "-DD", "-f", os.path.join(directory, "kamailio.cfg"), "-Y", directory, "-A", 'SERVER="redis://%s/5"' % server)


def main():
    host, port = sys.argv[1:]
    client = Client(host, int(port))
    client.call("SELECT", "5")
    client.call("FLUSHDB")
    client.call("HSET", "version:entry::location", "table_name", "location", "table_version", "9")
    anna, bert, carl = (Phone(name) for name in ("anna", "bert", "carl"))
    with kamailio("%s:%s" % (host, port)) as first:
        assert carl.call("anna") == (404, [])
        anna.register(1000)
        bert.register(1000)
        carl.finds(anna)
        assert first.end() == 0
    print("callers find who has registered")
    with kamailio("%s:%s" % (host, port)) as second:
        carl.finds(anna)
        assert bert.register(0) == []
        assert carl.call("bert") == (404, [])
        carl.register(1)
        wait_for("a registration runs out", lambda: anna.call("carl") == (404, []))
        # Kamailio stops returning an expired registration slightly before it deletes it.
        wait_for("only anna is left", lambda: len(client.call("KEYS", "location:entry::*")) == 1)
        assert second.end() == 0
    print("after a restart, too, until the registration is taken back or runs out")


main()
