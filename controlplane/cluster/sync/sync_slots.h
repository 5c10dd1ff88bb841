/* Moving slots in a shard with synchronous replication (sync.h). Part of the cluster state machine.
 *
 * Such a shard gains and loses keys only by the fenced handover (slot_handover.h). Every member of
 * its in-sync set has the confirmed handover records and the imported keys on the same terms as an
 * answered write, so the handover holds whichever member is elected. */
#pragma once
#include "cluster_core.h"

/* ---- the handover; only if cluster_sync_on() ---- */
/* Returns true if this replica may take the handover records of its primary: one without the newest
 * term could have outdated ones. */
bool sync_slots_trusts(const struct cluster *c, const struct cluster_node *primary);
/* Returns true if the newest known record of n's shard is on, and n has won its term. */
bool sync_slots_has_term(const struct cluster *c, const struct cluster_node *n);
/* Returns true if the replica has the handover records, as it must before it joins the set. */
bool sync_slots_may_join(const struct cluster *c, const char *id);
/* Returns true if some replica is waiting for that. */
bool sync_slots_joining(const struct cluster *c);
/* Returns the ID of an electable replica that has yet to acknowledge the records, or NULL. */
const char *sync_slots_laggard(const struct cluster *c);
/* Returns the ID of a replica in the wait set that has yet to acknowledge the offset, or NULL. */
const char *sync_slots_behind(const struct cluster *c, uint64_t offset);

/* ---- refusals; each returns the reason or NULL, in any mode ---- */
/* This node cannot take part in a migration at the moment. */
const char *sync_slots_state_obstacle(const struct cluster *c, bool importing);
/* The target would not keep this shard's promise. A target without slots switches the mode on
 * during its first import, so the answer for it is not final. */
const char *sync_slots_target_obstacle(const struct cluster *c, const struct cluster_node *target);
/* A key-by-key move between this node and peer, which may be NULL. */
const char *sync_slots_by_key_obstacle(const struct cluster *c, const struct cluster_node *peer);
