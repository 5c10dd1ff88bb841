/* SHUTDOWN FAILOVER: a primary asks its best replica for a manual failover, and waits for the
 * result. The request is a bus message, which needs no permission. Redis, Valkey and older
 * slotwire replicas get CLUSTER FAILOVER on their client port instead. Neither loses a write.
 *
 * Owner: the control thread. */
#pragma once
#include "replica_query.h"

struct cluster;

struct cluster_step_down {
    struct replica_query query;
    uint64_t
        probe_until_us; /* the replicas' answers are awaited before the start; 0: they are not */
    uint64_t until_us;  /* 0: not in progress */
    uint64_t repeat_us; /* when the request on the bus is repeated; 0: never */
    bool replaced;      /* until_us is the end of the short wait after the failover */
};

/* Starts the failover. Logs why, if it cannot. Returns true if the caller must deliver
 * CLUSTER_EVENT_STEP_DOWN. */
bool cluster_step_down_begin(struct cluster_step_down *d, const struct cluster *cluster,
                             struct links *links, uint64_t now_us);
/* Returns true if the caller must now deliver CLUSTER_EVENT_STEP_DOWN_AGAIN. */
bool cluster_step_down_repeats(struct cluster_step_down *d, uint64_t now_us);
/* Returns true while the failover is in progress. follows: this node has become a replica. */
bool cluster_step_down_waits(struct cluster_step_down *d, bool follows, uint64_t now_us);
/* Stops waiting. A replica that already has the request continues with it. */
void cluster_step_down_end(struct cluster_step_down *d);
