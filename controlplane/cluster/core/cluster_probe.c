/* Decides when each node is due for its next PING (docs/internals/cluster-rules.md, 9). Pairs of
 * nodes with records follow cluster_watch.c.
 *
 * Redis and Valkey learn news only from PINGs (ADR 24). While the cluster
 * changes, or a node may have failed, they are probed at the short interval. A calm cluster probes
 * less often. So that this delays no failover, the timeout then counts from the moment at which the
 * short interval would have sent the PING.
 *
 * An arbiter may be a small machine far away. It exchanges few PINGs whatever the node timeout is,
 * and between it and another node the timeout counts from the last message. Its reports therefore
 * arrive no later than the others, which still decide when a primary fails. Between its PINGs it
 * skips TICKs, because waking up is most of what it costs. */
#include <string.h>
#include "cluster_core.h"

#define INTERVAL_PER_NODE_US (10 * MS)
#define INTERVAL_SHORTEST_US (50 * MS)
#define CALM_AFTER_US (5 * SECOND) /* without a change */
#define VOTER_GAP_PART 16          /* of the node timeout */
#define VOTER_GAP_LONGEST_US (500 * MS)
#define ARBITER_GAP_PART 4
#define ARBITER_REST_LONGEST_US (500 * MS)
#define OTHER_GAP_PART 2
#define OTHER_GAP_LONGEST_US (2500 * MS)

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static uint64_t short_interval_us(const struct cluster *c)
{
    uint64_t us = larger(c->node_count * INTERVAL_PER_NODE_US, INTERVAL_SHORTEST_US);
    return smaller(us, cluster_timeout_us(c) / 2);
}

static uint64_t voter_gap_us(const struct cluster *c)
{
    return smaller(cluster_timeout_us(c) / VOTER_GAP_PART, VOTER_GAP_LONGEST_US);
}

static uint64_t other_gap_us(const struct cluster *c)
{
    return smaller(cluster_timeout_us(c) / OTHER_GAP_PART, OTHER_GAP_LONGEST_US);
}

static uint64_t arbiter_gap_us(const struct cluster *c)
{
    return smaller(cluster_timeout_us(c) / ARBITER_GAP_PART, OTHER_GAP_LONGEST_US);
}

static void calm_end(struct cluster *c)
{
    c->calm_from_us = c->now_us + CALM_AFTER_US;
}

void cluster_probe_unsettle(struct cluster *c)
{
    calm_end(c);
    c->watch.has_news = true;
}

void cluster_probe_tick(struct cluster *c)
{
    if (!c->ok || c->stalled || c->pfail_count > 0 || c->handshake_count > 0)
        calm_end(c);
    if (c->view_version != c->calm_view_version)
        cluster_probe_unsettle(c);
    c->calm_view_version = c->view_version;
    cluster_watch_tick(c);
    bool saves =
        c->self->arbiter || voter_gap_us(c) > short_interval_us(c) + CLUSTER_TICK_LONGEST_US;
    bool was_calm = c->calm;
    c->calm = saves && c->now_us >= c->calm_from_us;
    if (c->calm)
        c->calm_seen_us = c->now_us;
    else if (was_calm)
        cluster_node_wake(c, NULL);
}

bool cluster_probe_is_punctual(const struct cluster *c)
{
    if (c->watch.has_foreigners && !c->calm)
        return true;
    return !c->self->arbiter && cluster_watch_gap_us(c) < CLUSTER_TICK_LONGEST_US;
}

