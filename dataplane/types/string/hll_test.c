#include "hll.h"
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>
#include <cmocka.h>
#include "rng.h"
#include "test_size.h"

static struct slice bytes_of(const struct hll *h)
{
    return slice_from(h->bytes, h->len);
}

/* The bytes that Redis 7.0.15 has after the same commands. */
static void test_bytes(void **state)
{
    static const uint8_t empty[] = "HYLL\1\0\0\0\0\0\0\0\0\0\0\0\177\377";
    static const uint8_t abc[] = "HYLL\1\0\0\0\0\0\0\0\0\0\0\200"
                                 "\140\363\200\120\261\204\113\373\200\102\132";
    struct hll h;
    hll_init(&h);
    assert_int_equal(h.len, sizeof(empty) - 1);
    assert_memory_equal(h.bytes, empty, h.len);
    for (const char *c = "abc"; *c; c++)
        assert_int_equal(hll_raise(&h, hll_element(slice_from(c, 1)), 3000), HLL_CHANGED);
    assert_int_equal(h.len, sizeof(abc) - 1);
    assert_memory_equal(h.bytes, abc, h.len);
    for (const char *c = "abc"; *c; c++)
        assert_int_equal(hll_raise(&h, hll_element(slice_from(c, 1)), 3000), HLL_UNCHANGED);
    uint64_t count;
    assert_false(hll_cache_get(bytes_of(&h), &count));
    assert_true(hll_count(bytes_of(&h), &count));
    assert_int_equal(count, 3);
}

static void assert_registers(const struct hll *h, const uint8_t *model)
{
    static uint8_t registers[HLL_REGISTERS];
    memset(registers, 0, sizeof(registers));
    assert_true(hll_is_valid(bytes_of(h), h->len));
    assert_true(hll_merge(registers, bytes_of(h)));
    assert_memory_equal(registers, model, HLL_REGISTERS);
}

static void raise_both(struct hll *h, struct hll *forgetful, struct hll_element element, size_t max)
{
    hll_begin(forgetful, forgetful->len); /* it begins its search anew each time */
    enum hll_result result = hll_raise(h, element, max);
    assert_int_equal(hll_raise(forgetful, element, max), result);
    assert_int_equal(h->len, forgetful->len);
    assert_memory_equal(h->bytes, forgetful->bytes, h->len);
}

/* Random registers, in random and in ascending order, against a table; how the search is shortened
 * makes no difference to the bytes. */
static void test_model(void **state)
{
    static struct hll h, forgetful;
    static uint8_t model[HLL_REGISTERS];
    struct rng rng;
    rng_seed(&rng, 4);
    for (int round = 0; round < (int)test_size(12, 40); round++) {
        static const size_t limits[] = {3000, 0, 200, 16000, SIZE_MAX};
        size_t max = limits[rng_below(&rng, 5)];
        uint32_t index = 0, near = 1 + (uint32_t)rng_below(&rng, 60);
        unsigned top = 1 + (unsigned)rng_below(&rng, round % 4 ? 6 : 63);
        hll_init(&h);
        hll_init(&forgetful);
        memset(model, 0, sizeof(model));
        for (int i = 0; i < 4000; i++) {
            index += (uint32_t)rng_below(&rng, near);
            if (rng_below(&rng, round % 2 ? 3 : 400) == 0)
                index = (uint32_t)rng_below(&rng, HLL_REGISTERS);
            index %= HLL_REGISTERS;
            uint8_t value = (uint8_t)(1 + rng_below(&rng, top));
            raise_both(&h, &forgetful, (struct hll_element){index, value}, max);
            model[index] = value > model[index] ? value : model[index];
            if (i % 500 == 0)
                assert_registers(&h, model);
        }
        assert_registers(&h, model);
        uint64_t sparse, dense, registers = hll_count_registers(model);
        assert_true(hll_count(bytes_of(&h), &sparse));
        assert_true(hll_make_dense(&h));
        assert_registers(&h, model);
        assert_true(hll_count(bytes_of(&h), &dense));
        assert_int_equal(sparse, dense);
        assert_int_equal(sparse, registers);
        for (uint32_t i = 0; i < HLL_REGISTERS; i++)
            assert_int_equal(hll_dense_register(h.bytes, i), model[i]);
    }
}

