/* Keeps a replica that has missed a handover of slots (slot_handover.h) from being elected before
 * it has caught up. Part of the cluster state machine.
 *
 * A handover does not wait for a replica that is unreachable, but first declares it absent. Every
 * slotwire node saves that mark in nodes.conf, and denies its vote to the replica. The primary
 * continues once so many voters have saved the mark that the others are no majority. When the
 * replica has the records and the data again, its primary removes the mark. */
#pragma once
#include "cluster_core.h"

/* Returns true if a handover declares this replica absent instead of waiting for it. */
bool absent_is_missed(const struct cluster *c, const struct cluster_node *n);
/* Returns true if a handover may proceed without this node of the shard. */
bool absent_excused(const struct cluster *c, const struct cluster_node *n);
/* Makes this primary mark its failed replicas for the next second, even if it has no record. */
void absent_need(struct cluster *c);
/* This node's role or shard has changed. */
void absent_role_changed(struct cluster *c);
/* Notifies a voter, which may be cut from the primary, that this replica's mark was removed. A
 * later mark has another round, so this cannot remove it. */
void absent_lift_relay(struct cluster *c, const struct cluster_node *voter);
cluster_message_handler absent_message_take;
void absent_advance(struct cluster *c);
