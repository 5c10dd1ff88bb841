/* Chooses the queue of each outgoing S3-FIFO record, and adapts the policy to the workload.
 *
 * A flush reads the shared state once, routes its records with that private view, and then
 * publishes what it has changed. */
#include "s3fifo_queues.h"

#define TARGET_STEP 2 /* records */
#define TARGET_EXTRA_TENTHS_MAX 7
#define GROWTH_STEPS_PER_PROMOTION 3
/* One key in GHOST_SAMPLE_EVERY reports a loop, so the reports of a loop overlap. */
#define FILLS_PER_LOOP_REPORT (4 * GHOST_SAMPLE_EVERY)
#define NEW_KEYS_AVERAGED 32
#define GHOST_PREFETCH_AHEAD 16

struct view {
    struct s3fifo_lcore *l;
    uint64_t lengths[QUEUES];
    uint64_t small_extra;
    uint64_t main_mark; /* the oldest of s3fifo_tuning.main_marks */
    struct ghost ghost; /* its sets are shared, or NULL */
};

static uint64_t queued_count(const struct view *v)
{
    return v->lengths[ROUTE_SMALL] + v->lengths[ROUTE_MAIN];
}

static uint64_t record_id(uint64_t record)
{
    return record & ~UINT64_C(0xff00);
}

static uint64_t small_target(const struct view *v)
{
    return queued_count(v) / 10 + v->small_extra;
}

/* Returns true if the small queue also holds room that the main queue has not claimed yet, as it
 * does when the cache first fills. The margin allows for the lcores' batches. */
static bool small_is_overfull(const struct view *v, uint64_t tenth)
{
    return v->lengths[ROUTE_SMALL] > small_target(v) + tenth / 2;
}

static bool favours_recency(const struct view *v)
{
    return v->small_extra > queued_count(v) * 3 / 20;
}

/* A miss among the last keys that left a queue is a hit that the queue would have had with a tenth
 * of the cache more. The small queue's target moves until both queues have equally many of them.
 * Growth needs promotions, because a loop has such misses too but gains nothing from LRU order.
 * It also waits while the small queue is overfull: the main queue then evicts nothing, so it has no
 * misses to compare with, and a higher target would not lengthen the small queue. */
static void target_adapt(struct view *v, const struct ghost_hit *hit, uint64_t tenth)
{
    if (hit->age >= tenth)
        return;
    if (hit->from_main) {
        v->small_extra -= v->small_extra < TARGET_STEP ? v->small_extra : TARGET_STEP;
    } else if (v->l->growth_left > 0 && !small_is_overfull(v, tenth)) {
        v->l->growth_left--;
        v->small_extra += TARGET_STEP;
    }
}

/* Returns true if a key that the ghost set remembers enters the main queue. */
static bool ghost_admits(const struct view *v, const struct ghost_hit *hit, uint64_t tenth)
{
    if (hit->from_main)
        return favours_recency(v) && hit->age < GHOST_MAIN_AGING * tenth;
    if (hit->age >= 9 * tenth)
        return false;
    /* If the main queue has gone round meanwhile, it would probably evict the key before its next
     * use too. In a loop, admitting such keys displaces others just before they are needed. */
    return favours_recency(v) || hit->age + v->main_mark <= v->ghost.evictions[ROUTE_SMALL];
}

/* Returns the queue for a new key, and adapts the policy to what the ghost set knows about it. */
static enum record_route route_new(struct view *v, uint64_t record)
{
    struct ghost_hit hit;
    uint64_t tenth = queued_count(v) / 10;
    if (v->ghost.sets && ghost_take(&v->ghost, record_id(record), &hit)) {
        target_adapt(v, &hit, tenth);
        if (ghost_admits(v, &hit, tenth))
            return ROUTE_MAIN;
        if (hit.sampled && hit.age >= 9 * tenth)
            v->l->fills_left = FILLS_PER_LOOP_REPORT;
    }
    if (likely_true(v->l->fills_left == 0))
        return ROUTE_SMALL;
    /* A loop that is longer than the ghost set promotes no keys, so the small queue keeps the main
     * queue's unused share and has no hits. Any fixed part of the loop is a better use of it. */
    v->l->fills_left--;
    return small_is_overfull(v, tenth) ? ROUTE_MAIN : ROUTE_SMALL;
}

static void record_deliver(struct ks *ks, struct view *v, uint64_t record, enum record_route route)
{
    if (route == ROUTE_PROMOTED)
        v->l->growth_left = GROWTH_STEPS_PER_PROMOTION;
    if (route == ROUTE_NEW)
        route = route_new(v, record);
    else if (route == ROUTE_PROMOTED || route == ROUTE_SPARED)
        route = ROUTE_MAIN;
    if (route < QUEUES) {
        v->lengths[route]++;
        queues_stage(ks, route, record);
    } else if (v->ghost.sets) {
        ghost_add(&v->ghost, record_id(record), route == ROUTE_EVICTED_MAIN);
    }
}

static void records_deliver(struct ks *ks, struct view *v)
{
    struct s3fifo_lcore *l = v->l;
    unsigned count = l->outgoing_count, fetched = v->ghost.sets ? 0 : count;
    for (unsigned i = 0; i < count; i++) {
        for (; fetched < count && fetched < i + GHOST_PREFETCH_AHEAD; fetched++)
            if (l->routes[fetched] >= ROUTE_NEW)
                ghost_prefetch(&v->ghost, record_id(l->outgoing[fetched]));
        record_deliver(ks, v, l->outgoing[i], l->routes[i]);
    }
    l->outgoing_count = 0;
}

