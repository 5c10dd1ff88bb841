#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include "check.h"
#include "keyhash.h"
#include "listpack.h"
#include "zset.h"
#include "zset_adder.h"
#include "zset_compact.h"

static const struct type_limits limits = {.zset_listpack_entries = 8,
                                          .zset_listpack_value_bytes = 16};

static enum zset_result add(struct zset *z, const char *member, unsigned flags, double score)
{
    struct zset_change change = {flags, score};
    return zset_add(z, slice_str(member), &change, &limits);
}

static void assert_score(const struct zset *z, const char *member, double expected)
{
    double score;
    assert_true(zset_score(z, slice_str(member), &score));
    assert_true(score == expected);
}

/* Redis' thresholds: one more member, or one byte more, and no way back. */
static void encoding_changes_at_the_limits(void **state)
{
    char text[16];
    struct zset *z = zset_new();
    for (unsigned i = 0; i < 8; i++) {
        snprintf(text, sizeof(text), "m%u", i);
        assert_int_equal(add(z, text, 0, 10 - i), ZSET_ADDED);
    }
    assert_int_equal(add(z, "m3", 0, 3), ZSET_UPDATED);
    assert_int_equal(zset_encoding(z), ENC_LISTPACK);
    assert_int_equal(add(z, "m8", 0, 0.5), ZSET_ADDED);
    assert_int_equal(zset_encoding(z), ENC_SKIPLIST);
    zset_validate(z);
    for (unsigned i = 1; i < 9; i++) {
        snprintf(text, sizeof(text), "m%u", i);
        assert_true(zset_remove(z, slice_str(text)));
    }
    assert_int_equal(zset_encoding(z), ENC_SKIPLIST);
    assert_score(z, "m0", 10);
    zset_free(z);

    z = zset_new();
    assert_int_equal(add(z, "1234567890123456", 0, 1), ZSET_ADDED);
    assert_int_equal(zset_encoding(z), ENC_LISTPACK);
    assert_int_equal(add(z, "12345678901234567", 0, 1), ZSET_ADDED);
    assert_int_equal(zset_encoding(z), ENC_SKIPLIST);
    zset_free(z);
}

static void conditions_decide(struct zset *z)
{
    assert_int_equal(add(z, "a", ZSET_XX, 1), ZSET_REFUSED);
    assert_int_equal(zset_count(z), 0);
    assert_int_equal(add(z, "a", ZSET_NX, 1), ZSET_ADDED);
    assert_int_equal(add(z, "a", ZSET_NX, 2), ZSET_REFUSED);
    assert_int_equal(add(z, "a", ZSET_GT, 0), ZSET_REFUSED);
    assert_int_equal(add(z, "a", ZSET_GT, 1), ZSET_REFUSED);
    assert_int_equal(add(z, "a", ZSET_GT, 5), ZSET_UPDATED);
    assert_int_equal(add(z, "a", ZSET_LT, 6), ZSET_REFUSED);
    assert_int_equal(add(z, "a", ZSET_LT, 4), ZSET_UPDATED);
    assert_int_equal(add(z, "a", 0, 4), ZSET_SAME);
    assert_int_equal(add(z, "a", ZSET_INCR | ZSET_XX, 0.5), ZSET_UPDATED);
    assert_score(z, "a", 4.5);
    assert_int_equal(add(z, "a", ZSET_INCR | ZSET_LT, 1), ZSET_REFUSED);
    assert_int_equal(add(z, "a", ZSET_INCR, INFINITY), ZSET_UPDATED);
    assert_int_equal(add(z, "a", ZSET_INCR, -INFINITY), ZSET_NAN);
    assert_score(z, "a", INFINITY);
    assert_int_equal(add(z, "b", ZSET_INCR | ZSET_GT, -3), ZSET_ADDED);
    assert_score(z, "b", -3);
    zset_validate(z);
}

static void conditions_decide_what_is_added(void **state)
{
    struct zset *small = zset_new(), *large = zset_new();
    assert_true(zset_convert(large));
    conditions_decide(small);
    conditions_decide(large);
    zset_free(small);
    zset_free(large);
}

static void assert_stored_as(double score, const char *text)
{
    struct zset *z = zset_new();
    char room[NUMBER_TEXT_SIZE];
    add(z, "m", 0, score);
    assert_true(slice_equal(listpack_get(listpack_last(zset_body(z)), room), slice_str(text)));
    zset_free(z);
}

