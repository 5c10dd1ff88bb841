#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include "check.h"
#include "hash.h"
#include "listpack_pairs.h"
#include "keyhash.h"
#include "listpack.h"
#include "test_values.h"

static const struct type_limits limits = {.hash_listpack_entries = 8,
                                          .hash_listpack_value_bytes = 16,
                                          .zset_listpack_entries = 8,
                                          .zset_listpack_value_bytes = 16};

static struct slice field_n(char text[16], unsigned n)
{
    return slice_from(text, (size_t)snprintf(text, 16, "f%u", n));
}

static void assert_value(const struct hash *h, struct slice field, struct slice expected)
{
    char text[NUMBER_TEXT_SIZE];
    struct slice value;
    assert_true(hash_get(h, field, &value, text));
    assert_true(slice_equal(value, expected));
}

/* Redis' thresholds: one more field, or one byte more, and no way back. */
static void test_encoding_changes_at_the_limits(void **state)
{
    char text[16];
    struct hash *h = hash_new();
    for (unsigned i = 0; i < 8; i++)
        assert_int_equal(hash_set(h, field_n(text, i), slice_str("1234567890123456"), &limits),
                         HASH_ADDED);
    assert_int_equal(hash_encoding(h), ENC_LISTPACK);
    assert_int_equal(hash_set(h, slice_str("f3"), slice_str("x"), &limits), HASH_UPDATED);
    assert_int_equal(hash_encoding(h), ENC_LISTPACK);
    assert_int_equal(hash_set(h, slice_str("f8"), slice_str("x"), &limits), HASH_ADDED);
    assert_int_equal(hash_encoding(h), ENC_HASHTABLE);
    for (unsigned i = 1; i < 9; i++)
        assert_true(hash_delete(h, field_n(text, i)));
    assert_int_equal(hash_encoding(h), ENC_HASHTABLE);
    assert_value(h, slice_str("f0"), slice_str("1234567890123456"));
    hash_free(h);

    h = hash_new();
    assert_int_equal(hash_set(h, slice_str("f"), slice_str("12345678901234567"), &limits),
                     HASH_ADDED);
    assert_int_equal(hash_encoding(h), ENC_HASHTABLE);
    hash_free(h);
    h = hash_new();
    assert_int_equal(hash_set(h, slice_str("12345678901234567"), slice_str("v"), &limits),
                     HASH_ADDED);
    assert_int_equal(hash_encoding(h), ENC_HASHTABLE);
    hash_free(h);
}

/* CONFIG SET may lower a threshold below what is there already: the next change of any field
 * counts. */
static void test_a_lower_limit_counts_at_the_next_change(void **state)
{
    const struct type_limits lower = {.hash_listpack_entries = 1, .hash_listpack_value_bytes = 16};
    char text[16];
    struct hash *h = hash_new();
    for (unsigned i = 0; i < 2; i++)
        assert_int_equal(hash_set(h, field_n(text, i), slice_str("v"), &limits), HASH_ADDED);
    assert_int_equal(hash_encoding(h), ENC_LISTPACK);
    assert_int_equal(hash_set(h, slice_str("f1"), slice_str("w"), &lower), HASH_UPDATED);
    assert_int_equal(hash_encoding(h), ENC_HASHTABLE);
    assert_value(h, slice_str("f1"), slice_str("w"));
    hash_free(h);
}

#define FIELDS 40

struct model {
    struct test_value values[FIELDS];
    bool present[FIELDS];
    int64_t times[FIELDS]; /* 0: none */
    size_t count;
};

/* What is seen at any time is what has no time before it. */
static void assert_times(const struct model *m, const struct hash *h, int64_t now_ms)
{
    int64_t first = INT64_MAX;
    size_t passed = 0, seen = 0;
    for (unsigned n = 0; n < FIELDS; n++) {
        char text[16], value_text[NUMBER_TEXT_SIZE];
        struct slice value;
        bool gone = m->times[n] && m->times[n] < now_ms;
        assert_int_equal(hash_time(h, field_n(text, n)), m->times[n] ? m->times[n] : EXPIRY_NONE);
        assert_int_equal(hash_get_seen(h, now_ms, field_n(text, n), &value, value_text),
                         m->present[n] && !gone);
        passed += gone;
        if (m->times[n] && m->times[n] < first)
            first = m->times[n];
    }
    assert_int_equal(hash_has_times(h), first != INT64_MAX);
    assert_int_equal(hash_time_first(h), first);
    assert_int_equal(hash_passed(h, now_ms), passed);
    assert_int_equal(hash_count_seen(h, now_ms, NULL), m->count - passed);
    struct hash_iter it;
    struct hash_item item;
    hash_iter_init_seen(&it, h, now_ms, NULL);
    while (hash_iter_next(&it, &item))
        seen++;
    assert_int_equal(seen, m->count - passed);
}

