/* text_format() against the C library. */
#include "text_format.h"
#include <setjmp.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>
#include "rng.h"

enum { SIZE = 200 };

__attribute__((format(printf, 2, 3))) static void compare(size_t size, const char *format, ...)
{
    char ours[SIZE + 2] = "", theirs[SIZE + 2] = "";
    va_list args, copy;
    ours[size] = theirs[size] = '#';
    va_start(args, format);
    va_copy(copy, args);
    int len = text_vformat(ours, size, format, args), want = vsnprintf(theirs, size, format, copy);
    va_end(copy);
    va_end(args);
    assert_int_equal(len, want);
    assert_string_equal(ours, theirs);
    assert_int_equal(ours[size], '#');
}

static void every_buffer_size(void **state)
{
    for (size_t size = 0; size <= SIZE; size++) {
        compare(size, "a%s%%%.*s|%.*s%.2f.", "text", 2, "abc", 9, "d", 99.999);
        compare(size, "%d %lld %llu", INT32_MIN, (long long)INT64_MIN, ~0ULL);
        compare(size, "%u %06d %x %ld %.4f %s", 1u, 2, 255u, -3L, 0.5, "other formats");
        compare(size, "%06lld %02lld %c %ld", 42LL, 123LL, 'c', -7L);
        compare(size, "%06lld", -42LL);
        compare(size, "%.*s", -1, "all");
        compare(size, "%.2f %.0f", 0.0, -0.0);
    }
}

static void random_numbers(void **state)
{
    struct rng rng;
    rng_seed(&rng, 1);
    for (unsigned i = 0; i < 20000; i++) {
        uint64_t bits = rng_below(&rng, UINT64_MAX), n = bits >> i % 64;
        compare(SIZE, "%d %u %zu %lu %lld", (int)n, (unsigned)n, (size_t)n, (unsigned long)n,
                (long long)n);
        /* Any bits, exact ties, near ties, and all magnitudes. */
        double values[] = {0, i / 16.0, i / 2000.0, (double)n, (double)n / 1e7};
        memcpy(values, &bits, sizeof(bits));
        for (unsigned k = i % 16 != 0; k < sizeof(values) / sizeof(values[0]); k++)
            compare(SIZE, "%.0f %.1f %.2f %.3f", values[k], values[k], values[k], values[k]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(every_buffer_size),
                                       cmocka_unit_test(random_numbers)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
