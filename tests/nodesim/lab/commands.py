"""Replaces what a test does outside its own process: commands, signals and faults. Any other command is refused, because
it would reach the real network."""
import contextlib
import itertools
import os
import subprocess
import sys
import time

from tests.lib import failing_allocator, partition
from tests.lib.cluster import Ours
from tests.nodesim.lab import files
from tests.nodesim.lab.library import c, packets_dropped
from tests.nodesim.lab.nodes import Process, nodes, processes
from tests.nodesim.lab.threads import Task, wait

FILE_TOOLS = {"chown", "cp", "find", "redis-check-aof", "redis-check-rdb"}  # they run on the real machine
RealPopen, real_sleep = subprocess.Popen, time.sleep
tool_numbers = itertools.count(1)


def execute(name, arguments, options):
    """Returns the exit status and the output."""
    if name == "lab" and arguments[0] == "node":
        try:
            return 0, getattr(nodes[int(arguments[1])], arguments[2])() or b""
        except ChildProcessError as error:
            return 1, str(error).encode()
    if name == "slotwire" and arguments[0] == "cluster":
        tool = Process(-1, "tool-%d" % next(tool_numbers), arguments, options.get("env") or os.environ)
        tool.await_exit(3600)
        return tool.status(), tool.output()
    assert name in FILE_TOOLS or arguments == ["--version"], "a simulated lab cannot run " + name
    for number in nodes:
        files.show(number)
    real_sleep(0.011)  # a tick of the real clock, so that a change of attributes shows in the ctime
    with RealPopen([name, *arguments], cwd=options.get("cwd"), stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as real:
        output = real.stdout.read()
    return real.returncode, output


class Popen(contextlib.AbstractContextManager):
    """Standard error is a part of standard output."""

    def __init__(self, args, **options):
        self.args, self.options, self.returncode, self.output = args, options, None, None
        self.task = Task(self.run)

    def run(self):
        self.returncode, output = execute(os.path.basename(self.args[0]), list(map(str, self.args[1:])), self.options)
        if self.options.get("stdout") == subprocess.PIPE:
            self.output = output.decode() if self.options.get("text") else output
        elif self.options.get("stdout") is None or self.returncode != 0:
            sys.stdout.write(output.decode("latin1"))

    def poll(self):
        return self.returncode

    def wait(self, timeout=None):
        assert wait(lambda: self.task.ended, timeout), "%r has not ended in time" % self.args
        return self.returncode

    def communicate(self, input=None, timeout=None):
        self.wait(timeout)
        return self.output, None

    def kill(self):
        pass

    def __exit__(self, *_):
        pass


def host_of(number):
    """Returns the index of the host 10.77.0.NUMBER."""
    return -1 if number == 254 else number - 1


@contextlib.contextmanager
def dropping(table, directions, *matches):
    kind = [(), partition.BUS, partition.BUS[1:]].index(matches)

    def change(by):
        for senders, receivers in directions:
            for sender, receiver in itertools.product(senders, receivers):
                c.lab_cut(host_of(sender), host_of(receiver), kind, by)

    before = packets_dropped.value
    change(1)
    yield lambda: packets_dropped.value > before
    change(-1)


def allocator_of(node, module):
    return failing_allocator.Schedule(failing_allocator.Control.from_address(c.lab_allocations(node.number - 1)))


def await_exit(node, pid):
    node.forget()
    assert processes[pid].await_exit(30), "%r has not exited" % node


def install():
    subprocess.Popen = Popen
    os.kill = lambda pid, number: processes[pid].send(number)
    Ours.await_exit = await_exit
    partition.dropping = dropping
    failing_allocator.allocator_of = allocator_of
