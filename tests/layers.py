#!/usr/bin/env python3
"""Checks the source tree against docs/internals/architecture.md.

A directory may include headers only from directories below it in that page's drawing, not from those above it or on the
same row. "name/*" is one layer: the directory and its direct subdirectories may include each other. Every directory
with sources is in the drawing and has a table row, and every source file that the page or the glossary names exists.
Tests, benchmarks, tools and testing/ directories may include anything, and the node includes nothing from them.

Calls follow the same order, whichever header declares the function. The exceptions are declared in *_upcalls.h.
In dataplane/exec, modules (NAME.c with NAME.h) may not include each other in a cycle, even within one directory.

A command handler must not inspect how it is run: dataplane/exec has functions for that.

Python imports start at the repository's root (pyproject.toml), and no file changes the import path.
"""
import graphlib
import re
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path, PurePath
from typing import NamedTuple

PAGE = "docs/internals/architecture.md"
GLOSSARY = "docs/internals/glossary.md"
NOT_PRODUCT = re.compile(r"(^|/)(tests|bench|tools|testing)/|_test\.c$")
ACYCLIC = "dataplane/exec/"
HANDLERS = "dataplane/commands/"
HOW_IT_RUNS = re.compile(r"\b(?:c|call)->(?:(?:held|nested|paced|found|work|verdict)|ks->applying)\b")
INCLUDE = re.compile(r'^\s*#\s*include\s+"([^"]+)"')
IMPORT_PATH = re.compile(r"\s*(sys\.path\b|site\.addsitedir\b|from sys import .*\bpath\b)")
BARE_IMPORT = re.compile(r"\s*(?:import|from(?= \w+ import )) (\w+)(?![\w.])")
DEFINITION = re.compile(r"^(\w[\w *\n]*?)\b(\w+)\([^;{}]*\)\n\{", re.MULTILINE)
# Comments, strings, and the keywords that look like calls.
NOT_CODE = re.compile(r'/\*.*?\*/|//[^\n]*|"(?:[^"\\\n]|\\.)*"|_Atomic\([^()]*\)|__attribute__\(\(.*?\)\)+', re.DOTALL)


class Place(NamedTuple):
    """A layer's position in the drawing: its line, and the column range of its box."""
    line: int
    left: int
    right: int

    def is_above(self, other: "Place") -> bool:
        return self.line < other.line and self.left < other.right and other.left < self.right


def read_drawing(drawing: str) -> dict[str, Place]:
    """Returns each layer's position. A name that ends with / is the path prefix of the layers in its columns."""
    drawn: dict[str, Place] = {}
    prefixes: list[tuple[str, Place]] = []
    for number, line in enumerate(drawing.splitlines()):
        for cell in re.finditer("[^│├┤┬┴┼┌┐└┘─]+", line):
            place = Place(number, cell.start(), cell.end())
            prefix = next((name for name, p in prefixes if p.left <= place.left and place.right <= p.right), "")
            for name in cell[0].split():
                if name.endswith("/"):
                    prefixes.append((name, place))
                else:
                    drawn[prefix + name] = place
    return drawn


def includes(text: str) -> Iterator[tuple[int, str]]:
    for number, line in enumerate(text.splitlines(), 1):
        if found := INCLUDE.match(line):
            yield number, PurePath(found[1]).name


def layer_of(drawn: Mapping[str, Place], directory: str) -> str:
    """Returns the name under which the drawing has a directory, or the directory itself if it is not drawn."""
    names = [directory, f"{directory}/*"]
    if not NOT_PRODUCT.search(f"{directory}/"):
        names.append(f"{PurePath(directory).parent}/*")
    return next((name for name in names if name in drawn), directory)


def check_layers(drawn: Mapping[str, Place], sources: Mapping[str, str]) -> Iterator[str]:
    """Yields each difference between the drawing and the sources, which map a path to its text."""
    layers = {path: layer_of(drawn, str(PurePath(path).parent)) for path in sources}
    header_layers = {PurePath(path).name: layers[path] for path in sources if not path.endswith(".c")}
    product = {path: text for path, text in sources.items() if not NOT_PRODUCT.search(path)}
    used = {layers[path] for path in product}
    yield from (f"{PAGE}: {layer} has sources but is not in the drawing" for layer in sorted(used - set(drawn)))
    yield from (f"{PAGE}: {layer} is in the drawing but has no sources" for layer in sorted(set(drawn) - used))
    for path, text in product.items():
        layer = layers[path]
        for line, name in includes(text):
            target = header_layers.get(name, layer)  # generated headers belong to no layer
            if target == layer or layer not in drawn:
                continue
            if target not in drawn or not drawn[layer].is_above(drawn[target]):
                yield f"{path}:{line}: {layer} includes {name} of {target}, which is not below it in {PAGE}"


