"""What "slotwire cluster diagnose" reports while bus links are cut."""
from tests.lib import partition
from tests.lib.cluster import expect, within
from tests.lib.cluster_cli import AT_RISK, await_run, run
from tests.lib.sites import run_cases
from tests.lib.standby import clusters

STOPPED_BY_CUTS = "its primary reaches no majority of the voters, and no electable replica reaches a majority"


def cut(*pairs):
    directions = [([one.number], [other.number]) for pair in pairs for one, other in (pair, pair[::-1])]
    return partition.dropping("cut_links", directions, *partition.BUS)


def await_report(seed, lines, shows, code=0):
    """Waits until diagnose names exactly these links, and returns its output."""
    outputs = []

    def names_them():
        outputs.append(await_run("diagnose", seed, code=code, shows=[*lines, *shows]))
        return outputs[-1].count("The bus link") == len(lines)

    within(60, "diagnose names no other link", names_them)
    return outputs[-1]


def between(one, other):
    return "The bus link between %r and %r is cut." % (one, other)


def cluster_serves():
    cluster, = clusters((3, 1))
    a, b, c, _, replica, _ = cluster.nodes
    expect("a cut link", "bus link" in run("diagnose", a), False)
    with cut((a, b)):
        for seed in a, b, c:
            await_report(seed, [between(a, b)], ["Every shard serves"])
    with partition.dropping("cut_links", [([replica.number], [c.number])], "tcp dport 16379"):
        await_report(a, ["The bus link from %r to %r is cut." % (replica, c)], ["Every shard serves"])
    await_report(a, [], ["Every shard serves"])


def shard_stops():
    """The replica reaches only one of the two voters that have lost its primary."""
    cluster, = clusters((3, 1))
    a, b, c, replica, _, _ = cluster.nodes
    with cut((a, b), (a, c), (b, replica)):
        links = [between(a, b), between(a, c), between(b, replica)]
        output = await_report(c, links, ["The shard of %r" % a, STOPPED_BY_CUTS], AT_RISK)
        expect("the shards with that cause", output.count(STOPPED_BY_CUTS), 1)
        a.kill()
        await_report(c, [between(b, replica)], [STOPPED_BY_CUTS], AT_RISK)
    await_report(c, [], ["Every shard serves"])


def crash_is_no_cut():
    cluster, = clusters((3, 1, "cluster-replica-no-failover yes"))
    a, b, _, replica, _, _ = cluster.nodes
    with cut((b, replica)):
        a.kill()
        output = await_report(b, [between(b, replica)], ["its primary does not answer"], AT_RISK)
        expect("the links as the cause", STOPPED_BY_CUTS in output, False)


run_cases(cluster_serves, shard_stops, crash_is_no_cut)
