#!/usr/bin/env python3
"""documents.py [DIRECTORY]: checks the links in the documentation directory of an installed package.

Without an argument, it checks the files that configs/package_documents.py would put there.
"""
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.docs.links import broken_links, with_directories

ROOT = Path(__file__).resolve().parents[2]


def check(directory):
    tree = {str(path.relative_to(directory)): path.read_text() if path.suffix == ".md" else ""
            for path in directory.rglob("*") if path.is_file()}
    for target in ("changelog.gz", "CONTRIBUTING.md", "copyright"):
        assert f"]({target})" in tree["README.md"], f"README.md has no link to {target}"
    alerts = directory / "configs/helm/slotwire/alerts.yml"
    assert alerts.is_file() and not alerts.is_symlink(), "the chart lacks its own copy of the alerts"
    paths = with_directories(tree)
    sys.exit("\n".join(finding for page in tree for finding in broken_links(tree, paths, page)) or 0)


if len(sys.argv) > 1:
    check(Path(sys.argv[1]))
with tempfile.TemporaryDirectory() as work:
    subprocess.run([ROOT / "configs/package_documents.py", work], check=True)
    for name in ("changelog.gz", "copyright"):
        Path(work, name).touch()
    check(Path(work))
