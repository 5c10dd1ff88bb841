"""A node does not start from an invalid nodes.conf, or from one that another process uses. It reports the reason, and
leaves the file unchanged. The parser's unit tests have many more cases, and run under the sanitizers."""
import re

from tests.lib.cluster import Ours, end_with, expect

NODE = Ours(1)
FILE = NODE.file("nodes.conf")
ME, OTHER, SHARD = NODE.id(), "b" * 40, "c" * 40
MINE = ME + " 10.77.0.1:6379@16379 myself,master - 0 0 1 connected"
THEIRS = OTHER + " 10.77.0.2:6379@16379 master - 0 0 2 connected"
VARS = "vars currentEpoch 2 lastVoteEpoch 0"
INVALID = [
    ("more than one node has the flag myself", MINE, THEIRS.replace(" master", " myself,master"), VARS),
    ("invalid slot number", MINE + " -1", VARS),
    ("invalid slot number", MINE + " 16384", VARS),
    ("the end of a slot range is not greater than its start", MINE + " 7-5", VARS),
    ("slot 5 is assigned twice", MINE + " 0-5", THEIRS + " 5-9", VARS),
    ("expected a node id of 40 characters", MINE[1:], VARS),
    ("the file ends without vars", MINE),
    ("the vars line lacks currentEpoch or lastVoteEpoch", MINE, "vars currentEpoch 2"),
    ("invalid epoch", MINE, VARS.replace("2", "9223372036854775808")),
]


def write(*lines):
    FILE.write_text("\n".join(lines) + "\n", encoding="utf-8")


def expect_refusal(reason, action="start"):
    """The message must not advise the operator to give up the node's ID."""
    before, output = FILE.read_bytes(), NODE.refusal(action)
    assert reason in output and not re.search("(?i)remove|delete", output), (reason, output)
    expect("the file after %r" % reason, FILE.read_bytes(), before)


def main():
    expect("SAVECONFIG", NODE.call("CLUSTER", "SAVECONFIG"), b"OK")
    expect_refusal("is in use by another node", "start_second")
    NODE.stop()
    own = FILE.read_text()
    for reason, *lines in INVALID:
        write(*lines)
        expect_refusal(reason)
    FILE.write_text(own[:-20])
    expect_refusal("the file ends in the middle of the line")

    # Valkey 8 can leave a name that is not ASCII, and a shard ID that is not yet that of the primary.
    write(f"{ME} 10.77.0.1:6379@16379,,nodename=büro-1,shard-id={SHARD} myself,slave {OTHER} 0 0 2 connected",
          f"{OTHER} 10.77.0.2:6379@16379,,shard-id={OTHER} master - 0 0 2 connected 0-16383", VARS)
    NODE.start()
    expect("the IDs of the node and its shard", (NODE.id(), NODE.call("CLUSTER", "MYSHARDID").decode()), (ME, OTHER))


end_with(main)
