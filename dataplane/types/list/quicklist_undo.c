#include "quicklist_undo.h"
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
    int64_t index = index_in_node(at);
    if (at.node == q->tail)
        return index - at.node->count;
    for (const struct quicklist_node *n = at.node->prev; n; n = n->prev)
        index += n->count;
    return index;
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

void quicklist_undo_delete(void *object, const struct undo_step *step,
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

void quicklist_note_match(const struct quicklist *q, const struct quicklist_search *s, undo_fn undo)
{
    struct undo_log *l = undo_logs_any() ? undo_log_of(q) : NULL;
    int64_t index = s->forward ? (int64_t)s->skipped : -1 - (int64_t)s->skipped;
    if (l)
        undo_log_add(l,
                     &(struct undo_step){.undo = undo, .number = index, .value = s->needle.text});
}
