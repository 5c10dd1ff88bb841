#include "xstream_node.h"
#include <stdlib.h>
#include "check.h"

enum { FLAG_DELETED = 1, FLAG_SAME_FIELDS = 2 };

/* Elements of an entry beside its fields and values: flags, ms, seq; and the number of fields. */
#define ELEMENTS_SAME 3
#define ELEMENTS_OWN 4

/* So many elements are walked over between two calls of pace. */
#define PACE_ELEMENTS 64

bool xstream_id_increment(struct xstream_id *id)
{
    if (++id->seq != 0)
        return true;
    return ++id->ms != 0;
}

bool xstream_id_decrement(struct xstream_id *id)
{
    if (id->seq-- != 0)
        return true;
    return id->ms-- != 0;
}

static int64_t number_at(const uint8_t *p)
{
    int64_t number;
    CHECK(p && listpack_get_i64(p, &number));
    return number;
}

/* Returns the integer at *p, and moves *p to the next element or the end marker. */
static inline int64_t number_take(const uint8_t **p)
{
    const uint8_t *at = *p;
    if (likely_true(at[0] <= INT8_MAX)) { /* the value itself, and its back-length */
        *p = at + 2;
        return at[0];
    }
    *p = listpack_skip(at);
    return number_at(at);
}

static inline const uint8_t *skip(const uint8_t *p, uint64_t count, const struct pace *pace)
{
    for (uint64_t i = 1; i <= count; i++) {
        p = listpack_skip(p);
        if (i % PACE_ELEMENTS == 0)
            pace_step(pace, PACE_ELEMENTS);
    }
    return p;
}

void xstream_node_open(struct xstream_node *n, const uint8_t *lp, struct xstream_id id,
                       const struct pace *pace)
{
    const uint8_t *p = lp + LISTPACK_HEADER_BYTES;
    n->lp = lp;
    n->id = id;
    n->live = (uint64_t)number_take(&p);
    n->deleted = (uint64_t)number_take(&p);
    n->field_count = (uint64_t)number_take(&p);
    n->fields = n->field_count > 0 ? p : NULL;
    n->end = skip(p, n->field_count, pace);
}

struct xstream_counts xstream_node_counts(const uint8_t *lp)
{
    const uint8_t *p = lp + LISTPACK_HEADER_BYTES;
    struct xstream_counts counts;
    counts.live = (uint64_t)number_take(&p);
    counts.deleted = (uint64_t)number_take(&p);
    counts.fields = (uint64_t)number_take(&p);
    return counts;
}

bool xstream_node_is_empty(const uint8_t *lp)
{
    const uint8_t *p = lp + LISTPACK_HEADER_BYTES;
    return number_take(&p) == 0;
}

/* The entry that begins at flags; the element that ends it stays to be found. */
static inline void entry_read(const struct xstream_node *n, const uint8_t *flags,
                              struct xstream_entry *e)
{
    const uint8_t *p = flags;
    int64_t bits = number_take(&p);
    e->flags = flags;
    e->deleted = bits & FLAG_DELETED;
    e->id.ms = n->id.ms + (uint64_t)number_take(&p);
    e->id.seq = n->id.seq + (uint64_t)number_take(&p);
    bool same = bits & FLAG_SAME_FIELDS;
    e->shared_names = same ? n->fields : NULL;
    e->field_count = same ? n->field_count : (uint64_t)number_take(&p);
    e->items = p;
}

const uint8_t *xstream_node_next(const struct xstream_node *n, const uint8_t *end,
                                 struct xstream_entry *e, const struct pace *pace)
{
    (void)number_take(&end);
    if (listpack_is_end(end))
        return NULL;
    entry_read(n, end, e);
    return skip(e->items, e->shared_names ? e->field_count : 2 * e->field_count, pace);
}

bool xstream_node_find(const struct xstream_node *n, const uint8_t **end, struct xstream_id id,
                       struct xstream_entry *e, const struct pace *pace)
{
    const uint8_t *next;
    while ((next = xstream_node_next(n, *end, e, pace))) {
        int order = e->deleted ? -1 : xstream_id_compare(e->id, id);
        if (order > 0)
            return false;
        *end = next;
        if (order == 0)
            return true;
        pace_step(pace, 1);
    }
    return false;
}

const uint8_t *xstream_node_prev(const struct xstream_node *n, const uint8_t *end,
                                 struct xstream_entry *e, const struct pace *pace)
{
    int64_t elements = number_at(end);
    const uint8_t *p = end;
    for (int64_t i = 1; i <= elements; i++) {
        p = listpack_prev(n->lp, p);
        if (i % PACE_ELEMENTS == 0)
            pace_step(pace, PACE_ELEMENTS);
    }
    entry_read(n, p, e);
    return listpack_prev(n->lp, p);
}

bool xstream_node_last_id(const struct xstream_node *n, struct xstream_id *id,
                          const struct pace *pace)
{
    struct xstream_entry e;
    const uint8_t *last = listpack_last(n->lp);
    if (last == n->end)
        return false;
    xstream_node_prev(n, last, &e, pace);
    *id = e.id;
    return true;
}

