/* Pauses of client commands: CLIENT PAUSE, and the node's internal holds (enum node_holds). The two
 * are independent; ending one does not end the other. */
#pragma once
#include "worker.h"

enum pause_kind { PAUSE_NONE, PAUSE_WRITES, PAUSE_ALL };

/* A cheap test: returns false if there is certainly no pause. */
static inline bool pause_may_be(const struct node *n)
{
    return (atomic_load_explicit(&n->pause_until_us, memory_order_relaxed) != 0) |
           atomic_load_explicit(&n->holds, memory_order_relaxed);
}

/* Returns true if CLIENT PAUSE, FAILOVER or DEBUG RELOAD has stopped writes. The brief HOLD_ALL
 * does not count. */
static inline bool pause_stops_writes(const struct worker *w)
{
    const struct node *n = w->node;
    return atomic_load_explicit(&n->pause_until_us, memory_order_acquire) > w->now_us ||
           atomic_load_explicit(&n->holds, memory_order_acquire) & (HOLD_WRITES | HOLD_RELOAD);
}

static inline enum pause_kind pause_now(const struct worker *w)
{
    const struct node *n = w->node;
    bool client = atomic_load_explicit(&n->pause_until_us, memory_order_acquire) > w->now_us;
    uint8_t holds = atomic_load_explicit(&n->holds, memory_order_acquire);
    if (holds & HOLD_ALL || (client && atomic_load_explicit(&n->pause_all, memory_order_relaxed)))
        return PAUSE_ALL;
    return client || holds ? PAUSE_WRITES : PAUSE_NONE;
}

/* Pauses writes, or all commands, for that long from now. An active pause only becomes longer or
 * stricter. */
void pause_extend(struct worker *w, uint64_t duration_us, bool all);
/* Forgets a pause that has timed out, so that the fast paths apply again. */
void pause_cron(struct worker *w);
