/* Reports in advance what would keep this node from its part in a failover, by the conditions that
 * the election applies. These functions change nothing. */
#pragma once
#include "lead_verdict.h"

/* Returns true if there is a link for requests for votes, and for votes. */
static inline bool election_reaches(const struct cluster_node *n)
{
    return cluster_link_to(n) && !node_has(n, BUS_NODE_HANDSHAKE);
}

/* Returns true if this voter's own experience lets it vote for a replica of the primary. */
static inline bool election_may_replace(const struct cluster *c, const struct cluster_node *primary)
{
    return node_is_silent(c, primary) || node_has_resigned(c, primary);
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
