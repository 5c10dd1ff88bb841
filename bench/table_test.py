#!/usr/bin/env python3
"""Checks bench/benchmarks.txt against the files of bench/, and the help that scripts/bench prints from it."""
import ast
import functools
import re
import subprocess
import unittest
from collections.abc import Iterable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
BENCH = ROOT / "bench"
TABLE = (BENCH / "benchmarks.txt").read_text()
FILES = {path for path in BENCH.rglob("[!._]*") if path.is_file() and path.suffix != ".pyc"}
# The meson.build files that define programs from sources in bench/.
BUILD_FILES = {*BENCH.rglob("meson.build"), ROOT / "tests/sim/meson.build"}
# Bash sets these, and so do the helpers in tests/. The variables SLOTWIRE_* pass through sudo without a declaration.
NOT_SETTINGS = re.compile(r"SLOTWIRE_\w+|BASH\w*|EPOCHREALTIME|PWD|SECONDS|NODE_MODULES|SSH|WORK")


def bench(*arguments: str) -> str:
    return subprocess.check_output([ROOT / "scripts/bench", *arguments], text=True, timeout=30)


HELP = {name: bench(name, "--help") for name in re.findall(r"(?m)^  (\S+)", bench("--help"))}


def source(name: str) -> Path:
    return ROOT / re.findall(r"(?m)^Source: (.*)", HELP[name])[0]


def row(name: str) -> str:
    """Returns the fields of the row."""
    return re.findall(rf"(?m)^{name}: .*\n((?: .*\n)*)", TABLE)[0]


@functools.cache
def code(path: Path) -> str:
    """Returns the file's text without comment lines and, in Python, without its docstring."""
    text = path.read_text()
    if path.suffix == ".py":
        text = text.replace(ast.get_docstring(ast.parse(text), clean=False) or "", "", 1)
    return re.sub(r"(?m)^\s*(#(?!include)|/\*|\* |//).*", "", text)


@functools.cache
def used_by(path: Path) -> set[Path]:
    """Returns the files of bench/ that this file imports, includes, or names by a path, in which $VARIABLE is a wildcard."""
    text = code(path)
    found: set[Path] = set()
    for package, names in re.findall(r"from (bench[\w.]*) import ([\w, ]*)", text):
        module = ROOT / package.replace(".", "/")
        found |= {module.with_suffix(".py"), *(module / f"{name}.py" for name in re.findall(r"\w+", names))}
    for pattern in re.findall(r"\$root/bench/([\w/.$-]+)", text):
        found.update(BENCH.glob(re.sub(r"\$\w+", "*", pattern)))
    for header in re.findall(r'#include "(.*)"', text):
        found.update(file for file in FILES if file.name == header)
    found.update((path.parent / name).resolve() for name in re.findall(r"""["']([\w./]+\.\w+)["']""", text))
    return found & FILES


def reached_from(files: Iterable[Path]) -> set[Path]:
    reached = set(files)
    while more := {used for path in reached for used in used_by(path)} - reached:
        reached |= more
    return reached


def settings_read(name: str) -> set[str]:
    """Returns the environment variables that a benchmark reads, except for those that it sets itself."""
    scripts = [code(path) for path in reached_from([source(name)]) if path.suffix == ".sh"]
    text = "\n".join([row(name), *scripts])
    read = set(re.findall(r"\$\{?([A-Z][A-Z0-9_]*)", text))
    read.update(word for sums in re.findall(r"\(\((.*?)\)\)", text) for word in re.findall(r"\b[A-Z][A-Z_]+\b(?!\))", sums))
    for path in reached_from([source(name)]):
        read.update(re.findall(r"""(?:environ\[|environ\.get\(|getenv\(|process\.env\.)["']?(\w+)""", code(path)))
    own = set(re.findall(r"\bexport ([A-Z_]+)=", text))
    return {variable for variable in read - own if not NOT_SETTINGS.fullmatch(variable)}


class Table(unittest.TestCase):
    def test_each_row_has_help_from_its_file(self) -> None:
        self.assertEqual(list(HELP), re.findall(r"(?m)^([\w-]+): ", TABLE))
        for name, text in HELP.items():
            description = text.partition("\nSource: ")[0]
            self.assertTrue(description.strip(), f"{source(name)} does not start with a comment or docstring")
            self.assertNotRegex(description, r"(?m)^(import \w+$|#include )", f"the help of {name} has code")
        self.assertIn('TIMEOUTS="500 1000 5000"', HELP["failover"])

    def test_rows_declare_the_settings_that_are_read(self) -> None:
        for name, text in HELP.items():
            with self.subTest(name):
                declared = set(re.findall(r'(?m)^  (?!SLOTWIRE_)(\w+)="', text))
                self.assertEqual(settings_read(name) - declared, set(), "read, but missing from the row's settings")
                self.assertEqual(declared - settings_read(name), set(), "in the row's settings, but never read")

    def test_rows_declare_the_programs_and_the_lab_that_are_used(self) -> None:
        for name in HELP:
            with self.subTest(name):
                text = row(name) + code(source(name)).replace("relay_between", "$build_dir/bench/link-relay")
                if "build_targets" not in text:  # otherwise its options select them
                    for program in re.findall(r"\$build_dir/((?:bench|tests)/[\w/.-]+)", text):
                        self.assertIn(program, row(name).split(), "missing from the row's builds")
                if re.search(r"\blab[ _]up\b|\n  nodes ", text):
                    self.assertRegex(row(name), r"needs +lab")
                if re.search(r"\$node_binary|\n  servers ", text):
                    self.assertRegex(row(name), r"needs +(node|lab)")

    def test_a_name_reaches_each_file_and_program(self) -> None:
        starts = {*map(source, HELP), *BUILD_FILES, *BENCH.rglob("*_test.c"), ROOT / "scripts/bench"}
        self.assertEqual(FILES - reached_from(starts), set(), "no benchmark or test uses these files")
        for program in re.findall(r"executable\('(.*?)'", code(BENCH / "meson.build")):
            self.assertIn(f"bench/{program}", TABLE.split(), "no row builds this program")


if __name__ == "__main__":
    unittest.main()
