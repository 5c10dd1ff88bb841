/* Quicklist: a doubly linked list of listpacks of bounded size, the representation of every list
 * that is not embedded in its entry (list.h).
 *
 * A node's limit is list-max-listpack-size: positive counts elements (and 8 KB), -1 … -5 stand for
 * 4 to 64 KB. An element larger than a node's limit lives alone in a plain node, as bare bytes. No
 * node is ever empty. Owner: whoever holds the object's lock.
 *
 * Pushes to a long list group its nodes into runs, which a search by index passes in one step.
 * Adding or removing an element in a run dissolves that run.
 *
 * Nodes further than `depth` from both ends are compressed. That is a goal, not an invariant: after
 * a failed allocation or a change of depth, any node may have either form. A read expands a node
 * into the reader's buffer, so it neither allocates nor writes to the list.
 *
 * Values that are written must not lie in the list itself. Changes that cannot get memory return
 * false and leave the elements as they were; mem_bytes may differ, except after a push. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "frozen_mark.h"
#include "listpack.h"
#include "numbers.h"
#include "pace.h"
#include "slice.h"

struct quicklist_node {
    struct quicklist_node *prev, *next;
    uint8_t *data;                  /* a listpack, or the bytes of one large element */
    size_t bytes;                   /* without compression */
    struct quicklist_node *run_end; /* in the first and last node of a run: the other one */
    uint16_t run_count;             /* the elements of the node's run; 0 if it is in none */
    uint16_t count;
    uint16_t compressed_bytes; /* 0: data is not compressed */
    bool plain;
    bool incompressible; /* compression was tried since the last change */
};

static inline struct slice quicklist_node_stored(const struct quicklist_node *n)
{
    return slice_from(n->data, n->compressed_bytes ? n->compressed_bytes : n->bytes);
}

struct quicklist {
    struct quicklist_node *head, *tail;
    size_t count;     /* elements */
    size_t mem_bytes; /* nodes and their data */
    uint32_t node_count;
    bool outgrown; /* for list_encoding(); stored here because it fits in the padding */
    struct frozen_mark mark;
    uint8_t depth;       /* 0: no further node is compressed */
    uint8_t expanded_kb; /* the size of the largest node that was ever compressed, rounded up */
    struct quicklist_node *defrag_next; /* where defragmentation continues, or NULL */
};

/* Applies list-compress-depth to later changes. The limit bounds the walks from the ends. */
static inline void quicklist_set_depth(struct quicklist *q, int64_t depth)
{
    q->depth = depth < UINT8_MAX ? (uint8_t)depth : UINT8_MAX;
}

static inline bool quicklist_uses_compression(const struct quicklist *q)
{
    return likely_false(q->depth || q->expanded_kb);
}

/* Compressing this many bytes, or expanding twice as many, costs one element (pace.h). */
#define QUICKLIST_BYTES_PER_COST 64

/* Estimates the mean cost of reading an element, which is 1 without compression. */
static inline uint32_t quicklist_read_cost(const struct quicklist *q)
{
    if (likely_true(!q->expanded_kb) || q->count == 0)
        return 1;
    size_t bytes = (size_t)q->node_count * q->expanded_kb * 1024 / q->count;
    return 1 + (uint32_t)(bytes / (2 * QUICKLIST_BYTES_PER_COST));
}

/* Larger nodes are not compressed, which also bounds the time for one node. */
#define QUICKLIST_BUFFER_BYTES 65536
/* Returns a reader's buffer on the calling function's stack, or NULL if q needs none. Do not use it
 * in a loop. */
#define QUICKLIST_BUFFER(q) \
    (quicklist_uses_compression(q) ? (uint8_t *)__builtin_alloca(QUICKLIST_BUFFER_BYTES) : NULL)

/* The position of an element. Any change of the list invalidates it. Once another position has
 * reused its buffer, it is valid only for quicklist_delete_equal(). */
struct quicklist_pos {
    struct quicklist_node *node; /* NULL: none */
    const uint8_t *p;            /* in quicklist_data(); NULL in a plain node */
    uint8_t *buffer;             /* has the node's data if that is compressed */
};

/* Returns the listpack, or the large element, of the position's node. */
static inline const uint8_t *quicklist_data(struct quicklist_pos at)
{
    return at.node->compressed_bytes ? at.buffer : at.node->data;
}

void quicklist_init(struct quicklist *q);
void quicklist_clear(struct quicklist *q);
/* Frees at most budget elements (whole nodes: a node's worth more), from the head; true when empty.
 */
