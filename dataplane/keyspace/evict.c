#include "config.h"
#include "ks_internal.h"

/* Eviction samples like Redis: some random keys that the policy allows go into a pool of the best
 * candidates so far, and the best of it is evicted. A pool entry is a word to compare with, never a
 * pointer to follow: the key may be gone, or its address used again, by the time it is wanted.
 *
 * Policies for keys with an expiry look only at slots that have some (bitmap) and at words marked
 * so: eligible keys are found though nearly all others are not. */

#define CHAINS_PER_SAMPLING 64
#define CREDIT_MAX_BYTES (INT64_C(1) << 20)
#define COMMAND_BYTES 128 /* what a small command adds besides its arguments, and more */

/* What one lcore evicts in a round of its loop, for all commands together and on its own, in steps
 * of some 30 to 150 ns: a cache line of the index or of an entry. */
#define STEPS_PER_ROUND 320
#define STEPS_PER_PICK 1
#define STEPS_PER_EVICTION 8
#define NONE_AGAIN_MS 100 /* after a look that found nothing to evict */

enum evict_result {
    EVICT_DONE,
    EVICT_NONE,      /* no key that the policy allows */
    EVICT_SEARCHING, /* there is one, but it is not found yet */
};

static uint64_t entry_score(struct ks *ks, const struct entry *e, int policy)
{
    int64_t now_ms = ks_now(ks);
    switch (policy) {
    case POLICY_VOLATILE_LRU:
    case POLICY_ALLKEYS_LRU:
        return entry_idle_s(e, now_ms);
    case POLICY_VOLATILE_LFU:
    case POLICY_ALLKEYS_LFU:
        return 255u - entry_frequency(e, now_ms);
    case POLICY_VOLATILE_TTL:
        return UINT64_MAX - (uint64_t)entry_expiry_ms(e);
    default:
        return rng_next(&ks->p->rng);
    }
}

static void pool_remove(struct ks_private *p, unsigned i)
{
    memmove(&p->pool[i], &p->pool[i + 1], (--p->pool_count - i) * sizeof(p->pool[0]));
}

/* Keeps the pool sorted, the best last; a full one loses its worst. */
static void pool_add(struct ks *ks, uint16_t slot, uint64_t word, uint64_t score)
{
    struct ks_private *p = ks->p;
    if (p->pool_count == EVICT_POOL) {
        if (score <= p->pool[0].score)
            return;
        pool_remove(p, 0);
    }
    unsigned i = p->pool_count;
    while (i > 0 && p->pool[i - 1].score > score)
        i--;
    memmove(&p->pool[i + 1], &p->pool[i], (p->pool_count - i) * sizeof(p->pool[0]));
    p->pool[i] = (struct evict_candidate){
        .score = score, .hash = key_hash(entry_key(word_entry(word))), .word = word, .slot = slot};
    p->pool_count++;
}

static bool pool_has(const struct ks_private *p, uint64_t word)
{
    for (unsigned i = 0; i < p->pool_count; i++)
        if ((p->pool[i].word & WORD_POINTER) == (word & WORD_POINTER))
            return true;
    return false;
}

/* The eligible keys of one chain; how many. */
static uint32_t chain_sample(struct ks *ks, const struct bucket *b, uint16_t slot, int policy)
{
    uint64_t wanted = eviction_is_volatile(policy) ? WORD_VOLATILE : 0;
    uint32_t sampled = 0;
    for (; b; b = bucket_next(b)) {
        ks->p->evict_steps--;
        for (unsigned i = 0; i < BUCKET_WORDS; i++) {
            uint64_t word = bucket_word(b, i);
            if (!word_is_entry(word) || (word & wanted) != wanted)
                continue;
            sampled++;
            if (!pool_has(ks->p, word))
                pool_add(ks, slot, word, entry_score(ks, word_entry(word), policy));
        }
    }
    ks->p->evict_steps -= (int32_t)sampled;
    return sampled;
}

static void sums_take(struct ks *ks, int policy)
{
    struct ks_private *p = ks->p;
    uint64_t sum = 0;
    for (unsigned i = 0; i < ks->shared->database_count; i++) {
        struct ks_size size = range_size_live(ks->shared, i);
        p->evict_sums[i] = sum += eviction_is_volatile(policy) ? size.expiring : size.keys;
    }
    p->evict_summed = true;
}

/* The slots of a database, which is chosen by its number of keys: it may have few slots, all full,
 * beside one with many. */
