/* Sequences of operations on a hash, a set, a list or a sorted set, and on what says the same more
 * simply: an array with a place for each of 256 names, or for each element. After every operation
 * the object's invariants hold and both agree. Limits are small, so that encodings change. The
 * first byte chooses the type; each operation is three bytes: what, a name or place, a value. */
#include <stdio.h>
#include <string.h>
#include "check.h"
#include "hash.h"
#include "list.h"
#include "set.h"
#include "zset.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define NAMES 256
#define OPERATIONS_MAX 1000

static const struct type_limits limits = {.hash_listpack_entries = 8,
                                          .hash_listpack_value_bytes = 24,
                                          .set_intset_entries = 8,
                                          .set_listpack_entries = 12,
                                          .set_listpack_value_bytes = 24,
                                          .list_listpack_size = 4,
                                          .zset_listpack_entries = 8,
                                          .zset_listpack_value_bytes = 24};

struct operation {
    uint8_t what, name, value;
};

/* Numbers of one and of several bytes, words, and some that no listpack takes here. */
static struct slice name_of(uint8_t n)
{
    static char text[NAMES][48];
    static const char *const forms[] = {"%u", "-%u000000", "m%u",
                                        "longer than what the limits allow %u"};
    if (text[n][0] == '\0')
        snprintf(text[n], sizeof(text[n]), forms[n % 8 < 7 ? n % 3 : 3], n + 1u);
    return slice_str(text[n]);
}

/* ---- hashes ---- */

static void hash_agrees(const struct hash *h, const int *values, uint8_t n)
{
    struct slice value;
    char text[NUMBER_TEXT_SIZE];
    bool found = hash_get(h, name_of(n), &value, text);
    CHECK(found == (values[n] >= 0));
    CHECK(!found || slice_equal(value, name_of((uint8_t)values[n])));
}

static void fuzz_hash(const struct operation *op, size_t count)
{
    int values[NAMES]; /* -1: no such field */
    size_t fields = 0;
    struct hash *h = hash_new();
    memset(values, -1, sizeof(values));
    for (; count > 0; count--, op++) {
        bool there = values[op->name] >= 0;
        if (op->what % 4 == 0) {
            CHECK(hash_delete(h, name_of(op->name)) == there);
            values[op->name] = -1;
            fields -= there;
        } else {
            enum hash_result want = there ? HASH_UPDATED : HASH_ADDED;
            CHECK(hash_set(h, name_of(op->name), name_of(op->value), &limits) == want);
            values[op->name] = op->value;
            fields += !there;
        }
        hash_validate(h);
        CHECK(hash_count(h) == fields);
        hash_agrees(h, values, op->name);
    }
    for (unsigned n = 0; n < NAMES; n++)
        hash_agrees(h, values, (uint8_t)n);
    hash_free(h);
}

/* ---- sets ---- */

static void fuzz_set(const struct operation *op, size_t count)
{
    bool there[NAMES] = {false};
    size_t members = 0;
    struct set *s = set_new();
    for (; count > 0; count--, op++) {
        bool removes = op->what % 4 == 0, was = there[op->name];
        if (removes)
            CHECK(set_remove(s, name_of(op->name)) == was);
        else
            CHECK(set_add(s, name_of(op->name), &limits) == (was ? SET_PRESENT : SET_ADDED));
        there[op->name] = !removes;
        members = members - was + !removes;
        set_validate(s);
        CHECK(set_count(s) == members);
        CHECK(set_contains(s, name_of(op->value)) == there[op->value]);
    }
    for (unsigned n = 0; n < NAMES; n++)
        CHECK(set_contains(s, name_of((uint8_t)n)) == there[n]);
    set_free(s);
}

/* ---- lists ---- */

struct row {
    uint8_t of[OPERATIONS_MAX];
    size_t count;
};

static void row_insert(struct row *r, size_t at, uint8_t value)
{
    memmove(r->of + at + 1, r->of + at, r->count++ - at);
    r->of[at] = value;
}

static void row_delete(struct row *r, size_t at, size_t n)
{
    r->count -= n;
    memmove(r->of + at, r->of + at + n, r->count - at);
}

