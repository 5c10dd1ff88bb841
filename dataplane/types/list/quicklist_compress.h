/* Compression of a quicklist's inner nodes with LZF, for quicklist.c. Every function here is a
 * write: it notifies frozen views, updates q->mem_bytes and invalidates positions. None adds or
 * removes a node, so the node boundaries do not depend on the depth.
 *
 * Owner: the holder of the list's exclusive lock or claim. */
#pragma once
#include "frozen_hooks.h"
#include "quicklist.h"

static inline size_t quicklist_node_mem(const struct quicklist_node *n)
{
    return mem_class_bytes(sizeof(*n)) + mem_class_bytes(quicklist_node_stored(n).len);
}

/* Stores a compressed node uncompressed. Returns false, with no change, when out of memory. */
bool quicklist_node_expand(struct quicklist *q, struct quicklist_node *n);
/* Compresses a node if that saves memory. */
void quicklist_node_compress(struct quicklist *q, struct quicklist_node *n);
/* Compresses up to count nodes from n on, except those within q->depth of an end. */
void quicklist_compress_inner(struct quicklist *q, struct quicklist_node *n, unsigned count);
/* Call after nodes were added or removed. Converts a few nodes that have crossed q->depth. */
void quicklist_compress_ends(struct quicklist *q);