def check_calls(drawn: Mapping[str, Place], sources: Mapping[str, str]) -> Iterator[str]:
    """Yields each call of a function that is defined in a layer which is not below the caller's."""
    code = {path: NOT_CODE.sub("_", text) for path, text in sources.items() if not NOT_PRODUCT.search(path)}
    layers = {path: layer_of(drawn, str(PurePath(path).parent)) for path in code}
    homes = {name: layers[path] for path, text in code.items() if path.endswith(".c")
             for prefix, name in DEFINITION.findall(text) if "static" not in prefix}
    for path, text in code.items():
        for name in re.findall(r"(\w+)\(", text) if path.endswith("_upcalls.h") else []:
            homes.pop(name, None)
    for path, text in code.items():
        layer = layers[path]
        own = {name for _, name in DEFINITION.findall(text)}
        bodies = "\n".join(re.findall(r"^\{$.*?^\}$", text, re.MULTILINE | re.DOTALL))
        for name in sorted(set(re.findall(r"(?<![.>\w])(\w+)\(", bodies)) - own):
            home = homes.get(name, layer)
            if home != layer and {home, layer} <= set(drawn) and not drawn[layer].is_above(drawn[home]):
                yield f"{path}: {layer} calls {name}() of {home}, which is not below it in {PAGE}"


def check_cycles(sources: Mapping[str, str]) -> Iterator[str]:
    """Yields the include cycles between the modules under ACYCLIC, each with the lines that form it."""
    paths = sorted(path for path in sources if path.startswith(ACYCLIC) and not NOT_PRODUCT.search(path))
    graph: dict[str, dict[str, str]] = {PurePath(path).stem: {} for path in paths}
    for path in paths:
        module = PurePath(path).stem
        for line, name in includes(sources[path]):
            if (target := PurePath(name).stem) in graph and target != module:
                graph[module].setdefault(target, f"{path}:{line} includes {name}")
    while True:
        try:
            graphlib.TopologicalSorter(graph).prepare()
            return
        except graphlib.CycleError as error:
            cycle = error.args[1][::-1]
        steps = [graph[module].pop(target) for module, target in zip(cycle, cycle[1:])]
        yield "\n    ".join([f"include cycle between modules: {' -> '.join(cycle)}", *steps])


def check_table(page: str, paths: set[str]) -> Iterator[str]:
    directories = {str(PurePath(path).parent) for path in paths if not NOT_PRODUCT.search(path)}
    for directory in sorted(directories):
        if not re.search(rf"^\| `{directory}/?` +\|", page, re.MULTILINE):
            yield f"{PAGE}: {directory} has sources but no row in the directory tables"


def check_handlers(sources: Mapping[str, str]) -> Iterator[str]:
    for path, text in sources.items():
        if not path.startswith(HANDLERS) or NOT_PRODUCT.search(path):
            continue
        for number, line in enumerate(text.splitlines(), 1):
            if found := HOW_IT_RUNS.search(line):
                yield f"{path}:{number}: {found[0]} is private to dataplane/exec; use the functions in handler.h"


def check_names(title: str, page: str, paths: set[str]) -> Iterator[str]:
    """Yields each source file that the page names but that does not exist. Leading directories may be omitted."""
    for number, line in enumerate(page.splitlines(), 1):
        for name in re.findall(r"`([\w./-]+\.[ch])`", line):
            if not any(f"/{path}".endswith(f"/{name}") for path in paths):
                yield f"{title}:{number}: no such source file: {name}"


def check_imports(modules: Mapping[str, str]) -> Iterator[str]:
    """A script's directory is on its import path too. A neighbour that is imported from there would be loaded twice, and
    one with the name of a standard module would replace it."""
    for path, text in modules.items():
        if PurePath(path).stem in sys.stdlib_module_names:
            yield f"{path}: its name hides a module of the standard library"
        for number, line in enumerate(text.splitlines(), 1):
            if IMPORT_PATH.match(line):
                yield f"{path}:{number}: changes the import path; import from the repository's root instead"
            elif (found := BARE_IMPORT.match(line)) and str(PurePath(path).with_name(f"{found[1]}.py")) in modules:
                yield f"{path}:{number}: import {found[1]} by its full name, from the repository's root"


