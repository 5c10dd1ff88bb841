#include "backlog.h"
#include "session.h"

_Atomic(size_t) *backlog_counter(struct node *node, unsigned target)
{
    return target == BACKLOG_CLUSTER ? &node->cluster_in_flight_bytes
                                     : &node->workers[target]->publish_in_flight_bytes;
}

size_t backlog_charge(struct worker *w, unsigned target, size_t bytes)
{
    struct backlog *b = &w->backlog;
    uint64_t bit = UINT64_C(1) << target;
    size_t charge = b->uncharged_bytes[target] + bytes;
    if (charge < BACKLOG_STEP_BYTES && !(b->full & bit)) {
        b->uncharged_bytes[target] = (uint32_t)charge;
        return 0;
    }
    b->uncharged_bytes[target] = 0;
    size_t before =
        atomic_fetch_add_explicit(backlog_counter(w->node, target), charge, memory_order_relaxed);
    if (before + charge <= PUBLISH_IN_FLIGHT_MAX) {
        b->full &= ~bit;
        return charge;
    }
    if (b->full == 0)
        b->excess_bytes = 0;
    if (before > PUBLISH_IN_FLIGHT_MAX)
        b->excess_bytes += bytes;
    b->full |= bit;
    struct session *s = session_by_id(w, w->publisher);
    if (s)
        s->full_targets |= bit;
    return charge;
}

void backlog_discharge(struct worker *receiver, size_t charge)
{
    if (charge > 0)
        atomic_fetch_sub_explicit(&receiver->publish_in_flight_bytes, charge, memory_order_relaxed);
}

bool backlog_is_full(struct worker *w)
{
    for (uint64_t left = w->backlog.full; left != 0; left &= left - 1) {
        unsigned target = (unsigned)__builtin_ctzll(left);
        if (atomic_load_explicit(backlog_counter(w->node, target), memory_order_relaxed) <=
            PUBLISH_IN_FLIGHT_MAX)
            w->backlog.full &= ~(UINT64_C(1) << target);
    }
    return w->backlog.full != 0;
}

bool backlog_holds(struct session *s)
{
    const struct backlog *b = &s->worker->backlog;
    if (s->flags & SESSION_CLOSING)
        return false;
    bool full = backlog_is_full(s->worker);
    s->full_targets &= b->full;
    return s->full_targets != 0 || (full && b->excess_bytes > BACKLOG_EXCESS_MAX);
}
