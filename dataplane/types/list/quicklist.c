#include "quicklist.h"
#include <stdlib.h>
#include "check.h"
#include "embedded.h"
#include "frozen_hooks.h"
#include "mem.h"
#include "object.h"
#include "object_defrag.h"
#include "quicklist_compress.h"
#include "quicklist_cost.h"
#include "rdb_lzf.h"
#include "reserve.h"
#include "threshold.h"
#include "undo_log.h"

#define COUNTED_NODE_BYTES_MAX 8192
#define ELEMENT_OVERHEAD                                                    \
    8 /* more than encoding and back-length of any element that fits a node \
       */
#define NODE_COUNT_MAX 65000
#define NODE_COPY_BYTES_PER_STEP 1024 /* that cost about as much as one element elsewhere */
#define NODE_FREE_COST 8
#define MATCH_VISITS_MAX THRESHOLD(STEPS, 128u, 3u)
#define RUN_NODES THRESHOLD(NODES, 16u, 2u)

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

static bool value_is_large(struct slice value, int fill)
{
    return value.len + ELEMENT_OVERHEAD + LISTPACK_HEADER_BYTES + 1 >
           quicklist_node_bytes_max(fill);
}

static bool node_has_room(const struct quicklist_node *n, struct slice value, int fill)
{
    if (!n || n->plain || n->count >= quicklist_node_count_max(fill))
        return false;
    return n->bytes + value.len + ELEMENT_OVERHEAD <= quicklist_node_bytes_max(fill);
}

/* A node with one element. */
static struct quicklist_node *node_new(struct slice value, int fill)
{
    struct quicklist_node *n = calloc(1, sizeof(*n));
    if (!n)
        return NULL;
    n->count = 1;
    n->plain = value_is_large(value, fill);
    if (n->plain) {
        n->data = malloc(value.len);
        n->bytes = value.len;
        if (n->data)
            memcpy(n->data, value.data, value.len);
    } else {
        n->data = listpack_new();
        if (n->data && !listpack_append(&n->data, value)) {
            free(n->data);
            n->data = NULL;
        }
        n->bytes = n->data ? listpack_bytes(n->data) : 0;
    }
    if (!n->data) {
        free(n);
        return NULL;
    }
    return n;
}

static void node_free(struct quicklist_node *n)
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

/* Groups the nodes next to a new end node, if enough of them are in no run. */
static void run_form(struct quicklist_node *end)
{
    bool forward = !end->prev;
    struct quicklist_node *first = forward ? end->next : end->prev, *last = end;
    uint32_t count = 0;
    for (unsigned i = 0; i < RUN_NODES; i++) {
        last = forward ? last->next : last->prev;
        if (last->run_count || (count += last->count) > UINT16_MAX)
            return;
    }
    for (struct quicklist_node *n = last; n != end; n = forward ? n->prev : n->next)
        n->run_count = (uint16_t)count;
    first->run_end = last;
    last->run_end = first;
}

static void run_dissolve(struct quicklist_node *n)
{
    while (!n->run_end)
        n = n->prev;
    struct quicklist_node *first = n, *last = n->run_end;
    /* An end does not know which one it is, so this looks for the other one after it. */
    for (unsigned i = 1; n && i < RUN_NODES; i++)
        n = n->next;
    n = n == last ? first : last;
    first->run_end = last->run_end = NULL;
    for (unsigned i = 0; i < RUN_NODES; i++, n = n->next)
        n->run_count = 0;
}

/* Puts n behind after (NULL: at the head) and counts it. */
static void node_link(struct quicklist *q, struct quicklist_node *n, struct quicklist_node *after)
{
    if (after && after->run_count)
        run_dissolve(after);
    node_save(q, after, FROZEN_NODE_LINK);
    node_save(q, n, FROZEN_NODE_ADD);
    n->prev = after;
    n->next = after ? after->next : q->head;
    if (n->prev)
        n->prev->next = n;
    else
        q->head = n;
    if (n->next)
        n->next->prev = n;
    else
        q->tail = n;
    q->node_count++;
    q->count += n->count;
    q->mem_bytes += quicklist_node_mem(n);
    if (q->node_count > 2 * RUN_NODES && (!n->prev || !n->next))
        run_form(n);
}

