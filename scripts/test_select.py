#!/usr/bin/env python3
"""Prints the ninja targets that the tests of some meson suites need.

usage: test_select.py BUILD_DIRECTORY SUITE..."""
import json
import os
import sys
from pathlib import Path


def main(build: str, *suites: str) -> None:
    tests, targets = (json.loads(Path(build, "meson-info", f"intro-{name}.json").read_text()) for name in ("tests", "targets"))
    needed = set()
    for suite in suites:
        members = [test for test in tests if suite in (label.split(":")[-1] for label in test["suite"])]
        if not members:
            sys.exit(f"FAIL: no test is in the suite '{suite}'")
        needed |= {target for test in members for target in test["depends"]}
    print(*(os.path.relpath(target["filename"][0], build) for target in targets if target["id"] in needed))


if __name__ == "__main__":
    main(*sys.argv[1:])
