/* Changes and spreads the set of voters (docs/internals/adr/0039-explicit-voters.md). Part of the
 * cluster state machine; tests/model/voters.pml has the same rules.
 *
 * The set is a Paxos register that changes by joint consensus. Every node uses the newest record
 * that it has seen. Both messages carry the sender's whole register, and the receiver keeps the
 * higher promise and the newer record. VOTERS_ASK is answered by VOTERS_TELL once nodes.conf has
 * the result. A node has granted a round if that answer shows the proposer's ballot as its promise,
 * and the proposed record. */
#pragma once
#include "cluster_core.h"

/* Starts a change to `wanted`, which is empty for the implicit set, and replies to the command when
 * it has completed or timed out. No other command may be waiting. */
void voters_change_begin(struct cluster *c, const struct cluster_admin *admin,
                         const struct sync_witnesses *wanted);
/* Replaces the set without a quorum. Returns false if the ballots are used up. */
bool voters_force(struct cluster *c, const struct sync_witnesses *survivors);
/* Returns to the initial state, for CLUSTER RESET. */
void voters_reset(struct cluster *c);
/* Called in every step. */
void voters_advance(struct cluster *c);

cluster_message_handler voters_message_take;
/* Takes the header of a known node, and sends it the record on that link if it has an older one. */
void voters_on_header(struct cluster *c, struct cluster_node *sender, cluster_link_id link,
                      const struct bus_header *h);
/* Returns true, and raises an alarm, if the sender cannot be a member because its release is too
 * old, or because it would count the implicit set. The message must have a long header. */
bool voters_exclude(struct cluster *c, const struct cluster_link *link,
                    const struct bus_message *m);
/* Returns true if the node must not be forgotten. */
bool voters_need_node(const struct cluster *c, const struct cluster_node *n);