/* Only node_free() may follow. */
static void node_unlink(struct quicklist *q, struct quicklist_node *n)
{
    if (n->run_count)
        run_dissolve(n);
    node_save(q, n->prev, FROZEN_NODE_LINK);
    node_save(q, n, FROZEN_NODE_FREE);
    if (n->prev)
        n->prev->next = n->next;
    else
        q->head = n->next;
    if (n->next)
        n->next->prev = n->prev;
    else
        q->tail = n->prev;
    if (q->defrag_next == n)
        q->defrag_next = n->prev;
    q->node_count--;
    q->count -= n->count;
    q->mem_bytes -= quicklist_node_mem(n);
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
        run_dissolve(n);
    node_resized(q, n, listpack_bytes(n->data));
    n->count = (uint16_t)((int64_t)n->count + count_delta);
    q->count = (size_t)((int64_t)q->count + count_delta);
}

void quicklist_init(struct quicklist *q)
{
    *q = (struct quicklist){0};
}

bool quicklist_clear_some(struct quicklist *q, uint32_t budget)
{
    /* A node is two allocations, whatever it holds. */
    for (uint32_t done = 0; q->head; done++) {
        if (done >= budget)
            return false;
        struct quicklist_node *n = q->head;
        node_unlink(q, n);
        node_free(n);
    }
    return true;
}

void quicklist_clear(struct quicklist *q)
{
    CHECK(quicklist_clear_some(q, UINT32_MAX));
}

static struct quicklist_node *node_copy(const struct quicklist_node *from)
{
    struct quicklist_node *n = malloc(sizeof(*n));
    struct slice stored = quicklist_node_stored(from);
    uint8_t *data = malloc(stored.len);
    if (!n || !data) {
        free(n);
        free(data);
        return NULL;
    }
    *n = *from;
    n->run_end = NULL;
    n->run_count = 0;
    n->data = data;
    memcpy(data, stored.data, stored.len);
    return n;
}

bool quicklist_copy(const struct quicklist *from, struct quicklist *q, const struct pace *pace)
{
    q->depth = from->depth;
    q->expanded_kb = from->expanded_kb;
    for (const struct quicklist_node *at = from->head; at; at = at->next) {
        struct quicklist_node *n = node_copy(at);
        if (!n)
            return false;
        node_link(q, n, q->tail);
        pace_step(pace, 1 + (uint32_t)(n->bytes / NODE_COPY_BYTES_PER_STEP));
    }
    return true;
}

struct quicklist_pos quicklist_node_read(struct quicklist_node *n, int64_t index, uint8_t *buffer)
{
    struct quicklist_pos at = {n, NULL, buffer};
    if (n && n->compressed_bytes)
        rdb_lzf_expand(quicklist_node_stored(n), buffer, n->bytes);
    if (n && !n->plain)
        at.p = listpack_seek(quicklist_data(at), index);
    return at;
}

struct quicklist_pos quicklist_read(const struct quicklist *q, int64_t index, uint8_t *buffer)
{
    struct quicklist_pos none = {0};
    int64_t count = (int64_t)q->count;
    if (index < 0)
        index += count;
    if (index < 0 || index >= count)
        return none;
    bool forward = index < count / 2;
    struct quicklist_node *n = forward ? q->head : q->tail;
    size_t skip = (size_t)(forward ? index : count - 1 - index);
    while (skip >= n->count)
        n = quicklist_node_pass(n, &skip, forward);
    return quicklist_node_read(n, forward ? (int64_t)skip : -1 - (int64_t)skip, buffer);
}

uint32_t quicklist_skip_unequal(struct quicklist_pos *at, const struct listpack_needle *needle,
                                bool forward, uint32_t most)
{
    uint32_t skipped = 0;
    while (at->node && skipped < most) {
        const struct quicklist_node *n = at->node;
        const uint8_t *data = quicklist_data(*at);
        if (n->plain) {
            if (slice_equal(slice_from(data, n->bytes), needle->text))
                break;
            skipped++;
        } else {
            skipped += listpack_skip_unequal(data, &at->p, needle, forward, most - skipped);
            if (at->p)
                break;
        }
        *at = quicklist_node_read(forward ? n->next : n->prev, forward ? 0 : -1, at->buffer);
    }
    return skipped;
}

/* ---- what takes a change back ---- */

/* Counts from the nearer end of the node, so that a pop does not walk it. */
static int64_t index_in_node(struct quicklist_pos at)
{
    const struct quicklist_node *n = at.node;
    int64_t steps = 0;
    if (n->plain)
        return 0;
    if ((size_t)(at.p - quicklist_data(at)) < n->bytes / 2) {
        for (const uint8_t *p = at.p; (p = listpack_prev(quicklist_data(at), p));)
            steps++;
        return steps;
    }
    for (const uint8_t *p = at.p; p; p = listpack_next(p))
        steps++;
    return n->count - steps;
}

/* Of an element that is nearer to the tail: from the end, as quicklist_read() takes it. */
static int64_t index_of(const struct quicklist *q, struct quicklist_pos at)
{
    int64_t index = index_in_node(at);
    if (at.node == q->tail)
        return index - at.node->count;
    for (const struct quicklist_node *n = at.node->prev; n; n = n->prev)
        index += n->count;
    return index;
}

