#include "list.h"
#include <stdlib.h>
#include "check.h"
#include "mem.h"
#include "undo_log.h"

struct list *list_new(void)
{
    struct list *l = malloc(sizeof(*l));
    if (l)
        quicklist_init(&l->elements);
    return l;
}

bool list_free_some(struct list *l, uint32_t budget)
{
    if (!quicklist_clear_some(&l->elements, budget))
        return false;
    free(l);
    return true;
}

void list_free(struct list *l)
{
    CHECK(list_free_some(l, UINT32_MAX));
}

size_t list_count(const struct list *l)
{
    return l->elements.count;
}

size_t list_node_count(const struct list *l)
{
    return l->elements.node_count;
}

size_t list_mem_bytes(const struct list *l)
{
    return mem_class_bytes(sizeof(*l)) + l->elements.mem_bytes;
}

struct list *list_copy(const struct list *l, const struct pace *pace)
{
    struct list *copy = list_new();
    if (copy && !quicklist_copy(&l->elements, &copy->elements, pace)) {
        list_free(copy);
        return NULL;
    }
    if (copy)
        copy->elements.outgrown = l->elements.outgrown;
    return copy;
}

static void outgrown_undo(void *object, const struct undo_step *step,
                          const struct type_limits *limits)
{
    ((struct list *)object)->elements.outgrown = step->number;
}

static void outgrown_set(struct list *l, bool outgrown)
{
    struct undo_log *log = undo_log_of(l);
    if (log)
        undo_log_add(log, &(struct undo_step){.undo = outgrown_undo, .number = !outgrown});
    l->elements.outgrown = outgrown;
}

void list_encoding_grow(struct list *l, const struct slice *values, size_t count, int fill)
{
    const struct quicklist *q = &l->elements;
    if (q->outgrown)
        return;
    bool too_many = q->count + count > quicklist_node_count_max(fill);
    size_t bytes = LISTPACK_EMPTY_BYTES;
    /* There can be a second node, because a node keeps some bytes in reserve. */
    for (const struct quicklist_node *n = q->head; n && !too_many; n = n->next)
        bytes += n->plain ? n->bytes : n->bytes - LISTPACK_EMPTY_BYTES;
    for (size_t i = 0; i < count && !too_many; i++)
        bytes += values[i].len;
    if (too_many || bytes > quicklist_node_bytes_max(fill))
        outgrown_set(l, true);
}

static bool is_one_listpack(const struct quicklist *q)
{
    return q->node_count == 1 && !q->head->plain;
}

void list_encoding_shrink(struct list *l, int fill)
{
    const struct quicklist *q = &l->elements;
    if (!q->outgrown || q->node_count > 1)
        return;
    /* An emptied list counts too, so that the rollback of a script restores its encoding. */
    if (q->count == 0 ||
        (is_one_listpack(q) && (fill < 0 ? q->head->bytes <= quicklist_node_bytes_max(fill) / 2
                                         : q->count <= quicklist_node_count_max(fill) / 2)))
        outgrown_set(l, false);
}

void list_encoding_select(struct list *l, int fill)
{
    l->elements.outgrown = !is_one_listpack(&l->elements);
    list_encoding_grow(l, NULL, 0, fill);
}
