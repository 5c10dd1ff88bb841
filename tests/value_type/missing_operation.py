#!/usr/bin/env python3
"""missing_operation.py BUILD_DIRECTORY: a value type that leaves out any member of its table does not compile.

The variants are derived from toy_type.c, and compiled with its command line but without -Werror."""
import json
import re
import shlex
import subprocess
import sys
from pathlib import Path

SOURCE = (Path(__file__).parent / "toy_type.c").read_text()
MEMBERS = [member.strip() for member in re.search(r"OBJECT_TYPE\(toy_type,(.*?)\);", SOURCE, re.S)[1].split(",")]
MISSING = "must set every member"


def errors(tables):
    """Compiles the toy type with a further table for each list of members. Returns the error lines."""
    build = Path(sys.argv[1])
    entry = next(e for e in json.loads((build / "compile_commands.json").read_text()) if e["file"].endswith("/toy_type.c"))
    words = shlex.split(entry["command"])
    words = [word for word in words[:words.index("-MD")] if word != "-Werror" and "diagnostics-color" not in word]
    text = SOURCE + "".join("OBJECT_TYPE(variant%d, %s);\n" % (i, ", ".join(table)) for i, table in enumerate(tables))
    done = subprocess.run([*words, "-fsyntax-only", "-x", "c", "-"], input=text, cwd=build, text=True,
                          stderr=subprocess.PIPE, check=False)
    lines = [line for line in done.stderr.splitlines() if "error:" in line]
    assert bool(lines) == (done.returncode != 0), done.stderr
    return lines


assert len(MEMBERS) > 20 and errors([MEMBERS]) == []
variants = [MEMBERS[:i] + MEMBERS[i + 1:] for i in range(len(MEMBERS))]
for part in (variants[:16], variants[16:]):  # clang stops after 20 errors
    assert sum(MISSING in line for line in errors(part)) == len(part)
assert errors([MEMBERS[1:] + MEMBERS[-1:]]), "a repeated member hides a missing one"
assert errors([MEMBERS[1:] + [""]]), "a trailing comma hides a missing member"