static void added_undo(void *object, const struct undo_step *step, const struct type_limits *limits)
{
    struct quicklist *q = object;
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    quicklist_delete(q, quicklist_read(q, step->number, buffer));
}

static void replaced_undo(void *object, const struct undo_step *step,
                          const struct type_limits *limits)
{
    struct quicklist *q = object;
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    MUST(quicklist_replace(q, quicklist_read(q, step->number, buffer), step->value,
                           limits->list_listpack_size));
}

/* The element stood at number; who stands there now comes after it, or from the end before it. */
static void deleted_undo(void *object, const struct undo_step *step,
                         const struct type_limits *limits)
{
    struct quicklist *q = object;
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    bool from_end = step->number < 0;
    struct quicklist_pos at; /* sought again for each attempt: a failed one may split a node */
    MUST((at = quicklist_read(q, step->number, buffer)).node
             ? quicklist_insert(q, at, step->value, from_end, limits->list_listpack_size)
             : quicklist_push(q, step->value, from_end, limits->list_listpack_size));
}

/* The same if the next step restores an element of the same node. That step compresses the node,
 * so that it is not compressed again for each element. */
static void deleted_more_undo(void *object, const struct undo_step *step,
                              const struct type_limits *limits)
{
    struct quicklist *q = object;
    uint8_t depth = q->depth;
    uint32_t node_count = q->node_count;
    q->depth = 0;
    deleted_undo(q, step, limits);
    q->depth = depth;
    if (depth && q->node_count != node_count)
        quicklist_compress_ends(q);
}

typedef void (*undo_fn)(void *object, const struct undo_step *step,
                        const struct type_limits *limits);

/* Before the change; at.node NULL: without a value. */
static void element_note(const struct quicklist *q, undo_fn undo, int64_t index,
                         struct quicklist_pos at)
{
    struct undo_log *l = undo_log_of(q);
    char text[NUMBER_TEXT_SIZE];
    if (!l)
        return;
    undo_log_add(
        l, &(struct undo_step){.undo = undo,
                               .number = index,
                               .value = at.node ? quicklist_get(at, text) : slice_from(NULL, 0)});
}

