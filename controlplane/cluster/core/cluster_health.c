/* cluster_state: whether this node serves clients. */
#include "cluster_core.h"

/* A primary that has just started waits, so that the others can tell it what it has lost. */
#define START_DELAY_US (2 * SECOND)
/* As does one that comes back from a minority: a node timeout, within these. */
#define REJOIN_SHORTEST_US (500 * MS)
#define REJOIN_LONGEST_US (5 * SECOND)

/* A voter that the others have failed may still answer this node, and would not vote against it.
 * An implicit voter does not count, because a successor may already be voting in its place. */
static bool answers_despite_fail(const struct cluster *c, const struct cluster_node *n)
{
    if (voter_record_uses_implicit(cluster_voters(c)))
        return false;
    return node_has(n, BUS_NODE_FAIL) && node_has_records(n) && n->died_us == 0 &&
           voter_verdict(c, c->self, n) == VERDICT_REACHES;
}

static bool is_unsuspected(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return !node_has(n, BUS_NODE_FAIL | BUS_NODE_PFAIL) || answers_despite_fail(c, n);
}

static bool was_heard(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return n == c->self || n->heard;
}

/* This node does not suspect a voter for its own stalls. But the voter's timeout has continued
 * meanwhile, and it may have elected a successor. */
static bool is_overdue(const struct cluster *c, const struct cluster_node *n)
{
    return n->forgiven_us != 0 && n->ping_sent_us != 0 &&
           c->now_us - node_life_us(n) + n->forgiven_us > cluster_timeout_us(c);
}

/* Such a node can replace a voter that has confirmed this primary, before it is suspected. */
static bool is_silent_since_start(const struct cluster *c, const struct cluster_node *n)
{
    return n != c->self && n->data_received_us == 0 && n->created_us <= c->first_us;
}

static bool is_reached(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    if (c->confirmed && node_is_primary(c->self) && is_silent_since_start(c, n))
        return false;
    return is_unsuspected(c, n, ctx) && (!c->stalled || was_heard(c, n, ctx)) && !is_overdue(c, n);
}

/* A node that has just started suspects no voter yet, so a primary also needs their messages. */
static bool has_majority(struct cluster *c)
{
    c->confirmed = c->confirmed || cluster_is_quorum(c, was_heard, nullptr);
    return (c->confirmed || !node_is_primary(c->self)) && cluster_is_quorum(c, is_reached, nullptr);
}

/* The short minority after a stall is not reported. */
static void quorum_note(struct cluster *c)
{
    bool lost = cluster_voters_explicit(c) && !cluster_is_quorum(c, is_unsuspected, NULL);
    if (lost == c->voters.quorum_lost)
        return;
    c->voters.quorum_lost = lost;
    c->view_want = CLUSTER_WANT_NOW;
    if (lost && c->self->arbiter)
        cluster_log(c, LOG_LEVEL_WARNING, "No quorum: " ARBITER_ALONE);
    else if (lost)
        cluster_log(c, LOG_LEVEL_WARNING,
                    "A majority of the voters is unreachable, so this node stops serving: the "
                    "others may have replaced it. " QUORUM_REMEDY);
}

static bool health_compute(struct cluster *c)
{
    bool ok = !c->config.require_full_coverage || c->assigned_count == SLOTS;
    for (uint32_t i = 0; c->config.require_full_coverage && i < c->node_count; i++)
        if (c->nodes[i]->slot_count > 0 && node_has(c->nodes[i], BUS_NODE_FAIL))
            ok = false;
    quorum_note(c);
    if (!has_majority(c)) {
        ok = false;
        c->minority_us = c->now_us;
    } else {
        c->stalled = false;
    }
    return ok;
}

uint64_t cluster_rejoin_us(const struct cluster *c)
{
    uint64_t us = cluster_timeout_us(c);
    if (us < REJOIN_SHORTEST_US)
        return REJOIN_SHORTEST_US;
    return us > REJOIN_LONGEST_US ? REJOIN_LONGEST_US : us;
}

void cluster_health_update(struct cluster *c)
{
    if (!c->health_want && c->ok)
        return;
    c->health_want = false;
    if (c->first_us == 0)
        c->first_us = c->now_us ? c->now_us : 1;
    bool primary = node_is_primary(c->self);
    if (primary && !c->ok && c->now_us - c->first_us < START_DELAY_US)
        return;
    bool ok = health_compute(c);
    if (ok == c->ok)
        return;
    if (ok && primary && c->minority_us && c->now_us - c->minority_us < cluster_rejoin_us(c))
        return;
    c->ok = ok;
    c->view_want = CLUSTER_WANT_NOW;
    c->pong_want = CLUSTER_WANT_NOW;
    cluster_log(c, LOG_LEVEL_WARNING, "Cluster state changed: %s", ok ? "ok" : "fail");
}

bool cluster_may_be_succeeded(const struct cluster *c)
{
    return c->stalled || c->first_us == 0 || c->now_us - c->first_us < START_DELAY_US ||
           (c->minority_us != 0 && c->now_us - c->minority_us < cluster_rejoin_us(c));
}
