"""Checks throughout the fault test that one site at most accepts writes, and that no standby drops data that is only lost at
its source. Unlike the clients, it covers the third site and the time between the episodes."""
import itertools
import threading
import time
from contextlib import closing, contextmanager, suppress

from tests.lab.nemesis.shards import UNAVAILABLE, address
from tests.lab.nemesis.standby_clients import TAGS
from tests.lab.nemesis.standby_tool import servers
from tests.lib.cluster import Failed
from tests.lib.resp import Client, Error


class Monitor:
    def __init__(self, sites):
        self.sites, self.findings, self.stopping = sites, [], False
        self.excused = set()  # "two writers" from a forced promotion until the fence, and "deletion" for FLUSHALL
        self.thread = threading.Thread(target=self.watch, daemon=True)

    @contextmanager
    def excusing(self, finding):
        self.excused.add(finding)
        yield
        self.excused.remove(finding)

    @staticmethod
    def probe(site, tag):
        """Returns whether the slot is writable, and whether a read-only owner lacks its baseline."""
        for node in servers(site):
            with suppress(*UNAVAILABLE), closing(Client(address(node), timeout=0.2)) as client:
                deleted, found = client.pipeline([("DEL", tag + "absent"), ("EXISTS", tag + "baseline")])
                if not isinstance(deleted, Error):
                    return True, False
                if deleted.startswith(b"READONLY"):
                    return False, found == 0 and b"site_role:demoted" not in client.call("INFO", "site")
        return False, False

    def watch(self):
        for tag in itertools.takewhile(lambda _: not self.stopping, itertools.cycle(TAGS)):
            excused, results = set(self.excused), {site: self.probe(site, tag) for site in self.sites}
            writers = [site for site, (writes, _) in results.items() if writes]
            found = {"deletion" for _, lacks in results.values() if lacks}
            # A switchover may have happened between two probes.
            if len(writers) > 1 and self.probe(writers[0], tag)[0]:
                found.add("two writers")
            self.findings += ["%s in %s at %.3f" % (name, tag, time.monotonic()) for name in sorted(found - excused - self.excused)]
            time.sleep(0.25)

    def judge(self):
        if self.findings or not self.thread.is_alive():
            raise Failed("the monitor has found: %s" % self.findings[:3])