static void scores_are_stored_as_redis_does(void **state)
{
    assert_stored_as(0.1, "0.10000000000000001");
    assert_stored_as(-0.0, "0");
    assert_stored_as(1e17, "100000000000000000");
    assert_stored_as(4611686018427387904.0, "4611686018427387904");
    assert_stored_as(-4611686018427387904.0, "-4611686018427387904");
    assert_stored_as(4611686018427388928.0, "4.6116860184273889e+18");
    assert_stored_as(INFINITY, "inf");
}

static void scores_keep_their_value(void **state)
{
    static const double scores[] = {0.1,  1e16, 1e17,     1e300,     5e-324, 1.7976931348623157e308,
                                    -2.5, -0.0, INFINITY, -INFINITY, 1.0 / 3};
    for (size_t i = 0; i < count_of(scores); i++) {
        struct zset *z = zset_new();
        assert_int_equal(add(z, "m", 0, scores[i]), ZSET_ADDED);
        assert_score(z, "m", scores[i]);
        double score;
        zset_score(z, slice_str("m"), &score);
        assert_false(signbit(score) && score == 0);
        zset_free(z);
    }
}

/* ---- a model: an array in order ---- */

#define MEMBERS 60

struct element {
    char name[24];
    double score;
};

struct model {
    struct element of[MEMBERS];
    size_t count;
};

static int element_compare(const void *a, const void *b)
{
    const struct element *x = a, *y = b;
    if (x->score != y->score)
        return x->score < y->score ? -1 : 1;
    return slice_compare(slice_str(x->name), slice_str(y->name));
}

static struct element *model_find(struct model *m, const char *name)
{
    for (size_t i = 0; i < m->count; i++) {
        if (strcmp(m->of[i].name, name) == 0)
            return &m->of[i];
    }
    return NULL;
}

static void model_sort(struct model *m)
{
    qsort(m->of, m->count, sizeof(m->of[0]), element_compare);
}

static void model_remove(struct model *m, size_t first, size_t count)
{
    memmove(&m->of[first], &m->of[first + count], (m->count - first - count) * sizeof(m->of[0]));
    m->count -= count;
}

static void assert_item(const struct zset_item *item, const struct element *e)
{
    assert_true(slice_equal(item->member, slice_str(e->name)));
    assert_true(item->score == e->score);
}

static void assert_model(const struct model *m, const struct zset *z)
{
    struct zset_iter it;
    struct zset_item item;
    zset_validate(z);
    assert_int_equal(zset_count(z), m->count);
    zset_iter_init(&it, z, 0, false);
    for (size_t i = 0; i < m->count; i++) {
        uint64_t rank;
        assert_true(zset_iter_next(&it, &item));
        assert_item(&item, &m->of[i]);
        assert_true(zset_rank(z, slice_str(m->of[i].name), &rank));
        assert_int_equal(rank, i);
        assert_score(z, m->of[i].name, m->of[i].score);
    }
    assert_false(zset_iter_next(&it, &item));
    if (m->count == 0)
        return;
    zset_iter_init(&it, z, m->count / 2, true);
    for (size_t i = m->count / 2 + 1; i-- > 0;) {
        assert_true(zset_iter_next(&it, &item));
        assert_item(&item, &m->of[i]);
    }
    assert_false(zset_iter_next(&it, &item));
}

static double random_score(struct rng *rng)
{
    return (double)((int64_t)rng_below(rng, 9) - 4) / 2;
}

static void name_random(char *name, struct rng *rng)
{
    static const char *const forms[] = {"%u", "m%u", "1234567%u", "longer than that %u"};
    uint64_t form = rng_below(rng, 40);
    snprintf(name, 24, forms[form < 39 ? form % 3 : 3], (unsigned)rng_below(rng, MEMBERS / 3));
}

