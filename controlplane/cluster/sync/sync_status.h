/* What the shell, the admin commands and the tests read of synchronous replication
 * (docs/internals/sync-replication.md). Thread: that of cluster_step(), between steps. */
#pragma once
#include "cluster_types.h"
#include "sync_record.h"

/* In a larger cluster, a node may not know the current lenient record of another shard. */
constexpr uint32_t SYNC_TELL_ALL_NODES_MAX = 128;

struct cluster_node;

/* The pointers are valid until the next step. */
struct sync_status {
    enum sync_state state;
    const char *reason;  /* for the operator; empty if nothing is wrong */
    bool on;             /* by the record */
    enum sync_mode mode; /* of the record, or else the configured one */
    bool has_term;       /* a primary whose first record has been stored by the witnesses */
    bool member;         /* this node and its incarnation are in the record */
    /* With has_term, the last record that the witnesses have stored. Otherwise the newest known
     * record of this node's shard, or NULL. */
    const struct sync_record *record;
    struct sync_policy policy;
    uint64_t lease_until_us;
    uint64_t incarnation;
    bool may_drop_data;
    uint32_t sync_voters, voters; /* primaries with slots: those that know the protocol, and all */
    bool enough_voters;           /* to switch the mode on */
    const char *obstacle;         /* sync_mode_obstacle(), without a record */
    struct sync_counts counts;
};
/* Walks the node table. */
void cluster_sync_status(const struct cluster *c, struct sync_status *status);
/* Returns why a primary's shard can have no lenient record, or nullptr. Walks the node table. */
const char *cluster_sync_obstacle(const struct cluster *c, const struct cluster_node *primary);

/* The functions below are cheap enough to call after every step. */

/* Returns the value for cluster_shared.sync_lease_until_us, on the clock of the events: 0 without a
 * lease, UINT64_MAX if no other node is electable. Store it after each step, before the step's
 * actions are carried out. */
uint64_t cluster_sync_lease_us(const struct cluster *c);
/* Returns true if the newest known record of this node's shard is on. */
bool cluster_sync_on(const struct cluster *c);
/* Returns true if replies have waited for this node, and no operator has accepted a loss. */
bool cluster_sync_has_all_writes(const struct cluster *c);
/* Returns true if that record or this node's configuration has sync-replication yes. */
bool cluster_sync_is_strict(const struct cluster *c);
/* Returns the label (copy_position.h) for the data of this incarnation, or 0 if there is none. */
uint64_t cluster_sync_label(const struct cluster *c, uint64_t incarnation);
/* Returns true if a replica may drop its data for a full resync. If not, the shell sets
 * cluster_replication.wants_resync, and the primary removes the replica from the set. */
bool cluster_sync_may_drop(const struct cluster *c);
/* Returns an incarnation of this node whose files have gone back in time, or 0. The shell must
 * replace it. Until then, the state machine treats the node as if it had none. */
uint64_t cluster_sync_revoked(const struct cluster *c);
/* Returns the newest record of a shard that this node knows, or NULL. */
const struct sync_record *cluster_sync_record(const struct cluster *c, const char *shard_id);
