#include "config.h"
#include "expire.h"

/* Active expiry. A round visits the slots that have keys with an expiry, 64 at a time taken from a
 * shared bitmap, so that lcores share the work and none waits for one that sleeps. In a slot it
 * goes on where the last visit ended and leaves when of at least SAMPLE keys no more than a tenth
 * had expired (as Redis tolerates). What it may spend on slots that are not worth it is limited per
 * tick; where much has expired only the caller's budget counts. */

#define SAMPLE 20
#define STALE_TOLERATED 10 /* one in so many */
#define TICK_MS 100
#define CREDIT_BUCKETS 1024 /* per tick and effort */
#define BUCKETS_PER_KEY 2   /* what the deletion of a key costs of the budget */

/* Deletes the key if it is still there and still expired. */
static bool key_expire(struct ks *ks, const struct entry *e, uint16_t slot)
{
    struct key key = key_of_entry(e, slot);
    if (!section_try(ks, slot))
        return false;
    struct place place;
    struct entry *now = index_find(section_root(ks, slot), key.hash, key.name, &place);
    bool dropped =
        now && entry_expired(now, ks_now(ks)) && entry_drop(ks, &key, &place, DROP_EXPIRED);
    ks_unlock(ks, slot);
    return dropped;
}

struct chain_expired chain_expire(struct ks *ks, const struct bucket *b, uint16_t slot)
{
    struct chain_expired n = {.first_ms = INT64_MAX};
    int64_t now_ms = ks_now(ks);
    for (unsigned i = 0; i < BUCKET_WORDS; i++)
        if (bucket_word(b, i) & WORD_VOLATILE)
            __builtin_prefetch(word_entry(bucket_word(b, i)));
    for (; b; b = bucket_next(b)) {
        for (unsigned i = 0; i < BUCKET_WORDS; i++) {
            uint64_t word = bucket_word(b, i);
            if (!(word & WORD_VOLATILE))
                continue;
            n.seen++;
            int64_t expiry_ms = entry_expiry_ms(word_entry(word));
            if (expiry_ms >= now_ms)
                n.ttl_ms += (double)expiry_ms - (double)now_ms;
            else
                n.stale++;
            if (expiry_ms < now_ms && key_expire(ks, word_entry(word), slot))
                n.deleted++;
            else if (expiry_ms < n.first_ms)
                n.first_ms = expiry_ms;
        }
    }
    return n;
}

static void chain_hide(struct ks *ks, const struct bucket *b, uint16_t slot)
{
    for (; b; b = bucket_next(b)) {
        for (unsigned i = 0; i < BUCKET_WORDS; i++) {
            uint64_t word = bucket_word(b, i);
            if (!word_is_entry(word) || !entry_expired(word_entry(word), ks_now(ks)))
                continue;
            struct key key = key_of_entry(word_entry(word), slot);
            ks->on_hidden(ks->hook_arg, &key);
        }
    }
}

void chain_tidy(struct ks *ks, const struct bucket *b, uint16_t slot)
{
    if (ks_deletes_expired(ks) && !ks->p->many && ks->p->held == NO_SLOT)
        chain_expire(ks, b, slot);
    if (ks->on_hidden && (ks->p->many || ks->p->held == NO_SLOT)) /* not for background walks */
        chain_hide(ks, b, slot);
}

static bool slot_is_stale(const struct ks_private *p)
{
    return p->expire_stale * STALE_TOLERATED > p->expire_seen;
}

/* Visits buckets until the slot is done or a budget is used up; true: done. */
static bool slot_expire(struct ks *ks, uint16_t slot, uint32_t *budget, uint32_t *deleted)
{
    struct keyspace *k = ks->shared;
    struct ks_private *p = ks->p;
    _Atomic(uint32_t) *expire_at = &k->cold[slot].expire_at;
    while (*budget > 0 && p->expire_credit > 0) {
        uint64_t root = slot_root_at(k, slot, ks_epoch(k));
        if (root == 0) {
            /* Flushed, and not yet detached: its bit stays for a while. Costs budget like any
             * visit, else a keyspace of such slots would be gone round for ever. */
            --*budget;
            return true;
        }
        uint64_t prefix = (uint64_t)atomic_load_explicit(expire_at, memory_order_relaxed) << 32;
        unsigned depth;
        const struct bucket *b = index_locate(root, prefix, &depth);
        struct chain_expired n = chain_expire(ks, b, slot);
        uint32_t cost = 1 + n.stale * BUCKETS_PER_KEY;
        p->expire_seen += n.seen;
        p->expire_stale += n.stale;
        p->met_alive += n.seen - n.stale;
        p->met_stale += n.stale;
        p->met_ttl_ms += n.ttl_ms;
        *deleted += n.deleted;
        *budget -= cost < *budget ? cost : *budget;
        if (!slot_is_stale(p))
            p->expire_credit--;
        uint64_t step = depth ? UINT64_C(1) << (64 - depth) : 0;
        prefix = (prefix & ~(step - 1)) + step;
        atomic_store_explicit(expire_at, (uint32_t)(prefix >> 32), memory_order_relaxed);
        if (prefix == 0 || (p->expire_seen >= SAMPLE && !slot_is_stale(p)))
            return true;
    }
    return false;
}