static void random_add(struct model *m, struct zset *z, struct rng *rng)
{
    char name[24];
    name_random(name, rng);
    struct element *e = model_find(m, name);
    struct zset_change change = {(unsigned)rng_below(rng, 32), random_score(rng)};
    double score = (change.flags & ZSET_INCR) && e ? e->score + change.score : change.score;
    bool refused = e ? (change.flags & ZSET_NX) ||
                           ((change.flags & ZSET_GT) && score <= e->score) ||
                           ((change.flags & ZSET_LT) && score >= e->score)
                     : (change.flags & ZSET_XX) || m->count == MEMBERS;
    if (!e && m->count == MEMBERS)
        return;
    enum zset_result result = zset_add(z, slice_str(name), &change, &limits);
    if (refused) {
        assert_int_equal(result, ZSET_REFUSED);
        return;
    }
    assert_true(change.score == score);
    assert_int_equal(result, !e ? ZSET_ADDED : e->score == score ? ZSET_SAME : ZSET_UPDATED);
    if (!e) {
        e = &m->of[m->count++];
        memcpy(e->name, name, sizeof(e->name));
    }
    e->score = score;
    model_sort(m);
}

static void random_remove(struct model *m, struct zset *z, struct rng *rng)
{
    char name[24];
    name_random(name, rng);
    struct element *e = model_find(m, name);
    assert_int_equal(zset_remove(z, slice_str(name)), e != NULL);
    if (e)
        model_remove(m, (size_t)(e - m->of), 1);
}

static void random_remove_span(struct model *m, struct zset *z, struct rng *rng)
{
    if (m->count == 0)
        return;
    uint64_t first = rng_below(rng, m->count);
    struct zset_span span = {first, rng_below(rng, m->count - first + 1)};
    zset_remove_span(z, span, NULL);
    model_remove(m, span.first, span.count);
}

static void compare_score_span(const struct model *m, const struct zset *z, struct rng *rng)
{
    struct zset_score_range r = {random_score(rng), random_score(rng), rng_below(rng, 2),
                                 rng_below(rng, 2)};
    struct zset_span span = zset_score_span(z, &r);
    uint64_t count = 0;
    for (size_t i = 0; i < m->count; i++) {
        double score = m->of[i].score;
        bool inside = (r.min_exclusive ? score > r.min : score >= r.min) &&
                      (r.max_exclusive ? score < r.max : score <= r.max);
        if (inside && count++ == 0)
            assert_int_equal(span.first, i);
    }
    assert_int_equal(span.count, count);
}

static void random_changes_against_a_model(void **state)
{
    static struct model m;
    struct rng rng;
    rng_seed(&rng, 70);
    for (unsigned round = 0; round < 60; round++) {
        struct zset *z = zset_new();
        m.count = 0;
        unsigned keep = (unsigned)rng_below(&rng, 4);
        for (unsigned i = 0; i < 200; i++) {
            uint64_t what = rng_below(&rng, 8);
            if (what < 4 + keep)
                random_add(&m, z, &rng);
            else if (what < 7)
                random_remove(&m, z, &rng);
            else if (rng_below(&rng, 4) == 0)
                random_remove_span(&m, z, &rng);
            assert_model(&m, z);
            compare_score_span(&m, z, &rng);
        }
        struct zset *copy = zset_copy(z, NULL);
        assert_int_equal(zset_encoding(copy), zset_encoding(z));
        zset_free(z);
        assert_model(&m, copy);
        zset_free(copy);
    }
}

/* ---- ranges of members ---- */

static struct zset_lex_bound bound_random(struct rng *rng, char text[8])
{
    snprintf(text, 8, "%c%c", 'a' + (char)rng_below(rng, 5), 'a' + (char)rng_below(rng, 3));
    return (struct zset_lex_bound){(enum zset_lex_kind)rng_below(rng, 4),
                                   slice_from(text, rng_below(rng, 3))};
}

static bool lex_inside(const struct zset_lex_range *r, struct slice member)
{
    int low = slice_compare(member, r->min.text), high = slice_compare(member, r->max.text);
    bool above = r->min.kind == ZSET_LEX_LOWEST ||
                 (r->min.kind == ZSET_LEX_INCLUSIVE && low >= 0) ||
                 (r->min.kind == ZSET_LEX_EXCLUSIVE && low > 0);
    bool below = r->max.kind == ZSET_LEX_HIGHEST ||
                 (r->max.kind == ZSET_LEX_INCLUSIVE && high <= 0) ||
                 (r->max.kind == ZSET_LEX_EXCLUSIVE && high < 0);
    return above && below;
}

