#include "s3fifo.h"
#include "directory.h"
#include "hot.h"
#include "s3fifo_queues.h"
#include "section.h"

#define STEPS_PER_RECORD 6
/* If nearly all keys have had hits, the algorithm goes round the main queue up to three times
 * before it evicts one. Writes cannot wait for that, so an lcore spares at most SPARED_MAX keys in
 * a row, which takes under a millisecond, and after that SPARED_PER_EVICTION for each eviction. */
#define SPARED_MAX 8192
#define SPARED_PER_EVICTION 128u
/* Keys below this fraction of the mean size together take at most the same fraction of memory. */
#define TINY_DIVISOR 16

/* Returns a pseudo-random tag other than 0. A counter could repeat in step with the workload. */
static unsigned tag_next(struct s3fifo_lcore *l)
{
    l->tag_state = l->tag_state * 1664525u + 1013904223u;
    return 1 + (unsigned)((uint64_t)l->tag_state * S3FIFO_TAG_MAX >> 32);
}

static bool is_eligible(const struct keyspace *k, const struct entry *e)
{
    return s3fifo_mode(k) == S3FIFO_ALLKEYS || entry_has_expiry(e);
}

static int64_t key_bytes(const struct entry *e)
{
    return (int64_t)entry_alloc_bytes(e) + entry_value_bytes(e);
}

/* Queues the key if it is eligible, and returns the clock for its entry. */
static uint32_t record_add(struct ks *ks, const struct key *key, const struct entry *e,
                           enum record_route route, unsigned frequency)
{
    unsigned tag = 0;
    if (is_eligible(ks->shared, e)) {
        tag = tag_next(ks->p->s3fifo);
        queues_put(ks, record_make(key, tag), route);
    }
    return clock_s3fifo(ks_now(ks), tag, frequency);
}

void s3fifo_enqueue(struct ks *ks, const struct key *key, struct entry *e, enum record_route route,
                    unsigned frequency)
{
    /* A plain store suffices: the lock excludes all other writers of the head except readers that
     * count a hit, and losing one hit is harmless. */
    uint32_t clock = record_add(ks, key, e, route, frequency);
    atomic_store_explicit(&e->head, (entry_head(e) & HEAD_FLAGS) | clock << HEAD_CLOCK_SHIFT,
                          memory_order_relaxed);
}

void s3fifo_resized(struct ks *ks, int64_t delta_bytes)
{
    ks->p->s3fifo->added_bytes += delta_bytes;
}

void s3fifo_store(struct ks *ks, const struct key *key, struct entry *e, const struct entry *old)
{
    if (!old) {
        ks->p->s3fifo->added_bytes += key_bytes(e);
        ks->p->s3fifo->added_count++;
        s3fifo_enqueue(ks, key, e, ROUTE_NEW, 0);
        return;
    }
    if (likely_false(!head_is_inline(entry_head(e))) && entry_big(e))
        s3fifo_resized(ks, key_bytes(e) - key_bytes(old));
    /* An overwritten key keeps its place, and is not evicted at the end of this pass. */
    uint32_t clock = entry_clock(old);
    clock += clock_s3fifo_frequency(clock) == 0;
    if (clock_s3fifo_tag(clock) == 0) /* it may have gained a TTL */
        clock = record_add(ks, key, e, ROUTE_NEW, clock_s3fifo_frequency(clock));
    atomic_store_explicit(&e->head, (entry_head(e) & HEAD_FLAGS) | clock << HEAD_CLOCK_SHIFT,
                          memory_order_relaxed);
}

/* [locked] Returns the record's entry with its key and place, or NULL if the record is stale. */
static struct entry *record_find(struct ks *ks, uint64_t record, struct key *key,
                                 struct place *place)
{
    uint64_t root = section_root(ks, record_slot(record));
    if (root == 0)
        return NULL;
    place->head = index_locate(root, record, &place->depth);
    uint64_t mark = hash_mark(record, place->depth);
    for (place->at = place->head; place->at; place->at = bucket_next(place->at)) {
        for (unsigned found = bucket_marked(place->at, mark); found; found &= found - 1) {
            place->index = (unsigned)__builtin_ctz(found);
            struct entry *e = word_entry(bucket_word(place->at, place->index));
            if (clock_s3fifo_tag(entry_clock(e)) != record_tag(record))
                continue;
            *key = key_of_entry(e, record_slot(record));
            if (record_make(key, record_tag(record)) == record)
                return e;
        }
    }
    return NULL;
}

