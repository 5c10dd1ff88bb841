/* Decides when and how much to evict, and whether a write may run meanwhile. */
#include "evict.h"
#include "cut.h"
#include "reclaim.h"
#include "reservation.h"
#include "s3fifo.h"
#include "turn.h"

#define CREDIT_MAX_BYTES (INT64_C(1) << 20)
#define COMMAND_BYTES 128 /* what a small command adds besides its arguments, and more */

/* What one lcore spends on eviction in a loop iteration, for all commands together and on its own.
 * It is enough for a full burst of writes that evict one key each. */
#define STEPS_PER_ROUND 1600
#define STEPS_PER_SLICE 800 /* of these, without a break */
/* A large value is freed later, but the start of that work is added to the same iteration's budget
 * for freeing (retire.c). */
#define FREED_BYTES_PER_STEP 256
#define FREED_BYTES_MAX 32768
#define SNAPSHOT_BYTES_PER_STEP 32
#define NONE_AGAIN_MS 100 /* after a look that found nothing to evict */
#define FRUITLESS_SLICES_MAX 64

/* Returns the steps that a victim costs because of its size. A snapshot must encode it first. */
static int32_t size_steps(const struct ks *ks, const struct entry *e)
{
    int64_t bytes = entry_value_bytes(e);
    int64_t steps = (bytes < FREED_BYTES_MAX ? bytes : FREED_BYTES_MAX) / FREED_BYTES_PER_STEP;
    bytes += (int64_t)entry_alloc_bytes(e);
    if (ks_cut_lives(ks) && bytes <= 2 * CUT_KEEP_BYTES_MAX)
        steps += bytes / SNAPSHOT_BYTES_PER_STEP;
    return (int32_t)steps;
}

bool entry_evict(struct ks *ks, const struct key *key, struct place *place)
{
    /* The next writes reuse a small entry's memory. Fetching it now keeps their stores from missing
     * the cache, which would stall the atomic instruction of their slot lock. */
    enum { PREFETCHED_BYTES_MAX = 512 };
    const struct entry *e = word_entry(bucket_word(place->at, place->index));
    size_t bytes = entry_alloc_bytes(e);
    for (size_t at = CACHE_LINE; bytes <= PREFETCHED_BYTES_MAX && at < bytes + CACHE_LINE;
         at += CACHE_LINE)
        __builtin_prefetch((const char *)e + (at < bytes ? at : bytes - 1), 1);
    if (likely_false(!head_is_inline(entry_head(e)) || ks_cut_lives(ks)))
        ks->p->evict_steps -= size_steps(ks, e);
    bool evicted = entry_drop(ks, key, place, DROP_EVICTED);
    if (likely_false(!evicted))
        (void)ks_turn_allows(ks, TURN_EVICTION, key);
    return evicted;
}

static enum evict_result evict_one(struct ks *ks, int policy)
{
    /* The queues follow a change of policy only at the next upkeep. */
    enum s3fifo_mode wanted = eviction_is_volatile(policy) ? S3FIFO_VOLATILE : S3FIFO_ALLKEYS;
    if (eviction_is_s3fifo(policy) && s3fifo_mode(ks->shared) == wanted && s3fifo_evict_step(ks))
        return EVICT_AGAIN;
    return evict_pool_step(ks, policy);
}

/* Evicts until used bytes are down to max, or the round's steps are used up; KS_ROOM_LATER: it took
 * a while. *freed: bytes. */
static enum ks_room evict_some(struct ks *ks, uint64_t max, int policy, uint64_t *freed)
{
    struct ks_private *p = ks->p;
    *freed = 0;
    while (p->evict_steps > 0) {
        /* What is evicted only changes its name to "retired" before readers are through. */
        int64_t retired = atomic_load_explicit(&p->share->retired_bytes, memory_order_relaxed);
        if (likely_false(retired >= p->retired_quota / RETIRED_HALF) && ks_crowded(ks))
            return KS_ROOM_LATER;
        int64_t before = atomic_load_explicit(&p->share->used_bytes, memory_order_relaxed);
        if (evict_one(ks, policy) == EVICT_NONE)
            return *freed > 0 ? KS_ROOM_LATER : KS_ROOM_NONE;
        int64_t after = atomic_load_explicit(&p->share->used_bytes, memory_order_relaxed);
        *freed += before > after ? (uint64_t)(before - after) : 0;
        if (!ks_used_may_exceed(ks, max))
            return KS_ROOM_FREE;
    }
    return KS_ROOM_LATER;
}

