#include <stdlib.h>
#include "bigstr_tree.h"
#include "config.h"
#include "hot.h"
#include "in_place.h"
#include "ks_access.h"
#include "prefetch.h"
#include "threshold.h"

#define READ_TRIES 3
/* So many locked reads cost more than the copy that sealing causes for the next edit. */
#define OPEN_READS_MAX THRESHOLD(STEPS, 256, 3)
#define VERSIONS_MAX (1u << 20) /* more keys are read under the locks */

/* What a lock-free lookup found out. */
enum read_result { READ_FOUND, READ_ABSENT, READ_DISTURBED };

uint32_t entry_clock_new(int64_t now_ms)
{
    bool lfu = eviction_is_lfu(config_get()->maxmemory_policy);
    return lfu ? clock_lfu_new(now_ms) : clock_lru(now_ms);
}

static hot_noinline uint32_t clock_after_use(struct ks *ks, uint32_t clock)
{
    return clock_lfu_touch(clock, ks_now(ks), rng_next(&ks->p->rng));
}

void entry_touch(struct ks *ks, struct entry *e)
{
    uint32_t head = entry_head(e);
    int policy = config_get()->maxmemory_policy;
    uint32_t clock = eviction_is_s3fifo(policy) ? clock_s3fifo_touch(head >> HEAD_CLOCK_SHIFT)
                     : eviction_is_lfu(policy)  ? clock_after_use(ks, head >> HEAD_CLOCK_SHIFT)
                                                : clock_lru(ks_now(ks));
    if (head >> HEAD_CLOCK_SHIFT == clock || ks->keeps_clocks || eviction_is_lrm(policy))
        return;
    uint32_t touched = (head & HEAD_FLAGS) | clock << HEAD_CLOCK_SHIFT;
    if (ks->p->alone)
        atomic_store_explicit(&e->head, touched, memory_order_relaxed);
    else /* One attempt: whoever came between has stored as good a value, or changed the encoding.
          */
        atomic_compare_exchange_weak_explicit(&e->head, &head, touched, memory_order_relaxed,
                                              memory_order_relaxed);
}

hot_noinline void changes_show_slowly(const struct ks *ks)
{
    atomic_thread_fence(memory_order_seq_cst);
    ks->p->changes_shown = atomic_load_explicit(&ks->p->share->changes, memory_order_relaxed);
}

/* One lookup. A miss counts only if neither the chain nor the way to it changed meanwhile. */
static inline enum read_result read_once(struct keyspace *k, const struct key *key,
                                         struct entry **found)
{
    uint64_t root = slot_root_at(k, key->slot, ks_epoch(k));
    *found = NULL;
    if (root == 0)
        return READ_ABSENT;
    struct place place;
    place.head = index_locate(root, key->hash, &place.depth);
    uint32_t version = bucket_version(place.head);
    *found = bucket_confirm(&place, key->seen_at, key->hash, key->name);
    if (!*found)
        *found = bucket_find(&place, key->hash, key->name);
    if (likely_true(*found))
        return entry_is_open(*found) ? READ_DISTURBED : READ_FOUND;
    uint64_t root_after = slot_root(k, key->slot);
    unsigned depth;
    if (bucket_version(place.head) != version || root_after == 0 ||
        index_locate(root_after, key->hash, &depth) != place.head)
        return READ_DISTURBED;
    return READ_ABSENT;
}

/* tx_seq must be even and the same before and after: no EXEC showed us a part of itself. */
static inline enum read_result read_try(struct keyspace *k, const struct key *key,
                                        struct entry **found)
{
    _Atomic(uint32_t) *tx_seq = &k->reads[key->slot].tx_seq;
    uint32_t before = atomic_load_explicit(tx_seq, memory_order_acquire);
    if (likely_false(before & 1))
        return READ_DISTURBED;
    enum read_result result = read_once(k, key, found);
    if (likely_false(atomic_load_explicit(tx_seq, memory_order_relaxed) != before))
        return READ_DISTURBED;
    return result;
}

hot_flatten bool read_unlocked(struct ks *ks, const struct key *key, struct entry **found)
{
    changes_show(ks);
    return read_try(ks->shared, key, found) != READ_DISTURBED;
}

void ks_count_open_read(struct ks *ks, struct bigstr *b)
{
    if (!ks->p->alone && ++b->reads >= OPEN_READS_MAX)
        bigstr_seal(b);
}

static hot_noinline struct entry *read_locked(struct ks *ks, const struct key *key, unsigned flags)
{
    struct place place;
    struct entry *e = index_find(section_root(ks, key->slot), key->hash, key->name, &place);
    if (!e || !entry_is_open(e))
        return e;
    if (flags & KS_READ_NO_SEAL)
        ks_count_open_read(ks, entry_big(e));
    else
        bigstr_seal(entry_big(e));
    return e;
}