static unsigned route_count(const struct s3fifo_lcore *l, enum record_route route)
{
    unsigned count = 0;
    for (unsigned i = 0; i < l->outgoing_count; i++)
        count += l->routes[i] == route;
    return count;
}

/* Adds to a shared counter, without a write if there is nothing to add. Returns its old value. */
static uint64_t counter_add(_Atomic(uint64_t) *counter, unsigned count)
{
    return count > 0 ? atomic_fetch_add_explicit(counter, count, memory_order_relaxed)
                     : atomic_load_explicit(counter, memory_order_relaxed);
}

/* Counts the keys that have reached the end of the main queue. */
static void main_advance(struct s3fifo_tuning *t, const struct view *v, unsigned count)
{
    if (count == 0)
        return;
    uint64_t steps = counter_add(&t->main_steps, count) + count;
    uint64_t quarter = v->lengths[ROUTE_MAIN] / 4 + 1;
    if (steps < quarter ||
        !atomic_compare_exchange_strong_explicit(&t->main_steps, &steps, steps % quarter,
                                                 memory_order_relaxed, memory_order_relaxed))
        return;
    uint64_t passed = steps / quarter;
    for (unsigned i = MAIN_MARKS; i-- > 0;) {
        uint64_t mark =
            i < passed ? v->ghost.evictions[ROUTE_SMALL]
                       : atomic_load_explicit(&t->main_marks[i - passed], memory_order_relaxed);
        atomic_store_explicit(&t->main_marks[i], mark, memory_order_relaxed);
    }
}

/* Adds change to the shared small_extra, within its limits, and returns the result. */
static uint64_t small_extra_move(struct s3fifo_tuning *t, const struct view *v, int64_t change)
{
    int64_t most = (int64_t)(queued_count(v) / 10 * TARGET_EXTRA_TENTHS_MAX);
    int64_t old = atomic_load_explicit(&t->small_extra, memory_order_relaxed);
    int64_t extra = old + change < 0 ? 0 : old + change < most ? old + change : most;
    if (extra != old)
        atomic_store_explicit(&t->small_extra, extra, memory_order_relaxed);
    return (uint64_t)extra;
}

/* Adds the lcore's new keys to the moving average of their size, and returns it. */
static int64_t new_key_bytes_update(struct s3fifo_tuning *t, struct s3fifo_lcore *l)
{
    int64_t mean = atomic_load_explicit(&t->new_key_bytes, memory_order_relaxed);
    if (l->added_count == 0)
        return mean;
    int64_t weight = l->added_count < NEW_KEYS_AVERAGED ? l->added_count : NEW_KEYS_AVERAGED;
    int64_t change = (l->added_bytes / l->added_count - mean) * weight / NEW_KEYS_AVERAGED;
    l->added_bytes = l->added_count = 0;
    if (change != 0)
        atomic_store_explicit(&t->new_key_bytes, mean + change, memory_order_relaxed);
    return mean + change;
}

/* The target is a share of the memory, but records do not hold sizes. It is therefore a share of
 * the records, reduced while new keys are larger than the average key. */
static int64_t small_excess(const struct view *v, int64_t new_key_bytes)
{
    int64_t target = (int64_t)small_target(v), mean_bytes = v->l->mean_bytes;
    if (mean_bytes > 0 && new_key_bytes > mean_bytes)
        target = target * mean_bytes / new_key_bytes;
    return (int64_t)v->lengths[ROUTE_SMALL] - target;
}

/* Also reserves the time stamps of the outgoing victims in the ghost set. */
static void view_load(struct ks *ks, struct view *v, const unsigned evicted[QUEUES])
{
    struct s3fifo *s = ks->shared->s3fifo;
    const struct ghost *ghost = atomic_load_explicit(&s->ghost, memory_order_acquire);
    if (ghost) {
        v->ghost = *ghost;
    } else if (evicted[ROUTE_SMALL] + evicted[ROUTE_MAIN] > 0 &&
               !atomic_load_explicit(&s->wants_ghost, memory_order_relaxed)) {
        atomic_store_explicit(&s->wants_ghost, true, memory_order_relaxed);
        v->l->upkeep_due = true;
    }
    for (unsigned queue = 0; queue < QUEUES; queue++) {
        v->lengths[queue] = queues_length(ks, queue);
        v->ghost.evictions[queue] = counter_add(&s->evictions[queue], evicted[queue]);
    }
    v->small_extra = small_extra_move(&s->tuning, v, 0);
    v->main_mark =
        atomic_load_explicit(&s->tuning.main_marks[MAIN_MARKS - 1], memory_order_relaxed);
}

hot_noinline hot_flatten void queues_flush(struct ks *ks)
{
    struct s3fifo_tuning *t = &ks->shared->s3fifo->tuning;
    struct s3fifo_lcore *l = ks->p->s3fifo;
    if (!s3fifo_is_on(ks->shared)) {
        l->outgoing_count = 0;
        return;
    }
    ks->p->s3fifo_used = true;
    const unsigned evicted[QUEUES] = {route_count(l, ROUTE_EVICTED_SMALL),
                                      route_count(l, ROUTE_EVICTED_MAIN)};
    unsigned main_steps = evicted[ROUTE_MAIN] + route_count(l, ROUTE_SPARED);
    struct view v = {.l = l};
    view_load(ks, &v, evicted);
    queues_size_chunks(ks, queued_count(&v));
    int64_t small_extra = (int64_t)v.small_extra;
    records_deliver(ks, &v);
    main_advance(t, &v, main_steps);
    v.small_extra = small_extra_move(t, &v, (int64_t)v.small_extra - small_extra);
    l->small_excess = small_excess(&v, new_key_bytes_update(t, l));
    l->favours_recency = favours_recency(&v);
}
