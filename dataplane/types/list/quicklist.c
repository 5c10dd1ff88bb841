/* Changes of a quicklist's elements. */
#include "quicklist.h"
#include <stdlib.h>
#include "embedded.h"
#include "mem.h"
#include "quicklist_compress.h"
#include "quicklist_cost.h"
#include "quicklist_nodes.h"
#include "quicklist_undo.h"
#include "reserve.h"
#include "threshold.h"

#define COUNTED_NODE_BYTES_MAX 8192
#define NODE_COUNT_MAX 65000
#define NODE_FREE_COST 8
#define MATCH_VISITS_MAX THRESHOLD(STEPS, 128u, 3u)

size_t quicklist_node_bytes_max(int fill)
{
    if (fill >= 0)
        return COUNTED_NODE_BYTES_MAX;
    return (size_t)4096 << (fill < -5 ? 4 : -fill - 1);
}

uint32_t quicklist_node_count_max(int fill)
{
    if (fill < 0 || fill > NODE_COUNT_MAX)
        return NODE_COUNT_MAX;
    return fill == 0 ? 1 : (uint32_t)fill;
}

static bool node_has_room(const struct quicklist_node *n, struct slice value, int fill)
{
    if (!n || n->plain || n->count >= quicklist_node_count_max(fill))
        return false;
    return n->bytes + value.len + ELEMENT_OVERHEAD <= quicklist_node_bytes_max(fill) &&
           !listpack_string_is_disputed(value.len);
}

static inline void node_resized(struct quicklist *q, struct quicklist_node *n, size_t bytes)
{
    q->mem_bytes += mem_class_bytes(bytes) - mem_class_bytes(n->bytes);
    n->bytes = bytes;
    n->incompressible = false;
}

/* After n's listpack was changed, with what it counted before. */
static void node_changed(struct quicklist *q, struct quicklist_node *n, int64_t count_delta)
{
    if (n->run_count && count_delta != 0)
        quicklist_run_dissolve(n);
    node_resized(q, n, listpack_bytes(n->data));
    n->count = (uint16_t)((int64_t)n->count + count_delta);
    q->count = (size_t)((int64_t)q->count + count_delta);
}

/* ---- compression around a change ---- */

/* Makes n->data writable. Returns false when out of memory. */
static inline bool node_open(struct quicklist *q, struct quicklist_node *n)
{
    return likely_true(!n->compressed_bytes) || quicklist_node_expand(q, n);
}

/* The same for a position in a listpack, which moves from its buffer into the node. */
static inline bool pos_open(struct quicklist *q, struct quicklist_pos *at)
{
    if (likely_true(!at->node->compressed_bytes) || !at->p)
        return true;
    if (!quicklist_node_expand(q, at->node))
        return false;
    at->p = at->node->data + (at->p - at->buffer);
    return true;
}

/* Prepares a removal from n's listpack. Returns true if it needed the reserve. */
static inline bool removal_begin(struct quicklist *q, struct quicklist_node *n)
{
    bool reserve = !node_open(q, n);
    if (reserve)
        MUST(node_open(q, n));
    node_save(q, n, FROZEN_NODE_DATA);
    return reserve;
}

/* Memory from the reserve is returned even at an end, or pops from many lists would exhaust it. */
static inline void removal_end(struct quicklist *q, struct quicklist_node *n, size_t count,
                               bool reserve)
{
    node_changed(q, n, -(int64_t)count);
    if (reserve)
        quicklist_node_compress(q, n);
    else if (q->depth)
        quicklist_compress_inner(q, n, 1);
}

static inline void ends_update(struct quicklist *q)
{
    if (quicklist_uses_compression(q))
        quicklist_compress_ends(q);
}

/* After an insertion or a replacement in the node after prev, which is NULL for the head. That node
 * may have become three, and its neighbours may have been opened. */
static inline void neighbours_update(struct quicklist *q, struct quicklist_node *prev)
{
    if (q->depth)
        quicklist_compress_inner(q, prev ? prev : q->head, 5);
    ends_update(q);
}

/* ---- changes ---- */

