/* What list.c, list_index.c and list_block.c have in common. */
#pragma once
#include "aggregate.h"
#include "list.h"
#include "listpack.h"
#include "handler.h"

static inline bool list_find(struct call *c, const struct key *key, struct aggregate *a)
{
    return aggregate_find(c, key, OBJ_LIST, a);
}

static inline struct quicklist *elements_of(struct aggregate *a)
{
    return list_elements(a->object, &a->list);
}

static inline int64_t length_of(const struct aggregate *a)
{
    return a->object ? (int64_t)list_count(a->object) : 0;
}

static inline int list_fill(const struct call *c)
{
    return (int)c->worker->config->list_max_listpack_size;
}

static inline int64_t list_depth(const struct call *c)
{
    return c->worker->config->list_compress_depth;
}

/* Makes sure that an embedded list can take count values, which replace replaced_bytes of it. It
 * gets a larger entry, or becomes a struct list; all positions in it are then invalid. Returns
 * false, with no change, when out of memory. */
bool list_reserve(struct call *c, struct aggregate *a, const struct slice *values, size_t count,
                  size_t replaced_bytes);

/* Prepares the list and its encoding for count more values, like list_reserve(). */
static inline bool list_grow(struct call *c, struct aggregate *a, const struct slice *values,
                             size_t count, size_t replaced_bytes)
{
    if (is_embedded(a->object) && !list_reserve(c, a, values, count, replaced_bytes))
        return false;
    if (is_embedded(a->object)) /* a list that stays embedded is too small to outgrow a node */
        return true;
    list_encoding_grow(a->object, values, count, list_fill(c));
    quicklist_set_depth(elements_of(a), list_depth(c));
    return true;
}

/* Like aggregate_close_event(), after elements were removed. */
static inline void list_close_shrunk(struct call *c, struct aggregate *a, const char *event)
{
    list_encoding_shrink(a->object, list_fill(c));
    aggregate_close_event(c, a, true, NOTIFY_LIST, event);
}

/* Estimates the cost of the walk from the nearer end to an element, for call_is_long(). Passing a
 * node, which is one load, costs half an element. */
static inline uint64_t list_distance(const struct quicklist *q, int64_t index)
{
    uint64_t count = q->count;
    uint64_t from_head = index < 0 ? count - (uint64_t)-index : (uint64_t)index;
    if (from_head >= count)
        return 0; /* it is not there */
    if (q->node_count == 1)
        return 0; /* saves the division */
    uint64_t elements = from_head < count / 2 ? from_head : count - from_head;
    return (uint64_t)((unsigned __int128)elements * q->node_count / count) / 2;
}

/* Removes count elements from one end, in pieces. */
void list_cut(struct call *c, struct quicklist *q, bool at_head, uint64_t count);

/* Replies with the element at one end, or with count of them as an array, and removes them; closes
 * a and tells of it. */
void list_pop_one(struct call *c, struct aggregate *a, bool at_head);
void list_pop_many(struct call *c, struct aggregate *a, bool at_head, uint64_t count);

/* LEFT or RIGHT; false: an error was replied. */
bool list_parse_end(struct call *c, struct slice word, bool *at_head);

/* Moves an element from keys[0] to keys[1] and replies with it, or with an error. False: there is
 * none, nothing was replied. */
bool list_move(struct call *c, bool from_head, bool to_head);

/* LMPOP and BLMPOP. */
struct list_mpop {
    int64_t count;
    bool at_head;
};
/* From numkeys on, at argv[first]. False: an error was replied. */
bool list_parse_mpop(struct call *c, uint32_t first, struct list_mpop *m);
/* Replies with the key and its elements; the verdict may be CALL_NEEDS_CLAIM. */
void list_mpop_key(struct call *c, struct aggregate *a, const struct list_mpop *m);

/* count elements from position first on, backwards if not forward, as an array. They must be there.
 */
void list_reply_range(struct call *c, const struct quicklist *q, int64_t first, uint64_t count,
                      bool forward);
