#!/usr/bin/env python3
"""Checks the references to and within the manual. It needs the source tree only, not git.

- Every relative link, image and #anchor in a Markdown file resolves.
- Every page of the manual that a source file, script or configuration names exists.
- Every repository path in backticks in a Markdown file exists.
- Every page under docs/ is reachable from README.md.
- The page on fuzzing names every fuzz target.
"""
import fnmatch
import os
import posixpath
import re
import sys
from collections import Counter
from urllib.parse import unquote

from tests.docs.markdown import ROOT, blocks, prose

FUZZ_PAGE = "docs/internals/fuzzing.md"
CODE_SPAN = re.compile(r"(?<!`)(`+)(?!`)((?:[^\n]|\n(?!\n))+?)(?<!`)\1(?!`)")
LINK = re.compile(r"""\]\(\s*<?([^)\s>]*)|^ {0,3}\[[^\]^]+\]:\s+(\S+)|<(?:img|a)\s[^>]*?(?:src|href)="([^"]*)""", re.M)
SOURCE_SUFFIXES = (".c", ".h", ".def", ".py", ".sh", ".md", ".mjs")
SYSTEM_HEADERS = ("sys/", "linux/", "netinet/", "openssl/", "urcu/")


def read_tree():
    """Returns {path: text} of the source tree, without the directories that .gitignore lists."""
    tree = {}
    for directory, subdirectories, names in os.walk(ROOT):
        subdirectories[:] = [name for name in subdirectories if name not in (".git", "node_modules", "__pycache__")
                             and not (directory == str(ROOT) and name.startswith("build"))]
        for name in set(names) - {".git"}:
            path = ROOT / directory / name
            tree[str(path.relative_to(ROOT))] = path.read_text(errors="replace") if path.is_file() else ""
    tree["tests/docs/links.py"] = ""  # the self-test names pages that do not exist
    return tree


def with_directories(paths):
    return {"/".join(path.split("/")[:depth + 1]) for path in paths for depth in range(path.count("/") + 1)} | {"."}


def line_of(match):
    return match.string.count("\n", 0, match.start()) + 1


def anchors(text):
    """Returns the anchors that GitHub generates for the page's headings, and the explicit ones."""
    text = prose(text)
    found, seen = set(re.findall(r'<a\s+(?:name|id)="([^"]+)"', text)), Counter()
    for heading in re.findall(r"(?m)^#{1,6} +(.*?)(?: +#+)? *$", text):
        heading = re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", heading)
        slug = re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")
        found.add(f"{slug}-{seen[slug]}" if seen[slug] else slug)
        seen[slug] += 1
    return found


def links(page, text):
    """Yields (line, link as written, path from the top directory, anchor) for each relative link."""
    text = CODE_SPAN.sub(lambda span: "code" + "\n" * span[0].count("\n"), prose(text))
    for match in LINK.finditer(text):
        link = match[match.lastindex]
        if not re.match(r"[a-z][a-z+.-]*:", link):
            path, _, anchor = unquote(link).partition("#")
            target = posixpath.normpath(posixpath.join("/", posixpath.dirname(page), path) if path.startswith("/")
                                        else posixpath.join(posixpath.dirname(page), path))
            yield line_of(match), link, target.lstrip("/") if path else page, anchor


def broken_links(tree, paths, page):
    for block in blocks(tree[page]):
        if not block.last:
            yield f"{page}:{block.first}: the code block is not closed"
    for line, link, target, anchor in links(page, tree[page]):
        if target not in paths:
            yield f"{page}:{line}: link to a missing file: {link}"
        elif anchor and target.endswith(".md") and anchor not in anchors(tree[target]):
            yield f"{page}:{line}: link to a missing heading: {link}"


def missing_pages(tree, source):
    for match in re.finditer(r"https?://\S+|(?<![\w-])(docs/[\w./-]+\.md)\b(?:#([\w-]+))?", tree[source]):
        page, anchor = match.groups()
        if page and (page not in tree or anchor and anchor not in anchors(tree[page])):
            yield f"{source}:{line_of(match)}: missing page or heading: {match[0]}"


def expand_braces(word):
    group = re.search(r"\{([^{}]*)\}", word)
    if not group:
        return [word]
    return [path for choice in group[1].split(",")
            for path in expand_braces(word[:group.start()] + choice + word[group.end():])]


def is_repository_path(paths, word):
    """A word with a slash is a repository path if it starts with a top-level directory or names a source file."""
    if not re.fullmatch(r"[\w.{][\w.*{},-]*/[\w.*{},/-]*", word) or word.startswith(("build", "../") + SYSTEM_HEADERS):
        return False
    return word.removeprefix("./").split("/")[0] in paths or word.endswith(SOURCE_SUFFIXES)


