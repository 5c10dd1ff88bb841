"""Finds the submitted change in the git history, for the static checks and for CI's selection of tests.

`python3 -m scripts.history` prints its files, one on each line."""
import os
import shutil
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
SUBMISSION_S = 4 * 3600


def git(*arguments: str) -> list[str]:
    """Returns the lines of output, or none if there is no history."""
    command = ["git", "-C", str(ROOT), "-c", "core.quotePath=false", *arguments]
    # As root in a user's checkout, git would refuse to read it.
    env = dict(os.environ, GIT_CONFIG_COUNT="1", GIT_CONFIG_KEY_0="safe.directory", GIT_CONFIG_VALUE_0=str(ROOT))
    result = subprocess.run(command, env=env, capture_output=True, text=True) if shutil.which("git") else None
    return [line for line in result.stdout.splitlines() if line] if result and result.returncode == 0 else []


def changed_files(commits: str) -> list[str]:
    return git("log", "--name-only", "--no-renames", "--format=", commits)


def submitted_commits() -> str:
    """Returns an argument for git log. A fresh clone has no record of its base, so the commit times decide there."""
    for base in filter(None, (os.environ.get("SLOTWIRE_BASE"), "@{upstream}")):
        if git("rev-list", "-1", f"{base}..HEAD"):
            return f"{base}..HEAD"
    newest_s = int("".join(git("log", "-1", "--format=%ct")) or SUBMISSION_S)
    return f"--max-age={newest_s - SUBMISSION_S}"


def submitted_files() -> list[str]:
    """Returns the uncommitted files and those of the submitted commits, newest first. Some may have been deleted."""
    uncommitted = git("diff", "--name-only", "HEAD") + git("ls-files", "--others", "--exclude-standard")
    return list(dict.fromkeys(uncommitted + changed_files(submitted_commits())))


if __name__ == "__main__":
    for name in submitted_files():
        print(name)
