/* S3-FIFO's background work, in slices of about 15 us on one lcore at a time: following the
 * policy, queueing keys that have no record, dropping stale records, and sizing the ghost set. */
#include <stdlib.h>
#include "directory.h"
#include "retire_steps.h"
#include "s3fifo_queues.h"
#include "section.h"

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
        if (queues_flush_is_due(ks->p->s3fifo))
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

static bool ghost_free_some(void *ghost, uint32_t budget)
{
    if (!ghost_unmap_some(ghost))
        return false;
    free(ghost);
    return true;
}

/* Returns NULL when out of memory. */
static struct ghost *ghost_new(uint64_t records)
{
    struct ghost *g = malloc(sizeof(*g));
    if (g && ghost_map(g, records))
        return g;
    free(g);
    return NULL;
}

/* Replaces a ghost set whose size no longer suits the number of records. Returns true if it had
 * work to do. */
static bool ghost_resize_some(struct ks *ks, struct s3fifo *s, uint64_t records)
{
    struct s3fifo_upkeep *u = &s->upkeep;
    struct ghost *g = atomic_load_explicit(&s->ghost, memory_order_relaxed);
    bool wanted = atomic_load_explicit(&s->wants_ghost, memory_order_relaxed);
    if (wanted && !u->rising) /* every insert reads this line */
        atomic_store_explicit(&s->wants_ghost, false, memory_order_relaxed);
    if (u->rising) { /* counted page by page, so that eviction keeps up */
        size_t before = u->rising->touched_bytes;
        bool ready = ghost_touch_some(u->rising);
        ks_account(ks, (int64_t)(u->rising->touched_bytes - before));
        if (ready) {
            atomic_store_explicit(&s->ghost, u->rising, memory_order_release);
            u->rising = NULL;
        }
        return true;
    }
    if (g && !ghost_suits(g, records)) {
        atomic_store_explicit(&s->ghost, NULL, memory_order_relaxed);
        ks_account(ks, -(int64_t)g->bytes);
        ks_retire_steps(ks, g, ghost_free_some);
        return true;
    }
    /* Without memory for it, the next eviction asks again. */
    if (!g && wanted && records > 0)
        u->rising = ghost_new(records);
    return u->rising != NULL;
}

/* Frees some of the memory after a change to another policy. An lcore that has not seen the change
 * yet may still push a chunk. Each lcore therefore drains the queues once after its last push, even
 * if the mode is S3FIFO_OFF by then. Returns true if more is left. */
static bool drain_some(struct ks *ks, struct s3fifo *s)
{
    struct s3fifo_lcore *l = ks->p->s3fifo;
    unsigned chunks = 0;
    for (unsigned queue = 0; queue < QUEUES; queue++) {
        struct s3fifo_batch *in = &l->incoming[queue];
        while (chunks < DRAIN_CHUNKS && record_queue_take(ks, &s->queues[queue], in->records) > 0)
            chunks++;
        in->next = in->count = l->staged[queue].count = 0;
        s->upkeep.unchecked[queue] = 0;
    }
    if (chunks == DRAIN_CHUNKS || ghost_resize_some(ks, s, 0))
        return true;
    atomic_store_explicit(&s->tuning.small_extra, 0, memory_order_relaxed);
    atomic_store_explicit(&s->tuning.new_key_bytes, 0, memory_order_relaxed);
    ks->p->s3fifo_used = false;
    mode_set(ks->shared, S3FIFO_OFF);
    return false;
}

/* Compares the number of records with the number of keys, and starts the work that is needed.
 * Returns true if there is any. */
static bool audit(struct ks *ks, struct s3fifo *s)
{
    const struct keyspace *k = ks->shared;
    struct s3fifo_upkeep *u = &s->upkeep;
    uint64_t keys = ks_count(k);
    ks->p->s3fifo->mean_bytes = keys > 0 ? (int64_t)(ks_used_bytes(k) / keys) : 0;
    atomic_store_explicit(&s->mean_bytes, ks->p->s3fifo->mean_bytes, memory_order_relaxed);
    if (s3fifo_mode(k) == S3FIFO_VOLATILE)
        keys = ks_expiring_count(k);
    uint64_t small = queues_length(ks, ROUTE_SMALL), large = queues_length(ks, ROUTE_MAIN);
    uint64_t records = small + large;
    if (records > keys + keys / 2 + STALE_TOLERATED) {
        u->unchecked[ROUTE_SMALL] = small;
        u->unchecked[ROUTE_MAIN] = large;
        return true;
    }
    /* Tags are overwritten if the policy changes and changes back before any lcore notices. */
    uint64_t batched = atomic_load_explicit(&k->lcores, memory_order_relaxed) *
                       (uint64_t)(OUTGOING_MAX + 2 * QUEUES * RECORD_CHUNK_MAX);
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
    if (!s3fifo_is_on(ks->shared))
        return drain_some(ks, s);
    if (!s->upkeep.walking)
        return compact_some(ks, &s->upkeep) || audit(ks, s);
    walk_some(ks, &s->upkeep);
    return true;
}

/* An audit reads the counters of all lcores, so a node with N lcores runs one every N
 * milliseconds. The lcores' clocks differ a little, and the wall clock may be set back. */
static bool audit_is_due(const struct ks *ks, const struct s3fifo *s)
{
    int64_t ran_ms = atomic_load_explicit(&s->upkeep.ran_ms, memory_order_relaxed);
    return llabs(ks->now_ms - ran_ms) >=
           atomic_load_explicit(&ks->shared->lcores, memory_order_relaxed);
}

bool s3fifo_upkeep(struct ks *ks)
{
    struct s3fifo *s = ks->shared->s3fifo;
    struct s3fifo_lcore *l = ks->p->s3fifo;
    bool changed = l->upkeep_policy != config_get()->maxmemory_policy;
    bool ticked = l->upkeep_ms != ks->now_ms;
    if (queues_flush_is_due(l) || (l->outgoing_count > 0 && (ticked || changed || l->upkeep_due)))
        queues_flush(ks);
    if (likely_true(!ticked && !changed && !l->upkeep_due))
        return false;
    bool on = s3fifo_is_on(ks->shared);
    if (ticked && on) {
        l->mean_bytes = atomic_load_explicit(&s->mean_bytes, memory_order_relaxed);
        queues_release_overdue(ks);
    }
    l->upkeep_ms = ks->now_ms;
    if ((on && !changed && !l->upkeep_due && !audit_is_due(ks, s)) ||
        !slot_try_lock(&s->upkeep.lock))
        return false;
    atomic_store_explicit(&s->upkeep.ran_ms, ks->now_ms, memory_order_relaxed);
    /* Read again under the lock, so that the mode never returns to an older policy. */
    l->upkeep_policy = config_get()->maxmemory_policy;
    l->upkeep_due = upkeep_locked(ks, s, l->upkeep_policy);
    slot_unlock(&s->upkeep.lock);
    return l->upkeep_due;
}
