/* Fast detection of a crashed process. When a slotwire node crashes, its guard process resets the
 * bus links with marked RSTs (STREAM_END_DIED). Broken links, Redis and Valkey nodes, and nodes
 * that shut down normally produce no such mark, so the full node timeout applies to them.
 *
 * The crashed node is pinged immediately, and any message from it clears the state. Otherwise it is
 * flagged PFAIL after the time that a restart takes, provided that a replica can replace it. From
 * there the failover proceeds as after a timeout. */
#include "cluster_core.h"

/* Time allowed for a restart: the node timeout divided by RESTART_PART, but at least
 * RESTART_SHORTEST_US, which is twice the startup time on a busy machine. */
#define RESTART_PART 10
#define RESTART_SHORTEST_US SECOND

void cluster_death_note(struct cluster *c, struct cluster_node *n)
{
    if (c->event_us < n->evidence_us)
        return; /* it has restarted since, while this event was queued */
    n->evidence_us = c->event_us;
    if (n->died_us != 0)
        return;
    n->died_us = c->now_us;
    cluster_log(c, LOG_LEVEL_NOTICE, "The process of node %s has died", n->id);
    cluster_probe_unsettle(c);
    if (n->ping_sent_us == 0)
        n->ping_sent_us = c->now_us; /* it ran until now, so the timeout is not backdated */
    cluster_node_wake(c, n);
    cluster_ping(c, n, 0);
}

uint64_t cluster_death_us(const struct cluster *c, const struct cluster_node *n)
{
    uint64_t restart_us = cluster_timeout_us(c) / RESTART_PART;
    if (n->died_us == 0)
        return UINT64_MAX;
    return n->died_us + (restart_us > RESTART_SHORTEST_US ? restart_us : RESTART_SHORTEST_US);
}

/* A replica at offset 0 has no data, so it qualifies only if its primary is at offset 0 too. */
static bool can_succeed(const struct cluster_node *n, const struct cluster_node *primary)
{
    return n->primary == primary && !node_has(n, BUS_NODE_NOFAILOVER) &&
           (n->offset > 0 || primary->offset == 0);
}

static bool lives(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return n->died_us == 0 && !node_has(n, BUS_NODE_PFAIL | BUS_NODE_FAIL);
}

bool cluster_death_helps(const struct cluster *c, const struct cluster_node *primary)
{
    uint32_t successors = 0;
    for (uint32_t i = 0; i < c->node_count; i++)
        successors += lives(c, c->nodes[i], NULL) && can_succeed(c->nodes[i], primary);
    return node_has_slots(primary) && successors > 0 && cluster_is_quorum(c, lives, NULL);
}