void s3fifo_rotate(struct ks *ks, uint64_t record, enum record_route queue)
{
    struct key key;
    struct place place;
    ks_lock(ks, record_slot(record));
    struct entry *e = record_find(ks, record, &key, &place);
    if (e)
        s3fifo_enqueue(ks, &key, e, queue, clock_s3fifo_frequency(entry_clock(e)));
    ks_unlock(ks, record_slot(record));
}

/* [locked] */
static bool is_large(const struct s3fifo_lcore *l, const struct entry *e)
{
    return l->mean_bytes > 0 && key_bytes(e) > 2 * l->mean_bytes;
}

/* [locked] The first comparison only saves time. */
static bool is_tiny(const struct s3fifo_lcore *l, const struct entry *e)
{
    int64_t limit = l->mean_bytes / TINY_DIVISOR;
    return (int64_t)entry_alloc_bytes(e) < limit && key_bytes(e) < limit;
}

/* [locked] Evicts the key of a record that has reached the end of its queue, or queues it again. */
static void record_process(struct ks *ks, uint64_t record, enum record_route queue)
{
    struct s3fifo_lcore *l = ks->p->s3fifo;
    struct key key;
    struct place place;
    struct entry *e = record_find(ks, record, &key, &place);
    if (!e)
        return;
    unsigned frequency = clock_s3fifo_frequency(entry_clock(e));
    unsigned price = frequency > 0 && is_large(l, e) ? 2 : 1; /* hits that another pass costs */
    if (!is_eligible(ks->shared, e)) {
        s3fifo_enqueue(ks, &key, e, queue, frequency); /* clears its tag */
    } else if (queue == ROUTE_SMALL && is_tiny(l, e) && l->spared < SPARED_MAX) {
        /* The small queue and the ghost set count keys. While a few large keys fill the memory,
         * both are too short to notice that many tiny keys are used again. */
        l->spared++;
        s3fifo_enqueue(ks, &key, e, ROUTE_MAIN, frequency);
    } else if (frequency >= price && l->spared < SPARED_MAX) {
        l->spared++;
        /* Where recency matters, saved hits only keep keys that are no longer used. */
        if (queue == ROUTE_MAIN)
            s3fifo_enqueue(ks, &key, e, ROUTE_SPARED, l->favours_recency ? 0 : frequency - price);
        else
            s3fifo_enqueue(ks, &key, e, ROUTE_PROMOTED, 0);
    } else if (entry_evict(ks, &key, &place)) {
        l->spared -= l->spared < SPARED_PER_EVICTION ? l->spared : SPARED_PER_EVICTION;
        ks->p->evict_steps -= STEPS_PER_EVICTION;
        queues_put(ks, record, queue == ROUTE_MAIN ? ROUTE_EVICTED_MAIN : ROUTE_EVICTED_SMALL);
    } else { /* claimed */
        ks->p->evict_steps -= STEPS_PER_EVICTION / 2;
        s3fifo_enqueue(ks, &key, e, ROUTE_MAIN, frequency);
    }
}

hot_flatten bool s3fifo_evict_step(struct ks *ks)
{
    if (expired_first_step(ks, &ks->p->s3fifo->expiries))
        return true;
    enum record_route queue = ks->p->s3fifo->small_excess >= 0 ? ROUTE_SMALL : ROUTE_MAIN;
    uint64_t record;
    if (!queues_take(ks, queue, &record)) {
        queue = queue == ROUTE_SMALL ? ROUTE_MAIN : ROUTE_SMALL;
        if (!queues_take(ks, queue, &record))
            return false;
    }
    ks->p->evict_steps -= STEPS_PER_RECORD;
    ks_lock(ks, record_slot(record));
    record_process(ks, record, queue);
    ks_unlock(ks, record_slot(record));
    return true;
}
