#!/usr/bin/env python3
"""Reports the failed tests of a meson test run, for scripts/test.

usage: test_results.py BUILD_DIRECTORY BUILD_NAME RUN_DIRECTORY

It appends to three files in RUN_DIRECTORY: "failures" gets a report on each failed test, "causes" a summary of it, and
"ran" the name of each test that was not skipped. The nodes' logs come from the files that scripts/lab has written next
to the test's list of labs."""
import json
import os
import re
import sys
from pathlib import Path
from typing import Any, Dict, List

CAUSE = re.compile(r"^(?:FAIL:|\S*Error\b|\[  ERROR|\S*SUMMARY:|node \d+:? ).*", re.M)
CRASH = re.compile(r"check failed|crashed by signal|SUMMARY: |runtime error:")  # in a node's log
# The first line of a sanitizer's report or of a Python traceback.
STACK = re.compile(r"Sanitizer:|runtime error:|^Traceback ")
LABS = re.compile(r"^labs: (.*)\n", re.M)  # printed by the wrapper in scripts/test
TAIL_LINES = 30
STACK_LINES = 45
LOG_LINES = 400


def excerpt(output: str) -> List[str]:
    """Returns the last lines, preceded by the first stack trace if that is not among them."""
    lines = output.splitlines()
    tail = max(0, len(lines) - TAIL_LINES)
    stack = next((i for i, line in enumerate(lines[:tail]) if STACK.search(line)), None)
    if stack is None:
        return lines[tail:]
    if stack + STACK_LINES >= tail:
        return lines[stack:]
    return lines[stack:stack + STACK_LINES] + ["..."] + lines[tail:]


def node_logs(stderr: str) -> List[str]:
    labs = LABS.search(stderr)
    logs = Path(labs[1] + ".logs") if labs else None
    return logs.read_text(errors="replace").splitlines()[-LOG_LINES:] if logs and logs.exists() else []


def append(path: Path, lines: List[str]) -> None:
    with path.open("a") as file:
        file.writelines(line[:300] + "\n" for line in lines)


def report(test: Dict[str, Any], name: str, build: str, build_name: str, run: Path) -> None:
    stdout, stderr = test.get("stdout", ""), test.get("stderr", "")
    seed = os.environ.get("SLOTWIRE_SEED")
    title = f"{name} ({build_name}): {test['result']} after {test['duration']:.0f} s"
    output, logs = stdout + "\n" + stderr, node_logs(stderr)
    append(run / "failures", [f"== {title} ==", *logs, f"--- output of {name}", *excerpt(stdout),
                              *excerpt(LABS.sub("", stderr))])
    summary = [line for line in logs if CRASH.search(line)][:2] + CAUSE.findall(output)[-2:]
    if not seed:
        summary += re.findall(r"^.*\bseed\b.*", output, re.M | re.I)[-2:]
    settings = "".join(f"{key}={os.environ[key]} " for key in ("SLOTWIRE_LONG", "SLOTWIRE_SEED") if os.environ.get(key))
    summary.append(f"repeat: {settings}meson test -C {build} -v {name}")
    append(run / "causes", [f"failed: {title}", *("  " + line for line in summary)])


def main(build: str, build_name: str, run: str) -> None:
    with open(os.path.join(build, "meson-logs", "testlog-sh.json")) as log:  # named after the wrapper
        for test in map(json.loads, log):
            name = test["name"].split(" / ")[-1]
            if test["result"] != "SKIP":
                append(Path(run, "ran"), [name])
            if test["result"] not in ("OK", "SKIP", "EXPECTEDFAIL", "INTERRUPT"):
                report(test, name, build, build_name, Path(run))


if __name__ == "__main__":
    main(*sys.argv[1:])
