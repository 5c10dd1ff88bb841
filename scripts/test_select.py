#!/usr/bin/env python3
"""Selects meson tests, and prints their names or the ninja targets that they need.

usage: test_select.py names|targets BUILD_DIRECTORY SELECTOR...

A selector is a suite, a test's name or a shell pattern of names. A suite or name with a leading "-" is omitted. The
selector "programs" adds the programs that no test needs, such as benchmarks. Unless it omits, a selector that matches
nothing is an error, because a renamed test would otherwise silently leave its tier."""
import json
import os
import sys
from fnmatch import fnmatchcase
from typing import Any, Dict, List

Entry = Dict[str, Any]


def introspect(build: str, subject: str) -> List[Entry]:
    with open(os.path.join(build, "meson-info", f"intro-{subject}.json")) as file:
        entries: List[Entry] = json.load(file)
    return entries


def labels(test: Entry) -> List[str]:
    return [test["name"], *(suite.split(":")[-1] for suite in test["suite"])]


def matches(test: Entry, selector: str) -> bool:
    return selector in labels(test) or fnmatchcase(test["name"], selector)


def select(tests: List[Entry], selectors: List[str]) -> List[Entry]:
    added = [s for s in selectors if not s.startswith("-") and s != "programs"]
    removed = {s[1:] for s in selectors if s.startswith("-")}
    for selector in added:
        if not any(matches(test, selector) for test in tests):
            sys.exit(f"FAIL: no test or suite matches '{selector}'")
    return [test for test in tests if any(matches(test, s) for s in added) and removed.isdisjoint(labels(test))]


def targets(build: str, tests: List[Entry], selectors: List[str]) -> List[str]:
    needed = {target for test in select(tests, selectors) for target in test["depends"]}
    tested = {target for test in tests for target in test["depends"]}

    def is_wanted(target: Entry) -> bool:
        is_program = target["type"] == "executable" and target["build_by_default"] and target["id"] not in tested
        return target["id"] in needed or (is_program and "programs" in selectors)

    return [os.path.relpath(target["filename"][0], build) for target in introspect(build, "targets") if is_wanted(target)]


def main(kind: str, build: str, *selectors: str) -> None:
    tests = introspect(build, "tests")
    if kind == "names":
        print(*(test["name"] for test in select(tests, list(selectors))))
    else:
        print(*targets(build, tests, list(selectors)))


if __name__ == "__main__":
    main(*sys.argv[1:])