def path_exists(tree, paths, path):
    """Leading directories may be omitted. An upper-case placeholder such as NAME matches any name."""
    pattern = re.sub(r"\b[A-Z]+\b(?!\.md)", "*", path)
    if fnmatch.filter(paths, pattern) or fnmatch.filter(paths, "*/" + pattern):
        return True
    # Build targets and meson tests have the form directory/name too.
    directory, name = posixpath.split(path)
    return "." not in name and f"'{name}'" in tree.get(f"{directory}/meson.build", "")


def missing_paths(tree, paths, page):
    for span in CODE_SPAN.finditer(prose(tree[page])):
        for word in span[2].split():
            word = re.split("[:#]", word)[0]
            if is_repository_path(paths, word):
                for path in expand_braces(word):
                    if not path_exists(tree, paths, posixpath.normpath(path)):
                        yield f"{page}:{line_of(span)}: missing path: {path}"


def unreachable_pages(tree):
    reached, queue = {"README.md"}, ["README.md"]
    for page in queue:
        for _, _, target, _ in links(page, tree[page]):
            if not target.endswith(".md"):
                target += "/README.md"  # GitHub shows it for a directory
            if target in tree and target not in reached:
                reached.add(target)
                queue.append(target)
    for page in sorted(tree):
        if page.startswith("docs/") and page.endswith(".md") and page not in reached:
            yield f"{page}:1: not reachable from README.md"


def unlisted_fuzz_targets(tree):
    listed = tuple("/" + path for span in CODE_SPAN.finditer(tree[FUZZ_PAGE]) for path in expand_braces(span[2]))
    for path in sorted(tree):
        if path.endswith("_fuzz.c") and not f"/{path}".endswith(listed):
            yield f"{path}:1: the fuzz target is not listed in {FUZZ_PAGE}"


def findings(tree):
    paths = with_directories(tree)
    for path in sorted(tree):
        if path.endswith(".md"):
            yield from broken_links(tree, paths, path)
            yield from missing_paths(tree, paths, path)
        elif "docs/" in tree[path]:
            yield from missing_pages(tree, path)
    yield from unreachable_pages(tree)
    yield from unlisted_fuzz_targets(tree)


def self_test():
    """A valid tree has no findings, and each added defect produces exactly its own finding."""
    valid = {
        "README.md": "[a](docs/a.md#the-x_y-flag--more) [b](docs/a.md#twice-1) [c](docs/sub) ![d](docs/d.svg)\n"
                     "[e](https://example.org/no.md) `[f](no.md)` `src/{a,b}.c` `src/NAME.c` `src/tool -v` `and/or`\n"
                     "```\n[g](no.md) `src/no.c`\n```\n",
        "docs/a.md": "# The `x_y` flag & more\n## Twice\n## Twice\n[up](#twice)\n```\n# In code\n```\n",
        "docs/sub/README.md": "[top](../../README.md) `sub/README.md` [fuzzing](../internals/fuzzing.md)\n",
        FUZZ_PAGE: "`{a,b}_fuzz.c`", "src/a_fuzz.c": "", "src/b_fuzz.c": "",
        "docs/d.svg": "", "src/a.c": "// docs/a.md#twice\n", "src/b.c": "", "src/meson.build": "executable('tool')",
    }
    assert not list(findings(valid)), list(findings(valid))
    for path, added, expected in [
        ("README.md", "[x](docs/no.md)", "README.md:6: link to a missing file"),
        ("README.md", "![x](no.svg)", "link to a missing file"),
        ("README.md", "[x]: no.md", "link to a missing file"),
        ("README.md", "[x](../README.md)", "link to a missing file"),
        ("README.md", "[x](docs/a.md#in-code)", "link to a missing heading"),
        ("docs/a.md", "[x](#twice-2)", "link to a missing heading"),
        ("docs/a.md", "`src/{a,c}.c`", "missing path: src/c.c"),
        ("docs/a.md", "`moved/a.c`", "missing path"),
        ("docs/a.md", "`src/other --flag`", "missing path"),
        ("docs/a.md", "```", "not closed"),
        ("src/b.c", "// see $root/docs/no.md.", "src/b.c:1: missing page"),
        ("src/b.c", "// docs/a.md#no", "missing page or heading"),
        ("docs/orphan.md", "[a](a.md)", "not reachable"),
        ("src/data_fuzz.c", "", "fuzz target is not listed"),
    ]:
        found = list(findings({**valid, path: valid.get(path, "") + added}))
        assert len(found) == 1 and expected in found[0], (added, found)


if __name__ == "__main__":
    self_test()
    sys.exit("\n".join(findings(read_tree())) or 0)
