#include <stdlib.h>
#include "observers.h"
#include "reserve.h"

/* A key with the set of lcores whose clients cache it. Each lcore records the individual clients
 * (session/tracking/tracking.h). */
struct tracked {
    struct chain_node node; /* in the slot's table, by the key's hash */
    uint64_t lcores;
    size_t len;
    uint8_t name[];
};
_Static_assert(LCORES_MAX <= 64, "a bit per lcore");

static struct tracked *tracked_of(struct chain_node *node)
{
    return container_from(node, struct tracked, node);
}

static struct tracked *tracked_find(const struct chain_table *t, const struct key *key)
{
    for (struct chain_node *n = chain_first(t, key->hash); n; n = chain_next(n)) {
        struct tracked *x = tracked_of(n);
        if (slice_equal(slice_from(x->name, x->len), key->name))
            return x;
    }
    return NULL;
}

static struct chain_table *table_make(struct keyspace *k, uint16_t slot)
{
    struct slot_write *write = &k->writes[slot];
    if (write->tracked)
        return write->tracked;
    write->tracked = must_calloc(1, sizeof(*write->tracked));
    write->heard |= HEARD_TRACKED;
    bitmap_set(k->tracked, slot);
    return write->tracked;
}

static void table_free_empty(struct keyspace *k, uint16_t slot)
{
    struct slot_write *write = &k->writes[slot];
    if (write->tracked->count > 0)
        return;
    free(write->tracked);
    write->tracked = NULL;
    write->heard &= ~(uint32_t)HEARD_TRACKED;
    bitmap_clear(k->tracked, slot);
}

static struct tracked *tracked_add(struct keyspace *k, struct chain_table *t, const struct key *key)
{
    struct tracked *x = must_malloc(sizeof(*x) + key->name.len);
    x->node.hash = key->hash;
    x->lcores = 0;
    x->len = key->name.len;
    if (x->len > 0)
        memcpy(x->name, key->name.data, x->len);
    MUST(chain_table_add(t, &x->node));
    atomic_fetch_add_explicit(&k->tracked_count, 1, memory_order_relaxed);
    return x;
}

/* Removes lcores from the key's set, and frees the record when the set is empty. */
static void tracked_take(struct keyspace *k, uint16_t slot, struct tracked *x, uint64_t lcores)
{
    x->lcores &= ~lcores;
    if (x->lcores)
        return;
    chain_table_remove(k->writes[slot].tracked, &x->node);
    free(x);
    atomic_fetch_sub_explicit(&k->tracked_count, 1, memory_order_relaxed);
    table_free_empty(k, slot);
}

void track_add(struct ks *ks, const struct key *key, unsigned lcore)
{
    struct chain_table *t = table_make(ks->shared, key->slot);
    struct tracked *x = tracked_find(t, key);
    if (!x)
        x = tracked_add(ks->shared, t, key);
    x->lcores |= UINT64_C(1) << lcore;
}

void ks_untrack(struct ks *ks, const struct key *key)
{
    bool nested = ks_holds(ks, key->slot);
    if (!nested)
        ks_lock(ks, key->slot);
    const struct chain_table *t = ks->shared->writes[key->slot].tracked;
    struct tracked *x = t ? tracked_find(t, key) : NULL;
    if (x)
        tracked_take(ks->shared, key->slot, x, UINT64_C(1) << ks->p->index);
    if (!nested)
        ks_unlock(ks, key->slot);
}

void track_touch(struct ks *ks, const struct key *key, bool by_command)
{
    uint64_t keeps = ks->keeps_tracked;
    if (!by_command)
        ks->keeps_tracked = 0;
    struct slot_write *write = &ks->shared->writes[key->slot];
    struct tracked *x = write->tracked ? tracked_find(write->tracked, key) : NULL;
    uint64_t lcores = x ? x->lcores : 0;
    bool all = write->heard & HEARD_ALL;
    write->heard &= ~(uint32_t)HEARD_ALL;
    if (x)
        tracked_take(ks->shared, key->slot, x, ~ks->keeps_tracked);
    if ((x || all) && ks->on_tracked)
        ks->on_tracked(ks->hook_arg, key, lcores);
    ks->keeps_tracked = keeps;
}

uint64_t ks_tracked(const struct keyspace *k)
{
    return (uint64_t)atomic_load_explicit(&k->tracked_count, memory_order_relaxed);
}

/* Returns a key from a random bucket, or from the next non-empty one. */
static struct tracked *tracked_pick(struct ks *ks, const struct chain_table *t)
{
    uint32_t at = (uint32_t)rng_below(&ks->p->rng, t->size);
    while (!*chain_bucket_at(t, at))
        at = (at + 1) % t->size;
    return tracked_of(*chain_bucket_at(t, at));
}

bool ks_track_drop_slot(struct ks *ks, uint16_t slot, uint32_t most)
{
    struct keyspace *k = ks->shared;
    if (!bitmap_has(k->tracked, slot))
        return false;
    ks_lock(ks, slot);
    for (; most > 0 && k->writes[slot].tracked; most--) {
        struct tracked *x = tracked_pick(ks, k->writes[slot].tracked);
        const struct key key = {slice_from(x->name, x->len), x->node.hash, slot};
        ks->on_tracked(ks->hook_arg, &key, x->lcores);
        tracked_take(k, slot, x, ~UINT64_C(0));
    }
    bool more = k->writes[slot].tracked;
    ks_unlock(ks, slot);
    return more;
}

bool ks_track_drop(struct ks *ks)
{
    uint16_t slot;
    if (!slot_pick(ks, ks->shared->tracked, (struct slot_span){0, ks->shared->slots}, &slot))
        return false;
    (void)ks_track_drop_slot(ks, slot, 1);
    return true;
}

void track_free(struct keyspace *k)
{
    for (uint32_t slot = 0; slot < k->slots; slot++) {
        if (!bitmap_has(k->tracked, (uint16_t)slot))
            continue;
        struct chain_table *t = k->writes[slot].tracked;
        uint32_t at = UINT32_MAX;
        struct chain_node *n;
        while ((n = chain_table_take(t, &at)))
            free(tracked_of(n));
        free(t);
    }
}
