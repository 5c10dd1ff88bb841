#include "pause.h"
#include <stdckdint.h>

void pause_extend(struct worker *w, uint64_t duration_us, bool all)
{
    struct node *node = w->node;
    uint64_t until_us,
        current_us = atomic_load_explicit(&node->pause_until_us, memory_order_relaxed);
    if (ckd_add(&until_us, w->now_us, duration_us))
        until_us = UINT64_MAX;
    if (current_us > w->now_us) {
        all |= atomic_load_explicit(&node->pause_all, memory_order_relaxed);
        until_us = until_us > current_us ? until_us : current_us;
    }
    atomic_store_explicit(&node->pause_all, all, memory_order_relaxed);
    atomic_store_explicit(&node->pause_until_us, until_us, memory_order_release);
}

void pause_cron(struct worker *w)
{
    _Atomic(uint64_t) *shared = &w->node->pause_until_us;
    uint64_t until_us = atomic_load_explicit(shared, memory_order_relaxed);
    if (until_us != 0 && until_us <= w->now_us)
        (void)atomic_compare_exchange_strong_explicit(shared, &until_us, 0, memory_order_relaxed,
                                                      memory_order_relaxed);
}
