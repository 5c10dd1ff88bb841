"""Makes chosen allocations of a node process fail; drives the module built from failing_allocator.c.

    allocator = FailingAllocator(module, directory)
    subprocess.Popen([binary, ...], env=allocator.environment())    # or SLOTWIRE_BINARY=allocator.wrapper(binary)
    allocator.fail(5)                 # the 5th call from now, in whichever thread
    allocator.fail(5, run=100)        # and the 99 calls after it
    allocator.fail(5, every=50)       # the 5th, the 55th, the 105th ...
    allocator.stop()

An lcore keeps a stock of small keyspace objects, so a single failure of such an allocation is often absorbed.
"""
import ctypes
import mmap
import os
import shlex
import tempfile

from tests.lib.cluster import BINARY


class Control(ctypes.Structure):
    """The same layout as struct control in failing_allocator.c."""
    _fields_ = [(name, ctypes.c_uint64) for name in ("calls", "failures", "caller", "first", "run", "period")]


class Schedule:
    FOREVER = 1 << 62

    def __init__(self, control):
        self.control = control

    def fail(self, nth=1, run=1, every=0):
        """Fails `run` calls in a row from the nth call from now on, and again after each `every` calls."""
        self.stop()
        self.control.run = run
        self.control.period = every
        self.control.first = self.control.calls + nth

    def stop(self):
        self.control.first = 0

    @property
    def calls(self):
        return self.control.calls

    @property
    def failures(self):
        return self.control.failures

    @property
    def caller(self):
        """The return address of the last call that failed, for addr2line."""
        return self.control.caller


class FailingAllocator(Schedule):
    def __init__(self, module, directory):
        """Creates the control file in directory. One object serves one process at a time, also across restarts."""
        self.module = os.path.abspath(module)
        fd, self.path = tempfile.mkstemp(prefix="allocator-", dir=directory)
        os.ftruncate(fd, mmap.PAGESIZE)
        super().__init__(Control.from_buffer(mmap.mmap(fd, mmap.PAGESIZE)))
        os.close(fd)

    def variables(self):
        # AddressSanitizer refuses to start unless it is the first library or that check is disabled.
        asan = ":".join(filter(None, [os.environ.get("ASAN_OPTIONS"), "verify_asan_link_order=0"]))
        return {"LD_PRELOAD": self.module, "FAILING_ALLOCATOR": self.path, "ASAN_OPTIONS": asan}

    def environment(self):
        """Returns the environment for a node that is started directly."""
        return dict(os.environ, **self.variables())

    def wrapper(self, binary):
        """Returns the path of a script that runs binary with this allocator, for SLOTWIRE_BINARY of scripts/lab."""
        words = ["env"] + ["%s=%s" % pair for pair in self.variables().items()] + [os.path.abspath(binary)]
        path = self.path + ".sh"
        with open(path, "w") as script:
            script.write('#!/bin/sh\nexec %s "$@"\n' % shlex.join(words))
        os.chmod(path, 0o755)
        return path


def allocator_of(node, module):
    """Restarts a lab's node with a failing allocator, and returns that. A simulated lab ignores the module."""
    allocator = FailingAllocator(module, os.environ["LAB_DIR"])
    wrapper = allocator.wrapper(BINARY)
    node.lab("stop")
    node.lab("start", SLOTWIRE_BINARY=wrapper)
    return allocator
