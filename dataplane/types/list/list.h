/* A list. Its encoding is the one that Redis 7.4 would use: a listpack until it outgrows one node,
 * and again once it has shrunk to half of one. The functions that track the encoding take
 * list-max-listpack-size as fill.
 *
 * A list object is either a struct list, or a listpack that is embedded in the key's entry
 * (ADR 20). Functions with a parameter named object accept both. Unlike other embedded blocks, a
 * list is never forwarded: a command replaces the entry before the list outgrows it.
 *
 * Owner: whoever holds the key's lock. */
#pragma once
#include "embedded.h"
#include "object.h"
#include "quicklist.h"

struct list {
    struct quicklist elements;
};

/* Presents an embedded list as a quicklist of one node. */
struct list_view {
    struct quicklist elements;
    struct quicklist_node node;
};

/* Returns the elements of a list. For an embedded one they are valid as long as view is, and may be
 * added to only while the entry has room and the node is within the limits of fill. */
static inline struct quicklist *list_elements(const void *object, struct list_view *view)
{
    void *data = (void *)(uintptr_t)object; // NOLINT(performance-no-int-to-ptr)
    if (!is_embedded(object))
        return &((struct list *)data)->elements;
    struct quicklist_node *n = &view->node;
    *n = (struct quicklist_node){
        .data = data, .bytes = listpack_bytes(data), .count = (uint16_t)listpack_count_up_to(data)};
    view->elements = (struct quicklist){.head = n, .tail = n, .count = n->count, .node_count = 1};
    return &view->elements;
}

/* NULL: no memory. */
struct list *list_new(void);
void list_free(struct list *l);
bool list_free_some(void *object, uint32_t budget);

static inline size_t list_count(const void *object)
{
    return is_embedded(object) ? listpack_count(object)
                               : ((const struct list *)object)->elements.count;
}

size_t list_node_count(const void *object);
size_t list_mem_bytes(const void *object);
size_t list_expanded_bytes(const void *object); /* see object_expanded_bytes() */
/* A copy; NULL: no memory. */
struct list *list_copy(const void *object, const struct pace *pace);

/* Returns the list's only listpack, or NULL if it has another structure or encoding. */
const uint8_t *list_listpack(const void *object);
/* Returns true if a list that has shrunk should get a new entry. The thresholds are far below those
 * of growth, so that a queue whose length varies a little stays where it is. */
bool list_should_refit(const void *object);

static inline enum obj_encoding list_encoding(const void *object)
{
    bool outgrown = !is_embedded(object) && ((const struct list *)object)->elements.outgrown;
    return outgrown ? ENC_QUICKLIST : ENC_LISTPACK;
}
/* Updates the encoding before count values are added. */
void list_encoding_grow(struct list *l, const struct slice *values, size_t count, int fill);
/* Updates the encoding after elements were removed or replaced. */
void list_encoding_shrink(void *object, int fill);
/* Sets the encoding of a list that was built or loaded as a whole. */
void list_encoding_select(struct list *l, int fill);

/* Checks the invariants, for tests. */
void list_validate(const void *object);