/* The same as evict_some(), with at most one slice of the round's steps. */
static enum ks_room evict_slice(struct ks *ks, uint64_t max, int policy, uint64_t *freed)
{
    struct ks_private *p = ks->p;
    int32_t withheld = p->evict_steps > STEPS_PER_SLICE ? p->evict_steps - STEPS_PER_SLICE : 0;
    p->evict_steps -= withheld;
    bool tries = p->evict_steps > 0;
    enum ks_room room = evict_some(ks, max, policy, freed);
    p->evict_steps += withheld;
    /* A claimed key is in use, so it is evicted only if a whole slice finds no other. */
    if (*freed > 0)
        ks_turn_satisfy(ks, TURN_EVICTION);
    /* If nothing can be evicted, what other lcores have only reserved must not stop a write. */
    if (likely_false(*freed == 0) && room != KS_ROOM_FREE && tries &&
        ks_used_bytes(ks->shared) <= max)
        return KS_ROOM_FREE;
    return room;
}

static bool over_limit(const struct ks *ks, uint64_t max)
{
    return max > 0 && ks_used_may_exceed(ks, max) && ks_deletes_expired(ks);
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

bool ks_has_room(struct ks *ks, uint64_t maxmemory)
{
    if (over_limit(ks, maxmemory))
        return false;
    ks->p->evict_credit = 0;
    return true;
}

enum ks_room ks_make_room(struct ks *ks, size_t bytes)
{
    const struct config *config = config_get();
    struct ks_private *p = ks->p;
    uint64_t max = config->maxmemory_bytes, freed;
    CHECK(p->held == NO_SLOT && !p->many);
    if (ks_has_room(ks, max))
        return KS_ROOM_FREE;
    if (dropped_room_comes(ks))
        return KS_ROOM_LATER;
    if (config->maxmemory_policy == POLICY_NOEVICTION)
        return ks_used_bytes(ks->shared) > max ? KS_ROOM_NONE : KS_ROOM_FREE;
    credit_charge_excess(p);
    enum ks_room room = evict_slice(ks, max, config->maxmemory_policy, &freed);
    p->evict_credit += (int64_t)freed;
    if (room != KS_ROOM_LATER) {
        if (p->evict_credit < 0)
            p->evict_credit = 0;
        return room;
    }
    p->evict_again_ms = 0;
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
    bool upkeep = likely_false(eviction_is_s3fifo(config->maxmemory_policy) ||
                               s3fifo_mode(ks->shared) != S3FIFO_OFF || p->s3fifo_used) &&
                  s3fifo_upkeep(ks);
    reservation_follow(p, max);
    bool over = over_limit(ks, max);
    if (!over) /* growth under the limit is not charged */
        p->evict_expected = 0;
    bool wanted = likely_false(over) && config->maxmemory_policy != POLICY_NOEVICTION &&
                  ks_now(ks) >= p->evict_again_ms && !retired_over(ks, RETIRED_HALF) &&
                  !dropped_room_comes(ks);
    if (wanted) {
        room = evict_slice(ks, max, config->maxmemory_policy, &freed);
        if (freed > 0)
            p->evict_fruitless = 0;
        else if (room == KS_ROOM_FREE) /* only with the reservations is the limit exceeded */
            room = ++p->evict_fruitless < FRUITLESS_SLICES_MAX ? KS_ROOM_LATER : KS_ROOM_NONE;
        p->evict_again_ms = room == KS_ROOM_NONE ? ks_now(ks) + NONE_AGAIN_MS : 0;
    }
    p->evict_steps = STEPS_PER_ROUND;
    return upkeep || (room == KS_ROOM_LATER && !retired_over(ks, RETIRED_HALF));
}
