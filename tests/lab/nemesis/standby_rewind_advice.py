"""An operator who does literally what "slotwire cluster diagnose" prints, and confirms every question."""
import re
import subprocess
import time
from contextlib import suppress

from tests.lab.nemesis.shards import UNAVAILABLE, call, eventually
from tests.lib.cluster import BINARY, Failed

AT_RISK = 4
AWAIT_HALT = ("Wait until the site-status of the standby shows the role halted. If it names further slots, or the backup "
              "has no keys, stop here and run diagnose again.")
START_NODE = "Start an empty node NEW, and repeat the second command until it succeeds:"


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


def redis_cli(line):
    host, words = re.fullmatch(r"redis-cli -h (\S+)(?: -p 6379)? (.*)", line).groups()
    print("  %.3f %s" % (time.monotonic(), line), flush=True)
    call(int(host.split(".")[-1]), *words.split())


class Advice:
    def __init__(self, site, attempt=0):
        """Each attempt names another node first, because diagnose may advise asking another one."""
        addresses = site.addresses()
        first = attempt % len(addresses)
        self.status, self.output = tool("diagnose", *addresses[first:], *addresses[:first])
        self.procedure = re.findall(r"^    (\S.*)$", self.output, re.M)
        self.adoption = [line for line in self.procedure if line.startswith("redis-cli")]

    def take_step(self):
        """Runs the first command for a stopped shard, preferably a Next step. All nodes are running, so no other step is
        possible. The shard may have recovered meanwhile, and then refuses the command."""
        commands = [line for kind in ("Next", "Else") for line in re.findall(r"^  %s: +(redis-cli .*)$" % kind, self.output, re.M)]
        with suppress(*UNAVAILABLE):
            for line in commands[:1]:
                redis_cli(line)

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