static void assert_model(const struct model *m, const struct hash *h)
{
    char text[16], value_text[NUMBER_TEXT_SIZE];
    bool seen[FIELDS] = {false};
    struct hash_iter it;
    struct hash_item item;
    size_t met = 0;
    hash_validate(h);
    assert_int_equal(hash_count(h), m->count);
    hash_iter_init(&it, h);
    while (hash_iter_next(&it, &item)) {
        char number[16] = {0};
        memcpy(number, item.field.data + 1, item.field.len - 1);
        unsigned n = (unsigned)atoi(number);
        assert_false(seen[n]);
        seen[n] = true;
        met++;
        assert_true(slice_equal(item.value, test_slice(&m->values[n])));
    }
    assert_int_equal(met, m->count);
    for (unsigned n = 0; n < FIELDS; n++) {
        struct slice value;
        assert_int_equal(hash_get(h, field_n(text, n), &value, value_text), m->present[n]);
    }
}

/* Returns an empty hash in a static entry of that size. */
static struct hash *hash_embedded(size_t bytes)
{
    static alignas(8) uint8_t entry[EMBEDDED_ROOM_MAX];
    uint8_t *block = embedded_init(entry, 0, bytes);
    embedded_set(block, FORM_LISTPACK, LISTPACK_EMPTY_BYTES);
    listpack_init(block);
    return (struct hash *)block;
}

static void test_random_changes_against_a_model(void **state)
{
    static struct model m;
    struct rng rng;
    rng_seed(&rng, 50);
    for (unsigned round = 0; round < 60; round++) {
        struct hash *h = round % 3 ? hash_embedded(16 + 8 * round) : hash_new();
        struct hash_cursor at;
        memset(&m, 0, sizeof(m));
        for (unsigned i = 0; i < 150; i++) {
            char text[16];
            if (i % (1 + round) == 0)
                hash_cursor_init(&at, 1 + round);
            unsigned n = (unsigned)rng_below(&rng, round % 2 ? 8 : FIELDS);
            if (rng_below(&rng, 3)) {
                test_value_random(&m.values[n], &rng, round % 4 == 1 ? 16 : 40);
                const int64_t times[] = {EXPIRY_NONE, HASH_TIME_KEEP, 1 + 20 * i};
                const struct dict_item pair = {field_n(text, n), test_slice(&m.values[n]),
                                               times[rng_below(&rng, 3)]};
                assert_int_equal(hash_store_at(h, &at, &pair, &limits),
                                 m.present[n] ? HASH_UPDATED : HASH_ADDED);
                m.count += !m.present[n];
                m.present[n] = true;
                if (pair.expiry_ms != HASH_TIME_KEEP)
                    m.times[n] = pair.expiry_ms == EXPIRY_NONE ? 0 : pair.expiry_ms;
            } else if (m.present[n] && rng_below(&rng, 2)) {
                m.times[n] = (int64_t)rng_below(&rng, 3) * 1000 + (int64_t)rng_below(&rng, 4);
                assert_true(hash_expire_at(h, &at, field_n(text, n),
                                           m.times[n] ? m.times[n] : EXPIRY_NONE) == HASH_UPDATED);
            } else {
                assert_int_equal(hash_delete_at(h, &at, field_n(text, n)), m.present[n]);
                m.count -= m.present[n];
                m.present[n] = false;
                m.times[n] = 0;
            }
            assert_model(&m, h);
            assert_times(&m, h, (int64_t)rng_below(&rng, 4) * 1000 + 2);
        }
        struct hash *copy = hash_copy(h, NULL);
        assert_int_equal(hash_encoding(copy), hash_encoding(h));
        hash_free(h);
        assert_model(&m, copy);
        assert_times(&m, copy, 1002);
        m.count -= hash_delete_passed(copy, 2002);
        for (unsigned n = 0; n < FIELDS; n++) {
            m.present[n] &= m.times[n] == 0 || m.times[n] >= 2002;
            m.times[n] *= m.present[n];
        }
        assert_model(&m, copy);
        assert_times(&m, copy, 2500);
        hash_free(copy);
    }
}

