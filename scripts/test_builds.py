"""The builds of scripts/test: their options, their tests, and what they cost to compile."""
import json
import os
import re
import signal
import subprocess
from functools import cache
from pathlib import Path
from typing import Any, Iterable, Sequence

from scripts.test_plan import Graph, Job, PlanError, needed_files, parse_graph
from tests.table import rows as table

ROOT = Path(__file__).resolve().parent.parent
LONG = bool(os.environ.get("SLOTWIRE_LONG"))
SAMPLE_SIZES = {"compile": 80, "link": 12}

# Quick to build: little optimised (the plain build finds truncated texts) and line numbers only.
# -O1 is in c_args, because meson resets -Doptimization to the build type's level when it regenerates the build.
SANITIZED = "-Dbuildtype=debugoptimized -Db_lundef=false '-Dc_args=-O1 -g1 -Wno-format-truncation"
# These checks of UBSan precede nearly every use of a pointer, and ASan reports an access through a bad one anyway.
POINTER_CHECKS = "" if LONG else " -fno-sanitize=null,pointer-overflow,object-size"
# The directory of each build, and its call of build_node() in lib.sh.
BUILDS = {
    "plain": (os.path.abspath(os.environ.get("SLOTWIRE_BUILD") or ROOT / "build"), 'build_node "${test_build[@]}"'),
    "asan": ("build-asan-long" if LONG else "build-asan",
             f"build_node {SANITIZED} -fno-sanitize-recover=all{POINTER_CHECKS}' -Db_sanitize=address,undefined"),
    "tsan": ("build-tsan", f"build_node {SANITIZED}' -Db_sanitize=thread"),
    "nodesim": ("build-nodesim", f"build_node {SANITIZED}' -Dnodesim=true -Db_staticpic=true -Dtests=disabled"),
    # Not optimised, because this build is mainly a compile check.
    "fuzz": ("build-fuzz-check",
             "CC=clang-22 build_node -Dbuildtype=plain -Dfuzz=true -Db_sanitize=address -Db_lundef=false"),
}


def has_files_of_others(path: Path) -> bool:
    search = ["find", "-H", str(path), "!", "-uid", str(os.getuid()), "-print", "-quit"]
    return bool(subprocess.run(search, capture_output=True, check=False).stdout)


@cache  # the user ID changes when the runner enters a user namespace
def writable(path: Path) -> Path:
    """Returns the path, or PATH-UID if a run as root has left files there that an ordinary user cannot replace.
    scripts/quickstart makes the same choice."""
    is_closed = path.exists() and not os.access(path, os.W_OK)
    is_mixed = os.getuid() != 0 and has_files_of_others(path)
    return Path(f"{path}-{os.getuid()}") if is_closed or is_mixed else path


def directory(build: str) -> Path:
    return writable(ROOT / BUILDS[build][0]) if build in BUILDS else ROOT


def make(build: str, targets: Iterable[str], reconfigure: bool = False) -> bool:
    """Configures the build if necessary, and builds the targets. Returns False after printing the errors."""
    script = f'. "$1/scripts/lib.sh"; build_dir=$2 installed=$3 build_targets=("${{@:4}}"); {BUILDS[build][1]}'
    command = ["bash", "-c", script, "test", str(ROOT), str(directory(build)), "1" if reconfigure else "", *targets]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, start_new_session=True) as process:
        try:
            return process.wait() == 0
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGTERM)


def scripts(work: Path) -> list[Job]:
    """Returns the tests that meson does not know."""
    platforms = str(ROOT / "tests/platforms.sh")
    tree = {"SLOTWIRE_LABS": "", "SLOTWIRE_PLATFORMS_DIR": os.environ.get("SLOTWIRE_PLATFORMS_DIR") or str(work / "platforms")}
    return [
        Job("script", "check/sources", ("check",), (str(ROOT / "scripts/check"),), alone=True),
        Job("script", "check/vector_code", ("check",), (str(ROOT / "tests/vector_code.sh"),), alone=True),
        Job("script", "check/self_test", ("check",), (str(ROOT / "tests/check.sh"),), alone=True),
        Job("script", "debian13/start", ("debian13",), (platforms, "--start-only", "optimised"), tree, compiles=True),
        # It starts later because it runs alone, and reuses that build.
        Job("script", "debian13/tests", ("debian13",), (platforms, "optimised"), tree, alone=True),
        *(Job("script", f"platforms/{name}", ("platforms",), (platforms, name), {"SLOTWIRE_LABS": ""}, alone=True)
          for name in ("arm64", "clang", "debian13", "sid")),
        Job("script", "vm", ("vm",), (str(ROOT / "scripts/vm"), "test"), {"SLOTWIRE_LABS": ""}, alone=True),
    ]


