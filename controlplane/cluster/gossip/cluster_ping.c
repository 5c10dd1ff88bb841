/* When we PING whom. Every node is asked again as soon as cluster_probe.c finds that it is
 * due; beside that the next one without records in the order of ids every ring interval, so that
 * such a pair compares what it knows within nodes × interval whatever gossip spares. The oldest
 * unanswered PING counts: later ones never make a dead node look alive. */
#include <string.h>
#include "cluster_gossip.h"
#include "cluster_records.h"

#define RING_SHORTEST_US (100 * MS)
#define RING_ROUND_US (60 * SECOND)
#define SUSPICION_US (100 * MS) /* at least; and 1 ms per primary */
#define SUSPICION_TIMEOUTS 2    /* node timeouts for which a suspicion is repeated */
#define OPENS_PER_TICK 128

static void due(struct cluster *c, uint64_t at_us)
{
    if (at_us < c->tick_next_us)
        c->tick_next_us = at_us;
}

/* Our word counts, or we wait for the others' (a replica of the suspect). */
static bool suspicion_is_ours(const struct cluster *c)
{
    if (node_votes(c, c->self))
        return true;
    return c->self->primary && node_has(c->self->primary, BUS_NODE_PFAIL);
}

void cluster_spread_suspicion(struct cluster *c)
{
    if (c->config.spread == CLUSTER_SPREAD_RING)
        return;
    c->suspicion_us = c->now_us;
    c->suspicion_due_us = c->now_us;
}

/* PINGs that hold only the nodes in PFAIL, to every voter that gets no records. */
static void suspicion_tick(struct cluster *c)
{
    if (c->suspicion_us == 0)
        return;
    if (c->pfail_count == 0 ||
        c->now_us - c->suspicion_us > SUSPICION_TIMEOUTS * cluster_timeout_us(c)) {
        c->suspicion_us = 0;
        return;
    }
    if (c->now_us < c->suspicion_due_us) {
        due(c, c->suspicion_due_us);
        return;
    }
    uint64_t primaries = 0;
    for (uint32_t i = 0; i < c->node_count; i++) {
        struct cluster_node *n = c->nodes[i];
        if (!node_votes(c, n) || n == c->self)
            continue;
        primaries++;
        if (suspicion_is_ours(c) && !node_has(n, BUS_NODE_HANDSHAKE) && !node_has_records(n))
            cluster_ping(c, n, 0);
    }
    c->suspicion_due_us = c->now_us + (primaries > 100 ? primaries * MS : SUSPICION_US);
    due(c, c->suspicion_due_us);
}

/* The first linked node after ring_id in the order of ids. */
static void ring_tick(struct cluster *c)
{
    if (c->config.spread == CLUSTER_SPREAD_RUMOUR || !c->watch.has_foreigners ||
        c->now_us < c->ring_due_us)
        return;
    uint64_t interval_us = RING_ROUND_US / c->node_count;
    c->ring_due_us = c->now_us + (interval_us > RING_SHORTEST_US ? interval_us : RING_SHORTEST_US);
    uint32_t start = cluster_node_after(c, c->ring_id);
    for (uint32_t i = 0; i < c->node_count; i++) {
        struct cluster_node *n = c->nodes[(start + i) % c->node_count];
        if (!cluster_link_to(n) || node_has(n, BUS_NODE_HANDSHAKE))
            continue;
        memcpy(c->ring_id, n->id, sizeof(c->ring_id));
        if (!node_has_records(n))
            cluster_ping(c, n, CLUSTER_GOSSIP_USUAL);
        return;
    }
}

static void open_tick(struct cluster *c)
{
    uint32_t opens = 0;
    for (uint32_t i = 0; i < c->node_count && opens < OPENS_PER_TICK; i++) {
        if (c->node_due_us[i] > c->now_us)
            continue;
        struct cluster_node *n = c->nodes[i];
        if (n == c->self || n->link || node_has(n, BUS_NODE_NOADDR) || !n->ip[0] ||
            c->now_us < n->open_at_us)
            continue;
        cluster_link_open(c, n);
        opens++;
    }
}