static void test_random_field_is_fair_in_a_listpack(void **state)
{
    struct rng rng;
    rng_seed(&rng, 51);
    struct hash *h = hash_new();
    char text[16];
    unsigned drawn[8] = {0};
    for (unsigned i = 0; i < 8; i++)
        hash_set(h, field_n(text, i), slice_str("v"), &limits);
    for (unsigned i = 0; i < 8000; i++) {
        struct hash_item item;
        hash_random_seen(h, HASH_SEE_ALL, &rng, &item);
        assert_true(slice_equal(item.value, slice_str("v")));
        drawn[item.field.data[1] - '0']++;
    }
    for (unsigned i = 0; i < 8; i++)
        assert_in_range(drawn[i], 850, 1150);
    hash_free(h);
}

static void test_times_cost_nothing_without_any(void **state)
{
    struct hash *h = hash_new();
    hash_set(h, slice_str("a"), slice_str("1"), &limits);
    hash_set(h, slice_str("b"), slice_str("1"), &limits);
    size_t bytes = hash_mem_bytes(h);
    assert_int_equal(sizeof(struct container), 16);
    assert_true(hash_expire(h, slice_str("a"), HASH_TIME_MAX) == HASH_UPDATED);
    assert_int_equal(hash_time(h, slice_str("a")), HASH_TIME_MAX);
    assert_int_equal(hash_encoding(h), ENC_LISTPACK_TIMES);
    assert_true(hash_expire(h, slice_str("b"), 1) == HASH_UPDATED);
    assert_true(hash_mem_bytes(h) > bytes);
    assert_true(hash_expire(h, slice_str("b"), EXPIRY_NONE) == HASH_UPDATED);
    assert_int_equal(hash_set_value(h, slice_str("a"), slice_str("2"), &limits), HASH_UPDATED);
    assert_int_equal(hash_time(h, slice_str("a")), HASH_TIME_MAX);
    assert_true(hash_convert(h));
    assert_int_equal(hash_encoding(h), ENC_HASHTABLE_TIMES);
    assert_int_equal(hash_time(h, slice_str("a")), HASH_TIME_MAX);
    assert_int_equal(hash_set(h, slice_str("a"), slice_str("3"), &limits), HASH_UPDATED);
    assert_int_equal(hash_encoding(h), ENC_HASHTABLE);
    hash_free(h);
}

/* Also where nearly all fields are past their time. */
static void test_random_field_is_one_that_is_seen(void **state)
{
    struct rng rng;
    struct hash_item item;
    char text[16];
    rng_seed(&rng, 52);
    struct hash *h = hash_new();
    for (unsigned i = 0; i < 3000; i++) {
        hash_set(h, field_n(text, i), slice_str("v"), &limits);
        assert_true(i == 77 || hash_expire(h, field_n(text, i), 1000 + i % 2) == HASH_UPDATED);
    }
    for (unsigned i = 0; i < 20; i++) {
        hash_random_seen(h, 2000, &rng, &item);
        assert_true(slice_equal(item.field, slice_str("f77")));
    }
    assert_true(hash_delete(h, slice_str("f77")));
    assert_int_equal(hash_count_seen(h, 2000, NULL), 0);
    hash_random_seen(h, 1001, &rng, &item);
    assert_int_equal(hash_time(h, item.field), 1001);
    hash_free(h);
}

static uint8_t *pairs_of(const char *const *texts)
{
    uint8_t *lp = listpack_new();
    for (; *texts; texts++)
        assert_true(listpack_append(&lp, slice_str(*texts)));
    return lp;
}

static bool pairs_valid(const char *const *texts)
{
    uint8_t *lp = pairs_of(texts);
    bool valid = listpack_pairs_validate(slice_from(lp, listpack_bytes(lp)));
    free(lp);
    return valid;
}

static void test_foreign_listpacks_are_checked(void **state)
{
    assert_true(pairs_valid((const char *const[]){"a", "1", "b", "2", NULL}));
    assert_true(pairs_valid((const char *const[]){"a", "a", "b", "a", NULL}));
    assert_false(pairs_valid((const char *const[]){"a", "1", "b", NULL}));
    assert_false(pairs_valid((const char *const[]){"a", "1", "a", "2", NULL}));
    assert_false(pairs_valid((const char *const[]){NULL}));
}

