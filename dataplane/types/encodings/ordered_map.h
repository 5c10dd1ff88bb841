/* Ordered map of pointers: by number (the 128-bit ids of streams) or by name (byte strings), a
 * B+-tree whose leaves are linked. For streams: nodes, pending entries, groups, consumers.
 *
 * A node that gets full is split on the way down, so an insertion allocates before it changes
 * anything that it could not leave as it is; keys that arrive in ascending order fill nodes wholly.
 * Nodes that get nearly empty are merged with a neighbour. The first leaf of a small map grows with
 * it. A name is borrowed: it must live as long as its row, wherever the map keeps a copy of the
 * key.
 *
 * What the nodes take is added to *mem_bytes. Owner: whoever holds the object's lock; no atomics.
 * Positions are void after a change. Values are never NULL. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "slice.h"

struct ordered_key {
    uint64_t high, low; /* a number, or the address and length of a name */
};

static inline struct ordered_key ordered_key_name(struct slice name)
{
    return (struct ordered_key){(uint64_t)(uintptr_t)name.data, name.len};
}

static inline struct slice ordered_name(struct ordered_key key)
{
    return slice_from((const void *)(uintptr_t)key.high, key.low);
}

struct ordered_row {
    struct ordered_key key;
    void *value;
};

struct ordered_node;

struct ordered_map {
    struct ordered_node *root;
    size_t *mem_bytes;
    size_t count;
    uint8_t height; /* levels above the leaves */
    bool by_name;
};

void ordered_map_init(struct ordered_map *m, bool by_name, size_t *mem_bytes);

/* NULL: absent. */
void *ordered_map_find(const struct ordered_map *m, struct ordered_key key);
enum ordered_result { ORDERED_INSERTED, ORDERED_PRESENT, ORDERED_NO_MEMORY };
enum ordered_result ordered_map_insert(struct ordered_map *m, struct ordered_key key, void *value);
/* The value that was removed; NULL: absent. Does not fail. */
void *ordered_map_remove(struct ordered_map *m, struct ordered_key key);
/* The first row, removed; false: empty. */
bool ordered_map_pop(struct ordered_map *m, struct ordered_row *row);

/* A row; leaf NULL: none. */
struct ordered_pos {
    struct ordered_node *leaf;
    unsigned index;
};
struct ordered_pos ordered_map_first(const struct ordered_map *m);
struct ordered_pos ordered_map_last(const struct ordered_map *m);
/* The first row that is not before key; the last that is not behind it. */
struct ordered_pos ordered_map_seek(const struct ordered_map *m, struct ordered_key key);
struct ordered_pos ordered_map_seek_back(const struct ordered_map *m, struct ordered_key key);
struct ordered_pos ordered_next(struct ordered_pos at);
struct ordered_pos ordered_prev(struct ordered_pos at);
/* The row at a position that is one; its value may be replaced. */
struct ordered_row *ordered_row(struct ordered_pos at);

/* ---- finding rows by rank ----
 *
 * The owner may give each row a rank, such as a time. Every node stores a lower bound of the ranks
 * below it, its floor, so a sweep skips the subtrees without a low rank. Only sweeps raise floors:
 * inserting or removing a row and raising its rank need no call. Readers never access floors. */
#define ORDERED_RANK_MIN 1
#define ORDERED_RANK_MAX ((UINT64_C(1) << 48) - 1)
#define ORDERED_SWEEP_STOP 0
/* Returns the row's rank after the visit, or ORDERED_SWEEP_STOP. It must not insert or remove. */
typedef uint64_t ordered_visit_fn(void *arg, const struct ordered_row *row);
/* Visits all rows with a rank of at most limit (>= ORDERED_RANK_MIN), and some others, in key
 * order. Returns false if a visit has stopped the sweep. */
bool ordered_map_sweep(struct ordered_map *m, uint64_t limit, ordered_visit_fn *visit, void *arg);
/* Reports that the rank of this row has decreased. */
void ordered_map_rank_lowered(struct ordered_map *m, struct ordered_key key);
/* Reports that any rank may have decreased. Takes constant time. */
void ordered_map_ranks_forget(struct ordered_map *m);

/* Invariants, for tests and fuzzers. */
void ordered_map_validate(const struct ordered_map *m);
