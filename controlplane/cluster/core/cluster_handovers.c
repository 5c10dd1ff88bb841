#include "cluster_core.h"

#define FRESH_LEAST_US (300 * MS)

const struct handover *handover_pins(const struct cluster *c, unsigned slot)
{
    for (const struct handover *h = c->handovers.list; h; h = h->next)
        if (h->record.state != HANDOVER_RELEASED && bus_slot_get(h->record.slots, slot))
            return h;
    return NULL;
}

bool handover_covers(const struct cluster *c, unsigned slot)
{
    for (const struct handover *h = c->handovers.list; h; h = h->next)
        if (bus_slot_get(h->record.slots, slot))
            return true;
    return false;
}

bool handover_needs_primary(const struct cluster *c)
{
    uint64_t asked_us = c->handovers.asked_us;
    if (asked_us != 0 && c->now_us - asked_us < cluster_timeout_us(c) + SECOND)
        return true;
    /* A primary outside the in-sync set can neither resolve records nor import slots. */
    if (c->sync.follow.yield_us != 0 && c->now_us - c->sync.follow.yield_us < SECOND)
        return true;
    for (const struct handover *h = c->handovers.list; h; h = h->next)
        if (h->record.state == HANDOVER_COMMITTED)
            return true;
    return false;
}

/* An old acknowledgement does not show that its sender is still a replica. */
bool handover_has_acknowledged(const struct cluster *c, const struct cluster_node *n)
{
    uint64_t age_us = c->now_us - n->handover.fresh_us;
    return c->handovers.version != 0 && n->handover.version == c->handovers.version &&
           (age_us <= FRESH_LEAST_US || age_us <= cluster_timeout_us(c) / 2);
}

void slot_jobs_due(struct cluster *c, uint64_t at_us)
{
    if (c->jobs.due_us == 0 || at_us < c->jobs.due_us)
        c->jobs.due_us = at_us;
}