/* Random fields and values, among them empty ones, integers, long ones and repetitions. */
static void test_fill_equals_single_sets(void **state)
{
    static const char *const texts[] = {
        "",    "0", "-1", "007", "4096", "9223372036854775807",   "a", "b",      "ab",    "axb",
        "ayb", "q", "q1", "q2",  ":",    "longer than the limit", "-", "field1", "field2"};
    const struct type_limits small = {.hash_listpack_entries = 4, .hash_listpack_value_bytes = 20};
    struct rng rng;
    unsigned filled = 0, refused = 0;
    rng_seed(&rng, 30);
    for (unsigned round = 0; round < 3000; round++) {
        struct slice pairs[14];
        size_t count = 1 + rng_below(&rng, count_of(pairs) / 2);
        struct hash *one = hash_new(), *each = hash_new();
        for (size_t i = 0; i < 2 * count; i++)
            pairs[i] = slice_str(texts[rng_below(&rng, count_of(texts))]);
        int64_t expiry_ms = round % 2 ? EXPIRY_NONE : (int64_t)round;
        for (size_t i = 0; i < count; i++) {
            const struct dict_item pair = {pairs[2 * i], pairs[2 * i + 1], expiry_ms};
            assert_int_not_equal(hash_store(each, &pair, &small), HASH_NO_MEMORY);
        }
        bool done = hash_fill(one, pairs, count, expiry_ms, &small);
        assert_int_equal(done, hash_count(each) == count);
        assert_int_equal(hash_count(one), done ? count : 0);
        if (done) {
            const uint8_t *lp = container_get(each).body;
            assert_int_equal(hash_encoding(one), hash_encoding(each));
            assert_int_equal(hash_mem_bytes(one), hash_mem_bytes(each));
            assert_memory_equal(container_get(one).body, lp,
                                listpack_bytes(lp) + pair_times_bytes(container_get(each)));
        }
        filled += done;
        refused += !done;
        hash_free(one);
        hash_free(each);
    }
    assert_true(filled > 500 && refused > 500);
}

static void test_fill_with_long_values_starts_a_table(void **state)
{
    static const uint8_t text[LISTPACK_TABLE_BYTES_MAX / 2];
    const struct slice value = slice_from(text, sizeof(text));
    const struct slice pairs[] = {slice_str("a"), value, slice_str("b"), value};
    for (int fits = 0; fits < 2; fits++) {
        const struct type_limits wide = {.hash_listpack_entries = 4,
                                         .hash_listpack_value_bytes = (int)sizeof(text) - 1 + fits};
        struct hash *h = hash_new();
        assert_false(hash_fill(h, pairs, 2, EXPIRY_NONE, &wide));
        assert_int_equal(hash_count(h), 0);
        assert_int_equal(container_get(h).form, fits ? FORM_LISTPACK : FORM_TABLE);
        hash_free(h);
    }
}

static void test_update_equals_single_sets(void **state)
{
    enum { STORED = 200, PAIRS = 12 };
    const struct type_limits wide = {.hash_listpack_entries = 512, .hash_listpack_value_bytes = 99};
    static struct test_value values[PAIRS];
    struct hash *one = hash_new();
    char names[PAIRS][16];
    size_t total = 0;
    struct rng rng;
    rng_seed(&rng, 54);
    for (unsigned n = 0; n < STORED; n++)
        hash_set(one, field_n(names[0], n), slice_str("the first value"), &wide);
    struct hash *each = hash_copy(one, NULL);
    for (unsigned round = 0; round < 300; round++) {
        struct slice pairs[2 * PAIRS];
        for (unsigned i = 0; i < PAIRS; i++) {
            test_value_random(&values[i], &rng, 105);
            pairs[2 * i] = field_n(names[i], (unsigned)rng_below(&rng, STORED + 5));
            pairs[2 * i + 1] = test_slice(&values[i]);
        }
        size_t taken = hash_update(one, pairs, PAIRS, &wide);
        for (size_t i = 0; i < taken; i++, total++)
            assert_int_equal(hash_set(each, pairs[2 * i], pairs[2 * i + 1], &wide), HASH_UPDATED);
        assert_true(hash_is_compact(each));
        const uint8_t *expected = container_get(each).body;
        assert_memory_equal(container_get(one).body, expected, listpack_bytes(expected));
    }
    assert_in_range(total, 1000, 300 * PAIRS - 1);
    hash_free(one);
    hash_free(each);
}

int main(void)
{
    key_hash_seed_set(43);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_fill_with_long_values_starts_a_table),
        cmocka_unit_test(test_update_equals_single_sets),
        cmocka_unit_test(test_fill_equals_single_sets),
        cmocka_unit_test(test_encoding_changes_at_the_limits),
        cmocka_unit_test(test_a_lower_limit_counts_at_the_next_change),
        cmocka_unit_test(test_random_changes_against_a_model),
        cmocka_unit_test(test_random_field_is_fair_in_a_listpack),
        cmocka_unit_test(test_times_cost_nothing_without_any),
        cmocka_unit_test(test_random_field_is_one_that_is_seen),
        cmocka_unit_test(test_foreign_listpacks_are_checked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
