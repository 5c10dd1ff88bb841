"""The named fault mixes, each with its directives and with what the documentation promises for it."""
from dataclasses import dataclass

from tests.lab.nemesis.checker import ANOMALIES

# Asynchronous replication may drop the end of a list, but it never corrupts one.
INTEGRITY = ("duplicate", "invented", "reordered")
# A failover loses only the last writes of the primary that it replaces.
FAILOVER = INTEGRITY + ("emptied", "lost_unreplaced")

# Nodes stay in their shards, and a replica remains electable however long a busy machine has delayed it.
# A partition can drop the RST of an aborted connection. Keepalive must end it before with_lab's leak check gives up.
DIRECTIVES = ("cluster-node-timeout 1000", "cluster-allow-replica-migration no", "cluster-replica-validity-factor 0",
              "cluster-require-full-coverage no", "tcp-keepalive 55")


# In a site with two servers, service must continue during each of these.
ONE_MACHINE = ("lose", "link", "freeze", "isolate", "crash", "replace")
SITE_DIRECTIVES = ("appendonly yes", "appendfsync always", "cluster-require-full-coverage yes")


@dataclass(frozen=True)
class Mix:
    faults: tuple  # names in faults.FAULTS
    overlap: int  # faults in one episode
    episodes: int
    directives: tuple  # in addition to DIRECTIVES
    forbid: tuple  # names in checker.ANOMALIES; the others are only reported
    constant: tuple = ()  # further faults, which every episode has
    slow: tuple = ()  # further faults that take a minute, for runs with --minutes or SLOTWIRE_LONG
    varied: bool = False  # the clients of clients.VARIED, which send no WAIT
    replicas: int = 1  # for each primary
    site: bool = False  # two servers and an arbiter, instead of three shards on machines of their own
    alone: tuple = ()  # every other episode has only one of these faults
    pause_ms: int = 30  # a client's longest pause between two operations


MIXES = {
    # Planned changes, one at a time, lose nothing. The timeout keeps a busy machine from causing an unplanned one.
    "planned": Mix(("failover", "reshard", "atomic"), 1, 6, ("cluster-node-timeout 60000",), tuple(ANOMALIES)),
    # Without failover each slot has one history, and every reply waits for the disk.
    "durable": Mix(("kill", "pause", "partition"), 3, 2,
                   ("appendonly yes", "appendfsync always", "cluster-replica-no-failover yes"), tuple(ANOMALIES)),
    # A node that has lost its files never takes the other copies with it.
    "wipe": Mix(("wipe",), 1, 3, ("appendonly yes",), FAILOVER + ("lost_confirmed",)),
    # Whichever node fails during an atomic migration, the slot ends with one owner, which has the confirmed writes.
    "moving": Mix(("kill", "pause", "partition", "failover"), 1, 1, ("appendonly yes", "appendfsync always"),
                  FAILOVER + ("lost_confirmed",), constant=("atomic",)),
    # Neither kind of migration leaves confirmed writes on a primary alone.
    "stranded": Mix(("strand_keys", "strand_slot"), 1, 2,
                    ("appendonly yes", "migrate-replica-timeout 500", "cluster-replica-no-failover yes"),
                    FAILOVER + ("lost_confirmed",)),
    # A failover loses the writes that the replica lacks. On the source of a key-by-key move, it can lose confirmed ones.
    "all": Mix(("kill", "pause", "partition", "wipe", "failover", "reshard"), 3, 2,
               ("appendonly yes", "appendfsync always"), FAILOVER),
    # With synchronous replication, no answered write or read is undone. A killed node keeps its data.
    "sync": Mix(("kill", "wipe", "pause", "partition", "depose", "failover", "atomic"), 3, 3,
                ("sync-replication yes", "appendonly yes", "appendfsync always"), tuple(ANOMALIES), varied=True),
    # Nor can an operator undo one, with any command that does not accept loss or with an old copy of a node's files.
    "operator": Mix(("kill", "wipe", "pause", "partition", "depose", "atomic", "restore", "chown", "fix", "reset"), 3, 3,
                    ("sync-replication yes", "appendonly yes", "appendfsync always"), tuple(ANOMALIES),
                    constant=("commands",), slow=("forget",), varied=True),
    # The promise holds without persistence too, where the replicas have the only other copies.
    "sync_memory": Mix(("wipe", "pause", "partition", "depose", "failover", "atomic"), 3, 2, ("sync-replication yes",),
                       tuple(ANOMALIES), varied=True, replicas=2),
    # Two servers and an arbiter survive any one fault, and no faults or commands together undo an answered write or read.
    "site": Mix(ONE_MACHINE + ("voters", "voters", "voters", "commands", "commands", "link", "kill", "wipe", "restore",
                               "depose", "failover", "atomic", "reset_voter", "fix"), 3, 4,
                ("sync-replication yes", "min-sync-replicas 0", *SITE_DIRECTIVES), tuple(ANOMALIES), slow=("forget",),
                varied=True, site=True, alone=ONE_MACHINE + ("disaster",), pause_ms=100),
    # Without synchronous replication, service continues too, but a failover can lose writes.
    "site_async": Mix(ONE_MACHINE + ("disaster", "failover", "voters"), 1, 4, SITE_DIRECTIVES, FAILOVER,
                      site=True, pause_ms=100),
}
