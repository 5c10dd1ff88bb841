/* CLUSTER VOTERS ACCEPT-LOSS (docs/internals/adr/0039-explicit-voters.md). Part of the cluster
 * state machine; tests/model/accept_loss.pml has the same rules.
 *
 * The node that receives the command first asks all nodes what data they have, and may refuse
 * without having changed anything. It then forces a record that lists those that have answered. In
 * a shard where none of them would serve or be elected, it appoints one as the primary. */
#pragma once
#include "cluster_core.h"

/* Starts the command, which gets its reply within 10 s. With `empty`, a node without data may be
 * appointed. */
void voters_loss_begin(struct cluster *c, const struct cluster_admin *admin, bool empty);
/* Called in every step, on every node. */
void voters_loss_advance(struct cluster *c, bool tick);
cluster_message_handler voters_probe_take, voters_copy_take;
