#!/usr/bin/env python3
"""package_documents.py DIRECTORY: copies the manual, the container examples and the chart into the package's documentation.

Links follow the files that Debian names differently. A link to a file that the package lacks becomes plain text.
"""
import os
import re
import shutil
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
SHIPPED = ("README.md", "SECURITY.md", "CONTRIBUTING.md", "docs/**/*", "configs/kubernetes.yaml",
           "configs/container/*.yaml", "configs/helm/slotwire/**/*")
RENAMED = {"CHANGELOG.md": "changelog.gz", "LICENSE": "copyright"}  # scripts/package writes these
LINK = re.compile(r"\[([^\[\]]*)\]\(([^)#\s]+)(#[^)\s]*)?\)")


def relink(page: Path, to: Path) -> None:
    def replace(link: re.Match[str]) -> str:
        target = os.path.normpath(page.parent.relative_to(to) / link[2])
        if target in RENAMED:
            return f"[{link[1]}]({os.path.relpath(to / RENAMED[target], page.parent)})"
        return link[1] if (ROOT / target).exists() and not (to / target).exists() else link[0]

    page.write_text(LINK.sub(replace, page.read_text("utf-8")), "utf-8")


def main(to: Path) -> None:
    for pattern in SHIPPED:
        for source in filter(Path.is_file, ROOT.glob(pattern)):
            copy = to / source.relative_to(ROOT)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(source, copy)
    for page in to.rglob("*.md"):
        relink(page, to)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(Path(sys.argv[1]))
