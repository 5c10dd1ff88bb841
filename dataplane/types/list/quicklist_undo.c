#include "quicklist_undo.h"
#include <string.h>
#include "object.h"
#include "quicklist_compress.h"
#include "reserve.h"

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

int64_t quicklist_index_of(const struct quicklist *q, struct quicklist_pos at)
{
    int64_t from_head = index_in_node(at), from_tail = from_head - at.node->count;
    const struct quicklist_node *left = at.node, *right = at.node;
    while (left != q->head && right != q->tail) {
        left = left->prev;
        right = right->next;
        from_head += left->count;
        from_tail -= right->count;
    }
    return right == q->tail ? from_tail : from_head;
}

void quicklist_undo_add(void *object, const struct undo_step *step,
                        const struct type_limits *limits)
{
    struct quicklist *q = object;
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    quicklist_delete(q, quicklist_read(q, step->number, buffer));
}

void quicklist_undo_replace(void *object, const struct undo_step *step,
                            const struct type_limits *limits)
{
    struct quicklist *q = object;
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    MUST(quicklist_replace(q, quicklist_read(q, step->number, buffer), step->value,
                           limits->list_listpack_size));
}

/* Where the rollback of a search has last inserted an element. The steps of one search are undone
 * consecutively and share a cursor, so together they walk the list once. */
struct quicklist_cursor {
    struct quicklist_node *node; /* NULL before the first insertion */
    size_t first;                /* the index of the node's first element */
    size_t index, offset;        /* of one element in the node's listpack; offset 0: of none */
};

/* Moves the cursor to the element at index, which must exist, and returns its position. */
static struct quicklist_pos cursor_seek(const struct quicklist *q, struct quicklist_cursor *c,
                                        size_t index, uint8_t *buffer)
{
    if (!c->node && index < q->count / 2)
        *c = (struct quicklist_cursor){.node = q->head};
    else if (!c->node)
        *c = (struct quicklist_cursor){.node = q->tail, .first = q->count - q->tail->count};
    for (; index < c->first; c->offset = 0) {
        c->node = c->node->prev;
        c->first -= c->node->count;
    }
    for (; index >= c->first + c->node->count; c->offset = 0) {
        c->first += c->node->count;
        c->node = c->node->next;
    }
    bool resumes = c->offset && !c->node->plain && c->index < c->first + c->node->count;
    struct quicklist_pos at =
        quicklist_node_read(c->node, resumes ? 0 : (int64_t)(index - c->first), buffer);
    if (resumes) {
        at.p = quicklist_data(at) + c->offset;
        for (; c->index < index; c->index++)
            at.p = listpack_next(at.p);
        for (; c->index > index; c->index--)
            at.p = listpack_prev(quicklist_data(at), at.p);
    }
    c->index = index;
    c->offset = at.p ? (size_t)(at.p - quicklist_data(at)) : 0;
    return at;
}

/* Inserts the step's value. Returns false when out of memory; the cursor is valid either way. */
static bool cursor_insert(struct quicklist *q, struct quicklist_cursor *c,
                          const struct undo_step *step, int fill, uint8_t *buffer)
{
    bool from_end = step->number < 0;
    size_t index = (size_t)step->number + (from_end ? q->count : 0);
    if (index >= q->count) {
        c->node = NULL;
        return quicklist_push(q, step->value, from_end, fill);
    }
    struct quicklist_pos at = cursor_seek(q, c, index, buffer);
    /* The insertion may split the node, or merge and free it, but it never frees the previous one.
     * Unless that one grows, its successor keeps the elements before index at their offsets. */
    struct quicklist_node *prev = at.node->prev;
    uint32_t prev_count = prev ? prev->count : 0;
    bool done = quicklist_insert(q, at, step->value, from_end, fill);
    if (prev && prev->count != prev_count)
        *c = (struct quicklist_cursor){.node = prev, .first = c->first - prev_count};
    else
        c->node = prev ? prev->next : q->head;
    return done;
}

void quicklist_undo_delete(void *object, const struct undo_step *step,
                           const struct type_limits *limits)
{
    struct quicklist *q = object;
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    struct quicklist_cursor own = {0}, *cursor = &own;
    if (step->name.len > 0)
        memcpy(&cursor, step->name.data, sizeof(cursor));
    MUST(cursor_insert(q, cursor, step, limits->list_listpack_size, buffer));
}

void quicklist_undo_delete_more(void *object, const struct undo_step *step,
                                const struct type_limits *limits)
{
    struct quicklist *q = object;
    uint8_t depth = q->depth;
    uint32_t node_count = q->node_count;
    q->depth = 0;
    quicklist_undo_delete(q, step, limits);
    q->depth = depth;
    if (depth && q->node_count != node_count)
        quicklist_compress_ends(q);
}

void quicklist_note(const struct quicklist *q, undo_fn undo, int64_t index, struct quicklist_pos at)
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

void quicklist_note_trim(const struct quicklist *q, struct quicklist_node *n, bool at_head,
                         size_t count)
{
    int64_t index = at_head ? 0 : -1;
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    struct quicklist_pos at = quicklist_node_read(n, index, buffer);
    quicklist_note(q, quicklist_undo_delete, index, at);
    while (--count > 0) {
        at = at_head ? quicklist_next(at) : quicklist_prev(at);
        quicklist_note(q, quicklist_undo_delete, index, at);
    }
}

void quicklist_note_match(const struct quicklist *q, struct quicklist_search *s, undo_fn undo)
{
    struct undo_log *l = undo_logs_any() ? undo_log_of(q) : NULL;
    int64_t index = s->forward ? (int64_t)s->skipped : -1 - (int64_t)s->skipped;
    if (!l)
        return;
    if (!s->undo_cursor) {
        s->undo_cursor = scratch_alloc(l->scratch, sizeof(*s->undo_cursor));
        *s->undo_cursor = (struct quicklist_cursor){0};
    }
    undo_log_add(l, &(struct undo_step){.undo = undo,
                                        .number = index,
                                        .name = slice_from(&s->undo_cursor, sizeof(s->undo_cursor)),
                                        .value = s->needle.text});
}
