"""Runs "slotwire cluster" for tests."""
import contextlib
import os
import subprocess
import threading
import time

from tests.lib.cluster import BINARY, Failed, within

ENVIRONMENT = {name: value for name, value in os.environ.items() if name not in ("SLOTWIRE_PASSWORD", "REDISCLI_AUTH")}
AT_RISK = 4


def run(*words, code=0, shows=(), timeout=("--timeout", "120")):
    """Checks the exit code and that the output contains each text. Returns the output."""
    done = subprocess.run([BINARY, "cluster", *map(str, words), *timeout], stdin=subprocess.DEVNULL, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=ENVIRONMENT, timeout=500, check=False)
    report = "$ slotwire cluster %s\n%s" % (" ".join(map(str, words)), done.stdout)
    if done.returncode != code or not all(text in done.stdout for text in shows):
        raise Failed("expected the exit code %d and %r, but got %d:\n%s" % (code, shows, done.returncode, report))
    print(report, flush=True)
    return done.stdout


@contextlib.contextmanager
def running(*words, timeout=("--timeout", "10"), **expected):
    """Like run(), concurrently with the body."""
    outputs = []
    thread = threading.Thread(target=lambda: outputs.append(run(*words, **expected, timeout=timeout)))
    thread.start()
    yield
    thread.join()
    if not outputs:
        raise Failed("slotwire cluster %s has not ended as expected" % words[0])


def await_run(*words, **expected):
    """Repeats run() with the tool's default timeout, which a stalled node can exceed, until it passes."""
    deadline = time.monotonic() + 120
    while True:
        try:
            return run(*words, **expected, timeout=())
        except Failed:
            if time.monotonic() > deadline:
                raise
        time.sleep(0.2)


def await_risks(node, *risks, options=()):
    """Repeats check until it reports exactly these risks, each without the leading "The loss of "."""
    last = []

    def reports():
        try:
            output = run("check", node, *options, code=AT_RISK if risks else 0)
        except Failed as error:
            last[:] = [error]
            return False
        last[:] = [line.removeprefix("The loss of ") for line in output.splitlines() if line.startswith("The loss of ")]
        return sorted(last) == sorted(risks)

    try:
        within(120, "check reports %r" % (risks,), reports)
    except Failed as error:
        raise Failed("%s, but %s" % (error, "\n".join(map(str, last)))) from None
