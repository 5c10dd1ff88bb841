"""Atomic slot migrations on a machine that stalls.

The handover has fixed time limits of five and ten seconds. A job that exceeds one fails and leaves the slots with the
source. Such a job is started again a few times. Any other failure is left to the test."""
from tests.lib.cluster import Failed, within
from tests.lib.contents import pairs

ENDED = (b"success", b"failed", b"cancelled")
TIME_LIMITS = (b"did not receive the imported keys in time", b"did not take over during the write pause",
               b"Unpaused before failover completed", b"Timed out before streaming completed")  # the last two are Valkey's
# A shard's first import with synchronous replication also has five seconds to start the mode, and three to announce it.
SYNC_START_LIMITS = (b"is not serving on the target", b"The target has fewer in-sync replicas",
                     b"has only just switched it on", b"The target is not known to be in its shard's in-sync set")
ATTEMPTS = 3


def jobs(node):
    """Returns the jobs, newest first."""
    reply = node.call("CLUSTER", "GETSLOTMIGRATIONS")
    return [pairs(job) for job in reply] if isinstance(reply, list) else []


def timed_out(source, target, limits=TIME_LIMITS):
    """Returns True if the source's newest job has exceeded a time limit. The target has then cleaned up."""
    export = next(iter(jobs(source)), None)
    if export is None or export[b"state"] != b"failed":
        return False

    def imports():
        return [job for job in jobs(target) if job[b"name"] == export[b"name"]]

    within(60, "the target's job has ended", lambda: all(job[b"state"] in ENDED for job in imports()))
    messages = [job[b"message"] for job in [export, *imports()]]
    print("a migration has failed: %r" % messages, flush=True)
    return any(limit in message for limit in limits for message in messages)


class Attempts:
    """Watches a migration that has been started. start() starts it again."""

    def __init__(self, source, target, start, limits=TIME_LIMITS):
        self.source, self.target, self.start, self.limits, self.count = source, target, start, limits, 1

    def state(self):
        """Returns the state of the source's job, after starting it again if it has timed out."""
        state = jobs(self.source)[0][b"state"]
        if state != b"failed" or self.count == ATTEMPTS or not timed_out(self.source, self.target, self.limits):
            return state
        self.count += 1
        self.start()
        return self.state()

    def await_state(self, goal):
        within(120, "the migration is in state %r" % goal, lambda: self.state() in (goal, *ENDED))
        job = jobs(self.source)[0]
        if job[b"state"] != goal:
            raise Failed("the migration has not reached state %r: %r" % (goal, job))