bool quicklist_clear_some(struct quicklist *q, uint32_t budget);

/* Appends copies of all nodes of from to q, which is empty. False: no memory, q holds a part. */
bool quicklist_copy(const struct quicklist *from, struct quicklist *q, const struct pace *pace);

/* Passes n, which has at most *skip elements, or its whole run. Subtracts the passed elements from
 * *skip, and returns the next node. The walk must have started at an end of the list. */
static inline struct quicklist_node *quicklist_node_pass(const struct quicklist_node *n,
                                                         size_t *skip, bool forward)
{
    /* A walk reaches the far end of a run only if *skip was less than the run. */
    if (n->run_end && *skip >= n->run_count) {
        *skip -= n->run_count;
        n = n->run_end;
    } else {
        *skip -= n->count;
    }
    return forward ? n->next : n->prev;
}

/* Returns a position in n, which may be NULL. Negative indexes count from the end. */
struct quicklist_pos quicklist_node_read(struct quicklist_node *n, int64_t index, uint8_t *buffer);
/* The same for an element of the list. The node is NULL if the index is out of range. */
struct quicklist_pos quicklist_read(const struct quicklist *q, int64_t index, uint8_t *buffer);
/* The same for a list that never had a compressed node, such as an embedded one. */
static inline struct quicklist_pos quicklist_seek(const struct quicklist *q, int64_t index)
{
    CHECK(!q->expanded_kb);
    return quicklist_read(q, index, NULL);
}

static inline struct quicklist_pos quicklist_next(struct quicklist_pos at)
{
    at.p = at.p ? listpack_next(at.p) : NULL;
    return at.p ? at : quicklist_node_read(at.node->next, 0, at.buffer);
}

static inline struct quicklist_pos quicklist_prev(struct quicklist_pos at)
{
    at.p = at.p ? listpack_prev(quicklist_data(at), at.p) : NULL;
    return at.p ? at : quicklist_node_read(at.node->prev, -1, at.buffer);
}

/* Returns the element's bytes, which are in the list, in the position's buffer or in buf. */
static inline struct slice quicklist_get(struct quicklist_pos at, char buf[NUMBER_TEXT_SIZE])
{
    return at.p ? listpack_get(at.p, buf) : slice_from(quicklist_data(at), at.node->bytes);
}

/* Moves *at past at most `most` elements that differ from the needle, and returns their number. If
 * they are fewer, *at is an equal element, or none. */
uint32_t quicklist_skip_unequal(struct quicklist_pos *at, const struct listpack_needle *needle,
                                bool forward, uint32_t most);

/* The limits of one node for a list-max-listpack-size. */
size_t quicklist_node_bytes_max(int fill);
uint32_t quicklist_node_count_max(int fill);

/* fill: list-max-listpack-size. */
bool quicklist_push(struct quicklist *q, struct slice value, bool at_head, int fill);
/* Pushes the first of count > 0 values, and with the same allocation those that also fit into its
 * node. Returns their number, or 0 when out of memory. */
size_t quicklist_push_some(struct quicklist *q, const struct slice *values, size_t count,
                           bool at_head, int fill);
/* A node at the tail of its own, whatever its size: lp is valid, not empty, and taken over. */
bool quicklist_append_listpack(struct quicklist *q, uint8_t *lp);
bool quicklist_insert(struct quicklist *q, struct quicklist_pos at, struct slice value, bool after,
                      int fill);
bool quicklist_replace(struct quicklist *q, struct quicklist_pos at, struct slice value, int fill);

/* Removals do not fail. They may take one node's memory from the reserve (reserve.h) meanwhile. */
void quicklist_delete(struct quicklist *q, struct quicklist_pos at);
/* Removes count elements, which must exist, from one end. */
void quicklist_trim(struct quicklist *q, bool at_head, size_t count, const struct pace *pace);

/* A search for a value that has started at one end of the list. */
struct quicklist_search {
    struct listpack_needle needle;
    struct quicklist_pos at;
    bool forward;
    uint64_t skipped;                     /* unequal elements before at */
    struct quicklist_cursor *undo_cursor; /* initially NULL; in the undo log's memory */
};
/* Removes the match at s->at and some of the next ones in its node, up to `most` in all. Returns
 * their number, and advances the search. All earlier matches must have been removed. */
uint32_t quicklist_delete_equal(struct quicklist *q, struct quicklist_search *s, uint64_t most);

/* Invariants, for tests and fuzzers. */
void quicklist_validate(const struct quicklist *q);