/* Into n's listpack, before p (NULL: at its end). */
static bool node_insert(struct quicklist *q, struct quicklist_node *n, const uint8_t *p,
                        struct slice value)
{
    node_save(q, n, FROZEN_NODE_DATA);
    if (!listpack_insert(&n->data, p, value))
        return false;
    node_changed(q, n, 1);
    return true;
}

/* Returns how many of the values certainly fit into n, which may be NULL. */
static size_t node_room_for(const struct quicklist_node *n, const struct slice *values,
                            size_t count, int fill)
{
    if (!n || n->plain || n->compressed_bytes)
        return 0;
    size_t bytes = n->bytes, bytes_max = quicklist_node_bytes_max(fill);
    size_t count_max = quicklist_node_count_max(fill), fitting = 0;
    for (; fitting < count && n->count + fitting < count_max; fitting++) {
        bytes += values[fitting].len + ELEMENT_OVERHEAD;
        if (bytes > bytes_max || listpack_string_is_disputed(values[fitting].len))
            break;
    }
    return fitting;
}

static size_t push(struct quicklist *q, const struct slice *values, size_t count, bool at_head,
                   int fill)
{
    struct quicklist_node *n = at_head ? q->head : q->tail;
    count = node_room_for(n, values, count, fill);
    if (count == 0) {
        n = quicklist_node_new(values[0], fill);
        if (!n)
            return 0;
        quicklist_node_link(q, n, at_head ? NULL : q->tail);
        ends_update(q);
        return 1;
    }
    node_save(q, n, FROZEN_NODE_DATA);
    bool done = at_head ? listpack_insert_many(&n->data, listpack_first(n->data),
                                               values + count - 1, count, -1)
                        : listpack_insert_many(&n->data, NULL, values, count, 1);
    if (!done)
        return 0;
    node_changed(q, n, (int64_t)count);
    return count;
}

size_t quicklist_push_some(struct quicklist *q, const struct slice *values, size_t count,
                           bool at_head, int fill)
{
    size_t pushed = push(q, values, count, at_head, fill);
    for (size_t i = 0; undo_logs_any() && i < pushed; i++)
        quicklist_note(q, quicklist_undo_add, at_head ? 0 : -1, (struct quicklist_pos){0});
    return pushed;
}

bool quicklist_push(struct quicklist *q, struct slice value, bool at_head, int fill)
{
    return quicklist_push_some(q, &value, 1, at_head, fill) > 0;
}

bool quicklist_append_listpack(struct quicklist *q, uint8_t *lp)
{
    struct quicklist_node *n = calloc(1, sizeof(*n));
    if (!n)
        return false;
    n->data = lp;
    n->bytes = listpack_bytes(lp);
    n->count = (uint16_t)listpack_count(lp);
    quicklist_node_link(q, n, q->tail);
    ends_update(q);
    return true;
}

/* Moves the elements of n from p on to a new node behind it. p is neither NULL nor the first. */
static bool node_split(struct quicklist *q, struct quicklist_node *n, const uint8_t *p)
{
    struct quicklist_node *rest = calloc(1, sizeof(*rest));
    if (!rest)
        return false;
    rest->data = listpack_new();
    if (!rest->data || !listpack_append_from(&rest->data, n->data, p)) {
        free(rest->data);
        free(rest);
        return false;
    }
    rest->bytes = listpack_bytes(rest->data);
    rest->count = (uint16_t)listpack_count(rest->data);
    node_save(q, n, FROZEN_NODE_DATA);
    listpack_delete(&n->data, p, rest->count);
    node_changed(q, n, -(int64_t)rest->count);
    quicklist_node_link(q, rest, n);
    return true;
}

/* Joins small neighbours that splits and deletions left; failing to is harmless. */
static void node_merge_next(struct quicklist *q, struct quicklist_node *n, int fill)
{
    struct quicklist_node *next = n ? n->next : NULL;
    if (!next || n->plain || next->plain ||
        n->bytes + next->bytes > quicklist_node_bytes_max(fill) ||
        (uint32_t)n->count + next->count > quicklist_node_count_max(fill) || !node_open(q, n) ||
        !node_open(q, next))
        return;
    node_save(q, n, FROZEN_NODE_DATA);
    if (!listpack_append_from(&n->data, next->data, listpack_first(next->data)))
        return;
    uint32_t moved = next->count;
    quicklist_node_unlink(q, next);
    node_free(next);
    node_changed(q, n, moved);
}