/* ---- changing ---- */

struct number_text {
    char text[NUMBER_TEXT_SIZE];
};

static struct slice number_slice(struct number_text *room, int64_t number)
{
    if (number >= 0 && number <= 9)
        return slice_from(&"0123456789"[number], 1);
    return slice_from(room->text, format_i64(room->text, number));
}

/* Collects elements, so that the listpack grows once for a small entry. */
struct appender {
    uint8_t **lp;
    const struct pace *pace;
    bool failed; /* out of memory: later elements are dropped */
    size_t count;
    struct slice words[PACE_ELEMENTS];
};

static void appender_init(struct appender *a, uint8_t **lp, const struct pace *pace)
{
    a->lp = lp;
    a->pace = pace;
    a->failed = false;
    a->count = 0;
}

/* Returns false if any element has been dropped. */
static bool appender_flush(struct appender *a)
{
    a->failed = a->failed || !listpack_append_many(a->lp, a->words, a->count, 1);
    pace_step(a->pace, (uint32_t)a->count);
    a->count = 0;
    return !a->failed;
}

static inline void appender_add(struct appender *a, struct slice word)
{
    if (a->count == PACE_ELEMENTS)
        (void)appender_flush(a);
    a->words[a->count++] = word;
}

uint8_t *xstream_node_new(struct xstream_pairs pairs, const struct pace *pace)
{
    struct number_text room;
    struct appender a;
    struct slice zero = slice_str("0");
    uint8_t *lp = listpack_new();
    if (!lp)
        return NULL;
    appender_init(&a, &lp, pace);
    appender_add(&a, zero);
    appender_add(&a, zero);
    appender_add(&a, number_slice(&room, (int64_t)pairs.count));
    for (size_t i = 0; i < pairs.count; i++)
        appender_add(&a, pairs.words[2 * i]);
    appender_add(&a, zero);
    if (appender_flush(&a))
        return lp;
    free(lp);
    return NULL;
}

static bool fields_equal(const struct xstream_node *n, struct xstream_pairs pairs,
                         const struct pace *pace)
{
    if (n->field_count != pairs.count)
        return false;
    const uint8_t *p = n->fields;
    for (size_t i = 0; i < pairs.count; i++) {
        char text[NUMBER_TEXT_SIZE];
        if (!slice_equal(listpack_take(&p, text), pairs.words[2 * i]))
            return false;
        pace_step(pace, 1);
    }
    return true;
}

/* All elements of an entry. */
static bool entry_append(uint8_t **lp, const struct xstream_node *n, struct xstream_id id,
                         struct xstream_pairs pairs, const struct pace *pace)
{
    bool same = fields_equal(n, pairs, pace);
    int64_t count = (int64_t)pairs.count;
    int64_t elements = same ? ELEMENTS_SAME + count : ELEMENTS_OWN + 2 * count;
    struct number_text rooms[5];
    struct appender a;
    appender_init(&a, lp, pace);
    appender_add(&a, number_slice(&rooms[0], same ? FLAG_SAME_FIELDS : 0));
    appender_add(&a, number_slice(&rooms[1], (int64_t)(id.ms - n->id.ms)));
    appender_add(&a, number_slice(&rooms[2], (int64_t)(id.seq - n->id.seq)));
    if (!same)
        appender_add(&a, number_slice(&rooms[3], count));
    for (size_t i = 0; i < pairs.count; i++) {
        if (!same)
            appender_add(&a, pairs.words[2 * i]);
        appender_add(&a, pairs.words[2 * i + 1]);
    }
    appender_add(&a, number_slice(&rooms[4], elements));
    return appender_flush(&a);
}

/* Gives the first element of the listpack (0) or the second (1) another value. */
static bool counter_set(uint8_t **lp, unsigned which, uint64_t value)
{
    struct number_text room;
    const uint8_t *p = listpack_first(*lp);
    if (which == 0 && p[0] <= INT8_MAX && value <= INT8_MAX) { /* as in number_take() */
        (*lp)[LISTPACK_HEADER_BYTES] = (uint8_t)value;
        return true;
    }
    if (which == 1)
        p = listpack_next(p);
    return listpack_replace(lp, p, number_slice(&room, (int64_t)value));
}

bool xstream_node_append(uint8_t **lp, const struct xstream_node *n, struct xstream_id id,
                         struct xstream_pairs pairs, const struct pace *pace)
{
    size_t at = listpack_bytes(*lp) - 1;
    if (entry_append(lp, n, id, pairs, pace) && counter_set(lp, 0, n->live + 1))
        return true;
    if (listpack_bytes(*lp) - 1 > at)
        listpack_delete(lp, *lp + at, SIZE_MAX);
    return false;
}

/* An integer of the same width: nothing moves. */
static void entry_flag_deleted(uint8_t *lp, const uint8_t *flags)
{
    struct number_text room;
    uint8_t *same = lp;
    CHECK(listpack_replace(&same, flags, number_slice(&room, number_at(flags) | FLAG_DELETED)));
    CHECK(same == lp);
}

