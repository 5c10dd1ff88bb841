/* Eviction by sampling, as in Redis: random keys that the policy allows enter a pool of the best
 * candidates so far, and the best one is evicted.
 *
 * Samples are taken for several evictions at a time, so that their cache misses overlap. A sample
 * keeps its entry's address only for comparison, because the key may be gone and the address reused
 * by the time it is evicted.
 *
 * Volatile policies sample only slots, chains and words that are marked as having a TTL, so they
 * find eligible keys even if nearly all others are not. */
#include <stdlib.h>
#include "deadlines.h"
#include "evict.h"
#include "section.h"

#define POOL_SIZE 16
#define BATCH_CHAINS 16
#define BATCH_SAMPLES 160
#define BATCHES_PER_EVICTION 4
#define STEPS_PER_CHAIN 2
/* With so few keys, most slots are empty and slots_pick() has to count its bitmap. */
#define SPARSE_KEYS (SLOTS / 2)
#define STEPS_PER_SPARSE_PICK 4
#define STEPS_PER_EMPTY_SAMPLE 16
/* If at most one in so many keys of a slot has a TTL, most random chains have none. */
#define RARE_TTL 8
/* Counting the keys reads a cache line of every lcore. The result is therefore used for one batch
 * per KEYS_PER_REUSE keys, within the following limits. */
#define KEYS_PER_REUSE 64
#define SUMS_REUSES_MAX 1024
#define SUMS_AGE_MAX_MS 100

struct sample {
    uint64_t score;  /* the highest is evicted first */
    uint64_t entry;  /* address; never dereferenced after the batch */
    uint32_t prefix; /* upper half of a hash that leads to its bucket */
    uint16_t slot;
    uint16_t index; /* of its word in the bucket */
};

struct evict_pool {
    int policy;
    struct sample best[POOL_SIZE]; /* in ascending order of score */
    unsigned best_count;
    struct sample batch[BATCH_SAMPLES];
    unsigned batch_next, batch_count;
    uint64_t sums[KS_DATABASES_MAX]; /* running totals of eligible keys, by slot range */
    uint64_t sums_reuses;            /* batches that may still use them */
    int64_t sums_ms;
};

struct evict_pool *evict_pool_new(void)
{
    return calloc(1, sizeof(struct evict_pool));
}

static inline uint64_t entry_score(struct ks *ks, const struct entry *e, uint32_t clock, int policy,
                                   int64_t now_ms)
{
    if (eviction_uses_idle(policy))
        return ((uint64_t)now_ms / 1000 - clock) & HEAD_CLOCK_MASK;
    if (eviction_is_lfu(policy))
        return 255u - clock_lfu_counter(clock, now_ms);
    if (policy == POLICY_VOLATILE_TTL)
        return UINT64_MAX - (uint64_t)entry_expiry_ms(e);
    return rng_next(&ks->p->rng);
}

static _Atomic(uint64_t) *eligible_slots(struct keyspace *k, int policy)
{
    return eviction_is_volatile(policy) ? k->volatiles : k->occupied;
}

/* Adds the eligible keys of a chain to the batch. */
static void chain_sample(struct evict_pool *pool, const struct bucket *b, struct sample where)
{
    uint64_t wanted = eviction_is_volatile(pool->policy) ? WORD_VOLATILE : 0;
    unsigned n = pool->batch_count;
    for (; b && n + BUCKET_WORDS <= BATCH_SAMPLES; b = bucket_next(b)) {
        for (unsigned i = 0; i < BUCKET_WORDS; i++) { /* without branches, which would be random */
            uint64_t word = bucket_word(b, i);
            pool->batch[n].prefix = where.prefix;
            pool->batch[n].slot = where.slot;
            pool->batch[n].index = (uint16_t)i;
            pool->batch[n].entry = word & WORD_POINTER;
            n += (word != 0) & ((word & (WORD_CHAIN | wanted)) == wanted);
        }
    }
    pool->batch_count = n;
}

static void batch_score(struct ks *ks, struct evict_pool *pool)
{
    const struct sample *end = pool->batch + pool->batch_count;
    int64_t now_ms = ks_now(ks);
    int policy = pool->policy;
    /* Loads, not prefetches: a CPU drops prefetches when it has many cache misses outstanding. */
    for (struct sample *s = pool->batch; s < end; s++)
        s->score = entry_clock(word_entry(s->entry));
    for (struct sample *s = pool->batch; s < end; s++)
        s->score = entry_score(ks, word_entry(s->entry), (uint32_t)s->score, policy, now_ms);
    ks->p->evict_steps -= (int32_t)pool->batch_count;
}

