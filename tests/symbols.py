#!/usr/bin/env python3
"""No global symbol of the node may also be defined by a library that it links statically.

usage: symbols.py BUILD_DIRECTORY

The linker reports such a collision only if it needs that member of the archive for another symbol. Otherwise the
library silently calls our function instead of its own."""
import json
import os
import re
import shlex
import shutil
import subprocess
import sys


def defined(paths):
    """Maps each global symbol of these objects and archives to its file. Names with a dot are the compiler's."""
    nm = shutil.which("gcc-nm") or "nm"  # only with GCC's plug-in does it read objects for link-time optimisation
    table = subprocess.run([nm, "--defined-only", "--extern-only", "--portability", "--print-file-name", *paths],
                           stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True, check=True).stdout
    return {name: path for path, name in re.findall(r"^(.*): (\w+) \w ", table, re.M)}


def main(build):
    os.chdir(build)
    commands = json.loads(subprocess.check_output(["ninja", "-t", "compdb", "-x"]))  # -x expands response files
    link, = (entry["command"] for entry in commands if entry["output"] == "main/slotwire")
    inputs = {word for word in shlex.split(link) if word.endswith((".a", ".o")) and os.path.isfile(word)}
    libraries = set(filter(os.path.isabs, inputs))
    ours, theirs = defined(inputs - libraries), defined(libraries)
    assert "main" in ours and "key_slot" in ours, "the node's symbols were not found"
    assert "rte_eal_init" in theirs and "lua_pcall" in theirs, "the libraries' symbols were not found"
    collisions = ["FAIL: %s is defined by %s and by %s" % (name, ours[name], theirs[name])
                  for name in sorted(ours.keys() & theirs.keys())]
    print("%d symbols compared with %d archives" % (len(ours), len(libraries)), *collisions, sep="\n")
    return 1 if collisions else 0


sys.exit(main(sys.argv[1]))
