/* The chain of a quicklist's nodes and their runs, for quicklist.c.
 *
 * Owner: the holder of the list's exclusive lock or claim. */
#pragma once
#include <stdlib.h>
#include "frozen_hooks.h"
#include "listpack_backlen.h"
#include "quicklist.h"

/* More than the encoding and back-length of any element that fits a node. */
#define ELEMENT_OVERHEAD 8

/* Returns true if the value needs a plain node. A disputed element gets one under any limit,
 * because a node is saved as it is. */
static inline bool value_is_large(struct slice value, int fill)
{
    return value.len + ELEMENT_OVERHEAD + LISTPACK_EMPTY_BYTES > quicklist_node_bytes_max(fill) ||
           listpack_string_is_disputed(value.len);
}

static inline void node_free(struct quicklist_node *n)
{
    free(n->data);
    free(n);
}

/* Lets the list's frozen views save n, which may be NULL, before the change. */
static inline void node_save(const struct quicklist *q, struct quicklist_node *n,
                             enum frozen_node_change change)
{
    if (frozen_any(&q->mark) && n)
        frozen_list_save(&q->mark, n, change);
}

/* Returns a node with one element, or NULL when out of memory. */
struct quicklist_node *quicklist_node_new(struct slice value, int fill);
/* Inserts n as the successor of `after`, or at the head if that is NULL, and counts it. */
void quicklist_node_link(struct quicklist *q, struct quicklist_node *n,
                         struct quicklist_node *after);
/* Only node_free() may follow. */
void quicklist_node_unlink(struct quicklist *q, struct quicklist_node *n);
/* Dissolves the run that n is in. */
void quicklist_run_dissolve(struct quicklist_node *n);
