#include "deadlines.h"
#include "hot.h"
#include "ks_access.h"
#include "module_keys.h"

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
    module_keys_add(k, slot, -(int)k->cold[slot].module_keys);
    write->buckets = 0;
    slot_lock(&k->flush_lock);
    k->stale_parts++;
    slot_unlock(&k->flush_lock);
    slot_root_set(k, slot, 0);
    deadlines_reset(k, slot, NULL);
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
    atomic_store_explicit(&k->stale_bytes, flush_allocated_bytes(k), memory_order_relaxed);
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
