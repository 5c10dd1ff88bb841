#include "database_order.h"
#include "expire.h"
#include "module_keys.h"
#include "s3fifo.h"

#define FILL_BURST 32

static void burst_prefetch(struct ks *ks, struct ks_database in, struct key *keys,
                           struct entry *const *entries, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        struct slice name = entry_key(entries[i]);
        keys[i] = key_in(in, name);
        ks_prefetch_slot(ks, &keys[i], true);
        if (entry_has_expiry(entries[i]))
            __builtin_prefetch(&ks->shared->cold[keys[i].slot].deadlines, 1);
    }
    for (unsigned i = 0; i < n; i++)
        ks_prefetch_bucket(ks, &keys[i]);
}

/* False: its key is there. */
static bool fill_one(struct ks *ks, const struct key *key, struct entry *e)
{
    struct place place;
    section_sync(ks, key->slot, ks_epoch(ks->shared)); /* a resync by slot can contain FLUSHALL */
    if (index_find(slot_root(ks->shared, key->slot), key->hash, key->name, &place))
        return false;
    index_make_room(ks, key->slot, key->hash);
    stock_release(&ks->p->stock);
    entry_account(ks, e);
    slot_count_key(ks, key, 1);
    index_insert(ks, key->slot, key->hash, e);
    entry_stored(ks, key, NULL, e);
    return true;
}

static bool fill_locked(struct ks *ks, const struct key *key, struct entry *e)
{
    _Atomic(uint32_t) *lock = &ks->shared->writes[key->slot].lock;
    if (ks->p->alone)
        return fill_one(ks, key, e);
    slot_lock(lock);
    bool stored = fill_one(ks, key, e);
    slot_unlock(lock);
    return stored;
}

unsigned ks_fill(struct ks *ks, struct ks_database in, struct entry *const *entries, unsigned n)
{
    struct ks_private *p = ks->p;
    struct key keys[FILL_BURST];
    unsigned done = 0;
    p->stock.may_allocate = true;
    for (bool unique = true; unique && done < n;) {
        unsigned burst = n - done < FILL_BURST ? n - done : FILL_BURST, i = 0;
        burst_prefetch(ks, in, keys, entries + done, burst);
        while (i < burst && fill_locked(ks, &keys[i], entries[done + i]))
            i++;
        unique = i == burst;
        done += i;
    }
    p->stock.may_allocate = false;
    stock_refill(&p->stock);
    return done;
}

/* ---- a whole keyspace for another ---- */

static int64_t sum_take(struct keyspace *k, size_t offset)
{
    int64_t sum = 0;
    for (unsigned i = 0; i < LCORES_MAX; i++) {
        _Atomic(int64_t) *part = (_Atomic(int64_t) *)((char *)&k->shares[i] + offset);
        sum += atomic_exchange_explicit(part, 0, memory_order_relaxed);
    }
    return sum;
}

/* Whoever waits for a key that is there now, or watches it, is told. */
static void slot_take(struct ks *ks, struct keyspace *from, uint16_t slot)
{
    struct keyspace *k = ks->shared;
    struct slot_write *source = &from->writes[slot];
    uint64_t root = slot_root(from, slot);
    section_sync(ks, slot, ks->p->flush_seen);
    if (cut_lives(k))
        cut_replace(ks, slot);
    if (root == 0)
        return;
    section_change(ks, slot);
    k->writes[slot].buckets = source->buckets;
    slot_count_add(ks, slot, (int)atomic_load_explicit(&source->count, memory_order_relaxed));
    hash_slot_counts_set(k, slot, from);
    slot_expiring_add(ks, slot, (int)atomic_load_explicit(&source->expiring, memory_order_relaxed));
    if (from->cold[slot].timed)
        slot_timed_add(ks, slot, (int)from->cold[slot].timed);
    module_keys_add(k, slot, (int)from->cold[slot].module_keys);
    slot_root_set(k, slot, root);
    slot_root_set(from, slot, 0);
    due_take_slot(ks, from, slot);
    watch_touch_all(ks, slot, root);
    if (likely_false(wait_any(k, slot)))
        wait_tell_all(ks, slot, root);
}

/* Numbers lead to where from has filled them: elsewhere if two were swapped meanwhile. */
static void databases_take(struct keyspace *k, const struct keyspace *from)
{
    if (ks_lies_as(from, k))
        return;
    slot_lock(&k->swap_lock);
    databases_copy(k, from);
    k->swaps++;
    slot_unlock(&k->swap_lock);
}

void ks_replace_all(struct ks *ks, struct keyspace *from)
{
    CHECK(ks->p->many && ks->p->many_all);
    CHECK(from->slots == ks->shared->slots);
    /* Who reads several keys must not take the moment between the two for an empty keyspace. */
    for (uint32_t slot = 0; slot < from->slots; slot++)
        section_disturb(ks, (uint16_t)slot);
    ks_flush_all(ks);
    for (uint32_t slot = 0; slot < from->slots; slot++)
        slot_take(ks, from, (uint16_t)slot);
    module_keys_inherit(ks->shared, from);
    databases_take(ks->shared, from);
    s3fifo_rescan(ks->shared->s3fifo);
    int64_t bytes = sum_take(from, offsetof(struct ks_share, used_bytes));
    atomic_fetch_sub_explicit(&from->reserved_bytes, bytes, memory_order_relaxed);
    ks_used_add(ks, bytes);
}
