#!/usr/bin/env python3
"""main.py N CONFIG python3 SCRIPT [ARG...]: runs a lab test on simulated nodes, in place of tests/lib/with_lab.

The script runs in this interpreter, whose clock, threads, sockets and commands are replaced. SLOTWIRE_SEED decides the
order of the nodes' threads, so a run repeats exactly. SLOTWIRE_CPU_SLOWNESS multiplies the time that their work takes."""
import glob
import os
import random
import runpy
import shutil
import signal
import sys
import tempfile
import time
import traceback

from tests.lib.seed import default_seed


def run_script(arguments):
    sys.argv = arguments
    try:
        runpy.run_path(arguments[0], run_name="__main__")
    except SystemExit as end:
        if end.code:
            raise


def simulate(count, config, arguments, seed):
    from tests.nodesim.lab import commands, files, sockets, threads  # these modules need LAB_DIR
    from tests.nodesim.lab.library import DIRECTORY, c, trace_hash
    from tests.nodesim.lab.nodes import Node, nodes

    image = os.fsencode(os.path.join(DIRECTORY, "node.so"))  # the library keeps the pointer
    c.os_load(image)
    c.lab_begin(seed, int(os.environ.get("SLOTWIRE_CPU_SLOWNESS", 1)))
    random.seed(seed)
    for module in commands, files, sockets, threads:
        module.install()
    for number in range(1, count + 1):
        nodes[number] = Node(number, config)
        nodes[number].start()
    run_script(arguments)
    for number, node in nodes.items():
        assert node.process.runs(), "node %d is gone" % number
        node.stop()  # this checks for leaks
        assert node.process.status() == 0, "node %d did not end well" % number
    print("trace %016x after %.1f simulated seconds" % (trace_hash.value, time.monotonic()))


def main():
    seed = default_seed()
    lab = os.environ["LAB_DIR"] = os.environ["TMPDIR"] = tempfile.mkdtemp(prefix="slotwire-simulated.")
    tempfile.tempdir = None
    if os.fork() == 0:  # the crash of a node ends this process
        signal.signal(signal.SIGINT, signal.SIG_DFL)  # an exception could leave no thread running
        try:
            simulate(int(sys.argv[1]), sys.argv[2], sys.argv[4:], seed)
            os._exit(0)
        except BaseException:
            traceback.print_exc()
            os._exit(1)
    for number in signal.SIGINT, signal.SIGTERM:  # the child is in the same process group
        signal.signal(number, signal.SIG_IGN)
    try:
        failed = os.wait()[1] != 0
        for path in sorted(glob.glob(lab + "/node-*/slotwire.log")) if failed else []:
            with open(path, errors="replace") as log:
                print("--- %s\n%s" % (path, "".join(log.readlines()[-25:])), end="")
        if failed:
            print("SLOTWIRE_SEED=%d repeats this simulated run, and SLOTWIRE_KEEP=1 keeps its logs" % seed)
        return failed
    finally:
        if not os.environ.get("SLOTWIRE_KEEP"):
            shutil.rmtree(lab)


sys.exit(main())
