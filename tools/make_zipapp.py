#!/usr/bin/env python3
"""usage: make_zipapp.py OUTPUT VERSION MODULE...

Packs the modules of one package in tools/ into an executable zip archive, which runs the package's __main__.py.
The result depends only on the arguments, the modules' contents and SOURCE_DATE_EPOCH."""
import io
import os
import sys
import time
import zipapp
import zipfile
from pathlib import Path

INTERPRETER = "/usr/bin/env python3"
ZIP_EPOCH_S = 315532800  # 1980, the earliest time that the format can store
MEMBER_MODE = 0o100644
PROGRAM_MODE = 0o755


def member_name(module: Path) -> str:
    if module.name == "__main__.py":
        return module.name
    return f"tools/{module.absolute().parent.name}/{module.name}"


def main(output: str, version: str, *modules: str) -> None:
    members = {member_name(module): module.read_bytes() for module in map(Path, modules)}
    members["tools/__init__.py"] = f"VERSION = {version!r}\n".encode()
    modified = time.gmtime(max(int(os.environ.get("SOURCE_DATE_EPOCH") or 0), ZIP_EPOCH_S))
    # From a directory, zipapp would take the files' order, modes and local times.
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w") as writer:
        for name, content in sorted(members.items()):
            member = zipfile.ZipInfo(name, modified[:6])
            member.external_attr = MEMBER_MODE << 16
            writer.writestr(member, content)
    archive.seek(0)
    zipapp.create_archive(archive, output, INTERPRETER)
    os.chmod(output, PROGRAM_MODE)  # zipapp lets only the owner execute it


if __name__ == "__main__":
    main(*sys.argv[1:])