static bool insert(struct quicklist *q, struct quicklist_pos at, struct slice value, bool after,
                   int fill)
{
    struct quicklist_node *n = at.node;
    const uint8_t *p = at.p; /* insert before it; NULL: at the node's end */
    if (after && !n->plain)
        p = listpack_next(p);
    if (node_has_room(n, value, fill))
        return node_insert(q, n, p, value);
    bool at_start = !after && (n->plain || p == listpack_first(n->data));
    bool at_end = after && (n->plain || !p);
    if (at_end && node_has_room(n->next, value, fill))
        return node_open(q, n->next) &&
               node_insert(q, n->next, listpack_first(n->next->data), value);
    if (at_start && node_has_room(n->prev, value, fill))
        return node_open(q, n->prev) && node_insert(q, n->prev, NULL, value);
    struct quicklist_node *added = quicklist_node_new(value, fill);
    if (!added)
        return false;
    if (!at_start && !at_end && !node_split(q, n, p)) {
        node_free(added);
        return false;
    }
    quicklist_node_link(q, added, at_start ? n->prev : n);
    node_merge_next(q, added, fill);
    node_merge_next(q, added->prev, fill);
    return true;
}

bool quicklist_insert(struct quicklist *q, struct quicklist_pos at, struct slice value, bool after,
                      int fill)
{
    bool noted = undo_logs_any() && undo_log_of(q);
    int64_t index = noted ? quicklist_index_of(q, at) : 0;
    struct quicklist_node *prev = at.node->prev;
    bool done = pos_open(q, &at) && insert(q, at, value, after, fill);
    neighbours_update(q, prev);
    if (noted && done)
        quicklist_note(q, quicklist_undo_add, index < 0 ? index - !after : index + after,
                       (struct quicklist_pos){0});
    return done;
}

static void node_delete(struct quicklist *q, struct quicklist_node *n)
{
    quicklist_node_unlink(q, n);
    if (is_embedded(n->data)) /* the node of a struct list_view */
        listpack_delete(&n->data, listpack_first(n->data), n->count);
    else
        node_free(n);
}

/* Takes the element at `at` out and puts a node of its own in its place. */
static bool replace_by_node(struct quicklist *q, struct quicklist_pos at, struct slice value,
                            int fill)
{
    struct quicklist_node *n = at.node;
    struct quicklist_node *added = quicklist_node_new(value, fill);
    if (!added)
        return false;
    size_t offset = n->plain ? 0 : (size_t)(at.p - n->data);
    const uint8_t *rest = n->plain ? NULL : listpack_next(at.p);
    if (rest && !node_split(q, n, rest)) {
        node_free(added);
        return false;
    }
    quicklist_node_link(q, added, n);
    if (n->count == 1) {
        node_delete(q, n);
    } else {
        node_save(q, n, FROZEN_NODE_DATA);
        listpack_delete(&n->data, n->data + offset, 1);
        node_changed(q, n, -1);
    }
    return true;
}

static bool plain_replace(struct quicklist *q, struct quicklist_node *n, struct slice value)
{
    uint8_t *data = value.len <= n->bytes ? n->data : realloc(n->data, value.len);
    if (!data)
        return false;
    memcpy(data, value.data, value.len);
    n->data = data;
    node_resized(q, n, value.len);
    return true;
}

static bool replace(struct quicklist *q, struct quicklist_pos at, struct slice value, int fill)
{
    struct quicklist_node *n = at.node;
    /* A view takes over a replaced node's data, but would have to copy it for a change in place. */
    if (n->plain && !n->compressed_bytes && value_is_large(value, fill) && !frozen_any(&q->mark) &&
        mem_class_bytes(value.len) == mem_class_bytes(n->bytes))
        return plain_replace(q, n, value);
    /* Within twice its limit a node takes a longer value in place. */
    if (n->plain || value_is_large(value, fill) ||
        n->bytes + value.len + ELEMENT_OVERHEAD > 2 * quicklist_node_bytes_max(fill))
        return replace_by_node(q, at, value, fill);
    node_save(q, n, FROZEN_NODE_DATA);
    if (!listpack_replace(&n->data, at.p, value))
        return false;
    node_changed(q, n, 0);
    return true;
}

