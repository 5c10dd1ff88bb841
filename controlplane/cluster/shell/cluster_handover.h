/* Carries out the decisions of cluster_yield.h while an empty primary waits: queries its replicas,
 * asks the one with the only copy to take over, and logs the reason for the wait.
 *
 * Owner: the control thread. */
#pragma once
#include "cluster_yield.h"
#include "replica_query.h"

struct cluster;

struct cluster_handover {
    struct cluster_yield yield;
    struct replica_query query;
    struct cluster_yield_replica *queried; /* by the command in flight */
    /* Messages already logged for each replica, so that repeated queries do not flood the log. */
    struct {
        bool keys, query_error, promote_error;
    } logged[CLUSTER_YIELD_REPLICAS_MAX];
};

/* Called with each tick while yield.on. */
void cluster_handover_tick(struct cluster_handover *h, const struct cluster *cluster,
                           struct links *links, uint64_t now_us);
/* Ends the wait, and cancels the command in flight. */
void cluster_handover_end(struct cluster_handover *h);
