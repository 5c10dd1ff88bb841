"""Reads the tables of tests: the files tests.txt, one or two directories below tests/.

docs/internals/testing.md#adding-a-lab-test describes the format."""
import re
import shlex
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SUITES = ("lab", "conformance", "interop", "nic", "nodesim")
PEERS = ("redis-7.2", "redis-7.4", "redis-8.8", "valkey-9.1", "helm-4.2")  # of tests/lib/with_peer
NEEDS = ("tap", "redis", "certificates", "tls", "alone", *PEERS)
SETTINGS = ("directives", "env", "covers", "builds", "installed", "suites", "timeout", "priority")
NODE_SETTING = re.compile(r"node(\d+)")  # the directives of one node
NONE = "-"


class TableError(Exception):
    pass


@dataclass
class Row:
    table: Path
    name: str
    nodes: str  # NONE if the command needs no lab, or creates its own
    config: str
    needs: list[str]
    command: list[str]
    settings: dict[str, list[str]]  # the lines of each setting, shared by the rows of a paragraph

    @property
    def suite(self):
        return self.name.partition("/")[0]

    @property
    def files(self):
        """Maps the words of the command that name a file in the table's directory to their paths."""
        paths = {word: self.table.parent / word for word in self.command if not word.startswith("/")}
        return {word: path.resolve() for word, path in paths.items() if path.is_file()}

    def words(self, setting):
        return " ".join(self.settings.get(setting, [])).split()


def parse_row(table, line, settings):
    words = shlex.split(line)
    if len(words) < 5:
        raise TableError("a row needs a name, a number of nodes, a configuration, its needs and a command")
    name, nodes, config, needs, *command = words
    row = Row(table, name, nodes, config, [need for need in needs.split(",") if need != NONE], command, settings)
    if row.suite not in SUITES or "/" not in name:
        raise TableError(f"the name must be SUITE/NAME, with one of the suites {', '.join(SUITES)}")
    has_lab = nodes.isdigit() and (ROOT / f"configs/lab/{config}.conf").exists()
    if not has_lab and (nodes, config) != (NONE, NONE):
        raise TableError(f"'{nodes} {config}' is neither '- -' nor a number of nodes and a configuration in configs/lab")
    if not set(row.needs) <= set(NEEDS):
        raise TableError(f"unknown need in '{needs}'; the needs are {', '.join(NEEDS)}")
    has_several_real_nodes = has_lab and int(nodes) > 1 and row.suite != "nodesim"
    if has_several_real_nodes and "tap" not in row.needs:
        raise TableError("a test with several real nodes needs 'tap', because SLOTWIRE_NIC has room for only one")
    if not row.files:
        raise TableError(f"the command names no file in {table.parent}")
    return row


def parse_setting(line):
    key, *values = line.split()
    if key not in SETTINGS and not NODE_SETTING.fullmatch(key):
        raise TableError(f"unknown setting '{key}'; the settings are {', '.join(SETTINGS)}, node1, node2 and so on")
    value = " ".join(values)
    if key in ("timeout", "priority") and not value.isdigit():
        raise TableError(f"{key} needs a number")
    if key == "env" and not all("=" in word for word in values):
        raise TableError("env needs words of the form NAME=VALUE")
    if key == "covers" and not all((ROOT / word).is_dir() and not word.endswith("/") for word in values):
        raise TableError("covers needs directories of the repository, without a final slash")
    return key, value


def parse(table, text):
    """Returns the rows of one table. Raises TableError, with the file and the line, for the first mistake."""
    rows, paragraph, settings = [], [], {}
    for number, line in enumerate(text.splitlines(), 1):
        try:
            if not line.strip():
                paragraph, settings = [], {}
            elif line.lstrip().startswith("#"):
                continue
            elif line[0].isspace():
                if not paragraph:
                    raise TableError("a setting must follow its rows, without a blank line")
                key, value = parse_setting(line)
                settings.setdefault(key, []).append(value)
            elif settings:
                raise TableError("a blank line must separate a row from the settings above it")
            else:
                paragraph.append(parse_row(table, line, settings))
                rows.append(paragraph[-1])
        except (TableError, ValueError) as error:  # shlex raises ValueError
            raise TableError(f"{table}:{number}: {error}") from None
    return rows


def load():
    """Returns the rows of all tables, by name."""
    rows = {}
    for table in sorted([*ROOT.glob("tests/*/tests.txt"), *ROOT.glob("tests/*/*/tests.txt")]):
        for row in parse(table, table.read_text()):
            if rows.setdefault(row.name, row) is not row:
                raise TableError(f"{table}: {row.name} already has a row in {rows[row.name].table}")
    return rows


def covers(rows):
    """Returns the settings "covers" as rows of tests/covers.txt."""
    return [[directory, row.name] for row in rows for directory in row.words("covers")]
