/* S3-FIFO's background work, in slices of about 15 us on one lcore at a time: following the
 * policy, queueing keys that have no record, dropping stale records, and sizing the ghost set. */
#include "s3fifo_queues.h"

#define WALK_STEPS 600
#define STEPS_PER_CHAIN 6
#define STEPS_PER_KEY 3
#define COMPACTION_RECORDS 192
#define DRAIN_CHUNKS 64
#define STALE_TOLERATED 64 /* records, in addition to half the number of keys */
#define RESCAN_INTERVAL_MS 1000

static void mode_set(struct keyspace *k, enum s3fifo_mode mode)
{
    atomic_store_explicit(&k->s3fifo_mode, (uint8_t)mode, memory_order_relaxed);
}

static void walk_begin(struct s3fifo *s)
{
    atomic_store_explicit(&s->rescan, false, memory_order_relaxed);
    s->upkeep.walking = true;
    s->upkeep.walk_slot = 0;
    s->upkeep.walk_prefix = 0;
}

static void mode_follow(struct keyspace *k, int policy)
{
    if (!eviction_is_s3fifo(policy)) {
        if (s3fifo_is_on(k))
            mode_set(k, S3FIFO_DRAINING);
        return;
    }
    enum s3fifo_mode mode = eviction_is_volatile(policy) ? S3FIFO_VOLATILE : S3FIFO_ALLKEYS;
    if (s3fifo_mode(k) == mode)
        return;
    mode_set(k, mode);
    walk_begin(k->s3fifo);
}

/* [locked] Queues all keys of a chain, and returns the steps that this took. Their clocks may be
 * left over from another policy, so their tags and frequencies mean nothing. */
static int chain_enqueue(struct ks *ks, const struct bucket *b, uint16_t slot)
{
    int steps = 0;
    for (; b; b = bucket_next(b)) {
        steps += STEPS_PER_CHAIN;
        for (unsigned i = 0; i < BUCKET_WORDS; i++)
            if (word_is_entry(bucket_word(b, i)))
                entry_header_prefetch(word_entry(bucket_word(b, i)));
        for (unsigned i = 0; i < BUCKET_WORDS; i++) {
            if (!word_is_entry(bucket_word(b, i)))
                continue;
            struct entry *e = word_entry(bucket_word(b, i));
            struct key key = key_of_entry(e, slot);
            if (entry_has_expiry(e))
                expired_first_note(ks->shared->s3fifo->expired, &ks->p->s3fifo->expiries, slot,
                                   entry_expiry_ms(e));
            s3fifo_enqueue(ks, &key, e, ROUTE_MAIN, 0);
            steps += STEPS_PER_KEY;
        }
    }
    return steps;
}

static void walk_some(struct ks *ks, struct s3fifo_upkeep *u)
{
    for (int steps = WALK_STEPS; steps > 0 && u->walking; steps--) {
        uint16_t slot = (uint16_t)u->walk_slot;
        if (!section_try(ks, slot))
            return;
        uint64_t root = section_root(ks, slot);
        unsigned depth = 0;
        if (root)
            steps -= chain_enqueue(ks, index_locate(root, u->walk_prefix, &depth), slot);
        ks_unlock(ks, slot);
        u->walk_prefix = prefix_after(u->walk_prefix, depth);
        u->walk_slot += u->walk_prefix == 0;
        u->walking = u->walk_slot < ks->shared->slots;
        if (ks->p->s3fifo->outgoing_count >= OUTGOING_BATCH)
            queues_flush(ks);
    }
    u->walked_ms = ks->now_ms;
}

/* Compaction takes each queue round once, which keeps the order of the records that remain.
 * Returns false if none is in progress. */
static bool compact_some(struct ks *ks, struct s3fifo_upkeep *u)
{
    enum record_route queue = u->unchecked[ROUTE_SMALL] > 0 ? ROUTE_SMALL : ROUTE_MAIN;
    if (u->unchecked[queue] == 0)
        return false;
    for (unsigned i = 0; i < COMPACTION_RECORDS && u->unchecked[queue] > 0; i++) {
        uint64_t record;
        if (queues_take(ks, queue, &record)) {
            s3fifo_rotate(ks, record, queue);
            u->unchecked[queue]--;
        } else {
            u->unchecked[queue] = 0;
        }
    }
    return true;
}

/* Replaces a ghost set whose size no longer suits the number of records. Returns true if it had
 * work to do. */
