/* What the control thread and the lcores share for synchronous replication
 * (docs/internals/sync-replication.md).
 *
 * The control thread decides who is in the in-sync set and publishes that as a policy, which is
 * part of the cluster view. The lcores hold each reply until every replica named in the policy has
 * acknowledged what the reply depends on, and the lease is valid. A replica is named by its
 * incarnation: a random number, never 0, that changes whenever it may have lost data. */
#pragma once
#include <stdint.h>

#define SYNC_REPLICAS_MAX 7 /* in the in-sync set, without the primary */

/* The words of sync-replication, in their order. Only YES is strict: it also refuses what could
 * lose a write, and never resumes a shard without a proof. */
enum sync_mode : uint8_t { SYNC_MODE_NO, SYNC_MODE_YES, SYNC_MODE_AUTO };

/* What a primary refuses before it runs a command, with -NOSYNCREPLICAS or -CLUSTERDOWN. */
enum sync_refusal {
    SYNC_REFUSAL_NONE,
    /* Writes. */
    SYNC_REFUSAL_FEW_REPLICAS, /* the set is smaller than min-sync-replicas */
    SYNC_REFUSAL_FEW_VOTERS,   /* the mode is wanted, but too few slotwire primaries can store it */
    SYNC_REFUSAL_DOWN,         /* reads continue only by cluster-allow-reads-when-down */
    /* Reads and writes. */
    SYNC_REFUSAL_NO_TERM,    /* the voters have not confirmed this primary yet, or any more */
    SYNC_REFUSAL_NOT_MEMBER, /* this node may lack answered writes */
};

/* Immutable once published. All zero: the mode is off. */
struct sync_policy {
    bool holds;     /* a primary: replies wait for the replicas and need the lease */
    bool strict;    /* commands that could lose an acknowledged write are refused */
    bool postpones; /* the refusal should end within a second: commands wait for the next policy */
    enum sync_refusal refusal; /* applies even without `holds` */
    /* A reply that was held under another tenure is never sent: its connection is closed. Recorded
     * acknowledgements are void too. If only `holds` ends, the held replies are sent. */
    uint64_t tenure;
    uint32_t replica_count;
    uint64_t
        replicas[SYNC_REPLICAS_MAX]; /* incarnations: the members, and those that are joining */
    /* A bit for each of them that gets the log before the primary has synced it. */
    uint32_t sends_early;
    /* A replica: acknowledges each batch that it has applied, under this incarnation. 0: only as
     * Redis does. */
    uint64_t acknowledge_as;
};

static inline bool sync_refuses_reads(enum sync_refusal refusal)
{
    return refusal >= SYNC_REFUSAL_NO_TERM;
}
