/* How much memory may wait for readers (docs/internals/dataplane-rules.md, 15), and who waits when it is too
 * much. */
#include "config.h"
#include "reclaim.h"

#define CAP_MIN_BYTES (UINT64_C(16) << 20)

static uint64_t retired_cap(const struct keyspace *k, uint64_t max)
{
    uint64_t cap = k->retired_cap_bytes;
    if (max == 0 || max / 8 >= cap)
        return cap;
    if (max / 8 > CAP_MIN_BYTES)
        return max / 8;
    return cap < CAP_MIN_BYTES ? cap : CAP_MIN_BYTES;
}

static int64_t lcore_share(const struct keyspace *k, uint64_t bound)
{
    return (int64_t)(bound / atomic_load_explicit(&k->lcores, memory_order_relaxed));
}

int64_t retired_quota(const struct ks *ks)
{
    return lcore_share(ks->shared, retired_cap(ks->shared, config_get()->maxmemory_bytes));
}

/* An lcore below its share of the bound need not look at the others: they see to themselves. */
bool retired_over(const struct ks *ks, enum retired_share share)
{
    const struct keyspace *k = ks->shared;
    int64_t mine = atomic_load_explicit(&ks->p->share->retired_bytes, memory_order_relaxed);
    uint64_t max = config_get()->maxmemory_bytes;
    /* Every write comes here, so there is no division. */
    uint64_t bound = retired_cap(k, max) >> (share == RETIRED_HALF);
    if (likely_true(mine * atomic_load_explicit(&k->lcores, memory_order_relaxed) <=
                    (int64_t)bound))
        return false;
    uint64_t retired = ks_retired_bytes(k);
    if (retired <= bound)
        return false;
    /* One huge value that was deleted takes no more room than it did before. */
    return !max || ks_used_bytes(k) + retired > max + bound;
}

/* Retired bytes became fewer, or were not yet too many when last seen. */
static void stall_update(struct ks *ks)
{
    struct ks_private *p = ks->p;
    uint64_t retired = ks_retired_bytes(ks->shared);
    bool set_back = ks->now_ms < p->stall_since_ms;
    if (p->stall_since_ms == 0 || retired < p->stall_bytes || set_back)
        p->stall_since_ms = ks->now_ms;
    p->stall_bytes = retired;
}

bool ks_crowded(struct ks *ks)
{
    struct ks_private *p = ks->p;
    if (likely_true(!retired_over(ks, RETIRED_HALF))) {
        p->stall_since_ms = 0;
        return false;
    }
    stall_update(ks);
    return ks->now_ms - p->stall_since_ms <= RETIRED_STALL_MS;
}

bool ks_retired_is_stuck(struct ks *ks)
{
    return likely_false(ks->crowded) && !ks_crowded(ks) && retired_over(ks, RETIRED_ALL);
}

bool dropped_room_comes(struct ks *ks)
{
    struct ks_private *p = ks->p;
    uint32_t parts = atomic_load_explicit(&ks->shared->dropped_parts, memory_order_relaxed);
    if (parts != p->dropped_seen || ks->now_ms < p->dropped_ms) {
        p->dropped_seen = parts;
        p->dropped_ms = ks->now_ms;
    }
    return parts > 0 && ks->now_ms - p->dropped_ms <= RETIRED_STALL_MS;
}
