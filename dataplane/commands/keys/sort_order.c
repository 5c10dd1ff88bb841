/* Merging runs of doubled length: stable, and can stop anywhere. */
#include <stdlib.h>
#include "sort.h"
#include "handler.h"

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

/* Returns the start of a text as an exact number. Different numbers are ordered as their texts. */
static double text_score(struct slice text)
{
    enum { BYTES = 6 };
    int64_t score = 0;
    for (size_t i = 0; i < BYTES && i < text.len && text.data[i] != 0; i++)
        score |= (int64_t)text.data[i] << 8 * (BYTES - 1 - i);
    return (double)score;
}

static inline bool in_order(const struct sort *s, const struct sort_item *a,
                            const struct sort_item *b)
{
    if (a->score != b->score)
        return (a->score < b->score) != s->descending;
    return compare(s, a, b) <= 0;
}

/* A yield point costs more than a comparison of numbers, so costs add up to this before one. */
#define PACE_COST WORK_LIMIT(32, 1)
#define MOVES_PER_COST 8 /* of pointers, without a comparison */

struct merging {
    struct call *call;
    const struct sort *sort;
    uint32_t cost; /* since the last yield point */
};

static inline void merging_pace(struct merging *m, uint32_t cost)
{
    m->cost += cost;
    if (m->cost >= PACE_COST) {
        call_pace(m->call, m->cost);
        m->cost = 0;
    }
}

static inline bool merging_compare(struct merging *m, const struct sort_item *a,
                                   const struct sort_item *b)
{
    bool ordered = in_order(m->sort, a, b);
    const struct sort_item *first = ordered ? a : b;
    merging_pace(m, m->sort->alpha ? work_cost(first->value.len + first->by.len) : 1);
    return ordered;
}

static inline void merging_move(struct merging *m, struct sort_item **to,
                                struct sort_item *const *from, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        to[i] = from[i];
        if (i % MOVES_PER_COST == MOVES_PER_COST - 1)
            merging_pace(m, 1);
    }
}

/* One pair of runs: from[0 … middle) and from[middle … end). Lists of IDs or times are often sorted
 * already, which one comparison detects. */
static void merge(struct merging *m, struct sort_item **from, struct sort_item **to, size_t middle,
                  size_t end)
{
    size_t a = 0, b = middle;
    if (middle == 1 || middle == end || !merging_compare(m, from[middle - 1], from[middle]))
        while (a < middle && b < end) {
            bool ordered = merging_compare(m, from[a], from[b]);
            *to++ = from[ordered ? a : b];
            a += ordered;
            b += !ordered;
        }
    merging_move(m, to, from + a, middle - a);
    merging_move(m, to + (middle - a), from + b, end - b);
}

bool sort_order(struct call *c, const struct sort *s, struct sort_item **item, size_t count)
{
    struct sort_item **other = malloc((count + 1) * sizeof(*other));
    struct sort_item **from = item, **to = other;
    struct merging m = {.call = c, .sort = s};
    if (!other)
        return false;
    for (size_t i = 0; s->alpha && i < count; i++) {
        item[i]->score = text_score(s->by_pattern ? item[i]->by : item[i]->value);
        merging_pace(&m, 1);
    }
    for (size_t run = 1; run < count; run *= 2) {
        for (size_t at = 0; at < count; at += 2 * run) {
            size_t end = count - at < 2 * run ? count - at : 2 * run;
            merge(&m, from + at, to + at, run < end ? run : end, end);
        }
        struct sort_item **swap = from;
        from = to;
        to = swap;
    }
    if (from != item)
        memcpy(item, from, count * sizeof(*item));
    free(other);
    return true;
}
