#include <stdlib.h>
#include "observers.h"
#include "reserve.h"
#include "threshold.h"

/* Which lcores have clients that cache a key. Each lcore records the name and the individual
 * clients (session/tracking/tracking.h), so a registration here is one word: the key's fingerprint
 * and the lcore.
 *
 * A slot's words are in a hash trie with unsorted leaves. Most slots have a single leaf without
 * spare capacity, and a slot with millions of keys still grows one leaf at a time. */
#define LCORE_BITS (64 - KS_FINGERPRINT_BITS)
#define BRANCH_BITS 2
#define BRANCHES (1u << BRANCH_BITS)
#define LEAF_WORDS THRESHOLD(NODES, 64u, 2u)
static_assert(LCORES_MAX <= 1 << LCORE_BITS, "an lcore fits into a word");

/* An empty trie is NULL. */
struct track_node {
    size_t words; /* 0: an inner node, whose items are BRANCHES children */
    union track_item {
        uint64_t word;
        struct track_node *child;
    } items[];
};

static size_t node_bytes(size_t items)
{
    return sizeof(struct track_node) + items * sizeof(union track_item);
}

static uint64_t word_fingerprint(uint64_t word)
{
    return word >> LCORE_BITS;
}

static uint64_t word_lcore_bit(uint64_t word)
{
    return UINT64_C(1) << word % (1u << LCORE_BITS);
}

/* Returns the lcores that are registered for the fingerprint. */
static uint64_t trie_find(const struct track_node *n, uint64_t fingerprint)
{
    uint64_t lcores = 0;
    for (uint64_t path = fingerprint; n && n->words == 0; path >>= BRANCH_BITS)
        n = n->items[path % BRANCHES].child;
    for (size_t i = 0; n && i < n->words; i++)
        if (word_fingerprint(n->items[i].word) == fingerprint)
            lcores |= word_lcore_bit(n->items[i].word);
    return lcores;
}

/* shift is the number of the fingerprint's bits that lead to *at. */
static void trie_add(struct track_node **at, unsigned shift, uint64_t word)
{
    for (; *at && (*at)->words == 0; shift += BRANCH_BITS)
        at = &(*at)->items[(word_fingerprint(word) >> shift) % BRANCHES].child;
    size_t words = *at ? (*at)->words + 1 : 1;
    struct track_node *leaf = must_realloc(*at, node_bytes(words));
    leaf->words = words;
    leaf->items[words - 1].word = word;
    *at = leaf;
    if (words <= LEAF_WORDS || shift >= KS_FINGERPRINT_BITS)
        return;
    *at = must_calloc(1, node_bytes(BRANCHES));
    for (size_t i = 0; i < words; i++)
        trie_add(at, shift, leaf->items[i].word);
    free(leaf);
}

/* This and the next two functions return the node that replaces n. */
static struct track_node *leaf_remove(struct track_node *n, uint64_t fingerprint, uint64_t lcores)
{
    for (size_t i = n->words; i-- > 0;) {
        uint64_t word = n->items[i].word;
        if (word_fingerprint(word) == fingerprint && word_lcore_bit(word) & lcores)
            n->items[i] = n->items[--n->words];
    }
    if (n->words == 0) {
        free(n);
        return NULL;
    }
    struct track_node *smaller = realloc(n, node_bytes(n->words));
    return smaller ? smaller : n;
}

/* Frees an inner node that has at most one leaf left. */
static struct track_node *inner_collapse(struct track_node *n)
{
    struct track_node *only = NULL;
    for (unsigned i = 0; i < BRANCHES; i++) {
        struct track_node *child = n->items[i].child;
        if (!child)
            continue;
        if (only || child->words == 0)
            return n;
        only = child;
    }
    free(n);
    return only;
}

/* The fingerprint must be in the trie. */
static struct track_node *trie_remove(struct track_node *n, unsigned shift, uint64_t fingerprint,
                                      uint64_t lcores)
{
    if (n->words > 0)
        return leaf_remove(n, fingerprint, lcores);
    struct track_node **child = &n->items[(fingerprint >> shift) % BRANCHES].child;
    *child = trie_remove(*child, shift + BRANCH_BITS, fingerprint, lcores);
    return inner_collapse(n);
}

