/* SORT in its parts: the words of the command, patterns that name other keys (sort_args.c), order
 * (sort_order.c), and the command (sort.c).
 *
 * BY and GET patterns name keys that are not among the arguments. All that SORT reads is of one
 * instant: a small one runs twice, first to find out which slots it needs, then with their locks
 * (call_find_begin()); others, and one whose elements have changed in between, claim the whole
 * keyspace. Values are looked at where they are, which is safe as long as the locks or the claim
 * are held. */
#pragma once
#include "handler.h"

/* "prefix*suffix->field": the key prefix, element, suffix; its field where there is one. */
struct sort_pattern {
    enum {
        PATTERN_SELF /* "#" */,
        PATTERN_NOTHING /* no '*' */,
        PATTERN_STRING,
        PATTERN_HASH
    } kind;
    struct slice prefix, suffix, field;
};

struct sort {
    bool alpha, descending, keep_order;
    bool by_pattern; /* by is in force */
    bool store;      /* to the call's last key */
    struct sort_pattern by;
    struct sort_pattern *get; /* owned */
    uint32_t get_count;
    int64_t first, count; /* LIMIT; count -1: all */
};

struct sort_item {
    struct slice value;
    struct slice by; /* what a BY pattern with ALPHA found; data NULL: nothing */
};

/* What is sorted. Rows with different keys are ordered without reading their items. */
struct sort_row {
    uint64_t key; /* from sort_number_key(), or SORT_KEY_UNKNOWN */
    const struct sort_item *item;
};
#define SORT_KEY_UNKNOWN 0

/* Returns a key that is ordered as the number, which must not be NaN. */
static inline uint64_t sort_number_key(double number)
{
    const uint64_t sign = UINT64_C(1) << 63;
    uint64_t bits;
    memcpy(&bits, &number, sizeof(bits));
    return bits & sign ? -bits : bits | sign; /* the same for -0 and 0 */
}

/* A yield point costs more than a short element, so costs add up to this before one. */
#define SORT_PACE_COST WORK_LIMIT(16, 1)

/* ---- sort_args.c ---- */
/* False: an error was replied. Else, or not, free(s->get). */
bool sort_parse(struct call *c, bool read_only, struct sort *s);
/* The key that the pattern names for an element, written as far as there is room; its length. */
size_t sort_pattern_name(const struct sort_pattern *p, struct slice element, uint8_t *to,
                         size_t room);
/* The number that SORT takes an element for; false: none. */
bool sort_score(struct slice text, double *score);

/* ---- sort_order.c ---- */
/* Orders the rows as s says, with yield points; equal ones stay in their order. Only a numeric sort
 * needs keys. Returns false when out of memory. */
bool sort_order(struct call *c, const struct sort *s, struct sort_row *rows, size_t count);
