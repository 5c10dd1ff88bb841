"""Splits a Markdown page into prose and fenced code blocks, for links.py and examples.py."""
import re
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
FENCE = re.compile(r"( *)(`{3,})([^`]*)")


@dataclass
class Block:
    language: str
    first: int  # line number of the opening fence, from 1
    last: int = 0  # line number of the closing fence; 0 if it is missing
    lines: list = field(default_factory=list)  # without the fence's indentation


def blocks(text):
    """Returns the fenced code blocks in page order."""
    found, block, indent, marks = [], None, 0, ""
    for number, line in enumerate(text.split("\n"), 1):
        fence = FENCE.fullmatch(line)
        if block is None:
            if fence:
                indent, marks = len(fence[1]), fence[2]
                block = Block(fence[3].strip(), number)
                found.append(block)
        elif fence and fence[2].startswith(marks) and not fence[3].strip():
            block.last, block = number, None
        else:
            block.lines.append(re.sub("^ {0,%d}" % indent, "", line))
    return found


def prose(text):
    """Returns the text with code blocks and HTML comments blanked, so that line numbers stay valid."""
    lines = text.split("\n")
    for block in blocks(text):
        for index in range(block.first - 1, block.last or len(lines)):
            lines[index] = ""
    return re.sub(r"(?s)(?<!`)<!--.*?-->", lambda comment: "\n" * comment[0].count("\n"), "\n".join(lines))
