#!/usr/bin/env python3
"""Checks that the node's source contains every message that the troubleshooting page quotes.

A quotation is the first cell of a table row under the heading Message, Cause or Error. It must equal a whole string
literal, after adjacent literals are joined. `<name>` matches a printf conversion or a macro NAME_FORMAT, and `...`
matches any text. A `%s` may also be spelt out as another literal of the same statement, as in
`log("link is %s", up ? "up" : "down")`.
"""
import re
import sys

from tests.docs.markdown import ROOT, prose

PAGE = "docs/operations/troubleshooting.md"
DIRECTORIES = ("common", "controlplane", "dataplane", "drivers", "main")
HEADINGS = ("Message", "Cause", "Error")
STRING = r'"(?:[^"\\\n]|\\.)*"'
TOKEN = re.compile(rf"""/\*.*?\*/|//[^\n]*|'(?:[^'\\\n]|\\.)+'|(?P<end>;)|(?P<text>(?:{STRING}(?:\s|\\\n|PRI\w+|\w+_FORMAT\b)*)+)""",
                   re.S)
CONVERSION = re.compile(r"%[-+ #0-9.*]*(?:hh|ll|[hlzj])?[a-z]")
VARIABLE = "\0"


def join(literals):
    parts = re.findall(rf"{STRING}|PRI\w+|\w+_FORMAT", literals)
    text = "".join(part[1:-1] if part.startswith('"') else "d" if part.startswith("PRI") else "%d" for part in parts)
    return re.sub(r"\\[rn]", "", text).replace('\\"', '"').removeprefix("-")


def messages(source):
    """Yields the texts that a C file can print, with VARIABLE for each conversion."""
    statements = [[]]
    for token in TOKEN.finditer(source):
        if token["end"]:
            statements.append([])
        elif token["text"]:
            statements[-1].append(join(token["text"]))
    for literals in statements:
        for index, text in enumerate(literals):
            yield CONVERSION.sub(VARIABLE, text)
            for conversion in re.finditer("%s", text):
                for argument in literals[index + 1:]:
                    yield CONVERSION.sub(VARIABLE, text[:conversion.start()] + argument + text[conversion.end():])


def node_sources():
    for directory in DIRECTORIES:
        for path in (ROOT / directory).rglob("*.[ch]"):
            if "testing" not in path.relative_to(ROOT).parts and not path.stem.endswith(("_test", "_bench")):
                yield path.read_text()


def quotations(page):
    """Yields (line number, first cell) for each row of the tables of messages."""
    heading = None
    for number, line in enumerate(prose(page).split("\n"), 1):
        cell = line.split("|")[1].strip() if line.startswith("|") else None
        if cell is None or heading is None:
            heading = cell
        elif heading in HEADINGS and cell.strip("-"):
            yield number, cell


def is_known(cell, known):
    parts = re.sub(r"<\w+>", VARIABLE, cell.strip("`")).split("...")
    pattern = re.compile(".*".join(map(re.escape, parts)))
    return any(pattern.fullmatch(text) for text in known)


def self_test():
    known = set(messages(r'''/* "a comment" */ f('"', "port %s: link is %s", name, up ? "up" : "down");
        g("waited %" PRIi64 " ms; " "giving up\n"); h("sideways");'''))
    for cell in ["port <name>: link is <state>", "port <name>: link is down", "waited <n> ms; giving up", "waited ..."]:
        assert is_known(f"`{cell}`", known), cell
    for cell in ["a comment", "port <name>: link is sideways", "waited <n> ms", "<verb> <n> ms; giving up", "giving ..."]:
        assert not is_known(f"`{cell}`", known), cell
    page = "| Message | x |\n|---|---|\n| `a` | `b` |\n\n| Other | Cause |\n|---|---|\n| `c` | d |\n"
    assert list(quotations(page)) == [(3, "`a`")]


def main():
    self_test()
    known = {text for source in node_sources() for text in messages(source)}
    quoted = list(quotations((ROOT / PAGE).read_text()))
    if not quoted:
        return f"{PAGE}:1: no table of messages found"
    return "\n".join(f"{PAGE}:{line}: not in the source: {cell}" for line, cell in quoted if not is_known(cell, known)) or 0


if __name__ == "__main__":
    sys.exit(main())
