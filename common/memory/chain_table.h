/* A hash table of intrusive nodes, for one owner: sessions, subscriptions, who waits for a key.
 *
 * It grows by one bucket with a node, which takes over a part of one other bucket (linear hashing),
 * and shrinks in the same way: no step is long, however large the table is. Buckets lie in parts,
 * each as large as all before it, so none ever moves. An empty table holds no memory. */
#pragma once
#include <stdbool.h>
#include <stdint.h>

struct chain_node {
    struct chain_node *next;
    uint64_t hash;
};

#define CHAIN_PART_FIRST 16 /* buckets; a power of two */
#define CHAIN_PARTS 24

struct chain_table {
    struct chain_node **parts[CHAIN_PARTS];
    uint32_t size; /* buckets in use */
    uint32_t count;
};

/* node->hash is set by the caller, different in its low bits. False: there is no memory for a first
 * node; else the table does with the buckets that it has. */
bool chain_table_add(struct chain_table *t, struct chain_node *node);
/* node must be in the table. */
void chain_table_remove(struct chain_table *t, struct chain_node *node);
/* Takes out any node; NULL: there is none. To empty a table to which nothing is added meanwhile:
 * *at is UINT32_MAX at first, and kept from call to call. */
struct chain_node *chain_table_take(struct chain_table *t, uint32_t *at);

static inline struct chain_node **chain_bucket_at(const struct chain_table *t, uint32_t index)
{
    if (index < CHAIN_PART_FIRST)
        return &t->parts[0][index];
    unsigned top = 31 - (unsigned)__builtin_clz(index);
    return &t->parts[top - (unsigned)__builtin_ctz(CHAIN_PART_FIRST) + 1][index - (1u << top)];
}

/* Where the hash belongs; size > 0. Buckets above the last power of two are those that have been
 * split off so far. */
static inline struct chain_node **chain_bucket(const struct chain_table *t, uint64_t hash)
{
    uint32_t mask = UINT32_MAX >> __builtin_clz(t->size - 1);
    uint32_t index = (uint32_t)hash & mask;
    return chain_bucket_at(t, index < t->size ? index : index & mask >> 1);
}

/* Walks what has this hash: for (n = chain_first(t, h); n; n = chain_next(n)). */
static inline struct chain_node *chain_same_hash(struct chain_node *n, uint64_t hash)
{
    while (n && n->hash != hash)
        n = n->next;
    return n;
}

static inline struct chain_node *chain_first(const struct chain_table *t, uint64_t hash)
{
    return t->size ? chain_same_hash(*chain_bucket(t, hash), hash) : 0;
}

static inline struct chain_node *chain_next(const struct chain_node *n)
{
    return chain_same_hash(n->next, n->hash);
}
