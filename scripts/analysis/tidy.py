"""Runs clang-tidy on the C files that are its arguments, for scripts/check. The exit status is 1 if it finds a defect or
cannot parse a file.

clang-tidy cannot use the build's compilation database directly. That has options and precompiled headers of GCC, several
entries for a file that the tests compile again, and none for headers and fuzz targets."""
import json
import os
import re
import shlex
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from pathlib import Path

from scripts import test_builds as builds
from scripts.test_builds import ROOT

HERE = Path(__file__).resolve().parent
DIAGNOSTIC = re.compile(r"^\S+:\d+:\d+: .*", re.M)
# A finding within an inline function of a library, where no comment can mark it as false.
LIBRARY_FINDING = re.compile(r"/usr/include/.*\[clang-analyzer-")
KEPT_OPTIONS = ("-I", "-isystem", "-D", "-U", "-std=", "-march=", "-mpclmul", "-fsigned-char")
SEARCH_OPTIONS = ("-I", "-isystem")
PRECOMPILED_HEADER = "intrinsics.h"


def parser_options(command: str, directory: Path) -> list[str]:
    """Returns the options of a compiler command that affect parsing."""
    words = shlex.split(command)
    options = []
    for previous, word in zip(words, words[1:]):
        if previous == "-include":
            options += [previous, word] if word != PRECOMPILED_HEADER else []
        elif word.startswith("-I"):
            options.append("-I" + os.path.normpath(directory / word[2:]))
        elif word.startswith(KEPT_OPTIONS):
            options.append(word)
    return options


@cache
def database(build: str) -> dict[Path, str]:
    """Configures the build and generates its headers. Returns the first compiler command of each source file."""
    directory = builds.directory(build)
    if not (builds.make(build, ["build.ninja"], reconfigure=bool(os.environ.get("SLOTWIRE_RECONFIGURE"))) and
            builds.make(build, ["build.ninja", *(name for name in builds.graph(build) if name.endswith(".h"))])):
        sys.exit(f"Cannot prepare the {build} build, which has the compiler options")
    entries = json.loads((directory / "compile_commands.json").read_text())
    return {Path(os.path.normpath(directory / entry["file"])): entry["command"]
            for entry in reversed(entries) if entry["file"].endswith(".c")}


@cache
def search_path(build: str) -> list[str]:
    """Returns the options for all include directories of the build."""
    words = dict.fromkeys(word for command in database(build).values() for word in command.split())
    return parser_options(" ".join(["cc", *(word for word in words if word.startswith(SEARCH_OPTIONS))]), builds.directory(build))


def options_for(file: Path) -> list[str]:
    """A file that the build does not compile gets the options of the nearest one, and can include any header."""
    build = "nodesim" if file.is_relative_to(ROOT / "tests/nodesim") else "plain"
    commands = database(build)
    if file in commands:
        return parser_options(commands[file], builds.directory(build))
    nearest = max(commands, key=lambda source: len(os.path.commonprefix([str(source), str(file)])))
    return parser_options(commands[nearest], builds.directory(build)) + search_path(build)


def analyse(file: Path, options: list[str]) -> bool:
    """Prints the findings. Returns True if there are none."""
    # -w leaves the compiler's warnings to the build.
    command = ["clang-tidy-22", "--quiet", str(file), "--", "-x", "c", "-w", f"-isystem{HERE}", "-include", str(HERE / "prelude.h")]
    result = subprocess.run(command + options, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
    errors = [line for line in DIAGNOSTIC.findall(result.stdout) if ": error: " in line]
    if errors and all(map(LIBRARY_FINDING.match, errors)):
        return True
    if result.returncode != 0:
        lines = DIAGNOSTIC.findall(result.stdout) or [f"{file}:1: clang-tidy failed with status {result.returncode}", result.stdout]
        print("\n".join(lines).replace(f"{ROOT}/", "") + "\n", end="", flush=True)
    return result.returncode == 0


def main(names: list[str]) -> int:
    files = sorted((Path(name).resolve() for name in names), key=os.path.getsize, reverse=True)
    options = [options_for(file) for file in files]
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        return int(not all(list(pool.map(analyse, files, options))))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
