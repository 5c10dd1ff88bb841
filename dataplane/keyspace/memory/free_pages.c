#include "free_pages.h"
#include <stdatomic.h>
#include "allocator.h"
#include "config.h"

/* A string takes twice its size while it is copied, so only this fraction of maxmemory may be. */
#define COPIED_DIVISOR 8

static _Atomic(uint64_t) copied_bytes_max;

struct free_pages_plan free_pages_plan(struct free_pages_plan before, const struct config *config,
                                       uint64_t used_bytes, uint64_t free_bytes)
{
    uint64_t max = config->maxmemory_bytes;
    if (!config->activedefrag || max == 0 || used_bytes < max / 2)
        return (struct free_pages_plan){0};
    /* Free pages within the limit are harmless: the data set may still grow into them. */
    uint64_t headroom = used_bytes < max ? max - used_bytes : 0;
    uint64_t excess = free_bytes > headroom ? free_bytes - headroom : 0;
    bool wasteful = excess > config->defrag_ignore_bytes &&
                    100 * excess / max >= (uint64_t)config->defrag_threshold_lower;
    bool copies = wasteful || before.copied_bytes_max > 0;
    return (struct free_pages_plan){.copied_bytes_max = copies ? max / COPIED_DIVISOR : 0,
                                    .purges_soon = wasteful};
}

bool free_pages_watch(uint64_t used_bytes)
{
    static struct free_pages_plan plan;
    struct allocator_stats heap;
    allocator_stats_read(&heap, 0);
    plan = free_pages_plan(plan, config_get(), used_bytes, heap.dirty);
    atomic_store_explicit(&copied_bytes_max, plan.copied_bytes_max, memory_order_relaxed);
    return plan.purges_soon;
}

bool free_pages_wants_copy(uint64_t bytes)
{
    return bytes <= atomic_load_explicit(&copied_bytes_max, memory_order_relaxed);
}