/* Returns a random fingerprint. The trie must not be empty. */
static uint64_t trie_pick(const struct track_node *n, struct rng *rng)
{
    while (n->words == 0) {
        uint64_t i = rng_below(rng, BRANCHES);
        while (!n->items[i].child)
            i = (i + 1) % BRANCHES;
        n = n->items[i].child;
    }
    return word_fingerprint(n->items[rng_below(rng, n->words)].word);
}

static void trie_free(struct track_node *n)
{
    for (unsigned i = 0; n && n->words == 0 && i < BRANCHES; i++)
        trie_free(n->items[i].child);
    free(n);
}

/* Unregisters lcores. Returns all lcores that were registered before. */
static uint64_t tracked_take(struct keyspace *k, uint16_t slot, uint64_t fingerprint,
                             uint64_t lcores)
{
    struct slot_write *write = &k->writes[slot];
    uint64_t before = trie_find(write->tracked, fingerprint);
    if (!(before & lcores))
        return before;
    write->tracked = trie_remove(write->tracked, 0, fingerprint, lcores);
    if (!(before & ~lcores))
        atomic_fetch_sub_explicit(&k->tracked_count, 1, memory_order_relaxed);
    if (!write->tracked) {
        write->heard &= ~(uint32_t)HEARD_TRACKED;
        bitmap_clear(k->tracked, slot);
    }
    return before;
}

void track_add(struct ks *ks, const struct key *key, unsigned lcore)
{
    struct keyspace *k = ks->shared;
    struct slot_write *write = &k->writes[key->slot];
    uint64_t before = trie_find(write->tracked, ks_fingerprint(key));
    if (before >> lcore & 1)
        return;
    if (!write->tracked) {
        write->heard |= HEARD_TRACKED;
        bitmap_set(k->tracked, key->slot);
    }
    trie_add(&write->tracked, 0, ks_fingerprint(key) << LCORE_BITS | lcore);
    if (!before)
        atomic_fetch_add_explicit(&k->tracked_count, 1, memory_order_relaxed);
}

void ks_untrack(struct ks *ks, const struct key *key)
{
    bool nested = ks_holds(ks, key->slot);
    if (!nested)
        ks_lock(ks, key->slot);
    (void)tracked_take(ks->shared, key->slot, ks_fingerprint(key), UINT64_C(1) << ks->p->index);
    if (!nested)
        ks_unlock(ks, key->slot);
}

void track_touch(struct ks *ks, const struct key *key, bool by_command)
{
    uint64_t keeps = ks->keeps_tracked;
    if (!by_command)
        ks->keeps_tracked = 0;
    struct slot_write *write = &ks->shared->writes[key->slot];
    uint64_t lcores = tracked_take(ks->shared, key->slot, ks_fingerprint(key), ~ks->keeps_tracked);
    bool all = write->heard & HEARD_ALL;
    write->heard &= ~(uint32_t)HEARD_ALL;
    if ((lcores || all) && ks->on_tracked)
        ks->on_tracked(ks->hook_arg, key, lcores);
    ks->keeps_tracked = keeps;
}

uint64_t ks_tracked(const struct keyspace *k)
{
    return (uint64_t)atomic_load_explicit(&k->tracked_count, memory_order_relaxed);
}

bool ks_track_drop_slot(struct ks *ks, uint16_t slot, uint32_t most)
{
    struct keyspace *k = ks->shared;
    if (!bitmap_has(k->tracked, slot))
        return false;
    ks_lock(ks, slot);
    for (; most > 0 && k->writes[slot].tracked; most--) {
        uint64_t fingerprint = trie_pick(k->writes[slot].tracked, &ks->p->rng);
        uint64_t lcores = tracked_take(k, slot, fingerprint, ~UINT64_C(0));
        ks->on_track_dropped(ks->hook_arg, slot, fingerprint, lcores);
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
    for (uint32_t slot = 0; slot < k->slots; slot++)
        if (bitmap_has(k->tracked, (uint16_t)slot))
            trie_free(k->writes[slot].tracked);
}