static hot_noinline struct entry *read_again(struct ks *ks, const struct key *key, unsigned flags)
{
    struct entry *e;
    metric_inc(read_retries);
    for (unsigned i = 1; i < READ_TRIES; i++)
        if (read_try(ks->shared, key, &e) != READ_DISTURBED)
            return e;
    ks_lock(ks, key->slot);
    e = section_may_read(ks, key) ? read_locked(ks, key, flags) : NULL;
    ks_unlock(ks, key->slot);
    return e;
}

/* The entry, expired or not; without a lock if that works. */
static inline struct entry *read_entry(struct ks *ks, const struct key *key, unsigned flags)
{
    struct entry *e;
    if (likely_false(ks->p->many || ks->p->held != NO_SLOT)) {
        CHECK(ks_holds(ks, key->slot)); /* waiting for another slot here could be a deadlock */
        return read_locked(ks, key, flags);
    }
    changes_show(ks);
    return likely_true(read_try(ks->shared, key, &e) != READ_DISTURBED)
               ? e
               : read_again(ks, key, flags);
}

/* A reader that met an expired key deletes it if that needs no waiting. A write that has claimed
 * the key must delete it. */
static hot_noinline void read_expire(struct ks *ks, const struct key *key)
{
    bool nested = ks_holds(ks, key->slot);
    if (ks->writes && ks->p->claim) {
        (void)ks_find(ks, key, KS_READ_NO_TOUCH | KS_READ_NO_STATS);
        return;
    }
    if (!ks_deletes_expired(ks) || (!nested && !section_try(ks, key->slot))) {
        expired_hide(ks, key);
        return;
    }
    struct place place;
    struct entry *e = index_find(section_root(ks, key->slot), key->hash, key->name, &place);
    if (e && entry_expired(e, ks_now(ks)) && !entry_drop(ks, key, &place, DROP_EXPIRED))
        expired_hide(ks, key);
    if (!nested)
        ks_unlock(ks, key->slot);
}

static bool none_held(const struct ks *ks)
{
    return !ks->p->many && ks->p->held == NO_SLOT;
}

/* Whoever has the slot's lock may go by an earlier time, find the key, and change others for it. So
 * nobody says that it has expired before he is done. */
static hot_noinline struct entry *read_behind_holder(struct ks *ks, const struct key *key,
                                                     unsigned flags)
{
    ks_lock(ks, key->slot);
    struct entry *e = section_may_read(ks, key) ? read_locked(ks, key, flags) : NULL;
    ks_unlock(ks, key->slot);
    return e;
}

static const struct entry *read_finish(struct ks *ks, const struct key *key, struct entry *e,
                                       unsigned flags)
{
    if (e && likely_false(ks_expired(ks, e))) {
        read_expire(ks, key);
        e = NULL;
    }
    lookup_count(ks, key, e, flags);
    return e;
}

int64_t ks_time_ms(struct ks *ks)
{
    if (none_held(ks))
        ks_look_at_clock(ks);
    return ks_now(ks);
}

int64_t ks_time_renew(struct ks *ks)
{
    if (ks->follows_clock)
        ks->now_ms = clock_wall_ms();
    return ks_now(ks);
}

hot_flatten const struct entry *ks_get(struct ks *ks, const struct key *key, unsigned flags)
{
    struct entry *e = read_entry(ks, key, flags);
    if (e && likely_false(ks_expired(ks, e)) && none_held(ks))
        e = read_behind_holder(ks, key, flags);
    return read_finish(ks, key, e, flags);
}

const struct entry *ks_get_open(struct ks *ks, const struct key *key, bool *locked)
{
    struct entry *e;
    *locked = false;
    if (!none_held(ks))
        return ks_get(ks, key, KS_READ_NO_SEAL);
    /* For an expired key, see read_behind_holder(). */
    if (!read_unlocked(ks, key, &e) || (e && ks_expired(ks, e))) {
        ks_lock(ks, key->slot);
        e = section_may_read(ks, key) ? read_locked(ks, key, KS_READ_NO_SEAL) : NULL;
        *locked = e && entry_is_open(e);
        if (!*locked)
            ks_unlock(ks, key->slot);
    }
    return read_finish(ks, key, e, 0);
}

static bool versions_reserve(struct ks_private *p, unsigned n)
{
    if (n <= p->versions_size)
        return true;
    if (n > VERSIONS_MAX)
        return false;
    uint32_t size = n < 64 ? 64 : n;
    uint32_t *versions = realloc(p->versions, size * sizeof(*versions));
    if (!versions)
        return false;
    p->versions = versions;
    p->versions_size = size;
    return true;
}

static uint32_t slot_version(const struct keyspace *k, uint16_t slot)
{
    return atomic_load_explicit(&k->writes[slot].version, memory_order_acquire);
}

/* With a single lcore, nothing changes between the lookups. Only a time-sliced write of several
 * keys can be in progress, and each lookup detects that. The slots' versions, which would cost a
 * cache miss each, are not needed. */
static bool read_many_alone(struct keyspace *k, const struct key *keys, unsigned n,
                            const struct entry **out)
{
    for (unsigned i = 0; i < n; i++) {
        struct entry *e;
        if (read_try(k, &keys[i], &e) == READ_DISTURBED)
            return false;
        out[i] = e;
    }
    return true;
}

