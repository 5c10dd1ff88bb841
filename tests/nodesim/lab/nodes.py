"""Simulated processes, and what scripts/lab does with the nodes."""
import contextlib
import errno
import os
import re
import signal
import time

from tests.lib.cluster import ROOT
from tests.lib.stock import ask
from tests.nodesim.lab import files
from tests.nodesim.lab.library import STATUS_RUNNING, c, strings

START_SECONDS, STOP_SECONDS, PAUSE_NS = 60, 15, 10**17
processes = {}  # by their ID


class Process:
    """Its output goes to LAB_DIR/NAME/slotwire.log."""

    def __init__(self, host, name, arguments, environment):
        files.store()
        self.log = "%s/%s%s" % (files.LAB, name, files.LOG)
        os.makedirs(os.path.dirname(self.log), exist_ok=True)
        with open(self.log, "a") as log:
            self.log_start = log.tell()
        variables = ["%s=%s" % pair for pair in sorted(environment.items())
                     if re.fullmatch("SLOTWIRE_(.*_FORCE|PASSWORD)|REDISCLI_AUTH", pair[0])]
        self.handle = c.lab_start(host, name.encode(), strings(["slotwire", *arguments]), strings(variables))
        self.pid = c.lab_pid(self.handle)
        processes[self.pid] = self
        self.sent, self.commands_read = [], 0

    def commands(self):
        """Returns (address, command) for each command that the tool has sent so far. The list grows in later calls."""
        lines = c.lab_commands(self.commands_read)
        self.commands_read += len(lines)
        for line in lines.split(b"\n")[:-1]:
            pid, address, command = line.decode("latin1").split(" ", 2)
            if int(pid) == self.pid:
                self.sent.append((address, command))
        return self.sent

    def status(self):
        return c.process_status(self.handle)

    def runs(self):
        return self.status() == STATUS_RUNNING

    def output(self):
        with open(self.log, "rb") as log:
            log.seek(self.log_start)
            return log.read()

    def send(self, number):
        if not self.runs():
            raise ProcessLookupError(self.pid)
        {signal.SIGKILL: c.process_kill, signal.SIGTERM: c.process_terminate, signal.SIGCONT: c.process_resume,
         signal.SIGSTOP: lambda handle: c.process_pause(handle, PAUSE_NS)}[number](self.handle)

    def kill(self):
        c.process_kill(self.handle)

    def await_exit(self, seconds):
        end = time.monotonic() + seconds
        while self.runs() and time.monotonic() < end:
            time.sleep(0.01)
        return not self.runs()


def configuration(name):
    with open(os.path.join(ROOT, "configs", "lab", name)) as file:
        return re.sub(r"(?m)^include (.*)$", lambda match: configuration(match[1]), file.read())


class Node:
    """The methods are the actions of "scripts/lab node", and some that only a simulated lab has. They return its output,
    or raise ChildProcessError."""

    def __init__(self, number, config):
        self.number, self.directory, self.process = number, files.Mirror(number).root, None
        extra = [os.environ.get(name, "") for name in ("SLOTWIRE_EXTRA", "SLOTWIRE_EXTRA_%d" % number)]
        bus = ["cluster-bus-port-protected-mode no"] if os.environ.get("SLOTWIRE_LAB_BUS", "open") == "open" else []
        lines = ["lcores 1", "protected-mode no", *bus, "maxclients 1000", configuration(config + ".conf"), "nic kernel",
                 "bind 0.0.0.0", *";".join(extra).split(";")]
        with open(self.directory + "/slotwire.conf", "w") as file:
            file.write("\n".join(lines) + "\n")

    def start(self):
        if self.process and not self.process.await_exit(10):
            raise ChildProcessError("node %d is already running" % self.number)
        process = self.process = Process(self.number - 1, "node-%d" % self.number, ["/slotwire.conf"], os.environ)
        end = time.monotonic() + START_SECONDS
        while process.runs() and time.monotonic() < end:
            time.sleep(0.02)
            if not (ask("10.77.0.%d" % self.number, "PING") or b"LOADING").startswith(b"LOADING"):
                return
        raise ChildProcessError("%snode %d did not start (status %d)" % (process.output()[-2000:].decode("latin1"), self.number,
                                                                         process.status()))

    def stop(self):
        with contextlib.suppress(ProcessLookupError):
            self.resume()
            self.process.send(signal.SIGTERM)
        self.process.await_exit(STOP_SECONDS)
        self.kill()

    def kill(self):
        c.process_kill(self.process.handle)

    def pause(self):
        self.process.send(signal.SIGSTOP)

    def resume(self):
        self.process.send(signal.SIGCONT)

    def start_second(self):
        """Starts another process with the files of the running one."""
        second = Process(self.number - 1, "second-%d" % self.number, ["/slotwire.conf", "--port", "6380"], os.environ)
        if second.await_exit(START_SECONDS) and second.status() != 0:
            raise ChildProcessError(second.output().decode("latin1"))

    def fill_disk(self):
        c.lab_fill_disk(self.number - 1, True)

    def fail_syncs(self):
        c.lab_fail_syncs(self.number - 1, errno.EIO)

    def free_disk(self):
        """Ends fill_disk, fail_syncs, slow_syncs, hang_syncs and hang_disk."""
        c.lab_fail_syncs(self.number - 1, 0)
        c.lab_sync_time(self.number - 1, 1)
        c.lab_fill_disk(self.number - 1, False)
        c.lab_hang_disk(self.number - 1, False, False)

    def slow_syncs(self):
        c.lab_sync_time(self.number - 1, 3)

    def hang_syncs(self):
        c.lab_hang_disk(self.number - 1, True, False)

    def hang_disk(self):
        c.lab_hang_disk(self.number - 1, True, True)

    def clock_back(self):
        c.lab_step_clock(self.number - 1, -5000)

    def clock_forward(self):
        c.lab_step_clock(self.number - 1, 5000)

    def power_cut(self):
        c.lab_power_cut(self.number - 1)

    def rename_directory(self, old, new):
        """Keeps the inodes, unlike a rename in the mirror. The paths are absolute on the simulated disk."""
        files.store()
        for path in files.entries_of(self.number - 1):
            if path == old or path.startswith(old + "/"):
                c.lab_file_rename(self.number - 1, os.fsencode(path), os.fsencode(new + path[len(old):]))

    def pid(self):
        return b"%d\n" % self.process.pid if self.process.runs() else b"\n"

    def log(self):
        with open(self.process.log, "rb") as log:
            return log.read()

    def dir(self):
        return self.directory.encode() + b"\n"


nodes = {}  # by their number
