"""The state of synchronous replication, as an operator sees it."""
from tests.lib.cluster import Failed, expect, within
from tests.lib.stock import info_fields

PREFIX = "sync_replication_"


def status(node):
    """Returns the node's INFO fields of synchronous replication, without their prefix."""
    fields = info_fields(node.call("INFO", "replication"))
    return {name[len(PREFIX):]: value for name, value in fields.items() if name.startswith(PREFIX)}


def await_status(node, **wanted):
    def matches():
        return {name: str(value) for name, value in wanted.items()}.items() <= status(node).items()

    try:
        within(60, "%r has %s" % (node, wanted), matches)
    except Failed as timeout:
        raise Failed("%s: %s" % (timeout, status(node))) from None


def await_in_sync(primary, replicas):
    await_status(primary, state="serving", replicas=replicas)


def await_off(node):
    await_status(node, state="off")


def switch(primary, on, replicas):
    """Switches the mode of the primary's shard, and waits until it has taken effect with this many in-sync replicas."""
    expect("CONFIG SET on %r" % primary, primary.call("CONFIG", "SET", "sync-replication", "yes" if on else "no"), b"OK")
    if on:
        await_in_sync(primary, replicas)
    else:
        await_off(primary)
