"""Runs "slotwire cluster" in the fault test with several sites, and checks that its exit status and its words are true."""
import subprocess
import time
from contextlib import suppress

from tests.lab.nemesis.shards import UNAVAILABLE, address, fields
from tests.lib.cluster import BINARY, Failed

# A failure without one of these claims that the sites keep their roles.
CONTINUES = "may still", "is complete", "This site is active", "is in progress", "is already active"


def servers(site):
    return [node for members in site.members for node in members]


class Tool:
    def __init__(self):
        self.struck = set()  # nodes that a fault may change between the tool's last look and the check
        self.claims = []  # (site, whether it ends up active, output)

    def run(self, verb, site, *options, wait=8):
        """Returns the exit status and the output."""
        words = [verb, *map(address, servers(site)), *options, "--timeout", "8"] + ["--wait", str(wait)] * (verb != "site-status")
        done = subprocess.run([BINARY, "cluster", *words], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, check=False)
        status, output = done.returncode, "%s: exit %d\n%s" % (" ".join(words), done.returncode, done.stdout)
        print("  %.3f %s" % (time.monotonic(), output.rstrip().replace("\n", "\n    ")), flush=True)
        if status not in (0, 1, 4):
            raise Failed("an unexpected exit status: " + output)
        if "--dry-run" in options:
            return status, output  # the episode fails if the roles change without a command
        activates = verb in ("switchover", "promote") and "--abort" not in options
        if status == 0:
            self.expect_role(site, "active" if activates or "Role: active" in output else "standby", output)
        if status == 0 and verb in ("switchover", "promote") and "--detach" not in options:
            self.claims.append((site, activates, output))
        elif status != 0 and activates and not any(text in output for text in CONTINUES):
            self.claims.append((site, False, output))
        return status, output

    def must(self, *words):
        status, output = self.run(*words, wait=60)
        if status != 0:
            raise Failed("the tool has failed without a fault: " + output)

    def expect_role(self, site, role, output):
        for node in sorted(set(servers(site)) - self.struck):
            with suppress(*UNAVAILABLE):
                found = fields(node, "INFO", "site").get("site_role")
                named = any(line.startswith("Warning") and address(node) + ":" in line for line in output.splitlines())
                if found != role and not named:
                    raise Failed("node %d is %s after %s" % (node, found, output))

    def judge(self, active):
        """Call it when the faults are over and the sites have settled."""
        for site, activates, output in self.claims:
            if (site is active) != activates:
                raise Failed("the site of node %d is active after %s" % (active.nodes[0], output))
        self.claims, self.struck = [], set()
