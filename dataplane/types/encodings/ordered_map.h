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

/* Invariants, for tests and fuzzers. */
void ordered_map_validate(const struct ordered_map *m);
