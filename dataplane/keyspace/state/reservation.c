#include "reservation.h"
#include "config.h"
#include "ks_internal.h"

hot_noinline void reservation_renew(struct ks_private *p)
{
    int64_t unused = p->reserve_window / 2;
    atomic_fetch_add_explicit(&p->k->reserved_bytes, unused - p->reserve_unused,
                              memory_order_relaxed);
    p->reserve_unused = unused;
}

void reservation_resize(struct ks_private *p, int64_t window)
{
    atomic_fetch_add_explicit(&p->k->reserve_windows, window - p->reserve_window,
                              memory_order_relaxed);
    p->reserve_window = window;
    reservation_renew(p);
}

void reservation_follow(struct ks_private *p, uint64_t max)
{
    uint64_t window = RESERVATION_WINDOW_MAX;
    if (max > 0) {
        uint32_t lcores = atomic_load_explicit(&p->k->lcores, memory_order_relaxed);
        uint64_t share = max / RESERVATION_DIVISOR / lcores;
        window = share < window ? share : window;
    }
    if (likely_false((int64_t)window != p->reserve_window))
        reservation_resize(p, (int64_t)window);
}

bool ks_used_may_exceed(const struct ks *ks, uint64_t limit)
{
    const struct ks_private *p = ks->p;
    const struct keyspace *k = ks->shared;
    int64_t most = atomic_load_explicit(&k->reserved_bytes, memory_order_relaxed) -
                   p->reserve_unused - atomic_load_explicit(&k->stale_bytes, memory_order_relaxed);
    if (most <= 0 || (uint64_t)most <= limit)
        return false;
    /* After maxmemory was lowered, a sleeping lcore still has a window for the old limit. */
    int64_t others =
        atomic_load_explicit(&k->reserve_windows, memory_order_relaxed) - p->reserve_window;
    return likely_true((uint64_t)others <= limit / RESERVATION_DIVISOR) || ks_used_bytes(k) > limit;
}

bool ks_used_exceeds(const struct ks *ks, uint64_t limit)
{
    return ks_used_may_exceed(ks, limit) && ks_used_bytes(ks->shared) > limit;
}

bool ks_has_evictable_key(const struct ks *ks)
{
    const struct keyspace *k = ks->shared;
    int policy = config_get()->maxmemory_policy;
    const _Atomic(uint64_t) *map = eviction_is_volatile(policy) ? k->volatiles : k->occupied;
    if (policy == POLICY_NOEVICTION || !ks_deletes_expired(ks))
        return false;
    for (uint32_t word = 0; word < k->slots / 64; word++) {
        uint64_t bits = atomic_load_explicit(&map[word], memory_order_relaxed);
        for (; bits != 0; bits &= bits - 1) {
            /* The bit of a slot that FLUSHALL has emptied stays until its index is detached. */
            uint16_t slot = (uint16_t)(word * 64 + (uint32_t)__builtin_ctzll(bits));
            if (slot_root_at(k, slot, ks_epoch(k)) != 0)
                return true;
        }
    }
    return false;
}
