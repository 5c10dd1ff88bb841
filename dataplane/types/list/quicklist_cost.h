/* The cost (pace.h) of expanding a part of a compressed list. quicklist_read_cost() is a mean, so
 * it holds only for the whole list. These functions only read, and return 0 without compression. */
#pragma once
#include "quicklist.h"

static inline uint32_t quicklist_expansion_cost(size_t bytes)
{
    return (uint32_t)(bytes / (2 * QUICKLIST_BYTES_PER_COST));
}

static inline uint32_t quicklist_node_cost(const struct quicklist_node *n)
{
    return n->compressed_bytes ? quicklist_expansion_cost(n->bytes) : 0;
}

/* Returns an upper bound for count elements at any positions. */
static inline uint64_t quicklist_cost_max(const struct quicklist *q, uint64_t count)
{
    uint64_t nodes = count < q->node_count ? count : q->node_count;
    return nodes * quicklist_expansion_cost((size_t)q->expanded_kb * 1024);
}

/* Returns the cost for count elements from index first on, which must exist. The first and last
 * node count in proportion. It gives up after 2 * limit steps, and then returns more than limit. */
static inline uint64_t quicklist_range_cost(const struct quicklist *q, size_t first, size_t count,
                                            uint64_t limit)
{
    if (likely_true(!q->expanded_kb))
        return 0;
    size_t after = q->count - first - count;
    bool forward = first <= after;
    size_t skip = forward ? first : after;
    const struct quicklist_node *n = forward ? q->head : q->tail;
    uint64_t cost = 0;
    for (uint64_t steps = 0; count > 0 && cost <= limit; steps++) {
        if (steps == 2 * limit)
            return limit + 1;
        if (skip >= n->count) {
            n = quicklist_node_pass(n, &skip, forward);
            continue;
        }
        size_t some = count < n->count - skip ? count : n->count - skip;
        cost += quicklist_node_cost(n) * some / n->count;
        count -= some;
        skip = 0;
        n = forward ? n->next : n->prev;
    }
    return cost;
}
