"""Debian's dnsmasq as the DHCP server and IPv6 router of a lab. It serves only the lab's bridge, and no DNS."""
import os
import subprocess

from tests.lib.cluster import Failed, within


class Dnsmasq:
    """A context manager. The server keeps its leases only in memory."""

    def __init__(self, *options):
        self.log_path = os.path.join(os.environ["LAB_DIR"], "dnsmasq.log")
        with open(self.log_path, "w", encoding="utf-8") as log:
            self.process = subprocess.Popen(
                ["dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--port=0", "--interface=br0", "--bind-interfaces",
                 "--except-interface=lo", "--dhcp-authoritative", "--no-ping", "--leasefile-ro", *options], stderr=log)

    def log(self):
        with open(self.log_path, encoding="utf-8") as log:
            return log.read()

    def __enter__(self):
        within(60, "dnsmasq starts", lambda: "started" in self.log() or self.process.poll() is not None)
        if self.process.poll() is not None:
            raise Failed(self.log())
        return self

    def __exit__(self, failure, *_):
        self.process.kill()
        self.process.wait()
        if failure:
            print("--- dnsmasq\n" + self.log(), flush=True)
