/* The estimates for avg_ttl and expired_stale_perc in INFO. */
#include "deadlines.h"
#include "expire.h"

#define CHAINS 4    /* sampled in a database */
#define DATABASES 4 /* sampled in one update */

struct sampled {
    uint32_t alive, stale;
    double ttl_ms; /* the sum for the live keys */
};

static void chain_sample(struct ks *ks, uint16_t slot, struct sampled *n)
{
    uint64_t hash;
    unsigned depth;
    if (!deadlines_pick(ks, slot, &hash))
        return;
    for (const struct bucket *b = index_locate(slot_root(ks->shared, slot), hash, &depth); b;
         b = bucket_next(b)) {
        for (unsigned i = 0; i < BUCKET_WORDS; i++) {
            if (!(bucket_word(b, i) & WORD_VOLATILE))
                continue;
            int64_t expiry_ms = entry_expiry_ms(word_entry(bucket_word(b, i)));
            if (expiry_ms < ks_now(ks)) {
                n->stale++;
            } else {
                n->alive++;
                n->ttl_ms += (double)expiry_ms - (double)ks_now(ks);
            }
        }
    }
}

/* Lcores may overwrite each other's update, which an estimate tolerates. */
static void mean_move(_Atomic(double) *mean, double value, double weight)
{
    double before = atomic_load_explicit(mean, memory_order_relaxed);
    atomic_store_explicit(mean, before + (value - before) * weight, memory_order_relaxed);
}

/* The weights are those of Redis. */
static void range_sample(struct ks *ks, unsigned range)
{
    struct keyspace *k = ks->shared;
    struct sampled n = {0};
    uint16_t slots[CHAINS];
    unsigned count = slots_pick(ks, k->volatiles, range_span(k, range), slots, CHAINS);
    for (unsigned i = 0; i < count; i++) {
        if (!section_try(ks, slots[i]))
            continue;
        chain_sample(ks, slots[i], &n);
        ks_unlock(ks, slots[i]);
    }
    bool first = atomic_load_explicit(&k->mean_ttl_ms[range], memory_order_relaxed) == 0;
    if (n.alive > 0)
        mean_move(&k->mean_ttl_ms[range], n.ttl_ms / n.alive, first ? 1 : 0.02);
    if (n.alive + n.stale > 0)
        mean_move(&k->mean_stale, (double)n.stale / (n.alive + n.stale), 0.05);
}

void expiry_means_update(struct ks *ks)
{
    struct keyspace *k = ks->shared;
    unsigned sampled = 0;
    for (unsigned i = 0; i < k->database_count && sampled < DATABASES; i++) {
        unsigned range = ks->p->means_range = (ks->p->means_range + 1) % k->database_count;
        if (range_size_live(k, range).expiring == 0) {
            atomic_store_explicit(&k->mean_ttl_ms[range], 0, memory_order_relaxed);
        } else {
            range_sample(ks, range);
            sampled++;
        }
    }
    if (sampled == 0)
        atomic_store_explicit(&k->mean_stale, 0, memory_order_relaxed);
}

struct ks_expiry_means ks_expiry_means(const struct keyspace *k, unsigned database)
{
    unsigned range = database_range(k, database);
    return (struct ks_expiry_means){
        .ttl_ms = atomic_load_explicit(&k->mean_ttl_ms[range], memory_order_relaxed),
        .stale = atomic_load_explicit(&k->mean_stale, memory_order_relaxed),
    };
}
