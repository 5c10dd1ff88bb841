/* Spreads the site record and each node's report over the cluster bus, and sums them up
 * (site_state.h). The decisions are in controlplane/standby, and tests/model/switchover.pml models
 * both.
 *
 * A node starts a new *round* whenever its saved record or its flags change, and asks each node
 * until that has answered the round. A cluster without a record sends nothing. */
#pragma once
#include "cluster_core.h"

cluster_message_handler site_message_take;
void site_event_take(struct cluster *c, const struct site_event *event);
/* Called before a message on a known node's own link is processed. A node that has just joined
 * thereby receives the record before it can receive a vote. */
void site_greet(struct cluster *c, struct cluster_node *n);
/* Called in each step, after the cluster's health has been updated. */
void site_advance(struct cluster *c, bool tick);
/* CLUSTER RESET: drops the record. */
void site_reset(struct cluster *c);
