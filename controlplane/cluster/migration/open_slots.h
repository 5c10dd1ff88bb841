/* Keeps a key-by-key move going through a failover of either side. A slot is open between CLUSTER
 * SETSLOT MIGRATING or IMPORTING and the end of the move. Part of the cluster state machine.
 *
 * A primary mirrors its open slots to its slotwire replicas. A replica keeps them in memory only,
 * and neither shows nor uses them until it is promoted. The other side of the move then replaces
 * the former primary by the new one. */
#pragma once
#include "cluster_core.h"

#define OPEN_SLOTS_RANGES_MAX 1024 /* further ranges are not mirrored */
#define OPEN_SLOTS_WAIT_MS 1000

/* One of this node's slots was opened, redirected or closed. */
void open_slots_changed(struct cluster *c, bool opened);
/* Delays the command's pending reply until the replicas have the set, or for OPEN_SLOTS_WAIT_MS. */
void open_slots_hold_reply(struct cluster *c, const struct cluster_admin *admin);
/* This node has been promoted and has its primary's slots: opens those that were open there. */
void open_slots_inherit(struct cluster *c);
/* CLUSTER SETSLOT NODE is about to end the slot's import. */
void open_slots_imported(struct cluster *c, unsigned slot);
/* Returns true if the claimant has replaced the source of a recent import, and has not heard of its
 * end. The slot must then be imported again, because its only keys are here. */
bool open_slots_reclaimed(const struct cluster *c, unsigned slot,
                          const struct cluster_node *claimant);
cluster_message_handler open_slots_message_take;
/* Called in each step, before and after cluster_self_flush() respectively. */
void open_slots_advance(struct cluster *c);
void open_slots_send(struct cluster *c);
void open_slots_free(struct cluster *c);