/* All lookups lie between two readings of all versions; if nothing moved, there was an instant at
 * which all of them held. */
static bool read_many_try(struct ks *ks, const struct key *keys, unsigned n,
                          const struct entry **out)
{
    struct keyspace *k = ks->shared;
    if (ks->p->alone)
        return read_many_alone(k, keys, n, out);
    uint32_t *versions = ks->p->versions;
    uint32_t epoch = ks_epoch(k);
    for (unsigned i = 0; i < n; i++) {
        versions[i] = slot_version(k, keys[i].slot);
        if (versions[i] & 1)
            return false;
    }
    for (unsigned i = 0; i < n; i++) {
        struct entry *e;
        if (read_once(k, &keys[i], &e) == READ_DISTURBED)
            return false;
        out[i] = e;
    }
    for (unsigned i = 0; i < n; i++)
        if (slot_version(k, keys[i].slot) != versions[i])
            return false;
    return ks_epoch(k) == epoch;
}

static void read_many_locked(struct ks *ks, const struct key *keys, unsigned n,
                             const struct entry **out, unsigned flags)
{
    section_begin_keys(ks, keys, n);
    bool may = true;
    for (unsigned i = 0; i < n && may; i++)
        may = section_may_read(ks, &keys[i]);
    for (unsigned i = 0; i < n; i++)
        out[i] = may ? read_locked(ks, &keys[i], flags) : NULL;
    ks_unlock_many(ks);
}

static bool any_expired(struct ks *ks, const struct entry *const *entries, unsigned n)
{
    bool any = false;
    for (unsigned i = 0; i < n && !any; i++)
        any = entries[i] && ks_expired(ks, entries[i]);
    return any;
}

static bool many_held(const struct ks *ks, const struct key *keys, unsigned n)
{
    if (none_held(ks))
        return false;
    for (unsigned i = 0; i < n; i++)
        CHECK(ks_holds(ks, keys[i].slot));
    return true;
}

hot_flatten void ks_get_many(struct ks *ks, const struct key *keys, unsigned n,
                             const struct entry **out, unsigned flags)
{
    bool read = false;
    if (many_held(ks, keys, n)) {
        for (unsigned i = 0; i < n; i++)
            out[i] = read_locked(ks, &keys[i], flags);
        read = true;
    } else if (versions_reserve(ks->p, n)) {
        changes_show(ks);
        for (unsigned tries = 0; !read && tries < READ_TRIES; tries++) {
            read = read_many_try(ks, keys, n, out);
            if (!read)
                metric_inc(read_retries);
        }
        ks_look_at_clock(ks);
        read = read && !any_expired(ks, out, n); /* see read_behind_holder() */
    }
    if (!read)
        read_many_locked(ks, keys, n, out, flags);
    for (unsigned i = 0; i < n; i++)
        out[i] = read_finish(ks, &keys[i], (struct entry *)(uintptr_t)out[i], flags);
}

hot_flatten bool ks_get_prefetched(struct ks *ks, const struct ks_lookup *lookups, unsigned n,
                                   const struct entry **out, unsigned flags)
{
    if (!ks->p->alone || !none_held(ks))
        return false;
    ks_look_at_clock(ks);
    for (unsigned i = 0; i < n; i++) {
        const struct key *key = &lookups[i].key;
        struct entry *e = (struct entry *)(uintptr_t)lookups[i].seen;
        if (likely_false(!e || !entry_has_key(e, key->name)) &&
            read_try(ks->shared, key, &e) == READ_DISTURBED)
            return false;
        if (e && likely_false(ks_expired(ks, e)))
            return false;
        out[i] = e;
    }
    uint32_t clock = ks_clock_now(ks), hits = 0;
    for (unsigned i = 0; i < n; i++) {
        struct entry *e = (struct entry *)(uintptr_t)out[i];
        hits += e != NULL;
        if (!e && !(flags & KS_READ_NO_STATS))
            miss_count(ks, &lookups[i].key);
        if (e && entry_head(e) >> HEAD_CLOCK_SHIFT != clock && !(flags & KS_READ_NO_TOUCH))
            entry_touch(ks, e);
    }
    if (!(flags & KS_READ_NO_STATS))
        metric_add(keyspace_hits, hits);
    return true;
}

void ks_track_for(struct ks *ks, const struct key *key, unsigned lcore)
{
    bool nested = ks_holds(ks, key->slot);
    if (!nested)
        ks_lock(ks, key->slot);
    /* Delete an expired key first. Otherwise the read that follows would delete it and consume the
     * registration. */
    (void)ks_find_open(ks, key, KS_READ_NO_TOUCH | KS_READ_NO_STATS);
    track_add(ks, key, lcore);
    if (!nested)
        ks_unlock(ks, key->slot);
}

void ks_track(struct ks *ks, const struct key *key)
{
    ks_track_for(ks, key, ks->p->index);
}