def environment(build: str) -> dict[str, str]:
    # The tests spend much of their time in Python. The distribution's is faster than that of a version manager.
    python = directory(build) / "bin/python3"
    if os.path.exists("/usr/bin/python3") and not python.is_symlink():
        python.parent.mkdir(exist_ok=True)
        python.symlink_to("/usr/bin/python3")
    env = {"PATH": f"{python.parent}:{os.environ['PATH']}", "MALLOC_PERTURB_": "0"}
    if build == "asan":
        env.update(ASAN_OPTIONS="detect_leaks=1:abort_on_error=1", UBSAN_OPTIONS="halt_on_error=1:print_stacktrace=1",
                   SLOTWIRE_BINARY=str(directory(build) / "main/slotwire"))
    return env


@cache
def tests(build: str) -> list[Job]:
    """Configures a build and returns its tests, with "programs" for those programs that no test needs."""
    if not make(build, ["build.ninja"], reconfigure=bool(os.environ.get("SLOTWIRE_RECONFIGURE"))):
        raise PlanError(f"cannot configure the {build} build")
    place, env = directory(build), environment(build)
    entries = json.loads((place / "meson-info/intro-tests.json").read_text())
    targets = {t["id"]: t for t in json.loads((place / "meson-info/intro-targets.json").read_text())}
    rows = table.load()

    def outputs(ids: Iterable[str]) -> tuple[str, ...]:
        return tuple(os.path.relpath(targets[i]["filename"][0], place) for i in sorted(ids))

    def job(test: dict[str, Any]) -> Job:
        suites = tuple(suite.split(":")[-1] for suite in test["suite"])
        programs = [targets[i] for i in test["depends"] if not targets[i]["name"].startswith("slotwire")]
        files = [name for p in programs for part in p["target_sources"] for name in part.get("sources", [])]
        if test["name"] in rows:  # its command is tests/run, which all rows share
            files += rows[test["name"]].files.values()
        else:
            files += [path for word in test["cmd"] for base in (place, ROOT) if os.path.isfile(path := base / word)]
        # A NIC has room for one node, and the package's tests compile.
        alone = not test["is_parallel"] or "package" in suites or bool(os.environ.get("SLOTWIRE_NIC"))
        return Job(build, test["name"], suites, tuple(test["cmd"]), {**env, **test["env"]},
                   max(0, test["timeout"]) * (10 if LONG else 3), alone, targets=outputs(test["depends"]),
                   sources=tuple(os.path.relpath(name, ROOT) for name in files))

    tested = {i for test in entries for i in test["depends"]}
    untested = [i for i, t in targets.items() if t["type"] == "executable" and t["build_by_default"] and i not in tested]
    return [*map(job, entries), Job(build, "programs", command=("true",), targets=outputs(untested))]


@cache
def graph(build: str) -> Graph:
    def size_of(source: str) -> int:  # generated sources do not count, because they exist only after a build
        path = os.path.normpath(directory(build) / source)
        return 0 if Path(path).is_relative_to(os.path.normpath(directory(build))) else os.path.getsize(path)

    return parse_graph((directory(build) / "build.ninja").read_text(), size_of)


def samples(build: str, targets: Sequence[str], work: Path) -> list[tuple[Job, float]]:
    """Returns jobs that repeat some of the compilations and links for the built targets, and the weight of each job.
    They bypass the compiler cache, and change no file of the build."""
    steps = graph(build)
    listing = subprocess.check_output(["ninja", "-C", directory(build), "-t", "compdb", "c_COMPILER", "c_LINKER"])
    commands = {entry["output"]: entry["command"] for entry in json.loads(listing)}
    files, result = sorted(needed_files(steps, targets, set()) & commands.keys()), []
    for kind, size in SAMPLE_SIZES.items():
        names = [name for name in files if steps[name].kind == kind]
        names = names[::max(1, len(names) // size)]
        script = work / f"{kind}-{build}"
        script.write_text(f"cd '{directory(build)}'\n" +
                          "".join(re.sub(r" (-o|-MF) \S+", rf" \1 {script}\1", commands[name]) + "\n" for name in names))
        if names:
            job = Job(kind, build, command=("sh", "-e", str(script)), env={"CCACHE_DISABLE": "1"}, compiles=True)
            result.append((job, sum(steps[name].weight for name in names)))
    return result