/* A link on which a PING is not answered for half a timeout may be dead: a new one may not be. What
 * comes in on the other link says nothing of this one; that the peer still takes what went before
 * the PING does. */
static bool link_is_silent(const struct cluster *c, const struct cluster_node *n)
{
    uint64_t patience_us = cluster_timeout_us(c) / 2;
    return n->ping_sent_us != 0 &&
           c->now_us - n->ping_sent_us > patience_us + cluster_probe_arbiter_lead_us(c, n) &&
           c->now_us - n->link->created_us > 2 * patience_us &&
           c->now_us - cluster_link_taken_us(c, n->link) > patience_us;
}

/* Only a new link may carry a MEET again. */
static void link_check(struct cluster *c, struct cluster_node *n)
{
    if (!n->link)
        return;
    uint64_t age_us = c->now_us - n->link->created_us;
    bool silent = link_is_silent(c, n);
    bool unmet = node_has(n, BUS_NODE_MEET) && n->link->met && age_us > cluster_handshake_us(c);
    if (silent || unmet)
        cluster_link_close(c, n->link);
}

/* Who is in the middle of a long message lives, too. */
static void life_look(const struct cluster *c, struct cluster_node *n)
{
    const struct cluster_link *links[] = {n->link, n->inbound};
    for (unsigned i = 0; i < count_of(links); i++) {
        uint64_t heard_us = cluster_link_heard_us(c, links[i]);
        if (heard_us <= n->data_received_us)
            continue;
        n->data_received_us = heard_us;
        n->forgiven_us = 0;
    }
}

/* Silent for a node timeout; or dead, and not back in time. */
static bool is_gone(struct cluster *c, struct cluster_node *n)
{
    uint64_t timeout_us = cluster_timeout_us(c), death_us = cluster_death_us(c, n);
    if (c->now_us - node_life_us(n) > timeout_us)
        life_look(c, n);
    if (c->now_us - node_life_us(n) > timeout_us)
        return true;
    due(c, node_life_us(n) + timeout_us + 1);
    if (c->now_us >= death_us)
        return cluster_death_helps(c, n);
    due(c, death_us);
    return false;
}

static void probe_later(struct cluster *c, uint64_t at_us)
{
    if (at_us < c->tick_next_us && cluster_probe_is_punctual(c))
        c->tick_next_us = at_us;
}

static void miss_check(struct cluster *c, struct cluster_node *n)
{
    if (c->now_us >= cluster_alert_due_us(c, n))
        life_look(c, n);
    uint64_t alert_us = cluster_alert_due_us(c, n);
    if (c->now_us >= alert_us)
        cluster_alert_raise(c, n);
    else
        due(c, alert_us);
}

static void node_tick(struct cluster *c, struct cluster_node *n)
{
    /* After a restart no link is opened to a node without an address, but it must still fail. */
    if (n->ping_sent_us == 0 && node_has(n, BUS_NODE_NOADDR))
        n->ping_sent_us = c->now_us;
    if (n->ping_sent_us == 0) {
        uint64_t next_us = cluster_probe_due_us(c, n);
        if (c->now_us >= next_us)
            cluster_ping(c, n, CLUSTER_GOSSIP_USUAL);
        else
            probe_later(c, next_us);
    }
    if (n->ping_sent_us == 0 || n->suspected)
        return;
    c->health_want |= n->forgiven_us != 0; /* it stops counting before it is suspected */
    miss_check(c, n);
    if (is_gone(c, n))
        cluster_suspect(c, n);
}

/* Nearly all nodes of a large cluster have answered their last PING: until the next one is due
 * there is nothing to do about them. */
