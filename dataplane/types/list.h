/* A list: a quicklist, whatever its size. Its encoding is the one that Redis 7.4 would use: a
 * listpack until it outgrows one node, and again once it has shrunk to half of one. The functions
 * that track the encoding take list-max-listpack-size as fill.
 *
 * Owner: whoever holds the key's lock. */
#pragma once
#include "object.h"
#include "quicklist.h"

struct list {
    struct quicklist elements;
};

/* NULL: no memory. */
struct list *list_new(void);
void list_free(struct list *l);
bool list_free_some(struct list *l, uint32_t budget);

size_t list_count(const struct list *l);
size_t list_node_count(const struct list *l);
size_t list_mem_bytes(const struct list *l);
/* A copy; NULL: no memory. */
struct list *list_copy(const struct list *l, const struct pace *pace);

static inline enum obj_encoding list_encoding(const struct list *l)
{
    return l->elements.outgrown ? ENC_QUICKLIST : ENC_LISTPACK;
}
/* Updates the encoding before count values are added. */
void list_encoding_grow(struct list *l, const struct slice *values, size_t count, int fill);
/* Updates the encoding after elements were removed or replaced. */
void list_encoding_shrink(struct list *l, int fill);
/* Sets the encoding of a list that was built or loaded as a whole. */
void list_encoding_select(struct list *l, int fill);
