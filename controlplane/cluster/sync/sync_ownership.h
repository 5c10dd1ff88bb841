/* Slot ownership with synchronous replication (docs/internals/sync-replication.md). Part of the
 * cluster state machine (cluster_state.h).
 *
 * A shard's record lists its slots, and overrides the config epochs:
 *
 *  - A slot leaves a record by a fenced handover (slot_handover.h), when the record is closed, or
 * by CLUSTER SYNC ACCEPT-LOSS. Without sync-replication yes, sync_transfer.h has further ways.
 *  - A node ignores a claim for a listed slot unless the claimant's record lists it too. The shard
 *    itself ignores it unless it has fenced the slot.
 *  - The primary with the term takes every listed slot, with a new epoch if necessary.
 *  - Outside a handover, no primary serves a slot that another shard's record lists. With
 *    sync-replication yes, a primary with a term serves only the slots of its stored record.
 *
 * An outdated copy of a record can therefore delay a slot until a newer one has arrived, but it
 * cannot cause keys to be deleted. Records without holdings leave the decision to the epochs. */
#pragma once
#include "cluster_core.h"

/* Call when this node's shard ID, or the slots or the mode of a record, have changed. */
void sync_ownership_update(struct cluster *c);
/* Returns a record that lists the slot, preferably that of this node's shard, or NULL. */
const struct sync_record *sync_ownership_record(const struct cluster *c, unsigned slot);
/* Returns true if the record of this node's shard lists any slot. */
bool sync_ownership_has_slots(const struct cluster *c);
/* Removes the slots that this node owns but may not serve. */
void sync_ownership_view(const struct cluster *c, struct cluster_view *view);

/* ---- claims ---- */
/* Returns true if the claim for a slot of another node must be ignored. */
bool sync_ownership_bars(struct cluster *c, const struct cluster_node *claimant, uint64_t epoch,
                         unsigned slot);
/* Returns true if the records give the slot to the claimant's shard, whatever the epoch of its
 * owner in this node's table. An owner without a record is never overridden. */
bool sync_ownership_overrides(const struct cluster *c, const struct cluster_node *claimant,
                              const struct cluster_node *owner, unsigned slot);
/* A claim for these slots has been barred. Shows the claimant the records that contradict it. */
void sync_ownership_object(struct cluster *c, struct cluster_node *claimant, const uint8_t *slots);
/* Returns true if the claim, which takes a slot of this node, allows deleting its keys. */
bool sync_ownership_may_delete(const struct cluster *c, const struct cluster_node *claimant,
                               unsigned slot);
/* Returns true if this node must not follow that primary yet, because its shard's record still has
 * slots. It then follows as soon as the record has none. */
bool sync_ownership_postpones(struct cluster *c, const struct cluster_node *primary);
/* Returns true if the records no longer depend on this fence or commit. */
bool sync_ownership_is_settled(const struct cluster *c, const struct handover_record *handover);

/* ---- commands ---- */
/* Returns true if a command may bind the slot to n in this node's table, or with NULL unbind it. */
bool sync_ownership_allows(const struct cluster *c, unsigned slot, const struct cluster_node *n);
/* Returns true if n has listed slots. No replica could replace it once it is forgotten. */
bool sync_ownership_needs_node(const struct cluster *c, const struct cluster_node *n);
/* Makes the command's pending reply wait until the record lists this node's slots. */
void sync_ownership_hold_reply(struct cluster *c, const struct cluster_admin *admin);