static void lex_spans_of(const struct zset *z, struct rng *rng)
{
    char min[8], max[8];
    for (unsigned i = 0; i < 2000; i++) {
        struct zset_lex_range r = {bound_random(rng, min), bound_random(rng, max)};
        struct zset_span span = zset_lex_span(z, &r, i % 2);
        struct zset_iter it;
        struct zset_item item;
        uint64_t rank = 0, count = 0;
        zset_iter_init(&it, z, 0, false);
        for (; zset_iter_next(&it, &item); rank++) {
            if (lex_inside(&r, item.member) && count++ == 0)
                assert_int_equal(span.first, rank);
        }
        assert_int_equal(span.count, count);
    }
}

static void members_are_found_by_range(void **state)
{
    struct rng rng;
    rng_seed(&rng, 71);
    for (unsigned count = 0; count < 15; count++) {
        struct zset *z = zset_new();
        char text[8];
        for (unsigned i = 0; i < count; i++) {
            struct zset_lex_bound b = bound_random(&rng, text);
            struct zset_change change = {0, 1};
            zset_add(z, b.text, &change, &limits);
        }
        lex_spans_of(z, &rng);
        zset_free(z);
    }
}

/* Scores that disagree with the members: what Redis says of a listpack, from either end. */
static void unequal_scores_in_a_listpack_are_walked(void **state)
{
    struct zset *z = zset_new();
    add(z, "c", 0, 1);
    add(z, "a", 0, 2);
    add(z, "d", 0, 3);
    add(z, "b", 0, 4);
    struct zset_lex_range r = {{ZSET_LEX_INCLUSIVE, slice_str("b")},
                               {ZSET_LEX_INCLUSIVE, slice_str("c")}};
    struct zset_span span = zset_lex_span(z, &r, false);
    assert_int_equal(span.first, 0);
    assert_int_equal(span.count, 2);
    span = zset_lex_span(z, &r, true);
    assert_int_equal(span.first, 2);
    assert_int_equal(span.count, 2);
    r.max.text = slice_str("b");
    assert_int_equal(zset_lex_span(z, &r, false).count, 0);
    zset_free(z);
}

/* ---- many members ---- */

static void a_large_set_knows_its_ranks(void **state)
{
    struct rng rng;
    struct zset *z = zset_new();
    char text[24];
    unsigned count = 20000;
    rng_seed(&rng, 72);
    for (unsigned i = 0; i < count; i++) {
        snprintf(text, sizeof(text), "member %u", i * 7919 % count);
        assert_int_equal(add(z, text, 0, i * 7919 % count / 3), ZSET_ADDED);
    }
    zset_validate(z);
    struct zset_iter it;
    struct zset_item item;
    for (unsigned i = 0; i < 1000; i++) {
        uint64_t rank = rng_below(&rng, count), found;
        zset_iter_init(&it, z, rank, i % 2);
        assert_true(zset_iter_next(&it, &item));
        assert_true(zset_rank(z, item.member, &found));
        assert_int_equal(found, rank);
    }
    size_t mem = zset_mem_bytes(z);
    zset_remove_span(z, (struct zset_span){100, count - 200}, NULL);
    zset_validate(z);
    assert_int_equal(zset_count(z), 200);
    assert_in_range(zset_mem_bytes(z), 0, mem / 20);
    zset_free(z);
}

/* If a rank were found by walking the members, this would take 10^11 steps and meet the timeout. */
static void ranks_of_a_million_are_quick(void **state)
{
    struct zset *z = zset_new();
    char text[24];
    for (unsigned i = 0; i < 1000000; i++) {
        snprintf(text, sizeof(text), "member %u", i);
        assert_int_equal(add(z, text, 0, i), ZSET_ADDED);
    }
    for (unsigned i = 0; i < 1000000; i += 5) {
        uint64_t rank;
        snprintf(text, sizeof(text), "member %u", i);
        assert_true(zset_rank(z, slice_str(text), &rank));
        assert_int_equal(rank, i);
    }
    zset_free(z);
}

static struct slice typical_member(char text[32], unsigned n)
{
    return slice_from(text, (size_t)snprintf(text, 32, "%0*u", (int)(10 + n % 21), n));
}

