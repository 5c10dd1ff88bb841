#include <stdlib.h>
#include "expire.h"

#define SLOTS_WEIGHED 32
#define RANDOM_TRIES 100 /* as Redis on a replica; then every chain is looked at */
#define PICK_TRIES 32
#define WALK_CHAINS 4

/* Returns a random bucket chain of the slot, or NULL if it is empty. */
static const struct bucket *bucket_pick(struct ks *ks, uint16_t slot)
{
    uint64_t root = slot_root_at(ks->shared, slot, ks_epoch(ks->shared));
    unsigned depth;
    return root ? index_locate(root, rng_next(&ks->p->rng), &depth) : NULL;
}

/* Some slots, of which one is chosen by its number of keys: keys of full slots are as likely as
 * those of others. With few slots in use all of them are weighed. */
static bool slot_pick_weighed(struct ks *ks, struct slot_span in, uint16_t *slot)
{
    struct keyspace *k = ks->shared;
    uint16_t slots[SLOTS_WEIGHED];
    uint64_t sums[SLOTS_WEIGHED];
    unsigned n = 0;
    uint64_t sum = 0;
    bool few = map_count(k->occupied, in) <= SLOTS_WEIGHED;
    for (unsigned i = in.first / 64; few && i < in.end / 64; i++)
        for (uint64_t word = map_word(k->occupied, i); word && n < SLOTS_WEIGHED; word &= word - 1)
            slots[n++] = (uint16_t)(i * 64 + (unsigned)__builtin_ctzll(word));
    while (!few && n < SLOTS_WEIGHED && slot_pick(ks, k->occupied, in, &slots[n]))
        n++;
    for (unsigned i = 0; i < n; i++)
        sums[i] = sum += ks_slot_count(k, slots[i]);
    if (sum == 0)
        return false;
    uint64_t nth = rng_below(&ks->p->rng, sum);
    unsigned i = 0;
    while (sums[i] <= nth)
        i++;
    *slot = slots[i];
    return true;
}

/* One of the chain's entries; often NULL where there are few, so that all buckets' entries are as
 * likely. */
static const struct entry *chain_pick(struct ks *ks, const struct bucket *b)
{
    const struct entry *entries[BUCKET_WORDS * 8];
    unsigned n = 0;
    for (; b; b = bucket_next(b))
        for (unsigned i = 0; i < BUCKET_WORDS && n < count_of(entries); i++)
            if (word_is_entry(bucket_word(b, i)))
                entries[n++] = word_entry(bucket_word(b, i));
    uint64_t nth = rng_below(&ks->p->rng, n < BUCKET_WORDS ? BUCKET_WORDS : n);
    return nth < n ? entries[nth] : NULL;
}

/* Any of the slot's entries; NULL: none came up. */
static const struct entry *entry_pick(struct ks *ks, uint16_t slot)
{
    const struct entry *e = NULL;
    const struct bucket *b;
    for (unsigned i = 0; !e && i < PICK_TRIES && (b = bucket_pick(ks, slot)); i++)
        e = chain_pick(ks, b);
    return e;
}

/* A random entry, live if wanted. */
static const struct entry *random_try(struct ks *ks, struct slot_span in, bool live)
{
    uint16_t slot;
    const struct entry *e = NULL;
    if (slot_pick_weighed(ks, in, &slot))
        e = entry_pick(ks, slot);
    if (!e || !live || !entry_expired(e, ks_now(ks)))
        return e;
    uint64_t root = slot_root_at(ks->shared, slot, ks_epoch(ks->shared));
    unsigned depth;
    if (root)
        chain_tidy(ks, index_locate(root, key_hash(entry_key(e)), &depth), slot);
    return NULL;
}

static const struct entry *chain_live(struct ks *ks, const struct bucket *b)
{
    int64_t now_ms = ks_now(ks);
    for (; b; b = bucket_next(b))
        for (unsigned i = 0; i < BUCKET_WORDS; i++)
            if (word_is_entry(bucket_word(b, i)) &&
                !entry_expired(word_entry(bucket_word(b, i)), now_ms))
                return word_entry(bucket_word(b, i));
    return NULL;
}

/* The next slot that has keys, if the walk is not round. */
static void walk_next_slot(struct ks *ks, struct slot_span in, struct ks_random *search)
{
    search->prefix = 0;
    do {
        search->slot = search->slot + 1u < in.end ? search->slot + 1 : (uint16_t)in.first;
        search->slots_left--;
    } while (search->slots_left > 0 && !bitmap_has(ks->shared->occupied, search->slot));
}

/* Some chains of the walk over all, which begins anywhere. */
static const struct entry *walk_some(struct ks *ks, struct slot_span in, struct ks_random *search)
{
    for (unsigned i = 0; i < WALK_CHAINS && search->slots_left > 0; i++) {
        uint64_t root = slot_root_at(ks->shared, search->slot, ks_epoch(ks->shared));
        if (root == 0) {
            walk_next_slot(ks, in, search);
            continue;
        }
        unsigned depth;
        const struct bucket *b = index_locate(root, search->prefix, &depth);
        const struct entry *e = chain_live(ks, b);
        if (e)
            return e;
        chain_tidy(ks, b, search->slot);
        uint64_t step = depth ? UINT64_C(1) << (64 - depth) : 0;
        search->prefix = (search->prefix & ~(step - 1)) + step;
        if (search->prefix == 0)
            walk_next_slot(ks, in, search);
    }
    return NULL;
}

/* As Redis on a replica, which may not delete: better an expired key than an endless search. */
static bool any_will_do(const struct ks *ks, struct ks_size size, const struct ks_random *search)
{
    return !ks_deletes_expired(ks) && search->tries > RANDOM_TRIES &&
           search->tries <= 2 * RANDOM_TRIES && size.expiring == size.keys;
}

static const struct entry *random_step(struct ks *ks, struct slot_span in, struct ks_size size,
                                       struct ks_random *search)
{
    if (search->walks && (search->slot < in.first || search->slot >= in.end))
        *search = (struct ks_random){0}; /* its keys lie elsewhere by now */
    if (search->walks)
        return walk_some(ks, in, search);
    search->tries++;
    if (search->tries <= RANDOM_TRIES || any_will_do(ks, size, search))
        return random_try(ks, in, search->tries <= RANDOM_TRIES);
    search->walks = true;
    search->slots_left = in.end - in.first;
    search->slot = (uint16_t)(in.first + rng_below(&ks->p->rng, search->slots_left));
    return NULL;
}

enum ks_random_result ks_random(struct ks *ks, unsigned database, struct ks_random *search,
                                struct slice *name, uint8_t **owned)
{
    struct ks_database d = ks->databases[database];
    struct slot_span in = {d.first, d.first + d.mask + 1u};
    struct ks_size size = ks_size(ks->shared, database);
    const struct entry *e = size.keys > 0 ? random_step(ks, in, size, search) : NULL;
    if (!e) {
        bool ended = search->walks && search->slots_left == 0;
        return ended || size.keys == 0 ? KS_RANDOM_EMPTY : KS_RANDOM_MORE;
    }
    struct slice key = entry_key(e);
    *owned = malloc(key.len ? key.len : 1);
    if (!*owned)
        return KS_RANDOM_NO_MEMORY;
    if (key.len)
        memcpy(*owned, key.data, key.len);
    *name = slice_from(*owned, key.len);
    return KS_RANDOM_FOUND;
}
