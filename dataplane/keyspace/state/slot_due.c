#include "slot_due.h"

void due_raise(_Atomic(int64_t) *value, int64_t least)
{
    int64_t old = atomic_load_explicit(value, memory_order_seq_cst);
    while (old < least && !atomic_compare_exchange_weak_explicit(
                              value, &old, least, memory_order_seq_cst, memory_order_seq_cst))
        continue;
}

void due_slot_set(struct keyspace *k, uint16_t slot, int64_t first_ms, bool has_streams)
{
    int64_t bound = INT64_MAX - first_ms;
    int64_t old = atomic_load_explicit(&k->due_slots[slot], memory_order_relaxed);
    if (bound > old) {
        atomic_store_explicit(&k->due_slots[slot], bound, memory_order_seq_cst);
        due_raise(&k->due_groups[slot / 64], bound);
    } else if (bound < old) { /* a reader that misses this keeps an earlier time, which is safe */
        atomic_store_explicit(&k->due_slots[slot], bound, memory_order_relaxed);
    }
    if (likely_true(has_streams == bitmap_has(k->due_streams, slot)))
        return;
    if (has_streams) /* seq_cst for ks_may_have_times() */
        atomic_fetch_or_explicit(&k->due_streams[slot / 64], UINT64_C(1) << slot % 64,
                                 memory_order_seq_cst);
    else
        bitmap_clear(k->due_streams, slot);
}

void due_group_renew(struct keyspace *k, uint32_t group)
{
    int64_t most = 0;
    atomic_store_explicit(&k->due_groups[group], 0, memory_order_seq_cst);
    for (uint32_t slot = group * 64; slot < (group + 1) * 64; slot++) {
        int64_t bound = atomic_load_explicit(&k->due_slots[slot], memory_order_seq_cst);
        most = bound > most ? bound : most;
    }
    due_raise(&k->due_groups[group], most);
}