static void list_agrees(const struct quicklist *q, const struct row *r)
{
    char text[NUMBER_TEXT_SIZE];
    struct quicklist_pos at = quicklist_seek(q, 0);
    CHECK(q->count == r->count);
    for (size_t i = 0; i < r->count; i++, at = quicklist_next(at))
        CHECK(slice_equal(quicklist_get(at, text), name_of(r->of[i])));
    CHECK(!at.node);
}

/* At an element that there is. */
static void list_change(struct quicklist *q, struct row *r, const struct operation *op)
{
    const int fill = limits.list_listpack_size;
    size_t at = op->name % r->count, left = r->count - at;
    size_t some = 1 + op->value % 8u;
    struct quicklist_pos pos = quicklist_seek(q, (int64_t)at);
    if (op->what % 8 < 3) {
        bool after = op->what % 8 == 1;
        CHECK(quicklist_insert(q, pos, name_of(op->value), after, fill));
        row_insert(r, at + after, op->value);
    } else if (op->what % 8 == 3) {
        CHECK(quicklist_replace(q, pos, name_of(op->value), fill));
        r->of[at] = op->value;
    } else if (op->what % 8 == 4) {
        quicklist_delete(q, pos);
        row_delete(r, at, 1);
    } else {
        some = some < left ? some : left;
        quicklist_trim(q, at % 2, some, NULL);
        row_delete(r, at % 2 ? 0 : r->count - some, some);
    }
}

static void fuzz_list(const struct operation *op, size_t count)
{
    struct row r = {.count = 0};
    struct list *l = list_new();
    for (; count > 0; count--, op++) {
        if (r.count == 0 || op->what % 16 > 5) {
            bool at_head = op->what % 2;
            CHECK(quicklist_push(&l->elements, name_of(op->value), at_head,
                                 limits.list_listpack_size));
            row_insert(&r, at_head ? 0 : r.count, op->value);
        } else {
            list_change(&l->elements, &r, op);
        }
        quicklist_validate(&l->elements);
        list_agrees(&l->elements, &r);
    }
    list_free(l);
}

/* ---- sorted sets ---- */

struct scores {
    double of[NAMES];
    bool there[NAMES];
    size_t count;
};

static uint64_t rank_of(const struct scores *s, uint8_t name)
{
    uint64_t rank = 0;
    for (unsigned n = 0; n < NAMES; n++) {
        bool same = s->of[n] == s->of[name];
        rank += s->there[n] && (same ? slice_compare(name_of((uint8_t)n), name_of(name)) < 0
                                     : s->of[n] < s->of[name]);
    }
    return rank;
}

static void zset_agrees(const struct zset *z, const struct scores *s, uint8_t n)
{
    double score;
    uint64_t rank;
    CHECK(zset_count(z) == s->count);
    CHECK(zset_score(z, name_of(n), &score) == s->there[n]);
    CHECK(zset_rank(z, name_of(n), &rank) == s->there[n]);
    CHECK(!s->there[n] || (score == s->of[n] && rank == rank_of(s, n)));
}

static void fuzz_zset(const struct operation *op, size_t count)
{
    struct scores s = {.count = 0};
    struct zset *z = zset_new();
    for (; count > 0; count--, op++) {
        bool was = s.there[op->name], removes = op->what % 4 == 0;
        if (removes) {
            CHECK(zset_remove(z, name_of(op->name)) == was);
        } else {
            struct zset_change change = {op->what % 4 == 1 ? ZSET_INCR : 0,
                                         (int8_t)op->value / 4.0};
            s.of[op->name] = change.score + (change.flags && was ? s.of[op->name] : 0);
            enum zset_result result = zset_add(z, name_of(op->name), &change, &limits);
            CHECK(was ? result == ZSET_UPDATED || result == ZSET_SAME : result == ZSET_ADDED);
        }
        s.there[op->name] = !removes;
        s.count = s.count - was + !removes;
        zset_validate(z);
        zset_agrees(z, &s, op->name);
        zset_agrees(z, &s, op->value);
    }
    zset_free(z);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static void (*const types[])(const struct operation *op, size_t count) = {fuzz_hash, fuzz_set,
                                                                              fuzz_list, fuzz_zset};
    static struct operation operations[OPERATIONS_MAX];
    size_t count = size > 0 ? (size - 1) / sizeof(operations[0]) : 0;
    if (count == 0 || count > OPERATIONS_MAX)
        return 0;
    memcpy(operations, data + 1, count * sizeof(operations[0]));
    types[data[0] % 4](operations, count);
    return 0;
}
