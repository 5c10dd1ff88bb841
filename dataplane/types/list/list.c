#include "list.h"
#include <stdlib.h>
#include "check.h"
#include "mem.h"
#include "undo_log.h"

/* About what the allocations of a struct list add to its listpack. */
#define SPARE_BYTES_KEPT 128
#define REFIT_BYTES_MAX (EMBEDDED_BYTES_MAX / 4)

struct list *list_new(void)
{
    struct list *l = malloc(sizeof(*l));
    if (l)
        quicklist_init(&l->elements);
    return l;
}

bool list_free_some(void *object, uint32_t budget)
{
    if (is_embedded(object))
        return true;
    struct list *l = object;
    if (!quicklist_clear_some(&l->elements, budget))
        return false;
    free(l);
    return true;
}

void list_free(struct list *l)
{
    CHECK(list_free_some(l, UINT32_MAX));
}

size_t list_node_count(const void *object)
{
    return is_embedded(object) ? 1 : ((const struct list *)object)->elements.node_count;
}

size_t list_mem_bytes(const void *object)
{
    if (is_embedded(object))
        return 0;
    const struct list *l = object;
    return mem_class_bytes(sizeof(*l)) + l->elements.mem_bytes;
}

size_t list_expanded_bytes(const void *object)
{
    struct list_view view;
    const struct quicklist *q = list_elements(object, &view);
    return list_mem_bytes(object) + (size_t)q->node_count * q->expanded_kb * 1024;
}

struct list *list_copy(const void *object, const struct pace *pace)
{
    struct list_view view;
    const struct quicklist *q = list_elements(object, &view);
    struct list *copy = list_new();
    if (copy && q->count > 0 && !quicklist_copy(q, &copy->elements, pace)) {
        list_free(copy);
        return NULL;
    }
    if (copy)
        copy->elements.outgrown = q->outgrown;
    return copy;
}

static bool is_one_listpack(const struct quicklist *q)
{
    return q->node_count == 1 && !q->head->plain;
}

const uint8_t *list_listpack(const void *object)
{
    if (is_embedded(object))
        return object;
    const struct quicklist *q = &((const struct list *)object)->elements;
    return !q->outgrown && is_one_listpack(q) && !q->head->compressed_bytes ? q->head->data : NULL;
}

bool list_should_refit(const void *object)
{
    if (is_embedded(object))
        return embedded_room(object) > 2 * embedded_bytes(object) + SPARE_BYTES_KEPT;
    const uint8_t *lp = list_listpack(object);
    return lp && listpack_bytes(lp) <= REFIT_BYTES_MAX;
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

void list_encoding_shrink(void *object, int fill)
{
    if (is_embedded(object))
        return;
    struct list *l = object;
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

void list_validate(const void *object)
{
    if (is_embedded(object))
        CHECK(embedded_form(object) != EMBEDDED_FORWARDED &&
              listpack_validate(slice_from(object, embedded_bytes(object)), NULL));
    else
        quicklist_validate(&((const struct list *)object)->elements);
}