/* Returns a recent count of the eligible keys. */
static uint64_t sums_update(struct ks *ks, struct evict_pool *pool)
{
    const struct keyspace *k = ks->shared;
    if (pool->sums_reuses > 0 && (uint64_t)(ks_now(ks) - pool->sums_ms) < SUMS_AGE_MAX_MS) {
        pool->sums_reuses--;
        return pool->sums[k->database_count - 1];
    }
    uint64_t sum = 0;
    for (unsigned i = 0; i < k->database_count; i++) {
        struct ks_size size = range_size_live(k, i);
        pool->sums[i] = sum += eviction_is_volatile(pool->policy) ? size.expiring : size.keys;
    }
    uint64_t reuses = sum / KEYS_PER_REUSE;
    pool->sums_reuses = reuses < SUMS_REUSES_MAX ? reuses : SUMS_REUSES_MAX;
    pool->sums_ms = ks_now(ks);
    return sum;
}

/* Chooses a database by its number of keys, not of slots. */
static unsigned range_pick(struct ks *ks, const struct evict_pool *pool, uint64_t keys)
{
    if (likely_true(pool->sums[0] == keys))
        return 0;
    uint64_t nth = rng_below(&ks->p->rng, keys);
    unsigned range = 0;
    while (pool->sums[range] <= nth)
        range++;
    return range;
}

/* Picks up to BATCH_CHAINS slots with eligible keys, and returns their number. */
static unsigned batch_slots(struct ks *ks, const struct evict_pool *pool, uint64_t keys,
                            uint16_t *slots)
{
    _Atomic(uint64_t) *map = eligible_slots(ks->shared, pool->policy);
    unsigned ranges[BATCH_CHAINS], n = 0;
    for (unsigned i = 0; i < BATCH_CHAINS; i++)
        ranges[i] = range_pick(ks, pool, keys);
    for (unsigned i = 0, run; i < BATCH_CHAINS; i += run) {
        for (run = 1; i + run < BATCH_CHAINS && ranges[i + run] == ranges[i];)
            run++;
        n += slots_pick(ks, map, range_span(ks->shared, ranges[i]), slots + n, run);
    }
    return n;
}

/* Where TTLs are rare, replaces a random chain with one that has a key with a TTL. */
static void pick_aim(struct ks *ks, struct sample *pick)
{
    const struct slot_write *w = &ks->shared->writes[pick->slot];
    uint64_t hash;
    if (atomic_load_explicit(&w->expiring, memory_order_relaxed) >
        atomic_load_explicit(&w->count, memory_order_relaxed) / RARE_TTL)
        return;
    ks_lock(ks, pick->slot);
    if (deadlines_pick(ks, pick->slot, &hash)) {
        unsigned depth;
        pick->prefix = (uint32_t)(hash >> 32);
        __builtin_prefetch(index_locate(slot_root(ks->shared, pick->slot), hash, &depth));
    }
    ks_unlock(ks, pick->slot);
    ks->p->evict_steps -= STEPS_PER_CHAIN;
}

/* Replaces the batch with the keys of random chains. Each loop prefetches for the next one. */
static void batch_fill(struct ks *ks, struct evict_pool *pool)
{
    struct keyspace *k = ks->shared;
    struct sample picks[BATCH_CHAINS];
    const struct bucket *chains[BATCH_CHAINS];
    uint64_t keys = sums_update(ks, pool);
    uint16_t slots[BATCH_CHAINS];
    unsigned n = batch_slots(ks, pool, keys, slots);
    for (unsigned i = 0; i < n; i++)
        picks[i] = (struct sample){.slot = slots[i], .prefix = (uint32_t)rng_next(&ks->p->rng)};
    if (n < BATCH_CHAINS) /* a database has lost its last eligible key */
        pool->sums_reuses = 0;
    for (unsigned i = 0; i < n; i++) {
        __builtin_prefetch(&k->reads[picks[i].slot]);
        __builtin_prefetch(&k->writes[picks[i].slot]); /* most chains yield a victim */
    }
    if (eviction_is_volatile(pool->policy)) {
        for (unsigned i = 0; i < n; i++)
            __builtin_prefetch(&k->cold[picks[i].slot]);
        for (unsigned i = 0; i < n; i++)
            pick_aim(ks, &picks[i]);
    }
    for (unsigned i = 0; i < n; i++) {
        uint64_t root = slot_root_at(k, picks[i].slot, ks_epoch(k));
        unsigned depth;
        chains[i] = root ? index_locate(root, (uint64_t)picks[i].prefix << 32, &depth) : NULL;
    }
    for (unsigned i = 0; i < n; i++)
        __builtin_prefetch(chains[i]);
    uint64_t needed = eviction_is_volatile(pool->policy) ? WORD_CHAIN | WORD_VOLATILE : UINT64_MAX;
    for (unsigned i = 0; i < n; i++) { /* the last word is an entry, or the chain's next bucket */
        uint64_t last = chains[i] ? bucket_word(chains[i], BUCKET_LAST) : 0;
        __builtin_prefetch(last & needed ? (void *)word_entry(last) : pool);
    }
    pool->batch_next = pool->batch_count = 0;
    for (unsigned i = 0; i < n; i++)
        chain_sample(pool, chains[i], picks[i]);
    batch_score(ks, pool);
    ks->p->evict_steps -=
        (int32_t)n * (keys < SPARSE_KEYS ? STEPS_PER_SPARSE_PICK : STEPS_PER_CHAIN);
}

