#!/usr/bin/env python3
"""Runs the examples of the manual.

examples.py PAGE                  runs the page's examples (needs root)
examples.py --registered PAGE...  fails if the README, a guide or an operations page has examples and is not listed,
                                  if an operator's page depends on a checkout, or if a file in pages/ has no page
examples.py --self-test           checks this program on made-up pages

- The `sh` blocks of a page run in order in one `bash -e`, with their own lab and TMPDIR. The README runs in the top
  directory, and other pages in an empty one. Output goes to a terminal, as the reader's does.
- machines.sh maps `redis-cli`, `systemctl` and the like to the lab. The package's directories under /etc and /var are
  replaced with the directory of the current node.
- pages/NAME.sh has the hidden steps of NAME.md, in page order. The step after the line `# before: TEXT` runs before the
  next line of the examples that contains TEXT, and the step after `# at the end` runs last. A step's output is not
  part of any expected output, but an error reply in it fails the test.
- A `text` block directly after an `sh` block is its expected output. Each line must occur in the output; `...` matches
  anything. An error reply from redis-cli fails the test unless the expected output shows it.
- A `conf` block must pass `slotwire --test-config` (excerpts.py).
- A block after the line `<!-- not run: REASON -->` is skipped; an `sh` block still has to pass `bash -n`.
"""
import contextlib
import os
import re
import select
import signal
import subprocess
import sys
import tempfile
import time
import tty
from pathlib import Path

from tests.docs import excerpts
from tests.docs.markdown import ROOT, blocks

BUILD = Path(os.environ.get("SLOTWIRE_BUILD") or ROOT / "build")
BINARY = Path(os.environ.get("SLOTWIRE_BINARY") or BUILD / "main/slotwire").resolve()
PAGE_SECONDS = 240
# On a terminal redis-cli marks every error. Through a pipe, only the error code identifies one.
ERROR_REPLY = re.compile(r"\(error\) |^(AUTH failed|\[ERR\]|(ERR|WRONGTYPE|WRONGPASS|NOAUTH|NOPERM|NOSCRIPT|NOREPLICAS|"
                         r"MOVED|ASK|CROSSSLOT|CLUSTERDOWN|TRYAGAIN|LOADING|READONLY|MASTERDOWN|MISCONF|DENIED|OOM|"
                         r"BUSY|BUSYKEY|EXECABORT) )")
STEPS = ROOT / "tests/docs/pages"
NODE_DIRECTORY = re.compile(r"/(etc|var/lib|var/log)/slotwire\b")
# An operator has only the package. These two scripts build it and demonstrate it.
CHECKOUT = re.compile(r"\bscripts/(?!package\b|quickstart\b)\w+|\bbuild/main/|\bSLOTWIRE_(LAB|EXTRA|BINARY)")
MARK = "\x1e"  # separates the test's own reports from the examples' output


class Failure(Exception):
    """The arguments are a line number of the page and a message."""


def is_skipped(block, lines):
    before = [line.strip() for line in lines[:block.first - 1] if line.strip()]
    return bool(before and re.fullmatch(r"<!-- not run: \S.* -->", before[-1]))


def expected_output(block, page_blocks, lines):
    """Returns (line number, text) for each line of the text block that directly follows block."""
    after = next((other for other in page_blocks if other.first > block.first), None)
    if not after or after.language != "text" or "".join(lines[block.last:after.first - 1]).strip():
        return []
    return [(number, line) for number, line in enumerate(after.lines, after.first + 1) if line.strip()]


def shows(expected, line):
    """Matches whole words, so that `keys:1` does not pass for `keys:10`, and ignores the amount of white space."""
    expected = " ".join(expected.split())
    pattern = ".*".join(re.escape(part.strip()) for part in expected.split("..."))
    pattern = r"\b" * bool(re.match(r"\w", expected)) + pattern + r"\b" * bool(re.search(r"\w$", expected))
    return bool(re.search(pattern, " ".join(line.split())))


