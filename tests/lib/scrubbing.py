"""SCRUB for tests. A node is anything with call() and pipeline()."""
from tests.lib.cluster import Failed, expect, within
from tests.lib.resp import Error
from tests.lib.stock import info

PATIENCE_S = 120


def _fields(reply):
    return {name.decode(): value for name, value in zip(reply[::2], reply[1::2])}


def status(node):
    """Returns SCRUB STATUS as a dict. "replicas" is a dict by host, and "findings" a sorted list of tuples
    (host, database, key, difference)."""
    def host(address):
        return address.decode().rsplit(":", 1)[0]

    now = _fields(node.call("SCRUB", "STATUS"))
    now["replica-list"] = list(map(_fields, now["replicas"]))
    now["replicas"] = {host(r["address"]): r for r in now["replica-list"]}
    now["findings"] = sorted((host(f["replica"]), f["db"], f["key"], f["difference"].decode())
                             for f in map(_fields, now["findings"]))
    return now


def start(node, *options):
    expect("SCRUB START", node.call("SCRUB", "START", *options), b"OK")


def finish(node):
    within(PATIENCE_S, "the scrub ends", lambda: status(node)["result"] != b"running")
    return status(node)


def scrub(node, *options):
    start(node, *options)
    return finish(node)


def await_replicas(primary, count):
    """Waits until so many replicas have acknowledged everything, which also means that they can take part."""
    def ready():
        now = info(primary)
        rows = [dict(pair.split("=") for pair in now["slave%d" % i].split(",")) for i in range(int(now["connected_slaves"]))]
        return (len(rows) == count and all(row["state"] == "online" for row in rows)
                and primary.pipeline([["PUBLISH", "scrub", ""], ["WAIT", count, 100]])[1] == count)

    within(PATIENCE_S, "%d replicas are up to date" % count, ready)


def run_all(node, commands):
    errors = [(command[:3], reply) for command, reply in zip(commands, node.pipeline(commands)) if isinstance(reply, Error)]
    if errors:
        raise Failed("%r: %r" % (node, errors[:3]))


def damage(replica, commands):
    """Runs writes on a replica, which its primary does not notice."""
    run_all(replica, [["CONFIG", "SET", "replica-read-only", "no"], *commands, ["SELECT", 0],
                      ["CONFIG", "SET", "replica-read-only", "yes"]])
