#!/usr/bin/env python3
"""No CHECK() in the node's code tests the result of an allocation: a failed allocation must not abort the node.

Handle NULL, or use common/memory/reserve.h. This finds `x = malloc(...)` or `x = thing_new(...)` followed within three lines by a
CHECK() of x, and a CHECK() around such a call."""
import re
import sys
from pathlib import Path
from typing import Iterator

DIRECTORIES = ("common", "controlplane", "dataplane", "drivers", "main")
NOT_THE_NODE = re.compile(r"/testing/|_test\.c$|port_memory")
ALLOCATION = r"(?:malloc|calloc|realloc|aligned_alloc|strn?dup|v?asprintf|open_memstream|\w+_new|chain_table_add)\("
ASSIGNED = re.compile(r"([\w.>\-\[\]]+) =\s+" + ALLOCATION)
WRAPPED = re.compile(r"\bCHECK\([^;]*\b" + ALLOCATION)


def findings(text: str) -> Iterator[int]:
    """Yields the numbers of the offending lines."""
    for match in WRAPPED.finditer(text):
        yield text.count("\n", 0, match.start()) + 1
    for match in ASSIGNED.finditer(text):
        following = "\n".join(text[match.end():].split("\n", 4)[:4])
        if re.search(r"\bCHECK\((?:[^;]*&& )?\*?%s(?: != NULL)?(?:\)| &&)" % re.escape(match[1]), following):
            yield text.count("\n", 0, match.start()) + 1


def check_itself() -> None:
    for bad in ("struct a *p = malloc(1);\nCHECK(p);", "s->x = claim_new(1);\nint y;\nCHECK(s->x != NULL);",
                "a = f();\nb = strdup(t);\nCHECK(a && b);", "CHECK(asprintf(&t, f) > 0);"):
        assert len(list(findings(bad))) == 1, bad
    for good in ("p = malloc(1);\nif (!p)\nreturn;\nCHECK(q);", "p = must_malloc(1);\nCHECK(p->x);", "MUST(p = claim_new(1));"):
        assert not list(findings(good)), good


def main() -> int:
    check_itself()
    root = Path(__file__).resolve().parent.parent
    sources = [path.relative_to(root) for directory in DIRECTORIES for path in sorted((root / directory).rglob("*.[ch]"))]
    found = [f"{path}:{line}: CHECK() of an allocation" for path in sources if not NOT_THE_NODE.search(str(path))
             for line in findings((root / path).read_text(encoding="utf-8"))]
    print("\n".join(found) or "no CHECK() of an allocation")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