def check_output(block, expected, output):
    lines = output.splitlines()
    for number, wanted in expected:
        if not any(shows(wanted, line) for line in lines):
            raise Failure(number, f"the output lacks '{wanted}':\n{output}")
    for line in lines:
        if ERROR_REPLY.search(line) and not any(shows(wanted, line) for _, wanted in expected if wanted.strip(". ")):
            raise Failure(block.first, f"unexpected error reply '{line}':\n{output}")


def place_steps(shell_blocks, steps):
    """Yields (line number of the page, commands) for each hidden step. The last fence's line stands for the end."""
    parts = re.split(r"(?m)^# (?:before: (.+)|at the end)\n", steps)
    remaining = (entry for block in shell_blocks for entry in enumerate(block.lines, block.first + 1))
    for text, commands in zip(parts[1::2], parts[2::2]):
        number = next((number for number, line in remaining if text in line), None) if text else shell_blocks[-1].last
        if not number:
            raise Failure(1, f"no example matches the hidden step 'before: {text}'")
        yield number, commands


def write_script(shell_blocks, steps, directory):
    """Writes the script `page`, in which every command has the line number that it has on the page."""
    lines = [""] * shell_blocks[-1].last
    for block in shell_blocks:
        commands = [NODE_DIRECTORY.sub(f"{directory}/machine", line) for line in block.lines]
        lines[block.first - 1:block.last] = [f"printf '{MARK}block {block.first}\\n'", *commands, ""]
    prelude = f"root='{ROOT}' machine='{directory}/machine'\n. \"$root/tests/docs/machines.sh\"\n"
    for number, commands in place_steps(shell_blocks, steps):
        prelude += f"step_{number}() {{\n{commands}\n}}\n"
        lines[number - 1] = f"step_{number} &>> '{directory}/steps.log'; {lines[number - 1]}"
    lines[0] = f""". '{directory}/prelude'; trap 'printf "{MARK}failed $LINENO\\n"' ERR; {lines[0]}"""
    (directory / "prelude").write_text(prelude)
    (directory / "steps.log").touch()
    (directory / "page").write_text("\n".join(lines) + f"printf '{MARK}end 0\\n'\n")


def read_until_exit(shell, terminal):
    """Background processes may keep the terminal open, so the end of the output is the shell's exit."""
    output, deadline = b"", time.monotonic() + PAGE_SECONDS
    while time.monotonic() < deadline:
        exited = shell.poll() is not None
        if select.select([terminal], [], [], 0.05)[0]:
            output += os.read(terminal, 65536)
        elif exited:
            return output.decode(errors="replace")
    return output.decode(errors="replace") + f"\n(timeout after {PAGE_SECONDS} s)"


def environment(directory):
    lab = f"docs-{os.getpid()}"
    if os.environ.get("SLOTWIRE_LABS"):  # scripts/test removes the labs of interrupted tests
        with open(os.environ["SLOTWIRE_LABS"], "a") as labs:
            print(lab, directory / "lab", file=labs)
    (directory / "bin").mkdir()
    (directory / "bin/slotwire").symlink_to(BINARY)
    (directory / "labs").touch()
    return dict(os.environ, SLOTWIRE_LAB=lab, SLOTWIRE_LAB_DIR=str(directory / "lab"), SLOTWIRE_BINARY=str(BINARY),
                SLOTWIRE_LABS=str(directory / "labs"), TMPDIR=str(directory), TERM="dumb", PAGER="cat",
                PATH=f"{directory}/bin:{os.environ['PATH']}")