/* Takes the next bitmap word that has slots with TTLs. Empty words are skipped without a write to
 * the cursor, which all lcores share. Returns false if there is none. */
static bool slots_take(struct ks *ks)
{
    struct keyspace *k = ks->shared;
    struct ks_private *p = ks->p;
    uint32_t words = k->slots / 64;
    while (!p->expire_slots) {
        uint32_t next = atomic_load_explicit(&k->expire_next, memory_order_relaxed), word = 0;
        uint64_t slots = 0;
        for (uint32_t i = 0; i < words && !slots; i++) {
            word = (next + i) % words;
            slots = atomic_load_explicit(&k->volatiles[word], memory_order_relaxed);
        }
        if (!slots)
            return false;
        if (atomic_compare_exchange_strong_explicit(&k->expire_next, &next, word + 1,
                                                    memory_order_relaxed, memory_order_relaxed)) {
            p->expire_word = word;
            p->expire_slots = slots;
        }
    }
    return true;
}

/* ---- for INFO ---- */

/* The newest value counts for a part. Lcores may overwrite each other's: it is an estimate. */
static void mean_move(_Atomic(double) *mean, double value, double part)
{
    double before = atomic_load_explicit(mean, memory_order_relaxed);
    atomic_store_explicit(mean, before + (value - before) * part, memory_order_relaxed);
}

/* With Redis' weights. */
static void means_move(struct ks *ks)
{
    struct keyspace *k = ks->shared;
    struct ks_private *p = ks->p;
    _Atomic(double) *mean_ttl_ms = &k->mean_ttl_ms[p->met_range];
    bool first = atomic_load_explicit(mean_ttl_ms, memory_order_relaxed) == 0;
    if (p->met_alive > 0)
        mean_move(mean_ttl_ms, p->met_ttl_ms / p->met_alive, first ? 1 : 0.02);
    if (p->met_alive + p->met_stale > 0)
        mean_move(&k->mean_stale, (double)p->met_stale / (p->met_alive + p->met_stale), 0.05);
    p->met_alive = p->met_stale = 0;
    p->met_ttl_ms = 0;
}

static void means_forget(struct keyspace *k)
{
    for (unsigned i = 0; i < k->database_count; i++)
        if (ks_size(k, i).expiring == 0)
            atomic_store_explicit(&k->mean_ttl_ms[database_range(k, i)], 0, memory_order_relaxed);
    if (ks_expiring_count(k) == 0)
        atomic_store_explicit(&k->mean_stale, 0, memory_order_relaxed);
}

static void met_range_set(struct ks *ks, uint16_t slot)
{
    unsigned range = slot_range(ks->shared, slot);
    if (likely_true(range == ks->p->met_range))
        return;
    means_move(ks);
    ks->p->met_range = range;
}

struct ks_expiry_means ks_expiry_means(const struct keyspace *k, unsigned database)
{
    unsigned range = database_range(k, database);
    return (struct ks_expiry_means){
        .ttl_ms = atomic_load_explicit(&k->mean_ttl_ms[range], memory_order_relaxed),
        .stale = atomic_load_explicit(&k->mean_stale, memory_order_relaxed),
    };
}

uint32_t ks_expire_cycle(struct ks *ks, uint32_t budget_buckets)
{
    struct ks_private *p = ks->p;
    int64_t now_ms = ks_now(ks);
    if (!ks_deletes_expired(ks))
        return 0;
    if ((uint64_t)(now_ms - p->expire_tick_ms) >= TICK_MS) { /* or the clock was set back */
        means_move(ks);
        means_forget(ks->shared);
        p->expire_tick_ms = now_ms;
        p->expire_credit = CREDIT_BUCKETS * (uint32_t)config_get()->active_expire_effort;
    }
    uint32_t deleted = 0;
    while (budget_buckets > 0 && p->expire_credit > 0 && slots_take(ks)) {
        unsigned bit = (unsigned)__builtin_ctzll(p->expire_slots);
        uint16_t slot = (uint16_t)(p->expire_word * 64 + bit);
        met_range_set(ks, slot);
        if (!slot_expire(ks, slot, &budget_buckets, &deleted))
            break;
        p->expire_slots &= p->expire_slots - 1;
        p->expire_seen = p->expire_stale = 0;
    }
    return deleted;
}