/* From so many live entries on to the others. */
static bool counters_move(uint8_t **lp, const struct xstream_node *n, uint64_t count)
{
    return counter_set(lp, 1, n->deleted + count) && counter_set(lp, 0, n->live - count);
}

bool xstream_node_delete(uint8_t **lp, const struct xstream_node *n, const uint8_t *flags)
{
    size_t from_end = listpack_bytes(*lp) - (size_t)(flags - *lp);
    CHECK(n->live > 0);
    if (!counters_move(lp, n, 1))
        return false;
    entry_flag_deleted(*lp, *lp + listpack_bytes(*lp) - from_end);
    return true;
}

bool xstream_node_delete_first(uint8_t **lp, const struct xstream_node *n, uint64_t count,
                               const struct pace *pace)
{
    struct xstream_node now;
    struct xstream_entry e;
    CHECK(count <= n->live);
    if (!counters_move(lp, n, count))
        return false;
    xstream_node_open(&now, *lp, n->id, pace);
    for (const uint8_t *end = now.end; count > 0;) {
        end = xstream_node_next(&now, end, &e, pace);
        CHECK(end);
        if (e.deleted)
            continue;
        entry_flag_deleted(*lp, e.flags);
        count--;
    }
    return true;
}

/* ---- untrusted nodes ---- */

enum due {
    DUE_LIVE,
    DUE_DELETED,
    DUE_FIELD_COUNT,
    DUE_FIELDS,
    DUE_ZERO,
    DUE_FLAGS,
    DUE_MS,
    DUE_SEQ,
    DUE_OWN_COUNT,
    DUE_ITEMS,
    DUE_ELEMENTS,
};

void xstream_check_init(struct xstream_check *c, struct xstream_id id)
{
    *c = (struct xstream_check){.id = id, .due = DUE_LIVE};
}

/* What comes behind the head of an entry. */
static void items_begin(struct xstream_check *c, uint64_t items)
{
    c->left = items;
    c->due = items > 0 ? DUE_ITEMS : DUE_ELEMENTS;
}

static bool entry_ends(struct xstream_check *c, int64_t elements)
{
    if (elements < 0 || (uint64_t)elements != c->elements)
        return false;
    c->due = DUE_FLAGS;
    if (c->flags & FLAG_DELETED) {
        c->found_deleted++;
        return true;
    }
    if (xstream_id_compare(c->entry, c->found_live > 0 ? c->last : c->id) < (c->found_live > 0))
        return false;
    if (c->found_live++ == 0)
        c->first = c->entry;
    c->last = c->entry;
    return true;
}

static bool master_element(struct xstream_check *c, int64_t number)
{
    if (number < 0)
        return false;
    switch (c->due) {
    case DUE_LIVE:
        c->live = (uint64_t)number;
        break;
    case DUE_DELETED:
        c->deleted = (uint64_t)number;
        break;
    case DUE_FIELD_COUNT:
        c->field_count = c->left = (uint64_t)number;
        c->due = (uint8_t)(number > 0 ? DUE_FIELDS : DUE_ZERO);
        return true;
    default:
        if (number != 0)
            return false;
    }
    c->due++;
    return true;
}

/* Counts of elements that no listpack can have must not wrap round. */
static bool count_is_sane(int64_t count)
{
    return count >= 0 && count <= (int64_t)LISTPACK_BYTES_MAX;
}

static bool entry_element(struct xstream_check *c, int64_t number)
{
    c->elements++;
    switch (c->due) {
    case DUE_FLAGS:
        c->elements = 1;
        c->flags = (uint8_t)number;
        c->due = DUE_MS;
        return number >= 0 && number <= (FLAG_DELETED | FLAG_SAME_FIELDS);
    case DUE_MS:
        c->entry.ms = c->id.ms + (uint64_t)number;
        c->due = DUE_SEQ;
        return true;
    case DUE_SEQ:
        c->entry.seq = c->id.seq + (uint64_t)number;
        if (c->flags & FLAG_SAME_FIELDS)
            items_begin(c, c->field_count);
        else
            c->due = DUE_OWN_COUNT;
        return true;
    default:
        CHECK(c->due == DUE_OWN_COUNT);
        items_begin(c, 2 * (uint64_t)number);
        return count_is_sane(number);
    }
}

/* A deletion writes new flags over the old ones: they must be as short. */
static bool flags_are_short(const uint8_t *element, int64_t flags)
{
    return element[0] == flags;
}

bool xstream_check_element(struct xstream_check *c, const uint8_t *element)
{
    int64_t number;
    if (c->due == DUE_FIELDS || c->due == DUE_ITEMS) {
        c->elements++;
        if (--c->left == 0)
            c->due++;
        return true;
    }
    if (!listpack_get_i64(element, &number) ||
        (c->due == DUE_FLAGS && !flags_are_short(element, number)))
        return false;
    if (c->due == DUE_ELEMENTS)
        return entry_ends(c, number);
    return c->due <= DUE_ZERO ? master_element(c, number) : entry_element(c, number);
}

bool xstream_check_end(const struct xstream_check *c)
{
    return c->due == DUE_FLAGS && c->found_live == c->live && c->found_deleted == c->deleted;
}
