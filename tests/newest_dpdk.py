#!/usr/bin/env python3
"""usage: newest_dpdk.py BUILD_DIRECTORY

Checks that the sources which use DPDK compile, with the build's own options, against the headers of a later DPDK.
These are the directories in SLOTWIRE_DPDK_HEADERS, separated by colons, or else those of Debian unstable's libdpdk-dev.
The package is only unpacked. The test is skipped if it cannot be downloaded."""
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

SKIPPED = 77
MIRROR = os.environ.get("SLOTWIRE_VM_MIRROR", "http://deb.debian.org/debian")
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"
USES_DPDK = re.compile(r"\b(rte|RTE)_\w")
# Options that write a file, or that read one which the build has made with its own DPDK.
OUTPUT_OPTIONS = re.compile(r" -(MD|c|fpch-preprocess|Winvalid-pch|(MQ|MF|o|include-pch) \S+|include intrinsics\.h)(?= )")


def unstable_headers(work):
    """Unpacks the package with a private state of apt, and returns its include directories."""
    (work / "lists/partial").mkdir(parents=True)
    (work / "sources.list").write_text(f"deb [signed-by={KEYRING}] {MIRROR} sid main\n")
    settings = (f"Dir::Etc::SourceList={work}/sources.list", "Dir::Etc::SourceParts=-", f"Dir::State::Lists={work}/lists",
                f"Dir::Cache={work}", "Acquire::Languages=none", "Acquire::http::Timeout=20")
    apt = ["apt-get", "--quiet", *(f"--option={setting}" for setting in settings)]
    try:
        subprocess.run([*apt, "update"], check=True)
        subprocess.run([*apt, "download", "libdpdk-dev/sid"], check=True, cwd=work)
    except (OSError, subprocess.CalledProcessError) as error:
        print(f"skipped: cannot download libdpdk-dev of Debian unstable ({error}); set SLOTWIRE_DPDK_HEADERS")
        sys.exit(SKIPPED)
    subprocess.run(["dpkg-deb", "--extract", *work.glob("libdpdk-dev_*.deb"), work], check=True)
    return [*work.glob("usr/include/dpdk"), *work.glob("usr/include/*/dpdk")]


def commands(build, headers):
    """Returns the compiler and its options for each source file that uses DPDK, with these headers in place of the
    installed ones."""
    flags = subprocess.check_output(["pkg-config", "--cflags-only-I", "libdpdk"], text=True).split()
    installed = {"-isystem" + flag[2:] for flag in flags if "dpdk" in flag}
    found = {}
    for entry in json.loads((build / "compile_commands.json").read_text()):
        source = build / entry["file"]
        words = shlex.split(OUTPUT_OPTIONS.sub("", entry["command"]))
        if installed & set(words) and source.suffix == ".c" and USES_DPDK.search(source.read_text()):
            found[source] = [*(word for word in words if word not in installed and word not in ("ccache", entry["file"])),
                             *(f"-isystem{directory}" for directory in headers)]
    return found


def precompile(build, command, work):
    """Returns a precompiled header with the CPU's intrinsics, which would otherwise take most of the time."""
    header = shutil.copy(Path(__file__).parents[1] / "common/cpu/intrinsics.h", work)
    subprocess.run([*command, "-x", "c-header", header, "-o", header + ".gch"], check=True, cwd=build)
    return header


def version(headers):
    text = "".join(path.read_text() for directory in headers for path in directory.glob("rte_build_config.h"))
    numbers = [re.search(rf"#define RTE_VER_{part} (\d+)", text) for part in ("YEAR", "MONTH", "MINOR")]
    if not all(numbers):
        sys.exit(f"no rte_build_config.h with a version in {':'.join(map(str, headers))}")
    return ".".join(number[1] for number in numbers)


def main():
    build = Path(sys.argv[1]).resolve()
    with tempfile.TemporaryDirectory() as work:
        given = os.environ.get("SLOTWIRE_DPDK_HEADERS")
        headers = [Path(name).resolve() for name in given.split(":")] if given else unstable_headers(Path(work))
        dpdk = version(headers)
        checks = commands(build, headers)
        port, = (command for source, command in checks.items() if source.name == "port_ethdev.c")
        intrinsics = precompile(build, port, work)

        def check(source):
            compiler, *options = checks[source]
            return subprocess.call([compiler, "-include", intrinsics, *options, "-fsyntax-only", source], cwd=build)

        with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
            statuses = list(pool.map(check, checks))
    failed = [source.name for source, status in zip(checks, statuses) if status != 0]
    print(f"DPDK {dpdk}: {len(checks) - len(failed)} of {len(checks)} files compile", *failed)
    sys.exit(bool(failed))


if __name__ == "__main__":
    main()
