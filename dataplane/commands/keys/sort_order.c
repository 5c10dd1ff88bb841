/* Merging runs of doubled length: stable, and can stop anywhere. */
#include <stdlib.h>
#include "sort.h"

static int compare_bytes(struct slice a, struct slice b)
{
    size_t len = a.len < b.len ? a.len : b.len;
    int order = len > 0 ? memcmp(a.data, b.data, len) : 0;
    return order ? order : (a.len > b.len) - (a.len < b.len);
}

/* Without STORE texts are compared as strcoll() does, here in the C locale: up to a zero byte. */
static int compare_texts(const struct sort *s, struct slice a, struct slice b)
{
    if (!s->store) {
        a.len = strnlen((const char *)a.data, a.len);
        b.len = strnlen((const char *)b.data, b.len);
    }
    return compare_bytes(a, b);
}

static int compare(const struct sort *s, const struct sort_item *a, const struct sort_item *b)
{
    int order;
    if (!s->alpha)
        order = compare_bytes(a->value, b->value); /* their scores are equal */
    else if (!s->by_pattern)
        order = compare_texts(s, a->value, b->value);
    else if (!a->by.data || !b->by.data)
        order = (a->by.data != NULL) - (b->by.data != NULL);
    else
        order = compare_texts(s, a->by, b->by);
    return s->descending ? -order : order;
}

/* Returns the start of a text, up to a zero byte. Different keys are ordered as their texts. */
static uint64_t text_key(struct slice text)
{
    uint64_t key = 0;
    for (size_t i = 0; i < sizeof(key) && i < text.len && text.data[i] != 0; i++)
        key |= (uint64_t)text.data[i] << 8 * (sizeof(key) - 1 - i);
    return key;
}

#define ROWS_PER_COST WORK_LIMIT(8, 1) /* that are moved, or compared by their keys */
#define PACE_ROWS ((size_t)SORT_PACE_COST * ROWS_PER_COST)

struct merging {
    struct call *call;
    const struct sort *sort;
    size_t rows; /* the work since the last yield point */
};

static inline void merging_pace(struct merging *m, size_t rows)
{
    m->rows += rows;
    if (m->rows >= PACE_ROWS) {
        call_pace(m->call, (uint32_t)(m->rows / ROWS_PER_COST));
        m->rows = 0;
    }
}

static bool tie_is_ordered(struct merging *m, const struct sort_item *a, const struct sort_item *b)
{
    bool ordered = compare(m->sort, a, b) <= 0;
    const struct sort_item *first = ordered ? a : b;
    merging_pace(m, (size_t)work_cost(first->value.len + first->by.len) * ROWS_PER_COST);
    return ordered;
}

static inline bool is_ordered(struct merging *m, const struct sort_row *a, const struct sort_row *b)
{
    if (likely_false(a->key == b->key))
        return tie_is_ordered(m, a->item, b->item);
    return a->key < b->key;
}

static inline void rows_move(struct merging *m, struct sort_row *to, const struct sort_row *from,
                             const struct sort_row *end)
{
    while (from < end) {
        size_t count = 0;
        do
            *to++ = *from++;
        while (++count < PACE_ROWS && from < end);
        merging_pace(m, count);
    }
}

/* Merges the run from a to b with the run from b to end. The choice of a row needs no branch. */
static inline void merge(struct merging *m, struct sort_row *to, const struct sort_row *a,
                         const struct sort_row *b, const struct sort_row *end)
{
    const struct sort_row *middle = b;
    bool overlaps = middle < end && (a + 1 == middle || !is_ordered(m, middle - 1, middle));
    while (overlaps && a < middle && b < end) {
        size_t steps = 0;
        do {
            size_t takes_a = is_ordered(m, a, b);
            *to++ = b[(a - b) & -(ptrdiff_t)takes_a];
            a += takes_a;
            b += 1 - takes_a;
        } while (++steps < PACE_ROWS && a < middle && b < end);
        merging_pace(m, steps);
    }
    rows_move(m, to, a, middle);
    rows_move(m, to + (middle - a), b, end);
}

/* Sets the keys so that they must ascend. Returns true if the rows are in order already, as lists
 * of IDs or times often are. */
static bool keys_prepare(struct merging *m, struct sort_row *rows, size_t count)
{
    const struct sort *s = m->sort;
    bool ordered = true;
    for (size_t i = 0; i < count; i++) {
        if (s->alpha)
            rows[i].key = text_key(s->by_pattern ? rows[i].item->by : rows[i].item->value);
        if (s->descending)
            rows[i].key = ~rows[i].key;
        ordered = ordered && (i == 0 || is_ordered(m, &rows[i - 1], &rows[i]));
        merging_pace(m, s->alpha ? ROWS_PER_COST : 1);
    }
    return ordered;
}

bool sort_order(struct call *c, const struct sort *s, struct sort_row *rows, size_t count)
{
    struct merging m = {.call = c, .sort = s};
    if (keys_prepare(&m, rows, count))
        return true;
    struct sort_row *other = malloc(count * sizeof(*other)), *from = rows, *to = other;
    if (!other)
        return false;
    for (size_t run = 1; run < count; run *= 2) {
        for (size_t at = 0; at < count; at += 2 * run) {
            size_t end = count - at < 2 * run ? count : at + 2 * run;
            size_t middle = end - at < run ? end : at + run;
            merge(&m, to + at, from + at, from + middle, from + end);
        }
        struct sort_row *swap = from;
        from = to;
        to = swap;
    }
    if (from != rows)
        rows_move(&m, rows, from, from + count);
    free(other);
    return true;
}
