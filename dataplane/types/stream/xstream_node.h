/* The listpack that holds the entries of one node of a stream, byte for byte as Redis 7.0 has it
 * (RDB and DUMP carry it as it is):
 *
 *   live entries | deleted ones | field count | fields … | 0            the master entry
 *   flags | ms | seq | [field count, field, value … or values …] | elements before this one
 *
 * ms and seq are relative to the node's id. An entry with the fields of the master entry has values
 * only. A deleted entry stays, with a flag. All but fields and values are integers.
 *
 * Functions other than the check rely on a node that was checked, or built here. Owner: whoever
 * holds the object's lock; pointers into a node are void after a change. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "listpack.h"
#include "numbers.h"
#include "pace.h"
#include "rdb_walk.h"
#include "slice.h"

struct xstream_id {
    uint64_t ms, seq;
};

#define XSTREAM_ID_MAX ((struct xstream_id){UINT64_MAX, UINT64_MAX})
#define XSTREAM_ID_ZERO ((struct xstream_id){0, 0})

static inline int xstream_id_compare(struct xstream_id a, struct xstream_id b)
{
    if (a.ms != b.ms)
        return a.ms < b.ms ? -1 : 1;
    /* Not (a > b) - (a < b): GCC 12 for arm64 can compile that as a signed comparison. */
    return a.seq < b.seq ? -1 : a.seq > b.seq;
}

static inline bool xstream_id_is_zero(struct xstream_id id)
{
    return id.ms == 0 && id.seq == 0;
}

#define XSTREAM_ID_TEXT_SIZE 48
/* Formats an ID as commands and replies have it. */
static inline struct slice xstream_id_text(char text[XSTREAM_ID_TEXT_SIZE], struct xstream_id id)
{
    size_t len = format_u64(text, id.ms);
    text[len++] = '-';
    return slice_from(text, len + format_u64(text + len, id.seq));
}

/* The next id, the one before; false: there is none, and it has become the first, or the last. */
bool xstream_id_increment(struct xstream_id *id);
bool xstream_id_decrement(struct xstream_id *id);

/* A node's master entry, looked at once. */
struct xstream_node {
    const uint8_t *lp;
    struct xstream_id id;
    uint64_t live, deleted, field_count;
    const uint8_t *fields; /* NULL when there is none */
    const uint8_t *end;    /* the last element of the master entry */
};
void xstream_node_open(struct xstream_node *n, const uint8_t *lp, struct xstream_id id,
                       const struct pace *pace);

/* Its numbers alone. */
struct xstream_counts {
    uint64_t live, deleted, fields;
};
struct xstream_counts xstream_node_counts(const uint8_t *lp);
/* Returns true if the node has no live entry. */
bool xstream_node_is_empty(const uint8_t *lp);

struct xstream_entry {
    struct xstream_id id;
    uint64_t field_count;
    const uint8_t *flags;        /* where it begins */
    const uint8_t *items;        /* values, or fields and values; what is behind them without any */
    const uint8_t *shared_names; /* fields of the master entry; NULL: it has its own */
    bool deleted;
};
/* The entry behind the element `end` that ends the master entry or another; the element that ends
 * it, or NULL: there is none. */
const uint8_t *xstream_node_next(const struct xstream_node *n, const uint8_t *end,
                                 struct xstream_entry *e, const struct pace *pace);
/* The entry that the element `end` ends; the one that ends the entry before it, or that the master
 * entry ends with. */
const uint8_t *xstream_node_prev(const struct xstream_node *n, const uint8_t *end,
                                 struct xstream_entry *e, const struct pace *pace);
/* Searches the entries after the element *end for the live one with this ID. Moves *end past it,
 * or, if there is none, to just before the first live entry with a higher ID. */
bool xstream_node_find(const struct xstream_node *n, const uint8_t **end, struct xstream_id id,
                       struct xstream_entry *e, const struct pace *pace);
/* The id of the last entry, deleted or not. False: there is no entry. */
bool xstream_node_last_id(const struct xstream_node *n, struct xstream_id *id,
                          const struct pace *pace);

/* All fields of an entry with their values. */
struct xstream_field {
    struct slice name, value;
    char name_text[NUMBER_TEXT_SIZE], value_text[NUMBER_TEXT_SIZE];
};
struct xstream_fields {
    const uint8_t *name, *item;
    uint64_t left;
};

static inline void xstream_fields_init(struct xstream_fields *it, const struct xstream_entry *e)
{
    *it = (struct xstream_fields){e->shared_names, e->items, e->field_count};
}

static inline bool xstream_fields_next(struct xstream_fields *it, struct xstream_field *f)
{
    if (it->left == 0)
        return false;
    it->left--;
    if (it->name)
        f->name = listpack_take(&it->name, f->name_text);
    else
        f->name = listpack_take(&it->item, f->name_text);
    f->value = listpack_take(&it->item, f->value_text);
    return true;
}

/* ---- changing; false: no memory, nothing was changed ---- */

/* pairs: count fields, each followed by its value. */
struct xstream_pairs {
    const struct slice *words;
    size_t count;
};
/* A node without entries whose fields are those of pairs; NULL: no memory. */
uint8_t *xstream_node_new(struct xstream_pairs pairs, const struct pace *pace);
bool xstream_node_append(uint8_t **lp, const struct xstream_node *n, struct xstream_id id,
                         struct xstream_pairs pairs, const struct pace *pace);
/* Flags one live entry as deleted, or the first count live ones. */
bool xstream_node_delete(uint8_t **lp, const struct xstream_node *n, const uint8_t *flags);
bool xstream_node_delete_first(uint8_t **lp, const struct xstream_node *n, uint64_t count,
                               const struct pace *pace);

/* ---- untrusted nodes ---- */

/* Takes the elements of a listpack in turn, as a walk over it finds them. In the end the live
 * entries are in strictly ascending order, from first to last, and as many as the master entry
 * says. */
struct xstream_check {
    struct xstream_id id, first, last; /* of the node; of live entries, when there are any */
    uint64_t live, deleted, field_count;
    uint64_t found_live, found_deleted;
    uint64_t left, elements; /* of the entry: items still to come, elements so far */
    struct xstream_id entry;
    uint8_t due;
    uint8_t flags;
};
void xstream_check_init(struct xstream_check *c, struct xstream_id id);
/* The next one of the listpack. False: invalid. */
bool xstream_check_element(struct xstream_check *c, const uint8_t *element);
bool xstream_check_end(const struct xstream_check *c);