static struct slot_span span_pick(struct ks *ks, int policy)
{
    const struct keyspace *k = ks->shared;
    struct ks_private *p = ks->p;
    if (!p->evict_summed)
        sums_take(ks, policy);
    uint64_t sum = p->evict_sums[k->database_count - 1];
    uint64_t nth = sum > 0 ? rng_below(&p->rng, sum) : 0;
    unsigned range = 0;
    while (range + 1 < k->database_count && p->evict_sums[range] <= nth)
        range++;
    if (range == 0)
        return (struct slot_span){0, SLOTS};
    uint32_t first = SLOTS + ((range - 1) << k->range_bits);
    return (struct slot_span){first, first + (1u << k->range_bits)};
}

static void pool_fill(struct ks *ks, int policy)
{
    struct keyspace *k = ks->shared;
    _Atomic(uint64_t) *map = eviction_is_volatile(policy) ? k->volatiles : k->occupied;
    uint32_t samples = (uint32_t)config_get()->maxmemory_samples;
    uint32_t sampled = 0;
    uint16_t slot;
    for (unsigned i = 0; i < CHAINS_PER_SAMPLING && sampled < samples; i++) {
        if (ks->p->evict_steps <= 0 || !slot_pick(ks, map, span_pick(ks, policy), &slot))
            return;
        ks->p->evict_steps -= STEPS_PER_PICK;
        const struct bucket *b = bucket_pick(ks, slot);
        if (b)
            sampled += chain_sample(ks, b, slot, policy);
    }
}

/* Evicts the candidate if it is still what it was. */
static bool candidate_evict(struct ks *ks, const struct evict_candidate *candidate, int policy)
{
    bool evicted = false;
    ks->p->evict_steps -= STEPS_PER_EVICTION;
    ks_lock(ks, candidate->slot);
    uint64_t root = section_root(ks, candidate->slot);
    struct place place = {0};
    if (root)
        place.head = index_locate(root, candidate->hash, &place.depth);
    for (place.at = place.head; place.at && !evicted; place.at = bucket_next(place.at)) {
        for (place.index = 0; place.index < BUCKET_WORDS; place.index++) {
            uint64_t word = bucket_word(place.at, place.index);
            if ((word & WORD_POINTER) != (candidate->word & WORD_POINTER) || !word_is_entry(word))
                continue;
            if (eviction_is_volatile(policy) && !(word & WORD_VOLATILE))
                continue;
            struct key key = key_of_entry(word_entry(word), candidate->slot);
            entry_drop(ks, &key, &place, DROP_EVICTED);
            evicted = true;
            break;
        }
        if (evicted)
            break;
    }
    ks_unlock(ks, candidate->slot);
    return evicted;
}

/* Where the eligible keys are few, a slot that has some is searched from bucket to bucket; a long
 * search goes on in the next call. */
static enum evict_result slot_search(struct ks *ks, int policy)
{
    struct keyspace *k = ks->shared;
    struct ks_private *p = ks->p;
    _Atomic(uint64_t) *map = eviction_is_volatile(policy) ? k->volatiles : k->occupied;
    if (p->search_left == 0 || !bitmap_has(map, p->search_slot)) {
        if (!slot_pick(ks, map, (struct slot_span){0, k->slots}, &p->search_slot))
            return EVICT_NONE;
        p->search_prefix = 0;
        p->search_left = UINT64_MAX;
    }
    while (p->evict_steps > 0 && p->search_left > 0) {
        p->evict_steps -= STEPS_PER_PICK;
        uint64_t root = slot_root_at(k, p->search_slot, ks_epoch(k));
        unsigned depth = 0;
        bool found = root && chain_sample(ks, index_locate(root, p->search_prefix, &depth),
                                          p->search_slot, policy);
        /* What is left of the hashes; a bucket that grew meanwhile is seen in part, at least. */
        uint64_t step = depth ? (UINT64_C(1) << (64 - depth)) - 1 : UINT64_MAX;
        p->search_left = UINT64_MAX - (p->search_prefix | step);
        p->search_prefix = (p->search_prefix | step) + 1;
        if (found)
            return EVICT_DONE;
    }
    return EVICT_SEARCHING;
}

static enum evict_result evict_one(struct ks *ks, int policy)
{
    struct ks_private *p = ks->p;
    if (p->pool_policy != policy) {
        p->pool_count = 0;
        p->pool_policy = policy;
    }
    pool_fill(ks, policy);
    while (p->pool_count > 0) {
        struct evict_candidate best = p->pool[--p->pool_count];
        if (candidate_evict(ks, &best, policy))
            return EVICT_DONE;
    }
    enum evict_result result = slot_search(ks, policy);
    /* Found: the next attempt takes it from the pool. */
    return result == EVICT_DONE ? EVICT_SEARCHING : result;
}