static void memory_follows_the_members(void **state)
{
    struct rng rng;
    char text[32];
    rng_seed(&rng, 81);
    for (unsigned count = 1000; count <= 30000; count *= 30) {
        struct zset *z = zset_new();
        for (unsigned i = 0; i < count; i++) {
            struct zset_change change = {0, (double)rng_next(&rng)};
            assert_int_equal(zset_add(z, typical_member(text, i), &change, &limits), ZSET_ADDED);
        }
        assert_in_range(zset_mem_bytes(z), 0, 50 * count);
        for (unsigned i = count / 10; i < count; i++)
            assert_true(zset_remove(z, typical_member(text, i)));
        zset_validate(z);
        assert_in_range(zset_mem_bytes(z), 0, 75 * count / 10);
        zset_free(z);
    }
}

/* Each update changes the size of the record, within its leaf or on the way to another. */
static void leaves_keep_every_bit_of_a_score(void **state)
{
    static const double special[] = {0, -0.0, INFINITY, -INFINITY, 0x1p-1074, -0x1p-1074, 1e308};
    static const double divisors[] = {1, -1, 1e3, -1e3, 1e6, -1e6, 7};
    static const char name[130];
    struct zset *z = zset_new();
    assert_true(zset_convert(z));
    for (unsigned i = 0; i < 65 * 21; i++) {
        uint64_t number = (UINT64_C(1) << i / 21 % 64) + i % 3 - 1;
        double score = i < 64 * 21 ? (double)number / divisors[i % 7] : special[i % 7], stored;
        struct slice member = slice_from(name, i % 44 * 3);
        assert_int_not_equal(zset_add(z, member, &(struct zset_change){0, score}, &limits),
                             ZSET_NO_MEMORY);
        assert_true(zset_score(z, member, &stored));
        assert_memory_equal(&stored, &score, sizeof(score));
        zset_validate(z);
    }
    zset_free(z);
}

/* The updates keep the order, so each leaf has to grow. */
static void decimal_scores_take_less_memory(void **state)
{
    struct zset *z = zset_new();
    char text[32];
    for (unsigned pass = 0; pass < 2; pass++) {
        for (unsigned i = 0; i < 1000; i++) {
            struct zset_change change = {0, (i * 7919 % 1000 * 999983 + pass / 7.0) / 1000};
            assert_int_equal(zset_add(z, typical_member(text, i), &change, &limits),
                             pass ? ZSET_UPDATED : ZSET_ADDED);
        }
        zset_validate(z);
        assert_in_range(zset_mem_bytes(z), pass ? 45000 : 0, pass ? 50000 : 45000);
    }
    zset_free(z);
}

static void add_scanned(void *z, const struct dict_item *item)
{
    assert_int_equal(zset_add(z, item->key, &(struct zset_change){0, 1}, &limits), ZSET_ADDED);
}

/* The members arrive in the order of their hashes. Validation bounds the size of index tables. */
static void a_scan_can_fill_another_set(void **state)
{
    struct zset *from = zset_new(), *to = zset_new();
    char text[32];
    assert_true(zset_expect(from, 30000));
    for (unsigned i = 0; i < 30000; i++)
        assert_int_equal(
            zset_add(from, typical_member(text, i), &(struct zset_change){0, -(double)i}, &limits),
            ZSET_ADDED);
    assert_in_range(zset_mem_bytes(from), 0, 48 * 30000);
    for (uint64_t cursor = 0, steps = 0; (cursor = zset_scan(from, cursor, add_scanned, to));)
        if (++steps == 1000)
            zset_validate(to);
    assert_int_equal(zset_count(to), 30000);
    for (unsigned i = 0; i < 40000; i += 100) {
        struct slice members[] = {slice_str("absent"), typical_member(text, i)};
        double scores[2];
        zset_scores(from, members, 2, scores);
        assert_true(isnan(scores[0]) && (i < 30000 ? scores[1] == -(double)i : isnan(scores[1])));
    }
    zset_free(from);
    zset_free(to);
}

static void count_free_steps(unsigned count, uint32_t budget, unsigned *steps)
{
    struct zset *z = zset_new();
    char text[24];
    for (unsigned i = 0; i < count; i++) {
        snprintf(text, sizeof(text), "%u", i);
        add(z, text, 0, i);
    }
    for (*steps = 1; !zset_free_some(z, budget);)
        ++*steps;
}

static void freeing_goes_in_pieces(void **state)
{
    unsigned steps;
    count_free_steps(1000, 100, &steps);
    assert_in_range(steps, 8, 10); /* whole leaves */
    count_free_steps(5, 1, &steps);
    assert_int_equal(steps, 1);
}

