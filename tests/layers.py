#!/usr/bin/env python3
"""Holds the sources to docs/internals/architecture.md.

A directory may include headers only from directories below it in that page's drawing, not from those above it or on the
same row. "name/*" is one layer: the directory and its direct subdirectories may include each other. Every directory
with sources is in the drawing and has a row in the table, and every source file that the page names exists.
Tests, benchmarks and testing/ directories may include anything, and the node includes nothing from them.

A command handler must not inspect how it is run: dataplane/exec has functions for that.
"""
import re
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path, PurePath
from typing import NamedTuple

PAGE = "docs/internals/architecture.md"
NOT_PRODUCT = re.compile(r"(^|/)(tests|bench|testing)/|_test\.c$")
HANDLERS = "dataplane/commands/"
HOW_IT_RUNS = re.compile(r"\b(?:c|call)->(?:(?:held|nested|paced|found|work|verdict)|ks->applying)\b")
INCLUDE = re.compile(r'^\s*#\s*include\s+"([^"]+)"')


class Place(NamedTuple):
    """Where a room stands: its line, and the columns between the walls beside it."""
    line: int
    left: int
    right: int

    def stands_on(self, other: "Place") -> bool:
        return self.line < other.line and self.left < other.right and other.left < self.right


def read_drawing(drawing: str) -> dict[str, Place]:
    """Rooms by folder. A name that ends with / is no room: it is the folder of all rooms within its columns."""
    rooms: dict[str, Place] = {}
    folders: list[tuple[str, Place]] = []
    for number, line in enumerate(drawing.splitlines()):
        for cell in re.finditer("[^│├┤┬┴┼┌┐└┘─]+", line):
            place = Place(number, cell.start(), cell.end())
            above = next((name for name, f in folders if f.left <= place.left and place.right <= f.right), "")
            for name in cell[0].split():
                if name.endswith("/"):
                    folders.append((name, place))
                else:
                    rooms[above + name] = place
    return rooms


def includes(text: str) -> Iterator[tuple[int, str]]:
    for number, line in enumerate(text.splitlines(), 1):
        if found := INCLUDE.match(line):
            yield number, PurePath(found[1]).name


def layer_of(rooms: Mapping[str, Place], directory: str) -> str:
    """Returns the name under which the drawing has a directory, or the directory itself if it is not drawn."""
    names = [directory, f"{directory}/*"]
    if not NOT_PRODUCT.search(f"{directory}/"):
        names.append(f"{PurePath(directory).parent}/*")
    return next((name for name in names if name in rooms), directory)


def check_rooms(rooms: Mapping[str, Place], sources: Mapping[str, str]) -> Iterator[str]:
    """What sources, texts by path, do that the drawing does not allow."""
    layers = {path: layer_of(rooms, str(PurePath(path).parent)) for path in sources}
    homes = {PurePath(path).name: layers[path] for path in sources if not path.endswith(".c")}
    product = {path: text for path, text in sources.items() if not NOT_PRODUCT.search(path)}
    folders = {layers[path] for path in product}
    yield from (f"{PAGE}: {folder} has sources and is not in the drawing" for folder in sorted(folders - set(rooms)))
    yield from (f"{PAGE}: {room} is in the drawing and has no sources" for room in sorted(set(rooms) - folders))
    for path, text in product.items():
        room = layers[path]
        for line, name in includes(text):
            home = homes.get(name, room)  # what the build writes has no folder
            if home == room or room not in rooms:
                continue
            if home not in rooms or not rooms[room].stands_on(rooms[home]):
                yield f"{path}:{line}: {room} includes {name} of {home}, which does not stand below it"


def check_table(page: str, paths: set[str]) -> Iterator[str]:
    directories = {str(PurePath(path).parent) for path in paths if not NOT_PRODUCT.search(path)}
    for directory in sorted(directories):
        if not re.search(rf"^\| `{directory}/?` +\|", page, re.MULTILINE):
            yield f"{PAGE}: {directory} has sources and no row in the table"


def check_handlers(sources: Mapping[str, str]) -> Iterator[str]:
    for path, text in sources.items():
        if not path.startswith(HANDLERS) or NOT_PRODUCT.search(path):
            continue
        for number, line in enumerate(text.splitlines(), 1):
            if found := HOW_IT_RUNS.search(line):
                yield f"{path}:{number}: {found[0]} is for dataplane/exec alone; exec/handler.h says what to ask instead"


def check_names(page: str, paths: set[str]) -> Iterator[str]:
    """Names of files may begin at any folder."""
    for number, line in enumerate(page.splitlines(), 1):
        for name in re.findall(r"`([\w./-]+\.[ch])`", line):
            if not any(f"/{path}".endswith(f"/{name}") for path in paths):
                yield f"{PAGE}:{number}: there is no {name}"


def check_itself() -> None:
    rooms = read_drawing("""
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
        "data/top/top.h": '#include <a.h>\n#include "a.h"\n#include "written_by_the_build.h"\n',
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
        "data/a/beside.c": '#include "b.h"\n',
        "ctl/plane.c": '#  include "../data/b/b.h"\n',
        "common/low.h": '#include "a.h"\n',
        "data/new/n.c": "",
        "data/a/sub/not_drawn.c": "",
        "data/top/one/deep/not_drawn.c": "",
        "data/a/up_into_part.c": '#include "one.h"\n',
        "data/top/one/plane.c": '#include "c.h"\n',
        "data/top/helper.c": '#include "fake.h"\n',
    }
    assert list(check_rooms(rooms, good)) == []
    assert len(list(check_rooms(rooms, good | bad))) == len(bad)
    assert "data/a/up.c:2: data/a includes top.h of data/top" in "\n".join(check_rooms(rooms, good | bad))
    assert len(list(check_rooms(rooms | {"gone": Place(1, 0, 9)}, good))) == 1
    assert list(check_handlers({"dataplane/exec/x.c": "c->held", "dataplane/commands/x_test.c": "c->held",
                                "dataplane/commands/x.c": "c->keys, c->worker->exec"})) == []
    assert len(list(check_handlers({"dataplane/commands/keys/x.c": "if (c->held)\nif (w->call->work)\nc->workers"}))) == 2
    assert len(list(check_names("`a/a.h` `a.h`\n`b/a.h`", set(good)))) == 1
    assert len(list(check_table("| `a` | x |\n`a/b`", {"a/a.c", "a/b/b.c", "a/testing/t.c"}))) == 1


def main() -> int:
    check_itself()
    root = Path(__file__).resolve().parent.parent
    page = (root / PAGE).read_text(encoding="utf-8")
    drawing = re.search(r"^## Folders$.*?^```\n(.*?)^```$", page, re.MULTILINE | re.DOTALL)
    if not drawing:
        print(f"{PAGE}: there is no drawing under Folders")
        return 1
    # What else lies there is not the product's, such as a copy of another version that is measured beside this one.
    built = re.findall(r"^subdir\('(\w+)'\)$", (root / "meson.build").read_text(encoding="utf-8"), re.MULTILINE)
    sources = {str(path.relative_to(root)): path.read_text(encoding="utf-8")
               for folder in built
               for path in (root / folder).rglob("*.*") if path.suffix in (".c", ".h", ".def")}
    findings = [*check_rooms(read_drawing(drawing[1]), sources), *check_table(page, set(sources)),
                *check_names(page, set(sources)), *check_handlers(sources)]
    print("\n".join(findings) or f"{len(sources)} files keep to the drawing")
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
