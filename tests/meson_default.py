#!/usr/bin/env python3
"""usage: meson_default.py BUILD_DIRECTORY COMMAND...

meson starts each test through this wrapper, which makes a plain `meson test` safe: it skips a test outside the default
set, unless meson's command line names the test or a suite. The exclude_suites of a test setup cannot do that, because
it also hides its tests from --list and from a selection by name."""
import json
import os
import signal
import sys
from fnmatch import fnmatchcase

SKIP_STATUS = 77
# The default set is the suite "unit" without these tests.
OMITTED = (
    # They check the repository and its tools, and some need further packages.
    "allocations", "bench/*", "bench_help", "layers", "manual/*", "missing_packages", "nemesis_*", "package_documents",
    "peer_by_path", "symbols", "test_plan", "types/missing_operation",
    # They need Valgrind or procps.
    "commands/growth*", "main/log_output", "main/watchdog",
    # They depend on the host's settings or load.
    "keyspace/huge_pages", "main/refusals", "scripts/script_time",
    # They are slow.
    "scripts/script_rollback", "tcp/tcp_fair*", "tcp/tcp_goodput", "tcp/tcp_sim*", "tcp/tcp_window_sim",
)


def selects_suite(arguments):
    """meson accepts an abbreviated option, and has already left out the other suites."""
    return any(word.partition("=")[0] in ("--su", "--sui", "--suit", "--suite") for word in arguments)


def is_named(test, arguments):
    """A selection has the form [PROJECT:]PATTERN, and "PROJECT:" selects every test."""
    return any(word == "slotwire:" or fnmatchcase(test["name"], word.rpartition(":")[2]) for word in arguments)


def is_default(test):
    return "slotwire:unit" in test["suite"] and not any(fnmatchcase(test["name"], pattern) for pattern in OMITTED)


def candidates(tests, command):
    """Returns the tests that the command may belong to. meson can prepend an emulator, and append --test-args."""
    line = "\0".join(["", *command, ""])
    return [test for test in tests if "\0".join(["", *test["cmd"], ""]) in line]


def should_run(tests, command, arguments):
    found = candidates(tests, command)
    if not found:
        sys.exit(f"meson_default.py: no test has the command {command}; --setup all runs tests without this wrapper")
    return any(is_named(test, arguments) for test in found) or all(map(is_default, found))


def main(build, *command):
    with open(f"/proc/{os.getppid()}/cmdline", "rb") as file:
        arguments = os.fsdecode(file.read()).split("\0")
    if "test" not in arguments:
        sys.exit(f"meson_default.py: the parent process is {arguments}, not 'meson test'; use --setup all")
    if not selects_suite(arguments):
        with open(f"{build}/meson-info/intro-tests.json", "rb") as file:
            if not should_run(json.load(file), command, arguments):
                print("not in the default set; select this test by its name or with --suite")
                sys.exit(SKIP_STATUS)
    for number in signal.SIGPIPE, signal.SIGXFSZ:  # Python ignores them, which the test would inherit
        signal.signal(number, signal.SIG_DFL)
    os.execvp(command[0], command)


if __name__ == "__main__":
    main(*sys.argv[1:])