static uint64_t derived_due_us(const struct cluster *c, const struct cluster_node *n)
{
    /* The arbiter starts the exchange, so that it wakes up once for all nodes. The others rarely
     * check their own links to it. */
    if (n->arbiter || (c->self->arbiter && (c->calm || node_has_records(n)))) {
        uint64_t own_us = larger(cluster_timeout_us(c) / OTHER_GAP_PART, OTHER_GAP_LONGEST_US);
        uint64_t gap_us = arbiter_gap_us(c) + (n->arbiter ? CLUSTER_TICK_LONGEST_US : 0);
        return smaller(n->pong_received_us + own_us, n->data_received_us + gap_us);
    }
    bool limits_lag = n == c->self->primary && c->config.limits_lag;
    uint64_t soon_us = n->pong_received_us + short_interval_us(c);
    if (node_has_records(n))
        return smaller(cluster_watch_due_us(c, n), limits_lag ? soon_us : UINT64_MAX);
    if (!c->calm || limits_lag)
        return soon_us;
    uint64_t due_us = n->pong_received_us + other_gap_us(c);
    if (!node_is_watched(c, n))
        return due_us;
    /* One exchange shows each side that the other is alive. Of two voters, the one with the
     * smaller ID starts it, and the other steps in only if it is a TICK late. */
    bool starts = n->primary == c->self || n == c->self->primary ||
                  memcmp(c->self->id, n->id, BUS_NAME_SIZE) < 0;
    uint64_t gap_us = voter_gap_us(c) + (starts ? 0 : CLUSTER_TICK_LONGEST_US);
    return smaller(due_us, n->data_received_us + gap_us);
}

/* cluster-ping-interval can only add PINGs, so it never delays failure detection. */
uint64_t cluster_probe_due_us(const struct cluster *c, const struct cluster_node *n)
{
    uint64_t due_us = derived_due_us(c, n), interval_us = c->config.ping_interval_ms * MS;
    if (interval_us == 0)
        return due_us;
    return smaller(due_us, n->pong_received_us + larger(interval_us, CLUSTER_TICK_LONGEST_US));
}

uint64_t cluster_probe_rest_until_us(const struct cluster *c)
{
    uint64_t next_us = c->tick_next_us;
    if (!c->self->arbiter || !c->calm || next_us < c->now_us + CLUSTER_TICK_LONGEST_US)
        return next_us;
    uint64_t ping_us = UINT64_MAX; /* 0 while an answer or a link is awaited */
    for (uint32_t i = 0; i < c->node_count; i++)
        if (c->nodes[i] != c->self)
            ping_us = smaller(ping_us, c->node_due_us[i]);
    /* Whole TICKs are skipped, so that one of them still sends the PINGs to all nodes. */
    uint64_t last_us = c->now_us + smaller(arbiter_gap_us(c), ARBITER_REST_LONGEST_US);
    while (next_us < ping_us && next_us + CLUSTER_TICK_LONGEST_US <= last_us)
        next_us += CLUSTER_TICK_LONGEST_US;
    return next_us;
}

uint64_t cluster_probe_arbiter_lead_us(const struct cluster *c, const struct cluster_node *n)
{
    return n->arbiter || c->self->arbiter ? arbiter_gap_us(c) + CLUSTER_TICK_LONGEST_US : 0;
}

uint64_t cluster_probe_counts_from_us(const struct cluster *c, const struct cluster_node *n)
{
    uint64_t lead_us = cluster_probe_arbiter_lead_us(c, n);
    if (lead_us != 0 && n->data_received_us != 0)
        return c->now_us - smaller(c->now_us - n->data_received_us, lead_us);
    if (node_has_records(n))
        return cluster_watch_counts_from_us(c, n);
    if (!node_is_watched(c, n))
        return c->now_us;
    /* The first PINGs after a calm period end a long gap too. */
    if (c->calm_seen_us == 0 || c->calm_seen_us + CLUSTER_TICK_LONGEST_US < n->data_received_us)
        return c->now_us;
    /* If this node was late itself, the excess is not held against n. */
    uint64_t from_us = n->data_received_us + larger(short_interval_us(c), CLUSTER_TICK_LONGEST_US);
    /* Explicit voters do without that allowance, which makes up for an arbiter's round trips. */
    if (cluster_voters_explicit(c))
        from_us = n->data_received_us;
    uint64_t earliest_us = c->now_us - voter_gap_us(c) - CLUSTER_TICK_LONGEST_US;
    return smaller(larger(from_us, earliest_us), c->now_us);
}
