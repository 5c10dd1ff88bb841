#!/usr/bin/python3
"""Fails if production code has changed since the release that the version names.

The version is that of meson.build, and CHANGELOG.md says whether it is released. The rule is first checked on a
repository with a known history. The test is skipped without the git history."""
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
SKIP = 77
UNRELEASED = "Not yet released"
# The sources of the package's programs and its configuration files.
PRODUCTION = ["common", "configs", "controlplane", "dataplane", "drivers", "main", "tools",
              ":!*_test.*", ":!*/testing/*", ":!*.md", ":!*/meson.build", ":!configs/lab"]


class NoHistory(Exception):
    pass


def git(root, *arguments):
    done = subprocess.run(["git", "-c", f"safe.directory={root}", "-C", root, *arguments], capture_output=True, text=True)
    if done.returncode != 0:
        raise NoHistory(done.stderr.strip())
    return done.stdout.split()


def changelog_section(root, version):
    found = re.search(rf"^## {re.escape(version)}\n(.*?)(?=^## |\Z)", (root / "CHANGELOG.md").read_text(), re.M | re.S)
    return found and found[1]


def release_commit(root, section):
    """The release commit cannot contain its own hash. Until a later one adds it, the commit that set the date counts."""
    named = re.match(r"\s*Commit ([0-9a-f]{7,40})", section)
    if named:
        return named[1]
    if UNRELEASED in " ".join(git(root, "show", "HEAD:CHANGELOG.md")):
        return "HEAD"
    return git(root, "log", "-1", "--format=%h", "-S", UNRELEASED, "--", "CHANGELOG.md")[0]


def complaint(root):
    """Returns what is wrong with the version, or None."""
    version = re.search(r"^ *version: '(.*)'", (root / "meson.build").read_text(), re.M)[1]
    section = changelog_section(root, version)
    if section is None:
        return f"CHANGELOG.md has no section for {version}"
    if version.endswith("-dev"):
        release = version.removesuffix("-dev")
        if changelog_section(root, release) is not None:
            return f"{version} precedes {release}, which CHANGELOG.md already lists"
        return None
    if UNRELEASED in section:
        return None
    commit = release_commit(root, section)
    changed = git(root, "diff", "--name-only", commit, "--", *PRODUCTION)
    changed += git(root, "ls-files", "--others", "--exclude-standard", "--", *PRODUCTION)
    if changed:
        return f"{changed[0]} has changed since the release of {version} ({commit}). Set the next version, with -dev"
    return None


def check_the_rule(root):
    def step(accepted, files):
        for name, text in files.items():
            (root / name).parent.mkdir(exist_ok=True)
            (root / name).write_text(text)
        assert (complaint(root) is None) == accepted, f"before the commit of {files}: {complaint(root)}"
        git(root, "add", ".")
        git(root, "-c", "user.name=test", "-c", "user.email=test@example.org", "commit", "-m", "step")
        assert (complaint(root) is None) == accepted, f"after the commit of {files}: {complaint(root)}"

    git(root, "init")
    step(True, {"meson.build": "version: '1.0.0'", "CHANGELOG.md": f"## 1.0.0\n{UNRELEASED}.", "main/a.c": "1"})
    step(True, {"main/a.c": "2"})
    step(True, {"CHANGELOG.md": "## 1.0.0\nReleased on 2027-01-02."})
    released = f"## 1.0.0\nCommit {git(root, 'rev-parse', 'HEAD')[0]}, 2027-01-02.\n"
    step(True, {"main/a_test.c": "1", "main/a.md": "1"})
    step(False, {"main/a.c": "3"})
    step(True, {"main/a.c": "2", "CHANGELOG.md": released})
    step(False, {"common/new.c": "1"})
    step(False, {"meson.build": "version: '1.0.0-dev'", "CHANGELOG.md": f"## 1.0.0-dev\n{UNRELEASED}.\n{released}"})
    step(False, {"meson.build": "version: '1.1.0-dev'"})
    step(True, {"CHANGELOG.md": f"## 1.1.0-dev\n{UNRELEASED}.\n{released}"})


def main():
    if not shutil.which("git"):
        return SKIP
    # Git exports these to hooks and to rebase --exec. They would direct the test's commits to the real repository.
    for name in git(ROOT, "rev-parse", "--local-env-vars"):
        os.environ.pop(name, None)
    os.environ["GIT_CONFIG_GLOBAL"] = os.devnull
    with tempfile.TemporaryDirectory() as directory:
        check_the_rule(Path(directory))
    try:
        return complaint(ROOT)
    except NoHistory as error:
        print(f"Cannot compare with the release: {error}")
        return SKIP


sys.exit(main())
