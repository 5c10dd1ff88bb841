/* A replica on which a scrub has found other data than on its primary ranks behind the intact ones
 * in an election. Only the primary knows the result, so it repeats it to its replicas. */
#include "cluster_election.h"

#define REPEAT_US (200 * MS)

static bool scrub_has_found(const struct cluster *c, const struct cluster_node *n)
{
    return c->env.diverged(c->env.ctx, n->ip, n->port) ||
           (n->pport != 0 && c->env.diverged(c->env.ctx, n->ip, n->pport));
}

void diverged_tick(struct cluster *c)
{
    struct cluster_node *n, *to;
    if (!c->env.diverged || c->self->replica_count < 2 || c->now_us < c->election.diverged_due_us)
        return;
    c->election.diverged_due_us = c->now_us + REPEAT_US;
    for (uint32_t i = 0; (n = cluster_replica_next(c, c->self, &i));) {
        bool found = scrub_has_found(c, n);
        n->election.diverged_us = found ? c->now_us : 0;
        for (uint32_t j = 0; found && (to = cluster_replica_next(c, c->self, &j));)
            cluster_message_send(c, to, ELECTION_DIVERGED, slice_from(n->id, BUS_NAME_SIZE));
    }
}

void diverged_message_take(struct cluster *c, struct cluster_node *sender,
                           const struct bus_message *m)
{
    if (sender != c->self->primary || m->module.payload.len != BUS_NAME_SIZE)
        return;
    struct cluster_node *n = cluster_node_find(c, m->module.payload.data);
    if (n)
        n->election.diverged_us = c->now_us;
}
