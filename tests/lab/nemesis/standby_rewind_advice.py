"""An operator who does literally what "slotwire cluster diagnose" prints, and confirms every question."""
import re
import subprocess
import time
from contextlib import closing, suppress

from tests.lab.nemesis.shards import UNAVAILABLE, address, call, eventually
from tests.lib.cluster import BINARY, Failed
from tests.lib.rdb_strings import rdb_strings
from tests.lib.resp import Client

AT_RISK = 4
AWAIT_HALT = ("Wait until the site-status of the standby shows the role halted. If it names further slots, or the backup "
              "has no keys, stop here and run diagnose again.")
START_NODE = "Start an empty node NEW, and repeat the second command until it succeeds:"
LIST = r"^(.*)\n((?:    \S.*\n)+)"  # a heading and its commands


def tool(*words):
    """Returns the exit status and the output."""
    done = subprocess.run([BINARY, "cluster", *words], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, check=False)
    report = "%s: exit %d\n%s" % (" ".join(words), done.returncode, done.stdout.rstrip())
    print("  %.3f %s" % (time.monotonic(), report.replace("\n", "\n    ")), flush=True)
    return done.returncode, done.stdout


def must(*words):
    status, output = tool(*words)
    if status != 0:
        raise Failed("%s exits with %d: %s" % (" ".join(words), status, output.strip().splitlines()[-1:]))


def slots_in(text):
    """Parses "0-99,200"."""
    bounds = [part.split("-") for part in re.findall(r"\d+(?:-\d+)?", text)]
    return {slot for ends in bounds for slot in range(int(ends[0]), int(ends[-1]) + 1)}


def open_slots(node):
    return re.findall(rb"\[(\d+)-<-", call(node, "CLUSTER", "NODES"))


def node_of(line):
    return int(re.search(r"redis-cli -h [\d.]+\.(\d+)", line)[1])


def snapshot(node):
    """Returns the file that redis-cli --rdb would write."""
    with closing(Client(address(node))) as client, client.sock.makefile("rb") as stream:
        client.call("REPLCONF", "capa", "eof", "rdb-only", 1)
        client.send("SYNC")
        head = next(line for line in stream if line != b"\n").strip()
        if not head.startswith(b"$EOF:"):
            raise Failed("node %d answers SYNC with %r" % (node, head))
        content, mark = b"", head.removeprefix(b"$EOF:")
        while not content.endswith(mark) and (chunk := stream.read1()):
            content += chunk
        return content.removesuffix(mark)


def redis_cli(line):
    """Does what a shell would, which the simulator lacks. Returns the content of the file that the line writes, if any."""
    print("  %.3f %s" % (time.monotonic(), line), flush=True)
    if loop := re.fullmatch(r"printf '%s\\n' (.*) \| xargs -I\{\} redis-cli -h \S+ -p 6379 -e (.*)", line):
        for slot in sorted(slots_in(re.sub(r"\$\(seq (\d+) (\d+)\)", r"\1-\2", loop[1]))):
            call(node_of(line), *loop[2].format(slot).split())
        return None
    words = re.fullmatch(r"redis-cli -h \S+(?: -p 6379)?(?: -e)? (.*)", line)[1].split()
    if words[0] == "--rdb":
        return snapshot(node_of(line))
    call(node_of(line), *words)
    return None


class Advice:
    def __init__(self, site, attempt=0):
        """Each attempt names another node first, because diagnose may advise asking another one."""
        addresses = site.addresses()
        first = attempt % len(addresses)
        self.status, self.output = tool("diagnose", *addresses[first:], *addresses[:first])
        lists = [(heading, re.findall(r"\S.*", text)) for heading, text in re.findall(LIST, self.output, re.M)]
        self.cleanups = [lines for heading, lines in lists if "is importing the slots" in heading]
        self.procedure = [line for _, lines in lists if lines not in self.cleanups for line in lines]
        self.adoption = [line for line in self.procedure if line.startswith("redis-cli")]
        self.unclaimed = slots_in(",".join(re.findall(r"No node claims the slots (\S+)", self.output)))

    def take_step(self):
        """Runs the first command for a stopped shard, preferably a Next step. All nodes are running, so no other step is
        possible. The shard may have recovered meanwhile, and then refuses the command."""
        commands = [line for kind in ("Next", "Else") for line in re.findall(r"^  %s: +(redis-cli .*)$" % kind, self.output, re.M)]
        with suppress(*UNAVAILABLE):
            for line in commands[:1]:
                redis_cli(line)

    def remove_strays(self):
        """Runs the lists that close open slots, and checks that a file has each key that they delete."""
        for lines in self.cleanups:
            node = node_of(lines[0])
            before = {key for slot in open_slots(node) for key in call(node, "CLUSTER", "GETKEYSINSLOT", slot, 100)}
            files = filter(None, [redis_cli(line) for line in lines])
            unsaved = before.difference(call(node, "KEYS", "*"), *map(rdb_strings, files))
            if unsaved:
                raise Failed("the advice has deleted keys without a file: %s" % sorted(unsaved))

    @staticmethod
    def run(line, new_address):
        """Runs a line of the procedure, other than AWAIT_HALT."""
        if line.startswith("slotwire cluster "):
            must(*line.split()[2:], "--yes")
        elif "ACCEPT-LOSS" in line:
            eventually(line, lambda: redis_cli(line.replace("NEW", new_address)))
        elif line.startswith("redis-cli "):
            redis_cli(line.replace("NEW", new_address))
        elif line != START_NODE:
            raise Failed("the operator cannot follow this advice: " + line)
