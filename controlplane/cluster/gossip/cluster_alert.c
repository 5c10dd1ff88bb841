/* The PINGs that events add to the schedule of cluster_watch.c.
 *
 * A node that misses a heartbeat of a node that it watches alerts at least the voters, which
 * probe that node themselves. It may also be in a minority, so it probes all voters, as does a
 * primary or voter that misses any voter. The timeout of these probes counts from the missed
 * heartbeat. An alert therefore never makes a node suspect a peer that answers it. */
#include "cluster_gossip.h"

#define PATIENCE_PART 8 /* of the node timeout, until a heartbeat counts as missed */
#define CONFIRMS_PER_TICK 3

static uint64_t patience_us(const struct cluster *c)
{
    return cluster_timeout_us(c) / PATIENCE_PART;
}

/* The start of the heartbeat that has just been missed. It is never 0. */
static uint64_t missed_us(const struct cluster *c)
{
    uint64_t delay_us = patience_us(c);
    return c->now_us > delay_us ? c->now_us - delay_us : 1;
}

/* Watched nodes, arbiters and nodes without records have timeouts that need no alert. A recent
 * message is no reason to skip the probe, because it may have been the node's last. */
static void probe(struct cluster *c, struct cluster_node *n)
{
    if (n == c->self || !node_has_records(n) || node_is_watched(c, n) || n->arbiter ||
        c->self->arbiter || c->now_us - n->watch.probed_us < patience_us(c) / 2)
        return;
    n->watch.probed_us = c->now_us;
    if (n->ping_sent_us == 0)
        cluster_ping(c, n, 0);
    if (n->ping_sent_us > missed_us(c))
        n->ping_sent_us = missed_us(c);
}

static void voters_probe(struct cluster *c)
{
    c->watch.all_probed_us = c->now_us;
    for (uint32_t i = 0; i < c->node_count; i++)
        if (node_votes(c, c->nodes[i]))
            probe(c, c->nodes[i]);
}

static void alert_send(struct cluster *c, const struct cluster_node *missed)
{
    struct cluster_frame *frame =
        cluster_build_module(c, NODE_ALERT, slice_from(missed->id, BUS_NAME_SIZE));
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        const struct cluster_link *link = cluster_link_to(n);
        /* A replica may be promoted, and so become a voter, before the timeout ends. */
        bool is_concerned = node_matters(c, n) || node_matters(c, missed);
        if (link && n != missed && node_has_records(n) && is_concerned && !n->arbiter)
            cluster_send(c, link->id, frame);
    }
    cluster_frame_put(frame);
}

uint64_t cluster_alert_due_us(const struct cluster *c, const struct cluster_node *n)
{
    bool is_watched = node_is_watched(c, n);
    uint64_t since_us = node_life_us(n);
    if (since_us == n->watch.missed_life_us || c->self->arbiter)
        return UINT64_MAX;
    if (is_watched)
        return since_us + patience_us(c);
    /* The timeout of a probe has begun before its PING left. */
    if (since_us < n->watch.pinged_us)
        since_us = n->watch.pinged_us;
    if (!node_votes(c, n) || !node_matters(c, c->self) || since_us <= c->watch.all_probed_us)
        return UINT64_MAX;
    return since_us + patience_us(c);
}

void cluster_alert_raise(struct cluster *c, struct cluster_node *n)
{
    n->watch.missed_life_us = node_life_us(n);
    if (node_is_watched(c, n) && node_has_records(n))
        alert_send(c, n);
    voters_probe(c);
}

static bool misses_replica(const struct cluster *c)
{
    const struct cluster_node *n;
    for (uint32_t i = 0; (n = cluster_replica_next(c, c->self, &i));)
        if (n->ping_sent_us != 0 && n->watch.missed_life_us == node_life_us(n))
            return true;
    return false;
}

void cluster_alert_take(struct cluster *c, struct cluster_node *sender, const struct bus_message *m)
{
    if (m->module.payload.len != BUS_NAME_SIZE) {
        c->counts.gossip_refused++;
        return;
    }
    struct cluster_node *n = cluster_member_find(c, m->module.payload.data);
    if (!n)
        return;
    probe(c, n);
    /* That replica may be elected on the other side of a new cut, which its silence cannot show. */
    if (misses_replica(c))
        voters_probe(c);
    /* A vote for the sender would use this node's link to it, which may be dead. */
    if (sender->primary == n && sender->ping_sent_us == 0 &&
        sender->pong_received_us < missed_us(c))
        cluster_ping(c, sender, 0);
}

static bool needs_confirmation(const struct cluster *c, const struct cluster_node *n)
{
    return node_has_records(n) && n->ping_sent_us == 0 && n->watch.pinged_us < c->watch.news_us &&
           n->watch.ping_received_us <= c->watch.news_us;
}

/* After a change, each pair compares its digests once. That passes the news to nodes which the
 * broadcast has not reached, and repeats claims that this node may now accept. */
static void news_confirm(struct cluster *c)
{
    uint32_t first = (uint32_t)rng_below(&c->rng, c->node_count), sent = 0;
    for (uint32_t i = 0; i < c->node_count && sent < CONFIRMS_PER_TICK; i++) {
        struct cluster_node *n = c->nodes[(first + i) % c->node_count];
        if (!needs_confirmation(c, n))
            continue;
        cluster_ping(c, n, 0);
        sent++;
    }
    c->watch.is_confirming = sent == CONFIRMS_PER_TICK;
}

void cluster_alert_tick(struct cluster *c)
{
    for (uint32_t i = 0; c->stalled && i < c->node_count; i++) {
        struct cluster_node *n = c->nodes[i];
        if (node_has_records(n) && node_votes(c, n) && !n->heard && n->ping_sent_us == 0)
            cluster_ping(c, n, 0);
    }
    if (c->watch.is_confirming && c->now_us >= c->watch.confirm_us) {
        c->watch.confirm_us = c->now_us + CLUSTER_TICK_LONGEST_US;
        news_confirm(c);
    }
}
