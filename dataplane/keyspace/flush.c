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

/* Of a database where its slots lie; stale ones among them. */
static struct ks_size range_size(const struct keyspace *k, unsigned range)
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

static void stale_set(struct keyspace *k, unsigned range, struct ks_size size, int64_t timed)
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

/* stale: FLUSHALL has counted its keys as gone. */
static void index_detach(struct ks *ks, uint16_t slot, uint64_t root, bool stale)
{
    struct keyspace *k = ks->shared;
    struct slot_write *write = &k->writes[slot];
    uint32_t count = atomic_load_explicit(&write->count, memory_order_relaxed);
    uint32_t expiring = atomic_load_explicit(&write->expiring, memory_order_relaxed);
    slot_count_add(ks, slot, -(int)count);
    hash_slot_counts_set(k, slot, NULL);
    slot_expiring_add(ks, slot, -(int)expiring);
    if (stale) {
        struct ks_tally *tally = &k->stale[slot_range(k, slot)];
        atomic_fetch_sub_explicit(&tally->count, count, memory_order_relaxed);
        atomic_fetch_sub_explicit(&tally->expiring, expiring, memory_order_relaxed);
    }
    if (k->cold[slot].timed && stale)
        atomic_fetch_sub_explicit(&k->timed[slot_range(k, slot)].stale, k->cold[slot].timed,
                                  memory_order_relaxed);
    if (k->cold[slot].timed)
        slot_timed_add(ks, slot, -(int)k->cold[slot].timed);
    write->buckets = 0;
    slot_lock(&k->flush_lock);
    k->stale_parts++;
    slot_unlock(&k->flush_lock);
    slot_root_set(k, slot, 0);
    uint32_t epoch = atomic_load_explicit(&k->reads[slot].epoch, memory_order_relaxed);
    if (!cut_lives(k) || !cut_flush(ks, slot, root))
        retire_index(ks, root, epoch);
}

hot_noinline void flush_sync(struct ks *ks, uint16_t slot, uint32_t epoch)
{
    struct keyspace *k = ks->shared;
    struct slot_read *read = &k->reads[slot];
    uint64_t root = slot_root(k, slot);
    watch_touch_all(ks, slot, root);
    if (likely_false(wait_any(k, slot)))
        wait_tell_all(ks, slot, root);
    if (root)
        index_detach(ks, slot, root, true);
    atomic_store_explicit(&read->epoch, epoch, memory_order_release);
}

void ks_flush_slot(struct ks *ks, uint16_t slot)
{
    bool begun = section_begin(ks, slot);
    uint64_t root = section_root(ks, slot);
    if (root) {
        section_change(ks, slot);
        watch_touch_all(ks, slot, root);
        if (likely_false(wait_any(ks->shared, slot)))
            wait_tell_all(ks, slot, root);
        index_detach(ks, slot, root, false);
    }
    section_end(ks, slot, begun);
}

/* Sessions that watch must see it at their next EXEC, whichever slots that locks. */
static void flush_watched(struct ks *ks)
{
    struct ks_private *p = ks->p;
    struct keyspace *k = p->k;
    for (uint32_t slot = 0; slot < k->slots; slot++) {
        if (!atomic_load_explicit(&k->writes[slot].watches, memory_order_relaxed) &&
            !wait_any(k, (uint16_t)slot))
            continue;
        if (p->many) {
            section_sync(ks, (uint16_t)slot, p->flush_seen);
        } else {
            ks_lock(ks, (uint16_t)slot);
            ks_unlock(ks, (uint16_t)slot);
        }
    }
}

void ks_flush_all(struct ks *ks)
{
    struct ks_private *p = ks->p;
    struct keyspace *k = p->k;
    CHECK(p->held == NO_SLOT);
    CHECK(!p->many || p->many_all);
    if (p->many)
        section_change(ks, 0);
    share_add(&p->share->changes, (int64_t)ks_count(k));
    slot_lock(&k->flush_lock);
    if (!p->flushing)
        k->stale_parts++;
    for (unsigned i = 0; i < k->database_count; i++)
        stale_set(k, i, range_size(k, i),
                  atomic_load_explicit(&k->timed[i].count, memory_order_relaxed));
    atomic_store_explicit(&k->stale_bytes, share_sum(k, offsetof(struct ks_share, used_bytes)),
                          memory_order_relaxed);
    uint32_t epoch = ks_epoch(k) + 1;
    atomic_store_explicit(&k->epoch, epoch, memory_order_release);
    slot_unlock(&k->flush_lock);
    p->flushing = true;
    p->flush_slot = 0;
    p->flush_seen = epoch;
    /* Not a load: a client that increments watch_count after this acquires the new epoch, and the
     * tables of those that incremented it before are visible here. */
    if (atomic_fetch_add_explicit(&k->watch_count, 0, memory_order_acq_rel))
        flush_watched(ks);
}

bool flush_walk(struct ks *ks, uint32_t budget)
{
    struct ks_private *p = ks->p;
    struct keyspace *k = p->k;
    if (likely_true(!p->flushing))
        return false;
    for (; p->flush_slot < k->slots && budget > 0; p->flush_slot++, budget--) {
        const struct slot_read *read = &k->reads[p->flush_slot];
        if (atomic_load_explicit(&read->epoch, memory_order_relaxed) == ks_epoch(k) ||
            atomic_load_explicit(&read->root, memory_order_relaxed) == 0)
            continue;
        if (!section_try(ks, (uint16_t)p->flush_slot))
            return true;
        ks_unlock(ks, (uint16_t)p->flush_slot);
    }
    if (p->flush_slot < k->slots)
        return true;
    p->flushing = false;
    flush_part_done(k);
    return false;
}