/* Inserts a sample into the pool, unless it is there already. A full pool loses its worst. */
static void pool_add(struct evict_pool *pool, const struct sample *sample)
{
    struct sample *best = pool->best;
    unsigned at = 0;
    bool known = false;
    for (unsigned i = 0; i < pool->best_count; i++) {
        known |= best[i].entry == sample->entry;
        at += best[i].score <= sample->score;
    }
    if (known)
        return;
    if (pool->best_count == POOL_SIZE)
        memmove(best, best + 1, --at * sizeof(*best));
    else
        memmove(best + at + 1, best + at, (pool->best_count++ - at) * sizeof(*best));
    best[at] = *sample;
}

/* Offers maxmemory-samples keys to the pool. */
static void pool_fill(struct ks *ks, struct evict_pool *pool)
{
    int64_t wanted = config_get()->maxmemory_samples;
    for (unsigned batches = 0;; batches++) {
        while (pool->batch_next < pool->batch_count) {
            const struct sample *sample = &pool->batch[pool->batch_next++];
            if (pool->best_count < POOL_SIZE || sample->score > pool->best[0].score)
                pool_add(pool, sample);
            if (--wanted == 0)
                return;
        }
        if (batches == BATCHES_PER_EVICTION)
            return;
        batch_fill(ks, pool);
    }
}

/* [locked] Returns the candidate's entry, or NULL if it has moved or is no longer eligible. */
static struct entry *candidate_find(struct ks *ks, const struct sample *candidate, int policy,
                                    struct place *place)
{
    uint64_t root = section_root(ks, candidate->slot);
    uint64_t wanted = eviction_is_volatile(policy) ? WORD_VOLATILE : 0;
    if (root == 0)
        return NULL;
    place->head = index_locate(root, (uint64_t)candidate->prefix << 32, &place->depth);
    place->index = candidate->index;
    for (place->at = place->head; place->at; place->at = bucket_next(place->at)) {
        uint64_t word = bucket_word(place->at, place->index);
        if ((word & (WORD_POINTER | WORD_CHAIN | wanted)) == (candidate->entry | wanted))
            return word_entry(word);
    }
    return NULL;
}

/* Returns false if the candidate has gone, is claimed, or has been used since it was sampled. */
static bool candidate_evict(struct ks *ks, const struct sample *candidate, int policy)
{
    struct place place;
    ks_lock(ks, candidate->slot);
    struct entry *e = candidate_find(ks, candidate, policy, &place);
    bool ranks_by_use = eviction_uses_idle(policy) || eviction_is_lfu(policy);
    bool evicted = e && (!ranks_by_use || entry_score(ks, e, entry_clock(e), policy, ks_now(ks)) >=
                                              candidate->score);
    if (evicted) {
        struct key key = key_of_entry(e, candidate->slot);
        evicted = entry_evict(ks, &key, &place);
    }
    ks_unlock(ks, candidate->slot);
    ks->p->evict_steps -= evicted ? STEPS_PER_EVICTION : STEPS_PER_EVICTION / 2;
    return evicted;
}

/* The next victim is the best remaining candidate or one of the next samples. */
static void victim_prefetch(const struct keyspace *k, const struct evict_pool *pool)
{
    if (pool->best_count > 0) {
        const struct sample *best = &pool->best[pool->best_count - 1];
        __builtin_prefetch(&k->writes[best->slot], 1);
        __builtin_prefetch(word_entry(best->entry));
    }
    if (pool->batch_next + BUCKET_LAST < pool->batch_count)
        __builtin_prefetch(&k->writes[pool->batch[pool->batch_next + BUCKET_LAST].slot], 1);
}

enum evict_result evict_pool_step(struct ks *ks, int policy)
{
    struct evict_pool *pool = ks->p->evict_pool;
    if (pool->policy != policy) {
        pool->best_count = pool->batch_count = 0;
        pool->sums_reuses = 0;
        pool->policy = policy;
    }
    pool_fill(ks, pool);
    if (pool->best_count == 0) {
        struct slot_span all = {0, ks->shared->slots};
        if (map_count(eligible_slots(ks->shared, policy), all) == 0)
            return EVICT_NONE;
        ks->p->evict_steps -= STEPS_PER_EMPTY_SAMPLE;
    }
    while (pool->best_count > 0 && !candidate_evict(ks, &pool->best[--pool->best_count], policy)) {
    }
    victim_prefetch(ks->shared, pool);
    return EVICT_AGAIN;
}