static void mark_met(void *arg, const struct dict_item *item)
{
    unsigned *met = arg;
    double score;
    assert_true(parse_double(item->value, &score));
    assert_in_range((unsigned)score, 0, 99);
    met[(unsigned)score]++;
}

static void scans_and_draws_meet_everyone(unsigned count)
{
    unsigned met[100] = {0}, drawn[100] = {0};
    struct rng rng;
    struct zset *z = zset_new();
    struct zset_item item;
    char text[24];
    rng_seed(&rng, 73);
    for (unsigned i = 0; i < count; i++) {
        snprintf(text, sizeof(text), "%u", i);
        add(z, text, 0, i);
    }
    uint64_t cursor = 0;
    do
        cursor = zset_scan(z, cursor, mark_met, met);
    while (cursor != 0);
    for (unsigned i = 0; i < 1000 * count; i++) {
        zset_random(z, &rng, &item);
        drawn[(unsigned)item.score]++;
    }
    for (unsigned i = 0; i < count; i++) {
        assert_int_equal(met[i], 1);
        assert_in_range(drawn[i], 850, 1150);
    }
    zset_free(z);
}

static void everyone_is_met_and_drawn(void **state)
{
    scans_and_draws_meet_everyone(8);
    scans_and_draws_meet_everyone(100);
}

static unsigned scores_tested;

static bool is_below(const void *bound, const uint8_t *pair)
{
    scores_tested++;
    return compact_score(pair) < *(const double *)bound;
}

static void a_search_parses_few_scores(void **state)
{
    uint8_t *lp = listpack_new();
    for (unsigned count = 0; count <= 128; count++) {
        for (unsigned rank = 0; rank <= count; rank++) {
            const uint8_t *p = listpack_first(lp);
            scores_tested = 0;
            assert_int_equal(compact_skip_while(&p, is_below, &(double){rank}), rank);
            assert_ptr_equal(p, listpack_seek(lp, 2 * rank));
            assert_in_range(scores_tested, 0, 7 + rank / 16);
        }
        assert_true(compact_append(&lp, slice_str("m"), count + 0.1));
    }
    free(lp);
}

/* Scores change their length and tie, and members have up to 400 bytes. */
static void moved_pairs_equal_a_packed_table(void **state)
{
    const struct type_limits wide = {.zset_listpack_entries = 50, .zset_listpack_value_bytes = 400};
    static const char name[400];
    struct zset *compact = zset_new(), *table = zset_new();
    struct rng rng;
    rng_seed(&rng, 80);
    assert_true(zset_convert(table));
    for (unsigned i = 0; i < 1000; i++) {
        struct slice member = slice_from(name, 8 * rng_below(&rng, 50));
        struct zset_change change = {.score = (double)rng_below(&rng, 60) / 6 - 5};
        assert_int_equal(zset_add(compact, member, &change, &wide),
                         zset_add(table, member, &change, &wide));
        struct zset *packed = zset_copy(table, NULL);
        zset_pack(packed, &wide, NULL);
        assert_memory_equal(zset_body(compact), zset_body(packed),
                            listpack_bytes(zset_body(packed)));
        zset_free(packed);
    }
    zset_free(compact);
    zset_free(table);
}

static void expect_same_sets(const struct zset *a, const struct zset *b)
{
    struct zset_iter iters[2];
    struct zset_item items[2];
    zset_validate(a);
    assert_int_equal(zset_encoding(a), zset_encoding(b));
    assert_int_equal(zset_count(a), zset_count(b));
    zset_iter_init(&iters[0], a, 0, false);
    zset_iter_init(&iters[1], b, 0, false);
    while (zset_iter_next(&iters[0], &items[0]) && zset_iter_next(&iters[1], &items[1])) {
        assert_true(slice_equal(items[0].member, items[1].member));
        assert_memory_equal(&items[0].score, &items[1].score, sizeof(double));
    }
}

