"""usage: tests/run [--replace] NAME [ARGUMENT...]

Runs the test NAME of a table (a file tests.txt), and builds nothing. The arguments follow those of its row, or with
--replace take their place. The directives in SLOTWIRE_EXTRA follow those of the row."""
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from string import Template

from tests.lib import size
from tests.table.rows import NODE_SETTING, NONE, PEERS, ROOT, TableError, load

LIB = ROOT / "tests/lib"
SKIP_STATUS = 77
DEFAULT_TIMEOUT_S = 600
REDIS_PORT = 7400
INTERPRETERS = {".py": "python3", ".sh": "bash"}
SIZE = re.compile(r"size\((\d+),(\d+)\)")
TLS_FILES = ["tls-cert-file $TLS_FOLDER/node.crt", "tls-key-file $TLS_FOLDER/node.key", "tls-ca-cert-file $TLS_FOLDER/ca.crt"]


def print_for_meson(rows):
    """meson.build in this directory reads these fields."""
    for row in rows.values():
        timeout = row.settings.get("timeout", [DEFAULT_TIMEOUT_S])[-1]
        priority = row.settings.get("priority", [0])[-1]
        suites = " ".join([row.suite, *row.words("suites")])
        print(row.table, row.name, suites, timeout, priority, "alone" in row.needs, " ".join(row.words("builds")), sep="\t")


def reason_to_skip(row):
    if "tap" in row.needs and os.environ.get("SLOTWIRE_NIC"):
        return "needs the lab's own ports, but SLOTWIRE_NIC is set"
    for program in row.words("installed"):
        if not shutil.which(program):
            return f"needs {program}"
    return None


def expand(text):
    build = os.environ.get("SLOTWIRE_BUILD") or ROOT / "build"
    variables = {
        "BUILD": build,
        "NODE": os.environ.get("SLOTWIRE_BINARY") or f"{build}/main/slotwire",
        "TWO_CPUS": f"0-{min(1, len(os.sched_getaffinity(0)) - 1)}",
        "TLS_FOLDER": os.environ.get("TLS_FOLDER"),
    }
    sized = SIZE.sub(lambda match: size.test_size(match[1], match[2]), text)
    return Template(sized).safe_substitute({name: value for name, value in variables.items() if value})


def add_directives(variable, lines):
    directives = [expand(directive.strip()) for line in lines for directive in line.split(";")]
    if directives:
        os.environ[variable] = ";".join(filter(None, [*directives, os.environ.get(variable)]))


def set_environment(row):
    if row.suite == "nodesim":
        os.environ.setdefault("SLOTWIRE_NODESIM", str(ROOT / "build-nodesim/tests/nodesim"))
    if "redis" in row.needs:
        os.environ["WITH_REDIS"] = str(REDIS_PORT)
    os.environ.update(expand(word).split("=", 1) for word in row.words("env"))
    add_directives("SLOTWIRE_EXTRA", row.settings.get("directives", []))
    if "tls" in row.needs:
        add_directives("SLOTWIRE_EXTRA", TLS_FILES)
    for key, lines in row.settings.items():
        if node := NODE_SETTING.fullmatch(key):
            add_directives(f"SLOTWIRE_EXTRA_{node[1]}", lines)


def command_line(row, replace):
    words, files = row.command, row.files
    if replace:
        words = words[:max(map(words.index, files)) + 1]
    command = [files.get(word) or expand(word) for word in words]
    if interpreter := INTERPRETERS.get(os.path.splitext(words[0])[1]):
        command = [interpreter, *command]
    if row.nodes != NONE:
        command = [LIB / "with_lab", row.nodes, row.config, *command]
    peers = [word for need in row.needs if need in PEERS for word in (LIB / "with_peer", need)]
    return peers + command


def create_certificates():
    """Creates them in TLS_FOLDER. Returns a prefix for the test's command that removes them afterwards."""
    os.environ["TLS_FOLDER"] = tempfile.mkdtemp(prefix="slotwire-tls-", dir="/tmp")
    subprocess.run([LIB / "certificates", os.environ["TLS_FOLDER"]], check=True)
    return ["bash", "-c", """trap 'rm -rf "$TLS_FOLDER"' EXIT; "$@" """, "tests/run"]


def run(row, arguments, replace):
    if reason := reason_to_skip(row):
        print(reason)
        sys.exit(SKIP_STATUS)
    prefix = []
    if "tls" in row.needs or "certificates" in row.needs:
        prefix = create_certificates()
    set_environment(row)
    command = [*prefix, *command_line(row, replace), *arguments]
    for number in signal.SIGPIPE, signal.SIGXFSZ:  # Python ignores them, which the test would inherit
        signal.signal(number, signal.SIG_DFL)
    os.execvp(command[0], command)


def main(arguments):
    rows = load()
    if arguments == ["--meson"]:
        return print_for_meson(rows)
    replace = arguments[:1] == ["--replace"]
    if replace:
        arguments = arguments[1:]
    if not arguments or arguments[0].startswith("-"):
        sys.exit(__doc__)
    if arguments[0] not in rows:
        raise TableError(f"no tests.txt has a row for {arguments[0]}")
    run(rows[arguments[0]], arguments[1:], replace)


if __name__ == "__main__":
    try:
        main(sys.argv[1:])
    except TableError as error:
        sys.exit(str(error))
