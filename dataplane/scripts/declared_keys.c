#include "declared_keys.h"
#include <stdlib.h>
#include "handler.h"
#include "threshold.h"

#define SEARCHED_KEYS_MAX THRESHOLD(UNDO, 24, 1)
#define KEYS_PER_PACE 64

static enum script_reach search(const struct call *c, const struct key *key)
{
    const struct key *end = c->keys + c->key_count;
    for (const struct key *other = c->keys; other < end; other++)
        if (likely_false(other->hash == key->hash) && other->slot == key->slot)
            return REACH_KEYS;
    for (const struct key *other = c->keys; other < end; other++)
        if (other->slot == key->slot)
            return REACH_SLOTS;
    return REACH_ANY;
}

/* Returns the cell of the key or of its slot, or the empty cell where it belongs. */
static inline uint32_t *cell_of(const struct declared_keys *d, const struct call *c,
                                const struct key *key, bool by_slot)
{
    uint32_t *table = by_slot ? d->cells + d->mask + 1 : d->cells;
    size_t at = by_slot ? key->slot * UINT64_C(0x9e3779b97f4a7c15) >> 32 : key->hash;
    for (; table[at & d->mask] != 0; at++) {
        const struct key *other = &c->keys[table[at & d->mask] - 1];
        if (other->slot == key->slot && (by_slot || other->hash == key->hash))
            break;
    }
    return &table[at & d->mask];
}

static bool index_build(struct declared_keys *d, struct call *c)
{
    size_t size = 2;
    while (size < 2 * (size_t)c->key_count)
        size *= 2;
    d->cells = calloc(2 * size, sizeof(*d->cells));
    d->mask = size - 1;
    for (uint32_t i = 0; d->cells && i < c->key_count; i++) {
        *cell_of(d, c, &c->keys[i], false) = i + 1;
        *cell_of(d, c, &c->keys[i], true) = i + 1;
        if (i % KEYS_PER_PACE == KEYS_PER_PACE - 1)
            call_pace(c, KEYS_PER_PACE);
    }
    return d->cells;
}

/* Scripts with many keys usually loop over them. Returns true if key continues such a loop, and
 * then prefetches for the keys that follow. */
static bool is_next(struct declared_keys *d, const struct call *c, const struct key *key)
{
    const struct key *next = &c->keys[d->next];
    if (next->hash != key->hash || next->slot != key->slot)
        return false;
    if (d->next + 3 < c->key_count) {
        ks_prefetch_slot(c->ks, next + 3, true);
        ks_prefetch_bucket(c->ks, next + 2);
        (void)ks_prefetch_entry(c->ks, next + 1);
    }
    d->next = d->next + 1 < c->key_count ? d->next + 1 : 0;
    return true;
}

enum script_reach declared_keys_reach(struct declared_keys *d, struct call *c,
                                      const struct key *key)
{
    if (c->key_count == 0)
        return REACH_ANY;
    if (c->key_count <= SEARCHED_KEYS_MAX)
        return search(c, key);
    if (is_next(d, c, key))
        return REACH_KEYS;
    if (!d->cells && !index_build(d, c))
        return search(c, key);
    if (*cell_of(d, c, key, false))
        return REACH_KEYS;
    return *cell_of(d, c, key, true) ? REACH_SLOTS : REACH_ANY;
}

void declared_keys_free(struct declared_keys *d)
{
    if (likely_false(d->cells != NULL))
        free(d->cells);
}