/* Evicts until used bytes are down to max, or the round's steps are used up; KS_ROOM_LATER: it took
 * a while. *freed: bytes. */
static enum ks_room evict_some(struct ks *ks, uint64_t max, int policy, uint64_t *freed)
{
    struct ks_private *p = ks->p;
    *freed = 0;
    while (p->evict_steps > 0) {
        /* What is evicted only changes its name to "retired" before readers are through. */
        if (ks_crowded(ks))
            return KS_ROOM_LATER;
        int64_t before = atomic_load_explicit(&p->share->used_bytes, memory_order_relaxed);
        if (evict_one(ks, policy) == EVICT_NONE)
            return *freed > 0 ? KS_ROOM_LATER : KS_ROOM_NONE;
        int64_t after = atomic_load_explicit(&p->share->used_bytes, memory_order_relaxed);
        *freed += before > after ? (uint64_t)(before - after) : 0;
        if (ks_used_bytes(ks->shared) <= max)
            return KS_ROOM_FREE;
    }
    return KS_ROOM_LATER;
}

static bool over_limit(const struct ks *ks, uint64_t max)
{
    return max > 0 && ks_used_bytes(ks->shared) > max && ks_deletes_expired(ks);
}

static int64_t own_used_bytes(const struct ks_private *p)
{
    return atomic_load_explicit(&p->share->used_bytes, memory_order_relaxed);
}

/* A script, COPY or SETRANGE can add far more than its arguments suggest. The excess is charged
 * afterwards, or such commands would outrun eviction. */
static void credit_charge_excess(struct ks_private *p)
{
    int64_t used = own_used_bytes(p);
    if (p->evict_expected != 0 && used > p->evict_expected)
        p->evict_credit -= (used - p->evict_expected) * 5 / 4;
    p->evict_expected = 0;
}

/* Far over the limit, a command may take most of what was evicted for it and others, so that
 * clients go on while the data shrinks. Returns false if too little was evicted. */
static bool credit_take(struct ks_private *p, size_t bytes)
{
    int64_t cost = (int64_t)(bytes + bytes / 4 + COMMAND_BYTES);
    if (p->evict_credit < cost)
        return false;
    p->evict_credit -= cost;
    if (p->evict_credit > CREDIT_MAX_BYTES)
        p->evict_credit = CREDIT_MAX_BYTES;
    return true;
}

enum ks_room ks_make_room(struct ks *ks, size_t bytes)
{
    const struct config *config = config_get();
    struct ks_private *p = ks->p;
    uint64_t max = config->maxmemory_bytes, freed;
    CHECK(p->held == NO_SLOT && !p->many);
    if (!over_limit(ks, max)) {
        p->evict_credit = 0;
        return KS_ROOM_FREE;
    }
    if (dropped_room_comes(ks))
        return KS_ROOM_LATER;
    if (config->maxmemory_policy == POLICY_NOEVICTION)
        return KS_ROOM_NONE;
    credit_charge_excess(p);
    enum ks_room room = evict_some(ks, max, config->maxmemory_policy, &freed);
    p->evict_credit += (int64_t)freed;
    if (room != KS_ROOM_LATER) {
        if (p->evict_credit < 0)
            p->evict_credit = 0;
        return room;
    }
    bool admitted = credit_take(p, bytes);
    p->evict_expected = own_used_bytes(p) + (admitted ? (int64_t)bytes + COMMAND_BYTES : 0);
    return admitted ? KS_ROOM_FREE : KS_ROOM_LATER;
}

bool ks_evict(struct ks *ks)
{
    const struct config *config = config_get();
    struct ks_private *p = ks->p;
    uint64_t max = config->maxmemory_bytes, freed;
    enum ks_room room = KS_ROOM_FREE;
    bool over = over_limit(ks, max);
    if (!over) /* growth under the limit is not charged */
        p->evict_expected = 0;
    bool wanted = likely_false(over) && config->maxmemory_policy != POLICY_NOEVICTION &&
                  ks_now(ks) >= p->evict_again_ms && !retired_over(ks, RETIRED_HALF) &&
                  !dropped_room_comes(ks);
    if (wanted) {
        room = evict_some(ks, max, config->maxmemory_policy, &freed);
        p->evict_again_ms = room == KS_ROOM_NONE ? ks_now(ks) + NONE_AGAIN_MS : 0;
    }
    p->evict_steps = STEPS_PER_ROUND;
    p->evict_summed = false;
    return room == KS_ROOM_LATER && !retired_over(ks, RETIRED_HALF);
}