/* The vector code against the scalar access to one register, with every value in every position. */
static void test_dense_vectors(void **state)
{
    static struct hll h;
    static uint8_t exact[HLL_DENSE_BYTES], a[HLL_REGISTERS], b[HLL_REGISTERS], both[HLL_REGISTERS];
    struct rng rng;
    rng_seed(&rng, 6);
    for (uint32_t i = 0; i < HLL_REGISTERS; i++) {
        a[i] = (uint8_t)rng_below(&rng, 64);
        both[i] = b[i] = (uint8_t)rng_below(&rng, 64);
    }
    hll_init(&h);
    assert_true(hll_make_dense(&h));
    memcpy(exact, h.bytes, sizeof(exact)); /* ASan reports an access beyond it */
    hll_dense_set_registers(exact, a);
    assert_true(hll_merge(both, slice_from(exact, sizeof(exact))));
    for (uint32_t i = 0; i < HLL_REGISTERS; i++) {
        assert_int_equal(hll_dense_register(exact, i), a[i]);
        assert_int_equal(both[i], a[i] > b[i] ? a[i] : b[i]);
    }
    /* Equal registers give m * 2^value / (2 ln 2), and fill the byte counters the most. */
    for (int value = 1; value < 48; value++) {
        uint64_t want = (uint64_t)(0.72134752044448170368 * (double)(16384ull << value));
        memset(a, value, sizeof(a));
        assert_in_range(hll_count_registers(a), want, want + 1);
    }
}

/* The vector search against a walk, on any sequence of runs that a client can store. */
static void test_sparse_search(void **state)
{
    static struct hll h;
    struct rng rng;
    rng_seed(&rng, 7);
    for (int round = 0; round < 200; round++) {
        struct hll_run run;
        uint32_t index = 0;
        hll_init(&h);
        hll_cache_bytes(h.bytes + HLL_CACHE_OFFSET, rng_next(&rng));
        for (h.len = HLL_HEADER_BYTES; h.len < 400;) {
            uint8_t byte = (uint8_t)rng_next(&rng);
            if (rng_below(&rng, 4 + round % 32) == 0)
                h.bytes[h.len++] = (uint8_t)(0x40 + rng_below(&rng, 3));
            else if ((byte & 0xc0) == 0x40)
                continue;
            h.bytes[h.len++] = byte;
        }
        struct slice hll = bytes_of(&h);
        for (size_t at = HLL_HEADER_BYTES; hll_run_next(hll, &at, &run); index += run.len) {
            struct hll_element e = {index + (round % 2 ? run.len - 1 : 0), run.value};
            assert_int_equal(hll_look(hll, e), HLL_UNCHANGED);
            e.value++;
            assert_int_equal(hll_look(hll, e), HLL_CHANGED);
        }
        assert_int_equal(hll_look(hll, (struct hll_element){index, 1}), HLL_CORRUPT);
    }
}

static void test_cache(void **state)
{
    struct hll h;
    uint64_t count;
    hll_init(&h);
    assert_true(hll_cache_get(bytes_of(&h), &count));
    assert_int_equal(count, 0);
    hll_cache_bytes(h.bytes + HLL_CACHE_OFFSET, 0x1234567890);
    assert_true(hll_cache_get(bytes_of(&h), &count));
    assert_int_equal(count, 0x1234567890);
    hll_cache_invalidate(&h);
    assert_false(hll_cache_get(bytes_of(&h), &count));
}