/* Three commands for each set, with duplicates, ties, -0, all flags, and conversions midway. */
static void an_adder_equals_single_additions(void **state)
{
    static const unsigned flags[] = {0, 0, ZSET_NX, ZSET_XX, ZSET_GT, ZSET_LT | ZSET_XX, ZSET_INCR};
    static char names[300][200];
    struct rng rng;
    rng_seed(&rng, 96);
    for (unsigned round = 0; round < 300; round++) {
        const struct type_limits some = {.zset_listpack_entries = (int64_t)rng_below(&rng, 500),
                                         .zset_listpack_value_bytes = 148 + round % 4};
        struct zset *together = zset_new(), *singly = zset_new();
        uint64_t distinct = 1 + rng_below(&rng, round % 2 ? 100 : 100000);
        for (unsigned command = 0; command < 3; command++) {
            struct zset_adder adder;
            size_t count = 1 + rng_below(&rng, 1 + rng_below(&rng, count_of(names)));
            unsigned flag = flags[rng_below(&rng, count_of(flags))];
            zset_adder_init(&adder, together, &some, count);
            for (size_t i = 0; i < count; i++) {
                int id = (int)rng_below(&rng, distinct), width = round % 3 ? 1 : id % 151;
                snprintf(names[i], sizeof(names[i]), "%*d", width, id);
                struct zset_change change = {flag, ((double)rng_below(&rng, 60) - 30) / -6};
                struct zset_change same = change;
                assert_int_equal(zset_adder_add(&adder, slice_str(names[i]), &change),
                                 zset_add(singly, slice_str(names[i]), &same, &some));
                assert_true(change.score == same.score);
            }
            assert_true(zset_adder_flush(&adder));
            expect_same_sets(together, singly);
        }
        struct zset *appended = zset_new();
        struct zset_iter it;
        struct zset_item item;
        assert_true(zset_encoding(singly) == ENC_LISTPACK || zset_convert(appended));
        for (zset_iter_init(&it, singly, 0, false); zset_iter_next(&it, &item);)
            assert_true(zset_append(appended, item.member, item.score, &some));
        expect_same_sets(appended, singly);
        zset_free(appended);
        zset_free(together);
        zset_free(singly);
    }
}

/* With absent and repeated members, in any order, until the set is empty. */
static void removals_share_a_finder(void **state)
{
    const struct type_limits some = {.zset_listpack_entries = 64, .zset_listpack_value_bytes = 64};
    struct rng rng;
    rng_seed(&rng, 96);
    for (unsigned round = 0; round < 200; round++) {
        bool is_member[100] = {0};
        char name[NUMBER_TEXT_SIZE];
        struct zset *z = zset_new();
        for (unsigned i = 0; i < round % 80; i++) {
            int id = (int)rng_below(&rng, count_of(is_member));
            snprintf(name, sizeof(name), "%*d", id % 4, id);
            struct zset_change change = {0, (double)rng_below(&rng, count_of(is_member))};
            assert_int_not_equal(zset_add(z, slice_str(name), &change, &some), ZSET_NO_MEMORY);
            is_member[id] = true;
        }
        struct listpack_finder at;
        listpack_finder_init(&at, round);
        while (zset_count(z) > 0) {
            int id = (int)rng_below(&rng, count_of(is_member));
            snprintf(name, sizeof(name), "%*d", id % 4, id);
            assert_int_equal(zset_remove_at(z, &at, slice_str(name)), is_member[id]);
            is_member[id] = false;
        }
        zset_validate(z);
        zset_free(z);
    }
}

int main(void)
{
    key_hash_seed_set(43);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(encoding_changes_at_the_limits),
        cmocka_unit_test(conditions_decide_what_is_added),
        cmocka_unit_test(scores_are_stored_as_redis_does),
        cmocka_unit_test(scores_keep_their_value),
        cmocka_unit_test(a_search_parses_few_scores),
        cmocka_unit_test(moved_pairs_equal_a_packed_table),
        cmocka_unit_test(an_adder_equals_single_additions),
        cmocka_unit_test(removals_share_a_finder),
        cmocka_unit_test(random_changes_against_a_model),
        cmocka_unit_test(members_are_found_by_range),
        cmocka_unit_test(unequal_scores_in_a_listpack_are_walked),
        cmocka_unit_test(a_large_set_knows_its_ranks),
        cmocka_unit_test(ranks_of_a_million_are_quick),
        cmocka_unit_test(memory_follows_the_members),
        cmocka_unit_test(leaves_keep_every_bit_of_a_score),
        cmocka_unit_test(decimal_scores_take_less_memory),
        cmocka_unit_test(a_scan_can_fill_another_set),
        cmocka_unit_test(freeing_goes_in_pieces),
        cmocka_unit_test(everyone_is_met_and_drawn),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
