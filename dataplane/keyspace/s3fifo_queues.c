#include "s3fifo_queues.h"
#include <stdlib.h>
#include <sys/mman.h>

#define TARGET_STEP 2 /* records */
#define TARGET_EXTRA_TENTHS_MAX 7
#define GROWTH_STEPS_PER_PROMOTION 3
/* One key in GHOST_SAMPLE_EVERY reports a loop, so the reports of a loop overlap. */
#define FILLS_PER_LOOP_REPORT (4 * GHOST_SAMPLE_EVERY)
#define NEW_KEYS_AVERAGED 32

/* Mapped like the keyspace that points to it, so that a leak checker treats them alike when the
 * node exits without freeing either. */
struct s3fifo *s3fifo_new(uint32_t slots)
{
    struct s3fifo *s =
        mmap(NULL, sizeof(*s), PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (s == MAP_FAILED)
        return NULL;
    s->expired = expired_first_new(slots);
    if (s->expired)
        return s;
    munmap(s, sizeof(*s));
    return NULL;
}

void s3fifo_free(struct s3fifo *s)
{
    if (!s)
        return;
    while (record_queue_drop_chunk(&s->queues[ROUTE_SMALL]) ||
           record_queue_drop_chunk(&s->queues[ROUTE_MAIN]) || !ghost_unmap_some(&s->ghost) ||
           !ghost_unmap_some(&s->upkeep.rising) || !ghost_unmap_some(&s->upkeep.fading)) {
    }
    expired_first_free(s->expired);
    munmap(s, sizeof(*s));
}

struct s3fifo_lcore *s3fifo_lcore_new(void)
{
    return calloc(1, sizeof(struct s3fifo_lcore));
}

void s3fifo_rescan(struct s3fifo *s)
{
    atomic_store_explicit(&s->rescan, true, memory_order_relaxed);
}

static uint64_t queued_count(const struct s3fifo *s)
{
    return s->queues[ROUTE_SMALL].count + s->queues[ROUTE_MAIN].count;
}

static int64_t queued_bytes(const struct s3fifo *s)
{
    return (int64_t)(s->queues[ROUTE_SMALL].bytes + s->queues[ROUTE_MAIN].bytes);
}

static uint64_t record_id(uint64_t record)
{
    return record & ~UINT64_C(0xff00);
}

static uint64_t small_target(const struct s3fifo *s)
{
    return queued_count(s) / 10 + s->tuning.small_extra;
}

/* Returns true if the small queue also holds room that the main queue has not claimed yet, as it
 * does when the cache first fills. The margin allows for the lcores' batches. */
static bool small_is_overfull(const struct s3fifo *s, uint64_t tenth)
{
    return s->queues[ROUTE_SMALL].count > small_target(s) + tenth / 2;
}

static bool favours_recency(const struct s3fifo *s)
{
    return s->tuning.small_extra > queued_count(s) * 3 / 20;
}

/* A miss among the last keys that left a queue is a hit that the queue would have had with a tenth
 * of the cache more. The small queue's target moves until both queues have equally many of them.
 * Growth needs promotions, because a loop has such misses too but gains nothing from LRU order.
 * It also waits while the small queue is overfull: the main queue then evicts nothing, so it has no
 * misses to compare with, and a higher target would not lengthen the small queue. */
static void target_adapt(struct s3fifo *s, const struct ghost_hit *hit, uint64_t tenth)
{
    struct s3fifo_tuning *t = &s->tuning;
    if (hit->age >= tenth)
        return;
    if (hit->from_main) {
        t->small_extra -= t->small_extra < TARGET_STEP ? t->small_extra : TARGET_STEP;
    } else if (t->growth_left > 0 && !small_is_overfull(s, tenth)) {
        t->growth_left--;
        t->small_extra += TARGET_STEP;
    }
}

/* Counts a key that has reached the end of the main queue. */
static void main_advance(struct s3fifo *s)
{
    struct s3fifo_tuning *t = &s->tuning;
    if (++t->main_steps < s->queues[ROUTE_MAIN].count / 4)
        return;
    t->main_steps = 0;
    for (unsigned i = MAIN_MARKS - 1; i > 0; i--)
        t->main_marks[i] = t->main_marks[i - 1];
    t->main_marks[0] = t->small_evictions;
}

/* Returns true if a key that the ghost set remembers enters the main queue. */
static bool ghost_admits(const struct s3fifo *s, const struct ghost_hit *hit, uint64_t tenth)
{
    const struct s3fifo_tuning *t = &s->tuning;
    if (hit->from_main)
        return favours_recency(s) && hit->age < GHOST_MAIN_AGING * tenth;
    if (hit->age >= 9 * tenth)
        return false;
    /* If the main queue has gone round meanwhile, it would probably evict the key before its next
     * use too. In a loop, admitting such keys displaces others just before they are needed. */
    return favours_recency(s) || hit->age <= t->small_evictions - t->main_marks[MAIN_MARKS - 1];
}

/* Returns the queue for a new key, and adapts the policy to what the ghost set knows about it. */
static enum record_route route_new(struct s3fifo *s, uint64_t record)
{
    struct s3fifo_tuning *t = &s->tuning;
    struct ghost_hit hit;
    uint64_t tenth = queued_count(s) / 10;
    if (s->ghost.sets && ghost_take(&s->ghost, record_id(record), &hit)) {
        target_adapt(s, &hit, tenth);
        if (ghost_admits(s, &hit, tenth))
            return ROUTE_MAIN;
        if (hit.sampled && hit.age >= 9 * tenth)
            t->fills_left = FILLS_PER_LOOP_REPORT;
    }
    if (likely_true(t->fills_left == 0))
        return ROUTE_SMALL;
    /* A loop that is longer than the ghost set promotes no keys, so the small queue keeps the main
     * queue's unused share and has no hits. Any fixed part of the loop is a better use of it. */
    t->fills_left--;
    return small_is_overfull(s, tenth) ? ROUTE_MAIN : ROUTE_SMALL;
}

static void record_deliver(struct s3fifo *s, uint64_t record, enum record_route route)
{
    if (route == ROUTE_SPARED || route == ROUTE_EVICTED_MAIN)
        main_advance(s);
    s->tuning.small_evictions += route == ROUTE_EVICTED_SMALL;
    if (route == ROUTE_PROMOTED)
        s->tuning.growth_left = GROWTH_STEPS_PER_PROMOTION;
    if (route == ROUTE_NEW)
        route = route_new(s, record);
    else if (route == ROUTE_PROMOTED || route == ROUTE_SPARED)
        route = ROUTE_MAIN;
    if (route < QUEUES) {
        if (likely_false(!record_queue_push(&s->queues[route], record)))
            s3fifo_rescan(s);
    } else if (s->ghost.sets) {
        ghost_add(&s->ghost, record_id(record), route == ROUTE_EVICTED_MAIN);
    } else {
        s->wants_ghost = true;
    }
}

static void new_key_bytes_update(struct s3fifo_tuning *t, struct s3fifo_lcore *l)
{
    if (l->added_count == 0)
        return;
    int64_t weight = l->added_count < NEW_KEYS_AVERAGED ? l->added_count : NEW_KEYS_AVERAGED;
    t->new_key_bytes +=
        (l->added_bytes / l->added_count - t->new_key_bytes) * weight / NEW_KEYS_AVERAGED;
    l->added_bytes = l->added_count = 0;
}

/* The target is a share of the memory, but records do not hold sizes. It is therefore a share of
 * the records, reduced while new keys are larger than the average key. */
static int64_t small_excess(struct s3fifo *s, const struct s3fifo_lcore *l)
{
    const struct s3fifo_incoming *small = &l->incoming[ROUTE_SMALL];
    uint64_t extra_max = queued_count(s) / 10 * TARGET_EXTRA_TENTHS_MAX;
    if (s->tuning.small_extra > extra_max)
        s->tuning.small_extra = extra_max;
    int64_t target = (int64_t)small_target(s);
    if (l->mean_bytes > 0 && s->tuning.new_key_bytes > l->mean_bytes)
        target = target * l->mean_bytes / s->tuning.new_key_bytes;
    return (int64_t)(s->queues[ROUTE_SMALL].count + small->count - small->next) - target;
}

/* Delivers the outgoing records, and refills the incoming batch of a queue unless it is QUEUES. */
static void queues_exchange(struct ks *ks, unsigned queue)
{
    struct s3fifo *s = ks->shared->s3fifo;
    struct s3fifo_lcore *l = ks->p->s3fifo;
    slot_lock(&s->lock);
    int64_t bytes = queued_bytes(s);
    /* The queues are drained under this lock after the mode has changed, and must stay empty. */
    unsigned count = s3fifo_is_on(ks->shared) ? l->outgoing_count : 0;
    for (unsigned i = 0; s->ghost.sets && i < count; i++)
        if (l->routes[i] >= ROUTE_NEW)
            ghost_prefetch(&s->ghost, record_id(l->outgoing[i]));
    for (unsigned i = 0; i < count; i++)
        record_deliver(s, l->outgoing[i], l->routes[i]);
    l->outgoing_count = 0;
    if (queue < QUEUES) {
        struct s3fifo_incoming *in = &l->incoming[queue];
        in->next = 0;
        in->count = record_queue_take(&s->queues[queue], in->records, INCOMING_BATCH);
    }
    new_key_bytes_update(&s->tuning, l);
    l->small_excess = small_excess(s, l);
    l->favours_recency = favours_recency(s);
    l->upkeep_due |= s->wants_ghost;
    ks_account(ks, queued_bytes(s) - bytes);
    slot_unlock(&s->lock);
}

void queues_flush(struct ks *ks)
{
    queues_exchange(ks, QUEUES);
}

/* Each loop prefetches what the next one reads, so the cache misses of a batch overlap. */
static void incoming_prefetch(const struct keyspace *k, const struct s3fifo_incoming *in)
{
    const struct bucket *buckets[INCOMING_BATCH];
    unsigned depths[INCOMING_BATCH];
    uint64_t words[INCOMING_BATCH];
    for (unsigned i = 0; i < in->count; i++) {
        __builtin_prefetch(&k->reads[record_slot(in->records[i])]);
        __builtin_prefetch(&k->writes[record_slot(in->records[i])], 1);
    }
    for (unsigned i = 0; i < in->count; i++) {
        uint64_t root = slot_root_at(k, record_slot(in->records[i]), ks_epoch(k));
        buckets[i] = root ? index_locate(root, in->records[i], &depths[i]) : NULL;
    }
    for (unsigned i = 0; i < in->count; i++)
        __builtin_prefetch(buckets[i]);
    for (unsigned i = 0; i < in->count; i++) {
        words[i] = 0;
        if (!buckets[i])
            continue;
        unsigned found = bucket_marked(buckets[i], hash_mark(in->records[i], depths[i]));
        words[i] = bucket_word(buckets[i], found ? (unsigned)__builtin_ctz(found) : BUCKET_LAST);
    }
    for (unsigned i = 0; i < in->count; i++)
        if (words[i] != 0) /* the entry, or else the next bucket of the chain */
            entry_header_prefetch(word_entry(words[i]));
}

bool queues_take(struct ks *ks, enum record_route queue, uint64_t *record)
{
    struct s3fifo_lcore *l = ks->p->s3fifo;
    struct s3fifo_incoming *in = &l->incoming[queue];
    if (in->next == in->count) {
        queues_exchange(ks, queue);
        if (in->count == 0)
            return false;
        incoming_prefetch(ks->shared, in);
    } else if (l->outgoing_count >= OUTGOING_BATCH) {
        queues_flush(ks);
    }
    *record = in->records[in->next++];
    if (in->next < in->count) /* the CPU drops many of the batch's prefetches */
        __builtin_prefetch(&ks->shared->writes[record_slot(in->records[in->next])], 1);
    l->small_excess -= queue == ROUTE_SMALL;
    return true;
}
