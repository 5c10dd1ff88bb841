#include "slot_walk.h"
#include "directory.h"
#include "ks_internal.h"

#define STEP_BUCKETS 8
#define PREFETCH_BYTES 192 /* of each entry, which covers small values */

/* Returns the bucket of *hash, and advances *hash to the next bucket, or to 0 after the last. */
static const struct bucket *bucket_take(uint64_t root, uint64_t *hash)
{
    unsigned depth;
    const struct bucket *b = index_locate(root, *hash, &depth);
    uint64_t step = depth ? UINT64_C(1) << (64 - depth) : 0;
    *hash = (*hash & ~(step - 1)) + step;
    return b;
}

static void entries_prefetch(uint64_t root, uint64_t hash)
{
    for (unsigned n = 0; n < STEP_BUCKETS; n++) {
        const struct bucket *b = bucket_take(root, &hash);
        for (unsigned i = 0; i < BUCKET_WORDS; i++) {
            uint64_t word = bucket_word(b, i);
            for (unsigned at = 0; word_is_entry(word) && at < PREFETCH_BYTES; at += CACHE_LINE)
                __builtin_prefetch((const char *)word_entry(word) + at);
        }
        if (hash == 0)
            return;
    }
}

/* A bucket has hashes below from if it was merged with a passed one since the last step. */
static bool chain_visit(const struct slot_walk *walk, const struct bucket *b, uint64_t from)
{
    bool more = true;
    for (; b; b = bucket_next(b)) {
        for (unsigned i = 0; i < BUCKET_WORDS; i++) {
            uint64_t word = bucket_word(b, i);
            if (!word_is_entry(word))
                continue;
            uint64_t hash = key_hash(entry_key(word_entry(word)));
            if (hash >= from)
                more &= walk->each(walk->arg, word_entry(word), hash);
        }
    }
    return more;
}

bool ks_slot_walk(struct ks *ks, struct slot_walk *walk)
{
    uint64_t root = slot_root_at(ks->shared, walk->slot, ks_epoch(ks->shared));
    if (root == 0)
        return false;
    entries_prefetch(root, walk->next_hash);
    bool more = true;
    for (unsigned n = 0; n < STEP_BUCKETS && more; n++) {
        uint64_t from = walk->next_hash;
        more = chain_visit(walk, bucket_take(root, &walk->next_hash), from);
        if (walk->next_hash == 0)
            return false;
    }
    return true;
}
