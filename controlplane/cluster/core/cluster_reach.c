/* Which nodes reach each other: the link for a message, and each voter's first-hand verdict on a
 * node. */
#include "cluster_core.h"

struct cluster_link *cluster_link_to(const struct cluster_node *n)
{
    if (n->link && n->link->up)
        return n->link;
    /* A link that the peer has given up during a cut stays open at this end. */
    bool usable = node_has_records(n) && !n->suspected;
    return usable ? n->inbound : NULL;
}

uint64_t node_life_us(const struct cluster_node *n)
{
    return n->ping_sent_us > n->data_received_us ? n->ping_sent_us : n->data_received_us;
}

bool node_is_silent(const struct cluster *c, const struct cluster_node *n)
{
    if (n->ping_sent_us == 0)
        return false;
    return c->now_us >= cluster_death_us(c, n) ||
           c->now_us - node_life_us(n) > cluster_timeout_us(c) / 2;
}

bool node_has_resigned(const struct cluster *c, const struct cluster_node *n)
{
    uint64_t resigned_us = n->election.resigned_us;
    return (resigned_us != 0 && c->now_us - resigned_us < 2 * RESIGN_REPEAT_US) ||
           node_record_says(n, NODE_RECORD_RESIGNED);
}

enum voter_verdict voter_verdict(const struct cluster *c, const struct cluster_node *voter,
                                 const struct cluster_node *n)
{
    if (voter == n)
        return VERDICT_REACHES;
    if (voter == c->self && n->suspected)
        return VERDICT_SUSPECTS;
    if (voter == c->self)
        return n->data_received_us != 0 ? VERDICT_REACHES : VERDICT_UNKNOWN;
    /* A dead voter can neither withdraw its suspicion nor elect a successor. One that has failed
     * but answers this node can still vote. */
    bool may_be_dead = voter->suspected && node_has(voter, BUS_NODE_FAIL);
    if (voter->records.bytes && node_record_suspects(&voter->records.view, n->id))
        return may_be_dead ? VERDICT_UNKNOWN : VERDICT_SUSPECTS;
    bool known = node_record_is_current(voter) && node_record_says(voter, NODE_RECORD_COMPLETE);
    return known ? VERDICT_REACHES : VERDICT_UNKNOWN;
}

uint32_t cluster_accuser_count(const struct cluster *c, const struct cluster_node *n)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *voter = c->nodes[i];
        count += voter != c->self && node_votes(c, voter) &&
                 voter_verdict(c, voter, n) == VERDICT_SUSPECTS;
    }
    return count;
}

void cluster_record_changed(struct cluster *c, bool urgent)
{
    struct records *r = &c->records;
    if (r->version < RECORD_VERSION_SPENT)
        r->version++;
    r->outdated = r->unsent = true;
    r->urgent |= urgent;
    c->pong_want = CLUSTER_WANT_NOW;
}
