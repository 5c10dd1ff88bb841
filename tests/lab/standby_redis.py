"""Migrates Redis or Valkey to a cluster of another shape, by files and while it serves writes."""
import os
import pathlib
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from cluster import expect  # noqa: E402
from cluster_cli import run  # noqa: E402
from redis_source import await_values, fill_varied, servers, values  # noqa: E402
from sites import run_cases  # noqa: E402
from standby import clusters  # noqa: E402

SERVER = os.environ["SOURCE_SERVER"]
FIELD_TTLS = SERVER != "redis-7.0"
DATABASES = 3 if SERVER.startswith("valkey") else 1
CLUSTER = ("--cluster-enabled", "yes", "--cluster-node-timeout", "2000", "--cluster-allow-replica-migration", "no",
           *(("--cluster-databases", "3") if DATABASES > 1 else ()))


def files():
    target, = clusters((2, 0, "cluster-databases 3"))
    node = target.nodes[0]
    with servers(3, *CLUSTER) as source, tempfile.TemporaryDirectory() as directory:
        fill_varied(source.form(3), FIELD_TTLS, DATABASES)
        source.nodes[1].call("CONFIG", "SET", "repl-diskless-sync", "no")
        run("backup", source.nodes[0], directory)
        manifest, first, _, last = sorted(pathlib.Path(directory).iterdir())
        good = last.read_bytes()
        target.call("SET", "kept", 1)
        for path, damaged, cause in ((last, good[:-100], "unexpected end of file"), (last, first.read_bytes(), "SHA-256"),
                                     (last, good.replace(b"key:", b"kez:", 1), "checksum"), (last, good + b"*", "follows"),
                                     (manifest, manifest.read_bytes().rpartition(b"#")[0], "all slots")):
            original = path.read_bytes()
            path.write_bytes(damaged)
            run("restore", node, directory, "--flush", "--yes", code=1, shows=[path.name, cause])
            path.write_bytes(original)
        expect("keys", list(target.data()), [("db0", b"kept")])
        want = values(source)
        run("restore", node, directory, "--flush", "--yes")
        await_values(target, want, 0)
        source.each("SAVE")
        dumps = [server.directory + "/dump.rdb" for server in source.nodes]
        run("restore", node, *dumps, dumps[0], "--flush", "--yes", shows=["both have keys"])
        await_values(target, want, 0)


run_cases(files)
