#!/usr/bin/env python3
"""The quick start's demonstration: creates a cluster of three primaries and three replicas, kills a primary while
clients write, and reports the failover.

scripts/quickstart runs it inside a lab of six nodes in cluster mode."""
import os
import re
import signal
import subprocess
import sys
import time

from tests.lib import sync
from tests.lib.cluster import Failed, Ours, all_ok, slot_owners, tool_ok, within
from tests.lib.shard_writer import ShardWriter, tag_in

HERE = os.path.dirname(os.path.abspath(__file__))
COLUMN = 0.25  # seconds of the picture that one character stands for
BEFORE, AFTER = 3, 4
THIRDS = ((0, 5000), (5600, 10800), (11000, 16383))


def say(text=""):
    print(text, flush=True)


def create(nodes):
    say("$ redis-cli --cluster create %s --cluster-replicas 1" % " ".join(map(repr, nodes)))
    output = tool_ok("create", *nodes, "--cluster-replicas", 1, "--cluster-yes")
    for line in re.sub("\x1b\\[[0-9;]*m", "", output).splitlines():
        if re.match(r"Adding replica|Master\[|\[OK\]", line):
            say("  " + line)
    all_ok(nodes)


def leader(nodes, tag_slot):
    return slot_owners(nodes[-1], nodes)[tag_slot]


def replica_of(nodes, primary):
    """Once it is online and in sync."""
    def find():
        return [n for n in nodes if n is not primary and
                n.call("ROLE")[:4] == [b"slave", primary.host.encode(), primary.port, b"connected"]]
    within(60, "a replica of %r is online" % primary, find)
    sync.await_in_sync(primary, 1)
    return find()[0]


def follows(replica, primary):
    within(60, "%r replicates from %r" % (replica, primary),
           lambda: replica.call("ROLE")[:4] == [b"slave", primary.host.encode(), primary.port, b"connected"])


def from_log(node, since, patterns):
    """(seconds since then, text) of what the node has logged."""
    path = "%s/node-%d/slotwire.log" % (os.environ["LAB_DIR"], node.number)
    with open(path, encoding="utf-8") as log:
        for line in log:
            found = re.match(r"\d+:\S+ (\d+ \w+ \d+ \d+:\d+:\d+)\.(\d+) . (.*)", line)
            text = found and next((t for p, t in patterns if re.search(p, found.group(3))), None)
            when = found and time.mktime(time.strptime(found.group(1), "%d %b %Y %H:%M:%S")) + int(found.group(2)) / 1000
            if text and when >= since - 0.002:
                yield when - since, text


def picture(writers, names, killed, until):
    """A line for each shard: '#' where writes were accepted, '.' where none was."""
    begin = killed - BEFORE
    columns = int((until - begin) / COLUMN)
    say("  Write availability, %.2f s per character (# writes accepted, . none accepted):" % COLUMN)
    for writer, name in zip(writers, names):
        seen = [False] * (columns + 1)
        for when, _ in writer.accepted:
            if begin <= when <= until:
                seen[int((when - begin) / COLUMN)] = True
        say("  %-18s %s" % (name, "".join("#" if s else "." for s in seen[:columns])))
    say("  %-18s %s^ kill -9" % ("", " " * int(BEFORE / COLUMN)))


class Story:
    """One shard's primary and its replica, old and new, and the clients of all three."""

    def __init__(self, nodes):
        slots = [sum(third) // 2 for third in THIRDS]
        self.primaries = [leader(nodes, slot) for slot in slots]
        replicas = [replica_of(nodes, p) for p in self.primaries]
        for primary, replica in zip(self.primaries, replicas):
            say("  primary %-16s replica %s" % (primary, replica))
        self.old, self.new = self.primaries[0], replicas[0]
        places = [(n.host, n.port) for n in nodes]
        self.writers = [ShardWriter(places, tag_in(*third), copies=1) for third in THIRDS]

    def silence_until(self, node, since):
        """Seconds until this node accepts writes."""
        within(60, "%r takes over" % node, lambda: self.writers[0].first_by(node, since) is not None)
        return self.writers[0].first_by(node, since) - since

    def death(self):
        pid = int(subprocess.run([os.path.join(HERE, "lab"), "node", str(self.old.number), "pid"],
                                 stdout=subprocess.PIPE, check=True).stdout)
        self.old.forget()
        say("$ kill -9 %d       # primary %r" % (pid, self.old))
        killed, wall = time.monotonic(), time.time()
        os.kill(pid, signal.SIGKILL)
        first = self.silence_until(self.new, killed)
        time.sleep(AFTER)
        until = time.monotonic()

        say("\n== 5. Failover timeline")
        events = [(0, "primary %r killed" % self.old), (first, "first write accepted by the new primary")]
        events += from_log(self.new, wall, [
            ("FAIL message received|Marking node", "a majority of the primaries marks it as failed"),
            ("Starting a failover election", "replica %r starts an election" % self.new),
            ("election won", "replica %r is promoted to primary" % self.new)])
        for when, text in sorted(events, key=lambda e: e[0]):
            say("  %6.3f s  %s" % (when, text))
        say()
        spans = sorted(span[:2] for span in self.new.call("CLUSTER", "SLOTS"))
        picture(self.writers, ["slots %d-%d" % tuple(span) for span in spans], killed, until)

    def comeback(self):
        say("$ scripts/lab node %d start" % self.old.number)
        self.old.start()
        began = time.monotonic()
        follows(self.old, self.new)
        say("  %r is a replica of %r, in sync after %.1f s" % (self.old, self.new, time.monotonic() - began))
        time.sleep(1)

    def handover(self):
        say("$ redis-cli -h %s cluster failover" % self.old.host)
        asked = time.monotonic()
        self.old.call("CLUSTER", "FAILOVER")
        self.silence_until(self.old, asked)
        follows(self.new, self.old)
        time.sleep(1)
        partial = b"sync_partial_ok:1" in self.old.call("INFO", "stats")
        say("  %r is the primary again; writes paused for %.0f ms; %r is its replica after a %s resync" %
            (self.old, self.writers[0].silence(asked) * 1000, self.new, "partial" if partial else "full"))

    def reckoning(self):
        lost = 0
        for writer, primary in zip(self.writers, self.primaries):
            writer.finish()
            lost += len(writer.lost(primary))
        say("\n%d writes confirmed by WAIT, %d of them lost" % (sum(len(w.acked) for w in self.writers), lost))
        if lost:
            raise Failed("confirmed writes were lost")


def main():
    nodes = [Ours(i) for i in range(1, 7)]
    create(nodes)
    say()
    story = Story(nodes)
    say("\n== 4. Kill a primary while three clients write (one per shard, SET followed by WAIT 1)")
    for writer in story.writers:
        writer.start()
    time.sleep(BEFORE + 1)
    story.death()
    say("\n== 6. Restart the old primary; it rejoins as a replica")
    story.comeback()
    say("\n== 7. Switch back with a manual failover")
    story.handover()
    story.reckoning()


if __name__ == "__main__":
    try:
        main()
    except Failed as e:
        sys.exit("failed: %s" % e)
