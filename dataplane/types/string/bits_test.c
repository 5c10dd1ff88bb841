#include "bits.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <cmocka.h>
#include "rng.h"

/* The simplest thing that can be right: one bit at a time. */
static bool model_bit(const uint8_t *bytes, size_t at)
{
    return bytes[at / 8] >> (7 - at % 8) & 1;
}

static uint64_t model_count(const uint8_t *bytes, size_t first, size_t last)
{
    uint64_t count = 0;
    for (size_t i = first; i <= last; i++)
        count += model_bit(bytes, i);
    return count;
}

static void fill(struct rng *rng, uint8_t *bytes, size_t len)
{
    unsigned kind = (unsigned)rng_below(rng, 3);
    for (size_t i = 0; i < len; i++)
        bytes[i] = kind == 0 ? 0 : kind == 1 ? 0xff : (uint8_t)rng_below(rng, 256);
    if (len > 0 && kind != 2)
        bytes[rng_below(rng, len)] ^= (uint8_t)(1u << rng_below(rng, 8));
}

static void test_count_and_find(void **state)
{
    struct rng rng;
    rng_seed(&rng, 1);
    uint8_t bytes[1200];
    for (int round = 0; round < 20000; round++) {
        size_t len = rng_below(&rng, round % 16 ? 120 : sizeof(bytes)) + 1;
        fill(&rng, bytes, len);
        struct slice s = slice_from(bytes, len);
        size_t first = rng_below(&rng, len * 8), last = first + rng_below(&rng, len * 8 - first);
        assert_int_equal(bits_count(s), model_count(bytes, 0, len * 8 - 1));
        assert_int_equal(bits_count_range(s, first, last), model_count(bytes, first, last));
        for (int value = 0; value < 2; value++) {
            size_t want = 0;
            while (want < len * 8 && model_bit(bytes, want) != value)
                want++;
            assert_int_equal(bits_find(s, value), want);
            for (want = first; want <= last && model_bit(bytes, want) != value;)
                want++;
            assert_int_equal(bits_find_range(s, first, last, value), want);
        }
        assert_int_equal(bits_none_set(s), bits_count(s) == 0);
    }
    assert_int_equal(bits_count(slice_from("", 0)), 0);
    assert_int_equal(bits_find(slice_from("", 0), true), 0);
}

static void test_combine(void **state)
{
    struct rng rng;
    rng_seed(&rng, 2);
    uint8_t a[100], b[100], to[100];
    for (int round = 0; round < 5000; round++) {
        size_t len = rng_below(&rng, sizeof(a) + 1);
        fill(&rng, a, len);
        fill(&rng, b, len);
        for (int op = BITS_AND; op <= BITS_AND_NOT; op++) {
            memcpy(to, a, len);
            bits_combine((enum bits_op)op, to, b, len);
            for (size_t i = 0; i < len; i++) {
                int want[] = {a[i] & b[i], a[i] | b[i], a[i] ^ b[i], ~b[i] & 0xff, a[i] & ~b[i]};
                assert_int_equal(to[i], want[op]);
            }
        }
    }
}

static void test_count_up(void **state)
{
    const uint8_t bytes[3][2] = {{0x0f, 0x01}, {0x33, 0x02}, {0x55, 0x01}};
    uint8_t once[2] = {0}, again[2] = {0};
    for (int i = 0; i < 3; i++)
        bits_count_up(once, again, bytes[i], 2);
    assert_memory_equal(once, ((uint8_t[]){0x7f, 0x03}), 2);
    assert_memory_equal(again, ((uint8_t[]){0x17, 0x01}), 2);
    uint8_t from[3][75], seen[75] = {0}, twice[75] = {0};
    for (size_t i = 0; i < sizeof(from); i++)
        from[i % 3][i / 3] = (uint8_t)(i * 151);
    for (int i = 0; i < 3; i++)
        bits_count_up(seen, twice, from[i], sizeof(seen));
    for (size_t i = 0; i < sizeof(seen); i++) {
        assert_int_equal(seen[i], from[0][i] | from[1][i] | from[2][i]);
        assert_int_equal(twice[i],
                         (from[0][i] & from[1][i]) | ((from[0][i] | from[1][i]) & from[2][i]));
    }
}

static void test_fields(void **state)
{
    struct rng rng;
    rng_seed(&rng, 3);
    uint8_t bytes[BITS_FIELD_BYTES], before[BITS_FIELD_BYTES];
    for (int round = 0; round < 50000; round++) {
        fill(&rng, bytes, sizeof(bytes));
        memcpy(before, bytes, sizeof(bytes));
        unsigned first = (unsigned)rng_below(&rng, 8), width = (unsigned)rng_below(&rng, 64) + 1;
        uint64_t want = 0;
        for (unsigned i = 0; i < width; i++)
            want = want << 1 | model_bit(bytes, first + i);
        assert_int_equal(bits_field_get(bytes, first, width), want);
        uint64_t value = rng_next(&rng);
        bits_field_set(bytes, first, width, value);
        assert_int_equal(bits_field_get(bytes, first, width), value & UINT64_MAX >> (64 - width));
        for (size_t i = 0; i < sizeof(bytes) * 8; i++) {
            if (i < first || i >= first + width)
                assert_int_equal(model_bit(bytes, i), model_bit(before, i));
        }
    }
}

static void adds(struct bits_type type, int64_t value, int64_t by, int64_t wrapped,
                 int64_t saturated)
{
    int64_t sum;
    assert_true(bits_add(type, value, by, BITS_WRAP, &sum));
    assert_int_equal(sum, wrapped);
    assert_true(bits_add(type, value, by, BITS_SATURATE, &sum));
    assert_int_equal(sum, saturated);
    if (wrapped != saturated)
        assert_false(bits_add(type, value, by, BITS_FAIL, &sum));
}

static void test_overflow(void **state)
{
    const struct bits_type i8 = {true, 8}, u8 = {false, 8}, i64 = {true, 64}, u63 = {false, 63},
                           i1 = {true, 1};
    adds(i8, 127, 1, -128, 127);
    adds(i8, -128, -1, 127, -128);
    adds(i8, 100, 27, 127, 127);
    adds(i8, 0, 1000, -24, 127);
    adds(i8, 0, INT64_MIN, 0, -128);
    adds(u8, 255, 1, 0, 255);
    adds(u8, 0, -1, 255, 0);
    int64_t sum;
    assert_true(bits_add(i8, 100, 27, BITS_FAIL, &sum));
    assert_false(bits_add(u8, -1, 0, BITS_FAIL, &sum));
    adds(u8, -1, 0, 255, 255); /* SET u8 -1: the bits of -1 are a large number */
    adds(i64, INT64_MAX, 1, INT64_MIN, INT64_MAX);
    adds(i64, INT64_MIN, -1, INT64_MAX, INT64_MIN);
    adds(u63, INT64_MAX, 1, 0, INT64_MAX);
    adds(i1, 0, 1, -1, 0);
    assert_int_equal(bits_value(i8, 0x80), -128);
    assert_int_equal(bits_value(u8, 0x80), 128);
    assert_int_equal(bits_value(i64, UINT64_MAX), -1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_count_and_find),
        cmocka_unit_test(test_combine),
        cmocka_unit_test(test_count_up),
        cmocka_unit_test(test_fields),
        cmocka_unit_test(test_overflow),
    };
    return cmocka_run_group_tests_name("bits", tests, NULL, NULL);
}
