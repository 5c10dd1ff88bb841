#include "s3fifo_queues.h"
#include <stdlib.h>
#include <sys/mman.h>

#define GROWTH_PER_PROMOTION 8
#define REFUSALS_PER_MAIN_MISS 8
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

/* Returns the queue for a new key. Its place in the ghost set shows where the published algorithm
 * is losing hits, and the policy adapts to that in two ways.
 *
 * Keys that return just after leaving the small queue raise its target, which approaches LRU. Keys
 * that return soon after leaving the main queue lower the target. Their window is wider, so that a
 * tie leaves it at a tenth.
 *
 * In a loop over more keys than fit, the small queue has no hits, and each key that the ghost set
 * admits to the main queue displaces one that is needed sooner. Most are then refused, so that the
 * main queue keeps the part of the loop that it has. */
static enum record_route route_new(struct s3fifo *s, uint64_t record)
{
    struct s3fifo_tuning *t = &s->tuning;
    struct ghost_hit hit;
    if (!s->ghost.sets || !ghost_take(&s->ghost, record_id(record), &hit))
        return ROUTE_SMALL;
    uint64_t tenth = queued_count(s) / 10;
    if (hit.from_main) {
        if (hit.age < GHOST_MAIN_AGING * tenth) {
            t->small_extra -= t->small_extra > 0;
            t->thrashing += t->thrashing < 10 * tenth ? REFUSALS_PER_MAIN_MISS : 0;
        }
        return ROUTE_SMALL;
    }
    if (hit.age < tenth && t->growth_left > 0) {
        t->growth_left--;
        t->small_extra++;
    }
    if (hit.age >= 9 * tenth)
        return ROUTE_SMALL;
    t->thrashing -= t->thrashing > 0;
    return t->thrashing >= tenth ? ROUTE_SMALL : ROUTE_MAIN;
}

static void record_deliver(struct s3fifo *s, uint64_t record, enum record_route route)
{
    if (route == ROUTE_NEW) {
        route = route_new(s, record);
    } else if (route == ROUTE_PROMOTED) {
        s->tuning.growth_left = GROWTH_PER_PROMOTION;
        s->tuning.thrashing = 0;
        route = ROUTE_MAIN;
    }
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
    uint64_t tenth = queued_count(s) / 10;
    if (s->tuning.small_extra > 8 * tenth)
        s->tuning.small_extra = 8 * tenth;
    int64_t target = (int64_t)(tenth + s->tuning.small_extra);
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
    l->small_excess -= queue == ROUTE_SMALL;
    return true;
}
