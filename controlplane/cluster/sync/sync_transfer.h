/* Moves slots between records without a fenced handover: key by key, to and from other servers, and
 * by CLUSTER SETSLOT, ADDSLOTS and DELSLOTS. sync-replication yes refuses all of these. Part of the
 * cluster state machine (cluster_state.h).
 *
 * Only a shard's own primary removes a slot from its record, so each move needs a majority:
 *
 *  - A slot that is migrating is unlisted, but still served. The target's record can then list it.
 *    The command fails if the primary cannot store this within the node timeout.
 *  - A command on the owner releases the slot.
 *  - A command on another primary seizes it, if the epochs would give it the slot. That primary
 *    asks the owner to release it. If all members of the owner's shard have failed, the primary
 *    removes the slot from their record itself. In a minority, it does so only after DELSLOTS.
 *
 * A release or seizure that has had no effect within the node timeout is undone. */
#pragma once
#include "cluster_core.h"

/* A command is about to bind the slot to n in this node's table, or with nullptr to unbind it. */
void sync_transfer_command(struct cluster *c, unsigned slot, const struct cluster_node *n);
/* Collects this primary's slots that its record must omit although it serves them. */
void sync_transfer_moving(const struct cluster *c, uint8_t *slots);
/* Returns true if this node's record no longer lists any of the slots, or it has none. */
bool sync_transfer_is_ready(const struct cluster *c, const uint8_t *slots);
/* Returns true if a seizure waits for its owner's record. */
bool sync_transfer_seizes(const struct cluster *c, unsigned slot);
/* Returns true if the record of a failed shard still lists a slot that a command has assigned. */
bool sync_transfer_is_blocked(const struct cluster *c);
/* This primary is about to follow its successor, which should take the slots that it still has. */
void sync_transfer_bequeath(struct cluster *c, const struct cluster_node *successor);
void sync_transfer_advance(struct cluster *c);
cluster_message_handler sync_seize_take, sync_bequest_take;
