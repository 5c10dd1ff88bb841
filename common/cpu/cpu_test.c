/* Compares the vector operations with scalar code, and checks that a stack switch preserves the
 * callee-saved registers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>
#include "copy_cold.h"
#include "stack_switch.h"
#include "vec128.h"
#include "word_match.h"

static void a_byte_is_found_at_each_position(void **state)
{
    for (unsigned at = 0; at < 32; at++) {
        uint8_t bytes[32];
        memset(bytes, '{' ^ 0x80, sizeof(bytes));
        assert_false(vec_either_has_byte(vec_load(bytes), vec_load(bytes + 16), '{'));
        bytes[at] = '{';
        assert_true(vec_either_has_byte(vec_load(bytes), vec_load(bytes + 16), '{'));
        assert_int_equal(vec_has_byte(vec_load(bytes), '{'), at < 16);
    }
}

static void a_difference_in_any_bit_is_found(void **state)
{
    const uint8_t a[32] = "thirty-two bytes to be compared";
    for (unsigned bit = 0; bit <= 256; bit++) {
        uint8_t b[33] = {0};
        memcpy(b, a, sizeof(a));
        b[bit / 8] ^= (uint8_t)(1 << bit % 8);
        bool equal = vec_both_equal(vec_load(a), vec_load(b), vec_load(a + 16), vec_load(b + 16));
        assert_int_equal(equal, bit == 256);
    }
}

static void each_combination_of_words_matches(void **state)
{
#ifdef WORD_MATCH
    for (unsigned mask = 0; mask < 256; mask++) {
        uint64_t line[8];
        for (unsigned i = 0; i < 8; i++)
            line[i] = mask >> i & 1 ? UINT64_C(0xbeef000000000000) + i : 0x3eefbeefbeefbeef;
        assert_int_equal(word_match_last_seven(line, 0xbeef), mask >> 1);
    }
#else
    skip();
#endif
}

static void a_cold_copy_equals_memcpy_at_each_alignment(void **state)
{
    enum { LINE = 64, LEN_MAX = 3 * LINE + 1, SIZE = LEN_MAX + 2 * LINE };
    alignas(LINE) uint8_t from[SIZE], to[SIZE + LINE * LINE], expected[SIZE];
    for (size_t i = 0; i < SIZE; i++)
        from[i] = (uint8_t)(i % 251 + 1);
    for (size_t offset = 0; offset < LINE; offset++) {
        for (size_t len = 0; len <= LEN_MAX; len++) {
            memset(to, 0, SIZE);
            memset(expected, 0, SIZE);
            memcpy(expected + offset, from + len % 17, len);
            copy_cold(to + offset, from + len % 17, len, len + offset * LINE);
            assert_memory_equal(to, expected, SIZE);
        }
    }
}

static void *outside, *inside;

/* Keeps more integers and doubles alive across each switch than there are callee-saved registers.
 * Switches away from *from four times, or not at all if `from` is NULL. */
static __attribute__((noinline)) double churn(uint64_t seed, void **from, void **to)
{
    uint64_t n[12];
    double x[10];
#pragma GCC unroll 12
    for (unsigned i = 0; i < 12; i++)
        n[i] = seed + i;
#pragma GCC unroll 10
    for (unsigned i = 0; i < 10; i++)
        x[i] = (double)(seed * i);
    for (unsigned round = 0; round < 4; round++) {
        if (from)
            stack_switch(from, *to);
#pragma GCC unroll 12
        for (unsigned i = 0; i < 12; i++)
            n[i] = n[i] * 3 + n[(i + 1) % 12];
#pragma GCC unroll 10
        for (unsigned i = 0; i < 10; i++)
            x[i] = x[i] / 2 + x[(i + 1) % 10] + (double)(n[i] ^ n[11 - i]);
    }
    return x[0] + x[5] + x[9];
}

static void *entry(void *result)
{
    *(double *)result = churn(1000, &inside, &outside);
    return outside;
}

static void registers_survive_a_stack_switch(void **state)
{
#ifdef SW_SANITIZE
    skip(); /* the sanitizers must be notified of each switch, as fiber.c does */
#endif
    static alignas(16) uint8_t stack[1 << 16];
    double inner = 0;
    stack_call(&inner, &outside, stack + sizeof(stack), entry);
    double outer = churn(7, &outside, &inside);
    assert_true(outer == churn(7, NULL, NULL));
    assert_true(inner == churn(1000, NULL, NULL));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_byte_is_found_at_each_position),
        cmocka_unit_test(a_difference_in_any_bit_is_found),
        cmocka_unit_test(each_combination_of_words_matches),
        cmocka_unit_test(a_cold_copy_equals_memcpy_at_each_alignment),
        cmocka_unit_test(registers_survive_a_stack_switch),
    };
    return cmocka_run_group_tests_name("cpu", tests, NULL, NULL);
}