bool quicklist_replace(struct quicklist *q, struct quicklist_pos at, struct slice value, int fill)
{
    struct quicklist_node *prev = at.node->prev;
    if (undo_logs_any() && undo_log_of(q))
        quicklist_note(q, quicklist_undo_replace, quicklist_index_of(q, at), at);
    bool done = pos_open(q, &at) && replace(q, at, value, fill);
    neighbours_update(q, prev);
    return done;
}

void quicklist_delete(struct quicklist *q, struct quicklist_pos at)
{
    struct quicklist_node *n = at.node;
    if (undo_logs_any() && undo_log_of(q))
        quicklist_note(q, quicklist_undo_delete, quicklist_index_of(q, at), at);
    if (n->count == 1) {
        node_delete(q, n);
        ends_update(q);
        return;
    }
    ptrdiff_t offset = at.p - quicklist_data(at);
    bool reserve = removal_begin(q, n);
    listpack_delete(&n->data, n->data + offset, 1);
    removal_end(q, n, 1, reserve);
}

void quicklist_trim(struct quicklist *q, bool at_head, size_t count, const struct pace *pace)
{
    uint32_t node_count = q->node_count;
    while (count > 0) {
        struct quicklist_node *n = at_head ? q->head : q->tail;
        uint32_t some = count < n->count ? (uint32_t)count : n->count, cost = NODE_FREE_COST;
        if (undo_logs_any() && undo_log_of(q)) {
            quicklist_note_trim(q, n, at_head, some);
            cost += some + quicklist_node_cost(n);
        }
        if (some == n->count) {
            node_delete(q, n);
        } else {
            bool reserve = removal_begin(q, n);
            listpack_delete(&n->data, listpack_seek(n->data, at_head ? 0 : n->count - some), some);
            removal_end(q, n, some, reserve);
        }
        count -= some;
        pace_step(pace, cost);
    }
    if (q->node_count != node_count)
        ends_update(q);
}

/* Removes the matches of quicklist_delete_equal() from a listpack, unless they are the whole node,
 * and returns their number. *resume is the offset of the next element to compare, or 0. */
static uint32_t matches_delete(struct quicklist *q, struct quicklist_search *s, uint64_t most,
                               size_t *resume)
{
    struct quicklist_node *n = s->at.node;
    /* A compressed node is converted as a whole, so shorter steps would only repeat that. */
    uint32_t visits = n->compressed_bytes ? n->count : MATCH_VISITS_MAX;
    ptrdiff_t offset = s->at.p - quicklist_data(s->at);
    bool reserve = removal_begin(q, n);
    const uint8_t *p = n->data + offset, *lowest = p;
    uint32_t count = 0;
    while (p && visits > 0) {
        quicklist_note_match(q, s, count == 0 ? quicklist_undo_delete : quicklist_undo_delete_more);
        lowest = p < lowest ? p : lowest;
        p = s->forward ? listpack_next(p) : listpack_prev(n->data, p);
        if (++count == most)
            break;
        uint32_t skipped = listpack_skip_unequal(n->data, &p, &s->needle, s->forward, visits - 1);
        s->skipped += skipped;
        visits -= 1 + skipped;
    }
    if (count == n->count)
        return count;
    *resume = p ? (size_t)(p - n->data) : 0;
    listpack_delete_equal(&n->data, lowest, &s->needle, count);
    if (*resume && s->forward)
        *resume -= n->bytes - listpack_bytes(n->data);
    removal_end(q, n, count, reserve);
    return count;
}

uint32_t quicklist_delete_equal(struct quicklist *q, struct quicklist_search *s, uint64_t most)
{
    struct quicklist_node *n = s->at.node, *next = s->forward ? n->next : n->prev;
    uint32_t before = n->count, count = 1;
    size_t resume = 0;
    if (before > 1)
        count = matches_delete(q, s, most, &resume);
    else
        quicklist_note_match(q, s, quicklist_undo_delete);
    if (count == before) {
        node_delete(q, n);
        ends_update(q);
    }
    s->at = quicklist_node_read(resume ? n : next, s->forward ? 0 : -1, s->at.buffer);
    if (resume)
        s->at.p = quicklist_data(s->at) + resume;
    return count;
}