def clean_up(shell, env):
    """Kills the examples' process group and removes every lab that they started."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(shell.pid, signal.SIGKILL)
    shell.wait()
    for entry in set(Path(env["SLOTWIRE_LABS"]).read_text().splitlines()):
        lab, directory = entry.split(" ", 1)
        for log in sorted(Path(directory).glob("node-*/slotwire.log")) if shell.returncode else []:
            print(f"--- {log}", *log.read_text(errors="replace").splitlines()[-15:], sep="\n")
        subprocess.run([ROOT / "scripts/lab", "down"], env=dict(env, SLOTWIRE_LAB=lab, SLOTWIRE_LAB_DIR=directory))


def run(shell_blocks, steps, directory, in_checkout):
    """Returns {line of a block's opening fence: its output}. Raises Failure unless the script ran to its end."""
    env = environment(directory)
    write_script(shell_blocks, steps, directory)
    (directory / "home").mkdir()
    terminal, shell_side = os.openpty()
    tty.setraw(shell_side)
    shell = subprocess.Popen(["bash", "-e", directory / "page"], cwd=ROOT if in_checkout else directory / "home",
                             env=env, stdin=subprocess.DEVNULL, stdout=shell_side, stderr=shell_side,
                             start_new_session=True)
    try:
        transcript = read_until_exit(shell, terminal)
    finally:
        clean_up(shell, env)
        os.close(terminal)
        os.close(shell_side)
    reports = re.findall(f"{MARK}(\\w+) (\\d+)\n([^{MARK}]*)", transcript)
    outputs = {int(line): output for kind, line, output in reports if kind == "block"}
    hidden = (directory / "steps.log").read_text(errors="replace")
    if reports[-1][0] != "end" or shell.returncode:
        line = int(reports[-1][1]) or max(outputs)
        raise Failure(line, f"the example stopped with status {shell.returncode}:\n{outputs[max(outputs)]}\n"
                            f"--- hidden steps\n{hidden}")
    if any(ERROR_REPLY.search(line) for line in hidden.splitlines()):
        raise Failure(1, f"error reply in a hidden step:\n{hidden}")
    return outputs


def check_block(block, skipped, directory):
    """The checks that need no lab."""
    if not block.last:
        raise Failure(block.first, "the code block is not closed")
    if block.language in ("bash", "shell", "console"):
        raise Failure(block.first, "mark shell examples as sh, so that they are tested")
    if block.language == "sh":
        syntax = subprocess.run(["bash", "-n"], input="\n".join(block.lines) + "\n", text=True, capture_output=True)
        if syntax.returncode or syntax.stderr:
            raise Failure(block.first, f"syntax error: {syntax.stderr}")
    if block.language == "conf" and not skipped:
        if message := excerpts.rejection(block.lines, BINARY, directory):
            raise Failure(block.first, f"--test-config rejects the excerpt: {message}")


def top_level_files():
    return {name for name in os.listdir(ROOT) if not name.startswith("build")}


def check_page(text, steps="", in_checkout=False):
    """Returns the output of each block that ran, or raises Failure."""
    lines, page_blocks, files = text.split("\n"), blocks(text), top_level_files()
    shell_blocks = [block for block in page_blocks if block.language == "sh" and not is_skipped(block, lines)]
    if steps and not shell_blocks:
        raise Failure(1, "the page has hidden steps, but no example that runs")
    with tempfile.TemporaryDirectory(prefix="slotwire-docs.") as directory:
        for block in page_blocks:
            check_block(block, is_skipped(block, lines), Path(directory))
        outputs = run(shell_blocks, steps, Path(directory), in_checkout) if shell_blocks else {}
    for block in shell_blocks:
        check_output(block, expected_output(block, page_blocks, lines), outputs[block.first])
    if left := top_level_files() - files:
        raise Failure(1, f"the examples left files in the repository: {', '.join(sorted(left))}")
    return outputs


def checkout_dependencies(page, text):
    for number, line in enumerate(text.split("\n"), 1):
        if match := CHECKOUT.search(line):
            yield f"{page}:{number}: {match[0]} needs a checkout; show the operator's command"


def registration_errors(registered):
    paths = [*ROOT.glob("docs/guide/*.md"), *ROOT.glob("docs/operations/*.md")]
    for path in [ROOT / "README.md", *paths]:
        page = str(path.relative_to(ROOT))
        if page not in registered and any(block.language in ("sh", "conf") for block in blocks(path.read_text())):
            yield f"{page}: has examples, but no test in tests/docs/meson.build"
    for path in paths:
        yield from checkout_dependencies(path.relative_to(ROOT), path.read_text())
    for path in STEPS.iterdir():
        if path.stem not in {Path(page).stem for page in registered}:
            yield f"{path.relative_to(ROOT)}: belongs to no tested page"


def self_test():
    """Each made-up page, with ~ for a fence, passes (None) or fails at the given line. Steps follow a %."""
    for text, expected in [
        ("~sh\nx=1\n~\ntext\n  ~sh\n  cat <<E\n  a $x  b\n  E\n  ~\n\n~text\na ... b\n~", None),
        ("~sh\ntrue\n~\n\n~sh\ntrue\nfalse\ntrue\n~", 7),
        ("~sh\nexit 0\n~", 1),
        ("~sh\necho keys:10\n~\n~text\nkeys:1\n~", 5),
        ("~sh\necho a\n~\n~sh\necho b\n~\n~text\na\n~", 8),
        ("~sh\necho a\n~\nunrelated:\n~text\nb\n~", None),
        ("~sh\necho '(error) NEW code'\n~", 1),
        ("~sh\necho ERR piped\n~\n~text\n...\n~", 1),
        ("~sh\necho '(error) ERR shown'\n~\n~text\n(error) ERR ...\n~", None),
        ("<!-- not run: reason -->\n~sh\nfalse\n~", None),
        ("<!-- not run: reason -->\n~sh\nif true\n~", 2),
        ("~bash\ntrue\n~", 1),
        ("~conf\n# comment\ndir /var/lib/absent\nlcores 900-903\n~", None),
        ("~conf\nappendonly perhaps\n~", 1),
        ("~conf\nappendonly yes  # comments need their own line\n~", 1),
        ("~sh\necho $x\necho $x\n~\n~text\n1\n2\n~%# before: echo\nx=1\n# before: echo\nx=2\n", None),
        ("~sh\necho a\n~\n~text\nhidden\n~%# before: echo\necho hidden\n", 5),
        ("text\n~sh\necho a\n~%# before: echo\nfalse\ntrue\n", 2),
        ("text\n~sh\necho a\n~%# at the end\nfalse\n", 2),
        ("text\n~sh\necho a\n~%# before: echo\necho ERR hidden\n", 1),
        ("text\n~sh\necho a\necho b\n~%# before: echo b\ntrue\n# before: echo a\ntrue\n", 1),
        ("text%# at the end\ntrue\n", 1),
        ("~sh\ntest ! -e meson.build\n~", None),
        ("~sh\nsudo systemctl restart another-service\n~", 1),
        ("~sh\nsudo -u slotwire cat /etc/slotwire/a\n~\n~text\nmapped\n~"
         "%# before: cat\nmkdir $machine\necho mapped > $machine/a\n", None),
    ]:
        try:
            check_page(*text.replace("~", "```").split("%"))
            failure = (None,)
        except Failure as error:
            failure = error.args
        assert failure[0] == expected, (text, failure)
    errors = list(registration_errors([]))
    assert any(line.startswith("README.md:") for line in errors)
    assert any(line.endswith("belongs to no tested page") for line in errors)
    assert len(list(checkout_dependencies("page", "Run `scripts/lab up`.\nscripts/package\nbuild/main/slotwire"))) == 2


def main(arguments):
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # unwinds through the cleanup
    if arguments[:1] == ["--registered"]:
        return "\n".join(registration_errors(arguments[1:])) or 0
    if arguments == ["--self-test"]:
        return self_test()
    if len(arguments) != 1 or arguments[0].startswith("-"):
        return __doc__
    if os.environ.get("SLOTWIRE_NIC"):
        print("the examples need TAP ports")
        return 77
    page = ROOT / arguments[0]
    steps = STEPS / f"{page.stem}.sh"
    try:
        outputs = check_page(page.read_text(), steps.read_text() if steps.exists() else "", page.parent == ROOT)
        for line, output in outputs.items():
            print(f"--- {arguments[0]}:{line}\n{output}", end="")
    except Failure as failure:
        return f"{arguments[0]}:{failure.args[0]}: {failure.args[1]}"
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