static void nodes_tick(struct cluster *c)
{
    cluster_probe_tick(c);
    for (uint32_t i = 0; i < c->node_count; i++) {
        if (c->node_due_us[i] > c->now_us) {
            probe_later(c, c->node_due_us[i]);
            continue;
        }
        struct cluster_node *n = c->nodes[i];
        if (n == c->self || node_has(n, BUS_NODE_HANDSHAKE))
            continue;
        node_tick(c, n);
        link_check(c, n);
        bool rests = n->ping_sent_us == 0 && n->link && n->link->up;
        c->node_due_us[i] = rests ? cluster_probe_due_us(c, n) : 0;
    }
}

static void time_move(uint64_t *at_us, uint64_t by_us, uint64_t now_us)
{
    if (*at_us != 0)
        *at_us = *at_us + by_us < now_us ? *at_us + by_us : now_us;
}

/* The others may have elected somebody else meanwhile: as one who comes back from a minority, and
 * what was heard so far does not count. */
static void stalled(struct cluster *c)
{
    for (uint32_t i = 0; i < c->node_count; i++)
        c->nodes[i]->heard = false;
    c->stalled = true;
    c->health_want = true;
}

bool cluster_stall_pending(const struct cluster *c)
{
    return c->tick_due_us != 0 && c->stall_noticed_us == c->tick_due_us;
}

void cluster_stall_notice(struct cluster *c)
{
    if (c->tick_due_us == 0 || c->event_us <= c->tick_due_us)
        return;
    uint64_t late_us = c->event_us - c->tick_due_us;
    bool outlasts_lease = late_us > cluster_timeout_us(c) / 2;
    uint64_t step_down_us = (c->config.manual_timeout_ms + CLUSTER_STEP_DOWN_MARGIN_MS) * MS;
    if (outlasts_lease || late_us > step_down_us)
        c->stall_end_us = c->now_us;
    if (!outlasts_lease || cluster_stall_pending(c))
        return;
    c->stall_noticed_us = c->tick_due_us;
    stalled(c);
    cluster_health_update(c);
}

/* A node that slept (a stalled process, a paused machine) must not accuse the others of it. */
static void stall_forgive(struct cluster *c)
{
    if (c->tick_due_us == 0 || c->now_us <= c->tick_due_us)
        return;
    uint64_t late_us = c->now_us - c->tick_due_us;
    if (late_us <= cluster_timeout_us(c) / 4)
        return;
    cluster_log(c, LOG_LEVEL_WARNING,
                "Cluster timer ran %llu ms late: the control thread or the machine was stalled. "
                "The delay does not count towards the timeouts of other nodes",
                (unsigned long long)(late_us / MS));
    for (uint32_t i = 0; i < c->node_count; i++) {
        time_move(&c->nodes[i]->ping_sent_us, late_us, c->now_us);
        time_move(&c->nodes[i]->data_received_us, late_us, c->now_us);
        time_move(&c->nodes[i]->died_us, late_us, c->now_us);
        c->nodes[i]->forgiven_us += late_us;
    }
    if (late_us > cluster_timeout_us(c) / 2)
        stalled(c);
}

bool cluster_tick_begin(struct cluster *c)
{
    stall_forgive(c);
    bool stalled_now = cluster_stall_pending(c);
    c->stall_noticed_us = 0;
    c->tick_next_us = c->now_us + CLUSTER_TICK_LONGEST_US;
    return stalled_now;
}

void cluster_gossip_tick(struct cluster *c, bool stalled_now)
{
    cluster_forgotten_expire(c);
    cluster_handshake_expire(c);
    if (c->identity_durable)
        open_tick(c);
    nodes_tick(c);
    for (uint32_t i = 0; stalled_now && i < c->node_count; i++)
        cluster_fail_if_majority(c, c->nodes[i]);
    suspicion_tick(c);
    ring_tick(c);
    cluster_alert_tick(c);
    cluster_members_tick(c);
    cluster_role_tick(c);
    records_tick(c);
    exchange_tick(c);
    cluster_failure_review(c);
}