def self_test() -> None:
    drawn = read_drawing("""
        ┌───────────────┐
        │ main          │
        ├─────────┬─────┤
        │ data/   │ ctl │
        │  top/*  │     │
        │  a  b   │     │
        ├─────────┴─────┤
        │ common        │
        └───────────────┘""")
    good = {
        "main/m.c": '#include "top.h"\n#include "c.h"\n#include "x.h"\n',
        "data/top/top.h": '#include <a.h>\n#include "a.h"\n#include "generated.h"\n',
        "data/top/one/one.h": '#include "top.h"\n#include "two.h"\n',
        "data/top/two/two.h": '#include "one.h"\n#include "b.h"\n',
        "data/top/testing/fake.h": '#include "c.h"\n',
        "data/a/a.h": '#include "x.h"\n',
        "data/a/a_test.c": '#include "top.h"\n',
        "data/b/b.h": "",
        "ctl/c.h": "",
        "common/x.h": "",
    }
    bad = {
        "data/a/up.c": '\n#include "top.h"\n',
        "data/a/same_row.c": '#include "b.h"\n',
        "ctl/plane.c": '#  include "../data/b/b.h"\n',
        "common/low.h": '#include "a.h"\n',
        "data/new/n.c": "",
        "data/a/sub/not_drawn.c": "",
        "data/top/one/deep/not_drawn.c": "",
        "data/a/up_into_part.c": '#include "one.h"\n',
        "data/top/one/plane.c": '#include "c.h"\n',
        "data/top/helper.c": '#include "fake.h"\n',
    }
    assert list(check_layers(drawn, good)) == []
    assert len(list(check_layers(drawn, good | bad))) == len(bad)
    assert "data/a/up.c:2: data/a includes top.h of data/top" in "\n".join(check_layers(drawn, good | bad))
    assert len(list(check_layers(drawn | {"gone": Place(1, 0, 9)}, good))) == 1
    calls = {"main/m.c": "int up(void)\n{\n    down();\n}\n", "common/x.c": "void down(void)\n{\n    up();\n}\n"}
    assert [finding.split(",")[0] for finding in check_calls(drawn, calls)] == ["common/x.c: common calls up() of main"]
    assert list(check_calls(drawn, calls | {"common/x_upcalls.h": "int up(void);"})) == []
    chain = {f"{ACYCLIC}a.h": '#include "b.h"', f"{ACYCLIC}a.c": '#include "a.h"', f"{ACYCLIC}b.c": '#include "c.h"',
             f"{ACYCLIC}c.h": "", f"{ACYCLIC}c_test.c": '#include "a.h"',
             "x/x.h": '#include "y.h"', "x/y.h": '#include "x.h"'}
    assert list(check_cycles(chain)) == []
    [cycle] = check_cycles(chain | {f"{ACYCLIC}c.c": '\n#include "a.h"'})
    assert "a -> b -> c -> a" in cycle and f"{ACYCLIC}c.c:2 includes a.h" in cycle
    assert list(check_handlers({"dataplane/exec/x.c": "c->held", "dataplane/commands/x_test.c": "c->held",
                                "dataplane/commands/x.c": "c->keys, c->worker->exec"})) == []
    assert len(list(check_handlers({"dataplane/commands/keys/x.c": "if (c->held)\nif (w->call->work)\nc->workers"}))) == 2
    assert len(list(check_names(PAGE, "`a/a.h` `a.h`\n`b/a.h`", set(good)))) == 1
    assert len(list(check_table("| `a` | x |\n`a/b`", {"a/a.c", "a/b/b.c", "a/testing/t.c"}))) == 1
    absolute = {"p/a.py": "import os.path\nfrom p import b\nfrom p.b import c", "p/b.py": ""}
    assert list(check_imports(absolute)) == []
    for text in "sys.path.insert(0, 'p')", "sys.path[:0] = ['p']", "import b as c", "def f():\n    from b import c":
        assert len(list(check_imports(absolute | {"p/bad.py": text}))) == 1, text
    assert len(list(check_imports({"p/types.py": ""}))) == 1


def main() -> int:
    self_test()
    root = Path(__file__).resolve().parent.parent
    page = (root / PAGE).read_text(encoding="utf-8")
    drawing = re.search(r"^## Layers$.*?^```\n(.*?)^```$", page, re.MULTILINE | re.DOTALL)
    if not drawing:
        print(f"{PAGE}: no drawing found under the heading 'Layers'")
        return 1
    # Only directories in the build count: the tree may also hold a copy of another version for benchmarks.
    built = re.findall(r"^subdir\('(\w+)'\)$", (root / "meson.build").read_text(encoding="utf-8"), re.MULTILINE)
    sources = {str(path.relative_to(root)): path.read_text(encoding="utf-8")
               for directory in built
               for path in (root / directory).rglob("*.*") if path.suffix in (".c", ".h", ".def")}
    modules = {str(path.relative_to(root)): path.read_text(encoding="utf-8")
               for directory in {*built, "scripts", "tests"}
               for path in (root / directory).rglob("*.py") if "node_modules" not in path.parts}
    drawn = read_drawing(drawing[1])
    findings = [*check_layers(drawn, sources), *check_calls(drawn, sources), *check_table(page, set(sources)),
                *check_names(PAGE, page, set(sources)),
                *check_names(GLOSSARY, (root / GLOSSARY).read_text(encoding="utf-8"), set(sources)),
                *check_cycles(sources), *check_handlers(sources), *check_imports(modules)]
    print("\n".join(findings) or f"{len(sources)} files conform to the layer drawing")
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