static bool ghost_resize_some(struct ks *ks, struct s3fifo *s, uint64_t records)
{
    struct s3fifo_upkeep *u = &s->upkeep;
    if (u->fading.sets) {
        ks_account(ks, -(int64_t)u->fading.bytes);
        ghost_unmap_some(&u->fading);
        ks_account(ks, (int64_t)u->fading.bytes);
        return true;
    }
    bool ready = false;
    if (u->rising.sets) { /* counted page by page, so that eviction keeps up */
        size_t before = u->rising.touched_bytes;
        ready = ghost_touch_some(&u->rising);
        ks_account(ks, (int64_t)(u->rising.touched_bytes - before));
        if (!ready)
            return true;
    }
    slot_lock(&s->lock);
    bool wanted = s->wants_ghost && !ready && records > 0;
    s->wants_ghost = false;
    if (ready) {
        s->ghost = u->rising;
        u->rising = (struct ghost){0};
    } else if (s->ghost.sets && !ghost_suits(&s->ghost, records)) {
        u->fading = s->ghost;
        s->ghost = (struct ghost){0};
    }
    slot_unlock(&s->lock);
    /* Without memory for it, the next eviction asks again. */
    return ready || u->fading.sets || (wanted && ghost_map(&u->rising, records));
}

/* Frees some of the memory after a change to another policy. */
static void drain_some(struct ks *ks, struct s3fifo *s)
{
    bool left = false;
    slot_lock(&s->lock);
    for (unsigned queue = 0; queue < QUEUES; queue++) {
        struct record_queue *q = &s->queues[queue];
        uint64_t bytes = q->bytes;
        for (unsigned i = 0; i < DRAIN_CHUNKS && record_queue_drop_chunk(q); i++) {
        }
        ks_account(ks, -(int64_t)(bytes - q->bytes));
        left |= q->count > 0;
        s->upkeep.unchecked[queue] = 0;
    }
    s->tuning = (struct s3fifo_tuning){0};
    slot_unlock(&s->lock);
    if (!left && !ghost_resize_some(ks, s, 0))
        mode_set(ks->shared, S3FIFO_OFF);
}

/* Compares the number of records with the number of keys, and starts the work that is needed.
 * Returns true if there is any. */
static bool audit(struct ks *ks, struct s3fifo *s)
{
    const struct keyspace *k = ks->shared;
    struct s3fifo_upkeep *u = &s->upkeep;
    uint64_t keys = ks_count(k);
    ks->p->s3fifo->mean_bytes = keys > 0 ? (int64_t)(ks_used_bytes(k) / keys) : 0;
    if (s3fifo_mode(k) == S3FIFO_VOLATILE)
        keys = ks_expiring_count(k);
    slot_lock(&s->lock);
    uint64_t small = s->queues[ROUTE_SMALL].count, large = s->queues[ROUTE_MAIN].count;
    slot_unlock(&s->lock);
    uint64_t records = small + large;
    if (records > keys + keys / 2 + STALE_TOLERATED) {
        u->unchecked[ROUTE_SMALL] = small;
        u->unchecked[ROUTE_MAIN] = large;
        return true;
    }
    /* Tags are overwritten if the policy changes and changes back before any lcore notices. */
    uint64_t batched = atomic_load_explicit(&k->lcores, memory_order_relaxed) *
                       (uint64_t)(OUTGOING_MAX + QUEUES * INCOMING_BATCH);
    bool missing = atomic_load_explicit(&s->rescan, memory_order_relaxed) ||
                   records + batched < keys - keys / 8;
    if (missing && (uint64_t)(ks->now_ms - u->walked_ms) >= RESCAN_INTERVAL_MS) {
        walk_begin(s);
        return true;
    }
    return ghost_resize_some(ks, s, records);
}

static bool upkeep_locked(struct ks *ks, struct s3fifo *s, int policy)
{
    mode_follow(ks->shared, policy);
    if (s3fifo_mode(ks->shared) == S3FIFO_OFF)
        return false;
    if (s3fifo_mode(ks->shared) == S3FIFO_DRAINING)
        drain_some(ks, s);
    else if (s->upkeep.walking)
        walk_some(ks, &s->upkeep);
    else
        return compact_some(ks, &s->upkeep) || audit(ks, s);
    return true;
}

bool s3fifo_upkeep(struct ks *ks)
{
    struct s3fifo *s = ks->shared->s3fifo;
    struct s3fifo_lcore *l = ks->p->s3fifo;
    int policy = config_get()->maxmemory_policy;
    bool due = l->upkeep_ms != ks->now_ms || l->upkeep_policy != policy || l->upkeep_due;
    if (l->outgoing_count > 0 && (due || l->outgoing_count >= OUTGOING_BATCH))
        queues_flush(ks);
    if (likely_true(!due))
        return false;
    expired_first_flush(s->expired, &l->expiries);
    if (!slot_try_lock(&s->upkeep.lock))
        return false;
    /* Read again under the lock, so that the mode never returns to an older policy. */
    l->upkeep_policy = config_get()->maxmemory_policy;
    l->upkeep_ms = ks->now_ms;
    l->upkeep_due = upkeep_locked(ks, s, l->upkeep_policy);
    slot_unlock(&s->upkeep.lock);
    return l->upkeep_due;
}