/* Random bytes over sound ones: no sanitizer has anything to say, and what still adds up works. */
static void test_garbage(void **state)
{
    static struct hll h;
    static uint8_t registers[HLL_REGISTERS];
    struct rng rng;
    rng_seed(&rng, 5);
    for (int round = 0; round < (int)test_size(700, 3000); round++) {
        hll_init(&h);
        for (uint64_t i = rng_below(&rng, 300); i > 0; i--)
            hll_raise(&h,
                      (struct hll_element){(uint32_t)rng_below(&rng, HLL_REGISTERS),
                                           (uint8_t)(1 + rng_below(&rng, 32))},
                      3000);
        for (uint64_t i = rng_below(&rng, 4); i > 0; i--)
            h.bytes[rng_below(&rng, h.len)] = (uint8_t)rng_next(&rng);
        if (rng_below(&rng, 4) == 0)
            h.len = HLL_HEADER_BYTES + rng_below(&rng, h.len - HLL_HEADER_BYTES);
        if (!hll_is_valid(bytes_of(&h), h.len))
            continue;
        struct hll_run run;
        size_t end = HLL_HEADER_BYTES;
        while (hll_run_next(bytes_of(&h), &end, &run))
            continue;
        assert_int_equal(hll_is_truncated(bytes_of(&h)), end < h.len);
        uint64_t count;
        bool sound = hll_count(bytes_of(&h), &count);
        assert_int_equal(hll_merge(registers, bytes_of(&h)), sound);
        for (int i = 0; i < 20; i++) {
            struct hll_element element = {(uint32_t)rng_below(&rng, HLL_REGISTERS),
                                          (uint8_t)(1 + rng_below(&rng, 40))};
            enum hll_result result = hll_raise(&h, element, 100 + rng_below(&rng, 1000));
            assert_true(!sound || result != HLL_CORRUPT);
        }
        assert_int_equal(hll_make_dense(&h), sound);
    }
}

static void test_refused(void **state)
{
    struct hll h;
    uint64_t count;
    static uint8_t registers[HLL_REGISTERS];
    hll_init(&h);
    assert_false(hll_is_valid(slice_from(h.bytes, 15), 15));
    hll_begin(&h, HLL_HEADER_BYTES); /* no runs at all */
    assert_true(hll_is_valid(bytes_of(&h), h.len));
    assert_false(hll_count(bytes_of(&h), &count));
    assert_false(hll_merge(registers, bytes_of(&h)));
    assert_false(hll_make_dense(&h));
    assert_int_equal(hll_raise(&h, (struct hll_element){0, 1}, 3000), HLL_CORRUPT);
    assert_int_equal(hll_look(bytes_of(&h), (struct hll_element){0, 1}), HLL_CORRUPT);
    hll_init(&h);
    h.bytes[h.len++] = 0x80; /* a register too many */
    assert_false(hll_count(bytes_of(&h), &count));
    assert_int_equal(hll_raise(&h, (struct hll_element){0, 33}, 3000), HLL_CORRUPT);
    hll_init(&h);
    h.len--; /* half a run */
    assert_false(hll_count(bytes_of(&h), &count));
    hll_init(&h);
    h.bytes[4] = 2;
    assert_false(hll_is_valid(bytes_of(&h), h.len));
    h.bytes[4] = 0; /* dense, but too short */
    assert_false(hll_is_valid(bytes_of(&h), h.len));
    assert_true(hll_is_too_long(HLL_SPARSE_BYTES_MAX + 1));
}

static void test_several_dense_strings_merge_in_one_pass(void **state)
{
    static uint8_t bytes[HLL_MERGE_MAX][HLL_DENSE_BYTES], got[HLL_REGISTERS], want[HLL_REGISTERS];
    const uint8_t *strings[HLL_MERGE_MAX];
    struct rng rng;
    rng_seed(&rng, 9);
    memset(want, 5, sizeof(want));
    for (unsigned n = 0; n < HLL_MERGE_MAX; n++) {
        strings[n] = bytes[n];
        for (size_t i = HLL_HEADER_BYTES; i < HLL_DENSE_BYTES; i++)
            bytes[n][i] = (uint8_t)rng_next(&rng);
        for (uint32_t i = 0; i < HLL_REGISTERS; i++)
            if (want[i] < hll_dense_register(bytes[n], i))
                want[i] = hll_dense_register(bytes[n], i);
        memset(got, 5, sizeof(got));
        hll_merge_dense(got, strings, n + 1);
        assert_memory_equal(got, want, sizeof(want));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_several_dense_strings_merge_in_one_pass),
        cmocka_unit_test(test_bytes),
        cmocka_unit_test(test_model),
        cmocka_unit_test(test_cache),
        cmocka_unit_test(test_garbage),
        cmocka_unit_test(test_refused),
        cmocka_unit_test(test_dense_vectors),
        cmocka_unit_test(test_sparse_search),
    };
    return cmocka_run_group_tests_name("hll", tests, NULL, NULL);
}
