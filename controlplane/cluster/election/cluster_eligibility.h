/* Decides whether this node's copy may lead its shard, and reports in advance what would keep the
 * node from its part in a failover. Elections, CLUSTER FAILOVER, CLUSTER VOTERS ACCEPT-LOSS and the
 * report all use lead_verdict(). These functions change nothing. */
#pragma once
#include "cluster_core.h"

/* How a copy comes to lead. From LEAD_BY_FAILOVER on, each overrides more than the one before. */
enum lead_way { LEAD_BY_ELECTION, LEAD_BY_FAILOVER, LEAD_BY_FORCE, LEAD_BY_TAKEOVER };

enum lead_verdict {
    LEAD_ALLOWED,
    LEAD_FORBIDDEN, /* by cluster-replica-no-failover */
    LEAD_SHUTS_DOWN,
    LEAD_DEFERS,
    LEAD_OUTSIDER, /* it is not in the in-sync set */
    LEAD_EMPTY,    /* a primary that has lost its data */
    LEAD_NEVER_SYNCED,
    LEAD_TOO_OLD,
};

/* For a primary, LEAD_BY_ELECTION asks whether it may serve without an operator. */
enum lead_verdict lead_verdict(const struct cluster *c, enum lead_way way);
/* Returns a static clause, or NULL for LEAD_ALLOWED. */
const char *lead_verdict_text(enum lead_verdict verdict);

/* Requests for votes, and votes, travel only on the link that their sender has opened. */
static inline bool election_reaches(const struct cluster_node *n)
{
    return n->link && n->link->up && !node_has(n, BUS_NODE_HANDSHAKE);
}

/* Returns true if voters deny an asynchronous replica, because it has missed a slot migration. */
static inline bool election_bars_absent(const struct cluster *c, const struct cluster_node *n)
{
    return n->handover.absent.marked && !node_is_survivor(c, n);
}

/* Each text is static, or NULL if there is no obstacle or the node has no such part. */
struct readiness {
    const char *vote_obstacle, *lead_obstacle;
    const char *lead_override;  /* the mildest command that would make this copy lead */
    const char *write_obstacle; /* now, or on a replica after its promotion */
    uint32_t write_replicas;    /* that it needs for writes as a primary */
};
struct readiness cluster_readiness(const struct cluster *c);
/* Appends the fields of CLUSTER INFO that are not empty. */
void cluster_readiness_print(const struct cluster *c, struct text *text);