/* Before count elements of n, which is at that end of the list, are trimmed. */
static void trim_note(const struct quicklist *q, struct quicklist_node *n, bool at_head,
                      size_t count)
{
    int64_t index = at_head ? 0 : -1;
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    struct quicklist_pos at = quicklist_node_read(n, index, buffer);
    element_note(q, deleted_undo, index, at);
    while (--count > 0) {
        at = at_head ? quicklist_next(at) : quicklist_prev(at);
        element_note(q, deleted_undo, index, at);
    }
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

static bool push(struct quicklist *q, struct slice value, bool at_head, int fill)
{
    struct quicklist_node *end = at_head ? q->head : q->tail;
    if (node_has_room(end, value, fill) && !end->compressed_bytes)
        return node_insert(q, end, at_head ? listpack_first(end->data) : NULL, value);
    struct quicklist_node *n = node_new(value, fill);
    if (!n)
        return false;
    node_link(q, n, at_head ? NULL : q->tail);
    ends_update(q);
    return true;
}

bool quicklist_push(struct quicklist *q, struct slice value, bool at_head, int fill)
{
    bool done = push(q, value, at_head, fill);
    if (undo_logs_any() && done)
        element_note(q, added_undo, at_head ? 0 : -1, (struct quicklist_pos){0});
    return done;
}

bool quicklist_append_listpack(struct quicklist *q, uint8_t *lp)
{
    struct quicklist_node *n = calloc(1, sizeof(*n));
    if (!n)
        return false;
    n->data = lp;
    n->bytes = listpack_bytes(lp);
    n->count = (uint16_t)listpack_count(lp);
    node_link(q, n, q->tail);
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
    node_link(q, rest, n);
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
    node_unlink(q, next);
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
    struct quicklist_node *added = node_new(value, fill);
    if (!added)
        return false;
    if (!at_start && !at_end && !node_split(q, n, p)) {
        node_free(added);
        return false;
    }
    node_link(q, added, at_start ? n->prev : n);
    node_merge_next(q, added, fill);
    node_merge_next(q, added->prev, fill);
    return true;
}

bool quicklist_insert(struct quicklist *q, struct quicklist_pos at, struct slice value, bool after,
                      int fill)
{
    bool noted = undo_logs_any() && undo_log_of(q);
    int64_t index = noted ? index_of(q, at) : 0;
    struct quicklist_node *prev = at.node->prev;
    bool done = pos_open(q, &at) && insert(q, at, value, after, fill);
    neighbours_update(q, prev);
    if (noted && done)
        element_note(q, added_undo, index < 0 ? index - !after : index + after,
                     (struct quicklist_pos){0});
    return done;
}

static void node_delete(struct quicklist *q, struct quicklist_node *n)
{
    node_unlink(q, n);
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
    struct quicklist_node *added = node_new(value, fill);
    if (!added)
        return false;
    size_t offset = n->plain ? 0 : (size_t)(at.p - n->data);
    const uint8_t *rest = n->plain ? NULL : listpack_next(at.p);
    if (rest && !node_split(q, n, rest)) {
        node_free(added);
        return false;
    }
    node_link(q, added, n);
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
    uint8_t *data = realloc(n->data, value.len);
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
        element_note(q, replaced_undo, index_of(q, at), at);
    bool done = pos_open(q, &at) && replace(q, at, value, fill);
    neighbours_update(q, prev);
    return done;
}

void quicklist_delete(struct quicklist *q, struct quicklist_pos at)
{
    struct quicklist_node *n = at.node;
    if (undo_logs_any() && undo_log_of(q))
        element_note(q, deleted_undo, index_of(q, at), at);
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
            trim_note(q, n, at_head, some);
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

static void match_note(const struct quicklist *q, const struct quicklist_search *s, undo_fn undo)
{
    struct undo_log *l = undo_logs_any() ? undo_log_of(q) : NULL;
    int64_t index = s->forward ? (int64_t)s->skipped : -1 - (int64_t)s->skipped;
    if (l)
        undo_log_add(l,
                     &(struct undo_step){.undo = undo, .number = index, .value = s->needle.text});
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
        match_note(q, s, count == 0 ? deleted_undo : deleted_more_undo);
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
        match_note(q, s, deleted_undo);
    if (count == before) {
        node_delete(q, n);
        ends_update(q);
    }
    s->at = quicklist_node_read(resume ? n : next, s->forward ? 0 : -1, s->at.buffer);
    if (resume)
        s->at.p = quicklist_data(s->at) + resume;
    return count;
}

static void node_validate(struct quicklist_node *n, uint8_t *buffer)
{
    size_t found = 1;
    CHECK(n->count > 0);
    const uint8_t *data = quicklist_data(quicklist_node_read(n, 0, buffer));
    CHECK(n->plain || listpack_validate(slice_from(data, n->bytes), &found));
    CHECK(found == n->count);
}

/* The position is kept in the list, since finding a node by its index takes linear time. c->at
 * bounds the nodes that are still to do, in case the list grows at its head. */
bool quicklist_defrag(struct quicklist *q, struct mover_cursor *c, struct mover *m)
{
    if (!c->begun) {
        q->defrag_next = q->tail;
        c->at = q->node_count;
        c->begun = true;
    }
    while (q->defrag_next && c->at > 0) {
        struct quicklist_node *n = mover_move(m, q->defrag_next);
        *(n->prev ? &n->prev->next : &q->head) = n;
        *(n->next ? &n->next->prev : &q->tail) = n;
        if (n->run_end)
            n->run_end->run_end = n;
        n->data = mover_move(m, n->data);
        q->defrag_next = n->prev;
        c->at--;
        if (!mover_has_budget(m))
            break;
    }
    return !q->defrag_next || c->at == 0;
}

static void runs_validate(const struct quicklist *q)
{
    for (const struct quicklist_node *n = q->head; n; n = n->next) {
        const struct quicklist_node *first = n;
        uint32_t count = n->count;
        if (!n->run_count && !n->run_end)
            continue;
        for (unsigned i = 1; i < RUN_NODES; i++) {
            CHECK(n->next && (n == first || !n->run_end));
            n = n->next;
            CHECK(n->run_count == first->run_count);
            count += n->count;
        }
        CHECK(first->run_end == n && n->run_end == first && count == n->run_count);
    }
}

void quicklist_validate(const struct quicklist *q)
{
    runs_validate(q);
    size_t count = 0, mem = 0;
    uint32_t nodes = 0;
    const struct quicklist_node *prev = NULL;
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    for (struct quicklist_node *n = q->head; n; prev = n, n = n->next) {
        CHECK(n->prev == prev);
        CHECK(!n->compressed_bytes || n->bytes <= (size_t)q->expanded_kb * 1024);
        node_validate(n, buffer);
        count += n->count;
        mem += quicklist_node_mem(n);
        nodes++;
    }
    CHECK(q->tail == prev);
    CHECK(q->count == count);
    CHECK(q->mem_bytes == mem);
    CHECK(q->node_count == nodes);
}
