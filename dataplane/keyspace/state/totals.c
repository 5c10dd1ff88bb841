/* Sums over the lcores' counters. */
#include "hot.h"
#include "ks_internal.h"
#include "occupied.h"

static int64_t share_sum(const struct keyspace *k, size_t offset)
{
    int64_t sum = 0;
    uint32_t n = atomic_load_explicit(&k->lcores, memory_order_acquire);
    for (uint32_t i = 0; i < n; i++) {
        const char *share = (const char *)&k->shares[i];
        sum +=
            atomic_load_explicit((const _Atomic(int64_t) *)(share + offset), memory_order_relaxed);
    }
    return sum;
}

static uint64_t sum_without(int64_t sum, const _Atomic(int64_t) *stale)
{
    sum -= atomic_load_explicit(stale, memory_order_relaxed);
    return sum > 0 ? (uint64_t)sum : 0;
}

struct ks_size range_size(const struct keyspace *k, unsigned range)
{
    struct ks_size size = {0};
    uint32_t n = atomic_load_explicit(&k->lcores, memory_order_acquire);
    for (uint32_t i = 0; i < n; i++) {
        const struct ks_tally *tally = &k->tallies[i * k->tally_stride + range];
        size.keys += (uint64_t)atomic_load_explicit(&tally->count, memory_order_relaxed);
        size.expiring += (uint64_t)atomic_load_explicit(&tally->expiring, memory_order_relaxed);
    }
    return size;
}

struct ks_size range_size_live(const struct keyspace *k, unsigned range)
{
    struct ks_size size = range_size(k, range);
    return (struct ks_size){sum_without((int64_t)size.keys, &k->stale[range].count),
                            sum_without((int64_t)size.expiring, &k->stale[range].expiring)};
}

struct ks_size ks_size(const struct keyspace *k, unsigned database)
{
    return range_size_live(k, database_range(k, database));
}

uint64_t ks_timed(const struct keyspace *k, unsigned database)
{
    const struct ks_timed *timed = &k->timed[database_range(k, database)];
    return sum_without(atomic_load_explicit(&timed->count, memory_order_relaxed), &timed->stale);
}

uint64_t ks_count(const struct keyspace *k)
{
    uint64_t count = 0;
    for (unsigned i = 0; i < k->database_count; i++)
        count += range_size_live(k, i).keys;
    return count;
}

uint64_t ks_expiring_count(const struct keyspace *k)
{
    uint64_t count = 0;
    for (unsigned i = 0; i < k->database_count; i++)
        count += range_size_live(k, i).expiring;
    return count;
}

uint64_t ks_used_bytes(const struct keyspace *k)
{
    int64_t sum = 0;
    uint32_t n = atomic_load_explicit(&k->lcores, memory_order_acquire);
    for (const struct ks_share *share = k->shares; share < k->shares + n; share++)
        sum += atomic_load_explicit(&share->used_bytes, memory_order_relaxed) +
               atomic_load_explicit(&share->account_bytes, memory_order_relaxed);
    return sum_without(sum, &k->stale_bytes);
}

int64_t flush_allocated_bytes(const struct keyspace *k)
{
    return share_sum(k, offsetof(struct ks_share, used_bytes));
}

uint64_t ks_retired_bytes(const struct keyspace *k)
{
    int64_t sum = share_sum(k, offsetof(struct ks_share, retired_bytes));
    return sum > 0 ? (uint64_t)sum : 0;
}

uint64_t ks_changes(const struct keyspace *k)
{
    return (uint64_t)share_sum(k, offsetof(struct ks_share, changes));
}

uint64_t ks_own_changes(const struct ks *ks)
{
    return (uint64_t)atomic_load_explicit(&ks->p->share->changes, memory_order_relaxed);
}

uint32_t ks_slot_count(const struct keyspace *k, uint16_t slot)
{
    CHECK(slot < k->slots);
    if (slot_root_at(k, slot, ks_epoch(k)) == 0)
        return 0;
    return atomic_load_explicit(&k->writes[slot].count, memory_order_relaxed);
}

uint32_t ks_slot_next(const struct keyspace *k, uint32_t from, uint32_t end)
{
    const _Atomic(uint64_t) *occupied = k->occupied;
    for (uint32_t word = from / 64; word < end / 64; word++) {
        uint64_t bits = atomic_load_explicit(&occupied[word], memory_order_relaxed);
        for (; likely_false(bits != 0); bits &= bits - 1) {
            uint32_t slot = word * 64 + (uint32_t)__builtin_ctzll(bits);
            /* The bit of a slot that FLUSHALL has emptied stays until its index is detached. */
            if (slot >= from && ks_slot_count(k, (uint16_t)slot) > 0)
                return slot;
        }
    }
    return end;
}

void stale_set(struct keyspace *k, unsigned range, struct ks_size size, int64_t timed)
{
    atomic_store_explicit(&k->timed[range].stale, timed, memory_order_relaxed);
    atomic_store_explicit(&k->stale[range].count, (int64_t)size.keys, memory_order_relaxed);
    atomic_store_explicit(&k->stale[range].expiring, (int64_t)size.expiring, memory_order_relaxed);
}

void flush_part_done(struct keyspace *k)
{
    slot_lock(&k->flush_lock);
    if (--k->stale_parts == 0) {
        /* Whatever other lcores changed while the sums were taken is settled now. */
        atomic_store_explicit(&k->stale_bytes, 0, memory_order_relaxed);
        for (unsigned i = 0; i < k->database_count; i++)
            stale_set(k, i, (struct ks_size){0}, 0);
    }
    slot_unlock(&k->flush_lock);
}

void ks_account(struct ks *ks, int64_t delta)
{
    share_add(&ks->p->share->account_bytes, delta);
    reservation_use(ks->p, delta);
}
