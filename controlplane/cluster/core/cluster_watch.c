/* Decides when a heartbeat is due between two nodes that have records (cluster rule 9, ADR 59).
 *
 * A node watches only its primary or its replicas, and its two neighbours on the ring of the
 * primaries and voters. Any other pair exchanges one heartbeat in half a node timeout. The nodes of
 * a pair take turns, so that both links are checked, and each steps in if the other is late. */
#include <string.h>
#include "cluster_core.h"

#define WATCH_GAP_PART 16 /* of the node timeout */
#define WATCH_GAP_LONGEST_US (500 * MS)
#define WATCH_GAP_SHORTEST_US (50 * MS)
#define SIBLING_GAP_LONGEST_US (2500 * MS)
#define NEWS_GAP_US (300 * MS) /* while slots migrate, every TICK has news */
#define BATCH_PART 16          /* of the node timeout */

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

uint64_t cluster_watch_gap_us(const struct cluster *c)
{
    uint64_t timeout_us = cluster_timeout_us(c), gap_us = timeout_us / WATCH_GAP_PART;
    if (gap_us < CLUSTER_TICK_LONGEST_US)
        return smaller(WATCH_GAP_SHORTEST_US, timeout_us / 2);
    return smaller(gap_us, WATCH_GAP_LONGEST_US);
}

bool node_matters(const struct cluster *c, const struct cluster_node *n)
{
    return node_has_slots(n) || node_votes(c, n);
}

bool node_is_watched(const struct cluster *c, const struct cluster_node *n)
{
    if (n == c->self->primary || n->primary == c->self)
        return true;
    /* A node without records neither sends nor takes alerts, so every voter must watch it. */
    return node_has_records(n) ? n->watch.is_neighbour
                               : node_matters(c, c->self) && node_matters(c, n);
}

static bool is_on_ring(const struct cluster *c, const struct cluster_node *n)
{
    return node_matters(c, n) && !n->arbiter && (n == c->self || node_has_records(n));
}

/* The ring is in the order of the IDs. It keeps suspected nodes, so that watching is mutual. */
static void neighbour_mark(struct cluster *c, uint32_t step)
{
    uint32_t at = cluster_node_after(c, c->self->id) - 1;
    do
        at = (at + step) % c->node_count;
    while (!is_on_ring(c, c->nodes[at]));
    c->nodes[at]->watch.is_neighbour = true;
}

void cluster_watch_tick(struct cluster *c)
{
    struct watch *w = &c->watch;
    w->has_later_news |= w->has_news;
    if (w->has_later_news && c->now_us - w->news_us >= NEWS_GAP_US) {
        w->has_later_news = false;
        w->is_confirming = true;
        w->news_us = c->now_us;
    }
    if (!w->has_news)
        return;
    w->has_news = w->has_foreigners = false;
    for (uint32_t i = 0; i < c->node_count; i++) {
        struct cluster_node *n = c->nodes[i];
        n->watch.is_neighbour = false;
        w->has_foreigners |= n != c->self && !node_has_records(n) && n->pong_received_us != 0;
    }
    if (is_on_ring(c, c->self)) {
        neighbour_mark(c, 1);
        neighbour_mark(c, c->node_count - 1);
    }
    cluster_node_wake(c, NULL);
}

void cluster_watch_on_ping(struct cluster *c, struct cluster_node *n)
{
    bool pings_crossed = n->ping_sent_us != 0;
    n->watch.has_turn = !pings_crossed || memcmp(c->self->id, n->id, BUS_NAME_SIZE) < 0;
    n->watch.ping_received_us = c->event_us;
}

uint64_t cluster_watch_due_us(const struct cluster *c, const struct cluster_node *n)
{
    uint64_t gap_us = cluster_watch_gap_us(c), batch_us = 1;
    uint64_t slack_us = smaller(gap_us, CLUSTER_TICK_LONGEST_US);
    bool is_sibling = n->primary && n->primary == c->self->primary;
    /* Unless records refute a failure, only a PONG ends it. */
    if (!node_is_watched(c, n) && !node_has(n, BUS_NODE_FAIL)) {
        uint64_t longest_us = cluster_timeout_us(c) / 2;
        if (is_sibling)
            longest_us = smaller(longest_us, SIBLING_GAP_LONGEST_US);
        else
            batch_us = larger(cluster_timeout_us(c) / BATCH_PART, 1);
        slack_us = smaller(slack_us, longest_us / 2);
        gap_us = longest_us - slack_us;
    }
    uint64_t due_us = larger(n->pong_received_us, n->watch.ping_received_us) + gap_us;
    /* Waking a thread costs more than a message, so the regular PINGs leave together. */
    due_us = n->watch.has_turn ? due_us - due_us % batch_us : due_us + slack_us;
    /* A peer that sends PINGs more often would never leave this node its turn. */
    return smaller(due_us, n->pong_received_us + 2 * (gap_us + slack_us));
}

uint64_t cluster_watch_counts_from_us(const struct cluster *c, const struct cluster_node *n)
{
    uint64_t gap_us = cluster_watch_gap_us(c);
    bool waits_for_tick = gap_us >= CLUSTER_TICK_LONGEST_US;
    if (!node_is_watched(c, n))
        return c->now_us;
    uint64_t allowance_us = smaller(gap_us, CLUSTER_TICK_LONGEST_US);
    /* Explicit voters do without it, which makes up for an arbiter's round trips. */
    if (waits_for_tick && cluster_voters_explicit(c))
        allowance_us = 0;
    /* If this node was late itself, the excess is not held against n. */
    uint64_t lead_us = gap_us + (waits_for_tick ? CLUSTER_TICK_LONGEST_US : 0);
    uint64_t earliest_us = c->now_us - smaller(lead_us, c->now_us - 1);
    return smaller(larger(n->data_received_us + allowance_us, earliest_us), c->now_us);
}
